"""The data exchanged with the training process (`trainer`): it gets a `Job`, and returns its metrics as `TrainFigures`.

A training that changes nothing is easily mistaken for one that did not help, as happened in published runs. So this
module also rejects too few steps (unless the user asked for them), a learning rate of 0, unchanged weights, and a
gradient that is not finite or explodes.
"""

from __future__ import annotations

import json
import math
from collections.abc import MutableMapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path
from statistics import mean, median
from typing import NamedTuple

from halo_forge.advice import say, say_all
from halo_forge.errors import TrainingError, pluralise
from halo_forge.models.hardware.cards import card_count, card_variables
from halo_forge.models.weights.description import why_not_4_bits
from halo_forge.settings.enums import DEFAULT_LAYERS, Layers
from halo_forge.settings.values import DEFAULT_BATCH
from halo_forge.store import files
from halo_forge.store.lines import decode_as, encode_document
from halo_forge.training.micro_batches import MemoryLimits
from halo_forge.types import JSONObject
from halo_forge.types.events import as_warning

DEFAULT_STEPS = 30
MIN_STEPS = 20  # fewer adapter steps have never been observed to change a model
MAX_NORM_FACTOR = 50.0  # a gradient norm above this multiple of the median so far counts as a spike
MAX_MERGE_GAP = 0.05  # allowed change of a log-probability by merging, in nats; float32 gives a thousandth of this
MAX_LOSS_FACTOR = 1.5  # a final loss above this multiple of the initial loss counts as divergence
_CONVERGED_LOSS = 0.01  # nats; below this loss the gradient may be 0
_MIN_EXPLODING_NORM = 10.0  # smaller norms always pass, because familiar examples make the median tiny
_MIN_NORMS_FOR_MEDIAN = 5  # number of norms before their median is meaningful
_MAX_SPIKES = 3  # so many in a row are an explosion, whatever the loss
_MIXED_STEPS = 200  # the sampler sorts up to 50 batches by length, so this many have each length in both halves
_EXAMPLES_PER_RANK = 4  # a whole micro-batch; a pass with fewer short examples takes about as long
_MANY_STEPS = 200  # a batch grows only while it leaves so many, because the learning rate stays the same
_MAX_EPOCHS = 10  # limit for extra passes over the same examples that the user did not ask for


@dataclass(frozen=True, slots=True)
class TrainSettings:
    """Training settings.

    Attributes:
        learning_rate: the peak value; ``None`` means `default_learning_rate`.
        epochs: passes over the examples. More epochs are run if they are needed to reach `steps`.
        steps: minimum number of optimiser steps; 0 if the user has chosen the `epochs`.
        batch: examples per step.
        micro_batch: the most examples in memory at once.
        warmup: share of the steps before the peak learning rate, which then falls linearly to 0.
        clip: maximum gradient norm.
        rank, alpha: the LoRA rank and scaling factor.
        bf16: compute in bfloat16 (``None``: if the device supports it). The adapter itself stays in float32.
        layers: the kinds of layers that get an adapter.
        max_length: examples with more tokens are left out.
        load_in_4bit: quantise the frozen weights while training (QLoRA).
        exact_steps: replaces `epochs` and `steps`, for a control that has to match another training.
        fits_batch: whether `batch` is only an upper bound, which `fitted_to` lowers for few examples.
    """

    learning_rate: float | None = None
    epochs: float = 3.0
    steps: int = DEFAULT_STEPS
    batch: int = DEFAULT_BATCH
    micro_batch: int = 4
    warmup: float = 0.05
    clip: float = 1.0
    rank: int = 16
    alpha: int = 32
    seed: int = 0
    bf16: bool | None = None
    layers: tuple[Layers, ...] = DEFAULT_LAYERS
    max_length: int | None = None
    load_in_4bit: bool = False
    exact_steps: int | None = None
    fits_batch: bool = False

    def as_json(self) -> JSONObject:
        """The settings for a record. Newer ones are left out at their defaults, so that earlier records match."""
        record = asdict(self) | {"layers": [kind.value for kind in self.layers]}
        for name in ("layers", "max_length", "load_in_4bit", "exact_steps", "fits_batch"):
            if getattr(self, name) == getattr(TrainSettings(), name):
                del record[name]
        return record

    @classmethod
    def from_json(cls, record: JSONObject) -> TrainSettings:
        return replace(cls(**record), layers=tuple(map(Layers, record.get("layers", DEFAULT_LAYERS))))

    @property
    def at_once(self) -> int:
        """The most examples in one forward pass."""
        return min(self.micro_batch, self.batch)

    def shared_by(self, processes: int) -> TrainSettings:
        """The settings with the largest share of a batch that one process gets."""
        return replace(self, batch=math.ceil(self.batch / processes))

    def fitted_to(self, examples: int) -> TrainSettings:
        """The settings with their final batch size. Smaller batches give more steps at no cost, unlike more epochs."""
        if not self.fits_batch:
            return self
        seen = self.epochs * examples
        batch = min(with_many_steps(self.batch, seen), max(1, int(seen / DEFAULT_STEPS)))
        return replace(self, batch=batch, fits_batch=False)

    def with_enough_steps(self, examples: int) -> TrainSettings:
        """The settings with a smaller batch, but only if they would be refused otherwise."""
        return replace(self, fits_batch=self.remedy(examples) is not None).fitted_to(examples)

    def pass_steps(self, examples: int) -> int:
        """Optimiser steps in one pass over this many examples."""
        return math.ceil(examples / self.fitted_to(examples).batch)

    def planned_steps(self, examples: int) -> int:
        """Optimiser steps for this many examples. Raises `TrainingError` if there would be too few."""
        if examples == 0:
            raise TrainingError("there is no example to learn from")
        steps = self.total_steps(examples)
        if (remedy := self.remedy(examples)) is not None:
            passes = math.ceil(steps / self.pass_steps(examples))
            raise TrainingError(
                f"{pluralise(examples, 'example is', 'examples are')} {steps} steps in {passes} passes, "
                f"and fewer than {MIN_STEPS} do not change a model; give ",
                remedy,
                ", or use more examples",
            )
        return steps

    def remedy(self, examples: int) -> str | None:
        """A command-line option that gets enough steps out of this many examples; ``None`` if none is needed."""
        user_chose_epochs = not self.steps
        if user_chose_epochs or self.total_steps(examples) >= MIN_STEPS:
            return None
        batch = examples // 2  # two steps in a pass
        return say(f"[[--batch-size {batch}]]" if batch else f"[[--epochs {MIN_STEPS}]]")

    def length_note(self, examples: int) -> str | None:
        """A message for the user if the training is longer than `epochs`, or is too short to help."""
        steps, steps_per_pass = self.total_steps(examples), self.pass_steps(examples)
        if steps < MIN_STEPS:
            too_few = f"{pluralise(steps, 'step')}, and fewer than {MIN_STEPS} hardly change a model"
            enough = math.ceil(MIN_STEPS / steps_per_pass)
            return as_warning(say(f"[[--epochs {self.epochs:g}]] is {too_few}; [[--epochs {enough}]] would be enough"))
        if self.exact_steps is None and steps >= self.epochs * steps_per_pass + 1:
            return say(
                f"note: there are few examples, so they get {steps / steps_per_pass:.3g} epochs; [[--epochs]] sets that"
            )
        return None

    def total_steps(self, examples: int) -> int:
        """Optimiser steps for this many examples, without checking that there are enough."""
        steps_per_pass = self.pass_steps(examples)
        steps_for_epochs = math.ceil(round(self.epochs * steps_per_pass, 9))  # 1.1 times 10 is not quite 11
        min_steps = min(self.steps, _MAX_EPOCHS * steps_per_pass)
        return self.exact_steps or max(steps_for_epochs, min_steps, 1)


def largest_batch(ranks: int) -> int:
    """The default batch for many examples, which keeps every rank busy."""
    return max(DEFAULT_BATCH, _EXAMPLES_PER_RANK * ranks)


def with_many_steps(batch: int, examples: float) -> int:
    """`batch`, halved until the `examples` of all epochs give many steps, or until it is that of one card."""
    while batch > DEFAULT_BATCH and examples < _MANY_STEPS * batch:
        batch = max(DEFAULT_BATCH, batch // 2)
    return batch


def default_learning_rate(hidden: int) -> float:
    """The default for LoRA, by model width: half of tinker-cookbook's ``5e-4 * (2000 / hidden) ** 0.77``."""
    return 2.5e-4 * math.pow(2000 / hidden, 0.77)


@dataclass(frozen=True, slots=True)
class TrainingStep:
    """One optimiser step.

    Attributes:
        loss: mean over the answer tokens, in nats, plus the loss for balancing the experts if the routers learn.
        grad_norm: gradient norm before clipping.
        entropy: entropy of the next token, in nats, as a mean over the micro-batches.
        accuracy: share of the answer tokens that were the model's top token, as a mean over the micro-batches.
    """

    number: int
    loss: float
    grad_norm: float
    learning_rate: float
    entropy: float | None = None
    accuracy: float | None = None


SAMPLES_AT_ONCE = 32  # at which `Speeds.generating` is measured


class Speeds(NamedTuple):
    """Tokens per second."""

    training: float
    generating: float  # with many samples at once
    last_answer: float | None = None  # of one sample, when few others are left


@dataclass(frozen=True, slots=True)
class TrainFigures:
    """The metrics of a finished training. Those that need the whole model are ``None`` if it exceeds the GPU.

    Attributes:
        pass_steps: steps in one pass over the examples.
        sum_lr: sum of the learning rates of all steps.
        weight_change: Frobenius norm of everything that the adapter adds to the weights.
        relative_change: `weight_change` divided by the norm of the weights that the adapter changes.
        kl_to_base: divergence from the base, as a mean over the first tokens of some training answers, in nats.
        same_greedy: the number of the `prompts_checked` on which the merged model and the unmerged one (base plus
            adapter) have the same top token at every checked position.
        logit_gap: largest difference between their log-probabilities in float32; ``None`` if the model did not fit
            into memory in that type. Each layer is checked anyway.
        rounding_gap: the same difference after the merged weights were rounded to the base's original data type.
        tokens: number of training tokens in all passes, including prompts; ``None`` if not counted.
        layers: for each kind of layer that learned, the number of its weight tensors with an adapter.
        frozen: the kinds of layers that the model has and that got no adapter, ``vision`` among them.
        end_token: the token that was learned in place of an end token that LoRA cannot learn, if any.
        checkpointing: whether gradient checkpointing was used; ``None`` if not recorded.
        speeds: the `Speeds` that a trial has measured.
        left_out, longest: the number of examples that were too long, and the tokens of the longest other one.
        update_kept: the share of the adapter's update that the rounded merged weights have.
    """

    examples: int
    steps: tuple[TrainingStep, ...]
    pass_steps: int
    sum_lr: float
    weight_change: float
    relative_change: float
    kl_to_base: float | None
    same_greedy: int | None
    prompts_checked: int
    logit_gap: float | None
    rounding_gap: float | None
    tokens: int | None
    seconds: float
    device: str
    dtype: str
    versions: dict[str, str]
    layers: dict[str, int] = field(default_factory=dict)
    frozen: list[str] = field(default_factory=list)
    end_token: str | None = None
    checkpointing: bool | None = None
    speeds: Speeds | None = None
    left_out: int = 0
    longest: int | None = None
    update_kept: float | None = None


class Diverged(TrainingError):
    """The loss or the gradient shows that the steps are too large. The message is only the observation."""


def loss_start_and_end(losses: Sequence[float], pass_steps: int) -> tuple[float, float]:
    """The loss at the start and at the end: the means over the first and last whole pass, or over each half.

    A few steps would not be enough. Answers of similar length are batched together, the longest first, so the loss of
    single steps says more about length than about learning. All steps weigh the same, also a pass's smaller last one.
    """
    window = pass_steps if len(losses) >= 2 * pass_steps else max(1, len(losses) // 2)
    end = len(losses) // window * window  # the end of the last whole window
    return mean(losses[:window]), mean(losses[end - window : end])


def check_losses(steps: Sequence[TrainingStep], pass_steps: int) -> None:
    """Raise `Diverged` if the loss of a whole training rose."""
    # Without two passes, the halves have different examples. They then need many of them, and of all lengths.
    enough_for_halves = max(MIN_STEPS, min(pass_steps, _MIXED_STEPS))
    if len(steps) < min(2 * pass_steps, enough_for_halves):
        return

    ends = [loss_start_and_end([step.loss for step in steps], pass_steps)]
    if pass_steps > 1:  # a pass may end with a single example, which must not decide like a whole batch
        ends.append(loss_start_and_end([step.loss for step in steps if step.number % pass_steps], pass_steps - 1))
    if all(last > max(MAX_LOSS_FACTOR * first, _CONVERGED_LOSS) for first, last in ends):
        raise Diverged("the loss rose from {:.3g} to {:.3g}".format(*ends[0]))


def check_step(norms: Sequence[float], loss: float, earlier_losses: Sequence[float] = ()) -> None:
    """Raise `Diverged` if the last gradient norm is not finite, is 0 at a high `loss`, or explodes.

    Clipping makes a spike harmless, and some models have many. So one counts only with a risen loss, or if it lasts.
    """
    norm = norms[-1]
    if not math.isfinite(norm):
        raise Diverged(f"the gradient norm of step {len(norms)} is {norm}")
    if norm == 0 and loss > _CONVERGED_LOSS:  # some CPUs return 0 if the weights are too large to calculate with
        raise Diverged(
            f"the gradient norm of step {len(norms)} is 0 at a loss of {loss:.3g}: the model learns nothing any more"
        )
    if len(norms) <= _MIN_NORMS_FOR_MEDIAN:
        return

    typical = median(norms[:-1])
    are_spikes = [one > max(MAX_NORM_FACTOR * typical, _MIN_EXPLODING_NORM) for one in norms[-_MAX_SPIKES:]]
    is_healthy = loss <= MAX_LOSS_FACTOR * max(earlier_losses, default=0.0)
    if typical > 0 and are_spikes[-1] and (all(are_spikes) or not is_healthy):
        raise Diverged(f"the gradient norm of step {len(norms)} is {norm:.3g}, {norm / typical:.0f} times the median")


def check_figures(figures: TrainFigures) -> None:
    """Raise `TrainingError` if the adapter changes no weight, or if the saved weights are not the trained ones."""
    check_losses(figures.steps, figures.pass_steps)
    if figures.sum_lr <= 0:
        raise TrainingError("the learning rate was 0 at every step; raise [[--learning-rate]]")
    if not figures.weight_change > 0:  # negated, here and below, so that NaN fails too
        raise TrainingError("the training left every weight as it was; raise [[--learning-rate]]")
    if figures.logit_gap is not None and not figures.logit_gap < MAX_MERGE_GAP:
        raise TrainingError(
            f"the merged weights are not base and adapter: log-probabilities differ by {figures.logit_gap:.2g}"
        )


def memory_advice(job: Job, stage: str) -> str:
    """What to do if memory ran out in this stage of a job."""
    options = [say("[[--max-length]]")] if stage == TRAINING_STAGE and not job.trial else []
    if stage in (LOADING_STAGE, TRAINING_STAGE) and not job.settings.load_in_4bit and not why_not_4_bits(job.base):
        options.append(say("[[--load-in-4bit]]"))
    if stage in (LOADING_STAGE, TRAINING_STAGE) and (cards := card_count()) > job.processes:
        options.append(say(f"[[--train-gpus {cards}]]"))
    with_options = say("give ", say_all(" or ", options), ", ") if options else ""
    return with_options + "free some memory, or train a smaller model"


def why_none_fits(job: Job, shortest: int) -> str:
    if job.limits.too_long is None:
        return say(f"[[--max-length {job.settings.max_length}]] leaves no example; give at least {shortest}")
    return say(
        f"memory ran out even for the shortest example, of {shortest:,} tokens; ", memory_advice(job, LOADING_STAGE)
    )


def prepare_environment(environment: MutableMapping[str, str]) -> None:
    """Set the variables of a training process, before it imports torch."""
    environment.update(card_variables(environment, range(1)))  # TRL refuses several GPUs
    # NVIDIA's containers make every float32 product a TF32 one, whose rounding would fail the check of the merge.
    for name in ("TORCH_ALLOW_TF32_CUBLAS_OVERRIDE", "NVIDIA_TF32_OVERRIDE"):
        environment.pop(name, None)
    for name in [name for name in environment if name.startswith("ACCELERATE_")]:
        del environment[name]  # they would switch on autocast, DeepSpeed or FSDP, whatever the settings say
    environment["HF_HUB_DISABLE_TELEMETRY"] = "1"  # TRL would report the model's architecture and the GPU


LOADING_STAGE = "starting the trainer"
TRAINING_STAGE = "training"  # the only stage whose memory use depends on the batch size
ADAPTER = "adapter"
FINAL_MODEL = "final_model"
JOB_FILE = "job.json"
FIGURES = "training.json"  # holds the `TrainFigures`


@dataclass(frozen=True, slots=True)
class Job:
    """One training job.

    Attributes:
        base: directory of the weights that training starts from.
        examples: file written by `halo_forge.training.examples.tokenized.write_examples`.
        place: the output directory for `ADAPTER`, `FINAL_MODEL`, `FIGURES` and the checkpoints.
        processes: the number of training processes, one for each GPU.
        trial: make a single step, only to see whether everything works.
    """

    base: Path
    examples: Path
    place: Path
    settings: TrainSettings
    processes: int = 1
    trial: bool = False
    limits: MemoryLimits = field(default_factory=MemoryLimits)

    def admits(self, length: int) -> bool:
        """Whether an example of this many tokens is learned. None is ever cut."""
        too_long = self.limits.too_long
        return length <= (self.settings.max_length or length) and (too_long is None or length < too_long)

    def write(self, path: Path) -> None:
        files.atomic_write(path, [json.dumps(asdict(self), default=str).encode()])

    @classmethod
    def read(cls, path: Path) -> Job:
        data = json.loads(path.read_bytes())
        paths = {name: Path(data[name]) for name in ("base", "examples", "place")}
        settings, limits = TrainSettings.from_json(data["settings"]), MemoryLimits(**data.get("limits", {}))
        return cls(**data | paths | {"settings": settings, "limits": limits})

    def write_figures(self, figures: TrainFigures) -> None:
        files.atomic_write(self.place / FIGURES, [encode_document(asdict(figures))])


def read_figures(path: Path) -> TrainFigures:
    return decode_as(TrainFigures, path.read_bytes())
