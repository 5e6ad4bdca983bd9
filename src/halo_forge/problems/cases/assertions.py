"""Reads cases that are code, such as the input ``area(3, 4)``, as assertions. They need none of our helpers."""

from __future__ import annotations

import ast
import json
import math
import re
from contextlib import suppress
from typing import Any

from halo_forge._util import python_syntax
from halo_forge.problems.cases.base import Cases, Form
from halo_forge.problems.cases.signatures import named_function
from halo_forge.problems.records import tolerance
from halo_forge.problems.records.code_prompts import parse_python
from halo_forge.problems.records.unpack import Unreadable, parse_literal

_CALL = re.compile(r"\s*(?:print\()?(?:Solution\(\)\.)?([A-Za-z_]\w*)\(")


def form_of(cases: Cases) -> Form | None:
    """An assertion for each case; ``None`` unless all inputs call a function that the row shows."""
    names, statements = [], []
    for text, expected in cases.pairs:
        if (name := called_name(text)) is None or (call := _call_in(text)) is None:
            return None
        names.append(name)
        statements.append(f"assert {_comparison(call, expected)}")

    named = named_function(cases)
    if named is not None and not any(re.search(rf"\b{re.escape(named)}\(", text) for text in cases.inputs):
        return None  # these calls are the text that the function has to evaluate
    shown = {named, *re.findall(r"\w+", f"{cases.prompt} {cases.starter}", re.ASCII), *cases.reference_names}
    if not all(shown.intersection(re.findall(r"(\w+)\(", text.removeprefix("print("))) for text in cases.inputs):
        return None
    return Form(named or names[0], statements=tuple(statements))


def called_name(text: Any) -> str | None:
    """The function with whose call a text starts."""
    called = _CALL.match(text) if isinstance(text, str) else None
    return None if called is None else called[1]


def as_assertion(test: str) -> str:
    """A test that is only a comparison, such as ``f(1) == 2``, with the ``assert`` that lets it fail."""
    match getattr(parse_python(test.strip()), "body", None):
        case [ast.Expr(ast.Compare() | ast.BoolOp() | ast.UnaryOp(ast.Not()) as condition)]:
            return f"assert {ast.unparse(condition)}"
    return test


def equals_text_or_value(call: str, expected: str, *, keeps_quotes: bool) -> str:
    """An assertion that the result is the text `expected`, or the value that it spells."""
    try:
        value = parse_literal(expected.strip())
    except Unreadable:
        return f"assert {call} == {expected!r}"
    if isinstance(value, str):
        return f"assert {call} == {expected!r}" if keeps_quotes else f"assert {call} in {(value, expected)!r}"
    if isinstance(value, float) and math.isfinite(value):
        return f"assert {call} == {expected!r} or abs({call} - {value!r}) <= {float(tolerance.DEFAULT)}"
    return f"assert {_comparison(call, expected)}"


def _call_in(text: str) -> str | None:
    match getattr(parse_python(text.strip()), "body", None):
        case [ast.Expr(ast.Call(ast.Name("print"), [call]))] | [ast.Expr(ast.Call() as call)]:
            return ast.unparse(call)
    return None


def _comparison(call: str, expected: Any) -> str:
    """The expected output is a value, its source in Python or JSON, or the text that it prints as."""
    if not isinstance(expected, str):
        return f"{call} == {expected!r}"
    text = expected.removesuffix("\n")
    for parse in (python_syntax.literal_eval, json.loads):
        with suppress(ValueError, SyntaxError, TypeError, RecursionError, MemoryError):
            value = parse(text)
            # 101 may be a number or a string. Data sets give floats a tolerance, which needs ``==``.
            has_floats = re.search(r"\d\.\d", text) is not None
            return f"{call} == {value!r}" if has_floats or isinstance(value, str) else f"{call} in {(value, text)!r}"
    return f"str({call}) == {text!r}"
