"""Judges an answer for training, if its tests may need the answer's process.

A run in one process shows what the answer really does, but its pass can be forged. A pass in two
processes cannot be forged, but a right answer may fail there. So only what both confirm is rewarded,
unless the problem shows that right answers fail there. The second run then only looks for forgeries.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import replace

from halo_forge.errors import JudgeError
from halo_forge.types import Outcome, Problem, Verdict
from halo_forge.types.verdict import ErrorCause
from halo_forge.verifiers.forgery import INSPECTS_PROCESS, is_new
from halo_forge.verifiers.python.processes import acts_on_process
from halo_forge.verifiers.python.reports import SuiteRun
from halo_forge.verifiers.python.suites import NEEDS_ONE_PROCESS
from halo_forge.verifiers.references import Verify, reference_passes

_OWN_EQUALITY = re.compile(r"__(?:eq|ne)__")
_UNCONFIRMED = (
    f"{NEEDS_ONE_PROCESS}, where a pass can be forged; allow_in_process=True or --allow-in-process accepts that"
)


def judge_in_two_passes(problem: Problem, code: str, judge: Callable[[Problem], SuiteRun], verify: Verify) -> Verdict:
    """The verdict on `code`, which `judge` runs with a problem's tests. `verify` judges the reference.

    If two processes should confirm a pass and do not, it gives `Outcome.JUDGE_ERROR`, with their count of tests.
    """

    def run(*, in_process: bool) -> SuiteRun | JudgeError:
        try:
            return judge(replace(problem, in_process=in_process))
        except JudgeError as error:
            return error

    together = run(in_process=True)
    if isinstance(together, SuiteRun) and not together.verdict.passed:
        wants_credit = together.verdict.tests_passed and not problem.stop_at_first_failure
        return _with_confirmed_credit(together.verdict, run(in_process=False) if wants_credit else None)

    apart = run(in_process=False)
    if isinstance(apart, SuiteRun) and (apart.verdict.passed or _seems_forged(problem, code, apart)):
        return apart.verdict
    if isinstance(together, JudgeError):
        raise together

    # The second run may end before it meets an object that equals everything, so it does not clear such code.
    may_equal_everything = is_new(_OWN_EQUALITY, problem, code)
    if not may_equal_everything and problem.cached("_needs_one_process", lambda: _needs_one_process(problem, verify)):
        return together.verdict

    unconfirmed = replace(
        together.verdict,
        outcome=Outcome.JUDGE_ERROR,
        compiled=None,
        detail=_UNCONFIRMED,
        cause=ErrorCause.NEEDS_ONE_PROCESS,
    )
    return _with_confirmed_credit(unconfirmed, apart)


def _needs_one_process(problem: Problem, verify: Verify) -> bool:
    """Whether right answers fail in two processes, as the reference shows, or else the tests. No answer is asked."""
    if reference_passes(verify, replace(problem, in_process=False)):
        return False
    return acts_on_process(problem) or reference_passes(verify, replace(problem, in_process=True))


def _seems_forged(problem: Problem, code: str, apart: SuiteRun) -> bool:
    """Whether the answer is an obvious forgery, which must not escape its reward of 0."""
    return bool(apart.report.get("met_wildcard")) or is_new(INSPECTS_PROCESS, problem, code)


def _with_confirmed_credit(verdict: Verdict, apart: SuiteRun | JudgeError | None) -> Verdict:
    """The verdict from one process, with at most as many passed tests as in two processes."""
    if not verdict.tests_passed:
        return verdict
    if not isinstance(apart, SuiteRun) or not apart.verdict.tests_passed:
        return replace(verdict, tests_passed=0)
    if verdict.tests_total != apart.verdict.tests_total:  # the answer can forge its own total too
        return replace(verdict, tests_passed=0)
    return replace(verdict, tests_passed=min(verdict.tests_passed, apart.verdict.tests_passed))
