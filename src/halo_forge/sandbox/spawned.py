"""Starts, kills and reaps the processes of the sandboxes, and reads their pipes without blocking.

Orphans that they leave behind are reparented to this process (see `become_subreaper`), which kills them too.
"""

from __future__ import annotations

import contextlib
import ctypes
import fcntl
import json
import os
import re
import resource
import secrets
import signal
import subprocess
import sys
import threading
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path

from halo_forge.errors import JudgeError, SandboxError, os_errors
from halo_forge.sandbox import proc, reset
from halo_forge.sandbox.environment import find_tool
from halo_forge.sandbox.zygote.messages import readable
from halo_forge.sandbox.zygote.syscalls import pidfd_open, pidfd_send_signal

MARK = "HALO_FORGE_JOB"
"""The environment variable by which the processes of a sandbox can be found and killed; see `Guard`."""
_PR_SET_CHILD_SUBREAPER = 36
_STDERR = 2
_UMASK = 0o022
_SWEEP_CODE = "import sys; sys.path.append(sys.argv.pop(1)); from sandbox.sweep import main; main()"
# The guard waits as a shell, and starts Python only after a crash, because Python takes twenty times as long to start.
_GUARD_SCRIPT = "trap '' HUP INT TERM; read -r _ || exec \"$@\""  # `read` fails if the pipe ends without a line
_REAPING_LOCK = threading.Lock()  # no thread may reap an orphan that another thread is about to signal
_KILL_TIMEOUT_S = 10.0  # for the kernel to end a killed tree; if it takes longer, the machine has a problem


@dataclass(eq=False)
class SpawnedProcess:
    """A process to spawn and supervise, with its descendants.

    Attributes:
        pass_fds: file descriptors that it inherits, under the same numbers.
        niceness: see `Command`.
        status_output: bwrap's ``--json-status-fd``, which the caller closes. It names bwrap's child, which is then the
            root of the measured tree, and which this process may reap (see `become_subreaper`).
        status: exit code of the spawned process, or minus the signal, once it was reaped.
        root_reaped: whether the root ended before its parent, which reaped it.
        root: the root of the process tree inside the sandbox, once it is known.
        fd: becomes readable when the process has ended.
        shared: always empty; see `ForkedProcess.shared`, whose interface is the same.
    """

    argv: Sequence[str]
    pass_fds: Sequence[int]
    env: dict[str, str]
    cwd: str | None = None
    niceness: int = 0
    status_output: OutputStream | None = None
    status: int = field(default=0, init=False)
    root_reaped: bool = field(default=False, init=False)
    root: int | None = field(default=None, init=False)
    fd: int = field(default=-1, init=False)
    shared: Sequence[int] = field(default=(), init=False)
    _root_fd: int | None = field(default=None, init=False)

    @property
    def name(self) -> str:
        """The name that error messages use."""
        return self.argv[0]

    def start(self, streams: Sequence[int], stack: contextlib.ExitStack) -> None:
        """Start the process with stdin, stdout and stderr, or raise OSError. `stack` is closed after the run."""
        niceness_increment = self.niceness - os.getpriority(os.PRIO_PROCESS, 0)
        nice = (find_tool("nice"), "-n", str(niceness_increment)) if niceness_increment > 0 else ()
        self._process = start_process([*nice, *self.argv], self.pass_fds, self.env, streams, self.cwd)
        stack.callback(kill_and_reap, self._process)
        self._stack = stack
        self.fd = self._pidfd(self._process.pid)

    @property
    def is_starting(self) -> bool:
        """Whether bwrap has yet to name its child. Nothing of the command runs before that."""
        return self.status_output is not None and self.root is None and not self.root_reaped

    @property
    def measured_pids(self) -> Sequence[int]:
        """The processes to measure, with their descendants. Those that have ended are left out."""
        return (self._process.pid if self.root is None else self.root,)

    def _pidfd(self, pid: int) -> int:
        fd = pidfd_open(pid)
        self._stack.callback(os.close, fd)
        return fd

    def find_root(self) -> None:
        """Look for the root process in `status_output`. Called whenever that has new content."""
        if self.root is not None or self.status_output is None:
            return
        self.root = status_number("child-pid", self.status_output.content)
        if self.root is None:
            return
        try:
            self._root_fd = self._pidfd(self.root)
        except ProcessLookupError:
            self.root, self.root_reaped = None, True  # bwrap itself failed
        except OSError:
            return  # there are no free descriptors; the root is killed as an orphan

    def kill(self) -> None:
        """Kill the process, even if it has ended, and wait for it. Raises `JudgeError` if it does not end."""
        self._process.returncode = -signal.SIGKILL  # `reap` waits for it, so Popen must not
        kill_process(self.fd)
        with contextlib.suppress(ProcessLookupError):  # kill its group too; unreaped, its id can't have been reused
            os.killpg(self._process.pid, signal.SIGKILL)
        _await_end(self.fd)

    def reap(self) -> tuple[float, float | None]:
        """Kill and reap the rest of the tree, after `kill`.

        Returns:
            CPU seconds and peak memory in MiB of the root and the children that it waited for, as far as known.
        """
        root_usage = None
        if self.root is not None and self._root_fd is not None:
            kill_process(self._root_fd)
            _await_end(self._root_fd)
            _, root_usage = _reap(self.root)
            self.root_reaped = root_usage is None
        _end_orphans(self._process.pid, self.root)
        self.status, spawned_usage = _reap(self._process.pid)
        # The spawned process has also spent time on starting the sandbox, so it only stands in for a missing root. Its
        # peak memory is never used, because it includes the memory of this process at the time of the fork.
        usage = root_usage or spawned_usage
        cpu_s = 0.0 if usage is None else usage.ru_utime + usage.ru_stime
        return cpu_s, None if root_usage is None else root_usage.ru_maxrss / 1024


def status_number(key: str, status_output: bytes) -> int | None:
    """A number from bwrap's ``--json-status-fd``, which has lines such as ``{"exit-code": 0}``."""
    for line in status_output.splitlines():
        with contextlib.suppress(ValueError):
            record = json.loads(line)
            if isinstance(record, dict) and isinstance(number := record.get(key), int):
                return number
    return None


class Guard:
    """A process that kills what is left of a sandbox if halo-forge itself was killed. It runs until `close`.

    bwrap ends with its parent, but only once it has asked the kernel for that. If it is killed during its set-up, its
    own child waits for it forever. And without a sandbox, a program may have detached itself from its parent. So
    halo-forge starts a small process. It waits for the end of a pipe that only halo-forge holds open, and then kills
    every process with the sandbox's mark in its environment (`halo_forge.sandbox.sweep`).

    Limits: it does not find processes that cleared their environment or changed their user. If the guard is killed too,
    only bwrap's own clean-up remains.

    Attributes:
        mark: the value of `MARK` in the environment of everything that belongs to the sandbox.
    """

    def __init__(self, directory: Path | None = None) -> None:
        """Start the guard process, or raise `SandboxError`. After a crash, the guard also removes `directory`."""
        self.mark = secrets.token_hex(8)
        self._owner_pid = os.getpid()
        argv = [sys.executable, "-I", "-S", "-c", _SWEEP_CODE, str(Path(__file__).parents[1]), f"{MARK}={self.mark}"]
        if directory is not None:
            argv.append(str(directory))
        with os_errors(SandboxError, "/bin/sh can't be started as the sandbox's guard"):
            self._process = subprocess.Popen(
                ["/bin/sh", "-c", _GUARD_SCRIPT, "guard", *argv],
                stdin=subprocess.PIPE,
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
                cwd="/",
                start_new_session=True,  # so that Ctrl-C does not reach it
            )

    def job_mark(self) -> str:
        """A value of `MARK` for one job. It starts with the sandbox's mark, and is never a prefix of another job's."""
        return self.mark + secrets.token_hex(4)

    def close(self) -> None:
        """Stop the guard without killing anything, after a normal shutdown. May be called twice."""
        if self._process.returncode is None and os.getpid() == self._owner_pid:
            self._process.communicate(b"\n")


def start_process(
    argv: Sequence[str], pass_fds: Sequence[int], env: dict[str, str], streams: Sequence[int], cwd: str | None
) -> subprocess.Popen[bytes]:
    """Start a process in its own session, with default signal handling, umask and personality."""
    stdin, stdout, stderr = streams
    return subprocess.Popen(
        [*reset_command(), *argv],
        stdin=stdin,
        stdout=stdout,
        stderr=stderr,
        pass_fds=pass_fds,
        env=env,
        cwd=cwd,
        umask=_UMASK,
        start_new_session=True,  # the terminal's Ctrl-C is for us, not for the sandbox
    )


def become_subreaper() -> None:
    """Prepare this process to supervise sandboxes, however it was started.

    Orphans from sandboxes are reparented to it, so that it can kill and reap them. The exit status of children is kept
    (SIGCHLD is not ignored). New file descriptors never get the numbers of the standard streams, which a child replaces
    with its own.
    """
    libc = ctypes.CDLL(None, use_errno=True)
    if libc.prctl(_PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) != 0:
        raise OSError(ctypes.get_errno(), "prctl(PR_SET_CHILD_SUBREAPER) failed")
    if signal.getsignal(signal.SIGCHLD) is signal.SIG_IGN:
        libc.signal(signal.SIGCHLD, None)  # None is SIG_DFL; signal.signal() works only in the main thread
    while (fd := os.open(os.devnull, os.O_RDWR)) <= _STDERR:  # fills any closed standard stream with /dev/null
        pass
    os.close(fd)


def kill_and_reap(process: subprocess.Popen[bytes]) -> None:
    """Kill and reap a process that is not supervised, and its orphans. Does nothing if it was reaped already."""
    if process.returncode is None:
        # Popen.kill() would reap a process that has ended, and its orphans could then not be found.
        os.kill(process.pid, signal.SIGKILL)
        os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOWAIT)
        _end_orphans(process.pid)
        process.wait()


def kill_process(pidfd: int) -> None:
    """Send SIGKILL through a pidfd, which can't refer to a different process, unlike a reused process id."""
    with contextlib.suppress(ProcessLookupError):
        pidfd_send_signal(pidfd, signal.SIGKILL)


def _end_orphans(leader: int, root: int | None = None) -> None:
    """Kill and reap the orphans that `leader` left behind. It must have ended, but not have been reaped yet.

    They are the children of this process in the session of `leader` or of `root`. Otherwise they would remain as
    zombies, and a bwrap that was killed during its set-up would leave a process that waits for it forever.
    """
    sessions = {leader, root} - {None}
    with _REAPING_LOCK:
        while orphans := [pid for pid in proc.adopted() if pid != leader and _session_of(pid) in sessions]:
            for pid in orphans:
                os.kill(pid, signal.SIGKILL)  # not reaped yet, so the process id can't have been reused
                _reap(pid)


def _session_of(pid: int) -> int | None:
    with contextlib.suppress(ProcessLookupError):
        return os.getsid(pid)
    return None


def reap_zombies() -> None:
    """Reap dead orphans whose session is over.

    Children that this process started itself are never reaped here, because they share its session or lead their own.
    Neither are orphans whose session leader is a child that is still supervised.
    """
    with _REAPING_LOCK:
        own_children = {pid: stat for pid in proc.children(os.getpid()) if (stat := proc.stat(pid)) is not None}
        for pid, stat in own_children.items():
            if stat.state == "Z" and stat.session not in (os.getsid(0), *own_children):
                _reap(pid)


def _await_end(pidfd: int) -> None:
    if not readable(pidfd, _KILL_TIMEOUT_S):
        raise JudgeError(f"a killed process did not end within {_KILL_TIMEOUT_S:.0f} s")


def _reap(pid: int) -> tuple[int, resource.struct_rusage | None]:
    """Exit code or minus the signal, and the resource usage of the process and the children that it waited for."""
    try:
        _, status, usage = os.wait4(pid, 0)
    except ChildProcessError:  # not ours to reap: this process is not a subreaper
        return 0, None
    return os.waitstatus_to_exitcode(status), usage


_CHUNK_BYTES = 65536  # default capacity of a pipe
_MAX_PIPE_BYTES = 1024 * 1024  # the largest pipe that an ordinary user may have


def _enlarge_pipe(fd: int) -> None:
    """Raise a pipe's capacity. Otherwise a program waits for halo-forge after each chunk, which is slow under load."""
    with contextlib.suppress(OSError):  # the user's pipes take up too much memory already
        fcntl.fcntl(fd, fcntl.F_SETPIPE_SZ, _MAX_PIPE_BYTES)


class OutputStream:
    """Reads a descriptor and keeps up to `max_bytes`. The caller closes the descriptor."""

    def __init__(self, fd: int, max_bytes: int) -> None:
        os.set_blocking(fd, False)
        self.fd = fd
        self.open = True
        self._max_bytes = max_bytes
        self._read_size = _CHUNK_BYTES
        self._chunks: list[bytes] = []
        self._size = 0

    def read(self) -> bool:
        """Read one chunk without waiting. Returns whether there was data or the end of the stream."""
        try:
            data = os.read(self.fd, self._read_size)
        except BlockingIOError:
            return False
        if len(data) == _CHUNK_BYTES and self._read_size == _CHUNK_BYTES:  # the pipe was full
            self._read_size = _MAX_PIPE_BYTES
            _enlarge_pipe(self.fd)
        self.open = bool(data)
        self._chunks.append(data[: max(0, self._max_bytes - self._size)])
        self._size += len(data)
        return True

    @property
    def truncated(self) -> bool:
        """Whether more than `max_bytes` were read."""
        return self._size > self._max_bytes

    @property
    def content(self) -> bytes:
        """The bytes that were read, up to `max_bytes`."""
        return b"".join(self._chunks)


# In a signal mask, signal N is bit N - 1. Python always ignores these two signals, and Popen restores them in a child.
_IGNORED_BY_PYTHON = (1 << (signal.SIGPIPE - 1)) | (1 << (signal.SIGXFSZ - 1))
_SIGNAL_MASK_LINE = re.compile(r"^Sig(Blk|Ign):\s*([0-9a-f]+)$", re.MULTILINE)  # "SigIgn: 0000000000001000"


def reset_command() -> tuple[str, ...]:
    """The command prefix that restores default signal handling and personality; empty if they are the defaults."""
    with open("/proc/thread-self/status") as file:  # each thread has its own blocked signals
        signal_masks = {name: int(signals, 16) for name, signals in _SIGNAL_MASK_LINE.findall(file.read())}
    if signal_masks["Blk"] or signal_masks["Ign"] & ~_IGNORED_BY_PYTHON or reset.has_personality():
        return sys.executable, "-I", "-S", reset.__file__
    return ()
