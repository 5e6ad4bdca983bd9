"""Lets objects that an earlier release pickled load with the defaults of the fields that were added since."""

from __future__ import annotations

from dataclasses import fields
from typing import TYPE_CHECKING, Any, TypeVar

if TYPE_CHECKING:
    from pydantic import BaseModel

_Class = TypeVar("_Class", bound=type[Any])


def loads_older_pickles(cls: _Class) -> _Class:
    """A decorator for a frozen dataclass with slots, which is pickled as a list. New fields have to come last."""

    def set_state(self: object, values: list[object]) -> None:
        for number, field in enumerate(fields(cls)):
            object.__setattr__(self, field.name, values[number] if number < len(values) else field.default)

    cls.__setstate__ = set_state
    return cls


def with_new_fields(model: type[BaseModel], state: dict[str, Any]) -> dict[str, Any]:
    """The pickled state of a pydantic model, with all the fields that the model has now."""
    values = state["__dict__"]
    new = (name for name in model.model_fields if name not in values)
    defaults = {name: model.model_fields[name].get_default(call_default_factory=True) for name in new}
    return state | {"__dict__": values | defaults}
