"""Runs a training as a child process, and stops it together with this process.

All its memory is then released before the next samples are generated. The child is in its own session and has SIGINT
blocked, so Ctrl-C is for this process alone. The kernel kills the child if this process is killed.
"""

from __future__ import annotations

import contextlib
import ctypes
import os
import signal
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator, Sequence
from functools import partial

from halo_forge.errors import Cancelled
from halo_forge.models.base import wait_briefly

_BEAT_S = 0.2
_PR_SET_PDEATHSIG = 1
_libc = ctypes.CDLL(None)


def listen(
    arguments: Sequence[str], cancel: threading.Event, hear: Callable[[str], None], log: int,
) -> int:  # fmt: skip
    """Run ``python -m`` with `arguments`, and return its exit status.

    Each line of standard output is passed to `hear`, and standard error is written to the file `log`.

    Raises:
        Cancelled: `cancel` was set. The child is killed at once, because its work cannot be resumed.
    """
    with _started(arguments, subprocess.PIPE, log) as process:
        assert process.stdout is not None
        stopper = threading.Thread(target=_kill_on, args=(process, cancel), daemon=True)
        stopper.start()
        for line in process.stdout:
            hear(line)
        status = process.wait()
        stopper.join()
    if cancel.is_set():
        raise Cancelled("stopped")
    return status


@contextlib.contextmanager
def _started(
    arguments: Sequence[str], stdout: int, stderr: int | None = None
) -> Iterator[subprocess.Popen[str]]:  # fmt: skip
    wait_briefly()
    with subprocess.Popen(
        [sys.executable, "-P", "-m", *arguments], stdin=subprocess.DEVNULL, stdout=stdout, stderr=stderr, text=True,
        start_new_session=True, preexec_fn=partial(_begin, os.getpid()),
    ) as process:  # fmt: skip
        try:
            yield process
        except BaseException:
            process.kill()
            raise


def _begin(parent: int) -> None:
    """Runs in the child: die with the parent, and block SIGINT."""
    signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGINT})
    _libc.prctl(_PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0)
    if os.getppid() != parent:  # the parent was killed before prctl took effect
        os._exit(1)


def _kill_on(process: subprocess.Popen[str], cancel: threading.Event) -> None:
    while process.poll() is None:
        if cancel.wait(_BEAT_S):
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            return
