"""The CPU time of this thread and all that it starts, from the kernel's task clock.

`os.wait4` would miss the programs that ran in a sandbox's own PID namespace, because nobody outside waits for them.
"""

from __future__ import annotations

import ctypes
import os
import platform
import struct

_PERF_EVENT_OPEN = {"x86_64": 298, "aarch64": 241}
_SOFTWARE_EVENT, _TASK_CLOCK = 1, 1
_INHERIT, _EXCLUDE_KERNEL = 1 << 1, 1 << 5  # users need the second flag, and a clock counts the kernel's time anyway
_CLOSE_ON_EXEC = 8
_ATTRIBUTES_BYTES = 64


class TaskClock:
    """Counts the threads and processes that are started after it was opened."""

    def __init__(self) -> None:
        flags = _INHERIT | _EXCLUDE_KERNEL
        attributes = struct.pack("IIQQQQQ16x", _SOFTWARE_EVENT, _ATTRIBUTES_BYTES, _TASK_CLOCK, 0, 0, 0, flags)
        syscall = ctypes.CDLL(None, use_errno=True).syscall
        self._descriptor = syscall(_PERF_EVENT_OPEN[platform.machine()], attributes, 0, -1, -1, _CLOSE_ON_EXEC)
        if self._descriptor < 0:
            why = os.strerror(ctypes.get_errno())
            raise SystemExit(f"no task clock: {why}; run sysctl kernel.perf_event_paranoid=2")

    def seconds(self) -> float:
        return int(struct.unpack("Q", os.read(self._descriptor, 8))[0]) / 1e9
