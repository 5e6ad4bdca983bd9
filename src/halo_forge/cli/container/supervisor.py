"""The first process of the container. It closes the mounts to judged programs, and runs the command."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
import tempfile
import termios
import time
import tty
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

from halo_forge._util.image_parts import REQUESTS
from halo_forge._util.processes.threads import start_daemon
from halo_forge.cli import STOPPED
from halo_forge.cli.container.channel import CHUNK_BYTES, Channel, Kind, Message, listen
from halo_forge.cli.container.start import CACHE, Start, User

_SAVING_TIMEOUT_S = 20.0  # for the command to store its work, if the launcher has died
_OUTPUT_TIMEOUT_S = 1.0  # a process that outlives the command may keep its output open


def main() -> None:
    channel = Channel(sys.stdin.buffer, sys.stdout.buffer, is_host=False)
    messages = channel.messages()
    start: Start = json.loads(next(messages).data)
    user = _user_for_files(start["user"])
    _arrange_files(start, user)
    start_daemon("container", _pass_on_request, channel)
    supervise(start, user, channel, messages)
    os._exit(0)  # a thread still reads standard input, which an orderly exit would wait for


def _user_for_files(user: User | None) -> User | None:
    """Who must run the command so that new files are the user's; ``None`` for root, whose sandbox has more layers.

    Rootless engines and Docker Desktop give root's files to the user. They show other owners than the host does.
    """
    return user if user is not None and user["uid"] and os.stat(".").st_uid == user["owner"] else None


def _arrange_files(start: Start, user: User | None) -> None:
    home = Path(start["variables"]["HOME"])
    own_directories = [Path(CACHE)]
    if not home.exists():
        with suppress(OSError):  # it may lie in a mount
            home.mkdir(parents=True)
            own_directories.append(home)

    # A mount may ignore permissions, but the directory above it is the container's, and jobs have other user ids.
    for guard in {Path(*Path(point).parts[:2]) for point in start["mounts"].values()}:
        guard.chmod(0o700)
        own_directories.append(guard)
    if user is not None:
        for directory in own_directories:
            os.chown(directory, user["uid"], user["gid"])

    for path, point in start["mounts"].items():  # for the absolute paths in links, flags and stored runs
        if path.startswith("/") and not os.path.lexists(path):
            with suppress(OSError):
                Path(path).parent.mkdir(parents=True, exist_ok=True)
                os.symlink(point, path)

    # The kernel counts a user id's processes across containers, so all of ours take their ids from one pool.
    Path(CACHE, "run").mkdir(exist_ok=True)
    os.symlink(Path(CACHE, "run"), "/run/halo-forge")

    os.mkfifo(REQUESTS, 0o600)
    if user is not None:
        os.chown(REQUESTS, user["uid"], user["gid"])


def _pass_on_request(channel: Channel) -> None:
    """If the command asks for a part of the image, tell the launcher, and end the container."""
    channel.send(Kind.NEEDS, data=Path(REQUESTS).read_bytes())
    channel.close()
    os._exit(0)


def supervise(start: Start, user: User | None, channel: Channel, messages: Iterator[Message]) -> None:
    """Run the command, and send its output and its exit status."""
    for port in start["host_ports"]:
        _offer(channel, port)
    if start["own_port"] is not None:
        channel.servers[start["own_port"]] = "127.0.0.1"

    streams = {fd: _open_stream(start, fd) for fd in ([1] if start["has_one_output"] else [1, 2])}
    identity: dict[str, Any] = (
        {"user": user["uid"], "group": user["gid"], "extra_groups": user["groups"]} if user else {}
    )
    command = subprocess.Popen(
        [sys.executable, "-P", "-m", "halo_forge", *start["arguments"]],
        stdin=subprocess.DEVNULL,
        stdout=streams[1][1],
        stderr=streams[max(streams)][1],
        env=os.environ | start["variables"] | {name: _stored(text) for name, text in start["certificates"].items()},
        umask=start["umask"],
        **identity,
    )
    signal.signal(signal.SIGTERM, lambda *_: _stop(command.pid))  # from `docker stop`
    start_daemon("container", _obey, messages, channel, command.pid, [ours for ours, _ in streams.values()])

    copiers = []
    for fd, (ours, theirs) in streams.items():
        os.close(theirs)
        copiers.append(start_daemon("container", _send_output, channel, fd, ours))

    command.returncode = _wait_for(command.pid)
    for copier in copiers:
        copier.join(_OUTPUT_TIMEOUT_S)
    channel.send(Kind.EXIT, command.returncode)
    channel.close()


def _offer(channel: Channel, port: int) -> None:
    channel.forward(listen("127.0.0.1", port), port)
    with suppress(OSError):  # many containers have no IPv6
        channel.forward(listen("::1", port), port)


def _open_stream(start: Start, fd: int) -> tuple[int, int]:
    """Our end and the command's end of a pipe, or of a terminal if the user has one."""
    if fd not in start["terminals"]:
        return os.pipe()
    ours, theirs = os.openpty()
    tty.setraw(theirs)  # the user's terminal converts the line ends
    termios.tcsetwinsize(ours, start["size"])
    return ours, theirs


def _stored(certificates: str) -> str:
    with tempfile.NamedTemporaryFile("w", suffix=".pem", delete=False) as file:
        file.write(certificates)
    os.chmod(file.name, 0o644)
    return file.name


def _obey(messages: Iterator[Message], channel: Channel, pid: int, streams: list[int]) -> None:
    for kind, number, data in messages:
        if kind == Kind.STOP:
            _stop(pid)
        elif kind == Kind.LISTEN:
            _offer(channel, number)
        elif kind == Kind.RESIZE:
            for terminal in filter(os.isatty, streams):
                termios.tcsetwinsize(terminal, json.loads(data))

    _stop(pid)
    time.sleep(_SAVING_TIMEOUT_S)
    os._exit(STOPPED)  # the kernel then kills all processes of the container


def _stop(pid: int) -> None:
    with suppress(ProcessLookupError):
        os.kill(pid, signal.SIGTERM)  # it means the same as Ctrl-C, and prints no traceback while Python starts


def _send_output(channel: Channel, fd: int, source: int) -> None:
    with suppress(OSError):  # a terminal ends with EIO
        while data := os.read(source, CHUNK_BYTES):
            channel.send(Kind.OUTPUT, fd, data)


def _wait_for(pid: int) -> int:
    """The command's exit status, as a shell gives it. The first process also has to reap all orphans."""
    while (ended := os.wait())[0] != pid:
        pass
    status = os.waitstatus_to_exitcode(ended[1])
    if status == -signal.SIGTERM:
        return STOPPED
    return status if status >= 0 else 128 - status


if __name__ == "__main__":
    main()
