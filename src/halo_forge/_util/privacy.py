"""Keeps the paths of the user's home directory and virtual environment out of the files that people publish.

Files that only serve to resume a run keep their paths.
"""

from __future__ import annotations

import functools
import os
import re
import sys
from typing import Any

from halo_forge.host import as_typed

# A path starts after a character that is not part of one, or after a compiler's flag, as in -I/home/ada/include.
_PATH_START = r"(?:(?<![\w.~-])|(?<=-[A-Za-z]))"


def with_home(text: str) -> str:
    """Undo `without_home` with this machine's paths, also inside a text such as ``-I~/include``."""
    text = re.sub(_PATH_START + "~(?=/|$)", lambda _: os.path.expanduser("~"), text)
    return text.replace("$VIRTUAL_ENV", sys.prefix)


def without_home[Value](value: Value) -> Value:
    """A copy of a text or a JSON value with ``~`` for the home directory and ``$VIRTUAL_ENV`` for our environment."""
    environment = sys.prefix if sys.prefix != sys.base_prefix else ""
    replaced: Value = _replace_paths(value, _replacements(environment, os.path.expanduser("~")))
    return replaced


@functools.cache
def _replacements(environment: str, home: str) -> tuple[tuple[str, re.Pattern[str], str], ...]:
    """Triples of a path, its pattern and its replacement. The environment is first, as it may be inside the home."""
    replacements = []
    for directory, name in ((environment, "$VIRTUAL_ENV"), (home, "~")):
        if not os.path.isabs(directory):
            continue
        for path in dict.fromkeys((os.path.normpath(directory), os.path.realpath(directory))):
            # /home/ada must not match in /home/adam. A short path such as /root needs a slash after it, because it
            # could also be a division in a program.
            end = r"(?![\w-]|\.\w)" if path.count(os.sep) > 1 else r"(?=/)"
            if os.path.dirname(path) != path:  # not the root directory
                replacements.append((path, re.compile(_PATH_START + re.escape(path) + end), name))
    return tuple(replacements)


def _replace_paths(value: Any, replacements: tuple[tuple[str, re.Pattern[str], str], ...]) -> Any:
    if isinstance(value, str):
        for path, pattern, name in replacements:
            if path in value:
                value = pattern.sub(name, value)
        return as_typed(value)
    if isinstance(value, dict):
        return {_replace_paths(key, replacements): _replace_paths(item, replacements) for key, item in value.items()}
    if type(value) in (list, tuple):
        return type(value)(_replace_paths(item, replacements) for item in value)
    return value
