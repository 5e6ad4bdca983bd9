"""Starts programs with default signal handling and personality(2), however halo-forge was started.

Both are inherited through any number of programs. For example, nohup ignores SIGHUP, a shell ignores SIGINT in
background jobs, Ray blocks signals, and setarch changes the memory layout. A program that sends itself a signal, or
waits for its children, could then get a different verdict.

``python reset.py PROGRAM ARGS...`` restores the defaults and then execs the program, so this file imports only the
standard library. `halo_forge.sandbox.spawned` puts it in front of a command only if there is something to restore. It
then runs before every such command, so it avoids `signal`, `pathlib` and `ctypes`, which would double its time.
"""

import _signal as signal  # type: ignore[import-not-found]
import os
import sys


def has_personality() -> bool:
    """Whether this process has another personality than the default."""
    try:
        with open("/proc/self/personality", "rb") as file:
            return int(file.read(), 16) != 0
    except OSError:
        return False  # if it is unknown, it is almost certainly the default


def _reset() -> None:
    for number in signal.valid_signals() - {signal.SIGKILL, signal.SIGSTOP}:
        signal.signal(number, signal.SIG_DFL)
    signal.pthread_sigmask(signal.SIG_SETMASK, ())
    if has_personality():
        import ctypes

        ctypes.CDLL(None).personality(0)


def _environment() -> dict[bytes, bytes]:
    """The original environment. Python adds LC_CTYPE to `os.environ` if no locale is set."""
    with open("/proc/self/environ", "rb") as file:
        entries = file.read().split(b"\0")
    return dict(entry.split(b"=", 1) for entry in entries if b"=" in entry)


if __name__ == "__main__":
    _reset()
    try:
        os.execve(sys.argv[1], sys.argv[1:], _environment())
    except OSError as error:
        sys.exit(f"{sys.argv[1]}: {error.strerror}")
