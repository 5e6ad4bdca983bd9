"""Writes the tables and sentences of a comparison or a leaderboard as Markdown, LaTeX and plain text."""

from __future__ import annotations

from collections.abc import Iterator

from halo_forge.comparison import Comparison, GateOutcome, Leaderboard
from halo_forge.errors import pluralise
from halo_forge.report.content.absent_text import absent_rows
from halo_forge.report.content.caveat_text import remark_line
from halo_forge.report.content.cells import Cell, Table
from halo_forge.report.content.comparison_text import OWN_SCORE, against_baseline, comparison_table, endings_table
from halo_forge.report.content.gate_text import gate_lines
from halo_forge.report.content.leaderboard_text import legend, score_tables
from halo_forge.report.content.ranking_summary import compared_lines, practical_lines
from halo_forge.report.content.resource_text import resource_cells, resource_legend, resource_table
from halo_forge.report.escaping import for_latex, for_markdown, printable

_GATE_MARKS = {GateOutcome.PASSED: "✅", GateOutcome.FAILED: "❌", GateOutcome.UNDECIDED: "❔"}


def to_markdown(compared: Comparison | Leaderboard) -> str:
    """A Markdown document: the outcome of the gate, then the scores and the verdict, then the table of resources."""
    (first, *further), legend_lines = _scores_and_legend(compared)
    sentences = [*legend_lines, *_verdict_lines(compared)]
    endings = endings_table(compared) if isinstance(compared, Comparison) else []
    blocks = [
        *(f"{_GATE_MARKS[kind]} **{kind.upper()}**: {for_markdown(line)}" for kind, line in gate_lines(compared)),
        *map(_markdown_table, (_with_absent(first, compared), *further)),
        *([_markdown_table(endings)] if endings else []),
        *map(for_markdown, [*sentences, *_warnings_and_notes(compared, has_endings=bool(endings))]),
    ]
    if resources := resource_table(compared):
        blocks += [_markdown_table(resources), *map(for_markdown, resource_legend(compared))]
    return "\n\n".join(blocks) + "\n"


def to_latex(compared: Comparison | Leaderboard) -> str:
    """LaTeX booktabs tables. The resource columns are added to the first table, and sentences become comments."""
    (first, *further), legend_lines = _scores_and_legend(compared)
    sentences = [*_verdict_lines(compared), *legend_lines]
    gate = [f"{outcome.upper()}: {line}" for outcome, line in gate_lines(compared)]
    comments = [
        f"% {printable(line)}"
        for line in (*gate, *sentences, *resource_legend(compared), *_warnings_and_notes(compared))
    ]
    first = [scores | resources for scores, resources in zip(first, resource_cells(compared).values(), strict=True)]
    first = _with_absent(first, compared)
    return "\n".join([*comments, *(line for table in (first, *further) for line in _latex_table(table))]) + "\n"


def to_plain_text(compared: Comparison | Leaderboard) -> str:
    """What `print` shows: the verdict, a line with each model's score, and the number of notes."""
    (table, *_), _ = _scores_and_legend(compared)
    table = _with_absent(table, compared)
    name, score, *_ = (title for title in table[0] if title not in ("rank", OWN_SCORE))
    width = max(len(row[name].value) for row in table)
    verdict = [f"{outcome.upper()}: {line}" for outcome, line in gate_lines(compared)] or [compared.headline]
    rows = [f"{row[name].value:{width}}  {row[score].value:>8}  {row[score].below}".rstrip() for row in table]
    lines = [*verdict, f"{'':{width}}  {score:>8}", *rows]
    if count := len(compared.caveats) + len(compared.forced) + len(compared.remarks):
        lines.append(f"{pluralise(count, 'note')}: see .caveats, .forced and .remarks")
    return "\n".join(map(printable, lines))


def _scores_and_legend(compared: Comparison | Leaderboard) -> tuple[list[Table], list[str]]:
    if isinstance(compared, Leaderboard):
        return score_tables(compared), legend(compared)
    return [comparison_table(compared)], []


def _with_absent(table: Table, compared: Comparison | Leaderboard) -> Table:
    """The table of scores with a row for each model that has none."""
    name_title, score_title, *_ = (title for title in table[0] if title not in ("rank", OWN_SCORE))
    empty = dict.fromkeys(table[0], Cell(""))
    rows = absent_rows(compared)
    return [*table, *(empty | {name_title: Cell(name), score_title: Cell("no score", why)} for name, why in rows)]


def _verdict_lines(compared: Comparison | Leaderboard) -> list[str]:
    """The headline and, for one benchmark, each difference from the baseline. Empty with ``--require``."""
    if compared.gate is not None:
        return []
    differences = against_baseline(compared) if isinstance(compared, Comparison) else []
    return [compared.headline, *practical_lines(compared), *(line for _, line in differences)]


def _warnings_and_notes(compared: Comparison | Leaderboard, *, has_endings: bool = False) -> Iterator[str]:
    yield from map(str, compared_lines(compared, has_endings=has_endings))
    yield from (f"FORCED, not comparable: {line}" for line in compared.forced)
    yield from (str(remark_line(line)) for line in compared.remarks)


def _markdown_table(table: Table) -> str:
    titles, *rows = ([for_markdown(text) for text in line] for line in _lines(table))
    return "\n".join(f"| {' | '.join(line)} |" for line in (titles, ["---", *["---:"] * (len(titles) - 1)], *rows))


def _latex_table(table: Table) -> list[str]:
    titles, *rows = (" & ".join(map(for_latex, line)) + r" \\" for line in _lines(table))
    begin = rf"\begin{{tabular}}{{l{'r' * (len(table[0]) - 1)}}}"
    return [begin, r"\toprule", titles, r"\midrule", *rows, r"\bottomrule", r"\end{tabular}"]


def _lines(table: Table) -> Iterator[list[str]]:
    """Yield a table as lists of strings: the column titles, then each row, with a cell's qualifier in parentheses."""
    yield list(table[0])
    for row in table:
        yield [f"{cell.value} ({cell.below})" if cell.below else cell.value for cell in row.values()]
