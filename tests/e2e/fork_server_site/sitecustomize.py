"""Hands halo-forge's processes over to `e2e.fork_server`. This process waits, and ends as the fork did."""

import json
import os
import signal
import socket
import sys

_MODULES = ("halo_forge", "halo_forge.runs.child", "halo_forge.training.trainer", "halo_forge.models.replica_child")


def _hand_over(command: list[str]) -> None:
    listed = map(int, os.listdir("/proc/self/fd"))
    descriptors = [number for number in listed if os.path.exists(f"/proc/self/fd/{number}")]  # not the listing's own
    request = json.dumps([command, os.getcwd(), dict(os.environ), descriptors]).encode()
    with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as server:
        server.connect(os.environ["FORK_SERVER_SOCKET"])
        socket.send_fds(server, [request], descriptors)
        status = int(server.recv(16))
    if status < 0:
        signal.raise_signal(-status)
    os._exit(status)


if sys.orig_argv[1:3] == ["-P", "-m"] and sys.orig_argv[3] in _MODULES:
    try:
        _hand_over(sys.orig_argv[3:])
    except Exception as error:  # Python would only print it, and run the module a second time
        sys.exit(f"the server of e2e.fork_server failed: {error!r}")
