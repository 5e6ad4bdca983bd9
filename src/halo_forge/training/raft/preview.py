"""Checks a RAFT run before it starts, and builds its plan: the phases, their cost, and the precision of the test."""

from __future__ import annotations

import contextlib
import math
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cache, partial
from pathlib import Path
from typing import Any

from halo_forge.advice import say
from halo_forge.errors import ModelError, UserError
from halo_forge.models.engine_reuse import Lengths
from halo_forge.models.llamacpp.options import LlamaOptions
from halo_forge.models.llamacpp.prompts import GgufPrompts
from halo_forge.models.preview import engine_plan, local_path, missing_download
from halo_forge.models.prompts.prompt_tokenizer import PromptTokenizer
from halo_forge.models.registry import ENGINES, ModelSource, as_model_name, find_model, open_engine
from halo_forge.models.transformers.sizing import this_machine
from halo_forge.models.weights import gguf
from halo_forge.models.weights.description import ModelDescription
from halo_forge.problems import ProblemSet
from halo_forge.results.raft_run import BASELINE, FINAL, SHAM
from halo_forge.runs.dry_run import with_downloads, with_unjudgeable_warning
from halo_forge.runs.estimates.episode_estimates import with_typical_usage
from halo_forge.runs.estimates.planning import Workload, engine_request
from halo_forge.runs.estimates.precision import half_width, smallest_difference
from halo_forge.runs.from_model.episodes import plan_episodes
from halo_forge.runs.session.costs import require_prices
from halo_forge.runs.session.inputs import MIN_ANSWER_TOKENS
from halo_forge.runs.spec import RunSettings, RunSpec
from halo_forge.settings.enums import KeepMerged
from halo_forge.store import RunFiles
from halo_forge.store.resume import StoredProgress, peek
from halo_forge.training.done_marker import is_complete
from halo_forge.training.examples.thinking_notes import teacher_notes
from halo_forge.training.examples.tokenized import load_tokenizer
from halo_forge.training.job import TrainFigures
from halo_forge.training.machine.estimates import Work, described, estimate, first_estimate, unknown_note
from halo_forge.training.machine.machine_plan import plan_machine
from halo_forge.training.machine.memory import describe_base
from halo_forge.training.machine.resources import DiskNeeds, model_bytes
from halo_forge.training.raft import defaults
from halo_forge.training.raft.agent import check_tool_calling, solver_of, student_sampling
from halo_forge.training.raft.further_tests import further_tests, why_not_greedy
from halo_forge.training.raft.gguf_export import Exporter, gguf_file
from halo_forge.training.raft.loop import is_drawn
from halo_forge.training.raft.merged import has_merged_weights
from halo_forge.training.raft.phases import Trainer
from halo_forge.training.raft.phases import is_complete as is_phase_complete
from halo_forge.training.raft.plan import ONE_TRY, CyclePaths, Plan, RunPaths
from halo_forge.training.raft.resume import trained_cycles, with_outdated_samples
from halo_forge.training.raft.trial import check_enough_steps, try_training
from halo_forge.training.raft.work import TEACHER_PHASE, expected_work, long_example, planned_training
from halo_forge.training.spec import RaftSettings
from halo_forge.training.split import Split
from halo_forge.training.teacher import TEACHER, Teacher, asked_with
from halo_forge.types import Problem, PromptStyle
from halo_forge.types.events import waiting
from halo_forge.types.plan import Download, DryRun, EnginePlan, PlannedTraining, Precision, RunPlan, TrainingPlan
from halo_forge.types.problem import is_greedy

_UNKNOWN_ENGINE = EnginePlan("auto")


@dataclass(frozen=True, slots=True)
class Setup:
    """What a run is given. `others` has the sets of ``--also-test``, by their names as they were typed."""

    spec: RaftSettings
    plan: Plan
    source: ModelSource
    paths: RunPaths
    parts: Split
    others: Mapping[str, ProblemSet]
    exporter: Exporter | None
    page: Path | None = None  # the HTML report

    @property
    def all_problems(self) -> tuple[Problem, ...]:
        others = (problem for other in self.others.values() for problem in other.problems)
        return (*self.parts.train, *self.parts.dev, *self.parts.test, *others)

    def lengths(self) -> Lengths:
        """What an engine needs room for, to serve every phase."""
        sampling = student_sampling(self.plan)
        request = engine_request(self.source, self.plan.settings, sampling, self.all_problems, dry_run=True)
        return Lengths(request.longest_prompt, request.longest_answer or 0)

    def with_useful_ranks(self) -> Setup:
        """This set-up without the cards of ``--gpus all`` that would hold back the training of `Plan.base`."""
        if self.plan.processes == 1:
            return self

        # The examples are not drawn yet. They may have thinking, and an agent's may fill the context.
        plan, shape = self.plan, describe_base(self.plan.base)
        length = shape.context if plan.settings.is_agent else long_example(plan, self.parts.train, thinks=True)
        length = min(length, shape.context, plan.training.max_length or length)
        ranks = plan_machine(shape, this_machine(), self.spec.choices(), length=length).ranks
        return replace(self, plan=replace(self.plan, processes=ranks))

    def check_steps(self) -> None:
        """`check_enough_steps`, unless a cycle was trained. Later cycles can keep more than the first."""
        if self.spec.fresh or not self.paths.cycle(1).figures.exists():
            check_enough_steps(self.plan, self.parts.train)

    def finished_trainings(self) -> list[CyclePaths]:
        """The cycles and the sham whose models the run will keep. The sham is trained again with any cycle."""
        if self.spec.fresh:
            return []
        finished = trained_cycles(self.paths, self.plan)
        has_sham = self.plan.control is not None and is_complete(self.paths.sham.root)
        return [*finished, self.paths.sham] if has_sham and len(finished) == self.plan.cycles else finished

    @property
    def unpaid_teacher(self) -> Teacher | None:
        """The teacher, unless it has written all its samples."""
        is_needed = self.spec.fresh or not _is_sampled(self.paths.cycle(1).samples, self.plan, self.paths)
        return self.plan.teacher if is_needed else None

    def checked_disk(self) -> DiskNeeds:
        """What the unfinished trainings will write. Raises `UserError` if there is no room, or no way to export."""
        plan, paths, finished = self.plan, self.paths, self.finished_trainings()
        trainings = plan.cycles + (plan.control is not None)
        keep, merged = KeepMerged(self.spec.keep_merged), sum(map(has_merged_weights, finished))

        disk = DiskNeeds(trainings - len(finished), model_bytes(plan.base), keep=keep, merged_already=merged)
        if student_sampling(plan).offers_tools:  # llama.cpp samples it from a temporary GGUF file
            disk = replace(disk, exported=disk.model)
        disk.check(paths.root)
        if self.exporter is not None:
            self.exporter.check(plan.base)
        return disk


def preview(
    setup: Setup, student: EnginePlan = _UNKNOWN_ENGINE, teacher: EnginePlan = _UNKNOWN_ENGINE, *, thinks: bool = False
) -> DryRun:
    """The plan of all phases. Stored samples are ignored with ``--fresh``, or if their model is untrained."""
    plan, paths, parts, fresh = setup.plan, setup.paths, setup.parts, setup.spec.fresh
    is_new = fresh or (plan.procedure.adds_greedy_test and not any(map(Path.exists, paths.base_results(plan))))
    if is_new and plan.greedy_test is None and not plan.settings.is_agent:  # no baseline shows yet whether it thinks
        plan = replace(plan, greedy_test=not thinks)
    if (unpaid := setup.unpaid_teacher) is not None:
        teacher = replace(teacher, key_variables=unpaid.checked_key_variables())
    cycles, finished = paths.cycles(plan.cycles), setup.finished_trainings()
    outdated = [cycle.samples for cycle in with_outdated_samples(cycles)]

    def phase(title: str, output: Path, problems: Sequence[Problem], engine: EnginePlan, /, **settings: Any) -> RunPlan:
        spec = RunSpec(**settings, model=plan.model, prompts=plan.prompts)
        agent = solver_of(replace(plan, settings=RunSettings(**settings))).agent  # a teacher has its own prices
        judgeable = [problem for problem in _fitting(title, problems, engine.context) if problem.fault is None]
        workload = Workload(spec, spec.sampling_settings(), judgeable, agent)
        trainings = {"dev": [CyclePaths(output.parent)], "final": cycles, "sham": [*cycles, paths.sham]}
        is_kept = not fresh and all(training in finished for training in trainings.get(output.stem, ()))
        is_kept = is_kept and output not in outdated
        run = workload.plan(title, output, engine, peek(RunFiles.of(output)) if is_kept else StoredProgress())
        if is_kept and _is_sampled(output, plan, paths):  # a cycle may have needed fewer samples than its limit
            run = replace(run, samples=run.generated, prompt_tokens=0, completion_tokens=0, disk_bytes=0)
            run = replace(run, cost=run.cost and 0.0, likely_cost=None)
        run = with_unjudgeable_warning(with_typical_usage(run, workload), problems)
        if title != TEACHER_PHASE:  # how many episodes the student plays at once is known only when it is loaded
            return run
        if agent is not None and run.generated < run.samples:
            run = replace(run, episodes=plan_episodes(spec, agent, None, run.samples - run.generated))
        return replace(run, warnings=tuple(map(TEACHER.of, run.warnings)))

    shared = plan.settings.given()

    def further(name: str) -> Iterator[RunPlan]:
        for test in further_tests(plan, paths):
            problems = parts.test if test.folder == paths.greedy else setup.others[test.problems.prompts].problems
            settings = shared | {"samples": test.sampling.samples} | test.problems.overrides
            if name in test.models:
                yield phase(f"{name}: {test.title}", test.result(name), problems, student, **settings)

    def phases() -> Iterator[RunPlan]:
        train_settings = shared | {"samples": plan.drawn.samples}
        test_settings = shared | {"samples": plan.tested.samples}
        yield phase("baseline", paths.baseline, parts.test, student, **test_settings)
        if plan.procedure.scores_base_on_dev:
            yield phase("baseline: dev", paths.base_dev, parts.dev, student, **test_settings | ONE_TRY)
        for number, cycle in enumerate(cycles, start=1):
            if number == 1 and plan.teacher is not None:
                teacher_settings = plan.teacher.settings.given() | {"samples": plan.drawn.samples}
                yield phase(TEACHER_PHASE, cycle.samples, parts.train, teacher, **teacher_settings)
            else:
                yield phase(f"cycle {number}: samples", cycle.samples, parts.train, student, **train_settings)
            if number == 1:
                yield from further(BASELINE)
            yield phase(f"cycle {number}: dev", cycle.dev, parts.dev, student, **test_settings | ONE_TRY)
        yield phase("final", paths.final, parts.test, student, **test_settings)
        yield from further(FINAL)
        if plan.control is not None:
            yield phase("sham", paths.sham_result, parts.test, student, **test_settings)
            yield from further(SHAM)

    precision = _precision(plan, paths, _fitting("baseline", parts.test, student.context))
    training = TrainingPlan(tuple(_unfinished_trainings(replace(setup, plan=plan))))
    held_out = defaults.held_out_notes(setup.spec, parts, is_one_set=plan.train_prompts is None)
    notes = (*defaults.notes(setup.spec, plan.defaults), *held_out)
    return DryRun(tuple(run for run in phases() if run.problems), precision, notes, training)


def _unfinished_trainings(setup: Setup) -> Iterator[PlannedTraining]:
    plan, paths, finished = setup.plan, setup.paths, setup.finished_trainings()
    tests = further_tests(plan, paths)
    for number, cycle in enumerate(paths.cycles(plan.cycles), start=1):
        after = TEACHER_PHASE if number == 1 and plan.teacher is not None else f"cycle {number}: samples"
        if number == 1 and tests:
            after = f"{BASELINE}: {tests[-1].title}"
        if cycle not in finished:
            yield planned_training(plan, setup.parts.train, f"cycle {number}", number, after)
    if plan.control is not None and paths.sham not in finished:
        after = f"{FINAL}: {tests[-1].title}" if tests else FINAL
        yield planned_training(plan, setup.parts.train, "sham", plan.cycles, after)


def _fitting(title: str, problems: Sequence[Problem], context: int | None) -> Sequence[Problem]:
    """The problems that `fitting_problems` will leave to a phase. Raises `UserError` if there are none."""
    room = math.inf if context is None else context - MIN_ANSWER_TOKENS
    fitting = [problem for problem in problems if not problem.prompt_tokens or problem.prompt_tokens <= room]
    if problems and not fitting:
        raise UserError(f"{title}: no problem fits the context of {context:,} tokens; give shorter problems")
    return fitting


def _is_sampled(output: Path, plan: Plan, paths: RunPaths) -> bool:
    """Whether a phase will generate nothing more. A cycle repeats its failed requests only until it keeps samples."""
    cycle_of = {paths.cycle(number).samples: number for number in range(1, plan.cycles + 1)}
    return is_phase_complete(output) or (output in cycle_of and is_drawn(plan, paths, cycle_of[output]))


def _precision(plan: Plan, paths: RunPaths, test: Sequence[Problem]) -> tuple[Precision, ...]:
    """The main result's precision. Problems of one concept are not independent, so they count as samples of one."""
    if not test:
        return ()
    groups = len({problem.group or problem.id for problem in test})
    concepts = min(groups, len(set(plan.concepts)))
    top_k = plan.settings.sampling_settings().top_k
    are_greedy = all(is_greedy(problem.sampling.temperature, top_k) for problem in test)
    per_problem = 1 if are_greedy or why_not_greedy(plan, paths) is None else plan.tested.samples
    samples = per_problem * (len(test) // concepts)
    return (Precision(plan.prompts, len(test), half_width(concepts), smallest_difference(concepts, samples)),)


def _plan_engine(
    plan: Plan, source: ModelSource, settings: RunSettings, problems: Sequence[Problem]
) -> tuple[EnginePlan, list[Download]]:
    """The engine's plan for `source`, found without loading weights if possible, and the downloads it needs."""
    if (download := missing_download(source)) is not None:
        return EnginePlan(source.engine), [download]
    if source.engine not in ENGINES:
        return EnginePlan(source.engine), []
    source = replace(source, path=local_path(source))
    sampling = solver_of(plan).sampling(settings.sampling_settings())
    request = engine_request(source, settings, sampling, problems, dry_run=True)
    with contextlib.closing(open_engine(request)) as engine:
        planned = engine_plan(engine)
    require_prices(settings, planned.prices)
    return planned, []


def _plan_student(setup: Setup) -> tuple[PromptStyle, EnginePlan, list[Download]]:
    """The student's prompt style as far as it is known, and what `_plan_engine` returns."""
    plan, source = setup.plan, setup.source
    if (download := missing_download(source)) is not None:
        return PromptStyle(plan.settings.prompt_style), EnginePlan(plan.settings.engine), [download]
    if (file := gguf_file(source)) is not None and not plan.base.exists():  # only a real run unpacks it
        header = gguf.read_header(file)
        style = GgufPrompts(file, header, LlamaOptions(), student_sampling(plan)).choice.style
        _check_style(plan, style)
        return style, EnginePlan(plan.settings.engine, context=header.context_length), []

    tokenizer = cache(partial(load_tokenizer, plan.base, student_sampling(plan)))
    engine = _checked_student(setup, tokenizer)
    return tokenizer().style, engine, []


def _checked_student(setup: Setup, tokenizer: Callable[[], PromptTokenizer]) -> EnginePlan:
    """The engine's plan for `Plan.base`. Raises `UserError` if that model can't be sampled as the run requires."""
    plan = setup.plan
    if student_sampling(plan).offers_tools:  # the file for llama.cpp is not written yet
        check_tool_calling(plan, tokenizer())
        return EnginePlan(plan.settings.engine)

    problems = setup.all_problems  # an engine may size its context by them
    engine, _ = _plan_engine(plan, find_model(as_model_name(plan.base), plan.settings.engine), plan.settings, problems)
    _check_style(plan, tokenizer().style)  # loading it refuses a model that does not chat, if an agent needs that
    return engine


def _check_style(plan: Plan, style: PromptStyle) -> None:
    if plan.stop_after_code and style is not PromptStyle.CHAT:
        raise UserError(
            "[[--stop-after-code]] is for chat answers, and this model gets completion prompts; leave it out"
        )


def dry_run_preview(setup: Setup, for_judging: Sequence[Download] = ()) -> DryRun:
    """The `preview` with engines and downloads, after the checks that need no loaded model."""
    plan, paths, parts = setup.plan, setup.paths, setup.parts
    style, student, downloads = _plan_student(setup)
    teacher_engine = _UNKNOWN_ENGINE
    if (teacher := setup.unpaid_teacher) is not None:
        style = teacher.prompt_style(style, None if setup.spec.fresh else paths.cycle(1).samples)
        settings = teacher.settings.model_copy(update={"prompt_style": style, "gpus": teacher.gpus(plan.settings.gpus)})
        with TEACHER.errors(ModelError, asked_with(style)):
            teacher_engine, missing = _plan_engine(plan, settings.source_of(teacher.model), settings, parts.train)
        downloads += missing
    setup.check_steps()

    with described(setup.source) as base:
        if base is None:
            planned = preview(setup, student, teacher_engine)
            planned = replace(planned, notes=(*planned.notes, unknown_note(setup.source)))
        else:
            setup = replace(setup, plan=replace(plan, base=base)).with_useful_ranks()
            tokenizer = load_tokenizer(base, student_sampling(plan))
            planned = preview(setup, student, teacher_engine, thinks=tokenizer.thinking_marks is not None)
            if (disk := setup.checked_disk()).trainings:
                shape = describe_base(base, in_4_bits=plan.training.load_in_4bit)
                planned = _with_estimates(setup, planned, tokenizer, shape, disk)
    first, *later = planned.runs
    return replace(planned, runs=(with_downloads(first, [*downloads, *for_judging]), *later))


def preflight(setup: Setup, trainer: Trainer) -> DryRun:
    """Check now whatever could otherwise fail only after the sampling. Returns the `preview`, with its estimates."""
    plan = setup.plan
    assert trainer.load_tokenizer is not None
    with waiting(trainer.listener, "checking the model"):
        disk = setup.checked_disk()
        if not disk.trainings:
            return preview(setup)
        engine, tokenizer = _checked_student(setup, trainer.load_tokenizer), trainer.load_tokenizer()
        planned = preview(setup, engine, thinks=tokenizer.thinking_marks is not None)
        setup.check_steps()
        shape = describe_base(plan.base, in_4_bits=plan.training.load_in_4bit)

    work = _expected_work(setup, planned, tokenizer, shape, disk)
    trainer.listener(first_estimate(work, shape, this_machine()))
    trial = try_training(trainer, plan.base, plan.training, setup.exporter, setup.paths.root, disk)
    return _with_estimates(setup, planned, tokenizer, shape, disk, trial)


def _expected_work(
    setup: Setup, planned: DryRun, tokenizer: PromptTokenizer, shape: ModelDescription, disk: DiskNeeds
) -> Work:
    thinks = tokenizer.thinking_marks is not None
    return expected_work(setup.plan, setup.parts.train, planned, disk, shape.context, thinks=thinks)


def _with_estimates(
    setup: Setup,
    planned: DryRun,
    tokenizer: PromptTokenizer,
    shape: ModelDescription,
    disk: DiskNeeds,
    trial: TrainFigures | None = None,
) -> DryRun:
    work, teacher = _expected_work(setup, planned, tokenizer, shape, disk), setup.unpaid_teacher
    notes = () if teacher is None else tuple(teacher_notes(tokenizer, teacher))
    training = estimate(work, shape, this_machine(), trial)
    if (bound := work.settings.max_length) is not None and bound < work.long_example:
        usual = f"a prompt with a long answer has about {work.long_example:,} tokens"
        warning = say(f"[[--max-length {bound}]] may leave out many examples, or all: {usual}")
        training = replace(training, warnings=(*training.warnings, warning))
    return replace(planned, notes=(*planned.notes, *notes), training=training)
