"""Describes the work, tokens and cost that a command plans: in full for ``--dry-run``, briefly, and as JSON."""

from __future__ import annotations

import math
from collections.abc import Iterator
from dataclasses import asdict
from functools import partial
from pathlib import Path

from halo_forge._util.caching.cache import free_bytes
from halo_forge._util.privacy import without_home
from halo_forge._util.text import format_bytes
from halo_forge._util.verbose import is_verbose
from halo_forge.errors import pluralise
from halo_forge.report.content.numbers import (
    PRICE_SOURCES,
    format_dollars,
    format_period,
    format_seconds,
    format_significant,
)
from halo_forge.report.content.training_plan_text import estimate_rows, phase_table
from halo_forge.report.escaping import printable
from halo_forge.types import JSONObject
from halo_forge.types.events import WARNING_LABEL
from halo_forge.types.plan import DryRun, EnginePlan, EpisodePlan, Precision, RunPlan, TrainingPlan, Typical, total

_UNKNOWN = "not known"
_LABEL_WIDTH = 12
_dollars = partial(format_dollars, digits=2, cents_from=0.1)  # a plan is only an estimate
_Row = tuple[str, str]  # a label and its text


def full_text(plan: DryRun) -> str:
    """The whole plan: a paragraph for each run, and one for all of them. A training has one table instead."""
    if plan.training is not None:
        table = [("", line) for line in phase_table(plan.runs, plan.training)]
        return _joined([table, list(_training_rows(plan, plan.training))])
    paragraphs = [[("", run.title), *_run_rows(run)] for run in plan.runs]
    if len(plan.runs) > 1:
        paragraphs.append([("", f"all {len(plan.runs)} runs"), ("work", _samples_text(plan)), *_token_rows(plan)])
    paragraphs[-1] += [*_disk_rows(plan), *_precision_rows(plan), *_note_rows(plan)]
    return _joined(paragraphs)


def _joined(paragraphs: list[list[_Row]]) -> str:
    return "\n\n".join("\n".join(printable(_line(*row)) for row in rows) for rows in paragraphs if rows)


def _training_rows(plan: DryRun, training: TrainingPlan) -> Iterator[_Row]:
    yield from estimate_rows(training)
    if plan.runs:
        yield from sorted(_disk_rows(plan), key=lambda row: row[0] != "disk")  # next to the line on the models
        yield from _token_rows(plan)
    of_runs = (row for run in plan.runs for row in _run_rows(run))
    labels = ("language", "at once", "engine", "API key", WARNING_LABEL)
    yield from dict.fromkeys(row for row in of_runs if row[0] in labels)
    yield from _precision_rows(plan)
    yield from _note_rows(plan)


def _note_rows(plan: DryRun) -> Iterator[_Row]:
    if any(run.engine.may_exceed_limit for run in plan.runs):
        yield "limit", "a service that throttles the default limit decides the length; --max-tokens sets a hard limit"
    yield from (("note", note) for note in plan.notes)


def brief_lines(plan: DryRun) -> list[str]:
    """The plan in a line each for the work, an agent's episodes, what they typically take, and the precision."""
    estimates = [f"plan: {label}: {text}" for label, text in estimate_rows(plan.training or TrainingPlan())]
    if not plan.runs:
        return estimates
    first, *others = plan.runs
    size = f"{len(plan.runs)} runs" if others else pluralise(first.problems, "problem") + format_period(first.dates)
    cost = "" if plan.cost is None and plan.likely_cost is None else f"; {_cost_text(plan)}"
    tokens = f"; tokens: {_tokens_text(plan)}" if cost or is_verbose() else ""  # a free run stays far below its bound
    lines = [f"plan: {size}, {_samples_text(plan)}{tokens}{cost}"]
    if any(run.prices is not None and run.prices.source != "user" for run in plan.runs):
        lines += (f"plan: {text}" for text in _price_texts(plan))
    variables = (name for run in plan.runs if run.completion_tokens != 0 for name in run.engine.key_variables)
    lines += dict.fromkeys(f"plan: sends the key in {name}" for name in variables)
    lines += dict.fromkeys(f"plan: {_language_text(run)}" for run in plan.runs if run.inferred_languages)
    if (episodes := next((run.episodes for run in plan.runs if run.episodes is not None), None)) is not None:
        lines.append(f"plan: {format_episodes(episodes)}")
    if plan.typical is not None:
        lines.append(f"plan: typically {_typical_usage_text(plan.typical, plan)}")
    knows_time = all(run.likely_seconds is not None for run in plan.runs if run.is_local)
    if plan.training is None and (knows_time or is_verbose()) and (time := _time_text(plan)) is not None:
        lines.append(f"plan: time: {time}")
    if plan.precision and (others or is_verbose()):
        smallest = min(plan.precision, key=lambda precision: precision.problems)
        where = f" on {smallest.benchmark}" if len(plan.precision) > 1 else ""
        detects = f"; can detect {_difference(smallest)}" if others else ""  # a single run compares nothing
        lines.append(f"plan: interval{where} {_interval(smallest)}{detects}")
    return lines + estimates


def to_json(plan: DryRun) -> JSONObject:
    """The plan with its totals."""
    totals = {"prompt_tokens": plan.prompt_tokens, "completion_tokens": plan.completion_tokens, "cost": plan.cost}
    return without_home({"kind": "halo-forge dry run", **totals, "likely_cost": plan.likely_cost, **asdict(plan)})


def _line(label: str, text: str) -> str:
    return f"  {label:<{_LABEL_WIDTH}}{text}" if label else text


def _run_rows(run: RunPlan) -> Iterator[_Row]:
    single_run_plan = DryRun((run,), ())
    limits = [f"up to {run.tries} tries each"] if run.tries > 1 else []
    limits += [f"up to {pluralise(run.max_steps, 'step')} each"] if run.max_steps is not None else []
    yield "problems", f"{run.problems:,}{format_period(run.dates)}"
    if run.inferred_languages:
        yield "language", _language_text(run)
    if run.samples_file is None:
        yield "work", ", ".join([_samples_text(single_run_plan), *limits])
        if run.episodes is not None:
            yield "at once", format_episodes(run.episodes)
        yield from _token_rows(single_run_plan)
        yield "engine", _engine(run.engine)
        if run.engine.key_variables:
            yield "API key", ", ".join(run.engine.key_variables)
    else:
        done = f" ({run.judged:,} done)" if run.judged else ""
        yield "work", f"{pluralise(run.samples, 'sample')} to judge{done}"
    yield "result", run.output
    yield from ((WARNING_LABEL, warning) for warning in run.warnings)


def _language_text(run: RunPlan) -> str:
    return f"{' or '.join(run.inferred_languages)} for problems without the key 'language'"


def _samples_text(plan: DryRun) -> str:
    samples = sum(run.samples for run in plan.runs)
    generated, judged = sum(run.generated for run in plan.runs), sum(run.judged for run in plan.runs)
    noun = "episode" if all(run.is_agent for run in plan.runs) else "sample"
    waiting = f", {generated - judged:,} not judged yet" if generated > judged else ""
    done = f" ({judged:,} done{waiting}, {samples - generated:,} to generate)" if generated else ""
    return f"{samples:,} {noun}{'' if samples == 1 else 's'}{done}"


def format_episodes(plan: EpisodePlan) -> str:
    """Describe how many episodes run concurrently, and where."""
    where = "on the nodes of the Ray cluster" if plan.on_nodes else "on this machine"
    parts = [f"up to {pluralise(plan.at_once, 'episode')} at once, {where}"]
    if plan.why_fewer is not None:
        parts.append(plan.why_fewer)
    if plan.others_only_judge:
        parts.append("the cluster only judges, so use --shard to spread the episodes over machines")
    return "; ".join(parts)


def _token_rows(plan: DryRun) -> Iterator[_Row]:
    if plan.typical is not None:
        yield "typically", _typical_usage_text(plan.typical, plan)
    yield "tokens", _tokens_text(plan)
    if plan.training is None and (time := _time_text(plan)) is not None:
        yield "time", time
    if plan.cost is not None or plan.likely_cost is not None:
        yield "cost", _cost_text(plan)
        yield from (("prices", text) for text in _price_texts(plan))
    elif len(plan.runs) == 1 and _may_cost_money(plan.runs[0]):
        needs = "--price-in and --price-out" if plan.prompt_tokens is not None else "the prices, and the tokens"
        yield "cost", f"{_UNKNOWN}: it needs {needs}"


def _may_cost_money(run: RunPlan) -> bool:
    return run.engine.name == "openai" and not run.is_local and run.generated < run.samples


def _time_text(plan: DryRun) -> str | None:
    """How long the local models will generate; ``None`` if there are none."""
    if not (seconds := [run.likely_seconds for run in plan.runs if run.is_local]):
        return None
    if None in seconds:
        return f"{_UNKNOWN} before the first answers"
    return f"about {format_seconds(sum(filter(None, seconds)))} for all samples, at the pace of earlier ones"


def _tokens_text(plan: DryRun) -> str:
    tokens_out, tokens_in = plan.completion_tokens, plan.prompt_tokens
    if tokens_out is None and tokens_in is None:
        return _UNKNOWN
    generated = f"output {_UNKNOWN}" if tokens_out is None else f"at most {tokens_out:,} out"
    if tokens_in is None:
        return f"{generated}, input {_UNKNOWN}"
    is_upper_bound = any(run.is_agent or run.tries > 1 for run in plan.runs)
    return f"{generated}, {'up to about' if is_upper_bound else 'about'} {format_significant(tokens_in, 2)} in"


def _cost_text(plan: DryRun) -> str:
    parts = []
    if (likely := plan.likely_cost) is not None:
        parts.append("likely " + " to ".join(_dollars(_rough(dollars, plan.cost)) for dollars in likely))
    if plan.cost is not None:
        priced_runs = sum(run.cost is not None for run in plan.runs)
        part = "" if priced_runs == len(plan.runs) else f" for {priced_runs} of the {len(plan.runs)} runs"
        parts.append(f"up to about {_dollars(plan.cost)}{part}")
    return ", ".join(parts)


def _price_texts(plan: DryRun) -> Iterator[str]:
    for prices in dict.fromkeys(run.prices for run in plan.runs if run.prices is not None):
        cached = "" if prices.cached is None else f", ${prices.cached:g} cached"
        source = PRICE_SOURCES[prices.source]
        yield f"${prices.prompt:g} in{cached} and ${prices.completion:g} out for a million tokens ({source})"
    for tier in dict.fromkeys(run.engine.cheaper_tier for run in plan.runs if run.engine.cheaper_tier):
        yield f"the slower tier {tier} costs less; to use it, add --request-field service_tier={tier}"


def _typical_usage_text(typical: Typical, plan: DryRun) -> str:
    tokens_out = _rough(typical.completion_tokens, plan.completion_tokens)
    tokens_in = format_significant(_rough(typical.prompt_tokens, plan.prompt_tokens), 2)
    cost = "" if typical.cost is None else f", {_dollars(_rough(typical.cost, plan.cost))} without a prompt cache"
    return f"{tokens_out:,.0f} tokens out and {tokens_in} in{cost} (a rough estimate)"


def _rough(estimate: float, upper_bound: float | None) -> float:
    """`estimate` with one significant digit, but not rounded up beyond its bound."""
    return min(float(f"{estimate:.1g}"), max(estimate, upper_bound or math.inf))


def _engine(engine: EnginePlan) -> str:
    context = _UNKNOWN if engine.context is None else f"{engine.context:,} tokens"
    return f"{engine.service or engine.name}; device: {engine.device or _UNKNOWN}; context: {context}"


def _disk_rows(plan: DryRun) -> Iterator[_Row]:
    for download in plan.downloads:
        size = f"size {_UNKNOWN}" if download.size_bytes is None else f"about {format_bytes(download.size_bytes)}"
        yield "download", f"{download.what}: {size}, into {download.directory} ({_free_space_text(download.directory)})"
    if not plan.downloads:
        yield "download", "nothing"
    samples = total(run.disk_bytes for run in plan.runs)
    size = _UNKNOWN if samples is None else f"up to about {format_bytes(samples)}"
    yield "disk", f"samples: {size} ({_free_space_text(plan.runs[0].output)})"


def _free_space_text(path: str) -> str:
    return f"{format_bytes(free_bytes(Path(path)))} free"


def _precision_rows(plan: DryRun) -> Iterator[_Row]:
    for precision in plan.precision:
        where = f"{precision.benchmark}: " if len(plan.precision) > 1 else ""
        yield "interval", where + _interval(precision)
        if precision.smallest_difference is not None or len(plan.runs) > 1:
            yield "can detect", where + _difference(precision)


def _interval(precision: Precision) -> str:
    if precision.half_width is None:
        return "none, with fewer than 2 independent problems"
    return f"at most ±{100 * precision.half_width:.1f} pts if pass@1 is 50% (95%)"


def _difference(precision: Precision) -> str:
    if precision.smallest_difference is None:
        return "nothing: a comparison of two models needs more independent problems"
    points = 100 * precision.smallest_difference
    return f"a difference of about {points:.{1 if points < 3 else 0}f} pts or more between two models"
