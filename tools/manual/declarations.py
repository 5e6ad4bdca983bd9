"""Reads the keys of a JSON object, and their descriptions, from the class or the function that declares them.

The keys of a class are its fields. Each is described by the docstring below it, or in the class's section
``Attributes:``. The keys of a function are those of its dict literals, and its section ``Keys:`` describes them. All
that is read from the source, so it costs the program nothing when it starts.
"""

from __future__ import annotations

import ast
import inspect
import re
from collections.abc import Callable, Iterator
from dataclasses import is_dataclass
from enum import Enum
from functools import cache
from itertools import pairwise
from typing import Any, get_args, get_type_hints

from pydantic import BaseModel

type Declaration = type | Callable[..., object]

_SECTION = re.compile(r"^(?:Attributes|Keys):\n((?:    .*\n?)+)", re.MULTILINE)
_ENTRY = re.compile(r"^    (\w+(?:,\s+\w+)*): (.*(?:\n {8}.*)*)", re.MULTILINE)


def keys_of(declaration: Declaration) -> list[str]:
    """The keys in the order of their declaration. Those of an enumeration are its values."""
    if not isinstance(declaration, type):
        dicts = (node for node in ast.walk(_syntax(declaration)) if isinstance(node, ast.Dict))
        written = [str(key.value) for node in dicts for key in node.keys if isinstance(key, ast.Constant)]
        described = [name for names in descriptions_of(declaration) for name in names]  # it may compute some keys
        return list(dict.fromkeys(described + written))

    if issubclass(declaration, Enum):
        return [member.value for member in declaration]
    if issubclass(declaration, BaseModel):
        stored = [name for name, field in declaration.model_fields.items() if not field.exclude]
        return [*stored, *declaration.model_computed_fields]
    return [name for name in get_type_hints(declaration) if not name.startswith("_")]


def descriptions_of(declaration: Declaration) -> dict[tuple[str, ...], str]:
    """Each description, by the keys that share it."""
    section = _SECTION.search(ast.get_docstring(_syntax(declaration)) or "")
    entries = _ENTRY.findall(section[1] if section else "")
    found = {tuple(re.findall(r"\w+", names)): text for names, text in entries}
    if isinstance(declaration, type):
        found |= {(name,): text for name, text in _field_docstrings(declaration)}
    return {names: " ".join(text.split()) for names, text in found.items()}


def summary_of(declaration: Declaration) -> str:
    """The first paragraph of the docstring."""
    return " ".join((ast.get_docstring(_syntax(declaration)) or "").partition("\n\n")[0].split())


def inner_class(declaration: Declaration, key: str) -> type | None:
    """The class of the objects that a key holds, also inside a list or a mapping, or else its enumeration."""
    if not isinstance(declaration, type):
        return None
    return next(_classes_in(get_type_hints(declaration).get(key)), None)


def _classes_in(annotation: Any) -> Iterator[type]:
    if isinstance(annotation, type) and (is_dataclass(annotation) or issubclass(annotation, BaseModel | Enum)):
        yield annotation
    for argument in get_args(annotation):
        yield from _classes_in(argument)


def _field_docstrings(owner: type) -> Iterator[tuple[str, str]]:
    for statement, following in pairwise(_syntax(owner).body):
        match statement, following:
            case ast.AnnAssign(target=ast.Name(name)), ast.Expr(ast.Constant(str(text))):
                yield name, text
            case ast.Assign(value=ast.Constant(str(value))), ast.Expr(ast.Constant(str(text))):  # of an enumeration
                yield value, text
    if issubclass(owner, BaseModel):
        yield from ((name, field.description or "") for name, field in owner.model_computed_fields.items())
    for base in owner.__bases__:
        if base.__module__ == owner.__module__:
            yield from _field_docstrings(base)


@cache
def _syntax(declaration: Declaration) -> ast.ClassDef | ast.FunctionDef:
    (node,) = ast.parse(inspect.getsource(declaration)).body
    assert isinstance(node, ast.ClassDef | ast.FunctionDef)
    return node
