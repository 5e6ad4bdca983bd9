"""Runs RAFT from end to end: baseline, cycles, choice of a cycle, sham, final tests and summary.

The sham is a control model that is trained on randomly chosen samples. Parts that are complete on disk are reused, so
that a killed run resumes where it stopped.

All phases of a model follow each other, so that its engine starts once. Only a chosen cycle that is not the last one is
loaded again, for its tests.

The test problems are sampled before and after training, and once more for the sham. They influence no decision. The
cycle is chosen with the dev problems; without dev problems it is the last one.
"""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Callable, Collection, Sequence
from dataclasses import asdict, dataclass, replace
from functools import cached_property, partial
from pathlib import Path
from typing import Literal

from halo_forge._util.counting import counted
from halo_forge._util.privacy import without_home
from halo_forge.advice import say
from halo_forge.errors import SampleFileError, TemplateRefused, TrainingError, pluralise
from halo_forge.models.prompts.prompt_tokenizer import PromptTokenizer
from halo_forge.problems.checks.fingerprints import Fingerprint
from halo_forge.problems.checks.shown_tests import copies_shown_tests
from halo_forge.problems.vacuous import is_vacuous
from halo_forge.results.raft_run import BASELINE, FINAL, REFERENCE_CYCLE, SHAM, Dropped
from halo_forge.runs.session.inputs import id_file
from halo_forge.settings.enums import KeepMerged, References
from halo_forge.store import RunFiles, files
from halo_forge.store.identity import started_run
from halo_forge.store.lines import decode_as, decode_lines, encode_document
from halo_forge.store.record import RunRecord
from halo_forge.store.tries import with_histories
from halo_forge.training import done_marker
from halo_forge.training.examples.continuations import as_continuation
from halo_forge.training.examples.conversations import Encoded, Remark, Unlearnable, remark_lines
from halo_forge.training.examples.episodes import encode_episode
from halo_forge.training.examples.select import (
    SelectionRules,
    TrainingCandidate,
    TrainingSelection,
    normalised_program,
    select,
    select_randomly,
    solved_problems,
    with_references,
)
from halo_forge.training.examples.tokenized import (
    Example,
    context_length,
    from_teacher,
    read_examples,
    split_thinking,
    to_example,
    write_examples,
)
from halo_forge.training.job import ADAPTER, FINAL_MODEL, TrainSettings
from halo_forge.training.raft.advice import higher_limit_advice, mostly_cut, report_kept, why_nothing_was_kept
from halo_forge.training.raft.further_tests import further_tests
from halo_forge.training.raft.merged import drop_merged_weights
from halo_forge.training.raft.phases import PhaseRunner, Trainer, is_complete
from halo_forge.training.raft.plan import ONE_TRY, CyclePaths, Plan, RunPaths
from halo_forge.training.raft.rounds import Rounds, usable_program
from halo_forge.training.raft.summary import all_tries, measurements, record_groups, summary
from halo_forge.types import JSONObject, Problem, PromptStyle, Sample
from halo_forge.types.events import Note, Phase
from halo_forge.version import __version__

_SHAM_CYCLE = 0  # the cycle number in the sham's record


@dataclass(frozen=True)
class Cycles:
    """Runs the cycles of one plan.

    Attributes:
        problems: all problems that may be trained on, by id.
        load_tokenizer: loads the prompt encoder of the trained model, which takes a while.
        merged: which models keep their merged weights.
        references: returns those reference solutions of some problems that can be learned.
        failing: judges some answers, and returns the keys of those that fail.
    """

    plan: Plan
    paths: RunPaths
    runner: PhaseRunner
    trainer: Trainer
    problems: dict[str, Problem]
    load_tokenizer: Callable[[], PromptTokenizer]
    merged: KeepMerged = KeepMerged.ALL
    references: Callable[[Collection[str]], Sequence[TrainingCandidate]] = lambda ids: ()
    failing: Callable[[Sequence[Sample]], Collection[tuple[str, int]]] = lambda answers: ()

    def train(self, number: int) -> None:
        """Select samples and train the model of cycle `number`, unless that is done. Call `draw` first."""
        cycle_paths = self.paths.cycle(number)
        if _is_usable(cycle_paths):
            done_marker.verify(cycle_paths.root)
            return

        self.trainer.listener(Phase(f"cycle {number} of {self.plan.cycles}: training"))
        was_deleted = cycle_paths.record.exists()  # its selection may then be that of earlier rules
        if was_deleted or not _kept_count(cycle_paths):
            self._write_selection(cycle_paths, self._select(number, self.plan.rules))
        if not _kept_count(cycle_paths):
            candidates, select_with = self.candidates(number), partial(self._select, number)
            raise TrainingError(why_nothing_was_kept(self.plan, candidates, select_with, self.problems.values()))
        self._name_cut_samples(number, _kept_count(cycle_paths))
        self._advise_references(number)
        self._train(cycle_paths, number, self.trained_from(number), self.plan.training)

    def _select(self, number: int, rules: SelectionRules) -> TrainingSelection:
        def program(candidate: TrainingCandidate) -> str | None:
            return normalised_program(self._problem(candidate), candidate.sample)

        def unfit(candidate: TrainingCandidate) -> Dropped | None:
            if self._needs_rewriting(candidate) and candidate.sample.key in broken:
                return Dropped.NO_CONTINUATION
            return Dropped.LOOKS_UP_TESTS if self._looks_up_tests(candidate) else self._why_unlearnable(candidate)

        candidates = self.candidates(number)
        broken = self._broken_by_rewriting(candidates)
        selection = select(candidates, program, rules, unfit)
        if rules.references is References.NONE:
            return selection
        wanted = self.problems.keys() if rules.references is References.ALL else self._unsolved(candidates)
        added = [c for c in counted(self.references(wanted), "encoding references") if self._why_unlearnable(c) is None]
        return with_references(selection, added, rules.seed)

    def _needs_rewriting(self, candidate: TrainingCandidate) -> bool:
        return self._source(candidate) == "teacher" and self._only_teacher_chats

    @cached_property
    def _only_teacher_chats(self) -> bool:
        style = started_run(RunFiles.of(self.paths.cycle(1).samples)).model.prompt_style
        return style == PromptStyle.CHAT and self.load_tokenizer().style is PromptStyle.COMPLETION

    def _broken_by_rewriting(self, candidates: Sequence[TrainingCandidate]) -> Collection[tuple[str, int]]:
        """The keys of the teacher's right answers that fail as continuations. Only changed programs are judged."""
        changed = []
        for candidate in candidates:
            if candidate.verdict.passed and self._needs_rewriting(candidate):
                problem = self._problem(candidate)
                answer = as_continuation(problem, candidate.sample, self.load_tokenizer())
                if answer and normalised_program(problem, answer) != normalised_program(problem, candidate.sample):
                    changed.append(answer)
        return self.failing(changed) if changed else ()

    def _looks_up_tests(self, candidate: TrainingCandidate) -> bool:
        if not self.plan.procedure.rejects_copied_tests:
            return False
        return copies_shown_tests(self._problem(candidate), candidate.sample)

    def _unsolved(self, candidates: Sequence[TrainingCandidate]) -> set[str]:
        solved = {c.sample.problem_id for c in candidates if c.verdict.passed and not self._looks_up_tests(c)}
        return self.problems.keys() - solved

    def _name_cut_samples(self, number: int, kept: int) -> None:
        """Refuse to train on too few samples if a limit is the cause, for which a smaller batch would be no remedy."""
        is_too_few = replace(self.plan.training, fits_batch=False).remedy(kept) is not None
        if is_too_few and (cause := mostly_cut(self.candidates(number))):
            too_few = f"{pluralise(kept, 'example is', 'examples are')} too few to learn from"
            anyway = say("to train on them all the same, give [[--epochs]]")
            raise TrainingError(f"{too_few}, because {cause}; ", higher_limit_advice(self.plan), "; ", anyway)

    def _advise_references(self, number: int) -> None:
        if self.plan.rules.references is not References.NONE or self.plan.settings.is_agent:
            return
        unsolved = [self.problems[name] for name in self._unsolved(self.candidates(number))]
        count = sum(p.solution is not None and p.fault is None and not p.is_tree for p in unsolved)
        if 2 * count > len(self.problems):
            what = f"{count} of {len(self.problems)} problems are unsolved, and have a reference"
            self.runner.listener(Note(f"note: {what}; [[--references unsolved]] learns those too"))

    def keep_merged(self, needed: Collection[int], up_to: int) -> None:
        """With ``--keep-merged chosen``, delete the merged weights of the cycles 1 to `up_to`, unless `needed`."""
        for number in range(1, up_to + 1):
            if self.merged is KeepMerged.CHOSEN and number not in needed:
                drop_merged_weights(self.paths.cycle(number))

    def draw(self, number: int) -> None:
        """Draw and judge the samples of a cycle. Until some can be kept, a result that lacks verdicts is resumed."""
        plan, runner = self.plan, self.runner
        if not runner.corrects_problems and self._has_enough(number):  # corrected problems may have other ids
            return

        title = f"cycle {number} of {plan.cycles}: drawing samples"
        ids, output, rounds = self.paths.ids("train"), self.paths.cycle(number).samples, self._rounds(number)
        if number == 1 and plan.teacher is not None:
            self.trainer.listener(Phase(f"{title} from the teacher"))
            runner.sample_teacher(plan.teacher, self.load_tokenizer().style, ids, output, rounds)
        else:
            self.trainer.listener(Phase(title))
            model, seed = self.parent(number), plan.seed_of(number)
            runner.sample(model, plan.trained_on, ids, plan.drawn, seed, output, for_training=True, rounds=rounds)

    def _has_enough(self, number: int) -> bool:
        """`is_drawn`, also before selecting with new options. A server may refuse the failed requests for good."""
        if is_drawn(self.plan, self.paths, number):
            return True
        stored = RunFiles.of(self.paths.cycle(number).samples)  # a stopped session leaves the earlier result in place
        is_sampled = is_complete(stored.result, allow_unjudged=True) and not stored.pending.exists()
        try:
            return is_sampled and bool(self._select(number, self.plan.rules).kept)
        except SampleFileError:  # resuming the phase drops a damaged line
            return False

    def _rounds(self, number: int) -> Rounds | None:
        """How cycle `number` draws its samples, given those of the earlier cycles; ``None`` if it draws all."""
        plan = self.plan
        if not plan.draws_in_rounds:
            return None
        earlier = self.candidates(number, up_to=number - 1)
        programs: dict[str, set[str]] = {name: set() for name in plan.train}
        for candidate in earlier:
            program = usable_program(self._problem(candidate), candidate.sample, candidate.verdict)
            if program is not None and self._why_unlearnable(candidate) is None:
                programs[candidate.sample.problem_id].add(program)
        solved = solved_problems(earlier, plan.rules)
        return Rounds(plan.rules, plan.drawn.samples, programs, solved, self._is_of_base(number, trained_in=number))

    def run_sham(self, chosen: int) -> None:
        """Train the sham model: like cycle `chosen`, but on random samples of cycle 1, whatever their verdicts.

        These are the base model's samples, or the teacher's. It gets as many samples as the chosen cycle has learned,
        and as many steps as its model has had in all.
        """
        cycle_paths = self.paths.sham
        if _is_usable(cycle_paths):
            return
        cycle_paths.root.mkdir(parents=True, exist_ok=True)
        self.trainer.listener(Phase("sham: training on samples that were kept at random"))
        numbers = range(1 if self.plan.go_on else chosen, chosen + 1)
        records = [json.loads(self.paths.cycle(number).record.read_bytes()) for number in numbers]
        if not _kept_count(cycle_paths):
            self._write_selection(cycle_paths, self._select_for_sham(records[-1]))

        settings = records[-1]["settings"]["training"]
        settings["micro_batch"] = self.plan.training.micro_batch
        settings["exact_steps"] = sum(record["training"]["steps"] for record in records)
        try:
            self._train(cycle_paths, _SHAM_CYCLE, self.plan.base, TrainSettings.from_json(settings))
        except TrainingError as error:  # its advice may name an option that can no longer change
            advice = say("only [[--micro-batch]] can still change, so you may have to leave out [[--control]]")
            raise TrainingError("the sham was not trained (", error, "); ", advice) from error

    def _select_for_sham(self, record: JSONObject) -> TrainingSelection:
        """Random samples, as many as the cycle of this `record` has learned, and under the same bound on length."""
        left_out = record["training"].get("examples_left_out", 0)
        bound = record["training"]["longest_example"] if left_out else record["settings"]["training"].get("max_length")

        def unfit(candidate: TrainingCandidate) -> Dropped | None:
            if (reason := self._why_unlearnable(candidate)) is not None:
                return reason
            return Dropped.TOO_LONG if bound and self._encode(candidate).longest > bound else None

        count = max(1, record["selection"]["kept"] - left_out)
        selection = select_randomly(self._unbiased_candidates(), count, self.plan.rules.seed, unfit)
        if not selection.kept:
            raise TrainingError("cycle 1 has no complete answer that the sham could learn; leave out [[--control]]")
        return selection

    def _unbiased_candidates(self) -> list[TrainingCandidate]:
        """The first round of cycle 1. Later rounds and tries depend on verdicts, which the sham must not know."""
        each = RunRecord.of_result(json.loads(self.paths.cycle(1).samples.read_bytes())).samples or 0
        return [c for c in self.candidates(1) if c.sample.index < each and not c.history]

    def parent(self, number: int) -> Path:
        """The model that generates the samples of a cycle, unless a teacher does."""
        return self.plan.base if number == 1 else self.paths.cycle(number - 1).final_model

    def trained_from(self, number: int) -> Path:
        return self.parent(number) if self.plan.go_on else self.plan.base

    def _is_of_base(self, cycle: int, trained_in: int) -> bool:
        """Whether the samples of `cycle` come from the model with which the training of `trained_in` starts."""
        return self.parent(cycle) == self.trained_from(trained_in) and not self._is_from_teacher(cycle)

    def candidates(self, number: int, up_to: int | None = None) -> list[TrainingCandidate]:
        """The samples that cycle `number` may keep: those of all cycles up to this one, or `up_to` an earlier one."""
        cycles = range(1, (number if up_to is None else up_to) + 1)
        vacuous = {name for name, problem in self.problems.items() if is_vacuous(problem)}
        return [
            TrainingCandidate(judged.sample, judged.verdict, cycle, self._is_of_base(cycle, trained_in=number), history)
            for cycle in cycles
            for history, judged in with_histories(
                all_tries(self.paths.cycle(cycle).samples, self.plan.settings.max_tries)
            )
            if judged.sample.problem_id not in vacuous
        ]

    def _problem(self, candidate: TrainingCandidate) -> Problem:
        """The problem as the model saw it for this sample. For a later try, it includes the conversation so far."""
        return self.problems[candidate.sample.problem_id].in_try(candidate.history)

    def _is_from_teacher(self, cycle: int) -> bool:
        return cycle == 1 and self.plan.teacher is not None

    def _source(self, candidate: TrainingCandidate) -> Literal["own", "teacher", "references"]:
        if candidate.cycle == REFERENCE_CYCLE:
            return "references"
        return "teacher" if self._is_from_teacher(candidate.cycle) else "own"

    def _encode(self, candidate: TrainingCandidate) -> Encoded:
        sample, tokenizer = candidate.sample, self.load_tokenizer()
        if sample.episode is None:
            problem = self._problem(candidate)
            if self._source(candidate) == "own":
                return Encoded([to_example(tokenizer, problem, sample, candidate.cycle)])
            answer = as_continuation(problem, sample, tokenizer) if self._needs_rewriting(candidate) else sample
            if answer is None:
                raise Unlearnable("the program does not continue the student's prompt")
            loses_thinking = bool(split_thinking(sample)[0]) and tokenizer.thinking_marks is None
            remarks = Counter({Remark.THINKING: int(loses_thinking)})
            return Encoded([from_teacher(tokenizer, problem, answer, candidate.cycle)], remarks)
        encoded = encode_episode(tokenizer, sample.episode, f"problem '{sample.problem_id}'")
        with_origin = partial(replace, problem_id=sample.problem_id, cycle=candidate.cycle, index=sample.index)
        return Encoded([with_origin(example) for example in encoded.examples], encoded.remarks)

    def _why_unlearnable(self, candidate: TrainingCandidate) -> Dropped | None:
        """Why the student can't learn a sample; ``None`` if it can."""
        if candidate.sample.episode is None and self._source(candidate) == "own":
            return None  # the student generated these tokens itself, so they fit
        try:
            encoded = self._encode(candidate)
        except (Unlearnable, TemplateRefused):
            return Dropped.NO_CONTINUATION if self._needs_rewriting(candidate) else Dropped.UNLEARNABLE
        if not encoded.examples:  # all its replies were format errors
            return Dropped.CUT_OFF
        return Dropped.TOO_LONG if encoded.longest > self._context_length else None

    @cached_property
    def _context_length(self) -> int:
        return context_length(self.plan.base)

    def _write_selection(self, cycle_paths: CyclePaths, selection: TrainingSelection) -> None:
        encoded = Encoded()
        for candidate in counted(selection.kept, "encoding examples"):
            encoded.add(self._encode(candidate))
        if encoded.examples:  # an empty file would not show that the files of an interrupted training are ours
            write_examples(cycle_paths.examples, encoded.examples)
        record: JSONObject = {
            "kept": len(selection.kept),
            "problems": len(selection.per_problem),
            "sources": dict(Counter(map(self._source, selection.kept))),
            "dropped": {why.value: count for why, count in selection.dropped.items()},
            "per_problem": selection.per_problem,
            "samples": [[kept.sample.problem_id, kept.cycle, kept.sample.index] for kept in selection.kept],
            "shown": [kept.sample.text for kept in selection.kept[:2]],
        }
        if later_tries := sum(bool(kept.history) for kept in selection.kept):
            record["repaired"] = later_tries
        if repeats := len(selection.kept) - len({(c.sample.key, c.cycle, len(c.history)) for c in selection.kept}):
            record["repeats"] = repeats
        if notes := remark_lines(encoded.remarks):
            record["notes"] = notes
        files.atomic_write(cycle_paths.selection, [encode_document(record)])

    def _with_final_batch(self, settings: TrainSettings, cycle_paths: CyclePaths) -> TrainSettings:
        if not settings.fits_batch:
            return settings
        lengths = (len(example.input_ids) for example in read_examples(cycle_paths.examples))
        fitted = settings.fitted_to(sum(length <= (settings.max_length or length) for length in lengths))
        if fitted.batch != settings.batch:
            self.trainer.listener(Note(f"note: there are few examples, so [[--batch-size]] is {fitted.batch}"))
        return fitted

    def _train(self, cycle_paths: CyclePaths, number: int, base: Path, settings: TrainSettings) -> None:
        selection = json.loads(cycle_paths.selection.read_bytes())
        report_kept(selection, number, self.trainer.listener)
        settings = self._with_final_batch(settings, cycle_paths)
        learned = [Fingerprint.of(self.problems[name]) for name in selection["per_problem"]]
        previous_model = None if number == _SHAM_CYCLE else self.parent(number)
        self.runner.process.close()  # training needs the engine's memory
        seconds = self.trainer.train(base, cycle_paths, settings, previous_model=previous_model, learned=learned)

        record: JSONObject = {
            "cycle": number,
            "parent": str(base),
            "seed": self.plan.seed_of(number),
            "settings": {"training": settings.as_json(), "rules": asdict(self.plan.rules)},
            "halo_forge": __version__,
            "selection": selection,
            "training_wall_s": seconds,
            **measurements(cycle_paths, None if number == _SHAM_CYCLE else self.plan.drawn),
        }
        files.atomic_write(cycle_paths.record, [encode_document(record)])
        records = (cycle_paths.record.name, cycle_paths.examples.name, cycle_paths.selection.name)
        done_marker.mark_complete(cycle_paths.root, [ADAPTER, FINAL_MODEL, *records])


def is_drawn(plan: Plan, paths: RunPaths, number: int) -> bool:
    """Whether a cycle has kept samples and needs no more. They may be lost once no training or round reads them."""
    sham = [paths.sham] if number == 1 and plan.control is not None else []
    cycle, *later = map(paths.cycle, range(number, plan.cycles + 1))
    is_learned = all(done_marker.is_complete(learner.root) for learner in (cycle, *later, *sham))
    is_unused = is_learned and (not later or is_drawn(plan, paths, number + 1))
    return is_complete(cycle.samples, allow_unjudged=True, allow_lost=is_unused) and _kept_count(cycle) > 0


def _is_usable(cycle_paths: CyclePaths) -> bool:
    """Whether a model is trained. If its ``final_model`` was a copy of the adapter and is lost, that is made again."""
    is_trained = done_marker.is_complete(cycle_paths.root)
    if is_trained and not cycle_paths.final_model.exists():
        drop_merged_weights(cycle_paths)
    return is_trained


def _kept_count(cycle_paths: CyclePaths) -> int:
    """How many samples a cycle has selected so far. It has to select again if examples were lost."""
    if not files.has_content(cycle_paths.selection):
        return 0
    kept: int = json.loads(cycle_paths.selection.read_bytes())["kept"]
    is_intact = [example is not None for _, example in decode_lines(cycle_paths.examples, partial(decode_as, Example))]
    return kept if len(is_intact) >= kept and all(is_intact) else 0  # an episode may have several examples


def run(cycles: Cycles, resume_count: int) -> JSONObject:
    """Run the unfinished phases, then write and return the summary. The run was started `resume_count` times before.

    Raises:
        PhaseFailed: sampling failed and has reported why.
        TrainingError: a training was refused or failed.
        Cancelled: the run was stopped.
    """
    plan, paths = cycles.plan, cycles.paths
    # A teacher comes first, so that one that does not answer is noticed at once. But a baseline can show that the
    # student makes no tool call, before the teacher is paid.
    is_teacher_first = plan.teacher is not None and cycles.runner.as_gguf is None
    if is_teacher_first:
        cycles.draw(1)
    if plan.test:
        _evaluate(cycles, "baseline: the test problems", plan.base, "test", paths.baseline)
    if plan.dev and plan.procedure.scores_base_on_dev:
        _evaluate(cycles, "baseline: the dev problems", plan.base, "dev", paths.base_dev)
    if plan.teacher is None:
        cycles.draw(1)  # without a baseline, these samples show whether the model thinks, and so how it is tested
    _run_further_tests(cycles, BASELINE, plan.base)
    if plan.teacher is not None and not is_teacher_first:
        cycles.draw(1)

    for number in range(1, plan.cycles + 1):
        if number > 1:
            cycles.draw(number)
        cycles.train(number)
        if plan.dev:
            title = f"cycle {number} of {plan.cycles}: the dev problems"
            _evaluate(cycles, title, paths.cycle(number).final_model, "dev", paths.cycle(number).dev)
        chosen = choose(cycles, up_to=number)
        cycles.keep_merged({chosen, number}, up_to=number)  # the next cycle samples the newest
    cycles.keep_merged({chosen}, up_to=plan.cycles)
    if plan.test:
        title = f"final: the test problems, with the model of cycle {chosen}"
        _evaluate(cycles, title, paths.cycle(chosen).final_model, "test", paths.final)
    _run_further_tests(cycles, FINAL, paths.cycle(chosen).final_model)

    if plan.test and plan.control is not None:
        cycles.run_sham(chosen)
        _evaluate(cycles, "sham: the test problems", paths.sham.final_model, "test", paths.sham_result)
        _run_further_tests(cycles, SHAM, paths.sham.final_model)
    if cycles.merged is KeepMerged.CHOSEN and done_marker.is_complete(paths.sham.root):
        drop_merged_weights(paths.sham)

    run_summary = without_home(summary(plan, paths, chosen, resume_count))
    files.atomic_write(paths.summary, [encode_document(run_summary)])
    return run_summary


def _run_further_tests(cycles: Cycles, name: str, model: Path) -> None:
    plan, paths = cycles.plan, cycles.paths
    for test in further_tests(plan, paths):
        problems = test.problems
        sample = partial(cycles.runner.sample, overrides=problems.overrides)
        if name in test.models:
            cycles.trainer.listener(Phase(f"{name}: {test.title}"))
            with id_file(problems.ids) as ids:
                sample(model, problems.prompts, Path(ids), test.sampling, plan.seed_of(0), test.result(name))
            record_groups(test.result(name), dict(zip(problems.ids, problems.concepts, strict=True)))


def choose(cycles: Cycles, up_to: int) -> int:
    """The cycle with the best pass@1 on the dev problems, or the last if there are none."""
    if not cycles.plan.dev:
        return up_to

    def rank(number: int) -> tuple[float, float, int]:
        """Sort key: pass@1, then the compile rate, which is more informative if hardly anything passes."""
        data = json.loads(cycles.paths.cycle(number).dev.read_bytes())
        score = data["pass_at_k"]["1"]
        if score is None:  # it has only a range, and lost samples must not favour a cycle
            score = data["pass_at_k_range"]["1"][0]
        return float(score), float(data["compile_rate"]), number

    return max(range(1, up_to + 1), key=rank)


def _evaluate(cycles: Cycles, title: str, model: Path, part: str, output: Path) -> None:
    cycles.trainer.listener(Phase(title))
    plan = cycles.plan
    prompts = plan.prompts if part == "test" else plan.trained_on
    ids, seed = cycles.paths.ids(part), plan.seed_of(0)  # every evaluation has the same seed
    cycles.runner.sample(model, prompts, ids, plan.tested, seed, output, overrides=ONE_TRY if part == "dev" else None)
    if part == "test":
        record_groups(output, dict(zip(plan.test, plan.concepts, strict=True)))
