"""Which checkpoints of a trainer's folder are measured, and in which order they are compared."""

from __future__ import annotations

import json
import shutil
import struct
import threading
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from halo_forge.cli.commands.benchmark import CheckpointsOptions
from halo_forge.cli.handlers.suite import measure_folder
from halo_forge.comparison import compare
from halo_forge.errors import Cancelled, ModelError, UserError
from halo_forge.experiments.checkpoints import (
    _by_step,
    _of_deleted_checkpoints,
    _set_other_trainings_aside,
    as_suite,
    measure_curve,
    plan_curve,
)
from halo_forge.experiments.suite_file import Suite, read_suite
from halo_forge.models.base import ModelInfo
from halo_forge.results.reading.find import load_results
from halo_forge.results.schema import Result
from halo_forge.types.events import Event, Listener, Note, Planned, Progress
from support.results.comparing import RUN, write_result
from support.runs.running import Events, FakeEngine, write_problems


@pytest.fixture(autouse=True)
def in_a_new_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def checkpoint(step: int, weight_bytes: int = 4) -> Path:
    (place := Path("out", f"checkpoint-{step}")).mkdir(parents=True)
    header = json.dumps({"w": {"dtype": "F32", "shape": [1], "data_offsets": [0, 4]}}).encode()
    (place / "adapter_model.safetensors").write_bytes(struct.pack("<Q", len(header)) + header + bytes(weight_bytes))
    (place / "adapter_config.json").write_text('{"base_model_name_or_path": "org/base"}')
    (place / "trainer_state.json").write_text("{}")
    return place


def test_the_base_comes_first_and_what_is_being_written_is_skipped() -> None:
    checkpoint(1000), checkpoint(500), checkpoint(1500, weight_bytes=2)
    (checkpoint(2000) / "model.safetensors.index.json").write_text('{"weight_map": {"w": "model-2.safetensors"}}')
    (checkpoint(2200) / "model.safetensors.index.json").write_text("[]")
    (checkpoint(2500) / "trainer_state.json").unlink()
    events: list[Event] = []
    suite = as_suite(Path("out"), None, {"prompts": "demo"}, events.append)
    assert [entry["model"] for entry in suite.models.values()] == [
        "org/base",
        "out/checkpoint-500",
        "out/checkpoint-1000",
    ]
    skipped = [event.text.split()[1] for event in events if isinstance(event, Note)]
    assert skipped == ["out/checkpoint-1500", "out/checkpoint-2000", "out/checkpoint-2200", "out/checkpoint-2500"]


@pytest.mark.parametrize(
    ("folder", "hint"),
    [
        (".", "give a run's folder, such as out"),
        ("out/checkpoint-1", "the folder above it"),
        ("my run/checkpoint-1", "--model 'my run/checkpoint-1'"),
        ("no", "no folder"),
        pytest.param("x" * 300, "no folder", id="too long"),
    ],
)
def test_another_folder_gets_a_hint(folder: str, hint: str) -> None:
    shutil.copytree(checkpoint(1), "my run/checkpoint-1")
    stored("checkpoint-1", "out/checkpoint-1")  # results/ is no run's folder
    Path("results/checkpoint-1.json.old-1").touch()  # as after --fresh
    with pytest.raises(ModelError, match=hint):
        as_suite(Path(folder), None, {"prompts": "demo"}, print)


def test_the_dry_run_checks_the_place_of_the_report() -> None:
    checkpoint(1)
    options = CheckpointsOptions(
        folders=["out"], prompts="demo", dry_run=True, html="out/checkpoint-1/trainer_state.json/r"
    )
    with pytest.raises(UserError, match="is a file, not a folder"):
        measure_folder(options)


def test_compare_follows_the_steps_and_notices_equal_weights() -> None:
    for name, sha256 in (("checkpoint-1000", "b"), ("checkpoint-500", "a"), ("base", "a")):
        model = {"source": f"out/{name}", "sha256": sha256, "size_bytes": 4}
        write_result(Path(f"{name}.json"), [(1, 1)], run=RUN | {"model": model})
    comparison = compare(["."])
    assert [Path(row.result.path).stem for row in comparison.rows] == ["base", "checkpoint-500", "checkpoint-1000"]
    assert "base.json and checkpoint-500.json have the same weights" in comparison.remarks


@pytest.mark.nightly
@pytest.mark.engines("peft")
def test_a_curve_grows_and_keeps_deleted_checkpoints(small_directory: Path) -> None:
    write_problems(["a"])
    settings = {"prompts": "p.jsonl", "greedy": True, "max_tokens": 2, "engine": "transformers", "workers": 1}

    def measured() -> list[str]:
        suite = as_suite(Path("out"), None, settings | {"html": "curve.html"}, print)
        comparison, failures = measure_curve(suite, print, threading.Event())
        assert not failures
        return [row.result.name for row in comparison.rows]

    shutil.copytree(small_directory, "out/checkpoint-5")
    assert measured() == ["checkpoint-5"]
    written_at = Path("results/out/p/checkpoint-5.json").stat().st_mtime_ns
    shutil.copytree(small_directory, "out/checkpoint-10")
    assert measured() == ["checkpoint-5", "checkpoint-10"]
    assert Path("results/out/p/checkpoint-5.json").stat().st_mtime_ns == written_at
    shutil.rmtree("out/checkpoint-5")
    assert measured() == ["checkpoint-5", "checkpoint-10"]


@pytest.mark.usefixtures("calls")
def test_the_checkpoints_of_an_earlier_training_do_not_come_back_after_fresh(monkeypatch: pytest.MonkeyPatch) -> None:
    def measured(step: int, listener: Listener = print, **redo: Any) -> list[str]:
        (place := Path("out", f"checkpoint-{step}")).mkdir(parents=True, exist_ok=True)
        for name in ("config.json", "tokenizer_config.json", "model.safetensors"):
            (place / name).write_text("{}")
        info = ModelInfo("fake", str(place), "transformers", "1.0")
        FakeEngine(info).install(monkeypatch)
        settings = {"prompts": "p.jsonl", "samples": 1, "workers": 1, "engine": "transformers"}
        suite = read_suite({**settings, "models": [info.source], "hardware_metrics": False})
        comparison, _ = measure_curve(replace(suite, **redo), listener, cancel)
        return [row.result.name for row in comparison.rows]

    write_problems(["a"])
    monkeypatch.setattr("halo_forge.models.registry.missing_packages_for", lambda engine: [])
    cancel = threading.Event()
    measured(90)
    shutil.rmtree("out")
    Path("p.jsonl").rename("moved.jsonl")
    with pytest.raises(UserError):  # a refused command sets nothing aside
        measured(100, fresh=True)
    Path("moved.jsonl").rename("p.jsonl")
    assert measured(100) == ["checkpoint-90", "checkpoint-100"]
    assert measured(100, fresh=True) == measured(100) == ["checkpoint-100"]
    assert Path("results/suite/p/checkpoint-90.samples.jsonl.old-1").exists()

    shutil.rmtree("out")
    with pytest.raises(Cancelled):  # before the first sample
        measured(200, lambda event: cancel.set() if isinstance(event, Planned) else None, fresh=True)
    cancel.clear()
    assert measured(200) == ["checkpoint-200"]

    # The next training is still writing checkpoint-200, which is therefore not in the suite.
    assert measured(100) == measured(100, fresh=True) == ["checkpoint-100"]
    shutil.rmtree("out/checkpoint-200")
    assert measured(100) == ["checkpoint-100"]


def fake_suite(monkeypatch: pytest.MonkeyPatch, step: int, **settings: Any) -> Suite:
    """The suite of a new training that has only this checkpoint."""
    shutil.rmtree("out", ignore_errors=True)
    (place := Path("out", f"checkpoint-{step}")).mkdir(parents=True)
    for name in ("config.json", "tokenizer_config.json", "model.safetensors"):
        (place / name).write_text("{}")
    FakeEngine(ModelInfo("fake", str(place), "transformers", "1.0")).install(monkeypatch)
    monkeypatch.setattr("halo_forge.models.registry.missing_packages_for", lambda engine: [])
    write_problems(["a"])
    usual = {"prompts": "p.jsonl", "samples": 1, "workers": 1, "engine": "transformers", "hardware_metrics": False}
    return read_suite({**usual, **settings, "models": [str(place)]})


@pytest.mark.usefixtures("calls")
def test_fresh_sets_aside_the_stopped_run_of_a_deleted_checkpoint(monkeypatch: pytest.MonkeyPatch) -> None:
    cancel, suite = threading.Event(), fake_suite(monkeypatch, 90)
    with pytest.raises(Cancelled):
        measure_curve(suite, lambda event: cancel.set() if isinstance(event, Progress) else None, cancel)
    assert (pending := Path("results/suite/p/checkpoint-90.pending.jsonl")).exists()

    comparison, _ = measure_curve(suite := fake_suite(monkeypatch, 100), print, threading.Event())
    assert [row.result.name for row in comparison.rows] == ["checkpoint-100"]
    measure_curve(replace(suite, fresh=True), print, threading.Event())
    assert not pending.exists()


@pytest.mark.usefixtures("calls")
def test_the_dry_run_keeps_the_prompts_of_deleted_checkpoints_too(monkeypatch: pytest.MonkeyPatch) -> None:
    measure_curve(fake_suite(monkeypatch, 100, prompt_revision=1), print, threading.Event())
    plan_curve(fake_suite(monkeypatch, 200), events := Events(), threading.Event())
    assert any("keeps revision 1" in note for note in events.notes)


def stored(name: str, source: str, samples: int = 1) -> Result:
    file = write_result(Path("results", f"{name}.json"), [(samples, 1)], **{"run.model.source": source})
    return load_results([file]).results[0]


def test_the_order_of_steps_holds_if_the_base_is_a_checkpoint_too() -> None:
    base = stored("base", "sft/checkpoint-500")
    kept, deleted = (stored(name, f"out/{name}") for name in ("checkpoint-20", "checkpoint-10"))
    assert _by_step([base, kept, deleted]) == [base, deleted, kept]


def test_a_checkpoint_that_is_deleted_during_the_measurement_is_not_added_twice() -> None:
    first, _ = checkpoint(10), checkpoint(20)
    suite = as_suite(Path("out"), None, {"prompts": "demo"}, print)
    stored("checkpoint-10", "out/checkpoint-10")
    shutil.rmtree(first)
    assert (
        _of_deleted_checkpoints(suite, stored("checkpoint-20", "out/checkpoint-20"), 1, print, threading.Event()) == []
    )


@pytest.mark.parametrize(("k", "names"), [(1, ["checkpoint-10"]), (5, [])])
def test_a_deleted_checkpoint_needs_enough_samples_for_k(k: int, names: list[str]) -> None:
    checkpoint(20)
    suite = as_suite(Path("out"), None, {"prompts": "demo"}, print)
    stored("checkpoint-10", "out/checkpoint-10")
    Path("results/checkpoint-15.json").write_text('{"kind": "halo-forge comparison"}')
    latest = stored("checkpoint-20", "out/checkpoint-20", samples=5)
    assert [result.name for result in _of_deleted_checkpoints(suite, latest, k, print, threading.Event())] == names


@pytest.mark.parametrize(("source", "is_kept"), [("out", True), ("second/out", False)])
def test_a_deleted_checkpoint_is_known_by_its_folder_from_any_working_directory(
    source: str, is_kept: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    checkpoint(20), Path("elsewhere").mkdir()
    monkeypatch.chdir("elsewhere")
    file = write_result(
        Path("results/out/demo/checkpoint-10.json"), [(1, 1)], **{"run.model.source": f"{source}/checkpoint-10"}
    )

    _set_other_trainings_aside(as_suite(tmp_path / "out", None, {"prompts": "demo"}, print), print)
    assert (file.exists(), Path("results/out/demo.old-1/checkpoint-10.json").exists()) == (is_kept, not is_kept)


def test_each_shard_has_its_own_folder_unless_the_benchmark_has_one() -> None:
    def output(shard: str) -> str:
        specs = as_suite(Path("out"), None, {"prompts": "demo", "shard": shard}, print).specs()
        return str(next(iter(specs.values())).output)

    checkpoint(1)
    assert output("2/2") == "results/out/demo-2-of-2/base.json"
    Path("results/out/demo").mkdir(parents=True)
    assert output("2/2") == "results/out/demo/base.json"


def test_a_recorded_base_that_is_not_on_this_machine_is_said_to_be_missing() -> None:
    (checkpoint(1) / "adapter_config.json").unlink()
    Path("out/checkpoint-1/config.json").write_text('{"_name_or_path": "/no/such/base"}')
    events: list[Event] = []
    as_suite(Path("out"), None, {"prompts": "demo"}, events.append)
    assert events == [Note("note: the base model was not found; to measure that too, add --base MODEL")]
