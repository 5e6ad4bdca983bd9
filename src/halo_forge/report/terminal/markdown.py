"""Renders a page of the manual for a terminal."""

from __future__ import annotations

from typing import ClassVar

from rich.console import Console, ConsoleOptions, RenderResult
from rich.markdown import CodeBlock, Markdown, MarkdownElement, TableElement
from rich.syntax import Syntax
from rich.table import Table


class _WholeTable(TableElement):
    """A table that breaks a long word, such as an option or a URL. rich's own cuts it off."""

    def __rich_console__(self, console: Console, options: ConsoleOptions) -> RenderResult:
        for table in super().__rich_console__(console, options):
            if isinstance(table, Table):
                for column in table.columns:
                    column.overflow = "fold"
            yield table


class _WholeLines(CodeBlock):
    """A code block whose long lines only the terminal wraps, so that a command can be copied."""

    def __rich_console__(self, console: Console, options: ConsoleOptions) -> RenderResult:
        code = str(self.text).rstrip()
        for line in Syntax(code, self.lexer_name, theme="ansi_dark").highlight(code).split():
            yield from line.render(console, end="\n")


class TerminalPage(Markdown):
    """A page for a terminal. A link shows its target, which `halo-forge manual` takes as its argument."""

    elements: ClassVar[dict[str, type[MarkdownElement]]] = {
        **Markdown.elements,
        "table_open": _WholeTable,
        "fence": _WholeLines,
    }

    def __init__(self, text: str) -> None:
        super().__init__(text, hyperlinks=False)
