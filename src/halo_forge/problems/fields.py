"""Validates JSON objects with pydantic models, and words the errors for users.

Types are strict: a number is not accepted as a string, nor 1 as true.
"""

from __future__ import annotations

import contextlib
import json
import keyword
import re
from collections.abc import Mapping
from dataclasses import replace
from typing import Annotated, TypeVar

from pydantic import AfterValidator, BaseModel, BeforeValidator, ConfigDict, ValidationError
from pydantic_core import PydanticCustomError

from halo_forge.errors import closest, json_type, quote
from halo_forge.problems.files import Record, Source
from halo_forge.types import JSONObject

STRICT = ConfigDict(strict=True, extra="ignore", frozen=True, defer_build=True)

Model = TypeVar("Model", bound=BaseModel)


class StrictRecord(BaseModel):
    """Base class of the records of all formats."""

    model_config = STRICT


def _characters(value: str) -> str:
    try:
        value.encode()
    except UnicodeEncodeError:
        words = "holds half of a surrogate pair, which is no text; mend the \\ud800 to \\udfff in it"
        raise PydanticCustomError("characters", words) from None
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


def _identifier(value: str) -> str:
    if not value.isidentifier() or keyword.iskeyword(value):
        raise PydanticCustomError("identifier", "must be the bare name of a function, such as 'add'")
    return value


def _number_as_text(value: object) -> object:
    return str(value) if isinstance(value, int) and not isinstance(value, bool) else value


Characters = Annotated[str, AfterValidator(_characters)]
Text = Annotated[str, AfterValidator(_text)]
Code = Annotated[str, AfterValidator(_filled)]  # also for prompts; `escape_invalid_characters` handles NUL etc.
Label = Annotated[str, AfterValidator(_label)]
Identifier = Annotated[str, AfterValidator(_identifier)]
TaskId = Annotated[str, BeforeValidator(_number_as_text), AfterValidator(_label)]  # MBPP's ids are numbers

# pydantic's error type -> our message. {kind} describes the invalid value; other placeholders are pydantic's context.
MESSAGES: Mapping[str, str] = {
    "missing": "is missing; add it",
    "string_type": "must be a string, not {kind}",
    "float_type": "must be a finite number, not {kind}",
    "finite_number": "must be a finite number",
    "int_type": "must be a whole number, not {kind}",
    "bool_type": "must be true or false, not {kind}",
    "list_type": "must be a list, not {kind}",
    "dict_type": "must be an object, not {kind}",
    "model_type": "must be an object, not {kind}",
    "too_short": "is empty; fill it or remove the key",
    "greater_than": "must be more than {gt:.9g}",
    "greater_than_equal": "must be {ge:.9g} or more",
    "less_than_equal": "must be {le:.9g} or less",
    "extra_forbidden": "is a key that is not known here; rename or remove it",
}


def checked(model: type[Model], record: Record, source: Source) -> Model:
    """The record as an instance of `model`.

    Raises:
        UserError: of the source's type, about the first invalid field.
    """
    try:
        return model.model_validate(record.data)
    except ValidationError as error:
        if record.is_text:
            return checked(model, replace(record, data=_with_values(record.data, error), is_text=False), source)
        message, fault = error_message(error), error.errors()[0]
        if fault["type"] == "missing" and len(fault["loc"]) == 1:
            similar = closest(str(fault["loc"][0]), record.data, cutoff=0.8)
            message += "" if similar is None else f" (is {quote(similar)} meant to be it?)"
        raise source.bad(message, record) from None


def _with_values(cells: JSONObject, error: ValidationError) -> JSONObject:
    """The cells of a table, in which those that must not be text are read as JSON."""
    values = {}
    for fault in error.errors():
        name = str(fault["loc"][0])
        if len(fault["loc"]) == 1 and fault["type"].endswith("_type"):
            text = str(cells[name]).strip()
            with contextlib.suppress(ValueError, RecursionError):
                values[name] = json.loads(text.lower() if text.lower() in ("true", "false") else text)
    return {**cells, **values}


def error_message(error: ValidationError) -> str:
    """The message for the first error: the field, such as ``'cases[0].stdin'``, and what is wrong with it."""
    fault = error.errors()[0]
    words = MESSAGES.get(fault["type"], "{message}")
    context = {"message": fault["msg"], "kind": json_type(fault["input"]), **fault.get("ctx", {})}
    first, *rest = fault["loc"]
    field = str(first) + "".join(f"[{step}]" if isinstance(step, int) else f".{step}" for step in rest)
    return f"{quote(field)} {words.format(**context)}"


def defines_check(tests: str) -> bool:
    """Whether a Python suite defines ``check(candidate)``.

    If so, a judge has to call ``check`` with the function that `Problem.entry_point` names. Any other suite consists of
    bare asserts, which run on their own.
    """
    return re.search(r"^def[ \t]+check[ \t]*\(", tests, re.MULTILINE) is not None
