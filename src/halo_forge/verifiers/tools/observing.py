"""Asks a command for its version, and observes which program answers.

A command on the PATH is often not the tool. It may be a script that adds flags, a link to ccache, or the launcher of
rustup, asdf or pip. These need the user's home directory and settings, which the sandbox must not show. Reading them
would take a parser for each, so the command is run, and stopped at its first output. /proc then has the program at the
end of the chain, with its arguments and its environment.

Limits: a script that chooses its flags from the arguments is seen with those that it adds to a request for the version.
"""

from __future__ import annotations

import fcntl
import os
import re
import select
import shutil
import signal
import subprocess
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from subprocess import DEVNULL, PIPE, Popen

from halo_forge.errors import ToolchainError
from halo_forge.sandbox import proc

TIMEOUT_S = 60
_WAIT_AND_RUN = 'read -r line; exec "$@"'  # the command starts when its standard input is closed
_DETOUR = re.compile(r"/[^,:=]*/\.\.(?=/|$)")  # "/opt/scripts/..", through a directory that the sandbox does not show
_QUIET = {
    "GO_TELEMETRY_CHILD": "2",  # otherwise go starts a background process once a day
    "GOTOOLCHAIN": "local",  # otherwise a go.mod in the working directory could make it download another Go
    "RUST_BACKTRACE": "0",
}


@dataclass(frozen=True, slots=True)
class Launch:
    """How a command starts its program: ``program BEFORE... ARGUMENTS... AFTER...``.

    Attributes:
        program: an absolute path. It may be a link, because programs such as clang++ act on their name.
        env: the program's whole environment.
    """

    program: Path
    before: tuple[str, ...] = ()
    after: tuple[str, ...] = ()
    env: Mapping[str, str] = field(default_factory=lambda: dict(os.environ), repr=False, compare=False)

    def ask(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        """Run the program outside the sandbox, with its messages in English."""
        argv = [str(self.program), *self.before, *arguments, *self.after]
        env = {**self.env, **_QUIET, "LC_ALL": "C"}
        return subprocess.run(
            argv, env=env, input="", capture_output=True, errors="surrogateescape", timeout=TIMEOUT_S, check=False
        )


def observe(command: Path, arguments: Sequence[str]) -> tuple[Launch, str]:
    """Run a command that prints something, and return how it has started its program, and the output.

    Raises ToolchainError if it does not end.
    """
    argv = ["/bin/sh", "-c", _WAIT_AND_RUN, "observe", str(command), *arguments]
    with Popen(argv, stdin=PIPE, stdout=PIPE, stderr=DEVNULL, env=os.environ | _QUIET, process_group=0) as shell:
        try:
            launch = _launch_at_first_output(shell, arguments)
            output, _ = shell.communicate(timeout=TIMEOUT_S)
        except subprocess.TimeoutExpired:
            raise ToolchainError(f"{command} does not print its version within {TIMEOUT_S} s") from None
        finally:
            if shell.returncode is None:
                os.killpg(shell.pid, signal.SIGKILL)

    return launch or Launch(command), output.decode(errors="replace")


def _launch_at_first_output(shell: Popen[bytes], arguments: Sequence[str]) -> Launch | None:
    """Let the waiting shell run its command, and inspect the innermost process that has got the `arguments`."""
    assert shell.stdin is not None
    assert shell.stdout is not None
    # The kernel signals the owner of a pipe before a write returns, so the writer can't end before it is inspected.
    fcntl.fcntl(shell.stdout, fcntl.F_SETOWN, -shell.pid)
    fcntl.fcntl(shell.stdout, fcntl.F_SETSIG, signal.SIGSTOP)
    fcntl.fcntl(shell.stdout, fcntl.F_SETFL, os.O_ASYNC)
    shell.stdin.close()
    shell.stdin = None

    poller = select.poll()
    poller.register(shell.stdout, select.POLLIN)
    if not poller.poll(1000 * TIMEOUT_S):
        raise subprocess.TimeoutExpired(shell.args, TIMEOUT_S)
    launches = [launch for pid in proc.tree(shell.pid) if (launch := _launch_of(pid, arguments))]

    fcntl.fcntl(shell.stdout, fcntl.F_SETFL, 0)
    os.killpg(shell.pid, signal.SIGCONT)
    return launches[-1] if launches else None


def _launch_of(pid: int, arguments: Sequence[str]) -> Launch | None:
    """How a process was started; ``None`` if it has ended, or has not got these arguments."""
    with suppress(OSError, ValueError):
        name, *given = _strings_in(f"/proc/{pid}/cmdline")
        start = given.index(arguments[0])
        env = {key: value for key, _, value in (entry.partition("=") for entry in _strings_in(f"/proc/{pid}/environ"))}

        program = _as_named(Path(f"/proc/{pid}/exe").readlink(), shutil.which(name, path=env.get("PATH")))
        given = [_DETOUR.sub(lambda path: os.path.realpath(path[0]), argument) for argument in given]
        return Launch(program, tuple(given[:start]), tuple(given[start + len(arguments) :]), env)
    return None


def _as_named(file: Path, named: str | None) -> Path:
    """The link by which a program was started, or else its file."""
    if named is None or not file.samefile(named):
        return file
    return Path(named).parent.resolve() / Path(named).name


def _strings_in(path: str) -> list[str]:
    return os.fsdecode(Path(path).read_bytes()).split("\0")[:-1]
