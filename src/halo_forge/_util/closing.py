"""Releases resources: at the end of a ``with`` block, only if the block fails, or when the process exits."""

from __future__ import annotations

import gc
import sys
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import NoReturn, Self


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


def exit_quickly(status: int) -> NoReturn:
    """Exit without searching all objects for garbage, which takes up to a fifth of a short command's CPU time."""
    if "torch" not in sys.modules:  # its Triton would print every object that is left as a leak
        gc.freeze()
    sys.exit(status)
