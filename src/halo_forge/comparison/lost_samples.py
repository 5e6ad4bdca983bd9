"""What a result could have scored if all its samples had a verdict. A winner or a gate has to hold in either case.

Samples are not lost at random: long answers break off more often, and are more often wrong. Another tool's lost trials
get the same rule. A problem that cannot be judged for any of the models is simply left out.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence

from halo_forge.results.other_tools.trials import ImportedResult, lost_trials
from halo_forge.results.schema import ProblemCount, Result, TryCount
from halo_forge.results.tries import counted_tries, first_try


def lost_counts(result: Result) -> dict[str, int]:
    """The number of lost first tries of each problem that has any."""
    result = first_try(result)
    if isinstance(result, ImportedResult):
        return Counter(trial.task for trial in lost_trials(result))
    if result.lost is not None or not result.unscored:
        return result.lost or {}

    usual = _samples_each(result)  # only the total was recorded
    return {name: min(usual - one.n, result.unscored) for name, one in (result.problems or {}).items() if one.n < usual}


def asked_problems(results: Sequence[Result]) -> list[str]:
    """The problems of which every result with counts has samples, even if all of those are lost.

    A problem for which none of several results has a verdict favours none of them, so it is left out.
    """
    results = [result for result in results if result.problems is not None]
    only_lost = results[0].lost or {} if len(results) == 1 else {}
    ids = list(dict.fromkeys([*(name for result in results for name in result.problems or ()), *only_lost]))
    is_one_set = len({result.run_record.problems.hash for result in results} - {None}) <= 1

    not_asked: set[str] = set()
    for result in results:
        lost = lost_counts(result)
        absent = [name for name in ids if name not in (result.problems or ()) and name not in lost]
        # A result does not name the problems that its judge has failed on, but its total has to cover them.
        unnamed = result.unscored - sum(lost.values())
        if not is_one_set or len(absent) * (result.run_record.samples or 1) > unnamed:
            not_asked.update(absent)
    return [name for name in ids if name not in not_asked]


def has_lost(result: Result, ids: Sequence[str]) -> bool:
    """Whether a sample of these `asked_problems` is lost."""
    if not (result.total_unscored or result.total_missing or lost_trials(result)):
        return False
    lost, judged, tries = lost_counts(result), first_try(result).problems or {}, counted_tries(result)
    return any(name in lost or name not in judged or _lost_later(judged[name], tries) for name in ids)


def with_lost(result: Result, ids: Sequence[str], *, passed: bool) -> Result:
    """A result as it would be if its lost samples of these `asked_problems` had all passed, or all failed."""
    if not has_lost(result, ids):
        return result
    lost, tries, result = lost_counts(result), counted_tries(result), first_try(result)
    usual, is_imported = _samples_each(result), isinstance(result, ImportedResult)

    def completed(name: str) -> ProblemCount:
        if (count := (result.problems or {}).get(name)) is None:
            return ProblemCount(n=usual, c=usual if passed else 0)
        n = count.n if is_imported else count.n + lost.get(name, 0)  # lost trials already count as failures
        c = count.passed_within(tries) + (lost.get(name, 0) + _lost_later(count, tries) if passed else 0)
        return count.model_copy(update={"n": n, "c": min(n, c), "tries": {}})

    none_lost: dict[str, object] = {"trials": ()} if is_imported else {"unscored": 0, "lost": None, "later_tries": {}}
    return result.model_copy(update={"problems": {name: completed(name) for name in ids}, **none_lost})


def lost_extremes(a: Result, b: Result, ids: Sequence[str]) -> list[tuple[Result, Result]]:
    """The pair as it would be if all lost samples had favoured `a`, and if all had favoured `b`; empty without any."""
    sides = (True, False) if has_lost(a, ids) or has_lost(b, ids) else ()
    return [(with_lost(a, ids, passed=for_a), with_lost(b, ids, passed=not for_a)) for for_a in sides]


def lost_clause(results: Sequence[Result], pair: Sequence[str]) -> str:
    """What the open verdict on a `pair` of names depends on, and how to finish that."""
    ids = asked_problems(results)
    lacking = [result for result in results if result.name in pair and has_lost(result, ids)]
    if all(map(lost_trials, lacking)):
        return "the lost trials; fix their cause, and repeat the job"
    names = " and ".join(result.name for result in lacking)
    return f"the samples of {names} that have no verdict; to finish them, fix their cause and repeat the run's command"


def _samples_each(result: Result) -> int:
    return result.run_record.samples or max((count.n for count in (result.problems or {}).values()), default=1)


def _lost_later(count: ProblemCount, tries: int) -> int:
    """The samples that have neither passed, nor failed their last try."""
    last = count if tries == 1 else count.tries.get(tries, TryCount())
    return max(0, count.n - count.passed_within(tries) - (last.n - last.c))
