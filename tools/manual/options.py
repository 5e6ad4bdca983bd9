"""The page of options, made from the same records as ``--help``."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Iterable, Iterator
from typing import Any

import typer

from halo_forge.cli.app import app
from halo_forge.errors import pluralise

_INTRODUCTION = """\
# Options

An option that several commands share is described once, under the first command that has it.
`halo-forge COMMAND --help` lists all options of one command.
"""
_DEFAULT = re.compile(r"\s*\[default: (.*)\]$")

Record = tuple[str, str]
"""An option's usage, such as ``-m, --model MODEL``, and its help."""


class _Recorder:
    """Takes the place of click's help formatter, and keeps a command's options in the order of its help."""

    def __init__(self) -> None:
        self.records: list[Record] = []

    def section(self, heading: str) -> contextlib.AbstractContextManager[None]:
        return contextlib.nullcontext()

    def write_dl(self, records: Iterable[Record], **layout: int) -> None:
        self.records += [record for record in records if record[0] not in ("-h, --help", "-h", "--help")]


def page() -> str:
    """The whole page, as Markdown."""
    described: set[Record] = set()
    root = typer.main.get_command(app)
    sections = [_section(name, context, described) for name, context in _commands(root, "halo-forge", None)]
    return "\n".join([_INTRODUCTION, *sections])


def _commands(command: Any, name: str, parent: Any) -> Iterator[tuple[str, Any]]:
    """The name and the context of each command that has no subcommands."""
    context = command.context_class(command, info_name=name, parent=parent, **command.context_settings)
    if not hasattr(command, "commands"):
        yield context.command_path.removeprefix("halo-forge "), context
        return
    # `benchmark run` has most of the shared options, so they are described there.
    for child in sorted(command.commands, key=lambda child: child != "benchmark"):
        yield from _commands(command.commands[child], child, context)


def _section(name: str, context: Any, described: set[Record]) -> str:
    """One command's section, without the options that are `described` already. Its own are added to those."""
    recorder = _Recorder()
    context.command.format_options(context, recorder)
    rows = [_row(*record) for record in recorder.records if record not in described]
    described.update(recorder.records)

    parts = [f"## {name}", _text(context.command.help.split("\n\n")[0])]
    if rows:
        parts.append("\n".join(["| option | meaning | default |", "|---|---|---|", *rows]))
    if shared := len(recorder.records) - len(rows):
        parts.append(f"It also takes {pluralise(shared, 'option')} of the commands above.")
    return "\n\n".join(parts) + "\n"


def _row(usage: str, help_text: str) -> str:
    default = _DEFAULT.search(help_text)
    cells = [f"`{usage}`", _text(_DEFAULT.sub("", help_text)), _text(default[1]) if default else ""]
    return "| " + " | ".join(cell.replace("|", r"\|") for cell in cells) + " |"


def _text(help_text: str) -> str:
    """Help as one line of Markdown. Outside of code, characters that would be markup are escaped."""
    pieces = re.split(r"(`[^`]*`)", " ".join(help_text.split()))
    return "".join(piece if piece.startswith("`") else re.sub(r"([<*])", r"\\\1", piece) for piece in pieces)
