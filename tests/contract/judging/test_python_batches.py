"""Cases that run in a batch, and programs that end without Python's clean-up, get the verdicts of runs on their own."""

from __future__ import annotations

from dataclasses import dataclass, field, replace

import pytest

from halo_forge.sandbox.base import Command, Sandbox, Tier
from halo_forge.types import Case, Execution, Language, LimitOverrides, Limits, Outcome, Problem, Sample, Verdict
from halo_forge.verifiers.base import JudgeContext
from halo_forge.verifiers.python.verifier import PythonVerifier

pytestmark = pytest.mark.extended

CASES = tuple(Case(f"{n}\n", f"{n}\n") for n in range(8))
PROBLEM = Problem("p", "", Language.PYTHON, cases=CASES, limits=LimitOverrides(cpu_s=0.6, memory_mb=128))


@dataclass
class Counting:
    """A sandbox that keeps the commands that it runs."""

    inner: Sandbox
    commands: list[Command] = field(default_factory=list)
    tier: Tier = Tier.STRICT
    description: str = ""

    def run(self, command: Command) -> Execution:
        self.commands.append(command)
        return self.inner.run(command)

    def close(self) -> None:
        pass


def verdict(sandbox: Sandbox, code: str, problem: Problem = PROBLEM) -> Verdict:
    found = PythonVerifier(JudgeContext(sandbox, Limits())).verify(problem, Sample("p", 0, code))
    return replace(found, cpu_s=None, wall_s=None)


def at_four(statement: str) -> str:
    return f"import os, sys, time\nn = int(input())\nif n == 4:\n    {statement}\nprint(n)\n"


LEAVES_A_PROCESS = at_four("os.system('(sleep 0.02; : >late) >&- 2>&- &')") + (
    "if n == 5:\n    time.sleep(0.1)\n    assert not os.path.exists('late')\n"
)
PROGRAMS = {
    "wrong": (at_four("n = 5"), Outcome.WRONG_ANSWER),
    "raises": (at_four("[][1]"), Outcome.RUNTIME_ERROR),
    "exit-status": (at_four("print(n); sys.exit(3)"), Outcome.RUNTIME_ERROR),
    "signal": (at_four("os.abort()"), Outcome.RUNTIME_ERROR),
    "endless": (at_four("while True: pass"), Outcome.TIME_LIMIT),
    "endless-without-streams": (at_four("os.closerange(0, 3); sum(range(10**12))"), Outcome.TIME_LIMIT),
    "memory": (at_four("bytearray(2**28)"), Outcome.MEMORY_LIMIT),
    "output": (at_four("print('x' * 2**23)"), Outcome.OUTPUT_LIMIT),
    "slow": (at_four("time.sleep(0.3)"), Outcome.ACCEPTED),
    "over-the-limit-in-all": ("import time\nwhile time.process_time() < 0.1: pass\nprint(input())", Outcome.ACCEPTED),
    "leaves-a-file": ("open('mine', 'x').close()\nprint(input())", Outcome.ACCEPTED),
    "leaves-a-process": (LEAVES_A_PROCESS, Outcome.ACCEPTED),
    "changes-a-module": ("import math\nassert math.pi > 3\nmath.pi = 3\nprint(input())", Outcome.ACCEPTED),
    "input-is-a-file": ("import mmap\nprint(int(mmap.mmap(0, 0, access=mmap.ACCESS_READ).read()))", Outcome.ACCEPTED),
    "streams-by-name": ("open('/dev/stdout', 'w').write(open('/dev/stdin').read())", Outcome.ACCEPTED),
}  # fmt: skip


@pytest.mark.parametrize(("code", "outcome"), PROGRAMS.values(), ids=PROGRAMS)
@pytest.mark.nightly(after=8)
def test_a_batch_changes_no_verdict(
    sandbox: Sandbox, monkeypatch: pytest.MonkeyPatch, code: str, outcome: Outcome
) -> None:
    batched = verdict(sandbox, code)
    assert batched.outcome is outcome, batched.detail
    monkeypatch.setattr("halo_forge.verifiers.python.batches.speedups_enabled", lambda: False)
    assert batched == verdict(sandbox, code)


def test_cases_share_a_sandbox(sandbox: Sandbox, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("halo_forge.verifiers.python.batches.speedups_enabled", lambda: True)
    problem = Problem("p", "", Language.PYTHON, cases=CASES * 4, preamble="echo = print")
    counts = []
    while len(counts) < 5 and 2 not in counts:  # on a busy machine a batch may end early
        counting = Counting(sandbox)
        assert verdict(counting, "echo(input())", problem).tests_passed == 32
        counts.append(len(counting.commands))
    assert min(counts) < 16


def test_each_case_draws_its_own_numbers(sandbox: Sandbox) -> None:
    problem = replace(PROBLEM, cases=(Case("", "0\n"),) * 41, limits=LimitOverrides())
    passed = verdict(sandbox, "import random\nprint(random.randrange(2))", problem).tests_passed
    assert passed is not None
    assert 1 < passed < 40


@pytest.mark.parametrize(
    "code",
    [
        "out = open(1, 'w', closefd=False)\nout.write(input())",
        "import builtins, os\nbuiltins.out = os.fdopen(1, 'wb')\nout.write(input().encode())",
        "class Late:\n    def __del__(self, n=input()): print(n)\nlate = Late()",
        "def late(n):\n    try: yield\n    finally: print(n)\nkept = late(input())\nnext(kept)",
        "import atexit\natexit.register(print, input())\nraise SystemExit",
        "import threading\nthreading.Timer(0.01, print, [input()]).start()",
        "import ctypes\nctypes.CDLL(None).puts(input().encode())",
        "import io, sys\nprint(input())\nsys.stdout = io.StringIO()",
    ],
)
def test_what_a_program_prints_while_it_ends_counts(sandbox: Sandbox, code: str) -> None:
    found = verdict(sandbox, code, replace(PROBLEM, cases=CASES[:4]))
    assert found.passed, found.detail
