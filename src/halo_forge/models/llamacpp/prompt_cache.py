"""Makes llama.cpp compute a prompt once for all its samples, and a long prefix once for all prompts that share it.

llama.cpp's own cache only helps the slot that has computed a prompt. So that slot's KV cache is saved to a file, and
restored into the slot of each further sample. A saved prompt lacks its last token, which each sample computes itself to
get its logits. A cache is never rolled back, so this also works for recurrent models.

For reproducible texts, a token's logits must not depend on what else is in the batch. But they do depend on whether the
token is computed alone or with others of its prompt, and llama.cpp computes a slot's first new token alone whenever a
neighbouring slot takes a single token in the same step. That is harmless for the first token of a text, or if only one
token is new. So several tokens are only added to a cached prefix in slot 0, while its one neighbour, slot 1, is not
starting a sample (see `may_overlap`).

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

# The most new tokens per request. llama.cpp would split more than 2,048 at points that depend on the other slots.
_CHUNK_TOKENS = 1024


@dataclass(eq=False)
class Snapshot:
    """A slot's KV cache in a file, which is deleted with this object."""

    is_reused: bool = True  # false if no other sample could use the file
    tokens: Sequence[int] | None = None  # the tokens that the cache holds; `None` until it is saved
    name: str = field(default_factory=lambda: uuid4().hex)
    lock: threading.Lock = field(default_factory=threading.Lock)


CachedPrefix = tuple[Sequence[int], Snapshot]
"""The first tokens of a prompt, and the snapshot of their KV cache."""


class PromptCache:
    """Assigns the slots of a running model, and loads cached prompts into them. Any thread may use it."""

    def __init__(self, model: RunningModel, slots: int, *, is_batch_invariant: bool) -> None:
        """`is_batch_invariant` asks for reproducible texts. Then only one prompt may be computed at a time."""
        self._model = model
        self._slots = range(slots)
        self._is_batch_invariant = is_batch_invariant
        self._busy: set[int] = set()
        self._freed = threading.Condition()

    @contextmanager
    def slot_with(self, prefixes: Sequence[CachedPrefix]) -> Iterator[int]:
        """Reserve a slot whose cache holds the last of `prefixes`. Each prefix extends the one before it."""
        takes_several_requests = len(prefixes) > 1 or any(len(tokens) > _CHUNK_TOKENS for tokens, _ in prefixes)
        needs_slot_0 = self._is_batch_invariant and takes_several_requests  # see the module's docstring
        if needs_slot_0 and len(self._slots) > 1:  # sample in another slot, to free slot 0 for the next prompt
            tokens, snapshot = prefixes[-1]
            snapshot.is_reused = True
            if snapshot.tokens != tokens:
                with self._reserve_slot([0]):
                    self._load(0, prefixes)
            with self._reserve_slot(self._slots[1:]) as slot:
                if self._restore(slot, tokens, snapshot):
                    yield slot
                    return
        # A prompt that needs slot 0 stays there if there is no other slot, or its snapshot could not be restored.
        with self._reserve_slot([0] if needs_slot_0 else self._slots) as slot:
            self._load(slot, prefixes)
            yield slot

    def may_overlap(self, slot: int) -> bool:
        """Whether the next prompt may be computed before the sample in `slot` has its first token."""
        return not self._is_batch_invariant or slot != 1

    @contextmanager
    def _reserve_slot(self, candidates: Sequence[int]) -> Iterator[int]:
        """Reserve the lowest free slot, because each gap between busy slots costs an extra forward pass."""
        with self._freed:
            self._freed.wait_for(lambda: not self._busy.issuperset(candidates))
            slot = min(set(candidates) - self._busy)
            self._busy.add(slot)
        try:
            yield slot
        finally:
            with self._freed:
                self._busy.remove(slot)
                self._freed.notify_all()

    def _load(self, slot: int, prefixes: Sequence[CachedPrefix]) -> None:
        if not prefixes:
            return
        tokens, snapshot = prefixes[-1]
        with snapshot.lock:  # the first sample computes the prefix while the others wait
            if snapshot.tokens is None:
                self._compute(slot, prefixes)
                self._save(slot, tokens, snapshot)
                return
        if not self._restore(slot, tokens, snapshot):
            self._compute(slot, prefixes)

    def _compute(self, slot: int, prefixes: Sequence[CachedPrefix]) -> None:
        self._load(slot, prefixes[:-1])
        tokens = prefixes[-1][0]
        n_cached = len(prefixes[-2][0]) if len(prefixes) > 1 else 0
        chunk_ends = range(n_cached + _CHUNK_TOKENS, len(tokens), _CHUNK_TOKENS) if self._is_batch_invariant else ()
        for end in (*chunk_ends, len(tokens)):
            body: JSONObject = {
                "prompt": list(tokens[:end]),
                "max_tokens": 1,  # the last generated token never enters the cache
                "temperature": 0,
                "id_slot": slot,
                "cache_prompt": n_cached > 0 or not self._is_batch_invariant,
                "stream": True,
            }
            self._model.generate(body, lambda chunk: False)  # the sample's own request will report any error
            n_cached = end

    def _save(self, slot: int, tokens: Sequence[int], snapshot: Snapshot) -> None:
        if not snapshot.is_reused or self._model.snapshots is None:
            return
        weakref.finalize(snapshot, Path(self._model.snapshots.name, snapshot.name).unlink, missing_ok=True)
        if self._model.slot_action(slot, "save", snapshot.name).get("n_saved") == len(tokens):
            snapshot.tokens = tokens

    def _restore(self, slot: int, tokens: Sequence[int], snapshot: Snapshot) -> bool:
        if snapshot.tokens != tokens:
            return False
        return self._model.slot_action(slot, "restore", snapshot.name).get("n_restored") == len(tokens)
