"""Gives the counts of a result their causes, from the samples beside it if the result does not have them."""

from __future__ import annotations

from collections import Counter, defaultdict
from contextlib import suppress

from halo_forge.errors import HaloForgeError
from halo_forge.results.causes.counts import Counts
from halo_forge.results.causes.naming import cause_of
from halo_forge.results.reading.companion_files import files_of_result, scope_of, with_stored_ids
from halo_forge.results.schema import Result
from halo_forge.results.tries import first_try
from halo_forge.store import read_samples_file


def counts_with_causes(result: Result) -> Counts | None:
    """The counts of a result's first tries by problem; ``None`` unless every failed sample has a cause."""
    result = first_try(result)
    counts: Counts = result.problems or {}
    if not _has_all_causes(counts):
        counts = _with_stored_causes(result)
    return counts if counts and _has_all_causes(counts) else None


def _has_all_causes(counts: Counts) -> bool:
    return all(sum(count.causes.values()) == count.n - count.c for count in counts.values())


def _with_stored_causes(result: Result) -> Counts:
    causes: defaultdict[str, Counter[str]] = defaultdict(Counter)
    with suppress(HaloForgeError, OSError):  # often only the result was copied
        for judged in scope_of(result, stored_ids=()).of(read_samples_file(files_of_result(result).samples)):
            if (cause := cause_of(judged.sample, judged.verdict)) is not None:
                causes[judged.sample.problem_id][cause] += 1

    stored_ids = with_stored_ids(result).problems or {}
    return {
        name: count.model_copy(update={"causes": dict(causes[stored_id])})
        for (name, count), stored_id in zip((result.problems or {}).items(), stored_ids, strict=False)
    }
