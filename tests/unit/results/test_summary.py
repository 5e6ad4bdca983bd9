"""From judged samples to a report and its JSON: the definitions of docs/reference/results.md, by hand-made examples."""

from __future__ import annotations

import functools
import io
import json
from dataclasses import replace
from typing import Any

import jsonschema
import pytest
from rich.console import Console

from halo_forge.comparison import compare
from halo_forge.metrics import Metric
from halo_forge.problems.base import ProblemSet
from halo_forge.report.content.cells import Cell
from halo_forge.report.content.comparison_text import _tokens_cell
from halo_forge.report.html.effort import _effort
from halo_forge.report.terminal.result import render
from halo_forge.results.schema import Result, Unfinished
from halo_forge.results.summary import Summary, summarize
from halo_forge.store import JudgedSample, Times
from halo_forge.store.pending import ProblemFacts
from halo_forge.store.record import RunRecord
from halo_forge.types import Case, FinishReason, JSONObject, Language, Outcome, Prices, Problem, Sample, Verdict

A, W, C, J = Outcome.ACCEPTED, Outcome.WRONG_ANSWER, Outcome.COMPILE_ERROR, Outcome.JUDGE_ERROR
CASES = (Case("", "1"),)
RUN: JSONObject = {
    "model": {"name": "m"}, "problems": {"name": "p", "hash": "0" * 16, "count": 3, "languages": ["cpp"]},
    "verifier": "auto", "tools": {}, "limits": {}, "compile_flags": None, "k": [1, 2],
    "sandbox": {"tier": "strict", "description": "d"}, "halo_forge": "0", "python": "3", "platform": "l", "workers": 1,
}  # fmt: skip


def problem(name: str, category: str | None = None, *, tests: bool = True) -> Problem:
    return Problem(name, "p", Language.CPP, category=category, cases=CASES if tests else ())


def judged(name: str, index: int, outcome: Outcome, n_tokens: int | None = 10, **sample: object) -> JudgedSample:
    compiled = None if outcome is J else outcome is not C
    reason = sample.get("finish", FinishReason.STOP)
    assert isinstance(reason, FinishReason)
    return JudgedSample(
        Sample(name, index, "t", n_tokens=n_tokens, prompt_tokens=5, finish_reason=reason),
        Verdict(name, index, outcome, compiled),
        Times(100.0, 101.0 + index, 102.0, 103.0 + index, 0, 0),
    )


@functools.cache
def validator() -> Any:
    schema = Result.model_json_schema(mode="serialization")
    kind = jsonschema.validators.validator_for(schema)
    kind.check_schema(schema)
    return kind(schema)


def to_json(result: Result) -> JSONObject:
    """As it stands in the file."""
    written = json.loads(json.dumps(result.model_dump(mode="json"), allow_nan=False))
    validator().validate(written)
    assert isinstance(written, dict)
    return written


def report(
    problems: list[Problem], samples: list[JudgedSample], ks: tuple[int, ...] = (1, 2), missing: int = 0,
    prices: Prices | None = None,
) -> Result:  # fmt: skip
    wanted = len(samples) + missing
    found = summarize(ProblemSet("p", "here", tuple(problems)), samples, ks, RUN, wanted, prices=prices)
    to_json(found)
    return found


def test_definitions() -> None:
    samples = [judged("a", 0, W), judged("a", 1, A), judged("b", 0, A), judged("b", 1, C), judged("c", 0, C)]
    samples.append(judged("c", 1, C, finish=FinishReason.LENGTH))
    found = report([problem("a", "x"), problem("b", "x"), problem("c")], samples)
    assert (found.total, found.passed, found.solved) == (3, 1, 2)
    assert found.pass_rate == pytest.approx(1 / 3)
    assert (found.samples.total, found.samples.compiled, found.samples.passed) == (6, 3, 2)
    assert found.compile_rate == 0.5
    assert found.pass_at_k[1] == pytest.approx(1 / 3)
    assert found.pass_at_k[2] == pytest.approx(2 / 3)
    assert found.outcomes == {A: 2, W: 1, C: 3}
    assert {k: (v.total, v.passed, v.solved) for k, v in found.by_category.items()} == {
        "uncategorized": (1, 0, 0), "x": (2, 1, 2),
    }  # fmt: skip
    assert (found.tokens.prompt, found.tokens.completion, found.tokens.truncated) == (30, 60, 1)
    assert found.tokens_per_solved == 30
    assert (found.timing.generation_time, found.timing.verification_time) == (2.0, 2.0)
    assert found.judged_by == "tests"


def test_the_first_sample_is_the_one_of_lowest_index_however_they_come() -> None:
    assert report([problem("a")], [judged("a", 1, W), judged("a", 0, A)]).passed == 1
    assert report([problem("a")], [judged("a", 1, A), judged("a", 0, W)]).passed == 0


def test_judge_errors_are_in_no_rate() -> None:
    samples = [judged("a", 0, J), judged("a", 1, A), judged("b", 0, J), judged("b", 1, J)]
    found = report([problem("a"), problem("b")], samples, (1,))
    assert (found.total, found.passed, found.unscored) == (1, 1, 3)
    assert found.samples.total == 1
    assert found.compile_rate == 1.0
    assert found.problems is not None
    assert list(found.problems) == ["a"]
    assert (found.problems["a"].n, found.problems["a"].c) == (1, 1)


def test_tokens_a_sample_are_the_mean_of_all_generated_samples() -> None:
    problems = [problem(name) for name in "abcd"]
    never_generated = judged("d", 0, J, n_tokens=0)
    samples = [judged("a", 0, A), judged("b", 0, W), judged("c", 0, J), never_generated]
    results = [report(problems, samples), report(problems[:1], [judged("a", 0, A, n_tokens=7)])]
    comparison = compare(results, force=True)  # on the one problem that they share
    assert [dict(_effort(row))["tokens a sample"] for row in comparison.rows] == ["10", "7"]
    assert _tokens_cell(comparison.rows[0], 30) == Cell("30", "10 a sample", number=30)


def test_nothing_was_judged() -> None:
    found = report([problem("a")], [judged("a", 0, J)])
    assert (found.total, found.pass_rate, found.compile_rate) == (0, None, None)
    assert found.pass_at_k[1] is None


def test_k_above_a_problems_samples_is_undefined() -> None:
    found = report([problem("a"), problem("b")], [judged("a", 0, A), judged("a", 1, A), judged("b", 0, A)])
    assert found.pass_at_k[1] == 1.0
    assert found.pass_at_k[2] is None


def test_tokens_are_unknown_as_soon_as_one_is() -> None:
    found = report([problem("a")], [judged("a", 0, A), judged("a", 1, A, n_tokens=None)])
    assert (found.tokens.prompt, found.tokens.completion) == (10, None)
    assert to_json(found)["tokens"]["per_second"] is None


@pytest.mark.parametrize(
    ("tests", "word"), [((True, True), "tests"), ((False, False), "compile"), ((True, False), "mixed")]
)
def test_judged_by(tests: tuple[bool, bool], word: str) -> None:
    problems = [problem(str(n), tests=t) for n, t in enumerate(tests)]
    assert report(problems, [judged("0", 0, A), judged("1", 0, A)], (1,)).judged_by == word


def test_a_problem_with_unreadable_tests_is_not_judged_by_compiling() -> None:
    problems = [problem("a"), Problem("b", "p", Language.PYTHON, fault="the tests are not JSON")]
    assert report(problems, [judged("a", 0, A), judged("b", 0, J)], (1,)).judged_by == "tests"


def test_a_notebook_states_no_samples_for_a_file_with_only_totals() -> None:
    assert ": 10 problems</b>" in Result(total=10, passed=4, pass_at_k={1: 0.4})._repr_html_()


def test_the_published_keys_come_first() -> None:
    keys = list(to_json(report([problem("a")], [judged("a", 0, A)], (1,))))
    assert keys[:6] == ["total", "passed", "pass_rate", "pass_at_k", "by_category", "timing"]


def test_what_is_missing_is_said() -> None:
    found = report([problem("a")], [judged("a", 0, A)], (1,), missing=3)
    assert to_json(found)["missing"] == 3


def thinker(index: int, text: str, outcome: Outcome, thought: int | None) -> JudgedSample:
    sample = Sample("a", index, text, n_tokens=10, prompt_tokens=5, think_tokens=thought)
    return JudgedSample(sample, Verdict("a", index, outcome, outcome is A), Times())


def test_thinking_is_counted_and_so_is_what_was_cut() -> None:
    samples = [
        thinker(0, "<think>\nhm", Outcome.NO_CODE, 10),
        thinker(1, "<think>\nhm\n</think>\nno", Outcome.NO_CODE, 8),
        thinker(2, "<think>\nhm\n</think>\nint main() {}", A, 4),
    ]
    found = report([problem("a")], samples)
    assert (found.tokens.thinking, found.tokens.thinking_cut) == (22, 1)
    unknown = report([problem("a")], [*samples, thinker(3, "x", W, None)])
    assert unknown.tokens.thinking is None


def test_a_python_function_is_not_advised_to_change_the_prompt_style() -> None:
    problems = ProblemSet("p", "here", tuple(map(problem, "abc")))
    run = RUN | {"model": {"name": "f", "engine": "function"}, "sampling": {"temperature": 0}}
    failure = summarize(problems, [judged(name, 0, Outcome.NO_CODE) for name in "abc"], (1,), run, 3).common_failure
    assert failure is not None
    assert "--" not in failure.advice


def test_cost_by_hand() -> None:
    samples = [judged("a", 0, A), judged("a", 1, W), judged("b", 0, J), judged("c", 0, A)]
    found = report([problem("a"), problem("b"), problem("c")], samples, prices=Prices(1.0, 10.0))
    assert to_json(found)["cost"] == {
        "currency": "USD", "price_in": 1.0, "price_out": 10.0, "prompt_tokens": 20, "completion_tokens": 40,
        "total": pytest.approx(420e-6), "per_solved": pytest.approx(210e-6),
    }  # fmt: skip


def test_more_cached_tokens_than_prompt_tokens_give_no_negative_cost() -> None:
    one = judged("a", 0, A)
    one = replace(one, sample=replace(one.sample, cached_tokens=2000))
    found = report([problem("a")], [one], prices=Prices(3.0, 10.0, cached=0.3))
    assert to_json(found)["cost"]["total"] == pytest.approx(700e-6)


def test_a_problem_does_not_join_the_group_that_is_named_like_it() -> None:
    found = report([problem("a"), replace(problem("b"), group="a")], [judged("a", 0, A), judged("b", 0, A)])
    assert found.intervals.groups == 2


def test_a_cost_that_is_not_known_is_null() -> None:
    assert to_json(report([problem("a")], [judged("a", 0, A)]))["cost"] is None
    uncounted = to_json(report([problem("a")], [judged("a", 0, A, n_tokens=None)], prices=Prices(1.0, 0.0)))["cost"]
    assert (uncounted["prompt_tokens"], uncounted["completion_tokens"]) == (5, None)
    assert (uncounted["total"], uncounted["per_solved"]) == (None, None)
    unsolved = to_json(report([problem("a")], [judged("a", 0, W)], prices=Prices(0.0, 1.0)))["cost"]
    assert (unsolved["total"], unsolved["per_solved"]) == (pytest.approx(10e-6), None)


def test_metrics_on_request() -> None:
    samples = [judged("a", 0, A), judged("a", 1, A), judged("b", 0, A), judged("b", 1, W)]
    problems = ProblemSet("p", "here", (problem("a"), problem("b")))
    metrics = [Metric.parse(text) for text in ("pass^2", "G-Pass@2_.5", "pass^3", "same@2", "same@1")]
    result = to_json(summarize(problems, samples, (1,), RUN, 4, metrics=metrics))
    assert result["metrics"] == {
        "pass^2": 0.5, "g-pass@2_0.5": 1.0, "pass^3": None, "same@2": 0.5, "same@1": 1.0,
    }  # fmt: skip
    assert result["intervals"]["metrics"]["pass^3"] is None
    assert result["problems"]["b"] == {
        "n": 2, "c": 1, "hash": problem("b").hash, "compiled": 2, "category": None, "causes": {"wrong value": 1},
    }  # fmt: skip


@pytest.mark.parametrize(
    "text", ["pass@2", "pass^0", "pass^", "g-pass@4", "g-pass@4_2", "g-pass@4_0", "", "g-pass@0_1"]
)
def test_what_is_no_metric(text: str) -> None:
    with pytest.raises(ValueError, match=r"is not a metric|tau must be"):
        Metric.parse(text)


def test_what_makes_the_problems_doubtful_stands_below_the_rates() -> None:
    words = "problems.jsonl: 'expected_ouput' is not read; 'expected_output' was probably meant."
    problems = ProblemSet("p", "here", (problem("a"),), warnings=(words,))
    found = summarize(problems.limited(1), [judged("a", 0, A)], (1,), RUN, 1)
    assert to_json(found)["warnings"] == [words]
    console = Console(width=80, record=True, file=io.StringIO())
    console.print(render(found))
    text = " ".join(console.export_text().split())
    assert text.index("pass@1") < text.index(f"WARNING: {words}") < text.index("outcome")


def test_pass_at_1_in_place_of_an_undefined_pass_at_k_has_its_usual_interval() -> None:
    problems = [problem(f"p{number}") for number in range(12)]
    facts = [replace(ProblemFacts.of(p), group=f"g{number // 3}") for number, p in enumerate(problems)]
    summary = Summary(facts)
    for number, one in enumerate(problems):
        summary.add(one, judged(one.id, 0, A if number < 6 else W))

    def line(result: Result) -> list[str]:
        console = Console(width=200, record=True, file=io.StringIO())
        console.print(render(result))
        return next(line for line in console.export_text().splitlines() if line.startswith("pass@1")).split()

    without_k_1 = summary.result((5,), RunRecord.of(RUN), 12)
    assert line(without_k_1) == line(summary.result((1,), RunRecord.of(RUN), 12))
    assert "to" not in line(without_k_1.model_copy(update={"unfinished": Unfinished(state="stopped", judged=12)}))


def test_the_interval_of_bad_edits_respects_groups() -> None:
    problems = [problem(f"p{number}") for number in range(12)]
    facts = [replace(ProblemFacts.of(p), is_tree=True, group=f"g{number // 3}") for number, p in enumerate(problems)]
    summary = Summary(facts)
    for number, item in enumerate(problems):
        summary.add(item, judged(item.id, 0, Outcome.BAD_EDIT if number < 6 else A))
    intervals = summary.result([1], RunRecord.of(RUN), 12).intervals
    assert intervals.bad_edit_rate == pytest.approx(intervals.pass_rate)  # each is true of two of the four groups
