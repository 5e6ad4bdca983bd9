"""Runs commands in forks of zygotes, the prestarted processes that save each command its start-up time.

This runs on the host. `ZygotePool` starts zygotes on demand, one for each command that runs in parallel.
`ForkedProcess` sends one command (a job) to a zygote, and lets `supervise` measure and kill its processes.

Zygotes are not pinned to a CPU. On two cores, that saves less than a tenth of the time with two workers, and nothing
with one.
"""

from __future__ import annotations

import contextlib
import functools
import os
import re
import signal
import threading
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING

from halo_forge._util.processes.closing import on_failure
from halo_forge.errors import JudgeError
from halo_forge.sandbox import proc
from halo_forge.sandbox.base import Command, Zygote
from halo_forge.sandbox.environment import MEBIBYTE, RLIMITS, Descriptors, environment, rlimits
from halo_forge.sandbox.spawned import kill_process
from halo_forge.sandbox.zygote.messages import FIRST_NAMED, MAX_BYTES
from halo_forge.sandbox.zygote_host import NoZygotes, RunningZygote, ZygoteFailed
from halo_forge.types import Execution

if TYPE_CHECKING:
    from halo_forge.sandbox.zygote.messages import Job


# For estimating a message's size: the bytes of its fixed part, and the overhead of each string.
_FIXED_BYTES, _PER_STRING_BYTES = 4096, 24
_PID = re.compile(r"^Pid:\s*([1-9]\d*)$", re.MULTILINE)  # "Pid: 4711"; it is -1 once the process has ended


def fits_into_message(command: Command) -> bool:
    """Whether a job for `command` is certain to fit into one message."""
    strings = (*command.argv, *command.files, *command.env, *command.env.values())
    sizes = (len(string.encode("utf-8", "surrogatepass")) + _PER_STRING_BYTES for string in strings)  # like `marshal`
    return _FIXED_BYTES + sum(sizes) <= MAX_BYTES


class ForkedProcess:
    """A command that runs in a fork of a zygote, with its descendants. It has the interface of `SpawnedProcess`.

    Its methods raise `ZygoteFailed` if the run is lost, because the zygote or its server has ended.
    """

    name = "a fork of the zygote"
    status_output = None
    is_starting = False

    def __init__(self, zygote: RunningZygote, command: Command, kind: Zygote, fds: Descriptors) -> None:
        self.fd = zygote.control.fileno()
        self.status = 0  # exit code of the fork, or minus the signal, once it has ended
        self._zygote = zygote
        self._command = command
        self._kind = kind
        self._fds = fds
        self._usage = [0.0, 0.0]  # CPU seconds and peak memory in MiB

    def start(self, streams: Sequence[int], stack: contextlib.ExitStack) -> None:
        """Have the zygote fork the job, with these descriptors as stdin, stdout and stderr."""
        self._stack = stack
        command, kind = self._command, self._kind
        files = {name: content for name, content in command.files.items() if name not in kind.start.files}
        argument_fds = list(self._fds.inherited)
        if command.uses_server:  # the last two arguments are the pipes from and to the zygote's server
            argv = [*kind.client, str(FIRST_NAMED), str(FIRST_NAMED + 1)]
        else:
            argv = self._fds.argv(FIRST_NAMED)[len(kind.replaces) :]
            if kind.runs_programs:
                variables = [f"{name}={value}" for name, value in environment(command, self._zygote.workdir).items()]
                argv = [str(len(variables)), *variables, *argv]
        # The message always has a descriptor for the files. If there are none, stdin fills its place, and is not read.
        files_fd = self._fds.memory_file("files", b"".join(files.values())) if files else streams[0]
        niceness = os.getpriority(os.PRIO_PROCESS, 0)
        if command.niceness:
            niceness = max(niceness, command.niceness)
        limits = [(RLIMITS[name], soft, hard) for name, soft, hard in rlimits(command.limits, command.limits.processes)]
        job: Job = (
            [str(argument) for argument in argv],
            [(str(name), len(data)) for name, data in files.items()],
            b"%d" % (command.limits.tmp_mb * MEBIBYTE + sum(map(len, files.values()))),
            kind.server if command.uses_server else (),
            (limits, self._zygote.uid, self._zygote.outer_ids, niceness),
        )
        self._zygote.fork(job, [*streams, files_fd, *argument_fds], niceness)

    @functools.cached_property
    def _pidfds(self) -> list[int]:
        """Pidfds of the fork, of process 1 of its namespace, and of the server if one takes part.

        The list is empty if the job is over. They are requested lazily, because most jobs end before they are needed.
        """
        count = 3 if self._command.uses_server and self._kind.server else 2
        processes = [] if self._zygote.is_over() else self._zygote.processes(count)
        for fd in processes:
            self._stack.callback(os.close, fd)
        return processes

    @functools.cached_property
    def root(self) -> int | None:
        """The id of the job's root process. It is only looked up for jobs that take a while."""
        return _pid_of(self._pidfds[0]) if self._pidfds else None

    @property
    def measured_pids(self) -> Sequence[int]:
        """The processes whose time and memory count for the job, with their descendants.

        Orphans are children of process 1. That process is left out, because an idle one shares the zygote's memory.
        """
        if self._zygote.is_over() or self.root is None:
            return ()
        init_pid = _pid_of(self._pidfds[1])
        return self.root, *([] if init_pid is None else proc.children(init_pid))

    @property
    def shared(self) -> Sequence[int]:
        """The processes that the job shares with other jobs: at most the zygote's server."""
        return [server for fd in self._pidfds[2:] if (server := _pid_of(fd)) is not None]

    def find_root(self) -> None:
        """Do nothing. Unlike a `SpawnedProcess`, a fork has no status output that names its root process."""

    def kill(self) -> None:
        """Kill the job, and with it everything in the fork's namespace."""
        if not self._zygote.is_over():
            # Kill the server first. Otherwise it could see the fork end and take that for the fork's own exit.
            for fd in reversed(self._pidfds[1:]):  # the server if there is one, then process 1
                kill_process(fd)
        self.status, *self._usage = self._zygote.result()

    def reap(self) -> tuple[float, float | None]:
        """Return the CPU time and peak memory of the job. The zygote has already reaped its processes."""
        cpu_s, peak_rss_mb = self._usage
        return cpu_s, peak_rss_mb

    def exit_code(self, execution: Execution) -> int | None:
        """The fork's exit code as a shell reports it; ``None`` if it was killed at a limit."""
        if self.status == -signal.SIGKILL and execution.killed_by is not None:
            return None
        if self.status == -signal.SIGKILL and self._command.uses_server:
            raise ZygoteFailed("its server was killed, and not by halo-forge")
        return self.status if self.status >= 0 else 128 - self.status


def _pid_of(pidfd: int) -> int | None:
    """The process id behind a pidfd; ``None`` when the process has ended."""
    match = _PID.search(Path(f"/proc/self/fdinfo/{pidfd}").read_text())
    return int(match[1]) if match else None


@dataclass(slots=True)
class ZygotePool:
    """All zygotes of one sandbox. Safe to use from several threads at once.

    Attributes:
        start: starts a zygote.
        usable: whether `close` has not been called yet.
    """

    start: Callable[[Zygote], RunningZygote]
    usable: bool = True
    _idle: dict[Zygote, list[RunningZygote]] = field(default_factory=dict)
    _uses: Counter[Zygote] = field(default_factory=Counter)
    _owner_pid: int = field(default_factory=os.getpid)
    _lock: threading.Lock = field(default_factory=threading.Lock)
    # bwrap ends with the thread that started it, but a zygote may outlive the thread that first needs it. So zygotes
    # are started by these threads, which live until the executor is shut down.
    _starter: ThreadPoolExecutor = field(default_factory=lambda: ThreadPoolExecutor(os.cpu_count(), "zygote-starter"))

    @contextlib.contextmanager
    def acquire(self, kind: Zygote) -> Iterator[RunningZygote]:
        """A zygote of this kind, for exclusive use until the context ends.

        Raises:
            NoZygotes: it can't be started.
            JudgeError: this process is a fork of the one that made this object.
        """
        if os.getpid() != self._owner_pid:  # both processes would use the same zygotes
            raise JudgeError("a sandbox can't be used on the other side of a fork; open another one there")
        zygote = self._take_idle(kind) or self._start_new(kind)
        try:
            yield zygote
        except BaseException:
            zygote.usable = False
            raise
        finally:
            with self._lock:
                if reusable := zygote.usable and self.usable:
                    self._idle.setdefault(kind, []).append(zygote)
            if not reusable:
                zygote.close()

    def should_use_zygote(self, kind: Zygote, command: Command) -> bool:
        """Count `command` as a use of this kind of zygote, and return whether the uses justify starting one.

        The answer is always no if the command does not fit into one message.
        """
        if not (kind.can_be_forked and fits_into_message(command)):
            return False
        with self._lock:
            self._uses[kind] += 1
            return self._uses[kind] > kind.min_uses

    def close(self) -> bool:
        """Stop all zygotes; those in use stop when their command ends. Returns whether this was the first call.

        In a fork of the process that made this object, nothing is stopped.
        """
        if os.getpid() != self._owner_pid:
            return False
        with self._lock:
            was_open, self.usable = self.usable, False
            idle = [zygote for zygotes in self._idle.values() for zygote in zygotes]
            self._idle.clear()
        for zygote in idle:  # kill all before waiting for any, so that they end in parallel
            zygote.kill()
        for zygote in idle:
            zygote.close()
        self._starter.shutdown(wait=False)
        return was_open

    def _take_idle(self, kind: Zygote) -> RunningZygote | None:
        """An idle zygote that still works. Others may have killed it meanwhile, or deleted its files."""
        while True:
            with self._lock:
                if not (idle := self._idle.get(kind)):
                    return None
                zygote = idle.pop()
            if zygote.is_waiting() and not zygote.needed_paths.have_changed:
                return zygote
            zygote.close()

    def _start_new(self, kind: Zygote) -> RunningZygote:
        with self._lock:  # `close` must not come in between, as no zygote can be started after it
            if not self.usable:
                raise NoZygotes("they were sent away")
            start_future = self._starter.submit(self.start, kind)
        # Perhaps only the wait is interrupted, and the zygote still starts.
        with on_failure(lambda: start_future.add_done_callback(self._close_when_started)):
            return start_future.result()

    def _close_when_started(self, start_future: Future[RunningZygote]) -> None:
        if not start_future.cancelled() and start_future.exception() is None:
            start_future.result().close()
