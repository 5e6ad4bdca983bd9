"""Runs a Python solution on many inputs in one sandbox, with a fork for each input.

This runs in the sandbox, called by `entry`; `halo_forge.verifiers.python.batches` is the host's side. Only the simple
case is handled: a run that ends soon, prints little and leaves no file or process behind. After any other run the batch
ends, and the remaining inputs get a sandbox each.

This process needs no protection from the solution: it knows no expected output, and all runs together stay within the
limits of a single run.
"""

from __future__ import annotations

import ctypes
import gc
import marshal
import os
import select
import struct
import time
from collections.abc import Iterable

from .exiting import quick_exit

HEADER = struct.Struct("<iddqII")  # per run: exit code, CPU and elapsed seconds, peak KiB, sizes of stdout and stderr
MAX_BYTES = 256 * 1024  # the limit for one input, and for each output stream of a run
_MAX_RUN_S = 0.25  # elapsed time; for a longer run, the overhead of a separate sandbox hardly matters
_SIGKILL, _PR_SET_CHILD_SUBREAPER = 9, 36
_READ_BYTES = 65536
_INPUT_FILE = "stdin"
# Imported before forking: that takes longer than most runs, and a run can't notice it (`random` reseeds in each fork).
_SLOW_IMPORTS = frozenset({"array", "dataclasses", "datetime", "decimal", "fractions", "queue", "random", "statistics"})
_prctl = ctypes.CDLL(None).prctl


def fork_for_each_input(payload_fd: int, result_fd: int, names: Iterable[str]) -> None:
    """Fork once for each input, and write the results of the runs to `result_fd`.

    Returns only in the forks, with their standard streams set up. The parent exits.

    Args:
        payload_fd: holds the inputs, and the seconds after which no further run is started.
        names: the names that the program uses, from which its imports are guessed.
    """
    with open(payload_fd, "rb") as file:
        inputs, budget_s = marshal.loads(file.read())
    deadline = time.monotonic() + budget_s
    for name in _SLOW_IMPORTS.intersection(names):
        __import__(name)
    if _prctl(_PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) != 0:  # so that `_has_children` sees what a run has left
        os._exit(0)
    quick_exit.enable()
    gc.freeze()  # otherwise a fork's garbage collector would touch, and so copy, every page
    initial_files = _snapshot_files()
    for stdin in inputs:
        streams = (_input_file(stdin), *os.pipe(), *os.pipe())
        child_fds, parent_fds = streams[::2], streams[1::2]  # stdin, stdout and stderr; the pipes' reading ends
        started = time.monotonic()
        pid = os.fork()
        if pid == 0:
            for number, fd in enumerate(child_fds):
                os.dup2(fd, number)
            for fd in (*streams, result_fd):
                os.close(fd)
            return
        for fd in child_fds:
            os.close(fd)
        result = _collect_result(pid, parent_fds, started)
        if result is None:
            break
        os.write(result_fd, result)
        if time.monotonic() > deadline or _has_children() or _snapshot_files() != initial_files:
            break
    os._exit(0)


def _input_file(content: bytes) -> int:
    """A regular file without a name, open for reading."""
    writer = os.open(_INPUT_FILE, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o444)
    if os.write(writer, content) != len(content):  # out of space, so end the batch
        os._exit(0)
    os.close(writer)
    reader = os.open(_INPUT_FILE, os.O_RDONLY)
    os.unlink(_INPUT_FILE)
    return reader


def _collect_result(pid: int, pipes: tuple[int, ...], started: float) -> bytes | None:
    """The result of a run; ``None`` if it takes too long, prints too much or is killed."""
    outputs = dict.fromkeys(pipes, b"")
    still_open = list(pipes)
    while still_open:
        ready, _, _ = select.select(still_open, (), (), max(0.0, started + _MAX_RUN_S - time.monotonic()))
        if not ready:
            return None
        for fd in ready:
            if chunk := os.read(fd, _READ_BYTES):
                outputs[fd] += chunk
            else:
                still_open.remove(fd)
                os.close(fd)
            if len(outputs[fd]) > MAX_BYTES:
                return None
    _, status, usage = os.wait4(pid, 0)
    code = os.waitstatus_to_exitcode(status)
    if code == -_SIGKILL:  # perhaps because the machine ran out of memory
        return None
    stdout, stderr = outputs.values()
    measurements = (usage.ru_utime + usage.ru_stime, time.monotonic() - started, usage.ru_maxrss)
    return HEADER.pack(code, *measurements, len(stdout), len(stderr)) + stdout + stderr


def _has_children() -> bool:
    try:
        os.waitpid(-1, os.WNOHANG)
    except ChildProcessError:
        return False
    return True


def _snapshot_files() -> list[object]:
    """A snapshot of the directories that a run can write to. Comparing two shows whether a run has changed a file."""
    snapshot: list[object] = [os.stat(".").st_mode]
    for name in os.listdir():
        status = os.stat(name)
        snapshot.append((name, status.st_ino, status.st_mode, status.st_size, status.st_ctime_ns))
    if os.access("/dev/shm", os.R_OK | os.W_OK):
        try:
            snapshot += os.listdir("/dev/shm")
        except PermissionError:  # a sandbox may forbid what the permissions allow
            snapshot.append(None)
    return snapshot
