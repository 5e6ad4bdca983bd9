"""The samples of a ranking in a real browser: filters, an open problem, the keyboard, a phone, and paper."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

import pytest

from support.patience import SOON_S
from support.results.browsing import Watched, text_of_pdf
from support.results.stored_runs import PROMPT, Q4, Q8, compared, page_of, stored_runs, two_weeks
from support.results.viewing import viewing

pytestmark = pytest.mark.nightly

playwright = pytest.importorskip("playwright.sync_api", reason="no playwright: pip install playwright")
expect = playwright.expect
expect.set_options(timeout=SOON_S * 1000)

RANKED = [Q8, "middle", Q4, "weak"]
PHONE = {"viewport": {"width": 390, "height": 844}, "has_touch": True}
IS_FOCUS_IN_SIGHT = """() => {
    const { left, top, width } = document.activeElement.getBoundingClientRect();
    return document.activeElement.contains(document.elementFromPoint(left + width / 2, top + 2));
}"""


@pytest.fixture(scope="module")
def twelve(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The page of twelve models with long names, which lists the problems as a grid."""
    page = tmp_path_factory.mktemp("twelve") / "page.html"
    page.write_text(page_of(compared(*stored_runs(page.parent, {f"{Q4}-{n}": 5 * n for n in range(12)}))))
    return page


def test_filters_and_counts_are_about_the_chosen_model(browser: Any, ranking: Path) -> None:
    page = Watched.opened(browser, ranking)
    tab = page.tab
    status, chips = tab.locator("#status"), tab.locator("#outcome-filter .chip")
    expect(chips).to_have_text(["accepted125", "wrong answer79", "compile error36"])

    tab.locator("#model-filter").select_option("weak")
    expect(chips).to_have_text(["accepted8", "wrong answer35", "compile error17"])
    tab.get_by_label("Show").select_option("never solved")
    expect(status).to_have_text("52 problems of 60, 52 samples of 240")
    expect(chips).to_have_text(["accepted0", "wrong answer35", "compile error17"])
    tab.get_by_label("Category").select_option("even")
    chips.nth(2).click()
    expect(status).to_have_text("8 problems of 60, 8 samples of 240")
    expect(chips).to_have_text(["accepted0", "wrong answer18", "compile error8"])
    chips.nth(1).click()  # it looks as before the last click, and still adds to it
    expect(status).to_have_text("26 problems of 60, 26 samples of 240")

    tab.goto(f"{ranking.as_uri()}#model=weak&show=solved")
    expect(status).to_have_text("8 problems of 60, 8 samples of 240")
    tab.locator("#outcomes .seg.o-accepted").nth(RANKED.index(Q4)).click()
    expect(tab.locator("#model-filter")).to_have_value(Q4)
    expect(status).to_have_text("28 problems of 60, 28 samples of 240")
    page.check()


def test_a_cause_and_being_worse_than_the_baseline_are_filters(browser: Any, tmp_path: Path) -> None:
    (file := tmp_path / "page.html").write_text(page_of(compared(*two_weeks(tmp_path))))
    page = Watched.opened(browser, file)
    tab, status = page.tab, page.tab.locator("#status")

    tab.locator("#changed-causes").get_by_role("link", name="'int32' was not declared").click()
    expect(status).to_have_text("4 problems of 24, 17 samples of 240")
    tab.locator("#cause-filter").select_option(label="… was not declared (6)")
    expect(status).to_have_text("3 problems of 24, 6 samples of 240")
    tab.locator("#clear").click()
    tab.get_by_label("Show").select_option("worse than the baseline")
    expect(status).to_have_text("4 problems of 24, 40 samples of 240")
    page.check()


def test_a_cell_opens_its_model_among_ranked_columns_below_the_exact_prompt(browser: Any, ranking: Path) -> None:
    page = Watched.opened(browser, ranking)
    tab = page.tab
    expect(tab.locator(".problem-head .model")).to_have_text(RANKED)
    tab.locator("#problems li").first.locator(".cell").nth(3).click()
    marked = tab.locator("dialog [aria-current]")
    expect(marked).to_have_attribute("aria-label", "weak")
    expect(marked.locator(".outcome")).to_be_in_viewport()
    assert [column.get_attribute("aria-label") for column in tab.locator("dialog .column").all()] == RANKED
    assert tab.get_by_role("region", name="Prompt").text_content() == f"{PROMPT}\nNumber 8."

    tab.get_by_role("button", name="Next problem").click()
    tab.reload()
    expect(tab.locator("dialog h2")).to_contain_text("task/9")
    expect(marked).to_have_attribute("aria-label", "weak")
    page.check()


def test_a_reload_keeps_the_page_and_the_theme_and_a_complaint_is_withdrawn(browser: Any, ranking: Path) -> None:
    page = Watched.opened(browser, f"{ranking.as_uri()}#problem=absent")
    tab = page.tab
    expect(tab.locator("#trouble")).to_be_visible()
    tab.locator("#problems .open").first.click()
    expect(tab.locator("#trouble")).to_be_hidden()
    tab.keyboard.press("Escape")

    tab.get_by_role("button", name="Next", exact=True).click()
    tab.get_by_role("button", name="Use dark colours").click()
    tab.reload()
    expect(tab.locator("#page-at")).to_have_text("Page 2 of 3")
    expect(tab.locator("html")).to_have_attribute("data-theme", "dark")
    tab.get_by_label("Order").select_option("as given")
    expect(tab.locator("#page-at")).to_have_text("Page 1 of 3")
    page.check()


@pytest.mark.parametrize("name", ["ranking", "twelve"])
def test_the_focus_stays_in_sight(browser: Any, request: pytest.FixtureRequest, name: str) -> None:
    page = Watched.opened(browser, request.getfixturevalue(name), viewport={"width": 1000, "height": 400})
    tab = page.tab
    tab.get_by_role("button", name="Next", exact=True).press("Enter")
    expect(tab.locator("#problems .open").first).to_be_focused()
    assert tab.evaluate(IS_FOCUS_IN_SIGHT)
    tab.locator("#problems .cell").last.focus()
    for key in ["ArrowUp"] * 12 + ["Shift+Tab"] * 14:
        tab.keyboard.press(key)
        assert tab.evaluate(IS_FOCUS_IN_SIGHT)

    tab.goto(f"{tab.url.partition('#')[0]}#order=given&problem=task/1")
    previous = tab.get_by_role("button", name="Previous problem")
    previous.press("Enter")
    expect(previous).to_be_disabled()
    expect(previous).to_be_focused()
    page.check()


def test_a_phone_names_each_model_and_has_checkboxes_for_a_finger(browser: Any, ranking: Path) -> None:
    page = Watched.opened(browser, ranking, **PHONE)
    expect(page.tab.locator("#problems li").first.locator(".model:visible")).to_have_text(RANKED)
    assert page.tab.evaluate("document.documentElement.scrollWidth") == 390
    page.check()
    with viewing(ranking.parent) as server:
        page = Watched.opened(browser, f"{server.url}runs", **PHONE)
        assert page.tab.get_by_role("checkbox").first.bounding_box()["width"] >= 24
        page.check()


def test_a_printed_report_has_every_row_and_what_was_folded(browser: Any, ranking: Path) -> None:
    page = Watched.opened(browser, ranking, color_scheme="dark")
    tab = page.tab
    sheets = text_of_pdf(tab.pdf())
    text = " ".join(sheets)
    assert sorted(map(int, re.findall(r"task/ ?(\d+)", text))) == list(range(60))
    assert all("middle" in sheet and "weak" in sheet for sheet in sheets if "task/" in sheet)
    for words in ("W wrong answer, C compile error", "answers are left out", "in a paired test", "sampling.seed"):
        assert words in text
    expect(tab.locator("details[open], #printed *")).to_have_count(0)

    tab.goto(f"{ranking.as_uri()}#model=weak&show=solved")
    expect(tab.locator("#status")).to_contain_text("8 problems of 60")
    assert "Filtered by: result “weak”; solved." in " ".join(text_of_pdf(tab.pdf(page_ranges="1-2")))
    tab.emulate_media(media="print")
    expect(tab.locator("body")).to_have_css("color", "rgb(27, 31, 36)")
    page.check()


def test_an_open_problem_is_printed_once_and_whole(browser: Any, ranking: Path) -> None:
    page = Watched.opened(browser, f"{ranking.as_uri()}#problem=task/30")
    expect(page.tab.locator("dialog .column")).to_have_count(4)
    text = " ".join(text_of_pdf(page.tab.pdf()))
    assert re.findall(r"line_(\d+)", text) == [str(number) for number in range(120)] * 4
    assert (text.count("Number 30."), text.count("Case 1, expected output"), "Outcomes" in text) == (1, 1, False)
    page.check()


@pytest.mark.parametrize("name", ["ranking", "twelve"])
def test_long_names_push_nothing_off_the_sheet(browser: Any, request: pytest.FixtureRequest, name: str) -> None:
    page = Watched.opened(browser, request.getfixturevalue(name), viewport={"width": 700, "height": 1000})  # as A4
    page.tab.emulate_media(media="print")
    page.tab.evaluate("dispatchEvent(new Event('beforeprint'))")
    assert page.tab.evaluate("document.documentElement.scrollWidth") == 700
    assert page.tab.locator(".meter svg").first.bounding_box()["width"] >= 100
    page.check()
