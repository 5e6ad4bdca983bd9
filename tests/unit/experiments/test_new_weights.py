"""Suites, curves, decisions and comparisons never show a stored score that no longer holds."""

from __future__ import annotations

import contextlib
import json
import shutil
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

import halo_forge as hf
from halo_forge.experiments.checkpoints import default_output
from halo_forge.experiments.decide import decide
from halo_forge.experiments.decide_settings import DecideSettings
from halo_forge.experiments.lineage import of_other_trainings
from halo_forge.experiments.suite import SuiteResult, plan_suite, run_suite
from halo_forge.experiments.suite_file import Suite, read_suite
from halo_forge.models.weights.directories import resolve
from halo_forge.models.weights.trainer_log import log_digest
from halo_forge.store.record import ModelRecord
from halo_forge.types.events import ignore
from halo_forge.version import JUDGE_REVISION
from support.results.comparing import write_result
from support.runs.running import (
    RIGHT,
    WRONG,
    Events,
    problem,
    read_json,
    run,
    store_as_old_judge,
    write_answers,
    write_lines,
    write_problems,
)
from support.runs.tuned_model import TunedModel

pytestmark = pytest.mark.usefixtures("calls")

QUICK = {"workers": 1, "hardware_metrics": False}


@pytest.fixture
def server() -> Iterator[TunedModel]:
    with contextlib.closing(TunedModel()) as started:
        yield started


def suite(**models: Any) -> Suite:
    return read_suite({"models": models, "samples": 1, "output": "out", "benchmarks": ["p.jsonl"], **QUICK})


def measured(**models: Any) -> SuiteResult:
    return run_suite(suite(**models), ignore, threading.Event())


def test_a_suite_measures_new_weights_of_a_server_and_keeps_the_earlier_run(server: TunedModel) -> None:
    measured(mine=server.url)
    earlier = Path("out/p/mine.samples.jsonl").read_text()
    server.weights = 1
    assert plan_suite(suite(mine=server.url), ignore, threading.Event()).runs[0].generated == 0

    run_suite(suite(mine=server.url), events := Events(), threading.Event())
    assert [weights for weights, _ in server.answered] == [0, 0, 1, 1]
    assert Path("out/p.old-1/mine.samples.jsonl").read_text() == earlier
    assert events.notes[0].endswith("it loads them from another path; the earlier run is kept as out/p.old-1/mine.json")
    assert len(hf.compare("out/p.old-1/mine.json", "out/p/mine.json").rows) == 2


def test_models_that_take_turns_at_one_server_keep_their_answers(server: TunedModel) -> None:
    measured(base=server.url)
    server.weights = 1
    measured(base=server.url, tuned=server.url)
    write_lines("p.jsonl", [problem("a"), problem("b", cases=[{"expected_output": "1"}])])

    assert not measured(base=server.url, tuned=server.url).failures
    assert [weights for weights, _ in server.answered] == [0, 0, 1, 1]
    assert (
        read_json("out/p/base.run.json")["problems"]["judged"]
        == read_json("out/p/tuned.run.json")["problems"]["judged"]
    )


def test_a_suite_measures_a_file_that_was_written_again() -> None:
    write_answers(a=[WRONG], b=[WRONG])
    measured(mine="scripted:m.jsonl")
    write_answers(a=[RIGHT], b=[RIGHT])
    assert measured(mine="scripted:m.jsonl").results["mine", "p"].solved == 2
    assert read_json("out/p.old-1/mine.json")["solved"] == 0


def test_a_suite_asks_a_function_again() -> None:
    assert measured(mine=lambda messages: WRONG).results["mine", "p"].solved == 0
    assert measured(mine=lambda messages: RIGHT).results["mine", "p"].solved == 2


def test_a_finished_decision_asks_its_functions_again() -> None:
    def solved(text: str) -> int | None:
        settings = DecideSettings(model_name=("a", "b"), max_samples=1, output="d", **QUICK)
        decide([lambda messages: WRONG, lambda messages: text], "p.jsonl", settings, ignore, threading.Event())
        return hf.load_result("d/b.json").solved

    write_problems("abcdef")
    assert (solved(WRONG), solved(RIGHT)) == (0, 6)


def test_a_comparison_judges_a_baseline_of_another_revision_again() -> None:
    write_answers(a=[WRONG], b=[WRONG])
    run(samples=1, output="old.json"), run(samples=1, output="new.json")
    store_as_old_judge("old", outcome="accepted")

    assert hf.compare("old.json", "new.json", force=True).rows[0].result.judge_revisions == (1,)
    comparison = hf.compare("old.json", "new.json")
    assert (comparison.to_judge_again, comparison.rows[0].result.judge_revisions) == ((), (JUDGE_REVISION,))
    assert read_json("old.json.old-1")["judge_revisions"] == [1]


def train(losses: dict[int, float], *, logs: bool = True) -> dict[str, ModelRecord]:
    """Write a checkpoint for each step into an empty ``out``. Returns what their runs would store."""
    shutil.rmtree("out", ignore_errors=True)
    records, history = {}, []
    for step, loss in losses.items():
        history.append({"step": step, "loss": loss})
        (place := Path("out", f"checkpoint-{step}")).mkdir(parents=True)
        for name in ("config.json", "tokenizer_config.json"):
            (place / name).write_text("{}")
        (place / "model.safetensors").write_text(json.dumps(history))
        (place / "trainer_state.json").write_text(json.dumps({"log_history": history} if logs else {}))
        records[place.name] = ModelRecord(sha256=resolve(place).sha256(), trainer_log=log_digest(place))
    return records


@pytest.mark.parametrize(
    ("losses", "remaining", "logs", "foreign"),
    [
        ({1: 0.9, 2: 0.8, 3: 0.7, 4: 0.6}, [4], True, []),  # save_total_limit
        ({1: 0.9, 2: 0.8, 3: 0.7, 4: 0.6}, [4], False, []),
        ({1: 0.9, 2: 0.8, 3: 0.7}, [2], True, []),  # only the best one is left
        ({1: 0.5, 2: 0.4, 3: 0.3, 4: 0.2}, [4], True, [1, 2, 3]),
        ({1: 0.5, 2: 0.4, 3: 0.3}, [3], False, [1, 2, 3]),
        ({1: 0.5}, [1], False, [1, 2, 3]),
        ({1: 0.9, 2: 0.4, 3: 0.3, 4: 0.2}, [4], True, [2, 3]),  # resumed from the first, with another rate
    ],
)
def test_a_curve_has_the_checkpoints_of_one_training(
    losses: dict[int, float], remaining: list[int], logs: bool, foreign: list[int]
) -> None:
    stored = train({1: 0.9, 2: 0.8, 3: 0.7}, logs=logs)
    train(losses, logs=logs)
    for step in losses.keys() - set(remaining):
        shutil.rmtree(f"out/checkpoint-{step}")

    present = [Path("out", f"checkpoint-{step}") for step in remaining]
    assert sorted(of_other_trainings(stored, present, set(stored))) == [f"checkpoint-{step}" for step in foreign]


def test_two_trainers_folders_of_one_name_get_their_own_results() -> None:
    for week in ("week1", "week2"):
        Path(week, "out").mkdir(parents=True)
        output = default_output(Path(week, "out"))
        write_result(output / "p" / "checkpoint-5.json", [(1, 1)], **{"run.model.source": f"{week}/out/checkpoint-5"})
    assert [str(default_output(Path(week, "out"))) for week in ("week1", "week2")] == [
        "results/out",
        "results/week2-out",
    ]

    shutil.rmtree("week1")
    assert str(default_output(Path("week2/out"))) == "results/week2-out"
