"""Remembers what is costly to derive from a problem of a large set, such as its fingerprint.

`halo_forge.problems.storage.prepared` stores these facts. A changed copy of a problem (`dataclasses.replace`) has none.
"""

from __future__ import annotations

import functools
from collections.abc import Callable
from typing import Any

import msgspec

from halo_forge.advice import plain
from halo_forge.types import Problem

FACTS = "_facts"  # the attribute of a prepared problem: the encoded value of each function, by its name


def remembered[T](kind: Any) -> Callable[[Callable[[Problem], T]], Callable[[Problem], T]]:
    """Decorates a function that returns a `kind`, and depends neither on a problem's tries nor on `for_training`."""

    def decorate(derive: Callable[[Problem], T]) -> Callable[[Problem], T]:
        name = f"{derive.__module__.rpartition('.')[2]}.{derive.__name__}"

        @functools.wraps(derive)
        def recall(problem: Problem) -> T:
            facts: dict[str, bytes] | None = vars(problem).get(FACTS)
            if facts is None:
                return derive(problem)
            value: T = msgspec.msgpack.decode(facts[name], type=kind) if name in facts else derive(problem)
            if name not in facts:
                facts[name] = msgspec.msgpack.encode(value, enc_hook=plain)
            return value

        return recall

    return decorate
