"""Wraps seccomp_unotify(2) for `monitor`, the trusted process that answers a sandboxed program's system calls.

The *caller* is the program's thread whose call the kernel has stopped. Its other threads keep running, and may change
its memory and descriptors at any time. So the monitor copies what it reads, and performs the call itself on the copy.
Letting the kernel perform the call (`CONTINUE`) is only safe if the decision depends on registers alone.
"""

from __future__ import annotations

import errno
import os
from _struct import Struct
from fcntl import ioctl

CONTINUE, ANSWERED = -1, -2
"""Special results of a handler: the kernel should perform the call itself, or the caller was already answered."""

# From linux/seccomp.h: the SECCOMP_IOCTL_NOTIF_* requests, the structs that they take, and their flags
_RECEIVE, _SEND, _IS_VALID, _ADD_FD = 0xC0502100, 0xC0182101, 0x80082102, 0x40182103
_NOTIFICATION, _RESPONSE, _NEW_FD, _ID = Struct("QI4xi12x6Q"), Struct("QqiI"), Struct("QIIII"), Struct("Q")
_FLAG_CONTINUE, _FLAG_REPLACE, _FLAG_ANSWER = 1, 1, 2
_MAX_ADDRESS = 1 << 62  # above all user memory, and still a valid file offset
_CHUNK_BYTES = 8192
_BUFFERS = [(bytearray(size), bytes(size)) for size in (256, 4096)]  # (buffer, zeros to clear it), short and PATH_MAX


def error(number: int) -> OSError:
    """The exception that makes a call fail with this error number."""
    return OSError(number, "")


def signed(argument: int) -> int:
    """A system call's argument as a signed 32-bit int. The kernel ignores the upper half of its register."""
    return ((argument & 0xFFFFFFFF) ^ 0x80000000) - 0x80000000


def read_file(path: bytes) -> bytes:
    """The content of a file in /proc."""
    fd = os.open(path, os.O_RDONLY)  # a file object would make twice as many system calls
    try:
        chunks = []
        while chunk := os.read(fd, _CHUNK_BYTES):
            chunks.append(chunk)
        return b"".join(chunks)
    finally:
        os.close(fd)


def field(path: bytes, name: bytes) -> bytes:
    """The value in the line ``name: value`` of a file in /proc. It does not work for the file's first line."""
    return read_file(path).partition(b"\n%s:" % name)[2].split(None, 1)[0]


class Caller:
    """The stopped system call that was received last. Methods raise OSError if its thread has ended or was interrupted.

    `ioctl` always gets a bytearray, which is faster: for bytes, Python first formats and discards an error message.

    Attributes:
        thread: the id of the thread that made it.
        number, arguments: the number and the arguments of the system call.
    """

    def __init__(self, listener: int) -> None:
        self._listener = listener
        self._id = self.thread = self.number = 0
        self.arguments: tuple[int, ...] = ()
        self._held_fds: list[int] = []
        self._memory_fd = -1  # the thread's /proc/PID/mem, kept open because that thread often calls again

    def receive(self) -> None:
        """Receive the next stopped system call."""
        notification = bytearray(_NOTIFICATION.size)
        ioctl(self._listener, _RECEIVE, notification)
        fields = _NOTIFICATION.unpack(notification)
        if fields[1] != self.thread:  # fields: id, thread, call number, six arguments
            self.forget_memory()
        self._id, self.thread, self.number = fields[:3]
        self.arguments = fields[3:]

    def hold(self, fd: int) -> int:
        """Keep a descriptor open until `release`."""
        self._held_fds.append(fd)
        return fd

    def release(self) -> None:
        while self._held_fds:
            os.close(self._held_fds.pop())

    def forget_memory(self) -> None:
        """Call this at a clone or an exec, after which the thread id may refer to other memory."""
        if self._memory_fd >= 0:
            os.close(self._memory_fd)
            self._memory_fd = -1

    def is_waiting(self) -> bool:
        """Whether the thread still waits for an answer."""
        try:
            ioctl(self._listener, _IS_VALID, bytearray(_ID.pack(self._id)))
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
            end = buffer.find(0, 0, size)  # the first NUL byte in what was read
            path = bytes(buffer[:end]) if end >= 0 else None
            buffer[:] = zeros  # what follows the path may be a test's secret, and later forks inherit this memory
            if path is not None:
                return path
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
        if self._memory_fd < 0:
            self._memory_fd = os.open(b"/proc/%d/mem" % self.thread, os.O_RDWR)
            if not self.is_waiting():  # the thread has ended, so its id may have been reused
                self.forget_memory()
                raise error(errno.ENOENT)
        return self._memory_fd

    def give(self, fd: int, flags: int) -> int:
        """Make the stopped system call return a copy of `fd`. Of `flags`, only O_CLOEXEC is used.

        Returns the value to pass to `answer`: `ANSWERED` if the call was resumed already, or else the copy's number.
        """
        try:
            self._add_fd(fd, addfd_flags=_FLAG_ANSWER, number=0, flags=flags)
        except OSError as failure:
            if failure.errno != errno.EINVAL:
                raise
            return self._add_fd(fd, addfd_flags=0, number=0, flags=flags)  # before Linux 5.14 it takes two steps
        return ANSWERED

    def replace(self, number: int, fd: int) -> None:
        """Put a copy of `fd` in place of a descriptor of the caller, and keep O_CLOEXEC and O_NONBLOCK."""
        flags = int(field(b"/proc/%d/fdinfo/%d" % (self.thread, number), b"flags"), 8)
        os.set_blocking(fd, not flags & os.O_NONBLOCK)
        self._add_fd(fd, addfd_flags=_FLAG_REPLACE, number=number, flags=flags)

    def _add_fd(self, fd: int, addfd_flags: int, number: int, flags: int) -> int:
        request = bytearray(_NEW_FD.pack(self._id, addfd_flags, fd, number, flags & os.O_CLOEXEC))
        return int(ioctl(self._listener, _ADD_FD, request))

    def answer(self, result: int, error_number: int = 0) -> None:
        """Resume the calling thread with a handler's result or an error. Does nothing for `ANSWERED`."""
        if result >= 0:
            ioctl(self._listener, _SEND, bytearray(_RESPONSE.pack(self._id, result, -error_number, 0)))
        elif result == CONTINUE:
            ioctl(self._listener, _SEND, bytearray(_RESPONSE.pack(self._id, 0, 0, _FLAG_CONTINUE)))
