"""Where the comments and strings of each language start and end."""

from __future__ import annotations

import re

import pytest

from halo_forge.answers.extract.literals import literal_at, open_literal, without_literals
from halo_forge.types import Language

# Each literal is between « and ».
MULTI_LINE = [
    ("cpp", "a «/* b\n * c */» d */"),
    ("cpp", 'a «R"x(b)"\n)x"» d'),
    ("csharp", 'a «@"b\n\\"» d'),
    ("java", 'a «"""b\n\\""" c"""» d'),
    ("javascript", "a «`b\n\\` c`» d"),
    ("go", "a «`b\n\\`» d"),
    ("rust", 'a «r##"b"#\n"##» d'),
    ("rust", 'a «r"b\n\\"» d'),
    ("rust", 'f<\'a>(«"b\n\\" c"») d'),
    ("python", 'a «"""b\n\'\'\' c"""» d'),
    ("bash", "cat «<<-'END'\nENDING\n\tEND»\nEND"),
    ("bash", "echo $# «'b\n\\'» d"),
]
ONE_LINE = [
    ("cpp", 'a «"b \\" /*"» c «// d»\ne'),
    ("python", "a «'b # c'» «# d»\ne «'unclosed»\nf"),
    ("python", '«""""""» a'),
    ("bash", 'echo "$(a)" «# b»\nc'),
    ("bash", "read a <<< word «# b»\nword"),
    ("bash", "echo $((1 << n | (m & 1))) «# b»\nn=1"),
]


def unmarked(marked: str) -> str:
    return re.sub("[«»]", "", marked)


@pytest.mark.parametrize(("language", "marked"), MULTI_LINE + ONE_LINE)
def test_literals_are_replaced_by_as_many_spaces(language: str, marked: str) -> None:
    masked = re.sub("«([^»]*)»", lambda literal: " " * len(literal[1]), marked)
    assert without_literals(unmarked(marked), Language(language)) == masked


def test_interpolated_names_stay_and_an_unclosed_literal_takes_the_rest() -> None:
    assert without_literals('f"a {total} {" """b\nc', Language.PYTHON) == "f   {total}" + " " * 10


@pytest.mark.parametrize(("name", "marked"), MULTI_LINE)
def test_a_literal_is_open_from_its_opening_to_its_end(name: str, marked: str) -> None:
    code, language = unmarked(marked), Language(name)
    start, end, line_break = marked.index("«"), marked.index("»") - 1, code.index("\n")
    assert [literal_at(code, 0, at, language) for at in (start, line_break, end)] == [None, (start, end), None]
    assert literal_at(code[: end - 1], 0, line_break, language) is None  # it never ends
    is_open = [open_literal(code, 0, stop, language) is not None for stop in (start, line_break, end - 1, end)]
    assert is_open == [False, True, True, False]


def test_a_scan_ignores_the_text_before_its_start_and_passes_closed_literals() -> None:
    code = '""" a = "b" + "c d" # e'
    assert literal_at(code, 3, code.index("d"), Language.PYTHON) == (14, 19)
    assert open_literal(code, 3, len(code), Language.PYTHON) is None
