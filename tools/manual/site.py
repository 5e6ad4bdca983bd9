"""``make site`` builds the manual as a site with search, in ``site/``. A broken link or anchor fails the build.

The pages are written to be read in the repository, and link to files outside ``docs/``. So they are copied to a
temporary directory first, in the same layout and with the files that they link to.
"""

from __future__ import annotations

import logging
import re
import shutil
import tempfile
from pathlib import Path
from typing import Any

from mkdocs.commands.build import build
from mkdocs.config import load_config
from tools.manual import links

ROOT = Path(__file__).parents[2]
# "```sh setup": the marks after the language are for the guide's tests, and MkDocs would not see a fence at all.
_FENCE_WITH_MARKS = re.compile(r"^(```+\w+) .*", re.MULTILINE)


def navigation() -> list[Any]:
    """The site's menu. The guide and the reference have their pages in the order of their own tables of contents."""
    return [
        {"Start": "README.md"},
        {"Guide": _listed_in("docs/guide/README.md", "docs/guide/")},
        {"Reference": _listed_in("docs/reference/README.md", "docs/reference/")},
        {"Measurements": [f"benchmarks/{name}.md" for name in ("RESULTS", "raft/README", "TESTED", "README")]},
        {"Project": ["CHANGELOG.md", "SECURITY.md", "CONTRIBUTING.md"]},
        {"Design": "docs/design.md"},
    ]


def _listed_in(index: str, folder: str) -> list[str]:
    linked = (str(target.relative_to(ROOT)) for target in links.targets(ROOT / index))
    return list(dict.fromkeys([index, *(page for page in linked if page.startswith(folder))]))


def stage(directory: Path) -> None:
    """Copy the pages, and the files that they link to, to `directory`."""
    (directory / "site.css").write_text(".md-typeset td code { word-break: normal }")  # or names break in mid-word
    for page in links.pages(ROOT):
        for file in (page, *links.targets(page)):
            copy = directory / file.relative_to(ROOT)
            copy.parent.mkdir(parents=True, exist_ok=True)
            if file.suffix == ".md":
                copy.write_text(_FENCE_WITH_MARKS.sub(r"\1", file.read_text(encoding="utf-8")), encoding="utf-8")
            else:
                shutil.copyfile(file, copy)  # fails for a link to a folder, which a site can't show


def main() -> None:
    """Build the site."""
    logging.basicConfig(level=logging.WARNING, format="%(message)s")
    with tempfile.TemporaryDirectory() as staged:
        stage(Path(staged))
        config = load_config(str(Path(__file__).with_name("mkdocs.yml")), docs_dir=staged, nav=navigation())
        config.mdx_configs.setdefault("toc", {})["slugify"] = lambda title, _: links.anchor_of(title)
        build(config)


if __name__ == "__main__":
    main()
