"""Measures the checkpoints of several trainings, and compares all of them.

Each training is a suite of `checkpoints` in its own folder, so what was measured alone is not measured again.
"""

from __future__ import annotations

import os
import threading
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from halo_forge.advice import say
from halo_forge.comparison import Comparison, side_by_side
from halo_forge.errors import SuiteFailed, UserError, quote_path
from halo_forge.experiments.checkpoints import as_suite, default_output, measure_curve, plan_curve
from halo_forge.experiments.suite import declare_files
from halo_forge.experiments.suite_file import Suite
from halo_forge.models.weights.directories import step_of
from halo_forge.results.reading.run_state import files_of_run
from halo_forge.results.schema import Result
from halo_forge.results.stages import BASE
from halo_forge.runs.fields import parse_metrics
from halo_forge.runs.session.outputs import safe_name
from halo_forge.runs.session.publish import write_comparison_page
from halo_forge.runs.session.time_limit import Deadline
from halo_forge.types.events import Listener, Note
from halo_forge.types.plan import DryRun

Trainings = Mapping[str, Suite]
"""The suite of each training, by the training's name."""

_LEAST_SECONDS = 0.001  # a training without any time still reports what it has


def as_suites(folders: Sequence[Path], base: str | None, settings: Mapping[str, Any], listener: Listener) -> Trainings:
    """The suite of each folder; see `as_suite`. Of several, each gets a folder below the ``output`` in `settings`."""
    folders = list({folder.resolve(): folder for folder in folders}.values())
    if len(folders) == 1:
        return {str(folders[0]): as_suite(folders[0], base, settings, listener)}

    suites: dict[str, Suite] = {}
    for name, folder in zip(_names(folders), folders, strict=True):
        taken = [suite.folder for suite in suites.values()]
        output = Path(top, safe_name(name)) if (top := settings.get("output")) else default_output(folder, taken)
        if output in taken:
            raise UserError(f"{quote_path(str(folder))} would share {output} with another training; rename its folder")
        suites[name] = as_suite(folder, base, {**settings, "output": output}, listener)
    return suites


def _names(folders: Sequence[Path]) -> list[str]:
    """The parts in which the paths differ: ``week1`` and ``week2`` for ``runs/week1/out`` and ``runs/week2/out``."""
    paths = [Path(os.path.abspath(folder)) for folder in folders]
    top = os.path.commonpath([path.parent for path in paths])
    names = [path.relative_to(top) for path in paths]
    while len({name.name for name in names}) == 1 and all(len(name.parts) > 1 for name in names):
        names = [name.parent for name in names]
    return [name.as_posix() for name in names]


def plan_curves(trainings: Trainings, listener: Listener, cancel: threading.Event) -> DryRun:
    """The dry run of `measure_curves`."""
    plans = {name: plan_curve(suite, listener, cancel) for name, suite in _with_each_base_once(trainings).items()}
    first, *others = plans.values()
    runs = (replace(run, title=f"{name}/{run.title}") for name, plan in plans.items() for run in plan.runs)
    return replace(first, runs=tuple(runs)) if others else first


def measure_curves(trainings: Trainings, listener: Listener, cancel: threading.Event) -> tuple[Comparison, list[str]]:
    """Like `measure_curve`, for one training or more. One that has no result does not stop the others."""
    first, *others = trainings.values()
    if not others:
        return measure_curve(first, listener, cancel)

    page, *_ = (declare_files(suite, suite.specs()) for suite in trainings.values())
    owners = _owners_of_bases(trainings)
    curves, failures = _measure_each(_with_each_base_once(trainings), listener, cancel)
    if not curves:
        raise SuiteFailed("; ".join(failures))

    def row_name(training: str, model: str) -> str:
        return BASE if model == BASE and len(set(owners.values())) == 1 else f"{training}/{model}"

    results: dict[str, Result] = {}
    steps: dict[str, dict[int, str]] = {training: {} for training in curves}
    for training, curve in curves.items():
        for row in curve.rows:
            model = Path(row.result.path).stem
            results[row_name(training, model)] = row.result
            if (step := step_of(Path(model))) is not None:
                steps[training][step] = row_name(training, model)
    for training in steps.keys() & owners.keys():
        if (base := row_name(owners[training], BASE)) in results:
            steps[training] = {0: base} | steps[training]

    named = [_named(results[name], name) for name in sorted(results, key=lambda name: name != BASE)]
    ks = min((curve.ks for curve in curves.values()), key=len)
    comparison = side_by_side(named, ks=ks, metrics=parse_metrics(first.shared.get("metrics")), force=True)
    absent = (replace(one, model=row_name(name, one.model)) for name, curve in curves.items() for one in curve.absent)
    comparison = replace(comparison, remarks=(*failures, *comparison.remarks), absent=tuple(absent))
    comparison = replace(comparison, trainings=steps, is_baseline_chosen=True)
    if page is not None:
        write_comparison_page(page, comparison, listener)
    return comparison, failures


def _measure_each(
    trainings: Trainings, listener: Listener, cancel: threading.Event
) -> tuple[dict[str, Comparison], list[str]]:
    """The curve of each training that has one, and the failures. They share ``--max-time`` by their numbers of runs."""
    deadline = Deadline(next(iter(trainings.values())).max_seconds)
    runs_left = sum(len(suite.models) for suite in trainings.values())
    curves: dict[str, Comparison] = {}
    failures: list[str] = []
    for name, suite in trainings.items():
        listener(Note(f"training {name}"))
        own: dict[str, Any] = {"html": None}
        if (seconds := deadline.seconds_left) is not None:
            own["max_time"] = max(_LEAST_SECONDS, seconds * len(suite.models) / runs_left)
        runs_left -= len(suite.models)

        try:
            curves[name], failed = measure_curve(replace(suite, shared=suite.shared | own), listener, cancel)
        except SuiteFailed as error:
            failed = [str(error)]
        failures += (say(f"{name}: ", line) for line in failed)
    return curves, failures


def _owners_of_bases(trainings: Trainings) -> dict[str, str]:
    """For each training with a base, the training whose folder has that run. One that has it already comes first."""
    bases = {
        name: os.path.realpath(suite.models[BASE]["model"]) for name, suite in trainings.items() if BASE in suite.models
    }

    def lacks_run(name: str) -> bool:
        suite = trainings[name]
        return not files_of_run(suite.cell(BASE, next(iter(suite.benchmarks)))["output"])

    return {
        name: min((other for other in bases if bases[other] == base), key=lacks_run) for name, base in bases.items()
    }


def _with_each_base_once(trainings: Trainings) -> Trainings:
    owners = _owners_of_bases(trainings)

    def own_models(training: str) -> dict[str, dict[str, Any]]:
        models = trainings[training].models.items()
        return {name: entry for name, entry in models if name != BASE or owners[training] == training}

    return {name: replace(suite, models=own_models(name)) for name, suite in trainings.items()}


def _named(result: Result, name: str) -> Result:
    """A comparison names its rows after their models, and each training has a ``checkpoint-500``."""
    run = result.run_record
    return result.with_run(replace(run, model=replace(run.model, name=name)))
