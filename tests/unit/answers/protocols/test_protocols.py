"""What a protocol makes of a problem, an answer and the user's own settings."""

from __future__ import annotations

import threading
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from halo_forge.answers.extract import extract_program
from halo_forge.answers.protocols import PROTOCOLS, find_protocol
from halo_forge.answers.protocols.sanitize import sanitize
from halo_forge.errors import ModelError, UserError
from halo_forge.models.base import GenerationRequest, SamplingSettings
from halo_forge.models.prompts.prompting import style_of
from halo_forge.models.remote.connecting.address import parse_address
from halo_forge.models.remote.engine import OpenAIEngine
from halo_forge.problems import load_problems
from halo_forge.solvers.prompts import completion_text, stop_sequences
from halo_forge.solvers.single import SingleTurn
from halo_forge.store.record import RunRecord
from halo_forge.types import Language, Problem, PromptStyle, Sample, SampleForm
from support.servers.serving import Act, Body, answer, serving

CODE = Problem("p", 'def f():\n    """One."""\n', Language.PYTHON, prompt_is_code=True, entry_point="f")
WORDS = Problem("w", "Print 1.", Language.PYTHON)
EVALPLUS, LM_EVAL = PROTOCOLS["evalplus"], PROTOCOLS["lm-eval"]


def drawn(owner: str, protocol: str, written: str) -> tuple[Body, Sample]:
    """What a server of some kind was asked, and the sample that its answer became."""

    def act(_: int, body: Body) -> Act:
        return Act(answer(body, message={"content": written}))

    settings = SamplingSettings(protocol=PROTOCOLS[protocol])
    with serving(act, owned_by=owner) as server:
        with closing(SingleTurn(OpenAIEngine(parse_address(server.url, {}), settings))) as sampler:
            (sample,) = sampler.generate([GenerationRequest(CODE, 0, 1)], threading.Event())
        return server.asked[-1].body, sample


def test_a_server_that_can_is_told_to_continue_the_answer() -> None:
    asked, sample = drawn("vllm", "evalplus", "def f():\n    return 1\n")
    assert asked["continue_final_message"] is True
    assert asked["add_generation_prompt"] is False
    assert asked["messages"][-1]["role"] == "assistant"
    assert asked["messages"][-1]["content"].endswith("passes corresponding tests:\n```python\n")
    assert "\n```\n" in asked["stop"]
    assert sample.text == "def f():\n    return 1\n"


def test_the_beginning_of_an_answer_is_left_out_where_a_server_repeats_it() -> None:
    start = f"Here is the completed function:\n```python\n{CODE.prompt}\n"
    asked, sample = drawn("llamacpp", "lm-eval", f"{start}    return 1")
    assert asked["messages"][-1]["content"] == start
    assert sample.text == "    return 1"


def test_a_server_of_an_unknown_kind_gets_evalplus_s_prompt_for_hosted_models() -> None:
    asked, _ = drawn("somebody", "evalplus", "```python\ndef f():\n    return 1\n```")
    (message,) = asked["messages"]
    assert message["role"] == "user"
    assert message["content"].endswith(f"in a markdown code block:\n```python\n{CODE.prompt.strip()}\n```")
    assert "stop" not in asked


def test_a_protocol_without_such_a_prompt_refuses_the_server() -> None:
    with pytest.raises(ModelError, match="prefills the model's answer, and only vLLM, SGLang and llama-server"):
        drawn("somebody", "lm-eval", "")


@pytest.mark.parametrize("name", [name for name in PROTOCOLS if name != "livecodebench"])
def test_a_base_model_goes_on_with_the_code(name: str) -> None:
    settings = SamplingSettings(protocol=PROTOCOLS[name])
    assert completion_text(CODE, settings).strip() == CODE.prompt.strip()
    assert "\nprint" in " ".join(stop_sequences(CODE, settings, PromptStyle.COMPLETION))
    assert stop_sequences(CODE, replace(settings, stop=("X",)), PromptStyle.COMPLETION) == ("X",)


def test_livecodebench_is_for_models_that_chat() -> None:
    with pytest.raises(ModelError, match="--protocol livecodebench needs chat prompts"):
        style_of(SamplingSettings(protocol=PROTOCOLS["livecodebench"]), PromptStyle.COMPLETION)


@pytest.mark.parametrize(
    ("name", "form", "text", "program"),
    [
        ("evalplus", SampleForm.SOLUTION, "def f():\n\treturn 1\n\nprint(f())", "def f():\n    return 1"),
        ("evalplus", SampleForm.COMPLETION, "    return 1\n", 'def f():\n    """One."""\n    return 1'),
        ("lm-eval", SampleForm.SOLUTION, "    return 1\n```\nIt returns 1.", f"{CODE.prompt}    return 1\n"),
        ("lm-eval", SampleForm.COMPLETION, "    return 1\n", f"{CODE.prompt}    return 1\n"),
        ("bigcode", SampleForm.COMPLETION, "\n    return 1\nprint(f())", f"{CODE.prompt.strip()}\n    return 1"),
        ("bigcode", SampleForm.SOLUTION, "def f(): return 1", "def f(): return 1"),
        ("livecodebench", SampleForm.SOLUTION, "```\na\n```\nor\n```python\nb\nc\n```\n", "b\nc"),
        ("livecodebench", SampleForm.SOLUTION, "```python\nb", ""),
    ],
)
def test_each_harness_finds_the_program_in_its_own_way(name: str, form: SampleForm, text: str, program: str) -> None:
    judged = PROTOCOLS[name].judged(CODE, Sample("p", 0, text, form))
    assert judged.text == program
    if program:
        assert extract_program(CODE, judged) == program


@pytest.mark.parametrize(
    ("text", "program"),
    [
        ("from __future__ import division\nimport os\n\ndef f():\n    return 1", "import os\ndef f():\n    return 1"),
        ("a = 1\nb = 2\nc = b\ndef f():\n    return c", "b = 2\nc = b\ndef f():\n    return c"),
        ("def f():\n    print(1)\nx = 2", "def f():\n    print(1)\nx = 2"),  # nothing is left, so all of it is kept
        ("Here it is:\n\ndef f():\n    return 1\n\nIt's good, isn't it?", "def f():\n    return 1"),
        ("def f():\n    return (\n        1)\n\ndef g():\n    return (", "def f():\n    return (\n        1)"),
        ("no code", "no code"),
        ("    import os\n    return", "import os"),
        ("", ""),
    ],
)  # fmt: skip
def test_evalplus_keeps_what_the_function_needs(text: str, program: str) -> None:
    assert sanitize(text, "f") == program


def test_a_long_text_without_code_is_searched_quickly() -> None:
    text = "This isn't code, and there's a lot of it.\n" * 5000
    assert sanitize(text, "f") == text.split("\n", maxsplit=1)[0]


def test_a_problem_of_another_kind_is_refused() -> None:
    with pytest.raises(UserError, match=r"is for Python functions to complete.* 'w' is of another kind"):
        LM_EVAL.check((CODE, WORDS))


def test_an_unknown_protocol_gets_the_names_that_there_are() -> None:
    with pytest.raises(UserError, match=r"did you mean evalplus\?.*evalplus, lm-eval, bigcode, livecodebench"):
        find_protocol("eval-plus")


def test_what_the_user_chose_differently_is_named() -> None:
    run: dict[str, Any] = {
        "sampling": SamplingSettings(temperature=0.0, top_p=0.5, max_tokens=256).identity(),
        "limits": {"cpu_s": 9.0, "memory_mb": 4096},
        "samples": 1,
    }
    assert EVALPLUS.changes(RunRecord.of(run)) == {"max_tokens": 256, "cpu_s": 9.0}
    run["sampling"] |= {"top_k": 20, "thinking": False}
    assert EVALPLUS.changes(RunRecord.of(run)) == {"max_tokens": 256, "cpu_s": 9.0, "top_k": 20, "thinking": False}
    del run["sampling"]
    assert EVALPLUS.changes(RunRecord.of(run)) == {"cpu_s": 9.0}


def test_settings_without_a_protocol_have_the_identity_that_they_always_had() -> None:
    assert SamplingSettings().identity() == SamplingSettings(protocol=EVALPLUS).identity()
    assert "protocol" not in SamplingSettings().identity()


def test_humaneval_is_covered_by_all_but_livecodebench() -> None:
    problems = load_problems("humaneval", None).problems
    assert [name for name, protocol in PROTOCOLS.items() if all(map(protocol.covers, problems))] == [
        "evalplus", "lm-eval", "bigcode",
    ]  # fmt: skip


def test_mbpp_plus_from_the_hub_gets_the_prompt_of_evalplus_s_own_file() -> None:
    formats = Path(__file__).parents[3] / "golden" / "formats"
    (problem, *_) = load_problems(str(formats / "mbpp-plus-hub.jsonl")).problems
    EVALPLUS.check((problem,))
    text = '"""\nWrite a function to find what two tuples have in common.\n'
    text += 'assert set(similar_elements((3, 4, 5), (5, 4, 10))) == {4, 5}\n"""\n'
    assert completion_text(problem, SamplingSettings(protocol=EVALPLUS)) == text
