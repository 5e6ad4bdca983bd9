"""`dry_run` performs the checks of `halo_forge.runs.execute` and returns the run's plan, without starting the run.

It generates nothing, writes no run, builds no environment and downloads no model. Like `execute`, it opens a sandbox.
"""

from __future__ import annotations

import threading
from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path

from halo_forge._util.caching.cache import free_bytes
from halo_forge.advice import say
from halo_forge.errors import ModelError
from halo_forge.models.preview import missing_download
from halo_forge.runs.estimates.planning import Workload
from halo_forge.runs.from_file.file_work import FileWork, FromFile
from halo_forge.runs.from_model.model_plan import Planner
from halo_forge.runs.from_model.model_request import ModelRequest
from halo_forge.runs.from_model.model_work import ModelWork
from halo_forge.runs.from_model.opened_model import open_model, refuse_too_large
from halo_forge.runs.session.failing_references import warn_about_set, with_screening
from halo_forge.runs.session.inputs import ChosenProblems, preview_problems
from halo_forge.runs.session.judging import Judging, open_judging
from halo_forge.runs.session.outputs import Outputs, check_writable, declare_named_output
from halo_forge.runs.spec import RunSpec
from halo_forge.store import RunFiles
from halo_forge.tasks.shell import AgentWorkspaces
from halo_forge.types import Problem
from halo_forge.types.events import Listener
from halo_forge.types.plan import Download, DryRun, RunPlan


def dry_run(spec: RunSpec, listener: Listener, cancel: threading.Event) -> DryRun:
    """Check `spec` and return its plan. Raises `UserError` if the run could not start."""
    declare_named_output(spec)
    chosen = preview_problems(spec, needs_real_ones=spec.samples_file is not None)
    if spec.samples_file is not None:
        return DryRun((_scoring_plan(spec, chosen, listener, cancel),), ())
    request = ModelRequest.of(spec, chosen, listener)
    with open_judging(chosen.problems, spec, listener, cancel, dry_run=True) as opened:
        judging = with_screening(opened, spec, request.output, listener)
        warn_about_set(judging, listener, before_requests=True)
        run, workload = check_and_plan(request, judging, listener, cancel)
        return DryRun((run,), (workload.precision(chosen.problems.name),))


def check_and_plan(
    request: ModelRequest, judging: Judging, listener: Listener, cancel: threading.Event
) -> tuple[RunPlan, Workload]:
    """Check a run's model, its files and its stored samples. Returns its plan, and the samples that it asks for."""
    download = missing_download(request.source)
    if download is not None or request.has_plugin_engine:  # opening a plug-in's engine may have side effects
        check_outputs(request.spec, request.output, request.chosen)
        request.check(judging)
        downloads = [] if download is None else [download]
        return _plan(Planner(request), judging, downloads=downloads, warnings=[_size_warning(request)])

    with open_model(request, listener, cancel, dry_run=True) as model:
        model.announce(listener)
        check_outputs(request.spec, model.request.output, request.chosen)
        work = ModelWork.of(model, judging, listener, cancel=None)
        work.resumption.check()
        warnings = request.solver.check(model.engine, partial(AgentWorkspaces, judging.tasks))
        return _plan(Planner(model.request, model.engine), work.judging, warnings=[*warnings, work.changes.warning])


def _size_warning(request: ModelRequest) -> str | None:
    """It is no error here, because people plan on one machine and run on another."""
    try:
        refuse_too_large(request.source, request.spec)
    except ModelError as error:
        return str(error)
    return None


def _plan(
    planner: Planner, judging: Judging, *, downloads: Sequence[Download] = (), warnings: Sequence[str | None] = ()
) -> tuple[RunPlan, Workload]:
    problems = judging.problems
    run = replace(planner, judging=judging).plan(problems)
    run = with_downloads(replace(run, warnings=(*run.warnings, *filter(None, warnings))), list(downloads))
    return _add_judging_set_up(run, problems.problems, planner.request.spec, judging), planner.workload(problems)


def _scoring_plan(spec: RunSpec, chosen: ChosenProblems, listener: Listener, cancel: threading.Event) -> RunPlan:
    source = FromFile(spec, chosen, listener, cancel)
    counts = source.counts()
    with open_judging(chosen.problems, spec, listener, cancel, dry_run=True, answered=counts) as opened:
        check_outputs(spec, source.output, chosen)
        judging = with_screening(opened, spec, source.output, listener)
        warn_about_set(judging, listener)
        resumption = FileWork.of(source, spec, chosen, judging).resumption
        resumption.check()
        problems = [problem for problem in judging.problems.problems if problem.id in counts]
        judgeable = {problem.id: counts[problem.id] for problem in problems if problem.fault is None}
        run = source.plan(judgeable, resumption.kept_work().judged)
        return _add_judging_set_up(run, problems, spec, judging)


def check_outputs(spec: RunSpec, output: Path, chosen: ChosenProblems) -> None:
    """Raise `UserError` if the run could not write the result `output`, or one of its other files."""
    check_writable(output.parent, str(output), RunFiles.of(output).generated.name)  # the longest of its names
    Outputs.declared(spec, output, chosen.problems.problems)


def _add_judging_set_up(run: RunPlan, problems: Sequence[Problem], spec: RunSpec, judging: Judging) -> RunPlan:
    """Add to `run` the downloads and builds on this machine, and a warning about problems that can't be judged."""
    works_here = spec.cluster is None or (run.episodes is not None and not run.episodes.on_nodes)
    downloads = judging.tasks.downloads(problems) if works_here else []
    downloads += filter(None, [judging.problems.download])
    return with_downloads(with_unjudgeable_warning(run, problems), downloads)


def with_unjudgeable_warning(run: RunPlan, problems: Sequence[Problem]) -> RunPlan:
    if unjudgeable := [problem for problem in problems if problem.fault is not None]:
        count, first = f"{len(unjudgeable)} of {len(problems)}", unjudgeable[0]
        warning = say(f"problems that cannot be judged, and are left out: {count} ('{first.id}': ", first.fault, ")")
        run = replace(run, warnings=(warning, *run.warnings))
    return run


def with_downloads(run: RunPlan, downloads: list[Download]) -> RunPlan:
    """`run` with these downloads, and a warning for each that the disk has no room for."""
    too_large = [item for item in downloads if (item.size_bytes or 0) > free_bytes(Path(item.directory))]
    warnings = (f"{item.directory} has no room for {item.what}; make room there" for item in too_large)
    return replace(run, downloads=(*run.downloads, *downloads), warnings=(*run.warnings, *warnings))
