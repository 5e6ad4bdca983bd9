"""`RaftSpec`, `FullSpec` and `SftSpec`: the validated options of ``raft train``, ``benchmark full`` and ``sft train``.

They are pydantic models, in which a field has the name of its option. Each ``…Settings`` class has the optional fields,
and the ``…Spec`` below it adds the model and the data. Validation opens no file, and raises `UserError`.
"""

from __future__ import annotations

from collections.abc import Callable
from enum import StrEnum
from typing import Annotated, Any, Literal, Self

from pydantic import AfterValidator, ValidationInfo, field_validator, model_validator

from halo_forge.advice import say
from halo_forge.errors import UserError, quote
from halo_forge.models.hardware.cards import card_count, chosen_count
from halo_forge.runs.fields import Settings, allowed, comma_separated
from halo_forge.runs.spec import RunSettings
from halo_forge.settings.declaring import Mode, not_for, same_as
from halo_forge.settings.enums import Control, Keep, KeepMerged, Layers, References
from halo_forge.settings.model import Model
from halo_forge.settings.output import Output
from halo_forge.settings.sampling import Sampling
from halo_forge.settings.training import Cycles, HeldOutSampling, Lora, Sft, Testing
from halo_forge.settings.values import GpuChoice, PathName
from halo_forge.training.held_out import TRAINING_SETS
from halo_forge.training.job import DEFAULT_STEPS, TrainSettings
from halo_forge.training.machine.machine_plan import Choices
from halo_forge.training.teacher import Teacher
from halo_forge.types import PromptStyle

WEIGHT_TYPES = ("f32", "f16", "bf16", "q8_0")


def _one_of(kind: type[StrEnum], setting: str) -> Callable[[Any], StrEnum]:
    """A parser that converts a name into a member of the enum `kind`."""

    def parse(name: Any) -> StrEnum:
        if name not in tuple(kind):
            raise UserError(f"[[--{setting} {name}]]: give {' or '.join(kind)}")
        return kind(name)

    return parse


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


def _parse_columns(given: Any) -> tuple[str, ...]:
    return tuple(name.lower() for name in comma_separated(given) if name)


_parse_keep, _parse_keep_merged = _one_of(Keep, "keep"), _one_of(KeepMerged, "keep_merged")
_parse_references, _parse_control = _one_of(References, "references"), _one_of(Control, "control")
_WHY_ERRORS = "training takes only errors, because a model learns to copy the hidden tests that it sees; leave it out"
_ONLY_ERRORS = allowed(lambda kind: kind == "errors", _WHY_ERRORS, fault=None)
_AS_DEFAULT = AfterValidator(lambda _: None)  # errors is the default, so it is accepted without --tries too


def weight_type(export: str | None) -> str | None:
    """The type of the weights that ``--export`` names: f16 for ``gguf``, or for example f32 for ``gguf:f32``."""
    if export is None:
        return None
    kind, colon, weights = export.partition(":")
    if kind != "gguf" or (colon and weights not in WEIGHT_TYPES):
        raise UserError(f"[[--export {export}]]: give gguf, or gguf:TYPE with a TYPE of {', '.join(WEIGHT_TYPES)}")
    return weights if colon else "f16"


class LoraSettings(Settings, Lora, frozen=True):
    """How an adapter is trained."""

    gpus: GpuChoice = same_as(Model, "gpus")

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


class SftSettings(LoraSettings, Sft, frozen=True):
    """The settings of ``sft train``."""

    prompt_style: PromptStyle | Literal["auto", "chat", "completion"] = same_as(Sampling, "prompt_style")
    hardware_metrics: bool = same_as(Output, "hardware_metrics")
    fresh: bool = same_as(Output, "fresh")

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


class RaftSettings(HeldOutSampling, LoraSettings, RunSettings, Cycles, frozen=True):
    """The settings of ``raft train``. ``samples`` and ``temperature`` are those of the dev and test problems."""

    top_p: float = 0.95  # stored plans include it even if the user did not set it
    feedback: Annotated[Literal["errors", "full"] | None, _ONLY_ERRORS, _AS_DEFAULT] = None

    # This comes before the checks of a run, whose advice would be to add or drop other options.
    @field_validator(*not_for(Mode.TRAINING, RunSettings))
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
        names = RunSettings.model_fields.keys() - not_for(Mode.PHASES, RunSettings)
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


class FullSettings(RaftSettings, Testing, frozen=True):
    """The settings of ``benchmark full``."""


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
