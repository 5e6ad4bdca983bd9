"""The sections of a result are built once, so the terminal and the page say the same."""

from __future__ import annotations

import html
import re
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from halo_forge.comparison.build import build_comparison
from halo_forge.comparison.entry import leaderboard
from halo_forge.problems import ProblemSet
from halo_forge.report.content import sections
from halo_forge.report.content.cells import Cell
from halo_forge.report.content.sections import rates, usage
from halo_forge.report.content.sections.base import ResultSection
from halo_forge.report.html import evidences_of
from halo_forge.report.html.packing import page_index
from halo_forge.report.terminal.console import TextConsole
from halo_forge.report.terminal.result import render
from halo_forge.results.schema import Result
from support.results.comparing import changed, write_result
from support.results.stored_runs import PROBLEMS, Q4, Q8, compared, page_of, stored_run, stored_runs


def first(count: int, *, without_tests: int = 0) -> ProblemSet:
    problems = (replace(one, cases=()) if at < without_tests else one for at, one in enumerate(PROBLEMS.problems))
    return replace(PROBLEMS, problems=tuple(problems)[:count])


def words_of(page: str, section: str | None = None) -> str:
    """The text of a page, or of one of its sections."""
    body = page.partition("<body>")[2].partition("<script")[0]
    if section is not None:
        body = body.partition(f' id="{section}"')[2].partition(">")[2].partition("</section>")[0]
    return " ".join(html.unescape(re.sub("<[^>]*>", " ", body)).split())


def in_both_formats(result: Result) -> list[str]:
    console = TextConsole()
    console.width = 200
    with console.capture() as captured:
        console.print(render(result))
    return [" ".join(captured.get().split()), words_of(page_of(build_comparison([result], result.name, (1,))))]


def result_of(folder: Path, problems: ProblemSet, solved: int = 4) -> Result:
    (result,) = compared(stored_run(folder / "r.json", "m", solved, problems, samples=2)).named_results.values()
    return result


def test_an_added_row_line_or_section_appears_in_both_formats(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def categories_with_another_row(*args: Any, **options: Any) -> ResultSection:
        section = rates.category_section(*args, **options)
        assert section is not None
        return replace(section, table=[*section.table, dict.fromkeys(section.table[0], Cell("new-row"))])

    monkeypatch.setattr(rates, "_counts", lambda _: [(Cell("new-rate", "its meaning"), Cell("7 of 9"))])
    monkeypatch.setattr(sections, "category_section", categories_with_another_row)
    monkeypatch.setattr(usage, "_cost_lines", lambda _: ["a new line"])
    monkeypatch.setattr(sections, "tries_section", lambda _: ResultSection("new", "New", [{"a": Cell("new-section")}]))

    for text in in_both_formats(result_of(tmp_path, first(10))):
        for words in ("new-rate 7 of 9", "its meaning", "new-row new-row", "a new line", "new-section"):
            assert words in text


def test_both_formats_have_the_rate_of_bad_edits_and_the_tokens(tmp_path: Path) -> None:
    for text in in_both_formats(changed(result_of(tmp_path, first(10)), bad_edit_rate=0.125)):
        assert re.search("bad edits.{0,50}12.5%", text)
        assert "10,000 tokens generated" in text


def test_without_tests_a_pass_is_called_compiling(tmp_path: Path) -> None:
    problems = first(10, without_tests=10)
    for text in in_both_formats(result_of(tmp_path, problems)):
        assert "compiles (there are no tests)" in text
        assert "category problems compile rate" in text
        assert "is right" not in text
    page = page_of(compared(*stored_runs(tmp_path, {"a": 2, "b": 4}, problems)))
    assert "compile rate by category" in words_of(page, "categories")


def test_a_set_with_some_tests_has_a_compile_rate_for_each_category(tmp_path: Path) -> None:
    problems = first(10, without_tests=2)  # of the failures, only task/6 and task/9 do not compile
    for text in in_both_formats(result_of(tmp_path, problems)):
        assert re.search(r"even 5 40\.0% (\S+ to \S+ )?80\.0%", text)
    page = page_of(compared(*stored_runs(tmp_path, {"a": 4, "b": 10}, problems)))
    assert re.search(r"even 5 problems 80\.0% \S+ to \S+ 100\.0%", words_of(page, "compiled"))


def test_a_suite_of_one_set_keeps_its_ids_and_categories(tmp_path: Path) -> None:
    results = compared(*stored_runs(tmp_path, {"a": 2, "b": 4}, first(10))).named_results
    board = leaderboard({(name, "mine"): result for name, result in results.items()})
    problem, *_ = page_index(board, evidences_of(board))["problems"]
    assert (problem["id"], problem["category"], problem["outcomes"]) == ("task/0", "even", ["A", "A"])
    assert "odd 5 problems 20.0%" in words_of(page_of(board), "categories")


def test_outcomes_show_whole_names_and_no_axis_exceeds_100_percent(tmp_path: Path) -> None:
    page = page_of(compared(*stored_runs(tmp_path, {Q8: 20, Q4: 4}, first(24))))
    labels = re.findall(r'class="label"[^>]*>([^<]*)', page)
    assert "".join(labels) == Q8 + Q4
    histogram = page.partition("Samples (%) by generated tokens</text>")[2].partition("</svg>")[0]
    assert max(map(float, re.findall(r'text-anchor="end">([\d.]+)<', histogram))) == 100


def test_costs_that_the_ranking_has_are_not_repeated(tmp_path: Path) -> None:
    def page(*, with_memory: bool) -> str:
        paths = []
        for n in (1, 2, 3):
            hardware = {"peak_memory_gb": 2.0 * n} if with_memory else None
            costs = {"run.model.size_bytes": n * 10**9, "hardware": hardware}
            paths.append(write_result(tmp_path / f"m{n}.json", [(1, int(i < 3 * n)) for i in range(10)], **costs))
        return page_of(compared(*paths))

    assert 'id="resources"' not in page(with_memory=False)
    others = words_of(page(with_memory=True), "resources")
    assert ("memory" in others, "file size" in others) == (True, False)
