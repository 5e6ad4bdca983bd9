"""Lets the command print any text on a terminal that lacks UTF-8. Files keep their own encoding."""

from __future__ import annotations

import codecs
import io
import sys

_HANDLER = "halo-forge-plain"
# The symbols of our own output. Any other character may be part of a name or a path, so it becomes an exact escape.
_ASCII_FORMS = {"█": "#", "─": "-", "│": "|", "·": "-", "…": "...", "±": "+/-", "★": "*", "≈": "~", "→": "->"}


def print_any_character() -> None:
    """Make standard output and standard error replace the characters that their encoding lacks."""
    codecs.register_error(_HANDLER, _replacement)
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, io.TextIOWrapper) and codecs.lookup(stream.encoding).name != "utf-8":
            stream.reconfigure(errors=_HANDLER)


def _replacement(error: UnicodeError) -> tuple[str, int]:
    if not isinstance(error, UnicodeEncodeError):
        raise error
    unencodable = error.object[error.start : error.end]
    return "".join(_ASCII_FORMS.get(character) or ascii(character)[1:-1] for character in unencodable), error.end
