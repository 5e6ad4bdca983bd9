"""Kills a child process that hangs while its parent waits for it.

A child counts as hung if it and its descendants use almost no CPU time, do almost no I/O and print nothing for
`limit_s` seconds. So a slow download or compilation is not a hang, however long it takes.

Limits: a child that busy-loops, or that keeps printing that it is waiting, is not killed.
"""

from __future__ import annotations

import os
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from typing import NamedTuple

import psutil

from halo_forge._util.processes.child import Child
from halo_forge._util.processes.threads import start_daemon
from halo_forge.errors import UserError, quote

VARIABLE = "HALO_FORGE_HANG_TIMEOUT"
_DEFAULT_S = 300.0
_POLL_S = 2.0
# Below these rates a child counts as idle. Threads that merely poll use about a tenth of them.
_IDLE_CPU_SHARE, _IDLE_BYTES_PER_S = 0.01, 100
_MIN_CPU_S = 0.05  # the kernel counts in hundredths of a second
_TAIL_BYTES, _LAST_LINES, _LAST_CHARACTERS = 4096, 3, 400


def limit_s() -> float:
    """The seconds after which an idle child is ended; 0 means never."""
    text = os.environ.get(VARIABLE, "")
    with suppress(ValueError):
        if (seconds := float(text or _DEFAULT_S)) >= 0:
            return seconds
    raise UserError(f"{VARIABLE} is {quote(text)}; give a number of seconds, or 0 to wait for ever")


def log_tail(log: int) -> str:
    """The last lines of the file with the descriptor `log`, joined into one line."""
    tail = os.pread(log, _TAIL_BYTES, max(0, os.fstat(log).st_size - _TAIL_BYTES)).decode(errors="replace")
    lines = [" ".join(line.split()) for line in tail.splitlines() if line.strip()]
    return " | ".join(lines[-_LAST_LINES:])[-_LAST_CHARACTERS:]


class _Activity(NamedTuple):
    cpu_s: float = 0.0
    bytes: int = 0  # read and written


class HangWatch:
    """Watches a child in a thread, and kills it if it hangs. Close it before the child's log.

    Attributes:
        reason: why the child was killed, if it was: "used no CPU, …". The caller puts the child's name before it.
    """

    def __init__(self, child: Child, log: int, is_awaited: Callable[[], bool] = lambda: True) -> None:
        """Start watching.

        Args:
            log: a readable descriptor of the file that the child prints to.
            is_awaited: whether the child has work to do. A server may be idle between requests.
        """
        self.reason: str | None = None
        self._child, self._log, self._is_awaited = child, log, is_awaited
        self._limit_s = limit_s()
        self._totals: dict[int, _Activity] = {}  # cumulative activity at the last poll, by pid
        self._closed = threading.Event()
        self._thread = start_daemon("hang-watch", self._watch)

    def close(self) -> None:
        self._closed.set()
        self._thread.join()

    def _watch(self) -> None:
        if not self._limit_s:
            return
        interval_s = min(_POLL_S, self._limit_s / 10)
        idle_s, idle_activity, log_bytes = 0.0, _Activity(), 0
        while idle_s < self._limit_s:
            started = time.monotonic()
            if self._closed.wait(interval_s):
                return
            # Cap the step, so that time in which the whole job was suspended does not count as idle.
            idle_s += min(time.monotonic() - started, 2 * interval_s)
            recent = self._new_activity()
            idle_activity = _Activity(idle_activity.cpu_s + recent.cpu_s, idle_activity.bytes + recent.bytes)
            log_bytes_before, log_bytes = log_bytes, os.fstat(self._log).st_size
            has_printed = log_bytes != log_bytes_before
            if self._is_active(idle_activity) or has_printed or not self._is_awaited():
                idle_s, idle_activity = 0.0, _Activity()
        tail = log_tail(self._log)
        self.reason = (
            f"used no CPU, moved no data and printed nothing for {self._limit_s:g} s ({VARIABLE}), and was ended; "
            + (f"its last words: {tail}" if tail else "it had printed nothing")
        )
        self._child.kill()

    def _is_active(self, activity: _Activity) -> bool:
        """Whether this is more than an idle child may do within the whole time limit."""
        max_idle_cpu_s = max(_MIN_CPU_S, _IDLE_CPU_SHARE * self._limit_s)
        return activity.cpu_s > max_idle_cpu_s or activity.bytes > _IDLE_BYTES_PER_S * self._limit_s

    def _new_activity(self) -> _Activity:
        """What the child and its descendants have done since the last call."""
        previous_totals, self._totals = self._totals, {}
        with suppress(psutil.Error):
            root = psutil.Process(self._child.process.pid)
            for process in (root, *root.children(recursive=True)):
                with suppress(psutil.Error):
                    self._totals[process.pid] = _activity_of(process)
        pairs = [(now, previous_totals.get(pid, _Activity())) for pid, now in self._totals.items()]
        return _Activity(
            sum(max(0.0, now.cpu_s - previous.cpu_s) for now, previous in pairs),
            sum(max(0, now.bytes - previous.bytes) for now, previous in pairs),
        )


def _activity_of(process: psutil.Process) -> _Activity:
    """A process's cumulative CPU time and I/O, including that of its children that have exited."""
    times, io_bytes = process.cpu_times(), 0
    with suppress(psutil.AccessDenied, AttributeError):  # some kernels do not count bytes
        counters = process.io_counters()
        io_bytes = counters.read_chars + counters.write_chars + counters.read_bytes  # read_bytes covers mmap too
    return _Activity(times.user + times.system + times.children_user + times.children_system, io_bytes)
