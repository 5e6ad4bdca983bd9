"""What a training derives by itself, and what it keeps when it is resumed."""

from __future__ import annotations

import json
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from halo_forge.errors import StoreError
from halo_forge.models.hardware.layout import Card, Machine
from halo_forge.problems import ProblemSet, load_problems
from halo_forge.training.examples.references import JudgedReferences
from halo_forge.training.examples.select import TrainingCandidate
from halo_forge.training.job import TrainSettings
from halo_forge.training.machine.estimates import Work, estimate
from halo_forge.training.machine.resources import DiskNeeds
from halo_forge.training.raft import defaults, execute
from halo_forge.training.raft.plan import Plan, RunPaths
from halo_forge.training.raft.resume import check_resumable
from halo_forge.training.spec import FullSpec
from halo_forge.training.split import Split
from halo_forge.types.events import Listener, ignore
from support.results.rafting import QWEN3_8B, candidate
from support.runs.running import Events


def planned(root: Path, cards: int = 0, prompts: str = "composed", listener: Listener = ignore, **options: Any) -> Plan:
    """The plan on a machine with so many cards. It has to fit the stored one, if there is one."""
    spec = FullSpec(model="m", prompts=prompts, output=root, **options)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(execute, "card_count", lambda: cards)
        fitted, problems = execute._fit_to_run(
            spec, execute._choose_problems(spec, ignore), [], RunPaths(root), listener
        )
    plan = execute._plan(fitted, root, problems)
    check_resumable(RunPaths(root), plan, knows_base=False)
    return plan


def sizes(plan: Plan) -> tuple[bool, int, int, float, int]:
    training = plan.training.fitted_to(40)
    return bool(plan.dev), plan.tested.samples, plan.drawn.samples, training.epochs, training.batch


def test_defaults_follow_from_the_run_unless_they_are_given(tmp_path: Path) -> None:
    assert sizes(planned(tmp_path, cards=1)) == (True, 8, 8, 3, 4)
    plan = planned(tmp_path, cycles=1)
    assert sizes(plan) == (False, 8, 2, 1, 1)
    assert "by default, --train-samples 2 --epochs 1" in " ".join(defaults.notes(FullSpec(model="m"), plan.defaults))
    given = {"dev_share": 0.1, "samples": 8, "train_samples": 8, "batch_size": 8}
    assert sizes(planned(tmp_path, cycles=1, **given)) == (True, 8, 8, 3, 8)


def test_the_set_for_a_first_training_gets_fewer_test_samples_on_a_cpu() -> None:
    problems = load_problems("composed:50").problems
    derived = defaults.for_problems(
        FullSpec(model="m", prompts="easy-go"), Split(problems, (), problems), has_gpu=False
    )
    assert derived["samples"].value == 2


def test_a_run_keeps_its_defaults_on_other_cards(tmp_path: Path) -> None:
    first = planned(tmp_path, cycles=1)
    RunPaths(tmp_path).plan.write_text(json.dumps(first.identity()))
    RunPaths(tmp_path).final.touch()
    events = Events()
    assert sizes(planned(tmp_path, cards=8, listener=events, cycles=2)) == sizes(first)
    assert "no dev problems, so its last cycle is tested" in events.alarms[0]
    planned(tmp_path, cycles=1, gpus=1, train_gpus=3, engine_option=["tensor_parallel_size=2"])
    with pytest.raises(StoreError, match="fp8"):
        planned(tmp_path, cycles=1, engine_option=["quantization=fp8"])


def test_eight_cards_get_a_larger_batch_only_in_a_new_run(tmp_path: Path) -> None:
    assert planned(tmp_path, cards=8, train_gpus=8).training.batch == 32
    RunPaths(tmp_path).plan.write_text(json.dumps(planned(tmp_path, cards=1).identity()))
    assert planned(tmp_path, cards=8, train_gpus=8).training.batch == 8


def test_the_plan_names_the_shares_if_far_too_much_is_held_out() -> None:
    def notes(size: int, **options: Any) -> list[str]:
        some = load_problems("composed:1").problems * (size // 10)
        parts = Split(6 * some, some, 3 * some)
        return list(defaults.held_out_notes(FullSpec(model="m", **options), parts, is_one_set=True))

    (note,) = notes(50_000)
    assert note.startswith("20,000 of 50,000 problems are held out")
    assert "--test-share 0.04 --dev-share 0.04" in note
    assert notes(10_000) == notes(50_000, test_share=0.3, dev_share=0.1) == []


def test_a_demo_of_version_1_4_keeps_its_problems_and_settings(tmp_path: Path) -> None:
    assert planned(tmp_path, prompts="demo").train_prompts == "demo-train-v2"
    then = defaults.DEMO | {"train_prompts": "demo-train", "dev_share": 0.1, "batch_size": 8}
    earlier = planned(tmp_path, prompts="demo", cycles=1, **then)
    stored = {key: value for key, value in earlier.identity().items() if key != "defaults"}
    RunPaths(tmp_path).plan.write_text(json.dumps(stored))
    assert planned(tmp_path, prompts="demo", cycles=1) == earlier


@pytest.mark.parametrize("examples", [2, 6, 8])
def test_few_examples_get_enough_steps(examples: int) -> None:
    assert TrainSettings(fits_batch=True).planned_steps(examples) >= 20
    assert TrainSettings().with_enough_steps(examples).planned_steps(examples) >= 20


def test_only_the_needed_references_are_judged_and_each_once() -> None:
    problems = load_problems("composed:10")
    ids = [problem.id for problem in problems.problems]
    judged = []

    def passing(some: ProblemSet) -> list[TrainingCandidate]:
        judged.extend(problem.id for problem in some.problems)
        return [candidate(problem.id, 0) for problem in some.problems if problem.id != ids[1]]

    references = JudgedReferences(problems, passing)
    assert [len(references.of(wanted)) for wanted in (ids[:3], ids[1:4], [])] == [2, 2, 0]
    assert judged == ids[:4]


def test_the_plan_knows_all_cards() -> None:
    work = Work((), TrainSettings(), 1, DiskNeeds(1, 0), long_example=1000)
    cards = Machine((Card(12 << 30),) * 4, 64 << 30)
    too_large, idle = estimate(work, QWEN3_8B, cards).warnings
    assert "with --train-gpus 4" in too_large
    assert "3 of 4 GPUs idle" in idle

    sharded = estimate(replace(work, processes=4, gpus="all"), QWEN3_8B, cards)
    assert not sharded.warnings
    assert "on each of 4 GPUs, with sharded weights" in str(sharded.memory_bytes)
