"""Repeats an action in the background, for example to show progress."""

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager


@contextmanager
def periodically(every_s: float, action: Callable[[], None]) -> Iterator[None]:
    """Call `action` in a thread every `every_s` seconds. Leaving the context waits for a call in progress."""
    ended = threading.Event()

    def repeat() -> None:
        while not ended.wait(every_s):
            action()

    thread = threading.Thread(target=repeat, daemon=True)
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join()
