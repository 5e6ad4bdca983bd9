"""A transcript in a real browser: its Markdown, which may be hostile, its failed commands and its format errors."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

import halo_forge as hf
from support.episodes.agents import FIX, Turn, bash, call, project, said, scripted
from support.patience import SOON_S
from support.results.browsing import Watched
from support.results.reporting import HOSTILE_MARKDOWN
from support.results.viewing import viewing
from support.servers.serving import serving

pytestmark = pytest.mark.nightly

playwright = pytest.importorskip("playwright.sync_api", reason="no playwright: pip install playwright")
expect = playwright.expect
expect.set_options(timeout=SOON_S * 1000)

PLAN = "## Plan\n3. Fix **all** of `twice`\n\n```python\nreturn 2\n```\n| n | twice |\n|---|---|\n| 2 | 4 |"
IMAGE = "<img src=x onerror='window.hacked = 1'>"
# Markup also within each thing that is rendered: a heading, emphasis, code, the name of a fence, a table and a list.
WRAPPED = f'# {IMAGE}\n\n**a {IMAGE} b** `{IMAGE}`\n\n```"{IMAGE}\n{IMAGE}\n```\n\n| {IMAGE} |\n|---|\n\n- {IMAGE}'
HOSTILE = "\n\n".join([*HOSTILE_MARKDOWN, WRAPPED, "**right \u202e to left**"])
SCRIPTS: dict[str, list[Turn]] = {
    "plans": ["cat missing.txt", said(PLAN, bash(FIX))],
    "attacks": [said(f"<think>{HOSTILE}</think>{HOSTILE}", bash(FIX))],
    "garbles": [said("**Look.**", call('{"command": "cat <b>')), FIX],
}


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    place = tmp_path_factory.mktemp("transcripts")
    problems = [{**project(name), "prompt": f"Fix it [{name}].\n\n{HOSTILE}"} for name in SCRIPTS]
    with serving(scripted({f"[{name}]": turns for name, turns in SCRIPTS.items()}), context=40_000) as server:
        hf.run(server.url, problems, agent=True, output=place / "r.json", html=place / "r.html")
    return place


@pytest.fixture(scope="module", params=["file", "view"])
def address(request: pytest.FixtureRequest, folder: Path) -> Iterator[str]:
    with viewing(folder) as server:
        yield (folder / "r.html").as_uri() if request.param == "file" else f"{server.url}page?run=r.json"


@pytest.mark.extended
def test_hostile_markdown_stays_text_and_requests_nothing(browser: Any, address: str) -> None:
    page = Watched.opened(browser, address)
    tab, requested = page.tab, []
    expect(tab.locator(".task").first).to_contain_text(HOSTILE_MARKDOWN[0])
    tab.on("request", lambda request: requested.append(request.url))
    tab.get_by_role("link", name="attacks").click()
    for title in ("Task", "Thinking"):
        tab.get_by_text(title, exact=True).click()
    assert HOSTILE.replace("\u202e", "U+202E") in tab.get_by_role("region", name="Task").text_content()
    thinking, reply = (tab.locator(".markdown").nth(number) for number in range(2))
    for part in (thinking, reply):
        for text in HOSTILE_MARKDOWN:
            expect(part.get_by_text(text, exact=True)).to_be_visible()
        assert part.inner_text().count(IMAGE) == WRAPPED.count(IMAGE) + "".join(HOSTILE_MARKDOWN).count(IMAGE)
        expect(part.locator("strong").last).to_have_text("right U+202E to left")
    for paragraph in reply.locator("p").all():
        paragraph.click()
    made = tab.locator(".markdown *")
    tags = set(made.evaluate_all("all => all.map((one) => one.localName)"))
    attributes = set(made.evaluate_all("all => all.flatMap((one) => one.getAttributeNames())"))
    assert tags == {"p", "strong", "code", "pre", "span", "table", "thead", "tr", "th", "ul", "li"}
    assert attributes <= {"class", "title", "tabindex", "role", "aria-label", "dir"}
    assert [url for url in requested if "/problem?" not in url and "/changes?" not in url] == []
    assert tab.url == f"{address}#problem=attacks"
    page.check()


def test_markdown_is_rendered_unless_the_raw_text_is_asked_for(browser: Any, address: str) -> None:
    page = Watched.opened(browser, f"{address}#problem=plans")
    step = page.tab.locator("#step-0-2")
    expect(step.locator(".title, strong, code, .t-word, td")).to_have_text(["Plan", "all", "twice", "return", "2", "4"])
    expect(step.locator("li")).to_have_attribute("value", "3")
    page.tab.get_by_role("button", name="Raw").click()
    expect(step.locator(".said")).to_have_text(PLAN)
    page.tab.get_by_role("button", name="Raw").click()
    expect(step.locator("strong")).to_be_visible()
    page.tab.goto(f"{address}#text=**all**+of&problem=plans")
    expect(step.locator("mark")).to_have_text("**all** of")
    page.check()


def test_a_failed_command_is_marked_and_a_format_error_shows_what_was_sent(browser: Any, address: str) -> None:
    page = Watched.opened(browser, f"{address}#problem=plans")
    tab = page.tab
    expect(tab.locator(".command.failed")).to_have_text(["cat missing.txt"])
    expect(tab.locator(".status.failed")).to_have_text(["failed: exit status 1"])
    expect(tab.locator(".failures")).to_have_text("A command failed in step 1")
    tab.goto(f"{address}#text=cat+<b>")
    tab.get_by_role("link", name="garbles").click()
    expect(tab.get_by_label("Rejected reply")).to_have_text('**Look.** bash {"command": "cat <b>')
    expect(tab.get_by_label("Format error")).to_contain_text("not a valid JSON object")
    page.check()
