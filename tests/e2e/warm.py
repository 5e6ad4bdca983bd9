"""Runs commands in forks of a process that has halo-forge's modules: their import takes longer than most commands.

A fork has its own directory, arguments, environment and streams, and ends as the installed script's process does.
Where a test is not about processes, one process runs command after command, which halves their CPU time again.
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
import traceback
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path

from halo_forge.models.remote.services import SERVICES

# Neither the interpreter nor an import of `_MODULES` reads these variables, so a fork can have other values.
FORK_VARIABLES = frozenset({
    "COLUMNS", "HALO_FORGE_BWRAP", "HALO_FORGE_SANDBOX", "OPENAI_API_KEY", "OPENAI_BASE_URL", "PATH",
    "PYTEST_CURRENT_TEST", "XDG_CACHE_HOME",
    *(name for service in SERVICES.values() for name in (service.root_variable, *service.key_variables)),
})  # fmt: skip
_MODULES = (
    "halo_forge.cli.handlers.benchmark",
    "halo_forge.runs.merge",
    "halo_forge.cli.handlers.compare",
    "halo_forge.cli.handlers.data_list",
    "halo_forge.cli.handlers.data_check",
    "halo_forge.models.scripted",
    "halo_forge.report.terminal.comparison",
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

    def __init__(self, *, forks: bool) -> None:
        self._forks = forks
        self.environment = _lasting(forks)
        self._closing = ExitStack()
        self._for_children: dict[str, str] | None = None
        self._channel, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        with theirs:
            self._process = subprocess.Popen(
                [sys.executable, "-P", __file__, str(theirs.fileno()), str(forks)], pass_fds=[theirs.fileno()],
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
        return self._process.poll() is None and self.environment == _lasting(self._forks)


def _lasting(forks: bool) -> dict[str, str]:
    changing = FORK_VARIABLES if forks else {"PYTEST_CURRENT_TEST"}  # a command remembers what it has found on the PATH
    return {name: value for name, value in os.environ.items() if name not in changing}


_running: dict[bool, WarmProcess] = {}


def warm(*, forks: bool = True) -> WarmProcess:
    """One for all tests, or a new one where the environment is another."""
    if forks not in _running:
        atexit.register(lambda: _running[forks].close())
    elif _running[forks].serves():
        return _running[forks]
    else:
        _running[forks].close()
    _running[forks] = WarmProcess(forks=forks)
    return _running[forks]


def _serve(channel: socket.socket, *, forks: bool) -> None:
    """Run every request. A fork leaves this function with the `SystemExit` of its command."""
    for name in _MODULES:
        importlib.import_module(name)
    for model in _MODELS:
        pkgutil.resolve_name(model).model_rebuild()
    gc.freeze()
    while True:
        request, streams, _, _ = socket.recv_fds(channel, _LONGEST, 2)
        if not request:
            return
        if not forks:
            channel.send(str(os.getpid()).encode())
            channel.send(str(_run_here(request, streams)).encode())
            continue

        pid = os.fork()
        if pid == 0:
            channel.close()
            _become(*json.loads(request), streams=streams)
        for stream in streams:
            os.close(stream)
        channel.send(str(pid).encode())
        _, status = os.waitpid(pid, 0)
        channel.send(str(os.waitstatus_to_exitcode(status)).encode())


def _run_here(request: bytes, streams: list[int]) -> object:
    """The exit status of a command."""
    from halo_forge.cli import terminal

    terminal.out.cache_clear()
    terminal.err.cache_clear()
    try:
        _become(*json.loads(request), streams=streams)
    except SystemExit as end:
        return end.code
    except Exception:
        traceback.print_exc()
    finally:
        sys.stdout.flush()
        sys.stderr.flush()
    return 1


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
    _serve(socket.socket(fileno=int(sys.argv[1])), forks=sys.argv[2] == "True")
