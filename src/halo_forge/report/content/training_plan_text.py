"""The parts of a plan that only training commands have: the table of phases, and the estimates."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence

from halo_forge._util.text import format_bytes
from halo_forge.report.content.numbers import format_significant
from halo_forge.types.events import WARNING_LABEL
from halo_forge.types.plan import Expected, RunPlan, TrainingPlan


def phase_table(runs: Sequence[RunPlan], training: TrainingPlan) -> list[str]:
    """A line for each phase, in their order. A column without a number is left out."""

    def trainings_after(title: str | None) -> list[tuple[str, list[int]]]:
        return [(one.title, [0, 0, 0, one.examples, one.steps]) for one in training.trainings if one.after == title]

    phases = trainings_after(None)
    for run in runs:
        phases += [(run.title, [run.problems, run.samples, run.generated, 0, 0]), *trainings_after(run.title)]
    if not phases:
        return []

    titles = ["phase, at its largest" if runs else "phase", *(title for title, _ in phases)]
    lines = [title.ljust(max(map(len, titles))) for title in titles]
    samples = "episodes" if all(run.is_agent for run in runs) else "samples"
    for column, heading in enumerate(("problems", samples, "done", "examples", "steps")):
        cells = [heading, *(f"{numbers[column]:,}" if numbers[column] else "" for _, numbers in phases)]
        if any(cells[1:]):
            lines = [line + cell.rjust(2 + max(map(len, cells))) for line, cell in zip(lines, cells, strict=True)]
    return [line.rstrip() for line in lines]


def estimate_rows(training: TrainingPlan) -> Iterator[tuple[str, str]]:
    """A label and a text for each estimate that is known, and for each warning."""
    estimates: tuple[tuple[str, Expected | None, Callable[[int], str], str], ...] = (
        ("generates", training.generated_tokens, _rounded, " tokens"),
        ("trains on", training.trained_tokens, _rounded, " tokens"),
        ("time", training.seconds, _duration, ""),
        ("memory", training.memory_bytes, format_bytes, ""),
        ("main memory", training.main_memory_bytes, format_bytes, ""),
        ("disk", training.disk_bytes, format_bytes, ""),
    )
    if training.gpus is not None:
        yield "GPUs", training.gpus
    for label, expected, show, unit in estimates:
        if expected is not None:
            yield label, f"about {_range(expected, show)}{unit}, {expected.assumption}"
    yield from ((WARNING_LABEL, warning) for warning in training.warnings)


def first_estimate_line(training: TrainingPlan) -> str:
    """The time and the memory alone."""
    time = [] if training.seconds is None else [_range(training.seconds, _duration)]
    memory = [] if training.memory_bytes is None else [f"{_range(training.memory_bytes, format_bytes)} of memory"]
    return f"first estimate: about {', and '.join(time + memory)}"


def _range(expected: Expected, show: Callable[[int], str]) -> str:
    return " to ".join(dict.fromkeys(map(show, (expected.low, expected.high))))


def _rounded(number: float) -> str:
    return format_significant(number, 2)


def _duration(seconds: int) -> str:
    return f"{max(1, round(seconds / 60))} min" if seconds < 3600 else f"{_rounded(seconds / 3600)} h"
