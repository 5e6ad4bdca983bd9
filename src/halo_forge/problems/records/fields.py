"""Validates JSON objects with pydantic models, and writes the error messages for users.

Types are strict: a number is not accepted as a string, nor 1 as true.
"""

from __future__ import annotations

import contextlib
import json
import keyword
import re
from collections.abc import Mapping
from dataclasses import replace
from typing import Annotated

from pydantic import AfterValidator, BaseModel, BeforeValidator, ConfigDict, ValidationError
from pydantic_core import PydanticCustomError

from halo_forge._util.readers.files import Record, Source
from halo_forge._util.readers.text_fields import Characters as Characters
from halo_forge._util.readers.text_fields import Code as Code
from halo_forge._util.readers.text_fields import Label as Label
from halo_forge._util.readers.text_fields import Text as Text
from halo_forge.errors import closest, json_type, quote
from halo_forge.types import JSONObject


class StrictRecord(BaseModel):
    """Base class of the records of all formats."""

    model_config = ConfigDict(strict=True, extra="ignore", frozen=True, defer_build=True)


class ClosedRecord(StrictRecord):
    """Base class of the nested records, in which an unknown key is an error: ignoring it would give wrong verdicts."""

    model_config = ConfigDict(extra="forbid")


def _identifier(value: str) -> str:
    if not value.isidentifier() or keyword.iskeyword(value):
        raise PydanticCustomError("identifier", "must be the bare name of a function, such as 'add'")
    return value


def _entry_point(value: str) -> str:
    _identifier(value.removeprefix("Solution()."))
    return value


def number_as_text(value: object) -> object:
    return str(value) if isinstance(value, int) and not isinstance(value, bool) else value


def whole_number(value: object) -> object:
    """Convert a float without a fraction to an integer. pandas writes 1.0 for 1 in a column with missing values."""
    return int(value) if isinstance(value, float) and value.is_integer() and abs(value) < 2**53 else value


Identifier = Annotated[str, AfterValidator(_identifier)]
EntryPoint = Annotated[str, AfterValidator(_entry_point)]
TaskId = Annotated[
    Label, BeforeValidator(lambda value: number_as_text(whole_number(value)), json_schema_input_type=str | int)
]
# A program's input or output. Integers are converted to text. Floats are refused, because 2.50 would become 2.5.
Printed = Annotated[str, BeforeValidator(number_as_text, json_schema_input_type=str | int)]

# pydantic's error type -> our message. {kind} describes the invalid value; other placeholders are pydantic's context.
MESSAGES: Mapping[str, str] = {
    "missing": "is missing; add it",
    "string_type": "must be a string, not {kind}",
    "float_type": "must be a finite number, not {kind}",
    "finite_number": "must be a finite number",
    "int_type": "must be a whole number, not {kind}",
    "bool_type": "must be true or false, not {kind}",
    "list_type": "must be a list, not {kind}",
    "tuple_type": "must be a list, not {kind}",
    "dataclass_type": "must be an object, not {kind}",
    "dict_type": "must be an object, not {kind}",
    "model_type": "must be an object, not {kind}",
    "literal_error": "must be {expected}",
    "too_short": "is empty; fill it or remove the key",
    "greater_than": "must be more than {gt:.9g}",
    "greater_than_equal": "must be {ge:.9g} or more",
    "less_than_equal": "must be {le:.9g} or less",
    "extra_forbidden": "is a key that is not known here; rename or remove it",
}


def checked[Model: BaseModel](model: type[Model], record: Record, source: Source) -> Model:
    """The record as an instance of `model`. Raises the source's error about the first invalid field."""
    try:
        return model.model_validate(record.data)
    except ValidationError as error:
        if (data := _with_parsed_cells(record, error)) != record.data:
            return checked(model, replace(record, data=data, is_text=False), source)
        message, first_error = error_message(error), error.errors()[0]
        if first_error["type"] == "missing" and len(first_error["loc"]) == 1:
            similar = closest(str(first_error["loc"][0]), record.data, cutoff=0.8)
            message += "" if similar is None else f" (is {quote(similar)} meant to be it?)"
        if first_error["type"] in ("int_type", "float_type") and isinstance(text := first_error["input"], str):
            message += f" ({quote(text)}); write it without units and without a separator of thousands"
        raise source.invalid(message, record) from None


def _with_parsed_cells(record: Record, error: ValidationError) -> JSONObject:
    """The record's data with strings parsed where a number is required, or in a spreadsheet any non-string type."""
    cells, values = record.data, {}
    for detail in error.errors():
        name = str(detail["loc"][0])
        needs_number = detail["type"] in ("int_type", "float_type")
        may_parse = detail["type"].endswith("_type") if record.is_text else needs_number
        if len(detail["loc"]) == 1 and may_parse and isinstance(cells[name], str):
            with contextlib.suppress(ValueError, RecursionError):
                values[name] = _parse_cell(str(cells[name]).strip(), detail["type"])
    return {**cells, **values}


_BOOLEAN_WORDS = {
    **dict.fromkeys(["true", "yes", "y", "1", "wahr", "vrai", "verdadero", "vero", "waar", "verdadeiro"], True),
    **dict.fromkeys(["false", "no", "n", "0", "falsch", "faux", "falso", "onwaar"], False),
}
_NUMBER = re.compile(r"[+-]?(?:[0-9]+[.,]?[0-9]*|[.,][0-9]+)(?:[eE][+-]?[0-9]+)?")
_AMBIGUOUS = re.compile(r"[1-9][0-9]{0,2}[.,][0-9]{3}")  # 1,024 or 1.024


def _parse_cell(text: str, error_type: str) -> object:
    """Parse a spreadsheet cell in any locale. `error_type` is pydantic's error type, which names the required type.

    Raises ValueError if the text is not of that type. ``1,024`` is rejected: it may mean 1.024 or 1024.
    """
    if error_type == "bool_type":
        return _BOOLEAN_WORDS.get(text.lower(), text)
    if error_type not in ("int_type", "float_type"):
        return json.loads(text)
    is_ambiguous = _AMBIGUOUS.fullmatch(text) and ("," in text or error_type == "int_type")  # 1.024 is a valid float
    if not _NUMBER.fullmatch(text) or is_ambiguous:
        raise ValueError(text)
    return int(text) if text.isdecimal() else whole_number(float(text.replace(",", ".")))


def error_message(error: ValidationError) -> str:
    """The message for the first error: the field, such as ``'cases[0].stdin'``, and what is wrong with it."""
    detail = error.errors()[0]
    template = MESSAGES.get(detail["type"], "{message}")
    context = {"message": detail["msg"], "kind": json_type(detail["input"]), **detail.get("ctx", {})}
    first, *rest = detail["loc"]
    field = str(first) + "".join(f"[{step}]" if isinstance(step, int) else f".{step}" for step in rest)
    return f"{quote(field)} {template.format(**context)}"


# Whitespace, comments (#, //, /* */) and triple-quoted strings at the start of a text.
_LEADING_COMMENTS = re.compile(
    r"""(?:\s+|(?:\#|//).*|/\*(?s:.*?)(?:\*/|\Z)|[rR]?(?P<quote>"{3}|'{3})(?s:.*?)(?:(?P=quote)|\Z))*+"""
)
_CODE_LINE = re.compile(  # such as "<?php", "x = 1", "def f(", "import a" or "int f(int a)"
    r"(?:<\?|@|(?:const )?\w+ *=[^=])|.*[{;(\[]$|(?:async +)?(?:def|class) +\w+ *[(:]"
    r"|(?:import|package) +[\w.\"]+(?:$| as |,)|from +[\w.]+ +import |(?:pub +)?(?:fn|func|function) +\w+ *[(<]"
    r"|(?:[a-z][\w:<>*&]* +){1,3}[*&]?\w+\(.*\)\s*$"
)


def is_prose(prompt: str) -> bool:
    """Whether a prompt is a natural-language request, and not the start of a program.

    Its first line outside of comments decides. A prompt that is all comment is code.
    """
    comments = _LEADING_COMMENTS.match(prompt)
    line = prompt[comments.end() if comments else 0 :].partition("\n")[0].strip()
    return bool(line) and _CODE_LINE.match(line[:1000]) is None


def defines_check(tests: str) -> bool:
    """Whether a Python suite defines ``check(candidate)``.

    If so, a judge has to call ``check`` with the function that `Problem.entry_point` names. Any other suite consists of
    bare asserts, which run on their own.
    """
    return re.search(r"^def[ \t]+check[ \t]*\(", tests, re.MULTILINE) is not None
