"""The types of text fields in users' files, for pydantic. Each error says how to fix the value."""

from __future__ import annotations

from typing import Annotated

from pydantic import AfterValidator
from pydantic_core import PydanticCustomError


def _characters(value: str) -> str:
    try:
        value.encode()
    except UnicodeEncodeError:
        message = "holds half of a surrogate pair, which is not text; fix the \\ud800 to \\udfff in it"
        raise PydanticCustomError("characters", message) from None
    return value


def _filled(value: str) -> str:
    if not value.strip():
        raise PydanticCustomError("text", "is empty; fill it or remove the key")
    return value


def _text(value: str) -> str:
    if "\0" in _filled(_characters(value)):
        raise PydanticCustomError("text", "holds a NUL character; remove it")
    return value


def _label(value: str) -> str:
    if not _text(value).isprintable():
        raise PydanticCustomError("label", "must be one line without control characters")
    return value


Characters = Annotated[str, AfterValidator(_characters)]
Text = Annotated[str, AfterValidator(_text)]
Code = Annotated[str, AfterValidator(_filled)]  # also for prompts; `escape_invalid_characters` handles NUL etc.
Label = Annotated[str, AfterValidator(_label)]
