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
_QUIET_S = 1.0  # a process that was just being started when halo-forge died shows its mark a little later
_MAX_SCANS = 1200  # give up after about a minute


def kill_marked(mark: str) -> list[int]:
    """Send SIGKILL to every process that has `mark` in its environment. Returns their process ids.

    Raises:
        OSError: the processes of this machine can't be listed.
    """
    killed = []
    for pid in [int(entry) for entry in os.listdir("/proc") if entry.isdigit()]:
        with contextlib.ExitStack() as stack, contextlib.suppress(OSError):  # it has ended, or is a different user's
            process = pidfd_open(pid)  # a process id could be reused before the signal is sent
            stack.callback(os.close, process)
            if mark.encode() in Path(f"/proc/{pid}/environ").read_bytes():
                pidfd_send_signal(process, signal.SIGKILL)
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
    """Clean up after halo-forge has died. The guard process runs this.

    Its arguments are the mark of the processes to kill, and any directories to remove.
    """
    mark, *directories = sys.argv[1:]
    _kill_until_quiet(mark)
    for directory in directories:
        _remove(directory)
