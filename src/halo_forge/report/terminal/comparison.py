"""Shows a `Comparison` or a `Leaderboard` at a terminal: first the verdict, then the table and the details."""

from __future__ import annotations

import re
import textwrap
from collections.abc import Callable, Container, Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import groupby

from rich.console import Console, Group, RenderableType
from rich.measure import Measurement
from rich.table import Table
from rich.text import Text

from halo_forge._util.verbose import is_verbose
from halo_forge.comparison.board import Leaderboard
from halo_forge.comparison.gate import GateOutcome
from halo_forge.comparison.types import Comparison, Pair
from halo_forge.errors import pluralise
from halo_forge.report.content.absent_text import NO_SCORE, absent_rows
from halo_forge.report.content.cause_text import CauseContent, cause_content, needless_hints
from halo_forge.report.content.caveat_text import CaveatLine, remark_line
from halo_forge.report.content.cells import Cell, rate_cell
from halo_forge.report.content.cells import Table as CellTable
from halo_forge.report.content.comparison_text import (
    against_baseline,
    best_first,
    comparison_table,
    conclusions,
    endings_table,
    per_problem_lines,
    rerun_sentence,
    what_is_missing,
)
from halo_forge.report.content.gate_text import WORST_FIRST, gate_lines
from halo_forge.report.content.leaderboard_text import legend, score_tables
from halo_forge.report.content.numbers import format_points
from halo_forge.report.content.ranking_summary import ScoreLine, compared_lines, practical_lines, scope, score_lines
from halo_forge.report.content.ranking_text import shows_differences
from halo_forge.report.content.resource_text import (
    amounts_line,
    differs_clearly,
    main_trade_offs,
    resource_legend,
    resource_table,
    score_title,
    shown_trade_offs,
)
from halo_forge.report.content.sections.causes import stage_section
from halo_forge.report.escaping import printable
from halo_forge.report.terminal.result import laid_out
from halo_forge.report.terminal.review import review_lines
from halo_forge.report.terminal.sentences import labelled, with_whole_commands
from halo_forge.report.terminal.tables import number_table

_MAX_CATEGORY_COLUMNS = 4  # maximum number of results side by side
_MAX_NAME_WIDTH = 32
_TITLE_WIDTH = 13  # of a ranking's columns
_COST_COLUMNS = ("tokens", "tokens in", "tokens out", "time", "energy")
_TONE_STYLES = {"better": "green", "worse": "red", "leading": "bold blue", "heading": "dim"}
_GATE_STYLES = {GateOutcome.PASSED: "bold green", GateOutcome.FAILED: "bold red", GateOutcome.UNDECIDED: "bold yellow"}
_UNBOUNDED_WIDTH = 10_000  # in characters; used to measure a table's natural width


def render(comparison: Comparison, console: Console) -> RenderableType:
    """The output, top to bottom. Without ``--verbose``, it has only what fits one screen for a few results."""
    shows_details = is_verbose() or len(comparison.rows) <= 2
    has_pair = shows_differences(comparison) and (shows_details or comparison.gate is not None)
    pair = _pair_to_detail(comparison) if has_pair else None
    causes = cause_content(comparison, is_detailed=is_verbose())
    return paragraphs(
        gate_texts(comparison) or _heading(comparison),
        _ranking_tables(comparison, console) or _full_table(comparison, console),
        _absent_table(comparison),
        fitted_tables(endings_table(comparison), console),
        compared_lines(comparison, has_endings=True, without=needless_hints(comparison, causes)),
        map(Text, _sentences(comparison)) if comparison.gate is None else [],
        [] if pair is None else map(Text, per_problem_lines(pair, is_brief=not is_verbose())),
        *cause_blocks(causes),
        resource_lines(comparison, console),
        [_category_table(comparison)] if comparison.categories and shows_details else [],
        _warnings(comparison),
        review_lines([row.result for row in comparison.rows]),
        [] if shows_details else [Text("--verbose shows all details. The JSON output has all pairs.", "dim")],
    )


def render_leaderboard(board: Leaderboard, console: Console) -> RenderableType:
    """The output for a leaderboard, top to bottom. The width of `console` decides whether a table has to be split."""
    main_table, *other_tables = score_tables(board)
    forced = [Text.assemble(("FORCED, not comparable: ", "bold red"), line) for line in board.forced]
    return paragraphs(
        gate_texts(board) or _heading(board),
        [
            *(_ranking_tables(board, console) or fitted_tables(main_table, console)),
            *(Text(line, "dim") for line in legend(board)),
        ],
        _absent_table(board),
        *(fitted_tables(table, console) for table in other_tables),
        compared_lines(board),
        resource_lines(board, console),
        [*forced, *map(remark_line, board.remarks)],
    )


def _heading(compared: Comparison | Leaderboard) -> Iterator[RenderableType]:
    yield with_whole_commands(compared.headline, "bold")
    yield from map(Text, practical_lines(compared))
    if compared.absent or (compared.ranking and (isinstance(compared, Leaderboard) or not shows_differences(compared))):
        yield Text(scope(compared), "dim")


def _full_table(comparison: Comparison, console: Console) -> Sequence[RenderableType]:
    """The table with all rates. For two models, a rate that does not fit gets a line instead of a second table."""
    rows = comparison_table(comparison)
    tables = fitted_tables(rows, console, optional=() if is_verbose() else _COST_COLUMNS)
    if len(rows) != 2 or is_verbose():
        return tables

    def line(title: str) -> Text:
        cells = ((row["model"].value, row[title]) for row in rows)
        parts = (f"{cell.value}{f' ({cell.below})' if cell.below else ''} for {name}" for name, cell in cells)
        return Text(f"{title}: {', '.join(parts)}")

    titles = (str(column.header) for table in tables[1:] for column in table.columns[1:])
    return [tables[0], *(line(title) for title in titles if title not in _COST_COLUMNS)]


def _ranking_tables(compared: Comparison | Leaderboard, console: Console) -> Sequence[RenderableType]:
    """A ranking with one line for each model; nothing if the full table is needed."""
    if is_verbose() or shows_differences(compared):
        return []
    lines, title = score_lines(compared), score_title(compared)

    def score(line: ScoreLine) -> dict[str, Cell]:
        value = Cell(line.score.value, tone="leading" if line.is_leading else "")
        return line.before | {title: value, "95% interval": Cell(line.score.below.replace("%", ""))}

    whole = fitted_tables(_grouped(lines, lambda line: score(line) | line.details | line.costs), console)
    if len(whole) == 1 or not lines[0].details:
        return whole
    main = fitted_tables(_grouped(lines, lambda line: score(line) | line.costs), console)
    return [*main, Text(), *fitted_tables(_grouped(lines, lambda line: line.details), console)]


def _absent_table(compared: Comparison | Leaderboard) -> list[RenderableType]:
    """A row for each model without a score, with the reason."""
    if not compared.absent:
        return []
    table = Table.grid(padding=(0, 0, 0, 3), pad_edge=True)
    table.add_column(overflow="fold")
    table.add_column(overflow="fold")
    for name, reason in absent_rows(compared):
        table.add_row(Text(_wrapped_name(printable(name))), Text(printable(reason)))
    return [Text(NO_SCORE, "yellow"), table]


def _grouped(lines: Sequence[ScoreLine], cells_of: Callable[[ScoreLine], dict[str, Cell]]) -> CellTable:
    """A row for each line, and one for the heading of each group."""
    titles = [textwrap.fill(title, _TITLE_WIDTH, break_long_words=False) for title in cells_of(lines[0])]
    rows = []
    for group, members in groupby(lines, key=lambda line: line.group):
        rows.append({"model": Cell(group, tone="heading"), **dict.fromkeys(titles, Cell(""))})
        for line in members:
            name = Cell(f"{line.rank or '':>2} {line.name}", tone="leading" if line.is_leading else "")
            rows.append({"model": name, **dict(zip(titles, cells_of(line).values(), strict=True))})
    return rows


def paragraphs(first: Iterable[RenderableType], *others: Iterable[RenderableType | CaveatLine]) -> Group:
    """Blocks of output with an empty line between them. Empty blocks are skipped."""
    parts = list(first)
    for block in others:
        if lines := [labelled(line) if isinstance(line, CaveatLine) else line for line in block]:
            parts += [Text(), *lines]
    return Group(*parts)


def resource_lines(compared: Comparison | Leaderboard, console: Console) -> list[RenderableType]:
    """The table of size, memory, speed, energy and cost; nothing if the models hardly differ in them.

    Two models get a line for each clear difference instead, so that their scores are in only one table.
    """
    table = resource_table(compared)
    news = [item for item in shown_trade_offs(compared) if differs_clearly(item)]
    if len(compared.models) == 2 and not is_verbose():
        return [Text(amounts_line(item, compared.models)) for item in news]
    if not shows_differences(compared):  # the ranking has columns of its own
        units = {item.resource.unit for item in main_trade_offs(compared)}
        news = [item for item in news if item.resource.unit not in units]
    if not table or not (is_verbose() or news):
        return []
    return [*fitted_tables(table, console), *(Text(line, "dim") for line in resource_legend(compared))]


def gate_texts(comparison: Comparison | Leaderboard) -> list[RenderableType]:
    """One coloured line per model with its outcome of ``--require``."""
    return [
        with_whole_commands(line, label=Text(f"{outcome.upper()}: ", _GATE_STYLES[outcome]))
        for outcome, line in gate_lines(comparison)
    ]


def fitted_tables(rows: CellTable, console: Console, optional: Container[str] = ()) -> list[Table]:
    """One table, or several if the window is too narrow. Each has the first column and as many others as fit.

    A column whose title is in `optional` is left out if it does not fit.
    """
    if not rows:
        return []
    name_title, *titles = rows[0]
    unbounded_options = console.options.update(width=_UNBOUNDED_WIDTH)
    tables: list[Table] = []
    fitting_titles = [name_title]
    for title in titles:
        wider_table = _table(rows, [*fitting_titles, title])
        if len(fitting_titles) > 1 and Measurement.get(console, unbounded_options, wider_table).maximum > console.width:
            if title in optional:
                continue
            tables.append(_table(rows, fitting_titles))
            fitting_titles = [name_title]
        fitting_titles.append(title)
    return [*tables, _table(rows, fitting_titles)]


def _table(rows: CellTable, titles: Sequence[str]) -> Table:
    table = number_table(*titles)
    table.columns[0].max_width = _MAX_NAME_WIDTH
    table.columns[0].overflow = "fold"
    for column in table.columns[1:]:
        column.no_wrap = True
    for row in rows:
        name, *others = (row[title] for title in titles)
        table.add_row(_cell(replace(name, value=_wrapped_name(name.value))), *map(_cell, others))
    return table


def _wrapped_name(name: str) -> str:
    """A long name in lines that end at its separators, so that it need not break inside a word."""
    lines = [""]
    # "Qwen/Coder-7B" gives "Qwen/", "Coder-" and "7B". A sweep's "top_p=1" stays whole.
    for part in re.split(r"(?<=[-/ ])|(?<=_)(?!\w*=)", name):
        if lines[-1] and len(lines[-1] + part) > _MAX_NAME_WIDTH:
            lines.append("")
        lines[-1] += part
    return "\n".join(lines)


def _cell(cell: Cell) -> Text:
    return Text.assemble((cell.value, _TONE_STYLES.get(cell.tone, "")), "\n" if cell.below else "", (cell.below, "dim"))


def _pair_to_detail(comparison: Comparison) -> Pair | None:
    """The pair of results whose gained and lost problems are listed; ``None`` if there is none.

    It is the baseline and the best result that shares problems with it; with ``--require``, the worst outcome instead.
    """
    names = [row.result.name for row in best_first(comparison)]
    if comparison.gate is not None:
        models = sorted(comparison.gate.candidates, key=lambda model: WORST_FIRST.index(model.outcome))
        names = [model.name for model in models]
    return next((pair for name in names if (pair := comparison.against_baseline(name)) and pair.problems), None)


def _sentences(comparison: Comparison) -> Iterator[str]:
    """What the headline and the table leave open. With ``--verbose``, also each test in full."""
    baseline_pairs = against_baseline(comparison)
    if not is_verbose():
        if len(baseline_pairs) == 1:
            yield from filter(None, [what_is_missing(baseline_pairs[0][0])])
        elif any(pair.distinguishable or pair.why_not for pair in comparison.pairs):
            yield from conclusions(comparison)
        return

    for pair, line in baseline_pairs:
        yield line
        if len(baseline_pairs) == 1 and pair.rerun_se is not None:
            yield rerun_sentence(pair)
    if len(baseline_pairs) > 1:
        yield f"All {len(comparison.pairs)} pairs, with the problems that differ: --format json, or --output FILE"


def cause_blocks(causes: CauseContent | None) -> Iterator[Iterable[RenderableType]]:
    """The tables of the causes of failures: over the stages, and those that have changed."""
    if causes is not None:
        yield laid_out(stage_section(causes.stages, causes.problems, is_detailed=is_verbose()))
        yield laid_out(causes.changes)


def _category_table(comparison: Comparison) -> Table:
    names = [row.result.name for row in comparison.rows if row.result.name in comparison.categories[0].pass_at_k]
    column_names = sorted(names, key=lambda name: name != comparison.baseline)  # differences are against the baseline
    if not shows_differences(comparison):
        column_names = list(comparison.ranking)[:_MAX_CATEGORY_COLUMNS]
    elif len(names) > _MAX_CATEGORY_COLUMNS:  # the baseline and the best of the others, because more would not fit
        pair = _pair_to_detail(comparison)
        column_names = [best_first(comparison)[0].result.name] if pair is None else [pair.b, pair.a]
    table = number_table("category", "problems", *(f"{name}\n{comparison.measure()}" for name in column_names))
    table.columns[0].no_wrap = True
    if len(column_names) == 2:
        table.add_column("difference\n(not tested)", justify="right")
    for category in comparison.categories:
        rates = [category.pass_at_k[name] for name in column_names]
        cells: list[Text | str] = [_cell(rate_cell(rate)) for rate in rates]
        if len(column_names) == 2:
            base, other = (rate.value for rate in rates)
            cells.append("" if base is None or other is None else f"{format_points(other - base)} pts")
        table.add_row(category.name, str(category.problems), *cells)
    return table


def _warnings(comparison: Comparison) -> Iterator[RenderableType | CaveatLine]:
    if comparison.forced:
        problems = pluralise(max((row.total or 0 for row in comparison.rows if row.samples), default=0), "problem")
        yield Text(f"FORCED: these results are not comparable (what they have in common: {problems})", "bold red")
        yield from (Text(f"  {line}") for line in comparison.forced)
    yield from map(remark_line, comparison.remarks)
