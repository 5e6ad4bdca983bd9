"""A long-lived tester, the sandboxed process that runs the tests (see `judging`), for many samples in turn.

The prestarted Python (the zygote) forks it once, and then forks a process for each solution (the candidate).
`halo_forge.sandbox.zygote.server` describes their messages. Forking a tester for every sample would take as long as
many suites do.

This tester runs only suites without lasting side effects (`halo_forge.verifiers.python.suites.is_repeatable`), each in
its own namespace, so no verdict depends on earlier samples. If anything unusual happens the process ends, and the
zygote starts a new one.
"""

from __future__ import annotations

import os
import resource
import sys
from _socket import CMSG_SPACE
from _socket import socket as Socket  # importing socket takes longer than many suites
from typing import NoReturn

from .judging import deny_process_inspection, judge
from .tester import Tester

_MAX_JOBS = 1000
_MAX_GROWTH_BYTES = 8 * 1024 * 1024  # restart after growing this much, which counts against the memory limit
_MAX_MESSAGE_BYTES, _FDS_PER_JOB, _FD_BYTES = 4096, 5, 4
_SEED_BYTES = 16
_DEV_NULL, _STDERR = 0, 2  # descriptors: stdin is /dev/null, and stderr is replaced for each job


def main(argv: list[str]) -> NoReturn:
    """Test samples until the zygote closes the connection."""
    deny_process_inspection()
    control = Socket(fileno=int(argv[1]))
    statm = os.open("/proc/self/statm", os.O_RDONLY)
    job_count, max_bytes = 0, _address_space_bytes(statm) + _MAX_GROWTH_BYTES
    while True:
        message, ancillary, _, _ = control.recvmsg(_MAX_MESSAGE_BYTES, CMSG_SPACE(_FDS_PER_JOB * _FD_BYTES))
        if not message:
            os._exit(0)
        # A job is its CPU time limit in seconds, with five descriptors attached (SCM_RIGHTS).
        fds = memoryview(ancillary[0][2]).cast("i").tolist()
        cpu_before_s = _limit_cpu_time(int(message))
        os.dup2(fds[0], _STDERR)
        if "random" in sys.modules:
            sys.modules["random"].seed(int.from_bytes(os.urandom(_SEED_BYTES), "big"))  # as in every new process
        payload_fd, result_fd, reader, writer = fds[1:]
        tester = Tester(reader, writer, lambda timeout_s: _exit_code(control, timeout_s))
        judge(tester, payload_fd, result_fd)
        # Objects that the suite left behind must not send requests to the next candidate, which uses the same numbers.
        tester.gone = "was judged"
        job_count += 1
        usage = resource.getrusage(resource.RUSAGE_SELF)
        is_last = job_count == _MAX_JOBS or _address_space_bytes(statm) > max_bytes
        used_us = round((usage.ru_utime + usage.ru_stime - cpu_before_s) * 1e6)
        control.send(b"%d %s" % (used_us, b"last" if is_last else b"more"))
        os.dup2(_DEV_NULL, _STDERR)
        for fd in fds:  # close last, so that the candidate has less time to react to the closed pipes
            os.close(fd)


def _exit_code(control: Socket, timeout_s: float) -> int | None:
    """The candidate's exit code, or minus its signal, as reported by the zygote; ``None`` if it still runs."""
    control.send(b"%f" % timeout_s)
    status = control.recv(_MAX_MESSAGE_BYTES)
    return int(status) if status else None


def _address_space_bytes(statm: int) -> int:
    return int(os.pread(statm, _MAX_MESSAGE_BYTES, 0).split()[0]) * resource.getpagesize()  # the first field, in pages


def _limit_cpu_time(limit_s: int) -> float:
    """Limit the CPU time to `limit_s` more seconds; returns the seconds used so far."""
    usage = resource.getrusage(resource.RUSAGE_SELF)
    cpu_before_s = usage.ru_utime + usage.ru_stime
    _, hard = resource.getrlimit(resource.RLIMIT_CPU)
    soft = int(cpu_before_s) + 1 + limit_s  # the kernel counts whole seconds, so round up
    resource.setrlimit(resource.RLIMIT_CPU, (soft if hard == resource.RLIM_INFINITY else min(soft, hard), hard))
    return cpu_before_s
