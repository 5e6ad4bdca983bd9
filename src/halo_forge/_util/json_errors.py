"""Describes a JSON syntax error for the user. A trailing comma is named as such, which Python's own message omits."""

from __future__ import annotations

import json


def describe_json_error(error: Exception, *, with_line: bool = True) -> str:
    """What is wrong with a JSON text and where, such as ``a trailing comma at line 3, column 9``."""
    if not isinstance(error, json.JSONDecodeError):
        return str(error)
    description = error.msg.removesuffix(" at")
    if (comma := trailing_comma(error)) is not None:
        description, error = "a trailing comma", json.JSONDecodeError("", error.doc, comma)
    line = f"line {error.lineno}, " if with_line else ""
    return f"{description} at {line}column {error.colno}"


def trailing_comma(error: json.JSONDecodeError) -> int | None:
    """The position of the comma before a closing bracket or the end of the text, if that is what `error` is about."""
    before, rest = error.doc[: error.pos].rstrip(), error.doc[error.pos :]
    if before.endswith(",") and rest.startswith(("]", "}")):
        return len(before) - 1
    # The comma follows the whole value, or Python is 3.13 or later and points at the comma itself.
    if (error.msg == "Extra data" and rest.strip() == ",") or "trailing comma" in error.msg:
        return error.pos
    return None
