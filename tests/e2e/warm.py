"""Runs commands in forks of a process that has halo-forge's modules: their import takes longer than most commands.

A fork has its own directory, arguments, environment and streams, and ends as the installed script's process does.
"""

from __future__ import annotations

import atexit
import gc
import importlib
import json
import os
import pkgutil
import signal
import socket
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path

# Neither the interpreter nor an import of `_MODULES` reads these variables, so a fork can have other values.
FORK_VARIABLES = frozenset({
    "COLUMNS", "HALO_FORGE_BWRAP", "HALO_FORGE_SANDBOX", "OPENAI_API_KEY", "OPENAI_BASE_URL", "PATH",
    "PYTEST_CURRENT_TEST", "XDG_CACHE_HOME",
})  # fmt: skip
_MODULES = (
    "halo_forge.cli.handlers.benchmark",
    "halo_forge.runs.merge",
    "halo_forge.cli.handlers.compare",
    "halo_forge.cli.handlers.data_list",
    "halo_forge.cli.handlers.data_check",
    "halo_forge.models.scripted",
    "halo_forge.report.comparison_terminal",
    "halo_forge.report.html",
    "halo_forge.verifiers.registry",
    "scipy.stats",
    "halo_forge.cli.app",
    "halo_forge.cli.handlers.decide",
    "halo_forge.cli.handlers.suite",
    "halo_forge.cli.handlers.training",
    "halo_forge.cli.handlers.data_from_repo",
    "halo_forge.cli.handlers.doctor",
    "halo_forge.cli.handlers.report",
    "halo_forge.models.remote.engine",
    "halo_forge.cli.handlers.data_export",
    "halo_forge.training.exporting.data",
)
_MODELS = (
    "halo_forge.runs.spec:RunSpec",
    "halo_forge.results.schema:Result",
)  # pydantic builds them at their first use
_WITH_CHILDREN = frozenset({"decide", "suite"})  # commands that start several processes of halo-forge
_LONGEST = 1_000_000  # of a message


class WarmProcess:
    """Such a process. It has the environment that this one has now."""

    def __init__(self) -> None:
        self.environment = _lasting()
        self._closing = ExitStack()
        self._for_children: dict[str, str] | None = None
        self._channel, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        with theirs:
            self._process = subprocess.Popen(
                [sys.executable, "-P", __file__, str(theirs.fileno())], pass_fds=[theirs.fileno()],
                stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL,
            )  # fmt: skip

    def run(
        self, words: Sequence[str], directory: Path, environment: dict[str, str], timeout: float
    ) -> tuple[int, str, str]:
        """The exit status of a command, and what it wrote to standard output and standard error."""
        if _WITH_CHILDREN.intersection(words[1:3]):
            environment = environment | self._variables_for_children()
        request = json.dumps([list(words), str(directory), environment]).encode()
        with tempfile.TemporaryFile() as out, tempfile.TemporaryFile() as err:
            socket.send_fds(self._channel, [request], [out.fileno(), err.fileno()])
            pid = int(self._channel.recv(_LONGEST))
            try:
                self._channel.settimeout(timeout)
                status = int(self._channel.recv(_LONGEST))
            except BaseException:
                os.kill(pid, signal.SIGKILL)
                self.close()
                raise
            out.seek(0)
            err.seek(0)
            return status, out.read().decode(), err.read().decode()

    def _variables_for_children(self) -> dict[str, str]:
        from e2e.fork_server import fork_server  # as a script, this file can't import its package

        if self._for_children is None:
            self._for_children = self._closing.enter_context(fork_server())
        return self._for_children

    def close(self) -> None:
        """End it."""
        if self._process.poll() is None:
            self._channel.shutdown(socket.SHUT_RDWR)
            self._process.wait()
        self._channel.close()
        self._closing.close()

    def serves(self) -> bool:
        """Whether a command would find the modules as if it had imported them itself."""
        return self._process.poll() is None and self.environment == _lasting()


def _lasting() -> dict[str, str]:
    return {name: value for name, value in os.environ.items() if name not in FORK_VARIABLES}


_running: list[WarmProcess] = []


def warm() -> WarmProcess:
    """One for all tests, or a new one where the environment is another."""
    if not _running:
        atexit.register(lambda: _running[0].close())
    elif _running[0].serves():
        return _running[0]
    else:
        _running.pop().close()
    _running.append(WarmProcess())
    return _running[0]


def _serve(channel: socket.socket) -> None:
    """Fork for every request. A fork leaves this function with the `SystemExit` of its command."""
    for name in _MODULES:
        importlib.import_module(name)
    for model in _MODELS:
        pkgutil.resolve_name(model).model_rebuild()
    gc.freeze()
    while True:
        request, streams, _, _ = socket.recv_fds(channel, _LONGEST, 2)
        if not request:
            return
        pid = os.fork()
        if pid == 0:
            channel.close()
            _become(*json.loads(request), streams=streams)
        for stream in streams:
            os.close(stream)
        channel.send(str(pid).encode())
        _, status = os.waitpid(pid, 0)
        channel.send(str(os.waitstatus_to_exitcode(status)).encode())


def _become(words: list[str], directory: str, environment: dict[str, str], *, streams: list[int]) -> None:
    from halo_forge.cli.main import main

    for number, stream in enumerate(streams, 1):
        os.dup2(stream, number)
        os.close(stream)
    os.environ.clear()
    os.environ.update(environment)
    os.chdir(directory)
    sys.argv[:] = words
    main()


if __name__ == "__main__":
    _serve(socket.socket(fileno=int(sys.argv[1])))
