"""Wraps the system calls for memory files and pidfds, which not every build of Python provides.

conda-forge builds Python against an old C library, so it lacks `os.memfd_create`, `os.pidfd_open`, `os.P_PIDFD`,
`signal.pidfd_send_signal` and the constants for seals, whatever the kernel offers. These functions call the kernel
through ctypes with every build, so that there is one path to test. The host and the sandbox both use them.
"""

from __future__ import annotations

import ctypes
import os

_PIDFD_SEND_SIGNAL, _PIDFD_OPEN = 424, 434  # the same on all architectures
_P_PIDFD = 3
_MFD_CLOEXEC, _MFD_ALLOW_SEALING = 1, 2
_F_ADD_SEALS = 1033
_SEAL_SEAL, _SEAL_SHRINK, _SEAL_GROW, _SEAL_WRITE = 1, 2, 4, 8

_libc = ctypes.CDLL(None, use_errno=True)
_syscall = _libc.syscall


def syscall(number: int, *arguments: object) -> int:
    """Make a system call, and return its result. Raises OSError if the kernel refuses."""
    return _checked(_syscall(number, *arguments))


def memfd_create(name: str) -> int:
    """A new, empty memory file that can be sealed. Child processes do not inherit it."""
    return _checked(_libc.memfd_create(name.encode(), _MFD_CLOEXEC | _MFD_ALLOW_SEALING))


def seal(memfd: int) -> None:
    """Make the content of a memory file unchangeable, even for its owner."""
    _checked(_libc.fcntl(memfd, _F_ADD_SEALS, _SEAL_SEAL | _SEAL_SHRINK | _SEAL_GROW | _SEAL_WRITE))


def forbid_shrinking(memfd: int) -> None:
    """Keep every process from making a memory file shorter."""
    _checked(_libc.fcntl(memfd, _F_ADD_SEALS, _SEAL_SHRINK))


def pidfd_open(pid: int) -> int:
    """A descriptor that refers to a process, and becomes readable when the process has ended."""
    return syscall(_PIDFD_OPEN, pid, 0)


def pidfd_send_signal(pidfd: int, number: int) -> None:
    """Send a signal to the process behind a pidfd. Unlike a process id, a pidfd never refers to a later process."""
    syscall(_PIDFD_SEND_SIGNAL, pidfd, number, None, 0)


def pidfd_wait(pidfd: int) -> None:
    """Wait for the end of the child process behind a pidfd, and reap it."""
    os.waitid(_P_PIDFD, pidfd, os.WEXITED)


def _checked(result: int) -> int:
    if result < 0:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number))
    return result
