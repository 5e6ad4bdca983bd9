"""The comparison at a terminal: it fits the window, and what it says can be read off it."""

from __future__ import annotations

import io
import itertools
from dataclasses import replace
from pathlib import Path

import pytest
from rich.console import Console

from halo_forge.comparison import Requirement, Rule, compare
from halo_forge.comparison.build import build_comparison, with_gate
from halo_forge.comparison.types import Comparison
from halo_forge.report.content.comparison_text import against_baseline, headline, sentence
from halo_forge.report.content.numbers import format_bound, format_p, format_points
from halo_forge.report.files.table_formats import to_latex, to_markdown
from halo_forge.report.terminal.comparison import render
from support.results.comparing import changed, discordant, result, write_result


def shown(comparison: Comparison, width: int) -> list[str]:
    """The lines in a window of that width."""
    console = Console(file=io.StringIO(), width=width, force_terminal=True, no_color=True, highlight=False)
    console.print(render(comparison, console))
    assert isinstance(console.file, io.StringIO)
    text = console.file.getvalue()
    return [
        line.rstrip() for line in text.replace("\x1b[1m", "").replace("\x1b[2m", "").replace("\x1b[0m", "").splitlines()
    ]


@pytest.mark.parametrize(("width", "tables"), [(60, 2), (80, 2), (200, 1)])
def test_the_table_is_split_where_the_window_is_narrow(
    width: int, tables: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HALO_FORGE_VERBOSE", "1")
    results = [
        changed(
            result(name, [(4, c), (4, 1), (4, 3)]),
            tokens={"completion": 213_456},
            timing={"generation_time": 725.0},
            hardware={"energy_wh": 11.42},
        )
        for name, c in (("base", 0), ("tuned", 4))
    ]
    lines = shown(build_comparison(results, "base", [1]), width)
    assert sum(line.startswith("model ") for line in lines) == tables
    assert not any("…" in line for line in lines)
    assert max(map(len, lines)) <= width
    text = "\n".join(lines)
    for word in ("213k", "12 min 05 s", "11.4 Wh", "baseline", "+33.3 pts"):
        assert word in text


def test_four_stages_fit_one_screen_and_a_warning_says_why_there_is_no_verdict() -> None:
    results = [
        changed(
            result(name, [(20, passed)] * 5),
            tokens={"completion": 21_456, "per_second": 100 + passed},
            timing={"generation_time": 725.0},
        )
        for name, passed in (("sft", 6), ("cycle_1", 9), ("cycle_3", 14), ("cycle_5", 18))
    ]
    lines = shown(build_comparison(results, "sft", [1]), 80)
    text = " ".join(lines)
    assert len(lines) <= 22
    assert sum(line.startswith("model ") for line in lines) == 1
    assert text.count("too few") == 1
    assert "WARNING: 5 problems are too few" in " ".join(lines)
    assert "*" not in text


def test_results_with_the_same_conclusion_share_a_line() -> None:
    better, base = discordant(30, 2, 124)
    results = [result("base", base), result("a", better), result("b", better), result("same", base)]
    lines = shown(replace(build_comparison(results, "base", [1]), is_baseline_chosen=True), 80)
    assert [line for line in lines if " against base" in line] == [
        "a, b against base: better.",
        "same against base: not distinguishable.",
    ]


def test_long_names_are_folded() -> None:
    results = [result(f"models/{'x' * 60}/{i}", [(2, 1), (2, i)]) for i in range(2)]
    assert max(map(len, shown(build_comparison(results, results[0].name, [1]), 80))) <= 80


def test_markup_in_names_is_text() -> None:
    results = [result(name, [(2, 1), (2, 2)]) for name in ("[bold]a[/]", "[link=x]b")]
    text = "\n".join(shown(build_comparison(results, "[bold]a[/]", [1]), 200))
    assert "[bold]a[/]" in text
    assert "[link=x]b" in text


def test_many_results_show_the_categories_of_two(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HALO_FORGE_VERBOSE", "1")
    results = []
    for i in range(6):
        one = result(f"m{i}", [(4, min(4, i)), (4, 0)])
        assert one.problems is not None
        problems = {name: count.model_copy(update={"category": name}) for name, count in one.problems.items()}
        results.append(one.model_copy(update={"problems": problems}))
    lines = shown(replace(build_comparison(results, "m0", [1]), is_baseline_chosen=True), 200)
    (names,) = [above for above, line in itertools.pairwise(lines) if line.startswith("category")]
    assert names.split() == ["m0", "m4", "difference"]


@pytest.mark.parametrize(
    ("p", "words"),
    [(1.0, "1"), (0.2345, "0.23"), (0.0504, "0.0504"), (0.0496, "0.0496"), (0.00222, "0.0022"), (1e-9, "<0.0001")],
)
def test_p_in_words(p: float, words: str) -> None:
    assert format_p(p) == words


def test_of_equals_none_is_the_best() -> None:
    alike = [result(name, [(2, 1), (2, 1)]) for name in ("a", "b", "c")]
    assert headline(build_comparison(alike, "a", [1])) == "The data cannot tell which is best: all 3 scored 50.0%."
    better = [*alike[:2], result("c", [(2, 2), (2, 1)])]
    assert headline(build_comparison(better, "a", [1])).startswith("c leads with 75.0%")


def test_points() -> None:
    assert [format_points(value) for value in (0.0314, -0.02, 0.0, -0.0001)] == ["+3.1", "-2.0", "+0.0", "+0.0"]
    assert [format_bound(value) for value in (-1e-9, -1e-17, 1e-9, 0.0314)] == ["-0.0", "0.0", "+0.0", "+3.1"]


@pytest.mark.parametrize(
    ("a", "b", "says"),
    [
        (
            [(20, c) for c in (18, 12, 19, 10, 18)],
            [(20, c) for c in (6, 5, 7, 4, 7)],
            "+48.0 pts, 95% CI [-29.9, +76.0], paired p = 0.062. Not distinguishable. "
            "5 problems are too few: a verdict needs at least 6.",
        ),
        (
            *discordant(1, 0, 0),
            "+100.0 pts, no interval (a single problem), paired p = 1. Not distinguishable. "
            "One problem says nothing about others.",
        ),
        (*discordant(0, 0, 20), "Not distinguishable. Every problem scores the same with both."),
        (
            *discordant(4, 0, 96),
            "Only 4 problems differ, and a verdict needs 6; a true gap of 4.0 would need about 240 problems.",
        ),
        (
            *discordant(4, 2, 0),
            "6 problems are too few to detect any gap reliably; a true gap of 33.3 would need about",
        ),
        (
            [(20, 1)] * 5 + [(20, 20)],
            [(20, 0)] * 6,
            "0.031. Not distinguishable. The p-value is small, but a verdict also needs an interval that excludes 0.",
        ),
    ],
)
def test_sentences_of_special_pairs(a: list[tuple[int, int]], b: list[tuple[int, int]], says: str) -> None:
    (pair,) = build_comparison([result("b", b), result("a", a)], "b", [1]).pairs
    assert says in sentence(pair, 1)


def test_a_gate_states_each_finding_once_above_columns_that_have_values() -> None:
    better, base = discordant(30, 10, 124)
    results = [result("base", base), result("better", better), result("same", base)]
    comparison = with_gate(build_comparison(results, "base", [1]), Rule(Requirement.NO_WORSE, 3))
    lines = shown(comparison, 300)
    assert [line.partition(":")[0] for line in lines if " pts" in line] == ["PASSED", "PASSED"]
    assert [line.split() for line in lines if line.startswith("model ")] == [["model", "pass@1"]]
    for text in (to_markdown(comparison), to_latex(comparison)):
        assert (text.count("+12.2"), text.count("n/a"), text.count("istinguishable")) == (1, 0, 0)


def test_a_gate_that_fails_starts_with_the_model_that_failed() -> None:
    base, worse = discordant(40, 0, 124)
    results = [result("base", base), result("same", base), result("worse", worse)]
    comparison = with_gate(build_comparison(results, "base", [1]), Rule(Requirement.NO_WORSE, 3))
    lines = shown(comparison, 300)
    assert [line.partition(" is ")[0] for line in lines[:2]] == ["FAILED: worse", "PASSED: same"]
    assert any(line.startswith("solved by base, never by worse: 40") for line in lines)


def test_a_headline_says_that_the_problems_are_too_few() -> None:
    comparison = build_comparison([result("b", [(20, 2)] * 5), result("a", [(20, 12)] * 5)], "b", [1])
    assert headline(comparison).endswith(
        "a came out +50.0 pts above b at pass@1, but 5 problems are too few: a verdict needs at least 6."
    )


def test_a_categorys_difference_is_against_the_baseline_wherever_that_was_named(tmp_path: Path) -> None:
    files = [write_result(tmp_path / f"{name}.json", [(4, c)] * 4) for name, c in (("new", 3), ("old", 1))]
    comparison = compare(files, baseline="old")
    assert isinstance(comparison, Comparison)
    assert [line.split()[-2] for line in shown(comparison, 200) if line.startswith("math")] == ["+50.0"]


def test_notes_show_no_hashes_of_prompts() -> None:
    def notes(*agents: dict[str, str]) -> tuple[str, ...]:
        results = [result(f"r{i}", [(1, 1)], {"sampling": {"agent": agent}}) for i, agent in enumerate(agents)]
        return build_comparison(results, "r0", [1]).remarks

    assert notes({"prompts": "12ab"}, {"prompts": "34cd"}) == (
        "the agent's prompts: not the same in r0.json and r1.json",
    )
    assert notes({"prompts": "12ab", "program": "pi"}, {"prompts": "34cd", "program": "aider"}) == (
        "the agent's program: pi in r0.json, aider in r1.json",
    )


def test_a_single_group_is_not_called_a_single_problem() -> None:
    problems = {name: {"n": 1, "c": 1, "group": "g"} for name in ("p0", "p1")}
    results = [changed(result(name, [(1, 1)] * 2), problems=problems) for name in "ab"]
    ((_, line),) = against_baseline(build_comparison(results, "a", (1,)))
    assert "no interval (a single group)" in line
    assert line.endswith("1 group is too few: a verdict needs at least 6.")
