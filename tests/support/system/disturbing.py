"""Does to a test's own processes what schedulers and administrators do."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable
from contextlib import suppress

import psutil

from support.patience import LONG_S


def family(root: psutil.Process) -> list[psutil.Process]:
    """A process and its descendants, each parent before its children."""
    with suppress(psutil.NoSuchProcess):
        return [root, *root.children(recursive=True)]
    return []


def signal_each(processes: Iterable[psutil.Process], number: int, pause_s: float = 0.0) -> None:
    for process in processes:
        with suppress(psutil.NoSuchProcess):
            process.send_signal(number)
        time.sleep(pause_s)


def descendant(is_wanted: Callable[[psutil.Process], bool]) -> psutil.Process:
    """Wait until this process has such a descendant."""
    deadline = time.monotonic() + LONG_S
    while time.monotonic() < deadline:
        for process in psutil.Process().children(recursive=True):
            with suppress(psutil.Error):
                if is_wanted(process) and process.status() != psutil.STATUS_ZOMBIE:
                    return process
        time.sleep(0.02)
    raise AssertionError("no such process was started")


def compiler_script(command: str, first: str = "") -> str:
    """A script that runs the line `first` before each compile.

    It prints the version itself. Otherwise the judge would take it for a launcher, and start the compiler without it.
    """
    version = f'[ "$1" = --version ] && echo "$({command} --version)" && exit'
    return f'#!/bin/sh\n{version}\n{first}\nexec {command} "$@"\n'
