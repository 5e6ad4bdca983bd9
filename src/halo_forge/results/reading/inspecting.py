"""Reads a run's stored samples for `benchmark report`, whether the run has finished or not.

`overview_of` groups the failed problems for the list below the scores. `samples_of` reads one problem for ``--show``.
`halo_forge.report.terminal.samples` prints both.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import chain
from typing import NamedTuple

from halo_forge.errors import ResultFileError, UserError, closest, quote, quote_path
from halo_forge.problems.jsonl import StoredProblem
from halo_forge.results.failure_facts import Fact, outline_of
from halo_forge.results.reading.companion_files import files_of_result, scope_of, stored_problems, with_stored_ids
from halo_forge.results.reading.unfinished import Restart, RunWatch
from halo_forge.results.reading.unjudged import Writing, read_writing
from halo_forge.results.schema import Result
from halo_forge.store import JudgedSample, RunFiles, Scope
from halo_forge.store.following import StoreFollower
from halo_forge.store.lines import decode_generated, intact_lines
from halo_forge.store.pending import read_pending
from halo_forge.store.tries import read_tries
from halo_forge.types import Outcome, Sample
from halo_forge.types.episode import Ending, EpisodeProgress, Step


class FailureKind(NamedTuple):
    """How a sample failed. An episode also has an ending, and `facts` such as that it repeated a command."""

    outcome: Outcome
    ending: Ending | None = None
    facts: tuple[Fact, ...] = ()


@dataclass(slots=True)
class Overview:
    """The failed samples of a run, and its episodes in progress.

    Attributes:
        failed: the problem id of each sample that did not pass, by the kind of failure.
        playing: the episodes that are still in progress.
    """

    failed: dict[FailureKind, list[str]] = field(default_factory=dict)
    playing: tuple[EpisodeProgress, ...] = ()
    writing: Writing = field(default_factory=Writing)

    def add(self, events: Iterable[Restart | JudgedSample]) -> None:
        """Record the failures in one pass over a run, in which a `Restart` can only precede the samples."""
        for event in events:
            if isinstance(event, JudgedSample) and not event.verdict.passed:
                self.failed.setdefault(_kind_of(event), []).append(event.sample.problem_id)


def _kind_of(failure: JudgedSample) -> FailureKind:
    outline = outline_of(failure.sample, failure.verdict, problem=None)
    if outline is None:
        return FailureKind(failure.verdict.outcome)
    return FailureKind(failure.verdict.outcome, outline.ending, facts=tuple(outline.first_steps.keys()))


def overview_of_unfinished(files: RunFiles) -> tuple[Result, Overview]:
    """The partial result and the overview of a running or stopped run."""
    watch, overview = RunWatch(files), Overview()
    overview.add(watch.read_new())
    result = watch.result()
    if result.beginning is not None:  # the failures are those that the score counts
        overview = Overview()
        overview.add(StoreFollower(files, result.scope({name for name, _ in watch.store.judged}).has).read_new())

    overview.playing = tuple(watch.store.playing.values())
    overview.writing = read_writing([watch.store, *map(StoreFollower, files.of_all_tries())], watch.state)
    return result, overview


def overview_of(result: Result) -> Overview:
    """The overview of a result file. It is empty if its own samples are not beside the file."""
    overview, counts = Overview(), with_stored_ids(result).problems or {}
    with suppress(ResultFileError, OSError):
        files = files_of_result(result)
        if result.unfinished is not None:  # its stored problems may be those of an earlier command
            return overview_of_unfinished(files)[1]
        follower = StoreFollower(files, scope_of(result, stored_problems(files)).has)
        stored = follower.read_new()  # a problem that can no longer be judged still has its earlier verdicts here
        overview.add(s for s in stored if not counts or s.sample.problem_id in counts or s.verdict.score is None)
        overview.playing = tuple(follower.playing.values())
    judged = (ids for kind, ids in overview.failed.items() if kind.outcome is not Outcome.JUDGE_ERROR)
    counted = Counter({name: count.n - count.c for name, count in counts.items()})
    return Overview() if counted and counted != Counter(chain.from_iterable(judged)) else overview


@dataclass(frozen=True, slots=True)
class ProblemSamples:
    """All that a run has stored about one problem. Each collection is in the order of the samples' indices.

    Attributes:
        prompt: ``None`` if the run has not stored it, or not yet.
        judged: each sample's tries, with their numbers.
        waiting: the samples that have no verdict yet.
        playing: the steps so far of each episode that has not ended, by its index.
        counts_differ: whether a finished result counts other verdicts, as after a partial copy.
    """

    id: str
    prompt: str | None
    judged: list[tuple[int, JudgedSample]]
    waiting: list[Sample]
    playing: dict[int, tuple[Step, ...]]
    counts_differ: bool = False
    stored: StoredProblem | None = None


class _NoSuchProblem(UserError):
    """A result does not have the requested problem."""

    def __init__(self, result: Result, problem_id: str, known_ids: list[str]) -> None:
        self.closest_id = closest(problem_id, known_ids)
        message = f"--show {quote(problem_id)}: {quote_path(result.path)} has no such problem"
        if self.closest_id is not None:
            message += f"; did you mean {quote(self.closest_id)}?"
        elif known_ids:
            message += f"; its ids look like {quote(known_ids[0])}"
        super().__init__(message)


class _NoSamples(ResultFileError):
    """Only the result file is there."""


def samples_in(results: Iterable[Result], problem_id: str) -> list[tuple[Result, ProblemSamples]]:
    """`samples_of` for each result that has samples of the problem. Among benchmarks or shards, only some do."""
    found, without_samples = [], []
    errors: dict[str | None, _NoSuchProblem] = {}  # by the id that each suggests
    for result in results:
        try:
            found.append((result, samples_of(result, problem_id)))
        except _NoSuchProblem as error:
            errors.setdefault(error.closest_id, error)
        except _NoSamples as error:
            without_samples.append(error)
    if without_samples and not found:
        raise without_samples[0]
    if errors and not found:
        raise errors[closest(problem_id, filter(None, errors))]
    return found


def samples_of(result: Result, problem_id: str) -> ProblemSamples:
    """Read the samples of one problem. Raises `UserError` if the problem is unknown or the samples file is missing."""
    files, counts = files_of_result(result), with_stored_ids(result).problems or {}
    if result.unfinished is None and not files.samples.exists():
        if counts and problem_id not in counts:
            raise _NoSuchProblem(result, problem_id, list(counts))
        raise _NoSamples(f"--show: no samples are beside {quote_path(result.path)}; name a run that has its files")
    problems = stored_problems(files)
    follower = StoreFollower(files, Scope({problem_id}, result.run_record.samples).has)
    try:
        first_tries = list(follower.read_new())
        waiting = [sample for key in sorted(follower.waiting) if (sample := follower.waiting_sample(key)) is not None]
        playing = {index: follower.steps((name, index)) for name, index in sorted(follower.playing)}
        pending = None if result.unfinished is None else read_pending(files.pending)
    except OSError as error:
        raise ResultFileError(
            f"{quote_path(str(error.filename or files.result))}: cannot be read: {error.strerror}"
        ) from None
    known_ids = [*problems, *counts]
    # If all of the result's problems are stored, any other samples are those of another command.
    knows_all = result.unfinished is None and len(problems) == result.run_record.problems.count
    if pending is not None:  # the problems file may still be that of the earlier result
        known_ids, knows_all = [facts.id for facts in pending.problems], True
    if problem_id not in known_ids and (knows_all or not (first_tries or waiting or playing)):
        raise _NoSuchProblem(result, problem_id, known_ids)
    tries = read_tries(files, result.feedback, result.max_tries, first_tries)
    judged = sorted(tries, key=lambda entry: (entry[1].sample.index, entry[0]))  # by sample, then by try
    waiting += _waiting_tries(result, files, judged)
    prompt = _prompt(result, [first.sample for first in first_tries] + waiting, problems.get(problem_id))
    passes = [first.verdict.passed for first in first_tries if first.verdict.outcome is not Outcome.JUDGE_ERROR]
    count = counts.get(problem_id) if result.unfinished is None else None
    counts_differ = count is not None and (count.n, count.c) != (len(passes), sum(passes))
    return ProblemSamples(problem_id, prompt, judged, waiting, playing, counts_differ, problems.get(problem_id))


def _waiting_tries(result: Result, files: RunFiles, judged: Iterable[tuple[int, JudgedSample]]) -> Iterator[Sample]:
    """The answers without a verdict that follow each sample's last judged try."""
    last_tries = {stored.sample.key: (number, stored.verdict) for number, stored in judged}
    for key, (number, verdict) in last_tries.items():
        if number < result.max_tries and verdict.score == 0:
            lines = intact_lines(files.of_try(result.feedback, number + 1).generated, decode_generated)
            yield from (line.sample for line in lines if line.sample.key == key and line.sample.error is None)


def _prompt(result: Result, samples: Iterable[Sample], problem: StoredProblem | None) -> str | None:
    """What the model was asked. An agent's task differs from the problem's prompt, and only an episode stores it."""
    for sample in samples:
        if sample.episode is not None and not sample.episode.lacks_requests:
            return sample.episode.task
    agent = result.run_record.agent
    is_own_agent = agent and agent.program is None
    return None if problem is None or is_own_agent else problem.prompt
