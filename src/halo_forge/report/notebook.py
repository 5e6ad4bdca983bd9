"""Displays a run in a notebook: its progress as one line that is updated in place, and its result as a table."""

from __future__ import annotations

import sys
from html import escape
from typing import Any

from halo_forge.errors import pluralise
from halo_forge.report.content.agent_text import is_agent
from halo_forge.report.content.caveat_text import lines_of
from halo_forge.report.content.numbers import format_interval, format_percent, format_period
from halo_forge.report.content.plan_text import brief_lines
from halo_forge.report.escaping import printable
from halo_forge.report.terminal.console import TextConsole
from halo_forge.report.terminal.progress import Display, progress_line
from halo_forge.results.caveats.finding import caveats_of
from halo_forge.results.schema import Result
from halo_forge.types.events import Counted, Done, Event, Note, Phase, Planned, Progress, Waiting


def open_display() -> Display:
    """The progress display for the current environment: a notebook, or else standard error."""
    ipython = sys.modules.get("IPython")
    in_notebook = ipython is not None and hasattr(ipython.get_ipython(), "kernel")
    return (_NotebookDisplay if in_notebook else Display)(TextConsole(stderr=True))


class _NotebookDisplay(Display):
    """A progress display for notebooks. It needs no widgets, because IPython can replace an output that it showed."""

    _output_handle: Any = None  # IPython's handle of the progress line; None between steps
    _last_html = ""

    def __call__(self, event: Event) -> None:
        match event:
            case Note(text) | Phase(text):
                sys.stdout.write(f"{text}\n")
                sys.stdout.flush()
            case Planned(plan):
                self(Note("\n".join(brief_lines(plan))))
            case Waiting(title, done, total):
                self._show(title, done, total)
            case Counted():
                self._show(self._counter_line(event), event.done, event.total)
            case Progress():
                self._show(progress_line(event), event.judged, event.total)
            case Done():
                self._output_handle = None
                self._end_live_view()

    def _show(self, line: str, done: int, total: int | None) -> None:
        bar = "" if total is None else f'<progress value="{done}" max="{total}"></progress> '
        content = {"text/plain": line, "text/html": bar + escape(line)}
        if self._output_handle is None:
            self._output_handle = sys.modules["IPython.display"].display(content, raw=True, display_id=True)
        elif content["text/html"] != self._last_html:
            self._output_handle.update(content, raw=True)
        self._last_html = content["text/html"]


def result_text(result: Result) -> str:
    """What `print` shows: a line with the scores, and one for each caveat."""
    title = " on ".join(filter(None, (result.model or result.name, result.run_record.problems.name)))
    parts = [] if result.total is None else [pluralise(result.total, "problem")]
    for name, rate in result.rates.items():
        if rate.value is not None and name not in ("pass_rate", "compile_rate"):
            parts.append(f"{name} {format_percent(rate)}" + (f" ({format_interval(rate)})" if rate.bounds else ""))
    lines = [f"{title}: {', '.join(parts)}", *map(str, lines_of(caveats_of(result), result))]
    return "\n".join(map(printable, lines))


def result_table(result: Result) -> str:
    """The rates of a result with their intervals, and its caveats, as HTML."""
    title = escape(result.model or result.name)
    if (problems := result.run_record.problems.name) is not None:
        title += f" on {escape(problems)}"
    if result.total is not None:
        title += f": {pluralise(result.total, 'problem')}{escape(format_period(result.run_record.problems.dates))}"
    if result.samples.total:  # another tool's file may not count them
        title += f", {pluralise(result.samples.total, 'sample')}"
    hidden_rates = ("pass_rate", "compile_rate") if is_agent(result) else ("pass_rate",)
    rows = "".join(
        f"<tr><th>{escape(name.replace('_', ' '))}</th><td>{format_percent(rate)}</td>"
        f"<td>{format_interval(rate)}</td></tr>"
        for name, rate in result.rates.items()
        if rate.value is not None and name not in hidden_rates
    )
    head = "<thead><tr><th></th><th>value</th><th>95% interval</th></tr></thead>"
    caveats = "".join(
        f"<p><b>{line.label.capitalize()}:</b> {escape(line.sentence)}</p>"
        for line in lines_of(caveats_of(result), result)
    )
    content = f"<p><b>{title}</b></p><table>{head}<tbody>{rows}</tbody></table>{caveats}"
    return f'<div class="tex2jax_ignore mathjax_ignore">{content}</div>'  # so that a $ in a name starts no formula
