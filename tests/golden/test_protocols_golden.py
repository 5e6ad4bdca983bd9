"""Prompts and programs that the real harnesses made, character for character.

HumanEval's problems are by OpenAI (MIT); those of LiveCodeBench are made up. Each file names its harness and licence.
Chat prompts are in the template of SmolLM2-135M-Instruct.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from halo_forge._util.readers.files import Record, Source
from halo_forge.answers.protocols import PROTOCOLS
from halo_forge.errors import ProblemFileError
from halo_forge.models.base import SamplingSettings
from halo_forge.problems import load_problems
from halo_forge.problems.sets.livecodebench import to_problem
from halo_forge.solvers.prompts import chat_messages, completion_text
from halo_forge.types import Problem, PromptStyle, Sample, SampleForm

FOLDER = Path(__file__).parent / "protocols"
SYSTEM = {"role": "system", "content": "You are a helpful AI assistant named SmolLM, trained by Hugging Face"}


def cases() -> Iterator[Any]:
    for file in sorted(FOLDER.glob("*.json")):
        for number, case in enumerate(json.loads(file.read_text(encoding="utf-8"))["cases"]):
            yield pytest.param(file.stem, case, id=f"{file.stem}-{case['style']}-{number}")


def templated(messages: list[dict[str, str]]) -> str:
    """The conversation in SmolLM2's template, with the last answer left open."""
    *before, last = [SYSTEM, *messages]
    ended = "".join(f"<|im_start|>{one['role']}\n{one['content']}<|im_end|>\n" for one in before)
    return f"{ended}<|im_start|>{last['role']}\n{last['content']}"


def problem_of(case: dict[str, Any]) -> Problem:
    if "problem" in case:
        return next(problem for problem in load_problems("humaneval", None).problems if problem.id == case["problem"])
    tests = [{"input": "1", "output": "1"}]
    return to_problem(Record(1, {**case["question"], "public_test_cases": tests}), Source("x", ProblemFileError))


@pytest.mark.parametrize(("name", "case"), list(cases()))
def test_prompt_and_program_are_the_harness_s_own(name: str, case: dict[str, Any]) -> None:
    protocol, problem, chats = PROTOCOLS[name], problem_of(case), case["style"] == PromptStyle.CHAT
    settings = SamplingSettings(protocol=protocol, system_prompt=protocol.system_prompt)
    if "messages" in case:
        assert chat_messages(problem, settings) == case["messages"]
    else:
        asked = templated(chat_messages(problem, settings)) if chats else completion_text(problem, settings)
        assert asked == case["prompt"]
    form = SampleForm.SOLUTION if chats else SampleForm.COMPLETION
    assert protocol.program(problem, Sample(problem.id, 0, case["answer"], form)) == case["program"]
