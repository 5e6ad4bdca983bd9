"""Shows a `Leaderboard` at a terminal."""

from __future__ import annotations

from rich.console import Console, RenderableType
from rich.text import Text

from halo_forge.comparison import Leaderboard
from halo_forge.report.caveat_text import compared_lines, remark_line
from halo_forge.report.comparison_terminal import fitted_tables, gate_texts, paragraphs, resource_lines
from halo_forge.report.leaderboard_text import legend, score_tables


def render(board: Leaderboard, console: Console) -> RenderableType:
    """The complete output, top to bottom. The width of `console` decides whether a table has to be split."""
    main_table, *other_tables = score_tables(board)
    forced = [Text.assemble(("FORCED, not comparable: ", "bold red"), line) for line in board.forced]
    return paragraphs(
        gate_texts(board) or [Text(board.headline, "bold")],
        [*fitted_tables(main_table, console), *(Text(line, "dim") for line in legend(board))],
        *(fitted_tables(table, console) for table in other_tables),
        compared_lines(board),
        resource_lines(board, console),
        [*forced, *map(remark_line, board.remarks)],
    )
