"""Says that cut answers leave a comparison open, and how to finish them."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterable, Sequence

from rich.console import Group, RenderableType
from rich.text import Text

from halo_forge._util.privacy import with_home
from halo_forge.comparison.cut_answers import chosen_limit, cut_counts
from halo_forge.comparison.types import Comparison
from halo_forge.errors import pluralise
from halo_forge.results.caveats import caveats_of
from halo_forge.results.revisions import is_generated
from halo_forge.results.schema import Result
from halo_forge.results.token_limits import can_finish, higher_limit
from halo_forge.results.tries import first_try

_COMMAND = re.compile(r" `(halo-forge [^`]*)`[.,] ?")


def with_whole_commands(sentences: str, style: str = "", label: Text | str = "") -> RenderableType:
    """Sentences for a terminal. Each command gets a line of its own, unbroken, so that it can be pasted."""
    first, *rest = _COMMAND.split(sentences)
    lines = [Text.assemble(label, (first, style))]
    for command, after in zip(rest[::2], rest[1::2], strict=True):
        lines += [Text(f"  {command}", no_wrap=True, overflow="ignore"), Text(after, style)]
    return Group(*filter(None, lines))


def measure_within_limit(comparison: Comparison) -> str:
    return comparison.measure() + within_limit([row.result for row in comparison.rows])


def within_limit(results: Sequence[Result]) -> str:
    """`` within 512 tokens``, if the user chose that limit for all results and it cut an answer; else ""."""
    limit = chosen_limit(results)
    return f" within {limit:,} tokens" if limit is not None and any(map(cut_counts, results)) else ""


def cut_clause(results: Iterable[Result]) -> str:
    """``63 answers of a and 2 of b were cut``."""
    (name, count), *others = ((one.name, sum(counts.values())) for one in results if (counts := cut_counts(one)))
    listed = " and ".join(
        [f"{pluralise(count, 'answer')} of {name}", *(f"{more} of {other}" for other, more in others)]
    )
    return f"{listed} {'was' if count == 1 and not others else 'were'} cut"


def how_to_finish(results: Iterable[Result]) -> str:
    """A sentence with what finishes the cut answers of each result."""
    steps = dict.fromkeys(_step(first_try(result)) for result in results if cut_counts(result))
    return f"To finish them, {', and '.join(steps)}."


def _step(result: Result) -> str:
    kinds = {caveat.kind for caveat in caveats_of(result)}
    if kinds.isdisjoint(("cut_off", "only_reasoning")):
        return f"measure {result.name} with a longer context{' or a higher cap' if 'output_cap' in kinds else ''}"
    option = shlex.join(word for pair in higher_limit(result).items() for word in pair)
    if not can_finish(result):
        option += " --fresh"
    if not is_generated(result.run):
        return f"repeat the benchmark run that wrote {result.setting('samples_file', 'name')} with {option}"
    if "looks" in result.run and "part_of" not in result.run:
        return f"repeat benchmark decide with {option}"
    path = str(result.setting("part_of") or result.path)
    if not isinstance(options := result.setting("options"), list) or not path:
        return f"repeat the benchmark run of {path or result.name} with {option}"
    words = [with_home(str(word)) for word in options if str(word).partition("=")[0] not in higher_limit(result)]
    return f"run `halo-forge benchmark run {shlex.join(words)} {option} --output {shlex.quote(path)}`"
