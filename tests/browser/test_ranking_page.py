"""Searching, sorting and selecting runs in the viewer, and the ranked page that follows."""

from __future__ import annotations

from itertools import combinations
from pathlib import Path
from typing import Any

import pytest

from halo_forge.comparison import compare
from halo_forge.report.html import evidences_of, to_html
from support.results.comparing import write_result
from support.results.viewing import viewing

pytestmark = pytest.mark.extended


@pytest.mark.nightly
def test_runs_are_searched_sorted_selected_and_ranked(browser: Any, tmp_path: Path) -> None:
    write_result(tmp_path / "coder-trial.json", [(1, 1)] * 3)
    for name, passed in {"coder-a": 1, "coder-b": 19, "coder-c": 8, "coder-d": 12, "coder-e": 2, "other": 5}.items():
        write_result(tmp_path / f"{name}.json", [(1, int(number < passed)) for number in range(20)])

    with viewing(tmp_path) as server, browser.new_page() as page:

        def letters(selector: str) -> str:
            return "".join(text.strip().removeprefix("coder-")[0] for text in page.locator(selector).all_inner_texts())

        def click(name: str) -> None:
            page.get_by_role("button", name=name).first.click()

        page.goto(server.url)
        assert letters(".scores tbody th") == "bdcoea"
        page.get_by_role("link", name="All runs").click()
        click("pass@1")
        assert letters("tbody th") == "tbdcoea"
        page.get_by_label("Search").fill("CODER")
        click("Tick all shown")

        write_result(tmp_path / "coder-new.json", [(1, 0)])  # an update keeps the order, the search and the ticks
        page.get_by_role("link", name="coder-new.json").wait_for(timeout=90_000)
        assert (letters("tbody th:visible"), page.inner_text("#ticked")) == ("tbdcean", "6 ticked")

        click("Compare the ticked runs")
        page.wait_for_selector(".problem-grid")
        assert "coder-trial.json is left out" in page.text_content(".remarks")
        assert letters(".scores tbody th") == letters(".problem-grid thead th + th") == "bdcea"
        assert page.locator("#summary rect").first.get_attribute("width") == "95.0%"
        for order in ("bacde", "bedca", "bdcea"):  # the leader stays in its group
            click("model")
            assert letters(".scores tbody th") == order


def test_twelve_models_and_their_charts_fit_one_screen_without_overlaps(browser: Any, tmp_path: Path) -> None:
    for n in range(12):
        costs = {"run.model.size_bytes": (1 + n % 5) * 10**9, "tokens.per_second": 20 + 9 * (n % 4)}
        write_result(tmp_path / f"Coder-{n}B.json", [(1, int(i < 60 - 2 * n)) for i in range(70)], **costs)
    ranked = compare([tmp_path])

    with browser.new_page(viewport={"width": 1280, "height": 900}) as page:
        page.set_content(to_html(ranked, evidences_of(ranked)).decode())
        charts, names = (
            page.locator(selector).evaluate_all("all => all.map(one => one.getBoundingClientRect().toJSON())")
            for selector in (".on-desktop", ".on-desktop .point")
        )

    assert (len(charts), len(names)) == (2, 24)
    assert all(chart["bottom"] <= 900 for chart in charts)
    for a, b in combinations(names, 2):
        assert a["right"] <= b["left"] or b["right"] <= a["left"] or a["bottom"] <= b["top"] or b["bottom"] <= a["top"]
