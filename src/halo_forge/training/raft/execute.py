"""`execute` runs RAFT from start to end: it checks the inputs, splits the problems, and runs `loop`.

It opens a sandbox and locks the run's directory until this process ends. `halo_forge.api` calls it in a child process.
"""

from __future__ import annotations

import os
import threading
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import cache, partial
from pathlib import Path

from halo_forge._util.privacy import without_home
from halo_forge.advice import say
from halo_forge.errors import (
    HOW_TO_RESUME,
    ModelError,
    PhaseFailed,
    PhaseNeedsNewRun,
    UserError,
    pluralise,
    quote_path,
)
from halo_forge.models.gguf_export.dequantize import dequantize_gguf, unpacked_path
from halo_forge.models.gguf_export.tools import LlamaCppTools
from halo_forge.models.hardware.cards import card_count
from halo_forge.models.preview import local_path, missing_download
from halo_forge.models.registry import ModelSource, find_model
from halo_forge.models.weights.directories import resolve
from halo_forge.models.weights.hub import fetch
from halo_forge.problems import ProblemSet, load_problems
from halo_forge.problems.base import problems_hash
from halo_forge.problems.checks.fingerprints import Fingerprint
from halo_forge.problems.checks.shown_tests import shown_tests_warning
from halo_forge.problems.records.gaps import reject_infilling_problems
from halo_forge.report.content.raft_text import FEW_TEST_PROBLEMS
from halo_forge.report.tracking.record import raft_records
from halo_forge.results.raft_run import read_run
from halo_forge.results.reading.find import load_results
from halo_forge.runs.from_model.learned import learned_by
from halo_forge.runs.from_model.opening_notes import kept_revision_note
from halo_forge.runs.resuming.earlier_versions import hashes_with_other_function
from halo_forge.runs.session.failing_references import warn_about_set
from halo_forge.runs.session.inputs import download_model, read_ids, refuse_untrainable, select_problems
from halo_forge.runs.session.judging import in_language_of, open_judging
from halo_forge.runs.session.outputs import check_writable, page_output, path_of, safe_name
from halo_forge.runs.session.publish import track
from halo_forge.settings.enums import Control, Keep, KeepMerged, References
from halo_forge.store import RunFiles
from halo_forge.store.files import is_special_file
from halo_forge.store.ownership import check_movable, declare
from halo_forge.training.done_marker import refuse_if_locked
from halo_forge.training.examples.continuations import failing
from halo_forge.training.examples.forgeable import without_forgeable
from halo_forge.training.examples.references import JudgedReferences, passing_references
from halo_forge.training.examples.select import SelectionRules, TrainingCandidate, samples_to_show_solved
from halo_forge.training.examples.tokenized import load_tokenizer
from halo_forge.training.held_out import (
    FIRST_DEMO_TRAINING_SET,
    TRAINING_SETS,
    not_learned,
    refuse_test_set,
    without_duplicates,
    without_faults,
    without_own_tests,
)
from halo_forge.training.machine.machine_plan import refuse_before_download
from halo_forge.training.raft import defaults
from halo_forge.training.raft.agent import (
    as_gguf,
    check_agent_program,
    check_engines,
    student_sampling,
    with_default_agent,
)
from halo_forge.training.raft.gguf_export import Exporter, gguf_file
from halo_forge.training.raft.leaks import reject_leaked_answers
from halo_forge.training.raft.loop import Cycles, run
from halo_forge.training.raft.outputs import raft_outputs
from halo_forge.training.raft.page import write_raft_page
from halo_forge.training.raft.phases import PhaseRunner, SamplingProcess, Trainer, check_installed, missing_packages
from halo_forge.training.raft.plan import (
    FOR_OTHER_LANGUAGE,
    RULES_REVISION,
    Plan,
    Procedure,
    RunPaths,
    Sampling,
    TestSet,
)
from halo_forge.training.raft.plan_record import PlanRecord, read_plan
from halo_forge.training.raft.preview import Setup, dry_run_preview, preflight
from halo_forge.training.raft.resume import check_resumable, claim, close_session
from halo_forge.training.raft.work import gpu_engine
from halo_forge.training.result import TrainingResult
from halo_forge.training.spec import FullSpec, RaftSpec
from halo_forge.training.split import Split, concept, split
from halo_forge.types import JSONObject, Problem, TestStyle
from halo_forge.types.events import Listener, Note, Planned, ignore, without_events
from halo_forge.types.plan import Download, DryRun

_Spec = RaftSpec | FullSpec


@dataclass(frozen=True, slots=True)
class _Problems:
    """The problems of a run.

    Attributes:
        sets: the sets that were loaded.
        train_prompts: the name of the set to train on, if that is not a part of ``--prompts``.
        others: the sets of ``--also-test``, as they were typed.
        downloads: what judging them has to download or build; only a dry run finds that out.
        revision: the `Plan.revision` under which the problems are held out.
        derived: the defaults that the run has derived so far.
    """

    sets: tuple[ProblemSet, ...]
    parts: Split
    train_prompts: str | None = None
    others: Mapping[str, ProblemSet] = field(default_factory=dict)
    downloads: Sequence[Download] = ()
    revision: int = RULES_REVISION
    derived: defaults.Defaults = field(default_factory=dict)

    @property
    def procedure(self) -> Procedure:
        return Procedure.of(self.revision)


def execute(spec: RaftSpec | FullSpec, listener: Listener, cancel: threading.Event) -> TrainingResult:
    """Run `spec`, or resume it. The quickest checks come first, and nothing is written until all have passed.

    Raises:
        UserError: the run cannot start.
        PhaseFailed: some samples could not be generated or judged.
        TrainingError: a training was refused or failed.
        Cancelled: `cancel` was set. Finished work is kept.
    """
    started_at = time.time()
    problems = _checked_problems(spec, listener, cancel, dry_run=False)
    # Download first: the output path depends on the resolved name.
    source = download_model(find_model(str(spec.model)), listener, cancel)
    refuse_if_locked(_output(spec, source.name))
    _refuse_too_large(spec, problems.parts, source)
    setup = _set_up(spec, problems, source, listener, cancel, is_downloaded=True)
    paths, exporter = setup.paths, setup.exporter
    if (file := gguf_file(source)) is not None:
        dequantize_gguf(file)

    summary = _run_cycles(setup.with_useful_ranks(), problems.sets[-1], started_at, listener, cancel)

    chosen_cycle = paths.cycle(summary["chosen_cycle"])
    if exporter is not None:
        exporter.export(chosen_cycle, listener)
    if setup.page is not None:
        write_raft_page(setup.page, summary, paths.summary)
        listener(Note(f"report   {setup.page}"))
    records = partial(raft_records, read_run(summary), summary=paths.summary)
    track(spec.track, RunFiles.of(paths.summary), records, listener, cancel)
    results = load_results([path for path in (paths.baseline, paths.final) if path.exists()]).results
    return TrainingResult(chosen_cycle.final_model, paths.summary, summary, *results)


def dry_run(spec: RaftSpec | FullSpec, listener: Listener, cancel: threading.Event) -> DryRun:
    """The plan of `spec`, after the checks of `execute` that need no loaded model. Raises `UserError` as that does."""
    problems = _checked_problems(spec, listener, cancel, dry_run=True)
    source = find_model(str(spec.model))
    setup = _set_up(spec, problems, source, listener, cancel, is_downloaded=missing_download(source) is None)
    return dry_run_preview(setup, problems.downloads)


def _refuse_too_large(spec: _Spec, parts: Split, source: ModelSource) -> None:
    # llama.cpp may sample an agent, and it runs a model of any size.
    may_be_agent = spec.is_agent or any(problem.needs_agent for problem in (*parts.train, *parts.test))
    refuse_before_download(source.hub_id, replace(spec.choices(), engine=None if may_be_agent else gpu_engine(spec)))


def _set_up(
    spec: _Spec,
    problems: _Problems,
    source: ModelSource,
    listener: Listener,
    cancel: threading.Event,
    *,
    is_downloaded: bool,
) -> Setup:
    """Make the plan, and check it against the engines and the stored run. A GGUF file is not unpacked for that."""
    refuse_untrainable(source)
    paths = RunPaths(_output(spec, source.name))
    page = _declare_files(spec, source, paths)
    exporter = Exporter.of(spec, source, cancel)
    spec, problems = _fit_to_run(spec, problems, learned_by(source) if is_downloaded else [], paths, listener)

    base = (local_path(source) or fetch(str(source.hub_id))) if is_downloaded else Path()
    plan = _plan(spec, unpacked_path(base) if base.is_file() else base, problems)
    check_engines(plan)
    if not spec.fresh:
        check_resumable(paths, plan, knows_base=is_downloaded)
    return Setup(spec, plan, source, paths, problems.parts, problems.others, exporter, page)


def _declare_files(spec: _Spec, source: ModelSource, paths: RunPaths) -> Path | None:
    """Check what the run reads and writes. Returns the path of its HTML report, if it has one."""
    reads = [*_files_of(source), *spec.inputs]
    if (teacher := spec.chosen_teacher()) is not None:
        reads += _files_of(find_model(teacher.model, teacher.settings.engine))

    check_writable(paths.root, str(paths.root))
    page = page_output(spec.html, creates=paths.root)
    declare(reads=reads, writes=[*raft_outputs(paths, exports=spec.export is not None, cycles=spec.cycles), page])
    check_movable(paths.root, raft_outputs(paths, exports=False) if spec.fresh else ())
    return path_of(page)


def _files_of(model: ModelSource) -> list[Path | None]:
    """A model's file, or its directory with those of an adapter's bases."""
    with suppress(ModelError):  # loading the model reports that, and a teacher may not be needed any more
        if model.path is not None and model.path.is_dir() and missing_download(model) is None:
            return [model.path, *resolve(model.path).directories]
    return [model.path]


def _checked_problems(spec: _Spec, listener: Listener, cancel: threading.Event, *, dry_run: bool) -> _Problems:
    """The run's problems, after checking their judges, the training packages, and the teacher's options."""
    further_sets = (spec.train_prompts, *spec.also_test) if isinstance(spec, FullSpec) else ()
    for file in map(str, filter(None, (spec.prompts, *further_sets, spec.agent_config, spec.agent_program))):
        if is_special_file(file):
            raise UserError(f"each phase reads {quote_path(file)} again, so it can't be a pipe; give a regular file")
    problems = _choose_problems(spec, listener, is_preview=dry_run)
    check_only = dry_run or bool(missing_packages())  # skip the slow set-up if training can't run anyway
    downloads: list[Download] = []

    def checked(problem_set: ProblemSet, settings: _Spec) -> Sequence[Problem]:
        """The problems with the faults that their set-up finds. A stored run's judging can't be corrected later."""
        with open_judging(problem_set, settings, listener, cancel, dry_run=check_only) as judging:
            warn_about_set(judging, listener, before_requests=True)
            start = dry_run and problem_set is problems.sets[0]  # a real run starts the program in its first phase
            check_agent_program(spec, judging, _output(spec, model_name="MODEL"), start=start)
            if dry_run and spec.cluster is None:
                downloads.extend(judging.tasks.downloads(judging.problems.problems))
            if problem_set.download is not None:
                downloads.append(problem_set.download)
            return judging.problems.problems

    faulty = {problem.hash: problem for one in problems.sets for problem in checked(one, spec) if problem.fault}
    parts = problems.parts
    marked = (tuple(faulty.get(p.hash, p) for p in part) for part in (parts.train, parts.dev, parts.test))
    others = {}
    for name in map(str, spec.also_test if isinstance(spec, FullSpec) else ()):
        other = load_problems(name, key=spec.key, is_preview=dry_run)
        if _same_language(adapted := in_language_of(spec.verifier, other), problems):  # only then is --verifier used
            other = adapted
        reject_infilling_problems(other.problems, say("[[--also-test]]"))
        settings = spec if _same_language(other, problems) else spec.model_copy(update=FOR_OTHER_LANGUAGE)
        judgeable = without_faults(checked(other, settings), say(f"[[--also-test {name}]]"), listener)
        if not judgeable:
            raise UserError(f"[[--also-test {name}]]: no problem can be judged; see why with halo-forge data check")
        others[name] = other.only([problem.id for problem in judgeable])
    check_installed()
    if (teacher := spec.chosen_teacher()) is not None:
        teacher.check()
    return replace(problems, parts=Split(*marked), others=others, downloads=downloads)


def _same_language(other: ProblemSet, problems: _Problems) -> bool:
    # A problem that could not be read is in Python, whatever the language of its set.
    languages = {problem.language for problem in problems.sets[0].problems if problem.fault is None}
    return all(problem.language in languages for problem in other.problems if problem.fault is None)


def _fit_to_run(
    spec: _Spec, problems: _Problems, learned: list[Fingerprint], paths: RunPaths, listener: Listener
) -> tuple[_Spec, _Problems]:
    """The settings and the held-out problems, under the rules with which the directory's run was started."""
    stored = None if spec.fresh else read_plan(paths)
    if stored is not None:
        problems = replace(problems, revision=stored.revision)
        if "dev_share" in stored.derived and spec.cycles > 1:
            what = "the run was started with one cycle and no dev problems, so its last cycle is tested"
            listener(Note.warning(f"{what}; to have the best one chosen, start over with [[--fresh]]"))
    in_use = frozenset(() if stored is None else stored.train)
    train = without_own_tests(problems.train_prompts or str(spec.prompts), problems.parts.train, listener, keep=in_use)
    problems = _hold_out(spec, replace(problems, parts=replace(problems.parts, train=train)), learned, listener)

    spec = _with_defaults(spec, problems, stored, listener)
    if stored is None:
        sizes = defaults.for_problems(spec, problems.parts, has_gpu=card_count() > 0)
        problems = replace(problems, derived={**problems.derived, **sizes})
    return defaults.applied(spec, problems.derived), problems


def _hold_out(spec: _Spec, problems: _Problems, learned: list[Fingerprint], listener: Listener) -> _Problems:
    """The problems without those that would be both learned and tested."""
    parts = problems.parts
    if problems.procedure.holds_out_duplicates:
        parts = without_duplicates(parts, listener, is_one_set=problems.train_prompts is None)
        parts = replace(parts, test=not_learned(parts.test, learned, say(f"[[--prompts {spec.prompts}]]"), listener))
    if 0 < len(parts.test) < FEW_TEST_PROBLEMS:
        size = f"the test set has {pluralise(len(parts.test), 'problem')}"
        listener(Note(f"note: {size}; a gain is hard to tell from luck with fewer than {FEW_TEST_PROBLEMS}"))

    others = {}
    learned_afterwards = [*learned, *map(Fingerprint.of, parts.train)] if problems.others else []
    for name, other in problems.others.items():
        others[name] = other.keeping(
            not_learned(other.problems, learned_afterwards, say(f"[[--also-test {name}]]"), listener)
        )
    return replace(problems, parts=parts, others=others)


def _with_defaults(spec: _Spec, problems: _Problems, stored: PlanRecord | None, listener: Listener) -> _Spec:
    """Fill in the agent, the demo's sizes, the token limit and the prompt revision, unless the user chose them."""
    spec = with_default_agent(spec, problems.parts, stored)
    for name, other in problems.others.items():
        if spec.agent is None and not spec.is_agent and any(problem.needs_agent for problem in other.problems):
            listener(Note.warning(f"[[--also-test {name}]] needs an agent, and gets single answers in this run"))
    of_set: JSONObject = {}
    if spec.is_agent:
        reject_leaked_answers(problems.parts, (other.problems for other in problems.others.values()))
    elif isinstance(spec, FullSpec) and str(spec.prompts) == "demo":
        is_split_as_usual = spec.train_prompts is None and problems.procedure.has_demo_sizes
        of_set = defaults.DEMO if is_split_as_usual else {}
    update = {name: value for name, value in of_set.items() if name not in spec.model_fields_set}

    if spec.max_tokens is None and stored is not None and stored.settings.max_tokens is not None:
        update["max_tokens"] = stored.settings.max_tokens
        listener(Note(f"note: the stored run keeps [[--max-tokens {stored.settings.max_tokens}]]"))
    if spec.prompt_revision is None:
        newest = spec.newest_prompt_revision
        update["prompt_revision"] = revision = newest if stored is None else stored.settings.prompt_revision
        if revision != newest:
            listener(kept_revision_note(revision, newest))
    return spec.model_copy(update=update)


def _run_cycles(
    setup: Setup, training_set: ProblemSet, started_at: float, listener: Listener, cancel: threading.Event
) -> JSONObject:
    """Check that the model can be trained, claim the directory, and run the loop. Returns the summary."""
    spec, plan, source, paths = setup.spec, setup.plan, setup.source, setup.paths
    sampling = student_sampling(plan)
    tokenizer = cache(partial(load_tokenizer, plan.base, sampling))
    trainer = Trainer(plan.processes, cancel, listener, spec.hardware_metrics, tokenizer, gguf_file(source))
    planned = preflight(setup, trainer)

    resume_count = claim(paths, plan, raft_outputs(paths, exports=False) if spec.fresh else (), started_at)
    to_train = pluralise(len(plan.train), "problem")
    listener(Note(f"{to_train} to train on, {len(plan.dev)} to choose the cycle, {len(plan.test)} to test"))
    listener(Planned(planned))
    for note in planned.notes:
        listener(Note(say("plan: ", note)))

    tools = LlamaCppTools(None, cancel) if setup.exporter is None else setup.exporter.tools
    runner = PhaseRunner(
        plan,
        paths,
        cancel,
        without_events(listener, Planned),
        corrects_problems=paths.corrected.exists(),
        base_name=source.name,
        allow_in_process=spec.allow_in_process,
        as_gguf=partial(as_gguf, source, tools, paths.gguf_folder) if sampling.offers_tools else None,
        process=SamplingProcess(setup.lengths()),
    )
    train_by_id = {problem.id: problem for problem in setup.parts.train}

    def passing(problems: ProblemSet) -> list[TrainingCandidate]:
        return [] if spec.is_agent else passing_references(problems, tokenizer(), spec, listener, cancel)

    references = JudgedReferences(training_set, passing).of
    merged, judged = KeepMerged(spec.keep_merged), partial(failing, training_set.only(plan.train), spec, cancel)
    cycles = Cycles(plan, paths, runner, trainer, train_by_id, tokenizer, merged, references, judged)
    try:
        return run(cycles, resume_count)
    except PhaseNeedsNewRun:
        raise
    except PhaseFailed as failed:
        raise PhaseFailed(failed, "; ", HOW_TO_RESUME) from failed
    finally:
        runner.process.close()
        close_session(paths)


def _choose_problems(spec: _Spec, listener: Listener, *, is_preview: bool = False) -> _Problems:
    """Load the problems, and split them into those to train on, to choose the cycle, and to test."""
    stored = _stored_run(spec)
    derived = defaults.for_split(spec) if stored is None else stored.derived
    spec = defaults.applied(spec, derived)

    train_prompts = _separate_training_set(spec)
    name = str(spec.prompts)
    sets = [in_language_of(spec.verifier, select_problems(name, spec, is_preview=is_preview))]
    if train_prompts is not None:
        assert isinstance(spec, FullSpec)
        train_only = read_ids(spec.train_only, say("[[--train-only]]"))
        named = (train_only or ()) if stored is None else stored.train
        if name == "demo" and any(one.startswith(f"{FIRST_DEMO_TRAINING_SET}/") for one in named):
            train_prompts = str(spec.train_prompts or FIRST_DEMO_TRAINING_SET)
        training_set = load_problems(train_prompts, only=train_only, key=spec.key, is_preview=is_preview)
        sets.append(in_language_of(spec.verifier, training_set))

    test_share = spec.test_share if isinstance(spec, FullSpec) and train_prompts is None else 0.0
    parts = split(sets[-1].problems, spec.seed, dev=spec.dev_share, test=test_share)
    test = parts.test if train_prompts is None else sets[0].problems
    planned = frozenset(() if stored is None else (*stored.dev, *stored.test))
    dev = without_faults(parts.dev, "the dev set", listener, planned=planned)
    parts = Split(parts.train, dev, without_faults(test, "the test set", listener, planned=planned))
    if test and not parts.test:
        raise UserError(f"[[--prompts {name}]]: no test problem can be judged; see why with halo-forge data check")
    if all(problem.fault is not None for problem in parts.train):
        raise UserError("no training problem can be judged; see why with halo-forge data check")

    reject_infilling_problems((*parts.train, *parts.dev, *parts.test), "training")
    if {problem.hash for problem in parts.train} & {problem.hash for problem in parts.test}:
        without_duplicates(parts, ignore, is_one_set=train_prompts is None)  # refuses a plain mistake before a download
    if untested := sum(p.test_style is TestStyle.COMPILE and p.fault is None for p in parts.train):
        what = f"{untested} of {pluralise(len(parts.train), 'training problem has', 'training problems have')} no tests"
        listener(Note.warning(f"{what}, so answers are only compiled, and any that compiles is learned"))
    if (warning := shown_tests_warning(parts.train)) is not None:
        listener(Note.warning(warning))
    if not spec.allow_in_process:
        parts = replace(parts, train=without_forgeable(parts.train, listener, use="train on", used="trained on"))
    return _Problems(tuple(sets), parts, train_prompts, derived=derived)


def _stored_run(spec: _Spec) -> PlanRecord | None:
    with suppress(ModelError):  # that is reported after any mistake in the problems
        name = find_model(str(spec.model)).name if spec.output is None else ""
        return None if spec.fresh else read_plan(RunPaths(_output(spec, name)))
    return None


def _separate_training_set(spec: _Spec) -> str | None:
    if isinstance(spec, RaftSpec):
        refuse_test_set(say("[[--prompts]]"), str(spec.prompts))
        return None
    if spec.train_prompts is not None:
        refuse_test_set(say("[[--train-prompts]]"), str(spec.train_prompts))
        return str(spec.train_prompts)
    default = TRAINING_SETS.get(str(spec.prompts))
    if default is None and spec.train_only is not None:
        raise UserError("[[--train-only]] chooses among [[--train-prompts]]; add that option, or give [[--only]]")
    return default


def _output(spec: _Spec, model_name: str) -> Path:
    if spec.output is not None:
        return Path(spec.output)
    if isinstance(spec, RaftSpec):
        return Path("models", "raft")
    typed = str(spec.prompts)
    earlier, folder = (Path("results", f"full-{safe_name(model_name, name)}") for name in (typed, without_home(typed)))
    return earlier if os.path.exists(RunPaths(earlier).plan) else folder  # the summary has this name, and is published


def _plan(spec: _Spec, base: Path, problems: _Problems) -> Plan:
    parts = problems.parts
    control = spec.control if isinstance(spec, FullSpec) else None
    needs_several = problems.procedure.solved_needs_several_samples
    solved_samples = samples_to_show_solved(spec.train_samples) if needs_several else 1
    also_test: dict[str, TestSet] = {}  # by key, because p.jsonl and ./p.jsonl are one test
    for name, other in problems.others.items():
        key = safe_name(other.name, problems_hash(other.problems)[:8])
        ids, concepts = tuple(problem.id for problem in other.problems), tuple(map(concept, other.problems))
        has_own_temperatures = any(problem.sampling.temperature for problem in other.problems)
        test = TestSet(name, key, ids, concepts, _same_language(other, problems), has_own_temperatures)
        also_test.setdefault(key, test)

    fits_batch = "batch_size" in problems.derived.keys() - spec.model_fields_set
    every = (*parts.train, *parts.dev, *parts.test)
    other_hashes = frozenset(
        digest for problem in every for digest in (*problem.other_hashes, *hashes_with_other_function(problem))
    )
    return Plan(
        model=str(spec.model),
        base=base,
        prompts=str(spec.prompts),
        train_prompts=problems.train_prompts,
        limit=spec.limit,
        train=tuple(problem.id for problem in parts.train),
        dev=tuple(problem.id for problem in parts.dev),
        test=tuple(problem.id for problem in parts.test),
        concepts=tuple(concept(problem) for problem in parts.test),
        hashes=tuple(problems_hash(part) for part in (parts.train, parts.dev, parts.test)),
        cycles=spec.cycles,
        drawn=Sampling(spec.train_samples, spec.train_temperature),
        tested=Sampling(spec.test_samples, spec.temperature),
        settings=spec.phase_settings(),
        rules=SelectionRules(
            Keep(spec.keep), spec.per_problem, spec.solved_above, spec.seed, solved_samples, References(spec.references)
        ),
        training=replace(spec.train_settings(spec.seed), fits_batch=fits_batch),
        go_on=spec.continue_training,
        control=None if control is None else Control(control),
        processes=spec.ranks(),
        seed=spec.seed,
        teacher=spec.chosen_teacher(),
        revision=problems.revision,
        stop_after_code=spec.stop_after_code,
        greedy_test=spec.greedy_test if isinstance(spec, FullSpec) else None,
        has_own_temperatures=any(problem.sampling.temperature for problem in parts.test),
        also_test=tuple(also_test.values()),
        defaults=problems.derived,
        reading_hashes=other_hashes and other_hashes | {problem.hash for problem in every},
    )
