"""The protocol that every sandbox implements, and the types that describe a command to run.

The strict sandbox isolates each command: it gets a read-only system, an empty `WORKDIR` of limited size, no network and
no view of other processes. When `Sandbox.run` returns, every process that the command started has ended. The
confined sandbox does the same without namespaces, see `halo_forge.sandbox.confined`. Without a sandbox (`Tier.UNSAFE`)
there are only limits, see `halo_forge.sandbox.unsafe`.
"""

from __future__ import annotations

import functools
import os
import threading
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from pathlib import Path
from typing import TYPE_CHECKING, Protocol

from halo_forge.types import Execution

if TYPE_CHECKING:
    from halo_forge.sandbox.supervise import Gauge

USER = "sandbox"
WORKDIR = "/tmp"
"""The working directory of a command in the strict sandbox: a tmpfs of its own, discarded afterwards."""

UNLIMITED_S = 365 * 24 * 3600
"""The time limit of a command that may run for as long as it is needed."""

PAYLOAD_FD = "@payload"
"""Placeholder in `Command.argv` for the number of the file descriptor that holds `Command.payload`."""

RESULT_FD = "@result"
"""Placeholder in `Command.argv` for the number of the file descriptor whose content becomes `Execution.result`."""

RESULT_PATH = "@result-path"
"""Placeholder in `Command.argv` for a path to the same descriptor, for programs that write to a file."""

CONTROL_FD = "@control"
"""Placeholder in the `argv` of `Zygote.start` for the number of the control socket."""


class ThreadCancel(threading.Event):
    """A cancel event for `open_sandbox` that can also cancel only the commands of a single thread."""

    def __init__(self) -> None:
        super().__init__()
        self._thread_local = threading.local()

    def use(self, event: threading.Event | None) -> threading.Event | None:
        """Let `event` cancel the calling thread's commands. Returns the thread's previous event."""
        previous_event: threading.Event | None = getattr(self._thread_local, "event", None)
        self._thread_local.event = event
        return previous_event

    def is_set(self) -> bool:
        event: threading.Event | None = getattr(self._thread_local, "event", None)
        return super().is_set() or (event is not None and event.is_set())


class Tier(StrEnum):
    """The strength of a sandbox. Results from `UNSAFE` are not compared with those from the others."""

    STRICT = "strict"
    CONFINED = "confined"
    UNSAFE = "unsafe"


AUTO = "auto"


def account_files(uid: int | None) -> dict[str, bytes]:
    """The files of /etc that give a user id, or else halo-forge's own, the name `USER`."""
    user, group = (os.getuid(), os.getgid()) if uid is None else (uid, uid)
    passwd = f"{USER}:x:{user}:{group}:{USER}:{WORKDIR}:/bin/bash\n"
    return {"passwd": passwd.encode(), "group": f"{USER}:x:{group}:\n".encode()}


def named_tier(name: str) -> Tier | None:
    """The tier that a value of ``--sandbox`` requires; ``None`` for `AUTO`."""
    return None if name == AUTO else Tier(name)


def comparable_tier(tier: object) -> object:
    """A stored tier with ``confined`` mapped to ``strict``, because their verdicts may be mixed and compared."""
    return Tier.STRICT.value if tier == Tier.CONFINED else tier


@dataclass(frozen=True, slots=True)
class ResourceLimits:
    """Limits on the resources of one command.

    Attributes:
        cpu_s: user and system time of the whole process tree.
        memory_mb: resident memory of the whole process tree.
        address_space: whether `memory_mb` also limits the address space of each process, so that allocations fail
            when memory runs out. This suits native code and Python. It does not suit runtimes that reserve far more
            than they use (Go, Java, Node.js), nor programs with many threads, whose stacks are reserved.
        stack_mb: maximum stack size of the main thread, and the size reserved for the stack of each other thread. The
            usual value is 8.
        output_bytes: maximum size of stdout and of stderr, each.
        file_mb: maximum size of a single file.
        tmp_mb: capacity of `WORKDIR`.
        processes: maximum number of processes and threads at the same time.
        wall_limit_s: the limit on elapsed time. If it is ``None``, the limit follows from `cpu_s`; see `wall_s`.
        has_shadow_memory: whether the program reserves terabytes, as a sanitizer does. Only resident memory is limited
            then.
    """

    cpu_s: float
    memory_mb: int
    output_bytes: int
    file_mb: int
    tmp_mb: int
    processes: int
    address_space: bool = True
    stack_mb: int = 8
    wall_limit_s: float | None = None
    has_shadow_memory: bool = False

    @property
    def wall_s(self) -> float:
        """Elapsed time after which a command is killed even if it has CPU time left.

        Verdicts depend on CPU time, which does not vary with the load of the machine. This limit only stops programs
        that sleep or wait.
        """
        if self.wall_limit_s is not None:
            return self.wall_limit_s
        return max(3 * self.cpu_s, self.cpu_s + 5.0)


@dataclass(frozen=True, eq=False)
class Zygote:
    """A process that does the start-up work of many commands once, and is forked for each command.

    See `halo_forge.sandbox.zygote`.

    Attributes:
        start: the command that starts it. Its `argv` contains `CONTROL_FD`. Only its file limits apply.
        replaces: the prefix of a command's `argv` that a fork skips, such as ``python -c CODE``.
        server: arguments for the server, a fork that outlives commands and takes part in those with
            `Command.uses_server`. The number of a socket is appended.
        client: arguments for the fork of such a command. The numbers of a pipe from the server and of a pipe to it are
            appended.
        runs_programs: whether its forks start the program that a command names. They then also receive the command's
            environment.
        own_mounts: name below `WORKDIR` -> host directory, mounted for the zygote itself. Its forks do not see them.
        min_uses: how many commands run without a zygote first, because starting one only pays off for many commands.
    """

    start: Command
    replaces: tuple[str, ...] = ()
    server: tuple[str, ...] = ()
    client: tuple[str, ...] = ()
    runs_programs: bool = False
    own_mounts: Mapping[str, Path] = field(default_factory=dict)
    min_uses: int = 0

    @functools.cached_property
    def can_be_forked(self) -> bool:
        """Whether the zygote can be used: it must need no directory below `WORKDIR`, which is empty in every fork."""
        return not any(path.is_relative_to(WORKDIR) for path in self.start.read_only)


@dataclass(frozen=True, slots=True)
class Command:
    """A program to run, with its input, files and limits.

    Attributes:
        argv: the program, as an absolute path or one that starts with ``./``, and its arguments. May contain
            `PAYLOAD_FD`, `RESULT_FD` and `RESULT_PATH`. The program starts in `WORKDIR`; refer to `files` by relative
            paths.
        files: path relative to `WORKDIR` -> content. All files are readable and executable in the sandbox.
        stdin: content of standard input, which is a read-only regular file, as in ``program < input``.
        payload: bytes for trusted code only. They are passed on a separate file descriptor, never as a file.
        wants_result: whether to pass a file descriptor for `Execution.result`.
        shares_result: whether an answer can reach that descriptor. The result then cannot shrink, so its length shows
            how far our own code has come, whatever the answer writes over it.
        read_only: host directories outside /usr that the program needs (a toolchain), mounted at the same path. For a
            symbolic link, only the link itself is created.
        hidden: real paths of files and directories below /usr or `read_only` whose content the program must not see.
            None of them is below another, or above one of `read_only`.
        env: variables added to PATH, HOME and LC_ALL. Nothing else is inherited.
        zygote: the zygote to fork instead of running the command from its start, if the sandbox supports that. Only
            the time it takes differs. Files that the zygote was started with are not in the fork.
        uses_server: whether the zygote's server takes part. The server receives the file descriptors that `argv` names.
        niceness: scheduling priority, see nice(1). The niceness of halo-forge itself applies if it is higher.
        streams: the reading end of one pipe and the writing end of another, which become standard input and output in
            place of `stdin` and `Execution.stdout`. The caller closes them after the run.
        merge_stderr: whether standard error goes to standard output, as with ``2>&1``.
        archive: the name of an entry of `files` that holds concatenated .tar.gz archives. A sandbox in which creating
            files is slow unpacks it into `WORKDIR` beforehand. If the file is still there, the command must unpack it.
        runs_databases: whether the strict sandbox gives it what PostgreSQL needs: a name for its user, a larger
            /dev/shm, and System V shared memory in tiny segments.
    """

    argv: tuple[str, ...]
    limits: ResourceLimits
    files: Mapping[str, bytes] = field(default_factory=dict)
    stdin: bytes = b""
    payload: bytes | None = None
    wants_result: bool = False
    shares_result: bool = False
    read_only: tuple[Path, ...] = ()
    env: Mapping[str, str] = field(default_factory=dict)
    zygote: Zygote | None = None
    uses_server: bool = False
    niceness: int = 0
    streams: tuple[int, int] | None = None
    hidden: tuple[Path, ...] = ()
    merge_stderr: bool = False
    archive: str | None = None
    runs_databases: bool = False


@dataclass(frozen=True, slots=True)
class Volume:
    """Host directories that the commands of a `VolumeSession` can write to, and that outlive those commands.

    Attributes:
        directory: a private directory that holds the others.
        path: where commands see `tree`. They start there.
    """

    directory: Path
    path: str

    @property
    def tree(self) -> Path:
        """The host directory that commands see at `path`."""
        return self.directory / "tree"

    @property
    def tmp(self) -> Path:
        """The host directory that commands see at `WORKDIR`."""
        return self.directory / "tmp"

    @property
    def shared_memory(self) -> Path:
        """The host directory for /dev/shm, in a sandbox that can't mount one. It is emptied after each command."""
        return self.directory / "shm"

    @property
    def etc(self) -> dict[str, Path]:
        """Files that give the commands' user a name, by the path at which commands see them. They are read-only."""
        return {f"/etc/{name}": self.directory / name for name in ("passwd", "group")}

    @property
    def mounts(self) -> dict[str, Path]:
        """The directories that outlive a command, by the path at which commands see them."""
        return {self.path: self.tree, WORKDIR: self.tmp}


@dataclass(frozen=True, slots=True)
class VolumeSession:
    """Runs commands on one `Volume`, one at a time.

    Attributes:
        uid: the user id of all its commands, which must own the volume's files; ``None`` for halo-forge's own.
        run: like `Sandbox.run`, plus a `Gauge` to measure memory and disk. It never repeats a command, as the first
            run may have changed files. `Command.files` and `Command.zygote` must not be set.
        close: releases the user id, and ends the processes that were kept for later commands.
        unpack: like `Command.archive`, for the name of a file in the volume's /tmp, before the first command. If the
            tree is empty, it gets the content of the archive's top directory. Raises OSError.
    """

    uid: int | None
    run: Callable[[Command, Gauge], Execution]
    close: Callable[[], None]
    unpack: Callable[[str], None] = lambda name: None


class Sandbox(Protocol):
    """Runs commands. Safe to use from several threads at once."""

    @property
    def tier(self) -> Tier:
        """The strength of this sandbox."""

    @property
    def description(self) -> str:
        """One line for users: the sandbox program, its version and the user it runs as."""

    def run(self, command: Command) -> Execution:
        """Run `command` until it ends or reaches a limit. Raises `JudgeError` if the sandbox itself fails."""

    def open_session(self, volume: Volume) -> VolumeSession:
        """Prepare to run commands that keep their files in `volume`. Close the session before the sandbox."""

    def close(self) -> None:
        """Release the resources of the sandbox. May be called twice."""
