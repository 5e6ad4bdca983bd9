"""The Python verifier's own judgement; what solutions do to it is in tests/golden and tests/hostile."""

from __future__ import annotations

import signal
from dataclasses import replace

import pytest

from halo_forge.errors import JudgeError
from halo_forge.sandbox.base import Command, Sandbox
from halo_forge.types import Case, Execution, KilledBy, Language, Limits, Outcome, Problem, Sample
from halo_forge.verifiers.base import JudgeContext
from halo_forge.verifiers.python.verifier import PythonVerifier
from halo_forge.verifiers.tools.shipped import START

STANDS_STILL = "import time; time.sleep(60)"
SPINS = "while True: pass"
UNITTEST = "import unittest\nclass Tests(unittest.TestCase):\n    def test_f(self):\n        self.assertEqual(f(), 1)\n"


class Late:
    """A sandbox in which the program that reads the source gets nowhere, because `start` runs in its place."""

    def __init__(self, sandbox: Sandbox, start: str = STANDS_STILL) -> None:
        self._sandbox, self._start = sandbox, start

    def run(self, command: Command) -> Execution:
        argv = tuple(self._start if word == START else word for word in command.argv)
        return self._sandbox.run(replace(command, argv=argv, zygote=None))

    def close(self) -> None:
        """Not its own to close."""


class NoticesAtLast(Late):
    """A sandbox that the system is ahead of: it sees that a run was beyond its time when that has ended."""

    def run(self, command: Command) -> Execution:
        return replace(self._sandbox.run(replace(command, zygote=None)), killed_by=KilledBy.CPU)


@pytest.mark.parametrize("number", [signal.SIGXCPU, signal.SIGKILL])
@pytest.mark.parametrize(
    ("first", "late", "outcome"),
    [(1, True, Outcome.TIME_LIMIT), (0, True, Outcome.WRONG_ANSWER), (1, False, Outcome.RUNTIME_ERROR)],
)
def test_the_system_may_end_who_is_beyond_its_time(
    sandbox: Sandbox, number: int, first: int, late: bool, outcome: Outcome
) -> None:
    """What failed first decides, then as ever."""
    verifier = PythonVerifier(JudgeContext(NoticesAtLast(sandbox) if late else sandbox, Limits()))
    source = f"import os\ndef answer(n):\n    if n == 2:\n        os.kill(os.getpid(), {number:d})\n    return 1\n"
    tests = f"assert answer(1) == {first}\nassert answer(2) == 1\n"
    problem = Problem("p", "", Language.PYTHON, tests=tests, entry_point="answer")
    assert verifier.verify(problem, Sample("p", 0, source)).outcome is outcome


@pytest.mark.extended
def test_a_machine_that_was_late_is_no_compile_error(sandbox: Sandbox) -> None:
    context = JudgeContext(Late(sandbox), Limits(cpu_s=1.0))
    problem = Problem("p", "Print 0.", Language.PYTHON, cases=(Case("", "0"),))
    with pytest.raises(JudgeError, match="had not read the source"):
        PythonVerifier(context).verify(problem, Sample("p", 0, "print(0)"))


@pytest.mark.extended
@pytest.mark.parametrize(
    "problem",
    [
        Problem("p", "", Language.PYTHON, cases=(Case("", "1"),)),
        Problem("p", "", Language.PYTHON, tests=UNITTEST, entry_point="f"),
    ],
    ids=["program", "suite"],
)
def test_a_start_that_uses_up_the_time_is_no_compile_error(sandbox: Sandbox, problem: Problem) -> None:
    verifier = PythonVerifier(JudgeContext(Late(sandbox, SPINS), Limits(cpu_s=0.1)))
    with pytest.raises(JudgeError, match=r"python did not start .*of CPU time.*--time-limit"):
        verifier.verify(problem, Sample("p", 0, "def f():\n    return 1\nprint(f())"))


@pytest.mark.extended
def test_a_framework_gets_time_for_its_start(sandbox: Sandbox) -> None:
    problem = Problem("p", "", Language.PYTHON, tests=UNITTEST, entry_point="f")
    verifier = PythonVerifier(JudgeContext(sandbox, Limits(cpu_s=1.0)))
    verdict = verifier.verify(problem, Sample("p", 0, f"def f():\n    {SPINS}"))
    assert (verdict.outcome, verdict.detail) == (Outcome.TIME_LIMIT, "used more than 1.5 s of CPU time")


@pytest.mark.extended
@pytest.mark.parametrize(
    "damage",
    [
        "os.ftruncate(fd, 0)",
        "os.pwrite(fd, b' ' * 4096, 0)",
        """os.write(fd, b'{"parsed": false, "importing": "numpy"}\\n')""",
    ],
    ids=["empties", "overwrites", "blames-the-start"],
)
@pytest.mark.parametrize(
    ("end", "outcome"),
    [
        ("os._exit(0)", Outcome.RUNTIME_ERROR),
        (SPINS, Outcome.TIME_LIMIT),
        ("def f(): return 2", Outcome.WRONG_ANSWER),
    ],
    ids=["exits", "spins", "is-wrong"],
)
def test_an_answer_that_damages_the_report_keeps_its_failure(
    sandbox: Sandbox, damage: str, end: str, outcome: Outcome
) -> None:
    answer = f"import os, contextlib\nfor fd in range(3, 64):\n    with contextlib.suppress(OSError): {damage}\n{end}"
    problem = Problem("p", "", Language.PYTHON, tests=UNITTEST, entry_point="f", in_process=True)
    verdict = PythonVerifier(JudgeContext(sandbox, Limits(cpu_s=0.1))).verify(problem, Sample("p", 0, answer))
    assert (verdict.outcome, verdict.compiled) == (outcome, True)
