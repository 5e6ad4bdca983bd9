"""Reads home-made cases for a function: its arguments, and the expected value.

``args`` says exactly what the arguments are. An ``input`` may be the list of arguments or the only argument, so the
function's signature decides, wherever the row shows it. `judging.keys_for_calls` turns the calls into tests.
"""

from __future__ import annotations

import ast
import math
import re
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from halo_forge.problems.call_cases import asks_for_function, assertion_of, reads_input, without_bans
from halo_forge.problems.code_prompts import parse_python
from halo_forge.problems.datasets.encodings import RowTests
from halo_forge.problems.datasets.unpack import Unreadable, parse_literal
from halo_forge.problems.jsonl import DEFAULT_TOLERANCE
from halo_forge.types import JSONObject

_FUNCTION_KEYS = ("function_name", "function", "method_name", "entrypoint")
_MAX_UNSTATED_PARAMETERS = 3
_BRACKETS = re.compile(r"\[[^][]*\]|\([^()]*\)")
_PARAMETER_LIST = r"\(((?:[^()]|\([^()]*\))*)\)"  # a default value may be a tuple
_OPTIONAL_PARAMETER = re.compile(
    r"(?i)\b(?:optional(?:ly)?|second|more|number of)(?: (?!in |of )\S+){0,3} (?:argument|parameter)"
    r"|\bdefaults to\b|\balso (?:accepts|takes) an?\b|\bif (?:given|provided|omitted)[,.]"
)


def named_function(row: JSONObject, tests: RowTests, statement: str) -> str | None:
    """The function that the row names for its cases. Texts may still be the standard input of a program."""
    name = next((row[key] for key in _FUNCTION_KEYS if isinstance(row.get(key), str) and row[key].isidentifier()), None)
    if name is None or tests.are_calls:
        return name
    if name == "main" or tests.are_stdin or reads_input(statement, [given for given, _ in tests.pairs]):
        return None
    are_texts = all(isinstance(given, str) for given, _ in tests.pairs)
    return name if asks_for_function(without_bans(statement)) or not are_texts else None


def with_arguments(tests: RowTests, row: JSONObject) -> RowTests:
    """The tests with a list of arguments for each call, if their inputs are in another form."""
    parameters = _parameters(str(tests.function), row)
    inputs = [given for given, _ in tests.pairs]
    are_named = all(isinstance(given, dict) and given.keys() == set(parameters[: len(given)]) for given in inputs)
    arguments: list[Any]
    if are_named and any(inputs):
        arguments = [[given[name] for name in parameters[: len(given)]] for given in inputs]
    elif tests.are_exact:
        arguments = [given if isinstance(given, list) else _unnamed(given) for given in inputs]
    elif all(assigned := [_assigned_values(given, parameters) for given in inputs]):
        arguments = ["\n".join(values) for values in assigned]
    elif _are_single_arguments(inputs, parameters, row):
        return _with_single_arguments(tests)
    else:
        return tests
    return replace(tests, pairs=tuple(zip(arguments, (expected for _, expected in tests.pairs), strict=True)))


def _unnamed(given: Any) -> list[Any]:
    return list(given.values()) if isinstance(given, dict) else [given]


def _assigned_values(given: Any, parameters: Sequence[str]) -> list[str]:
    """The source of each value in an input such as ``nums = [1, 2], k = 3``; empty for any other input."""
    if not (isinstance(given, str) and given.partition("=")[0].strip() in parameters):
        return []
    call = f"f({given})"
    match getattr(parse_python(call), "body", None):
        case [ast.Expr(ast.Call(args=[], keywords=named))] if [one.arg for one in named] == parameters[: len(named)]:
            return [str(ast.get_source_segment(call, one.value)).replace("\n", " ") for one in named]
    return []


def _with_single_arguments(tests: RowTests) -> RowTests:
    are_texts = all(isinstance(part, str) for pair in tests.pairs for part in pair)
    if are_texts and any(_is_literal(expected) for _, expected in tests.pairs):  # "2" may be a number or a string
        has_bare_texts = not all(_is_literal(expected) for _, expected in tests.pairs)
        assertions = (
            _equals_text_or_value(f"{tests.function}({given!r})", expected, keeps_quotes=has_bare_texts)
            for given, expected in tests.pairs
        )
        return replace(tests, pairs=(), statements=tuple(assertions))

    lengths = [len(given) if isinstance(given, list | tuple) else 0 for given, _ in tests.pairs]
    may_unpack = min(lengths) == 1 and max(lengths) <= 1 + _MAX_UNSTATED_PARAMETERS
    pairs = tuple(([given], expected) for given, expected in tests.pairs)
    return replace(tests, pairs=pairs, are_exact=True, may_unpack=may_unpack)


def _equals_text_or_value(call: str, expected: str, *, keeps_quotes: bool) -> str:
    """An assertion that the result is the text `expected`, or the value that it spells."""
    try:
        value = parse_literal(expected.strip())
    except Unreadable:
        return f"assert {call} == {expected!r}"
    if isinstance(value, str):
        return f"assert {call} == {expected!r}" if keeps_quotes else f"assert {call} in {(value, expected)!r}"
    if isinstance(value, float) and math.isfinite(value):
        return f"assert {call} == {expected!r} or abs({call} - {value!r}) <= {DEFAULT_TOLERANCE}"
    return assertion_of(call, expected)


def _are_single_arguments(inputs: Sequence[Any], parameters: Sequence[str], row: JSONObject) -> bool:
    if len(parameters) > 1 or "starter_code" in row:  # the rows of published sets always list their arguments
        return False
    if all(isinstance(given, str) for given in inputs):
        return bool(parameters) and not all(map(_is_literal, inputs))
    if all(isinstance(given, list | tuple) for given in inputs):
        lengths = set(map(len, inputs))
        has_optional = any(isinstance(text, str) and _OPTIONAL_PARAMETER.search(text) for text in row.values())
        return bool(parameters) and lengths != {1} and not (has_optional and min(lengths) == 1)
    if all(isinstance(given, dict) for given in inputs):
        return bool(parameters) and any(len(given) != 1 for given in inputs)
    return True


def _is_literal(text: str) -> bool:
    try:
        parse_literal(text.strip().partition("\n")[0])
    except Unreadable:
        return False
    return True


def _parameters(function: str, row: JSONObject) -> list[str]:
    """The names in a definition of the function, or else in a mention such as ``add(a, b)``; empty if unknown."""
    texts = [value for value in row.values() if isinstance(value, str) and function in value]
    for start in ("def ", ""):
        pattern = rf"\b{start}{re.escape(function)}{_PARAMETER_LIST}"
        for found in (found for text in texts for found in re.findall(pattern, text)):
            while _BRACKETS.search(found):  # a type such as Dict[str, int] has commas
                found = _BRACKETS.sub("?", found)
            names = [re.split("[:=]", part)[0].strip() for part in found.split(",") if part.strip() not in ("", "self")]
            if names and all(name.isidentifier() for name in names):
                return names
            if start:  # it takes none, or any number
                return []
    return []
