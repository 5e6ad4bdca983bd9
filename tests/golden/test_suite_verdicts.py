"""Python suites against solutions, in the processes that the judge chooses, and in the two that training adds.

Each file in ``tests/golden/suites`` is one case (format: `judging.read_suite`). To add one, add a file.
"""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from halo_forge.verifiers.python.processes import runs_in_process
from support.judge.judging import Judges, JudgingCase, read_suite

pytestmark = pytest.mark.extended

CASES = [read_suite(path) for path in sorted((Path(__file__).parent / "suites").glob("*.py"))]
ONLY_IN_ONE_PROCESS = {
    "pytest_output",
    "pytest_patches",
    "reads_a_cause",
    "shares_an_argument",
    "shares_an_attribute",
    "unittest_classes",
    "with_block_shares_a_list",
}
ALSO_IN_TWO = [case for case in CASES if runs_in_process(case.problem) and case.name not in ONLY_IN_ONE_PROCESS]


@pytest.mark.parametrize("case", CASES, ids=lambda case: case.name)
def test_suite_verdict(case: JudgingCase, judges: Judges) -> None:
    verdict = case.judge(judges)
    assert case.complaint(verdict) is None


@pytest.mark.parametrize("case", ALSO_IN_TWO, ids=lambda case: case.name)
def test_two_processes_agree(case: JudgingCase, judges: Judges) -> None:
    verdict = replace(case, problem=replace(case.problem, in_process=False)).judge(judges)
    assert case.complaint(verdict) is None
