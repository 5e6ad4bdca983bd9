"""Lays out sentences for a terminal, so that a command in them can be pasted."""

from __future__ import annotations

import re

from rich.console import Group, RenderableType
from rich.text import Text

from halo_forge.report.content.caveat_text import CaveatLine
from halo_forge.types.caveat_kinds import Severity

_STYLES = {Severity.FAULT: "bold red", Severity.WARNING: "yellow", Severity.NOTE: "dim", Severity.HINT: "cyan"}
_COMMAND = re.compile(r" `(halo-forge [^`]*)`[.,] ?")


def labelled(line: CaveatLine) -> Text:
    """A caveat after its coloured label."""
    text = Text.assemble((f"{line.label}: ", _STYLES[line.severity]), line.sentence)
    if "`halo-forge " in line.sentence:  # a command can't be pasted if we break it into lines
        text.no_wrap, text.overflow = True, "ignore"
    return text


def with_whole_commands(sentences: str, style: str = "", label: Text | str = "") -> RenderableType:
    """Sentences for a terminal. Each command gets a line of its own, unbroken, so that it can be pasted."""
    first, *rest = _COMMAND.split(sentences)
    lines = [Text.assemble(label, (first, style))]
    for command, after in zip(rest[::2], rest[1::2], strict=True):
        lines += [Text(f"  {command}", no_wrap=True, overflow="ignore"), Text(after, style)]
    return Group(*filter(None, lines))
