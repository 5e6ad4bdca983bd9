"""Creates, binds and connects sockets on behalf of a program (a job) in the confined sandbox.

This runs in the monitor, the trusted process to which seccomp passes those calls (`monitor`). A job can run a server
and connect to it, and can reach nothing else. Each job has a private address in 127.0.0.0/8, to which every loopback
address is mapped. The filter allows only TCP over IPv4, and Unix stream sockets.

A default container does not let the monitor take a socket from a process (pidfd_getfd). So the monitor binds or
connects a new socket, and replaces the job's socket with it. Options that were set before are lost.
"""

from __future__ import annotations

import errno
import os
from _socket import AF_INET, AF_UNIX, IPPROTO_IP, SO_REUSEADDR, SOCK_STREAM, SOL_SOCKET, inet_ntoa
from _socket import socket as Socket
from stat import S_ISSOCK
from sys import byteorder

from .caller import CONTINUE, error, read_file, signed
from .view import AT_FDCWD

TYPE_CHECKING = False  # importing `typing` would slow down the zygote's start
if TYPE_CHECKING:
    from collections.abc import Callable

    from .caller import Caller
    from .view import View

_TYPE_MASK, _TCP = 0xF, 6
_IP_BIND_ADDRESS_NO_PORT = 24
_MAX_ADDRESS_BYTES, _MAX_PATH_BYTES = 128, 107  # sizes of struct sockaddr_storage and of a Unix socket's path
_CONNECT_TIMEOUT_S = 1.0  # if the server's backlog is full; the monitor answers no other call meanwhile


class SocketCalls:
    """The handlers of socket system calls, for one `View` of the file system; see `file_calls`."""

    def __init__(self, view: View) -> None:
        self._view = view
        self._address = bytes((127, *(1 + byte % 254 for byte in os.urandom(3))))  # 127.x.y.z, each 1 to 254
        self._prefix = b"\0%s/" % os.urandom(6).hex().encode()  # keeps this job's abstract socket names private

    def socket(self, caller: Caller, family: int, kind: int, protocol: int, *_: int) -> int:
        if signed(family) not in (AF_UNIX, AF_INET):
            raise error(errno.EAFNOSUPPORT)
        if kind & _TYPE_MASK != SOCK_STREAM or signed(protocol) not in (0, _TCP):
            raise error(errno.EACCES)  # a datagram can be sent to any address
        if signed(family) == AF_UNIX:
            return CONTINUE
        new_socket = self._tcp_socket(0, takes_port=False)  # otherwise listen() would bind it to every interface
        new_socket.setblocking(not kind & os.O_NONBLOCK)
        return caller.give(caller.hold(new_socket.detach()), signed(kind))

    def bind(self, caller: Caller, fd: int, address: int, size: int, *_: int) -> None:
        family, name = self._read_address(caller, fd, address, size)
        if family == AF_INET:
            new_socket = self._tcp_socket(_port(name, errno.EADDRNOTAVAIL))
        else:
            new_socket = Socket(AF_UNIX)
            new_socket.bind(self._unix_name(caller, name, follow=False))
        caller.replace(signed(fd), caller.hold(new_socket.detach()))

    def connect(self, caller: Caller, fd: int, address: int, size: int, *_: int) -> None:
        family, name = self._read_address(caller, fd, address, size)
        if family == AF_INET:
            port = _port(name, errno.ENETUNREACH)
            # Look for the job's own listening socket (state 0A). Otherwise a host's server on 0.0.0.0 would answer.
            listener_entry = b" %08X:%04X 00000000:0000 0A " % (int.from_bytes(self._address, byteorder), port)
            if listener_entry not in read_file(b"/proc/self/net/tcp"):
                raise error(errno.ECONNREFUSED)
            new_socket = self._tcp_socket(0, takes_port=False)
            new_socket.settimeout(_CONNECT_TIMEOUT_S)
            new_socket.connect((inet_ntoa(self._address), port))
        else:
            new_socket = Socket(AF_UNIX)
            new_socket.settimeout(_CONNECT_TIMEOUT_S)
            new_socket.connect(self._unix_name(caller, name, follow=True))
        caller.replace(signed(fd), caller.hold(new_socket.detach()))

    def handlers(self) -> dict[str, Callable[..., int | None]]:
        """The handlers by system call name."""
        return {"socket": self.socket, "bind": self.bind, "connect": self.connect}

    def _read_address(self, caller: Caller, fd: int, address: int, size: int) -> tuple[int, bytes]:
        """Read a socket address from the caller's memory. Returns its family and its remaining bytes."""
        if not S_ISSOCK(self._view.descriptor(caller, signed(fd)).mode):
            raise error(errno.ENOTSOCK)
        if not 2 <= signed(size) <= _MAX_ADDRESS_BYTES:
            raise error(errno.EINVAL)
        content = caller.read(address, signed(size))
        family = int.from_bytes(content[:2], byteorder)
        if family not in (AF_UNIX, AF_INET):
            raise error(errno.EAFNOSUPPORT)
        return family, content[2:]

    def _tcp_socket(self, port: int, *, takes_port: bool = True) -> Socket:
        new_socket = Socket(AF_INET)
        new_socket.setsockopt(SOL_SOCKET, SO_REUSEADDR, 1)  # connections of earlier jobs may be in TIME-WAIT
        new_socket.setsockopt(IPPROTO_IP, _IP_BIND_ADDRESS_NO_PORT, not takes_port)
        new_socket.bind((inet_ntoa(self._address), port))
        return new_socket

    def _unix_name(self, caller: Caller, name: bytes, *, follow: bool) -> bytes:
        if name[:1] in (b"", b"\0"):  # an abstract name, or none, for which a random one is made
            return name if name.startswith(self._prefix) else self._prefix + (name[1:] or os.urandom(8))
        node = self._view.find(caller, AT_FDCWD, name.partition(b"\0")[0], follow=follow)
        if not self._view.may_change(node):
            raise error(errno.EACCES)
        if len(node.real) <= _MAX_PATH_BYTES:
            return node.real
        directory, _, name = node.real.rpartition(b"/")  # the real path may be far longer than the job's
        return b"/proc/self/fd/%d/%s" % (caller.hold(os.open(directory, os.O_PATH)), name)


def _port(name: bytes, error_number: int) -> int:
    """The port of a local IPv4 address. Any other address fails with the error number `error_number`."""
    port, host = name[:2], name[2:6]  # as in struct sockaddr_in, after the family
    if host[:1] != b"\x7f" and host != bytes(4):  # neither 127.x.x.x nor 0.0.0.0
        raise error(error_number)
    return int.from_bytes(port, "big")
