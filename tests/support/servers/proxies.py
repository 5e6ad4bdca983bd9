"""A proxy on loopback that speaks HTTP's CONNECT, for the login me:right, and SOCKS 5. It connects only to loopback."""

from __future__ import annotations

import base64
import contextlib
import select
import socket
import socketserver
import threading
from collections.abc import Iterator

_SOCKS = b"\x05"


class Proxy(socketserver.ThreadingTCPServer):
    tunnels = 0

    @property
    def host(self) -> str:
        return f"127.0.0.1:{self.server_address[1]}"


class _Handler(socketserver.BaseRequestHandler):
    server: Proxy

    def handle(self) -> None:
        client, greeting = self.request, self.request.recv(4096)
        if greeting.startswith(_SOCKS):
            client.sendall(_SOCKS + b"\x00")
            port = int.from_bytes(client.recv(4096)[-2:])
            client.sendall(_SOCKS + b"\x00\x00\x01" + bytes(6))
        elif base64.b64encode(b"me:right") in greeting:
            port = int(greeting.split()[1].rpartition(b":")[2])
            client.sendall(b"HTTP/1.1 200 OK\r\n\r\n")
        else:
            client.sendall(b"HTTP/1.1 407 Proxy Authentication Required\r\nContent-Length: 0\r\n\r\n")
            return

        self.server.tunnels += 1
        with socket.create_connection(("127.0.0.1", port)) as target, contextlib.suppress(OSError):
            while True:
                source = select.select([client, target], [], [])[0][0]
                if not (data := source.recv(65_536)):
                    return
                (target if source is client else client).sendall(data)


@contextlib.contextmanager
def proxying() -> Iterator[Proxy]:
    with Proxy(("127.0.0.1", 0), _Handler) as proxy:
        threading.Thread(target=proxy.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield proxy
        finally:
            proxy.shutdown()
