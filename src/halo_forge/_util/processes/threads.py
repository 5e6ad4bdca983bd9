"""Runs work in the background, once or repeatedly."""

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager


def start_daemon(name: str, work: Callable[..., object], *arguments: object) -> threading.Thread:
    """Call ``work(*arguments)`` in a new thread, which does not keep the process from exiting."""
    thread = threading.Thread(target=work, args=arguments, name=f"halo-forge-{name}", daemon=True)
    thread.start()
    return thread


@contextmanager
def periodically(every_s: float, action: Callable[[], None]) -> Iterator[None]:
    """Call `action` in a thread every `every_s` seconds. Leaving the context waits for a call in progress."""
    ended = threading.Event()

    def repeat() -> None:
        while not ended.wait(every_s):
            action()

    thread = start_daemon("periodic", repeat)
    try:
        yield
    finally:
        ended.set()
        thread.join()
