"""`RaftSpec`, `FullSpec` and `SftSpec`: the validated options of ``raft train``, ``benchmark full`` and ``sft train``.

They are pydantic models, in which a field has the name of its option. Each ``…Settings`` class has the optional fields,
and the ``…Spec`` below it adds the model and the data. Validation opens no file, and raises `UserError`.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from enum import StrEnum
from functools import partial
from typing import Annotated, Any, Literal, Self

from pydantic import AfterValidator, BeforeValidator, ValidationInfo, field_validator, model_validator

from halo_forge.advice import say
from halo_forge.errors import UserError, quote
from halo_forge.models.hardware.cards import card_count, chosen_count
from halo_forge.runs.fields import PathName, Settings, allowed, comma_separated, parsed_by, several
from halo_forge.runs.spec import MAX_SAMPLES, Gpus, RunSettings, StyleName
from halo_forge.training.enums import DEFAULT_LAYERS, NOT_FOR_RAFT, Control, Keep, KeepMerged, Layers, References
from halo_forge.training.held_out import TRAINING_SETS
from halo_forge.training.job import DEFAULT_BATCH, DEFAULT_STEPS, SEED_LIMIT, TrainSettings
from halo_forge.training.machine.machine_plan import Choices
from halo_forge.training.teacher import Teacher, parse_teacher_options
from halo_forge.types import PromptStyle

# Settings that RAFT applies itself, or that differ from phase to phase.
_NOT_PASSED_TO_PHASES = (
    "samples",
    "temperature",
    "seed",
    "limit",
    "only",
    "since",
    "until",
    "shuffle",
    "output",
    "html",
    "track",
    "fresh",
    "stop_after_code",
    "max_cost",
)
WEIGHT_TYPES = ("f32", "f16", "bf16", "q8_0")

_must = partial(allowed, fault=None)  # its messages read like "--cycles 0: give 1 or more"


def _one_of(kind: type[StrEnum], setting: str) -> BeforeValidator:
    """A validator that converts a name into a member of the enum `kind`."""

    def parse(name: Any) -> StrEnum:
        if name not in tuple(kind):
            raise UserError(f"[[--{setting} {name}]]: give {' or '.join(kind)}")
        return kind(name)

    return parsed_by(parse)


def _parse_layers(value: object) -> tuple[Layers, ...]:
    """Parse ``--layers``, a list or a text such as ``mlp,attention``. The result has the order of `Layers`."""
    names = set(comma_separated(value)) or {""}  # an empty list is refused like an empty text
    if "vision" in names:
        raise UserError("[[--layers vision]]: the examples have no images, so these layers cannot learn; leave it out")
    if unknown := names - set(Layers):
        raise UserError(
            f"[[--layers]]: {quote(min(unknown))} is unknown; give some of {', '.join(Layers)}, with commas"
        )
    return tuple(kind for kind in Layers if kind in names)


_Count = Annotated[int, _must(lambda count: count >= 1, "give 1 or more")]
_Samples = Annotated[_Count, _must(lambda count: count <= MAX_SAMPLES, f"give at most {MAX_SAMPLES}")]
_Share = Annotated[float, _must(lambda share: 0 <= share < 1, "give 0 or more, below 1")]
_Temperature = Annotated[float, _must(lambda value: 0 <= value <= 10, "give 0 to 10")]
_LearningRate = Annotated[float | None, _must(lambda rate: 0 < rate <= 1, "give a number above 0, up to 1")]
_References = Annotated[References | Literal["none", "unsolved", "all"], _one_of(References, "references")]
_Epochs = Annotated[float, _must(lambda epochs: 0 < epochs <= 100, "give a number above 0, up to 100")]
_WHY_ERRORS = "training takes only errors, because a model learns to copy the hidden tests that it sees; leave it out"
_ONLY_ERRORS = _must(lambda kind: kind == "errors", _WHY_ERRORS)
_AS_DEFAULT = AfterValidator(lambda _: None)  # errors is the default, so it is accepted without --tries too


def weight_type(export: str | None) -> str | None:
    """The type of the weights that ``--export`` names: f16 for ``gguf``, or for example f32 for ``gguf:f32``."""
    if export is None:
        return None
    kind, colon, weights = export.partition(":")
    if kind != "gguf" or (colon and weights not in WEIGHT_TYPES):
        raise UserError(f"[[--export {export}]]: give gguf, or gguf:TYPE with a TYPE of {', '.join(WEIGHT_TYPES)}")
    return weights if colon else "f16"


class LoraSettings(Settings, frozen=True):
    """How an adapter is trained."""

    learning_rate: _LearningRate = None
    epochs: _Epochs = 3.0
    batch_size: _Count = DEFAULT_BATCH
    micro_batch: _Count = 4
    max_length: Annotated[int | None, _must(lambda tokens: tokens >= 2, "give 2 or more")] = None
    load_in_4bit: bool = False
    rank: _Count = 16
    layers: Annotated[tuple[Layers, ...] | Sequence[str] | str, parsed_by(_parse_layers)] = DEFAULT_LAYERS
    gpus: Gpus = None
    train_gpus: _Count = 1
    export: str | None = None
    llama_cpp: PathName | None = None

    @model_validator(mode="after")
    def _can_be_trained(self) -> Self:
        if getattr(self, "output", None) == "":  # as from a shell variable that is not set
            raise UserError("[[--output]] is empty; name a folder, or leave it out")
        if weight_type(self.export) is None and self.llama_cpp is not None:
            raise UserError(
                "[[--llama-cpp]] is only needed to write a GGUF file; add [[--export gguf]], or leave it out"
            )
        return self

    def ranks(self) -> int:
        """How many processes train, one on each GPU."""
        cards = chosen_count(self.gpus, card_count)
        return self.train_gpus if "train_gpus" in self.model_fields_set else cards

    def choices(self) -> Choices:
        """What these settings decide about the use of the machine for training."""
        may_drop_ranks = self.gpus == "all" and "train_gpus" not in self.model_fields_set
        return Choices(self.train_settings(seed=0), self.ranks(), may_drop_ranks=may_drop_ranks)

    def train_settings(self, seed: int) -> TrainSettings:
        return TrainSettings(
            learning_rate=self.learning_rate,
            epochs=self.epochs,
            steps=0 if "epochs" in self.model_fields_set else DEFAULT_STEPS,
            batch=self.batch_size,
            micro_batch=self.micro_batch,
            rank=self.rank,
            alpha=2 * self.rank,
            seed=seed,
            layers=_parse_layers(self.layers),
            max_length=self.max_length,
            load_in_4bit=self.load_in_4bit,
        )


def _parse_columns(given: Any) -> tuple[str, ...]:
    return tuple(name.lower() for name in comma_separated(given) if name)


class SftSettings(LoraSettings, frozen=True):
    """The settings of ``sft train``."""

    output: PathName = "models/sft"
    prompt_columns: Annotated[Sequence[str], parsed_by(_parse_columns)] = ()
    answer_columns: Annotated[Sequence[str], parsed_by(_parse_columns)] = ()
    prompt_style: StyleName = PromptStyle.AUTO
    thinking: bool | None = None
    seed: Annotated[int, _must(lambda seed: 0 <= seed < SEED_LIMIT, f"give 0 or more, below {SEED_LIMIT}")] = 0
    hardware_metrics: bool = True
    fresh: bool = False

    @model_validator(mode="after")
    def _names_both_kinds_of_columns(self) -> Self:
        if bool(self.prompt_columns) != bool(self.answer_columns):
            raise UserError("give both [[--prompt-columns]] and [[--answer-columns]], or neither")
        if both := sorted({*self.prompt_columns} & {*self.answer_columns}):
            advice = "name it only once, or rename a column of whole conversations to 'messages' and name none"
            raise UserError(f"the column {quote(both[0])} is in the prompt and in the answer; {advice}")
        return self


class SftSpec(SftSettings, frozen=True):
    """A training on the answers in a file or a data set."""

    model: PathName
    data: PathName


class RaftSettings(LoraSettings, RunSettings, frozen=True):
    """The settings of ``raft train``. ``samples`` and ``temperature`` are those of the dev and test problems."""

    cycles: _Count = 2
    samples: _Samples = 8
    train_samples: _Samples = 8
    temperature: _Temperature = 0.7
    train_temperature: _Temperature = 0.8
    top_p: float = 0.95  # stored plans include it even if the user did not set it
    seed: int = 0
    feedback: Annotated[Literal["errors", "full"] | None, _ONLY_ERRORS, _AS_DEFAULT] = None
    dev_share: _Share = 0.1
    keep: Annotated[Keep | Literal["accepted", "best"], _one_of(Keep, "keep")] = Keep.ACCEPTED
    references: _References = References.NONE
    per_problem: _Count = 4
    solved_above: Annotated[float, _must(lambda share: 0 < share <= 1, "give a share above 0, up to 1")] = 0.9
    continue_training: bool = False
    keep_merged: Annotated[KeepMerged | Literal["all", "chosen"], _one_of(KeepMerged, "keep_merged")] = KeepMerged.ALL
    allow_in_process: bool = False
    teacher: PathName | None = None
    teacher_option: Annotated[Mapping[str, Any], parsed_by(parse_teacher_options)] = {}

    @field_validator(*NOT_FOR_RAFT)  # before the checks of a run, whose advice would be to add or drop other options
    @classmethod
    def _refuse_for_training(cls, value: object, info: ValidationInfo) -> object:
        if value != cls.model_fields[name := str(info.field_name)].default:
            raise UserError(f"[[--{name}]] is for a single run, not for training; leave it out")
        return value

    @model_validator(mode="after")
    def _fits_training(self) -> Self:
        self.phase_settings()  # only to validate them
        if self.is_agent and self.references != References.NONE:
            raise UserError("[[--references]] are single answers, and an agent learns episodes; leave it out")
        if self.teacher is None and self.teacher_option:
            raise UserError("[[--teacher-option]] is a setting of the teacher; add [[--teacher MODEL]]")
        if self.teacher is None and self.max_cost is not None:
            raise UserError("[[--max-cost]] limits what a teacher costs; add [[--teacher MODEL]], or leave it out")
        self.chosen_teacher()  # only to validate its options
        return self

    def phase_settings(self) -> RunSettings:
        """The settings that all sampling phases (baseline, cycles, dev and final test) have in common."""
        names = RunSettings.model_fields.keys() - _NOT_PASSED_TO_PHASES
        shared = {name: value for name, value in self if name in names}
        shared["agent"] = self.is_agent or None  # an implied --agent must give the same stored plan
        return RunSettings(**shared)

    @property
    def test_samples(self) -> int:
        """How many samples each dev and test problem gets."""
        return 1 if self.is_agent and "samples" not in self.model_fields_set else self.samples

    def as_agent(self) -> Self:
        self._refuse_single_answer_settings(say("leave it out, or add [[--no-agent]]"))
        given_fields = {name: getattr(self, name) for name in self.model_fields_set}
        given_fields["agent"] = True
        return type(self)(**given_fields)

    def chosen_teacher(self) -> Teacher | None:
        """The teacher with its settings; ``None`` if the model learns from its own samples."""
        if self.teacher is None:
            return None
        student = self.phase_settings().model_copy(update={"temperature": self.train_temperature})
        return Teacher.of(str(self.teacher), student, {"max_cost": self.max_cost, **self.teacher_option})


class FullSettings(RaftSettings, frozen=True):
    """The settings of ``benchmark full``."""

    train_prompts: PathName | None = None
    train_only: PathName | None = None
    test_share: _Share = 0.3
    control: Annotated[Control | Literal["sham"] | None, _one_of(Control, "control")] = None
    greedy_test: bool | None = None
    also_test: Annotated[Sequence[PathName], parsed_by(several)] = ()


class RaftSpec(RaftSettings, frozen=True):
    """Cycles of RAFT, without a test."""

    model: PathName
    prompts: PathName


class FullSpec(FullSettings, frozen=True):
    """A baseline, cycles of RAFT, and a final test."""

    model: PathName
    prompts: PathName = "demo"

    @model_validator(mode="after")
    def _leaves_something_to_train_on(self) -> Self:
        is_split = self.train_prompts is None and self.prompts not in TRAINING_SETS
        if is_split and self.dev_share + self.test_share >= 1:
            raise UserError(
                "[[--dev-share]] and [[--test-share]] together leave nothing to train on; lower one of them"
            )
        if is_split and self.control is not None and self.test_share == 0:
            raise UserError(
                "[[--control]] is trained to be tested, and [[--test-share 0]] tests nothing; leave one out"
            )
        return self
