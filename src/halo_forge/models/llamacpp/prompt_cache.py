"""Has llama.cpp compute a prompt once for all its samples, and a long start once for all prompts that share it.

llama.cpp's own cache only helps the slot that has computed a prompt. So that slot's KV cache is saved to a file, and
restored into the slot of each further sample. A saved prompt lacks its last token, which each sample computes itself to
get its logits. Nothing is ever taken back from a cache, so this also works for recurrent models.

If a seed has to fix the text, a token's sums must not depend on what else runs. They depend on whether a token is
computed alone or with others of its prompt. llama.cpp computes the first new token of a slot alone whenever a slot
beside it takes a single token in that step. That changes nothing for the first token of a text, or if only one token is
new. To continue a text with several tokens, slot 0 is used while slot 1 starts nothing.

Limits: if a file cannot be written or read, the prompt is computed again, which gives the same text.
"""

from __future__ import annotations

import threading
import weakref
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from uuid import uuid4

from halo_forge.models.llamacpp.build import RunningModel
from halo_forge.types import JSONObject

# Tokens of one request. llama.cpp would split more than 2,048 at points that depend on the other slots.
_PIECE = 1024


@dataclass(eq=False)
class Snapshot:
    """A slot's KV cache in a file, which is deleted with this object.

    Attributes:
        tokens: those of the cache; ``None`` until it is saved.
        is_wanted: false if no other sample could use the file.
    """

    is_wanted: bool = True
    tokens: Sequence[int] | None = None
    name: str = field(default_factory=lambda: uuid4().hex)
    lock: threading.Lock = field(default_factory=threading.Lock)


Stage = tuple[Sequence[int], Snapshot]
"""The first tokens of a prompt, and where their cache is kept."""


class PromptCache:
    """Assigns the slots of a running model, and brings the start of a prompt into them. Any thread may use it."""

    def __init__(self, model: RunningModel, slots: int, *, is_exact: bool) -> None:
        """`is_exact` says whether a seed has to fix the text. Then only one prompt may be computed at a time."""
        self._model = model
        self._slots = range(slots)
        self._is_exact = is_exact
        self._busy: set[int] = set()
        self._freed = threading.Condition()

    @contextmanager
    def slot_with(self, stages: Sequence[Stage]) -> Iterator[int]:
        """Reserve a slot that has the tokens of the last stage. Each stage continues the one before it."""
        is_continued = len(stages) > 1 or any(len(tokens) > _PIECE for tokens, _ in stages)
        if not (self._is_exact and is_continued):
            with self._reserved(self._slots) as slot:
                self._load(slot, stages)
                yield slot
            return
        tokens, snapshot = stages[-1]
        if len(self._slots) > 1:  # the sample moves on, so that slot 0 is free for the next prompt
            snapshot.is_wanted = True
            if snapshot.tokens != tokens:
                with self._reserved([0]):
                    self._load(0, stages)
            with self._reserved(self._slots[1:]) as slot:
                if self._restore(slot, tokens, snapshot):
                    yield slot
                    return
        with self._reserved([0]):
            self._load(0, stages)
            yield 0

    def may_overlap(self, slot: int) -> bool:
        """Whether the next prompt may be computed before the sample in `slot` has its first token."""
        return not self._is_exact or slot != 1

    @contextmanager
    def _reserved(self, among: Sequence[int]) -> Iterator[int]:
        """The lowest free slot, because each gap between busy slots costs a further pass of the model."""
        with self._freed:
            self._freed.wait_for(lambda: not self._busy.issuperset(among))
            slot = min(set(among) - self._busy)
            self._busy.add(slot)
        try:
            yield slot
        finally:
            with self._freed:
                self._busy.remove(slot)
                self._freed.notify_all()

    def _load(self, slot: int, stages: Sequence[Stage]) -> None:
        if not stages:
            return
        tokens, snapshot = stages[-1]
        with snapshot.lock:  # the other samples wait for the first
            if snapshot.tokens is None:
                self._compute(slot, stages)
                self._save(slot, tokens, snapshot)
                return
        if not self._restore(slot, tokens, snapshot):
            self._compute(slot, stages)

    def _compute(self, slot: int, stages: Sequence[Stage]) -> None:
        self._load(slot, stages[:-1])
        tokens, known = stages[-1][0], len(stages[-2][0]) if len(stages) > 1 else 0
        pieces = range(known + _PIECE, len(tokens), _PIECE) if self._is_exact else ()
        for end in (*pieces, len(tokens)):
            body: JSONObject = {
                "prompt": list(tokens[:end]),
                "max_tokens": 1,  # the last generated token never enters the cache
                "temperature": 0,
                "id_slot": slot,
                "cache_prompt": known > 0 or not self._is_exact,
                "stream": True,
            }
            self._model.generate(body, lambda chunk: False)  # the sample's own request will report any error
            known = end

    def _save(self, slot: int, tokens: Sequence[int], snapshot: Snapshot) -> None:
        if not snapshot.is_wanted or self._model.snapshots is None:
            return
        weakref.finalize(snapshot, Path(self._model.snapshots, snapshot.name).unlink, missing_ok=True)
        if self._model.slot_action(slot, "save", snapshot.name).get("n_saved") == len(tokens):
            snapshot.tokens = tokens

    def _restore(self, slot: int, tokens: Sequence[int], snapshot: Snapshot) -> bool:
        if snapshot.tokens != tokens:
            return False
        return self._model.slot_action(slot, "restore", snapshot.name).get("n_restored") == len(tokens)
