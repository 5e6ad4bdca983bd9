"""A child process, and all that it starts, ends with its parent and with nothing else."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

import psutil
import pytest

from halo_forge._util.processes.child import Child, python_module
from support.patience import SOON_S

PARENT = """
import os, sys, time
from halo_forge._util.processes.child import Child
child = Child(["/bin/sh", "-c", "sleep 100 & echo $$ $!; wait"], stdout=-1, grace_s=int(sys.argv[1]))
if (fork := os.fork()) == 0:
    time.sleep(100)
print(fork, child.process.stdout.readline().decode(), flush=True)
time.sleep(100)
"""


def is_running(pid: int) -> bool:
    with suppress(psutil.NoSuchProcess):
        return psutil.Process(pid).status() != psutil.STATUS_ZOMBIE
    return False


@pytest.mark.parametrize("grace_s", [0, 1])
def test_a_killed_parent_takes_child_and_grandchild_along_although_its_fork_lives(grace_s: int) -> None:
    with subprocess.Popen([sys.executable, "-c", PARENT, str(grace_s)], stdout=subprocess.PIPE) as parent:
        fork, *started = map(int, parent.stdout.readline().split())
        parent.kill()
    try:
        deadline = time.monotonic() + SOON_S
        while any(map(is_running, started)):
            assert time.monotonic() < deadline
            time.sleep(0.02)
        assert is_running(fork)
    finally:
        os.kill(fork, signal.SIGKILL)


def test_a_child_outlives_the_thread_that_started_it() -> None:
    with ThreadPoolExecutor(1) as pool:
        child = pool.submit(Child, ["cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE).result()
    with child:
        assert child.process.communicate(b"here")[0] == b"here"


def test_nothing_is_left_of_a_closed_child_or_of_one_that_cannot_start() -> None:
    own = psutil.Process()
    before = own.children(), own.num_fds()
    with Child(["sleep", "100"]) as child:
        pass
    child.close()
    child.kill()
    with pytest.raises(FileNotFoundError):
        Child(["/no/such/program"])
    assert (own.children(), own.num_fds()) == before


def test_a_file_in_the_working_directory_shadows_no_library(tmp_path: Path) -> None:
    (tmp_path / "json.py").write_text("raise SystemExit(7)")
    with Child(python_module("json.tool", "--help"), cwd=tmp_path, stdout=subprocess.DEVNULL) as child:
        assert child.process.wait() == 0
