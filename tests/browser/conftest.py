"""One browser for all tests of a file, and pages that several files open."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from support.results.stored_runs import SOLVED, compared, page_of, stored_runs


@pytest.fixture(scope="module")
def browser() -> Iterator[Any]:
    playwright = pytest.importorskip("playwright.sync_api", reason="no playwright: pip install playwright")
    program = shutil.which("chromium") or shutil.which("chromium-browser") or shutil.which("google-chrome")
    if program is None:
        pytest.skip("no chromium: apt install chromium")
    with playwright.sync_playwright() as running:
        chromium = running.chromium.launch(executable_path=program, args=["--no-sandbox"])
        yield chromium
        chromium.close()


@pytest.fixture(scope="session")
def ranking(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The page of four models on 60 problems. Their results are beside it."""
    page = tmp_path_factory.mktemp("ranking") / "ranking.html"
    page.write_text(page_of(compared(*stored_runs(page.parent, SOLVED))))
    return page
