"""The disk space that a run asks for, and how a cycle gives up its merged weights."""

from __future__ import annotations

import json
import resource
import shutil
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from halo_forge.errors import StoreError, UserError
from halo_forge.models.registry import ModelSource
from halo_forge.models.weights.directories import ADAPTER_FILE, MODEL_FILE, model_directory
from halo_forge.settings.enums import KeepMerged
from halo_forge.store.files import scratch_folder
from halo_forge.training import done_marker
from halo_forge.training.job import ADAPTER, FINAL_MODEL
from halo_forge.training.machine import resources
from halo_forge.training.machine.resources import DiskNeeds
from halo_forge.training.raft import execute, preview, work
from halo_forge.training.raft.merged import drop_merged_weights
from halo_forge.training.raft.plan import CyclePaths, RunPaths
from halo_forge.training.spec import RaftSpec
from halo_forge.types import Language, Problem
from halo_forge.types.events import ignore

GB = 10**9
FIVE_CYCLES = DiskNeeds(5, 15 * GB, keep=KeepMerged.ALL)


def test_all_cycles_need_room_and_the_advice_works(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(resources, "free_bytes", lambda _: 50 * GB)
    with pytest.raises(UserError, match=r"5 trained models will need 75.* GB; add --keep-merged chosen"):
        FIVE_CYCLES.check(tmp_path)
    replace(FIVE_CYCLES, keep=KeepMerged.CHOSEN).check(tmp_path)
    replace(FIVE_CYCLES, trainings=3, merged_already=2).check(tmp_path)


def test_an_option_that_would_not_be_enough_is_not_advised(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(resources, "free_bytes", lambda _: 40 * GB)
    with pytest.raises(UserError, match="GB; make room"):
        FIVE_CYCLES.check(tmp_path)
    replace(FIVE_CYCLES, trainings=0, exported=50 * GB).check(tmp_path)  # a finished run can be shown again


@pytest.mark.parametrize(("agent_format", "models"), [("text", 2), ("tools", 3)])
def test_a_student_that_calls_tools_needs_room_for_its_gguf_file(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, agent_format: str, models: int
) -> None:
    monkeypatch.setattr(preview, "model_bytes", lambda base: GB)  # this needs transformers
    monkeypatch.setattr(resources, "free_bytes", lambda _: 50 * GB)
    spec = RaftSpec(model="m", prompts="demo-train", limit=1, dev_share=0, cycles=2)
    problems = execute._choose_problems(spec, ignore)
    spec = RaftSpec(**spec.model_dump(exclude_unset=True), agent=True, agent_format=agent_format)
    plan = execute._plan(spec, Path(), problems)
    setup = preview.Setup(spec, plan, ModelSource("m", engine=""), RunPaths(tmp_path), problems.parts, {}, None)
    assert setup.checked_disk().total(KeepMerged.ALL) == models * GB


def test_only_the_scratch_folders_of_killed_processes_are_deleted(tmp_path: Path) -> None:
    mine = tmp_path / "tmp.trial-mine"
    mine.mkdir()
    with scratch_folder(tmp_path, "tmp.trial-") as in_use:
        shutil.copytree(in_use, tmp_path / "tmp.trial-killed")
        with scratch_folder(tmp_path, "tmp.trial-") as new:
            assert set(tmp_path.iterdir()) == {mine, in_use, new}
    assert list(tmp_path.iterdir()) == [mine]


@pytest.mark.parametrize("is_killed", [False, True])
def test_a_cycle_without_its_merged_weights_is_complete_and_has_all_its_names(tmp_path: Path, is_killed: bool) -> None:
    paths = CyclePaths(tmp_path / "cycle_1")
    for folder, name in ((paths.adapter, ADAPTER_FILE), (paths.final_model, MODEL_FILE)):
        folder.mkdir(parents=True)
        (folder / name).write_text(json.dumps({}))
    done_marker.mark_complete(paths.root, [ADAPTER, FINAL_MODEL])
    if is_killed:  # between the two renamings
        done_marker.unlist_folder(paths.root, FINAL_MODEL)
        paths.final_model.rename(paths.work)

    drop_merged_weights(paths)
    done_marker.verify(paths.root)
    assert not list(tmp_path.rglob(MODEL_FILE))
    for name in ("cycle_1", "cycle_1_final", "cycle_1/final_model"):
        assert (model_directory(tmp_path / name) / ADAPTER_FILE).is_file()

    # Weights that a user has merged there afterwards survive a repeated run.
    (paths.final_model / MODEL_FILE).write_text("mine")
    drop_merged_weights(paths)
    assert (paths.final_model / MODEL_FILE).read_text() == "mine"


def test_merged_weights_are_dropped_after_two_interruptions(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def interrupt(*arguments: object, **options: object) -> None:
        raise KeyboardInterrupt

    paths = CyclePaths(tmp_path / "cycle_1")
    for folder, name in ((paths.adapter, ADAPTER_FILE), (paths.final_model, MODEL_FILE)):
        folder.mkdir(parents=True)
        (folder / name).write_text("{}")
    done_marker.mark_complete(paths.root, [ADAPTER, FINAL_MODEL])
    for owner, step in ((Path, "rename"), (shutil, "copytree")):
        with monkeypatch.context() as patch:
            patch.setattr(owner, step, interrupt)
            with pytest.raises(KeyboardInterrupt):
                drop_merged_weights(paths)

    drop_merged_weights(paths)
    assert [file.name for file in paths.final_model.iterdir()] == [ADAPTER_FILE]


def test_a_disk_without_room_for_the_adapters_copy_is_reported_and_the_weights_stay(tmp_path: Path) -> None:
    paths = CyclePaths(tmp_path / "cycle_1")
    for folder, name in ((paths.adapter, ADAPTER_FILE), (paths.final_model, MODEL_FILE)):
        folder.mkdir(parents=True)
        (folder / name).write_text("{}".ljust(2000))
    done_marker.mark_complete(paths.root, [ADAPTER, FINAL_MODEL])
    limits = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (1000, limits[1]))
    try:
        with pytest.raises(StoreError, match="cycle_1: File too large; allow larger files"):
            drop_merged_weights(paths)
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, limits)
    assert (paths.final_model / MODEL_FILE).exists()

    drop_merged_weights(paths)
    assert (paths.final_model / ADAPTER_FILE).stat().st_size == 2000


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ({"thinking": True}, range(3000, 4000)),
        ({"thinking": True, "max_tokens": 9, "teacher": "big", "teacher_option": ["max-tokens="]}, range(3000, 4000)),
        ({"teacher": "big", "teacher_option": ["thinking=on"]}, range(500, 1000)),
        ({"max_tokens": 3000, "tries": 2}, range(1000, 3000)),
        ({}, range(500, 1000)),
    ],
)
def test_memory_is_planned_for_a_fairly_long_example(options: dict[str, Any], expected: range) -> None:
    spec = RaftSpec(model="m", prompts="demo-train", limit=1, dev_share=0, **options)
    problems = execute._choose_problems(spec, ignore)
    plan = execute._plan(spec, Path(), problems)
    assert work.long_example(plan, problems.parts.train, thinks=bool(spec.thinking)) in expected


@pytest.mark.parametrize(("references", "tokens"), [("none", range(40, 100)), ("unsolved", range(1000, 2000))])
def test_the_longest_example_has_a_template_and_may_be_a_reference(references: Any, tokens: range) -> None:
    spec = RaftSpec(model="m", prompts="demo-train", limit=1, dev_share=0, max_tokens=10, references=references)
    plan = execute._plan(spec, Path(), execute._choose_problems(spec, ignore))
    problem = Problem("a", "Add.", Language.PYTHON, solution="x = 1\n" * 800)
    assert work.long_example(plan, [problem], thinks=False) in tokens
