"""The sections on agents: how their episodes ended, and why they failed. Several results get a column each."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence

from halo_forge.report.content.agent_text import ENDING_MEANINGS, FACT_LABELS, effort_lines
from halo_forge.report.content.caveat_text import ending_of
from halo_forge.report.content.cells import UNKNOWN, Cell
from halo_forge.report.content.sections.base import Line, ResultSection
from halo_forge.results.failure_facts import EpisodeOutline, Fact, FactCount, count_facts
from halo_forge.results.schema import EndingCount, Result
from halo_forge.types import Caveat, Outcome, Verdict
from halo_forge.types.episode import Ending

type Episodes = Iterable[tuple[EpisodeOutline, Verdict]]


def endings_section(results: Sequence[Result], caveats: Sequence[Caveat]) -> ResultSection:
    """A row for each ending that occurs, with the advice of the `caveats` about it."""
    agents = {result.name: result.agent for result in results if result.agent is not None}
    table = []
    for name in dict.fromkeys([*map(str, Ending), *(name for agent in agents.values() for name in agent.endings)]):
        counts = {model: agent.endings.get(name) for model, agent in agents.items()}
        if not any(counts.values()):
            continue
        advice = dict.fromkeys(caveat.advice for caveat in caveats if ending_of(caveat) == name)
        meaning = "; ".join(filter(None, (ENDING_MEANINGS.get(name), *advice)))
        row = {"ending": Cell(name, meaning, filters={"ending": name})}
        for model, count in counts.items():
            row |= _ending_cells(name, count, model if len(results) > 1 else None)
        table.append(row)
    lines = list(map(Line, effort_lines(results[0]))) if len(results) == 1 else []
    return ResultSection("episodes", "Endings", table, lines)


def _ending_cells(ending: str, count: EndingCount | None, model: str | None) -> dict[str, Cell]:
    """One result's cells: "episodes" and "passed" if it is the only result, otherwise one cell titled `model`."""
    if count is None:
        return {str(model): Cell("0")}
    if model is None:
        return {"episodes": Cell(str(count.episodes)), "passed": Cell(str(count.passed))}
    return {model: Cell(str(count.episodes), f"{count.passed} passed", filters={"ending": ending, "model": model})}


def failure_section(episodes: Mapping[str, Episodes], *, is_detailed: bool) -> ResultSection | None:
    """How many failed and passed episodes have each fact, such as "repeated itself"; ``None`` if none has failed.

    `episodes` has them by the name of their result. They are read once, and not kept.
    """
    failures: set[Outcome] = set()

    def noting_failures(judged: Episodes) -> Iterator[tuple[EpisodeOutline, Verdict]]:
        for outline, verdict in judged:
            if verdict.score == 0:  # a judge error has no score
                failures.add(verdict.outcome)
            yield outline, verdict

    counts = {name: by_fact for name, own in episodes.items() if (by_fact := count_facts(noting_failures(own)))}
    if not failures:
        return None

    outcomes = [outcome.value for outcome in Outcome if outcome in failures]
    table = []
    for fact in Fact:
        is_new = is_detailed or fact is not Fact.NO_CHANGE  # the table of outcomes shows that as `no_code`
        if is_new and any(fact in by_fact and by_fact[fact].occurs for by_fact in counts.values()):
            row = {"why it failed": Cell(*FACT_LABELS[fact], filters={"fact": fact})}
            for model, by_fact in counts.items():
                row |= _fact_cells(fact, by_fact.get(fact), outcomes, model if len(episodes) > 1 else None)
            table.append(row)
    nothing = Line("No episode has any of the facts that halo-forge looks for.", is_aside=True)
    return ResultSection("facts", "Why it failed", table, [nothing] if is_detailed and not table else [])


def _fact_cells(fact: Fact, count: FactCount | None, failures: Sequence[str], model: str | None) -> dict[str, Cell]:
    """One result's cells: "failed" and "passed" if it is the only result, otherwise one cell titled `model`."""
    if count is None:
        return {str(model): Cell(UNKNOWN)}
    failed, passed = f"{count.failed} of {count.of_failed}", f"{count.passed} of {count.of_passed}"
    if model is not None:
        filters = {"fact": fact, "outcome": failures, "model": model}
        return {model: Cell(f"{failed} failed", f"{passed} passed", filters=filters)}
    return {
        "failed": Cell(failed, filters={"fact": fact, "outcome": failures}),
        "passed": Cell(passed, filters={"fact": fact, "outcome": Outcome.ACCEPTED}),
    }
