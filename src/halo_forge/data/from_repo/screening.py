"""Checks that a function's tests are reliable: the original function passes twice, and trivial answers fail.

It also decides whether the tests can run in another process than the answer, and how much time they get.
"""

from __future__ import annotations

import math
from dataclasses import replace
from enum import StrEnum

from pydantic import BaseModel

from halo_forge._util.text import without_spaces
from halo_forge.advice import say
from halo_forge.tasks.function.jobs import Checkout
from halo_forge.tasks.function.verifier import FunctionTestRun, project_and_function, run_tests
from halo_forge.types import LimitOverrides, Problem
from halo_forge.types.project import PLACEHOLDER, Project

_SCREENING_CPU_S = 30.0
_TIME_FACTOR, _TIME_STEP_S = 5, 10  # time limit = factor * the original's time, rounded up to a multiple of the step
_MIN_BODY_CHARS = 60  # without whitespace; a shorter body may occur elsewhere by chance
_ALWAYS_EQUAL_ANSWER = """\
    class Anything:
        __hash__ = object.__hash__

        def __eq__(self, other):
            return True

    return Anything()
"""


class Reason(StrEnum):
    """The reasons why a function or a commit does not become a problem."""

    UNDOCUMENTED = "no docstring"
    ONE_LINE = "written on one line"
    OLDER = say("older than [[--since]]")
    UNTESTED = "no passing test runs it"
    COPIED = "its body has a copy"
    ORIGINAL_FAILS = "the original fails"
    FLAKY = "the original is flaky"
    WEAK_TESTS = "its tests pass a wrong answer"

    ROOT = "has no parent"
    MERGE = "is a merge"
    IN_A_BRANCH = "is a part of a merged branch"
    NO_SOURCE = "changes no source"
    NO_BEHAVIOUR = "changes only comments or versions"
    NO_TESTS = "adds or changes no test"
    OTHER_TESTS = "its tests are not among those that are run"
    TOO_LARGE = "is too large"
    SHORT_MESSAGE = "its message says too little"
    CHORE = "is marked as a chore or a refactoring"
    NO_PATCH = "its patch does not apply"
    TESTS_DO_NOT_RUN = "no test passes after it"
    NO_TEST_FAILS = "no test goes from failing to passing"
    CODE_NOT_TESTED = "no test runs the code that it changes"
    COPY_IS_TESTED = "its tests pass with a copy of the project"
    REJECTED = say("the model of [[--describe]] rejects it")
    NOT_DESCRIBED = say("the model of [[--describe]] gives no usable text")
    UNKNOWABLE = "its tests need an unstated name or text"
    MOCKS = "its tests mock a call that it introduces"
    FLAKY_TESTS = "its tests are flaky"


class LeftOut(BaseModel):
    """A function or a commit that did not become a problem, with the reason. It is one line of ``left-out.jsonl``."""

    id: str
    reason: Reason
    detail: str = ""
    flaky_tests: list[str] | None = None
    package: str | None = None  # one that the failure names, and whose version has changed since the commit
    had_own_packages: bool | None = None  # true if it was tried with those of ``--install``


class Screening:
    """Screens the problems of one tree. Safe to use from several threads at once."""

    def __init__(self, checkout: Checkout) -> None:
        self._checkout = checkout
        self._files_without_spaces = {path: without_spaces(content) for path, content in checkout.tree.files.items()}

    def screen(self, problem: Problem, body: str) -> Problem | LeftOut:
        """The problem with its usable tests, its ``in_process`` setting and its time limit, or why it is rejected."""
        project, function = project_and_function(problem)
        if (copy := self._find_copy(body, project)) is not None:
            return LeftOut(id=problem.id, reason=Reason.COPIED, detail=copy)
        trial = self._test_original(replace(problem, limits=LimitOverrides(_SCREENING_CPU_S)))
        failures = trial.failures()
        passed = tuple(test for test in project.expected_tests if test not in failures)
        if passed and failures:  # the failing tests may depend on tests that were not chosen, so drop them
            trial = self._test_original(replace(trial.problem, project=replace(project, expected_tests=passed)))
        if not (verdict := trial.verdict()).passed:
            return LeftOut(id=problem.id, reason=Reason.ORIGINAL_FAILS, detail=verdict.detail)
        limit_s = _TIME_STEP_S * max(1, math.ceil(_TIME_FACTOR * trial.cpu_s / _TIME_STEP_S))
        problem = replace(trial.problem, limits=LimitOverrides(limit_s), stop_at_first_failure=True)
        # Run the original again, now with the final settings.
        if not (verdict := run_tests(self._checkout, problem, function.original).verdict()).passed:
            return LeftOut(id=problem.id, reason=Reason.FLAKY, detail=verdict.detail)
        wrong_answers = {"the blank": f"    {PLACEHOLDER}", "return None": "    return None"}
        if not problem.in_process:  # in a shared process, this answer would fool any test
            wrong_answers["return any object"] = _ALWAYS_EQUAL_ANSWER
        for name, code in wrong_answers.items():
            if run_tests(self._checkout, problem, code).verdict().passed:
                return LeftOut(id=problem.id, reason=Reason.WEAK_TESTS, detail=name)
        return problem

    def _test_original(self, problem: Problem) -> FunctionTestRun:
        """Test the original function in a process separate from its tests; if that fails, in the same process."""
        code = project_and_function(problem)[1].original
        trial = run_tests(self._checkout, replace(problem, in_process=False, stop_at_first_failure=True), code)
        if trial.verdict().passed:
            return trial
        return run_tests(self._checkout, replace(problem, in_process=True, stop_at_first_failure=False), code)

    def _find_copy(self, body: str, project: Project) -> str | None:
        """The path of a file that has a copy of the removed body, which an answer could read; else ``None``."""
        code = without_spaces(body.encode())
        overlaid = {path: without_spaces(text.encode()) for path, text in project.files.items()}
        files = self._files_without_spaces | overlaid
        return next((path for path, text in files.items() if len(code) >= _MIN_BODY_CHARS and code in text), None)
