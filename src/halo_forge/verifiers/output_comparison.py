"""Runs a program on its cases and compares its output with the expected output.

`Match.NUMERIC` also finds numbers inside a word: ``[0.5,``, ``area=1.5`` and ``3.0cm`` contain one each. Such a number
starts the word or follows a bracket or a sign such as ``=``. After it comes a bracket, a sign, a unit or the end of the
word. Names (``x1``), versions (``v1.10``), dates, times, ranges (``1-2``) and hexadecimal numbers are therefore text,
which must be equal. The parts of a complex number (``1.5-2e-3j``, ``1 + 2i``) are compared one by one.
"""

from __future__ import annotations

import math
import operator
import re
from collections.abc import Callable, Iterator
from decimal import MAX_EMAX, MIN_EMIN, Context, Decimal
from functools import partial

from halo_forge._util.truncate import MAX_OUTPUT_CHARS, truncate
from halo_forge.errors import JudgeError
from halo_forge.sandbox.base import ResourceLimits
from halo_forge.types import Case, Execution, Match, Outcome, OutputComparison, Problem, Verdict
from halo_forge.verifiers import safe_errors
from halo_forge.verifiers.base import VerdictBuilder, failure

_MAX_SHOWN_CHARS = 120
_MAX_BYTES = 4 * MAX_OUTPUT_CHARS + 4  # enough bytes of UTF-8 for the part of the output that a verdict stores
_MAX_NUMBER_CHARS = 1000  # characters; longer numbers are only compared for equality
# Precise enough that no difference of two numbers is rounded to 0. No operation raises.
_EXACT_ARITHMETIC = Context(prec=12_000, Emax=MAX_EMAX, Emin=MIN_EMIN, traps=[])
_NO_ERROR = (0.0, 0.0)

_EXPONENT = rb"(?:[eE][+-]?[0-9]{1,4})?"
_NAN = rb"(?i:nan(?:\([a-z0-9_]*\))?|1\.\#(?:ind|[qs]nan)0*)"  # Microsoft's C library prints nan(ind) and 1.#IND
_INFINITY = rb"(?i:inf(?:inity)?|1\.\#inf0*)"
_DIGITS = rb"(?>[0-9]+\.?[0-9]*|\.[0-9]+)"  # 1, 1., 1.5 or .5
_NUMBER = re.compile(rb"[+-]?(?:%b%b|%b|%b)" % (_DIGITS, _EXPONENT, _NAN, _INFINITY))
_FLOAT = re.compile(rb"[+-]?" + _DIGITS + rb"(?:[eE][+-]?[0-9]+)?")
_IS_NAN = re.compile(rb"[+-]?" + _NAN)
# The module's docstring has the rules. In order, the lines match: what may come before a number, its sign, no prefix
# such as 0x, its digits, what may follow them, and NaN or infinity in place of digits.
_NUMBER_IN_WORD = re.compile(
    rb"""
    (?<! [^][(){}<>=:,;|$] ) (?<! [0-9]: )           # 12:30 is a time
    ( [+-]? (?:
        (?! 0[xXbBoO] )
        (?> (?: (?: 0 | [1-9][0-9]* ) (?: \.[0-9]* )? | \.[0-9]+ ) """ + _EXPONENT + rb""" )
        (?= \.?\Z | [][(){}<>=,;|] | :(?![0-9]) | [a-zA-Z%\x80-\xff]++ (?! [0-9_] | \.[0-9] ) )
      | (?: """ + _NAN + rb"|" + _INFINITY + rb""" ) (?! [\w\x80-\xff] | \.\w )
    ) )
    """,
    re.VERBOSE,
)  # fmt: skip
_COMPLEX_PART = rb"(?>(?:[0-9]+(?:\.[0-9]*)?|\.[0-9]+)" + _EXPONENT + rb"|(?i:nan|inf))"
# Python puts brackets around a complex number only if it has a real part.
_COMPLEX = re.compile(
    rb"(?<![^][(){}<>=:,;|\s])"  # at the start, or after a bracket, a separator or a space
    rb"(?P<bracket>\()?"
    rb"(?:(?P<real>[+-]?%b)(?P<gap> ?)(?=[+-]))?"
    rb"(?P<sign>[+-]?)(?(real)(?P=gap))"  # a space on both sides of the sign, or on neither
    rb"(?P<imaginary>%b)"
    rb"(?P<unit>\*?(?:im|[ijIJ]))"
    rb"(?(bracket)\))"
    rb"(?![\w+-]|\.\w)" % (_COMPLEX_PART, _COMPLEX_PART)  # no part of a name or of a longer sum
)

Equal = Callable[[bytes, bytes], bool]
Error = tuple[float, float]  # absolute and relative
Failure = tuple[Outcome, str]
OutputCheck = Callable[[Case, bytes], Failure | None]  # says why an output is wrong; None if it is right


class CheckerError(JudgeError):
    """The checker or interactor of a problem gave no verdict."""


class CheckerCrash(CheckerError):
    """The checker or interactor ended with an exception or a signal, which an answer's output may have caused."""


def difference(expected: str, actual: bytes, comparison: OutputComparison) -> str | None:
    """A description of the first difference that matters under `comparison`, or ``None``."""
    expected_bytes = expected.encode("utf-8", "surrogatepass")
    if expected_bytes == actual:
        return None
    equal = operator.eq if comparison.case_sensitive else _equal_ignoring_case
    match comparison.match:
        case Match.EXACT:
            if equal(expected_bytes, actual):
                return None
            mismatch = _first_difference("line", expected_bytes.split(b"\n"), actual.split(b"\n"), equal)
            if mismatch is None or not actual:
                return f"expected {len(expected_bytes)} bytes, got {len(actual)}"
            return mismatch
        case Match.LINES:
            return _first_difference("line", _lines(expected_bytes), _lines(actual), equal)
        case Match.TOKENS:
            return _first_difference("word", expected_bytes.split(), actual.split(), equal)
        case Match.NUMERIC:
            # Each comparison is built on the one before: of one word, of the words of a line, and with complex numbers.
            equal_numbers = partial(_equal_numbers, equal, comparison.allowed_error)
            equal_words = partial(_equal_words, equal_numbers)
            equal_lines = partial(_equal_with_complex, equal_words)
            return _first_difference("line", _lines(expected_bytes), _lines(actual), equal_lines)
        case Match.FLOATS | Match.FRACTIONS:
            near = partial(_equal_floats, equal, comparison.allowed_error)
            if comparison.match is Match.FRACTIONS:
                near = partial(_equal_unless_integers, near)
            return _first_difference("word", expected_bytes.split(), actual.split(), near)
        case Match.DECIMALS:
            near = partial(_equal_decimals, equal)
            return _first_difference("line", _stripped_lines(expected_bytes), _stripped_lines(actual), near)


def _equal_ignoring_case(expected: bytes, actual: bytes) -> bool:
    want = expected.decode("utf-8", "surrogateescape")
    got = actual.decode("utf-8", "surrogateescape")
    return want.casefold() == got.casefold()


def _first_difference(unit: str, expected: list[bytes], actual: list[bytes], equal: Equal) -> str | None:
    for number, (want, got) in enumerate(zip(expected, actual, strict=False), 1):
        if want != got and not equal(want, got):
            return f"{unit} {number}: expected {_quote_for_message(want)}, got {_quote_for_message(got)}"
    if len(expected) == len(actual):
        return None
    return f"expected {len(expected)} {unit}s, got {len(actual) if actual else 'no output'}"


def _equal_words(equal: Equal, expected: bytes, actual: bytes) -> bool:
    want = expected.split()
    got = actual.split()
    return len(want) == len(got) and all(map(equal, want, got))


def _equal_with_complex(equal: Equal, expected: bytes, actual: bytes) -> bool:
    """Whether two lines are equal as they are, or with each complex number written as a pair of numbers."""
    if equal(expected, actual):
        return True
    numbers = (number for line in (expected, actual) for number in _COMPLEX.finditer(line))
    if not any(number["real"] for number in numbers):  # "2i" alone is a number with a unit, which `equal` has compared
        return False
    return equal(_COMPLEX.sub(_as_pair, expected), _COMPLEX.sub(_as_pair, actual))


def _as_pair(number: re.Match[bytes]) -> bytes:
    """A complex number as ``<real;imaginary;unit>``, in which `_NUMBER_IN_WORD` finds both parts."""
    bracket = number["bracket"] or b""
    if number["unit"] == b"j":  # Python prints brackets only if there is a real part, so ignore them
        bracket = b""
    real = number["real"] or b"0"
    imaginary = (number["gap"] or b"") + number["sign"] + number["imaginary"]
    return b"%b<%b;%b;%b>" % (bracket, real, imaginary, number["unit"])


def _equal_numbers(equal: Equal, error: Error, want: bytes, got: bytes) -> bool:
    if equal(want, got):
        return True
    if _NUMBER.fullmatch(want) and _NUMBER.fullmatch(got):
        return _near(want, got, error)
    expected = _NUMBER_IN_WORD.split(want)  # text, number, text, …
    actual = _NUMBER_IN_WORD.split(got)
    if len(expected) != len(actual) or not all(map(equal, expected[::2], actual[::2])):
        return False
    for number, other, following_text in zip(expected[1::2], actual[1::2], expected[2::2], strict=True):
        # Integers followed by a letter must be equal, because they may be part of a name (``12ab``).
        is_name = following_text[:1].isalpha() and number.isdigit() and other.isdigit()
        if not _near(number, other, _NO_ERROR if is_name else error):
            return False
    return True


def _near(expected: bytes, actual: bytes, error: Error) -> bool:
    """Whether two numbers differ by at most the absolute error, or the one relative to the expected number."""
    want = _parse_decimal(expected)
    got = _parse_decimal(actual)
    if want == got or (want.is_nan() and got.is_nan()):
        return True
    if error == _NO_ERROR or not (want.is_finite() and got.is_finite()):
        return False
    if max(len(expected), len(actual)) > _MAX_NUMBER_CHARS:
        return False

    absolute, relative = (Decimal(f"{bound:.15g}") for bound in error)  # as written: the float 0.3 is a little less
    max_difference = max(absolute, _EXACT_ARITHMETIC.multiply(relative, want.copy_abs()))
    return _EXACT_ARITHMETIC.subtract(want, got).copy_abs() <= max_difference


def _parse_decimal(number: bytes) -> Decimal:
    if b"n" not in number.lower():  # every spelling of NaN and infinity has one
        return Decimal(number.decode())
    if _IS_NAN.fullmatch(number):
        return Decimal("nan")
    return Decimal("-inf" if number.startswith(b"-") else "inf")


def _equal_floats(equal: Equal, error: Error, expected: bytes, actual: bytes) -> bool:
    """Whether two words are equal, or are floating-point numbers within one of the tolerances."""
    if not (_FLOAT.fullmatch(expected) and _FLOAT.fullmatch(actual)):
        return equal(expected, actual)
    want = float(expected)
    if math.isinf(want):  # too large for a float
        return equal(expected, actual)

    absolute, relative = error
    if abs(want - float(actual)) <= max(absolute, relative * abs(want)):
        return True
    # As binary floats, 0.31 and 0.30 differ by a little more than 0.01.
    return all(map(_NUMBER.fullmatch, (expected, actual))) and _near(expected, actual, error)


def _equal_unless_integers(near: Equal, expected: bytes, actual: bytes) -> bool:
    """Whether two different words are numbers within the tolerance. Two integers get no tolerance."""
    are_integers = expected.lstrip(b"+-").isdigit() and actual.lstrip(b"+-").isdigit()
    return not are_integers and near(expected, actual)


def _equal_decimals(equal: Equal, expected: bytes, actual: bytes) -> bool:
    """Whether two lines are equal, or consist only of numbers whose values are equal."""
    if equal(expected, actual):
        return True
    are_numbers = all(map(_NUMBER.fullmatch, [*expected.split(), *actual.split()]))
    return are_numbers and _equal_words(partial(_near, error=_NO_ERROR), expected, actual)


def _lines(text: bytes) -> list[bytes]:
    """The lines without trailing white space, and without blank lines at the end."""
    return [line.rstrip() for line in text.rstrip().split(b"\n")] if text.strip() else []


def _stripped_lines(text: bytes) -> list[bytes]:
    """The lines without leading and trailing white space, and without blank lines at the start and the end."""
    return [line.strip() for line in text.strip().split(b"\n")] if text.strip() else []


def _quote_for_message(line: bytes) -> str:
    text = line.decode(errors="replace")
    return repr(text if len(text) <= _MAX_SHOWN_CHARS else text[:_MAX_SHOWN_CHARS] + "…")


def run_cases(
    problem: Problem,
    limits: ResourceLimits,
    runs: Iterator[Execution],
    builder: VerdictBuilder,
    checker: OutputCheck | None = None,
) -> Verdict:
    """The verdict on a compiled program, which `runs` runs on one case after the other; see `judge_cases`.

    `checker` judges an output with the problem's checker. By default the output is compared with the expected output.
    """
    if problem.interactor is not None or (problem.checker is not None and checker is None):
        raise JudgeError("this verifier runs no checkers and no interactors")

    def compare(case: Case, output: bytes) -> Failure | None:
        mismatch = difference(case.expected_output, output, case.comparison or problem.comparison)
        return None if mismatch is None else (Outcome.WRONG_ANSWER, mismatch)

    def judge(case: Case) -> tuple[Execution, Failure | None]:
        execution = next(runs)
        check_output = checker or compare
        return execution, failure(execution, limits) or check_output(case, execution.stdout)

    return judge_cases(problem, judge, builder)


def judge_cases(
    problem: Problem, judge: Callable[[Case], tuple[Execution, Failure | None]], builder: VerdictBuilder
) -> Verdict:
    """The verdict on a program that compiled. It names the first case that failed.

    The cases are run in order until one hits a time limit, because the remaining cases would probably hit it too. With
    `Problem.stop_at_first_failure`, no case is run after the first failure.

    Raises `CheckerError` if a checker gives no verdict on a case, and no case before it has failed.
    """
    total = len(problem.cases)
    passed = 0
    cpu_s = 0.0
    first_failure: partial[Verdict] | None = None  # builds the verdict once the totals are known
    for number, case in enumerate(problem.cases, 1):
        prefix = f"case {number} of {total}: " if total > 1 else ""
        try:
            execution, failed = judge(case)
        except CheckerError as error:
            if first_failure is None:
                raise type(error)(f"{prefix}{error}") from error
            break
        cpu_s += execution.cpu_s
        if failed is None:
            passed += 1
            continue
        if first_failure is None:
            outcome, reason = failed
            stdout = truncate(execution.stdout[:_MAX_BYTES].decode(errors="replace"))
            errors = None
            if problem.wants_errors:
                errors = safe_errors.case_error_text(problem, number, execution, failed, builder.answer)
            first_failure = partial(
                builder.build, outcome, detail=prefix + reason, case=number, stdout=stdout, errors=errors
            )
        if failed[0] is Outcome.TIME_LIMIT or problem.stop_at_first_failure:
            break
    build = first_failure or partial(builder.build, Outcome.ACCEPTED)
    return build(compiled=True, cpu_s=cpu_s, passed=passed, total=total)
