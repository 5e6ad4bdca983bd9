"""The zygote of the confined sandbox: a prestarted process that forks once for each command (a job).

It starts outside any sandbox, and first splits in two. The child confines itself, forks for each job, and answers the
job's system calls (`monitor`). The parent, called the keeper, only waits. When the child has ended, for whatever
reason, the keeper kills the remaining processes and removes the files. The child ends when halo-forge does, so even
SIGKILL leaves nothing behind.
"""

from __future__ import annotations

import errno
import os
import resource
import select
import time
from _socket import AF_UNIX, SOCK_SEQPACKET, socketpair
from _socket import socket as Socket

from . import confinement, isolation
from .forker import Forker
from .messages import readable, receive, send
from .monitor import Monitor
from .process_calls import children, end_processes
from .server import SIGKILL, reap
from .syscalls import syscall

TYPE_CHECKING = False  # importing `typing` would slow down the zygote's start
if TYPE_CHECKING:
    from typing import Any

    from .messages import Job
    from .server import Exit

JOB, SERVER = b"job", b"server"  # the roles of forks; each has its own file system view and monitor
_PR_SET_PDEATHSIG, _PR_SET_CHILD_SUBREAPER = 1, 36
_SET_MODE_FILTER, _NEW_LISTENER, _WAIT_KILLABLE = 1, 8, 32  # of seccomp(2); a listener receives the stopped calls
_REAP_EVERY_S = 0.05
_WHY_NO_LISTENER: dict[int | None, str] = {
    errno.EBUSY: "another program monitors system calls here; in WSL2, set networkingMode=nat in .wslconfig",
    errno.EINVAL: "this kernel has no listeners, as under gVisor; use a VM, or a container with the runtime runc",
}


class ConfinedForker(Forker):
    """A zygote that isolates each fork with a seccomp filter, and handles the system calls that the filter stops.

    Args:
        settings: made by `halo_forge.sandbox.confined.zygotes`.
    """

    def __init__(self, control: Socket, program: bytes, settings: dict[str, Any]) -> None:
        isolation.call(*isolation.BLOCK_SIGNALS)
        # Create the monitors first: they may import modules, which can't be read once the zygote is confined.
        self._monitors = {
            role: Monitor(settings["views"][role], settings["numbers"], pids, settings["aliases"], settings["token"])
            for role, pids in ((JOB, self._job_pids), (SERVER, self._server_pids))
        }
        confinement.drop_privileges(settings["uid"], ignores_permissions=settings["ignores_permissions"])
        _fork_from_keeper(control, settings["directory"])
        if abi := settings["landlock"]:
            confinement.restrict(abi, settings["readable"], settings["writable"])
        # With ABI 1, the kernel is too old for _WAIT_KILLABLE, or a test simulates such a kernel.
        self._seccomp_flags = _NEW_LISTENER | (0 if abi == 1 else _WAIT_KILLABLE)
        self._seccomp_number, self._filter = settings["seccomp"], isolation.filter_argument(program)
        self._from_forks, self._to_monitor = socketpair(AF_UNIX, SOCK_SEQPACKET)  # each fork sends its listener here
        self._workdirs = settings["workdirs"]
        self._temporary_directories = settings["temporary"]
        self._has_kept_files = False
        self._umask = os.umask(0)  # the monitor applies the caller's umask instead
        self._children_fd = os.open(b"/proc/self/task/%d/children" % os.getpid(), os.O_RDONLY)
        super().__init__(control)

    def _server_pids(self) -> list[int]:
        return [self._server.pid] if self._server is not None and self._server.alive else []

    def _job_pids(self) -> list[int]:
        server = self._server_pids()
        return [pid for pid in map(int, os.pread(self._children_fd, 65536, 0).split()) if pid not in server]

    def _fork(self, job: Job, fds: list[int], *, is_server: bool = False) -> tuple[int, list[str] | None]:
        self._role = SERVER if is_server else JOB
        self._channel_fd = len(fds)  # the descriptor number that `_to_monitor` gets in the fork
        pid, arguments = super()._fork(job, [*fds, self._to_monitor.fileno()])
        if pid:  # in the zygote
            rlimits = job[-1][0]  # see `messages.Job`
            (processes,) = (soft for which, soft, _ in rlimits if which == resource.RLIMIT_NPROC)
            self._monitors[self._role].processes.begin(pid, processes)
        return pid, arguments

    def _enter(self, job: Job) -> None:
        os.setsid()
        isolation.call(isolation.prctl, _PR_SET_PDEATHSIG, SIGKILL, 0, 0, 0)
        os.umask(self._umask)
        os.chdir(self._workdirs[self._role])

    def _drop_privileges(self, job: Job) -> None:
        channel = Socket(AF_UNIX, SOCK_SEQPACKET, 0, self._channel_fd)
        for which, soft, hard in job[-1][0]:  # the rlimits
            if which == resource.RLIMIT_NPROC:  # this limit counts all the user's processes, so the monitor enforces it
                soft = hard = resource.getrlimit(which)[0]
            resource.setrlimit(which, (soft, hard))
        try:
            listener = self._new_listener()
        except OSError as error:
            raise OSError(error.errno, f"seccomp: {_WHY_NO_LISTENER.get(error.errno, error.strerror)}") from None
        send(channel, self._role, (listener,))
        os.close(listener)
        channel.close()

    def _new_listener(self) -> int:
        try:
            return syscall(self._seccomp_number, _SET_MODE_FILTER, self._seccomp_flags, self._filter)
        except OSError as error:
            if error.errno != errno.EINVAL:
                raise
            return syscall(self._seccomp_number, _SET_MODE_FILTER, _NEW_LISTENER, self._filter)  # before Linux 5.19

    def _ready(self, fds: tuple[int, ...], timeout_s: float | None = None) -> list[int]:
        """Answer system calls until one of `fds` is readable."""
        now = time.monotonic()
        end = float("inf") if timeout_s is None else now + timeout_s
        reap_at = now + _REAP_EVERY_S
        poller = None  # built anew whenever a listener comes or goes
        while True:
            if poller is None:
                monitors = {monitor.listener: monitor for monitor in self._monitors.values() if monitor.listener >= 0}
                poller = select.poll()
                for fd in (*fds, self._from_forks.fileno(), *monitors):
                    poller.register(fd, select.POLLIN)
            ready = []
            for fd, events in poller.poll(max(0.0, min(end, reap_at) - now) * 1000):
                if fd in fds:
                    ready.append(fd)
                elif fd in monitors and events & select.POLLIN:
                    monitors[fd].answer()
                else:  # a fork has sent a new listener, or a listener has hung up
                    poller = None
                    if fd in monitors:
                        monitors[fd].stop()  # its processes have ended
            if poller is None:
                self._take_listeners()
            now = time.monotonic()
            if ready or now >= end:
                return ready
            if now >= reap_at:
                self._monitors[JOB].processes.reap_orphans()
                reap_at = now + _REAP_EVERY_S

    def _take_listeners(self) -> None:
        while readable(self._from_forks.fileno()):
            role, (listener,) = receive(self._from_forks, max_bytes=len(SERVER))  # the longer role name
            self._monitors[role].listen(listener)

    def _end_fork(self, pid: int) -> Exit:
        os.kill(pid, SIGKILL)
        end = reap(pid)
        end_processes(self._job_pids)  # none of them can fork, since no call is answered meanwhile
        self._take_listeners()
        self._monitors[JOB].stop()
        # On a full disk, keep the files so that halo-forge notices. The zygote is then retired, which removes them.
        self._has_kept_files = confinement.is_disk_full(self._temporary_directories[0])
        if not self._has_kept_files:
            for directory in self._temporary_directories:
                confinement.empty_directory(directory)
        return end

    def _is_clean(self) -> bool:
        return not self._has_kept_files


def _fork_from_keeper(control: Socket, directory: bytes) -> None:
    """Fork, and return only in the child, which becomes the zygote.

    The parent (the keeper) waits until the child has ended, kills the remaining processes and removes `directory`.
    """
    isolation.call(isolation.prctl, _PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    if zygote := os.fork():
        try:
            control.close()
            os.waitpid(zygote, 0)
            end_processes(lambda: children(os.getpid()))
            confinement.empty_directory(directory)
            os.rmdir(directory)
        finally:
            os._exit(0)
    isolation.call(isolation.prctl, _PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)  # again, because a fork does not inherit it
