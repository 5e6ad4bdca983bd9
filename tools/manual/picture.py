"""Makes the README's picture of the report: ``python -m tools.manual.picture RESULT…``.

The README shows the answers of runs 06, 10, 11, 13 to 17, 19, 20, 28 and 30 in data/results/humaneval of
kuk/simple-evals-ru, as judged by ``benchmark score --prompts humaneval --k 1``. Chromium has to be on the PATH.
"""

from __future__ import annotations

import argparse
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from playwright.sync_api import sync_playwright

PICTURE = Path(__file__).parents[2] / "docs/report.png"
_WIDTH = 1280


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("results", nargs="+", help="result files or folders, as for `halo-forge benchmark report`")
    parser.add_argument("--height", type=int, default=860, help="how many pixels of the page to show, from its top")
    options = parser.parse_args()
    chromium = shutil.which("chromium") or sys.exit("there is no chromium on the PATH")

    with tempfile.TemporaryDirectory() as directory, sync_playwright() as playwright:
        report = Path(directory) / "report.html"
        command = [sys.executable, "-m", "halo_forge", "benchmark", "report", *options.results, "--html", str(report)]
        if status := subprocess.call(command):
            sys.exit(status)
        browser = playwright.chromium.launch(executable_path=chromium)
        page = browser.new_page(viewport={"width": _WIDTH, "height": options.height}, color_scheme="light")
        page.goto(report.as_uri(), wait_until="networkidle")
        page.screenshot(path=PICTURE)
        browser.close()


if __name__ == "__main__":
    main()
