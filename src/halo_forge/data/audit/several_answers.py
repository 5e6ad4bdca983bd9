"""Guesses whether a problem has several right answers while its tests accept one (docs/reference/audit.md)."""

from __future__ import annotations

import math
import re

from halo_forge.types import Outcome, Problem, TestStyle, Verdict

_OUTPUT_VERB = r"(?:print|output|return|find|give|choose|display|report|submit|restore)"
_ANY_ANSWER = re.compile(  # "print any of them", "any order is accepted", "if there are multiple answers, … any"
    rf"\b{_OUTPUT_VERB} (?:any|either)(?: one)?(?: of (?:them|these|those|the\b)|[.,)]| such\b"
    r"| (?:valid|possible|correct|optimal|solution|answer)\b)"
    r"|\bany(?: \w+){0,4} (?:will|would|is|are|can|may)(?: also)?(?: be)? (?:accepted|acceptable|considered correct)"
    rf"|\b(?:multiple|several|many|more than one)(?: \w+){{0,2}} (?:answers?|solutions?)\b[^.]{{0,80}}\bany\b"
    rf"|\b{_OUTPUT_VERB}(?:ed)?\b(?:(?!\bif\b|\btrue\b|\bnumber of\b)[^.]){{0,120}}\bin (?:any|arbitrary) order",
    re.IGNORECASE,
)
_TOLERANCE = re.compile(r"(?:absolute|relative)(?: \w+){0,2} (?:error|difference|precision)", re.IGNORECASE)
_DECIMAL = re.compile(r"\d\.\d")
_MARKUP = re.compile(r"[*_`$]|</?\w+>|\\\w+\{|[{}]")  # of Markdown, HTML and LaTeX
# Constructs with which tests accept several answers, such as sorted(…) or ``f(x) in [a, b]``.
_LENIENT_TEST = re.compile(
    r"\b(?:sorted|set|frozenset|Counter|assertCountEqual|assertIn|all|any)\(|\)\s+in\s+[\[({]|\.sort\("
)


def why_needs_checker(problem: Problem, reference: Verdict | None) -> str | None:
    """Why the problem seems to need a checker or a tolerance; ``None`` if nothing suggests that."""
    compares_output = problem.test_style is TestStyle.OUTPUT
    if not compares_output and (problem.tests is None or _LENIENT_TEST.search(problem.tests)):  # no exact comparison
        return None
    statement = " ".join(_MARKUP.sub("", problem.prompt).split())
    if (phrase := _ANY_ANSWER.search(statement)) is not None:
        return f'its statement says "{phrase[0]}"'
    if not compares_output:
        return None
    is_exact = not (problem.comparison.tolerance or problem.comparison.relative_tolerance)
    if is_exact and (phrase := _TOLERANCE.search(statement)) is not None:
        has_decimals = any(_DECIMAL.search(case.expected_output) for case in problem.cases)
        return f'its statement speaks of "{phrase[0]}", and numbers are compared exactly' if has_decimals else None
    return None if reference is None else _explain_near_miss(problem, reference)


def _explain_near_miss(problem: Problem, verdict: Verdict) -> str | None:
    if verdict.outcome is not Outcome.WRONG_ANSWER or verdict.case is None or verdict.stdout is None:
        return None
    expected, printed = problem.cases[verdict.case - 1].expected_output.split(), verdict.stdout.split()
    if expected != printed and sorted(expected) == sorted(printed):
        return "the reference prints the expected words in another order"
    if expected != printed and len(expected) == len(printed) and all(map(_is_close, expected, printed)):
        return "the reference prints the expected numbers with other digits"
    return None


def _is_close(first: str, second: str) -> bool:
    if first == second:
        return True
    try:
        return "." in first + second and math.isclose(float(first), float(second), rel_tol=1e-4, abs_tol=1e-6)
    except ValueError:
        return False
