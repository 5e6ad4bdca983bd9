"""A system call that the kernel has stopped, and the thread that made it (see seccomp_unotify(2)).

Other threads of the caller keep running, and may change its memory and descriptors at any time. So the monitor copies
what it reads, and performs the call itself on the copy. `CONTINUE` is only safe if the decision depends on registers
alone.
"""

from __future__ import annotations

import errno
import os
from _struct import Struct
from fcntl import ioctl

CONTINUE, ANSWERED = -1, -2
"""Special results of a handler: the kernel should perform the call itself, or the caller was already answered."""

# linux/seccomp.h
_RECEIVE, _SEND, _IS_VALID, _ADD_FD = 0xC0502100, 0xC0182101, 0x80082102, 0x40182103
_NOTIFICATION, _RESPONSE, _NEW_FD, _ID = Struct("QI4xi12x6Q"), Struct("QqiI"), Struct("QIIII"), Struct("Q")
_FLAG_CONTINUE, _FLAG_REPLACE, _FLAG_ANSWER = 1, 1, 2
_MAX_ADDRESS = 1 << 62
_EMPTY_NOTIFICATION = bytes(_NOTIFICATION.size)
_BUFFERS = [(bytearray(size), bytes(size)) for size in (256, 4096)]  # for most paths, and for the longest


def error(number: int) -> OSError:
    """The exception that makes a call fail with this error number."""
    return OSError(number, "")


def signed(argument: int) -> int:
    """A system call's argument as a signed 32-bit int. The kernel ignores the upper half of its register."""
    return ((argument & 0xFFFFFFFF) ^ 0x80000000) - 0x80000000


def read_file(path: bytes) -> bytes:
    """The content of a file in /proc."""
    with open(path, "rb", buffering=0) as file:
        return file.readall()


def field(path: bytes, name: bytes) -> bytes:
    """The value in the line ``name: value`` of a file in /proc. It does not work for the file's first line."""
    return read_file(path).partition(b"\n%s:" % name)[2].split(None, 1)[0]


class Memory:
    """An open /proc/PID/mem of the thread that made the last call, kept because that thread often makes the next."""

    def __init__(self) -> None:
        self.thread = self.fd = -1

    def close(self) -> None:
        """Close the file. Call this before a clone or an exec, after which the thread id may refer to other memory."""
        if self.fd >= 0:
            os.close(self.fd)
            self.thread = self.fd = -1


class Caller:
    """One stopped system call. Methods raise OSError if the calling thread has ended or was interrupted.

    Attributes:
        thread: the id of the thread that made it.
        number, arguments: the number and the arguments of the system call.
    """

    __slots__ = ("_held", "_id", "_listener", "_memory", "arguments", "number", "thread")

    def __init__(self, listener: int, memory: Memory) -> None:
        self._listener = listener
        self._id, self.thread, self.number, *self.arguments = _NOTIFICATION.unpack(
            ioctl(listener, _RECEIVE, _EMPTY_NOTIFICATION)
        )
        self._memory = memory
        self._held: list[int] = []

    def hold(self, fd: int) -> int:
        """Keep a descriptor open until `close`."""
        self._held.append(fd)
        return fd

    def close(self) -> None:
        for fd in self._held:
            os.close(fd)

    def is_waiting(self) -> bool:
        """Whether the thread still waits for an answer."""
        try:
            ioctl(self._listener, _IS_VALID, _ID.pack(self._id))
        except OSError:
            return False
        return True

    def status(self, name: bytes) -> bytes:
        """A value of /proc/PID/status."""
        return field(b"/proc/%d/status" % self.thread, name)

    def read(self, address: int, size: int) -> bytes:
        """A copy of the caller's memory."""
        try:
            content = os.pread(self._open_memory(address), size, address)
        except OSError:
            content = b""
        if len(content) != size:
            raise error(errno.EFAULT)
        return content

    def string(self, address: int) -> bytes:
        """A copy of a path in the caller's memory."""
        for buffer, zeros in _BUFFERS:
            try:
                size = os.preadv(self._open_memory(address), (buffer,), address)
            except OSError:
                raise error(errno.EFAULT) from None
            end = buffer.find(0, 0, size)
            found = bytes(buffer[:end]) if end >= 0 else None
            buffer[:] = zeros  # what follows the path may be a test's secret, and later forks inherit this memory
            if found is not None:
                return found
        raise error(errno.ENAMETOOLONG)

    def write(self, address: int, content: bytes) -> None:
        """Write into the caller's memory."""
        try:
            os.pwrite(self._open_memory(address), content, address)
        except OSError:
            raise error(errno.EFAULT) from None

    def _open_memory(self, address: int) -> int:
        if address > _MAX_ADDRESS:
            raise error(errno.EFAULT)
        memory = self._memory
        if memory.thread != self.thread:
            memory.close()
            memory.fd = os.open(b"/proc/%d/mem" % self.thread, os.O_RDWR)
            ioctl(self._listener, _IS_VALID, _ID.pack(self._id))  # so the thread id has not been reused
            memory.thread = self.thread
        return memory.fd

    def give(self, fd: int, flags: int) -> int:
        """Make the stopped system call return a copy of `fd`. Of `flags`, only O_CLOEXEC is used.

        Returns the value to pass to `answer`: `ANSWERED` if the call was resumed already, or else the copy's number.
        """
        try:
            self._add(fd, _FLAG_ANSWER, 0, flags)
        except OSError as failure:
            if failure.errno != errno.EINVAL:
                raise
            return self._add(fd, 0, 0, flags)  # before Linux 5.14 it takes two steps
        return ANSWERED

    def replace(self, number: int, fd: int) -> None:
        """Put a copy of `fd` in place of a descriptor of the caller, and keep O_CLOEXEC and O_NONBLOCK."""
        flags = int(field(b"/proc/%d/fdinfo/%d" % (self.thread, number), b"flags"), 8)
        os.set_blocking(fd, not flags & os.O_NONBLOCK)
        self._add(fd, _FLAG_REPLACE, number, flags)

    def _add(self, fd: int, how: int, number: int, flags: int) -> int:
        request = bytearray(_NEW_FD.pack(self._id, how, fd, number, flags & os.O_CLOEXEC))
        return int(ioctl(self._listener, _ADD_FD, request))

    def answer(self, result: int, error_number: int = 0) -> None:
        """Resume the calling thread with a handler's result or an error."""
        if result != ANSWERED:
            flags = _FLAG_CONTINUE if result == CONTINUE else 0
            ioctl(self._listener, _SEND, _RESPONSE.pack(self._id, max(result, 0), -error_number, flags))
