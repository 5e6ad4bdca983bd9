"""What qualifies a score is shown wherever the score is compared or reported."""

from __future__ import annotations

import csv
import io
from dataclasses import asdict

import pytest

from halo_forge.cli.printing import print_comparison
from halo_forge.comparison import compare, leaderboard, side_by_side
from halo_forge.comparison.decision import Decision
from halo_forge.comparison.interim import Evidence, Look, Question
from halo_forge.report.files.comparison_formats import to_csv, to_json
from halo_forge.report.files.table_formats import to_latex, to_markdown
from halo_forge.report.html import raft_to_html, to_html
from halo_forge.report.terminal import comparison as comparison_terminal
from halo_forge.report.terminal import decision as decision_text
from halo_forge.report.terminal import raft as raft_terminal
from halo_forge.report.terminal.console import TextConsole
from halo_forge.results.raft_run import read_run
from halo_forge.results.reading.companion_files import ResultEvidence
from halo_forge.types import Caveat
from support.results.comparing import RUN, changed, discordant, result
from support.results.raft_summaries import summary

CUT = Caveat("cut_off", "3 samples were cut off", "allow more", 2, 3)
GOOD, BAD = discordant(12, 0, 4)
OWN_RUN = RUN | {"halo_forge": "2.0"}


def printed(renderable: object) -> str:
    console = TextConsole()
    with console.capture() as captured:
        console.print(renderable, soft_wrap=True)
    return captured.get()


def test_every_format_of_a_comparison_has_them() -> None:
    old = changed(result("old", BAD), warnings=["a column was not read"], missing=2)
    new = [changed(result(name, GOOD), caveats=[asdict(CUT)], warnings=[str(CUT)]) for name in "ab"]
    comparison = compare([old, *new, result("clean", GOOD)])
    page = to_html(comparison, [ResultEvidence()] * 4).decode()
    terminal = printed(comparison_terminal.render(comparison, TextConsole()))
    for text in (terminal, to_markdown(comparison), to_latex(comparison), page):
        for line in (f"a, b: {CUT}", "old: a column was not read.", "old: NOT COMPLETE: 2 samples"):
            assert text.count(line) == 1
    assert [model["caveats"] for model in to_json(comparison)["models"]][1:] == [[asdict(CUT)], [asdict(CUT)], []]
    assert [row["caveats"] for row in csv.DictReader(io.StringIO(to_csv(comparison)))][1:] == [str(CUT), str(CUT), ""]


def test_a_warning_on_one_of_several_benchmarks_stays_a_warning() -> None:
    stopped = OWN_RUN | {"sampling": RUN["sampling"] | {"stop_after_code": True}}
    cells = {(model, benchmark): result(model, GOOD, OWN_RUN) for model in "ab" for benchmark in "xy"}
    board = leaderboard(cells | {("b", "y"): result("b", GOOD, stopped)})
    assert "\nWARNING: y: measured with and without --stop-after-code" in to_markdown(board)


def test_warnings_that_csv_has_no_place_for_go_to_standard_error(capsys: pytest.CaptureFixture[str]) -> None:
    stopped = OWN_RUN | {"sampling": RUN["sampling"] | {"stop_after_code": True}}
    results = [result("a", GOOD, OWN_RUN), result("b", GOOD, stopped)]
    print_comparison(compare([changed(one, judge_revisions=[1]) for one in results]), "csv")
    assert capsys.readouterr().err.startswith("WARNING: measured with and without --stop-after-code")


def test_a_decision_warns_if_only_one_model_thinks() -> None:
    results = [result(name, GOOD, RUN | {"model": {"thinking": name == "a"}}) for name in "ab"]
    look = Look(16, 1, 0.05)
    decision = Decision(Question(None), (look,), (Evidence(look, 0, -0.1, 0.1, False),), side_by_side(results))
    assert "WARNING: measured with and without thinking" in printed(decision_text.render(decision))


def test_the_summary_of_raft_has_them() -> None:
    data = summary()
    assert "WARNING" not in printed(raft_terminal.render(data, TextConsole()))
    data["test"]["final"]["caveats"] = [asdict(CUT)]
    data["cycles"][0]["drawn"]["caveats"] = [asdict(CUT), asdict(Caveat("no_tests", "2 problems have no tests"))]
    for text in (printed(raft_terminal.render(data, TextConsole())), raft_to_html(read_run(data)).decode()):
        assert f"final: {CUT}" in text
        assert text.count(CUT.what) == 1
        assert "cycle 1: 2 problems have no tests." in text
