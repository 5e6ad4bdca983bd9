"""Comparing output."""

from __future__ import annotations

import pytest

from halo_forge.types import Match, OutputComparison
from halo_forge.verifiers.output_comparison import difference

LINES = OutputComparison()


@pytest.mark.parametrize(
    ("expected", "actual"),
    [
        ("", b""),
        ("", b"\n\n"),
        ("a", b"a"),
        ("a\n", b"a"),
        ("a", b"a\n\n\n"),
        ("a\nb\n", b"a  \r\nb\t\r\n"),
        ("a \nb", b"a\nb"),
        ("a\r\nb\r\n", b"a\nb\n"),
        ("\n\na", b"\n\na"),
        ("größe", "größe".encode()),
        ("\ud800", b"\xed\xa0\x80"),
    ],
)
def test_same(expected: str, actual: bytes) -> None:
    assert difference(expected, actual, LINES) is None


@pytest.mark.parametrize(
    ("expected", "actual", "words"),
    [
        ("a", b"", "expected 1 lines, got no output"),
        ("a", b" a", "line 1: expected 'a', got ' a'"),
        ("a b", b"a  b", "line 1: expected 'a b', got 'a  b'"),
        ("A", b"a", "line 1: expected 'A', got 'a'"),
        ("a\nb", b"a\n\nb", "line 2: expected 'b', got ''"),
        ("a\nb\nc", b"a", "expected 3 lines, got 1"),
        ("a", b"a\nb", "expected 1 lines, got 2"),
        ("", b"x", "expected 0 lines, got 1"),
        ("a", b"a\0", "line 1: expected 'a', got 'a\\x00'"),
        ("a", b"\xff", "line 1: expected 'a', got '�'"),
        ("1.0", b"1.00", "line 1: expected '1.0', got '1.00'"),
        ("x", b"y" * 1000, f"line 1: expected 'x', got '{'y' * 120}…'"),
    ],
)
def test_different(expected: str, actual: bytes, words: str) -> None:
    assert difference(expected, actual, LINES) == words


def test_equal_length_of_very_much_text() -> None:
    text = "line\n" * 200_000
    assert difference(text, text.encode(), LINES) is None
    assert difference(text, text.encode()[:-6], LINES) is not None


@pytest.mark.parametrize(
    ("match", "expected", "actual", "words"),
    [
        (Match.EXACT, "a\n", b"a\n", None),
        (Match.EXACT, "a\n", b"a", "expected 2 lines, got 1"),
        (Match.EXACT, "a", b"a ", "line 1: expected 'a', got 'a '"),
        (Match.EXACT, "a\n", b"", "expected 2 bytes, got 0"),
        (Match.TOKENS, "1 2\n3", b"1\n2   3\n\n", None),
        (Match.TOKENS, "", b" \n", None),
        (Match.TOKENS, "1 2 3", b"1 2", "expected 3 words, got 2"),
        (Match.TOKENS, "1 2 3", b"1 3 2", "word 2: expected '2', got '3'"),
        (Match.TOKENS, "1", b"1.0", "word 1: expected '1', got '1.0'"),
    ],
)
def test_other_ways(match: Match, expected: str, actual: bytes, words: str | None) -> None:
    assert difference(expected, actual, OutputComparison(match)) == words


@pytest.mark.parametrize(
    ("expected", "actual", "tolerance", "same"),
    [
        ("1", b"1.0", 0.0, True),
        ("1", b"1.0000001", 0.0, False),
        ("0.5", b".5", 0.0, True),
        ("-0", b"0", 0.0, True),
        ("1e3", b"1000", 0.0, True),
        ("3.14159", b"3.1415926", 1e-5, True),
        ("3.14159", b"3.15", 1e-5, False),
        ("1000000", b"1000009", 1e-5, True),  # relative to what is expected
        ("1000000", b"1000011", 1e-5, False),
        ("100", b"190", 0.5, False),  # a large output does not widen its own tolerance
        ("100", b"55", 0.5, True),
        ("0", b"0.00001", 1e-5, True),  # 1e-5 the double is a little more than 0.00001
        ("0", b"0.00002", 1e-5, False),
        ("100000000000000000000000001", b"100000000000000000000000002", 0.0, False),
        ("1e999", b"1e998", 1e-5, False),
        ("1e999", b"1e9999", 0.5, False),
        ("x 1 y", b"x  1.0 y ", 0.0, True),
        ("x 1", b"y 1", 0.5, False),
        ("1 2", b"1\n2", 0.0, False),  # lines are kept
        ("1\n2\n", b"1.0\n2.0", 0.0, True),
        ("nan", b"nan", 0.0, True),
        ("nan", b"1", 0.5, False),
        ("1", b"nan", 0.5, False),
        ("1", b"inf", 0.5, False),
        ("10", b"1_0", 0.0, False),
        ("10", b"0x0a", 0.0, False),
        ("1", "\u0661".encode(), 0.0, False),  # a digit, but not one that a program prints for a number
        ("1", b"1" * 2000, 0.5, False),
        ("1 2", b"1 2 3", 0.5, False),
    ],
)
def test_numbers(expected: str, actual: bytes, tolerance: float, *, same: bool) -> None:
    assert (difference(expected, actual, OutputComparison(Match.NUMERIC, tolerance)) is None) is same


@pytest.mark.parametrize(("actual", "same"), [(b"190.0", False), (b"55.0", True)])
def test_a_relative_tolerance_is_a_share_of_the_expected_number(actual: bytes, *, same: bool) -> None:
    comparison = OutputComparison(Match.FLOATS, 0.0, relative_tolerance=0.5)
    assert (difference("100.0", actual, comparison) is None) is same


@pytest.mark.parametrize(
    ("expected", "actual"),
    [
        ("[0.5, 1.0]", b"[0.500000001, 1]"),
        ("(1.0,2.0)", b"(1.0000000001,2)"),
        ("{x: 1e-9}", b"{x: 0.000000001}"),
        ("x:1e-9", b"x:1.0000000001E-9"),
        ("area=1.5", b"area=1.5000000001"),
        ("<0.25>", b"<.25>"),
        ("0.1;0.2;0.3", b"0.1;0.2;0.30000000000000004"),
        ("3.0cm", b"3cm"),
        ("9.81m/s^2,", b"9.810000001m/s^2,"),
        ("12.5%", b"12.50%"),
        ("21.5\u00b0C", "21.500000001\u00b0C".encode()),
        ("The mean is 2.5.", b"The mean is 2.5000000001."),
        ("$3.50", b"$3.5"),
        ("[-1.0]", b"[-1]"),
        ("[[1.0],[-inf,nan]]", b"[[1],[-Infinity,NaN]]"),
        ("1,000", b"1,000"),
        ("(1.5+2j)", b"(1.5000000001+1.9999999999j)"),
        ("z=-0.5-1e-3i,", b"z=-0.50-0.001i,"),
        ("[(1+0j), 1j]", b"[(1-1.2e-16j), (6.1e-17+1j)]"),
        ("1.0 + 0.0im", b"1 - 1e-12im"),
        ("(1+2i) 3", b"(1.0+2.0i) 3.0"),
        ("[(nan+infj)]", b"[(NaN+Infj)]"),
    ],
)
def test_numbers_inside_words(expected: str, actual: bytes) -> None:
    assert difference(expected, actual, OutputComparison(Match.NUMERIC, 1e-6)) is None


@pytest.mark.parametrize(
    ("expected", "actual"),
    [
        ("[0.5, 1.0]", b"[0.5, 1.1]"),
        ("[0.5, 1.0]", b"(0.5, 1.0)"),
        ("[0.5]", b"[0.5, 0.5]"),
        ("[1, 2]", b"[1,2]"),  # blanks between words count, as they do without brackets
        ("area=1.5", b"size=1.5"),
        ("3.0cm", b"3.0mm"),
        ("3.0cm", b"3.0"),
        ("12", b"1 2"),
        ("1-2", b"1 -2"),
        ("1-2", b"1-2.0"),
        ("1-2", b"1.0-2"),
        ("x1", b"x1.0"),
        ("x1", b"x2"),
        ("item_2", b"item_2.0"),
        ("COVID-19", b"COVID-19.0"),
        ("v1.10", b"v1.1"),
        ("1.10.0", b"1.1.0"),
        ("2024-01-02", b"2024-1-2"),
        ("2024/10/12", b"2023/10/12"),
        ("12:30", b"12:30.0"),
        ("12:05", b"12:5"),
        ("0x10", b"0.0x10"),
        ("0xAB", b"0.0xAB"),
        ("=0x1p3", b"=0.0x1p3"),
        ("1,000", b"1,0"),
        ("91234567ab", b"91234568ab"),
        ("2nd3", b"2.0nd3"),
        ("x^2", b"x^2.0"),
        ("a/1.5", b"a/1.50"),
        ("info", b"Info"),
        ("[nano]", b"[NaNo]"),
        ("(1.5+2j)", b"(1.5-2j)"),
        ("(1.5+2j)", b"(1.6+2j)"),
        ("(1.5+2j)", b"(2+1.5j)"),
        ("1.5+2j", b"1.5+2i"),
        ("1.5+2i", b"1.5 + 2i"),
        ("1.5+2i", b"(1.5+2i)"),
        ("2j", b"(1+2j)"),
        ("1-2in", b"1.0-2in"),
    ],
)
def test_what_only_looks_like_a_number_is_text(expected: str, actual: bytes) -> None:
    assert (
        difference(expected, actual, OutputComparison(Match.NUMERIC, 0.1 if "." not in expected else 1e-6)) is not None
    )


@pytest.mark.parametrize(
    "spellings",
    [
        ("nan", "NaN", "NAN", "-nan", "nan(ind)", "-nan(ind)", "1.#QNAN", "-1.#IND00"),
        ("inf", "Inf", "INF", "+inf", "Infinity", "+Infinity", "infinity", "1.#INF", "1.#INF00"),
        ("-inf", "-Inf", "-Infinity", "-1.#INF"),
    ],
)
def test_each_spelling_of_a_number_that_is_none(spellings: tuple[str, ...]) -> None:
    for one in spellings:
        for other in spellings:
            assert difference(one, other.encode(), OutputComparison(Match.NUMERIC, 0.0)) is None
        for wrong in {"nan", "inf", "-inf", "0", "1e999", "-1e999"} - set(spellings):
            assert difference(one, wrong.encode(), OutputComparison(Match.NUMERIC, 0.5)) is not None
            assert difference(wrong, one.encode(), OutputComparison(Match.NUMERIC, 0.5)) is not None


@pytest.mark.parametrize(
    ("match", "expected", "actual"),
    [
        (Match.EXACT, "Yes\n", b"YES\n"),
        (Match.LINES, "Yes\nno", b"yes  \nNO\n"),
        (Match.TOKENS, "Yes No", b"YES\nNO"),
        (Match.NUMERIC, "Case 1: 0.5", b"CASE 1: 0.50"),
        (Match.NUMERIC, "area=1.5CM", b"AREA=1.50cm"),
        (Match.DECIMALS, "Yes", b"\n  YES"),
        (Match.LINES, "GR\u00d6SSE", "gr\u00f6\u00dfe".encode()),
        (Match.LINES, "A\ud800", b"a\xed\xa0\x80"),
    ],
)
def test_letter_case_counts_unless_it_is_said_not_to(match: Match, expected: str, actual: bytes) -> None:
    assert difference(expected, actual, OutputComparison(match, case_sensitive=False)) is None
    assert difference(expected, actual, OutputComparison(match)) is not None
    assert difference(expected, actual + b"x", OutputComparison(match, case_sensitive=False)) is not None


@pytest.mark.parametrize(
    ("expected", "actual", "same"),
    [
        ("", b"\n \n", True),
        ("1\n2\n", b"\n\n  1 \n 2", True),
        ("1\n\n2", b"1\n2", False),
        ("1 2.50", b"1.0 2.5", True),
        ("10", b"1e1", True),
        ("0.3", b"0.30000000000000004", False),
        ("x 1", b"x 1.0", False),  # a line of numbers alone
        ("[1, 2]", b"[1.0, 2]", False),
        ("a b", b"a  b", False),
        ("1 2", b"1  2", True),
        ("1 2", b"1\n2", False),
        ("Yes", b"YES", False),
        ("1" * 20_000, b"1" * 20_000 + b".0", True),
        ("1" * 20_000, b"1" * 19_999 + b"2", False),
        ("", b"x", False),
        ("x", b"", False),
    ],
)
def test_as_livecodebench_compares(expected: str, actual: bytes, same: bool) -> None:
    assert (difference(expected, actual, OutputComparison(Match.DECIMALS)) is None) is same
