"""`benchmark update` changes only verdicts, so with the same tests and the same judge it changes nothing."""

from __future__ import annotations

import re
import tempfile
import threading
from contextlib import chdir, suppress
from typing import Any

import pytest
from hypothesis import HealthCheck, example, given, settings
from hypothesis import strategies as st

import halo_forge as hf
from halo_forge.cli import NOT_DONE, app
from halo_forge.errors import StoreError
from halo_forge.runs.execute import execute
from halo_forge.runs.updating import update_spec
from halo_forge.store import files as disk
from halo_forge.types.events import ignore
from support.runs.running import (
    RIGHT,
    WRONG,
    read_json,
    read_lines,
    refusal,
    run,
    write_answers,
    write_lines,
    write_problems,
)
from support.servers.serving import Act, Body, answer, error, prompt_of, serving

pytestmark = pytest.mark.usefixtures("folder")

WRITES = ((disk.Appender, "append"), (disk, "atomic_write"), (disk, "back_up"), (disk, "remove"))


class Killed(BaseException):
    """Stands for SIGKILL: nothing is written after it."""


def update(*, killed_at: int | None = None, **options: Any) -> None:
    """Update ``r.json``. From the write with the number `killed_at` on, no write takes place."""
    writes = 0

    def failing(write: Any) -> Any:
        def attempt(*arguments: Any, **keys: Any) -> Any:
            nonlocal writes
            writes += 1
            if killed_at is not None and writes > killed_at:
                raise Killed
            return write(*arguments, **keys)

        return attempt

    with pytest.MonkeyPatch.context() as patch, suppress(Killed):
        for owner, name in WRITES:
            patch.setattr(owner, name, failing(getattr(owner, name)))
        with update_spec(hf.load_result("r.json"), {"workers": 1, **options}) as spec:
            execute(spec, ignore, threading.Event())


@pytest.mark.filterwarnings("ignore::pytest.PytestUnhandledThreadExceptionWarning")  # the meter's thread is killed too
@settings(max_examples=12, suppress_health_check=list(HealthCheck))
@given(
    fates=st.lists(st.sampled_from(["right", "wrong", "cut", "rejected"]), min_size=1, max_size=5),
    options=st.fixed_dictionaries(
        {"samples": st.integers(1, 2), "shuffle": st.none() | st.integers(0, 3), "hardware_metrics": st.booleans()}
    ),
    kills=st.lists(st.tuples(st.booleans(), st.integers(0, 25)), max_size=3),
    rejudges_at_last=st.booleans(),
)
@example(["wrong", "rejected", "right"], {"samples": 1, "shuffle": 1}, [(True, 9)], False)
def test_an_update_leaves_the_result_as_it_is(
    fates: list[str], options: dict[str, Any], kills: list[tuple[bool, int]], rejudges_at_last: bool
) -> None:
    fates = ["right", *fates]  # a run whose every request fails has no result

    def act(number: int, body: Body) -> Act:
        fate = fates[int("".join(re.findall(r"Say ok, (\d+)", prompt_of(body))) or 0)]
        if fate == "rejected":
            return error(400, "The prompt was rejected.")
        finish = "length" if fate == "cut" else "stop"
        return Act(answer(body, finish, message={"content": RIGHT if fate == "right" else WRONG}))

    with tempfile.TemporaryDirectory() as folder, chdir(folder):
        write_problems(map(str, range(len(fates))))
        with serving(act) as server:
            run(model=server.url, max_tokens=50, **options)
        before = read_json("r.json")

        for rejudge, killed_at in kills:
            update(rejudge=rejudge, killed_at=killed_at)
        update(rejudge=rejudges_at_last)
        assert read_json("r.json") == before


@pytest.mark.parametrize("rejudge", [False, True])
def test_a_lost_sample_is_left_to_the_command_that_can_request_it(rejudge: bool) -> None:
    def act(number: int, body: Body) -> Act:
        is_lost = "Say ok, b" in prompt_of(body)
        return error(400, "The prompt was rejected.") if is_lost else Act(answer(body, message={"content": RIGHT}))

    write_problems("ab")
    with serving(act) as server:
        run(model=server.url, max_tokens=50, samples=1)
    events: list[Any] = []
    with update_spec(hf.load_result("r.json"), {"workers": 1, "rejudge": rejudge}) as spec:
        execute(spec, events.append, threading.Event())
    assert events[-1].text.endswith("; repeat the command that made the run")


def test_its_refusals_advise_only_its_own_options() -> None:
    write_problems("ab")
    write_answers(a=[RIGHT, RIGHT], b=[RIGHT, WRONG])
    run()
    write_problems("ab", prompt="Say something else.")
    assert refusal(update, rejudge=True, kind=StoreError).endswith("with --prompts, or measure the model again")


def test_an_update_says_what_only_the_command_of_the_run_can_do(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    write_answers(a=[RIGHT], b=[RIGHT])
    run(samples=1, tries=2)
    first, second = read_lines("p.jsonl")
    monkeypatch.setattr("sys.argv", ["halo-forge", "benchmark", "update", "r.json"])

    write_lines("p.jsonl", [first, second | {"cases": [{"expected_output": "other"}]}])
    assert app.run() == NOT_DONE
    assert "1 later try needs the model; repeat the command" in capsys.readouterr().err

    write_lines("p.jsonl", [first])
    assert "if you have removed it, repeat the command" in refusal(update)


def test_the_command_says_why_a_problem_is_left_out(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    write_problems("ab")
    write_answers(a=[RIGHT], b=[RIGHT])
    run(samples=1)
    first, second = read_lines("p.jsonl")
    write_lines("p.jsonl", [first, second | {"solution": WRONG}])

    monkeypatch.setattr("sys.argv", ["halo-forge", "benchmark", "update", "r.json"])
    assert app.run() == NOT_DONE
    assert "the reference of problem 'b' fails its tests" in " ".join(capsys.readouterr().err.split())
