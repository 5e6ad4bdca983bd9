"""Reads the log that transformers' Trainer saves with a checkpoint. Its losses identify the training."""

from __future__ import annotations

import hashlib
import json
from contextlib import suppress
from pathlib import Path

STATE_FILE = "trainer_state.json"  # the Trainer writes it last


def log_digest(checkpoint: Path) -> str | None:
    """The number of entries in a checkpoint's log, and a digest of them; ``None`` if it has none."""
    return _digest(entries) if (entries := _entries(checkpoint)) else None


def continues_log(checkpoint: Path, earlier: str) -> bool | None:
    """Whether a checkpoint's log starts with the one whose `log_digest` is `earlier`; ``None`` if it has no log."""
    entries, count = _entries(checkpoint), earlier.partition(":")[0]
    return _digest(entries[: int(count)]) == earlier if entries and count.isdecimal() else None


def _entries(checkpoint: Path) -> list[object]:
    with suppress(OSError, ValueError, LookupError, TypeError):
        return list(json.loads((checkpoint / STATE_FILE).read_bytes())["log_history"])
    return []


def _digest(entries: list[object]) -> str:
    return f"{len(entries)}:{hashlib.sha256(json.dumps(entries, sort_keys=True).encode()).hexdigest()[:16]}"
