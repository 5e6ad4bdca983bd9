"""Lets the command print any text on a terminal that lacks UTF-8. Files keep their own encoding."""

from __future__ import annotations

import codecs
import io
import sys

_HANDLER = "halo-forge-plain"
# The symbols of our own output. Any other character may be part of a name or a path, so it becomes an exact escape.
_PLAIN = {"█": "#", "─": "-", "│": "|", "·": "-", "…": "...", "±": "+/-", "★": "*", "≈": "~", "→": "->"}


def print_any_character() -> None:
    """Make standard output and standard error replace the characters that their encoding lacks."""
    codecs.register_error(_HANDLER, _replacement)
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, io.TextIOWrapper) and codecs.lookup(stream.encoding).name != "utf-8":
            stream.reconfigure(errors=_HANDLER)


def _replacement(error: UnicodeError) -> tuple[str, int]:
    if not isinstance(error, UnicodeEncodeError):
        raise error
    lacking = error.object[error.start : error.end]
    return "".join(_PLAIN.get(character) or ascii(character)[1:-1] for character in lacking), error.end
