"""Starts the ranks of a training on several GPUs: ``python -m halo_forge.training.trainer.launch JOB``.

Unlike those of torchrun, they stay in this process's group, so whatever ends the training ends them all. No
configuration of accelerate is read. This process ends as the first rank that fails, after naming it: ``{"ended": 1}``.
"""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
from pathlib import Path

from halo_forge._util.processes.child import python_module
from halo_forge.models.hardware.cards import worker_environment
from halo_forge.sandbox.zygote import syscalls
from halo_forge.training.job import Job

_LOOPBACK = {"GLOO_SOCKET_IFNAME": "lo", "NCCL_SOCKET_IFNAME": "lo"}  # no other machine needs to reach a rank


def main(path: str) -> int:
    count = Job.read(Path(path)).processes
    # The ranks find each other through a file, so they need no fixed port. This one can't be left behind by a kill.
    rendezvous = syscalls.memfd_create("ranks")
    running = {}
    for rank in range(count):
        command = python_module("halo_forge.training.trainer", path, str(rank), f"/proc/self/fd/{rendezvous}")
        process = subprocess.Popen(command, env=_LOOPBACK | worker_environment(rank, count), pass_fds=[rendezvous])
        running[process.pid] = rank, process

    status = 0
    while running and not status:
        pid, how = os.wait()
        rank, _ = running.pop(pid)
        status = os.waitstatus_to_exitcode(how)

    for _, process in running.values():
        process.kill()
        process.wait()  # a new start needs its memory
    if status:
        os.write(1, f"{json.dumps({'ended': rank})}\n".encode())
    if status < 0:
        signal.raise_signal(-status)
    return status


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]))
