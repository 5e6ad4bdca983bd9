"""Runs halo-forge's own child processes in forks of a process that has their modules, optionally with torch and TRL.

With a tiny model, imports take most of each process's time, and a suite or a run of RAFT has a dozen processes.
halo-forge starts them as usual, and `fork_server_site` hands each one over, with its arguments, directory, environment
and descriptors. Signals are not passed on, so a test that sends one needs `CommandLine.start`.
"""

from __future__ import annotations

import atexit
import fcntl
import gc
import importlib
import json
import os
import runpy
import select
import signal
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from halo_forge.sandbox.zygote.syscalls import pidfd_open

_SITE = Path(__file__).with_name("fork_server_site")
_MODULES = (
    "halo_forge.models.remote.engine",
    "halo_forge.models.scripted",
    "halo_forge.runs.execute",
    "halo_forge.experiments.check",
    "halo_forge.verifiers.registry",
)
_MODULES_FOR_TRAINING = (
    "halo_forge.cli.app",
    "halo_forge.cli.handlers.training",
    "halo_forge.models.transformers.engine",
    "halo_forge.training.raft.execute",
    "scipy.stats",
    "transformers.models.llama.modeling_llama",
)
_LONGEST = 1_000_000  # of a request
_MAX_DESCRIPTORS = 64

_statuses = [1]  # the last one is this process's exit status; 1 is that of an uncaught exception


@contextmanager
def fork_server(*, trains: bool = False) -> Iterator[dict[str, str]]:
    """Start such a process, and yield the environment variables with which ``python -P -m halo_forge`` uses it."""
    with tempfile.TemporaryDirectory() as folder, socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as listener:
        listener.bind(f"{folder}/socket")
        listener.listen()
        command = [sys.executable, "-P", __file__, str(listener.fileno()), *(["trains"] if trains else [])]
        with subprocess.Popen(command, pass_fds=[listener.fileno()], stdin=subprocess.PIPE):
            listener.close()  # if the server fails, nobody waits for it
            paths = os.pathsep.join(filter(None, [str(_SITE), os.environ.get("PYTHONPATH")]))
            yield {"PYTHONPATH": paths, "FORK_SERVER_SOCKET": f"{folder}/socket"}


def _serve(listener: socket.socket, *, trains: bool) -> None:
    """Fork for every connection, until standard input is closed."""
    atexit.register(_exit_at_once)  # the first to be registered runs last
    if trains:  # only its imports; first, because it sets variables for them
        runpy.run_module("halo_forge.training.trainer")
    for name in _MODULES + (_MODULES_FOR_TRAINING if trains else ()):
        importlib.import_module(name)
    gc.freeze()

    while sys.stdin not in select.select([listener, sys.stdin], [], [])[0]:
        connection, _ = listener.accept()
        if os.fork() == 0:
            listener.close()
            _supervise(connection)
        connection.close()
        with suppress(ChildProcessError):
            while os.waitpid(-1, os.WNOHANG)[0]:
                pass


def _supervise(connection: socket.socket) -> None:
    """Run one request in a fork, and reply with its exit status. The fork is killed if the requester ends first."""
    request, received, _, _ = socket.recv_fds(connection, _LONGEST, _MAX_DESCRIPTORS)
    pid = os.fork()
    if pid == 0:
        connection.close()
        _become(*json.loads(request), received=received)

    if connection in select.select([connection, pidfd_open(pid)], [], [])[0]:
        os.kill(pid, signal.SIGKILL)
    _, status = os.waitpid(pid, 0)
    with suppress(OSError):
        connection.send(str(os.waitstatus_to_exitcode(status)).encode())
    os._exit(0)


def _become(
    command: list[str], directory: str, environment: dict[str, str], numbers: list[int], *, received: list[int]
) -> None:
    # The numbers of the received descriptors overlap with those that they are to get.
    copies = [fcntl.fcntl(descriptor, fcntl.F_DUPFD, max(numbers) + 1) for descriptor in received]
    for descriptor in received:
        os.close(descriptor)
    for copy, number in zip(copies, numbers, strict=True):
        os.dup2(copy, number)
        os.close(copy)

    os.environ.clear()
    os.environ.update(environment)
    os.chdir(directory)
    sys.argv[:] = command
    sys.modules.pop("halo_forge.runs.child", None)  # runpy warns about a module that is imported already
    try:
        runpy.run_module(command[0], run_name="__main__", alter_sys=True)
        sys.exit(0)
    except SystemExit as end:
        _statuses.append(int(end.code or 0))
        raise


def _exit_at_once() -> None:
    """Skip the interpreter's clean-up, after which Triton would list its frozen objects as leaks on standard error."""
    sys.stdout.flush()
    sys.stderr.flush()
    os._exit(_statuses[-1])


if __name__ == "__main__":
    _serve(socket.socket(fileno=int(sys.argv[1])), trains="trains" in sys.argv)
