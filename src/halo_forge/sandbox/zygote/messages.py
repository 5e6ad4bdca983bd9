"""The messages between halo-forge and a zygote, a prestarted process in the sandbox that forks for each command.

Both sides import this module, and talk over a Unix socket. halo-forge sends a command as a marshalled `Job`, with these
file descriptors attached: stdin, stdout, stderr, a memory file with the contents of the job's files one after the
other, and then any descriptors that the command's arguments refer to by number.
"""

from __future__ import annotations

import select
from _socket import CMSG_SPACE, SCM_RIGHTS, SOL_SOCKET
from sys import byteorder

TYPE_CHECKING = False  # importing `typing` would slow down the zygote's start
if TYPE_CHECKING:
    from _socket import socket as Socket
    from collections.abc import Sequence
    from typing import TypeAlias

    Settings: TypeAlias = tuple[
        list[tuple[int, int, int]],  # rlimits: resource, soft limit, hard limit
        int | None,  # the user id to switch to
        tuple[int, int] | None,  # the user and group id outside the sandbox, if the fork gets its own user namespace
        int,  # niceness
    ]
    Job: TypeAlias = tuple[  # a plain tuple, because marshal takes no classes
        list[str],  # the command's arguments
        list[tuple[str, int]],  # the name and size of each file to create
        bytes,  # the capacity of /tmp in bytes, as digits
        tuple[str, ...],  # the arguments of the long-lived helper process, if the job uses one (see `server`)
        Settings,
    ]

MAX_BYTES = 65536  # maximum size of one message
STDERR, FILES_FD, FIRST_NAMED = 2, 3, 4  # indexes in a job's descriptors; those named in argv start at the last

GET_PROCESSES = b"which"  # halo-forge asks for pidfds of the running job's processes
PROCESSES = b"these"  # the zygote's answer, with the pidfds attached
IN_FILE = b"file"  # sent instead of a job that is too large for a message; the job is then in an extra, last descriptor

_FD_BYTES = 4  # sizeof(int)
_MAX_FDS = 16  # more than any message has
_ANCILLARY_BYTES = CMSG_SPACE(_MAX_FDS * _FD_BYTES)


# `send` and `receive` do what `socket.send_fds` and `socket.recv_fds` do, with fewer imports and temporary objects.
# That keeps forks fast, because every memory page that is written after a fork has to be copied. For the same reason
# they use no comprehensions, each of which creates a function before Python 3.12.
def send(control: Socket, message: bytes, fds: Sequence[int]) -> None:
    """Send a message with file descriptors attached. Raises OSError if it can't be sent."""
    packed_fds = b""
    for fd in fds:
        packed_fds += fd.to_bytes(_FD_BYTES, byteorder)
    control.sendmsg((message,), ((SOL_SOCKET, SCM_RIGHTS, packed_fds),))


def receive(control: Socket, max_bytes: int = MAX_BYTES) -> tuple[bytes, list[int]]:
    """The next message and the file descriptors attached to it. Both are empty when the other side has hung up."""
    message, ancillary, _, _ = control.recvmsg(max_bytes, _ANCILLARY_BYTES)
    fds = []
    if ancillary:
        packed_fds = ancillary[0][2]  # each item is (level, type, data)
        for offset in range(0, len(packed_fds), _FD_BYTES):
            fds.append(int.from_bytes(packed_fds[offset : offset + _FD_BYTES], byteorder))
    return message, fds


def readable(fd: int, timeout_s: float = 0.0) -> bool:
    """Whether `fd` has data to read or has reached its end, after waiting for at most `timeout_s`."""
    poller = select.poll()  # select() takes no descriptor beyond 1023
    poller.register(fd, select.POLLIN)
    return bool(poller.poll(timeout_s * 1000))
