"""Shows the summary of a RAFT run at a terminal."""

from __future__ import annotations

from collections.abc import Iterator

from rich.console import Console, RenderableType
from rich.padding import Padding
from rich.text import Text

from halo_forge._util.verbose import is_verbose
from halo_forge.report.content.cause_text import raft_cause_content
from halo_forge.report.content.cells import Table
from halo_forge.report.content.raft_text import (
    all_differences,
    cycle_table,
    difference_in_words,
    headline,
    measure_table,
    pair_label,
    sentences,
    verdict_sentence,
    warning_lines,
)
from halo_forge.report.terminal.comparison import cause_blocks, fitted_tables, paragraphs
from halo_forge.results.raft_run import BETTER, WORSE, PairedDifference, read_run
from halo_forge.types import JSONObject

_VERDICT_STYLES = {BETTER: "green", WORSE: "red"}
_DETAILS = ("energy", "steps", "time", "generated", "compile rate")  # the least needed columns first


def render(summary: JSONObject, console: Console) -> RenderableType:
    """Render a summary of `halo_forge.training.raft.summary`. Tables are split if the window is too narrow."""
    run = read_run(summary)
    cycles, warnings = cycle_table(run), list(warning_lines(run, is_brief=not is_verbose()))
    shown_cycles = cycles if is_verbose() else _narrowed(cycles, console)
    tables = fitted_tables(shown_cycles, console) + fitted_tables(measure_table(run), console)

    notes = list(map(Text, sentences(run)))
    if shown_cycles != cycles or warnings != list(warning_lines(run)):
        notes.append(Text("--verbose shows all columns, and the warnings of every set.", "dim"))
    return paragraphs(
        [Text(verdict_sentence(run), "bold"), Text(headline(run))],
        *([table] for table in tables),
        warnings,
        *(_pair_lines(pair, differences) for pair, differences in all_differences(run).items()),
        *cause_blocks(raft_cause_content(run)),
        notes,
    )


def _pair_lines(pair: str, differences: list[PairedDifference]) -> Iterator[RenderableType]:
    yield Text(pair_label(pair), "bold")
    for difference in differences:
        line = Text(difference_in_words(difference), _VERDICT_STYLES.get(difference.verdict, ""))
        yield Padding.indent(line, 2)


def _narrowed(cycles: Table, console: Console) -> Table:
    """The table of cycles without as many of its details as keep it from fitting the window."""
    for title in _DETAILS:
        if len(fitted_tables(cycles, console)) > 1:
            cycles = [{name: cell for name, cell in row.items() if name != title} for row in cycles]
    return cycles
