"""A run in a child process."""

from __future__ import annotations

import signal
import threading

import pytest

from halo_forge.errors import UserError
from halo_forge.runs.child import _killed_error, call_in_child, execute_in_child
from halo_forge.training.exporting.spec import ExportSpec
from halo_forge.types.events import Event, Finished, Progress
from support.runs.running import NO_CODE, RIGHT, Events, passes, spec

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("folder")]


def test_a_run_in_a_child_process_asks_a_function_here_and_sends_its_events() -> None:
    events = Events()
    run_spec = spec(model=lambda messages: RIGHT if "ok, a." in messages[0]["content"] else NO_CODE, samples=1)
    result = execute_in_child(run_spec, events, threading.Event())
    assert (passes(result), events.of(Finished)) == ({"a": (1, 1), "b": (1, 0)}, [Finished(result)])


@pytest.mark.parametrize("pipe", ["/dev/fd/63", "/proc/self/fd/11", "/dev/stdin"])
def test_a_pipe_that_the_child_cannot_read_is_not_called_missing(pipe: str) -> None:
    for settings in (spec(prompts=pipe), ExportSpec(sources=[pipe], output="x.jsonl")):
        with pytest.raises(UserError, match=f"{pipe} can't be read by the process"):
            call_in_child("never:started", settings, Events(), threading.Event())


def test_the_advice_for_a_killed_process_fits_every_task() -> None:
    assert str(_killed_error(-signal.SIGKILL)).endswith("'halo-forge manual troubleshooting' says what needs less")


def test_a_listener_that_keeps_failing_lets_the_run_stop_in_order() -> None:
    events = Events()

    def listener(event: Event) -> None:
        events(event)
        if events.of(Progress):
            raise BrokenPipeError

    with pytest.raises(BrokenPipeError):
        execute_in_child(spec(model=lambda messages: RIGHT), listener, threading.Event())
    assert events.notes[-1].startswith("stopped: 0 samples are kept")


def test_an_interrupt_before_the_child_has_its_task_ends_it_quietly(capfd: pytest.CaptureFixture[str]) -> None:
    class Interrupted:
        def __reduce__(self) -> str:
            raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        call_in_child("halo_forge.runs.execute:execute", Interrupted(), Events(), threading.Event())
    assert capfd.readouterr().err == ""


def test_a_function_may_answer_with_a_subclass_of_str() -> None:
    class Answer(str):
        def __str__(self) -> str:  # as in an Enum that is also a str
            return "Answer.RIGHT"

    result = execute_in_child(spec(model=lambda messages: Answer(RIGHT), samples=1), Events(), threading.Event())
    assert passes(result) == {"a": (1, 1), "b": (1, 1)}
