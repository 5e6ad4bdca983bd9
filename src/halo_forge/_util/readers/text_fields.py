"""The types of text fields in users' files, for pydantic. Each error says how to fix the value."""

from __future__ import annotations

from typing import Annotated

from pydantic import AfterValidator
from pydantic_core import PydanticCustomError


def _valid_unicode(value: str) -> str:
    try:
        value.encode()
    except UnicodeEncodeError:
        message = "holds half of a surrogate pair, which is not text; fix the \\ud800 to \\udfff in it"
        raise PydanticCustomError("characters", message) from None
    return value


def _not_empty(value: str) -> str:
    if not value.strip():
        raise PydanticCustomError("text", "is empty; fill it or remove the key")
    return value


def _text(value: str) -> str:
    if "\0" in _not_empty(_valid_unicode(value)):
        raise PydanticCustomError("text", "holds a NUL character; remove it")
    return value


def _label(value: str) -> str:
    if not _text(value).isprintable():
        raise PydanticCustomError("label", "must be one line without control characters")
    return value


Characters = Annotated[str, AfterValidator(_valid_unicode)]  # any valid Unicode
Text = Annotated[str, AfterValidator(_text)]  # also not blank, and without NUL
Code = Annotated[str, AfterValidator(_not_empty)]  # code or a prompt; `escape_invalid_characters` later handles NUL
Label = Annotated[str, AfterValidator(_label)]  # like `Text`, and one printable line
