"""Ranks by the mean over benchmarks, the models that may be best, and the odd runs of a folder."""

from __future__ import annotations

from itertools import product
from pathlib import Path

import numpy as np
import pytest

from halo_forge.comparison import Leaderboard, compare, leaderboard
from halo_forge.comparison.entry import tabulate
from halo_forge.comparison.selection import is_above_0, level, winners_against
from halo_forge.errors import UserError
from halo_forge.metrics import mean_over_sets, mean_pass_at_k
from halo_forge.report.content.ranking_text import table_order
from halo_forge.report.files.comparison_formats import to_json
from support.results.comparing import changed, result, write_result


def passing(count: int, total: int = 20) -> list[tuple[int, int]]:
    return [(1, int(number < count)) for number in range(total)]


def board_of(scores: dict[str, list[int]], *, shares_ids: bool = False) -> Leaderboard:
    cells = {}
    for model, counts in scores.items():
        for name, count in zip("xyz", counts, strict=False):
            problems = {f"{'p' if shares_ids else name}{i}": {"n": 1, "c": int(i < count)} for i in range(20)}
            cells[model, name] = changed(result(model, passing(count)), problems=problems)
    return leaderboard(cells)


def test_small_losses_add_up_unless_they_are_the_same_problems() -> None:
    scores = {"part": [16], "weak": [12] * 3, "near": [15] * 3, "best": [16] * 3}
    board = board_of(scores)
    assert board.standings("x")["weak"] == "not_distinguishable_from_best"
    assert board.headline == "Of the 3 ranked models, best leads with 80.0%, but near could be as good."
    assert [line.split()[0] for line in str(board).splitlines()[2:6]] == ["best", "near", "weak", "part"]
    assert [record["rank"] for record in board.records()] == [None, 3, 2, 1]
    assert to_json(board)["ranking"][2]["beaten_by"] == "best"
    assert board_of(scores, shares_ids=True).ranking["weak"].may_be_best


def test_stages_gates_and_pairs_keep_their_order() -> None:
    models = [result(name, passing(count)) for name, count in (("a", 1), ("b", 9), ("c", 9))]
    assert [(name, place.rank) for name, place in compare(models).ranking.items()] == [("b", 1), ("c", 1), ("a", 3)]
    assert table_order(compare(models)) == ["b", "c", "a"]
    assert table_order(compare(models, require="better")) == ["a", "b", "c"]
    assert table_order(compare(models[:2])) == ["a", "b"]
    assert table_order(compare([result(f"cycle_{n}", passing(n)) for n in (1, 2, 3)]))[0] == "cycle_1"


def test_a_repeated_set_does_not_narrow_the_interval() -> None:
    twice = mean_over_sets([passing(7)] * 2, 1, [*range(20)] * 2)
    assert twice.bounds == pytest.approx(mean_pass_at_k(passing(7), 1).bounds)


def test_the_p_value_is_that_of_all_sign_flips() -> None:
    gaps = np.array([3, 3, 3, 2, 2, -2, 1, 1, -1, 6])
    p = float(np.mean(np.array(list(product((-1, 1), repeat=len(gaps)))) @ gaps >= gaps.sum()))
    assert (is_above_0(gaps / 7, p * 1.001), is_above_0(gaps / 7, p * 0.999)) == (True, False)


def test_many_results_list_fewer_pairs_and_correct_for_all() -> None:
    results = [result(f"m{n}", passing(20 * (n == 1))) for n in range(31)]
    assert len(compare(results).pairs) == 465
    pairs = to_json(tabulate(results, all_pairs=False))["pairs"]
    assert len(pairs) == 30 + 29
    assert pairs[0]["p_holm"] == pytest.approx(465 * pairs[0]["p_value"])


def test_trials_are_left_out_of_a_folder_but_not_of_a_gate(tmp_path: Path) -> None:
    for name, total in (("a", 3), ("b", 3), ("c", 3), ("d", 20), ("e", 20)):
        write_result(tmp_path / f"{name}.json", passing(2, total))
    compared = compare([tmp_path])
    assert [(record["name"], record["total"]) for record in compared.records()] == [("d", 20), ("e", 20)]
    assert "a.json is left out, as not comparable: different problems" in compared.remarks[0]
    with pytest.raises(UserError, match="not comparable"):
        compare([tmp_path], require="no-worse", margin=50)
    with pytest.raises(UserError, match="not comparable"):
        compare([tmp_path, tmp_path / "a.json"])
    with pytest.raises(UserError, match="not comparable"):
        compare([tmp_path], baseline="a")


def test_a_set_that_one_model_has_tried_costs_no_other_its_rank(tmp_path: Path) -> None:
    for name in "abc":
        write_result(tmp_path / f"{name}.json", passing(2))
    write_result(tmp_path / "demo/a.json", passing(1), problems={"hello": {"n": 1, "c": 1}})
    compared = compare([tmp_path])
    assert list(compared.ranking) == ["a", "b", "c"]


def test_a_leaderboard_keeps_the_set_that_one_model_has_tried(tmp_path: Path) -> None:
    for model, name, passed in (("a", "x", 1), ("b", "x", 1), ("c", "x", 0), ("a", "y", 0), ("d", "z", 0)):
        run = {"model": {"name": model}, "problems": {"name": name}}
        problems = {name: {"n": 1, "c": passed}}
        write_result(tmp_path / f"{model}{name}.json", passing(passed, 1), problems=problems, run=run)
    board = compare([tmp_path])
    assert isinstance(board, Leaderboard)
    assert list(board.benchmarks) == ["x", "y", "z"]
    assert [(record["rank"], record["mean"]) for record in board.records()] == [(1, 1), (1, 1), (3, 0), (None, None)]


@pytest.mark.nightly
@pytest.mark.parametrize("shared", [0, 50], ids=["separate sets", "two sets share their problems"])
@pytest.mark.parametrize("behind", [[0] * 12, [0] * 11 + [15], [0, *range(5, 16)]], ids=["tied", "one worse", "spread"])
def test_the_best_stays_and_a_far_worse_model_is_excluded(behind: list[int], shared: int) -> None:
    """Twelve models on five sets of 50. A shared problem has the same verdict twice, which is the worst case."""
    rng, runs = np.random.default_rng(0), 2000
    weights = np.array([2.0] * shared + [1.0] * (250 - 2 * shared))
    excluded = np.zeros(2)
    for _ in range(runs):
        # Most problems are easy or hard for all models. The best model's true score is 60%.
        rates = np.outer(1 - np.array(behind) / 60, rng.beta(0.9, 0.6, len(weights)))
        scores = (rng.random(rates.shape) < rates) * weights
        excluded += [next(winners_against(model, scores, level(12)), None) is not None for model in (0, 11)]
    best, last = excluded / runs
    assert best <= 0.05
    # A repeated set leaves the worth of 179 problems. Against a sole best model, 90% needs all 250.
    if behind[-1] and not (shared and behind.count(0) == 1):
        assert last >= 0.9
