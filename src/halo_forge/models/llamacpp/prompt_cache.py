"""Makes llama.cpp compute a prompt once for all its samples, and a long prefix once for all prompts that share it.

llama.cpp's own cache only helps the slot that has computed a prompt. So that slot's KV cache is saved to a file, and
restored into the slot of each further sample. A saved prompt lacks its last token, which each sample computes itself to
get its logits. A cache is never rolled back, so this also works for recurrent models.

For reproducible texts, a token's logits must not depend on what else is in the batch. But they do depend on whether the
token is computed alone or with others of its prompt, and llama.cpp computes a slot's first new token alone whenever a
neighbouring slot takes a single token in the same step. That is harmless for the first token of a text, or if only one
token is new. So several tokens are only added to a cached prefix in slot 0, while its one neighbour, slot 1, is not
starting a sample (see `may_overlap`).

The same files move a running answer to another slot, or to a server with a larger cache.

Limits: if a file cannot be written or read, the prompt is computed again, which gives the same text.
"""

from __future__ import annotations

import threading
import weakref
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from dataclasses import dataclass, field
from pathlib import Path
from uuid import uuid4

from halo_forge.models.llamacpp.build import RunningModel
from halo_forge.models.llamacpp.slot_file import SavedSlot, saved_tokens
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


@dataclass(eq=False, slots=True)
class Seat:
    """The slot that a sample has reserved. It changes when the sample moves."""

    slot: int


class PromptCache:
    """Assigns the slots of a running model, and loads cached prompts into them. Any thread may use it."""

    def __init__(self, model: RunningModel, slots: int, *, is_batch_invariant: bool) -> None:
        """`is_batch_invariant` asks for reproducible texts. Then only one prompt may be computed at a time."""
        self._model = model
        self._slots = range(slots)
        self._is_batch_invariant = is_batch_invariant
        self._busy: set[int] = set()
        self._freed = threading.Condition()
        self._extending = threading.Lock()  # held while several tokens are added to a cached prefix
        self._saved: weakref.WeakSet[Snapshot] = weakref.WeakSet()

    def forget_snapshots(self) -> None:
        """Mark the saved prompts as missing. Their files end with the server, but their requests may still wait."""
        for snapshot in self._saved:
            snapshot.tokens = None

    @contextmanager
    def slot_with(self, prefixes: Sequence[CachedPrefix]) -> Iterator[Seat]:
        """Reserve a slot whose cache holds the last of `prefixes`. Each prefix extends the one before it."""
        takes_several_requests = len(prefixes) > 1 or any(len(tokens) > _CHUNK_TOKENS for tokens, _ in prefixes)
        needs_slot_0 = self._is_batch_invariant and takes_several_requests  # see the module's docstring
        if needs_slot_0 and len(self._slots) > 1:  # sample in another slot, to free slot 0 for the next prompt
            tokens, snapshot = prefixes[-1]
            snapshot.is_reused = True
            if snapshot.tokens != tokens:
                with self._reserve_slot([0]):
                    self._load(0, prefixes)
            with self._reserve_slot(self._slots[1:]) as seat:
                if self._restore(seat.slot, tokens, snapshot):
                    yield seat
                    return
        # A prompt that needs slot 0 stays there if there is no other slot, or its snapshot could not be restored.
        with self._reserve_slot([0] if needs_slot_0 else self._slots) as seat:
            self._load(seat.slot, prefixes)
            yield seat

    def may_overlap(self, slot: int) -> bool:
        """Whether the next prompt may be computed before the sample in `slot` has its first token."""
        return not self._is_batch_invariant or slot != 1

    def continuing(self, seat: Seat) -> AbstractContextManager[object]:
        """A context for the start of a later segment, up to its first token. It is like the start of a sample."""
        return nullcontext() if self.may_overlap(seat.slot) else self._extending

    def close_gap(self, seat: Seat) -> None:
        """Move the sample in the highest busy slot to an idle one between the others, which would cost a pass."""
        with self._freed:
            gaps = set(range(min(self._busy), seat.slot)) - self._busy
            if not gaps or seat.slot != max(self._busy):
                return
            target = Seat(min(gaps))
            self._busy.add(target.slot)
        try:
            self._swap(seat, target)
        finally:
            self._release(target)

    def tokens_in(self, seat: Seat) -> list[int]:
        """The tokens that a slot has computed; none if it can't be saved."""
        with suppress(OSError, ValueError), self._file() as file:
            self._model.slot_action(seat.slot, "save", file.name)
            return saved_tokens(file)
        return []

    def suspend(self, seat: Seat) -> SavedSlot | None:
        """Save a slot for another server; ``None`` if that fails. It waits for the last slot, as `slot_file` needs."""
        last = self._slots[-1]
        if seat.slot != last:
            with self._reserve_slot([last]) as target:
                self._swap(seat, target)
        with suppress(OSError, ValueError), self._file() as file:
            if seat.slot == last and self._model.slot_action(last, "save", file.name).get("n_saved"):
                return SavedSlot(file, len(self._slots))
        return None

    def resume(self, seat: Seat, saved: SavedSlot) -> bool:
        """Restore what `suspend` has saved, and return whether that worked."""
        with suppress(OSError), self._file() as file:
            saved.write(file, len(self._slots))
            return bool(self._model.slot_action(seat.slot, "restore", file.name).get("n_restored"))
        return False

    def _swap(self, seat: Seat, target: Seat) -> None:
        """Copy the cache of `seat` to `target`, and exchange their slots. Nothing changes if that fails."""
        with suppress(OSError), self._file() as file:
            saved = self._model.slot_action(seat.slot, "save", file.name).get("n_saved")
            if saved and self._model.slot_action(target.slot, "restore", file.name).get("n_restored") == saved:
                seat.slot, target.slot = target.slot, seat.slot

    @contextmanager
    def _file(self) -> Iterator[Path]:
        """A path at which the server can save a slot."""
        assert self._model.snapshots is not None
        path = Path(self._model.snapshots.name, uuid4().hex)
        try:
            yield path
        finally:
            path.unlink(missing_ok=True)

    @contextmanager
    def _reserve_slot(self, candidates: Sequence[int]) -> Iterator[Seat]:
        """Reserve the lowest free slot, because each gap between busy slots costs an extra forward pass."""
        with self._freed:
            self._freed.wait_for(lambda: not self._busy.issuperset(candidates))
            seat = Seat(min(set(candidates) - self._busy))
            self._busy.add(seat.slot)
        try:
            yield seat
        finally:
            self._release(seat)

    def _release(self, seat: Seat) -> None:
        with self._freed:
            self._busy.remove(seat.slot)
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
            with self._extending if n_cached and self._is_batch_invariant else nullcontext():
                self._model.generate(body, lambda chunk: False)  # the sample's own request will report any error
            n_cached = end

    def _save(self, slot: int, tokens: Sequence[int], snapshot: Snapshot) -> None:
        if not snapshot.is_reused or self._model.snapshots is None:
            return
        weakref.finalize(snapshot, Path(self._model.snapshots.name, snapshot.name).unlink, missing_ok=True)
        if self._model.slot_action(slot, "save", snapshot.name).get("n_saved") == len(tokens):
            snapshot.tokens = tokens
            self._saved.add(snapshot)

    def _restore(self, slot: int, tokens: Sequence[int], snapshot: Snapshot) -> bool:
        if snapshot.tokens != tokens:
            return False
        return self._model.slot_action(slot, "restore", snapshot.name).get("n_restored") == len(tokens)
