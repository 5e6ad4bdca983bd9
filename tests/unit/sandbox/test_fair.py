"""A time limit that a busy machine can not cause."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import pytest

from halo_forge.errors import Cancelled, EngineError, Shortage
from halo_forge.sandbox.base import Command, ResourceLimits, Tier
from halo_forge.sandbox.registry import FairSandbox
from halo_forge.types import Execution, KilledBy

LIMITS = ResourceLimits(cpu_s=1, memory_mb=100, output_bytes=1000, file_mb=1, tmp_mb=1, processes=8)
COMMAND = Command(argv=("/bin/true",), limits=LIMITS)
FINE = Execution(exit_code=0, signal=None, stdout=b"", stderr=b"", cpu_s=0.1, wall_s=0.1)
ASLEEP = replace(FINE, exit_code=None, killed_by=KilledBy.WALL, wall_s=6.0, kept_waiting_s=0.01)
STARVED = replace(ASLEEP, kept_waiting_s=3.0)


class ScriptedSandbox:
    """Gives what it is told to give, in order; to each program its own."""

    tier = Tier.STRICT
    description = "scripted"

    def __init__(self, *script: Execution | Callable[[], Execution], **scripts: list[Callable[[], Execution]]) -> None:
        self.scripts: dict[str, list[Execution | Callable[[], Execution]]] = {"/bin/true": list(script)}
        self.scripts |= {f"/{name}": list(steps) for name, steps in scripts.items()}
        self.lock = threading.Lock()
        self.inside = self.most = self.closed = 0

    def run(self, command: Command) -> Execution:
        with self.lock:
            step = self.scripts[command.argv[0]].pop(0)
            self.inside += 1
            self.most = max(self.most, self.inside)
        try:
            return step() if callable(step) else step
        finally:
            with self.lock:
                self.inside -= 1

    @property
    def left(self) -> int:
        return sum(map(len, self.scripts.values()))

    def close(self) -> None:
        self.closed += 1


@pytest.mark.parametrize(
    "execution",
    [
        FINE,
        ASLEEP,
        replace(STARVED, cpu_s=0.8),  # nearly used up: more elapsed time would change nothing
        replace(STARVED, killed_by=KilledBy.CPU),
        replace(STARVED, killed_by=KilledBy.MEMORY),
        replace(STARVED, killed_by=None, exit_code=1),
    ],
)
def test_run_once(execution: Execution) -> None:
    inner = ScriptedSandbox(execution)
    assert FairSandbox(inner).run(COMMAND) is execution
    assert inner.left == 0


@pytest.mark.parametrize("second", [FINE, STARVED, ASLEEP])
def test_what_was_starved_is_run_again_and_that_counts(second: Execution) -> None:
    inner = ScriptedSandbox(STARVED, second)
    assert FairSandbox(inner).run(COMMAND) is second
    assert inner.left == 0


def short_of_memory() -> Execution:
    raise Shortage("the machine ran out of memory")


def test_a_run_is_repeated_once_after_a_shortage_or_a_suspension() -> None:
    assert FairSandbox(ScriptedSandbox(short_of_memory, FINE)).run(COMMAND) is FINE
    assert FairSandbox(ScriptedSandbox(replace(FINE, exit_code=1, suspended_s=25), FINE)).run(COMMAND) is FINE
    with pytest.raises(Shortage):
        FairSandbox(ScriptedSandbox(short_of_memory, short_of_memory, FINE)).run(COMMAND)


def test_the_second_run_is_alone() -> None:
    """It waits for all that is going on, and keeps out what comes."""
    together = threading.Barrier(8)
    seen: list[int] = []

    def busy() -> Execution:
        together.wait()
        time.sleep(0.05)
        return FINE

    def starved() -> Execution:
        together.wait()
        return STARVED

    def second() -> Execution:
        seen.append(inner.inside)
        time.sleep(0.1)
        seen.append(inner.inside)
        return FINE

    inner = ScriptedSandbox(starved=[starved, second], busy=[busy] * 7, late=[lambda: FINE] * 8)
    fair = FairSandbox(inner)
    with ThreadPoolExecutor(16) as pool:
        runs = [pool.submit(fair.run, replace(COMMAND, argv=(name,))) for name in ["/starved", *["/busy"] * 7]]
        time.sleep(0.02)
        runs += [pool.submit(fair.run, replace(COMMAND, argv=("/late",))) for _ in range(8)]
        assert all(run.result() is FINE for run in runs)
    assert seen == [1, 1]
    assert inner.most >= 8


def test_two_that_want_to_be_alone_take_turns() -> None:
    barrier = threading.Barrier(2)

    def starved() -> Execution:
        barrier.wait()
        return STARVED

    inner = ScriptedSandbox(starved, starved, FINE, FINE)
    fair = FairSandbox(inner)
    with ThreadPoolExecutor(2) as pool:
        assert [future.result() for future in [pool.submit(fair.run, COMMAND) for _ in range(2)]] == [FINE, FINE]


@pytest.mark.parametrize("script", [(None,), (STARVED, None)])
def test_an_error_leaves_the_door_open(script: tuple[Execution | None, ...]) -> None:
    def fail() -> Execution:
        raise Cancelled("stopped")

    inner = ScriptedSandbox(*(fail if step is None else step for step in script), STARVED, FINE)
    fair = FairSandbox(inner)
    with pytest.raises(Cancelled):
        fair.run(COMMAND)
    assert fair.run(COMMAND) is FINE


def test_it_passes_on_what_it_does_not_decide() -> None:
    inner = ScriptedSandbox()
    fair = FairSandbox(inner)
    assert (fair.tier, fair.description) == (Tier.STRICT, "scripted")
    fair.close()
    assert inner.closed == 1


class Noting(ScriptedSandbox):
    """Keeps the niceness of what it runs."""

    def __init__(self, *script: Execution) -> None:
        super().__init__(*script)
        self.niceness: list[int] = []

    def run(self, command: Command) -> Execution:
        self.niceness.append(command.niceness)
        return super().run(command)


def test_programs_stand_back_only_while_a_model_generates() -> None:
    inner = Noting(*[FINE] * 4)
    sandbox = FairSandbox(inner)
    sandbox.run(COMMAND)
    for _ in sandbox.with_low_priority_programs(lambda: iter(range(2))):
        sandbox.run(COMMAND)
    sandbox.run(COMMAND)
    assert [niceness > 0 for niceness in inner.niceness] == [False, True, True, False]


def test_a_model_that_fails_leaves_nobody_behind() -> None:
    inner = Noting(FINE)
    sandbox = FairSandbox(inner)

    def fail() -> Iterator[int]:
        yield 1
        raise EngineError("out of memory")

    with pytest.raises(EngineError):
        list(sandbox.with_low_priority_programs(fail))
    sandbox.run(COMMAND)
    assert inner.niceness == [0]


def test_who_was_starved_behind_a_model_is_not_the_second_time() -> None:
    inner = Noting(STARVED, FINE)
    sandbox = FairSandbox(inner)
    for _ in sandbox.with_low_priority_programs(lambda: iter([1])):
        assert sandbox.run(COMMAND) is FINE
    assert inner.niceness[0] > inner.niceness[1] == 0


def test_the_machine_is_busy_while_programs_wait_most_of_their_time() -> None:
    waiting = replace(FINE, wall_s=1.0, kept_waiting_s=0.8)
    sandbox = FairSandbox(ScriptedSandbox(*[FINE] * 5, *[waiting] * 5, *[FINE] * 100))
    seen = []
    for runs in (5, 5, 100):
        for _ in range(runs):
            sandbox.run(COMMAND)
        seen.append(sandbox.is_busy)
    assert seen == [False, True, False]
    assert not sandbox.was_busy  # only for a while


def test_waiting_for_a_model_is_not_waiting_for_others() -> None:
    waiting = replace(FINE, wall_s=9.0, kept_waiting_s=8.0)
    sandbox = FairSandbox(ScriptedSandbox(waiting, waiting))
    sandbox.run(COMMAND)
    assert sandbox.is_busy
    for _ in sandbox.with_low_priority_programs(lambda: iter([1])):
        sandbox.run(COMMAND)
        assert not sandbox.is_busy
