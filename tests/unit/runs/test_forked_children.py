"""Tasks that run in forks of one child process, as the runs of a suite do."""

from __future__ import annotations

import os
import signal
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import psutil
import pytest

from halo_forge.errors import Cancelled, RunKilled, UserError
from halo_forge.runs.child import call_in_child, forking_children
from halo_forge.runs.spec import RunSpec
from halo_forge.types.events import Listener, ignore

pytestmark = pytest.mark.nightly

_TASK = """
import os, sys
from halo_forge.errors import UserError
from halo_forge.types.events import Note

calls = []

def perform(statement, listener, cancel):
    calls.append(statement)
    exec(statement if isinstance(statement, str) else '')
    return len(calls), os.getpid(), os.getppid()
"""


@pytest.fixture(autouse=True)
def task(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Provides the task, and checks that no process is left."""
    (tmp_path / "forked_task.py").write_text(_TASK)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path), prepend=os.pathsep)
    monkeypatch.delenv("HALO_FORGE_SPEEDUPS", raising=False)
    before = set(psutil.Process().children(recursive=True))
    yield
    assert set(psutil.Process().children(recursive=True)) <= before


def perform(statement: str | RunSpec = "", listener: Listener = ignore, cancel: threading.Event | None = None) -> Any:
    return call_in_child("forked_task:perform", statement, listener, cancel or threading.Event())


@forking_children()
def test_each_call_has_a_fresh_process_that_has_ended_when_it_returns() -> None:
    _, first, parent = perform()
    assert not psutil.pid_exists(first)

    calls, second, second_parent = perform()
    assert (calls, second_parent) == (1, parent)
    assert second != first
    assert parent != os.getpid()


@pytest.mark.parametrize(
    ("statement", "error", "message"),
    [
        (f"os.kill(os.getpid(), {signal.SIGKILL:d})", RunKilled, "was killed, as the system does when memory runs out"),
        ("raise UserError('a mistake')", UserError, "a mistake"),
        ("os._exit(0)", RunKilled, r"without a result \(exit status 0\)"),
        ("os._exit(7)", RunKilled, r"without a result \(exit status 7\)"),
    ],
)
@forking_children()
def test_a_call_that_fails_says_why_and_the_next_one_works(
    statement: str, error: type[Exception], message: str
) -> None:
    with pytest.raises(error, match=message):
        perform(statement)
    assert perform()[0] == 1


@forking_children()
def test_a_cancelled_call_does_not_stop_the_next_one() -> None:
    cancel = threading.Event()
    with pytest.raises(Cancelled):
        perform("listener(Note('started')); cancel.wait(); raise UserError('stopped')", lambda _: cancel.set(), cancel)
    assert perform("cancel.wait()", cancel=cancel)[0] == 1
    assert perform("assert not cancel.is_set()")[0] == 1


@forking_children()
def test_a_listener_may_make_a_call_of_its_own() -> None:
    inner: list[Any] = []
    assert perform("listener(Note('started'))", lambda _: inner.append(perform()))[0] == 1
    assert [(calls, parent) for calls, _, parent in inner] == [(1, os.getpid())]


@forking_children()
def test_a_local_model_gets_a_process_that_shares_no_memory() -> None:
    forking = perform(RunSpec(model="http://127.0.0.1:8080/v1", prompts="demo"))[2]
    assert forking != os.getpid()
    assert perform(RunSpec(model="smollm2-135m", prompts="demo"))[2] == os.getpid()
    assert not psutil.pid_exists(forking)
