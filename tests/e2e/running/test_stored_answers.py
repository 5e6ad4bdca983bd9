"""Files of answers as people publish them get the verdicts of their programs."""

from __future__ import annotations

import pytest

from e2e.conftest import CommandLine
from halo_forge.types import Language
from support.judge.judging import missing_tools

pytestmark = pytest.mark.one_process

PYTHON = {
    "id": "p",
    "prompt": 'from math import floor\n\n\ndef f(x):\n    """Round down."""\n',
    "tests": "assert f(1.5) == 1",
    "entry_point": "f",
}
COMPLETIONS = {
    "    return floor(x)\n```\n\nIt rounds down.": "accepted",
    "    return down(x)\n\ndef down(x):\n    return floor(x)\n\nprint(f(input()))\n": "accepted",
    "    return x\n```\nBetter:\n```python\ndef f(x):\n    return floor(x)\n```": "wrong_answer",
    "Here it is:\n```python\ndef f(x):\n    return floor(x)\n```": "accepted",
    "<think>\nreturn 0?\n</think>\n\n```python\ndef f(x):\n    return floor(x)\n```": "accepted",
    "```python\ndef f(x):\n    return x\n```": "wrong_answer",
}


def outcomes(halo: CommandLine) -> list[str]:
    answer = halo("benchmark", "score", "answers.jsonl", "--prompts", "set.jsonl", "--output", "r.json")
    assert answer.status == 0, answer.err
    return [line["outcome"] for line in sorted(halo.lines("r.samples.jsonl"), key=lambda line: line["index"])]


def test_completions_and_chat_answers_under_the_key_completion(halo: CommandLine) -> None:
    halo.write("set.jsonl", PYTHON)
    halo.write("answers.jsonl", *({"task_id": "p", "completion": text} for text in COMPLETIONS))
    assert outcomes(halo) == list(COMPLETIONS.values())
    assert [(one["kind"], one["samples"]) for one in halo.json("r.json")["caveats"]] == [("chat_as_completion", 3)]


@pytest.mark.extended
@pytest.mark.parametrize(
    ("language", "prompt", "tests", "body"),
    [
        (
            "cpp",
            "#include<assert.h>\nlong f(long n) {\n",
            "}\nint main() {\n    assert(f(2) == 2);\n}\n",
            "    return {};",
        ),
        (
            "java",
            "class Problem {\n    public static long f(long n) {\n",
            "    }\n    public static void main(String[] args) {\n    assert(f(2l) == 2l);\n    }\n\n}\n",
            "        return {};",
        ),
    ],
)
def test_whole_programs_as_multipl_e_stores_them_for_chat_models(
    halo: CommandLine, language: str, prompt: str, tests: str, body: str
) -> None:
    if missing := missing_tools(Language(language)):
        pytest.skip(f"{missing[0]} is not installed")
    name = "HumanEval_0_f"
    halo.write("set.jsonl", {"name": name, "language": language, "prompt": prompt, "tests": tests, "stop_tokens": []})
    programs = [prompt + body.format(value) for value in ("n", "0")]
    halo.write("answers.jsonl", {"name": name, "prompt": "", "completions": programs})
    assert outcomes(halo) == ["accepted", "wrong_answer"]
