"""Reads test cases whose input is a call of the requested function, such as ``area(3, 4)``, as assertions."""

from __future__ import annotations

import ast
import json
import re
from collections.abc import Sequence
from contextlib import suppress
from typing import Any

from halo_forge._util import python_syntax
from halo_forge.problems.code_prompts import parse_python

_CALL = re.compile(r"\s*(?:print\()?(?:Solution\(\)\.)?([A-Za-z_]\w*)\(")
_ASKS_FOR_FUNCTION = re.compile(r"(?i)\b(?:function|method|class|def|implement|returns?)\b|\b(?:write|define) `?\w+\(")
_NAMES_STDIN = re.compile(r"(?i)\bstdin\b|standard input|\binput\(\)")
_BANNED = re.compile(  # "Do not read from stdin", but not "Don't forget to read from stdin"
    r"(?i)\b(?:do not|don't|never|without|(?:must|should|need) not|no need to)"
    r"(?: `?(?:us(?:e|ing)|(?:call|read|print)(?:ing)?|from|or|any(?:thing)?|the|standard|input|stdin)\b[()`]*)+"
)
_NEGATED_INPUT = re.compile(r"(?i)\b(?:no|not|don't|never|without|avoid)\b[^.;\n]*\binput\(\)")
# Such a program may have to parse calls, as an evaluator of expressions does.
_ASKS_FOR_PROGRAM = re.compile(
    r"(?im)\b(?:stdin|standard input|a program|(?:first|single|one|each) line)\b|^\W*input\W*$"
)


def assertions_of(cases: Sequence[tuple[Any, Any]], prompt: str) -> list[str]:
    """An assertion for each input and expected output; none unless all inputs call what the prompt asks for."""
    assertions = []
    for text, expected in cases:
        if (call := _requested_call(text, prompt)) is None:
            return []
        assertions.append(assertion_of(call, expected))
    return assertions if assertions and asks_for_function(prompt) else []


def as_assertion(test: str) -> str:
    """A test that is only a comparison, such as ``f(1) == 2``, with the ``assert`` that lets it fail."""
    match getattr(parse_python(test.strip()), "body", None):
        case [ast.Expr(ast.Compare() | ast.BoolOp() | ast.UnaryOp(ast.Not()) as condition)]:
            return f"assert {ast.unparse(condition)}"
    return test


def asks_for_function(prompt: str) -> bool:
    """Whether a prompt asks for something to call, and not for a program that reads input."""
    return _ASKS_FOR_FUNCTION.search(prompt) is not None and _ASKS_FOR_PROGRAM.search(prompt) is None


def without_bans(prompt: str) -> str:
    """A prompt without the words that forbid reading or printing, which would be mistaken for a request."""
    return _BANNED.sub("", prompt)


def reads_input(prompt: str, inputs: Sequence[Any]) -> bool:
    """Whether a prompt asks to read these inputs and print the result, even if a function is to do that."""
    prompt = without_bans(prompt)
    reads, prints, returns = (re.search(rf"(?i)\b{verb}s?\b(?!\()", prompt) for verb in ("read", "print", "return"))
    is_program = _ASKS_FOR_PROGRAM.search(prompt) is not None
    if returns and _NEGATED_INPUT.search(prompt) and not (is_program or reads or prints):
        return False
    if _NAMES_STDIN.search(prompt):
        return True
    # A function also "outputs" its result.
    if is_program or reads or not all(isinstance(given, list | dict) for given in inputs):
        prints = prints or re.search(r"(?i)\band outputs?\b(?![(:])", prompt)
    are_lines = all(isinstance(given, str) and given.endswith("\n") for given in inputs)
    return bool(prints and reads) or (not returns and bool(prints or are_lines))


def assertion_of(call: str, expected: Any) -> str:
    return f"assert {_comparison(call, expected)}"


def _requested_call(text: Any, prompt: str) -> str | None:
    called = _CALL.match(text) if isinstance(text, str) else None
    if called is None or not re.search(rf"\b{called[1]}\b", prompt):
        return None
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
