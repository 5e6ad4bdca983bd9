"""The numbers in a comparison: its rows, its pairs with Holm's correction, its categories and its gate."""

from __future__ import annotations

import math
from dataclasses import replace
from typing import Any

import pytest
from scipy import stats

from halo_forge.comparison import Candidate, Change, GateOutcome, Method, Pair, Requirement, Rule, margin, side_by_side
from halo_forge.comparison.build import build_comparison, paired, with_gate
from halo_forge.comparison.power import power
from halo_forge.metrics import Metric, mean_pass_at_k, mean_rate, rerun_standard_error
from halo_forge.results.schema import Result
from halo_forge.types import UNCATEGORIZED, Estimate
from halo_forge.version import JUDGE_REVISION
from support.results.comparing import RUN, changed, differing_by, result

COUNTS = [(4, 1), (4, 3), (4, 0), (4, 4)]
OTHER_COUNTS = [(4, 0), (4, 1), (4, 2), (4, 4)]
ALL_OF_TWO = Metric.parse("pass^2")
NO_WORSE = Rule(Requirement.NO_WORSE, 10.0)


def solving(name: str, solved: range, total: int = 40, run: Any = RUN) -> Result:
    """A result with one sample for each problem."""
    return result(name, [(1, int(number in solved)) for number in range(total)], run)


def with_fields(original: Result, **columns: list[Any]) -> Result:
    """The result with further fields for its problems. Each list has a value for each problem."""
    problems = {
        name: count.model_dump() | {field: values[number] for field, values in columns.items()}
        for number, (name, count) in enumerate((original.problems or {}).items())
    }
    return changed(original, problems=problems)


def t_interval(gaps: list[float], alpha: float = 0.05) -> Any:
    return pytest.approx(tuple(stats.ttest_1samp(gaps, 0).confidence_interval(1 - alpha)))


def bounds(pair: Pair | Candidate) -> tuple[float | None, float | None]:
    return pair.low, pair.high


# Rows


def test_a_row_has_the_rates_of_its_counts() -> None:
    a = changed(with_fields(result("a", COUNTS), compiled=[4, 3, 1, 4]), passed=1)
    comparison = build_comparison([a, result("b", OTHER_COUNTS)], "b", (1, 2), [ALL_OF_TWO], ["a reason"])
    row = comparison.rows[0]
    assert (row.result, row.total, row.solved, row.samples, row.caveats) == (a, 4, 3, 16, ())
    assert [row.pass_at_k[k].value for k in (1, 2)] == [8 / 16, (1 / 2 + 1 + 0 + 1) / 4]
    assert row.metrics["pass^2"].value == (0 + 1 / 2 + 0 + 1) / 4
    assert row.pass_rate == mean_pass_at_k([(1, 1), (1, 0), (1, 0), (1, 0)], 1)
    assert row.compile_rate == mean_rate([(4, 4), (4, 3), (4, 1), (4, 4)])
    assert row.rerun_se == {
        1: pytest.approx(math.sqrt(2 * (1 / 4 * 3 / 4) / 3) / 4),
        2: rerun_standard_error(COUNTS, 2),
    }
    assert (comparison.ks, comparison.baseline, comparison.forced, comparison.tries) == ((1, 2), "b", ("a reason",), 1)
    assert (comparison.measure(), comparison.measure(2)) == ("pass@1", "pass@2")


@pytest.mark.parametrize(("total", "problems"), [(10, 10), (None, 0)])
def test_a_row_of_totals_has_the_stated_values_and_no_intervals(total: int | None, problems: int) -> None:
    totals = Result(path="t.json", name="t", total=total, solved=7, pass_at_k={1: 0.5}, compile_rate=0.9)
    comparison = build_comparison([totals, result("b", COUNTS)], "b", (1, 2), [ALL_OF_TWO])
    row, unknown = comparison.rows[0], Estimate(None, None, None, problems, 0)
    assert (row.result, row.total, row.solved, row.samples, row.caveats) == (totals, total, 7, None, ())
    assert row.pass_at_k == {1: replace(unknown, value=0.5), 2: unknown}
    assert (row.rerun_se, row.metrics) == ({1: None, 2: None}, {"pass^2": unknown})
    assert (row.compile_rate, row.pass_rate) == (replace(unknown, value=0.9), Estimate(None, None, None, 0, 0))
    why_not = "t.json holds totals only, and a paired test needs every problem's counts"
    assert comparison.pairs == (Pair("t", "b", why_not),)
    gate = with_gate(comparison, NO_WORSE).gate
    assert gate is not None
    assert gate.candidates == (Candidate("t", GateOutcome.UNDECIDED, why_not=why_not),)


def test_a_row_of_totals_has_the_other_rates_that_its_file_states() -> None:
    stated = {"pass_rate": 0.4, "metrics": {"pass^2": 0.25}, "pass_after_tries": {2: 0.75}, "run": {"tries": 2}}
    (row,) = build_comparison([changed(result("t", COUNTS), problems=None, **stated)], "t", (1,), [ALL_OF_TWO]).rows
    assert [rate.value for rate in (row.pass_rate, *row.metrics.values())] == [0.4, 0.75, 0.25]


def test_rates_that_are_stated_for_all_problems_are_not_shown_for_a_part_of_them() -> None:
    a, b = (changed(one, passed=3, compile_rate=0.5) for one in (result("a", COUNTS), result("b", COUNTS[:3])))
    part, whole = build_comparison([a, b], "a", (1,)).rows
    assert part.pass_rate == part.compile_rate == Estimate(None, None, None, 3, 0)
    assert (whole.pass_rate.value, whole.compile_rate.value) == (1.0, 0.5)


def test_the_intervals_of_grouped_problems_count_groups() -> None:
    groups, counts = ["x", "x", "y", "y", "z", "z"], [*COUNTS, (4, 2), (4, 2)]
    a = with_fields(result("a", counts), group=groups, compiled=[4] * 6, category=["c"] * 4 + ["d"] * 2)
    a = changed(a, passed=3, pass_rate=0.5, intervals={"groups": 3, "pass_rate": (0.1, 0.9)})
    comparison = build_comparison([a], "a", (1,), [ALL_OF_TWO])
    (row,) = comparison.rows
    assert row.pass_rate == Estimate(0.5, 0.1, 0.9, 6, 6)
    assert row.pass_at_k[1] == mean_pass_at_k(counts, 1, groups)
    assert row.metrics["pass^2"] == ALL_OF_TWO.mean(counts, groups)
    assert row.compile_rate == mean_rate([(4, 4)] * 6, groups)
    assert comparison.categories[0].pass_at_k == {"a": mean_pass_at_k(COUNTS, 1, groups[:4])}


def test_only_the_result_of_an_older_judge_gets_a_caveat() -> None:
    old = changed(result("old", COUNTS), judge_revisions=[JUDGE_REVISION - 1])
    new = changed(result("new", COUNTS), judge_revisions=[JUDGE_REVISION])
    comparison = build_comparison([old, new], "old", (1,))
    ((name, caveat),) = comparison.named_caveats
    assert (name, caveat.kind, comparison.caveats) == ("old", "other_revision", [f"old: {caveat}"])


def test_an_unfinished_run_leaves_values_but_no_intervals_and_no_tests() -> None:
    a = changed(with_fields(result("a", COUNTS), category=["c", "c", "d", "d"], compiled=[4, 4, 2, 4]), passed=2)
    running = changed(result("b", COUNTS), unfinished={"state": "running"})
    comparison = build_comparison([a, running], "a", (1,), [ALL_OF_TWO])
    row = comparison.rows[0]
    rates = [row.pass_rate, row.pass_at_k[1], row.metrics["pass^2"], row.compile_rate]
    rates.append(comparison.categories[0].pass_at_k["a"])
    assert [rate.value for rate in rates] == [0.5, 0.5, 0.375, 0.875, 0.5]
    assert {(rate.low, rate.high) for rate in rates} == {(None, None)}
    assert row.rerun_se == {1: None}
    assert comparison.pairs == (Pair("b", "a", "the run of b is unfinished"),)
    assert (comparison.unfinished, comparison.trade_offs) == (["b"], ())


def test_with_several_tries_a_row_shows_the_rate_before_and_after_feedback() -> None:
    second_tries = [{2: {"n": 3, "c": 2}}, {2: {"n": 1, "c": 0}}, {2: {"n": 4, "c": 2}}, {}]
    results = [with_fields(result(name, COUNTS, RUN | {"tries": 2}), tries=second_tries) for name in "ab"]
    after_two = mean_pass_at_k([(4, 3), (4, 3), (4, 2), (4, 4)], 1)
    first = side_by_side(results, ks=(1,), metrics=[ALL_OF_TWO])
    assert (first.tries, list(first.rows[0].metrics)) == (1, ["pass after 2 tries", "pass^2"])
    assert first.rows[0].metrics["pass after 2 tries"] == after_two
    last = side_by_side(results, ks=(1,), tries=2)
    assert (last.measure(), last.rows[0].samples, last.rows[0].pass_at_k[1]) == ("pass after 2 tries", 16, after_two)
    assert last.rows[0].metrics == {"pass@1": mean_pass_at_k(COUNTS, 1)}


def test_the_first_result_that_names_a_category_decides_and_numbers_sort_by_value() -> None:
    a = with_fields(result("a", COUNTS), category=["10 steps", "10 steps", None, None])
    b = with_fields(result("b", OTHER_COUNTS), category=["other", "other", "9 steps", None])
    table = [
        (category.name, category.problems, {name: rate.value for name, rate in category.pass_at_k.items()})
        for category in build_comparison([a, b], "a", (2, 1)).categories
    ]
    assert table == [
        ("9 steps", 1, {"a": 0.0, "b": 5 / 6}),
        ("10 steps", 2, {"a": 0.75, "b": 0.25}),
        (UNCATEGORIZED, 1, {"a": 1.0, "b": 1.0}),
    ]
    assert build_comparison([result("a", COUNTS)], "a", (1,)).categories == ()


# Pairs


def test_a_significant_pair_has_mcnemars_p_and_the_t_interval() -> None:
    pair = paired(solving("a", range(14)), solving("b", range(12, 16)), 1)
    gaps = [1.0] * 12 + [-1.0] * 2 + [0.0] * 26
    assert (pair.a, pair.b, pair.problems, pair.groups, pair.difference) == ("a", "b", 40, 40, 0.25)
    assert pair.p_value == pair.p_holm == pytest.approx(2 * (1 + 14 + 91) / 2**14)
    assert bounds(pair) == t_interval(gaps)
    assert (pair.method, pair.direction, pair.look_alpha, pair.rerun_se) == (Method.MCNEMAR, "better", None, None)
    assert (pair.better, pair.worse, pair.equal, pair.differing, pair.fewest_differing) == (12, 2, 26, 14, 6)
    detectable = power(gaps, 0.05, is_detected=True)
    assert (pair.smallest_gap, pair.problems_needed) == (detectable.smallest_gap, detectable.problems_needed)


def test_changes_compare_shares_of_samples_and_the_largest_come_first() -> None:
    a = result("a", [(8, 2), (2, 1), (4, 0), (8, 0), (4, 2), (2, 1)])
    b = result("b", [(4, 0), (8, 0), (8, 3), (2, 1), (2, 1), (8, 3)])
    pair = paired(a, b, 1)
    assert pair.gained == (Change("p1", 1, 2, 0, 8), Change("p0", 2, 8, 0, 4))
    assert pair.lost == (Change("p3", 0, 8, 1, 2), Change("p2", 0, 4, 3, 8))
    assert (pair.better, pair.worse, pair.equal) == (3, 2, 1)
    variances = [
        c / n * (1 - c / n) / (n - 1) for n, c in [(8, 2), (2, 1), (4, 2), (2, 1), (8, 3), (2, 1), (2, 1), (8, 3)]
    ]
    assert pair.rerun_se == pytest.approx(math.sqrt(sum(variances)) / 6)
    assert paired(a, solving("single", range(3), 6), 1).rerun_se is None


@pytest.mark.parametrize(
    ("of_a", "of_b", "p_holm", "levels"),
    [
        # p is 2 / 2**n if one model wins all n problems that differ. The pairs are a-base, b-base and b-a.
        (range(12), range(7), [3 / 2**11, 2 / 2**6, 1 / 2**4], [0.05, 0.05, 0.05]),
        (range(12), range(6), [3 / 2**11, 2 / 2**5, 2 / 2**5], [0.05, 0.05 / 2, 0.05 / 2]),
        (range(6), range(6, 12), [3 / 2**5, 3 / 2**5, 1], [0.05 / 3, 0.05 / 3, 0.05 / 3]),
    ],
)
def test_three_models_are_tested_at_the_level_at_which_holms_method_stops(
    of_a: range, of_b: range, p_holm: list[float], levels: list[float]
) -> None:
    solved = {"a": of_a, "base": range(0), "b": of_b}
    comparison = build_comparison([solving(name, problems) for name, problems in solved.items()], "base", (1,))
    assert [(pair.a, pair.b) for pair in comparison.pairs] == [("a", "base"), ("b", "base"), ("b", "a")]
    assert [pair.p_holm for pair in comparison.pairs] == pytest.approx(p_holm)
    assert [comparison.against_baseline(name) for name in ("b", "base")] == [comparison.pairs[1], None]
    for pair, p, level in zip(comparison.pairs, p_holm, levels, strict=True):
        gaps = [float((number in solved[pair.a]) - (number in solved[pair.b])) for number in range(40)]
        assert pair.distinguishable is (p <= 0.05)
        assert pair.fewest_differing == (6 if level == 0.05 else 7)
        assert pair.problems_needed == power(gaps, level, is_detected=p <= 0.05).problems_needed
        if p <= 0.05 or p == 1:
            assert bounds(pair) == t_interval(gaps)
        else:  # t excludes 0, so the interval is widened to agree with the test
            assert bounds(pair) == pytest.approx(margin.margin_interval(gaps, level))


def test_the_interval_is_widened_if_too_few_problems_differ_for_any_verdict() -> None:
    pair = paired(solving("a", range(1)), solving("b", range(0)), 1)
    assert bounds(pair) == pytest.approx(margin.margin_interval([1.0] + [0.0] * 39))
    alike = paired(solving("a", range(5)), solving("b", range(5)), 1)
    unseen = 1 - 0.05 ** (1 / 40)
    assert bounds(alike) == pytest.approx((-unseen, unseen))


def test_a_result_of_an_interim_analysis_is_tested_at_the_strictest_recorded_level() -> None:
    a = solving("a", range(10), run=RUN | {"looks": {"alpha": 0.025}})
    b = solving("b", range(0), run=RUN | {"looks": {"alpha": 0.01}})
    comparison = with_gate(build_comparison([b, a], "b", (1,)), NO_WORSE)
    (pair,), gaps = comparison.pairs, [1.0] * 10 + [0.0] * 30
    assert (pair.look_alpha, pair.p_value, pair.fewest_differing) == pytest.approx((0.01, 5 / 2**9, 8))
    assert bounds(pair) == t_interval(gaps, 0.01)
    assert comparison.gate is not None
    assert bounds(comparison.gate.candidates[0]) == pytest.approx(margin.margin_interval(gaps, 0.01))
    assert paired(b, b.model_copy(update={"name": "copy"}), 1).p_value == 1


@pytest.mark.parametrize("alpha", [0.0, 0.05, 0.5, "0.01"])
def test_a_recorded_level_that_is_not_stricter_is_ignored(alpha: object) -> None:
    pair = paired(solving("a", range(10), run=RUN | {"looks": {"alpha": alpha}}), solving("b", range(0)), 1)
    assert (pair.look_alpha, pair.p_value) == (None, pytest.approx(1 / 2**9))


def test_problems_that_either_result_groups_are_one_observation() -> None:
    a = with_fields(solving("a", range(16)), group=[f"g{number // 2}" for number in range(40)])
    b, gaps = solving("b", range(0)), [1.0] * 8 + [0.0] * 12
    pair, needed = paired(a, b, 1), power(gaps, 0.05, is_detected=True).problems_needed
    assert (pair.problems, pair.groups, pair.differing, pair.p_value) == (40, 20, 8, pytest.approx(1 / 2**7))
    assert bounds(pair) == t_interval(gaps)
    assert needed is not None
    assert pair.problems_needed == 2 * needed
    assert (paired(b, a, 1).groups, paired(b, a, 1).direction) == (20, "worse")


def test_the_problems_needed_are_for_the_shown_difference_if_groups_differ_in_size() -> None:
    groups = [f"g{number // 4}" for number in range(32)] + [f"single {number}" for number in range(8)]
    pair = paired(with_fields(solving("a", range(32)), group=groups), solving("b", range(32, 40)), 1)
    needed = power([4 / 2.5] * 8 + [-1 / 2.5] * 8, 0.05, is_detected=True).problems_needed  # a mean of 0.6
    assert needed is not None
    assert (pair.difference, pair.problems_needed) == (pytest.approx(0.6), math.ceil(needed * 2.5))


# The gate


def test_the_gate_splits_its_level_among_models_and_benchmarks() -> None:
    results = [solving("base", range(20)), solving("a", range(40)), solving("b", range(19))]
    gate = with_gate(build_comparison(results, "base", (1,)), NO_WORSE, tests=5).gate
    assert gate is not None
    (a, b), alpha, gaps = gate.candidates, 0.05 / 2 / 5, [-1.0] + [0.0] * 39
    assert a == Candidate("a", GateOutcome.PASSED, 0.5, *margin.margin_interval([1.0] * 20 + [0.0] * 20, alpha))
    total = margin.problems_to_settle(gaps, NO_WORSE.is_settled, alpha)
    assert total is not None
    assert b == Candidate("b", GateOutcome.UNDECIDED, -1 / 40, *margin.margin_interval(gaps, alpha), total - 40)


@pytest.mark.parametrize("sign", [1, -1])
def test_the_gate_takes_the_sign_from_the_paired_test_if_that_holds_at_its_level(sign: int) -> None:
    comparison = build_comparison([result("base", [(8, 4)] * 7), result("a", [(8, 4 + sign)] * 7)], "base", (1,))
    comparison = replace(comparison, pairs=(replace(comparison.pairs[0], distinguishable=True),))
    alone, one_of_four = (with_gate(comparison, Rule(Requirement.BETTER), tests).gate for tests in (1, 4))
    assert alone is not None
    assert one_of_four is not None
    assert alone.outcome is (GateOutcome.PASSED if sign > 0 else GateOutcome.FAILED)
    assert one_of_four.outcome is GateOutcome.UNDECIDED  # p is 1/64, which is above 5% / 4


def test_a_gate_that_the_sign_decides_needs_only_the_problems_of_the_paired_test() -> None:
    a, b = differing_by([0.075, 0.05, 0, -0.05, 0.025, 0.1, -0.025, 0, 0.05, -0.025] * 2)
    comparison = side_by_side([result("b", b), result("a", a)], rule=Rule(Requirement.BETTER))
    assert comparison.gate is not None
    assert comparison.pairs[0].problems_needed == 20 + (comparison.gate.candidates[0].more_problems or 0)


def test_an_undecided_gate_plans_samples_from_the_fewest_that_a_problem_has() -> None:
    a = result("a", [(4, 3), (4, 1), (4, 2), (2, 1)] * 25)
    b = result("b", [(4, 1), (4, 3), (4, 2), (4, 2)] * 25)
    rule = Rule(Requirement.NO_WORSE, 6.0)
    comparison = with_gate(build_comparison([b, a], "b", (1,)), rule, tests=2)
    assert comparison.gate is not None
    (candidate,), rerun_se = comparison.gate.candidates, comparison.pairs[0].rerun_se
    assert rerun_se is not None
    needed = margin.samples_to_settle([0.5, -0.5, 0, 0] * 25, 2, rerun_se, rule.is_settled, 0.025)
    assert needed is not None
    assert (candidate.samples_needed, candidate.samples_may_decide) == (needed, True)


@pytest.mark.parametrize(("temperatures", "may_decide"), [((0.0, 0.0), False), ((0.0, 0.7), True)])
@pytest.mark.parametrize("n", [1, 2])
def test_more_samples_cannot_decide_between_greedy_results(
    temperatures: tuple[float, float], may_decide: bool, n: int
) -> None:
    a, b = (RUN | {"sampling": {"temperature": temperature}} for temperature in temperatures)
    counts = [(n, n)] * 20 + [(n, 0)] * 20
    gate = side_by_side([result("a", counts, a), result("b", counts[-3:] + counts[:-3], b)], rule=NO_WORSE).gate
    assert gate is not None
    assert (gate.outcome, gate.candidates[0].samples_may_decide) == (GateOutcome.UNDECIDED, may_decide)


def test_more_problems_are_not_advised_if_large_groups_keep_the_difference_beyond_the_margin() -> None:
    groups = ["large"] * 20 + [f"small {number}" for number in range(80)]
    a, b = (with_fields(solving(name, range(first, 100), 100), group=groups) for name, first in (("a", 0), ("b", 20)))
    gate = side_by_side([a, b], rule=NO_WORSE).gate
    assert gate is not None
    assert (gate.outcome, gate.candidates[0].more_problems) == (GateOutcome.UNDECIDED, None)


def test_a_try_without_a_verdict_does_not_shrink_the_error_of_a_rerun() -> None:
    second_tries = [{2: {"n": 2, "c": 1}}] * 2  # three samples of each problem need that try
    results = [with_fields(result(name, [(4, 1)] * 2, RUN | {"tries": 2}), tries=second_tries) for name in "ab"]
    comparison = side_by_side(results, tries=2)
    assert comparison.rows[0].rerun_se[1] == pytest.approx(math.sqrt(2 / 12) / 2)  # 2 of 4 have a variance of 1/12
    assert comparison.pairs[0].rerun_se == pytest.approx(math.sqrt(4 / 12) / 2)


def test_a_try_without_a_verdict_adds_no_samples() -> None:
    second_tries = [{2: {"n": 2, "c": 1}}] * 2
    both = with_fields(result("a", [(4, 1)] * 2, RUN | {"tries": 2}), tries=second_tries, category=["x", "y"])
    after_two = side_by_side([both], tries=2)
    assert after_two.rows[0].pass_at_k[1].samples == 8
    assert after_two.categories[0].pass_at_k["a"].samples == 4
    assert side_by_side([both]).rows[0].metrics["pass after 2 tries"].samples == 8


def test_a_try_without_a_verdict_solves_no_problem() -> None:
    def after_two(name: str, *second_tries: Any) -> Result:
        return with_fields(result(name, [(3, 0), (3, 0)], RUN | {"tries": 2}), tries=list(second_tries))

    none_passed = {2: {"n": 3, "c": 0}}
    results = [after_two("b", none_passed, none_passed), after_two("a", {2: {"n": 2, "c": 1}}, {})]
    assert side_by_side(results, tries=2).pairs[0].gained == (Change("p0", 1, 3, 0, 3),)


def test_a_gate_that_needs_the_sign_asks_for_the_problems_that_the_paired_test_needs() -> None:
    groups = [f"single {number}" for number in range(20)] + ["large"] * 12
    a = with_fields(result("a", [(4, 1)] * 20 + [(4, 4)] * 12), group=groups)
    comparison = side_by_side([a, result("b", [(4, 4)] * 20 + [(4, 0)] * 12)], rule=Rule(Requirement.BETTER))
    assert comparison.gate is not None
    (candidate,), needed = comparison.gate.candidates, comparison.pairs[0].problems_needed
    assert needed is not None
    assert (candidate.more_problems, candidate.samples_needed) == (needed - 32, None)


def test_a_gate_asks_for_the_problems_that_holms_correction_needs() -> None:
    results = [solving(name, range(5 * (name == "b")), 5) for name in "abcd"]
    comparison = side_by_side(results, rule=Rule(Requirement.BETTER))
    assert comparison.gate is not None
    assert (comparison.pairs[0].fewest_differing, comparison.gate.candidates[0].more_problems) == (8, 3)
