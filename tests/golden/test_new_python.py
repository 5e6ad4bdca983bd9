"""Answers with what Python 3.12 to 3.15 have added or changed get the verdicts that Python itself would give them.

The answers are in ``releases/python.toml``, with the keys of `judging`.
"""

from __future__ import annotations

import tomllib
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from halo_forge.types import Language
from support.judge.judging import Judges, read_answer

pytestmark = pytest.mark.extended

ANSWERS = tomllib.loads((Path(__file__).parent / "releases/python.toml").read_text(encoding="utf-8"))["answers"]


@pytest.mark.parametrize("answer", ANSWERS, ids=lambda answer: answer["name"])
def test_verdict(answer: dict[str, Any], judges: Judges) -> None:
    case = read_answer(Language.PYTHON, answer)
    assert case.complaint(case.judge(judges)) is None


@pytest.mark.parametrize("answer", [one for one in ANSWERS if "tests" in one], ids=lambda answer: answer["name"])
@pytest.mark.parametrize("in_process", [True, False], ids=["one_process", "two_processes"])
def test_the_verdict_is_the_same_in_one_process_and_in_two(
    answer: dict[str, Any], in_process: bool, judges: Judges
) -> None:
    case = read_answer(Language.PYTHON, answer)
    case = replace(case, problem=replace(case.problem, in_process=in_process))
    verdict = case.judge(judges)
    assert verdict.outcome in case.outcomes, verdict.detail
