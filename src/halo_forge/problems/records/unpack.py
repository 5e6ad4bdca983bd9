"""Decodes values that data sets store as text: JSON, a Python literal, or a compressed pickle in base64.

Nothing is executed.
"""

from __future__ import annotations

import base64
import json
import re
import warnings
import zlib
from collections.abc import Mapping
from contextlib import suppress
from decimal import Decimal
from typing import Any

from halo_forge._util import python_syntax
from halo_forge.errors import convert_errors
from halo_forge.problems.records.pickles import plain_data

MAX_UNPACKED_BYTES = 512 * 1024 * 1024
_MAX_LITERAL_CHARS = 64 * 1024 * 1024
_MAX_LAYERS = 4  # how many times a value may have been encoded
# The start of a list or an object, such as {"a": or [1, or of one inside a JSON string
_STRUCTURE = re.compile(r"""\s*(\{\s*(["'][\w ]*["']\s*:|\})|\[\s*([][{"'0-9-]|true|false|null))|"[\[{]""")
_BASE64_ZLIB = re.compile(r"e[AFJN][A-Za-z0-9+/]{14,}={0,2}\s*\Z")  # zlib's header in base64
# Under these keys, ``None`` is a test's real input or output, so `to_plain` keeps it.
_TEST_VALUE_KEYS = frozenset({"input", "inputs", "output", "outputs"})


class Unreadable(ValueError):
    """A row seems to hold tests that cannot be read. The message completes a sentence that starts "the tests"."""


def is_encoded(text: str) -> bool:
    """Whether the start of a text looks like an encoded list or object."""
    return _STRUCTURE.match(text) is not None or _BASE64_ZLIB.match(text, 0, 200) is not None


def is_source(value: Any) -> bool:
    """Whether a value is source code and not encoded data, even if it begins like ``[ "$(f)" = 1 ]``."""
    if not isinstance(value, str) or not value.strip():
        return False
    if not is_encoded(value):
        return True
    if len(value) > 100_000:  # such a long text is data, and parsing it would be slow
        return False
    try:
        decode_value(value)
    except Unreadable:  # a shell test, unless it starts like a damaged list of tests: [{… or ["assert …
        return value.lstrip().startswith("[") and re.match(r'\s*\[\s*(\{|"\s*(\\n)?assert)', value) is None
    return False


def decode_value(value: Any) -> Any:
    """Decode JSON, a literal or a pickle, even if encoded several times. Values that are not encoded pass unchanged.

    Raises `Unreadable` if a text starts like an encoded value, but cannot be decoded.
    """
    for _ in range(_MAX_LAYERS):
        if not isinstance(value, str) or not is_encoded(value):
            break
        value = unpickle(value) if value.startswith("e") else parse_literal(value)  # base64 of zlib starts with "e"
    return value


def decoded_if_possible(value: Any) -> Any:
    """Like `decode_value`, but a text that cannot be decoded passes unchanged too."""
    with suppress(Unreadable):
        return decode_value(value)
    return value


def parse_literal(text: str) -> Any:
    """The value of JSON or of a Python literal. Integers may have any length."""
    try:
        return json.loads(text, parse_int=_integer, strict=False)
    except (ValueError, RecursionError) as error:
        reason = str(error)
    with suppress(ValueError, SyntaxError, TypeError, RecursionError, MemoryError):
        if len(text) <= _MAX_LITERAL_CHARS:
            with warnings.catch_warnings(action="ignore"):  # about invalid escape sequences
                return python_syntax.literal_eval(text.strip())
    raise Unreadable(f"are neither JSON nor a Python literal: {reason}")


def _integer(digits: str) -> int:
    return int(digits) if len(digits) < 600 else int(Decimal(digits))  # int() may be limited to 640 digits


def as_json(value: Any) -> str:
    """`value` as JSON on one line, also if it has integers that are too long for `json`."""
    try:
        return json.dumps(value)
    except TypeError as error:
        raise Unreadable(f"hold a value that is no JSON: {error}") from None
    except ValueError:  # an integer is too long; `Decimal` has no such limit
        if isinstance(value, dict):
            return "{" + ", ".join(f"{json.dumps(str(key))}: {as_json(item)}" for key, item in value.items()) + "}"
        return str(Decimal(value)) if isinstance(value, int) else f"[{', '.join(map(as_json, value))}]"


def as_python(value: Any) -> str:
    """Like `repr`, but only for plain data, and with the same order of a set in every process."""
    match value:
        case dict():
            return "{" + ", ".join(f"{as_python(key)}: {as_python(item)}" for key, item in value.items()) + "}"
        case list():
            return f"[{', '.join(map(as_python, value))}]"
        case tuple():
            return f"({', '.join(map(as_python, value))}{',' * (len(value) == 1)})"
        case set():
            return "{" + ", ".join(sorted(map(as_python, value))) + "}" if value else "set()"
        case frozenset():
            return f"frozenset({as_python(set(value))})"
        case float():
            return repr(float(value))  # numpy's subclass prints its own name
        case str():
            return ascii(str.__str__(value))  # and so does an enum
        case None | bool() | complex() | bytes():
            return ascii(value)
        case int():
            return as_json(value)  # of any length
    raise Unreadable(f"hold a value of the type {type(value).__name__}, which is not plain data")


def unpickle(packed: str) -> Any:
    """The text or the plain data in a pickle that is compressed with zlib and encoded in base64."""
    with convert_errors(ValueError, zlib.error, to=Unreadable, prefix="are no zipped pickle of plain data in base64"):
        zipped = base64.b64decode(packed.strip(), validate=True)
        pickled = zlib.decompressobj().decompress(zipped, MAX_UNPACKED_BYTES + 1)
        if len(pickled) > MAX_UNPACKED_BYTES:
            raise ValueError(f"it has more than {MAX_UNPACKED_BYTES // 1024**2} MB")
        return plain_data(pickled, MAX_UNPACKED_BYTES - len(pickled))


def to_plain(value: Any, *, keeps_null: bool = False, keeps_tuples: bool = False) -> Any:
    """Convert a row to plain JSON types: arrays become lists, and keys whose value is null or NaN are dropped.

    Tuples stay tuples in a case that is a call, because its function can tell the difference.
    """
    if isinstance(value, str):
        return value
    if hasattr(value, "tolist"):
        value = value.tolist()
    if isinstance(value, Mapping):
        keeps_tuples = keeps_tuples or is_call(value)
        items = {
            key: to_plain(item, keeps_null=keeps_null or key in _TEST_VALUE_KEYS, keeps_tuples=keeps_tuples)
            for key, item in value.items()
        }
        missing = {key for key, item in items.items() if item is None or item != item}  # pandas writes NaN for None
        if (items.keys() - missing) & {"args", "kwargs", "input"} and items.keys().isdisjoint(
            {"output", "expected_output"}
        ):
            missing.discard("expected")  # the function returns None
        return {key: item for key, item in items.items() if keeps_null or key in _TEST_VALUE_KEYS or key not in missing}
    if not isinstance(value, list | tuple):
        return value
    plain = [to_plain(item, keeps_null=keeps_null, keeps_tuples=keeps_tuples) for item in value]
    return tuple(plain) if keeps_tuples and isinstance(value, tuple) else plain


def is_call(case: object) -> bool:
    """Whether a case has halo-forge's own keys for a call."""
    return isinstance(case, Mapping) and "expected" in case and ("args" in case or "kwargs" in case)
