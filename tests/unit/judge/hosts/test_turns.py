"""Who gets a turn, and who keeps it."""

from __future__ import annotations

import threading
from contextlib import ExitStack

import pytest

from halo_forge.errors import Cancelled
from halo_forge.judge.hosts import concurrency
from halo_forge.judge.hosts.concurrency import CommandSlots

NEVER = threading.Event()


@pytest.fixture(autouse=True)
def quick(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(concurrency, "_POLL_S", 0.001)
    monkeypatch.setattr(concurrency, "_MIN_HOLD_S", -1)


class Impatient(threading.Event):
    """Counts as set once it has been asked a few times."""

    asked = 0

    def is_set(self) -> bool:
        self.asked += 1
        return self.asked > 20


def has_free_turn(of: CommandSlots) -> bool:
    try:
        with of.take(Impatient()):
            return True
    except Cancelled:
        return False


@pytest.mark.parametrize("is_waiting", [True, False])
def test_only_a_holder_that_waits_loses_its_turn(is_waiting: bool) -> None:
    one = CommandSlots(1)
    with one.take(NEVER, lambda: is_waiting):
        assert has_free_turn(one) == is_waiting
    with one.take(NEVER):  # the lost turn was not given back a second time
        assert not has_free_turn(one)


def test_the_holders_that_wait_without_a_turn_are_limited() -> None:
    one = CommandSlots(1, max_idle=2)
    with ExitStack() as held:
        for _ in range(3):
            held.enter_context(one.take(NEVER, lambda: True))
        assert not has_free_turn(one)
    assert has_free_turn(one)
