"""A sandbox leaves no process and no descriptor, even if it is cancelled or its judge is killed."""

from __future__ import annotations

import contextlib
import os
import random
import resource
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from halo_forge.errors import Cancelled, JudgeError
from halo_forge.sandbox.base import RESULT_FD
from halo_forge.types import Execution
from support.judge.sandboxes import (
    EVERY_KIND,
    LIMITS,
    Box,
    box,
    children,
    fair_box,
    is_zygote,
    needs_python,
    opened,
    other_processes,
    shared,
)
from support.patience import SOON_S

pytestmark = pytest.mark.extended

__all__ = ["box", "fair_box", "other_processes", "shared"]  # fixtures


def guards() -> list[int]:
    """Those of them that stand by for a sandbox."""
    return [pid for pid in children() if b"sandbox.sweep" in Path(f"/proc/{pid}/cmdline").read_bytes()]


@pytest.fixture(params=EVERY_KIND)
def own_box(request: pytest.FixtureRequest, other_processes: None) -> Iterator[Box]:
    """For a test that cancels or closes it, or harms what stands by for it."""
    with opened(request.param) as made:
        yield made
    assert children() == []


def running(marker: str) -> list[int]:
    """Processes of this machine that have `marker` among their arguments."""
    found = []
    for entry in os.listdir("/proc"):
        with contextlib.suppress(OSError):
            if entry.isdigit() and marker.encode() in Path("/proc", entry, "cmdline").read_bytes().split(b"\0"):
                found.append(int(entry))
    return found


def until(condition: Callable[[], object], seconds: float = SOON_S * 3) -> bool:
    """Whether the condition comes true in time."""
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        if condition():
            return True
        time.sleep(0.01)
    return False


def test_cancel_ends_a_run_at_once(own_box: Box) -> None:
    timer = threading.Timer(0.3, own_box.cancel.set)
    timer.start()
    started = time.monotonic()
    with pytest.raises(Cancelled):
        own_box.sh("sleep 86399 & sleep 86399")
    assert time.monotonic() - started < LIMITS.wall_s
    timer.join()
    with pytest.raises(Cancelled):  # and nothing new starts
        own_box.sh("sleep 86399")


@pytest.mark.parametrize("own_box", ["fair-bubblewrap", "fair-unsafe"], indirect=True)
def test_cancel_at_any_moment_leaves_nothing(own_box: Box) -> None:
    """Also while the sandbox is still being set up."""
    chance = random.Random(3)
    for _ in range(25):
        own_box.cancel.clear()
        timer = threading.Timer(chance.random() * 0.03, own_box.cancel.set)
        timer.start()
        with contextlib.suppress(Cancelled):
            own_box.sh("exec sleep 0.1")
        timer.join()
        assert children() == guards()


@needs_python
def test_nothing_survives(box: Box) -> None:
    marker = f"86399.{os.getpid()}"
    source = f"""
import os, signal
for number in set(range(1, 65)) - {{signal.SIGCHLD}}:
    try: signal.signal(number, signal.SIG_IGN)
    except (OSError, ValueError): pass
for _ in range(3):
    if os.fork() == 0:
        os.setsid()
        if os.fork() == 0:
            os.execv("/usr/bin/sleep", ["sleep", "{marker}"])
        os._exit(0)
    os.wait()
print("started")
"""
    execution = box.python(source)
    assert execution.stdout == b"started\n"
    assert running(marker) == []


@pytest.mark.nightly(after=1)
def test_no_descriptor_is_leaked(fair_box: Box) -> None:
    fair_box.sh("true")
    before = sorted(os.listdir("/proc/self/fd"))
    for _ in range(20):
        fair_box.sh("cat; kill -9 $$", stdin=b"x" * 200_000, payload=b"x", wants_result=True, files={"a": b"a"})
    assert sorted(os.listdir("/proc/self/fd")) == before


@pytest.mark.nightly(after=1)
def test_eight_threads_side_by_side(fair_box: Box) -> None:
    def echo(number: int) -> tuple[int, Execution]:
        script = 'cat a; cat; echo "$0" >"/proc/self/fd/$1"; exit ' + str(number % 7)
        return number, fair_box.sh(
            script, RESULT_FD, stdin=b"%d" % number, files={"a": b"%d " % number}, wants_result=True
        )

    with ThreadPoolExecutor(8) as pool:
        for number, execution in pool.map(echo, range(64)):
            assert execution.stdout == b"%d %d" % (number, number)
            assert execution.exit_code == number % 7
            assert execution.result == b"sh\n"


def test_running_out_of_descriptors_is_a_judge_error(fair_box: Box) -> None:
    """At every point of a run; and it works again when there are some."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    before = set(map(int, os.listdir("/proc/self/fd")))
    free = [number for number in range(len(before) + 60) if number not in before]
    outcomes = set()
    for spare in range(0, 60, 2):
        resource.setrlimit(resource.RLIMIT_NOFILE, (free[spare], hard))
        try:
            outcomes.add(fair_box.sh("echo fine", payload=b"x", wants_result=True).stdout)
        except JudgeError:
            outcomes.add(b"")
        finally:
            resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))
        assert [pid for pid in children() if not is_zygote(pid)] == guards()
    assert outcomes == {b"", b"fine\n"}
    assert len(os.listdir("/proc/self/fd")) <= len(before) + 1


KILLED_JUDGE = """
import sys, threading
sys.path[:0] = {path!r}
from support.judge.sandboxes import Box
box = Box({kind!r})
def work(script, marker):
    while True:
        box.sh(script, marker)
threads = [threading.Thread(target=work, args=job) for job in {jobs!r}]
[thread.start() for thread in threads]
print("up", flush=True)
"""
KILLED_JOBS = {
    "sleeps": 'exec sleep "$1"',
    "is-busy": "while :; do :; done",
    "ignores-signals": "trap '' HUP INT TERM; while :; do :; done",
    "left-its-parent": '(setsid sh -c "setsid sleep $1 & exec sleep $1" &) ; exec sleep "$1"',
    "left-its-session-and-ended": 'setsid sleep "$1" & exec sleep 2',
    "short": "exit 0",  # so the moment is often one at which a sandbox is being set up
    "many": 'for i in 1 2 3 4 5 6 7 8; do sleep "$1" & done; wait',
}


def killed_judge(kind: str, jobs: list[tuple[str, str]]) -> subprocess.Popen[bytes]:
    """A process that runs these scripts, each with its argument, side by side and for ever."""
    script = KILLED_JUDGE.format(path=sys.path, kind=kind, jobs=jobs)
    judge = subprocess.Popen([sys.executable, "-c", script], stdout=subprocess.PIPE)
    assert judge.stdout is not None
    assert judge.stdout.readline() == b"up\n"
    return judge


def mentioning(words: str) -> list[int]:
    """Processes of this machine that have `words` somewhere in their arguments."""
    found = []
    for entry in os.listdir("/proc"):
        with contextlib.suppress(OSError):
            if entry.isdigit() and words.encode() in Path("/proc", entry, "cmdline").read_bytes():
                found.append(int(entry))
    return found


@pytest.mark.parametrize(
    ("jobs", "rounds"),
    [
        pytest.param([*KILLED_JOBS], 3, id="all"),
        *(
            pytest.param(
                [job] * 2 * len(os.sched_getaffinity(0)), 6 if job == "short" else 2, id=job, marks=pytest.mark.nightly
            )
            for job in KILLED_JOBS
        ),
    ],
)
@pytest.mark.parametrize("kind", ["fair-bubblewrap", "fair-unsafe"])
@pytest.mark.nightly(after=1)
def test_nothing_survives_a_judge_that_is_killed(kind: str, jobs: list[str], rounds: int) -> None:
    """At whatever moment: while a sandbox is set up, while a program runs, while it is taken down."""
    with opened(kind):
        pass
    chance = random.Random("".join(jobs))
    marker = f"86397.{os.getpid()}"  # begins an argument of every program, so of the bwrap around it too
    markers = {job: f"{marker}{number}" for number, job in enumerate(dict.fromkeys(jobs))}
    for _ in range(rounds):
        judge = killed_judge(kind, [(KILLED_JOBS[job], markers[job]) for job in jobs])
        time.sleep(chance.uniform(0.05, 0.4))
        for job in markers.keys() - {"short"}:
            assert until(lambda: set(mentioning(markers[job])) - {judge.pid}), job  # noqa: B023
        judge.kill()
        judge.communicate()
        assert until(lambda: mentioning(marker) == []), mentioning(marker)
        assert until(lambda: guards() == [])
        for pid in children():  # this process is a subreaper too, if it has had a sandbox
            os.waitpid(pid, 0)


def test_the_guard_goes_when_a_sandbox_is_closed(own_box: Box) -> None:
    assert len(guards()) == 1
    own_box.sandbox.close()
    assert guards() == []
    own_box.sandbox.close()


def test_a_sandbox_works_without_its_guard(own_box: Box) -> None:
    (guard,) = guards()
    os.kill(guard, signal.SIGKILL)
    assert own_box.sh("echo fine").stdout == b"fine\n"
