"""Which cycle is chosen, what counts as strictly right, what a plan is, and what a run is refused for."""

from __future__ import annotations

import json
import os
import shlex
import shutil
import threading
from contextlib import nullcontext
from dataclasses import asdict, replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock

import pytest
from gguf import GGUFWriter

from halo_forge.errors import PhaseFailed, PhaseNeedsNewRun, StoreError, TrainingError
from halo_forge.models.weights.directories import short_name
from halo_forge.results.schema import Result
from halo_forge.results.swe_bench import official_folder
from halo_forge.runs.session.publish import STOPPED_EARLY_NOTE
from halo_forge.runs.spec import RunSettings, RunSpec
from halo_forge.settings.enums import Control
from halo_forge.store import JudgedSample, RunFiles, Times
from halo_forge.store.lines import encode_document, encode_judged
from halo_forge.store.ownership import declare
from halo_forge.store.record import FORMAT
from halo_forge.training.done_marker import NAME
from halo_forge.training.examples.conversations import Encoded
from halo_forge.training.examples.select import TrainingSelection
from halo_forge.training.examples.tokenized import Example, write_examples
from halo_forge.training.job import TrainSettings
from halo_forge.training.raft import loop, merged, phases
from halo_forge.training.raft.gguf_export import Exporter
from halo_forge.training.raft.loop import Cycles, choose
from halo_forge.training.raft.outputs import raft_outputs
from halo_forge.training.raft.phase_specs import PhaseSpec
from halo_forge.training.raft.phases import PhaseRunner, Trainer, is_complete
from halo_forge.training.raft.plan import ONE_TRY, RULES_REVISION, CyclePaths, Plan, RunPaths, Sampling
from halo_forge.training.raft.plan_record import read_plan
from halo_forge.training.raft.resume import check_resumable, claim, close_session, session_seconds
from halo_forge.training.raft.rounds import Rounds
from halo_forge.training.raft.summary import _compare, _teacher_record, strict_counts
from halo_forge.training.teacher import Teacher
from halo_forge.types import Feedback, FinishReason, Outcome, PromptStyle
from halo_forge.types.events import Finished, Listener, Note, NoteKind, ignore
from support.results.comparing import write_result
from support.results.rafting import WRONG, candidate, problem
from support.runs.running import RESUME, UNJUDGEABLE, Events, write_answers, write_lines, write_problems
from support.runs.running import problem as problem_row

PLAN = Plan(
    "m",
    Path("base"),
    "test",
    "train",
    5,
    ("a",),
    ("b",),
    ("c",),
    ("c",),
    ("x", "y", "z"),
    3,
    Sampling(8, 0.8),
    Sampling(2, 0.7),
)


def runner(plan: Plan, tmp_path: Path) -> PhaseRunner:
    return PhaseRunner(plan, RunPaths(tmp_path), threading.Event(), ignore)


def cycles(plan: Plan, tmp_path: Path) -> Cycles:
    tokenizer: Any = SimpleNamespace(style=PromptStyle.CHAT)
    trainer = Trainer(1, threading.Event(), ignore)
    return Cycles(plan, RunPaths(tmp_path), runner(plan, tmp_path), trainer, {}, lambda: tokenizer)


@pytest.mark.parametrize(
    ("rates", "chosen"),
    [
        ([(0.1, 0.5), (0.3, 0.5), (0.2, 0.9)], 2),
        ([(0.3, 0.5), (0.3, 0.5), (0.2, 0.9)], 2),  # of equals the later one
        ([(0.0, 0.6), (0.0, 0.5), (0.0, 0.4)], 1),  # nothing passes, so what compiles decides
        ([(0.0, 0.0)] * 3, 3),
    ],
)
def test_the_dev_problems_choose_the_cycle(tmp_path: Path, rates: list[tuple[float, float]], chosen: int) -> None:
    for number, (passed, compiled) in enumerate(rates, start=1):
        here = RunPaths(tmp_path).cycle(number)
        here.root.mkdir()
        here.dev.write_text(json.dumps({"pass_at_k": {"1": passed}, "compile_rate": compiled}))
    assert choose(cycles(PLAN, tmp_path), up_to=3) == chosen


def test_an_earlier_judges_baseline_is_judged_again_until_the_final_test(tmp_path: Path) -> None:
    paths, stored = RunPaths(tmp_path), Path(__file__).parents[2] / "golden/earlier/a53b244d"
    for extension in ("run.json", "samples.jsonl"):
        shutil.copy(stored / f"stdin.{extension}", tmp_path / f"baseline.{extension}")
    assert runner(PLAN, tmp_path)._awaits_another_judge(paths.baseline)
    paths.final.touch()
    assert not runner(PLAN, tmp_path)._awaits_another_judge(paths.baseline)


def test_without_dev_problems_it_is_the_last(tmp_path: Path) -> None:
    assert choose(cycles(replace(PLAN, dev=()), tmp_path), up_to=3) == 3


def test_which_model_writes_and_which_is_trained(tmp_path: Path) -> None:
    anew, on = cycles(PLAN, tmp_path), cycles(replace(PLAN, go_on=True), tmp_path)
    first = tmp_path / "cycle_1" / "final_model"
    assert [anew.parent(1), anew.parent(2)] == [on.parent(1), on.parent(2)] == [Path("base"), first]
    assert [anew.trained_from(2), on.trained_from(2), on.trained_from(1)] == [Path("base"), first, Path("base")]


def test_right_and_ended_by_itself(tmp_path: Path) -> None:
    several = [
        candidate("a", 0),
        candidate("a", 1, finish=FinishReason.LENGTH),
        candidate("a", 2, WRONG),
        candidate("a", 3, Outcome.JUDGE_ERROR),
        candidate("b", 0, finish=FinishReason.UNKNOWN),
    ]
    lines = [encode_judged(JudgedSample(c.sample, c.verdict, Times())) for c in several]
    (tmp_path / "x.samples.jsonl").write_bytes(b"".join(lines))
    assert strict_counts(tmp_path / "x.json") == {"a": (3, 1), "b": (1, 0)}


def test_fresh_samples_in_every_cycle() -> None:
    seeds = {replace(PLAN, seed=seed).seed_of(cycle) for seed in range(50) for cycle in range(20)}
    assert len(seeds) == 50 * 20


def executed(monkeypatch: pytest.MonkeyPatch, missing: int) -> list[RunSpec]:
    """The specs of the phases from now on. Each of them ends with so many samples missing."""
    specs: list[RunSpec] = []
    result = Result(pass_at_k={1: 0.0}, missing=missing)
    monkeypatch.setattr(phases.SamplingProcess, "run", lambda _self, spec, *_: specs.append(spec) or result)
    return specs


def test_a_phase_is_an_ordinary_run(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Of the problems that the plan names; its limit has been kept when they were named."""
    specs = executed(monkeypatch, missing=1)
    plan = replace(PLAN, settings=RunSettings(max_tokens=9))
    output = tmp_path / "x.json"
    with pytest.raises(PhaseFailed):
        runner(plan, tmp_path).sample(Path("m"), "train", Path("ids"), Sampling(8, 0.8), 7, output)
    given: Any = {"samples": 8, "k": [1, 5, 8], "temperature": 0.8, "seed": 7, "max_tokens": 9, "agent": False}
    assert specs == [PhaseSpec(model="m", prompts="train", only="ids", output=output, **given)]


@pytest.mark.parametrize("for_training", [False, True])
def test_an_unfinished_test_gets_the_new_judge_and_samples_for_training_do_not(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, for_training: bool
) -> None:
    specs, stored = executed(monkeypatch, missing=0), Path(__file__).parents[2] / "golden/earlier/a53b244d"
    shutil.copy(stored / "stdin.run.json", tmp_path / "baseline.run.json")
    shutil.copy(stored / "stdin.samples.jsonl", tmp_path / "x.samples.jsonl")

    phase = Path("trained"), "test", Path("ids"), Sampling(1, 0.8), 7, tmp_path / "x.json"
    runner(PLAN, tmp_path).sample(*phase, for_training=for_training)
    assert [spec.rejudge for spec in specs] == [not for_training]


def test_an_engine_that_failed_is_not_tried_in_later_phases(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    specs = executed(monkeypatch, missing=0)
    run = runner(PLAN, tmp_path)
    for engine in ("openvino", "transformers"):
        (tmp_path / "baseline.run.json").write_text(json.dumps({"model": {"engine": engine}}))
        run.sample(Path("m"), "train", Path("ids"), Sampling(1, 0.8), 7, tmp_path / "x.json")
    assert [spec.engine for spec in specs] == ["auto", "transformers"]


def test_a_student_that_calls_tools_is_tried_on_the_dev_problems_before_the_teacher_is_paid(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    specs = executed(monkeypatch, missing=1)
    ours = cycles(replace(PLAN, test=(), teacher=Teacher("big")), tmp_path)
    with pytest.raises(PhaseFailed):
        loop.run(replace(ours, runner=replace(ours.runner, as_gguf=nullcontext)), 0)
    assert [spec.model for spec in specs] == ["base"]


@pytest.mark.parametrize("name", ["./smollm2-135m", "./@runs/cycle_1/final_model"])
def test_a_directory_is_not_taken_for_a_built_in_model_or_a_list_of_servers(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, name: str
) -> None:
    specs = executed(monkeypatch, missing=0)
    runner(PLAN, tmp_path).sample(Path(name), "train", Path("ids"), Sampling(1, 0.8), 7, tmp_path / "x.json")
    assert [spec.model for spec in specs] == [name]


def test_an_agent_plays_the_dev_problems_too(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    specs = executed(monkeypatch, missing=0)
    run = runner(replace(PLAN, settings=RunSettings(agent=True, max_steps=4)), tmp_path)
    run.sample(Path("m"), "train", Path("ids"), Sampling(1, 0.8), 7, tmp_path / "x.json", overrides=ONE_TRY)
    assert [(spec.agent, spec.max_steps) for spec in specs] == [(True, 4)]


@pytest.mark.parametrize(
    ("tries", "stored", "needs_chat"), [(2, "", "--tries"), (2, "completion", None), (1, "", None)]
)
def test_a_test_with_one_try_has_the_chat_prompts_of_a_training_with_more(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, tries: int, stored: str, needs_chat: str | None
) -> None:
    specs = executed(monkeypatch, missing=0)
    if stored:
        (tmp_path / "x.run.json").write_text(json.dumps({"model": {"name": "base", "prompt_style": stored}}))
        (tmp_path / "x.samples.jsonl").write_text("{}\n")
    run = runner(replace(PLAN, settings=RunSettings(tries=tries)), tmp_path)
    run.sample(PLAN.base, "test", Path("ids"), Sampling(1, 0.0), 7, tmp_path / "x.json", overrides=ONE_TRY)
    assert [spec.sampling_settings().needs_chat for spec in specs] == [needs_chat]


def test_the_base_has_its_models_name(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Not that of its directory, which may be a hash; a run that was begun under another name goes on with it."""
    specs = executed(monkeypatch, missing=1)
    run = runner(replace(PLAN, model="smollm2-135m", base=tmp_path / "0a1b"), tmp_path)
    run = replace(run, base_name="smollm2-135m-q8_0")  # its stand-in, if it could not be fetched
    (tmp_path / "old.run.json").write_text('{"model": {"name": "0a1b"}}')
    (tmp_path / "old.samples.jsonl").write_text("{}\n")
    (tmp_path / "empty.run.json").write_text('{"model": {"name": "a teacher that did not answer"}}')
    for name in ("new.json", "old.json", "empty.json"):
        with pytest.raises(PhaseFailed):
            run.sample(tmp_path / "0a1b", "train", Path("ids"), Sampling(8, 0.8), 7, tmp_path / name)
    assert [spec.model_name for spec in specs] == ["smollm2-135m-q8_0", "0a1b", "smollm2-135m-q8_0"]


@pytest.mark.parametrize(
    ("content", "complete"),
    [
        ('{"missing": 0, "unscored": 0}', True),
        ('{"missing": 1, "unscored": 0}', False),
        ('{"missing": 0, "unscored": 1}', False),
        ('{"missing": 0,', False),
        ("null", False),
        (None, False),
    ],
)
def test_what_is_complete_is_not_done_again(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, content: str | None, complete: bool
) -> None:
    called = executed(monkeypatch, missing=0)
    if content is not None:
        (tmp_path / "x.json").write_text(content)
    assert is_complete(tmp_path / "x.json") is complete
    runner(PLAN, tmp_path).sample(Path("m"), "train", Path("ids"), Sampling(1, 0.8), 7, tmp_path / "x.json")
    assert bool(called) is not complete


@pytest.mark.parametrize(("size", "runs"), [(None, 1), (0, 1), (-9, 1), (10_000, 0)])
def test_a_phase_is_resumed_if_its_samples_were_deleted_or_cut(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, size: int | None, runs: int
) -> None:
    specs, files = executed(monkeypatch, missing=0), RunFiles.of(tmp_path / "x.json")
    files.result.write_text(json.dumps({"missing": 0, "unscored": 0, "samples": {"total": 1}}))
    if size is not None:
        judged = candidate("a", 0)
        files.samples.write_bytes(encode_judged(JudgedSample(judged.sample, judged.verdict, Times()))[:size])
    runner(PLAN, tmp_path).sample(Path("m"), "train", Path("ids"), Sampling(1, 0.8), 7, files.result)
    assert len(specs) == runs


@pytest.mark.parametrize("stored", [0, 1, 2])
def test_a_phase_that_has_lost_tries_is_resumed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, stored: int) -> None:
    called, output = executed(monkeypatch, missing=0), tmp_path / "x.json"
    complete = {"missing": 0, "unscored": 0}
    output.write_text(json.dumps(complete | {"later_tries": {"2": complete | {"samples": 2}}}))
    if samples := [candidate("a", index) for index in range(stored)]:
        second_tries = RunFiles.of(output).of_try(Feedback.ERRORS, 2).samples
        second_tries.parent.mkdir()
        lines = (encode_judged(JudgedSample(one.sample, one.verdict, Times())) for one in samples)
        second_tries.write_bytes(b"".join(lines))
    runner(PLAN, tmp_path).sample(Path("m"), "train", Path("ids"), Sampling(2, 0.8), 7, output)
    assert bool(called) is (stored < 2)


def drawn(tmp_path: Path, *, kept: int, unscored: int) -> Path:
    """The result of a first cycle that has selected its samples."""
    first = RunPaths(tmp_path).cycle(1)
    first.root.mkdir()
    first.samples.write_text(json.dumps({"missing": 0, "unscored": unscored}))
    first.selection.write_text(json.dumps({"kept": kept}))
    write_examples(first.examples, [Example((1,), (2,), "a", 1, index) for index in range(kept)])
    RunFiles.of(first.samples).samples.write_text("{}\n")
    return first.samples


@pytest.mark.parametrize(("kept", "runs"), [(0, 1), (3, 0)])
def test_samples_without_a_verdict_are_judged_again_until_some_are_kept(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, kept: int, runs: int
) -> None:
    specs = executed(monkeypatch, missing=0)
    drawn(tmp_path, kept=kept, unscored=5)
    cycles(replace(PLAN, revision=1), tmp_path).draw(1)
    assert len(specs) == runs


def test_failed_requests_are_not_repeated_if_new_options_keep_samples(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    specs, ours = executed(monkeypatch, missing=0), cycles(replace(PLAN, teacher=Teacher("big")), tmp_path)
    drawn(tmp_path, kept=3, unscored=5)
    ours.paths.cycle(1).selection.unlink()  # as after a change of --batch-size
    monkeypatch.setattr(Cycles, "_select", lambda *_: TrainingSelection((candidate("a", 0),), {}))
    ours.draw(1)
    assert not specs

    RunFiles.of(ours.paths.cycle(1).samples).pending.touch()  # they were being repeated, and that was stopped
    monkeypatch.setattr(Cycles, "_rounds", lambda *_: None)
    ours.draw(1)
    assert len(specs) == 1


def test_samples_of_an_earlier_version_are_judged_again_before_they_are_selected(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    specs, ours = executed(monkeypatch, missing=0), cycles(replace(PLAN, revision=1), tmp_path)
    files = RunFiles.of(drawn(tmp_path, kept=0, unscored=1))
    renamed = candidate("line-1", 0)
    files.samples.write_bytes(encode_judged(JudgedSample(renamed.sample, renamed.verdict, Times())))
    replace(ours, runner=replace(ours.runner, corrects_problems=True)).draw(1)
    assert len(specs) == 1


def test_a_deleted_model_learns_what_the_current_rules_select(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    ours = cycles(PLAN, tmp_path)
    drawn(tmp_path, kept=3, unscored=0)
    monkeypatch.setattr(Cycles, "_select", lambda *_: TrainingSelection((candidate("a", 0),), {}))
    monkeypatch.setattr(Cycles, "_encode", lambda *_: Encoded([Example((1,), (2,), "a", 1, 0)]))
    monkeypatch.setattr(Cycles, "candidates", lambda *_: [])
    monkeypatch.setattr(Cycles, "_train", lambda *_: None)
    ours.paths.cycle(1).record.write_text("{}")
    ours.train(1)
    assert json.loads(ours.paths.cycle(1).selection.read_bytes())["kept"] == 1


@pytest.mark.parametrize(
    ("name", "size"), [("examples.jsonl", None), ("examples.jsonl", 0), ("examples.jsonl", 20), ("selection.json", 0)]
)
def test_a_lost_selection_is_written_again(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, name: str, size: int | None
) -> None:
    ours, first = cycles(PLAN, tmp_path), RunPaths(tmp_path).cycle(1)
    drawn(tmp_path, kept=1, unscored=0)
    examples = first.examples.read_bytes()
    (first.root / name).unlink()
    if size is not None:
        (first.root / name).write_bytes(examples[:size])
    monkeypatch.setattr(Cycles, "candidates", lambda *_: [])
    monkeypatch.setattr(Cycles, "_select", lambda *_: TrainingSelection((candidate("a", 0),), {}))
    monkeypatch.setattr(Cycles, "_encode", lambda *_: Encoded([Example((1,), (2,), "a", 1, 0)]))
    monkeypatch.setattr(Cycles, "_train", lambda *_: None)
    ours.train(1)
    assert (first.examples.read_bytes(), json.loads(first.selection.read_bytes())["kept"]) == (examples, 1)


@pytest.mark.parametrize(("last_cycle", "control", "runs"), [(1, None, 0), (2, None, 1), (1, Control.SHAM, 1)])
def test_a_cycles_deleted_samples_are_drawn_again_if_a_later_training_needs_them(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, last_cycle: int, control: Control | None, runs: int
) -> None:
    specs, result = executed(monkeypatch, missing=0), drawn(tmp_path, kept=3, unscored=0)
    result.write_text(json.dumps({"missing": 0, "unscored": 0, "samples": {"total": 3}}))
    result.with_name(NAME).write_text('{"files": {}}')
    RunFiles.of(result).samples.unlink()
    cycles(replace(PLAN, revision=1, cycles=last_cycle, control=control), tmp_path).draw(1)
    assert len(specs) == runs


@pytest.mark.parametrize("is_sham", [False, True])
def test_a_model_that_has_lost_the_copy_of_its_adapter_gets_another_before_its_tests(
    tmp_path: Path, is_sham: bool
) -> None:
    ours = cycles(PLAN, tmp_path)
    model, train = (ours.paths.sham, ours.run_sham) if is_sham else (ours.paths.cycle(1), ours.train)
    model.adapter.mkdir(parents=True)
    (model.adapter / "adapter_config.json").write_text("{}")
    (model.root / NAME).write_text('{"files": {}}')  # after --keep-merged chosen, it does not list final_model
    train(1)
    assert [file.name for file in model.final_model.iterdir()] == ["adapter_config.json"]


@pytest.mark.parametrize(
    ("file", "sampled", "starts_over"),
    [("adapter_config.json", "merged", True), ("adapter_config.json", "now", False), ("config.json", "other", False)],
)
@pytest.mark.parametrize("for_training", [False, True])
def test_an_incomplete_phase_starts_over_only_if_its_merged_weights_were_dropped(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, file: str, sampled: str, starts_over: bool, for_training: bool
) -> None:
    specs, cycle = executed(monkeypatch, missing=0), RunPaths(tmp_path).cycle(1)
    monkeypatch.setattr(merged, "resolve", lambda _: SimpleNamespace(sha256=lambda: "now"))
    cycle.final_model.mkdir(parents=True)
    (cycle.final_model / file).write_text("{}")
    RunFiles.of(cycle.dev).run.write_text(json.dumps({"model": {"sha256": sampled}}))
    RunFiles.of(cycle.dev).samples.write_text("{}\n")
    run = runner(PLAN, tmp_path)
    run.sample(cycle.final_model, "train", Path("ids"), Sampling(1, 0.8), 7, cycle.dev, for_training=for_training)
    assert [spec.fresh for spec in specs] == [starts_over]


@pytest.mark.parametrize("is_emptied", [False, True])
def test_a_teachers_tokens_are_unknown_if_its_samples_were_deleted(tmp_path: Path, is_emptied: bool) -> None:
    write_result(result := tmp_path / "samples.json", [(1, 1)], missing=0, unscored=0, samples={"total": 1})
    if is_emptied:
        RunFiles.of(result).samples.touch()
    record = _teacher_record(result, {"seconds": 2.0, "hardware": None})
    assert (record["prompt_tokens"], record["usd"], record["seconds"]) == (None, None, 2.0)


def test_a_phase_that_refuses_to_be_judged_again_keeps_its_result(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(phases.SamplingProcess, "run", Mock(side_effect=StoreError("other prompts")))
    result = drawn(tmp_path, kept=3, unscored=0)
    RunFiles.of(result).run.write_text(json.dumps({"format": FORMAT - 1}))
    run = replace(runner(PLAN, tmp_path), corrects_problems=True)
    with pytest.raises(StoreError):
        run.sample(Path("m"), "train", Path("ids"), Sampling(1, 0.8), 7, result)
    assert result.exists()
    assert not is_complete(result)
    assert is_complete(result, allow_unjudged=True)  # so a judge error that recurs still counts as lasting


def test_a_teachers_deleted_result_is_written_again(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    specs = executed(monkeypatch, missing=0)
    drawn(tmp_path, kept=3, unscored=0).unlink()
    cycles(replace(PLAN, revision=1, teacher=Teacher("big")), tmp_path).draw(1)
    assert [spec.model for spec in specs] == ["big"]


def test_a_teachers_samples_are_judged_again_as_the_teachers(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    specs = executed(monkeypatch, missing=0)
    RunFiles.of(drawn(tmp_path, kept=3, unscored=0)).run.write_text(json.dumps({"format": FORMAT - 1}))
    ours = cycles(replace(PLAN, revision=1, teacher=Teacher("big")), tmp_path)
    replace(ours, runner=replace(ours.runner, corrects_problems=True)).draw(1)
    assert [(spec.model, spec.rejudge) for spec in specs] == [("big", True)]


OTHERWISE = replace(PLAN, training=replace(PLAN.training, batch=4), rules=replace(PLAN.rules, per_problem=1))


def test_a_refusal_calls_continue_by_its_option(tmp_path: Path) -> None:
    RunPaths(tmp_path).plan.write_text(json.dumps(PLAN.identity()))
    with pytest.raises(StoreError, match=r"\(continue: false there, true now\)"):
        claim(RunPaths(tmp_path), replace(PLAN, go_on=True))


@pytest.mark.parametrize("file", ["model.safetensors", "config.json"])
def test_the_base_model_may_move_but_not_change(tmp_path: Path, file: str) -> None:
    base, place = tmp_path / "base", RunPaths(tmp_path)
    base.mkdir()
    (base / "model.safetensors").write_bytes((8).to_bytes(8, "little") + b"{}".ljust(8))  # valid, without tensors
    (base / "config.json").write_text("{}")
    claim(place, replace(PLAN, base=base))
    check_resumable(place, replace(PLAN, base=shutil.copytree(base, tmp_path / "moved")), knows_base=True)

    (base / file).write_bytes((base / file).read_bytes() + b" ")
    with pytest.raises(StoreError, match="base_content"):
        check_resumable(place, replace(PLAN, base=base), knows_base=True)


def test_an_export_keeps_the_file_of_another_training(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Exporter, "write", lambda self, model, file: file.write_text("ours"))
    paths = CyclePaths(tmp_path)
    paths.gguf.write_text("another")
    for _ in range(2):
        Exporter("f16", None, None).export(paths, lambda event: None)
    assert [file.read_text() for file in sorted(tmp_path.glob("*gguf*"))] == ["ours", "another"]


def test_how_to_train_may_change_as_long_as_nothing_is_trained(tmp_path: Path) -> None:
    """Who is told to lower the learning rate keeps what was drawn; what was kept of it is kept anew."""
    place = RunPaths(tmp_path)
    place.plan.write_text(json.dumps(PLAN.identity()))
    place.cycle(1).root.mkdir()
    place.cycle(1).selection.write_text("{}")
    claim(place, OTHERWISE)
    assert json.loads(place.plan.read_bytes()) == OTHERWISE.identity()
    assert not place.cycle(1).selection.exists()


def begun(tmp_path: Path, *, done: int) -> RunPaths:
    """A run of `PLAN` whose first cycles are complete, with something selected in all of them and for the sham."""
    place = RunPaths(tmp_path)
    place.plan.write_text(json.dumps(PLAN.identity()))
    for number, here in enumerate([*map(place.cycle, range(1, PLAN.cycles + 1)), place.sham], start=1):
        here.root.mkdir()
        here.selection.write_text("{}")
        if number <= done:
            (here.root / NAME).write_text('{"files": {}}')
    return place


def test_what_is_done_stays_and_the_rest_may_be_trained_otherwise(tmp_path: Path) -> None:
    """Who is told to lower the learning rate in a late cycle keeps the cycles before."""
    place = begun(tmp_path, done=2)
    now = replace(OTHERWISE, cycles=2, control=Control.SHAM)
    assert claim(place, now) == 0
    assert json.loads(place.plan.read_bytes()) == now.identity()
    there = [here.selection.exists() for here in (place.cycle(1), place.cycle(2), place.cycle(3), place.sham)]
    assert there == [True, True, False, False]


@pytest.mark.parametrize(("now", "is_kept"), [(replace(PLAN, cycles=4), False), (OTHERWISE, True)])
def test_an_interrupted_final_test_starts_again_if_another_cycle_can_be_chosen(
    tmp_path: Path, now: Plan, is_kept: bool
) -> None:
    (tmp_path / "out").mkdir()
    place = begun(tmp_path / "out", done=3)
    final = RunFiles.of(place.final)
    for file in (final.run, final.samples):
        file.write_text("{}\n")
    claim(place, now)
    assert final.run.exists() == final.samples.exists() == is_kept
    assert (place.root / f"{final.samples.name}.old-1").exists() != is_kept


def test_a_run_gets_more_cycles_in_a_folder_that_cannot_be_kept_aside(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    started = RunFiles.of(begun(tmp_path, done=3).final).run
    started.write_text("{}\n")
    monkeypatch.setattr("os.path.ismount", lambda path: True)  # mounting needs privileges
    claim(RunPaths(Path()), replace(PLAN, cycles=4))
    assert not started.exists()


def test_an_interrupted_final_test_starts_again_if_a_deleted_cycle_is_given_up(tmp_path: Path) -> None:
    (tmp_path / "out").mkdir()
    place = begun(tmp_path / "out", done=2)
    started = RunFiles.of(place.final).run
    started.write_text("{}\n")
    claim(place, replace(PLAN, cycles=2))
    assert not started.exists()


@pytest.mark.parametrize("result", ["cycle_2/samples.json", "final.json"])
def test_the_teacher_is_fixed_by_later_work_if_the_first_cycle_was_deleted(tmp_path: Path, result: str) -> None:
    place = begun(tmp_path, done=0)
    (tmp_path / result).write_text("{}")
    with pytest.raises(StoreError, match=r"teacher\.model"):
        check_resumable(place, replace(PLAN, teacher=Teacher("big")), knows_base=True)


def test_a_cycle_that_is_trained_again_with_other_settings_loses_its_dev_scores(tmp_path: Path) -> None:
    place = begun(tmp_path, done=1)
    for number in (1, 2):
        place.cycle(number).dev.write_text("{}")
    claim(place, OTHERWISE)
    assert [place.cycle(number).dev.exists() for number in (1, 2)] == [True, False]


@pytest.mark.parametrize("go_on", [True, False])
def test_an_adapter_on_a_deleted_model_is_trained_again(tmp_path: Path, go_on: bool) -> None:
    place, plan = begun(tmp_path, done=3), replace(PLAN, go_on=go_on)
    place.plan.write_text(json.dumps(plan.identity()))
    place.cycle(3).final_model.mkdir()
    (place.cycle(3).final_model / "config.json").write_text("{}")  # merged weights need no other model
    (place.cycle(1).root / NAME).unlink()
    claim(place, plan)
    assert [(place.cycle(number).root / NAME).exists() for number in (2, 3)] == [not go_on, True]


def test_the_teacher_is_fixed_by_a_sample_that_is_not_judged_yet(tmp_path: Path) -> None:
    place, taught = begun(tmp_path, done=0), replace(PLAN, teacher=Teacher("big"))
    check_resumable(place, taught, knows_base=True)
    RunFiles.of(place.cycle(1).samples).generated.write_text("{}\n")
    with pytest.raises(StoreError, match=r"teacher\.model"):
        check_resumable(place, taught, knows_base=True)


@pytest.mark.parametrize(
    ("deleted", "outdated"),
    [
        ("cycle_2", {"cycle_2/dev", "final", "greedy/final", "also/x/final", "sham", "greedy/sham"}),
        ("sham", {"sham", "greedy/sham"}),
    ],
)
def test_a_deleted_model_loses_its_scores(tmp_path: Path, deleted: str, outdated: set[str]) -> None:
    (tmp_path / "out").mkdir()
    place = begun(tmp_path / "out", done=4)
    names = {"baseline", "cycle_1/dev", "cycle_2/dev", "final", "sham", "greedy/final", "greedy/sham", "also/x/final"}
    for name in names:
        (place.root / name).parent.mkdir(parents=True, exist_ok=True)
        (place.root / f"{name}.json").write_text("{}")
    (place.also / "x/baseline.run.json").touch()
    official_folder(place.final).mkdir()
    (place.root / deleted / NAME).unlink()
    claim(place, PLAN)
    assert official_folder(place.final).exists() == place.final.exists()
    assert not (place.sham.root / NAME).exists()  # it has to match the cycle that is chosen now
    assert {name for name in names if not (place.root / f"{name}.json").exists()} == outdated


@pytest.mark.parametrize("is_ours", [True, False])
def test_a_deleted_model_loses_its_export(tmp_path: Path, is_ours: bool) -> None:
    place = begun(tmp_path, done=4)
    cycle = place.cycle(2)
    write_lines(cycle.examples, [{"prompt": [1], "answer": [2], "problem_id": "a", "cycle": 2}])
    writer = GGUFWriter(cycle.gguf, "llama")
    writer.add_name(short_name(cycle.final_model) if is_ours else "mine")
    writer.write_header_to_file()
    writer.write_kv_data_to_file()
    writer.close()
    (cycle.root / NAME).unlink()
    claim(place, PLAN)
    assert cycle.gguf.exists() != is_ours


@pytest.mark.parametrize(("done", "is_sampled", "is_kept"), [(0, False, False), (0, True, True), (1, False, True)])
def test_the_unfinished_samples_of_a_deleted_model_are_drawn_again(
    tmp_path: Path, done: int, is_sampled: bool, is_kept: bool
) -> None:
    place = begun(tmp_path, done=done)
    drawn = RunFiles.of(place.cycle(2).samples)
    drawn.run.write_text("{}")
    if is_sampled:
        drawn.result.write_text('{"missing": 0, "unscored": 0}')
    claim(place, PLAN)
    assert drawn.run.exists() == place.cycle(2).selection.exists() == is_kept


@pytest.mark.parametrize("is_deleted", [False, True])
def test_a_cycle_that_was_given_up_loses_its_samples_with_their_model(tmp_path: Path, is_deleted: bool) -> None:
    place, shorter = begun(tmp_path, done=1), replace(PLAN, cycles=1)
    place.plan.write_text(json.dumps(shorter.identity()))
    drawn = RunFiles.of(place.cycle(2).samples)
    drawn.run.write_text("{}")
    place.final.write_text("{}")
    if is_deleted:
        (place.cycle(1).root / NAME).unlink()
    claim(place, shorter)
    assert drawn.run.exists() == place.final.exists() != is_deleted


def test_a_users_cycle_0_is_no_deleted_model(tmp_path: Path) -> None:
    place = begun(tmp_path, done=0)
    place.cycle(0).root.mkdir()
    started = RunFiles.of(place.cycle(1).samples).run
    started.write_text("{}")
    claim(place, PLAN)
    assert started.exists()
    assert place.cycle(0).root not in [output.path for output in raft_outputs(place, exports=False)]


def test_a_run_has_no_fewer_cycles_than_are_done(tmp_path: Path) -> None:
    with pytest.raises(StoreError, match=r"cycles: 3 there, 1 now"):
        claim(begun(tmp_path, done=2), replace(PLAN, cycles=1))


@pytest.mark.parametrize(
    ("now", "said"),
    [
        (OTHERWISE, r"training\.batch: 8 there, 4 now"),
        (replace(PLAN, cycles=2), "cycles: 3 there, 2 now"),
        (replace(PLAN, training=TrainSettings(steps=0)), r"training\.steps: 30 there, 0 now"),  # --epochs 3
    ],
)
def test_once_a_model_was_tested_it_stays_the_model(tmp_path: Path, now: Plan, said: str) -> None:
    place = begun(tmp_path, done=3)
    place.final.write_text("{}")
    with pytest.raises(StoreError, match=said):
        claim(place, now)


def test_a_finished_run_gets_another_cycle_and_records_that_it_was_tested(tmp_path: Path) -> None:
    place = begun(tmp_path, done=3)
    place.final.write_text("{}")
    claim(place, replace(PLAN, cycles=4))
    assert place.tested_before.exists()
    assert [path.name for path in tmp_path.glob("final.json*")] == ["final.json.old-1"]


def test_once_a_model_was_tested_the_control_may_come_or_go(tmp_path: Path) -> None:
    place = begun(tmp_path, done=3)
    place.final.write_text("{}")
    claim(place, replace(PLAN, control=Control.SHAM))
    assert not place.sham.selection.exists()


@pytest.mark.parametrize("as_words", [False, True], ids=["as settings", "as earlier versions stored them"])
@pytest.mark.parametrize(("tokens", "same"), [(9, True), (8, False)])
def test_what_decides_nothing_may_always_change(tmp_path: Path, tokens: int, same: bool, as_words: bool) -> None:
    shared: Any = {"unsafe": True, "time_limit": 2, "compile_flags": "-O1 -w", "engine_option": ["a=1", "b=2"]}
    stored = replace(PLAN, settings=RunSettings(max_tokens=9, workers=8, **shared)).identity()
    if as_words:
        del stored["settings"]
        stored["common"] = shlex.split(
            "--verifier auto --engine auto --max-tokens 9 --time-limit 2.0 --compile-flags '-O1 -w' --workers 8 "
            "--engine-option a=1 --engine-option b=2 --hardware-metrics --unsafe"
        )
    place = begun(tmp_path, done=3)
    place.plan.write_text(json.dumps(stored))
    place.final.write_text("{}")
    now = replace(PLAN, limit=None, settings=RunSettings(max_tokens=tokens, hardware_metrics=False, **shared))
    with nullcontext() if same else pytest.raises(StoreError, match=r"\(max_tokens: 9 there, 8 now\)"):
        claim(place, now)


def test_the_base_may_be_named_by_another_path(tmp_path: Path) -> None:
    place = begun(tmp_path, done=1)
    check_resumable(place, replace(PLAN, base=PLAN.base.absolute()), knows_base=True)
    with pytest.raises(StoreError, match=r"\(base: "):
        check_resumable(place, replace(PLAN, base=tmp_path / PLAN.base), knows_base=True)


@pytest.mark.parametrize("has_moved", [False, True])
def test_a_run_resumes_from_another_working_directory(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, has_moved: bool
) -> None:
    project, base = tmp_path / "project", Path("sft/final_model")
    (project / base).mkdir(parents=True)
    (project / base / "config.json").write_text("{}")
    monkeypatch.chdir(project)
    place = begun(tmp_path, done=0)
    place.plan.write_text(json.dumps(replace(PLAN, model="sft", base=base).identity()))
    monkeypatch.chdir(project.rename(tmp_path / "moved") if has_moved else tmp_path)
    base = base if has_moved else project / base
    check_resumable(place, replace(PLAN, model=str(base.parent), base=base), knows_base=True)
    with pytest.raises(StoreError, match=r"\(base: "):
        check_resumable(place, replace(PLAN, model="other", base=Path("other")), knows_base=True)


@pytest.mark.parametrize("is_copy", [True, False])
def test_another_folders_model_of_the_same_name_needs_the_same_weights(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, is_copy: bool
) -> None:
    plan = replace(PLAN, model="base")
    for project in ("first", "second"):
        shutil.copytree(Path(__file__).parents[2] / "golden/earlier/d936599d/model", tmp_path / project / "base")
    monkeypatch.chdir(tmp_path / "first")
    claim(place := RunPaths(tmp_path / "out"), plan)

    monkeypatch.chdir(tmp_path / "second")
    if not is_copy:
        weights = Path("base/model.safetensors")
        weights.write_bytes(weights.read_bytes()[:-4] + b"else")
    with nullcontext() if is_copy else pytest.raises(StoreError, match=r"\(base: "):
        check_resumable(place, plan, knows_base=True)


def test_a_moved_run_records_where_its_base_is_now(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    plan, place = replace(PLAN, model="base"), begun(tmp_path, done=1)
    place.plan.write_text(json.dumps(replace(plan, base=tmp_path / "gone").identity()))
    monkeypatch.chdir(tmp_path)
    Path("base").mkdir()
    Path("base/config.json").write_text("{}")
    claim(place, plan)
    assert json.loads(place.plan.read_bytes())["base"] == str(Path("base").absolute())


def test_a_run_of_version_1_0_has_the_first_prompts(tmp_path: Path) -> None:
    assert read_plan(RunPaths(tmp_path)) is None
    place = begun(tmp_path, done=1)
    stored = PLAN.identity()
    stored["settings"].pop("prompt_revision", None)
    place.plan.write_text(json.dumps(stored))
    record = read_plan(place)
    assert record is not None
    assert (record.revision, record.splits, record.derived) == (PLAN.revision, (PLAN.train, PLAN.dev, PLAN.test), {})
    assert (record.settings.prompt_revision, record.settings.agent, record.settings.max_tokens) == (1, None, None)
    first, second = (replace(PLAN, settings=RunSettings(prompt_revision=number)) for number in (1, 2))
    with pytest.raises(StoreError, match="prompt_revision: 1 there, 2 now"):
        check_resumable(place, second, knows_base=True)
    check_resumable(place, first, knows_base=True)


@pytest.mark.parametrize("phase", ["baseline", "cycle_1/samples", "cycle_1/dev"])
def test_only_an_earlier_versions_run_resumes_when_its_problems_get_other_hashes(tmp_path: Path, phase: str) -> None:
    place = begun(tmp_path, done=1)
    baseline = tmp_path / f"{phase}.run.json"
    corrected = replace(PLAN, hashes=("read", "differently", "now"))
    baseline.write_text(json.dumps({"format": FORMAT}))
    with pytest.raises(StoreError, match="other settings"):
        check_resumable(place, corrected, knows_base=True)

    baseline.write_text(json.dumps({"format": 3}))
    check_resumable(place, corrected, knows_base=True)
    claim(place, corrected)
    assert place.corrected.exists()

    baseline.write_text(json.dumps({"format": FORMAT}))  # it was judged again
    check_resumable(place, corrected, knows_base=True)
    assert json.loads(place.plan.read_text())["hashes"] == list(corrected.hashes)


@pytest.mark.parametrize("name", ["baseline.json", "cycle_7", "sham"])
def test_what_is_of_no_run_is_not_taken_for_a_part_of_one(tmp_path: Path, name: str) -> None:
    (tmp_path / name / "mine").mkdir(parents=True)
    with pytest.raises(StoreError, match=rf"{name} .* choose another --output"):
        declare(reads=[], writes=raft_outputs(RunPaths(tmp_path), exports=False))


def start_afresh(root: Path) -> None:
    claim(RunPaths(root), PLAN, raft_outputs(RunPaths(root), exports=False))


def test_a_run_begins_beside_what_it_does_not_write(tmp_path: Path) -> None:
    (tmp_path / "notes.txt").write_text("mine")
    start_afresh(tmp_path)
    assert (tmp_path / "notes.txt").exists()


@pytest.mark.parametrize(("within", "output"), [(".", "."), ("cycle_1", "..")])
def test_a_run_is_not_kept_aside_from_within(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, within: str, output: str
) -> None:
    begun(tmp_path, done=0)
    monkeypatch.chdir(tmp_path / within)
    with pytest.raises(StoreError, match="cannot be kept aside from within"):
        start_afresh(Path(output))


def test_the_time_between_a_kill_and_going_on_is_not_the_runs(tmp_path: Path) -> None:
    place = begun(tmp_path, done=0)
    place.sessions.write_text('{"started_at": 1000.0}\n')
    (tmp_path / "run.lock").touch()
    for path in tmp_path.rglob("*"):
        os.utime(path, (1100.0, 1100.0))
    for name in ("nohup.out", "printed.json"):
        (tmp_path / name).touch()
    claim(place, OTHERWISE)  # which writes another plan
    close_session(place)
    assert 100 <= session_seconds(place) < 130


def test_the_time_of_a_run_includes_its_checks_and_its_trial(tmp_path: Path) -> None:
    claim(place := RunPaths(tmp_path), PLAN, started_at=1000.0)
    assert json.loads(place.sessions.read_bytes()) == {"started_at": 1000.0}


def test_the_phases_get_the_plans_problems_even_if_a_file_of_ids_was_changed(tmp_path: Path) -> None:
    place = begun(tmp_path, done=0)
    place.ids("test").write_text("a\n")
    claim(place, PLAN)
    assert place.ids("test").read_text() == "c\n"


def test_a_damaged_session_does_not_block_a_run(tmp_path: Path) -> None:
    place = begun(tmp_path, done=0)
    place.sessions.write_text('{"started_at": 1.0, "ended_at": 2.0}\n{"started_at": 1')
    assert claim(place, PLAN) == 1


def test_what_is_drawn_otherwise_is_another_run(tmp_path: Path) -> None:
    place = RunPaths(tmp_path)
    place.plan.write_text(json.dumps(PLAN.identity()))
    with pytest.raises(StoreError, match=r"\(drawn\.samples: 8 there, 16 now\)"):
        claim(place, replace(OTHERWISE, drawn=Sampling(16, 0.8)))


def test_a_run_goes_on_with_fewer_examples_in_memory(tmp_path: Path) -> None:
    """Who runs out of it in a late cycle keeps the cycles before."""
    place = RunPaths(tmp_path)
    place.plan.write_text(json.dumps(PLAN.identity()))
    assert claim(place, replace(PLAN, training=replace(PLAN.training, micro_batch=1))) == 0


def test_a_run_resumes_with_the_default_of_tries_written_out(tmp_path: Path) -> None:
    def with_tries(tries: int) -> Plan:
        return replace(PLAN, settings=PLAN.settings.model_copy(update={"tries": tries}))

    place = RunPaths(tmp_path)
    claim(place, PLAN)
    check_resumable(place, with_tries(1), knows_base=True)
    with pytest.raises(StoreError, match=r"\(tries: 1 there, 2 now\)"):
        check_resumable(place, with_tries(2), knows_base=True)


def test_the_sham_has_as_many_samples_and_steps_as_the_cycle_that_is_tested(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    ours = cycles(PLAN, tmp_path)
    for number in (1, 2, 3):
        here = ours.paths.cycle(number)
        here.root.mkdir()
        trained = {"training": asdict(replace(PLAN.training, batch=number, micro_batch=9))}
        here.record.write_text(
            json.dumps({"settings": trained, "selection": {"kept": 6 * number}, "training": {"steps": 5}})
        )
    kept: list[int] = []
    settings: list[TrainSettings] = []
    monkeypatch.setattr(Cycles, "_unbiased_candidates", lambda self: [candidate("a", index) for index in range(9)])
    monkeypatch.setattr(Cycles, "_write_selection", lambda self, here, selection: kept.append(len(selection.kept)))
    monkeypatch.setattr(Cycles, "_train", lambda *given: settings.append(given[-1]))
    ours.run_sham(2)
    replace(ours, plan=replace(PLAN, go_on=True)).run_sham(2)
    assert kept == [12, 12], "although there are only 9 samples"
    assert settings == [replace(PLAN.training, batch=2, exact_steps=steps) for steps in (5, 10)]

    # The usual advice does not work, because the settings are those of the cycle.
    monkeypatch.setattr(Cycles, "_train", lambda *given: given[-1].planned_steps(1))
    with pytest.raises(TrainingError, match=r"the sham was not trained .* leave out --control"):
        ours.run_sham(2)


def test_a_sham_without_samples_starts_no_training(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    ours = cycles(PLAN, tmp_path)
    ours.paths.cycle(1).root.mkdir()
    ours.paths.cycle(1).record.write_text(
        json.dumps({"selection": {"kept": 3}, "training": {}, "settings": {"training": {}}})
    )
    monkeypatch.setattr(Cycles, "_unbiased_candidates", lambda self: [candidate("a", 0, finish=FinishReason.LENGTH)])
    with pytest.raises(TrainingError, match=r"no complete answer .* leave out --control"):
        ours.run_sham(1)
    assert not list(ours.paths.sham.root.iterdir())


def test_a_run_stays_ours_if_nothing_is_kept_after_an_interrupted_training(tmp_path: Path) -> None:
    ours = cycles(PLAN, tmp_path)
    claim(ours.paths, PLAN)
    first = ours.paths.cycle(1)
    first.root.mkdir()
    write_examples(first.examples, [Example((1,), (2,), "a", 1, 0)])
    first.log.write_text("step 1")
    ours._write_selection(first, TrainingSelection((), {}))
    assert all(output.obstacle() is None for output in raft_outputs(ours.paths, exports=False))


@pytest.mark.parametrize(("fault", "notes"), [(None, 1), ("its tests can't be read", 0)])
def test_references_are_advised_only_if_they_can_be_judged(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, fault: str | None, notes: int
) -> None:
    monkeypatch.setattr(Cycles, "candidates", lambda *_: [])
    ours, events = cycles(PLAN, tmp_path), Events()
    unsolved = {"a": replace(problem("a", "Print 1."), solution="print(1)", fault=fault)}
    replace(ours, problems=unsolved, runner=replace(ours.runner, listener=events))._advise_references(1)
    assert len(events) == notes


@pytest.mark.nightly
def test_an_unfinished_phase_is_judged_again_after_a_tool_was_updated(tmp_path: Path) -> None:
    problems, answers, ids, output = (tmp_path / name for name in ("p.jsonl", "m.jsonl", "ids", "r.json"))
    write_problems("a", str(problems))
    write_lines(str(answers), [{"problem_id": "a", "text": "print('wrong')"}])
    ids.write_text("a\n")
    teacher = Teacher(f"scripted:{answers}", RunSettings(workers=1, hardware_metrics=False))
    sampling = runner(replace(PLAN, train_prompts=str(problems)), tmp_path)
    rounds, files = Rounds(PLAN.rules, 8, {"a": set()}, set(), of_base=False), RunFiles.of(output)
    sampling.sample_teacher(teacher, PromptStyle.CHAT, ids, output, rounds)

    output.unlink()
    stored = json.loads(files.run.read_bytes())
    files.run.write_text(json.dumps(stored | {"tools": dict.fromkeys(stored["tools"], "0.1")}))
    sampling.sample_teacher(teacher, PromptStyle.CHAT, ids, output, rounds)
    assert json.loads(output.read_bytes())["run"]["tools"] == stored["tools"]
    assert strict_counts(output) == {"a": (8, 0)}


def test_a_teacher_with_tries_that_gave_no_sample_says_why_and_can_be_replaced(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    place, teacher = begun(tmp_path, done=0), Teacher("wrong", RunSettings(tries=2))
    output = place.cycle(1).samples

    def execute(_self: object, spec: RunSpec, _rounds: None, listener: Listener, cancel: threading.Event) -> Result:
        result = Result(total=0, pass_at_k={1: None}, missing=1)
        output.write_bytes(encode_document(result.model_dump(mode="json")))
        listener(Note(f"{STOPPED_EARLY_NOTE}start over (--fresh)", kind=NoteKind.NEEDS_NEW_RUN))
        return result

    monkeypatch.setattr(phases.SamplingProcess, "run", execute)
    with pytest.raises(PhaseNeedsNewRun, match=r"not complete: start over \(--fresh\)$"):
        runner(PLAN, tmp_path).sample_teacher(teacher, PromptStyle.CHAT, Path("ids"), output, None)
    check_resumable(place, replace(PLAN, teacher=Teacher("big")), knows_base=True)


@pytest.mark.parametrize("is_earlier", [False, True])
def test_only_the_phases_of_an_earlier_release_get_whole_completions(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, is_earlier: bool
) -> None:
    def execute(_self: object, spec: RunSpec, *_: object) -> Result:
        raise PhaseFailed(f"whole: {spec.sampling_settings().whole_completions}")

    monkeypatch.setattr(phases.SamplingProcess, "run", execute)
    sampling = runner(replace(PLAN, revision=1 if is_earlier else RULES_REVISION), tmp_path)
    with pytest.raises(PhaseFailed, match=f"whole: {is_earlier}"):
        sampling.sample_teacher(Teacher("big"), PromptStyle.CHAT, Path("ids"), tmp_path / "samples.json", None)


@pytest.mark.parametrize("error", ["the model is not available", None])
def test_a_teacher_can_be_replaced_if_it_gave_only_errors(tmp_path: Path, error: str | None) -> None:
    place, one = begun(tmp_path, done=0), candidate("a", 0)
    stored = RunFiles.of(place.cycle(1).samples).samples
    stored.write_bytes(encode_judged(JudgedSample(replace(one.sample, error=error), one.verdict, Times())))
    with nullcontext() if error else pytest.raises(StoreError, match="teacher"):
        claim(place, replace(PLAN, teacher=Teacher("big")))
    assert stored.exists() is (error is None)


@pytest.mark.parametrize("is_stopped", [False, True])
def test_a_phase_advises_to_resume_only_if_the_run_was_stopped(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, is_stopped: bool
) -> None:
    def execute(_self: object, spec: RunSpec, _rounds: None, listener: Listener, cancel: threading.Event) -> Result:
        if is_stopped:
            cancel.set()
        listener(Note(f"what happened; {RESUME}"))
        return Result(pass_at_k={1: 0.0}, missing=0, unscored=1)

    monkeypatch.setattr(phases.SamplingProcess, "run", execute)
    run = replace(runner(PLAN, tmp_path), listener=(events := Events()))
    run.sample(Path("m"), "train", Path("ids"), Sampling(1, 0.8), 7, tmp_path / "x.json", for_training=True)
    assert events.notes == [f"what happened; {RESUME}" if is_stopped else "what happened"]


def test_a_training_is_kept_on_a_file_system_without_permissions(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    cycle = RunPaths(tmp_path).cycle(1)

    def train(*_: object) -> None:
        for folder in (cycle.adapter, cycle.final_model):
            (cycle.work / folder.name).mkdir()
            (cycle.work / folder.name / "model.safetensors").touch()
        (cycle.work / cycle.figures.name).touch()

    monkeypatch.setattr(Trainer, "_run", train)
    monkeypatch.setattr(os, "chmod", Mock(side_effect=PermissionError))
    Trainer(1, threading.Event(), ignore).train(PLAN.base, cycle, PLAN.training)
    assert (cycle.final_model / "model.safetensors").exists()


@pytest.mark.parametrize(("home", "runs"), [("/home/ada", 0), ("/home/bob", 1)])
def test_a_result_whose_ids_have_another_home_is_written_again(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, home: str, runs: int
) -> None:
    monkeypatch.setenv("HOME", home)
    specs, files, one = executed(monkeypatch, missing=0), RunFiles.of(tmp_path / "x.json"), candidate("/home/ada/a", 0)
    files.result.write_text(json.dumps({"missing": 0, "unscored": 0, "problems": {"~/a": {}}}))
    files.samples.write_bytes(encode_judged(JudgedSample(one.sample, one.verdict, Times())))
    runner(PLAN, tmp_path).sample(Path("m"), "train", Path("ids"), Sampling(1, 0.8), 7, files.result)
    assert len(specs) == runs


def test_the_sham_gets_no_later_try(tmp_path: Path) -> None:
    ours = cycles(replace(PLAN, settings=RunSettings(tries=2)), tmp_path)
    first = ours.paths.cycle(1)
    tries = {"samples.samples.jsonl": WRONG, "samples.tries/errors-2.samples.jsonl": Outcome.ACCEPTED}
    for name, outcome in tries.items():
        one = candidate("a", 0, outcome)
        (first.root / name).parent.mkdir(exist_ok=True)
        (first.root / name).write_bytes(encode_judged(JudgedSample(one.sample, one.verdict, Times())))
    first.samples.write_text(json.dumps({"run": {"samples": 1}}))
    assert [one.verdict.passed for one in ours.candidates(1)] == [False, True]
    assert [one.verdict.passed for one in ours._unbiased_candidates()] == [False]


def test_a_teacher_whose_thinking_is_cut_is_advised_its_own_option(tmp_path: Path) -> None:
    problems, answers, ids = (tmp_path / name for name in ("p.jsonl", "m.jsonl", "ids"))
    write_problems("a", str(problems))
    write_lines(str(answers), [{"problem_id": "a", "text": "<think>Hm", "finish_reason": "length"}])
    ids.write_text("a\n")
    events, teacher = Events(), Teacher(f"scripted:{answers}", RunSettings(workers=1, hardware_metrics=False))
    sampling = replace(runner(replace(PLAN, train_prompts=str(problems)), tmp_path), listener=events)
    sampling.sample_teacher(teacher, PromptStyle.CHAT, ids, tmp_path / "r.json", None)
    assert events.alarms[-1].endswith("add --teacher-option think-budget=73728 --fresh")
    (finished,) = events.of(Finished)
    assert finished.result.warnings[0].endswith("allow more with --teacher-option think-budget.")


@pytest.mark.parametrize("is_result_cut", [True, False])
def test_a_selected_cycle_is_resumed_if_its_result_or_its_samples_were_cut(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, is_result_cut: bool
) -> None:
    specs, result = executed(monkeypatch, missing=0), drawn(tmp_path, kept=3, unscored=0)
    one = candidate("a", 0)
    RunFiles.of(result).samples.write_bytes(encode_judged(JudgedSample(one.sample, one.verdict, Times())))
    text = json.dumps({"missing": 0, "unscored": 0, "samples": {"total": 3}})
    result.write_text(text[:20] if is_result_cut else text)
    result.with_name(NAME).write_text('{"files": {}}')
    cycles(replace(PLAN, revision=1, cycles=1 if is_result_cut else 2), tmp_path).draw(1)
    assert len(specs) == 1


def test_lost_samples_are_drawn_again_for_a_deleted_cycle_before_a_finished_one(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    specs, result = executed(monkeypatch, missing=0), drawn(tmp_path, kept=3, unscored=0)
    result.write_text(json.dumps({"missing": 0, "unscored": 0, "samples": {"total": 3}}))
    for done in map(RunPaths(tmp_path).cycle, (1, 3)):
        done.root.mkdir(exist_ok=True)
        (done.root / NAME).write_text('{"files": {}}')
    cycles(replace(PLAN, revision=1), tmp_path).draw(1)
    assert len(specs) == 1


@pytest.mark.parametrize(("has_later_result", "runs"), [(True, 0), (False, 1)])
def test_lost_samples_are_drawn_again_for_the_rounds_of_a_later_cycle(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, has_later_result: bool, runs: int
) -> None:
    specs, result = executed(monkeypatch, missing=0), drawn(tmp_path, kept=3, unscored=0)
    result.write_text(json.dumps({"missing": 0, "unscored": 0, "samples": {"total": 3}}))
    result.with_name(NAME).write_text('{"files": {}}')
    second = shutil.copytree(result.parent, RunPaths(tmp_path).cycle(2).root)
    if not has_later_result:
        (second / result.name).unlink()
    cycles(replace(PLAN, revision=1, cycles=2), tmp_path).draw(1)
    assert len(specs) == runs


SCRIPTED = RunSettings(workers=1, hardware_metrics=False)


@pytest.mark.nightly
def test_a_phase_that_has_lost_a_later_round_is_resumed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    write_problems("a")
    write_answers(a=["echo no"])
    Path("ids").write_text("a\n")
    sampling, files = runner(replace(PLAN, train_prompts="p.jsonl"), tmp_path), RunFiles.of(Path("r.json"))
    rounds = Rounds(PLAN.rules, 8, {"a": set()}, set(), of_base=False)
    for _ in ("a new phase", "one without its last sample"):
        assert not is_complete(files.result)
        sampling.sample_teacher(
            Teacher("scripted:m.jsonl", SCRIPTED), PromptStyle.CHAT, Path("ids"), files.result, rounds
        )
        assert is_complete(files.result)
        assert strict_counts(files.result) == {"a": (8, 0)}
        files.samples.write_text("".join(files.samples.read_text().splitlines(keepends=True)[:-1]))


@pytest.mark.nightly
def test_a_judge_error_on_a_held_out_problem_stops_a_run_once(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    write_lines("p.jsonl", [*map(problem_row, "ad"), problem_row("b", **UNJUDGEABLE), problem_row("c", **UNJUDGEABLE)])
    write_answers(**{name: ["echo ok"] for name in "abcd"})
    sampling = runner(replace(PLAN, settings=SCRIPTED), tmp_path)

    def evaluate(ids: str, output: str) -> None:
        Path("ids").write_text("\n".join(ids))
        sampling.sample(Path("scripted:m.jsonl"), "p.jsonl", Path("ids"), Sampling(1, 0.7), 0, Path(output))
        assert is_complete(Path(output))

    with pytest.raises(PhaseFailed, match="again get no verdict"):
        evaluate("abd", "baseline.json")
    evaluate("abd", "baseline.json")
    evaluate("abd", "final.json")
    with pytest.raises(PhaseFailed, match="again get no verdict"):
        evaluate("acd", "other.json")
    with pytest.raises(PhaseFailed, match="data check"):
        evaluate("ab", "none.json")

    write_lines("p.jsonl", [*map(problem_row, "ad"), problem_row("b", **UNJUDGEABLE) | {"prompt": "Of another set."}])
    with pytest.raises(PhaseFailed, match="again get no verdict"):
        evaluate("abd", "same-ids.json")
    sampling.process.close()


@pytest.mark.nightly
def test_a_held_out_problem_whose_reference_fails_stops_no_run(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    write_lines("p.jsonl", [problem_row("a"), problem_row("b", solution="echo no")])
    write_answers(a=["echo ok"], b=["echo ok"])
    Path("ids").write_text("a\nb")

    sampling = runner(replace(PLAN, settings=SCRIPTED), tmp_path)
    sampling.sample(Path("scripted:m.jsonl"), "p.jsonl", Path("ids"), Sampling(1, 0.7), 0, Path("baseline.json"))
    sampling.process.close()
    assert is_complete(Path("baseline.json"))


@pytest.mark.parametrize(("second_problem", "stops"), [("a", False), ("b", True)])
def test_a_judge_error_in_a_later_try_stops_a_run_once_for_each_problem(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, second_problem: str, stops: bool
) -> None:
    monkeypatch.setenv("HOME", "/home/ada")  # a result has ~ in its ids, and the run's record has the whole ids
    (tmp_path / "ids").write_text("/home/ada/a\n/home/ada/b\n")
    sampling = runner(replace(PLAN, settings=RunSettings(tries=2)), tmp_path)

    def evaluate(unjudged: str, output: str) -> None:
        problems = {f"~/{x}": {"n": 1, "c": 0, "tries": {2: {"n": int(x != unjudged), "c": 0}}} for x in "ab"}
        data = {"pass_at_k": {1: 0.0}, "missing": 0, "unscored": 0, "samples": {"total": 2}, "problems": problems}
        data["later_tries"] = {2: {"samples": 1, "passed": 0, "missing": 0, "unscored": 1}}
        monkeypatch.setattr(phases.SamplingProcess, "run", lambda *_: Result.model_validate(data))
        hashes = {"/home/ada/a": "0a", "/home/ada/b": "0b"}
        RunFiles.of(tmp_path / output).run.write_text(json.dumps({"problems": {"hashes": hashes}}))
        sampling.sample(Path("m"), "test", tmp_path / "ids", Sampling(1, 0.7), 0, tmp_path / output)

    (tmp_path / "baseline.phase").write_text('{"samples": 2, "unscored": 1, "problems": ["0a"]}\n')
    with pytest.raises(PhaseFailed, match="again get no verdict") if stops else nullcontext():
        evaluate(second_problem, "final.json")


def test_a_problem_that_only_one_model_has_no_verdict_for_leaves_the_tests_comparable(tmp_path: Path) -> None:
    for name, passed, problems in (("final", 1, 11), ("baseline", 0, 12)):
        write_result(tmp_path / f"{name}.json", [(1, passed)] * problems, **{"run.samples": 1})
        verdict = {"outcome": "accepted" if passed else "wrong_answer", "detail": "", "times": {}}
        sample = {"index": 0, "text": "", "form": "solution", "finish_reason": "stop", **verdict}
        write_lines(tmp_path / f"{name}.samples.jsonl", [sample | {"problem_id": f"p{n}"} for n in range(problems)])
    compared = _compare(tmp_path / "final.json", tmp_path / "baseline.json")
    assert compared.differences["pass_at_1"]["verdict"] == "better"


def test_a_run_resumes_if_its_samples_answer_another_reading_of_the_same_rows(tmp_path: Path) -> None:
    place = begun(tmp_path, done=1)
    (tmp_path / "baseline.run.json").write_text(json.dumps({"format": FORMAT, "problems": {"hashes": {"a": "old"}}}))
    now = replace(PLAN, hashes=("read", "differently", "now"), reading_hashes=frozenset({"old", "new"}))
    check_resumable(place, now, knows_base=True)
    with pytest.raises(StoreError, match="other settings"):
        check_resumable(place, replace(now, reading_hashes=frozenset({"edited"})), knows_base=True)
