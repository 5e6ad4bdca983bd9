"""Keeps the paths of the user's home directory and virtual environment out of the files that people publish.

Files that only serve to resume a run keep their paths.
"""

from __future__ import annotations

import functools
import os
import re
import sys
from typing import Any, TypeVar

_Value = TypeVar("_Value")
# A path starts after a character that is not part of one, or after a compiler's flag, as in -I/home/ada/include.
_START = r"(?:(?<![\w.~-])|(?<=-[A-Za-z]))"


def without_home(value: _Value) -> _Value:
    """A text or a JSON value in which ``~`` stands for the home directory and ``$VIRTUAL_ENV`` for ours."""
    environment = sys.prefix if sys.prefix != sys.base_prefix else ""
    replaced: _Value = _replaced(value, _rules(environment, os.path.expanduser("~")))
    return replaced


@functools.cache
def _rules(environment: str, home: str) -> tuple[tuple[str, re.Pattern[str], str], ...]:
    """For each path its pattern and its replacement. The environment comes first, because it may be in the home."""
    rules = []
    for directory, name in ((environment, "$VIRTUAL_ENV"), (home, "~")):
        if not os.path.isabs(directory):
            continue
        for path in dict.fromkeys((os.path.normpath(directory), os.path.realpath(directory))):
            # A path of one name, such as /root, could also be a division in a program.
            end = r"(?![\w-]|\.\w)" if path.count(os.sep) > 1 else r"(?=/)"
            if os.path.dirname(path) != path:
                rules.append((path, re.compile(_START + re.escape(path) + end), name))
    return tuple(rules)


def _replaced(value: Any, rules: tuple[tuple[str, re.Pattern[str], str], ...]) -> Any:
    if isinstance(value, str):
        for path, pattern, name in rules:
            if path in value:
                value = pattern.sub(name, value)
        return value
    if isinstance(value, dict):
        return {_replaced(key, rules): _replaced(inner, rules) for key, inner in value.items()}
    if type(value) in (list, tuple):
        return type(value)(_replaced(inner, rules) for inner in value)
    return value
