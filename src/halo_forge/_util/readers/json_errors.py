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
    if before.endswith(",") and rest.startswith(("]", "}")):  # [1, 2,] before Python 3.13, which points at the bracket
        return len(before) - 1
    follows_whole_value = error.msg == "Extra data" and rest.strip() == ","  # {"a": 1},
    is_named_by_python = "trailing comma" in error.msg  # [1, 2,] since Python 3.13, which points at the comma
    return error.pos if follows_whole_value or is_named_by_python else None
