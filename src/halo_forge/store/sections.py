"""Reads a JSON object as a frozen dataclass, and writes it back without losing anything.

A file may come from any release, or from another tool. So reading refuses nothing, and writing
changes only the keys whose fields were replaced. Unknown keys, nulls and the order of the keys stay as they were.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import Field, dataclass, field, fields
from functools import cache, partial
from typing import Any, Self, get_type_hints

from halo_forge.types import JSONObject

KEEPS_KEY = {"keeps_key": True}
"""The metadata of a field whose key stays when it is reset. Other keys are then removed."""


@dataclass(frozen=True, slots=True)
class _Original:
    """A JSON object, and the values of the fields that were read from it."""

    data: JSONObject
    values: Mapping[str, object]


@dataclass(frozen=True, kw_only=True)
class Section:
    """A JSON object with a field for each key that the code reads. Change it with `dataclasses.replace`.

    A key that is missing, or whose value has another type, gives the field's default. A section that is missing has
    only defaults, and is false. Lists are read as tuples.
    """

    _original: _Original | None = field(default=None, repr=False)

    @classmethod
    def of(cls, data: object) -> Self:
        if not isinstance(data, dict):
            return cls()

        readers = cls._readers()
        values = {}
        for name, value in cls._upgraded(data).items():
            if name in readers:
                with suppress(ValueError):  # pydantic's ValidationError is one
                    values[name] = readers[name](value)
        return cls(_original=_Original(data, values), **values)

    @staticmethod
    def _upgraded(data: JSONObject, /) -> JSONObject:
        """`data` in today's shape, from `halo_forge.legacy`. What that adds is only read, and is not written back."""
        return data

    def to_json(self) -> JSONObject:
        original = self._original or _Original({}, {})
        data = dict(original.data)
        for item in _keyed_fields(type(self)):
            value = getattr(self, item.name)
            default = getattr(self._missing(), item.name)
            before = original.values.get(item.name, default)
            if value is before or value == before:
                continue
            if value == default and item.metadata != KEEPS_KEY:
                data.pop(item.name, None)
            else:
                data[item.name] = _as_json(value)
        return data

    def is_read_from(self, data: object) -> bool:
        return self._original is not None and self._original.data == data

    def __bool__(self) -> bool:
        return self._original is not None or self != self._missing()

    @classmethod
    @cache
    def _missing(cls) -> Section:
        return cls()

    @classmethod
    @cache
    def _readers(cls) -> dict[str, Callable[[Any], Any]]:
        hints = get_type_hints(cls)
        return {item.name: _reader(hints[item.name]) for item in _keyed_fields(cls)}


def _keyed_fields(section: type[Section]) -> list[Field[Any]]:
    return [item for item in fields(section) if item.name != "_original"]


@cache
def _reader(annotation: Any) -> Callable[[Any], Any]:
    if isinstance(annotation, type) and issubclass(annotation, Section):
        return annotation.of
    from pydantic import TypeAdapter  # a judging process uses the store, but reads no section

    return partial(_checked, TypeAdapter(annotation).validate_python)


def _checked(validate: Callable[..., object], value: object) -> object:
    value = tuple(value) if isinstance(value, list) else value
    validate(value, strict=True)
    return value  # pydantic's copy would have 5.0 for 5


def _as_json(value: object) -> object:
    if isinstance(value, Section):
        return value.to_json() if value else None
    return list(value) if isinstance(value, tuple) else value
