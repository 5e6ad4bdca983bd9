"""Which text of an episode or a query is the answer."""

import json
from typing import Any

import pytest

from halo_forge.answers.edits import edited_files
from halo_forge.answers.extract import extract_code
from halo_forge.problems.rows import read_row
from halo_forge.rewards.episodes import answer_and_problem, last_code
from halo_forge.rewards.queries import answer_of
from halo_forge.types import Language, Problem, Sample

PROBLEM = Problem("p", "", Language.PYTHON, tests="assert add(1, 2) == 3")
FIRST, LAST, FOREIGN = (f'def add(a, b):\n    """Add."""\n    return {value}\n' for value in ("0", "a + b", "3"))
BETWEEN = {
    "chatml": "<|im_end|>\n<|im_start|>user\n{}<|im_end|>\n<|im_start|>assistant\n",
    "chatml without tokens": "\nuser\n{}\nassistant\n",
    "a tool in chatml": "user\n<tool_response>\n{}\n</tool_response>\nassistant\n",
    "llama": (
        "<|eot_id|><|start_header_id|>ipython<|end_header_id|>\n\n{}<|eot_id|>"
        "<|start_header_id|>assistant<|end_header_id|>\n\n"
    ),
    "llama without tokens": "user\n\n{}assistant\n\n",
    "gemma": "<end_of_turn>\n<start_of_turn>user\n{}<end_of_turn>\n<start_of_turn>model\n",
    "mistral": "</s>[INST]{}[/INST]",
    "deepseek": "<｜end▁of▁sentence｜><｜User｜>{}<｜Assistant｜>",
    "glm": "<|observation|>\n{}<|assistant|>\n",
    "gpt-oss": "<|end|><|start|>user<|message|>{}<|end|><|start|>assistant<|channel|>final<|message|>",
    "tags alone": "\n<interpreter>\n{}\n</interpreter>\n",
}


def fenced(code: str) -> str:
    return f"```python\n{code}```"


def judged(episode: Any) -> str | None:
    code = extract_code(last_code(episode, PROBLEM), Language.PYTHON)
    return code and code.strip() + "\n"


@pytest.mark.parametrize("template", BETWEEN)
def test_the_assistants_last_code_counts_and_never_anothers(template: str) -> None:
    other = BETWEEN[template].format(f"Try this:\n{fenced(FOREIGN)}")
    assert judged(fenced(FIRST) + other + fenced(LAST)) == LAST
    assert judged(fenced(FIRST) + other + "Thank you, that is all.") == FIRST
    assert judged("I do not know." + other + "Thank you, that is all.") is None


def test_an_episode_may_end_in_anothers_turn() -> None:
    assert judged(f"{fenced(FIRST)}<|im_end|>\n<|im_start|>user\n{fenced(FOREIGN)}") == FIRST
    assert judged(f"I look it up.\n<tool_response>\n{fenced(FOREIGN)}") is None


@pytest.mark.parametrize(
    "call",
    [
        f"<tool_call>\n{json.dumps({'name': 'run', 'arguments': {'code': LAST}})}\n</tool_call>",
        f"<tool_call>\n<function=run>\n<parameter=code>\n{LAST}</parameter>\n</function>\n</tool_call>",
        f"<tool_call>run\n<arg_key>code</arg_key>\n<arg_value>{LAST}</arg_value>\n</tool_call>",
        f"[TOOL_CALLS]run[ARGS]{json.dumps({'source': LAST})}",
        f"<|tool_call_start|>[run(code={LAST!r})]<|tool_call_end|>",
    ],
)
def test_code_in_a_tool_call_is_the_assistants(call: str) -> None:
    assert judged(f"{fenced(FIRST)}\nNo, better:\n{call}{BETWEEN['chatml'].format('ok')}All tests pass.") == LAST


@pytest.mark.parametrize("arguments", [{"code": LAST}, json.dumps({"path": "a.py", "content": LAST})])
def test_messages_are_read_like_tokens(arguments: Any) -> None:
    call = {"type": "function", "function": {"name": "run", "arguments": arguments}}
    messages = [
        {"role": "assistant", "content": fenced(FIRST)},
        {"role": "user", "content": "A test failed."},
        {"role": "assistant", "content": None, "tool_calls": [call]},
        {"role": "tool", "content": fenced(FOREIGN)},
        {"role": "assistant", "content": "All tests pass."},
    ]
    assert judged(messages) == LAST
    assert judged(messages[:2]) == FIRST


def test_a_later_call_does_not_replace_the_function() -> None:
    assert judged(fenced(LAST) + BETWEEN["chatml"].format("Show it.") + fenced("print(add(1, 2))\n")) == LAST


@pytest.mark.parametrize(
    "code",
    [
        'def add(a, b):\n    return "<|im_start|>user\\n" + a + b\n',
        'def add(a, b):\n    return "<tool_response>" + a\n',
        'def add(a, b):\n    return """\nuser\nhello\nassistant\n"""\n',
        'def add(a, b):\n    return \'<tool_call>{"code": "x = 1"}\'\n',
    ],
)
def test_marks_in_a_programs_strings_end_no_turn(code: str) -> None:
    assert judged(fenced(code)) == code


PROMPT = f"<|im_start|>user\nCafe\u0301 ﬁrst.\tWrite add again:\n{fenced(FOREIGN)}<|im_end|>\n<|im_start|>assistant\n"


@pytest.mark.parametrize(
    "decoded",
    [
        PROMPT,
        f"<s>{PROMPT}",
        PROMPT.replace("e\u0301", "é").replace("ﬁ", "fi"),
        PROMPT.replace("|>", "|> ").replace("\t", "    "),
        PROMPT.lower(),
        PROMPT[30:],
        "\ufffd" + PROMPT[22:],
    ],
)
@pytest.mark.parametrize("answer", ["I do not know.", f"{fenced(LAST)}<|im_end|>\n<|im_start|>assistant\nDone."])
def test_the_prompt_is_found_however_the_tokenizer_spelt_it(decoded: str, answer: str) -> None:
    assert answer_of(decoded + answer, PROMPT) == answer


def test_a_completion_keeps_its_indentation() -> None:
    assert answer_of('def é(a):\n    """One."""\n    return 1', 'def e\u0301(a):\n    """One."""\n') == "    return 1"


def test_in_a_project_the_edits_of_earlier_turns_stay() -> None:
    problem = read_row({"project": {"editable": ["a.py", "b.py"], "test": "true", "expected_tests": "t"}})
    turns = ["a.py\n```\na = 1\n```", "b.py\n```\nb = 2\n```", "That is all."]
    answer, later = answer_and_problem([{"role": "assistant", "content": turn} for turn in turns], problem)
    assert edited_files(later, Sample("-", 0, answer)) == {"a.py": "a = 1\n", "b.py": "b = 2\n"}
