"""Which results share a column or a row of a table, what their models cost, and what a `Decision` concludes."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from halo_forge.comparison import Rule, side_by_side
from halo_forge.comparison.decision import Decision
from halo_forge.comparison.grid import COMPLETE_CELLS_FILE, as_grid
from halo_forge.comparison.interim import Evidence, Look, Question
from halo_forge.comparison.resources import RESOURCES, trade_offs
from halo_forge.report.files import table_formats
from halo_forge.report.terminal import decision as decision_text
from halo_forge.results.reading.find import load_results
from halo_forge.results.schema import Result
from halo_forge.types import Estimate
from support.results.comparing import changed, write_result
from unit.comparison.test_leaderboard import GRID, board_of, cell


def on(model: str, name: str | None, ids: str, path: str = "", **run: Any) -> Result:
    """A result on the set `name`, with one problem for each letter of `ids`; without any, it has only totals."""
    problems = {letter: {"n": 1, "c": 1} for letter in ids} or None
    run["problems"] = {"name": name}
    return cell(model, "", 0, run=run, problems=problems, path=path or f"{model}-{name}-{ids}.json")


@pytest.mark.parametrize(
    ("results", "is_one_benchmark"),
    [
        ([on("a", "x", "pq"), on("a", "x", "qr")], True),  # they overlap
        ([on("a", "x", "p"), on("a", "x", "q")], False),
        ([on("a", "x", "p"), on("a", "x", "q", shard={"number": 1, "count": 2})], True),
        ([on("a", "x", "p"), on("b", "x", "p"), on("c", "x", "q")], True),
        ([on("a", None, "p"), on("b", None, "p"), on("c", None, "q")], False),
        ([on("a", "x", "pq"), on("a", "y", "qr")], False),
        ([on("a", "x", "p"), on("a", "y", "p")], True),  # a renamed copy
        ([on(model, name, "p") for model in "ab" for name in "xy"], False),
        ([on("a", "x", "p"), on("a", None, "")], True),
        ([on("a", "x", ""), on("a", "y", "p")], False),
    ],
)
def test_parts_and_copies_of_a_set_are_one_benchmark(results: list[Result], is_one_benchmark: bool) -> None:
    assert (as_grid(results) is None) is is_one_benchmark


@pytest.mark.parametrize(
    ("paths", "columns"),
    [
        (("one/r.json", "two/s.json"), ["one", "two"]),
        (("d/r.json", "d/s.json"), ["r", "s"]),
        (("one/d/r.json", "two/d/r.json"), ["x 1", "benchmark 2"]),
    ],
)
def test_columns_without_a_name_go_by_folder_then_file_then_number(paths: tuple[str, str], columns: list[str]) -> None:
    cells = as_grid([on("a", "x", "p", paths[0]), on("a", None, "q", paths[1])])
    assert list(cells or ()) == [("a", column) for column in columns]


def test_a_column_is_not_named_after_the_folder_of_a_model() -> None:
    cells = as_grid([on("a", "t", "p", "a/x.json"), on("b", "t", "p", "b/x.json"), on("b", "t", "q", "b/y.json")])
    assert list(cells or ()) == [("a", "x"), ("b", "x"), ("b", "y")]


def test_a_column_is_not_named_after_the_file_of_a_model() -> None:
    cells = as_grid([on("a", "t", "p", "1/r/a.json"), on("b", "t", "p", "1/r/b.json"), on("b", "t", "q", "2/r/b.json")])
    assert list(cells or ()) == [("a", "t 1"), ("b", "t 1"), ("b", "t 2")]


def test_a_model_that_is_named_like_another_result_gets_its_own_row() -> None:
    twins = [on("m", "x", "p", "a/r.json"), on("m", "x", "p", "b/r.json")]
    results = [*twins, on("a/r.json", "x", "p", "a/s.json"), on("m", "y", "q", "a/t.json")]
    assert len(as_grid(results) or ()) == 4


def test_a_column_keeps_its_name_if_its_first_result_states_none() -> None:
    cells = as_grid([on("other", None, "p"), on("a", "x", "p"), on("a", "y", "q")])
    assert list(cells or ()) == [("other", "x"), ("a", "x"), ("a", "y")]


def test_a_result_without_hashes_does_not_join_two_sets_with_the_same_ids() -> None:
    without_hashes = cell("other", "x", 0, problems={f"p{i}": {"n": 1, "c": 0} for i in range(40)})
    cells = as_grid([without_hashes, cell("a", "x", 0), cell("b", "y", 0)])
    assert list(cells or ()) == [("other", "x"), ("a", "x"), ("b", "y")]


def test_a_run_keeps_the_name_of_its_model_beside_scored_samples() -> None:
    scored = [on(f"{name}-samples", name, ids, f"theirs/{name}.json") for name, ids in ("xp", "yq")]
    for result in scored:
        del result.run["sampling"]
    sampled = [on("a", name, ids, f"results/a-{name}.json") for name, ids in ("xp", "yq")]
    assert list(as_grid([*scored, *sampled]) or ()) == [("theirs", "x"), ("theirs", "y"), ("a", "x"), ("a", "y")]


def test_runs_of_different_models_share_no_row_though_their_files_have_one_name() -> None:
    on_x = [on("a", "x", "p", "x/1.json"), on("a", "x", "p", "x/2.json")]
    cells = as_grid([*on_x, on("b", "y", "q", "y/1.json"), on("c", "y", "q", "y/2.json")])
    assert [model for model, _ in cells or ()] == ["x/1.json", "x/2.json", "b", "c"]


def measured(scale: int, source: str = "m.gguf") -> Result:
    return cell(
        "a",
        "x",
        4,
        run={"model": {"size_bytes": 100 * scale, "source": source}},
        hardware={"peak_memory_gb": 2 * scale, "gpu_peak_memory_gb": 3 * scale, "energy_wh": 8 * scale},
        tokens={"prompt": 50 * scale, "completion": 60, "per_second": 10 * scale},
        cost={"price_in": 1, "price_out": 1, "total": 5 * scale},
        agent={"episodes": 4},
        unscored=1,
    )


def amounts(*results: Result) -> dict[str, float | None]:
    return {resource.key: resource.of(results) for resource in RESOURCES}


def test_over_several_benchmarks_peaks_are_maxima_and_the_rest_are_ratios_of_sums() -> None:
    assert amounts(measured(1), measured(3)) == {
        "size_bytes": 300,
        "peak_memory_gb": 6,
        "gpu_peak_memory_gb": 9,
        "tokens_per_second": 120 / (6 + 2),
        "wh_per_solved": 32 / 8,
        "cost_per_solved": 20 / 8,
        "prompt_tokens_per_episode": 200 / 10,
        "completion_tokens_per_episode": 120 / 10,
        "cost_per_episode": 20 / 10,
    }
    assert set(amounts(measured(1), cell("a", "y", 4)).values()) == {None}


@pytest.mark.parametrize(
    ("result", "unknown"),
    [
        (measured(1, "http://localhost:8080/v1"), {"peak_memory_gb"}),
        (measured(1, "https://models.example/v1"), {"peak_memory_gb", "gpu_peak_memory_gb", "wh_per_solved"}),
        (measured(1, "http://localhost:1/v1#m, http://localhost:2/v1#m"), {"peak_memory_gb"}),
        (measured(1, "http://[::1]#m, http://b.example#m"), {"peak_memory_gb", "gpu_peak_memory_gb", "wh_per_solved"}),
        (
            changed(measured(1), run={"model": {"size_bytes": 1, "source": "http://localhost/v1", "remote": True}}),
            {"peak_memory_gb", "gpu_peak_memory_gb", "wh_per_solved"},
        ),
        (measured(1, "http://[broken"), {"peak_memory_gb", "gpu_peak_memory_gb", "wh_per_solved"}),
        (
            changed(measured(1), run={"halo_forge": "2.0"}),
            {"size_bytes", "peak_memory_gb", "gpu_peak_memory_gb", "wh_per_solved"},
        ),
    ],
)
def test_measurements_count_only_for_the_machine_that_ran_the_model(result: Result, unknown: set[str]) -> None:
    assert {key for key, amount in amounts(result).items() if amount is None} == unknown


def test_at_the_same_score_the_smaller_and_the_faster_model_are_unbeaten() -> None:
    scores = {"small": (0.3, 1), "fast": (0.1 + 0.2, 3)}
    models = {name: (Estimate(score, None, None, 0, 0), [measured(scale)]) for name, (score, scale) in scores.items()}
    fronts = {
        trade_off.resource.key: [(point.name, point.amount) for point in trade_off.points.values() if point.unbeaten]
        for trade_off in trade_offs(models)
    }
    assert (fronts["size_bytes"], fronts["tokens_per_second"]) == ([("small", 100)], [("fast", 30)])
    assert fronts["completion_tokens_per_episode"] == [("small", 12), ("fast", 12)]


@pytest.mark.parametrize(
    ("rule", "low", "finding", "outcome"),
    [
        (None, 0.01, "better", "passed"),
        (None, -0.01, "undecided", "undecided"),
        (Rule.of("no-worse", 3), -0.01, "undecided", "passed"),
    ],
)
def test_a_decision_rests_on_its_last_analysis(rule: Rule | None, low: float, finding: str, outcome: str) -> None:
    planned = (Look(20, 1, 0.01), Look(30, 1, 0.01), Look(40, 1, 0.03))
    analyses = (
        *(Evidence(look, -0.5, -0.9, -0.1, False) for look in planned[:2]),
        Evidence(planned[2], 0.1, low, 0.2, False),
    )
    decision = Decision(Question(rule), planned, analyses, side_by_side(GRID[:2]))
    assert (decision.finding, decision.outcome, decision.passed) == (finding, outcome, outcome == "passed")
    assert (decision.baseline.name, decision.candidate.name) == ("a", "b")
    assert decision._repr_markdown_() == decision_text.to_markdown(decision)


def test_a_notebook_shows_the_markdown_report() -> None:
    comparison, board = side_by_side(GRID[:2]), board_of(GRID)
    assert comparison._repr_markdown_() == table_formats.to_markdown(comparison)
    assert board._repr_markdown_() == table_formats.to_markdown(board)


def test_samples_of_different_models_share_no_row_though_their_files_have_one_name(tmp_path: Path) -> None:
    for file, model in (("x/1", "a"), ("x/2", "b"), ("y/1", "b"), ("y/2", "a")):
        write_result(
            tmp_path / f"{file}.json", [(1, 1)], **{"run.model.name": model, "run.problems": {"name": file[0]}}
        )
        (tmp_path / f"{file}.samples.jsonl").write_text('{"task_id": "p0", "passed": true}')
    cells = as_grid(load_results(sorted(tmp_path.glob("*/*.samples.jsonl"))).results)
    assert list(cells or ()) == [("a", "x"), ("b", "x"), ("b", "y"), ("a", "y")]


@pytest.mark.parametrize("layout", ["{ids}/{model}.json", "{model}/{ids}.json"])
def test_scored_samples_on_two_sets_with_one_name_are_arranged_by_their_paths(layout: str) -> None:
    scored = [on(model + ids, "test", ids, layout.format(model=model, ids=ids)) for model in "ab" for ids in "pq"]
    for result in scored:
        del result.run["sampling"]
    assert list(as_grid(scored) or ()) == [("a", "p"), ("a", "q"), ("b", "p"), ("b", "q")]


@pytest.mark.parametrize("layout", ["{name}/{model}.json", "{model}/{name}.json"])
def test_totals_without_a_set_join_the_benchmark_that_their_path_names(layout: str) -> None:
    results = [on("a", name, ids, layout.format(model="a", name=name)) for name, ids in ("xp", "yq")]
    totals = on("paper", None, "", layout.format(model="paper", name="y"))
    assert list(as_grid([*results, totals]) or ()) == [("a", "x"), ("a", "y"), ("paper", "y")]

    on_x = on("paper", None, "", layout.format(model="paper", name="x"))
    assert list(as_grid([*results, on_x, totals]) or ())[2:] == [("paper", "x"), ("paper", "y")]


def test_a_suite_may_have_one_set_as_two_benchmarks(tmp_path: Path) -> None:
    cells = [(model, name) for model in "ab" for name in ("fast", "slow")]
    results = [on(model, "x", "p", f"{tmp_path}/{name}/{model}.json") for model, name in cells]
    assert as_grid(results) is None
    (tmp_path / COMPLETE_CELLS_FILE).touch()
    assert list(as_grid(results) or ()) == cells
    assert len({name for _, name in as_grid([on("c", "x", "p"), *results]) or ()}) == 2

    (tmp_path / "second").mkdir()
    (tmp_path / "second" / COMPLETE_CELLS_FILE).touch()
    of_second_suite = on("c", "x", "p", f"{tmp_path}/second/slow/c.json")
    assert list(as_grid([*results, of_second_suite]) or ()) == [*cells, ("c", "slow")]


def test_a_rounding_error_in_the_cost_puts_no_model_on_the_front() -> None:
    def priced(solved: int, total: float) -> tuple[Estimate, list[Result]]:
        cost = {"price_in": 1, "price_out": 1, "total": total}
        return Estimate(solved / 30, None, None, 0, 0), [cell("a", "x", solved, cost=cost)]

    (trade_off,) = trade_offs({"weak": priced(1, 0.1), "strong": priced(3, 0.1 * 3)})
    assert [name for name, point in trade_off.points.items() if point.unbeaten] == ["strong"]
    assert not trade_off.amounts_differ


def test_a_benchmark_without_tokens_counts_for_the_speed() -> None:
    silent = cell("a", "y", 0, tokens={"completion": 0, "per_second": 0}, timing={"generation_time": 4})
    assert amounts(measured(1), silent)["tokens_per_second"] == 60 / (6 + 4)


@pytest.mark.parametrize("engine", [{"engine": "vllm"}, {"engine_version": "httpx 0.28, server: SGLang"}])
def test_reserved_memory_ranks_no_model(engine: dict[str, str]) -> None:
    result = changed(measured(1), run={"model": {"size_bytes": 1, "source": "m", **engine}})
    unknown = {key for key, amount in amounts(result).items() if amount is None}
    assert unknown == {"peak_memory_gb", "gpu_peak_memory_gb"}
