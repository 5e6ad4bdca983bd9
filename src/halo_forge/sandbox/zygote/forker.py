"""`Forker` does one job of a zygote at a time: it forks, watches the fork, and reports how that ended.

halo-forge (the host) sends each job as a message on the control socket; `messages` has the format. When the job is
over, the zygote answers how it ended and which resources it used. Until then the host may ask for the job's processes.
The answer has pidfds of the fork, of process 1 of its namespace, and of the server (see `server`) if one takes part.

The zygote only reads how to isolate a fork and where to put files and descriptors. It never has source code, tests or
expected output in its memory, so no later fork can find any there.
"""

from __future__ import annotations

import ctypes
import errno
import gc
import marshal
import mmap
import os
import select

# Imported from `_signal` and `_socket`, because the enums of `signal` and `socket` would double the start-up time.
from _socket import AF_UNIX, SOCK_SEQPACKET, socketpair
from _socket import socket as Socket

from . import isolation
from .messages import FILES_FD, GET_PROCESSES, IN_FILE, PROCESSES, STDERR, receive, send
from .server import Server, server_job
from .syscalls import pidfd_open

TYPE_CHECKING = False  # importing `typing` would slow down the zygote's start
if TYPE_CHECKING:
    from collections.abc import Iterable

    from .messages import Job
    from .server import Exit

_FIRST_SPARE_FD = 100  # descriptors are moved to this number and above while they are renumbered


class Forker:
    """The zygote's loop and its state between jobs. Subclasses isolate the forks, in `_enter` and the like.

    A method that forks returns the job's arguments in the fork, and None in the zygote.
    """

    def __init__(self, control: Socket) -> None:
        self._control = control
        # The pid of process 1 of the next fork's namespace; 0 if there is none, or it is the fork itself.
        self._init_pid = 0
        shared_page = mmap.mmap(-1, mmap.PAGESIZE)  # a fork notes here that it is isolated, then unmaps it
        self._isolated_flag = (ctypes.c_ubyte * mmap.PAGESIZE).from_buffer(shared_page)
        self._unmap_shared = isolation.unmap_call(self._isolated_flag)
        self._server: Server | None = None
        isolation.call(*isolation.BLOCK_SIGNALS)
        gc.freeze()  # else a fork's collector would touch, and so copy, every page
        gc.enable()  # it is disabled when a zygote is started
        self._prepare()
        self._control.send(b"ready")

    def do_job(self) -> list[str] | None:
        """Fork for the next job, and report how it ended.

        If the server takes part, it gets the descriptors that the job's arguments would name. The fork gets a
        connection to the server.
        """
        message, fds = self._receive()
        while message == GET_PROCESSES:  # the host asked about the previous job after it had ended
            message, fds = self._receive()
        job: Job = marshal.loads(message)
        _, _, _, server_arguments, _ = job
        if not server_arguments:
            pid, arguments = self._fork(job, fds)
            if arguments is not None:  # in the fork
                return arguments
            pidfd = pidfd_open(pid)
            self._wait(pidfd, pid, self._init_pid or pid)
            os.close(pidfd)
            self._finish(self._take_down(pid, fork_has_ended=True), fds)
            return None

        # The job needs a server. Reuse the running one if it fits the job, or else start a new one.
        if self._server is not None and not self._server.serves(job):
            self._server.close()
            self._server = None
        if self._server is None:
            arguments = self._start_server(job, fds[STDERR])
            if arguments is not None:  # in the fork that becomes the server
                return arguments
        server = self._server
        assert server is not None
        fork_fds = server.connect(fds)
        pid, arguments = self._fork(job, fork_fds)
        if arguments is not None:  # in the job's fork
            return arguments
        _close_all(fork_fds[-2:])  # the two pipes to the server, which the fork now has
        fork_has_ended = False
        self._wait(server.control.fileno(), pid, self._init_pid or pid, server.pid)
        while server.receive_question():  # it asks how the fork has ended, until it reports that the job is over
            fork_has_ended = server.answer(pid, self._ready)
            self._wait(server.control.fileno(), pid, self._init_pid or pid, server.pid)
        end = server.end(self._take_down(pid, fork_has_ended=fork_has_ended))
        if not server.alive:
            self._server = None
        self._finish(end, fds)
        return None

    def _start_server(self, job: Job, stderr: int) -> list[str] | None:
        control, server_end = socketpair(AF_UNIX, SOCK_SEQPACKET)
        null = os.open(os.devnull, os.O_RDWR)
        pid, arguments = self._fork(server_job(job), [null, null, stderr, null, server_end.fileno()], is_server=True)
        if arguments is not None:  # in the fork, where the numbers of these sockets may now belong to other files
            control.detach()
            server_end.detach()
            return arguments
        _close_all([null])
        server_end.close()
        self._server = Server(pid, self._init_pid, control, job)
        self._prepare(has_new_server=True)
        return None

    def _fork(self, job: Job, fds: list[int], *, is_server: bool = False) -> tuple[int, list[str] | None]:
        """Fork and isolate the fork. Returns its process id in the zygote, and the job's arguments in the fork."""
        self._isolated_flag[0] = 0
        pid = os.fork()
        if pid != 0:
            return pid, None
        arguments, files, _, _, (_, _, _, niceness) = job
        try:
            _renumber(fds)
            try:  # noqa: SIM105 - importing contextlib would slow down the start
                os.setpriority(os.PRIO_PROCESS, 0, niceness)
            except PermissionError:
                pass  # the niceness of the zygote is higher already
            self._enter(job)
            for name, size in files:
                _write_file(name, size)
            os.close(FILES_FD)
            self._drop_privileges(job)
            isolation.call(*isolation.UNBLOCK_SIGNALS)
            self._isolated_flag[0] = 1
            isolation.call(*self._unmap_shared)
        except OSError as error:
            os.write(2, f"{error}\n".encode())
            os._exit(1)
        return 0, arguments

    def _receive(self) -> tuple[bytes, list[int]]:
        """The next message from the host. Exits if the host has hung up."""
        message, fds = receive(self._control)
        if not message:
            os._exit(0)
        if message == IN_FILE:
            with open(fds.pop(), "rb") as file:
                message = file.read()
        return message, fds

    def _wait(self, fd: int, *pids: int) -> None:
        """Wait until `fd` is ready. If the host asks for the job's processes meanwhile, send it pidfds of `pids`."""
        while fd not in self._ready((self._control.fileno(), fd)):
            self._receive()
            pidfds = [pidfd_open(pid) for pid in pids]
            send(self._control, PROCESSES, pidfds)
            _close_all(pidfds)

    def _take_down(self, pid: int, *, fork_has_ended: bool) -> Exit:
        """Kill what is left of a fork. Returns how it ended."""
        end = self._end_fork(pid)
        if not fork_has_ended:
            self._isolated_flag[0] = 1  # the fork was killed, perhaps before it was isolated, which is not a failure
        return end

    def _finish(self, end: Exit, fds: list[int]) -> None:
        self._control.send(b"%d %d %d %d %d" % (*end, self._isolated_flag[0], self._is_clean()))
        _close_all(fds)  # after the answer, or the host would wake up twice: at the streams' EOF, and for the answer
        self._prepare()  # in advance, while the host evaluates the result

    def _ready(self, fds: tuple[int, ...], timeout_s: float | None = None) -> list[int]:
        """Wait until some of `fds` are readable, and return them."""
        poller = select.poll()
        for fd in fds:
            poller.register(fd, select.POLLIN)
        return list(dict(poller.poll(None if timeout_s is None else timeout_s * 1000)))

    def _prepare(self, *, has_new_server: bool = False) -> None:
        """Prepare for the next fork. Subclasses may override this."""

    def _enter(self, job: Job) -> None:
        """In a fork: leave the zygote's process group, and enter an empty working directory."""
        raise NotImplementedError

    def _drop_privileges(self, job: Job) -> None:
        """In a fork: apply the job's limits and the system-call filter, permanently."""
        raise NotImplementedError

    def _end_fork(self, pid: int) -> Exit:
        """Kill and reap a fork and all that it has started. Returns how the fork ended."""
        raise NotImplementedError

    def _is_clean(self) -> bool:
        """Whether the fork that ended left nothing that a later one could notice."""
        return True


def _renumber(fds: list[int]) -> None:
    """Renumber the job's descriptors from 0 on, and close all others."""
    for number, fd in enumerate(fds):
        os.dup2(fd, _FIRST_SPARE_FD + number)
    for number in range(len(fds)):
        os.dup2(_FIRST_SPARE_FD + number, number)
    os.closerange(len(fds), _FIRST_SPARE_FD + len(fds))


def _write_file(name: str, size: int) -> None:
    if "/" in name:
        os.makedirs(os.path.dirname(name), exist_ok=True)
    file = os.open(name, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o555)
    while size > 0:
        if not (sent := os.sendfile(file, FILES_FD, None, size)):
            raise OSError(errno.EIO, "a file is not whole")
        size -= sent
    os.close(file)


def _close_all(fds: Iterable[int]) -> None:
    for fd in fds:
        os.close(fd)
