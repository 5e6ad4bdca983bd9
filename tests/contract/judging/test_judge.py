"""`halo_forge.Judge`, with its real processes."""

from __future__ import annotations

import asyncio
import os
import pickle
import re
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import suppress
from pathlib import Path

import pytest
from benchmarks.judging.load import busy

from halo_forge import Judge
from halo_forge.errors import SandboxError, ToolchainError, UserError
from halo_forge.judge import client as judging_client
from halo_forge.sandbox import proc
from halo_forge.types import Language, Outcome, Problem, Verdict
from support.judge.environments import make_environment
from support.system.cgroups import limited_group
from support.system.machine import require_sandbox

pytestmark = pytest.mark.extended

RIGHT = "def add(a, b):\n    return a + b\n"
WRONG = "def add(a, b):\n    return a - b\n"
SLEEPS = "import time\ntime.sleep(1000)\n"
TESTS = {"tests": "assert add(1, 2) == 3"}


@pytest.fixture(scope="module")
def judge() -> Iterator[Judge]:
    """A judge that several tests use, with one worker."""
    require_sandbox()
    with Judge(workers=1) as judge:
        judge(RIGHT, **TESTS)
        yield judge


def scores(verdicts: list[Verdict]) -> list[float | None]:
    return [verdict.score for verdict in verdicts]


def process_of(judge: Judge) -> int:
    """The process id of its judging process."""
    assert judge._client is not None
    return judge._client._child.process.pid


def until(condition: Callable[[], object]) -> None:
    """Wait for something that has to happen; the test's own time limit ends the wait."""
    while not condition():
        time.sleep(0.01)


def processes_at_rest(judge: Judge) -> list[int]:
    """All its processes, once none of them works. A zygote starts one for its next job after it has given a result."""
    while True:
        pids = proc.tree(process_of(judge))
        rests = all((found := proc.stat(pid)) is not None and found.state in "SZ" for pid in pids)
        if rests and proc.tree(process_of(judge)) == pids:
            return pids
        time.sleep(0.01)


@pytest.mark.quick
def test_answers_get_verdicts_in_order(judge: Judge) -> None:
    assert scores(judge.batch([RIGHT, WRONG, "Sorry.", RIGHT], [TESTS] * 4)) == [1.0, 0.0, 0.0, 1.0]
    verdict = judge(
        f"Here it is:\n```python\n{RIGHT}```", id="add", tests="assert add(1, 2) == 3\nassert add(1, 1) == 3"
    )
    assert (verdict.problem_id, verdict.outcome, verdict.partial_score) == ("add", Outcome.WRONG_ANSWER, 0.5)


@pytest.mark.parametrize(
    ("fields", "words"),
    [
        ({"tests": ""}, "'tests' is empty"),
        ({"tets": "assert add(1, 2) == 3"}, "'tets' is not a key; did you mean 'tests'?"),
        ({"output": "3"}, "did you mean 'expected_output'?"),
        ({"language": "pyton"}, "did you mean 'python'?"),
    ],
)
def test_a_mistake_in_a_problem_is_an_error_that_says_which_one(fields: dict[str, str], words: str) -> None:
    with pytest.raises(UserError) as error:
        Judge().batch([RIGHT, RIGHT], [TESTS, fields])
    assert words in str(error.value)
    assert "problem 2" in str(error.value)


def test_an_answer_that_is_no_text_is_refused(judge: Judge) -> None:
    with pytest.raises(UserError, match="has to be a string, not NoneType"):
        judge(None, **TESTS)  # type: ignore[arg-type]


def test_an_answer_may_be_of_a_subclass_of_str(judge: Judge) -> None:
    class Completion(str):
        pass

    assert judge(Completion(RIGHT), **TESTS).score == 1.0


@pytest.mark.filterwarnings("ignore::pytest.PytestUnhandledThreadExceptionWarning")  # the sender's traceback
def test_a_problem_that_cannot_be_sent_gets_no_verdict(judge: Judge) -> None:
    problem = Problem("add", "", Language.PYTHON, metadata={"lock": threading.Lock()})  # type: ignore[dict-item]
    assert scores(judge.batch([RIGHT], [problem])) == [None]
    assert judge(RIGHT, **TESTS).score == 1.0


def test_the_examples_of_the_manual_work() -> None:
    page = Path(__file__).parents[3] / "docs/reference/python.md"
    section = page.read_text().split("\n## Judge answers\n")[1].partition("\n## ")[0]
    exec("\n".join(re.findall(r"^```python\n(.*?)^```", section, re.DOTALL | re.MULTILINE)), {})


def test_no_workers_are_refused() -> None:
    with pytest.raises(UserError, match="workers is 0"):
        Judge(workers=0)


def test_what_is_late_is_stopped_and_holds_up_nobody(judge: Judge) -> None:
    late, waiting = judge.batch([SLEEPS, RIGHT], [TESTS] * 2, deadline_s=0.5)
    assert (late.outcome, late.score, late.detail) == (Outcome.JUDGE_ERROR, None, "not judged within 0.5 s")
    assert waiting.score is None
    # The only worker would sleep for 15 s.
    assert scores(judge.batch([RIGHT], [TESTS], deadline_s=10)) == [1.0]


def test_a_cancelled_answer_makes_room(judge: Judge) -> None:
    sleeping, right = judge.submit(SLEEPS, **TESTS), judge.submit(RIGHT, **TESTS)
    assert not wait([right], 0.2).done
    assert sleeping.cancel()
    assert wait([sleeping, right], 10).not_done == set()
    assert right.result().score == 1.0


def test_others_run_while_a_batch_is_awaited(judge: Judge) -> None:
    async def main() -> list[Verdict]:
        sleeping = judge.submit(SLEEPS, **TESTS)  # holds the only worker
        judging = asyncio.create_task(judge.abatch([RIGHT, WRONG] * 128, [TESTS] * 256))
        for _ in range(1000):  # more turns than the batch needs to submit its answers
            await asyncio.sleep(0)
        assert not judging.done()
        assert sleeping.cancel()
        return await judging

    assert scores(asyncio.run(main())) == [1.0, 0.0] * 128


def test_an_awaited_batch_has_a_deadline_too(judge: Judge) -> None:
    assert judge(RIGHT, **TESTS).score == 1.0  # so that starting does not count
    assert scores(asyncio.run(judge.abatch([RIGHT, SLEEPS], [TESTS] * 2, deadline_s=3))) == [1.0, None]
    assert judge(RIGHT, **TESTS).score == 1.0


def test_after_its_process_was_killed_the_next_answer_starts_another(judge: Judge) -> None:
    sleeping = judge.submit(SLEEPS, **TESTS)
    os.kill(process_of(judge), signal.SIGKILL)
    assert sleeping.result().outcome is Outcome.JUDGE_ERROR
    assert judge(RIGHT, **TESTS).score == 1.0


def test_killed_fork_servers_cost_no_right_answer_its_reward(judge: Judge) -> None:
    answer = judge.submit(f"import time\ntime.sleep(0.5)\n{RIGHT}", **TESTS)
    time.sleep(0.2)
    for pid in proc.tree(process_of(judge))[1:]:
        with suppress(ProcessLookupError):  # some end by themselves when the others are gone
            os.kill(pid, signal.SIGKILL)
    assert answer.result().score in (None, 1.0)
    assert judge(RIGHT, **TESTS).score == 1.0


def test_a_set_up_that_does_not_work_is_an_error_at_first_and_no_verdict_later(
    judge: Judge, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HALO_FORGE_BWRAP", "/usr/bin/false")
    with Judge() as broken, pytest.raises(SandboxError, match="no sandbox works on this machine"):
        broken(RIGHT, **TESTS)
    os.kill(process_of(judge), signal.SIGKILL)
    until(lambda: judge(RIGHT, **TESTS).detail.startswith("no sandbox works on this machine"))
    monkeypatch.undo()
    assert judge(RIGHT, **TESTS).score == 1.0


def test_it_can_be_pickled(judge: Judge) -> None:
    with pickle.loads(pickle.dumps(judge)) as copy:
        assert copy(RIGHT, **TESTS).score == 1.0
        assert process_of(copy) != process_of(judge)


@pytest.mark.filterwarnings("ignore::DeprecationWarning")  # Python warns of every fork beside threads
def test_it_starts_again_in_a_fork(judge: Judge) -> None:
    pid = os.fork()
    if pid == 0:
        status = 1
        try:
            with judge:
                status = judge(RIGHT, **TESTS).score != 1.0
        finally:
            os._exit(status)
    assert os.waitpid(pid, 0)[1] == 0
    assert judge(RIGHT, **TESTS).score == 1.0


@pytest.mark.nightly
def test_spawned_processes_get_the_same_verdicts() -> None:
    script = f"""
import functools, multiprocessing
with multiprocessing.get_context("spawn").Pool(2) as pool:
    print([verdict.score for verdict in pool.map(functools.partial(judge, **{TESTS!r}), [{RIGHT!r}, {WRONG!r}])])
"""
    with start_caller(script) as caller:
        assert caller.communicate()[0] == "[1.0, 0.0]\n"


def test_a_closed_judge_refuses_answers_and_leaves_nothing() -> None:
    judge = Judge(workers=1)
    assert judge(RIGHT, **TESTS).score == 1.0
    running = judge.submit(SLEEPS, **TESTS)
    processes = proc.tree(process_of(judge))
    judge.close()
    assert running.result().detail == "the judge was closed"
    assert [pid for pid in processes if proc.stat(pid) is not None] == []
    with pytest.raises(UserError, match="this judge is closed"):
        judge(RIGHT, **TESTS)
    judge.close()


def test_an_idle_judge_has_no_processes(judge: Judge, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(judging_client, "IDLE_S", 0.1)
    assert judge(RIGHT, **TESTS).score == 1.0
    process = process_of(judge)
    until(lambda: proc.stat(process) is None)
    monkeypatch.undo()
    assert judge(RIGHT, **TESTS).score == 1.0


def test_many_callers_share_the_workers(judge: Judge) -> None:
    judge(RIGHT, **TESTS)
    before = len(processes_at_rest(judge))
    with ThreadPoolExecutor(64) as callers:
        verdicts = list(callers.map(lambda answer: judge(answer, **TESTS), [RIGHT, WRONG] * 64))
    assert scores(verdicts) == [1.0, 0.0] * 64
    assert len(processes_at_rest(judge)) <= before


def test_answers_may_use_the_packages_of_an_environment() -> None:
    with tempfile.TemporaryDirectory(dir="/var/tmp") as directory:  # /tmp is another directory in the sandbox
        os.chmod(directory, 0o755)
        make_environment(Path(directory, "env"))
        with Judge(workers=1, python=Path(directory, "env")) as judge:
            assert judge("from greeting import greet", tests="assert greet('you') == 'hello you'").score == 1.0


def test_an_environment_that_is_not_there_is_an_error() -> None:
    with Judge(python="nowhere") as judge, pytest.raises(ToolchainError, match=r"^python=\S+: there is no Python"):
        judge(RIGHT, **TESTS)


CALLER = """
import subprocess, sys, time
from halo_forge import Judge
from halo_forge.sandbox import proc

judge = Judge(workers=1)
assert judge({right!r}, **{tests!r}).score == 1.0
"""


def start_caller(script: str, first: str = "") -> subprocess.Popen[str]:
    """Start a program that does `first`, and then has a judge."""
    head = first + CALLER.format(right=RIGHT, tests=TESTS)
    return subprocess.Popen([sys.executable, "-c", head + script], stdout=subprocess.PIPE, text=True)


def test_background_processes_of_other_code_are_left_alone() -> None:
    """They stay with init, or whoever adopts orphans there, and do not become the caller's zombies."""
    script = """
subprocess.run(["sh", "-c", "(sleep 0.1 &)"], check=True)
time.sleep(0.3)
own = (judge._client._child.process.pid, judge._client._child._watchdog.pid)
print([pid for pid in proc.children(__import__("os").getpid()) if pid not in own])
"""
    with start_caller(script) as caller:
        assert caller.communicate()[0] == "[]\n"


def test_nothing_is_left_of_a_killed_caller() -> None:
    script = f"""
judge.submit({SLEEPS!r}, **{TESTS!r})
time.sleep(0.3)
print(*proc.tree(judge._client._child.process.pid), flush=True)
time.sleep(1000)
"""
    with start_caller(script) as caller:
        assert caller.stdout is not None
        processes = [int(pid) for pid in caller.stdout.readline().split()]
        caller.kill()
    assert len(processes) > 2
    until(lambda: all((found := proc.stat(pid)) is None or found.state == "Z" for pid in processes))


@pytest.fixture
def small_memory() -> Iterator[Path]:
    with limited_group("memory", 400 * 2**20) as group:
        yield group


def test_full_memory_costs_no_right_answer_its_reward(small_memory: Path) -> None:
    script = f"""
from pathlib import Path

for pid in proc.tree(judge._client._child.process.pid):  # the kernel kills these first
    Path(f"/proc/{{pid}}/oom_score_adj").write_text("1000")
greedy = subprocess.Popen([sys.executable, "-c", "held = [bytes(2**20) + b'x' * 2**20 for _ in range(1000)]"])
scores = set()
while greedy.poll() is None:
    scores |= {{verdict.score for verdict in judge.batch([{RIGHT!r}] * 4, [{TESTS!r}] * 4)}}
print(scores <= {{1.0, None}}, greedy.returncode == -9, judge({RIGHT!r}, **{TESTS!r}).score)
"""
    joining = f"open({str(small_memory / 'cgroup.procs')!r}, 'w').write('0')\n"
    with start_caller(script, joining) as caller:
        assert caller.communicate()[0] == "True True 1.0\n"


@pytest.mark.nightly
def test_eight_ranks_at_once_agree() -> None:
    script = f"""
print([verdict.score for verdict in judge.batch([{RIGHT!r}, {WRONG!r}, "?"] * 4, [{TESTS!r}] * 12)])
judge.close()
"""
    ranks = [start_caller(script) for _ in range(8)]
    assert {rank.communicate()[0] for rank in ranks} == {f"{[1.0, 0.0, 0.0] * 4}\n"}


def footprint(judge: Judge) -> tuple[float, int, int]:
    """Memory in MB, number of processes, and open files of the caller and its judging process."""
    pids = [os.getpid(), *processes_at_rest(judge)]
    assert not [pid for pid in pids if (found := proc.stat(pid)) is not None and found.state == "Z"]
    files = sum(len(os.listdir(f"/proc/{pid}/fd")) for pid in pids[:2])
    return proc.memory_mb(pids), len(pids), files


def judge_many(judge: Judge, first: int, number: int) -> None:
    """Judge different answers; a fifth of them loop or crash."""
    loops, crashes = "while True: pass\n", "import os\nos.abort()\n"
    kinds = [(RIGHT, 1.0)] * 5 + [(WRONG, 0.0)] * 3 + [(loops, 0.0), (crashes, 0.0)]
    wanted = [kinds[index % 10] for index in range(first, first + number)]
    answers = [f"{answer}# {index}\n" for index, (answer, _) in enumerate(wanted, first)]
    assert scores(judge.batch(answers, [{**TESTS, "time_limit": 0.1}] * number)) == [score for _, score in wanted]


@pytest.mark.nightly
def test_a_busy_machine_changes_no_reward() -> None:
    with Judge(workers=2) as judge:
        judge_many(judge, 0, 500)
        with busy(10):
            judge_many(judge, 0, 500)


@pytest.mark.nightly
@pytest.mark.timeout(4 * 3600)
def test_a_judge_does_not_grow() -> None:
    with Judge(workers=2) as judge:
        judge_many(judge, 0, 5_000)
        memory_mb, processes, files = footprint(judge)
        for first in range(5_000, 100_000, 1_000):
            judge_many(judge, first, 1_000)
        assert footprint(judge)[0] <= 1.1 * memory_mb
        assert footprint(judge)[1:] == (processes, files)


def test_compile_flags_reach_the_compiler_also_in_a_copy() -> None:
    answer = '#include <stdio.h>\nint main(void) { printf("%d", ANSWER); }'
    with pickle.loads(pickle.dumps(Judge(1, compile_flags="-DANSWER=42"))) as judge:
        assert judge(answer, language="c", expected_output="42").passed
