"""The console that all output is printed with. It prints every string literally, whoever wrote it.

Rich would read ``dp[i]`` as markup and ``:x:`` as an emoji, and a terminal would obey escape sequences. All three are
disabled here, for every caller. Style output with `rich.text.Text` or ``style=``.
"""

from __future__ import annotations

import re
import shlex
import textwrap

from rich.console import Console, ConsoleOptions, ConsoleRenderable, RenderHook, RenderResult
from rich.segment import Segment

from halo_forge.host import as_typed, user_shell

# Control characters except tab and newline, those that reverse the direction of text, and halves of surrogate pairs.
_UNSAFE = re.compile("[\x00-\x08\x0b-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069\ud800-\udfff]")
# A command in a sentence: in backticks, or up to the next clause. A line break in it would keep it from being pasted.
_COMMAND = re.compile(r"`[^`\n]+`|(?<=: )(?:\S*halo-forge|\S*python\S* -m|pip|uv|apt|apt-get|npm) [^;\n]+")
_KEPT_SPACE = "\0"  # stands for a space at which no line may break


class TextConsole(Console):
    """A console without markup, emoji codes and highlighting, which prints control characters as escape sequences."""

    def __init__(self, *, stderr: bool = False) -> None:
        super().__init__(stderr=stderr, markup=False, emoji=False, highlight=False)
        self.push_render_hook(_EscapingHook())


def wrapped(text: str, console: Console, indent: str = "") -> str:
    """A message in lines that fit a terminal, broken only between words. For a file or a pipe, it stays one line."""
    text = as_typed(text)
    if not console.is_terminal or _KEPT_SPACE in text:
        return text
    text = _COMMAND.sub(lambda command: command[0].replace(" ", _KEPT_SPACE), text)
    lines = (_fill(line, console.width, indent) for line in text.split("\n"))
    return "\n".join(lines).replace(_KEPT_SPACE, " ")


def next_step(description: str, command: str, console: Console) -> str:
    """The lines that suggest a command. At a terminal, a long one continues after backslashes, as in a script."""
    indent = " " * len("next     ")
    words = shlex.split(command) if console.is_terminal and user_shell() == "sh" else []
    lines = [] if words else [command]
    for word in map(shlex.quote, words):
        if lines and len(f"{indent}{lines[-1]} {word} \\") <= console.width:
            lines[-1] += f" {word}"
        else:
            lines.append(word)
    return wrapped(f"next     {description}", console, indent) + f"\n{indent}" + f" \\\n{indent}".join(lines)


def _fill(line: str, width: int, indent: str) -> str:
    return textwrap.fill(line, width, subsequent_indent=indent, break_long_words=False, break_on_hyphens=False)


class _EscapingHook(RenderHook):
    def process_renderables(self, renderables: list[ConsoleRenderable]) -> list[ConsoleRenderable]:
        return [_Escaped(renderable) for renderable in renderables]


class _Escaped:
    def __init__(self, renderable: ConsoleRenderable) -> None:
        self._renderable = renderable

    def __rich_console__(self, console: Console, options: ConsoleOptions) -> RenderResult:
        for text, style, control in console.render(self._renderable, options):
            shown = text if control else _UNSAFE.sub(lambda match: ascii(match[0])[1:-1], as_typed(text))
            yield Segment(shown, style, control)
