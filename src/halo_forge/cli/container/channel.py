"""Carries a command's output, its signals and its TCP connections over the container's standard input and output.

Each engine reaches the host's 127.0.0.1 in another way on each system, and some not at all. The same holds for
terminals and signals. Two pipes work alike everywhere, and their end tells the container that the launcher has died.
It uses threads, because Windows can't wait for pipes and sockets together.
"""

from __future__ import annotations

import itertools
import socket
import struct
from collections.abc import Iterator
from contextlib import suppress
from enum import IntEnum, auto
from queue import SimpleQueue
from typing import IO, NamedTuple

from halo_forge._util.processes.threads import start_daemon

CHUNK_BYTES = 2**16
_HEADER = struct.Struct("!BII")  # the kind, the number, and the length of the data
_BACKLOG = 2048
_CONNECT_TIMEOUT_S = 0.5


class Kind(IntEnum):
    """The kinds of messages, each with the meaning of its number."""

    START = auto()  # none; the data is a `start.Start` in JSON
    STOP = auto()  # none
    RESIZE = auto()  # none; the data is the terminal's rows and columns
    LISTEN = auto()  # the port of a server on the host
    OUTPUT = auto()  # the descriptor
    EXIT = auto()  # the exit status
    NEEDS = auto()  # none; the data names the parts that the image lacks, and the container then ends
    CONNECT = auto()  # the connection; the data is the port
    DATA = auto()  # the connection; without data, it is closed


class Message(NamedTuple):
    kind: int
    number: int
    data: bytes


class Channel:
    """One end of the channel.

    Attributes:
        servers: port -> address, for the only servers on this side to which the other side may connect.
    """

    def __init__(self, incoming: IO[bytes], outgoing: IO[bytes], *, is_host: bool) -> None:
        self.servers: dict[int, str] = {}
        self._incoming = incoming
        self._numbers = itertools.count(int(is_host), 2)  # both sides open connections
        self._connections: dict[int, SimpleQueue[bytes]] = {}
        self._outbox: SimpleQueue[bytes] = SimpleQueue()
        self._writer = start_daemon("container", self._write, outgoing)

    def send(self, kind: Kind, number: int = 0, data: bytes = b"") -> None:
        """This never blocks, so a signal handler may call it."""
        self._outbox.put(_HEADER.pack(kind, number, len(data)) + data)

    def close(self) -> None:
        """Send what is waiting, and then the end."""
        self._outbox.put(b"")
        self._writer.join()

    def messages(self) -> Iterator[Message]:
        """Serve the connections, and yield all other messages, until the other side ends."""
        while len(header := self._incoming.read(_HEADER.size)) == _HEADER.size:
            kind, number, length = _HEADER.unpack(header)
            if kind > max(Kind):  # not ours: the engine has printed something
                return
            data = self._incoming.read(length)
            if kind == Kind.CONNECT:
                self._connections[number] = SimpleQueue()
                start_daemon("container", self._connect, number, int(data))
            elif kind != Kind.DATA:
                yield Message(kind, number, data)
            elif (inbox := self._connections.get(number)) is not None:
                inbox.put(data)

    def forward(self, listener: socket.socket, port: int) -> None:
        """Pass the connections of `listener` to the server with that `port` on the other side."""
        start_daemon("container", self._accept, listener, port)

    def _write(self, outgoing: IO[bytes]) -> None:
        with suppress(OSError), outgoing:  # `messages` notices that the other side is gone
            while message := self._outbox.get():
                outgoing.write(message)
                if self._outbox.empty():
                    outgoing.flush()

    def _accept(self, listener: socket.socket, port: int) -> None:
        while listener.fileno() >= 0:
            with suppress(OSError):  # the client has given up
                connection, _ = listener.accept()
                number = next(self._numbers)
                self._connections[number] = SimpleQueue()
                self.send(Kind.CONNECT, number, b"%d" % port)
                start_daemon("container", self._relay, number, connection)

    def _connect(self, number: int, port: int) -> None:
        try:
            connection = socket.create_connection((self.servers[port], port))
        except (KeyError, OSError):
            self._end(number)
        else:
            self._relay(number, connection)

    def _relay(self, number: int, connection: socket.socket) -> None:
        """Copy in both directions. When one end closes, so does the other, which stops a server's generating."""
        with connection:
            deliverer = start_daemon("container", _deliver, self._connections[number], connection)
            with suppress(OSError):
                connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                while data := connection.recv(CHUNK_BYTES):
                    self.send(Kind.DATA, number, data)
            self._end(number)
            deliverer.join()

    def _end(self, number: int) -> None:
        self._connections.pop(number).put(b"")
        self.send(Kind.DATA, number)


def listen(address: str, port: int) -> socket.socket:
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    return socket.create_server((address, port), family=family, backlog=_BACKLOG)


def _deliver(inbox: SimpleQueue[bytes], connection: socket.socket) -> None:
    with suppress(OSError):
        while data := inbox.get():
            connection.sendall(data)
        connection.shutdown(socket.SHUT_RDWR)


def local_address(port: int) -> str | None:
    """The loopback address at which a server listens on `port`, if one does."""
    for address in ("127.0.0.1", "::1"):
        with suppress(OSError), socket.create_connection((address, port), _CONNECT_TIMEOUT_S):
            return address
    return None
