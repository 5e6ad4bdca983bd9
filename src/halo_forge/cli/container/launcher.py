"""Starts the container for the current command line, and stands in for the command until it ends."""

from __future__ import annotations

import csv
import io
import json
import os
import re
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, suppress
from dataclasses import asdict, replace
from datetime import datetime
from pathlib import Path, PurePosixPath
from typing import Any

from halo_forge._util.processes.threads import start_daemon
from halo_forge.cli import discard_output
from halo_forge.cli.container import is_wanted
from halo_forge.cli.container.build_settings import certificates
from halo_forge.cli.container.channel import Channel, Kind, listen, local_address
from halo_forge.cli.container.image import Image, build, find_image
from halo_forge.cli.container.sharing import Shared, shared_by
from halo_forge.cli.container.start import CACHE, Start, User
from halo_forge.errors import Cancelled, HaloForgeError, UserError, convert_errors, last_line, os_errors, quote_path
from halo_forge.host import HOST_VARIABLE, Host, program, user_shell
from halo_forge.settings.roles import Role

_PREFIX = "/host"
_IMAGE_DIRECTORIES = {
    "bin",
    "dev",
    "etc",
    "host",
    "lib",
    "lib64",
    "opt",
    "proc",
    "run",
    "sbin",
    "sys",
    "tmp",
    "usr",
    "var",
}
_TRACKERS = ("mlflow", "tensorboard", "trackio", "wandb")  # each has an extra of its name
_POLL_S = 0.5
_STOPS_BEFORE_KILL = 3  # the command itself gets the first two
_KILLED_STATUS = 137
_END_TIMEOUT_S = 30.0


def run_in_container(
    arguments: Sequence[str], values: Mapping[str, Any], roles: Mapping[str, Role], parts: Sequence[str] | None
) -> int:
    """Run the command line `arguments`, whose options have `values`, and return its exit status.

    `parts` are those of the image that the command always needs; ``None`` if it only inspects the image.
    """
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, signal.default_int_handler)  # so that temporary files are removed
    shared = shared_by(values, roles)
    host = host_for(shared)
    image = find_image().with_parts([*(parts or ()), *_certain_parts(shared)])
    if "train" in (parts or ()) or shared.local_models:
        _note(
            "note: in the container, models and training use only the CPU; a model in Ollama or LM Studio has the GPU"
        )

    status = None
    while status is None:
        image = image if image.is_built else _check_and_build(image, shared, values)
        host = replace(host, parts=None if parts is None else image.parts)
        container = _Container(image, shared, host)
        with ExitStack() as stack:
            _make_folders(shared, stack)
            start = _start(arguments, shared, host)
            listener = stack.enter_context(_listener_for_serve(values, start)) if "port" in values else None
            status = container.run(start, listener)
            if status is None and listener is not None:
                with suppress(OSError):  # a thread that waits in `accept` would keep the port
                    listener.shutdown(socket.SHUT_RDWR)
        image = image.with_parts(container.missing_parts)

    if status == _KILLED_STATUS:
        _note("note: the command was killed; if the container lacked memory, give it more in the engine's settings")
    return status


def _check_and_build(image: Image, shared: Shared, values: Mapping[str, Any]) -> Image:
    from halo_forge.cli.container.checks import check_names  # slow to import, and an ordinary start builds nothing

    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, signal.default_int_handler)  # an earlier container has set its own
    check_names(shared, engine=values.get("engine"), has_plugins=image.may_have_plugins)
    return build(image)


def host_for(shared: Shared) -> Host:
    """Paths keep their names, unless one has no directory above it that the supervisor can close to judged programs."""
    if (root := Path.home().anchor) in shared.paths:
        raise UserError(f"the container would get all of this machine's files; use another folder than {root}")
    parts = [PurePosixPath(path).parts[1:] for path in shared.paths]
    keeps_paths = sys.platform != "win32" and all(below and top not in _IMAGE_DIRECTORIES for top, *below in parts)
    command = program() if is_wanted(None, needs_linux=True) else f"{program()} --container"
    return Host(sys.platform, user_shell(), command, list(shared.paths), "" if keeps_paths else _PREFIX)


def run_options(shared: Shared, host: Host) -> list[str]:
    """The options of ``docker run``. Variables are given by name, so that no key shows in the list of processes."""
    options = ["--rm", "--interactive", "--pull=never", "--shm-size=1g"]
    options += ["--log-driver=none"]  # a log would store the channel, with every request to a local server
    options += ["--security-opt=label=disable"]  # SELinux would otherwise need new labels on the user's files
    options += ["--workdir", host.mount_point(os.getcwd())]

    user = _linux_user()  # several users may share one Docker
    volume = "halo-forge-cache" if user is None else f"halo-forge-cache-{user['uid']}"
    options += _mount("type=volume", f"source={volume}", f"target={CACHE}")
    for path, is_writable in shared.paths.items():
        access = [] if is_writable else ["readonly"]
        options += _mount("type=bind", f"source={os.path.realpath(path)}", f"target={host.mount_point(path)}", *access)
    for name in sorted(shared.variables):
        options += ["--env", name]
    return options


def _mount(*fields: str) -> list[str]:
    """Both engines read this option as CSV, which allows commas and colons in paths."""
    text = io.StringIO()
    csv.writer(text, lineterminator="").writerow(fields)
    return ["--mount", text.getvalue()]


def _certain_parts(shared: Shared) -> Iterator[str]:
    """The parts that the options alone show to be needed. The command asks for any other."""
    if any(os.path.isdir(model) or model.endswith("_final") for model in shared.local_models):
        yield "train"
    yield from (tracker for tracker in _TRACKERS if tracker in shared.trackers)


def _make_folders(shared: Shared, stack: ExitStack) -> None:
    """Make the folders for output, since only what exists can be mounted. Those that stay empty are removed."""

    def remove_if_empty(folder: Path) -> None:
        with suppress(OSError):
            folder.rmdir()

    for path in map(Path, shared.paths):
        for folder in (*reversed(path.parents), path):
            if not os.path.exists(folder):
                with os_errors(UserError, f"cannot make {quote_path(str(folder))}", "choose another place"):
                    folder.mkdir()
                stack.callback(remove_if_empty, folder)


def _start(arguments: Sequence[str], shared: Shared, host: Host) -> Start:
    home = os.path.abspath(os.path.expanduser("~"))
    zone = datetime.now().astimezone().strftime("%z")
    variables = {
        HOST_VARIABLE: json.dumps(asdict(host)),
        "HOME": host.mount_point(home),
        "USER": "halo-forge",  # the image has no account for the user's id
        "TZ": f"<{zone}>{'-' if zone[0] == '+' else '+'}{zone[1:3]}:{zone[3:5]}",  # POSIX counts westwards
        "HALO_FORGE_SANDBOX": os.environ.get("HALO_FORGE_SANDBOX") or "confined",
        "GOMODCACHE": f"{CACHE}/go-modules",
        "CARGO_HOME": f"{CACHE}/cargo",
        "npm_config_cache": f"{CACHE}/npm",  # HOME may be a mount
        "npm_config_store_dir": f"{CACHE}/pnpm",
        **_safe_directories(shared, host),
    }
    if "HF_TOKEN" not in os.environ:
        with suppress(OSError, ValueError):  # `hf auth login` stores it in a file
            variables["HF_TOKEN"] = (
                Path(os.environ.get("HF_HOME") or f"{home}/.cache/huggingface", "token").read_text().strip()
            )

    os.umask(umask := os.umask(0))
    terminals = _terminals()
    return Start(
        arguments=[argument for argument in arguments if argument != "--container"],
        variables=variables,
        certificates=dict(certificates()),
        mounts={path: host.mount_point(path) for path in shared.paths},
        user=_linux_user(),
        umask=umask or 0o022,  # Windows has none
        terminals=terminals,
        size=_terminal_size(terminals),
        has_one_output=terminals == [1, 2] or (not host.is_windows and os.path.sameopenfile(1, 2)),
        host_ports=[],
        own_port=None,
    )


def _safe_directories(shared: Shared, host: Host) -> dict[str, str]:
    """Variables that make git accept a repository that the user's git accepts. A mount may show another owner."""
    folders = []
    for path in (value for role, value in shared.named if role is Role.REPOSITORY):
        with suppress(OSError, subprocess.CalledProcessError):
            top = subprocess.check_output(["git", "-C", path, "rev-parse", "--show-cdup"], stderr=subprocess.DEVNULL)
            for name in (os.path.abspath(path), os.path.realpath(path)):
                point = host.mount_point(os.path.join(name, top.decode().strip()))
                folders += [point, f"{point}/*"]  # with its submodules

    variables = {"GIT_CONFIG_COUNT": str(len(folders))}
    for number, folder in enumerate(folders):
        variables |= {f"GIT_CONFIG_KEY_{number}": "safe.directory", f"GIT_CONFIG_VALUE_{number}": folder}
    return variables


def _linux_user() -> User | None:
    if not sys.platform.startswith("linux"):
        return None
    return User(uid=os.getuid(), gid=os.getgid(), groups=os.getgroups(), owner=os.stat(".").st_uid)


def _terminals() -> list[int]:
    if sys.platform == "win32":
        from rich.console import detect_legacy_windows

        if detect_legacy_windows():  # that console would print the escape sequences
            return []
    return [fd for fd in (1, 2) if os.isatty(fd)]


def _terminal_size(terminals: list[int]) -> tuple[int, int]:
    with suppress(IndexError, OSError):
        columns, rows = os.get_terminal_size(terminals[0])
        return rows, columns
    return 0, 0


def _listener_for_serve(values: Mapping[str, Any], start: Start) -> socket.socket:
    """Listen where ``serve`` was told to, and have the command take the same port in the container."""
    what = f"cannot listen on {values['host']}, port {values['port']}"
    with convert_errors(OverflowError, to=UserError, prefix=what), os_errors(UserError, what, "choose another --port"):
        listener = listen(values["host"], values["port"])
    address, port = listener.getsockname()[:2]
    is_loopback = address.startswith("127.") or address == "::1"
    start["arguments"] += ["--port", str(port), "--host", "127.0.0.1" if is_loopback else "0.0.0.0"]  # needs a token
    start["own_port"] = port
    return listener


class _Container:
    """One run of the image."""

    def __init__(self, image: Image, shared: Shared, host: Host) -> None:
        self._image, self._ports = image, shared.ports
        self._name = f"halo-forge-{os.urandom(6).hex()}"
        self._command = [image.engine, "run", "--name", self._name, *run_options(shared, host), image.tag]
        self._command += ["python", "-I", "-m", "halo_forge.cli.container.supervisor"]
        self.missing_parts: list[str] = []
        self._stops = 0
        self._status: int | None = None
        self._write_error: OSError | None = None

    def run(self, start: Start, listener: socket.socket | None) -> int | None:
        """The exit status; ``None`` if the command has to start again in an image with `missing_parts`."""
        # The terminal's Ctrl-C must not reach the engine, which has to carry the command's last output.
        apart: dict[str, Any] = {"start_new_session": True}
        if sys.platform == "win32":
            apart = {"creationflags": subprocess.CREATE_NEW_PROCESS_GROUP}

        with tempfile.TemporaryFile() as log:
            engine = subprocess.Popen(self._command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, **apart)
            assert engine.stdin is not None
            assert engine.stdout is not None
            try:
                self._attend(Channel(engine.stdout, engine.stdin, is_host=True), start, listener)
            finally:
                self._end(engine)
            log.seek(0)
            complaint = b"\n".join(line for line in log.read().splitlines() if b" --help'" not in line)

        if self._write_error is not None:
            raise self._write_error
        if self._status is not None:
            return self._status
        if self._stops:
            raise Cancelled("stopped")
        if self.missing_parts:
            return None
        why = last_line(complaint) or f"exit status {engine.returncode}"
        raise HaloForgeError(f"{self._image.engine_name} has ended before the command ({why}); finished work is kept")

    def _attend(self, channel: Channel, start: Start, listener: socket.socket | None) -> None:
        start["host_ports"] = [port for port in self._ports if _find_server(channel, port)]
        channel.send(Kind.START, data=json.dumps(start).encode())
        for number in (signal.SIGINT, signal.SIGTERM):
            signal.signal(number, lambda *_: self._stop(channel))
        for port in self._ports.difference(start["host_ports"]):
            start_daemon("container", _await_server, channel, port)
        if listener is not None:
            channel.forward(listener, listener.getsockname()[1])

        receiver, size = start_daemon("container", self._receive, channel), start["size"]
        while receiver.is_alive() and self._stops < _STOPS_BEFORE_KILL:
            receiver.join(_POLL_S)  # on Windows, a signal interrupts no wait, and none announces a new size
            if size != (size := _terminal_size(start["terminals"])):
                channel.send(Kind.RESIZE, data=json.dumps(size).encode())

    def _stop(self, channel: Channel) -> None:
        self._stops += 1
        channel.send(Kind.STOP)

    def _receive(self, channel: Channel) -> None:
        for kind, number, data in channel.messages():
            if kind == Kind.OUTPUT:
                self._print(number, data)
            elif kind == Kind.NEEDS:
                self.missing_parts = re.findall(r"[a-z][a-z-]*", data.decode())
                break
            elif kind == Kind.EXIT:
                self._status = number
                break
        channel.close()

    def _print(self, fd: int, data: bytes) -> None:
        if (stream := sys.stdout if fd == 1 else sys.stderr) is None:
            return
        try:
            stream.buffer.write(data)
            stream.buffer.flush()
        except OSError as error:  # the command still stores its result
            if fd == 1:
                self._write_error = error
                discard_output()

    def _end(self, engine: subprocess.Popen[bytes]) -> None:
        with suppress(subprocess.TimeoutExpired):
            if self._status is None and not self.missing_parts:
                remove = [self._image.engine, "rm", "--force", self._name]
                subprocess.run(remove, capture_output=True, timeout=_END_TIMEOUT_S)
            engine.wait(_END_TIMEOUT_S)
        engine.kill()


def _find_server(channel: Channel, port: int) -> bool:
    """Open the channel to a local server, if it listens. Until then, the command's connections are refused."""
    if (address := local_address(port)) is not None:
        channel.servers[port] = address
    return address is not None


def _await_server(channel: Channel, port: int) -> None:
    while not _find_server(channel, port):
        time.sleep(_POLL_S)
    channel.send(Kind.LISTEN, port)


def _note(text: str) -> None:
    from halo_forge.cli.terminal import note  # slow to import, and an ordinary start prints nothing

    note(text)
