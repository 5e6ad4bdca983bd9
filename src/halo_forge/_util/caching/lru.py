"""A cache in memory that is limited by the size of its entries. `functools.lru_cache` only counts them."""

from __future__ import annotations

import threading
from collections import OrderedDict
from collections.abc import Callable, Hashable
from typing import Any

_MAX_CHARACTERS = 32 * 1024 * 1024
_ENTRY_OVERHEAD = 16 * 1024  # added to each entry's size, to limit the number of small entries


def _total_string_length(*arguments: object) -> int:
    return sum(len(argument) for argument in arguments if isinstance(argument, str))


class LruCache[Value]:
    """Caches the most recently used results of a function, up to a total size. Thread-safe.

    The newest result is kept whatever its size.
    """

    def __init__(
        self,
        function: Callable[..., Value],
        size: Callable[..., int] = _total_string_length,
        max_size: int = _MAX_CHARACTERS,
    ) -> None:
        """`size` computes an entry's size from the arguments of `function`. `max_size` limits the sum of the sizes."""
        self._function, self._size, self._max_size = function, size, max_size
        self._results: OrderedDict[tuple[Any, ...], Value] = OrderedDict()  # the oldest first
        self._total_size = 0
        self._lock = threading.Lock()

    def __call__(self, *arguments: Hashable) -> Value:
        with self._lock:
            if arguments in self._results:
                self._results.move_to_end(arguments)  # makes it the newest
                return self._results[arguments]
        result = self._function(*arguments)
        with self._lock:
            if arguments not in self._results:
                self._total_size += self._size(*arguments) + _ENTRY_OVERHEAD
                while self._results and self._total_size > self._max_size:
                    oldest, _ = self._results.popitem(last=False)
                    self._total_size -= self._size(*oldest) + _ENTRY_OVERHEAD
                self._results[arguments] = result
        return result
