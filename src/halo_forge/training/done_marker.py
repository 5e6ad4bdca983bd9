"""Writes and checks ``DONE.json``, which marks a directory as complete.

It is written last and has the sizes and hashes of the other files. A directory without it was interrupted, and is
treated as incomplete.
"""

from __future__ import annotations

import json
from collections.abc import Iterable
from pathlib import Path

from halo_forge._util.caching.cache import file_sha256
from halo_forge._util.caching.known_hashes import known_sha256
from halo_forge.errors import StoreError
from halo_forge.store import files
from halo_forge.store.lines import encode_document
from halo_forge.types import JSONObject

NAME = "DONE.json"
LOCK_FILE = "run.lock"
_MISSING_OR_DAMAGED = (OSError, ValueError, KeyError, TypeError, AttributeError)


def mark_complete(directory: Path, parts: Iterable[str]) -> None:
    """Mark `parts` (files or directories in `directory`) as complete, after syncing them to the disk."""
    file_records = {}
    for part in (directory / name for name in parts):
        paths = sorted(found for found in part.rglob("*") if found.is_file()) if part.is_dir() else [part]
        for path in paths:
            files.sync(path)
            record = {"bytes": path.stat().st_size, "sha256": known_sha256(path)}
            file_records[str(path.relative_to(directory))] = record
    files.atomic_write(directory / NAME, [encode_document({"files": file_records})])


def _records(directory: Path) -> JSONObject:
    records: JSONObject = json.loads((directory / NAME).read_bytes())["files"]
    return records


def unlist_folder(directory: Path, part: str) -> None:
    """Remove the folder `part` from ``DONE.json``, so that it can change while the directory stays complete."""
    remaining = {name: record for name, record in _records(directory).items() if Path(name).parts[0] != part}
    files.atomic_write(directory / NAME, [encode_document({"files": remaining})])


def recorded_sizes(directory: Path) -> dict[Path, int]:
    """The size of each file when the directory was marked as complete; empty if the mark is missing or damaged."""
    try:
        return {directory / name: record["bytes"] for name, record in _records(directory).items()}
    except _MISSING_OR_DAMAGED:
        return {}


def is_complete(directory: Path) -> bool:
    """Whether `mark_complete` finished and every file still has its recorded size. Only `verify` compares hashes."""
    try:
        return all((directory / name).stat().st_size == record["bytes"] for name, record in _records(directory).items())
    except _MISSING_OR_DAMAGED:
        return False


def verify(directory: Path) -> None:
    """Raise `StoreError` if the directory is not complete, or if the hash of a file has changed."""
    if not is_complete(directory):
        raise StoreError(f"{directory} is not complete; run the command that makes it again")
    for name, record in _records(directory).items():
        if file_sha256(directory / name) != record.get("sha256"):
            raise StoreError(f"{directory / name} is not what was written; remove {directory} and run it again")


def lock_directory(directory: Path) -> None:
    """Create a directory and lock it until this process ends. Raises `StoreError` if another process holds the lock.

    Two trainings in one directory would delete each other's files.
    """
    with files.store_errors(directory):
        directory.mkdir(parents=True, exist_ok=True)
        files.lock(directory / LOCK_FILE)


def refuse_if_locked(directory: Path) -> None:
    """Call this before loading a model, which could take the memory that the training in `directory` needs."""
    if files.is_locked(directory / LOCK_FILE):
        raise StoreError(f"another process is writing {directory}; wait for it or choose another [[--output]]")
