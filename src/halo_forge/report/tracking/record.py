"""Converts a result, or the steps of a RAFT run, to tracker records (docs/reference/report.md)."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

from halo_forge.report.tracking.base import Setting, TrackerRecord
from halo_forge.results.raft_run import BASELINE, Cycle, PairedDifference, RaftRun, SampleFigures
from halo_forge.results.schema import Result
from halo_forge.types import Estimate

_METRIC_FIELDS = {
    "total",
    "passed",
    "solved",
    "unscored",
    "missing",
    "samples",
    "outcomes",
    "by_category",
    "tokens",
    "timing",
    "cost",
    "hardware",
    "later_tries",
    "feedback_gain",
}
_REPLACEMENTS = str.maketrans({"@": "_at_", "^": "_hat_", "+": "p"})
_MAX_NAME_PART_CHARS = 60  # per part between slashes; MLflow allows 250 characters for a whole name
_MAX_SETTING_CHARS = 500  # the result file has the full text


def record_of(result: Result, run_id: str, path: Path) -> TrackerRecord:
    """The tracker record for the result at `path`."""
    file = path.resolve()
    # k only selects the metrics that are shown, and the others are no settings.
    run = replace(result.run_record, k=None, date=None, note=None, options=None).to_json()
    settings, metrics = flat_settings({**run, "judged_by": result.judged_by}), metrics_of(result)
    return TrackerRecord(run_id, path.stem, settings, metrics, step=0, file=str(file), folder=str(file.parent))


def flat_settings(settings: Mapping[str, Any]) -> dict[str, Setting]:
    """Settings with flat names such as ``sampling/top_p``, without ``None`` values. Long texts are cut."""
    return {name: _setting(value) for name, value in _flatten(settings)}


def rate_metrics(name: str, estimate: Estimate | PairedDifference) -> Iterator[tuple[str, float]]:
    """A rate and its bounds as metrics, without unknown values. `name` has to be one that trackers accept."""
    for suffix, value in (("", estimate.value), ("_low", estimate.low), ("_high", estimate.high)):
        if value is not None:
            yield name + suffix, value


def metrics_of(result: Result) -> dict[str, float]:
    """Every number of the result as a flat metric, without ``None`` values."""
    metrics = {key: value for name, rate in result.rates.items() for key, value in rate_metrics(_safe_name(name), rate)}
    for name, value in _flatten(result.model_dump(include=_METRIC_FIELDS, exclude_none=True, exclude_unset=True)):
        if isinstance(value, int | float) and not isinstance(value, bool):
            metrics[name] = value
    for tries, gain in result.feedback_gain.items():
        if gain is not None and gain.interval is not None:
            name = f"feedback_gain/{tries}/difference"  # the loop above has added the value
            metrics[f"{name}_low"], metrics[f"{name}_high"] = gain.interval
    return metrics


def _flatten(value: Mapping[str, Any], prefix: str = "") -> Iterator[tuple[str, Any]]:
    """The values in nested mappings, with unique names such as ``sampling/top_p``. ``None`` values are left out."""
    taken: set[str] = set()
    for key, inner in value.items():
        part = _safe_name(str(key))
        while part in taken:
            part += "_"
        taken.add(part)
        if isinstance(inner, Mapping):
            yield from _flatten(inner, f"{prefix}{part}/")
        elif inner is not None:
            yield f"{prefix}{part}", inner


def _safe_name(key: str) -> str:
    """Convert `key` to a part of a name that every tracker accepts: ``pass@1`` becomes ``pass_at_1``."""
    key = key.translate(_REPLACEMENTS)
    key = re.sub(r"[^A-Za-z0-9_.-]", "_", key)[:_MAX_NAME_PART_CHARS]
    return key if key.strip(".") else "_" + key.replace(".", "_")  # not empty, "." or ".."


def _setting(value: Any) -> Setting:
    if isinstance(value, bool | int | float):
        return value
    text = ", ".join(map(str, value)) if isinstance(value, list | tuple) else str(value)
    return text if len(text) <= _MAX_SETTING_CHARS else f"{text[:_MAX_SETTING_CHARS]}…"


def raft_records(run: RaftRun, run_id: str, summary: Path) -> list[TrackerRecord]:
    """The records of a run in the order of their steps. `summary` is the path of its summary file."""
    file = summary.resolve()
    settings = flat_settings({**run.plan_without_ids, "problems": dict(run.problems), "chosen_cycle": run.chosen_cycle})
    return [
        TrackerRecord(run_id, file.parent.name, settings, dict(_metrics(run, step)), step, str(file), str(file.parent))
        for step in range(len(run.cycles) + 1)
    ]


def _metrics(run: RaftRun, step: int) -> Iterator[tuple[str, float]]:
    """The metrics of a step. Step 0 is the baseline, step N is cycle N, and the last step adds the final tests."""
    if step:
        yield from _cycle_metrics(run.cycles[step - 1], "cycle")
    elif BASELINE in run.tests:
        yield from _sample_metrics(run.tests[BASELINE], BASELINE)
    if step < len(run.cycles):
        return
    for name, sample_metrics in run.tests.items():
        if name != BASELINE:
            yield from _sample_metrics(sample_metrics, name)
    if run.sham is not None:
        yield from _cycle_metrics(run.sham, "sham/training")
    pairs = dict(run.differences)
    if run.greedy is not None:
        pairs |= {f"greedy/{pair}": differences for pair, differences in run.greedy.differences.items()}
    for pair, differences in pairs.items():
        prefix = pair.replace(" - ", "_minus_")
        for difference in differences:
            yield from rate_metrics(f"{prefix}/{difference.measure}", difference)
            yield f"{prefix}/{difference.measure}_p_value", difference.p_value


def _cycle_metrics(cycle: Cycle, prefix: str) -> Iterator[tuple[str, float]]:
    training = cycle.training
    if cycle.drawn is not None:  # the metrics of its samples; the sham generates none
        yield f"{prefix}/generated", cycle.drawn.generated
        yield from rate_metrics(f"{prefix}/pass_rate", cycle.drawn.pass_at_1)
        yield from rate_metrics(f"{prefix}/compile_rate", cycle.drawn.compile_rate)
    yield f"{prefix}/kept", cycle.kept
    yield f"{prefix}/kept_problems", cycle.problems
    yield f"{prefix}/steps", training.steps
    yield f"{prefix}/training_seconds", training.seconds
    yield f"{prefix}/loss_start", training.loss_start
    yield f"{prefix}/loss_end", training.loss_end
    yield f"{prefix}/grad_norm_median", training.grad_norm_median
    yield f"{prefix}/grad_norm_max", training.grad_norm_max
    if cycle.energy_wh is not None:
        yield f"{prefix}/energy_wh", cycle.energy_wh
    if cycle.dev is not None:
        yield from _sample_metrics(cycle.dev, "dev")


def _sample_metrics(sample_metrics: SampleFigures, prefix: str) -> Iterator[tuple[str, float]]:
    yield from rate_metrics(f"{prefix}/compile_rate", sample_metrics.compile_rate)
    for k, estimate in sample_metrics.pass_at_k.items():
        yield from rate_metrics(f"{prefix}/pass_at_{k}", estimate)
    for tries, estimate in sample_metrics.pass_after_tries.items():
        yield from rate_metrics(f"{prefix}/pass_after_{tries}", estimate)
    yield from rate_metrics(f"{prefix}/strict_pass_at_1", sample_metrics.strict_pass_at_1)
    if sample_metrics.format_rate is not None:
        yield from rate_metrics(f"{prefix}/format_rate", sample_metrics.format_rate)
