"""Results of the released commits beside new ones. All have the same twelve wrong answers.

The first two releases accept them, because they do not run a test function that nothing calls.
"""

from __future__ import annotations

import json
import platform
import re
import shlex
import shutil
from pathlib import Path

import pytest

import halo_forge as hf
from e2e.conftest import CommandLine
from halo_forge.version import JUDGE_REVISION

pytestmark = [pytest.mark.extended, pytest.mark.one_process]

FINISHED = Path(__file__).parents[2] / "golden" / "earlier" / "finished"
RELEASES = ("240e8ef", "19019d6", "aed6375", "a877dbe6", "f7b5bedd")
RUN = ("benchmark", "run", "-m", "scripted:wrong.jsonl", "-p", "uncalled.jsonl", "-n", "1")
GATE = ("--require", "no-worse", "--margin", "30")
WARNING = "a difference may come from the judge"


@pytest.fixture(scope="module")
def measured(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A folder with the result of each release, and with new.json."""
    halo = CommandLine(tmp_path_factory.mktemp("revisions"))
    shutil.copytree(FINISHED, halo.directory, dirs_exist_ok=True)
    for path in halo.directory.glob("*.run.json"):
        settings = json.loads(path.read_text())
        settings["tools"]["python"] = f"Python {platform.python_version()}"  # as if they were of this machine
        path.write_text(json.dumps(settings))
    assert halo(*RUN, "-o", "new.json").status == 0
    return halo.directory


@pytest.fixture
def ready(measured: Path, halo: CommandLine) -> CommandLine:
    shutil.copytree(measured, halo.directory, dirs_exist_ok=True)
    return halo


def kinds(comparison: hf.Comparison | hf.Leaderboard) -> list[tuple[str, str]]:
    return [(name, caveat.kind) for name, caveat in comparison.named_caveats if "revision" in caveat.kind]


def test_each_verdict_is_stored_with_the_revision(ready: CommandLine) -> None:
    assert {line["judge_revision"] for line in ready.lines("new.samples.jsonl")} == {JUDGE_REVISION}
    assert ready.json("new.json")["judge_revisions"] == [JUDGE_REVISION]


@pytest.mark.parametrize("extension", ["json", "samples.jsonl"])
@pytest.mark.parametrize("release", RELEASES)
def test_comparing_an_earlier_release_warns(measured: Path, release: str, extension: str) -> None:
    comparison = hf.compare(measured / f"{release}.{extension}", measured / "new.json")
    assert kinds(comparison) == [(comparison.baseline, "other_revision")]


def test_two_earlier_results_both_get_the_warning_because_their_judges_may_differ(measured: Path) -> None:
    assert len(kinds(hf.compare(measured / "240e8ef.json", measured / "f7b5bedd.json"))) == 2


@pytest.mark.quick
def test_the_gate_is_undecided_and_the_printed_command_makes_the_comparison_fair(ready: CommandLine) -> None:
    unfair = ready("benchmark", "compare", "240e8ef.json", "new.json", *GATE)
    assert (unfair.status, WARNING in unfair.out) == (4, True)
    (command,) = re.findall("`halo-forge (.*)`", unfair.out)
    assert ready(*shlex.split(command)).status == 0
    assert ready.json("240e8ef.json")["passed"] == 12
    fair = ready("benchmark", "compare", "240e8ef-rejudged.json", "new.json", *GATE)
    assert (fair.status, "judge" in fair.out.replace("rejudged", "")) == (0, False), fair.out


def test_force_gates_results_of_different_judges_as_they_are(ready: CommandLine) -> None:
    forced = ready("benchmark", "compare", "240e8ef.json", "new.json", *GATE, "--force")
    assert (forced.status, WARNING in forced.out) == (1, True)


@pytest.mark.parametrize("form", ["markdown", "json", "csv", "latex"])
def test_every_format_has_the_warning_and_so_has_the_log(ready: CommandLine, form: str) -> None:
    answer = ready("benchmark", "compare", "240e8ef.json", "new.json", "--format", form, "--html", "page.html")
    assert WARNING in answer.out
    assert WARNING in answer.err
    assert WARNING in (ready.directory / "page.html").read_text()


def test_a_finished_run_that_is_repeated_gets_new_verdicts(ready: CommandLine) -> None:
    assert ready.json("19019d6.json")["passed"] == 12
    assert ready(*RUN, "-o", "19019d6.json").status == 0
    assert ready.json("19019d6.json")["passed"] == 0
    assert not kinds(hf.compare(ready.directory / "19019d6.json", ready.directory / "new.json"))


def test_a_new_sample_does_not_inherit_an_earlier_verdict_on_its_program(ready: CommandLine) -> None:
    assert ready(*RUN, "-n", "3", "-o", "19019d6.json").status == 0
    result = ready.json("19019d6.json")
    assert (result["outcomes"], result["samples"]["repeats"]) == ({"wrong_answer": 36}, 24)
    assert result["judge_revisions"] == [JUDGE_REVISION]


def test_later_tries_have_the_same_judge_as_the_first(ready: CommandLine) -> None:
    assert ready(*RUN, "--tries", "2", "-o", "f7b5bedd.json").status == 0
    result = ready.json("f7b5bedd.json")
    assert result["judge_revisions"] == [JUDGE_REVISION]
    assert result["later_tries"]["2"]["samples"] == 12


def test_a_merged_run_keeps_the_revision_of_each_verdict(ready: CommandLine) -> None:
    for part in ("1", "2"):
        assert ready(*RUN, "--shard", f"{part}/2", "-o", f"parts/{part}.json").status == 0
    lines = ready.lines("parts/2.samples.jsonl")
    ready.write("parts/2.samples.jsonl", *(line | {"judge_revision": JUDGE_REVISION + 1} for line in lines))
    answer = ready("benchmark", "merge", "parts", "-o", "merged.json")
    assert answer.status == 3
    assert f"revision {JUDGE_REVISION} of the judge and revision {JUDGE_REVISION + 1}" in answer.out
    revisions = [line["judge_revision"] for line in ready.lines("merged.samples.jsonl")]
    assert revisions == [JUDGE_REVISION] * 6 + [JUDGE_REVISION + 1] * 6

    assert ready("benchmark", "update", "merged.json").status == 0
    assert ready.json("merged.json")["judge_revisions"] == [JUDGE_REVISION]


def test_a_decision_against_a_baseline_of_another_judge_is_undecided_before_sampling(ready: CommandLine) -> None:
    answer = ready("benchmark", "decide", "-m", "240e8ef.json", *RUN[2:6], "-o", "out")
    assert (answer.status, WARNING in answer.err) == (4, True)
    assert "`halo-forge benchmark score 240e8ef.samples.jsonl --prompts SET" in answer.err
    assert not (ready.directory / "out").exists()


def test_a_decision_judges_the_samples_again_that_it_takes_from_an_earlier_run(ready: CommandLine) -> None:
    (ready.directory / "results").mkdir()
    for extension in ("json", "run.json", "samples.jsonl"):
        shutil.copy(ready.directory / f"19019d6.{extension}", ready.directory / f"results/wrong-uncalled.{extension}")
    shutil.copy(ready.directory / "wrong.jsonl", ready.directory / "same.jsonl")
    options = ("--max-samples", "1", "--prompt-revision", "1", "-o", "out")  # samples of other prompts are not used
    answer = ready("benchmark", "decide", *RUN[2:6], "-m", "scripted:same.jsonl", *options)
    assert "the samples of results/wrong-uncalled.json are used" in answer.err
    assert (ready.json("out/wrong.json")["passed"], WARNING in answer.out) == (0, False)
    assert ready.json("results/wrong-uncalled.json")["passed"] == 12
