"""Reads the arguments and the expected values of a function's cases, as they are written.

``args`` says exactly what the arguments are. An ``input`` may be the list of arguments or the only argument, and a text
may spell a value. The function's signature decides, wherever the row shows it. Otherwise each reading is kept.
"""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import takewhile
from typing import Any, NamedTuple

from halo_forge._util.text import defines_function
from halo_forge.advice import say
from halo_forge.problems.cases.assertions import equals_text_or_value
from halo_forge.problems.cases.base import Cases, Form
from halo_forge.problems.cases.signatures import Signature, is_from_prose, signature_of
from halo_forge.problems.records import judging
from halo_forge.problems.records.code_prompts import parse_python
from halo_forge.problems.records.unpack import Unreadable, as_python, parse_literal
from halo_forge.types.calls import Calls

_MAX_HASHED_LIST = 4  # see `Calls.longest_list`
_MIN_WRAPPED_CASES = 4  # of MBPP's 189 functions that return lists, 2 have one item in all three results
_INTEGER = re.compile(r"0|-?[1-9][0-9]*")
_INTEGER_KEYS = re.compile(r"(?i:dict|mapping)\[int\b")
_STRING_KEYS = re.compile(r"(?i:dict|mapping)\[str\b")


class _Values(NamedTuple):
    """One reading of the inputs or of the outputs, with an item for each case. `keywords` are passed by name."""

    items: Sequence[Any]
    needs_reference: bool = False
    keywords: Sequence[dict[str, Any]] = ()


def forms_of(cases: Cases, function: str | None) -> list[Form]:
    """The ways to call `function` with the cases, the likeliest first. Raises `Unreadable` if there is none."""
    if function is None:
        raise Unreadable(
            say("call a function, and the row does not name it; add [[--key entry_point=KEY]], or its name")
        )
    signature = signature_of(function, cases)
    inputs = list(_arguments(cases, signature, is_guess=is_from_prose(function, cases)))
    if all(reading.needs_reference for reading in inputs):
        raise Unreadable(
            say(f"do not fit the parameters of {function}; name the arguments, as in ", cases.option("args"))
        )

    forms: list[Form] = []
    for arguments in sorted(inputs, key=lambda reading: reading.needs_reference):
        if not forms and (statements := _of_bare_texts(function, cases, arguments)):
            return [Form(function, statements=statements)]
        for results in _results(cases, signature):
            needs_reference = arguments.needs_reference or results.needs_reference
            pairs = list(zip(arguments.items, results.items, strict=True))
            options = [(keywords, None) for keywords in arguments.keywords]
            likely, *unlikely = (
                judging.with_options(calls, options, None) for calls in _calls(pairs, function, cases, signature)
            )
            likely = replace(likely, parameters=_untold_parameters(function, cases, signature))
            forms.append(Form(function, likely, needs_reference=needs_reference))
            for calls in unlikely:
                is_open = not needs_reference and _is_open(likely, calls, pairs, cases, signature)
                forms.append(Form(function, calls, needs_reference=not is_open))
    return list(dict.fromkeys(forms))


def _untold_parameters(function: str, cases: Cases, signature: Signature) -> tuple[str, ...]:
    """Arguments are passed by position, so the model has to know their order."""
    first = cases.inputs[0]
    are_named = all(isinstance(given, dict) and given.keys() == first.keys() for given in cases.inputs)
    names = signature.names or (tuple(map(str, first)) if are_named else ())
    return names if len(names) > 1 and f"{function}(" not in cases.prompt + cases.starter else ()


def _arguments(cases: Cases, signature: Signature, *, is_guess: bool) -> Iterator[_Values]:
    """Each way to make lists of arguments of the inputs."""
    inputs, names = cases.inputs, signature.names
    alone, spread = [[given] for given in inputs], list(map(_spread, inputs))
    lengths = set(map(len, spread))

    if any(inputs) and all(isinstance(given, dict) and given.keys() == set(names[: len(given)]) for given in inputs):
        yield _Values([[given[name] for name in names[: len(given)]] for given in inputs])
    elif (named := _by_name(cases, signature)) is not None:
        yield named
    elif cases.are_arguments:
        yield _Values(spread)
    elif all(_has_only_args(given) for given in inputs):
        yield _Values([given["args"] for given in inputs])
        yield _Values(alone, needs_reference=True)
    elif all(isinstance(given, str) for given in inputs):
        yield from _of_texts(inputs, signature)
    elif len(names) > 1:
        fits = len(names) - signature.parameters.count("=") <= max(lengths) <= len(names)
        yield _Values(spread, needs_reference=not fits and bool(signature.definition))
        yield _Values(alone, needs_reference="=" not in signature.parameters or max(lengths) <= len(names))
    elif not any(all(isinstance(given, kind) for given in inputs) for kind in (list | tuple, dict)):
        yield _Values(alone)
    elif names and lengths != {1}:
        yield _Values(alone)
        # A mention such as f(x) may leave out optional parameters, or be of another function.
        if min(lengths) == 1 or (len(lengths) == 1 and is_guess):
            yield _Values(spread, needs_reference=bool(signature.definition))
    else:
        yield _Values(spread)
        takes_any_number = signature.parameters.startswith("*")
        is_settled = takes_any_number or (lengths == {1} and not isinstance(inputs[0], dict))
        yield _Values(alone, needs_reference=is_settled)


def _by_name(cases: Cases, signature: Signature) -> _Values | None:
    """The arguments of objects whose keys are parameters. From the first one that a case skips, they go by name."""
    inputs = cases.inputs
    if not any(inputs) or not all(isinstance(given, dict) for given in inputs):
        return None

    keys = {key for given in inputs for key in given}
    if keys <= set(re.findall(r"\w+", signature.parameters)) and (cases.are_arguments or keys <= set(signature.names)):
        order = signature.names
    elif not cases.are_arguments or signature.names:
        return None
    else:  # only the cases show the order
        order = tuple(max(inputs, key=len))
        if not all(given.keys() == set(order[: len(given)]) for given in inputs):
            if not keys <= set(re.findall(r"\w+", cases.prompt + cases.starter)):
                raise Unreadable("pass arguments by names that the prompt lacks; write the function's signature in it")
            order = ()

    leading = [list(takewhile(given.__contains__, order)) for given in inputs]
    pairs = list(zip(inputs, leading, strict=True))
    keywords = [{key: value for key, value in given.items() if key not in names} for given, names in pairs]
    return _Values([[given[name] for name in names] for given, names in pairs], keywords=keywords)


def _has_only_args(given: Any) -> bool:
    """Whether an input is like ``{"args": [1, 2], "kwargs": {}}``."""
    has_args = isinstance(given, dict) and isinstance(given.get("args"), list)
    return has_args and given.keys() <= {"args", "kwargs"} and not given.get("kwargs")


def _spread(given: Any) -> list[Any]:
    if isinstance(given, dict):
        return list(given.values())
    return list(given) if isinstance(given, list | tuple) else [given]


def _of_texts(texts: Sequence[str], signature: Signature) -> Iterator[_Values]:
    """A text spells the arguments, or is itself the only one."""
    takes_one = len(signature.names) - signature.parameters.count("=") <= 1
    try:
        spelt = [_assigned(text, signature.names) or _spelt(text, len(signature.names)) for text in texts]
    except Unreadable:
        if takes_one:
            yield _Values([[text] for text in texts])
        return

    takes_text = takes_one and re.match(r"(?:self, *)?\w+ *: *str\b", signature.parameters) is not None
    are_quoted = all(arguments and isinstance(arguments[0], str) for arguments in spelt)
    is_text = takes_text and not are_quoted
    lengths = set(map(len, spelt))
    is_misfit = not takes_one and lengths == {1}
    if len(signature.names) != 1:
        are_lists = lengths == {1} and all(isinstance(arguments[0], list | tuple) for arguments in spelt)
        if are_lists and (signature.names or isinstance(spelt[0][0], tuple)):  # "[1, 2]" or "1, 2"
            yield _Values([list(arguments[0]) for arguments in spelt])
    yield _Values(spelt, needs_reference=is_text or is_misfit)

    if takes_one:
        is_open = ":" not in signature.parameters and all(_is_number(text) or not text for text in texts)
        yield _Values([[text] for text in texts], needs_reference=not (is_text or is_open))


def _spelt(text: str, count: int) -> list[Any]:
    """The values in a text with one on each line, or with `count` numbers on one line."""
    parts = text.split(maxsplit=count)
    if len(parts) != count or not all(map(_is_number, parts)):
        parts = [line for line in text.split("\n") if line.strip()]
    return list(map(parse_literal, parts))


def _assigned(text: str, names: Sequence[str]) -> list[Any]:
    """The values in a text such as ``nums = [1, 2], k = 3``; empty for any other text."""
    first, equals, _ = text.partition("=")
    if not equals or not (first.strip() in names if names else re.fullmatch(r"\w+ ", first)):
        return []
    call = "f(" + re.sub(r",?\n(?=\w+ *=)", ", ", text) + ")"
    match getattr(parse_python(call), "body", None):
        case [ast.Expr(ast.Call(args=[], keywords=named))]:
            values = {one.arg: parse_literal(str(ast.get_source_segment(call, one.value))) for one in named}
            is_in_signature = values.keys() == set(names[: len(values)])
            return [values[name] for name in names[: len(values)]] if is_in_signature else list(values.values())
    return []


def _results(cases: Cases, signature: Signature) -> list[_Values]:
    """The expected values. Only beside inputs that are texts is a text likely to spell another value."""
    written, spelt = cases.outputs, list(map(literal_or_text, cases.outputs))
    if written == spelt or cases.are_arguments:
        return [_Values(written)]

    are_texts = all(isinstance(given, str) for given in cases.inputs)
    if not are_texts or (signature.returns == "str" and not all(isinstance(value, str) for value in spelt)):
        is_no_text = signature.returns in ("int", "float", "bool", "list", "List")
        first, second = (spelt, written) if is_no_text else (written, spelt)
        return [_Values(first), _Values(second, needs_reference=True)]

    changed = (text for text, value in zip(written, spelt, strict=True) if text != value)
    is_open = not signature.returns and all(map(_is_number, changed))  # "101" may be a binary string
    return [_Values(spelt), _Values(written, needs_reference=not is_open)]


def _of_bare_texts(function: str, cases: Cases, arguments: _Values) -> tuple[str, ...]:
    """Assertions for a function of plain text, of whose expected texts each may or may not spell a value."""
    are_texts = not cases.are_arguments and all(isinstance(part, str) for pair in cases.pairs for part in pair)
    if not are_texts or arguments.items != [[given] for given in cases.inputs] or all(map(_is_literal, cases.inputs)):
        return ()
    if not any(literals := list(map(_is_literal, cases.outputs))):
        return ()
    return tuple(
        equals_text_or_value(f"{function}({given!r})", expected, keeps_quotes=not all(literals))
        for given, expected in cases.pairs
    )


def _calls(pairs: judging.Pairs, function: str, cases: Cases, signature: Signature) -> list[Calls]:
    """The calls as written, and as APPS would mean them. People copy its rows, and an annotation may show that."""
    starter = _starter(function, cases)
    are_alone = all(arguments == [given] for (arguments, _), given in zip(pairs, cases.inputs, strict=True))
    readings = [exact_calls(pairs, function, cases, signature.definition)]

    with suppress(Unreadable):  # JSON has no such values
        may_be_wrapped = not (cases.are_arguments or are_alone or isinstance(cases.inputs[0], str))
        meant, may_wrap = (
            judging.unwrapped(pairs, function, starter, cases.origin) if may_be_wrapped else (pairs, False)
        )
        copied = judging.calls_of(meant, function, signature.definition, cases.prompt, cases.origin + starter)
        returns_scalar = signature.returns in ("int", "float", "str", "bool")
        is_shown = returns_scalar if meant != pairs else _INTEGER_KEYS.search(signature.parameters)
        has_apps_layout = "fn_name" in cases.row and isinstance(cases.row.get(cases.key), dict)  # inputs and outputs
        is_copied = is_shown or has_apps_layout or cases.key == "input_output"
        readings.insert(0 if is_copied else 1, replace(copied, may_wrap=may_wrap))

    lengths = [len(given) if isinstance(given, list | tuple) else 0 for given in cases.inputs]
    if are_alone and min(lengths) == 1 and max(lengths) <= _MAX_HASHED_LIST and not judging.head_of(function, starter):
        readings = [replace(calls, longest_list=calls.cases[lengths.index(max(lengths))]) for calls in readings]
    return list(dict.fromkeys(readings))


def _is_open(likely: Calls, other: Calls, pairs: judging.Pairs, cases: Cases, signature: Signature) -> bool:
    """Whether the values themselves suggest APPS's reading, `other`, so that it needs no reference."""
    if literal_or_text(likely.cases[0].expected) == [literal_or_text(other.cases[0].expected)]:
        return len(pairs) >= _MIN_WRAPPED_CASES and not signature.returns
    if not likely.is_python or _STRING_KEYS.search(signature.parameters):
        return False

    # JSON has no integer keys. But a graph's nodes, or the key to look up, also occur as values.
    objects = [value for arguments, _ in pairs for value in arguments if isinstance(value, dict)]
    keys = {
        key for one in objects if all(isinstance(key, str) and _INTEGER.fullmatch(key) for key in one) for key in one
    }
    values = set(_scalars(pairs))
    if not keys or not keys.isdisjoint(values):
        return False
    return not cases.are_arguments or not values.isdisjoint(map(parse_literal, keys))


def _scalars(value: Any) -> Iterator[str | int]:
    """The strings and integers in a value, without the keys of its objects."""
    if isinstance(value, dict | list | tuple):
        for item in _spread(value):
            yield from _scalars(item)
    elif type(value) in (str, int):
        yield value


def _starter(function: str, cases: Cases) -> str:
    return cases.starter or (cases.prompt if defines_function(cases.prompt, function) else "")


def exact_calls(pairs: judging.Pairs, function: str, cases: Cases, definition: str = "") -> Calls:
    """Calls with exactly these values: in JSON if that can say them, and otherwise in Python."""
    origin = cases.origin + _starter(function, cases)
    if all(_survives_json(value, is_argument=True) for arguments, _ in pairs for value in arguments):
        with suppress(Unreadable):  # a result may be a set
            return judging.calls_of(pairs, function, definition, cases.prompt, origin)
    return replace(judging.calls_of(pairs, function, definition, cases.prompt, origin, as_python), is_python=True)


def _survives_json(value: Any, *, is_argument: bool = False) -> bool:
    if isinstance(value, dict):
        key_type = int if is_argument and all(_INTEGER.fullmatch(str(key)) for key in value) else str
        return all(type(key) is key_type and _survives_json(item) for key, item in value.items())
    return all(map(_survives_json, value)) if isinstance(value, list) else not isinstance(value, tuple)


def literal_or_text(value: Any) -> Any:
    with suppress(Unreadable):
        return parse_literal(value) if isinstance(value, str) else value
    return value


def _is_literal(text: str) -> bool:
    line = text.strip().partition("\n")[0]
    return literal_or_text(line) is not line


def _is_number(text: Any) -> bool:
    return re.fullmatch(r"-?[0-9]+(\.[0-9]+)?", str(text)) is not None
