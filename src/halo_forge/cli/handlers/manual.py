"""Implements `manual`: prints a page of the installed manual, or lists the pages."""

from __future__ import annotations

import sys
from pathlib import Path

import typer

import halo_forge
from halo_forge.cli.commands.tools import ManualOptions
from halo_forge.cli.terminal import out
from halo_forge.errors import UserError, closest, quote

_PACKAGE = Path(halo_forge.__file__).parent
_PLACES = (_PACKAGE / "docs", _PACKAGE.parents[1] / "docs")  # in a wheel, and in a clone
_SECTIONS = ("guide", "reference", "internals")


def run_manual(options: ManualOptions) -> int:
    folder = next((place for place in _PLACES if (place / "reference").is_dir()), None)
    if folder is None:
        raise UserError("this installation has no manual; its pages are in docs/ of halo-forge's repository")

    pages = pages_in(folder)
    if options.page is None:
        _print_list(pages, folder)
    else:
        _print_page(_find(options.page, pages).read_text(encoding="utf-8"))
    return 0


def pages_in(folder: Path) -> dict[str, Path]:
    """The pages by name. The internals have a prefix, because they share names with the reference."""
    files = (file for section in _SECTIONS for file in sorted((folder / section).glob("*.md")) if file.stem != "README")
    return {f"internals/{file.stem}" if file.parent.name == "internals" else file.stem: file for file in files}


def _find(given: str, pages: dict[str, Path]) -> Path:
    """The page with this name. A link or a path from another page works too."""
    path = Path(given.partition("#")[0])
    name = f"internals/{path.stem}" if path.parent.name == "internals" else path.stem
    if name not in pages:
        similar = closest(name, pages)
        advice = f"did you mean {quote(similar)}?" if similar else "`halo-forge manual` lists them"
        raise UserError(f"the manual has no page {quote(given)}; {advice}")
    return pages[name]


def _print_list(pages: dict[str, Path], folder: Path) -> None:
    width = max(map(len, pages))
    for section in _SECTIONS:
        typer.echo(f"{section.capitalize()}:")
        for name, file in pages.items():
            if file.parent.name == section:
                title = file.read_text(encoding="utf-8").partition("\n")[0].removeprefix("# ")
                typer.echo(f"  {name:{width}}  {title}")
        typer.echo()
    typer.echo(f"`halo-forge manual PAGE` prints one. The files are in {folder}")


def _print_page(text: str) -> None:
    if not sys.stdout.isatty():
        typer.echo(text.encode(), nl=False)  # as UTF-8, which a pipe on Windows would not get by default
        return

    from rich.markdown import Markdown

    out().print(Markdown(text, hyperlinks=False))
