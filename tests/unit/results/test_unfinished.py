"""A running or stopped run is read as a result that never passes for a finished one."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from halo_forge.comparison import Comparison, GateOutcome, Rule, tabulate
from halo_forge.errors import ResultFileError, UserError
from halo_forge.problems.base import ProblemSet
from halo_forge.problems.jsonl import to_stored
from halo_forge.report.content.tries_text import gain_lines
from halo_forge.report.html import evidences_of, to_html
from halo_forge.report.view.catalogue import Catalogue
from halo_forge.results.reading.companion_files import evidence_of
from halo_forge.results.reading.find import load_results
from halo_forge.results.reading.inspecting import overview_of, samples_of
from halo_forge.results.reading.run_state import files_of_run, state_of
from halo_forge.results.reading.unfinished import Restart, RunWatch, read_unfinished
from halo_forge.results.schema import Result, RunState, Unfinished
from halo_forge.results.summary import summarize
from halo_forge.store import JudgedSample, RunFiles, RunStore
from halo_forge.store.files import atomic_write
from halo_forge.store.pending import PendingResult, ProblemFacts
from halo_forge.store.steps import StepLog
from halo_forge.types import (
    Case,
    CustomTest,
    Feedback,
    FinishReason,
    Language,
    LimitOverrides,
    Outcome,
    Problem,
    SampleForm,
)
from halo_forge.types.episode import Call, EpisodeProgress, Step
from halo_forge.types.project import Project, Tree
from support.runs.storing import MADE, TIMES, files_in, judge, judged_line, sample, verdict

PROBLEMS = {name: Problem(name, "Do it.", Language.PYTHON, tests="assert f()") for name in "pqrs"}
RUN = {"model": {"name": "m"}, "problems": {"name": "set", "languages": ["python"]}, "samples": 2}
PENDING = PendingResult(RUN, tuple(map(ProblemFacts.of, PROBLEMS.values())), wanted=8)


@pytest.fixture
def store(tmp_path: Path) -> Iterator[RunStore]:
    identity = {"model": {"name": "m"}, "problems": {"name": "set", "hashes": dict.fromkeys(PROBLEMS, "h")}}
    with RunStore.open(tmp_path / "x.json", identity) as opened:
        opened.write_pending(PENDING)
        yield opened


def keys(news: Iterator[Restart | JudgedSample]) -> list[object]:
    return [one if isinstance(one, Restart) else one.sample.key for one in news]


def test_the_result_says_how_far_the_run_is_and_nothing_is_written(store: RunStore, tmp_path: Path) -> None:
    judge(store, sample(0, "p"))
    judge(store, sample(0, "q"), Outcome.WRONG_ANSWER)
    judge(store, sample(7, "q"))  # of an earlier session that asked for more
    store.add_generated(sample(0, "r"), MADE)
    before = files_in(tmp_path)
    result = read_unfinished(store.files)
    assert result.unfinished == Unfinished(state=RunState.RUNNING, judged=2, wanted=8, waiting=1)
    assert (result.pass_at_k[1], result.rates["pass@1"].low, result.missing) == (0.5, None, 6)
    assert [caveat.kind for caveat in result.caveats] == ["unfinished"]
    assert "between 12.5% and 87.5%" in result.warnings[0]
    assert files_in(tmp_path) == before


def test_the_rates_and_the_first_try_have_the_counts_of_the_result(store: RunStore) -> None:
    for index in range(2):
        judge(store, sample(index))
    judge(store, sample(0, "q"), Outcome.JUDGE_ERROR)
    result = read_unfinished(store.files)
    first = result.all_tries[1]
    assert (result.rates["pass_rate"].samples, result.rates["pass@1"].samples) == (1, 2)
    assert (first.unscored, first.missing, first.outcomes) == (1, 5, {"accepted": 2, "judge_error": 1})


def test_a_run_is_running_then_stopped_then_finished(store: RunStore) -> None:
    assert state_of(store.files) is RunState.RUNNING
    store.close()
    assert state_of(store.files) is RunState.STOPPED
    with RunStore.open(store.files.result, store.identity) as again:
        again.write_result({})
        assert state_of(store.files) is None


def test_each_sample_is_news_once_and_half_a_line_waits(store: RunStore) -> None:
    watch = RunWatch(store.files)
    assert keys(watch.read_new()) == []
    line = judged_line(1)
    with store.files.samples.open("ab", buffering=0) as file:
        file.write(judged_line(0) + b"damaged\n" + line[:40])
        assert keys(watch.read_new()) == [("p", 0)]
        file.write(line[40:])
    assert keys(watch.read_new()) == [("p", 1)]
    assert keys(watch.read_new()) == []
    found = watch.store.judged_sample(("p", 1))
    assert found is not None
    assert (found.sample.key, watch.result().samples.total) == (("p", 1), 2)


@pytest.mark.parametrize("in_place", [False, True])
def test_rewritten_samples_restart_the_watch(store: RunStore, in_place: bool) -> None:
    store.files.samples.write_bytes(judged_line(0))
    watch = RunWatch(store.files)
    watch.update()
    rewritten = judged_line(1, "longer " * 9, Outcome.WRONG_ANSWER)
    if in_place:  # as if the new file had got the old one's inode
        store.files.samples.write_bytes(rewritten)
    else:
        atomic_write(store.files.samples, [rewritten])
    assert watch.store.judged_sample(("p", 0)) is None
    assert keys(watch.read_new()) == [Restart(), ("p", 1)]
    assert watch.result().outcomes == {"wrong_answer": 1}


def test_an_episode_is_playing_then_waiting_then_judged(store: RunStore) -> None:
    watch = RunWatch(store.files)
    steps = (Step("", (Call("a", "ls", "out", 0),), n_tokens=5), Step("", (Call("b", "make"),), n_tokens=6))
    with closing(StepLog(store.files.steps, store.has_answer)) as log:
        log.add(PROBLEMS["p"], 0, 0, Step("", (Call("a", "ls"),), n_tokens=5))
        log.restore(("p", 0), PROBLEMS["p"].hash, steps)
        watch.update()
        assert list(watch.store.playing.values()) == [EpisodeProgress("p", 0, 2, 11, "make")]
        assert watch.store.steps(("p", 0)) == steps
        store.add_generated(sample(0), MADE)
        watch.update()
        assert (watch.store.playing, watch.store.waiting_sample(("p", 0))) == ({}, sample(0))
    judge(store, sample(0))
    watch.update()
    assert (watch.store.playing, watch.store.waiting, list(watch.store.judged)) == ({}, {}, [("p", 0)])


def test_a_report_has_only_the_problems_of_the_present_command(store: RunStore) -> None:
    store.write_problems([to_stored(replace(PROBLEMS["p"], id=name)) for name in ("earlier", "p", "q")])
    judge(store, sample(0, "earlier"))
    judge(store, sample(0, "p"))
    evidence = evidence_of(read_unfinished(store.files))
    assert [answer.sample.key for answer in evidence.answers] == [("p", 0)]
    assert (list(evidence.problems), evidence.gaps) == (["p", "q"], ())


def test_an_extended_run_shows_the_problems_of_its_present_command(store: RunStore) -> None:
    store.write_problems([to_stored(replace(PROBLEMS["p"], id="earlier"))])  # it stays until the new result is written
    judge(store, sample(0, "earlier"))
    result = read_unfinished(store.files)
    assert samples_of(result, "s").judged == []
    with pytest.raises(UserError, match="has no such problem"):
        samples_of(result, "earlier")


def test_a_stopped_run_of_an_earlier_release_has_no_total(store: RunStore) -> None:
    judge(store, sample(0))
    store.close()
    store.files.pending.unlink()
    assert str(read_unfinished(store.files).unfinished) == "stopped, 1 judged"


def test_a_run_without_its_pending_file_does_not_claim_to_have_tests(store: RunStore) -> None:
    judge(store, sample(0))
    assert read_unfinished(store.files).judged_by == "tests"
    store.files.pending.write_text("{")
    assert read_unfinished(store.files).judged_by is None
    store.files.pending.unlink()
    assert read_unfinished(store.files).judged_by is None


def test_a_part_of_the_stored_samples_has_no_times(store: RunStore) -> None:
    judge(store, sample(0))
    assert read_unfinished(store.files).timing.verification_time is not None
    judge(store, sample(7))  # of an earlier session that asked for more
    assert read_unfinished(store.files).timing.verification_time is None


def test_a_run_that_lists_no_problems_counts_all_waiting_samples() -> None:
    result = read_unfinished(RunFiles.of(Path(__file__).parents[2] / "golden/runs/run.json"))
    assert result.unfinished == Unfinished(state=RunState.STOPPED, judged=6, waiting=30)


@pytest.mark.parametrize("name", ["x.json", "x.samples.jsonl", "saved.json"])
def test_only_a_caller_that_asks_for_it_gets_an_unfinished_run(store: RunStore, tmp_path: Path, name: str) -> None:
    judge(store, sample(0))
    (tmp_path / "saved.json").write_text(read_unfinished(store.files).model_dump_json())
    with pytest.raises(ResultFileError, match=r"is unfinished \(running, 1 of 8 judged\)"):
        load_results([tmp_path / name])
    (result,) = load_results([tmp_path / name], unfinished=True).results
    assert result.unfinished is not None


@pytest.mark.parametrize("judged", [0, 4])
def test_a_comparison_gives_no_verdict_on_it(store: RunStore, tmp_path: Path, judged: int) -> None:
    for name in list(PROBLEMS)[:judged]:
        judge(store, sample(0, name))
    counts = {name: {"n": 1, "c": 0} for name in PROBLEMS}
    finished = Result.model_validate({"pass_at_k": {1: 0.0}, "problems": counts, "path": "y.json"})
    (running,) = load_results([tmp_path], unfinished=True).results
    comparison = tabulate([finished, running], force=True, rule=Rule.of("no-worse", 99))
    assert isinstance(comparison, Comparison)
    assert comparison.gate is not None
    assert (comparison.gate.outcome, comparison.pairs[0].difference) == (GateOutcome.UNDECIDED, None)
    assert comparison.headline.startswith("No verdict while a run is unfinished")
    for shown in (comparison, tabulate([running])):
        assert b'<b class="badge">running</b>' in to_html(shown, evidences_of(shown))


def test_a_file_that_cannot_be_read_is_named(tmp_path: Path) -> None:
    (tmp_path / "x.run.json").write_text("[")
    with pytest.raises(ResultFileError, match=r"x\.run\.json is damaged"):
        read_unfinished(RunFiles.of(tmp_path / "x.json"))


def test_a_finished_run_stays_finished_if_its_name_is_typed_without_the_extension(store: RunStore) -> None:
    store.write_result({"pass_at_k": {}})
    with pytest.raises(ResultFileError, match="no such file"):
        load_results([store.files.result.with_suffix("")], unfinished=True)


def test_a_link_to_an_earlier_result_does_not_hide_its_unfinished_run(store: RunStore, tmp_path: Path) -> None:
    store.write_result({"total": 1, "pass_at_k": {}})
    store.write_pending(PENDING)
    link = tmp_path / "latest.json"
    link.symlink_to("x.json")
    for source in (link, tmp_path):
        (result,) = load_results([source], unfinished=True).results
        assert result.unfinished is not None
        (note,) = load_results([source]).notes
        assert "is an earlier result" in note


def test_a_folder_is_not_taken_for_the_run_of_the_same_name(store: RunStore, tmp_path: Path) -> None:
    (tmp_path / "x").mkdir()
    assert files_of_run(tmp_path / "x") is None


def test_another_file_of_the_same_name_is_not_taken_for_the_result(store: RunStore, tmp_path: Path) -> None:
    (tmp_path / "x").write_text("#!/bin/sh")
    assert [result.path for result in load_results([tmp_path], unfinished=True).results] == [str(store.files.result)]
    (tmp_path / "x").write_text('{"total": 1, "pass_at_k": {}}')  # as after --output x
    assert files_of_run(store.files.run) == RunFiles.of(tmp_path / "x")


def test_a_watched_run_may_finish_under_a_name_without_the_extension(store: RunStore, tmp_path: Path) -> None:
    catalogue = Catalogue(str(store.files.samples))
    (tmp_path / "x").write_text('{"total": 1, "pass_at_k": {}}')  # as after --output x
    store.files.pending.unlink()
    assert state_of(store.files) is None
    assert list(map(catalogue.path, catalogue.names())) == [tmp_path / "x"]


def test_the_settings_of_another_tool_are_no_run(tmp_path: Path) -> None:
    (tmp_path / "x.run.json").write_text('{"model": "m"}')
    assert files_of_run(tmp_path / "x.run.json") is None


def test_a_run_is_found_in_a_folder_that_is_named_like_one_of_tries(tmp_path: Path) -> None:
    with RunStore.open(tmp_path / "two.tries" / "model-1.json", {"problems": {}}) as opened:
        assert files_of_run(opened.files.result) == opened.files


def test_there_is_no_worst_case_while_the_problems_of_missing_samples_are_unknown(store: RunStore) -> None:
    store.write_pending(replace(PENDING, run={"model": {"name": "samples.jsonl"}}))
    judge(store, sample(0))
    assert read_unfinished(store.files).worst_case_pass_at_1 is None


def test_a_completion_whose_function_has_ended_is_not_cut_off(store: RunStore) -> None:
    store.write_pending(replace(PENDING, problems=(ProblemFacts("p", "h", entry_point="f"),)))
    for index, text in enumerate(["    return 0\n\nassert f(", "    return ("]):
        judge(store, replace(sample(index, text=text), finish_reason=FinishReason.LENGTH), Outcome.WRONG_ANSWER)
    assert [(one.kind, one.samples) for one in read_unfinished(store.files).caveats[1:]] == [("cut_off", 1)]


FUNCTION = replace(PROBLEMS["p"], prompt="def f():\n", entry_point="f", prompt_is_code=True)
C_FUNCTION = replace(FUNCTION, prompt="int f() {\n", language=Language.CPP, tests="}\nint main() { assert(f()); }")


@pytest.mark.parametrize(
    ("problem", "text", "finish", "outcome"),
    [
        (FUNCTION, "    pass\n", FinishReason.STOP, Outcome.WRONG_ANSWER),
        (C_FUNCTION, "    return 0;\n}\nint g(", FinishReason.LENGTH, Outcome.WRONG_ANSWER),
        (PROBLEMS["p"], "Do it. Please", FinishReason.LENGTH, Outcome.NO_CODE),
        (replace(FUNCTION, limits=LimitOverrides(cpu_s=1)), "    f()\n", FinishReason.STOP, Outcome.TIME_LIMIT),
    ],
)
def test_failures_are_explained_as_in_the_result(
    store: RunStore, problem: Problem, text: str, finish: FinishReason, outcome: Outcome
) -> None:
    problems = tuple(replace(problem, id=name) for name in "pqr")
    store.write_problems(map(to_stored, problems))
    store.write_pending(replace(PENDING, problems=tuple(map(ProblemFacts.of, problems))))
    for name in "pqr":
        answer = replace(sample(0, name), text=text, form=SampleForm.COMPLETION, finish_reason=finish)
        judge(store, answer, outcome)
    final = summarize(ProblemSet("set", "here", problems), store.read_judged(), (1,), RUN, 3)
    assert read_unfinished(store.files).caveats[1:] == tuple(one for one in final.caveats if one.kind != "in_process")


@pytest.mark.parametrize(
    ("tests", "kinds"),
    [
        ({}, ["only_compiled", "no_main"]),
        ({"cases": (Case("", "1"),)}, ["no_main"]),
        ({"custom": CustomTest("cc solution.c")}, []),
    ],
)
def test_a_custom_command_needs_no_main_function(store: RunStore, tests: dict[str, Any], kinds: list[str]) -> None:
    problem = Problem("p", "Do it.", Language.C, **tests)
    store.write_problems([to_stored(problem)])
    store.write_pending(replace(PENDING, problems=(ProblemFacts.of(problem),)))
    error = replace(verdict(sample(0), Outcome.COMPILE_ERROR), detail="undefined reference to `main'")
    store.add_judged(sample(0), error, TIMES)
    assert [one.kind for one in read_unfinished(store.files).caveats[1:]] == kinds


def test_the_later_tries_so_far_have_their_caveats(store: RunStore) -> None:
    store.write_pending(replace(PENDING, run=RUN | {"tries": 2, "feedback": "full"}))
    for name in "pq":
        judge(store, sample(0, name), Outcome.WRONG_ANSWER)
    with store.open_try(Feedback.FULL, 2) as second:
        judge(second, sample(0))
    result = read_unfinished(store.files)
    assert [caveat.kind for caveat in result.caveats] == ["unfinished", "full_feedback"]
    assert (result.pass_after_tries[2], result.rates["pass_after_2"].low) == (1.0, None)
    assert list(gain_lines(result)) == [], "the run has --samples 2 already"
    (line,) = gain_lines(result.model_copy(update={"unfinished": None}))
    assert line.endswith("that needs 2 judged samples of each problem.")


def test_a_run_that_may_have_all_its_tries_is_not_said_to_lack_some(store: RunStore) -> None:
    store.write_pending(replace(PENDING, run=RUN | {"tries": 2}, wanted=1))
    judge(store, sample(0))
    assert read_unfinished(store.files).caveats[0].what.endswith("later tries may be missing")


def test_a_folder_does_not_list_sample_lines_beside_an_unfinished_run(store: RunStore, tmp_path: Path) -> None:
    (tmp_path / "x_results.jsonl").write_text('{"task_id": "p", "passed": true}')
    assert [result.path for result in load_results([tmp_path], unfinished=True).results] == [str(store.files.result)]


def test_a_damaged_line_does_not_hide_a_run_with_later_tries(store: RunStore) -> None:
    store.write_pending(replace(PENDING, run=RUN | {"tries": 2}))
    store.files.samples.write_bytes(b"damaged\n" + judged_line(0))
    store.files.tries.mkdir()
    assert read_unfinished(store.files).passed == 1


def test_a_later_try_is_no_stopped_run(store: RunStore) -> None:
    with store.open_try(Feedback.ERRORS, 2) as second:
        judge(second, sample(0))
    (result,) = load_results([second.files.samples]).results
    assert (result.unfinished, result.passed) == (None, 1)


def test_an_answer_to_a_project_is_cut_off_in_its_second_edit(store: RunStore) -> None:
    store.write_pending(replace(PENDING, problems=(ProblemFacts("p", "h", is_tree=True),)))
    text = "a.py\n```python\ndef f():\n    return 1\n```\nb.toml\n```toml\nx = ["
    answer = replace(sample(0, text=text), form=SampleForm.SOLUTION, finish_reason=FinishReason.LENGTH)
    judge(store, answer, Outcome.WRONG_ANSWER)
    assert [one.kind for one in read_unfinished(store.files).caveats[1:]] == ["cut_off"]


@pytest.mark.parametrize(("editable", "missing"), [("other.py", {"shop": 1}), ("shop.py", {})])
def test_a_module_that_an_answer_had_to_write_is_no_missing_package(
    store: RunStore, editable: str, missing: dict[str, int]
) -> None:
    problem = Problem("p", "?", Language.PYTHON, project=Project(Tree(), editable=(editable,), test="pytest"))
    store.write_pending(replace(PENDING, problems=(ProblemFacts.of(problem),)))
    error = replace(verdict(sample(0), Outcome.RUNTIME_ERROR), detail="ModuleNotFoundError: No module named 'shop'")
    store.add_judged(sample(0), error, TIMES)
    assert read_unfinished(store.files).missing_modules == missing


@pytest.mark.parametrize(("tokens", "missing"), [(None, {"config": 1}), (4000, {})])
def test_importing_the_value_of_a_long_prompt_is_no_missing_package(
    store: RunStore, tokens: int | None, missing: dict[str, int]
) -> None:
    facts = ProblemFacts.of(replace(PROBLEMS["p"], prompt_tokens=tokens))
    store.write_pending(replace(PENDING, problems=(facts,), run=RUN | {"problems": {"name": "long-context-mine"}}))
    error = replace(verdict(sample(0), Outcome.RUNTIME_ERROR), detail="ModuleNotFoundError: No module named 'config'")
    store.add_judged(sample(0), error, TIMES)
    assert read_unfinished(store.files).missing_modules == missing


def test_a_link_to_an_unfinished_run_is_not_silently_left_out_of_its_folder(store: RunStore, tmp_path: Path) -> None:
    (tmp_path / "links").mkdir()
    (tmp_path / "links" / "latest.json").symlink_to(store.files.result)
    for folder in (tmp_path / "links", tmp_path):
        assert [result.path for result in load_results([folder], unfinished=True).results] == [str(store.files.result)]
    with pytest.raises(ResultFileError, match="the run of x is not finished"):
        load_results([tmp_path / "links"])


def test_the_failures_of_an_earlier_command_are_not_listed(store: RunStore) -> None:
    store.write_problems([to_stored(replace(PROBLEMS["p"], id="earlier"))])
    for name in ("earlier", "p"):
        judge(store, sample(0, name), Outcome.WRONG_ANSWER)
    assert [*overview_of(read_unfinished(store.files)).failed.values()] == [["p"]]


def test_the_prompts_that_an_extended_run_has_not_stored_yet_are_not_called_unreadable(store: RunStore) -> None:
    store.write_problems([to_stored(PROBLEMS["p"])])
    judge(store, sample(0, "q"))
    assert evidence_of(read_unfinished(store.files)).gaps == ()
