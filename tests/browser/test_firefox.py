"""The report and the viewer in Debian's Firefox. `make nightly-firefox` installs what this needs."""

from __future__ import annotations

import base64
import re
import shutil
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from support.patience import SOON_S
from support.results.browsing import text_of_pdf
from support.results.stored_runs import PROMPT, Q8, stored_run, stored_runs
from support.results.viewing import viewing

pytestmark = [
    pytest.mark.nightly,
    # Selenium asks geckodriver to shut down, which it does not support, and leaves the refusal unclosed.
    pytest.mark.filterwarnings("ignore:Implicitly cleaning up <HTTPError 405:ResourceWarning"),
]

CSS = "css selector"


@pytest.fixture(scope="module")
def firefox() -> Iterator[Any]:
    webdriver = pytest.importorskip("selenium.webdriver", reason="no selenium: make nightly-firefox")
    program, driver = shutil.which("firefox-esr"), shutil.which("geckodriver")
    if program is None or driver is None:
        pytest.skip("no firefox-esr or no geckodriver: make nightly-firefox")
    options = webdriver.FirefoxOptions()
    options.binary_location = program
    options.add_argument("--headless")
    with webdriver.Firefox(options, webdriver.FirefoxService(driver)) as browser:
        browser.set_window_size(1280, 900)
        browser.implicitly_wait(SOON_S)
        yield browser


def wait_until(firefox: Any, holds: Callable[[], object]) -> None:
    pytest.importorskip("selenium.webdriver.support.wait").WebDriverWait(firefox, SOON_S).until(lambda _: holds())


def text(firefox: Any, selector: str) -> str:
    """An element's text. It is read in one step, because a live page may replace the element."""
    return str(firefox.execute_script("return document.querySelector(arguments[0])?.textContent ?? ''", selector))


def open_page(firefox: Any, address: str) -> None:
    firefox.get("about:blank")  # or an address that differs only after the # would load nothing
    firefox.get(address)
    firefox.find_element(CSS, "html[data-ready]")  # the script has run to its end, under the page's policy


@pytest.fixture(params=["file", "view"])
def address(request: pytest.FixtureRequest, ranking: Path) -> Iterator[str]:
    with viewing(ranking.parent) as server:
        yield ranking.as_uri() if request.param == "file" else server.url


def test_samples_are_filtered_searched_and_opened(firefox: Any, address: str) -> None:
    open_page(firefox, address)
    assert text(firefox, "h1").startswith(f"{Q8} is the best")
    firefox.find_element(CSS, "#model-filter [value=weak]").click()
    firefox.find_element(CSS, "#show-filter [value=unsolved]").click()
    assert text(firefox, "#status") == "52 problems of 60, 52 samples of 240"

    firefox.find_element(CSS, "#text-filter").send_keys("number 33.")
    wait_until(firefox, lambda: text(firefox, "#status").startswith("1 problem of 60"))
    firefox.find_element(CSS, "#problems .cell:not(.off)").click()
    assert firefox.find_element(CSS, "dialog [aria-current]").get_attribute("aria-label") == "weak"
    assert text(firefox, "dialog [aria-label=Prompt]") == f"{PROMPT}\nNumber 33."
    assert "int line_119;" in text(firefox, "dialog [aria-current]")


def test_a_report_and_an_open_problem_are_printed_whole(firefox: Any, ranking: Path) -> None:
    def printed() -> str:
        return " ".join(text_of_pdf(base64.b64decode(firefox.print_page())))

    open_page(firefox, ranking.as_uri())
    assert sorted(map(int, re.findall(r"task/ ?(\d+)", printed()))) == list(range(60))
    open_page(firefox, f"{ranking.as_uri()}#problem=task/30")
    firefox.find_element(CSS, "dialog .column")
    assert re.findall(r"line_(\d+)", printed()) == [str(number) for number in range(120)] * 4


def test_the_list_of_runs_follows_its_folder(firefox: Any, tmp_path: Path) -> None:
    stored_runs(tmp_path, {"early": 5, "other": 9})
    with viewing(tmp_path) as server:
        open_page(firefox, f"{server.url}runs")
        stored_run(tmp_path / "late.json", "latecomer", 7)
        wait_until(firefox, lambda: "latecomer" in text(firefox, "#runs"))
