"""Kills the leftover processes of a sandbox. They have a marker such as ``HALO_FORGE_JOB=1f2e`` in their environment.

`UnsafeSandbox` calls `kill_marked` after each command. If halo-forge is killed, its watchdog (`spawned.Guard`) runs
`main` in a new Python, so this file imports only the standard library and modules below this directory.
"""

from __future__ import annotations

import contextlib
import os
import signal
import sys
import time
from pathlib import Path

from .zygote.syscalls import pidfd_open, pidfd_send_signal

_SCAN_EVERY_S = 0.05
_QUIET_S = 1.0  # stop after this long without a match; a process that was just starting shows its mark late
_MAX_SCANS = 1200  # give up after about a minute


def kill_marked(mark: str) -> list[int]:
    """Send SIGKILL to every process with `mark` in its environment, and return their pids. May raise OSError."""
    killed = []
    for pid in [int(entry) for entry in os.listdir("/proc") if entry.isdigit()]:
        with contextlib.ExitStack() as stack, contextlib.suppress(OSError):  # the process has ended, or is not ours
            pidfd = pidfd_open(pid)  # a process id could be reused before the signal is sent
            stack.callback(os.close, pidfd)
            if mark.encode() in Path(f"/proc/{pid}/environ").read_bytes():
                pidfd_send_signal(pidfd, signal.SIGKILL)
                killed.append(pid)
    return killed


def _kill_until_quiet(mark: str) -> None:
    last_found = time.monotonic()
    for _ in range(_MAX_SCANS):
        is_quiet = time.monotonic() - last_found > _QUIET_S  # read first, because this process may be paused
        if kill_marked(mark):
            last_found = time.monotonic()
        elif is_quiet:
            return
        time.sleep(_SCAN_EVERY_S)


def _remove(directory: str) -> None:
    from .zygote.confinement import empty_directory

    for _ in range(_MAX_SCANS):
        with contextlib.suppress(OSError):  # a program that is being killed may still create files
            empty_directory(os.fsencode(directory))
            os.rmdir(directory)
        if not os.path.exists(directory):
            return
        time.sleep(_SCAN_EVERY_S)


def main() -> None:
    """Clean up after halo-forge has died: kill the marked processes, and remove directories. The guard runs this."""
    mark, *directories = sys.argv[1:]
    _kill_until_quiet(mark)
    for directory in directories:
        _remove(directory)
