"""The consoles for stdout and stderr, and Ctrl-C handling. Every command imports this, so it knows nothing of runs."""

from __future__ import annotations

import contextlib
import functools
import io
import os
import signal
import sys
import threading
from collections.abc import Iterator
from types import FrameType

from rich.console import Console

from halo_forge._util.processes.signals import ignore_further_hangups
from halo_forge.cli import STOPPED
from halo_forge.report.terminal.console import TextConsole, next_step, wrapped

_STDERR = 2


class _ResultConsole(TextConsole):
    def on_broken_pipe(self) -> None:
        """Raise the error, because `halo_forge.cli.app.run` handles it and exits with status 0."""
        raise BrokenPipeError


@functools.cache
def out() -> Console:
    """The console for results, on standard output."""
    return _ResultConsole()


@functools.cache
def err() -> Console:
    """The console for progress, notes and errors, on standard error."""
    return TextConsole(stderr=True)


def note(text: str) -> None:
    """Print a message to standard error."""
    err().print(wrapped(text, err()), soft_wrap=True)


def suggest(console: Console, description: str, command: str) -> None:
    """Print a next step: what it does, and its command."""
    console.print(next_step(description, command, console), soft_wrap=True)


def print_document(text: str) -> None:
    """Print JSON, CSV, Markdown or LaTeX. A file or a pipe gets UTF-8 in any locale, as the files that we write do."""
    file = out().file
    if isinstance(file, io.TextIOWrapper) and not file.isatty():
        file.flush()
        file.buffer.write(text.encode(errors="backslashreplace"))
    else:
        file.write(text)
    file.flush()


_SIGNALS = (signal.SIGINT, signal.SIGTERM)
_SHOW_CURSOR = b"\x1b[?25h\n"  # the progress display hid it


@contextlib.contextmanager
def stoppable() -> Iterator[threading.Event]:
    """Yield an event that Ctrl-C, SIGTERM or a closed terminal sets. A second signal ends the process at once."""
    cancel = threading.Event()

    def stop(_number: int, _frame: FrameType | None) -> None:
        if cancel.is_set():
            if sys.stderr.isatty():
                os.write(_STDERR, _SHOW_CURSOR)
            os._exit(STOPPED)
        cancel.set()
        ignore_further_hangups()

    previous_handlers = {number: signal.signal(number, stop) for number in _SIGNALS}
    try:
        yield cancel
    finally:
        for number, handler in previous_handlers.items():
            signal.signal(number, handler)
