"""Writes assertion suites with halo-forge's own comparisons.

`build_suite` keeps the helpers of a suite in a separate namespace. The function under test may have any name, even
``sum`` or ``check``, and must not replace a name that the helpers use.
"""

from __future__ import annotations

from collections.abc import Iterable
from importlib import resources

from halo_forge.verifiers.python.processes import OWN_SUITE_START


def build_suite(helper: str, setup: Iterable[str], asserts: Iterable[str], *extra_helpers: str) -> str:
    """A suite of bare asserts that can use the definitions of ``helpers/NAME.py``.

    Args:
        helper: the name of the module. Its source is copied into the suite, which then runs without halo-forge.
        setup: statements before the asserts; they can use a definition of the module as ``_helper["name"]``.
        asserts: one statement per test.
        extra_helpers: more helper modules, which can use the definitions of the first one.
    """
    folder = resources.files("halo_forge.problems") / "helpers"
    sources = ((folder / f"{name}.py").read_text(encoding="utf-8") for name in (helper, *extra_helpers))
    head = (OWN_SUITE_START, *(f"exec({triple_quoted(source)}, _helper)" for source in sources))
    return "\n".join([*head, *setup, *asserts]) + "\n"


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
