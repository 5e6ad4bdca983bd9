"""`execute` performs a whole supervised training: it reads the answers, trains on them, and records the metrics.

A training locks its directory until this process ends. `halo_forge.api` calls it in a child process.
"""

from __future__ import annotations

import hashlib
import json
import os
import threading
from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import groupby, islice
from pathlib import Path

from halo_forge._util.caching.cache import file_sha256
from halo_forge._util.counting import counted
from halo_forge._util.readers.loader_names import is_loader
from halo_forge._util.text import format_bytes
from halo_forge.advice import say
from halo_forge.errors import StoreError, TrainingError, UserError, convert_errors, pluralise
from halo_forge.models.base import SamplingSettings
from halo_forge.models.preview import missing_download
from halo_forge.models.prompts.prompt_style import trained_style
from halo_forge.models.prompts.prompt_tokenizer import PromptTokenizer
from halo_forge.models.registry import ModelSource, find_model
from halo_forge.models.transformers.sizing import this_machine
from halo_forge.models.weights.description import ModelDescription
from halo_forge.models.weights.directories import ADAPTER_FILE, MODEL_FILE, Checkpoint, resolve
from halo_forge.problems import ProblemSet, load_problems
from halo_forge.problems.checks.fingerprints import Fingerprint
from halo_forge.problems.checks.shown_tests import shown_tests_warning
from halo_forge.problems.records.gaps import reject_infilling_problems
from halo_forge.results.stages import stage_id
from halo_forge.runs.resuming.digests import verdict_digest
from halo_forge.runs.session.inputs import download_model, refuse_untrainable, trainable
from halo_forge.runs.session.outputs import check_writable
from halo_forge.runs.spec import JudgingSettings
from halo_forge.settings.values import DEFAULT_BATCH
from halo_forge.store import files
from halo_forge.store.identity import differences, join_differences
from halo_forge.store.lines import encode_document
from halo_forge.store.ownership import Output, check_movable, declare, set_aside_from
from halo_forge.training import done_marker
from halo_forge.training.checkpoints import CHECKPOINTS
from halo_forge.training.examples.conversations import Encoded, remark_lines
from halo_forge.training.examples.references import passing_references
from halo_forge.training.examples.thinking_notes import data_notes
from halo_forge.training.examples.tokenized import (
    IGNORED,
    Example,
    context_length,
    from_teacher,
    load_tokenizer,
    write_examples,
)
from halo_forge.training.held_out import without_own_tests
from halo_forge.training.job import ADAPTER, FINAL_MODEL, JOB_FILE, Job, TrainSettings, read_figures, with_many_steps
from halo_forge.training.machine.estimates import Work, described, estimate, first_estimate, unknown_note
from halo_forge.training.machine.machine_plan import plan_machine, refuse_before_download
from halo_forge.training.machine.memory import describe_base
from halo_forge.training.machine.resources import DiskNeeds, model_bytes
from halo_forge.training.micro_batches import left_out_warning
from halo_forge.training.raft.gguf_export import Exporter, gguf_file
from halo_forge.training.raft.outputs import training_outputs
from halo_forge.training.raft.phases import Trainer, check_installed
from halo_forge.training.raft.plan import PLAN, CyclePaths
from halo_forge.training.raft.summary import measured_training, training_figures
from halo_forge.training.raft.trial import try_training
from halo_forge.training.result import TrainingResult
from halo_forge.training.sft.data import as_problem_set, check_data, read_data
from halo_forge.training.sft.rows import Columns
from halo_forge.training.spec import SftSpec
from halo_forge.types import JSONObject, PromptStyle
from halo_forge.types.events import Listener, Note, Planned
from halo_forge.types.plan import DryRun, Expected, PlannedTraining, TrainingPlan
from halo_forge.version import FIRST_PROMPT_REVISION, PROMPT_REVISION, __version__

_OTHER_USES = (PLAN, "cycle.json", MODEL_FILE, ADAPTER_FILE)  # signs of a RAFT run, a cycle or a model
_SHOWN_PARTS, _SHOWN_END = 6, 200  # of the first example: its prompts and answers, and the characters at either end


class SftPaths(CyclePaths):
    """The files of a training. They are named as in a RAFT cycle, except for the record written at the end."""

    record = property(lambda self: self.root / "sft.json")

    def earlier_work(self, spec: SftSpec) -> list[Output]:
        """What a training has to set aside: the files of a finished one, and with ``--fresh`` those of any."""
        was_finished = self.record.exists() or (self.root / done_marker.NAME).exists()
        return training_outputs(self, exports=spec.export is not None) if spec.fresh or was_finished else []


def execute(spec: SftSpec, listener: Listener, cancel: threading.Event) -> TrainingResult:
    """Train the model, unless the output directory has the finished training already.

    Raises:
        UserError: a mistake in the spec or its files.
        TrainingError: the training was refused or failed.
        Cancelled: `cancel` was set.
    """
    paths = _checked_paths(spec)
    source = download_model(find_model(str(spec.model)), listener, cancel)  # another file may stand in for it
    if spec.fresh or not done_marker.is_complete(paths.root):
        refuse_before_download(source.hub_id, spec.choices())
    base = trainable(source, listener, cancel)
    exporter, requested = _checked_outputs(spec, source, base, cancel), _identity(spec, base)
    if done_marker.is_complete(paths.root) and not spec.fresh:
        _refuse_other_settings(paths, requested, has_batch="batch_size" in spec.model_fields_set)
        listener(Note(f"{paths.root} is complete already; [[--fresh]] trains again"))
    else:
        metrics = _train(spec, source, base, exporter, listener, cancel)
        files.atomic_write(paths.record, [encode_document({"asked": requested, **metrics})])
        done_marker.mark_complete(paths.root, [ADAPTER, FINAL_MODEL, paths.record.name, paths.examples.name])
    if exporter is not None:
        exporter.export(paths, listener)
    return TrainingResult(paths.final_model, paths.record, json.loads(paths.record.read_bytes()))


def dry_run(spec: SftSpec, listener: Listener, cancel: threading.Event) -> DryRun:
    """The plan of `spec`, after the checks of `execute` that need no loaded model. Raises `UserError` for a mistake."""
    paths, source = _checked_paths(spec), find_model(str(spec.model))
    refuse_untrainable(source)
    training, notes = TrainingPlan(), []
    if (download := missing_download(source)) is not None:
        size = "" if download.size_bytes is None else f" (about {format_bytes(download.size_bytes)})"
        notes.append(f"{download.what}{size} will be downloaded into {download.directory}")

    with described(source) as base, convert_errors(TrainingError, to=UserError):
        if base is None:
            return DryRun((), (), (*notes, unknown_note(source)), training)
        _checked_outputs(spec, source, base, cancel)
        if done_marker.is_complete(paths.root) and not spec.fresh:
            _refuse_other_settings(paths, _identity(spec, base), has_batch="batch_size" in spec.model_fields_set)
            notes.append(say(f"{paths.root} is complete already; [[--fresh]] trains again"))
        else:
            check_writable(paths.root, str(paths.root))
            shape = describe_base(base, in_4_bits=spec.load_in_4bit)
            _, data = _read_examples(spec, base, listener, cancel)
            work = _checked_work(spec, base, shape, data.examples)
            if left_out := [length for one in data.examples if (length := len(one.input_ids)) > work.long_example]:
                notes.append(left_out_warning(left_out, len(data.examples)))
            training = estimate(work, shape, this_machine())
    return DryRun((), (), tuple(notes), training)


def _checked_paths(spec: SftSpec) -> SftPaths:
    """The training's files, after the checks that need no model."""
    check_installed()
    paths = SftPaths(Path(spec.output))
    _refuse_other_uses(paths.root)
    if spec.fresh or not done_marker.is_complete(paths.root):
        check_data(str(spec.data), names_columns=bool(spec.prompt_columns))
    return paths


def _checked_outputs(spec: SftSpec, source: ModelSource, base: Path, cancel: threading.Event) -> Exporter | None:
    """Check what the training writes. Returns the exporter, if it has one."""
    outputs = training_outputs(SftPaths(Path(spec.output)), exports=spec.export is not None)
    declare(reads=[spec.data, gguf_file(source), *resolve(base).directories], writes=outputs)
    exporter = Exporter.of(spec, source, cancel)
    if exporter is not None:
        exporter.check(base)
    return exporter


def _data_hash(data: Path) -> str | None:
    if is_loader(str(data)):  # its rows can change while its file does not
        digests = map(verdict_digest, load_problems(str(data)).problems)
        return hashlib.sha256("".join(digests).encode()).hexdigest()
    with files.store_errors(data):
        return file_sha256(data) if os.path.isfile(data) else None


def _identity(spec: SftSpec, base: Path) -> JSONObject:
    """The settings that determine the outcome of the training."""
    data = Path(spec.data)
    sha256 = _data_hash(data)
    columns = {"prompt_columns": list(spec.prompt_columns), "answer_columns": list(spec.answer_columns)}
    optional = (columns if spec.prompt_columns else {}) | ({} if spec.thinking is None else {"thinking": spec.thinking})
    return optional | {
        "model": str(spec.model),
        "base": str(base),
        "data": str(spec.data),
        "data_sha256": sha256,
        "prompt_style": PromptStyle(spec.prompt_style).value,
        "settings": spec.train_settings(spec.seed).as_json(),
    }


def _train(
    spec: SftSpec,
    source: ModelSource,
    base: Path,
    exporter: Exporter | None,
    listener: Listener,
    cancel: threading.Event,
) -> JSONObject:
    """Read the data and train on it. Returns the metrics for ``sft.json``."""
    paths = SftPaths(Path(spec.output))
    check_writable(paths.root, str(paths.root))
    done_marker.refuse_if_locked(paths.root)
    check_movable(paths.root, paths.earlier_work(spec))

    shape = describe_base(base, in_4_bits=spec.load_in_4bit)
    tokenizer, data = _read_examples(spec, base, listener, cancel)
    examples, work = data.examples, _checked_work(spec, base, shape, data.examples)

    trainer = Trainer(work.processes, cancel, listener, spec.hardware_metrics, lambda: tokenizer, gguf_file(source))
    listener(first_estimate(work, shape, this_machine()))
    trial = try_training(trainer, base, work.settings, exporter, paths.root, work.disk)
    listener(Planned(DryRun((), (), training=estimate(work, shape, this_machine(), trial))))

    done_marker.lock_directory(paths.root)
    set_aside_from(paths.root, paths.earlier_work(spec))
    write_examples(paths.examples, examples)
    answers = sum(1 + len(example.masked) for example in examples)  # a masked range lies between two answers
    sequences = "" if answers == len(examples) else f" in {pluralise(len(examples), 'sequence')}"
    tokens = sum(len(example.labels) - example.labels.count(IGNORED) for example in examples)
    listener(Note(f"{pluralise(answers, 'answer')} to learn{sequences}, {pluralise(tokens, 'token')} in the loss"))
    wall_s = trainer.train(base, paths, work.settings, learned=data.fingerprints)
    return {
        "halo_forge": __version__,
        "training": training_figures(read_figures(paths.figures)),
        **({"larger_batch": work.settings.batch} if work.settings.batch > spec.batch_size else {}),
        "training_wall_s": wall_s,
        "training_hardware": measured_training(paths.energy),
    }


def _read_examples(
    spec: SftSpec, base: Path, listener: Listener, cancel: threading.Event
) -> tuple[PromptTokenizer, Encoded]:
    """The examples of ``--data`` with their encoder. The user is shown how they were read."""
    style = PromptStyle(spec.prompt_style)
    columns = Columns(spec.prompt_columns, spec.answer_columns) if spec.prompt_columns else None
    if columns is not None or (problems := as_problem_set(str(spec.data))) is None:
        tokenizer = _tokenizer(base, style, spec.thinking)
        data = read_data(str(spec.data), tokenizer, context_length(base), cancel, columns)
        data.notes.extend(data_notes(tokenizer, data))
    else:  # the prompts are those of a run
        sampling = SamplingSettings(prompt_style=style, thinking=spec.thinking, prompt_revision=PROMPT_REVISION)
        tokenizer = load_tokenizer(base, sampling)
        problems = replace(problems, problems=without_own_tests(str(spec.data), problems.problems, listener))
        data = _references(problems, tokenizer, context_length(base), listener, cancel)
    for line in (*data.notes, *remark_lines(data.remarks), *_shown_example(tokenizer, data.examples[0])):
        listener(Note(line))
    return tokenizer, data


def _checked_work(spec: SftSpec, base: Path, shape: ModelDescription, examples: Sequence[Example]) -> Work:
    """The work of learning these examples. It is refused if they are too few, or if the disk is too small."""
    all_lengths = [len(example.input_ids) for example in examples]
    if not (lengths := [length for length in all_lengths if length <= (spec.max_length or length)]):
        raise UserError(f"[[--max-length {spec.max_length}]] leaves no example; give at least {min(all_lengths)}")

    settings, choices = spec.train_settings(spec.seed), replace(spec.choices(), may_grow_batch=True)
    plan = plan_machine(shape, this_machine(), choices, len(lengths), max(lengths))
    if "batch_size" not in spec.model_fields_set:
        batch = _interrupted_batch(spec, len(lengths)) or plan.batch
        settings = replace(settings, batch=batch).with_enough_steps(len(lengths))

    training = PlannedTraining("training", len(lengths), settings.planned_steps(len(lengths)))
    disk = DiskNeeds(trainings=1, model=model_bytes(base))
    disk.check(Path(spec.output))

    epochs = training.steps / settings.pass_steps(len(lengths))
    tokens = round(epochs * sum(lengths))
    trained = Expected(tokens, tokens, f"in {epochs:.3g} epoch{'' if epochs == 1 else 's'}")
    return Work((training,), settings, plan.ranks, disk, max(lengths), trained, gpus=spec.gpus)


def _interrupted_batch(spec: SftSpec, examples: int) -> int | None:
    """The batch of a training with a checkpoint, if it is a default. Other cards must not cost it its steps."""
    work = SftPaths(Path(spec.output)).work
    if spec.fresh or not any(work.glob(f"{CHECKPOINTS}/*/{done_marker.NAME}")):
        return None
    try:
        batch = Job.read(work / JOB_FILE).settings.batch
    except (OSError, ValueError, LookupError, TypeError):  # the file is damaged
        return None
    return batch if DEFAULT_BATCH <= batch == with_many_steps(batch, spec.epochs * examples) else None


def _shown_example(tokenizer: PromptTokenizer, example: Example) -> Iterator[str]:
    """Lines with the text of an example, so that the user sees a misread file before the training."""
    yield "the first example:"
    labelled = zip(example.input_ids, example.labels, strict=True)
    for is_learned, part in islice(groupby(labelled, lambda pair: pair[1] != IGNORED), _SHOWN_PARTS):
        text = tokenizer.text_of([token for token, _ in part])
        shown = text if len(text) <= 2 * _SHOWN_END else f"{text[:_SHOWN_END]} … {text[-_SHOWN_END:]}"
        yield f"  {'in the loss' if is_learned else 'only read  '}  {shown!r}"


def _references(
    problems: ProblemSet, tokenizer: PromptTokenizer, max_length: int, listener: Listener, cancel: threading.Event
) -> Encoded:
    """The examples for a problem set's reference solutions."""
    reject_infilling_problems(problems.problems, "training")
    if all(problem.is_tree for problem in problems.problems):  # judging would first build their environments
        raise UserError(f"{problems.name} has only projects, whose references cannot be learned; give other [[--data]]")
    if (warning := shown_tests_warning(problems.problems)) is not None:
        listener(Note.warning(warning))

    by_id = {problem.id: problem for problem in problems.problems}
    data = Encoded(notes=[say("note: ", line) for line in problems.notes])
    references = passing_references(problems, tokenizer, JudgingSettings(), listener, cancel)
    for reference in counted(references, "encoding references"):
        problem = by_id[reference.sample.problem_id]
        example = from_teacher(tokenizer, problem, reference.sample, reference.cycle)
        if len(example.input_ids) <= max_length:
            data.examples.append(example)
            data.fingerprints.append(Fingerprint.of(problem))

    if too_long := len(references) - len(data.examples):
        listener(Note(f"note: {pluralise(too_long, 'reference is', 'references are')} too long, and left out"))
    if not data.examples:
        advice = "train a model with a longer context" if references else "see halo-forge data check"
        raise UserError(f"{problems.name} has no reference solution that can be learned; {advice}")
    return data


def _tokenizer(base: Path, style: PromptStyle, thinking: bool | None = None) -> PromptTokenizer:
    """The encoder of the examples. A base model's directory with a chat template learns to chat, as is usual in SFT."""
    if style is PromptStyle.AUTO:
        style = trained_style(resolve(base)) or style
    sampling = SamplingSettings(prompt_style=style, thinking=thinking, prompt_revision=FIRST_PROMPT_REVISION)
    return load_tokenizer(base, sampling)


def _refuse_other_uses(root: Path) -> None:
    """As a ``--model``, the folder has to mean the new model, and no other."""
    for name in _OTHER_USES:
        if os.path.exists(root / name):
            raise StoreError(f"{root} holds something else ({name}); choose another [[--output]]")


def _refuse_other_settings(paths: SftPaths, requested: JSONObject, *, has_batch: bool = False) -> None:
    """Refuse a finished model with settings other than `requested`. Unless it `has_batch`, any default one will do."""
    advice = say("choose another [[--output]], or keep it aside with [[--fresh]]")
    base, stages = Path(requested["base"]), Checkpoint(paths.final_model).stages()
    base_stages = Checkpoint(base).stages()
    try:
        record = json.loads(paths.record.read_bytes())
        asked = record["asked"]
        if batch := record.get("larger_batch"):
            asked["settings"]["batch"] = batch
            requested = requested if has_batch else requested | {"settings": requested["settings"] | {"batch": batch}}
        if asked.get("data_sha256") and not requested["data_sha256"]:  # a missing file is no other setting
            check_data(requested["data"])
        if stages and not os.path.isabs(asked["base"]):  # it may have started at another folder
            asked["base"] = requested["base"]
            base_stages = base_stages or (stage_id(resolve(base).sha256()),)
        changes = differences(_comparable(asked, requested), _comparable(requested, asked))
        counts_differently = record.get("halo_forge", "0.").startswith(("0.", "1.0.", "1.1."))
        if not changes and not counts_differently:
            trained = record["training"]
            settings = TrainSettings.from_json(requested["settings"]).with_enough_steps(trained["examples"])
            steps = settings.total_steps(trained["examples"])
            changes = differences({"steps": trained["steps"]}, {"steps": steps})
    except (OSError, ValueError, LookupError, TypeError, AttributeError):
        raise StoreError(f"{paths.record} is damaged; ", advice) from None
    if changes:
        shown = join_differences(changes, limit=6)
        raise StoreError(f"{paths.root} holds a model that was trained with other settings (", shown, "); ", advice)
    if stages and base_stages and base_stages[-1:] != stages[-2:-1]:  # the last stage is this training
        raise StoreError(f"{paths.root} was not trained from the weights that {requested['model']} has now; ", advice)


def _comparable(identity: JSONObject, other: JSONObject) -> JSONObject:
    """The identity without what may differ from `other` for the same model, such as how its paths were typed."""
    have_hashes = identity.get("data_sha256") and other.get("data_sha256")
    normalise = os.path.realpath if os.path.isdir(identity.get("data", "")) else os.path.normpath
    data = {"data": None if have_hashes else normalise(identity.get("data", ""))}
    model = {"model": None, "base": os.path.realpath(identity["base"])}  # a relative path starts at the current folder
    return identity | data | model | {"settings": identity["settings"] | {"steps": None, "micro_batch": None}}
