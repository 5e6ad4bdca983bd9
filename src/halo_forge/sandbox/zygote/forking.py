"""The main loop of a zygote: a prestarted process in the sandbox that forks once for each command (a job).

A zygote starts here, and chooses the `Forker` that fits its sandbox.
"""

from __future__ import annotations

import ctypes
import marshal
import os

# Imported from `_signal` and `_socket`, because the enums of `signal` and `socket` would double the start-up time.
from _signal import SIG_DFL, SIGINT, SIGPIPE, SIGXFSZ, default_int_handler, getsignal, signal  # type: ignore[import-not-found]
from _socket import socket as Socket

from . import isolation
from .messages import MAX_BYTES

TYPE_CHECKING = False  # importing `typing` would slow down the zygote's start
if TYPE_CHECKING:
    from typing import NoReturn

    from .forker import Forker

_NOT_FOUND_STATUS, _NOT_STARTED_STATUS, _SIGNAL_STATUS_BASE = 127, 126, 128  # exit statuses, as in a shell


def run_programs(control_fd: int) -> None:
    """Run a zygote whose forks start any program. This saves the time to set up a sandbox for each program.

    In a fork, which is process 1, start the program, reap all children until it has ended, and exit with its status.
    The job's arguments are the number of environment variables, the variables as ``NAME=VALUE``, the program and its
    arguments.
    """
    if getsignal(SIGINT) is default_int_handler:
        signal(SIGINT, SIG_DFL)  # process 1 ignores signals with the default action, but Python's handler would run
    program, environment = _split_program(wait_for_job(control_fd, fork_is_init=True))
    isolation.call(*isolation.NOT_DUMPABLE)  # the program must not be able to write into this process's memory
    try:
        # Python ignores these two signals. posix_spawn() copies no memory.
        child = os.posix_spawn(program[0], program, environment, setsigdef=(SIGPIPE, SIGXFSZ))
    except OSError as error:
        _fail_to_start(program[0], error)
    while True:
        pid, status = os.wait()
        if pid == child:
            code = os.waitstatus_to_exitcode(status)
            os._exit(code if code >= 0 else _SIGNAL_STATUS_BASE - code)


def exec_programs(control_fd: int) -> None:
    """Run a zygote whose forks each exec an arbitrary program, for the sandbox without namespaces."""
    program, environment = _split_program(wait_for_job(control_fd))
    for number in (SIGPIPE, SIGXFSZ):  # Python ignores these
        signal(number, SIG_DFL)
    try:
        os.execve(program[0], program, environment)
    except OSError as error:
        _fail_to_start(program[0], error)


def _split_program(arguments: list[str]) -> tuple[list[str], dict[str, str]]:
    """The program with its arguments, and its environment, from the arguments of a job of `run_programs`."""
    count, *rest = arguments  # such as ["1", "HOME=/tmp", "/bin/ls", "-l"]
    return rest[int(count) :], dict(variable.split("=", 1) for variable in rest[: int(count)])


def _fail_to_start(program: str, error: OSError) -> NoReturn:
    """Exit as a shell does if it can't start a program."""
    os.write(2, os.fsencode(f"{program}: {error.strerror}\n"))
    os._exit(_NOT_FOUND_STATUS if isinstance(error, FileNotFoundError) else _NOT_STARTED_STATUS)


def wait_for_job(control_fd: int, *, fork_is_init: bool = False) -> list[str]:
    """Serve jobs until the host hangs up. Returns only in forks, once they are isolated, with the job's arguments.

    With `fork_is_init`, a fork is process 1 of its namespace, instead of an idle process (see `isolation`).
    """
    # Duplicated to get a low number: forks only close low ones (see `_renumber`), and the host may have passed any.
    control = Socket(fileno=os.dup(control_fd))
    os.close(control_fd)
    program, confinement = marshal.loads(control.recv(MAX_BYTES))  # seccomp filter, confinement settings
    zygote: Forker
    if confinement is None:
        from .namespaced import NamespacedForker

        zygote = NamespacedForker(control, program, fork_is_init=fork_is_init)
    else:
        from .confined import ConfinedForker

        zygote = ConfinedForker(control, program, confinement)
    # Leak a reference, so that the object is never freed. Freeing it in a fork would copy memory pages, and would
    # close descriptors whose numbers have been reused.
    ctypes.pythonapi.Py_IncRef(ctypes.py_object(zygote))
    while True:
        arguments = zygote.do_job()
        if arguments is not None:
            return arguments
