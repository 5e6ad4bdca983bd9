"""Reads LeetCode's cases for a class: a list of operations, a list of their arguments, and a list of their results."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from halo_forge._util.text import defines_function
from halo_forge.problems.cases.base import Cases, Form
from halo_forge.problems.cases.values import exact_calls, literal_or_text


def forms_of(cases: Cases, named: str | None) -> list[Form]:
    """The cases as operations on a class; empty if they are something else. `named` is what the row's keys name."""
    steps = [steps_of(given) for given in cases.inputs]
    if not all(steps):
        return []
    used = dict.fromkeys(name for case in steps for name, _ in case)
    name = named if named is not None and named not in used else steps[0][0][0]
    if not _is_class(name, cases, is_constructed=all(case[0][0] == name for case in steps)):
        return []  # a function may take a list of commands too

    pairs = []
    for case, results in zip(steps, map(literal_or_text, cases.outputs), strict=True):
        if not isinstance(results, list) or len(results) != len(case):
            return []
        # A constructor without arguments may be left out.
        implied: list[tuple[str, list[Any]]] = [] if case[0][0] == name else [(name, [])]
        pairs.append((list(map(list, zip(*implied, *case, strict=True))), [None] * len(implied) + results))

    methods = tuple(method for method in used if method != name)
    return [Form(name, replace(exact_calls(pairs, name, cases), methods=methods))] if methods else []


def _is_class(name: str, cases: Cases, *, is_constructed: bool) -> bool:
    texts = (cases.prompt, cases.starter, cases.reference_code)
    if any(f"class {name}" in text for text in texts) or cases.row.get("class_name") == name:
        return True
    is_function = any(defines_function(text, name) for text in texts) or bool(cases.reference_names)
    return is_constructed and name[0].isupper() and not name.isupper() and not is_function


def steps_of(given: Any) -> list[tuple[str, list[Any]]]:
    """Each operation of a case, with its arguments."""
    if isinstance(given, str):
        if not given.lstrip().startswith("["):
            return []
        lines = [literal_or_text(line) for line in given.strip().split("\n", 1)]
        given = lines[0] if len(lines) == 1 else lines
    if isinstance(given, dict):
        parts = sorted(given.values(), key=lambda part: not _are_names(part))
        given = parts[0] if len(parts) == 1 else parts

    match given:
        case [names, list(arguments)] if _are_names(names) and all(isinstance(one, list) for one in arguments):
            return list(zip(names, arguments, strict=True)) if len(names) == len(arguments) else []
        case [*steps] if all(isinstance(step, list) and _are_names(step[:1]) for step in steps):
            are_listed = all(len(step) == 2 and isinstance(step[1], list) for step in steps)  # ["put", [1, 2]]
            return [(step[0], step[1] if are_listed else step[1:]) for step in steps]
    return []


def _are_names(value: Any) -> bool:
    return isinstance(value, list) and bool(value) and all(isinstance(x, str) and x.isidentifier() for x in value)
