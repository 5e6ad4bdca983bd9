"""Tells when a run started and when it last changed, from its files."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path

from halo_forge.store.lines import decode_judged


def changed_at(result: Path) -> float:
    """When a run last wrote one of its files, in Unix seconds."""
    paths = [result, *(_beside(result, end) for end in (".run.json", ".samples.jsonl", ".steps.jsonl"))]
    return max(path.stat().st_mtime for path in paths if path.exists())


def started_at(result: Path) -> float:
    """When a run made its first sample, or else `changed_at`. Copying or resuming a run changes its files' times."""
    with suppress(OSError, ValueError), _beside(result, ".samples.jsonl").open("rb") as samples:
        times = decode_judged(samples.readline()).times
        if (started := times.generation_started_at or times.judging_started_at) is not None:
            return started
    return changed_at(result)


def _beside(result: Path, end: str) -> Path:
    return result.with_name(result.name.removesuffix(".json") + end)
