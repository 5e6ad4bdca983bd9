"""Prepares what a sandboxed program is given: environment variables, memory files, resource limits and a user id.

If root runs halo-forge, each command has a user id of its own, even if halo-forge runs several times. A user id is
reserved by a locked file, which is unlocked when its holder ends, however it ends. Two commands with the same user id
would share one process limit, and only their namespaces would separate them.
"""

from __future__ import annotations

import contextlib
import fcntl
import functools
import logging
import os
import resource
import shutil
import signal
import threading
from collections.abc import Iterable, Iterator
from dataclasses import replace
from pathlib import Path

from halo_forge.errors import JudgeError, SandboxError, os_errors
from halo_forge.sandbox.base import PAYLOAD_FD, RESULT_FD, RESULT_PATH, WORKDIR, Command, ResourceLimits
from halo_forge.sandbox.zygote.syscalls import forbid_shrinking, memfd_create, seal
from halo_forge.types import Execution

_log = logging.getLogger(__name__)
PATH = "/usr/local/bin:/usr/bin:/bin"
"""The directories that are searched for commands."""
MEBIBYTE = 1024 * 1024
_MAX_OPEN_FILES = 256  # the limit for a sandboxed program
_MAX_HOST_OPEN_FILES = 65_536  # capped, as some programs close every descriptor up to the soft limit
_CPU_BACKSTOP_FACTOR = 1.5  # the kernel counts CPU time in ticks, which overstate it on a busy machine
_SIGNAL_EXIT_CODES = range(129, 129 + signal.SIGRTMAX)  # bwrap, like a shell, reports "killed by signal N" as 128 + N
_RESOURCES = ("as", "core", "cpu", "data", "fsize", "memlock", "nofile", "nproc", "stack")
RLIMITS = {name: int(getattr(resource, f"RLIMIT_{name.upper()}")) for name in _RESOURCES}
RLIMITS["msgqueue"] = 12  # linux/resource.h; not in the resource module


def environment(command: Command, workdir: str = WORKDIR) -> dict[str, str]:
    """The complete environment of `command` in a sandbox. Nothing is inherited from halo-forge."""
    return {"PATH": PATH, "PWD": workdir, "HOME": workdir, "TMPDIR": workdir, "LC_ALL": "C.UTF-8", **command.env}


def judge_errors(what: str = "the sandbox failed") -> contextlib.AbstractContextManager[None]:
    """Turn an `OSError` into a `JudgeError` whose message starts with `what`."""
    return os_errors(JudgeError, what)


class Descriptors:
    """The file descriptors for one run of a command. They are closed with `stack`."""

    def __init__(self, command: Command, stack: contextlib.ExitStack) -> None:
        self._stack = stack
        self._command = command
        self.inherited: list[int] = []
        self._placeholders: dict[str, int] = {}
        if command.payload is not None:
            self._placeholders[PAYLOAD_FD] = self.memory_file("payload", command.payload)
        if command.wants_result:
            self._placeholders[RESULT_FD] = self.memory_file("result", b"")
            if command.shares_result:
                forbid_shrinking(self._placeholders[RESULT_FD])

    def argv(self, first: int | None = None) -> list[str]:
        """The command's `argv`, with descriptor numbers in place of the placeholders.

        Args:
            first: the number of the first descriptor in `inherited`, if they are renumbered consecutively.
        """
        numbers = {
            name: str(fd if first is None else first + self.inherited.index(fd))
            for name, fd in self._placeholders.items()
        }
        if RESULT_FD in numbers:
            numbers[RESULT_PATH] = f"/proc/self/fd/{numbers[RESULT_FD]}"
        return [numbers.get(argument, argument) for argument in self._command.argv]

    def memory_file(self, name: str, content: bytes) -> int:
        """A new memory file with `content`, positioned at its start. The child inherits it."""
        fd = memory_file(name, content, self._stack)
        self.inherited.append(fd)
        return fd

    def completed(self, execution: Execution, exit_code: int | None) -> Execution:
        """A copy of `execution` with the exit code, the signal if that code stands for one, and the command's result.

        `execution` comes from `supervise`. The result is what the command wrote to its result descriptor.
        """
        signal_number = exit_code - 128 if exit_code is not None and exit_code in _SIGNAL_EXIT_CODES else None
        return replace(execution, exit_code=exit_code, signal=signal_number, result=self.result())

    def result(self) -> bytes:
        """The bytes that the command wrote to its result descriptor, up to its file size limit."""
        if (fd := self._placeholders.get(RESULT_FD)) is None:
            return b""
        size = min(os.fstat(fd).st_size, self._command.limits.file_mb * MEBIBYTE)
        content = b""
        while len(content) < size and (chunk := os.pread(fd, size - len(content), len(content))):
            content += chunk
        return content


def memory_file(name: str, content: bytes, stack: contextlib.ExitStack) -> int:
    """A new memory file with `content`, positioned at its start. It is closed with `stack`."""
    fd = memfd_create(f"halo-forge-{name}")
    stack.callback(os.close, fd)
    written = 0
    while written < len(content):
        written += os.pwrite(fd, memoryview(content)[written:], written)
    return fd


def input_file(content: bytes, stack: contextlib.ExitStack) -> int:
    """Standard input as in ``program < input``: a regular file that is open for reading. It is closed with `stack`.

    It is sealed, because a program could open it again by name, and fill memory that no limit counts.
    """
    memfd = memory_file("stdin", content, stack)
    seal(memfd)
    fd = os.open(f"/proc/self/fd/{memfd}", os.O_RDONLY)
    stack.callback(os.close, fd)
    return fd


def pipe(close_reader: contextlib.ExitStack, close_writer: contextlib.ExitStack) -> tuple[int, int]:
    """The reading and the writing end of a new pipe, which are closed with these stacks."""
    reader, writer = os.pipe()
    close_reader.callback(os.close, reader)
    close_writer.callback(os.close, writer)
    return reader, writer


@functools.cache
def rlimits(limits: ResourceLimits, processes: int) -> tuple[tuple[str, int, int], ...]:
    """The rlimits of each process, as name, soft and hard limit. None exceeds the hard limit of halo-forge itself.

    The CPU limit is a backstop, well above the limit of the whole tree. The limits on address space and data segment
    count reserved memory. If `ResourceLimits.address_space` is off, the address space is not limited, and the
    data limit leaves room for the stacks of the maximum number of threads.

    Args:
        processes: how many processes and threads the program's user may have. The kernel counts per user.
    """
    cpu = int(_CPU_BACKSTOP_FACTOR * limits.cpu_s) + 1
    memory = limits.memory_mb * MEBIBYTE
    stack = limits.stack_mb * MEBIBYTE
    hard_limits = {"fsize": limits.file_mb * MEBIBYTE, "nproc": processes}
    hard_limits |= {"nofile": _MAX_OPEN_FILES, "core": 0, "memlock": 0, "msgqueue": 0}
    if not limits.has_shadow_memory:
        if limits.address_space:
            hard_limits |= {"data": memory, "as": memory}
        else:
            hard_limits["data"] = memory + limits.processes * stack
    return (
        _capped_rlimit("cpu", cpu, cpu + 1),
        _capped_rlimit("stack", stack, resource.RLIM_INFINITY),  # programs may raise it themselves, as usual
        *(_capped_rlimit(name, value, value) for name, value in hard_limits.items()),
    )


def prlimit_command(values: Iterable[tuple[str, int, int]]) -> Iterator[str]:
    """The command prefix that starts a program with these limits."""
    yield find_tool("prlimit")
    for name, *soft_and_hard in values:
        numbers = ("unlimited" if value == resource.RLIM_INFINITY else str(value) for value in soft_and_hard)
        yield f"--{name}={':'.join(numbers)}"
    yield "--"


def max_rlimits() -> tuple[tuple[str, int, int], ...]:
    """The limits of a zygote: as high as possible, because its forks set their own.

    They have to be set at its start, because the kernel then decides how far the main thread's stack can grow. Also, a
    limit that a shell has lowered would otherwise apply to the zygote for its whole life.
    """
    return tuple((name, _hard_limit(name), _hard_limit(name)) for name in ("as", "cpu", "data", "fsize", "stack"))


def max_open_files() -> int:
    """How many files halo-forge may have open after `raise_open_files`."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    return max(soft, min(hard, _MAX_HOST_OPEN_FILES))


def raise_open_files() -> None:
    """Raise this process's soft limit of open files. Sandboxed programs do not inherit it; see `rlimits`."""
    resource.setrlimit(resource.RLIMIT_NOFILE, (max_open_files(), resource.getrlimit(resource.RLIMIT_NOFILE)[1]))


def _capped_rlimit(name: str, soft: int, hard: int) -> tuple[str, int, int]:
    ceiling = _hard_limit(name)
    if ceiling == resource.RLIM_INFINITY:
        return name, soft, hard
    if soft > ceiling:
        _warn_of_own_limit(name)
    capped_hard = ceiling if hard == resource.RLIM_INFINITY else min(hard, ceiling)  # RLIM_INFINITY may be -1
    return name, min(soft, ceiling), capped_hard


@functools.cache  # so that it warns only once
def _warn_of_own_limit(name: str) -> None:
    _log.warning(
        "programs inherit a limit from halo-forge (%s: %d) that is lower than their own; "
        "verdicts may differ from those of another machine (see ulimit)",
        name,
        _hard_limit(name),
    )


@functools.cache
def _hard_limit(name: str) -> int:
    return resource.getrlimit(RLIMITS[name])[1]


@functools.cache
def find_tool(name: str) -> str:
    """The absolute path of a system tool. Raises `SandboxError` if it is not installed."""
    found = shutil.which(name, path="/usr/bin:/bin:/usr/sbin:/sbin")
    if found is None:
        raise SandboxError(f"{name} is missing; install it (apt install util-linux)")
    return found


FIRST_UID = 60000
MAX_UIDS = 4096


class UidSlots:
    """Allocates user ids, each to at most one holder on the whole machine."""

    def __init__(self, directory: Path = Path("/run/halo-forge/slots")) -> None:
        self._directory = directory
        self._idle_slots: list[tuple[int, int]] = []  # (slot, locked descriptor)
        self._lock = threading.Lock()
        self._owner_pid = os.getpid()
        with os_errors(SandboxError, f"cannot make {directory} for sandbox user ids"):
            directory.mkdir(mode=0o700, parents=True, exist_ok=True)
            status = directory.stat()
        if status.st_uid != os.geteuid() or status.st_mode & 0o022:
            raise SandboxError(f"{directory} can be written by others; remove it and run again")

    @contextlib.contextmanager
    def uid(self) -> Iterator[int]:
        """A user id for exclusive use until the context ends.

        Raises:
            JudgeError: all are in use, or this process is a fork of the one that made this object.
        """
        if os.getpid() != self._owner_pid:  # a fork shares the locks, so both would hand out the same ids
            raise JudgeError("a sandbox can't be used on the other side of a fork; open another one there")
        with self._lock:
            slot, fd = self._idle_slots.pop() if self._idle_slots else self._acquire()
        try:
            yield FIRST_UID + slot
        finally:
            with self._lock:
                self._idle_slots.append((slot, fd))

    def close(self) -> None:
        """Release the locks on the user ids that are not in use, so that other processes can take them."""
        with self._lock:
            while self._idle_slots:
                os.close(self._idle_slots.pop()[1])

    def _acquire(self) -> tuple[int, int]:
        for slot in range(MAX_UIDS):
            fd = os.open(self._directory / str(slot), os.O_RDWR | os.O_CREAT | os.O_CLOEXEC | os.O_NOFOLLOW, 0o600)
            try:
                fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                os.close(fd)
            else:
                return slot, fd
        raise JudgeError(f"all {MAX_UIDS} sandbox user ids are in use")
