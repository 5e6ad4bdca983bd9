"""The progress display of a run: a live view on a terminal, otherwise a line every ten seconds.

`Counts` holds the numbers that it shows. Several threads may report to it at once.
"""

from __future__ import annotations

import contextlib
import heapq
import threading
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from halo_forge.cli.terminal import err, note
from halo_forge.metrics import mean_pass_at_k
from halo_forge.report.terminal import OUTCOME_STYLES, format_interval, format_percent, format_seconds, pluralise
from halo_forge.store import Scope
from halo_forge.types import Estimate, Outcome, Sample, SampleKey, Verdict

if TYPE_CHECKING:
    from rich.console import RenderableType
    from rich.text import Text


_LINE_EVERY_S = 10.0
_WORD, _GAP, _BAR = 10, 1, 30  # characters
_BETWEEN = " · "
_LONGEST_NAME = 30


@contextlib.contextmanager
def show_progress(counts: Counts) -> Iterator[None]:
    """Show `counts` until the context ends."""
    if err().is_terminal:
        from rich.live import Live

        with Live(
            console=err(), get_renderable=lambda: render(counts, err().width), refresh_per_second=5, transient=True
        ):
            yield
        return
    over = threading.Event()

    def print_lines() -> None:
        while not over.wait(_LINE_EVERY_S):
            note(line_of(counts))

    thread = threading.Thread(target=print_lines, daemon=True)
    thread.start()
    try:
        yield
    finally:
        over.set()
        thread.join()
    note(line_of(counts))


def render(counts: Counts, width: int) -> RenderableType:
    """The live view for a terminal of `width` characters. Lines are broken only between their parts."""
    from rich.table import Table

    view = Table.grid(padding=(0, _GAP, 0, 0))
    view.add_column(no_wrap=True, min_width=_WORD)
    view.add_column(no_wrap=True, overflow="ellipsis")
    room = width - _WORD - _GAP
    done = {"judged": counts.already_judged + counts.judged_now}
    if counts.to_generate:
        done = {"generated": counts.already_generated + counts.generated_now, **done}
    for word, number in done.items():
        view.add_row(word, _bar(number, counts.total, room))
    for word, parts in _facts(counts):
        view.add_row(word, _wrapped(parts, room))
    return view


def _bar(number: int, total: int, room: int) -> RenderableType:
    from rich.progress_bar import ProgressBar
    from rich.table import Table

    words = f"{number:>{len(str(total))}}/{total}"
    bar = Table.grid(padding=(0, 1, 0, 0))
    bar.add_row(ProgressBar(total, number, width=max(1, min(_BAR, room - len(words) - 1))), words)
    return bar


def _facts(counts: Counts) -> Iterator[tuple[str, list[Text]]]:
    """The lines below the progress bars, each as a label and the parts of its text."""
    from rich.text import Text

    standing = counts.interim_results()
    if counts.unscored:
        yield "NOT JUDGED", [Text(f"{pluralise(counts.unscored, 'sample')}, in no rate", "bold red")]
    if standing.pass_at_1.value is not None:
        problems = pluralise(standing.pass_at_1.problems, "problem")
        yield "pass@1", [Text(_rate(standing.pass_at_1)), Text(f"{problems} so far")]
    if standing.outcomes:
        yield "outcomes", [Text(f"{number} {name}", OUTCOME_STYLES[name]) for name, number in standing.outcomes]
    if standing.slowest:
        slowest = [f"{_shortened(name)} {format_seconds(seconds)}" for name, seconds in standing.slowest]
        yield "slowest", [Text(f"{slowest[0]} a sample"), *map(Text, slowest[1:])]
    if pace := _pace(counts):
        yield "pace", list(map(Text, pace))


def _wrapped(parts: list[Text], room: int) -> Text:
    """Join the parts into lines of at most `room` characters, broken only between parts."""
    from rich.text import Text

    lines = [parts[0]]
    for part in parts[1:]:
        longer = Text.assemble(lines[-1], _BETWEEN, part)
        if longer.cell_len <= room:
            lines[-1] = longer
        else:
            lines.append(part)
    return Text("\n").join(lines)


def _pace(counts: Counts) -> list[str]:
    rate, remaining = counts.tokens_per_second, counts.seconds_left
    parts = [] if rate is None else [f"{rate:.0f} tokens/s"]
    if remaining is not None:
        parts.append(f"about {format_seconds(remaining)} left")
    if counts.is_busy():
        parts.append("the machine is busy")
    return parts


def _rate(estimate: Estimate) -> str:
    percent = format_percent(estimate)
    return percent if estimate.low is None else f"{percent} ({format_interval(estimate)})"


def line_of(counts: Counts) -> str:
    """The progress as one line, for output that is not a terminal."""
    done = f"judged {counts.already_judged + counts.judged_now}/{counts.total}"
    if counts.to_generate:
        done = f"generated {counts.already_generated + counts.generated_now}/{counts.total}, {done}"
    parts = [done]
    estimate = counts.interim_results(fresh=True).pass_at_1
    if estimate.value is not None:
        parts.append(f"pass@1 {_rate(estimate)}")
    if counts.unscored:
        parts.append(f"{counts.unscored} NOT JUDGED")
    return _BETWEEN.join(parts + _pace(counts))


def _shortened(name: str) -> str:
    return name if len(name) <= _LONGEST_NAME else f"{name[: _LONGEST_NAME - 1]}…"


@contextlib.contextmanager
def download(title: str) -> Iterator[Callable[[int, int], None]]:
    """Show a progress bar for a download. Yields a callback that takes (done, total) in bytes."""
    from rich.progress import BarColumn, DownloadColumn, Progress, TextColumn, TransferSpeedColumn

    if not err().is_terminal:
        err().print(title, markup=False)
        yield lambda done, total: None
        return
    columns = (TextColumn("{task.description}", markup=False), BarColumn(30), DownloadColumn(), TransferSpeedColumn())
    with Progress(*columns, console=err()) as progress:
        task = progress.add_task(title, total=None)
        yield lambda done, total: progress.update(task, completed=done, total=total)


_FIRST_ESTIMATE_S = 3.0
_FRESH_S = 1.0  # a `InterimResults` is reused for this long


@dataclass(slots=True)
class _Problem:
    """Counts for one problem: samples with a verdict, samples that passed, timed samples and their total seconds."""

    n: int = 0
    passed: int = 0
    timed: int = 0
    seconds: float = 0.0


@dataclass(frozen=True, slots=True)
class InterimResults:
    """Interim results of a run, including the samples of earlier sessions.

    Attributes:
        pass_at_1: over the problems that have a verdict.
        outcomes: the outcomes that occurred, with their counts, always in the same order.
        slowest: the slowest problems with their mean seconds of judging a sample, the slowest first.
    """

    pass_at_1: Estimate
    outcomes: tuple[tuple[Outcome, int], ...]
    slowest: tuple[tuple[str, float], ...]


@dataclass(slots=True)
class Counts:
    """A `halo_forge.runs.pipeline.Listener` that counts.

    Attributes:
        total: samples that the run will have when it is complete.
        to_generate: samples that this session has to generate.
        scope: the samples of earlier sessions that count; ``None`` means all.
        already_generated, already_judged: samples from earlier sessions; see `resumed`.
        generated_now, judged_now: samples from this session.
        tokens: tokens that this session generated.
        is_busy: whether judging waits for other work on the machine.
    """

    total: int
    to_generate: int
    scope: Scope | None = None
    already_generated: int = 0
    already_judged: int = 0
    generated_now: int = 0
    judged_now: int = 0
    tokens: int = 0
    last_sample_at: float | None = None
    is_busy: Callable[[], bool] = lambda: False
    judged_at_last_sample: int = 0  # `judged_now` when the last sample was generated
    started: float = field(default_factory=time.monotonic)
    _outcomes: dict[Outcome, int] = field(default_factory=lambda: dict.fromkeys(Outcome, 0))
    _problems: defaultdict[str, _Problem] = field(default_factory=lambda: defaultdict(_Problem))
    _interim_results: tuple[float, InterimResults] | None = None
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def resumed(self, key: SampleKey, outcome: Outcome, wall_s: float | None) -> None:
        """Count a verdict of an earlier session if it is in `scope`. Call this only before the work begins."""
        if self.scope is None or self.scope.has(key):
            self.already_judged += 1
            self._count(key[0], outcome, wall_s)

    def generated(self, sample: Sample) -> None:
        """See `Listener`."""
        with self._lock:
            self.generated_now += 1
            self.tokens += sample.n_tokens or 0
            self.last_sample_at = time.monotonic()
            self.judged_at_last_sample = self.judged_now

    def judged(self, sample: Sample, verdict: Verdict) -> None:
        """See `Listener`."""
        with self._lock:
            self.judged_now += 1
            self._count(verdict.problem_id, verdict.outcome, verdict.wall_s)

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
    def unscored(self) -> int:
        """Samples that could not be judged."""
        return self._outcomes[Outcome.JUDGE_ERROR]

    @property
    def tokens_per_second(self) -> float | None:
        """Generation speed of this session up to its last sample; ``None`` if no tokens were counted."""
        if not self.tokens or self.last_sample_at is None:
            return None
        return self.tokens / max(0.001, self.last_sample_at - self.started)

    @property
    def seconds_left(self) -> float | None:
        """Estimated seconds until generation ends, or judging once all is generated; ``None`` if it is too early.

        Judging runs at lower priority while a model generates, so its speed then does not predict its later speed.
        """
        began, done, remaining = self.started, self.generated_now, self.to_generate - self.generated_now
        if remaining <= 0:
            began = self.started if self.last_sample_at is None else self.last_sample_at
            done = self.judged_now - self.judged_at_last_sample
            remaining = self.total - self.already_judged - self.judged_now
        elapsed = time.monotonic() - began
        if elapsed < _FIRST_ESTIMATE_S or remaining <= 0 or done <= 0:
            return None
        return elapsed / done * remaining

    def interim_results(self, *, fresh: bool = False) -> InterimResults:
        """Interim results, at most a second old; computed anew if `fresh`."""
        now = time.monotonic()
        if not fresh and self._interim_results is not None and now - self._interim_results[0] <= _FRESH_S:
            return self._interim_results[1]
        with self._lock:  # held only briefly, because the judging threads wait for it
            problems = [(name, one.n, one.passed, one.timed, one.seconds) for name, one in self._problems.items()]
            outcomes = tuple((outcome, count) for outcome, count in self._outcomes.items() if count)
        pass_at_1 = mean_pass_at_k([(n, passed) for _, n, passed, _, _ in problems if n], 1)
        means = [(name, seconds / timed) for name, _, _, timed, seconds in problems if timed]
        standing = InterimResults(pass_at_1, outcomes, tuple(heapq.nlargest(3, means, key=lambda mean: mean[1])))
        self._interim_results = (now, standing)
        return standing
