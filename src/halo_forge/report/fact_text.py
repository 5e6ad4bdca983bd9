"""Names the facts about failed episodes, such as "repeated itself", and shows their counts at a terminal."""

from __future__ import annotations

from collections.abc import Iterator

from rich.console import RenderableType
from rich.table import Table

from halo_forge.results.companion_files import stored_outlines
from halo_forge.results.failure_facts import Fact, count_facts
from halo_forge.results.schema import Result
from halo_forge.types.project import NO_CHANGE

FACT_LABELS = {
    Fact.REPEATED: ("repeated itself", "the same command got the same output three times in a row"),
    Fact.NO_CHANGE: ("changed nothing", NO_CHANGE),
    Fact.OTHER_FILES: ("changed other files", "it changed no file that the reference changes"),
    Fact.BROKE_TESTS: ("broke tests", "a test fails that passed before its change"),
    Fact.NETWORK: ("tried the network", "a command needed the network; a workspace has none"),
}
"""The title and the meaning of each fact."""


def fact_lines(result: Result) -> Iterator[RenderableType]:
    """A table of how many failed and passed episodes have each fact, if any failed. It reads the run's samples."""
    if result.agent is None:
        return
    counts = {fact: count for fact, count in count_facts(stored_outlines(result)).items() if count.occurs}
    counts.pop(Fact.NO_CHANGE, None)  # the table of outcomes already shows this as `no_code`
    if not any(count.of_failed for count in counts.values()):
        return
    table = Table(box=None, pad_edge=False, header_style="dim")
    table.add_column("why it failed")
    table.add_column("failed", justify="right", no_wrap=True)
    table.add_column("passed", justify="right", no_wrap=True)
    table.add_column("", style="dim")
    for fact, count in counts.items():
        title, meaning = FACT_LABELS[fact]
        table.add_row(title, f"{count.failed} of {count.of_failed}", f"{count.passed} of {count.of_passed}", meaning)
    yield ""
    yield table
