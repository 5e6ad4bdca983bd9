"""New inputs keep what the given ones share, and new tests compare as the given ones do."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any

import pytest

from halo_forge.data.strengthen.calls import Unsuitable
from halo_forge.data.strengthen.cpp import CppCalls
from halo_forge.data.strengthen.inputs import varied_inputs
from halo_forge.data.strengthen.python import PythonCalls
from halo_forge.types import Language, Problem

SHARED: dict[str, tuple[list[tuple[Any, ...]], Callable[..., object]]] = {
    "sign": ([(3,), (20,)], lambda n: n > 0),
    "order": ([([1, 2, 2],), ([0, 4, 7, 9],)], lambda a: a and a == sorted(a)),
    "length": ([([5, 1], 2), ([3, 8, 4], 3)], lambda a, n: n == len(a)),
    "index": ([([5, 1, 7], 0), ([3, 8], 1)], lambda a, i: 0 <= i < len(a)),
    "equal lengths": ([("ab", "cd"), ("xyz", "uvw")], lambda a, b: len(a) == len(b)),
    "binary": ([("0110",), ("101",)], lambda text: set(text) <= set("01")),
    "form": ([("12:30",), ("09:45",)], lambda text: re.fullmatch(r"\d+:\d+", text)),
    "records": ([([("a", 1), ("b", 2)],), ([("c", 9)],)], lambda rows: all(s.isalpha() and n > 0 for s, n in rows)),
    "square": ([([[1, 2], [4, 3]],), ([[5]],)], lambda rows: {len(row) for row in rows} == {len(rows)}),
    "dict": ([({"a": 1, "b": 5},), ({"c": 2},)], lambda table: len(set(table.values())) == len(table)),
}


@pytest.mark.parametrize("name", SHARED)
def test_new_inputs_keep_what_the_given_ones_share(name: str) -> None:
    given, holds = SHARED[name]
    inputs = varied_inputs(given, 20, "seed")
    assert len(inputs) == 20
    assert [arguments for arguments in inputs if arguments in given or not holds(*arguments)] == []
    assert inputs == varied_inputs(given, 20, "seed")


@pytest.mark.parametrize("texts", [("12:30", "09:45"), ("2024-01-31", "1999-12-01"), ("e4", "h8")])
def test_texts_with_a_format_are_only_exchanged(texts: tuple[str, str]) -> None:
    inputs = varied_inputs([(texts[0], 1), (texts[1], 30)], 20, "seed", keeps_formats=True)
    assert {text for text, _ in inputs} == set(texts)


def python_calls(tests: str) -> PythonCalls:
    return PythonCalls(Problem("p", "", Language.PYTHON, tests=tests, solution="def f(n): pass"))


@pytest.mark.parametrize(
    ("tests", "value", "added"),
    [
        ("assert f(1) == 1", (2,), "assert f(2) == (2,)"),
        ("assert f(0) == []\nassert set(f(1)) == {1}", {"b", "a"}, "assert set(f(2)) == {'a', 'b'}"),
        ("import solution\nassert solution.f(1) == 1", 2, "assert solution.f(2) == 2"),
        ("assert isinstance(f(0), int)\nassert f(f(1)) == 1\nassert f(1) == 1", 2, "assert f(2) == 2"),
        ("assert abs(f(1) - 0.1) < 0.01", 0.5, "assert abs(f(2) - 0.5) <= 0.01"),
        ("assert not f(1)", True, "assert bool(f(2)) == True"),
        ("assert math.isclose(f(1), 1, rel_tol=0.001)", 20.0, "assert abs(f(2) - 20) <= 0.02"),
        ("def test():\n\tfound = f(1)\n\tassert found == 1", 2, "\tassert f(2) == 2"),
        ("class T:\n def test(self):\n  self.assertCountEqual(f(1), [])", [2], "  assert sorted(f(2)) == [2]"),
    ],
)
def test_a_new_test_compares_as_loosely_as_the_given_ones(tests: str, value: object, added: str) -> None:
    assert python_calls(tests).tests_with([((2,), value)]).splitlines()[-1] == added


@pytest.mark.parametrize("tests", ["assert f(1) in (1, 2)", "assert f(x) == 1", "with raises(E):\n    assert f(-1)"])
def test_a_call_without_one_expected_value_or_literals_is_not_varied(tests: str) -> None:
    with pytest.raises(Unsuitable):
        python_calls(tests)


@pytest.mark.parametrize(
    "loose",
    [
        "assert f(255).lower() == 'ff'",
        "found = f(2)\nassert found.strip() == '* *'",
        "assert f(6) in (2, 3)",
        "self.assertIn(f(6), (2, 3))",
        "assert f(6) == 2 or f(6) == 3",
        "assert round(f(3), 2) == 0.33",
        "assert Counter(f(2)) == {1: 2}",
        "assert f(2)[0] == 1",
    ],
)
def test_an_exact_test_beside_a_loose_one_is_not_varied(loose: str) -> None:
    with pytest.raises(Unsuitable, match="several results"):
        python_calls(f"assert f(1) == 1\n{loose}")


def test_the_literals_of_cpp_are_read_and_written_again() -> None:
    call = """f(vector<int>{1, -2}, string("a,)"), 'x', {{0.5}}, true, map<string, int>{{"k", 1}})"""
    tests = f"int main() {{ assert({call}); f(x); f(vector<int>(3, 0)); }}"
    calls = CppCalls(Problem("p", "", Language.CPP, tests=tests, entry_point="f", solution=""))
    assert calls.inputs == [([1, -2], "a,)", b"x", [[0.5]], True, {"k": 1})]
    assert calls.call(calls.inputs[0]) == call
