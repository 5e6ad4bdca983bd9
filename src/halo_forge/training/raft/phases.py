"""Runs the phases of RAFT as processes: sampling and judging as ordinary runs, and training.

Training data is therefore generated and judged in exactly the same way as reported results.
"""

from __future__ import annotations

import json
import shutil
import signal
import threading
import time
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager, ExitStack, closing, nullcontext, suppress
from dataclasses import dataclass, field, replace
from pathlib import Path

from halo_forge._util.privacy import without_home
from halo_forge.advice import from_stored, say, without_ending
from halo_forge.errors import (
    HOW_TO_RESUME,
    ChildHung,
    ModelError,
    PhaseFailed,
    PhaseNeedsNewRun,
    RunKilled,
    TrainingError,
    pluralise,
    stop_if_cancelled,
)
from halo_forge.models.engine_reuse import Lengths
from halo_forge.models.hardware.gpu_advice import require_training_packages, shared_memory_advice
from halo_forge.models.packages import TRAINING_PACKAGES, not_installed
from halo_forge.models.prompts.prompt_style import record_style
from halo_forge.models.prompts.prompt_tokenizer import PromptTokenizer
from halo_forge.models.registry import as_model_name
from halo_forge.models.weights.directories import Checkpoint, resolve
from halo_forge.models.weights.gguf import sha256_of
from halo_forge.problems.checks.fingerprints import Fingerprint
from halo_forge.results.hardware.sampler import find_devices, measure
from halo_forge.results.hardware.session import Session, encode_session
from halo_forge.results.reading.companion_files import has_its_verdicts
from halo_forge.results.schema import ProblemCount, Result, TryCount
from halo_forge.results.stages import stage_id
from halo_forge.runs.child import TaskProcess
from halo_forge.runs.from_model.learned import learned_at, record_learned
from halo_forge.runs.session.publish import STOPPED_EARLY_NOTE
from halo_forge.runs.spec import RunSpec
from halo_forge.store import RunFiles, files
from halo_forge.store.identity import started_run, stored_record
from halo_forge.store.lines import decode_judged, decode_line, encode_document, encode_line, intact_lines
from halo_forge.store.ownership import set_aside
from halo_forge.store.record import ModelRecord, RunRecord
from halo_forge.store.resume import other_revisions
from halo_forge.training import child
from halo_forge.training.checkpoints import CHECKPOINTS, Checkpoints
from halo_forge.training.job import (
    ADAPTER,
    FIGURES,
    FINAL_MODEL,
    JOB_FILE,
    LOADING_STAGE,
    Job,
    TrainSettings,
    memory_advice,
)
from halo_forge.training.micro_batches import Attempt
from halo_forge.training.raft.merged import was_dropped_since
from halo_forge.training.raft.phase_specs import ChatTestSpec, PhaseSpec, TrainingRunSpec
from halo_forge.training.raft.plan import CyclePaths, Plan, RunPaths, Sampling, phase_record
from halo_forge.training.raft.rounds import Rounds
from halo_forge.training.teacher import TEACHER, Teacher, asked_with
from halo_forge.types import Feedback, JSONObject, PromptStyle
from halo_forge.types.events import Counted, Event, Listener, Note, NoteKind, Waiting, waiting, with_wording


def missing_packages() -> list[str]:
    return not_installed(TRAINING_PACKAGES)


def check_installed() -> None:
    """Raise `ModelError` if a package that training needs is missing."""
    require_training_packages(TRAINING_PACKAGES, "training needs")


def _measure_training(path: Path) -> AbstractContextManager[None]:
    """Measure hardware use until the context ends, and write the measurements to `path`."""

    def save(session: Session) -> None:
        files.atomic_write(path, [encode_document(encode_session(session))])

    return measure(find_devices, number=0, keep=save)


@dataclass(frozen=True, slots=True)
class Trainer:
    """Trains in a separate process.

    Attributes:
        processes: number of training processes, one for each GPU.
        hardware_metrics: whether the use of the hardware is measured. That of a trial never is.
        load_tokenizer: loads the encoder of the examples. Its style of prompts is stored with the trained model.
        unpacked_from: the GGUF file that the base model was converted from, if any.
    """

    processes: int
    cancel: threading.Event
    listener: Listener
    hardware_metrics: bool = False
    load_tokenizer: Callable[[], PromptTokenizer] | None = None
    unpacked_from: Path | None = None

    def train(
        self,
        base: Path,
        paths: CyclePaths,
        settings: TrainSettings,
        *,
        trial: bool = False,
        previous_model: Path | None = None,
        learned: Sequence[Fingerprint] = (),
    ) -> float:
        """Train on the examples of `paths`, and write the adapter, the merged weights and the metrics there.

        Returns the seconds that it took, with those before the checkpoint that it resumed from.

        Args:
            trial: make a single step, only to see whether everything works.
            previous_model: the model of the previous stage of training, if that is not `base`.
            learned: the problems of the examples, which are stored with the model.

        Raises:
            TrainingError: the training was refused or failed.
            Cancelled: the run was stopped. The next call resumes from the last checkpoint.
        """
        work, started = paths.work, time.monotonic()
        for name in (ADAPTER, FINAL_MODEL):  # an interrupted training may have written a part of them
            shutil.rmtree(work / name, ignore_errors=True)
        work.mkdir(parents=True, exist_ok=True)
        job = _with_earlier_limits(Job(base, paths.examples, work, settings, self.processes, trial))
        resumed = Checkpoints(job).latest() if (work / CHECKPOINTS).exists() else None
        paths.energy.unlink(missing_ok=True)
        is_measured = self.hardware_metrics and not trial and resumed is None  # the earlier steps would be missing
        with _measure_training(paths.energy) if is_measured else nullcontext():
            self._run_until_it_fits(job, paths.log)

        if not trial and self.load_tokenizer is not None:
            lineage = [*self._lineage_of(previous_model or base), stage_id(Checkpoint(work / ADAPTER).sha256())]
            inherited = learned_at(base) + ([] if self.unpacked_from is None else learned_at(self.unpacked_from))
            for name in (ADAPTER, FINAL_MODEL):
                record_style(work / name, self.load_tokenizer().style, lineage)
                record_learned(work / name, [*inherited, *learned])
        for weights in work.glob("*/*.safetensors"):  # safetensors ignores the umask, and sets mode 0600
            with suppress(OSError):  # the file system has no permissions
                shutil.copymode(paths.log, weights)  # the log has the mode of an ordinary new file
        for name in (ADAPTER, FINAL_MODEL, FIGURES):
            set_aside(paths.root / name)  # an earlier model that is not complete; it may have been edited
            (work / name).replace(paths.root / name)
        shutil.rmtree(work)
        return time.monotonic() - started + (0 if resumed is None else resumed.seconds)

    def _lineage_of(self, model: Path) -> Sequence[str]:
        """The ids of a model and of those that it was trained from. An untrained model's id is its hash in results."""
        weights = resolve(model)
        if recorded_stages := weights.stages():
            return recorded_stages
        gguf_hashes = [] if self.unpacked_from is None else [sha256_of(self.unpacked_from)]
        return [stage_id(digest) for digest in (*gguf_hashes, weights.sha256())]

    def _run_until_it_fits(self, job: Job, log_path: Path) -> None:
        notes: set[str] = set()
        unchanged_restarts = 0
        while (failed := self._run(job, log_path, notes)) is not None:
            if failed is _LOADING:
                job = replace(job, limits=replace(job.limits, sharded=True))
                continue
            limits, change = job.limits.after(failed)
            size = f"{pluralise(failed.examples, 'example')} of {failed.length:,} tokens"
            unchanged_restarts += limits == job.limits
            if unchanged_restarts > _MAX_UNCHANGED_RESTARTS:
                raise TrainingError(
                    f"memory keeps running out with {size}, which has fitted before; free some memory, and repeat the "
                    f"command to resume, or give [[--max-length {failed.length - 1}]] to start this training again"
                )
            self.listener(Note(f"note: memory ran out with {size}; {change}"))
            job = replace(job, limits=limits)

    def _run(self, job: Job, log_path: Path, shown_notes: set[str]) -> Attempt | None:
        """Start the training process once. Returns the micro-batch for which memory ran out, if there is one."""
        file = job.place / JOB_FILE
        job.write(file)
        command = ["halo_forge.training.trainer" + (".launch" if self.processes > 1 else ""), str(file)]
        errors: list[str] = []
        stages = [LOADING_STAGE]
        can_shard = self.processes > 1 and not job.limits.sharded
        attempts = dict.fromkeys(range(self.processes), _LOADING) if can_shard else {}  # the current one of each rank
        out_of_memory: list[int] = []  # ranks
        ended_first, earlier_kills = 0, child.oom_kills()

        def on_line(line: str) -> None:
            nonlocal ended_first
            try:
                message = json.loads(line)
            except ValueError:
                return  # output of a library, not one of our messages
            match message:
                case {"step": [number, steps, loss, norm]}:
                    self.listener(Counted("steps", number, steps, f"loss {loss:.3f}, gradient norm {norm:.2f}"))
                case {"attempt": fields}:
                    attempts[message.get("rank", 0)] = Attempt(**fields)
                case {"stage": stage}:
                    attempts.pop(0, None)
                    stages.append(stage)
                    self.listener(Waiting(stage))
                case {"note": text} if text not in shown_notes:
                    shown_notes.add(text)
                    self.listener(Note(text))
                case {"ended": rank}:
                    ended_first = rank
                case {"failed": reason}:
                    errors.append(reason)
                case {"out_of_memory": memory}:
                    out_of_memory.append(message.get("rank", 0))
                    errors.insert(0, say(f"{memory} ran out while {stages[-1]}; ", memory_advice(job, stages[-1])))

        try:
            with log_path.open("w+b") as log, waiting(self.listener, stages[0]):
                status = child.listen(command, self.cancel, on_line, log.fileno())
        except ChildHung as hung:
            raise TrainingError(f"while {stages[-1]}, the process that trains {hung}") from hung

        if status == -signal.SIGKILL and not out_of_memory:
            errors.clear()  # other ranks may have reported that they lost this one
            out_of_memory = [ended_first] if child.oom_kills() > earlier_kills else []
        if out_of_memory and out_of_memory[0] in attempts:
            return attempts[out_of_memory[0]]
        if errors or status:
            raise TrainingError(from_stored(errors[0]) if errors else _exit_message(job, status, stages[-1], log_path))
        return None


def _with_earlier_limits(job: Job) -> Job:
    """The job with the limits of an interrupted one, if it can resume that one's checkpoint with them."""
    try:
        limited = replace(job, limits=Job.read(job.place / JOB_FILE).limits)
    except (OSError, ValueError, LookupError, TypeError):  # there was none, or its file is damaged
        return job
    return limited if limited != job and Checkpoints(limited).latest() is not None else job


def _exit_message(job: Job, status: int, stage: str, log: Path) -> str:
    if status != -signal.SIGKILL:
        advice = shared_memory_advice() if status == -signal.SIGBUS else None  # the signal for a full /dev/shm
        return f"the process that trains ended ({status}) while {stage}; see {log}" + ("; " + advice if advice else "")
    advice = memory_advice(job, stage)
    return say(f"the process that trains was killed while {stage}, as the system does when memory runs out; ", advice)


_MAX_UNCHANGED_RESTARTS = 2
_LOADING = Attempt(0, 0, checkpointing=False, can_shard=True)  # a rank before its first micro-batch
_FALLBACK_ENGINE = "transformers"
_K_VALUES = (1, 5, 8, 10)  # the values of k for which pass@k is reported


def k_values(samples: int) -> list[int]:
    return [*(k for k in _K_VALUES if k < samples), samples]


class SamplingProcess:
    """The process in which consecutive phases of one model run. It holds the model's memory until it is closed."""

    def __init__(self, lengths: Lengths | None = None) -> None:
        self._lengths = lengths or Lengths()
        self._process = TaskProcess("halo_forge.training.raft.rounds:draw")
        self._runnable: dict[Path, Path] = {}  # the current model -> what its engine reads
        self._files = ExitStack()

    def switch_to(self, model: Path, convert: Callable[[Path], AbstractContextManager[Path]] | None) -> Path:
        """Free any other model. Returns the path to run, which is a temporary one with `convert`."""
        if model not in self._runnable:
            self.close()
            self._runnable[model] = model if convert is None else self._files.enter_context(convert(model))
        return self._runnable[model]

    def run(self, spec: RunSpec, rounds: Rounds | None, listener: Listener, cancel: threading.Event) -> Result:
        stop_if_cancelled(cancel)  # a process that was told to stop takes no further phase
        result: Result = self._process.call((spec, rounds, self._lengths), listener, cancel)
        return result

    def close(self) -> None:
        self._runnable.clear()
        with self._files:
            self._process.close()


@dataclass(frozen=True, slots=True)
class PhaseRunner:
    """Runs the sampling phases of a plan.

    Attributes:
        corrects_problems: whether the problems are now read differently, so that stored samples are judged again.
        as_gguf: a context manager that converts a model to a temporary GGUF file. Set only if the agent calls tools.
        base_name: the name to record for the base model, whose directory name may be a hash.
        allow_in_process: whether a pass in the answer's process is enough for a sample to be learned.
    """

    plan: Plan
    paths: RunPaths
    cancel: threading.Event
    listener: Listener
    corrects_problems: bool = False
    as_gguf: Callable[[Path], AbstractContextManager[Path]] | None = None
    base_name: str | None = None
    allow_in_process: bool = False
    process: SamplingProcess = field(default_factory=SamplingProcess)

    def sample(
        self,
        model: Path,
        prompts: str,
        ids: Path,
        sampling: Sampling,
        seed: int,
        output: Path,
        *,
        for_training: bool = False,
        rounds: Rounds | None = None,
        overrides: JSONObject | None = None,
    ) -> None:
        """Have `model` answer the problems listed in `ids`, and judge the answers. Does nothing if that is complete.

        Args:
            for_training: the samples are to be learned. Some may then lack a verdict, because those are left out.
            rounds: decides how many samples each problem gets, in place of `sampling`.
            overrides: the settings in which this phase differs from the plan's, such as `ONE_TRY`.

        Raises:
            PhaseFailed: samples are missing, or lack verdicts that they may still get.
            Cancelled: the run was stopped.
        """
        # The final test is compared with the base model's, and an unfinished test must not mix two judges.
        is_outdated = not for_training and self._awaits_another_judge(output)
        if self._is_done(output) and not (is_outdated and model == self.plan.base):
            return

        started = started_run(RunFiles.of(output))  # not a teacher's run that failed before its first sample
        settings = self.plan.settings.given() | (overrides or {})
        settings.update(prompts=prompts, only=ids, seed=seed, temperature=sampling.temperature)
        settings["stop_after_code"] = for_training and self.plan.stop_after_code
        if model == self.plan.base:  # a run that was started before keeps its name
            settings["model_name"] = started.model.name if started else self.base_name
        elif started and self.as_gguf is None and was_dropped_since(started, model):
            settings["fresh"], started = True, RunRecord()
        if not started and (base := self._base_on_fallback()) is not None:
            settings.setdefault("engine", _FALLBACK_ENGINE)
            if dtype := base.dtype_option:  # another type would count as an effect of the training
                settings.setdefault("engine_option", dtype)
        settings["model"] = as_model_name(self.process.switch_to(model, self.as_gguf))
        self._execute(settings, sampling.samples, output, rounds, for_training=for_training, rejudge=is_outdated)

    def _awaits_another_judge(self, output: Path) -> bool:
        """Whether the final test is still to come, and will have another judge than this stored result."""
        if self.paths.final.exists() or not RunFiles.of(self.paths.baseline).run.exists():
            return False
        return bool(other_revisions(RunFiles.of(output)))

    def _base_on_fallback(self) -> ModelRecord | None:
        """The base model, if no faster engine ran it. Later phases then don't try one, and don't repeat why."""
        runs = (stored_record(RunFiles.of(result)) for result in self.paths.base_results(self.plan))
        return next((run.model for run in runs if run.model.engine == _FALLBACK_ENGINE), None)

    def sample_teacher(
        self, teacher: Teacher, style: PromptStyle, ids: Path, output: Path, rounds: Rounds | None
    ) -> None:
        """Have the teacher answer the training problems for a student with this prompt `style`. See `sample`."""
        if self._is_done(output):
            return

        plan, settings = self.plan, teacher.settings.given()
        settings.update(model=teacher.model, prompts=plan.trained_on, only=ids, seed=plan.seed_of(1))
        settings["gpus"] = teacher.gpus(plan.settings.gpus)
        style = teacher.prompt_style(style, output)
        settings.update(prompt_style=style, prompt_revision=plan.settings.prompt_revision)
        settings["stop_after_code"] = plan.stop_after_code and style is PromptStyle.CHAT

        self.process.close()  # the teacher may need the student's memory
        runner = replace(self, listener=with_wording(self.listener, TEACHER), process=SamplingProcess())
        with closing(runner.process), TEACHER.errors(ModelError, asked_with(style)), TEACHER.errors(PhaseFailed):
            runner._execute(settings, plan.drawn.samples, output, rounds, for_training=True)

    def _is_done(self, output: Path) -> bool:
        return is_complete(output) and _has_current_ids(output) and not self._needs_rejudging(output)

    def _needs_rejudging(self, output: Path) -> bool:
        return self.corrects_problems and stored_record(RunFiles.of(output)).has_other_format

    def _execute(
        self,
        settings: JSONObject,
        samples: int,
        output: Path,
        rounds: Rounds | None,
        *,
        for_training: bool,
        rejudge: bool = False,
    ) -> None:
        if rounds is not None:  # the result covers only the samples that every problem gets
            samples = min(rounds.first().values())
        rejudge = rejudge or self._needs_rejudging(output)
        if rejudge:  # otherwise the phase would look complete if it is interrupted
            files.atomic_write(phase_record(output), [encode_line({"samples": 0, "outdated": True})])
        settings["agent"] = self.plan.settings.is_agent  # otherwise a phase would infer it from its own problems
        settings["whole_completions"] = self.plan.procedure.whole_completions
        spec_class = TrainingRunSpec if for_training and not self.allow_in_process else PhaseSpec
        stored_style = started_run(RunFiles.of(output)).model.prompt_style  # a started run keeps it
        if self.plan.settings.max_tries > 1 and not for_training and stored_style != PromptStyle.COMPLETION:
            spec_class = ChatTestSpec
        spec = spec_class(**settings, samples=samples, k=k_values(samples), output=output, rejudge=rejudge)
        is_repeated = not rejudge and is_complete(output, allow_unjudged=True)

        result = self._run(spec, rounds)
        record: JSONObject = {"samples": _count_samples(RunFiles.of(output).samples)}  # the result lacks later rounds
        if result.total_unscored and not for_training:
            record |= {"unscored": result.total_unscored, "problems": self._left_out(spec, result, is_repeated)}
        files.atomic_write(phase_record(output), [encode_line(record)])

    def _left_out(self, spec: RunSpec, result: Result, is_repeated: bool) -> list[str]:
        """The hashes of the held-out problems that lack verdicts. Raises `PhaseFailed` unless their errors are lasting.

        An error is lasting if the user has resumed this phase because of it, or an earlier phase of the same problem.
        Its id does not identify a problem, because the sets of a run may share ids.
        """
        judged = {name for name, count in (result.problems or {}).items() if _is_fully_judged(count, spec)}
        hashes = stored_record(RunFiles.of(Path(str(spec.output)))).problems.hashes
        left_out = [digest for name, digest in hashes.items() if without_home(name) not in judged]
        if any(caveat.kind == "unjudgeable" and caveat.problems == len(left_out) for caveat in result.caveats):
            return left_out  # they are left out whatever the answers are

        if result.unscored >= result.samples.total:  # two such results may have no problem in common
            advice = "a problem with broken tests has to be left out of a new run, see halo-forge data check"
            raise PhaseFailed(f"{spec.output} is not complete ({advice})")

        records = (record for file in self.paths.root.rglob("*.phase") for record in intact_lines(file, decode_line))
        known = {digest for record in records for digest in record.get("problems", ())}
        if not (is_repeated or known.issuperset(left_out)):
            raise PhaseFailed(f"{spec.output} is not complete (samples that again get no verdict are left out)")
        self.listener(Note("note: these errors have occurred before, so the run continues without those verdicts"))
        return left_out

    def _run(self, spec: RunSpec, rounds: Rounds | None) -> Result:
        """Run `spec` in a child process. Raises `PhaseFailed`, with the reason, if samples are missing."""
        output = Path(str(spec.output))
        failure = PhaseFailed(f"{output} is not complete")

        def listener(event: Event) -> None:
            nonlocal failure
            if isinstance(event, Note) and not self.cancel.is_set():  # only the training knows whether it stops
                event = replace(event, text=without_ending(event.text, f"; {HOW_TO_RESUME}"))
            if isinstance(event, Note) and event.kind in (NoteKind.STOPPED_EARLY, NoteKind.NEEDS_NEW_RUN):
                error = PhaseNeedsNewRun if event.kind is NoteKind.NEEDS_NEW_RUN else PhaseFailed
                failure = error(event.text.replace(STOPPED_EARLY_NOTE, f"{output} is not complete: ", 1))
            else:
                self.listener(event)

        try:
            result = self.process.run(spec, rounds, listener, self.cancel)
        except RunKilled as killed:
            raise PhaseFailed(f"{output} is not complete: ", killed) from killed
        if result.total_missing:
            raise failure
        return result


def _is_fully_judged(count: ProblemCount, spec: RunSpec) -> bool:
    """Whether each sample of a problem has passed, or has failed its last try."""
    last = count if spec.max_tries == 1 else count.tries.get(spec.max_tries, TryCount())
    return count.passed_within(spec.max_tries) + last.n - last.c == spec.samples


def is_complete(result: Path, *, allow_unjudged: bool = False, allow_lost: bool = False) -> bool:
    """Whether a phase has a readable result, and every sample is still stored, and is judged or left out for good."""
    try:
        data = json.loads(result.read_bytes())
        record = next(intact_lines(phase_record(result), decode_line), {})  # a phase may have none
        tries = [data, *data.get("later_tries", {}).values()]
        missing, unscored = (sum(attempt[key] for attempt in tries) for key in ("missing", "unscored"))
        is_judged = allow_unjudged or ("outdated" not in record and unscored <= record.get("unscored", 0))
        return missing == 0 and is_judged and (allow_lost or _has_all_samples(RunFiles.of(result), data, record))
    except (OSError, ValueError, KeyError, AttributeError):
        return False


def _has_current_ids(result: Path) -> bool:
    """A result has ``~`` in place of the home directory in its ids, so it is written again if that is another one."""
    ids = {judged.sample.problem_id for judged in intact_lines(RunFiles.of(result).samples, decode_judged)}
    return set(json.loads(result.read_bytes()).get("problems") or ()) <= set(map(without_home, ids))


def _has_all_samples(run: RunFiles, result: JSONObject, record: JSONObject) -> bool:
    """Whether the samples that a phase had are still there. A file of them may have been deleted or damaged."""
    if "verdict_digests" in result and not has_its_verdicts(Result.model_validate(result | {"path": str(run.result)})):
        return False

    # No digest covers the later rounds, and a result may have no digests.
    counts = {run.samples: record.get("samples") or result.get("samples", {}).get("total", 0)}
    for number, later in result.get("later_tries", {}).items():
        counts[run.of_try(Feedback.ERRORS, int(number)).samples] = later["samples"]
    return all(_count_samples(file) >= count for file, count in counts.items())


def _count_samples(file: Path) -> int:
    return sum(1 for _ in intact_lines(file, decode_judged))
