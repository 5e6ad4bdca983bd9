"""Our changes to TRL's SFTTrainer: the order of the examples, micro-batches by tokens, and the warm-up.

The loss is TRL's. It is divided by the answer tokens of the whole step, so micro-batches do not change the update.
"""

from __future__ import annotations

import math
import random
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

import torch
import trl
from transformers.trainer_pt_utils import get_length_grouped_indices

from halo_forge.training.machine.resources import OPTIMISER_COPIES
from halo_forge.training.micro_batches import micro_batches
from halo_forge.training.trainer.ranks import Ranks

_MEANS = ("entropy", "mean_token_accuracy")  # TRL's metrics that have a value for each micro-batch


@dataclass(frozen=True, slots=True)
class Batching:
    """How a step is divided.

    Attributes:
        most_examples, most_tokens: the limits of a micro-batch.
        sorted_batch: the batch size for which the examples are grouped by length.
    """

    most_examples: int
    most_tokens: int
    sorted_batch: int
    ranks: Ranks
    is_sharded: bool

    def rows_of(self, rank: int, lengths: list[int]) -> list[list[int]]:
        """The rows in each of a rank's micro-batches. They are dealt out by length, so that all get similar work."""
        rows = sorted(range(len(lengths)), key=lambda row: -lengths[row])[rank :: self.ranks.count]
        parts = micro_batches([lengths[row] for row in rows], self.most_examples, self.most_tokens)
        return [rows[part] for part in parts]


class _LengthSampler:
    """A sampler that batches examples of similar length, in an order that depends only on the seed and the epoch.

    The library's own sampler draws from torch's global generator, so a resumed epoch would get another order. Some
    examples would then be learned twice, and others not at all. The first batch has the longest example, so that a
    lack of memory shows at once.
    """

    def __init__(self, lengths: list[int], batch: int, seed: int) -> None:
        self._lengths, self._batch, self._seed = lengths, batch, seed
        self._epoch = 0

    def set_epoch(self, epoch: int) -> None:
        self._epoch = epoch

    def __len__(self) -> int:
        return len(self._lengths)

    def __iter__(self) -> Iterator[int]:
        generator = torch.Generator().manual_seed(random.Random(f"{self._seed} {self._epoch}").getrandbits(32))
        indices: list[int] = get_length_grouped_indices(self._lengths, self._batch, generator=generator)
        return iter(indices)


class MicroBatchTrainer(trl.SFTTrainer):  # type: ignore[misc]  # trl has no types here
    """SFTTrainer that gets a whole step as one batch, and divides it.

    `on_micro_batch` gets the number of examples and their padded length, before each micro-batch is computed.
    """

    def __init__(self, model: Any, batching: Batching, on_micro_batch: Callable[[int, int], None], **more: Any) -> None:
        super().__init__(model, **more)
        self._batching = batching
        self._on_micro_batch = on_micro_batch
        self._total_train_tokens = 0
        self.model_accepts_loss_kwargs = True  # else each micro-batch of some models would weigh the same

    def training_step(self, model: Any, inputs: dict[str, Any], num_items_in_batch: Any = None) -> Any:
        ranks = self._batching.ranks
        lengths = inputs["attention_mask"].sum(dim=1).tolist()
        shares = [self._batching.rows_of(rank, lengths) for rank in range(ranks.count)]
        self.current_gradient_accumulation_steps = sum(map(len, shares))  # TRL averages the routers' loss over them
        all_tokens = self._total_train_tokens + sum(lengths)

        loss = torch.zeros((), device=self.args.device)
        for rows in shares[ranks.own]:
            loss += super().training_step(model, self._micro_batch(inputs, rows, lengths), num_items_in_batch)
        if ranks.count == 1:
            return loss

        metrics = self._metrics["train"]
        figures = [float(loss), *(sum(metrics[name]) for name in _MEANS)]
        if self._batching.is_sharded:  # the other ranks need our part of each layer, for all their passes
            for _ in range(max(map(len, shares)) - len(shares[ranks.own])):
                shortest = self._micro_batch(inputs, [lengths.index(min(lengths))], lengths)
                self._pass_without_learning(shortest)

        total, *sums = ranks.add_up(self._adapter, figures)
        for name, value in zip(_MEANS, sums, strict=True):
            metrics[name] = [value / self.current_gradient_accumulation_steps]
        self._total_train_tokens = all_tokens
        metrics["num_tokens"] = [all_tokens]
        return loss.fill_(total)

    @property
    def _adapter(self) -> list[Any]:
        return [weights for weights in self.model.parameters() if weights.requires_grad]

    def _micro_batch(self, inputs: dict[str, Any], rows: list[int], lengths: list[int]) -> dict[str, Any]:
        self._on_micro_batch(len(rows), lengths[rows[0]])
        # On some GPUs, each new shape costs about a second, so TRL pads to few lengths.
        multiple = self.args.pad_to_multiple_of or 1
        width = math.ceil(lengths[rows[0]] / multiple) * multiple
        return {name: tensor[rows, :width] for name, tensor in inputs.items()}

    def _pass_without_learning(self, inputs: dict[str, Any]) -> None:
        (0 * self.compute_loss(self.model.train(), self._prepare_inputs(inputs))).backward()

    def try_example(self, row: dict[str, list[int]]) -> None:
        """Use as much memory as a step on this example would, and change nothing."""
        self._on_micro_batch(1, len(row["input_ids"]))
        optimiser = [torch.ones_like(weights) for weights in self._adapter * OPTIMISER_COPIES]
        self._pass_without_learning(self.data_collator([row]))
        del optimiser
        self.model.zero_grad()
        self._metrics["train"].clear()
        self._total_train_tokens = 0

    def _get_train_sampler(self, _dataset: Any = None) -> _LengthSampler:
        lengths = [len(ids) for ids in self.train_dataset["input_ids"]]
        return _LengthSampler(lengths, self._batching.sorted_batch, self.args.seed)

    def create_scheduler(self, num_training_steps: int, optimizer: Any = None) -> Any:
        """A warm-up that starts above 0, where the library's starts at 0."""
        warmup = int(self.args.warmup_steps * num_training_steps)  # `warmup_steps` holds a share of the steps

        def share(step: int) -> float:
            if step < warmup:
                return (step + 1) / (warmup + 1)
            return (num_training_steps - step) / (num_training_steps - warmup)

        self.lr_scheduler = torch.optim.lr_scheduler.LambdaLR(self.optimizer if optimizer is None else optimizer, share)
        return self.lr_scheduler
