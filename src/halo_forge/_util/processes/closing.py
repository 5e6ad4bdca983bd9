"""Releases resources: at the end of a ``with`` block, or only if the block fails."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Self


class Closeable(ABC):
    """Makes a class a context manager that calls `close` on exit."""

    @abstractmethod
    def close(self) -> None: ...

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


@contextmanager
def on_failure(clean_up: Callable[[], object]) -> Iterator[None]:
    """Call `clean_up` if the block raises anything, including `KeyboardInterrupt`. The exception is passed on."""
    try:
        yield
    except BaseException:
        clean_up()
        raise
