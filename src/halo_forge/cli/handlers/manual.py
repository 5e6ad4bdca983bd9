"""Implements `manual`: prints a page or a section of the installed manual, searches it, or lists its pages."""

from __future__ import annotations

import sys
from pathlib import Path

import typer

import halo_forge
from halo_forge.cli.commands.tools import ManualOptions
from halo_forge.cli.manual_pages import search, sections_of, without_marks
from halo_forge.errors import UserError, closest, pluralise, quote
from halo_forge.host import program
from halo_forge.legacy.manual import moved_topic

_PACKAGE = Path(halo_forge.__file__).parent
_PLACES = (_PACKAGE / "docs", _PACKAGE.parents[1] / "docs")  # in a wheel, and in a clone
_PARTS = {"Guide": "guide/*.md", "Reference": "reference/*.md", "Design": "design.md"}
# These lie beside the manual's folder. They are not searched, because they don't say how to do anything.
_APPENDIX = {
    "changelog": "CHANGELOG.md",
    "measurements": "benchmarks/RESULTS.md",
    "raft-measurements": "benchmarks/raft/README.md",
    "tested": "benchmarks/TESTED.md",
}
_MAX_MATCHES = 15


def run_manual(options: ManualOptions) -> int:
    folder = next((place for place in _PLACES if (place / "reference").is_dir()), None)
    if folder is None:
        raise UserError("this installation has no manual; its pages are in docs/ of halo-forge's repository")

    pages = pages_in(folder)
    if options.page is None:
        _print_list(pages, folder)
        return 0

    name, _, topic = (moved_topic(options.page) or _page_name(options.page)).partition("#")
    if file := (pages | _appendix_of(folder)).get(name):
        _print_page(_text_of(name, file, options.page.partition("#")[2], topic))
    else:
        _print_matches(options.page, pages)
    return 0


def pages_in(folder: Path) -> dict[str, Path]:
    """The pages by name."""
    files = (file for pattern in _PARTS.values() for file in sorted(folder.glob(pattern)))
    return {file.stem: file for file in files if file.stem != "README"}


def _appendix_of(folder: Path) -> dict[str, Path]:
    return {name: folder.parent / file for name, file in _APPENDIX.items()}


def _page_name(given: str) -> str:
    """The name of a page. A link or a path from another page works too."""
    path = Path(given.partition("#")[0])
    for name, file in _APPENDIX.items():
        if path.match(file.removeprefix("benchmarks/"), case_sensitive=True):
            return name
    return path.stem


def _text_of(name: str, file: Path, *anchors: str) -> str:
    """The section of the first anchor that exists, or else the whole page, because a link may be older than it."""
    text = without_marks(file.read_text(encoding="utf-8"))
    sections = sections_of(name, text) if anchors else []
    return next((section.text for anchor in anchors for section in sections if section.anchor == anchor), text)


def _title_of(file: Path) -> str:
    lines = file.read_text(encoding="utf-8").splitlines()  # a generated page starts with a comment
    return next(line.removeprefix("# ") for line in lines if line.startswith("# "))


def _print_matches(query: str, pages: dict[str, Path]) -> None:
    sections = (section for name, file in pages.items() for section in sections_of(name, _text_of(name, file)))
    matches = search(query, sections)
    similar = closest(_page_name(query), pages)
    if not matches:
        advice = f"did you mean {quote(similar)}?" if similar else "`halo-forge manual` lists the pages"
        raise UserError(f"the manual has no page {quote(query)}, and no section mentions it; {advice}")

    shown = matches[:_MAX_MATCHES]
    cut = f"; these {len(shown)} match best" if len(shown) < len(matches) else ""
    typer.echo(f"{quote(query)} is in {pluralise(len(matches), 'section')}{cut}:\n")
    for section in shown:
        page_title = "" if section.level == 1 else f"{_title_of(pages[section.page])}: "
        typer.echo(f"{page_title}{section.title}\n    {program()} manual {section.address}")
    if similar:
        typer.echo(f"\nA page has a similar name: {program()} manual {similar}")


def _print_list(pages: dict[str, Path], folder: Path) -> None:
    width = max(map(len, pages))
    parts = {
        part: {name: file for name, file in pages.items() if file.match(pattern)} for part, pattern in _PARTS.items()
    }
    for part, files in (parts | {"Appendix": _appendix_of(folder)}).items():
        typer.echo(f"{part}:")
        for name, file in files.items():
            typer.echo(f"  {name:{width}}  {_title_of(file)}")
        typer.echo()
    typer.echo(f"`halo-forge manual PAGE` prints one, and `halo-forge manual WORD` searches. The files are in {folder}")


def _print_page(text: str) -> None:
    if not sys.stdout.isatty():
        typer.echo(text.encode(), nl=False)  # as UTF-8, which a pipe on Windows would not get by default
        return

    from halo_forge.cli.terminal import out  # only a terminal needs rich
    from halo_forge.report.terminal.markdown import TerminalPage

    out().print(TerminalPage(text), crop=False)
