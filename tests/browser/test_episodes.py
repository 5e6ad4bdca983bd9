"""An agent's episodes in a real browser: from a file, from `halo-forge view`, and while they are played."""

from __future__ import annotations

import queue
import shutil
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

import halo_forge as hf
from halo_forge.report.view import pauses
from halo_forge.runs.session.inputs import read_ids
from support.episodes.agents import FIX, project
from support.patience import SOON_S
from support.results.browsing import Watched
from support.results.reporting import HOSTILE
from support.results.viewing import viewing

pytestmark = pytest.mark.nightly

playwright = pytest.importorskip("playwright.sync_api", reason="no playwright: pip install playwright")
expect = playwright.expect
expect.set_options(timeout=SOON_S * 1000)

MARKUP = "".join(HOSTILE[:5])
REFERENCE = {"twice.py": "def twice(n):\n    return n + n\n"}
SCRIPTS = {
    "fixes": [f"cat <<'END' | tee -a twice.py\n# {MARKUP}\nEND", "seq 1000 1100", FIX],
    "loops": ["cat notes.txt"] * 9,
    "errs": ["sed -i 's/+ 1/+ 7/' twice.py"],
}
PROBLEMS = [project(name, reference=REFERENCE) for name in SCRIPTS]


def agent(scripts: dict[str, list[str]]) -> Callable[[list[dict[str, str]]], str]:
    def reply(messages: list[dict[str, str]]) -> str:
        commands = next(commands for name, commands in scripts.items() if f"[{name}]" in messages[1]["content"])
        step = len(messages) // 2 - 1
        return f"<think>thought {step}</think>{MARKUP}\n```bash\n{commands[step]}\n```" if commands[step:] else "Done."

    return reply


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    place = tmp_path_factory.mktemp("episodes")
    for name, scripts in {"weak": SCRIPTS, "strong": {name: [FIX] for name in SCRIPTS}}.items():
        files = {"output": place / f"{name}.json", "html": place / f"{name}.html"}
        hf.run(agent(scripts), PROBLEMS, agent=True, max_steps=5, model_name=name, **files)
    return place


@pytest.fixture(scope="module")
def server(folder: Path) -> Iterator[str]:
    with viewing(folder) as running:
        yield running.url


@pytest.fixture(params=["file", "view"])
def address(request: pytest.FixtureRequest, folder: Path, server: str) -> str:
    """The page of one run, from each of its two sources."""
    return (folder / "weak.html").as_uri() if request.param == "file" else f"{server}page?run=weak.json"


def names(tab: Any) -> Any:
    return tab.locator("table.episodes tbody th a")


def test_the_table_is_sorted_filtered_and_searched(browser: Any, address: str) -> None:
    page = Watched.opened(browser, address)
    tab = page.tab
    tab.get_by_role("button", name="steps", exact=True).click()
    expect(names(tab)).to_have_text(["loops", "fixes", "errs"])
    expect(tab.locator("table.episodes tbody tr").last).to_contain_text("twice.py")
    tab.locator("#episodes").get_by_role("link", name="step limit").click()
    expect(names(tab)).to_have_text(["loops"])
    expect(tab.get_by_role("button", name="step limit")).to_have_attribute("aria-pressed", "true")
    tab.locator("#outcomes").get_by_role("link", name="wrong answer").click()
    expect(names(tab)).to_have_text(["errs"])
    tab.locator("#outcomes .seg.o-accepted").click()
    expect(names(tab)).to_have_text(["fixes"])
    tab.locator("#facts tr", has_text="repeated itself").get_by_role("link", name="1 of 2").click()
    expect(names(tab)).to_have_text(["loops"])
    tab.get_by_role("button", name="Clear").click()
    # A command, an output, thinking, and then a word that only the system message has.
    for text, found in {"+ 7/": ["errs"], "1050": ["fixes"], "THOUGHT 4": ["loops"], "shell": []}.items():
        tab.get_by_label("Text").fill(text)
        expect(names(tab)).to_have_text(found)
    page.check()


def test_the_filtered_ids_are_saved_for_only(browser: Any, address: str) -> None:
    page = Watched.opened(browser, f"{address}#outcome=wrong_answer&outcome=no_code&sort=problem")
    with page.tab.expect_download() as download:
        page.tab.get_by_role("button", name="Save ids").click()
    assert read_ids(download.value.path()) == ["errs", "loops"]
    page.check()


def test_a_link_opens_the_same_filter_and_episode_and_back_closes_it(browser: Any, address: str) -> None:
    first = Watched.opened(browser, address)
    first.tab.get_by_label("Text").fill("1050")
    expect(names(first.tab)).to_have_text(["fixes"])
    first.tab.get_by_role("link", name="fixes").click()
    first.tab.locator(".found").get_by_role("link", name="2").click()
    second = Watched.opened(browser, first.tab.url)
    expect(second.tab.get_by_role("link", name="Step 2")).to_be_in_viewport()
    expect(second.tab.locator("pre mark")).to_have_text("1050")
    second.tab.keyboard.press("Escape")
    expect(names(second.tab)).to_have_text(["fixes"])
    first.tab.go_back()
    first.tab.go_back()
    expect(first.tab.locator("dialog")).to_be_hidden()
    first.check()
    second.check()


def test_an_episode_starts_with_tests_and_diffs_and_its_output_stays_text(browser: Any, address: str) -> None:
    page = Watched.opened(browser, f"{address}#problem=errs")
    tab = page.tab
    tests, diff, reference = (tab.get_by_label(name, exact=True) for name in ("Messages", "Final diff", "Reference"))
    expect(tests).to_contain_text("doubles: failed")
    expect(diff.locator(".came")).to_have_text("+    return n - n + 7")
    expect(reference.locator(".came")).to_have_text("+    return n + n")
    tops = [part.bounding_box()["y"] for part in (tests, diff, reference, tab.get_by_role("link", name="Step 1"))]
    assert tops[0] < tops[1] == tops[2] < tops[3]
    tab.goto(f"{address}#problem=fixes")
    outputs = tab.get_by_label("Output: exit status 0")
    expect(outputs.first).to_contain_text(MARKUP)
    expect(tab.get_by_label("Command").last).to_have_text(FIX)
    expect(outputs.nth(1)).to_contain_text("1100")
    expect(outputs.nth(1)).not_to_contain_text("1050")
    outputs.nth(1).get_by_role("button").click()
    expect(outputs.nth(1)).to_contain_text("1050")
    assert (tab.locator("img, iframe").count(), tab.locator("script").count()) == (0, 3)
    page.check()


def test_picked_runs_are_compared_in_columns_also_on_a_phone(browser: Any, server: str) -> None:
    page = Watched.opened(browser, f"{server}runs", viewport={"width": 390, "height": 844})
    tab = page.tab
    tab.get_by_label("Compare weak.json").check()
    tab.get_by_label("Compare strong.json").check()
    tab.get_by_role("button", name="Compare the ticked runs").click()
    expect(tab.locator("table.episodes .group")).to_have_text(["weak", "strong"])
    expect(tab.locator(".baseline")).to_contain_text("Baseline: weak, the older run.")
    tab.get_by_role("link", name="Swap").click()
    expect(tab.locator("table.episodes .group")).to_have_text(["strong", "weak"])
    expect(tab.locator(".baseline")).to_have_text("Baseline: strong. Swap")
    assert tab.evaluate("document.documentElement.scrollWidth") == 390
    tab.locator("#episodes tr", has_text="finished").get_by_role("link", name="2", exact=True).click()
    expect(tab.locator("#model-filter")).to_have_value("weak")
    expect(names(tab)).to_have_count(2)
    tab.get_by_role("link", name="errs").click()
    expect(tab.get_by_label("Final diff")).to_have_count(2)
    assert tab.evaluate("document.querySelector('dialog').scrollWidth") <= 390
    page.check()


def test_repeated_steps_are_folded_and_a_link_unfolds_them(browser: Any, address: str) -> None:
    page = Watched.opened(browser, f"{address}#problem=loops")
    tab = page.tab
    expect(tab.locator("dialog .speaker a:visible")).to_have_text(["Step 1"])
    expect(tab.locator(".repeated > details > summary")).to_have_text(
        "steps 2 to 5 repeat step 1, with the same results"
    )
    said = tab.locator("dialog .columns").all_inner_texts()
    assert ["".join(said).count(words) for words in ("no code", "change", "empty")] == [1, 1, 0]
    tab.get_by_role("link", name="step 3", exact=True).click()
    expect(tab.get_by_role("link", name="Step 3", exact=True)).to_be_in_viewport()
    page.check()


@pytest.mark.parametrize("width", [390, 1400])
def test_the_names_of_columns_stay_in_sight(browser: Any, server: str, width: int) -> None:
    address = f"{server}page?run=weak.json&run=strong.json"
    page = Watched.opened(browser, address, viewport={"width": width, "height": 180})
    tab = page.tab
    tab.evaluate("document.getElementById('problems').scrollIntoView()")
    tab.locator("table.episodes tbody tr").last.evaluate("row => row.scrollIntoView({block: 'end'})")
    expect(tab.get_by_role("button", name="problem", exact=True)).to_be_in_viewport(ratio=1)
    tab.set_viewport_size({"width": width, "height": 500})
    tab.goto(f"{address}#problem=fixes&step=3")
    expect(tab.locator("#step-0-3 .speaker")).to_be_in_viewport()
    head, title = (tab.locator(one).first.bounding_box() for one in (".detail-head", "h3:has-text('Steps')"))
    assert title["y"] == pytest.approx(head["y"] + head["height"], abs=2)
    page.check()


def test_the_list_of_runs_refreshes_and_keeps_its_ticks(
    browser: Any, folder: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(pauses, "INTERVAL_S", 0.05)
    monkeypatch.setattr(pauses, "PAUSE_FACTOR", 0)
    with viewing(tmp_path) as server:
        page = Watched.opened(browser, f"{server.url}runs")
        expect(page.tab.locator(".sub")).to_contain_text("no result or run here yet")
        shutil.copy(folder / "weak.json", tmp_path)
        page.tab.get_by_label("Compare weak.json").check()
        shutil.copy(folder / "strong.json", tmp_path)
        expect(page.tab.get_by_label("Compare strong.json")).not_to_be_checked()
        expect(page.tab.get_by_label("Compare weak.json")).to_be_checked()
        expect(page.tab.get_by_label("Compare weak.json")).to_be_focused()
        page.check()


def test_a_live_run_is_followed_to_its_end(browser: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pauses, "INTERVAL_S", 0.05)
    monkeypatch.setattr(pauses, "PAUSE_FACTOR", 0)
    replies, asked = queue.Queue[str](), queue.Queue[None]()

    def model(messages: list[dict[str, str]]) -> str:
        asked.put(None)
        return replies.get(timeout=SOON_S)

    problem = {"id": "one", "prompt": "Print 1.", "language": "python", "expected_output": "1", "solution": "print(1)"}
    with ThreadPoolExecutor() as pool, viewing(tmp_path) as server:
        run = pool.submit(hf.run, model, [problem], agent=True, output=tmp_path / "live.json")
        asked.get(timeout=SOON_S)
        page = Watched.opened(browser, server.url)
        tab = page.tab
        expect(tab.locator("p.running")).to_contain_text("0 of 1 judged")
        expect(tab.get_by_label("Warnings")).to_have_count(0)
        replies.put("<think>Look first.</think>```bash\necho first output\n```")
        row = tab.locator("table.episodes tbody tr")
        expect(row).to_contain_text("running")
        expect(row).to_contain_text("echo first output")
        expect(row).to_contain_text("Print 1.")
        row.get_by_role("link", name="one").click()
        expect(tab.get_by_label("Output: exit status 0")).to_contain_text("first output")
        tab.get_by_text("Thinking", exact=True).click()
        replies.put("```bash\necho 'print(2 - 1)' > solution.py; touch other.txt\n```")
        expect(tab.get_by_label("Command")).to_have_count(2)
        expect(tab.get_by_label("Thinking")).to_be_visible()  # what was unfolded stays so
        replies.put("Done.")
        expect(tab.locator("dialog .outcome")).to_have_text("accepted")
        expect(tab.get_by_label("Messages")).to_contain_text("only solution.py is judged: other.txt")
        expect(tab.get_by_label("Reference")).to_have_text("print(1)")
        expect(tab.locator("p.running")).to_have_count(0)
        expect(tab.locator(".scores")).to_contain_text("100.0%")
        assert run.result().passed == 1
        page.check()
