"""Runs a command as in a default Docker container: ``python container.py ROW COMMAND…``, as root on x86_64.

The command gets namespaces of its own, with only a loopback interface, a read-only system and an empty /tmp. So the
hostile programs harm nothing even if the sandbox has a hole. Within them it has Docker's default capabilities, and the
system calls that Docker refuses fail. The rows are the ways to start halo-forge in docs/reference/sandbox.md.
"""

from __future__ import annotations

import ctypes
import errno
import fcntl
import functools
import os
import platform
import socket
import struct
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple


class Row(NamedTuple):
    """`landlock` is the highest version that may be used; ``None`` for the kernel's own."""

    uid: int
    landlock: int | None


ROWS = {
    "root": Row(0, None),
    "user": Row(1000, None),
    "user-abi-1": Row(1000, 1),
    "root-without-landlock": Row(0, 0),
    "user-without-landlock": Row(1000, 0),
}
_CAPABILITIES = {0, 1, 3, 4, 5, 6, 7, 8, 10, 13, 18, 27, 29, 31}
_REFUSED = {"pivot_root": 155, "mount": 165, "umount2": 166, "unshare": 272, "setns": 308, "pidfd_getfd": 438}
_CLONE, _CLONE3, _LANDLOCK = 56, 435, (444, 445, 446)
_LOAD, _EQUAL, _ANY_BIT, _RETURN, _ALLOW, _ERRNO = 0x20, 0x15, 0x45, 0x06, 0x7FFF0000, 0x50000
_PR_SET_SECCOMP, _PR_CAPBSET_DROP = 22, 24
_SIOCSIFFLAGS, _IFF_UP = 0x8914, 1
_UNSHARE = ("unshare", "--mount", "--pid", "--net", "--ipc", "--uts", "--fork", "--kill-child", "--mount-proc")
_CLONE_DIRECTORY = Path(__file__).resolve().parents[3]
EMPTIED = ("/tmp", "/var/tmp", "/dev/shm", "/run")
_UID_SLOTS = Path("/run/halo-forge/slots")
_libc = ctypes.CDLL(None, use_errno=True)


@functools.cache
def why_not() -> str | None:
    """Why no container can be made here; ``None`` if one can."""
    if os.geteuid() != 0 or platform.machine() != "x86_64":
        return "a container takes root on x86_64"
    made = subprocess.run(in_container("root", "true"), capture_output=True, text=True, check=False)
    return f"no container can be made: {made.stderr}" if made.returncode else None


def in_container(row: str, *command: str | Path) -> list[str]:
    """The command line that runs `command` in a new container."""
    return [sys.executable, "-I", "-S", __file__, row, *map(str, command)]


def _set_up_machine() -> None:
    # The clone and its Python may lie in a directory that is emptied below, so they are opened first.
    needed = {Path(path).resolve() for path in (_CLONE_DIRECTORY, Path(sys.executable).parents[1], sys.base_prefix)}
    covered = {path: os.open(path, os.O_PATH) for path in sorted(needed) if any(map(path.is_relative_to, EMPTIED))}
    for name in ("/usr", "/etc", "/var", "/home", "/opt", "/root", "/proc/sys"):
        if os.path.isdir(name):
            subprocess.run(["mount", "--rbind", "-o", "ro", name, name], check=True)
    for name in EMPTIED:
        subprocess.run(["mount", "-t", "tmpfs", "tmpfs", name], check=True)
    for place, fd in covered.items():
        _show(fd, place, "-o", "ro")
    os.chdir(_CLONE_DIRECTORY)  # the earlier directory may be one of the real /tmp
    with socket.socket() as any_socket:
        fcntl.ioctl(any_socket, _SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", _IFF_UP))


def _show(fd: int, place: Path, *options: str) -> None:
    """Mount the directory that process 1 has open as `fd` at `place`."""
    place.mkdir(parents=True, exist_ok=True)
    subprocess.run(["mount", "--no-canonicalize", "--bind", *options, f"/proc/1/fd/{fd}", place], check=True)


def _restrict(row: Row) -> None:
    errors = dict.fromkeys(_REFUSED.values(), errno.EPERM)
    errors |= dict.fromkeys((_CLONE3, *(_LANDLOCK if row.landlock == 0 else ())), errno.ENOSYS)
    program = [(_LOAD, 0, 0, 0)]
    for number, error in errors.items():
        program += [(_EQUAL, 0, 1, number), (_RETURN, 0, 0, _ERRNO | error)]
    program += [(_EQUAL, 0, 3, _CLONE), (_LOAD, 0, 0, 16), (_ANY_BIT, 0, 1, 0x7E020000)]  # any new namespace
    program += [(_RETURN, 0, 0, _ERRNO | errno.EPERM), (_RETURN, 0, 0, _ALLOW)]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *instruction) for instruction in program))
    if _libc.prctl(_PR_SET_SECCOMP, 2, struct.pack("HP", len(program), ctypes.addressof(code)), 0, 0):
        raise OSError(ctypes.get_errno(), "the filter was refused")
    for capability in set(range(64)) - _CAPABILITIES:
        _libc.prctl(_PR_CAPBSET_DROP, capability, 0, 0, 0)
    os.setgroups([])
    os.setgid(row.uid)
    os.setuid(row.uid)


def _be_process_1(row: Row, command: list[str]) -> None:
    home = Path("/run/home")
    shared = {}
    if row.uid == 0:
        # Jobs must not have the user ids of jobs outside, whose number of processes is limited by user.
        _UID_SLOTS.mkdir(mode=0o700, parents=True, exist_ok=True)
        shared[_UID_SLOTS] = os.open(_UID_SLOTS, os.O_PATH)
    cache = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache"), "halo-forge")
    if cache.is_dir() and cache.stat().st_uid == row.uid:  # some toolchains take a minute to fill it
        shared[home / cache.name] = os.open(cache, os.O_PATH)
    _set_up_machine()
    home.mkdir(mode=0o700)
    os.chown(home, row.uid, row.uid)
    for place, fd in shared.items():
        _show(fd, place)
    env = {**os.environ, "TMPDIR": "/tmp", "XDG_CACHE_HOME": str(home)}
    if row.uid:
        env["HOME"] = str(home)
    if row.landlock:
        env["HALO_FORGE_LANDLOCK_ABI"] = str(row.landlock)
    if (child := os.fork()) == 0:
        _restrict(row)
        os.execvpe(command[0], command, env)
    while (ended := os.wait())[0] != child:
        pass
    sys.exit(os.waitstatus_to_exitcode(ended[1]))


if __name__ == "__main__":
    if os.getpid() != 1:
        os.execvp(_UNSHARE[0], [*_UNSHARE, *in_container(*sys.argv[1:])])
    _be_process_1(ROWS[sys.argv[1]], sys.argv[2:])
