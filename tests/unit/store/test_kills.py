"""Two processes never write the same run, and a kill at any moment loses nothing."""

from __future__ import annotations

import fcntl
import os
import random
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest

from halo_forge.errors import StoreError
from halo_forge.store import (
    GeneratedSample,
    RunStore,
    phase_spans,
    read_samples_file,
)
from halo_forge.store.lines import encode_generated
from halo_forge.types import Outcome, SampleKey
from support.runs.storing import (
    IDENTITY,
    MADE,
    files_in,
    judge,
    judged_line,
    output,
    quick_folder,
    run_python,
    sample,
)

pytestmark = pytest.mark.extended

__all__ = ["output", "quick_folder"]  # fixtures


HOLD = """
import pathlib, sys, time
from halo_forge.store import RunStore
store = RunStore.open(pathlib.Path(sys.argv[1]), {"a": 1})
print("held", flush=True)
time.sleep(60)
"""


def test_two_processes_never_write_the_same_run(output: Path) -> None:
    holder = run_python(HOLD, output)
    assert holder.stdout is not None
    try:
        assert holder.stdout.readline() == "held\n"
        before = files_in(output.parent)
        for fresh in (False, True):
            with pytest.raises(StoreError) as caught:
                RunStore.open(output, {"a": 1}, fresh=fresh)
            assert str(caught.value).startswith("another process is writing the run of ")
            assert "\n" not in str(caught.value)
        assert files_in(output.parent) == before
    finally:
        holder.kill()
        holder.communicate()
    RunStore.open(output, {"a": 1}).close()


def test_many_processes_that_start_at_once(output: Path) -> None:
    code = (
        "import pathlib, sys\n"
        "from halo_forge.errors import StoreError\n"
        "from halo_forge.store import RunStore\n"
        "sys.stdin.readline()\n"
        "try:\n"
        "    store = RunStore.open(pathlib.Path(sys.argv[1]), {'a': 1}, fresh=sys.argv[2] == 'fresh')\n"
        "except StoreError as error:\n"
        "    print('refused', error)\n"
        "else:\n"
        "    print('open', flush=True)\n"
        "    sys.stdin.readline()\n"
    )
    command = [sys.executable, "-c", code, str(output)]
    started = [
        subprocess.Popen([*command, mode], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        for mode in ("fresh", "plain") * 4
    ]
    for process in started:
        assert process.stdin is not None
        process.stdin.write("go\n")
        process.stdin.flush()
    answers = []
    for process in started:
        assert process.stdout is not None
        answers.append(process.stdout.readline())
    for process in started:
        process.communicate()
    assert sum(answer == "open\n" for answer in answers) == 1
    assert all(answer == "open\n" or "another process" in answer for answer in answers), answers


def test_a_lock_on_a_file_that_was_just_replaced_means_nothing(output: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def late(fd: int, operation: int) -> None:
        if not newer.exists():
            os.link(run, newer.with_name("older"))
            newer.write_bytes(run.read_bytes())
            os.replace(newer, run)
            newer.touch()
        flock(fd, operation)

    RunStore.open(output, IDENTITY).close()
    run, newer = output.parent / "x.run.json", output.parent / "newer"
    flock = fcntl.flock
    monkeypatch.setattr(fcntl, "flock", late)
    with RunStore.open(output, IDENTITY), pytest.raises(StoreError, match="another process"):
        RunStore.open(output, IDENTITY)


WRITER = """
import os, pathlib, queue, sys, threading, time
from dataclasses import replace
from halo_forge.store import RunStore, Times
from halo_forge.types import Outcome, Sample, Verdict

output, paid = pathlib.Path(sys.argv[1]), os.open(sys.argv[2], os.O_WRONLY | os.O_APPEND | os.O_CREAT)
wanted = [(f"p{i}", j) for i in range(150) for j in range(20)]
text = lambda key: f"{key} " * (hash(key[1]) * 37 % 1500)
jobs = queue.Queue(20)

def judging():
    while (job := jobs.get()) is not None:
        sample, times = job
        outcome = Outcome.JUDGE_ERROR if sample.index == 7 and "faulty" in sys.argv else Outcome.ACCEPTED
        verdict = Verdict(*sample.key, outcome, True)
        store.add_judged(sample, verdict, replace(times, judging_started_at=time.time(), judged_at=time.time()))

with RunStore.open(output, {"a": 1}) as store:
    print("open", flush=True)
    judge = threading.Thread(target=judging, daemon=True)
    judge.start()
    have = store.judged_keys | store.waiting_keys
    for waiting in store.waiting():
        jobs.put((waiting.sample, waiting.times))
    for key in wanted:
        if key not in have:
            time.sleep(0.0003)
            sample, times = Sample(*key, text(key)), Times(time.time(), time.time())
            store.add_generated(sample, times)
            os.write(paid, f"{key}\\n".encode())
            jobs.put((sample, times))
    jobs.put(None)
    judge.join()
    store.finish()
print("done", flush=True)
"""


def kill_somewhere(output: Path, paid: Path, seconds: float) -> bool:
    """Start the writer and kill it after a while; whether it was done before."""
    writer = run_python(WRITER, output, paid, "faulty")
    assert writer.stdout is not None
    assert writer.stdout.readline() == "open\n"
    time.sleep(seconds)
    writer.kill()
    out, err = writer.communicate()
    assert not err
    return "done" in out


def check_kept(output: Path, paid: Path, session: int) -> None:
    """No text that was paid for is lost or was paid for twice, and no verdict is there twice."""
    keys = paid.read_text().splitlines()
    assert len(keys) == len(set(keys))
    with RunStore.open(output, {"a": 1}) as store:
        assert store.session <= session
        judged = [j.sample for j in store.read_judged()]
        waiting = [g.sample for g in store.waiting()]
    found: dict[SampleKey, str] = {of.key: of.text for of in judged + waiting}
    assert len(found) == len(judged) + len(waiting)
    assert {str(key) for key in found} >= set(keys)
    assert all(text == f"{key} " * (key[1] * 37 % 1500) for key, text in found.items())


def test_kills_at_random_moments(output: Path, tmp_path: Path) -> None:
    paid = tmp_path / "paid.log"
    paid.touch()
    chance = random.Random(7)
    kills = 0
    while kills < 6 and not kill_somewhere(output, paid, chance.uniform(0, 0.15)):
        kills += 1
        check_kept(output, paid, kills)
    assert kills > 2
    out, err = run_python(WRITER, output, paid).communicate()
    assert (out, err) == ("open\ndone\n", "")
    check_kept(output, paid, kills + 2)
    keys = [(j.sample.problem_id, j.sample.index) for j in read_samples_file(tmp_path / "x.samples.jsonl")]
    assert len(keys) == len(set(keys)) == 3000
    assert (tmp_path / "x.samples.jsonl").read_bytes().count(b"\n") == 3000
    spans = phase_spans(j.times for j in read_samples_file(tmp_path / "x.samples.jsonl"))
    assert spans.generation_s is not None
    assert spans.judging_s is not None
    assert 0 < spans.generation_s < 60
    assert 0 < spans.judging_s < 60


AT_EVERY_LINE = """
import os, pathlib, shutil, signal, sys
import halo_forge.store.files
from halo_forge.store import RunStore

where = halo_forge.store.files.__file__  # nothing else in the store changes a file
folder, scenario = pathlib.Path(sys.argv[1]), sys.argv[2]
before, work = folder / "before", folder / "work"
output = work / "x.json"

def kill_at(line):
    left = line
    def trace(frame, event, argument):
        nonlocal left
        if frame.f_code.co_filename != where:
            return None
        if event == "line":
            left -= 1
            if left == 0:
                os.kill(os.getpid(), signal.SIGKILL)
        return trace
    sys.settrace(trace)

def act():
    if scenario == "mend":
        RunStore.open(output, {"a": 1}).close()
    elif scenario == "fresh":
        RunStore.open(output, {"a": 2}, fresh=True).close()
    elif scenario == "rejudge":
        RunStore.open(output, {"a": 2}, reconcile=lambda files, there, now: now, rejudge=True).close()
    else:
        with RunStore.open(output, {"a": 1}) as store:
            for waiting in store.waiting():
                store.add_judged(waiting.sample, VERDICT(waiting.sample), waiting.times)
            store.write_result({"r": 1})
            store.finish()

def VERDICT(sample):
    from halo_forge.types import Outcome, Verdict
    return Verdict(*sample.key, Outcome.WRONG_ANSWER, True)

def state(identity):
    with RunStore.open(output, identity) as store:
        judged = [(j.sample.key, j.sample.text, str(j.verdict.outcome)) for j in store.read_judged()]
        waiting = [(g.sample.key, g.sample.text) for g in store.waiting()]
    assert len({entry[0] for entry in judged + waiting}) == len(judged + waiting)
    return sorted(judged), sorted(waiting)

def start_over():
    shutil.rmtree(work, ignore_errors=True)
    shutil.copytree(before, work)

def old_texts():
    return sorted(p.read_bytes() for p in work.iterdir() if ".old-" in p.name)

def check():
    if scenario == "mend":
        assert state({"a": 1}) == expected, state({"a": 1})
    elif scenario == "fresh":
        old = (work / "x.run.json").read_bytes() == (before / "x.run.json").read_bytes()
        here = sorted(p.read_bytes() for p in work.iterdir() if not p.name.endswith(".tmp"))
        for path in before.iterdir():
            assert path.read_bytes() in here, path
        judged, waiting = state({"a": 1} if old else {"a": 2})
        assert old or not judged + waiting
        RunStore.open(output, {"a": 2}, fresh=True).close()
    elif scenario == "rejudge":
        old = (work / "x.run.json").read_bytes() == (before / "x.run.json").read_bytes()
        judged, waiting = state({"a": 1} if old else {"a": 2})
        assert sorted([entry[:2] for entry in judged] + waiting) == everything
        assert old or not judged, "an old verdict in a run of other judges"
        act()
        assert state({"a": 2}) == ([], everything)
    else:
        judged, waiting = state({"a": 1})
        assert [entry[:2] for entry in judged] + waiting, judged
        assert sorted([entry[:2] for entry in judged] + waiting) == everything
        assert not (work / "x.json").exists() or (work / "x.json").read_text() == '{\\n  "r": 1\\n}\\n'
        act()
        assert state({"a": 1}) == finished
        assert sorted(p.name for p in work.iterdir()) == ["x.json", "x.run.json", "x.samples.jsonl"]

start_over()
expected = state({"a": 1}) if scenario != "fresh" else None
if expected:
    everything = sorted([entry[:2] for entry in expected[0]] + expected[1])
if scenario == "finish":
    act()
    finished = state({"a": 1})
line = 0
while True:
    line += 1
    start_over()
    child = os.fork()
    if child == 0:
        kill_at(line)
        act()
        os._exit(0)
    status = os.waitpid(child, 0)[1]
    check()
    if status == 0:
        break
    assert os.WIFSIGNALED(status), status
print(line)
"""


@pytest.mark.nightly
@pytest.mark.parametrize("scenario", ["mend", "fresh", "rejudge", "finish"])
def test_a_kill_at_every_line_of_the_store(quick_folder: Path, scenario: str) -> None:
    before = quick_folder / "before"
    before.mkdir()
    with RunStore.open(before / "x.json", {"a": 1}) as store:
        store.add_generated(sample(0), MADE)
        judge(store, sample(0))
        store.add_generated(sample(1), MADE)
        judge(store, sample(2), Outcome.JUDGE_ERROR)
        store.add_generated(sample(3), MADE)
        judge(store, sample(3), Outcome.JUDGE_ERROR)
    if scenario != "fresh":
        with (before / "x.samples.jsonl").open("ab") as file:
            file.write(b"rubbish\n" + judged_line(0, "again") + judged_line(4, "four") + judged_line(5)[:-20])
        with (before / "x.generated.jsonl").open("ab") as file:
            file.write(encode_generated(GeneratedSample(sample(6), MADE))[:-20])
    out, err = run_python(AT_EVERY_LINE, quick_folder, scenario).communicate()
    assert not err
    assert int(out) > 100


def test_a_forked_child_does_not_keep_a_closed_run_locked(output: Path) -> None:
    code = (
        "import os, pathlib, signal, sys\n"
        "from halo_forge.store import RunStore\n"
        "store = RunStore.open(pathlib.Path(sys.argv[1]), {})\n"
        "child = os.fork()\n"
        "if child == 0:\n"
        "    signal.pause()\n"
        "store.close()\n"
        "RunStore.open(pathlib.Path(sys.argv[1]), {}).close()\n"
        f"os.kill(child, {int(signal.SIGKILL)})\n"
    )
    assert run_python(code, output).communicate() == ("", "")
