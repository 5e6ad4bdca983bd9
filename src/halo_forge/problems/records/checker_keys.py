"""Reads the keys ``checker`` and ``interactor`` of halo-forge's own format (docs/reference/tests.md).

The value of each is an object, or just the source code. If it names no calling convention, the convention is inferred
from the source, but only if that is unambiguous: with the wrong convention, the checker would confuse the expected
output with the answer's output.
"""

from __future__ import annotations

import re
from pathlib import PurePosixPath
from typing import Annotated

from pydantic import BeforeValidator

from halo_forge.errors import quote
from halo_forge.problems.records.fields import Characters, ClosedRecord, Code, Identifier, Label
from halo_forge.types import Checker, Convention, Language
from halo_forge.types.languages import NAMES

_INCLUDE = re.compile(r'^[ \t]*#[ \t]*include[ \t]*[<"][\w./+-]+[>"][ \t]*(?:/[/*].*)?\r?$', re.M)
_FUNCTION = re.compile(r"^def[ \t]+(\w+)", re.M)
_COMMON_FUNCTION_NAMES = ("output_judging_function", "check", "checker", "interact", "interactor")


class CheckerRecord(ClosedRecord):
    """A checker or an interactor."""

    source: Code
    convention: Label | None = None
    language: Label | None = None
    entry_point: Identifier | None = None
    files: dict[str, Characters] | None = None
    args: list[Characters] | None = None


CheckerKey = Annotated[
    CheckerRecord,
    BeforeValidator(
        lambda key: {"source": key} if isinstance(key, str) else key, json_schema_input_type=str | CheckerRecord
    ),
]


def read_checker(key: str, fields: CheckerRecord) -> Checker:
    """Build a `Checker` from the record's ``checker`` or ``interactor`` (`key`). Raises ValueError if it is invalid."""
    source, files = fields.source, fields.files or {}
    language = Language.CPP if _INCLUDE.search(source) else Language.PYTHON
    if fields.language is not None:
        if fields.language.strip().lower() not in NAMES:
            raise ValueError(f"unknown language {quote(fields.language)} of {key!r}; use one of: {', '.join(Language)}")
        language = NAMES[fields.language.strip().lower()]
    convention = _resolve_convention(key, fields)
    if convention is Convention.OPEN_R1 and key == "interactor":
        raise ValueError("the convention 'open-r1' has no interactors; use 'kattis', 'testlib' or 'function'")
    function = None
    if convention is Convention.FUNCTION:
        function = fields.entry_point or _find_checker_function(source)
        if language is not Language.PYTHON or function is None:
            raise ValueError(f"{key!r} has to be Python that defines a function; name that as its 'entry_point'")
    elif fields.entry_point is not None:
        raise ValueError(f"the 'entry_point' of {key!r} is for the convention 'function' only; remove it")
    main_file = f"{key}.{language.info.extension}"
    for name in files:
        if name in ("", ".", "..", main_file) or not name.isprintable() or PurePosixPath(name).name != name:
            raise ValueError(f"{quote(name)} can't be one of the 'files' of {key!r}; write a name such as 'validate.h'")
    all_files = {**files, main_file: source}
    return Checker(convention, all_files, main=main_file, args=tuple(fields.args or ()), function=function)


def _resolve_convention(key: str, fields: CheckerRecord) -> Convention:
    valid_names = ", ".join(Convention)
    if fields.convention is not None:
        if fields.convention.strip().lower() not in list(Convention):
            raise ValueError(f"unknown convention {quote(fields.convention)} of {key!r}; use one of: {valid_names}")
        return Convention(fields.convention.strip().lower())
    source = fields.source
    if re.search(r"\bregister(?:TestlibCmd|Interaction)\b", source):
        return Convention.TESTLIB
    is_function = "argv" not in source and not _INCLUDE.search(source) and _find_checker_function(source) is not None
    if fields.entry_point is not None or is_function:
        return Convention.FUNCTION
    all_code = "".join([source, *(fields.files or {}).values()])
    if re.search(r"(?:(?i:exit)\w*[ \t]*[(=][ \t]*|return )42\b", all_code):  # Kattis accepts with exit status 42
        return Convention.KATTIS
    raise ValueError(
        f'{key!r} does not show how it is called; write {{"source": …, "convention": …}} with one of: {valid_names}'
    )


def _find_checker_function(source: str) -> str | None:
    """The checker's function: one with a common name, or else the only one that is defined, or else ``None``."""
    defined: list[str] = _FUNCTION.findall(source)
    only_function = defined[0] if len(defined) == 1 else None
    return next((name for name in _COMMON_FUNCTION_NAMES if name in defined), only_function)
