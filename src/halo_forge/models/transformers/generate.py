"""Samples with transformers' own ``generate()``, for models whose layers `slots` cannot run, such as Mamba's.

``generate()`` only computes the logits. The tokens are chosen, and the answers ended, as in every other run.

Limits: prompts are padded, and a finished sample keeps its row until half of the batch has finished. The others are
then computed again as a part of the next batch.
"""

from __future__ import annotations

import logging
import threading
from collections.abc import Iterator
from typing import Any

import torch
import transformers

from halo_forge.errors import is_out_of_memory
from halo_forge.models.decoding.generation_loop import SequenceQueue, half_of
from halo_forge.models.decoding.token_sequence import TokenSequence, extend
from halo_forge.models.messages import Reply

_log = logging.getLogger(__name__)

_BATCH_SIZES = {"cpu": 8, "cuda": 32}
_PADDING = 0  # any token will do, since it is masked


class BatchGenerator:
    """A loaded model that generates up to `size` samples with each call of ``generate()``."""

    def __init__(self, model: Any, size: int | None, why: str) -> None:
        _log.warning(
            "this model runs through transformers' generate(), which is slower than llama.cpp or vLLM: %s", why
        )
        self._model = model
        self._size = size or _BATCH_SIZES[model.device.type]
        model.generation_config = transformers.GenerationConfig()  # without the model's own penalties and limits

    def samples(self, queue: SequenceQueue, cancel: threading.Event) -> Iterator[Reply]:
        while not cancel.is_set():
            batch = _Batch(queue, cancel)
            while len(batch.sequences) < self._size and queue.peek() is not None:
                batch.add(queue.waiting.popleft())
            if not (batch.sequences or queue.finished):
                return
            try:
                if batch.sequences:
                    batch.run(self._model)
            except (RuntimeError, MemoryError) as error:
                if not is_out_of_memory(error):
                    raise
                self._size = half_of(len(batch.sequences), error)
            queue.waiting.extend(batch.running.values())
            yield from queue.take_finished()

    def close(self) -> None:
        self._model = None
        torch.cuda.empty_cache()


class _Batch:
    """One call of ``generate()``."""

    def __init__(self, queue: SequenceQueue, cancel: threading.Event) -> None:
        self.sequences: list[TokenSequence] = []
        self.running: dict[int, TokenSequence] = {}  # by row
        self._queue, self._cancel = queue, cancel

    def add(self, sequence: TokenSequence) -> None:
        self.running[len(self.sequences)] = sequence
        self.sequences.append(sequence)

    @torch.inference_mode()
    def run(self, model: Any) -> None:
        width = max(map(len, self.sequences))
        ids = [[_PADDING] * (width - len(one)) + one.prompt + one.answer for one in self.sequences]
        mask = [[0] * (width - len(one)) + [1] * len(one) for one in self.sequences]
        model.generate(
            input_ids=torch.tensor(ids, device=model.device),
            attention_mask=torch.tensor(mask, device=model.device),
            max_new_tokens=self._queue.context - width,
            do_sample=False,
            use_cache=True,
            logits_processor=transformers.LogitsProcessorList([self._choose_tokens]),
            stopping_criteria=transformers.StoppingCriteriaList([self._is_over]),
        )

    def _choose_tokens(self, ids: Any, logits: Any) -> Any:
        """Extend the sequences, and return logits for which ``generate()`` takes the same tokens."""
        if self.running:  # generate() may compute a step ahead of its stopping criteria
            extend(list(self.running.values()), logits[list(self.running)], self._queue.tokenizer)
        for row, sequence in list(self.running.items()):
            if (reply := sequence.finished()) is not None:
                self._queue.finished.append(reply)
                del self.running[row]
        tokens = torch.tensor([[sequence.last_token] for sequence in self.sequences], device=logits.device)
        return torch.zeros_like(logits).scatter_(1, tokens, 1.0)

    def _is_over(self, ids: Any, *_: Any, **__: Any) -> Any:
        is_over = self._cancel.is_set() or 2 * len(self.running) <= len(self.sequences)
        return torch.full((len(self.sequences),), is_over, device=ids.device)
