"""Models by benchmarks: how results are sorted into the table, who is marked, and what the scores cost."""

from __future__ import annotations

import csv
import io
import json
from pathlib import Path
from typing import Any

import pytest

from halo_forge.comparison import Comparison, Leaderboard, compare, leaderboard
from halo_forge.errors import UserError
from halo_forge.models.weights.gguf import file_size
from halo_forge.report.files.comparison_formats import to_csv, to_json
from halo_forge.report.files.table_formats import to_latex, to_markdown
from halo_forge.report.html import to_html
from halo_forge.results.reading.companion_files import ResultEvidence
from halo_forge.results.schema import Result
from support.results.comparing import RUN, changed, result, write_result
from support.runs.storing import judged_line


def cell(model: str, benchmark: str, passed: int, *, total: int = 40, run: Any = None, **keys: Any) -> Result:
    """The first `passed` problems pass. All benchmarks have the same ids."""
    problems = {f"p{i}": {"n": 1, "c": int(i < passed), "hash": f"{benchmark}{i}"} for i in range(total)}
    settings = {**RUN, "model": {"name": model}, "problems": {"name": benchmark}, **(run or {})}
    keys = {"path": f"{model}-{benchmark}.json", "problems": problems, "total": total, "solved": passed, **keys}
    return changed(result(model, [], settings), **keys)


def board_of(results: list[Result], **options: Any) -> Leaderboard:
    board = compare(results, **options)
    assert isinstance(board, Leaderboard)
    return board


GRID = [cell("a", "x", 30), cell("b", "x", 28), cell("c", "x", 10), cell("a", "y", 20), cell("b", "y", 36)]


def test_the_best_and_those_that_keep_up_are_marked() -> None:
    board = board_of(GRID)
    assert board.standings("x") == {"a": "best", "b": "not_distinguishable_from_best", "c": "behind"}
    assert board.standings("y") == {"a": "behind", "b": "best"}
    assert [board.mean(model) for model in "abc"] == [0.625, 0.8, None]
    assert board.headline == "Of the 2 ranked models, b is the best, with 80.0%."


def test_every_format_has_the_table() -> None:
    board = board_of(GRID)
    assert (
        "| b | 80.0% (67.4% to 88.6%) | 1 (could be the best) | 70.0% (54.1% to 82.2%) | 90.0% (76.4% to 96.2%) |"
        in to_markdown(board)
    )
    assert r"b & 80.0\% (67.4\% to 88.6\%) & 1 (could be the best) & 70.0\%" in to_latex(board)
    assert [row["y pass@1"] for row in csv.DictReader(io.StringIO(to_csv(board)))] == ["0.5", "0.9", ""]
    found = to_json(board)
    assert found["models"][2]["scores"]["y"] is None
    assert found["benchmarks"]["y"]["pairs"][0]["direction"] == "better"
    assert "no result" in to_html(board, [ResultEvidence()] * 3).decode()


def test_token_limits_may_differ_but_judging_may_not() -> None:
    thinker = {"sampling": {**RUN["sampling"], "max_tokens": 8192}}
    board = board_of([*GRID, cell("t", "x", 1, run=thinker)])
    assert board.remarks == ("x: the token limits differ (max tokens): 512 in a, b and c, 8,192 in t",)
    odd = [*GRID, cell("t", "y", 1, total=39)]
    with pytest.raises(UserError, match="not comparable: y: different problems"):
        compare(odd)
    assert board_of(odd, force=True).forced


def test_results_that_were_written_to_the_same_path_are_checked_too() -> None:
    before, after = cell("a", "x", 10), cell("a", "x", 20, run={"compile_flags": ["-O0"]})
    with pytest.raises(UserError, match="not comparable: x: compiler flags"):
        leaderboard({("before", "x"): before, ("after", "x"): after})


@pytest.mark.parametrize(
    "results",
    [
        [cell("a", "x", 1), cell("b", "y", 1)],
        [cell("a", "x", 1), cell("a", "x", 1, total=20, path="quick.json")],
        [cell("a", "x", 1), cell("b", "x", 1), cell("c", "edited", 1, run={"problems": {"name": "x"}})],
    ],
    ids=["nothing in common", "a part of the set", "an edited set"],
)
def test_what_is_no_table_is_still_refused(results: list[Result]) -> None:
    with pytest.raises(UserError, match="not comparable: different problems"):
        compare(results)


def test_a_renamed_file_is_the_same_benchmark_and_a_subset_is_its_own() -> None:
    renamed = {"problems": {"name": "other"}}
    assert isinstance(compare([cell("a", "x", 1), cell("a", "x", 2, run=renamed, path="again.json")]), Comparison)
    subset = [cell(model, "x", 1, total=9, run=renamed, path=f"{model}.json") for model in "ab"]
    assert list(board_of([*GRID[:2], *subset]).benchmarks) == ["x", "other"]


def test_sets_of_one_name_and_scored_files_are_named_by_where_they_lie() -> None:
    def scored(model: str, benchmark: str) -> Result:
        settings = {"model": {"name": f"{model}_{benchmark}.jsonl"}}
        return changed(cell(model, benchmark, 1), run=settings, path=f"{benchmark}/{model}.json")

    same_name = {"problems": {"name": "test"}}
    for results in (
        [scored(model, benchmark) for benchmark in "xy" for model in "ab"],
        [cell(model, name, 1, run=same_name, path=f"{name}/{model}.json") for name in "xy" for model in "ab"],
    ):
        board = board_of(results)
        assert (board.models, list(board.benchmarks)) == (("a", "b"), ["x", "y"])


def test_two_runs_of_a_model_get_two_rows() -> None:
    assert board_of([*GRID, cell("c", "x", 3, path="hot.json")]).models == ("a", "b", "c-x.json", "hot.json")


def test_the_gate_has_to_hold_on_every_benchmark() -> None:
    def outcome(results: list[Result], baseline: str) -> str:
        gate = board_of(results, baseline=baseline, require="no-worse", margin=20).gate
        assert gate is not None
        return gate.outcome

    gains = [cell("a", "x", 10), cell("b", "x", 40), cell("a", "y", 20), cell("b", "y", 20)]
    assert outcome(gains, "a") == "passed"
    assert outcome(gains, "b-y.json") == "failed"
    assert outcome(gains[:3], "a") == outcome([*gains[:2], gains[3]], "a") == "undecided"


def test_the_gate_names_the_baseline_on_a_benchmark_that_lacks_it() -> None:
    board = board_of([cell("a", "x", 10), cell("b", "x", 40), cell("b", "y", 20)], require="better")
    (model,) = to_json(board)["benchmarks"]["y"]["gate"]["models"]
    assert model["sentence"] == "The data cannot tell whether b is better than a: a has no result."


def test_one_cell_is_a_table() -> None:
    assert leaderboard({("m", "x"): GRID[0]}).headline.startswith("1 model on 1 benchmark;")


@pytest.mark.parametrize(
    ("keys", "reason"),
    [
        ({"unfinished": {"state": "running"}}, "No verdict while a run is unfinished: b on x, b on y."),
        ({"problems": None}, "No verdict: on no benchmark do two results have counts for problems that they share."),
    ],
)
def test_the_headline_says_why_two_models_were_not_tested(keys: dict[str, Any], reason: str) -> None:
    cells = {("a", name): cell("a", name, 10) for name in "xy"}
    cells |= {("b", name): cell("b", name, 30, **keys) for name in "xy"}
    assert leaderboard(cells).headline == f"2 models on 2 benchmarks. {reason}"


def sized(model: str, benchmark: str, passed: int, size: int, speed: float, source: str = "m.gguf") -> Result:
    return cell(
        model,
        benchmark,
        passed,
        run={"model": {"name": model, "size_bytes": size, "source": source}},
        tokens={"completion": 600, "per_second": speed},
        hardware={"peak_memory_gb": 2.0, "energy_wh": 6.0},
        cost={"price_in": 1, "price_out": 1, "total": 3.0},
    )


def test_the_models_that_no_other_beats_in_both() -> None:
    models = {"q8": (30, 8, 10.0), "q4": (30, 4, 20.0), "q3": (10, 5, 50.0), "q2": (0, 2, 40.0)}
    compared = compare([sized(name, "x", *numbers) for name, numbers in models.items()])
    found = compared.trade_offs
    assert r"| 2 GiB | \* 20 tokens/s | \* 0.2 Wh | \$75.00 | \* \$100.00 |" in compared._repr_markdown_()
    unbeaten = {one.resource.key: [name for name, point in one.points.items() if point.unbeaten] for one in found}
    assert unbeaten["size_bytes"] == ["q4", "q2"]
    assert unbeaten["tokens_per_second"] == ["q4", "q3"]
    assert unbeaten["wh_per_solved"] == ["q8", "q4"]


def test_amounts_add_up_over_benchmarks_and_this_machine_says_nothing_of_a_remote_model() -> None:
    local = [sized("a", "x", 10, 5, 10.0), sized("a", "y", 20, 5, 30.0)]
    remote = [sized("b", name, 10, 0, 10.0, "https://example.org/v1") for name in "xy"]
    a, b = to_json(board_of([*local, *remote]))["models"]
    keys = ("size_bytes", "peak_memory_gb", "tokens_per_second", "wh_per_solved", "cost_per_solved")
    assert [a[key] for key in keys] == [5, 2, 15, 0.4, 0.2]
    assert [b[key] for key in keys] == [None, None, 10, None, 0.3]


def test_a_split_file_has_the_size_of_all_its_parts(tmp_path: Path) -> None:
    for name in ("m[1]-00001-of-00002.gguf", "m[1]-00002-of-00002.gguf", "m.gguf"):
        (tmp_path / name).write_bytes(b"123")
    assert (file_size(tmp_path / "m[1]-00001-of-00002.gguf"), file_size(tmp_path / "m.gguf")) == (6, 3)


@pytest.mark.parametrize("extension", [".json", ""])
def test_files_of_samples_get_their_names_from_the_results_beside_them(tmp_path: Path, extension: str) -> None:
    for model, benchmark in ("ax", "ay", "bx", "by"):
        name = f"{benchmark}-{model}-0.5b"
        settings = {"run.model": {"name": model}, "run.problems": {"name": benchmark}}
        write_result(tmp_path / f"{name}{extension}", [(1, 1)], **settings)
        line = json.loads(judged_line(0)) | {"problem_id": benchmark}
        (tmp_path / f"{name}.samples.jsonl").write_text(json.dumps(line))
    board = compare(sorted(tmp_path.glob("*.samples.jsonl")))
    assert isinstance(board, Leaderboard)
    assert (board.models, list(board.benchmarks)) == (("a", "b"), ["x", "y"])


def test_a_folder_with_the_samples_of_two_models_is_not_one_row(tmp_path: Path) -> None:
    for folder, model, benchmark in ("1ax", "1by", "2bx", "2ay"):
        settings = {"run.model": {"name": model}, "run.problems": {"name": benchmark}}
        path = write_result(tmp_path / folder / f"{model}-{benchmark}.json", [(1, 1)], **settings)
        line = json.loads(judged_line(0)) | {"problem_id": benchmark}
        path.with_suffix(".samples.jsonl").write_text(json.dumps(line))
    board = compare(sorted(tmp_path.glob("*/*.samples.jsonl")))
    assert isinstance(board, Leaderboard)
    assert board.models == ("a", "b")


def test_files_of_samples_on_other_problems_with_the_same_ids_are_not_comparable(tmp_path: Path) -> None:
    for model in "ab":
        write_result(tmp_path / f"{model}.json", [(1, 1)], **{"problems.p0.hash": model})
        line = json.loads(judged_line(0)) | {"problem_id": "p0"}
        (tmp_path / f"{model}.samples.jsonl").write_text(json.dumps(line))
    with pytest.raises(UserError, match="different problems under the same ids"):
        compare(sorted(tmp_path.glob("*.samples.jsonl")))


def test_the_intervals_of_a_file_of_samples_count_the_groups_of_its_result(tmp_path: Path) -> None:
    groups = {f"problems.p{number}.group": f"g{number // 4}" for number in range(12)}
    path = write_result(tmp_path / "a.json", [(1, 1)] * 12, intervals={"groups": 3}, **groups)
    lines = (json.loads(judged_line(0)) | {"problem_id": f"p{number}"} for number in range(12))
    (tmp_path / "a.samples.jsonl").write_text("\n".join(map(json.dumps, lines)))
    comparison = compare([path, tmp_path / "a.samples.jsonl"])
    assert isinstance(comparison, Comparison)
    of_result, of_samples = comparison.rows
    assert of_samples.pass_at_k == of_result.pass_at_k
    assert (of_samples.pass_rate.value, of_samples.pass_rate.bounds) == (1, None)


def test_files_of_samples_on_two_sets_with_the_same_ids_are_two_benchmarks(tmp_path: Path) -> None:
    for model, benchmark in ("ax", "ay", "bx", "by"):
        settings = {"run.model": {"name": model}, "run.problems": {"name": benchmark}, "problems.p0.hash": benchmark}
        write_result(tmp_path / f"{benchmark}-{model}.json", [(1, 1)], **settings)
        line = json.loads(judged_line(0)) | {"problem_id": "p0"}
        (tmp_path / f"{benchmark}-{model}.samples.jsonl").write_text(json.dumps(line))
    board = compare(sorted(tmp_path.glob("*.samples.jsonl")))
    assert isinstance(board, Leaderboard)
    assert (board.models, list(board.benchmarks)) == (("a", "b"), ["x", "y"])
