"""A benchmark's rows give the same rewards after a trainer has put their prompts into a chat or an instruction."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from halo_forge.problems.rows import read_row
from halo_forge.rewards import code_reward

FORMATS = Path(__file__).parents[2] / "golden" / "formats"
CODE = 'from math import floor\n\n\ndef twice(x):\n    return 2 * x\n\n\ndef f(x: float) -> int:\n    """Round."""\n'
ROW = {"task_id": "a", "entry_point": "f", "test": "def check(candidate):\n    assert candidate(twice(0.7)) == 1\n"}
ANSWERS = ["```python\ndef f(x):\n    return floor(x)\n```", "```python\ndef f(x):\n    return 0\n```"]

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("sandbox")]


def chat(content: Any) -> list[dict[str, Any]]:
    return [{"role": "system", "content": "Be brief."}, {"role": "user", "content": content}]


def rewards(prompt: Any, row: dict[str, Any], answers: list[str]) -> list[float | None]:
    columns = {name: [value] * len(answers) for name, value in row.items() if name != "prompt"}
    return code_reward([prompt] * len(answers), answers, **columns)


@pytest.mark.parametrize(
    "prompt",
    [
        chat(CODE),
        chat(f"Complete this:\n\n```python\n{CODE}```\n\nUse no loop."),
        chat(f"Complete this:\n{CODE}"),
        chat(f"{CODE}\nComplete this function."),
        f"<|im_start|>user\n{CODE}<|im_end|>\n<|im_start|>assistant\n",
        chat([{"type": "text", "text": CODE}]),
        f"Complete this:\n\n```python\n{CODE}```",
    ],
)
def test_an_answer_has_the_imports_and_helpers_of_the_prompt(prompt: Any) -> None:
    assert rewards(prompt, ROW, ANSWERS) == [1.0, 0.0]


def test_a_base_models_body_ends_with_its_function() -> None:
    bodies = ["    return floor(x)\n\nprint(f(y))\n```\n```python\ndef f(x): ...\n```", "    return 0\n"]
    assert rewards(CODE, ROW, bodies) == [1.0, 0.0]


def test_an_answer_does_not_pass_with_a_finished_function_of_the_prompt() -> None:
    assert rewards(chat(f"{CODE}    return floor(x)\n"), ROW, ["```python\nx = 1\n```"]) == [0.0]


@pytest.mark.parametrize("name", ["mbpp", "mbpp-plus", "mbpp-plus-hub", "humaneval-plus", "humaneval-plus-hub"])
def test_a_benchmarks_reference_passes_with_a_chat_prompt(name: str) -> None:
    row = json.loads((FORMATS / f"{name}.jsonl").read_text().splitlines()[0])
    problem = read_row(row)
    asked = chat(f"Solve this:\n\n```python\n{problem.prompt}\n```")
    answers = [f"```python\n{problem.reference_program}\n```", "```python\nx = 1\n```"]
    assert rewards(asked, row, answers) == [1.0, 0.0]
