"""Writes assertion suites with halo-forge's own comparisons.

`build_suite` keeps the helpers of a suite in a separate namespace. The function under test may have any name, even
``sum`` or ``check``, and must not replace a name that the helpers use.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from functools import cache
from importlib import resources

from halo_forge.types import Problem
from halo_forge.types.calls import OWN_SUITE_START, Calls, stated_error_lines, with_called_function


def with_harness(problem: Problem) -> Problem:
    """The problem with a suite in place of its `Problem.calls`."""
    return problem if problem.calls is None else replace(problem, tests=suite_of(problem.calls), calls=None)


def calling(function: str, problem: Problem) -> Problem:
    """A problem `with_harness`, whose suite tests another function. The preamble may have imported one of that name."""
    preamble = f"{problem.preamble or ''}\nglobals().pop({function!r}, None)\n"
    return replace(problem, tests=with_called_function(problem.tests or "", function), preamble=preamble)


def suite_of(calls: Calls) -> str:
    helper, *extra_helpers = calls.helpers
    setup = [*stated_error_lines(calls.stated_error), *calls.setup()]
    return build_suite(helper, setup, calls.asserts(), *extra_helpers)


def build_suite(helper: str, setup: Iterable[str], asserts: Iterable[str], *extra_helpers: str) -> str:
    """A suite of bare asserts that can use the definitions of ``helpers/NAME.py``.

    Args:
        helper: the name of the module. Its source is copied into the suite, which then runs without halo-forge.
        setup: statements before the asserts; they can use a definition of the module as ``_helper["name"]``.
        asserts: one statement per test.
        extra_helpers: more helper modules, which can use the definitions of the first one.
    """
    return "\n".join([OWN_SUITE_START, *map(_loading, (helper, *extra_helpers)), *setup, *asserts]) + "\n"


@cache
def _loading(name: str) -> str:
    """The statement that loads a helper. By its comment, `Problem.hash` knows to leave out the source."""
    source = (resources.files("halo_forge.verifiers.python") / "helpers" / f"{name}.py").read_text(encoding="utf-8")
    return f"exec({triple_quoted(source)}, _helper)  # {name}"


def star_imports(modules: str, *, max_digits: int) -> str:
    """Code that imports modules such as ``"re math"`` with all their names, and allows deep calls and long integers."""
    names = modules.split()
    lines = [f"from {name} import *" for name in names]
    limits = ["sys.setrecursionlimit(50000)", f"sys.set_int_max_str_digits({max_digits})"]
    return "\n".join([*lines, f"import {', '.join(names)}", *limits]) + "\n"


def triple_quoted(text: str) -> str:
    """`text` as a Python string literal that keeps its line breaks, so that people can read it."""
    escaped = text.replace("\\", "\\\\").replace("'", "\\'").replace("\r", "\\r")
    return f"'''{escaped}'''"
