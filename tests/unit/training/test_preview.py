"""The plan of a RAFT run: what is left to sample, how precise the test is, and how long it takes."""

from __future__ import annotations

import json
import os
import threading
from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from gguf import GGUFWriter

from halo_forge.models.hardware.layout import Machine
from halo_forge.models.registry import find_model
from halo_forge.problems import load_problems
from halo_forge.report.content.plan_text import full_text
from halo_forge.runs.estimates.precision import half_width, smallest_difference
from halo_forge.store.resume import StoredProgress
from halo_forge.tasks.base import SetUp
from halo_forge.tasks.registry import Tasks
from halo_forge.training import done_marker
from halo_forge.training.examples.tokenized import Example, write_examples
from halo_forge.training.job import Speeds
from halo_forge.training.machine.estimates import estimate
from halo_forge.training.machine.resources import DiskNeeds
from halo_forge.training.raft import execute
from halo_forge.training.raft import plan as plans
from halo_forge.training.raft.plan import RunPaths
from halo_forge.training.raft.preview import Setup, dry_run_preview, preflight, preview
from halo_forge.training.raft.work import expected_work
from halo_forge.training.spec import FullSpec, RaftSpec
from halo_forge.types import SampleKeys, SamplingOverrides
from halo_forge.types.events import ignore
from halo_forge.types.plan import Download, EnginePlan
from support.results.comparing import write_result
from support.results.rafting import FIGURES, QWEN3_8B
from support.runs.running import Events, problem, refusal, write_lines, write_problems
from unit.training.test_agent import instance

pytestmark = pytest.mark.extended

CHAT = SimpleNamespace(style="chat", thinking_marks=None)


def set_up(root: Path, **options: Any) -> Setup:
    spec = FullSpec(model="m", prompts="demo", train_prompts="demo-train", dev_share=0, cycles=1, **options)
    problems = execute._choose_problems(spec, ignore)
    plan = execute._plan(spec, root / "no weights", problems)
    return Setup(spec, plan, find_model("smollm2-135m"), RunPaths(root), problems.parts, {}, None)


@pytest.mark.quick
def test_the_precision_is_that_of_the_main_result(tmp_path: Path) -> None:
    (greedy,), (sampled,) = (preview(set_up(tmp_path, greedy_test=wish)).precision for wish in (None, False))
    assert greedy.smallest_difference == smallest_difference(greedy.problems, 1)
    assert sampled.smallest_difference == smallest_difference(sampled.problems, 8)


@pytest.fixture
def without_weights(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("halo_forge.training.raft.preview._plan_student", lambda *_: ("auto", EnginePlan("auto"), []))
    monkeypatch.setattr("halo_forge.training.raft.preview.described", lambda _: nullcontext())


@pytest.mark.usefixtures("without_weights")
def test_a_dry_run_does_not_count_the_steps_of_a_trained_cycle(tmp_path: Path) -> None:
    setup = set_up(tmp_path, batch_size=1024)
    assert "even if every sample is right" in refusal(dry_run_preview, setup)
    setup.paths.cycle(1).root.mkdir()
    setup.paths.cycle(1).figures.touch()
    assert dry_run_preview(setup).runs


@pytest.mark.parametrize(("exporter", "left", "trials"), [("f16", 1, 1), ("f16", 0, 0), (None, 1, 1)])
def test_a_resumed_run_tries_its_options_before_the_remaining_cycles(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, exporter: Any, left: int, trials: int
) -> None:
    setup = replace(set_up(tmp_path), exporter=exporter)
    setup.paths.cycle(1).root.mkdir()
    setup.paths.cycle(1).figures.touch()
    tried: list[object] = []
    trainer: Any = SimpleNamespace(listener=ignore, load_tokenizer=lambda: CHAT)
    monkeypatch.setattr(Setup, "checked_disk", lambda _: DiskNeeds(left, 1))
    monkeypatch.setattr("halo_forge.training.raft.preview._checked_student", lambda *_: EnginePlan("auto"))
    monkeypatch.setattr("halo_forge.training.raft.preview.describe_base", lambda *_, **__: QWEN3_8B)
    for name in ("this_machine", "first_estimate", "_with_estimates"):  # they need torch
        monkeypatch.setattr(f"halo_forge.training.raft.preview.{name}", lambda *_: None)
    monkeypatch.setattr("halo_forge.training.raft.preview.try_training", lambda *given: tried.append(given[3]))
    preflight(setup, trainer)
    assert tried == [exporter] * trials


@pytest.mark.parametrize(("trained", "left"), [(["sham"], 2), (["cycle_1"], 1), (["cycle_1", "sham"], 0)])
def test_the_sham_needs_room_again_if_a_cycle_does(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, trained: list[str], left: int
) -> None:
    monkeypatch.setattr("halo_forge.training.raft.preview.model_bytes", lambda _: 1)
    for name in trained:
        (tmp_path / name).mkdir()
        done_marker.mark_complete(tmp_path / name, [])
    assert set_up(tmp_path, control="sham").checked_disk().trainings == left


@pytest.mark.parametrize(("go_on", "left"), [(True, 2), (False, 1)])
def test_the_plan_trains_an_adapter_on_a_deleted_model_again(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, go_on: bool, left: int
) -> None:
    monkeypatch.setattr("halo_forge.training.raft.preview.model_bytes", lambda _: 1)
    (tmp_path / "cycle_2").mkdir()
    done_marker.mark_complete(tmp_path / "cycle_2", [])
    setup = set_up(tmp_path)
    assert replace(setup, plan=replace(setup.plan, cycles=2, go_on=go_on)).checked_disk().trainings == left


def test_long_prompts_are_planned_only_if_they_fit(tmp_path: Path) -> None:
    setup = set_up(tmp_path)
    test = tuple(replace(problem, prompt_tokens=500 * n) for n, problem in enumerate(setup.parts.test, start=1))
    setup = replace(setup, parts=replace(setup.parts, test=test))
    planned = preview(setup, EnginePlan("auto", context=1200))
    assert planned.runs[0].problems == planned.precision[0].problems == 2
    assert "baseline: no problem fits" in refusal(preview, setup, EnginePlan("auto", context=400))


def test_problems_with_temperature_0_have_one_observation_each(tmp_path: Path) -> None:
    setup = set_up(tmp_path, greedy_test=False)
    test = tuple(replace(problem, sampling=SamplingOverrides(temperature=0)) for problem in setup.parts.test)
    (precision,) = preview(replace(setup, parts=replace(setup.parts, test=test))).precision
    assert precision.smallest_difference == smallest_difference(precision.problems, 1)


def test_samples_of_the_likeliest_token_count_as_one(tmp_path: Path) -> None:
    (precision,) = preview(set_up(tmp_path, greedy_test=False, top_k=1)).precision
    assert precision.smallest_difference == smallest_difference(precision.problems, 1)


def set_up_for(model: Path, root: Path, **options: Any) -> Setup:
    spec = FullSpec(model=model, output=root, **options)
    problems, source = execute._choose_problems(spec, ignore), find_model(str(model))
    return execute._set_up(spec, problems, source, ignore, threading.Event(), is_downloaded=True)


def empty_gguf(file: Path, name: str = "m") -> Path:
    writer = GGUFWriter(file, "llama")
    writer.add_name(name)
    writer.write_header_to_file()
    writer.write_kv_data_to_file()
    writer.close()
    return file


def test_a_gguf_file_is_compared_with_the_stored_run_without_unpacking_it(tmp_path: Path) -> None:
    first, other = (empty_gguf(tmp_path / f"{name}.gguf", name) for name in "ab")
    stored = set_up_for(first, tmp_path)
    stored.paths.plan.write_text(json.dumps(stored.plan.identity()))
    assert not set_up_for(first, tmp_path).plan.base.exists()
    assert "other settings (base: " in refusal(set_up_for, other, tmp_path)


@pytest.mark.parametrize("option", [{"tries": 2}, {"stop_after_code": True}])
def test_a_dry_run_knows_whether_a_gguf_file_chats(tmp_path: Path, option: dict[str, Any]) -> None:
    setup = set_up_for(empty_gguf(tmp_path / "m.gguf"), tmp_path, **option)
    assert "this model gets completion prompts" in refusal(dry_run_preview, setup)


def test_the_teacher_of_a_base_model_has_its_own_style_unless_one_is_given(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    styles: list[str] = []

    def plan_engine(plan: Any, source: Any, settings: Any, problems: Any) -> Any:
        styles.append(settings.prompt_style)
        return EnginePlan("auto"), []

    monkeypatch.setattr("halo_forge.training.raft.preview._plan_engine", plan_engine)
    model = empty_gguf(tmp_path / "m.gguf")
    dry_run_preview(set_up_for(model, tmp_path / "out", teacher=model))
    dry_run_preview(set_up_for(model, tmp_path / "out", teacher=model, prompt_style="completion"))
    assert styles == ["auto", "completion"]


def test_a_dry_run_uses_an_unpacked_gguf_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    setup = set_up_for(empty_gguf(tmp_path / "m.gguf"), tmp_path / "out")
    monkeypatch.setattr("halo_forge.training.raft.preview.load_tokenizer", lambda *_: CHAT)
    monkeypatch.setattr("halo_forge.training.machine.estimates.unpacked_path", lambda _: tmp_path)
    monkeypatch.setattr("halo_forge.training.raft.preview._checked_student", lambda *_: EnginePlan("transformers"))
    monkeypatch.setattr(Setup, "checked_disk", lambda _: DiskNeeds(0, 1))
    planned = dry_run_preview(replace(setup, plan=replace(setup.plan, base=tmp_path)))
    assert planned.runs[0].engine.name == "transformers"
    assert all(note.startswith("by default") for note in planned.notes)


def test_training_needs_a_problem_that_can_be_judged(monkeypatch: pytest.MonkeyPatch) -> None:
    demo = load_problems("demo-train")
    faulty = replace(demo, problems=tuple(replace(problem, fault="no tests") for problem in demo.problems))
    monkeypatch.setattr(execute, "select_problems", lambda *_, **__: faulty)
    assert "no training problem can be judged" in refusal(
        execute._choose_problems, RaftSpec(model="m", prompts="p"), ignore
    )


def test_a_stored_run_keeps_an_untested_problem_in_its_plan(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    write_lines("p.jsonl", [problem("a"), problem("untested", cases=None)])
    write_problems("xyz", "train.jsonl")
    spec = FullSpec(model="m", prompts="p.jsonl", train_prompts="train.jsonl", dev_share=0, output="run")
    assert [one.id for one in execute._choose_problems(spec, ignore).parts.test] == ["a"]

    write_lines("run/plan.json", [{"train": list("xyz"), "test": ["a", "untested"]}])
    tested = execute._choose_problems(spec, ignore).parts.test
    assert [(one.id, one.fault is None) for one in tested] == [("a", True), ("untested", False)]


def test_a_group_is_one_observation(tmp_path: Path) -> None:
    setup = set_up(tmp_path)
    test = tuple(replace(problem, group=str(number % 3)) for number, problem in enumerate(setup.parts.test))
    (precision,) = preview(replace(setup, parts=replace(setup.parts, test=test))).precision
    assert (precision.half_width, precision.smallest_difference) == (half_width(3), None)


def test_a_concept_is_one_observation(tmp_path: Path) -> None:
    setup = set_up(tmp_path)
    concepts = tuple(str(number % 3) for number in range(len(setup.parts.test)))
    (precision,) = preview(replace(setup, plan=replace(setup.plan, concepts=concepts))).precision
    assert precision.half_width == half_width(3)


def test_problems_with_their_own_temperature_are_not_planned_as_greedy(tmp_path: Path) -> None:
    setup = set_up(tmp_path, temperature=0)
    (precision,) = preview(replace(setup, plan=replace(setup.plan, has_own_temperatures=True))).precision
    assert precision.smallest_difference == smallest_difference(precision.problems, 8)


@pytest.mark.parametrize(
    ("deleted", "left"),
    [
        ("cycle_1", ["final", "final: greedy", "sham", "sham: greedy"]),
        ("sham", ["sham", "sham: greedy"]),
        (None, []),
    ],
)
def test_the_tests_of_a_deleted_model_are_planned_again(tmp_path: Path, deleted: str | None, left: list[str]) -> None:
    setup = set_up(tmp_path, control="sham")
    for run in preview(setup).runs:
        Path(run.output).parent.mkdir(exist_ok=True)
        Path(run.output).write_text(json.dumps({"missing": 0, "unscored": 0}))
    for name in {"cycle_1", "sham"} - {deleted}:
        (tmp_path / name).mkdir(exist_ok=True)
        (tmp_path / name / done_marker.NAME).write_text('{"files": {}}')
    assert [run.title for run in preview(setup).runs if run.completion_tokens] == left


@pytest.mark.parametrize(("is_trained", "missing", "generated"), [(True, 1, 1), (False, 0, 1), (False, 1, 0)])
def test_unfinished_samples_of_a_deleted_model_are_planned_again(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, is_trained: bool, missing: int, generated: int
) -> None:
    setup = set_up(tmp_path)
    stored = StoredProgress(SampleKeys([(setup.plan.train[0], 0)]), SampleKeys())
    monkeypatch.setattr("halo_forge.training.raft.preview.peek", lambda _: stored)
    first, second = setup.paths.cycle(1), setup.paths.cycle(2)
    first.root.mkdir()
    second.root.mkdir()
    second.samples.write_text(json.dumps({"missing": missing, "unscored": 0}))
    if is_trained:
        done_marker.mark_complete(first.root, [])

    runs = preview(replace(setup, plan=replace(setup.plan, cycles=2))).runs
    assert [run.generated for run in runs if run.title.endswith("samples")] == [1, generated]


def test_a_set_that_is_named_twice_is_tested_once() -> None:
    spec = FullSpec(model="m", prompts="demo", train_prompts="demo-train")
    others = dict.fromkeys(("p.jsonl", "./p.jsonl"), load_problems("demo"))
    plan = execute._plan(spec, Path(), replace(execute._choose_problems(spec, ignore), others=others))
    assert [test.prompts for test in plan.also_test] == ["p.jsonl"]


def test_a_set_in_another_language_is_planned_without_the_system_prompt(tmp_path: Path) -> None:
    def prompt_tokens(**options: Any) -> int | None:
        setup, other = set_up(tmp_path, **options), plans.TestSet("other", "key", (), (), same_language=False)
        setup = replace(setup, plan=replace(setup.plan, also_test=(other,)), others={"other": load_problems("demo")})
        return preview(setup).runs[-1].prompt_tokens

    assert prompt_tokens(system_prompt="You write Rust.") == prompt_tokens()


@pytest.mark.parametrize(("agent", "warnings"), [(None, 1), (False, 0), (True, 0)])
def test_another_set_that_needs_an_agent_is_not_silently_tested_without(
    tmp_path: Path, agent: bool | None, warnings: int
) -> None:
    spec, events = FullSpec(model="m", agent=agent), Events()
    other = replace(load_problems("demo"), problems=(instance("a", "o/a"),))
    execute._with_defaults(spec, replace(execute._choose_problems(spec, ignore), others={"swe": other}), None, events)
    assert sum("--also-test swe" in str(event) for event in events) == warnings


def test_the_advice_about_a_teacher_names_its_option(tmp_path: Path) -> None:
    (warning,) = preview(set_up(tmp_path, teacher="big", teacher_option=["max-tokens=5"])).runs[1].warnings
    assert "give --teacher-option max-tokens=" in warning


def test_an_agents_plan_has_a_typical_figure(tmp_path: Path) -> None:
    setup = set_up(tmp_path, agent=True, teacher="big", teacher_option=["price-in=1", "price-out=2"])
    planned = preview(setup)
    assert planned.typical is not None
    assert planned.typical.completion_tokens == sum(run.samples for run in planned.runs) * 6 * 680
    assert planned.typical.cost

    setup.paths.cycle(1).root.mkdir()
    setup.paths.cycle(1).samples.write_text(json.dumps({"missing": 0, "unscored": 0}))
    assert preview(setup).runs[1].typical is None
    assert preview(set_up(tmp_path)).typical is None


def test_failed_requests_are_planned_until_the_cycle_has_kept_samples(tmp_path: Path) -> None:
    setup = set_up(tmp_path, teacher="big", teacher_option=["price-in=1", "price-out=2"])
    cycle = setup.paths.cycle(1)
    cycle.root.mkdir()
    cycle.samples.write_text(json.dumps({"missing": 0, "unscored": 3}))
    assert preview(setup).cost

    keep_a_sample(cycle)
    run = preview(setup).runs[1]
    assert (run.cost, run.completion_tokens, run.disk_bytes) == (0, 0, 0)

    cycle.examples.write_bytes(b"")  # the cycle has to select again, and may repeat those requests
    assert preview(setup).cost


def keep_a_sample(cycle: plans.CyclePaths) -> None:
    cycle.selection.write_text(json.dumps({"kept": 1}))
    write_examples(cycle.examples, [Example((1,), (2,))])


@pytest.mark.usefixtures("without_weights")
def test_deleted_samples_are_planned_only_if_a_training_still_needs_them(tmp_path: Path) -> None:
    setup = set_up(tmp_path, teacher="no-such-model", teacher_option=["price-in=1", "price-out=2"])
    cycle = setup.paths.cycle(1)
    cycle.root.mkdir()
    cycle.samples.write_text(json.dumps({"missing": 0, "unscored": 0, "samples": {"total": 3}}))
    keep_a_sample(cycle)
    assert preview(setup).cost

    done_marker.mark_complete(cycle.root, [])
    assert dry_run_preview(setup).cost == 0
    assert preview(replace(setup, plan=replace(setup.plan, cycles=2))).cost


def test_a_fresh_run_is_planned_without_the_thinking_of_the_stored_one(tmp_path: Path) -> None:
    write_result(RunPaths(tmp_path).baseline, [(1, 1)], **{"tokens.thinking": 9})
    assert [preview(set_up(tmp_path, fresh=fresh)).runs[-1].title for fresh in (False, True)] == [
        "final",
        "final: greedy",
    ]


def test_later_tries_take_time(tmp_path: Path) -> None:
    def seconds(**options: Any) -> int:
        setup = set_up(tmp_path, **options)
        trial = replace(FIGURES, seconds=1, speeds=Speeds(1e6, 100))
        work = expected_work(setup.plan, setup.parts.train, preview(setup), DiskNeeds(1, 1), 8192, thinks=False)
        expected = estimate(work, QWEN3_8B, Machine((), 1), trial).seconds
        assert expected is not None
        return expected.low

    assert seconds(tries=3) > 2 * seconds()


def test_few_samples_take_as_long_as_their_longest_answers(tmp_path: Path) -> None:
    setup = set_up(tmp_path)
    work = expected_work(setup.plan, setup.parts.train, preview(setup), DiskNeeds(1, 1), 8192, thinks=False)
    trial = replace(FIGURES, seconds=0, speeds=Speeds(1e9, 1e9, last_answer=2))
    seconds = estimate(work, QWEN3_8B, Machine((), 1), trial).seconds
    assert seconds.low == pytest.approx(work.samplings * work.answer_tokens.low / 2, abs=1)


@pytest.mark.parametrize(("has_bfloat16", "copies"), [(True, 2), (False, 3)])
def test_the_memory_on_a_cpu_covers_the_merge(tmp_path: Path, has_bfloat16: bool, copies: int) -> None:
    setup = set_up(tmp_path, max_tokens=16)
    work = expected_work(setup.plan, setup.parts.train, preview(setup), DiskNeeds(1, 1), 8192, thinks=False)
    memory = estimate(work, QWEN3_8B, Machine((), 10**12, has_bfloat16), FIGURES).memory_bytes
    assert copies < memory.high / QWEN3_8B.stored_bytes < copies + 1


def test_a_cpu_is_not_expected_to_save_memory_that_it_has(tmp_path: Path) -> None:
    """Examples that are shorter than planned need no gradient checkpointing, and can take all that is free."""
    setup = set_up(tmp_path, max_tokens=1000)
    work = expected_work(setup.plan, setup.parts.train, preview(setup), DiskNeeds(1, 1), 8192, thinks=False)
    free = 42 * 10**9
    assert estimate(work, QWEN3_8B, Machine((), free, True), FIGURES).memory_bytes.high == free


def test_the_plan_is_one_table_of_phases_in_their_order(tmp_path: Path) -> None:
    table, _ = full_text(preview(set_up(tmp_path, control="sham", temperature=0))).split("\n\n")
    titles = [line.partition("  ")[0] for line in table.splitlines()[1:]]
    assert titles == ["baseline", "cycle 1: samples", "cycle 1: training", "final", "sham: training", "sham"]


def test_a_teachers_episodes_are_planned_with_their_cost_limit(tmp_path: Path) -> None:
    config = tmp_path / "mini.yaml"
    config.write_text("agent: {system_template: s, instance_template: '{{task}}', step_limit: 9, cost_limit: 0.5}")
    prices = ["price-in=1", "price-out=2"]
    run = preview(set_up(tmp_path, agent_config=config, teacher="big", teacher_option=prices)).runs[1]
    assert run.cost == 0.5 * run.samples
    assert run.episodes is not None


def test_the_plan_does_not_guess_how_many_episodes_the_student_plays_at_once(tmp_path: Path) -> None:
    assert all(run.episodes is None for run in preview(set_up(tmp_path, agent=True)).runs)


def checked_problems(monkeypatch: pytest.MonkeyPatch, **options: Any) -> Any:
    """The problems of a dry run that tests with ``p.jsonl``, and trains on ``own/train.jsonl``."""
    monkeypatch.setattr(execute, "check_installed", lambda: None)
    Path("own").mkdir()
    write_problems("ab")
    write_problems("xyz", "own/train.jsonl")
    spec = FullSpec(model="m", prompts="p.jsonl", train_prompts="own/train.jsonl", dev_share=0, **options)
    return execute._checked_problems(spec, ignore, threading.Event(), dry_run=True)


@pytest.mark.usefixtures("without_weights")
def test_the_plan_has_what_the_set_up_of_the_problems_finds(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    download = Download("a clone", 1, str(tmp_path))
    monkeypatch.setattr(Tasks, "set_up", lambda *_, **__: SetUp({"a": "the gold patch fails"}))
    monkeypatch.setattr(Tasks, "downloads", lambda *_: [download])
    problems = checked_problems(monkeypatch)
    planned = dry_run_preview(replace(set_up(tmp_path, epochs=1), parts=problems.parts), problems.downloads)
    assert (planned.runs[0].problems, planned.downloads) == (1, (download,))
    assert "1 of 2 ('a': the gold patch fails)" in planned.runs[0].warnings[0]


@pytest.mark.parametrize(
    ("read", "says"), [("own", "would show"), ("results", "would show"), ("a.toml", "does not work in the sandbox")]
)
def test_a_dry_run_checks_the_agent_program(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, read: str, says: str
) -> None:
    monkeypatch.chdir(tmp_path)
    Path("results").mkdir()
    if says == "would show":
        monkeypatch.setattr("halo_forge.training.raft.agent.check_program", lambda *_: None)
    Path("a.toml").write_text(f'command = "true"\nread = ["{read}"]')
    assert says in refusal(checked_problems, monkeypatch, agent_program="a.toml")


def test_an_agents_configuration_cannot_be_a_pipe(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    os.mkfifo("pipe")
    assert "can't be a pipe" in refusal(checked_problems, monkeypatch, agent_config="pipe")


def test_the_report_cannot_take_the_place_of_a_later_cycle(tmp_path: Path) -> None:
    model = empty_gguf(tmp_path / "m.gguf")
    assert "would both write" in refusal(set_up_for, model, tmp_path, html=tmp_path / "cycle_2")


def test_the_base_of_a_teachers_adapter_is_an_input(tmp_path: Path) -> None:
    base, adapter = tmp_path / "out/cycle_1/final_model", tmp_path / "lora"
    base.mkdir(parents=True)
    adapter.mkdir()
    (base / "config.json").write_text("{}")
    (adapter / "adapter_config.json").write_text(json.dumps({"base_model_name_or_path": str(base)}))
    assert base in execute._files_of(find_model(str(adapter)))
    said = refusal(set_up_for, empty_gguf(tmp_path / "m.gguf"), tmp_path / "out", teacher=adapter, fresh=True)
    assert "which is an input" in said


def test_a_new_runs_folder_is_not_named_after_the_home_directory(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("HOME", "/home/ada")
    spec = FullSpec(model="m", prompts="/home/ada/p.jsonl")
    assert "ada" not in execute._output(spec, "m").name

    (earlier := Path("results/full-m--home-ada-p.jsonl")).mkdir(parents=True)
    RunPaths(earlier).plan.touch()
    assert execute._output(spec, "m") == earlier
