"""Makes a result from another tool's trials. A trial is one attempt at a task, and is *lost* if it has no reward.

Trials are not lost at random, so they stay in the score as failures. Comparisons also test the other extreme.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from statistics import fmean
from typing import Annotated

from pydantic import Field

from halo_forge.errors import ResultFileError, pluralise, quote_path
from halo_forge.metrics import mean_pass_at_k
from halo_forge.results.schema import Intervals, ProblemCount, Result, SampleCount, TokenCount
from halo_forge.types import Caveat, JSONObject


@dataclass(frozen=True, slots=True)
class Trial:
    """One attempt at a task. `exception` is only a name, and may accompany a reward."""

    task: str
    checksum: str | None
    reward: float | None
    exception: str | None = None
    tokens_in: int | None = None
    tokens_out: int | None = None
    cost_usd: float | None = None

    @property
    def passed(self) -> bool:
        return self.reward is not None and self.reward >= 1


class ImportedResult(Result):
    """The result of another tool's run. It exists only in memory."""

    trials: Annotated[tuple[Trial, ...], Field(exclude=True, repr=False)] = ()
    own_score: Annotated[float | None, Field(exclude=True)] = None
    """the score that Inspect has reported, if it gave partial credit"""

    @property
    def is_partial(self) -> bool:
        """A job with several runs does not say which of them lacks trials, so they only get a warning."""
        return False

    @property
    def cost_usd(self) -> float | None:
        """The cost that the tool states, if it does so for all trials."""
        costs = [trial.cost_usd for trial in self.trials]
        return None if None in costs else sum(filter(None, costs))


def result_of(path: str, run: JSONObject, trials: Sequence[Trial], missing: int) -> ImportedResult:
    """The result of `trials`, which are in the order of their start. `missing` more were planned."""
    if not trials:
        raise ResultFileError(f"{quote_path(path)} has no finished trial; let its run finish")
    tasks = _by_task(trials)
    problems = {}
    for task, own in tasks.items():
        if len({trial.checksum for trial in own}) > 1:
            raise ResultFileError(f"{quote_path(path)}: the task {task} changed between its trials; run it again")
        problems[task] = ProblemCount(n=len(own), c=sum(trial.passed for trial in own), hash=own[0].checksum)

    score = mean_pass_at_k([(count.n, count.c) for count in problems.values()], 1)
    passed = sum(own[0].passed for own in tasks.values())
    return ImportedResult(
        path=path,
        run=run,
        trials=tuple(trials),
        problems=problems,
        total=len(problems),
        passed=passed,
        pass_rate=passed / len(problems),
        solved=sum(count.c > 0 for count in problems.values()),
        pass_at_k={1: score.value},
        intervals=Intervals(pass_at_k={1: score.bounds}),
        samples=SampleCount(total=len(trials), passed=sum(trial.passed for trial in trials)),
        missing=missing,
        tokens=TokenCount(prompt=_sum([t.tokens_in for t in trials]), completion=_sum([t.tokens_out for t in trials])),
    ).with_caveats(_caveats(trials, missing))


def own_score(result: Result) -> float | None:
    return result.own_score if isinstance(result, ImportedResult) else None


def lost_trials(result: Result) -> list[Trial]:
    return [trial for trial in result.trials if trial.reward is None] if isinstance(result, ImportedResult) else []


def _by_task(trials: Iterable[Trial]) -> dict[str, list[Trial]]:
    tasks: dict[str, list[Trial]] = {}
    for trial in trials:
        tasks.setdefault(trial.task, []).append(trial)
    return tasks


def _sum(counts: Sequence[int | None]) -> int | None:
    return None if None in counts else sum(filter(None, counts))


def _caveats(trials: Sequence[Trial], missing: int) -> Iterator[Caveat]:
    judged = [trial for trial in trials if trial.reward is not None]
    if missing:
        what = f"its run lacks {pluralise(missing, 'planned trial')}, so the score may mislead"
        yield Caveat("incomplete", what, "finish the run", samples=missing)
    if lost := [trial for trial in trials if trial.reward is None]:
        what = f"{len(lost)} of {pluralise(len(trials), 'trial')} got no valid reward ({_exceptions(lost)})"
        scores = f"pass@1 is {_score(trials)} with these lost trials as failures, and {_score(judged)} without them"
        yield Caveat("lost_trials", f"{what}: {scores}", samples=len(lost))
    if raised := [trial for trial in judged if trial.exception]:
        what = f"{pluralise(len(raised), 'trial')} had an exception and kept the reward ({_exceptions(raised)})"
        yield Caveat("trial_exceptions", what, samples=len(raised))
    if partial := sum(0 < (trial.reward or 0) < 1 for trial in trials):
        mean = fmean(trial.reward or 0 for trial in trials)
        what = f"{pluralise(partial, 'trial')} with a partial reward did not pass; the mean reward is {mean:.3f}"
        yield Caveat("partial_rewards", what, samples=partial)


def _score(trials: Sequence[Trial]) -> str:
    rates = [fmean(trial.passed for trial in own) for own in _by_task(trials).values()]
    return f"{fmean(rates):.1%}" if rates else "unknown"


def _exceptions(trials: Iterable[Trial]) -> str:
    counts = Counter(trial.exception or "without an exception" for trial in trials)
    return ", ".join(f"{count} {name}" for name, count in counts.most_common())
