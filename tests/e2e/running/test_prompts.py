"""Which prompts a model gets, and whose result a repeated command shows. The engines are real."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import pairwise
from pathlib import Path

import pytest

from e2e.conftest import Answer, CommandLine
from halo_forge.version import PROMPT_REVISION
from support.models.fixtures_models import LLAMA_KEY, llama_serving
from support.models.small_gguf import talkative_gguf

pytestmark = [pytest.mark.nightly, pytest.mark.one_process]

CHAT_ML = (
    "{% for m in messages %}<|im_start|>{{ m.role }}\n{{ m.content }}<|im_end|>\n{% endfor %}"
    "{% if add_generation_prompt %}<|im_start|>assistant\n{% endif %}"
)
THINKS_IF_ASKED = CHAT_ML + "{% if enable_thinking %}<think>\n{% endif %}"
CHOOSES_ITSELF = (
    CHAT_ML + "{% if enable_thinking is true %}<think>\n{% elif enable_thinking is false %}<think></think>{% endif %}"
)
PROBLEM = {"id": "p", "prompt": "def f():\n    1\n", "prompt_is_code": True, "tests": "assert f() == 7"}
# The line break and its indentation are one token. After a line break on its own, the model writes nothing.
BODY = ("1", "ĊĠĠĠ", "Ġreturn", "Ġ", "7")
ENDS_WITH_ENDOFTEXT = {"tokenizer.ggml.eos_token_id": 0}


def write_model(source: Path, place: Path, *, knows_turn_end: bool = False, template: str = CHAT_ML) -> Path:
    """A model that does not name its template's end token, as base models and some fine-tuned ones don't."""
    end = "<|im_end|>" if knows_turn_end else "<|endoftext|>"
    shares = {"": {end: 1.0}} | {last: {following: 1.0} for last, following in pairwise(BODY)}
    return talkative_gguf(source, place, shares, template=template, settings=ENDS_WITH_ENDOFTEXT)


def run(halo: CommandLine, model: object, *more: str, output: str = "r.json") -> Answer:
    halo.write("set.jsonl", PROBLEM)
    options = ("--prompts", "set.jsonl", "--greedy", "--max-tokens", "8", "--no-hardware-metrics", "--output", output)
    is_server = str(model).startswith("http")
    engine = () if is_server else ("--engine", "llamacpp")
    key = {"OPENAI_API_KEY": LLAMA_KEY, "OPENAI_BASE_URL": str(model)} if is_server else None
    return halo("benchmark", "run", "--model", str(model), *engine, *options, *more, env=key)


@contextmanager
def served(file: Path) -> Iterator[str]:
    with llama_serving(file) as address:
        yield f"{address}/v1"


@pytest.mark.extended
def test_a_base_model_with_a_template_continues_its_function(halo: CommandLine, model_path: Path) -> None:
    file = write_model(model_path, halo.directory / "base.gguf")
    with served(file) as address:
        for model, output in ((file, "file.json"), (address, "server.json")):
            answer = run(halo, model, "--verbose", output=output)
            assert "prompts: completion, because it is a base model" in answer.err
            shown, *_ = [line for line in answer.err.splitlines() if line.startswith("verbose:") and "def f()" in line]
            assert shown.startswith("verbose: the first prompt" if model == file else "verbose: request to")
            assert LLAMA_KEY not in answer.err
            result = halo.json(output)
            assert (result["passed"], result["run"]["model"]["prompt_style"]) == (1, "completion")
    assert halo.lines("file.samples.jsonl")[0]["text"] == "    return 7"

    earlier = run(halo, file, "--prompt-revision", "1")
    assert "WARNING: chat prompts may not suit this model" in earlier.err
    compared = " ".join(halo("benchmark", "compare", "r.json", "file.json").out.split())
    assert f"different revisions of the prompts: 1 in r.json, {PROMPT_REVISION} in file.json" in compared
    assert "prompts: chat in r.json, completion in file.json" in compared


def test_a_chat_model_does_not_think_unless_its_template_does(halo: CommandLine, model_path: Path) -> None:
    file = write_model(model_path, halo.directory / "chat.gguf", knows_turn_end=True, template=THINKS_IF_ASKED)
    with served(file) as address:
        for model, name in ((file, "file"), (address, "server")):
            answer = run(halo, model, output=f"{name}.json")
            assert "prompts: chat, because the model has a chat template; thinking is off by default" in answer.err
            assert "differently" not in answer.err
    run(halo, file, "--prompt-revision", "1", output="earlier.json")
    thinking = [halo.json(f"{name}.json")["run"]["model"]["thinking"] for name in ("file", "server", "earlier")]
    assert thinking == [False, False, True]
    tokens = [halo.lines(f"{name}.samples.jsonl")[0]["prompt_tokens"] for name in ("file", "server")]
    assert tokens[0] == tokens[1]
    compared = " ".join(halo("benchmark", "compare", "earlier.json", "file.json").out.split())
    assert "with and without thinking: on in earlier.json, off in file.json" in compared


def test_a_template_that_leaves_thinking_to_the_model_gets_no_switch(halo: CommandLine, model_path: Path) -> None:
    plain = write_model(model_path, halo.directory / "plain.gguf", knows_turn_end=True)
    file = write_model(model_path, halo.directory / "chat.gguf", knows_turn_end=True, template=CHOOSES_ITSELF)
    with served(file) as address:
        models = {"plain": plain, "file": file, "server": address}
        for name, model in models.items():
            assert "differently" not in run(halo, model, output=f"{name}.json").err
    assert len({halo.lines(f"{name}.samples.jsonl")[0]["prompt_tokens"] for name in models}) == 1


def test_a_run_resumes_after_a_restart_but_not_with_a_new_checkpoint(halo: CommandLine, model_path: Path) -> None:
    file = write_model(model_path, halo.directory / "model.gguf")
    with served(file) as address:
        assert run(halo, address).status == 0
    with served(file) as address:
        repeated = run(halo, address)
    assert repeated.status == 0
    assert repeated.err.splitlines()[1].startswith("nothing is generated: the stored run of 20")
    assert "add --fresh" in repeated.err.splitlines()[1]
    assert "WARNING" not in repeated.err

    shutil.move(write_model(model_path, halo.directory / "new.gguf", knows_turn_end=True), file)
    with served(file) as address:
        refused = run(halo, address)
        assert (refused.status, halo.json("r.json")["passed"]) == (2, 1)
        assert "the server has other weights now" in refused.complaint
        assert run(halo, address, "--rejudge").status == 0
        assert (run(halo, address, "--fresh").status, halo.json("r.json")["passed"]) == (0, 0)
