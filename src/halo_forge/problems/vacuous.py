"""Marks the problems of a user's set that any answer would pass, as far as their text shows."""

from __future__ import annotations

from dataclasses import replace

from halo_forge.errors import quote
from halo_forge.problems.base import ProblemSet
from halo_forge.problems.checks.vacuous_tests import only_prints, printing_fault
from halo_forge.types import Problem, TestStyle


def without_vacuous_problems(problem_set: ProblemSet) -> ProblemSet:
    """The set with a `Problem.fault` for each problem whose tests only print, or that has none although others do.

    A problem that states `Problem.needs_main` is only compiled on purpose.
    """
    if not problem_set.is_own:
        return problem_set

    sound = [problem for problem in problem_set.problems if problem.fault is None]
    faults = {problem.id: printing_fault(problem) for problem in sound if only_prints(problem)}

    untested = [problem for problem in sound if problem.test_style is TestStyle.COMPILE]
    if len(untested) < len(sound):
        faults |= {problem.id: _untested_fault(problem) for problem in untested if problem.needs_main is None}

    if not faults:
        return problem_set
    marked = (replace(one, fault=faults[one.id]) if one.id in faults else one for one in problem_set.problems)
    return problem_set.keeping(tuple(marked))


def with_vacuous_problems(problem_set: ProblemSet) -> ProblemSet:
    """Undo `without_vacuous_problems`, for an audit, or for a verifier that does not judge by the tests."""
    restored = (replace(one, fault=None) if is_vacuous(one) else one for one in problem_set.problems)
    return problem_set.keeping(tuple(restored))


def with_chosen_untested_problems(selected: ProblemSet) -> ProblemSet:
    """The selection without faults if none of its problems has tests. It is then like a set that is only compiled."""
    are_untested = all(problem.fault == _untested_fault(problem) for problem in selected.problems)
    return with_vacuous_problems(selected) if selected.problems and are_untested else selected


def is_vacuous(problem: Problem) -> bool:
    """Whether `without_vacuous_problems` has given the problem its fault. Its stored verdicts then mean nothing."""
    return problem.fault is not None and problem.fault in (_untested_fault(problem), printing_fault(problem))


def _untested_fault(problem: Problem) -> str:
    advice = "add some, or set 'needs_main' if answers only have to compile"
    return f"problem {quote(problem.id)} has no tests, although others do; {advice}"
