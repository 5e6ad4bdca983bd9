"""Opens a page in a real browser, and notes everything that the page should not do."""

from __future__ import annotations

import io
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from pypdf import PdfReader


def text_of_pdf(pdf: bytes) -> list[str]:
    """The text of each sheet, with single spaces."""
    return [" ".join(sheet.extract_text().split()) for sheet in PdfReader(io.BytesIO(pdf)).pages]


@dataclass
class Watched:
    """A page, and what it did wrong."""

    tab: Any
    faults: list[str] = field(default_factory=list)

    @classmethod
    def opened(cls, browser: Any, page: Path | str, **context: Any) -> Watched:
        """Open a file, which may request nothing, or an address, which may request only from its own server."""
        address = page.as_uri() if isinstance(page, Path) else page
        allowed = (
            address.partition("#")[0] if address.startswith("file:") else address.partition("?")[0].rpartition("/")[0]
        )
        watched = cls(browser.new_context(**context).new_page())
        tab, faults = watched.tab, watched.faults
        tab.on("console", lambda message: faults.append(f"console: {message.text}"))
        tab.on("pageerror", lambda error: faults.append(f"error: {error}"))
        tab.on("dialog", lambda dialog: (faults.append("a dialog"), dialog.dismiss()))
        tab.on("popup", lambda _: faults.append("a window"))
        tab.on("request", lambda request: None if request.url.startswith(allowed) else faults.append(request.url))
        tab.goto(address)
        tab.locator("html[data-ready]").wait_for(state="attached")
        faults[:] = [fault for fault in faults if not fault.startswith("data:")]  # the icon
        return watched

    def check(self) -> None:
        """Assert that nothing went wrong, and close the page."""
        assert self.faults == []
        assert self.tab.evaluate("typeof window.hacked") == "undefined"
        self.tab.context.close()
