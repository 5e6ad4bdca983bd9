"""Ends a child process that has stopped working while its parent waits for it.

A child hangs if it and its descendants use next to no CPU time, move next to no bytes and print nothing for
`limit_s` seconds. So a slow download or compilation is no hang, however long it takes.

Limits: a child that spins, or that keeps printing that it waits, is not ended.
"""

from __future__ import annotations

import os
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from typing import NamedTuple

import psutil

from halo_forge._util.child import Child
from halo_forge.errors import UserError, quote

VARIABLE = "HALO_FORGE_HANG_TIMEOUT"
_DEFAULT_S = 300.0
_POLL_S = 2.0
# Threads that poll for something use about a tenth of this.
_IDLE_CPU_SHARE, _IDLE_BYTES_PER_S = 0.01, 100
_LEAST_CPU_S = 0.05  # the kernel counts in hundredths of a second
_TAIL_BYTES, _LAST_LINES, _LAST_CHARACTERS = 4096, 3, 400


def limit_s() -> float:
    """The seconds after which an idle child is ended; 0 means never."""
    text = os.environ.get(VARIABLE, "")
    with suppress(ValueError):
        if (seconds := float(text or _DEFAULT_S)) >= 0:
            return seconds
    raise UserError(f"{VARIABLE} is {quote(text)}; give a number of seconds, or 0 to wait for ever")


def last_words(log: int) -> str:
    """The last lines of the file with this descriptor, as one line."""
    tail = os.pread(log, _TAIL_BYTES, max(0, os.fstat(log).st_size - _TAIL_BYTES)).decode(errors="replace")
    lines = [" ".join(line.split()) for line in tail.splitlines() if line.strip()]
    return " | ".join(lines[-_LAST_LINES:])[-_LAST_CHARACTERS:]


class _Work(NamedTuple):
    cpu_s: float = 0.0
    bytes: int = 0


class HangWatch:
    """Watches a child in a thread, and kills it if it hangs. Close it before the child's log.

    Attributes:
        reason: once the child was killed, why, with its last words. It has no subject.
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
        self._seen: dict[int, _Work] = {}
        self._closed = threading.Event()
        self._thread = threading.Thread(target=self._watch, name="halo-forge-hang-watch", daemon=True)
        self._thread.start()

    def close(self) -> None:
        self._closed.set()
        self._thread.join()

    def _watch(self) -> None:
        interval_s = min(_POLL_S, self._limit_s / 10)
        idle_s, since, printed = 0.0, _Work(), 0
        while self._limit_s and idle_s < self._limit_s:
            started = time.monotonic()
            if self._closed.wait(interval_s):
                return
            # If the whole job was suspended, the child could not work either.
            idle_s += min(time.monotonic() - started, 2 * interval_s)
            new, printed_before, printed = self._new_work(), printed, os.fstat(self._log).st_size
            since = _Work(since.cpu_s + new.cpu_s, since.bytes + new.bytes)
            if self._is_work(since) or printed != printed_before or not self._is_awaited():
                idle_s, since = 0.0, _Work()
        if self._limit_s:
            words = last_words(self._log)
            self.reason = (
                f"used no CPU, moved no data and printed nothing for {self._limit_s:g} s ({VARIABLE}), and was ended; "
                + (f"its last words: {words}" if words else "it had printed nothing")
            )
            self._child.kill()

    def _is_work(self, work: _Work) -> bool:
        most_cpu_s = max(_LEAST_CPU_S, _IDLE_CPU_SHARE * self._limit_s)
        return work.cpu_s > most_cpu_s or work.bytes > _IDLE_BYTES_PER_S * self._limit_s

    def _new_work(self) -> _Work:
        """What the child and its descendants have done since the last call."""
        before, self._seen = self._seen, {}
        with suppress(psutil.Error):
            root = psutil.Process(self._child.process.pid)
            for process in (root, *root.children(recursive=True)):
                with suppress(psutil.Error):
                    self._seen[process.pid] = _work_of(process)
        pairs = [(now, before.get(pid, _Work())) for pid, now in self._seen.items()]
        return _Work(
            sum(max(0.0, now.cpu_s - was.cpu_s) for now, was in pairs),
            sum(max(0, now.bytes - was.bytes) for now, was in pairs),
        )


def _work_of(process: psutil.Process) -> _Work:
    """What a process has done in its life, including its children that have ended."""
    times, moved = process.cpu_times(), 0
    with suppress(psutil.AccessDenied, AttributeError):  # some kernels do not count bytes
        counters = process.io_counters()
        moved = counters.read_chars + counters.write_chars + counters.read_bytes  # the last has mapped files too
    return _Work(times.user + times.system + times.children_user + times.children_system, moved)
