"""Counts the samples of a run while they are generated and judged, and reports that as `Progress`."""

from __future__ import annotations

import contextlib
import heapq
import threading
import time
from collections import Counter, defaultdict, deque
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field, replace

from halo_forge._util.processes.threads import periodically
from halo_forge.metrics import mean_pass_at_k
from halo_forge.models.messages import Reply
from halo_forge.models.spending import Spending
from halo_forge.runs.session.time_left import can_estimate, tokens_left
from halo_forge.runs.session.time_limit import Deadline
from halo_forge.store import Scope
from halo_forge.types import Outcome, Sample, SampleKey, Verdict
from halo_forge.types.episode import Ending, EpisodeProgress
from halo_forge.types.events import Done, InterimResults, Listener, Progress
from halo_forge.types.running import AnswerProgress, RunningAnswers

_REPORT_EVERY_S = 0.2
_FIRST_ESTIMATE_S = 3.0  # before this, the speed is too uncertain for an estimate of the time left
_SAMPLES_TO_PROJECT = 3
_REMEMBERED_LENGTHS = 500
_SHORTEST_OUTAGE_S = 2.0  # shorter outages are not shown, because one retried request is not an outage
_COMMAND_CHARS = 300  # a command is truncated to this length for display, because it may contain a whole file
_INTERIM_MAX_AGE_S = 1.0  # an `InterimResults` is reused for this long


@dataclass(slots=True)
class _ProblemCounts:
    """The running totals of one problem."""

    n: int = 0  # samples with a verdict
    passed: int = 0
    timed: int = 0  # samples with a known judging time
    seconds: float = 0.0  # their total judging time


@dataclass(slots=True)
class Counts:
    """A `halo_forge.runs.session.pipeline.Observer` that counts generated and judged samples. It is thread-safe.

    Attributes:
        total: samples that the run will have when it is complete.
        to_generate: samples that this session has to generate.
        scope: the samples of earlier sessions that count; ``None`` means all.
        groups: the `Problem.group` of each problem that has one.
        already_generated, already_judged: samples from earlier sessions; see `resumed`.
        generated_now, judged_now: samples from this session.
        tokens: tokens that this session generated.
        steps: replies that an agent got in this session.
        is_busy: whether judging waits for other work on the machine.
        outage_s: for how long the model's server has been down; ``None`` while it works.
        activities: descriptions of the set-up work for judging that is in progress, such as installing packages.
        try_number: the try that is being counted, from 1.
        endings: how the episodes so far ended, including those of earlier sessions.
        running: the answers that the model is writing; ``None`` if no model is asked.
    """

    total: int
    to_generate: int = 0
    scope: Scope | None = None
    groups: Mapping[str, str] = field(default_factory=dict)
    try_number: int = 1
    already_generated: int = 0
    already_judged: int = 0
    generated_now: int = 0
    judged_now: int = 0
    tokens: int = 0
    steps: int = 0
    last_sample_at: float | None = None
    is_busy: Callable[[], bool] = lambda: False
    outage_s: Callable[[], float | None] = lambda: None
    activities: Callable[[], tuple[str, ...]] = tuple
    judged_at_last_sample: int = 0  # `judged_now` when the last sample was generated
    started: float = field(default_factory=time.monotonic)
    endings: Counter[Ending] = field(default_factory=Counter)
    spending: Spending | None = None
    running: RunningAnswers | None = None
    deadline: Deadline = field(default_factory=lambda: Deadline(None))
    _lengths: deque[int] = field(default_factory=lambda: deque(maxlen=_REMEMBERED_LENGTHS))  # of this session's answers
    _cost_of_samples: float = 0.0  # of those of this session
    _cost_of_steps: defaultdict[SampleKey, float] = field(default_factory=lambda: defaultdict(float))
    _active_episodes: dict[SampleKey, EpisodeProgress] = field(default_factory=dict)
    _outcomes: dict[Outcome, int] = field(default_factory=lambda: dict.fromkeys(Outcome, 0))
    _problems: defaultdict[str, _ProblemCounts] = field(default_factory=lambda: defaultdict(_ProblemCounts))
    _interim_results: tuple[float, InterimResults] | None = None  # cache: (computed at, value)
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def resumed(self, key: SampleKey, outcome: Outcome, wall_s: float | None) -> None:
        """Count a verdict of an earlier session if it is in `scope`. Call this only before the work starts."""
        if self.scope is None or self.scope.has(key):
            self.already_judged += 1
            self._count(key[0], outcome, wall_s)

    def generated(self, sample: Sample) -> None:
        """Count a sample that the model has finished."""
        with self._lock:
            earlier_tokens = 0 if self.running is None else self.running.end(sample.key)
            self.generated_now += 1
            if sample.episode is None and sample.n_tokens:  # `stepped` has already counted an episode's tokens
                self.tokens += max(0, sample.n_tokens - earlier_tokens)
                self._lengths.append(sample.n_tokens)
            self.last_sample_at = time.monotonic()
            self.judged_at_last_sample = self.judged_now
            self._active_episodes.pop(sample.key, None)
            if self.spending is not None:
                self._cost_of_samples += self.spending.cost(sample.usage)
                self._cost_of_steps.pop(sample.key, None)
            if sample.episode is not None and sample.episode.ending is not None:
                self.endings[sample.episode.ending] += 1

    def played(self, episode: EpisodeProgress) -> None:
        """Record the progress of a running episode."""
        command = episode.last_command and episode.last_command[:_COMMAND_CHARS]
        with self._lock:
            self._active_episodes[episode.problem_id, episode.index] = replace(episode, last_command=command)

    def stepped(self, reply: Reply) -> None:
        """Count a reply within an episode, so that progress shows long before the episode ends."""
        with self._lock:
            self.steps += 1
            self.tokens += reply.n_tokens or 0
            if self.spending is not None and reply.key in self._active_episodes:
                self._cost_of_steps[reply.key] += self.spending.cost(reply.usage)
            self.last_sample_at = time.monotonic()

    def judged(self, sample: Sample, verdict: Verdict) -> None:
        """Count a verdict that has been stored."""
        with self._lock:
            self.judged_now += 1
            self._count(verdict.problem_id, verdict.outcome, verdict.wall_s)

    def withdrawn(self, count: int) -> None:
        """Stop counting verdicts as judged. They stay in the interim score, which is too high without failures."""
        with self._lock:
            self.judged_now -= count

    def _count(self, problem_id: str, outcome: Outcome, wall_s: float | None) -> None:
        self._outcomes[outcome] += 1
        problem = self._problems[problem_id]
        if outcome is not Outcome.JUDGE_ERROR:
            problem.n += 1
            problem.passed += outcome is Outcome.ACCEPTED
        if wall_s is not None:
            problem.timed += 1
            problem.seconds += wall_s

    @property
    def tokens_per_second(self) -> float | None:
        """This session's speed, with the running answers; ``None`` if no tokens were counted."""
        with self._lock:
            running, running_tokens = self._running_answers()
            tokens, until = self.tokens + running_tokens, time.monotonic() if running else self.last_sample_at
        return None if not tokens or until is None else tokens / max(0.001, until - self.started)

    def _running_answers(self) -> tuple[tuple[AnswerProgress, ...], int]:
        return ((), 0) if self.running is None else self.running.progress()

    @property
    def seconds_left(self) -> float | None:
        """The `seconds_needed`, or less if the time limit comes first."""
        needed, allowed = self.seconds_needed, self.deadline.seconds_left
        return needed if needed is None or allowed is None else min(needed, allowed)

    @property
    def seconds_needed(self) -> float | None:
        """Estimated seconds until generation ends, or judging once all is generated; ``None`` if it is too early.

        Judging runs at lower priority while a model generates, so its speed then does not predict its later speed.
        """
        with self._lock:
            written = [answer.tokens for answer in self._running_answers()[0]]
            lengths, unfinished = list(self._lengths), max(len(written), len(self._active_episodes))
        since, done, remaining = self.started, self.generated_now, self.to_generate - self.generated_now
        if remaining <= 0:  # only judging is left
            since = self.started if self.last_sample_at is None else self.last_sample_at
            done = self.judged_now - self.judged_at_last_sample
            remaining = self.total - self.already_judged - self.judged_now
        elapsed = time.monotonic() - since
        if elapsed < _FIRST_ESTIMATE_S or remaining <= 0 or done <= 0:
            return None
        if not can_estimate(self.generated_now or done, unfinished):
            return None
        if written and lengths and (speed := self.tokens_per_second):
            return tokens_left(lengths, written, max(0, remaining - len(written))) / speed
        return elapsed / done * remaining

    def projected_cost(self) -> float | None:
        """The run's total spending, if its missing samples cost as much as this session's; ``None`` if too early."""
        remaining = self.to_generate - self.generated_now
        if self.spending is None or not self._cost_of_samples or remaining <= 0:
            return None
        with self._lock:
            of_running_episodes = sum(self._cost_of_steps.values())
        return self.spending.spent.total + max(
            0, remaining * self._cost_of_samples / self.generated_now - of_running_episodes
        )

    def interim_results(self, *, fresh: bool = False) -> InterimResults:
        """Interim results, at most a second old; computed again if `fresh`."""
        now = time.monotonic()
        if not fresh and self._interim_results is not None and now - self._interim_results[0] <= _INTERIM_MAX_AGE_S:
            return self._interim_results[1]
        with self._lock:  # held only briefly, because the judging threads wait for it
            counts = {name: (p.n, p.passed) for name, p in self._problems.items() if p.n}
            mean_times = [(name, p.seconds / p.timed) for name, p in self._problems.items() if p.timed]
            outcomes = tuple((outcome, count) for outcome, count in self._outcomes.items() if count)
        groups = [self.groups.get(name, name) for name in counts] if self.groups else None
        pass_at_1 = mean_pass_at_k(list(counts.values()), 1, groups)
        slowest_problems = tuple(heapq.nlargest(3, mean_times, key=lambda mean: mean[1]))
        results = InterimResults(pass_at_1, outcomes, slowest_problems)
        self._interim_results = (now, results)
        return results

    def progress(self, *, fresh: bool = False) -> Progress:
        """The current counts as a `Progress` event. With `fresh`, its interim results are recomputed, not cached."""
        with self._lock:
            playing = tuple(self._active_episodes.values())
            endings = tuple((ending, self.endings[ending]) for ending in Ending if self.endings[ending])
        outage_s = self.outage_s() or 0.0
        is_down = outage_s >= _SHORTEST_OUTAGE_S
        return Progress(
            total=self.total,
            generated=self.already_generated + self.generated_now if self.to_generate else None,
            judged=self.already_judged + self.judged_now,
            unscored=self._outcomes[Outcome.JUDGE_ERROR],
            standing=self.interim_results(fresh=fresh),
            tokens_per_second=None if is_down else self.tokens_per_second,
            seconds_left=None if is_down else self.seconds_left,
            is_busy=self.is_busy(),
            activities=self.activities(),
            try_number=self.try_number,
            steps=self.steps,
            playing=playing,
            endings=endings,
            outage_s=outage_s if is_down else None,
            spent=None if self.spending is None else self.spending.spent.total,
            projected_cost=self.projected_cost() if self.generated_now >= _SAMPLES_TO_PROJECT else None,
            spent_estimated=0.0 if self.spending is None else self.spending.spent.estimated,
            is_slowed_by_limit=self.spending is not None and self.spending.is_slowing,
            elapsed_s=time.monotonic() - self.started,
            running=self._running_answers()[0],
        )


@contextlib.contextmanager
def reporting(counts: Counts, listener: Listener) -> Iterator[None]:
    """Send `Progress` events to `listener` at regular intervals until the context ends."""
    listener(counts.progress())
    try:
        with periodically(_REPORT_EVERY_S, lambda: listener(counts.progress())):
            yield
    finally:
        listener(counts.progress(fresh=True))
        listener(Done())
