"""Finds the names through which C++ headers could change the meaning of code that compiles without them.

For example, ``abs(-0.5)`` is 0 after ``<cstdlib>``, and 0.5 once ``<stdlib.h>`` has added its overloads. This is not a
parser. It finds too many names, which only costs time, and it does not look at operators.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

FRAMEWORK_NAMESPACES = frozenset({"testing", "Catch", "doctest"})
_KEYWORDS = re.compile(
    "auto|bool|char|const|decltype|double|float|int|long|noexcept|operator|short|sizeof|static_assert|std|unsigned|void"
)
_DIRECTIVE_OR_LITERAL = re.compile(r"""^#.*|"(?:[^"\\\n]|\\.)*"|'(?:[^'\\\n]|\\.\w*)'""", re.M)
_UP_TO_DELIMITER = re.compile(r"([^{};]*)([{};]|\Z)")
_OPENS_NAMESPACE = re.compile(r"\bnamespace\b\s*(\w*)|\bextern\s*$")
_DECLARATOR = re.compile(r"(::\s*|\.|->)?\b(\w+)\s*(?=[(\[=,;{])")  # the first group marks a member
_USING = re.compile(r"\busing\b[\w\s:]*::\s*(\w+)\s*;")
_PARAMETERS = re.compile(r"\([^()]*\)")
_CALL = re.compile(r"(?<![.\w])(?<!->)(\w+)\s*(?:<[\w\s:]*>\s*)?\(")


def declared_names(code: str) -> set[str]:
    """The functions and variables that code without comments declares, outside classes and `FRAMEWORK_NAMESPACES`."""
    names: set[str] = set()
    for head in declaration_heads(code):
        names.update(name for member, name in _DECLARATOR.findall(_PARAMETERS.sub("()", head)) if not member)
        names.update(_USING.findall(head))
    return {name for name in names if not _KEYWORDS.fullmatch(name) and not name[0].isdigit()}


def called_names(code: str) -> set[str]:
    """The functions that code without comments calls, apart from members."""
    return set(_CALL.findall(code))


def declaration_heads(code: str) -> Iterator[str]:
    """Each declaration at namespace scope, up to its first brace or its semicolon."""
    skipped_depth = 0
    for text, delimiter in _UP_TO_DELIMITER.findall(_DIRECTIVE_OR_LITERAL.sub("", code)):
        if skipped_depth:
            skipped_depth += (delimiter == "{") - (delimiter == "}")
            continue

        yield text + delimiter
        if delimiter == "{":
            namespace = _OPENS_NAMESPACE.search(text)
            if namespace is None or namespace[1] in FRAMEWORK_NAMESPACES:
                skipped_depth = 1
