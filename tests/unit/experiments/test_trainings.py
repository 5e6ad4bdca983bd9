"""Several trainings are measured once each, and drawn as a curve each."""

from __future__ import annotations

import json
import threading
from pathlib import Path
from typing import Any

import pytest

from halo_forge.comparison import Comparison
from halo_forge.experiments.trainings import as_suites, measure_curves, plan_curves
from halo_forge.models import registry
from halo_forge.models.base import ModelInfo
from halo_forge.types.events import Progress, ignore
from support.runs.running import Events, FakeEngine

pytestmark = pytest.mark.usefixtures("calls")

SETTINGS = {"prompts": "p.jsonl", "samples": 1, "workers": 1, "engine": "transformers", "hardware_metrics": False}


@pytest.fixture(autouse=True)
def two_trainings(calls: object, monkeypatch: pytest.MonkeyPatch) -> None:
    for folder in ("start", "other", "week1/out/checkpoint-5", "week1/out/checkpoint-10", "week2/out/checkpoint-5"):
        Path(folder).mkdir(parents=True)
        for name in ("config.json", "tokenizer_config.json"):
            Path(folder, name).write_text("{}")
        Path(folder, "model.safetensors").write_bytes((2).to_bytes(8, "little") + b"{}")

    def open_engine(request: registry.EngineRequest) -> FakeEngine:
        return FakeEngine(ModelInfo("fake", str(request.source.path), "transformers", "1.0"), request.settings)

    monkeypatch.setitem(registry.ENGINES, "transformers", open_engine)
    monkeypatch.setattr(registry, "missing_packages_for", lambda engine: [])


def measured(*weeks: str, base: str | None = "start", **settings: Any) -> tuple[Comparison, bool]:
    """The comparison, and whether any run was started."""
    trainings = as_suites([Path(week, "out") for week in weeks], base, SETTINGS | settings, ignore)
    comparison, failures = measure_curves(trainings, events := Events(), threading.Event())
    assert not failures
    return comparison, bool(events.of(Progress))


def test_each_training_gets_a_curve_from_their_one_base() -> None:
    comparison, _ = measured("week1", "week2", html="curves.html")
    assert comparison.models == ("base", "week1/checkpoint-5", "week1/checkpoint-10", "week2/checkpoint-5")
    assert comparison.trainings == {
        "week1": {0: "base", 5: "week1/checkpoint-5", 10: "week1/checkpoint-10"},
        "week2": {0: "base", 5: "week2/checkpoint-5"},
    }
    assert [str(file) for file in Path().glob("results/*/p/base.json")] == ["results/out/p/base.json"]
    chart = Path("curves.html").read_text().partition("for each training")[2].partition("</svg>")[0]
    assert chart.count("<polyline") == 2


def test_what_was_measured_alone_or_in_another_order_is_kept() -> None:
    measured("week1")
    trainings = as_suites([Path("week2/out"), Path("week1/out")], "start", SETTINGS, ignore)
    plan = plan_curves(trainings, ignore, threading.Event())
    assert [run.title for run in plan.runs if not run.generated] == ["week2/checkpoint-5 on p"]


def test_a_second_command_starts_no_run() -> None:
    assert measured("week1", "week2", output="all", max_time="1h")[1]
    assert not measured("week2", "week1", output="all", max_time="1h")[1]
    assert Path("all/week2/p/checkpoint-5.json").exists()


def test_trainings_of_different_models_start_from_their_own() -> None:
    for week, base in (("week1", "start"), ("week2", "other")):
        Path(week, "out/checkpoint-5/config.json").write_text(json.dumps({"_name_or_path": str(Path(base).resolve())}))
    comparison, _ = measured("week1", "week2", base=None)
    assert [steps[0] for steps in comparison.trainings.values()] == ["week1/base", "week2/base"]
