"""Says that cut answers leave a comparison open, and how to finish them."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from halo_forge._util.privacy import with_home
from halo_forge.comparison.cut_answers import chosen_limit, cut_counts
from halo_forge.comparison.limited_episodes import episode_limit, limited_counts, lower_limits, unequal_limits
from halo_forge.comparison.types import Comparison
from halo_forge.errors import pluralise
from halo_forge.host import shell_join, shell_quote
from halo_forge.results.caveats.finding import caveats_of
from halo_forge.results.caveats.limit_advice import can_finish, higher_limit
from halo_forge.results.schema import Result
from halo_forge.results.tries import first_try
from halo_forge.types.episode import LIMIT_ENDINGS, AgentFormat, Ending

_LIMIT_NAMES = {Ending.STEP_LIMIT: "step limit", Ending.CONTEXT_FULL: "context", Ending.COST_LIMIT: "cost limit"}


def measure_within_limit(comparison: Comparison) -> str:
    return comparison.measure() + within_limit([row.result for row in comparison.rows])


def within_limit(results: Sequence[Result]) -> str:
    """`` within 512 tokens`` or `` within 100 steps``, if all results share a limit that made a sample fail."""
    limit = chosen_limit(results)
    if limit is not None and any(map(cut_counts, results)):
        return f" within {limit:,} tokens"
    if len(results) < 2:
        return ""

    unequal = unequal_limits(results)
    shared = []
    for ending in LIMIT_ENDINGS:
        if ending not in unequal and (limited := [one for one in results if limited_counts(one, ending)]):
            shared.append(_limit_text(limited[0], ending))
    return f" within {' and '.join(shared)}" if shared else ""


def _limit_text(result: Result, ending: Ending) -> str:
    limit = episode_limit(result, ending)
    if limit is None:
        return f"the {_LIMIT_NAMES[ending]}"
    if ending is Ending.STEP_LIMIT:
        return pluralise(int(limit), "step")
    return f"${limit:g} an episode" if ending is Ending.COST_LIMIT else f"a context of {limit:,} tokens"


def cut_clause(results: Sequence[Result]) -> str:
    """``63 answers of a and 2 of b were cut``."""
    totals = ((one.name, sum(counts.values())) for one in results if (counts := cut_counts(one, results)))
    (name, count), *others = totals
    are_episodes = bool(unequal_limits(results))
    first = f"{pluralise(count, 'episode' if are_episodes else 'answer')} of {name}"
    listed = " and ".join([first, *(f"{more} of {other}" for other, more in others)])
    return (
        f"{listed} {'was' if count == 1 and not others else 'were'} cut{' by unequal limits' if are_episodes else ''}"
    )


def how_to_finish(results: Sequence[Result]) -> str:
    """A sentence with what finishes the cut answers of each result."""
    if rises := list(_equalising(results)):
        return f"For a verdict, {', and '.join(rises)}, or measure all with the lower limit."
    steps = dict.fromkeys(_step(first_try(result)) for result in results if cut_counts(result))
    return f"To finish them, {', and '.join(steps)}."


def _equalising(results: Sequence[Result]) -> Iterator[str]:
    """What gives each agent the highest of the limits that have ended episodes."""
    agents = [result for result in results if result.run_record.agent]
    for ending in unequal_limits(agents):
        lower = [one for one in agents if ending in lower_limits(one, agents)]
        highest = next((one for one in agents if one not in lower), agents[0])
        if affected := [one for one in lower if limited_counts(one, ending)]:
            limit = episode_limit(highest, ending)
            value = "" if limit is None else f" ({limit:,.10g})"
            names = " and ".join(one.name for one in affected)
            where = " in a new run" if any(_needs_new_run(one, ending) for one in affected) else ""
            yield f"raise the {_LIMIT_NAMES[ending]} of {names} to that of {highest.name}{value}{where}"


def _needs_new_run(result: Result, ending: Ending) -> bool:
    # A run that has not counted its limited episodes by problem has not stored `Step.echo` either.
    lacks_counts = not any(count.limited for count in (result.problems or {}).values())
    lacks_echo = lacks_counts and result.run_record.agent.format == AgentFormat.TOOLS
    return bool(result.run_record.agent.program) or (lacks_echo and ending is not Ending.STEP_LIMIT)


def _step(result: Result) -> str:
    kinds = {caveat.kind for caveat in caveats_of(result)}
    if kinds.isdisjoint(("cut_off", "only_reasoning")):
        return f"measure {result.name} with a longer context{' or a higher cap' if 'output_cap' in kinds else ''}"
    option = shell_join(word for pair in higher_limit(result).items() for word in pair)
    if not can_finish(result):
        option += " --fresh"

    run = result.run_record
    if not run.is_generated:
        return f"repeat the benchmark run that wrote {run.samples_file.name} with {option}"
    if run.looks and run.part_of is None:
        return f"repeat benchmark decide with {option}"
    path = run.part_of or result.path
    if run.options is None or not path:
        return f"repeat the benchmark run of {path or result.name} with {option}"
    words = [with_home(word) for word in run.options if word.partition("=")[0] not in higher_limit(result)]
    return f"run `halo-forge benchmark run {shell_join(words)} {option} --output {shell_quote(path)}`"
