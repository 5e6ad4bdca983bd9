"""Finds the numerical tolerance in a problem's statement, and applies it to tests that compare with ``==``."""

from __future__ import annotations

import ast
import re
import unicodedata
import warnings
from contextlib import suppress
from typing import Any, NamedTuple

from halo_forge._util import python_syntax
from halo_forge.types.calls import StatedError, stated_error_lines
from halo_forge.verifiers.python.harness import build_suite

_LEETCODE_DIGITS = 5  # LeetCode rounds its published results to this many decimal places
# 1e-5, 10^{-5}, 5 * 10^-5, 0.00001, 0.005, and 10-5, which is what remains of an exponent in HTML
_NUMBER = (
    r"(?:\b(?:(?:(?P<times>[1-9]) ?(?:\\cdot|\\times|[*x\u00d7\u00b7]) ?)?10[\s^*{(]*(?:<sup>)?"
    r"|(?P<lead>[1-9])(?:\.0)?e)"
    r"\s*[-\u2212\u2013]\s*0?(?P<power>[1-9][0-9]?)|\b0\.(?P<zeros>0*)(?P<last>1|(?<=0)5))(?![0-9])"
)
_MARKUP = r"(?:[\s$`*(){}\\]|</?\w+>|&nbsp;)*"
_ACCURATE = r"(?:accurate(?:ly)?|correct(?:ly)?|precise(?:ly)?|exact)"
_BOUND = r"(?: (?:at least|at most|about))?"
_RESULT = r"(?:answer|solution|output|result)s?"
_EXPECTED_ADJECTIVE = r"(?:actual|true|correct|exact|expected|real|right|jury|judge|reference)"
_NOT_PRINTED = r"(?<![\"'`\u2018\u201c])(?<!print )"  # skips "error" where it is a word that the program must print
_TOLERANCE_PHRASES = tuple(  # "1e-6 absolute error", "answers within 10^-5", "correct to 0.001"
    re.compile(pattern, re.IGNORECASE)
    for pattern in (
        rf"\b(?:{_NOT_PRINTED}error|precision|accuracy|tolerance|differs?)\b[^.]{{0,100}}?{_NUMBER}",  # error … 1e-6
        rf"{_NUMBER}{_MARKUP}(?:(?:absolute|relative|or|and)\s+)*(?:error|precision|accuracy|tolerance)\b",
        rf"\b{_RESULT} within{_MARKUP}{_NUMBER}",
        rf"\b{_ACCURATE}(?: up)? (?:to|within|to within){_BOUND}{_MARKUP}{_NUMBER}",
        rf"\bwithin{_MARKUP}{_NUMBER}{_MARKUP}(?:of|from) (?:the )?{_EXPECTED_ADJECTIVE}",
        rf"\bdifference\b[^.]{{0,60}}\b{_EXPECTED_ADJECTIVE}\S* {_RESULT}\b[^.]{{0,60}}?{_NUMBER}",
        rf"\|a ?- ?b\|[^.]{{0,12}}max[^.]{{0,30}}?(?:\\leq?|<=|\u2264){_MARKUP}{_NUMBER}",  # Codeforces' formula
    )
)

_ABSOLUTE = re.compile(r"\babs(?:olute)?\b", re.IGNORECASE)
_RELATIVE_ERROR = re.compile(
    r"\brelative\W+(?:\w+\W+absolute\W+)?(?:error|precision|accuracy|tolerance|difference)", re.IGNORECASE
)
_MAY_BE_RELATIVE = re.compile(r"\brel(?:ative)?\b|[0-9]\W{0,3}(?:%|per ?cent)", re.IGNORECASE)
_BOTH_AS_FORMULA = re.compile(r"max\W{0,12}(?:left\W{0,3})?1\b|\|\s*,\s*1\b")  # |a - b| / max(1, |b|)
_NAMES_NO_KIND = re.compile(r"error|precision|accuracy|tolerance", re.IGNORECASE)  # unlike "within" or "differs by"
_ROUNDING = 1e-5  # expected numbers often have only five decimals, or six significant digits
_ARITHMETIC = 1e-12  # the relative error that computing with doubles may cause


class Tolerance(NamedTuple):
    """An allowed error of `factor` times 10 to the power of minus `digits`."""

    digits: int
    factor: int = 1

    def __float__(self) -> float:
        return float(f"{self.factor}e-{self.digits}")


DEFAULT = Tolerance(6)  # the default, unless the statement allows a larger error


def from_statement(question: str) -> Tolerance:
    """The strictest tolerance that a problem statement mentions, but never stricter than the default of 1e-6."""
    smallest = min(map(_parse_tolerance, _phrases(question)), key=float, default=DEFAULT)
    return max(DEFAULT, smallest, key=float)


def stated_error(question: str, allowed: float | None) -> StatedError | None:
    """The bounds for the kind of error that a statement names; ``None`` if it names none.

    `allowed` is the size of the error, or ``None`` for the default. In doubt, the error may be of both kinds.
    """
    if not (phrases := _phrases(question)):
        return None

    size = float(DEFAULT) if allowed is None else allowed
    has_formula = _BOTH_AS_FORMULA.search(question) is not None
    if _RELATIVE_ERROR.search(question) and not (has_formula or _ABSOLUTE.search(question)):
        return min(size, _ROUNDING), size
    if has_formula or _MAY_BE_RELATIVE.search(question):
        return (size, size) if has_formula or _RELATIVE_ERROR.search(question) else None

    # Elsewhere in the statement, "absolute" may belong to the task.
    if any(_ABSOLUTE.search(phrase.string[max(phrase.start() - 20, 0) : phrase.end() + 20]) for phrase in phrases):
        return size, _ARITHMETIC
    is_distance = not any(_NAMES_NO_KIND.search(phrase[0]) for phrase in phrases)
    return (size, _ROUNDING) if is_distance and size > _ROUNDING else None


def _phrases(question: str) -> list[re.Match[str]]:
    text = unicodedata.normalize("NFKC", question)  # superscripts become plain digits
    return [match for phrase in _TOLERANCE_PHRASES for match in phrase.finditer(text)]


def _parse_tolerance(number: re.Match[str]) -> Tolerance:
    """Convert a match of `_NUMBER`. The 5 is `times` in ``5 * 10^-3``, `lead` in ``5e-3``, and `last` in ``0.005``."""
    digits = int(number["power"] or len(number["zeros"]) + 1)
    return Tolerance(digits, factor=int(number["times"] or number["lead"] or number["last"] or 1))


def for_expected(results: Any, question: str, *, is_leetcode: bool) -> float | None:
    """The tolerance for the expected `results` of calls; ``None`` if the default tolerance is enough."""
    floats = _floats(results)
    if not floats:
        return None
    allowed = from_statement(question)
    is_rounded = all(round(number, _LEETCODE_DIGITS) == number for number in floats)
    # Results with exactly five decimals were rounded by LeetCode, so allow for that rounding.
    if is_leetcode and is_rounded and any(round(number, _LEETCODE_DIGITS - 1) != number for number in floats):
        allowed = max(allowed, Tolerance(_LEETCODE_DIGITS), key=float)
    return None if allowed == DEFAULT else float(allowed)


def stated_for_expected(results: Any, question: str, allowed: float | None) -> StatedError | None:
    """The `stated_error` for the expected `results` of calls, if they have floats."""
    return stated_error(question, allowed) if _floats(results) else None


def _floats(value: Any) -> list[float]:
    if isinstance(value, list | tuple | dict):
        return [number for item in (value.values() if isinstance(value, dict) else value) for number in _floats(item)]
    return [value] if isinstance(value, float) else []


def tolerant_asserts(lines: list[str], question: str, *, is_leetcode: bool) -> list[str]:
    """Rewrite each ``assert CALL == LITERAL`` to allow the tolerance of `for_expected`; keep the other lines."""
    if not any(re.search(r"[0-9]\.[0-9]", line.rpartition("==")[2]) for line in lines):
        return lines  # no float is expected, and parsing is slow
    equalities = {number: sides for number, line in enumerate(lines) if (sides := _split_equality(line)) is not None}
    tolerance = for_expected([value for _, _, value in equalities.values()], question, is_leetcode=is_leetcode)
    if tolerance is None:
        return lines
    rewritten = {at: f"assert _near({call}, {literal}, {tolerance!r})" for at, (call, literal, _) in equalities.items()}
    asserts = (rewritten.get(number, line) for number, line in enumerate(lines))
    setup = [*stated_error_lines(stated_error(question, tolerance)), '_near = _helper["near"]']
    return [build_suite("tolerance", setup, asserts).removesuffix("\n")]


def _split_equality(statement: str) -> tuple[str, str, Any] | None:
    """The sources of both sides of ``assert CALL == LITERAL``, and the literal's value."""
    with suppress(SyntaxError, ValueError, TypeError, RecursionError), warnings.catch_warnings(action="ignore"):
        match python_syntax.parse(statement).body:
            case [ast.Assert(test=ast.Compare(left=ast.Call() as call, ops=[ast.Eq()], comparators=[expected]))]:
                return ast.unparse(call), ast.unparse(expected), python_syntax.literal_eval(expected)
    return None
