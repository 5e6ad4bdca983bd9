"""Shows the events of a run: a live view on a terminal, otherwise lines, which get rarer as it goes on."""

from __future__ import annotations

import sys
import threading
import time
from collections.abc import Callable, Iterator
from functools import partial

from rich import progress as bars
from rich.console import Console, RenderableType
from rich.live import Live
from rich.progress_bar import ProgressBar
from rich.table import Table
from rich.text import Text

from halo_forge._util.processes.closing import Closeable
from halo_forge.errors import pluralise
from halo_forge.report.content.numbers import format_dollars, format_interval, format_percent, format_seconds
from halo_forge.report.content.plan_text import brief_lines
from halo_forge.report.content.running_text import format_clock, format_speed, format_time_left, writing_summary
from halo_forge.report.terminal.console import wrapped
from halo_forge.report.terminal.result import OUTCOME_STYLES
from halo_forge.report.terminal.samples import playing_lines, writing_lines
from halo_forge.results.schema import Result
from halo_forge.types.events import (
    Counted,
    Done,
    Event,
    Finished,
    Note,
    Phase,
    Planned,
    Progress,
    Waiting,
    with_elapsed_time,
)

_LINE_EVERY_S, _LONGEST_PAUSE_S = 10.0, 900.0
_PAUSE_SHARE = 1 / 30  # of the time so far, so that a night gets fewer than 200 lines
_CLOCK_TICK_S = 1.0
_FIRST_WAITING_LINE_S, _WAITING_LINE_EVERY_S = 3.0, 30.0
_LABEL_WIDTH, _COLUMN_GAP, _BAR_WIDTH = 10, 1, 30  # characters
_SEPARATOR = " · "
_LONGEST_NAME = 30
_MAX_LISTED = 10  # episodes, or running answers
_RESERVED_LINES = 14  # terminal lines for all but those lists; a view taller than the terminal can't be redrawn
_MAX_ACTIVITIES = 3
_NEGLIGIBLE_SHARE = 0.05  # of the judged samples


class Display(Closeable):
    """A `Listener` that writes to a console. Leaving it as a context manager ends its live view."""

    def __init__(self, console: Console, show_result: Callable[[Result], None] = lambda result: None) -> None:
        self._console = console
        self._show_result = show_result
        self._lock = threading.Lock()
        self._live: Live | None = None
        self._download_bar: bars.Progress | None = None
        self._first_counts: dict[str, tuple[int, float]] = {}  # by title: the first count that was shown, and its time
        self._last_event: Counted | Waiting | Progress | None = None  # of the step in progress
        self._started = self._last_line_time = time.monotonic()
        self._waiting_since = 0.0
        self._clock_stop = threading.Event()  # stops the thread that shows the waiting time

    def close(self) -> None:
        with self._lock:
            self._end_live_view()

    def __call__(self, event: Event) -> None:
        with self._lock:
            match event:
                case Note(text, alarming):
                    self._print_message(text, "bold red" if alarming else "")
                case Planned(plan):
                    self._print_message("\n".join(brief_lines(plan)))
                case Phase(title):
                    elapsed = f"  ({format_seconds(time.monotonic() - self._started)} so far)"
                    self._console.print(Text.assemble("\n", (title, "bold"), (elapsed, "dim")))
                case Counted() | Waiting() | Progress():
                    if isinstance(event, Waiting) and event.total_bytes is None and event != self._last_event:
                        self._start_clock(event)  # a new wait that is no download, so it shows the elapsed time
                    show = self._draw if self._console.is_terminal else self._write_line
                    show(event)
                    self._last_event = event
                case Done():
                    if self._live is None and isinstance(self._last_event, Progress):  # not on a terminal
                        self._console.print(Text(progress_line(self._last_event)), soft_wrap=True)
                    self._end_live_view()
                case Finished(result):
                    self._show_result(result)

    def _print_message(self, text: str, style: str = "") -> None:
        self._console.print(Text(wrapped(text, self._console), style), soft_wrap=True)

    def _start_clock(self, event: Waiting) -> None:
        self._clock_stop.set()
        self._waiting_since, self._clock_stop = time.monotonic(), threading.Event()
        threading.Thread(target=self._run_clock, args=(event, self._clock_stop), daemon=True).start()

    def _run_clock(self, event: Waiting, stop: threading.Event) -> None:
        """Keep updating the elapsed time of a wait. The event's sender may be blocked, so it cannot do that itself."""
        line_at_s = _FIRST_WAITING_LINE_S
        while not stop.wait(_CLOCK_TICK_S):
            with self._lock:
                if stop.is_set() or self._last_event != event:
                    return
                if self._console.is_terminal:
                    self._draw(event)
                elif time.monotonic() - self._waiting_since >= line_at_s:
                    line_at_s += _WAITING_LINE_EVERY_S
                    self._console.print(self._render_wait(event), soft_wrap=True)

    def _write_line(self, event: Counted | Waiting | Progress) -> None:
        now = time.monotonic()
        pause_s = min(_LONGEST_PAUSE_S, max(_LINE_EVERY_S, _PAUSE_SHARE * (now - self._started)))
        if self._last_event is None:  # the step has just started
            self._last_line_time = now
            if isinstance(event, Waiting) and event.total_bytes is not None:
                self._console.print(Text(event.title), soft_wrap=True)
        elif not isinstance(event, Waiting) and now - self._last_line_time >= pause_s:
            self._last_line_time = now
            line = progress_line(event) if isinstance(event, Progress) else self._counter_line(event)
            self._console.print(Text(line), soft_wrap=True)

    def _draw(self, event: Counted | Waiting | Progress) -> None:
        view: RenderableType
        if isinstance(event, Progress):
            view = render(event, self._console.width, self._console.height)
        elif isinstance(event, Counted):
            view = Table.grid(padding=(0, _COLUMN_GAP, 0, 0))
            view.add_row(ProgressBar(event.total or None, event.done, _BAR_WIDTH), Text(self._counter_line(event)))
        else:
            view = self._render_wait(event)
        if self._live is None:
            # Redirect other output, so that it appears above the view. Only the main thread does so, because several
            # threads could restore sys.stdout in the wrong order.
            redirect = threading.current_thread() is threading.main_thread()
            self._live = Live(
                console=self._console,
                auto_refresh=False,
                transient=True,
                redirect_stdout=redirect and sys.stdout is not None and sys.stdout.isatty(),
                redirect_stderr=redirect,
            )
            self._live.start()
        self._live.update(view, refresh=True)

    def _counter_line(self, event: Counted) -> str:
        """A count and its detail, with the time left at the pace since it was first shown."""
        now = time.monotonic()
        first_done, first_time = self._first_counts.setdefault(event.title, (event.done, now))
        parts = [f"{event.title}: {event.done}/{event.total or '?'}", event.detail]
        if first_done < event.done < event.total:
            seconds_each = (now - first_time) / (event.done - first_done)
            parts.append(format_time_left(seconds_each * (event.total - event.done)))
        return ", ".join(filter(None, parts))

    def _render_wait(self, event: Waiting) -> RenderableType:
        if event.total_bytes is None:
            return Text(with_elapsed_time(event.title, time.monotonic() - self._waiting_since))
        if self._download_bar is None:
            title = bars.TextColumn("{task.description}", markup=False)
            columns = (title, bars.BarColumn(_BAR_WIDTH), bars.DownloadColumn(), bars.TransferSpeedColumn())
            self._download_bar = bars.Progress(*columns, console=self._console)
            self._download_bar.add_task(event.title)
        self._download_bar.update(self._download_bar.task_ids[0], completed=event.done_bytes, total=event.total_bytes)
        return self._download_bar.get_renderable()

    def _end_live_view(self) -> None:
        self._clock_stop.set()
        if self._live is not None:
            self._live.stop()
        self._live = self._download_bar = self._last_event = None
        self._first_counts.clear()


def render(progress: Progress, width: int, height: int = 24) -> RenderableType:
    """The live view for a terminal of `width` characters. Long rows wrap only between their items."""
    view = Table.grid(padding=(0, _COLUMN_GAP, 0, 0))
    view.add_column(no_wrap=True, min_width=_LABEL_WIDTH)
    view.add_column(no_wrap=True, overflow="ellipsis")
    text_width = width - _LABEL_WIDTH - _COLUMN_GAP
    if progress.generated is not None:
        view.add_row("generated", _bar(progress.generated, progress.total, text_width))
    view.add_row("judged", _bar(progress.judged, progress.total, text_width))
    for label, parts in _status_rows(progress):
        view.add_row(label, _wrapped(parts, text_width))

    lists = bool(progress.playing) + bool(progress.running)
    max_lines = max(1, min(_MAX_LISTED, (height - _RESERVED_LINES) // max(1, lists)))
    if progress.playing:
        view.add_row("playing", Text("\n").join(playing_lines(progress.playing, text_width, max_lines)))
    if progress.running:
        room = text_width - len("^C")  # its echo would wrap a full last line, and leave a part of the view behind
        view.add_row("writing", Text("\n").join(writing_lines(progress.running, room, max_lines)))
    return view


def _bar(number: int, total: int, text_width: int) -> RenderableType:
    count_text = f"{number:>{len(str(total))}}/{total}"
    bar = Table.grid(padding=(0, 1, 0, 0))
    bar.add_row(ProgressBar(total, number, width=max(1, min(_BAR_WIDTH, text_width - len(count_text) - 1))), count_text)
    return bar


def _status_rows(progress: Progress) -> Iterator[tuple[str, list[Text]]]:
    """The lines below the progress bars, each as a label and the parts of its text."""
    standing = progress.standing
    if progress.activities:
        yield "set-up", list(map(Text, _activities(progress)))
    if progress.unscored:
        yield "NOT JUDGED", [Text(f"{pluralise(progress.unscored, 'sample')}, in no rate", "bold red")]
    if standing.pass_at_1.value is not None:
        problems = pluralise(standing.pass_at_1.problems, "problem")
        parts = (_rate(progress), f"{problems} so far", _rate_caution(progress))
        yield _rate_name(progress), [Text(part) for part in parts if part]
    if standing.outcomes:
        yield "outcomes", [Text(f"{number} {name}", OUTCOME_STYLES[name]) for name, number in standing.outcomes]
    if progress.endings:
        yield "endings", [Text(f"{number} {ending}") for ending, number in progress.endings]
    if standing.slowest:
        slowest = [f"{_shortened(name)} {format_seconds(seconds)}" for name, seconds in standing.slowest]
        yield "slowest", [Text(f"{slowest[0]} a sample"), *map(Text, slowest[1:])]
    if pace := _pace(progress):
        yield "pace", list(map(Text, pace))


def _wrapped(parts: list[Text], text_width: int) -> Text:
    """Join the parts into lines of at most `text_width` characters, broken only between parts."""
    lines = [parts[0]]
    for part in parts[1:]:
        longer = Text.assemble(lines[-1], _SEPARATOR, part)
        if longer.cell_len <= text_width:
            lines[-1] = longer
        else:
            lines.append(part)
    return Text("\n").join(lines)


def _pace(progress: Progress) -> list[str]:
    rate, remaining = progress.tokens_per_second, progress.seconds_left
    parts = [] if progress.elapsed_s is None else [f"{format_clock(progress.elapsed_s)} elapsed"]
    if rate is not None:
        parts.append(format_speed(rate))
    if progress.outage_s is not None:
        parts.append(with_elapsed_time("waiting for the server", progress.outage_s))
    if progress.steps:
        parts.append(pluralise(progress.steps, "step"))
    if progress.spent:
        dollars = partial(format_dollars, digits=2, cents_from=0.1)
        in_all = "" if progress.projected_cost is None else f" of about {dollars(progress.projected_cost)}"
        estimated = f" ({dollars(progress.spent_estimated)} estimated)" if progress.spent_estimated else ""
        parts.append(f"spent {dollars(progress.spent)}{estimated}{in_all}")
    if progress.is_slowed_by_limit:
        parts.append("slowed by --max-cost")
    if remaining is not None:
        parts.append(format_time_left(remaining))
    if progress.is_busy:
        parts.append("the machine is busy")
    return parts


def _activities(progress: Progress) -> list[str]:
    shown = list(progress.activities[:_MAX_ACTIVITIES])
    more = len(progress.activities) - len(shown)
    return [*shown, f"{more} more"] if more else shown


def _rate_name(progress: Progress) -> str:
    return "pass@1" if progress.try_number == 1 else "repaired"  # later tries are only for failed samples


def _rate(progress: Progress) -> str:
    """pass@1 so far. It has no interval while the finished samples are not typical."""
    estimate = progress.standing.pass_at_1
    percent = format_percent(estimate)
    return percent if estimate.low is None or _rate_caution(progress) else f"{percent} ({format_interval(estimate)})"


def _rate_caution(progress: Progress) -> str | None:
    """Wrong answers take longer, so the rate is too high until the running ones are only a small share."""
    if progress.playing:
        return "short episodes finish first"
    return "short answers finish first" if len(progress.running) > _NEGLIGIBLE_SHARE * progress.judged else None


def progress_line(progress: Progress) -> str:
    """The progress as one line, for output that is not a terminal."""
    done = f"judged {progress.judged}/{progress.total}"
    if progress.generated is not None:
        done = f"generated {progress.generated}/{progress.total}, {done}"
    parts = [done]
    estimate = progress.standing.pass_at_1
    if estimate.value is not None:
        parts.append(f"{_rate_name(progress)} {_rate(progress)}")
    if progress.unscored:
        parts.append(f"{progress.unscored} NOT JUDGED")
    if progress.playing:
        parts.append(f"{len(progress.playing)} playing")
    if progress.running:
        parts.append(writing_summary(progress.running))
    if progress.endings:
        parts.append("endings: " + ", ".join(f"{number} {ending}" for ending, number in progress.endings))
    return _SEPARATOR.join(parts + _pace(progress) + _activities(progress))


def _shortened(name: str) -> str:
    return name if len(name) <= _LONGEST_NAME else f"{name[: _LONGEST_NAME - 1]}…"
