"""What every sandbox promises of exit statuses, streams and limits. Real processes, no mocks."""

from __future__ import annotations

import os
import random
import signal
import subprocess
import sys
import tempfile
import threading
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

import pytest

from halo_forge.sandbox.base import PAYLOAD_FD, RESULT_FD, Command, Tier
from halo_forge.types import Execution, KilledBy
from support.judge.sandboxes import (
    LIMITS,
    Box,
    box,
    fair_box,
    needs_python,
    other_processes,
    shared,
    strict,
)

pytestmark = pytest.mark.extended

__all__ = ["box", "fair_box", "other_processes", "shared", "strict"]  # fixtures


# How a run ends


@pytest.mark.parametrize("status", [0, 1, 3, 126, 127, 128, 200, 255])
def test_exit_status(box: Box, status: int) -> None:
    execution = box.sh(f"exit {status}")
    assert (execution.exit_code, execution.killed_by) == (status, None)


def test_status_that_can_not_be_a_signal_is_none(box: Box) -> None:
    assert box.sh("exit 255").signal is None
    assert box.sh("exit 3").signal is None


@pytest.mark.parametrize("number", [signal.SIGSEGV, signal.SIGABRT, signal.SIGKILL, signal.SIGTERM])
def test_signal(box: Box, number: signal.Signals) -> None:
    execution = box.sh(f"kill -{int(number)} $$")
    assert (execution.signal, execution.killed_by) == (number, None)
    assert execution.exit_code != 0


def test_program_that_is_not_there(box: Box) -> None:
    execution = box.sandbox.run(Command(argv=("/usr/bin/no-such-program",), limits=LIMITS))
    assert execution.exit_code not in (0, None)


def test_times_and_memory_are_measured(box: Box) -> None:
    execution = box.sh("sleep 1")
    assert 1 <= execution.wall_s < LIMITS.wall_s
    assert 0 < execution.cpu_s < 0.9
    assert execution.peak_rss_mb is not None
    assert 0.1 < execution.peak_rss_mb < 100


# Input and output


@pytest.mark.quick
def test_streams(box: Box) -> None:
    execution = box.sh("cat; echo error >&2", stdin=b"some\0input\xff\n")
    assert execution.stdout == b"some\0input\xff\n"
    assert execution.stderr == b"error\n"
    assert not execution.truncated


def test_much_input_comes_back_whole(box: Box) -> None:
    content = random.Random(1).randbytes(900_000)
    assert box.sh("cat", stdin=content).stdout == content


def test_standard_input_is_a_file_even_if_it_is_empty(box: Box) -> None:
    assert box.sh("test -f /dev/stdin && cat && echo end").stdout == b"end\n"


@needs_python
def test_standard_input_has_a_size_and_can_be_mapped_and_read_again(box: Box) -> None:
    source = (
        "import mmap, os\nsize = os.fstat(0).st_size\nwhole = os.read(0, size)\nos.lseek(0, 0, os.SEEK_SET)\n"
        "maps = [mmap.mmap(0, 0, access=access)[:] for access in (mmap.ACCESS_READ, mmap.ACCESS_COPY)]\n"
        "print(size, len(whole), [whole, whole] == maps, whole == os.read(0, size))"
    )
    execution = box.python(source, stdin=random.Random(3).randbytes(3_000_000))
    assert (execution.stdout, execution.stderr) == (b"3000000 3000000 True True\n", b"")


def test_standard_input_can_not_be_changed(box: Box) -> None:
    script = "echo a >&0; echo b >>/dev/stdin; echo c 1<>/dev/stdin; truncate -s 1 /dev/stdin; cat"
    assert box.sh(script, stdin=b"input").stdout == b"input"


def test_two_commands_talk_through_crossed_pipes(box: Box) -> None:
    def run(script: str, streams: tuple[int, int]) -> Execution:
        try:
            return box.sh(script, streams=streams)
        finally:
            for fd in streams:
                os.close(fd)

    questions, answers = os.pipe(), os.pipe()
    with ThreadPoolExecutor(2) as pool:
        asks = pool.submit(run, "echo 20; read n; echo $n >&2", (answers[0], questions[1]))
        doubles = pool.submit(run, "while read n; do echo $((2 * n)) >/dev/stdout; done", (questions[0], answers[1]))
    assert (asks.result().stdout, asks.result().stderr) == (b"", b"40\n")
    assert (doubles.result().exit_code, doubles.result().killed_by) == (0, None)  # it saw the end of its input


def test_input_that_is_never_read(box: Box) -> None:
    execution = box.sh("echo done", stdin=b"x" * 10_000_000)
    assert (execution.stdout, execution.exit_code) == (b"done\n", 0)


def test_input_that_is_closed_early(box: Box) -> None:
    execution = box.sh("head -c 5; exec 0<&-; sleep 0.1; echo done", stdin=b"x" * 10_000_000)
    assert (execution.stdout, execution.exit_code) == (b"xxxxxdone\n", 0)


def test_output_that_is_closed_early(box: Box) -> None:
    execution = box.sh("echo one; exec 1>&- 2>&-; sleep 0.1; exit 4")
    assert (execution.stdout, execution.exit_code) == (b"one\n", 4)


def test_a_daemon_that_holds_the_pipes_is_not_waited_for(box: Box) -> None:
    execution = box.sh("setsid sleep 86399 & echo done")
    assert (execution.stdout, execution.exit_code) == (b"done\n", 0)
    assert execution.wall_s < LIMITS.wall_s


def test_payload_and_result(box: Box) -> None:
    script = 'cat "/proc/self/fd/$1" >"/proc/self/fd/$2"; echo tail >>"/proc/self/fd/$2"'
    payload = random.Random(2).randbytes(200_000)
    execution = box.sh(script, PAYLOAD_FD, RESULT_FD, payload=payload, wants_result=True)
    assert execution.result == payload + b"tail\n"


def test_no_result_is_an_empty_one(box: Box) -> None:
    assert box.sh("true", wants_result=True).result == b""
    assert box.sh("true").result == b""


def test_no_other_descriptor_is_inherited(box: Box) -> None:
    execution = box.sh("exec ls /proc/self/fd", payload=b"x", wants_result=True)
    assert len(execution.stdout.split()) <= 6  # three streams, payload, result, and the directory


def test_files(box: Box) -> None:
    script = "cat a.txt d/e/b.txt; ./run; pwd"
    files = {"a.txt": b"a", "d/e/b.txt": b"b\n", "run": b"#!/bin/sh\necho ran\n"}
    lines = box.sh(script, files=files).stdout.decode().splitlines()
    assert lines[:2] == ["ab", "ran"]
    assert lines[2].startswith("/tmp")


def test_environment_is_our_own(box: Box, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SECRET_KEY", "hf_secret")
    execution = box.sh("exec env", env={"ADDED": "1"})
    names = {line.partition("=")[0] for line in execution.stdout.decode().splitlines()}
    assert names - {"HALO_FORGE_JOB"} == {"PATH", "HOME", "TMPDIR", "LC_ALL", "PWD", "ADDED"}


# Limits


def test_cpu_limit(box: Box) -> None:
    execution = box.sh("while :; do :; done", limits=replace(LIMITS, cpu_s=0.3))
    assert execution.killed_by is KilledBy.CPU
    assert execution.exit_code in (None, 128 + signal.SIGXCPU)  # by the system, should we be late
    assert 0.3 <= execution.cpu_s < 2.0


def test_cpu_limit_of_many_processes(fair_box: Box) -> None:
    execution = fair_box.sh(
        "for i in 1 2 3 4 5 6; do while :; do :; done & done; wait", limits=replace(LIMITS, cpu_s=0.4)
    )
    assert execution.killed_by is KilledBy.CPU


@needs_python
@pytest.mark.parametrize(
    ("source", "used_s"),
    [
        ("spin(0.3); spin(0.3)", 0.5),
        ("for _ in range(3):\n    if os.fork() == 0:\n        spin(0.2); os._exit(0)\n    os.wait()", 0.5),
        (
            "threads = [threading.Thread(target=spin_thread, args=(0.2,)) for _ in range(3)]\n"
            "[t.start() for t in threads]; [t.join() for t in threads]",
            0.5,
        ),
        (
            "signal.signal(signal.SIGCHLD, signal.SIG_IGN)\nfor _ in range(2):\n    pid = os.fork()\n    if pid == 0:\n"
            "        spin(0.8); os._exit(0)\n    while os.path.exists(f'/proc/{pid}'): time.sleep(0.01)",
            0.9,
        ),
    ],
    ids=["itself", "children", "threads", "forgotten-children"],
)
def test_cpu_time_is_counted(fair_box: Box, source: str, used_s: float) -> None:
    """0.6 s are used, however they are spread; and 1.6 s where only looks now and then can tell."""
    head = (
        "import os, signal, threading, time\n"
        "def spin(s, clock=time.process_time):\n    end = clock() + s\n    while clock() < end: pass\n"
        "def spin_thread(s): spin(s, time.thread_time)\n"
    )
    execution = fair_box.python(head + source)
    assert execution.exit_code == 0
    assert used_s <= execution.cpu_s < 3.0


@needs_python
@pytest.mark.nightly(after=1)
def test_waiting_for_a_processor_is_not_being_late(strict: Box) -> None:
    """Beside twice as many busy processes as processors, at the priority that judging has beside a model."""
    source = "import time\nwhile time.process_time() < 0.1: pass\nprint('done')"
    limits = replace(LIMITS, cpu_s=0.5)
    found: list[Execution] = []

    def judge() -> None:
        os.setpriority(os.PRIO_PROCESS, threading.get_native_id(), 17)
        found.append(strict.python(source, limits))

    count = 2 * len(os.sched_getaffinity(0))
    busy = [subprocess.Popen([sys.executable, "-c", "while True: pass"], start_new_session=True) for _ in range(count)]
    try:
        thread = threading.Thread(target=judge)
        thread.start()
        thread.join()
    finally:
        for process in busy:
            process.kill()
            process.wait()
    (execution,) = found
    assert execution.stdout == b"done\n"
    if execution.wall_s <= limits.wall_s:
        pytest.skip("this kernel gave it a CPU anyway, so it proves nothing")


@needs_python
def test_much_that_is_written_last_is_read_whole(box: Box) -> None:
    source = (
        "import fcntl, os\nfor fd in (1, 2):\n    fcntl.fcntl(fd, fcntl.F_SETPIPE_SZ, 1 << 20)\n"
        "for fd in (1, 2):\n    assert os.write(fd, b'x' * 900_000) == 900_000"
    )
    execution = box.python(source)
    assert (execution.exit_code, execution.killed_by) == (0, None), execution.stderr[-200:]
    assert len(execution.stdout) == len(execution.stderr) == 900_000


@pytest.mark.parametrize(
    "fair_box", ["fair-bubblewrap", pytest.param("fair-unsafe", marks=pytest.mark.nightly)], indirect=True
)
def test_wall_limit_ends_what_sleeps(fair_box: Box) -> None:
    limits = replace(LIMITS, cpu_s=0.5)
    execution = fair_box.sh("sleep 86399 & cat; exec sleep 86399", limits=limits)
    assert (execution.killed_by, execution.exit_code) == (KilledBy.WALL, None)
    assert execution.cpu_s < limits.cpu_s
    assert limits.wall_s <= execution.wall_s < 60


@needs_python
def test_memory_limit_of_one_process(box: Box) -> None:
    execution = box.python("x = bytearray(300 << 20)")
    assert execution.exit_code == 1
    assert b"MemoryError" in execution.stderr


@needs_python
def test_memory_limit_without_a_limit_of_address_space(fair_box: Box) -> None:
    source = "import mmap\nx = mmap.mmap(-1, 4 << 30)\nfor i in range(0, 4 << 30, 4096): x[i] = 1"
    execution = fair_box.python(source, limits=replace(LIMITS, address_space=False))
    assert execution.killed_by is KilledBy.MEMORY


@needs_python
def test_memory_that_is_used_for_a_moment_counts(strict: Box) -> None:
    """Also where nothing bounds what is reserved, and nobody looked at that moment."""
    source = "import mmap\nx = mmap.mmap(-1, 300 << 20, mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS)\n"
    limits = replace(LIMITS, address_space=False)
    assert strict.python(source, limits=limits).killed_by is None
    execution = strict.python(source + "for i in range(0, 300 << 20, 4096): x[i] = 1", limits=limits)
    assert execution.killed_by is KilledBy.MEMORY


@needs_python
def test_memory_limit_of_many_processes(fair_box: Box) -> None:
    source = "import os, time\nfor _ in range(4): os.fork()\nx = bytearray(b'x') * (60 << 20)\ntime.sleep(60)"
    execution = fair_box.python(source)
    assert execution.killed_by is KilledBy.MEMORY


@needs_python
def test_shared_pages_count_once(box: Box) -> None:
    source = "import os, time\nx = bytearray(b'x') * (100 << 20)\nfor _ in range(2): os.fork()\ntime.sleep(0.3)"
    execution = box.python(source)
    assert (execution.killed_by, execution.exit_code) == (None, 0)


@pytest.mark.parametrize("redirect", ["", " >&2"])
def test_output_limit(box: Box, redirect: str) -> None:
    execution = box.sh("while :; do echo 0123456789; done" + redirect)
    assert execution.killed_by is KilledBy.OUTPUT
    assert execution.truncated
    assert max(len(execution.stdout), len(execution.stderr)) == LIMITS.output_bytes


def test_output_up_to_the_limit_is_fine(box: Box) -> None:
    execution = box.sh(f"head -c {LIMITS.output_bytes} /dev/zero; echo error >&2")
    assert (execution.killed_by, execution.truncated) == (None, False)
    assert len(execution.stdout) == LIMITS.output_bytes
    assert box.sh(f"head -c {LIMITS.output_bytes + 1} /dev/zero").killed_by is KilledBy.OUTPUT


def test_file_limit(box: Box) -> None:
    execution = box.sh("head -c 9000000 /dev/zero >big; echo $?; stat -c %s big")
    status, size = execution.stdout.split()
    assert int(status) != 0
    assert int(size) <= LIMITS.file_mb << 20


def test_process_limit(box: Box) -> None:
    if box.sandbox.tier is Tier.UNSAFE and os.geteuid() == 0:
        pytest.skip("the kernel does not limit the number of root's processes")
    execution = box.sh("for i in $(seq 100); do sleep 2 & done 2>/dev/null; echo survived")
    assert b"survived" not in execution.stdout or execution.stderr
    execution = box.sh("for i in $(seq 20); do sleep 0.1 & done; wait; echo survived")
    assert execution.stdout == b"survived\n"


def test_no_core_file_and_no_locked_memory(box: Box) -> None:
    execution = box.sh("ulimit -c; ulimit -l; ulimit -n")
    assert execution.stdout.split() == [b"0", b"0", b"256"]


def test_niceness_is_that_of_one_run(box: Box) -> None:
    """An ordinary user can't take it back from a process, so none that is kept ready may have it."""
    own = os.getpriority(os.PRIO_PROCESS, 0)
    said = [int(box.sh("nice", niceness=niceness).stdout) for niceness in (own + 4, 0, own + 7, own)]
    assert said == [own + 4, own, own + 7, own]


# Streams by name, whoever the user is


@pytest.mark.parametrize("name", ["/dev/stdin", "/dev/fd/0", "/proc/self/fd/0"])
@pytest.mark.parametrize("content", [b"", b"3 4\n", b"x" * 300_000])
def test_standard_input_can_be_opened(box: Box, name: str, content: bytes) -> None:
    execution = box.sh(f"cat {name}", stdin=content)
    assert (execution.stdout, execution.stderr) == (content, b"")


def test_outputs_can_be_opened(box: Box) -> None:
    execution = box.sh("echo 1 >/dev/stdout; echo 2 >>/dev/fd/1; echo 3 >/dev/stderr; sh -c 'echo 4 >/proc/self/fd/2'")
    assert (execution.stdout, execution.stderr) == (b"1\n2\n", b"3\n4\n")


def test_what_is_hidden_below_a_visible_directory_cannot_be_read(box: Box) -> None:
    if box.sandbox.tier is Tier.UNSAFE:
        pytest.skip("it hides nothing")
    with tempfile.TemporaryDirectory(dir="/var/tmp") as name:
        top = Path(name).resolve()
        top.chmod(0o755)
        (top / "folder").mkdir()
        for path in ("shown", "file", "folder/file"):
            (top / path).write_text(f"{path}\n")
        script = f"cd {top}; cat shown file folder/file folder/../file; ls folder"
        assert box.sh(script, read_only=(top,), hidden=(top / "file", top / "folder")).stdout == b"shown\n"
