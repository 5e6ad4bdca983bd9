"""How zygotes are started, replaced and ended."""

from __future__ import annotations

import contextlib
import os
import resource
import signal
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

import pytest

from halo_forge.errors import JudgeError
from halo_forge.sandbox import proc
from halo_forge.sandbox.base import Command, ResourceLimits
from halo_forge.sandbox.bubblewrap import BubblewrapSandbox
from halo_forge.types import Case, Language, Limits, Outcome, Problem
from halo_forge.verifiers.base import JudgeContext
from halo_forge.verifiers.python.verifier import PythonVerifier
from support.judge.zygotes import (
    ANSWERS,
    SUITE,
    Both,
    both,
    in_a_fork,
    lives,
    started_afresh,
    verdict_of,
)

pytestmark = pytest.mark.extended

__all__ = ["both"]  # fixtures

INTERRUPTED = """import contextlib, os, signal, sys, threading, time
from halo_forge.sandbox import proc
from halo_forge.sandbox.bubblewrap import BubblewrapSandbox
from halo_forge.types import Case, Language, Limits, Problem, Sample
from halo_forge.verifiers.base import JudgeContext
from halo_forge.verifiers.python.verifier import PythonVerifier

signal.signal(signal.SIGINT, signal.default_int_handler)  # who runs the tests may ignore it
interrupted, begun = threading.Event(), []

def waits(frame):
    return frame is not None and (frame.f_code.co_name == 'result' or waits(frame.f_back))

def late(kind):
    while not waits(sys._current_frames()[threading.main_thread().ident]):
        time.sleep(0.01)
    signal.pthread_kill(threading.main_thread().ident, signal.SIGINT)
    interrupted.wait()
    begun.append(start(kind))
    return begun[-1]

with contextlib.closing(BubblewrapSandbox()) as sandbox:
    verifier = PythonVerifier(JudgeContext(sandbox, Limits()))
    start, sandbox._zygotes.start = sandbox._zygotes.start, late
    problem = Problem('any', '', Language.PYTHON, cases=(Case('', '1\\n'),))
    with contextlib.suppress(KeyboardInterrupt):
        print(verifier.verify(problem, Sample('any', 0, 'print(1)')))
    interrupted.set()
    sandbox._zygotes._starter.shutdown()
    print('sent away' if begun[0].control.fileno() == -1 else 'still there')
print(proc.children(os.getpid()))
"""
ASKED = """import contextlib, os, signal, threading, time
from halo_forge.sandbox import proc
from halo_forge.sandbox.bubblewrap import BubblewrapSandbox
from halo_forge.sandbox.zygote_host import RunningZygote
from halo_forge.types import Case, Language, Limits, Problem, Sample
from halo_forge.verifiers.base import JudgeContext
from halo_forge.verifiers.python.verifier import PythonVerifier

signal.signal(signal.SIGINT, signal.default_int_handler)
problem = Problem('any', '', Language.PYTHON, cases=(Case('', '1\\n'),))
fork, processes, runs = RunningZygote.fork, RunningZygote.processes, []

def counted(self, job, fds, niceness):
    runs.append(job)
    fork(self, job, fds, niceness)

def interrupt(zygote):
    time.sleep(0.2)
    signal.pthread_kill(threading.main_thread().ident, signal.SIGINT)
    time.sleep(0.2)
    os.kill(zygote, signal.SIGCONT)

def unanswered(self, number):
    RunningZygote.processes = processes
    os.kill(zygote, signal.SIGSTOP)
    threading.Thread(target=interrupt, args=(zygote,)).start()
    return processes(self, number)

with contextlib.closing(BubblewrapSandbox()) as sandbox:
    verifier = PythonVerifier(JudgeContext(sandbox, Limits()))
    verifier.verify(problem, Sample('any', 0, 'print(1)'))
    (kept,) = (zygote for waiting in sandbox._zygotes._idle.values() for zygote in waiting)
    zygote, before = proc.tree(kept.process.pid)[2], len(os.listdir('/proc/self/fd'))
    RunningZygote.fork, RunningZygote.processes = counted, unanswered
    try:
        print(verifier.verify(problem, Sample('any', 0, 'import time; time.sleep(2); print(1)')))
    except KeyboardInterrupt:
        left = len(os.listdir('/proc/self/fd')) > before
        print('interrupted,', 'run once,' if len(runs) == 1 else runs, 'something' if left else 'nothing', 'left open')
"""


def test_processes_are_kept_ready_when_many_commands_need_them() -> None:
    both = Both()
    with contextlib.closing(both.sandbox):
        context, command = both.forked._context, started_afresh(both)
        kept = []
        for _ in range(5):
            assert context.run(command).exit_code == 0
            kept.append(len(both.zygotes()))
    assert kept == [0, 0, 0, 1, 1]


def test_a_zygote_that_is_killed_with_a_job_unread_is_replaced(both: Both) -> None:
    assert verdict_of(both.forked, SUITE, ANSWERS["right"]).outcome is Outcome.ACCEPTED
    (first,) = both.zygotes()
    zygote = proc.tree(first)[2]
    os.kill(zygote, signal.SIGSTOP)
    killing = threading.Timer(0.05, os.kill, (zygote, signal.SIGKILL))
    killing.start()
    assert verdict_of(both.forked, SUITE, ANSWERS["right"]).outcome is Outcome.ACCEPTED
    killing.join()
    assert both.zygotes() != [first]


def test_who_is_interrupted_while_the_zygote_is_asked_does_not_run_it_again() -> None:
    done = subprocess.run([sys.executable, "-c", ASKED], capture_output=True, text=True, check=False, timeout=120)
    assert (done.stdout, done.stderr, done.returncode) == ("interrupted, run once, nothing left open\n", "", 0)


def test_a_zygote_has_no_more_rights_than_it_needs(both: Both) -> None:
    if os.geteuid() != 0:
        pytest.skip("an ordinary user's zygotes have rights in their own user namespace alone")
    source = """
from halo_forge.sandbox.bubblewrap import BubblewrapSandbox
from halo_forge.verifiers.python.verifier import PythonVerifier
from halo_forge.verifiers.base import JudgeContext
from halo_forge.types import Language, Limits
from halo_forge.sandbox import proc
sandbox = BubblewrapSandbox()
PythonVerifier(JudgeContext(sandbox, Limits())).prepare(frozenset({Language.PYTHON}))
for zygotes in sandbox._zygotes._idle.values():
    for zygote in zygotes:
        status = open(f"/proc/{proc.tree(zygote.process.pid)[2]}/status").read()
        print(status.split("CapPrm:")[1].split()[0])
sandbox.close()
"""
    done = subprocess.run([sys.executable, "-c", source], capture_output=True, text=True, check=True)
    assert {int(said, 16) for said in done.stdout.split()} == {0x2001C0}


def test_a_zygote_that_a_nicer_thread_started_serves_others(caplog: pytest.LogCaptureFixture) -> None:
    both = Both()

    def politely() -> None:
        os.setpriority(os.PRIO_PROCESS, threading.get_native_id(), 19)
        both.execution(both.forked, "print(1)\n")

    with contextlib.closing(both.sandbox):
        thread = threading.Thread(target=politely)
        thread.start()
        thread.join()
        assert both.execution(both.forked, "print(2)\n").stdout == b"2\n"
        assert both.zygotes()
    assert not caplog.records


def test_a_fork_of_the_host_leaves_the_zygotes_alone(both: Both) -> None:
    both.execution(both.forked, "print(1)\n")
    before = both.zygotes()
    child = os.fork()
    if child == 0:
        try:
            both.sandbox._zygotes.close()
            both.execution(both.forked, "print(2)\n")
        except JudgeError:
            os._exit(0)
        finally:
            os._exit(1)
    assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 0
    assert both.execution(both.forked, "print(3)\n").stdout == b"3\n"
    assert both.zygotes() == before


def test_forks_of_a_nice_thread_are_nice_among_sessions_too(both: Both) -> None:
    def judged() -> int:
        os.setpriority(os.PRIO_PROCESS, threading.get_native_id(), 3)
        both.execution(both.forked, "print(1)\n")
        return both.zygotes()[-1]  # the one that was used

    with ThreadPoolExecutor(1) as pool:
        zygote = pool.submit(judged).result()
    inner = proc.tree(zygote)[-1]
    if not Path(f"/proc/{inner}/autogroup").exists():
        pytest.skip("this kernel shares CPUs only among processes")
    assert Path(f"/proc/{inner}/autogroup").read_text().endswith(" nice 3\n")


def test_a_zygote_that_was_killed_is_replaced(both: Both) -> None:
    both.execution(both.forked, "print(1)\n")
    before = both.zygotes()
    inner = [proc.tree(pid)[2] for pid in before]
    for pid in before:
        os.kill(pid, signal.SIGKILL)
    while any(lives(pid) for pid in inner):
        time.sleep(0.01)
    assert both.execution(both.forked, "print(2)\n").stdout == b"2\n"
    assert both.zygotes()
    assert not set(both.zygotes()) & set(before)


def test_a_program_that_a_fork_cannot_start_is_started_afresh() -> None:
    # With root's user ids, the fork itself takes the one process that is allowed.
    limits = ResourceLimits(cpu_s=5, memory_mb=256, output_bytes=1024, file_mb=1, tmp_mb=1, processes=1)
    with contextlib.closing(BubblewrapSandbox()) as sandbox:
        context = JudgeContext(sandbox, Limits())
        assert {context.run(Command(("/usr/bin/true",), limits)).exit_code for _ in range(6)} == {0}


def test_where_no_zygote_works_commands_start_afresh(caplog: pytest.LogCaptureFixture) -> None:
    with contextlib.closing(BubblewrapSandbox()) as sandbox:
        verifier = PythonVerifier(JudgeContext(sandbox, Limits()))
        verifier._zygote = replace(verifier._zygote, start=replace(verifier._zygote.start, argv=("/usr/bin/false",)))
        for _ in range(2):
            verdict = verdict_of(verifier, Problem("any", "", Language.PYTHON, cases=(Case("", "1\n"),)), "print(1)\n")
            assert verdict.outcome is Outcome.ACCEPTED
    assert [record.levelname for record in caplog.records] == ["WARNING"]


def test_a_command_that_no_fork_can_run_leaves_the_forks_to_others(caplog: pytest.LogCaptureFixture) -> None:
    both = Both()
    with contextlib.closing(both.sandbox):
        command = in_a_fork(started_afresh(both))
        assert both.sandbox.run(command).exit_code == 0
        with pytest.raises(JudgeError):
            both.sandbox.run(replace(command, files={**command.files, "a": b"", "a/b": b""}))
        assert both.sandbox.run(command).exit_code == 0
        assert both.zygotes()
    assert not caplog.messages


def test_a_zygote_that_lacks_descriptors_to_start_is_a_judge_error(both: Both) -> None:
    command = in_a_fork(started_afresh(both))
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (0, hard))
    try:
        with pytest.raises(JudgeError, match="the sandbox failed: Too many open files"):
            both.sandbox.run(command)
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))
    assert both.sandbox.run(command).exit_code == 0


def test_nothing_is_left_when_the_sandbox_is_closed() -> None:
    before = set(proc.children(os.getpid()))
    descriptors = len(os.listdir("/proc/self/fd"))
    sandbox = BubblewrapSandbox()
    verifier = PythonVerifier(JudgeContext(sandbox, Limits()))
    verdict_of(verifier, Problem("any", "", Language.PYTHON, cases=(Case("", "1\n"),)), "print(1)\n")
    sandbox.close()
    assert set(proc.children(os.getpid())) <= before
    assert len(os.listdir("/proc/self/fd")) <= descriptors


def test_one_that_nobody_waits_for_any_more_is_sent_away() -> None:
    done = subprocess.run([sys.executable, "-c", INTERRUPTED], capture_output=True, text=True, check=False, timeout=120)
    assert (done.stdout, done.stderr, done.returncode) == ("sent away\n[]\n", "", 0)


def test_a_session_stands_back_no_longer_than_its_forks(both: Both) -> None:
    """Also where the kernel takes only a few changes a second."""
    looks = b"print(open('/proc/self/autogroup').read())"
    afresh = started_afresh(both)
    command = replace(afresh, files={**afresh.files, "main.py": looks}, zygote=both.forked._zygote)
    if not Path("/proc/self/autogroup").exists():
        pytest.skip("this kernel shares CPUs only among processes")
    said = []
    for niceness in (0, 6, 0):
        for _ in range(3):
            time.sleep(0.15)
            ran = both.sandbox.run(replace(command, niceness=niceness))
        said.append(ran.stdout.split()[-1])
    assert said == [b"0", b"6", b"0"]
