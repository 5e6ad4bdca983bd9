"""One tester judges many Python samples, each as if it were the first."""

from __future__ import annotations

import os
import random
import re
import signal
import socket
import subprocess
import sys
import time
from collections import OrderedDict
from dataclasses import replace

import pytest

from halo_forge.errors import JudgeError
from halo_forge.sandbox import proc
from halo_forge.sandbox.zygote.server import Server
from halo_forge.types import Language, Limits, Outcome, Problem, Verdict
from halo_forge.verifiers.python.suites import compile_suite
from halo_forge.verifiers.python.verifier import PythonVerifier
from support.judge.zygotes import ANSWERS, SUITE, Both, both, lives, of_living, status, verdict_of

pytestmark = pytest.mark.extended

__all__ = ["both"]  # fixtures

CALLS_LATER = """def left():
    try:
        yield 1
    finally:
        answer(2)
kept = [left()]
kept.append(kept)
assert answer(next(kept[0])) == 1
"""


_NAMESPACES_FIRST = re.compile(r"^NSpid:.*\t1$", re.MULTILINE)


def test_a_suite_that_crashes_ends_the_same(both: Both) -> None:
    tests = "assert answer() == 1\nimport ctypes\nctypes.string_at(0)\n"
    suite = replace(SUITE, tests=tests, in_process=False)
    fork, own = (
        verdict_of(verifier, suite, "def answer():\n    return 1\n") for verifier in (both.forked, both.afresh)
    )
    assert (fork.outcome, fork.detail) == (own.outcome, own.detail)
    assert fork.outcome is Outcome.RUNTIME_ERROR


def test_one_tester_judges_as_if_each_sample_were_the_first(both: Both) -> None:
    limits = Limits(cpu_s=1.0, memory_mb=256)
    forked, afresh = (PythonVerifier(replace(each._context, limits=limits)) for each in (both.forked, both.afresh))
    own = {name: _found(verdict_of(afresh, SUITE, source)) for name, source in ANSWERS.items()}
    assert len({outcome for outcome, *_ in own.values()}) > 5
    order = random.Random(0)
    for name in order.sample(sorted(ANSWERS), len(ANSWERS)):
        assert _found(verdict_of(forked, SUITE, ANSWERS[name])) == own[name], name
        assert _found(verdict_of(forked, SUITE, ANSWERS["right"])) == own["right"], f"after one that {name}"


def test_the_testers_memory_counts(both: Both) -> None:
    tests = "big = list(range(1_500_000))\nassert answer(1) == 1 and len(big) > 0\n"
    source = (
        "import time\ndef answer(n):\n    x = bytearray(80 << 20)\n"
        "    while time.process_time() < 3:\n        pass\n    return n\n"
    )
    suite = Problem("any", "", Language.PYTHON, tests=tests, entry_point="answer")
    limits = Limits(memory_mb=128)
    for each in (both.forked, both.afresh):
        verifier = PythonVerifier(replace(each._context, limits=limits))
        assert verdict_of(verifier, suite, source).outcome is Outcome.MEMORY_LIMIT
        assert (
            verdict_of(verifier, suite, source.replace("80", "8").replace("< 3", "< 0.3")).outcome is Outcome.ACCEPTED
        )


def test_one_tester_serves_many_samples(both: Both) -> None:
    found = []
    for _ in range(3):
        assert verdict_of(both.forked, SUITE, ANSWERS["right"]).outcome is Outcome.ACCEPTED
        found.append(_testers(both))
    assert found[0]
    assert found[0] == found[1] == found[2]


def test_what_a_suite_left_behind_does_not_ask_the_next_solution(both: Both, monkeypatch: pytest.MonkeyPatch) -> None:
    """Even if it is not seen that there is something."""
    monkeypatch.setattr("halo_forge.verifiers.python.suites.is_repeatable", lambda _: True)
    monkeypatch.setattr(compile_suite, "_results", OrderedDict())  # an empty cache, for this test alone
    monkeypatch.setattr(compile_suite, "_total_size", 0)
    first = replace(SUITE, tests=CALLS_LATER, in_process=False)
    second = replace(SUITE, tests="kept = [[n] for n in range(100_000)]\nassert answer([1]) == [1]\n")
    for _ in range(3):
        assert verdict_of(both.forked, first, "def answer(x):\n    return x\n").outcome is Outcome.ACCEPTED
        found = verdict_of(
            both.forked, second, "import os\ndef answer(x):\n    return x if x == [1] else os._exit(1)\n"
        )
        assert found.outcome is Outcome.ACCEPTED, found.detail


def test_a_tester_that_has_grown_is_replaced(both: Both) -> None:
    """Else there would be less memory for later suites."""
    suite = replace(SUITE, tests="assert len(answer(2000)) == 2000\n")
    answer = (  # with classes that are kept, in case that there is more of them
        "from collections import namedtuple\n"
        "def answer(n):\n    return [namedtuple(f'N{m}', 'x')(m) for m in range(n)]\n"
    )
    assert verdict_of(both.forked, SUITE, ANSWERS["right"]).outcome is Outcome.ACCEPTED
    before = _testers(both)
    assert before
    assert verdict_of(both.forked, suite, answer).outcome is Outcome.ACCEPTED
    assert _testers(both) != before


def test_a_tester_that_was_killed_is_replaced(both: Both) -> None:
    assert verdict_of(both.forked, SUITE, ANSWERS["right"]).outcome is Outcome.ACCEPTED
    before = both.zygotes()
    for _ in range(3):
        (tester,) = _testers(both)
        os.kill(tester, signal.SIGKILL)
        while lives(tester):
            time.sleep(0.01)
        assert verdict_of(both.forked, SUITE, ANSWERS["right"]).outcome is Outcome.ACCEPTED
    assert before == both.zygotes()


def test_a_tester_that_the_kernel_has_reaped_counts_as_killed() -> None:
    """A zygote ignores SIGCHLD for a moment after each job."""
    tester, init = (os.posix_spawnp(argv[0], argv, os.environ) for argv in (["true"], ["sleep", "60"]))
    os.waitpid(tester, 0)
    server = Server(tester, init, socket.socket(socket.AF_UNIX), ([], [], b"0", (), ([], None, None, 0)))

    assert server.close() == (-signal.SIGKILL, 0, 0)
    assert not status(init)


def test_a_tester_that_was_killed_keeps_nobody_from_watching_another_sample(both: Both) -> None:
    assert verdict_of(both.forked, SUITE, ANSWERS["right"]).outcome is Outcome.ACCEPTED
    before = both.zygotes()
    (tester,) = _testers(both)
    os.kill(tester, signal.SIGKILL)
    prints = both.execution(both.forked, "import time\ntime.sleep(0.1)\nprint('x' * 200_000)\n")
    assert len(prints.stdout) == 200_001
    assert both.zygotes() == before  # else it did not answer


def test_a_fork_whose_end_was_told_is_still_watched(both: Both) -> None:
    """The tester has asked how it ended, and takes a while longer."""
    tests = "try:\n    answer(1)\nexcept BaseException:\n    pass\nn = sum(range(9_000_000))\nassert answer(2) == 2\n"
    assert verdict_of(both.forked, SUITE, ANSWERS["right"]).outcome is Outcome.ACCEPTED
    before = both.zygotes()
    found = verdict_of(both.forked, replace(SUITE, tests=tests), ANSWERS["ends itself"])
    assert (found.outcome, found.detail) == (Outcome.RUNTIME_ERROR, "the solution ended its process")
    assert both.zygotes() == before


@pytest.mark.parametrize("tests", ["assert answer( == 1\n", "import no_such_module\nassert answer(1) == 1\n"])
def test_of_a_suite_that_is_no_good_the_same_is_said(both: Both, tests: str) -> None:
    said = []
    for verifier in (both.forked, both.afresh):
        with pytest.raises(JudgeError) as error:
            verdict_of(verifier, replace(SUITE, tests=tests), ANSWERS["right"])
        said.append(str(error.value))
    assert said[0] == said[1]


def test_a_suite_that_can_not_be_made_ready_ahead_is_judged(both: Both) -> None:
    needs_more = "import test.support\nassert answer([1]) == [1]\n"
    assert compile_suite(needs_more, None, "answer") == (b"", False)
    for verifier in (both.forked, both.afresh):
        found = verdict_of(verifier, replace(SUITE, tests=needs_more), ANSWERS["right"])
        assert found.outcome is Outcome.ACCEPTED, found.detail


def test_suites_that_draw_at_random_do_not_draw_alike(both: Both) -> None:
    """Though one tester executes them, and the second time it has the module already."""
    draws = "import random\nassert answer(random.getrandbits(64)) is None\n"
    answer = "import sys\ndef answer(x):\n    print(x, file=sys.stderr)\n    raise ValueError(x)\n"
    found = [verdict_of(both.forked, replace(SUITE, tests=draws, in_process=False), answer) for _ in range(6)]
    assert {verdict.outcome for verdict in found} == {Outcome.RUNTIME_ERROR}
    assert len({verdict.detail for verdict in found}) == len(found)


def test_suites_are_made_ready_alike_however_python_was_started() -> None:
    """Else ``python -O`` would take out the assertions, and any solution would pass."""
    source = (
        "from halo_forge.verifiers.python.suites import compile_suite\n"
        "tests = 'def check(f):\\n    assert f(1) == 2\\n'\n"
        "print(compile_suite(tests, 'def g():\\n    assert 0\\n', 'f')[0])"
    )
    made = [
        subprocess.run([sys.executable, *flags, "-c", source], capture_output=True, check=True).stdout
        for flags in ((), ("-O",), ("-OO",))
    ]
    assert made[0] == made[1] == made[2] != b"b''\n"


def _testers(both: Both) -> list[int]:
    """Those that wait: forks that are not process 1 where they are."""
    pids = [pid for zygote in both.zygotes() for pid in proc.tree(proc.tree(zygote)[2])[1:]]
    statuses = {pid: status(pid) for pid in pids}
    return [pid for pid in pids if of_living(statuses[pid]) and not _NAMESPACES_FIRST.search(statuses[pid])]


def _found(verdict: Verdict) -> tuple[object, ...]:
    """All but what the solution's process says itself while it is ended."""
    return verdict.outcome, verdict.detail.partition("\nTraceback")[0], verdict.tests_passed, verdict.tests_total
