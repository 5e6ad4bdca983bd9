"""What a set's problems show before any answer exists. Runs, dry runs, ``data check`` and rewards all say it."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from functools import partial

from halo_forge._util.caching.facts import remembered
from halo_forge.advice import say
from halo_forge.errors import first_few, pluralise
from halo_forge.problems.cases.apps_notation import apps_readings
from halo_forge.problems.checks.vacuous_tests import only_prints
from halo_forge.solvers.naming import tested_names
from halo_forge.types import Language, Problem
from halo_forge.types.calls import OWN_SUITE_START
from halo_forge.verifiers.python.idle_lines import repaired_tests, with_assertions
from halo_forge.verifiers.readings import rival_languages

_MAX_LISTED = 3
_COMPARES = re.compile(r"\bassert\b.*== *+(?!None|null)|assert\w*Equal\(")


def has_idle_test(problem: Problem) -> bool:
    return problem.language is Language.PYTHON and problem.fault is None and only_prints(problem)


@remembered(bool)
def _has_unchecked_comparison(problem: Problem) -> bool:
    if problem.language is not Language.PYTHON or problem.calls is not None or problem.tests is None:
        return False
    return repaired_tests(problem) != with_assertions(problem.tests)


def _may_be_calls(problem: Problem) -> bool:
    if problem.solution is not None or not any(other.tests for other in problem.other_readings):
        return False
    return any(case.stdin and not case.stdin.endswith("\n") for case in problem.cases)


def _has_doubtful_language(problem: Problem) -> bool:
    return bool(rival_languages(problem) - {"C", "Go"})  # those two are more often a variable and a verb


def _may_have_habits(problem: Problem, *, are_accepted: bool) -> bool:
    """Whether the values would mean something else in APPS, and no reference decides."""
    readings = apps_readings(problem) if problem.solution is None else []
    return bool(readings) and readings[0].needs_reference != are_accepted


_CHECKS: dict[Callable[[Problem], bool], tuple[str, str]] = {
    _has_doubtful_language: (
        "the prompt names only another language than the one that is assumed",
        say("state it with [[--key language=NAME]]"),
    ),
    _has_unchecked_comparison: (
        "the result of a comparison in the tests is not checked",
        "if it has to be true, write it as: assert f(1) == 2",
    ),
    _may_be_calls: (
        "the prompt mentions a function, but the cases are read as standard input",
        say(
            "name the function with [[--key entry_point=KEY]], or confirm the reading with [[--key cases.stdin=input]]"
        ),
    ),
    partial(_may_have_habits, are_accepted=True): (
        'a result such as [2], or a key such as "101", may stand for a number, so answers pass with either meaning',
        say(
            "show the types in the signature (-> list, dict[str, int]), or name a reference with [[--key solution=KEY]]"
        ),
    ),
    partial(_may_have_habits, are_accepted=False): (
        'a result such as [2], or a key such as "101", is taken as written',
        say(
            "if numbers are meant, show that in the signature (-> int, dict[int, str]), name a reference with "
            "[[--key solution=KEY]], "
            "or unwrap the results as in [[--key cases=test_cases]] [[--key cases.expected=output.0]]"
        ),
    ),
}


def findings_in(problems: Sequence[Problem]) -> Iterator[tuple[str, list[Problem], str]]:
    """What is wrong, with which problems, and what to do."""
    for applies, (what, advice) in _CHECKS.items():
        if affected := [problem for problem in problems if problem.fault is None and applies(problem)]:
            yield what, affected, advice


def sentence(what: str, affected: Sequence[Problem], advice: str) -> str:
    ids = first_few([problem.id for problem in affected], _MAX_LISTED)
    return say(f"in {pluralise(len(affected), 'problem')} ({ids}), {what}; ", advice)


@remembered(str)
def stub_to_try(problem: Problem) -> str:
    """A Python answer that does nothing; empty if its names are unknown, or the tests plainly reject it."""
    if problem.language is not Language.PYTHON or problem.fault or problem.suffix is not None or not problem.tests:
        return ""
    tests = problem.tests
    if tests.startswith(OWN_SUITE_START) or (_COMPARES.search(tests) and not re.search(r"\bexcept\b", tests)):
        return ""
    return python_stub(problem)


def python_stub(problem: Problem, result: str = "None") -> str:
    """Functions that only return `result`, with the names that the tests use; empty if those are unknown."""
    names = (name.rpartition(".") for name in tested_names(problem))
    parts = ((f"class {owner}:\n    " if owner else "", name) for owner, _, name in names)
    return "".join(f"{start}def {name}(*args, **kwargs): return {result}\n" for start, name in parts)
