"""How a Python answer is put together with a prompt that is code, whatever was stripped from it on the way."""

from __future__ import annotations

import ast
import marshal
import textwrap
from typing import Any

import pytest

from halo_forge.verifiers.inside.source import compile_solution, prompt_prelude

HEAD = "from itertools import accumulate\n\n\n"
FUNCTION = f'{HEAD}def running(xs):\n    """Return the running totals."""\n'
METHOD = "class Sums:\n    def running(self, xs):\n"
BODY = textwrap.dedent(
    """\
    out, total = [], 0
    for x in xs:
        total += x
        out.append(total)
    return out
    """
)
FORMS = ("completion", "solution")


def loaded(prompt: str, code: str, form: str) -> dict[str, Any]:
    """What there is after the codes of an answer were executed."""
    before = marshal.dumps([compile(prompt_prelude(prompt, "running"), "prompt", "exec")]).decode("latin-1")
    names: dict[str, Any] = {}
    for part in compile_solution(code, prompt, before, form, "running"):
        exec(part, names)
    return names


def indented(code: str, by: str) -> str:
    return textwrap.indent(code, by)


@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize(
    "code",
    [
        pytest.param(indented(BODY, "    "), id="nothing lost"),
        pytest.param(indented(BODY, "    ").strip(), id="lost by the first line"),
        pytest.param(" " + indented(BODY, "    ").strip(), id="one blank left on the first line"),
        pytest.param(BODY, id="lost by all lines"),
        pytest.param(indented(BODY, "  "), id="two blanks instead of four"),
        pytest.param(indented(BODY, "  ").strip(), id="two blanks, lost by the first line"),
        pytest.param(indented(BODY, "\t").strip(), id="a tab, lost by the first line"),
        pytest.param("\n\n" + BODY, id="blank lines first"),
        pytest.param("return list(accumulate(xs))", id="one line"),
        pytest.param("for i in range(1, len(xs)):\n        xs[i] += xs[i - 1]\n    return xs", id="a loop first"),
        pytest.param("if xs:\n        return list(accumulate(xs))", id="only a deeper line left"),
        pytest.param("def add(a, b):\n    return a + b\nreturn list(accumulate(xs, add))", id="a function first"),
        pytest.param(indented(BODY, "    ").strip() + "\n\ndef other():\n    pass\n", id="a function behind"),
        pytest.param("return sums(xs)\n\ndef sums(xs):\n    return list(accumulate(xs))", id="one line and a helper"),
    ],
)
def test_a_body_is_a_body_whatever_indentation_it_lost(code: str, form: str) -> None:
    assert loaded(FUNCTION, code, form)["running"]([1, 2, 3]) == [1, 3, 6]


@pytest.mark.parametrize("form", FORMS)
def test_so_is_that_of_a_method(form: str) -> None:
    for code in (BODY, indented(BODY, " " * 8).strip()):
        assert loaded(METHOD, code, form)["Sums"]().running([1, 2]) == [1, 3]


@pytest.mark.parametrize("form", FORMS)
def test_strings_keep_their_lines(form: str) -> None:
    assert loaded(FUNCTION, 'text = """a\nb"""\nreturn text', form)["running"]([]) == "a\nb"


def test_a_body_need_not_return() -> None:
    xs = [2, 1]
    assert loaded(FUNCTION, "xs.sort()\nxs.append(3)", "completion")["running"](xs) is None
    assert xs == [1, 2, 3]


@pytest.mark.parametrize("form", FORMS)
def test_a_whole_function_is_no_body(form: str) -> None:
    code = "def running(xs):\n    return list(accumulate(xs))\n"
    assert loaded(FUNCTION, code, form)["running"]([1, 2]) == [1, 3]


def test_lines_that_follow_a_finished_function_stay_outside() -> None:
    names = loaded(f"{FUNCTION}    return 1\n", "found = running([])\n", "completion")
    assert names["found"] == 1


@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize("code", ["return )", "out = [\n    return out", "Here it is: a loop"])
def test_what_is_no_python_stays_so(code: str, form: str) -> None:
    with pytest.raises(SyntaxError):
        loaded(FUNCTION, code, form)
    with pytest.raises(SyntaxError):
        ast.parse(code)
