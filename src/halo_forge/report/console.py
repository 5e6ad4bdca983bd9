"""The console that all output is printed with. It prints every string literally, whoever wrote it.

Rich would read ``dp[i]`` as markup and ``:x:`` as an emoji, and a terminal would obey escape sequences. All three are
disabled here, for every caller. Style output with `rich.text.Text` or ``style=``.
"""

from __future__ import annotations

import re

from rich.console import Console, ConsoleOptions, ConsoleRenderable, RenderHook, RenderResult
from rich.segment import Segment

# Control characters except tab and newline, those that reverse the direction of text, and halves of surrogate pairs.
_UNSAFE = re.compile("[\x00-\x08\x0b-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069\ud800-\udfff]")


class TextConsole(Console):
    """A console without markup, emoji codes and highlighting, which prints control characters as escape sequences."""

    def __init__(self, *, stderr: bool = False) -> None:
        super().__init__(stderr=stderr, markup=False, emoji=False, highlight=False)
        self.push_render_hook(_EscapingHook())


class _EscapingHook(RenderHook):
    def process_renderables(self, renderables: list[ConsoleRenderable]) -> list[ConsoleRenderable]:
        return [_Escaped(renderable) for renderable in renderables]


class _Escaped:
    def __init__(self, renderable: ConsoleRenderable) -> None:
        self._renderable = renderable

    def __rich_console__(self, console: Console, options: ConsoleOptions) -> RenderResult:
        for text, style, control in console.render(self._renderable, options):
            yield Segment(text if control else _UNSAFE.sub(lambda match: ascii(match[0])[1:-1], text), style, control)
