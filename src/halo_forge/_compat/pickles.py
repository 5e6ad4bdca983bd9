"""Lets pickles from earlier releases load, by giving the fields that were added since their default values."""

from __future__ import annotations

from dataclasses import fields
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from pydantic import BaseModel


def loads_older_pickles[Class: type[Any]](cls: Class) -> Class:
    """A decorator for a frozen dataclass with slots, which is pickled as a list. New fields have to come last."""

    def set_state(self: object, values: list[object]) -> None:
        for number, field in enumerate(fields(cls)):
            object.__setattr__(self, field.name, values[number] if number < len(values) else field.default)

    cls.__setstate__ = set_state
    return cls


def with_new_fields(model: type[BaseModel], state: dict[str, Any]) -> dict[str, Any]:
    """The pickled state of a pydantic model, with all the fields that the model has now."""
    values = state["__dict__"]
    new_names = (name for name in model.model_fields if name not in values)
    defaults = {name: model.model_fields[name].get_default(call_default_factory=True) for name in new_names}
    return state | {"__dict__": values | defaults}
