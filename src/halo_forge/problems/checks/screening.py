"""Tries a problem's tests on answers whose verdicts are known: two stubs that must not both pass, and the reference.

It stores nothing. Projects are not screened, because their verifiers check the reference themselves.
"""

from __future__ import annotations

import ast
import re
from dataclasses import replace
from typing import NamedTuple

from halo_forge.advice import say
from halo_forge.answers.code_blocks import code_block
from halo_forge.answers.extract import extract_program
from halo_forge.errors import quote
from halo_forge.problems.checks.set_warnings import python_stub, stub_to_try
from halo_forge.problems.records.code_prompts import parse_python
from halo_forge.types import Language, Limits, Outcome, Problem, Sample, TestStyle, Verdict
from halo_forge.verifiers.references import Verify

_STUB_RESULTS = ("None", "object()")  # one is false and one is true, so "assert not f(4)" rejects one of them
_MORE_TIME = 3  # a reference that has run out of time gets this multiple of the limit in its second run
_MISSING_NAME = re.compile(r"(?:NameError: name|cannot import name|No module named) '(\w+)")


class Screened(NamedTuple):
    """What the known answers show about a problem.

    Attributes:
        fault: why it has to be left out; see `Problem.fault`.
        reference_fails: also true for a reference that is no whole program in this language, which is no fault.
        is_certain: false if one of them got no verdict, which may be different next time.
    """

    fault: str | None = None
    reference_fails: bool = False
    is_certain: bool = True


def needs_screening(problem: Problem) -> bool:
    """Whether `screen` would judge anything."""
    if problem.fault is not None or problem.is_tree or problem.test_style is TestStyle.COMPILE:
        return False
    return problem.solution is not None or bool(stub_to_try(problem))


def screen(verify: Verify, problem: Problem, limits: Limits) -> Screened:
    """Judge the known answers. `verify` reports an error as a verdict, and `limits` are those of its judge."""
    problem = replace(problem, stop_at_first_failure=True)

    if not problem.has_fixed_standard and stub_to_try(problem):
        stubs = (Sample(problem.id, 0, code_block(python_stub(problem, result), "python")) for result in _STUB_RESULTS)
        failure = next((verdict for stub in stubs if not (verdict := verify(problem, stub)).passed), None)
        if failure is None:
            what = f"the tests of problem {quote(problem.id)} cannot fail: a function that does nothing passes them"
            return Screened(f"{what}; make them fail with an assertion")
        if failure.score is None and problem.solution is None:
            return Screened(is_certain=False)

    return Screened() if problem.solution is None else _screen_reference(verify, problem, limits)


def _screen_reference(verify: Verify, problem: Problem, limits: Limits) -> Screened:
    reference = Sample(problem.id, 0, str(problem.solution), problem.solution_form)
    verdict = verify(problem, reference)

    # One failure proves nothing, and neither does a reference that is only a little too slow.
    if verdict.score == 0:
        verdict = verify(_with_more_time(problem, verdict, limits), reference)
    if verdict.score != 0:
        return Screened(is_certain=verdict.passed)

    # The key of the reference may hold prose, or code in another language. That says nothing about the tests.
    if not verdict.compiled:
        alone = verify(_without_tests(problem), reference)
        if not alone.passed:
            return Screened(reference_fails=True, is_certain=alone.score is not None)

    if problem.language is Language.PYTHON and _is_incomplete(problem, reference, verdict):
        return Screened(reference_fails=True)

    what = f"the reference of problem {quote(problem.id)} fails its tests ({verdict.outcome})"
    return Screened(say(f"{what}; see halo-forge data check, or ignore references with [[--key solution=]]"), True)


def _is_incomplete(problem: Problem, reference: Sample, verdict: Verdict) -> bool:
    """Whether a Python reference fails whatever the tests: it is starter code, or lacks a module or a name.

    A name that only the tests mention may be a mistake of theirs.
    """
    code = extract_program(problem, reference)
    program = problem.program_of(code, reference.form) if isinstance(code, str) else ""
    if (tree := parse_python(program)) is not None and all(map(_does_nothing, tree.body)):
        return True

    missing = _MISSING_NAME.search(verdict.detail)
    return missing is not None and missing[1] in {
        problem.entry_point,
        *re.findall(r"\w+", f"{program} {problem.prompt}"),
    }


def _does_nothing(statement: ast.stmt) -> bool:
    match statement:
        case ast.FunctionDef(body=body) | ast.AsyncFunctionDef(body=body) | ast.ClassDef(body=body):
            return all(map(_does_nothing, body))
        case ast.Pass() | ast.Raise() | ast.Import() | ast.ImportFrom() | ast.Expr(value=ast.Constant()):
            return True
    return False


def _with_more_time(problem: Problem, verdict: Verdict, limits: Limits) -> Problem:
    if verdict.outcome is not Outcome.TIME_LIMIT:
        return problem
    return replace(problem, limits=replace(problem.limits, cpu_s=_MORE_TIME * problem.limits.apply(limits).cpu_s))


def _without_tests(problem: Problem) -> Problem:
    return replace(problem.read_as(None), cases=(), tests=None, calls=None, checker=None, needs_main=False)
