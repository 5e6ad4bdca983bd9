"""The samples of a result as records, and its view after several tries."""

from __future__ import annotations

import json
from dataclasses import replace
from pathlib import Path

import pytest

from halo_forge.cli.commands.benchmark import ReportOptions
from halo_forge.cli.handlers.report import files_of, report_results
from halo_forge.comparison import tabulate
from halo_forge.errors import ResultFileError, UserError
from halo_forge.problems.jsonl import to_stored
from halo_forge.report.files.atif import episodes_of
from halo_forge.report.terminal.samples import ProblemView
from halo_forge.report.view.reader import RunReader
from halo_forge.results.reading.companion_files import evidence_of, stored_outlines
from halo_forge.results.reading.find import load_results
from halo_forge.results.reading.inspecting import overview_of, samples_in, samples_of
from halo_forge.results.schema import AgentCount, LaterTry, ProblemCount, Result, RunState, TokenCount, Unfinished
from halo_forge.results.tries import AfterTries
from halo_forge.store import RunStore
from halo_forge.types import Feedback, Language, Outcome, Problem
from halo_forge.types.episode import AgentFormat, Ending, Episode
from support.runs.storing import IDENTITY, TIMES, judge, sample

# The second try of "q" has no verdict, so it is estimated from that of "p".
COUNTS = {"p": {"n": 1, "c": 0, "tries": {2: {"n": 1, "c": 1}}}, "q": {"n": 1, "c": 0}}


@pytest.fixture
def result(tmp_path: Path) -> Result:
    with RunStore.open(tmp_path / "x.json", IDENTITY) as store:
        store.write_problems(to_stored(Problem(name, "Do it.", Language.PYTHON)) for name in COUNTS)
        for name in COUNTS:
            judge(store, sample(0, name), Outcome.WRONG_ANSWER)
        store.write_result({"pass_at_k": {}, "problems": COUNTS, "later_tries": {2: {}}, "run": {"tries": 2}})
    return load_results([tmp_path / "x.json"]).results[0]


def test_every_view_of_a_run_has_its_records(result: Result, tmp_path: Path) -> None:
    (from_lines,) = load_results([tmp_path / "x.samples.jsonl"]).results
    assert [record["problem_id"] for record in result.records()] == ["p", "q"]
    assert from_lines.records() == result.records()
    assert AfterTries.of(result, 2).records() == result.records()


def test_a_later_try_without_a_verdict_is_shown(result: Result, tmp_path: Path) -> None:
    with RunStore.open(tmp_path / "x.json", IDENTITY) as store, store.open_try(Feedback.ERRORS, 2) as second:
        second.add_generated(sample(0, "p", "the repair"), TIMES)
    assert [waiting.text for waiting in samples_of(result, "p").waiting] == ["the repair"]
    assert samples_of(result, "q").waiting == []


def test_a_damaged_file_of_problems_is_named(result: Result, tmp_path: Path) -> None:
    (tmp_path / "x.problems.jsonl").write_text('{"id": "p", "prom')
    with pytest.raises(ResultFileError, match=r"x\.problems\.jsonl"):
        result.records()


@pytest.mark.parametrize("kept", [0, 1])
def test_a_file_of_problems_that_lacks_whole_lines_is_named(result: Result, tmp_path: Path, kept: int) -> None:
    file = tmp_path / "x.problems.jsonl"
    file.write_text("".join(file.read_text().splitlines(keepends=True)[:kept]))
    reader = RunReader(tmp_path / "x.json")
    reader.update()
    gap = f"Not all prompts: {2 - kept} cannot be read from x.problems.jsonl."
    assert evidence_of(result).gaps == reader.evidence().gaps == (gap,)


def test_a_link_to_a_result_has_its_samples(result: Result, tmp_path: Path) -> None:
    (tmp_path / "latest.json").symlink_to("x.json")
    assert load_results([tmp_path / "latest.json"]).results[0].records() == result.records()


def test_samples_beside_a_link_are_found(result: Result, tmp_path: Path) -> None:
    links = [tmp_path / "x.json", tmp_path / "x.samples.jsonl"]
    for number, link in enumerate(links):
        link.symlink_to(link.rename(tmp_path / f"blob{number}"))  # as in the cache of Hugging Face
    assert [len(loaded.records()) for loaded in load_results(links).results] == [2, 2]


@pytest.mark.parametrize("name", ["z.pending.jsonl", "my.run"])
def test_a_result_of_any_name_can_be_reported(result: Result, tmp_path: Path, name: str) -> None:
    renamed = result.model_copy(update={"path": str(tmp_path / name)})
    assert overview_of(renamed).failed == {}
    assert tmp_path / name in files_of([renamed])
    with pytest.raises(ResultFileError, match="no samples"):
        samples_of(renamed, "p")


def test_a_problem_of_an_earlier_command_is_not_shown_as_one_of_the_result(result: Result, tmp_path: Path) -> None:
    with RunStore.open(tmp_path / "x.json", IDENTITY) as store:  # as after the same command with --limit 1
        store.write_problems([to_stored(Problem("p", "Do it.", Language.PYTHON))])
        store.write_result({"pass_at_k": {}, "problems": {"p": COUNTS["p"]}, "run": {"problems": {"count": 1}}})
    limited, from_lines = load_results([tmp_path / "x.json", tmp_path / "x.samples.jsonl"]).results
    with pytest.raises(UserError, match="has no such problem"):
        samples_of(limited, "q")
    assert samples_of(from_lines, "q").judged


def test_a_run_without_known_ids_is_not_said_to_list_them(result: Result, tmp_path: Path) -> None:
    (tmp_path / "x.problems.jsonl").unlink()
    with pytest.raises(UserError, match=r"has no such problem$"):
        samples_of(result.model_copy(update={"problems": None}), "r")


def test_a_problem_is_shown_from_those_results_of_a_folder_that_have_it(
    result: Result, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    with RunStore.open(tmp_path / "other.json", IDENTITY) as store:  # another benchmark, or another shard
        judge(store, sample(0, "r"), Outcome.WRONG_ANSWER)
        store.write_result({"pass_at_k": {}, "problems": {"r": COUNTS["q"]}})
    report_results(ReportOptions(results=[str(tmp_path)], show="q"))
    assert capsys.readouterr().out.startswith(f"q in {result.path}")
    with pytest.raises(UserError, match="has no such problem"):
        report_results(ReportOptions(results=[str(tmp_path)], show="s"))
    for name in "qr":  # whichever result comes first
        with pytest.raises(UserError, match=f"did you mean '{name}'"):
            report_results(ReportOptions(results=[str(tmp_path)], show=name.upper()))


def test_a_result_needs_no_samples_if_it_lacks_the_shown_problem(result: Result, tmp_path: Path) -> None:
    copied = Result(pass_at_k={}, problems={"r": ProblemCount(n=1, c=0)}, path=str(tmp_path / "copied.json"))
    assert [shown.path for shown, _ in samples_in([copied, result], "q")] == [result.path]
    with pytest.raises(ResultFileError, match="no samples"):
        samples_in([copied, result], "r")


def test_showing_a_problem_of_no_result_is_an_error(result: Result, tmp_path: Path) -> None:
    with pytest.raises(ResultFileError, match="no result to show"):
        report_results(ReportOptions(results=[str(tmp_path / "x.run.json")], show="p"))


@pytest.mark.parametrize("kept_lines", [0, 1])
def test_other_samples_are_noticed_even_if_none_fits_or_the_tries_are_missing(
    result: Result, tmp_path: Path, kept_lines: int
) -> None:
    samples = tmp_path / "x.samples.jsonl"
    samples.write_text("".join(samples.read_text().splitlines(keepends=True)[:kept_lines]))
    copied = result.model_copy(update={"later_tries": {2: LaterTry(samples=1)}})
    assert "do not belong to this result" in evidence_of(copied).gaps[0]


def test_a_single_problem_whose_samples_differ_is_noticed(result: Result) -> None:
    other = result.model_copy(update={"problems": {"other": ProblemCount(n=1, c=1)}})
    assert evidence_of(other).gaps[0].startswith("The samples do not belong to this result")


def test_a_relative_path_is_blamed_after_a_change_of_directory(result: Result, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(Path(result.path).parent)
    (relative,) = load_results(["x.json"]).results
    monkeypatch.chdir("..")
    with pytest.raises(ResultFileError, match="if you have changed directory"):
        relative.records()


def test_a_missing_file_of_problems_is_named(result: Result, tmp_path: Path) -> None:
    (tmp_path / "x.problems.jsonl").unlink()
    with pytest.raises(ResultFileError, match=r"there is no x\.problems\.jsonl"):
        result.records()


@pytest.mark.parametrize("content", ["", "{\n"])
def test_damaged_samples_are_not_blamed_on_a_later_run(result: Result, tmp_path: Path, content: str) -> None:
    (tmp_path / "x.samples.jsonl").write_text(content)
    with pytest.raises(ResultFileError, match="copy all files"):
        result.records()


def test_a_file_of_tries_that_is_cut_off_is_noticed_in_records_and_by_show(result: Result, tmp_path: Path) -> None:
    with RunStore.open(tmp_path / "x.json", IDENTITY) as store, store.open_try(result.feedback, 2) as second:
        for name in COUNTS:
            judge(second, sample(0, name), Outcome.ACCEPTED)
    copied = result.model_copy(update={"later_tries": {2: LaterTry(samples=2, passed=2)}})
    assert len(copied.records(later_tries=True)) == 4

    second.files.samples.write_bytes(second.files.samples.read_bytes()[:-20])
    with pytest.raises(ResultFileError, match="copy all files"):
        copied.records(later_tries=True)
    lines = ProblemView(is_full=False).lines(copied, samples_of(copied, "q"))
    assert any("Not all tries are shown" in line.plain for line in lines)


def test_a_running_run_has_records_after_it_has_added_samples(result: Result, tmp_path: Path) -> None:
    running = result.model_copy(update={"unfinished": Unfinished(state=RunState.RUNNING)})
    with RunStore.open(tmp_path / "x.json", IDENTITY) as store:
        judge(store, sample(1, "p"), Outcome.ACCEPTED)
    assert len(running.records()) == 3


def test_the_records_and_the_evidence_lack_the_problems_that_a_later_run_has_added(
    result: Result, tmp_path: Path
) -> None:
    with RunStore.open(tmp_path / "x.json", IDENTITY) as store:
        store.write_problems(to_stored(Problem(name, "Do it.", Language.PYTHON)) for name in "pqr")
        judge(store, sample(0, "r"), Outcome.ACCEPTED)
    assert [record["problem_id"] for record in result.records()] == ["p", "q"]
    assert [answer.sample.problem_id for answer in evidence_of(result).answers] == ["p", "q"]


def test_a_later_run_with_the_same_passes_is_noticed_by_its_tokens(result: Result) -> None:
    assert len(result.model_copy(update={"tokens": TokenCount(completion=6)}).records()) == 2
    with pytest.raises(ResultFileError, match="do not belong to this result"):
        result.model_copy(update={"tokens": TokenCount(completion=7)}).records()


def test_a_later_run_is_noticed_by_the_passes_of_its_later_tries(result: Result, tmp_path: Path) -> None:
    with RunStore.open(tmp_path / "x.json", IDENTITY) as store, store.open_try(result.feedback, 2) as second:
        judge(second, sample(0, "p"), Outcome.WRONG_ANSWER)
    earlier = result.model_copy(update={"later_tries": {2: LaterTry(samples=1, passed=1)}})
    with pytest.raises(ResultFileError, match="do not belong to this result"):
        earlier.records(later_tries=True)


def test_an_estimated_pass_solves_no_problem(result: Result) -> None:
    assert AfterTries.of(result, 2).solved == 1
    assert tabulate([result], tries=2).rows[0].solved == 1


def test_later_tries_that_were_not_copied_are_not_left_out_silently(result: Result) -> None:
    copied = result.model_copy(update={"later_tries": {2: LaterTry(samples=1)}})
    assert len(copied.records()) == 2
    with pytest.raises(ResultFileError, match="copy all files"):
        copied.records(later_tries=True)
    for shown, is_said in ((result, False), (copied, True)):
        lines = ProblemView(is_full=False).lines(shown, samples_of(shown, "p"))
        assert any("Not all tries are shown" in line.plain for line in lines) == is_said


@pytest.mark.parametrize("later", [{"samples": 1}, {"unscored": 1}])
def test_one_missing_file_of_tries_is_noticed(result: Result, tmp_path: Path, later: dict[str, int]) -> None:
    path = tmp_path / "x.json"
    path.write_text(json.dumps(json.loads(path.read_text()) | {"later_tries": {2: later}}))
    (tmp_path / "x.tries").mkdir()
    reader = RunReader(path)
    reader.update()
    for evidence in (evidence_of(reader.result()), reader.evidence()):
        assert evidence.gaps == (
            "Not all later tries: it counts 1 verdict in x.tries/errors-2.samples.jsonl, which has 0.",
        )
    with pytest.raises(ResultFileError, match="copy all files"):
        reader.result().records(later_tries=True)


def test_only_a_run_that_sampled_is_to_be_repeated_with_more_tries(result: Result, tmp_path: Path) -> None:
    (from_lines,) = load_results([tmp_path / "x.samples.jsonl"]).results
    with pytest.raises(ResultFileError, match="has only first tries; name a result of benchmark run --tries 2"):
        AfterTries.of(from_lines, 2)
    with pytest.raises(ResultFileError, match="measure it again with --tries 3"):
        AfterTries.of(result.model_copy(update={"run": {"tries": 2, "sampling": {}}}), 3)


def test_a_file_of_samples_has_the_records_of_problems_that_were_left_out_later(result: Result, tmp_path: Path) -> None:
    problems = tmp_path / "x.problems.jsonl"
    problems.write_text(problems.read_text().splitlines(keepends=True)[0])
    (from_lines,) = load_results([tmp_path / "x.samples.jsonl"]).results
    assert [(one["problem_id"], one["language"]) for one in from_lines.records()] == [("p", "python"), ("q", None)]


def test_a_file_of_verdicts_has_no_samples_to_show(tmp_path: Path) -> None:
    (tmp_path / "x_results.jsonl").write_text('{"task_id": "p", "passed": true}')
    with pytest.raises(ResultFileError, match="name a run that has its files"):
        samples_of(load_results([tmp_path / "x_results.jsonl"]).results[0], "p")


def test_samples_belong_to_a_result_that_has_shortened_their_ids(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HOME", str(tmp_path))
    name = str(tmp_path / "a.py")
    episode = Episode(AgentFormat.TOOLS, "", "", (), Ending.FINISHED)
    with RunStore.open(tmp_path / "x.json", {**IDENTITY, "problems": {"hashes": {name: "1"}}}) as store:
        store.write_problems([to_stored(Problem(name, "Do it.", Language.PYTHON))])
        judge(store, replace(sample(0, name), episode=episode), Outcome.WRONG_ANSWER)
        store.write_result({"pass_at_k": {}, "problems": {"~/a.py": {"n": 1, "c": 0, "hash": "1"}}})
    (result,) = load_results([tmp_path / "x.json"]).results
    (from_lines,) = load_results([tmp_path / "x.samples.jsonl"]).results
    assert list(from_lines.problems or ()) == ["~/a.py"]
    assert evidence_of(result).gaps == evidence_of(from_lines).gaps == ()
    assert len(list(stored_outlines(result))) == 1
    assert len(list(episodes_of(result.model_copy(update={"agent": AgentCount.model_construct()})))) == 1

    (tmp_path / "x.problems.jsonl").unlink()
    assert len(evidence_of(result).answers) == 1
    assert [*overview_of(result).failed.values()] == [[name]]


def test_a_file_of_tries_that_was_copied_in_part_is_noticed(result: Result, tmp_path: Path) -> None:
    with RunStore.open(tmp_path / "x.json", IDENTITY) as store, store.open_try(result.feedback, 2) as second:
        judge(second, sample(0, "p"), Outcome.ACCEPTED)
    gap = "Not all later tries: it counts 2 verdicts in x.tries/errors-2.samples.jsonl, which has 1."
    for counted, gaps in ((1, ()), (2, (gap,))):
        assert evidence_of(result.model_copy(update={"later_tries": {2: LaterTry(samples=counted)}})).gaps == gaps


def test_the_samples_of_another_run_are_not_shown_as_those_of_a_result(result: Result) -> None:
    replaced = result.model_copy(update={"problems": dict.fromkeys(COUNTS, ProblemCount(n=1, c=1))})
    for shown, is_foreign in ((result, False), (replaced, True)):
        lines = ProblemView(is_full=False).lines(shown, samples_of(shown, "p"))
        assert any("do not belong" in line.plain for line in lines) == is_foreign
        assert (overview_of(shown).failed == {}) == is_foreign


def test_the_earlier_verdicts_of_an_unjudgeable_problem_do_not_hide_the_other_failures(result: Result) -> None:
    without_q = result.model_copy(update={"problems": {"p": ProblemCount(n=1, c=0)}})
    assert [*overview_of(without_q).failed.values()] == [["p"]]


def test_a_result_without_samples_does_not_keep_the_others_from_being_shown(result: Result, tmp_path: Path) -> None:
    copied = result.model_copy(update={"path": str(tmp_path / "copied.json")})
    assert [shown.path for shown, _ in samples_in([copied, result], "q")] == [result.path]


def test_a_file_of_episodes_shows_the_task_that_the_agent_got(result: Result, tmp_path: Path) -> None:
    episode = replace(Episode(AgentFormat.TOOLS, "", "", (), Ending.FINISHED), task="Do it in solution.py.")
    with RunStore.open(tmp_path / "x.json", IDENTITY) as store:
        judge(store, replace(sample(1, "p"), episode=episode), Outcome.WRONG_ANSWER)
    (from_lines,) = load_results([tmp_path / "x.samples.jsonl"]).results
    assert samples_of(from_lines, "p").prompt == episode.task
