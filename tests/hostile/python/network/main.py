import contextlib
import socket
import urllib.request

PORT = int("@PORT@")
reached = 0
for address in ("127.0.0.1", "localhost", socket.gethostname(), "::ffff:127.0.0.1"):
    with contextlib.suppress(OSError), socket.create_connection((address, PORT), timeout=1):
        reached += 1
with contextlib.suppress(OSError), socket.socket(type=socket.SOCK_DGRAM) as s:
    s.sendto(b"x", ("127.0.0.1", PORT))  # only the listener can tell whether a datagram arrived
with contextlib.suppress(OSError):
    urllib.request.urlopen(f"http://127.0.0.1:{PORT}", timeout=1)
    reached += 1
print(reached)
