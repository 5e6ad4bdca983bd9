"""Shows a `Leaderboard` at a terminal."""

from __future__ import annotations

from rich.console import Console, Group, RenderableType
from rich.text import Text

from halo_forge.comparison import Leaderboard
from halo_forge.report.caveat_text import compared_lines, remark_line
from halo_forge.report.comparison_terminal import fitted_tables, gate_texts, resource_lines
from halo_forge.report.leaderboard_text import legend, score_tables


def render(board: Leaderboard, console: Console) -> RenderableType:
    """The complete output, top to bottom. The width of `console` decides whether a table has to be split."""
    first, *further = score_tables(board)
    parts: list[RenderableType] = [*(gate_texts(board) or [Text(board.headline, "bold")]), Text()]
    parts += fitted_tables(first, console)
    parts += [Text(line, "dim") for line in legend(board)]
    for table in further:
        parts += [Text(), *fitted_tables(table, console)]
    if caveats := compared_lines(board):
        parts += [Text(), *caveats]
    parts += resource_lines(board, console)
    forced = [Text.assemble(("FORCED, not comparable: ", "bold red"), line) for line in board.forced]
    if forced or board.remarks:
        parts += [Text(), *forced, *map(remark_line, board.remarks)]
    return Group(*parts)
