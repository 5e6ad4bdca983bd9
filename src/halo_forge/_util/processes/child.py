"""Starts child processes that end with their parent, however the parent ends. Sandboxed programs do not start here.

Each child gets a process group of its own, so Ctrl-C in the terminal reaches only the parent. The group's first member
is a watchdog: a shell that kills the whole group when a pipe from the parent closes. ``PR_SET_PDEATHSIG`` is not
enough: it fires when the starting *thread* exits, and it misses the child's own descendants.
"""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import tempfile
import threading
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import Any

from halo_forge._util.processes.closing import Closeable, on_failure

# Ignore signals (a scheduler sends SIGTERM to every process), wait for EOF, sleep $1 seconds, then kill the group.
_WATCHDOG_SCRIPT = """trap '' HUP INT TERM; read -r _; [ "$1" = 0 ] || sleep "$1"; kill -KILL 0"""

_TICK_S = 0.2

_pipes: set[int] = set()  # the write ends of the pipes to all running watchdogs


def python_module(module: str, *arguments: str) -> list[str]:
    """The command that runs a module. ``-P`` keeps a file such as ``./torch.py`` from shadowing a library."""
    return [sys.executable, "-P", "-m", module, *arguments]


class Child(Closeable):
    """A running child process and everything that it starts. As a context manager, it is closed at the end.

    Attributes:
        process: the process itself, for its streams and its exit status.
    """

    def __init__(self, command: Sequence[str], *, grace_s: int = 0, **options: Any) -> None:
        """Start `command`. Raises `OSError` if that fails.

        Args:
            grace_s: how long the child may clean up after its parent has ended.
            options: keywords of `subprocess.Popen`. Standard input is empty by default.
        """
        self._close_lock = threading.Lock()
        self._watchdog, self._pipe = _start_watchdog(grace_s)
        self._is_closed = False
        options.setdefault("stdin", subprocess.DEVNULL)
        with on_failure(self._release_watchdog), on_failure(self.kill):  # `kill` comes first
            self.process = subprocess.Popen(command, process_group=self._watchdog.pid, **options)

    def kill(self) -> None:
        """Kill the child and everything that it started. Any thread may call this, also after `close`."""
        with self._close_lock, suppress(ProcessLookupError):
            if not self._is_closed:  # until the watchdog is reaped, the group id cannot be reused
                os.killpg(self._watchdog.pid, signal.SIGKILL)

    def close(self) -> None:
        """Kill whatever still runs, and wait until it has ended. The child's pipes stay open for the caller to read."""
        self.kill()
        self.process.kill()  # it may have left the group
        self.process.wait()
        self._release_watchdog()

    def forget(self) -> None:
        """In a forked process, drop the child without killing it. It still belongs to the original parent."""
        self._is_closed = True
        self.process.returncode = self._watchdog.returncode = 0  # or Popen warns that they are still running

    def _release_watchdog(self) -> None:
        with self._close_lock:
            if self._is_closed:
                return
            self._is_closed = True
        _release_pipe(self._pipe)
        self._watchdog.wait()
        with suppress(ChildProcessError):  # reap the group's orphans, which we adopt if we have opened a sandbox
            while True:
                os.waitpid(-self._watchdog.pid, 0)


def run_child(
    command: Sequence[str], tick: Callable[[], None], *, stdin: bytes = b"", env: Mapping[str, str] | None = None
) -> subprocess.CompletedProcess[bytes]:
    """Run a `Child` until it exits, and capture its output. `tick` is called several times a second, and may raise."""
    with tempfile.TemporaryFile() as input_file:
        input_file.write(stdin)
        input_file.seek(0)
        child = Child(command, stdin=input_file, stdout=subprocess.PIPE, stderr=subprocess.PIPE, env=env)
    with child.process, child:
        while True:
            with suppress(subprocess.TimeoutExpired):
                stdout, stderr = child.process.communicate(timeout=_TICK_S)
                return subprocess.CompletedProcess(command, child.process.returncode, stdout, stderr)
            tick()


def _start_watchdog(grace_s: int) -> tuple[subprocess.Popen[bytes], int]:
    """Start a watchdog shell in a new process group, and return it with the writing end of its pipe."""
    read_fd, write_fd = os.pipe()
    _pipes.add(write_fd)
    with open(read_fd, "rb") as read_end, on_failure(lambda: _release_pipe(write_fd)):
        watchdog = subprocess.Popen(
            ["/bin/sh", "-c", _WATCHDOG_SCRIPT, "halo-forge-watchdog", str(grace_s)],
            stdin=read_end,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            cwd="/",
            process_group=0,
        )
    return watchdog, write_fd


def _release_pipe(write_fd: int) -> None:
    _pipes.discard(write_fd)
    os.close(write_fd)


def after_fork(function: Callable[[], None]) -> Callable[[], None]:
    """Register `function` to be called in the child after every fork of this process. Usable as a decorator."""
    if hasattr(os, "register_at_fork"):  # Windows has no fork
        os.register_at_fork(after_in_child=function)
    return function


@after_fork
def _close_pipes() -> None:
    """Close the watchdogs' pipes in a forked process, such as a data loader's worker.

    While a fork holds a copy of a pipe, the watchdog does not notice that the parent has ended.
    """
    while _pipes:
        os.close(_pipes.pop())
