"""What the benchmarks ask the machine: CPU time, and the line of RESULTS.md that says when and on what they ran."""

from __future__ import annotations

import contextlib
import os
import platform
from datetime import date

import psutil

from halo_forge import __version__


def cpu_s() -> float:
    """The CPU time of this process and all its descendants, including the sandbox's processes that stand by."""
    total = 0.0
    for process in (psutil.Process(), *psutil.Process().children(recursive=True)):
        with contextlib.suppress(psutil.NoSuchProcess):
            total += sum(process.cpu_times()[:4])  # with the children that it has waited for
    return total


def measured_on(load: float | None = None, *more: str) -> str:
    """Date, machine and versions.

    Args:
        load: the load average when it began, where that was noted.
        more: what else was there: other versions, the sandbox.
    """
    words = [
        date.today().isoformat(), f"{len(os.sched_getaffinity(0))} CPUs", f"Linux {platform.release()}",
        f"Python {platform.python_version()}", f"halo-forge {__version__}", *more,
    ]  # fmt: skip
    if load is not None:
        words.append(f"load average when it began {load:.1f}")
    return " · ".join(words)
