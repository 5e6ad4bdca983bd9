"""Builds the plan that RAFT prints first and for ``--dry-run``: its sampling phases, and the precision of its test.

Limits: training time is not estimated.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from halo_forge._util.text import format_bytes
from halo_forge.errors import ModelError, pluralise
from halo_forge.models import gguf
from halo_forge.models.hub import fetch
from halo_forge.models.preview import engine_plan, local_path, missing_download
from halo_forge.models.registry import ENGINES, EngineRequest, ModelSource, find_model, open_engine
from halo_forge.runs.dry_run import with_downloads
from halo_forge.runs.inputs import refuse_untrainable
from halo_forge.runs.outputs import check_writable
from halo_forge.runs.planning import BYTES_PER_TOKEN, Workload
from halo_forge.runs.precision import half_width, smallest_difference
from halo_forge.runs.spec import RunSettings, RunSpec
from halo_forge.solvers.prompts import longest_prompt
from halo_forge.store import RunFiles
from halo_forge.store.resume import StoredProgress, peek
from halo_forge.training.done_marker import is_complete
from halo_forge.training.enums import KeepMerged
from halo_forge.training.examples import load_tokenizer
from halo_forge.training.gguf_export import Exporter
from halo_forge.training.plan import Plan, RunPaths
from halo_forge.training.raft.agent import check_engines, check_tool_calling, solver_of, student_sampling
from halo_forge.training.resources import DiskNeeds, training_memory
from halo_forge.training.split import Split, refuse_trained_on
from halo_forge.training.trial import check_enough_steps, disk_needs
from halo_forge.types import Problem
from halo_forge.types.plan import Download, DryRun, EnginePlan, Precision, RunPlan

_UNKNOWN_ENGINE = EnginePlan("auto")


def preview(
    plan: Plan,
    paths: RunPaths,
    parts: Split,
    *,
    student: EnginePlan = _UNKNOWN_ENGINE,
    teacher: EnginePlan = _UNKNOWN_ENGINE,
    fresh: bool = False,
) -> DryRun:
    """The plan of all sampling phases. With `fresh`, samples that are already stored are ignored."""
    agent = solver_of(plan).agent

    def phase(title: str, output: Path, problems: Sequence[Problem], engine: EnginePlan, /, **settings: Any) -> RunPlan:
        spec = RunSpec(**settings, model=plan.model, prompts=plan.prompts)
        judgeable = [problem for problem in problems if problem.fault is None]
        workload = Workload(spec, spec.sampling_settings(), judgeable, agent)
        return workload.plan(title, output, engine, StoredProgress() if fresh else peek(RunFiles.of(output)))

    def phases() -> Iterator[RunPlan]:
        shared = plan.settings.given()
        train_settings = shared | {"samples": plan.drawn.samples}
        test_settings = shared | {"samples": plan.tested.samples}
        yield phase("baseline", paths.baseline, parts.test, student, **test_settings)
        for number in range(1, plan.cycles + 1):
            cycle = paths.cycle(number)
            if number == 1 and plan.teacher is not None:
                teacher_settings = plan.teacher.settings.given() | {"samples": plan.drawn.samples}
                yield phase("cycle 1: the teacher's samples", cycle.samples, parts.train, teacher, **teacher_settings)
            else:
                yield phase(f"cycle {number}: samples", cycle.samples, parts.train, student, **train_settings)
            yield phase(f"cycle {number}: dev", cycle.dev, parts.dev, student, **test_settings | {"tries": None})
        yield phase("final", paths.final, parts.test, student, **test_settings)
        if plan.control is not None:
            yield phase("sham", paths.sham_result, parts.test, student, **test_settings)

    return DryRun(tuple(run for run in phases() if run.problems), _precision(plan))


def _precision(plan: Plan) -> tuple[Precision, ...]:
    """The test's precision. Problems of one concept are not independent, so they count as samples of one problem."""
    if not plan.test:
        return ()
    problems, concepts = len(plan.test), len(set(plan.concepts))
    distinct_per_problem = 1 if plan.tested.temperature == 0 else plan.tested.samples
    samples = distinct_per_problem * (problems // concepts)
    return (Precision(plan.prompts, problems, half_width(problems), smallest_difference(concepts, samples)),)


def _plan_engine(
    source: ModelSource, settings: RunSettings, problems: Sequence[Problem]
) -> tuple[EnginePlan, list[Download]]:
    """The engine's plan for `source`, found without loading weights if possible, and the downloads it needs."""
    if (download := missing_download(source)) is not None:
        return EnginePlan(source.engine), [download]
    if source.engine not in ENGINES:
        return EnginePlan(source.engine), []
    source = replace(source, path=local_path(source))
    sampling = settings.sampling_settings()
    request = EngineRequest(
        source,
        sampling,
        longest_prompt(problems, sampling),
        concurrency=settings.concurrency,
        options=settings.engine_option,
        dry_run=True,
    )
    with contextlib.closing(open_engine(request)) as engine:
        return engine_plan(engine), []


def _plan_student(
    source: ModelSource, plan: Plan, problems: Sequence[Problem]
) -> tuple[Path | None, EnginePlan, list[Download]]:
    """The directory of the weights (``None`` until downloaded or unpacked), and what `_plan_engine` returns."""
    settings = plan.settings
    refuse_untrainable(source)
    check_engines(plan)
    if (download := missing_download(source)) is not None:
        return None, EnginePlan(settings.engine), [download]
    path = local_path(source)
    if path is not None and path.is_file():  # a GGUF file, which is unpacked only when the run starts
        return None, EnginePlan(settings.engine, context=gguf.read_header(path).context_length), []
    base = path or fetch(str(source.hub_id))
    sampling = student_sampling(plan)
    if sampling.offers_tools:  # the file for llama.cpp is not written yet
        check_tool_calling(base, load_tokenizer(base, sampling))
        return base, EnginePlan(settings.engine), []
    return base, *_plan_engine(find_model(str(base), settings.engine), settings, problems)


def dry_run_preview(
    plan: Plan,
    source: ModelSource,
    paths: RunPaths,
    parts: Split,
    keep: KeepMerged,
    exporter: Exporter | None,
    *,
    fresh: bool,
) -> DryRun:
    """The `preview` with engines and downloads, after the checks that need no loaded model.

    `plan.base` is not used, because the weights may not be downloaded yet.
    """
    problems = (*parts.train, *parts.dev, *parts.test)
    base, student, downloads = _plan_student(source, plan, problems)
    teacher = _UNKNOWN_ENGINE
    if plan.teacher is not None and (fresh or not is_complete(paths.cycle(1).root)):
        settings = plan.teacher.settings
        try:
            teacher, missing = _plan_engine(find_model(plan.teacher.model, settings.engine), settings, parts.train)
        except ModelError as error:
            raise ModelError(f"--teacher: {error}") from None
        downloads += missing
    check_writable(paths.root, str(paths.root))
    check_enough_steps(plan)
    notes: tuple[str, ...] = (f"memory and disk space are not known until {source.name} is here as safetensors",)
    if base is not None:
        plan = replace(plan, base=base)
        refuse_trained_on(base, plan)
        if exporter is not None:
            exporter.check(base)
        disk = disk_needs(plan, paths, keep, fresh=fresh)
        disk.check(paths.root)
        notes = training_notes(plan, parts, disk)
    paths.check(plan, knows_base=base is not None, fresh=fresh)
    planned = preview(plan, paths, parts, student=student, teacher=teacher, fresh=fresh)
    first, *others = planned.runs
    return replace(planned, runs=(with_downloads(first, downloads), *others), notes=notes)


def check_student(plan: Plan, parts: Split) -> None:
    """Raise `ModelError` if no engine can sample the model that is trained. No weights are loaded."""
    if not student_sampling(plan).offers_tools:
        _plan_engine(find_model(str(plan.base), plan.settings.engine), plan.settings, parts.train)


def training_notes(plan: Plan, parts: Split, disk: DiskNeeds) -> tuple[str, ...]:
    """The memory and the disk space that the unfinished trainings need."""
    if not disk.trainings:
        return ()
    sampling = student_sampling(plan)
    length = longest_prompt(parts.train, sampling) // BYTES_PER_TOKEN + sampling.max_tokens
    at_once = plan.training.at_once
    bfloat16, float32 = (format_bytes(int(size)) for size in training_memory(plan.base, at_once * length))
    models, size = pluralise(disk.trainings, "trained model"), format_bytes(disk.total(disk.keep))
    option = " with --keep-merged chosen" if disk.keep is KeepMerged.CHOSEN else ""
    return (
        f"training needs about {bfloat16} of memory in bfloat16, or {float32} in float32, for "
        f"{pluralise(at_once, 'example')} of {length:,} tokens at once",
        f"the disk also gets {models}, which take{'s' if disk.trainings == 1 else ''} about {size}{option}",
    )
