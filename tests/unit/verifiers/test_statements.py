"""A failed test is quoted whole, whichever of its lines the traceback names."""

from __future__ import annotations

import textwrap

import pytest

from halo_forge.verifiers.inside.statements import source_lines, statement_at

ASSERTS = [
    "assert f(1) == [\n    1,\n    2,\n]",
    "assert (\n    f(1)\n    == 2\n), 'why'",
    "assert f(1) == \\\n    2",
    'assert f("(") == """a\n)\n\\""" b"""',
    "assert f('\\'[\u2028') == [  # it's (not\n    2]",
]


@pytest.mark.parametrize("newline", ["\n", "\r\n"])
@pytest.mark.parametrize("statement", ASSERTS)
def test_an_assert_is_whole_from_each_of_its_lines(statement: str, newline: str) -> None:
    indented = "\n".join(f"    {line}" for line in statement.split("\n"))
    lines = source_lines(f"def check(f):\n    assert f(0)\n{indented}\n    assert f(9)\n".replace("\n", newline))
    assert {statement_at(lines, 3 + offset) for offset in range(statement.count("\n") + 1)} == {statement}


def test_a_call_is_whole_and_a_loop_is_only_its_head() -> None:
    call = "self.assertEqual(\n    f(1),\n    2,\n)"
    lines = source_lines(f"assert f(0)\nfor x in f(2):\n{textwrap.indent(call, '    ')}")
    assert [statement_at(lines, number) for number in (0, 2, 3, 99)] == ["", "for x in f(2):", call, ""]


@pytest.mark.parametrize("separator", [" ", "\n"])
def test_a_long_statement_keeps_its_end(separator: str) -> None:
    text = statement_at(source_lines(f"assert f([{f'1,{separator}' * 2000}]) == 'expected'"), 1)
    assert (text[:12], text[-13:], "[…]" in text, len(text) < 1300) == ("assert f([1,", "== 'expected'", True, True)
