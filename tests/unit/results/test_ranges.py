"""Samples without a verdict give a score a range, and take its single value if that range is wide."""

from __future__ import annotations

import io
import random

import pytest
from rich.console import Console

from halo_forge.comparison.board import Leaderboard
from halo_forge.comparison.build import build_comparison, with_gate
from halo_forge.comparison.gate import GateOutcome, Requirement, Rule
from halo_forge.problems import ProblemSet
from halo_forge.report.content.comparison_text import pass_at_k_cell
from halo_forge.report.terminal.result import render
from halo_forge.results.schema import Result
from halo_forge.results.summary import summarize
from halo_forge.store import JudgedSample, Times
from halo_forge.types import Case, Language, Outcome, Problem, Sample, Verdict
from halo_forge.types.verdict import ErrorCause

CAUSES = {"?": ErrorCause.FILTERED, "x": ErrorCause.UNUSABLE_TESTS}
OUTCOMES = {"+": Outcome.ACCEPTED, "-": Outcome.WRONG_ANSWER}


def measured(samples: str, name: str = "m", ks: tuple[int, ...] = (1,)) -> Result:
    """A result with a word for each problem: "+" passes, "-" fails, "?" is filtered, and "x" has unusable tests."""
    words = {f"p{number}": word for number, word in enumerate(samples.split())}
    problems = tuple(Problem(one, "p", Language.CPP, cases=(Case("", "1"),)) for one in words)
    judged = [
        JudgedSample(
            Sample(one, index, f"// {index}"),
            Verdict(one, index, OUTCOMES.get(sign, Outcome.JUDGE_ERROR), True, cause=CAUSES.get(sign)),
            Times(),
        )
        for one, word in words.items()
        for index, sign in enumerate(word)
    ]
    run = {"model": {"name": name}, "problems": {"name": "p"}, "samples": len(words["p0"])}
    result = summarize(ProblemSet("p", "here", problems), judged, ks, run, len(judged))
    return result.model_copy(update={"name": name})


def test_one_right_answer_beside_three_without_a_verdict_is_no_score() -> None:
    result = measured("+??? +???", ks=(1, 2))

    assert result.pass_at_k == {1: None, 2: None}
    assert result.pass_at_k_range == {1: (0.25, 1), 2: (0.5, 1)}
    assert (result.pass_rate, result.intervals.pass_at_k[1]) == (None, None)

    Console(file=(shown := io.StringIO()), width=200).print(render(result))
    assert "25.0% to 100.0%" in shown.getvalue()
    assert "NO SINGLE SCORE" in shown.getvalue()


@pytest.mark.parametrize(("problems", "has_score"), [(20, True), (19, False)])
def test_a_range_of_five_points_keeps_the_score(problems: int, has_score: bool) -> None:
    result = measured("? " + "+ " * (problems - 1))

    assert result.pass_at_k_range[1] == pytest.approx((1 - 1 / problems, 1))
    assert result.pass_at_k[1] == (1 if has_score else None)


def test_a_problem_that_nobody_can_be_judged_on_opens_no_range() -> None:
    result = measured("xx +- ++")

    assert (result.pass_at_k, result.pass_at_k_range) == ({1: 0.75}, {})


def test_the_range_is_read_from_the_file() -> None:
    result = Result.model_validate_json(measured("+? -?").model_dump_json())

    assert result.has_only_range
    assert result.rates["pass@1"].range == (0.25, 0.75)


def test_a_model_does_not_rise_in_a_ranking_by_losing_answers() -> None:
    filtered, honest = measured("+? " * 10, "filtered"), measured("++ +- " * 5, "honest")
    comparison = build_comparison([filtered, honest], "filtered", (1,))

    assert [pass_at_k_cell(row, 1).value for row in comparison.rows] == ["50.0% to 100.0%", "75.0%"]
    assert list(comparison.ranking) == ["honest", "filtered"]
    assert not comparison.pairs[0].distinguishable

    ranking = Leaderboard((1,), "filtered", ("filtered", "honest"), {"a": comparison, "b": comparison}).ranking
    assert list(ranking) == ["honest", "filtered"]
    assert (ranking["filtered"].mean.value, ranking["filtered"].mean.range) == (None, (0.5, 1))


@pytest.mark.extended
@pytest.mark.parametrize("runs", [40, pytest.param(1000, marks=pytest.mark.nightly)])
def test_a_gate_between_equal_models_keeps_its_level_although_one_loses_wrong_answers(runs: int) -> None:
    draw = random.Random(0)

    def model(name: str, chances: list[float], failures: str) -> Result:
        words = ("".join("+" if draw.random() < one else draw.choice(failures) for _ in range(3)) for one in chances)
        return measured(" ".join(words), name)

    passed = 0
    for _ in range(runs):
        chances = [draw.random() for _ in range(40)]
        comparison = build_comparison([model("old", chances, "-"), model("new", chances, "-?")], "old", (1,))
        gate = with_gate(comparison, Rule(Requirement.BETTER)).gate
        passed += gate is not None and gate.candidates[0].outcome is GateOutcome.PASSED
    assert passed <= 0.05 * runs
