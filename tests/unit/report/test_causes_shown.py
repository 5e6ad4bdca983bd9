"""What the commands show of the causes of failures."""

from __future__ import annotations

import io
import json
from pathlib import Path

from rich.console import Console
from typer.testing import CliRunner

from halo_forge.cli.app import app
from halo_forge.report.html import raft_to_html
from halo_forge.report.terminal import raft as raft_terminal
from halo_forge.results.raft_run import read_run
from halo_forge.training.raft.plan import RunPaths
from halo_forge.training.raft.summary import stage_causes
from support.results import raft_summaries
from support.results.stored_runs import compared, page_of, run_with_errors, two_weeks


def words(text: str) -> str:
    return " ".join(text.split())


def compare(folder: Path, *options: str) -> str:
    """What ``benchmark compare`` prints for the `two_weeks`."""
    ended = CliRunner().invoke(app, ["benchmark", "compare", *map(str, two_weeks(folder)), *options])
    assert ended.exit_code == 0, ended.exception
    return ended.stdout


def test_a_comparison_names_the_new_cause_and_the_problems_that_fell(tmp_path: Path) -> None:
    text = words(compare(tmp_path, "--output", str(tmp_path / "all.json")))
    assert "'int32' was not declared new 0% → 14% 4 problems, such as task/0" in text
    assert "fell most in week2 (not tested): task/0 5/5 → 0/5, task/1 5/5 → 0/5" in text

    before, after = json.loads((tmp_path / "all.json").read_text())["models"]
    assert (before["changed_causes"], before["fell_most"]) == (None, [])
    assert [change["cause"] for change in after["changed_causes"]] == [after["causes"][0]["cause"]]
    assert [change["a_passed"] for change in after["fell_most"]] == [0, 0, 0, 3]


def test_the_records_of_a_comparison_have_each_models_largest_cause(tmp_path: Path) -> None:
    causes = [record["largest_cause"] for record in compared(*two_weeks(tmp_path)).records()]
    assert causes == ["… was not declared", "'int32' was not declared"]


def test_show_folds_equal_code_and_prints_the_difference(tmp_path: Path) -> None:
    assert compare(tmp_path, "--show", "task/3").splitlines() == [
        "task/3",
        "",
        "── week1: 5 of 5 samples passed",
        "samples 0, 1, 2, 3, 4: accepted",
        "   int main() {",
        "       int sum = 1;",
        "       return sum - 1;",
        "   }",
        "",
        "── week2: 3 of 5 samples passed",
        "samples 2, 3, 4: accepted",
        "  the same as in week1, sample 0",
        "samples 0, 1: compile_error, 'int32' was not declared",
        "  compared with week1, sample 0:",
        "   int main() {",
        "  -    int sum = 1;",
        "  +    int32 sum = 1;",
        "       return sum - 1;",
        "   }",
    ]


def test_a_cause_that_a_table_names_gets_no_hint_too(tmp_path: Path) -> None:
    before, after = (run_with_errors(tmp_path / f"{name}.json", name, [[name]] * 10) for name in ("int", "int32"))
    assert "failed for one reason" in page_of(compared(after))
    assert "failed for one reason" not in page_of(compared(before, after))


def test_the_stages_of_a_training_get_a_line_for_each_cause(tmp_path: Path) -> None:
    page = page_of(compared(*two_weeks(tmp_path, ("checkpoint-1", "checkpoint-2"))))
    assert "was not declared: 0.0% in checkpoint-1" in page
    assert "was not declared: 14.2% in checkpoint-2" in page


def test_raft_draws_its_cycles_on_the_dev_problems_and_tests_the_final_model(tmp_path: Path) -> None:
    paths = RunPaths(tmp_path)
    two_weeks(tmp_path, ("baseline", "final"))
    assert stage_causes(paths, cycles=2)["stages"]["'int32' was not declared"].keys() == {"baseline", "final"}

    for file, failed in ((paths.base_dev, 0), (paths.cycle(1).dev, 2), (paths.cycle(2).dev, 3)):
        file.parent.mkdir(exist_ok=True)
        run_with_errors(file, "m", [["int32"]] * failed + [["int"]] * (4 - failed))
    summary = raft_summaries.summary() | {"causes": stage_causes(paths, cycles=2)}
    console = Console(file=(output := io.StringIO()), width=120)
    console.print(raft_terminal.render(summary, console))
    assert "(dev) baseline cycle 1 cycle 2 'int32' was not declared 0% 50% 75%" in words(output.getvalue())
    assert "changed in final change share 'int32' was not declared new 0% → 14%" in words(output.getvalue())
    assert b"was not declared: 75.0% in cycle 2" in raft_to_html(read_run(summary))
