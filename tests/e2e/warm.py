"""Runs commands in forks of a process that has halo-forge's modules: their import takes longer than most commands.

A fork has its own directory, arguments, environment and streams, and ends as the installed script's process does.
`benchmark decide` and `benchmark suite` start a process for each run, and here those are such forks too.
"""

from __future__ import annotations

import atexit
import gc
import importlib
import json
import os
import pkgutil
import runpy
import select
import signal
import socket
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from multiprocessing.connection import Connection, Pipe
from pathlib import Path

from halo_forge._util.child import Child
from halo_forge.sandbox.zygote.syscalls import pidfd_open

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
    "httpcore",
)
_MODELS = (
    "halo_forge.runs.spec:RunSpec",
    "halo_forge.results.schema:Result",
)  # pydantic builds them at their first use
_LONGEST = 1_000_000  # of a message


class WarmProcess:
    """Such a process. It has the environment that this one has now."""

    def __init__(self) -> None:
        self.environment = _lasting()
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

    def close(self) -> None:
        """End it."""
        if self._process.poll() is None:
            self._channel.shutdown(socket.SHUT_RDWR)
            self._process.wait()
        self._channel.close()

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
        runs, runs_of_command = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        pid = os.fork()
        if pid == 0:
            channel.close()
            runs.close()
            with runs_of_command:
                _become(*json.loads(request), streams=streams, runs=runs_of_command)
        for stream in streams:
            os.close(stream)
        channel.send(str(pid).encode())
        with runs, runs_of_command:
            _serve_runs(runs, pid, channel)
        _, status = os.waitpid(pid, 0)
        channel.send(str(os.waitstatus_to_exitcode(status)).encode())
        with suppress(ChildProcessError):  # reap the runs
            while os.waitpid(-1, os.WNOHANG)[0]:
                pass


def _become(
    words: list[str], directory: str, environment: dict[str, str], *, streams: list[int], runs: socket.socket
) -> None:
    from halo_forge.cli.main import main

    for number, stream in enumerate(streams, 1):
        os.dup2(stream, number)
        os.close(stream)
    os.environ.clear()
    os.environ.update(environment)
    os.chdir(directory)
    sys.argv[:] = words
    if words[1:3] in (["benchmark", "decide"], ["benchmark", "suite"]):
        vars(sys.modules["halo_forge.runs.child"]).update(start_connected=partial(_start_run, runs))
    main()


def _start_run(runs: socket.socket, module: str, task: str) -> tuple[Child, Connection]:
    """`start_connected` with a fork. The child is a `cat`, which ends when the fork does, but always with status 0."""
    ours, theirs = Pipe()
    reading, writing = os.pipe()
    child = Child(["/bin/cat"], stdin=reading, stdout=subprocess.DEVNULL)
    request = json.dumps([module, task, os.getcwd(), dict(os.environ), os.getpgid(child.process.pid)]).encode()
    socket.send_fds(runs, [request], [theirs.fileno(), sys.stderr.fileno(), writing])
    theirs.close()
    os.close(reading)
    os.close(writing)
    return child, ours


def _serve_runs(runs: socket.socket, command: int, channel: socket.socket) -> None:
    """Fork for every request of `_start_run`, until the process `command` has ended."""
    has_ended = pidfd_open(command)
    while has_ended not in select.select([runs.fileno(), has_ended], [], [])[0]:
        request, descriptors, _, _ = socket.recv_fds(runs, _LONGEST, 3)
        if os.fork() == 0:
            channel.close()
            _become_run(*json.loads(request), descriptors=descriptors)
        for descriptor in descriptors:
            os.close(descriptor)
    os.close(has_ended)


def _become_run(
    module: str, task: str, directory: str, environment: dict[str, str], group: int, *, descriptors: list[int]
) -> None:
    connection, stderr, pipe_to_cat = descriptors
    os.setpgid(0, group)  # `Child` and its watchdog kill this group
    os.dup2(stderr, sys.stderr.fileno())
    os.close(stderr)
    os.set_inheritable(pipe_to_cat, False)
    os.environ.clear()
    os.environ.update(environment)
    os.chdir(directory)
    sys.argv[:] = [module, str(connection), task]
    del sys.modules[module]  # runpy warns about a module that is imported already
    runpy.run_module(module, run_name="__main__")
    sys.exit()


if __name__ == "__main__":
    _serve(socket.socket(fileno=int(sys.argv[1])))
