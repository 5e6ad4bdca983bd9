"""Describes a JSON syntax error for the user."""

from __future__ import annotations

import json


def describe_json_error(error: Exception, *, with_line: bool = True) -> str:
    """What is wrong with a JSON text and where, such as ``a trailing comma at line 3, column 9``."""
    if not isinstance(error, json.JSONDecodeError):
        return str(error)
    description = "a trailing comma" if is_trailing_comma(error) else error.msg.removesuffix(" at")
    line = f"line {error.lineno}, " if with_line else ""
    return f"{description} at {line}column {error.colno}"


def is_trailing_comma(error: json.JSONDecodeError) -> bool:
    """Whether `error` points at a comma before a closing bracket, or at one after a whole line of JSONL."""
    return "trailing comma" in error.msg or (error.msg == "Extra data" and error.doc[error.pos :].strip() == ",")
