"""Every format of a ranking has the same leaders."""

from __future__ import annotations

import re

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from rich.console import Console

from halo_forge.comparison import Leaderboard, compare
from halo_forge.comparison.entry import leaderboard
from halo_forge.report.files.comparison_formats import to_json
from halo_forge.report.files.table_formats import to_markdown
from halo_forge.report.html import evidences_of, to_html
from halo_forge.report.terminal.comparison import render, render_leaderboard
from support.results.comparing import result

pytestmark = pytest.mark.extended

_NAME = r"coder-\d+"
_SOLVED = st.tuples(st.integers(0, 30), st.sets(st.integers(0, 29), max_size=4))  # the easiest ones, with exceptions


@settings(max_examples=30, deadline=None)
@given(st.lists(_SOLVED, min_size=3, max_size=8), st.booleans())
def test_all_formats_have_the_same_leaders(models: list[tuple[int, set[int]]], has_two_sets: bool) -> None:
    results = [
        result(f"coder-{number}", [(1, int((i < solved) != (i in odd))) for i in range(30)])
        for number, (solved, odd) in enumerate(models)
    ]
    cells = {(one.name, name): one for one in results for name in ("x", "y")}
    ranked = leaderboard(cells) if has_two_sets else compare(results)
    leaders = [place["name"] for place in to_json(ranked)["ranking"] if place["may_be_best"]]

    console = Console(width=80, color_system=None)
    with console.capture() as output:
        console.print(
            render_leaderboard(ranked, console) if isinstance(ranked, Leaderboard) else render(ranked, console)
        )
    table, markdown, page = output.get(), to_markdown(ranked), to_html(ranked, evidences_of(ranked)).decode()

    named, counted = re.findall(_NAME, ranked.headline), re.findall(r"(\d+) (?:others|scored)", ranked.headline)
    assert named == leaders[: len(named)]
    assert len(named) + sum(map(int, counted)) == len(leaders)
    assert re.findall(_NAME, re.split("Behind the best|\n\n", table.split("Could be the best")[1])[0]) == leaders
    assert re.findall(rf"\| ({_NAME}) .*could be the best", markdown) == leaders
    assert re.findall(rf'<tr class="leads".*\n<th.*>({_NAME})<', page) == leaders
    assert not re.search("istinguishable|baseline|Holm", table + markdown + page.split("<body>")[1].split("<script")[0])
