"""Handles types that the tests define and pass to the answer, such as ``ListNode``.

The prompt shows such a type, so an answer may repeat it or rely on it. Either way the tests' definition
is used. A type that only happens to have the same name is left to `rename_duplicates`.
"""

from __future__ import annotations

import re
from itertools import filterfalse

from halo_forge.answers.declarations import (
    Declaration,
    declarations,
    dependencies,
    identifiers,
    remove_declarations,
)
from halo_forge.answers.lexer import Lexer

_TYPE = re.compile(r"\b(?:struct|class|enum|union|record|interface|typedef)\b")
_CALLED = re.compile(r"\b(?!func\b)(\w++)\s*+\(")
_HEADER = re.compile(r"(?<![^;{}])[^;{}]*+\{")  # the code before an opening brace
_NOT_A_FUNCTION = re.compile(r"\b(?:if|for|while|switch|catch|[Mm]ain)\b")


def shared_types(answer: str, tests: str, lexer: Lexer) -> list[Declaration]:
    """The tests' types that are in the signature of a tested function, with the declarations that they need."""
    if not _TYPE.search(tests):
        return []
    items = declarations(tests, lexer)
    types = {name for item in items if _TYPE.search(item.head) and "(" not in item.head for name in item.names}
    own_functions = {name for name, _ in _signatures(tests, lexer)}
    tested = identifiers(tests, lexer) - own_functions - types

    passed = {word for name, words in _signatures(answer, lexer) if name in tested for word in words & types}
    definitions = [item for item in items if not item.head.lstrip().startswith(("#", "using namespace"))]
    needed = dependencies(
        (item for item in definitions if "{" in item.text or item.names - types), lexer, passed, set()
    )
    return [item for item in items if item in needed]


def without_shared_types(answer: str, tests: str, lexer: Lexer) -> str:
    """The answer without its copies of the `shared_types`."""
    keys = {item.key for item in shared_types(answer, tests, lexer)}
    return remove_declarations(answer, lexer, lambda item: item.key in keys) if keys else answer


def _signatures(source: str, lexer: Lexer) -> list[tuple[str, set[str]]]:
    """The name of each function or method that a source defines, and the words in its header."""
    code = re.sub(r"(?m)^[ \t]*#.*", "", lexer.mask_literals(source))  # without directives
    headers = filterfalse(_NOT_A_FUNCTION.search, _HEADER.findall(code))
    return [
        (name[1], set(re.findall(r"\w+", header)))
        for header in headers
        if (name := _CALLED.search(header)) and header.count("(") == header.count(")")  # not f(Node{1})
    ]
