"""`Tier`: the fields of a request and of its reply that change the price of a token."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple


class Tier(NamedTuple):
    """The fields have the services' own names. One that is not named is ``None``."""

    service_tier: str | None = None  # such as flex or priority
    speed: str | None = None  # Anthropic's fast mode
    inference_geo: str | None = None  # the region in which Anthropic runs the model

    @classmethod
    def of(cls, fields: Mapping[str, object]) -> Tier:
        """The tier that a request's fields ask for, or that a reply's ``usage`` names."""
        return cls(*(value if isinstance(value := fields.get(name), str) else None for name in cls._fields))

    def or_else(self, other: Tier) -> Tier:
        return Tier(*(own or others for own, others in zip(self, other, strict=True)))
