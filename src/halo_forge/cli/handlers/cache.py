"""Implements `cache`: shows what the cache holds, and frees it."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from halo_forge._util.caching.cache import (
    PARTS,
    cache_root,
    directory_bytes,
    own_entries,
    part_directory,
    remove_directory,
)
from halo_forge._util.text import format_bytes
from halo_forge.cli.commands.tools import CacheOptions
from halo_forge.cli.terminal import note, out
from halo_forge.errors import UserError, pluralise, quote
from halo_forge.models import built_in
from halo_forge.report.terminal.tables import plain_table
from halo_forge.tasks.swe_bench import cache as swe_bench

_ALL = "all"


def run_cache(options: CacheOptions) -> None:
    """Clear the parts of the cache that the options name, and then show what is left."""
    for name in _parts_to_clear(options.clear or ()):
        if kept_count := sum(not _remove(entry) for entry in _entries(name)):
            note(f"{name}: {pluralise(kept_count, 'entry is', 'entries are')} in use or not yours, and stayed")
    table = plain_table("part", "size", "entries", "holds", right_aligned=[1, 2])
    total = 0
    for name, part in PARTS.items():
        entries = _entries(name)
        if size := sum(map(_size, entries)):
            limit = f"; limit {swe_bench.limit_bytes() / 1e9:g} GB" if name == swe_bench.KIND else ""
            table.add_row(name, format_bytes(size), str(len(entries)), part.holds + limit)
            total += size
    if table.rows:
        out().print(table)
        out().print()
    advice = "; --clear PART frees a part" if total else ""
    out().print(f"{format_bytes(total)} in {cache_root()}{advice}", soft_wrap=True)


def _parts_to_clear(requested: Sequence[str]) -> list[str]:
    for name in requested:
        if name != _ALL and name not in PARTS:
            raise UserError(f"--clear {quote(name)}: the cache has no such part; give {', '.join(PARTS)} or all")
    return [
        name for name, part in PARTS.items() if name in requested or (_ALL in requested and part.kept_because is None)
    ]


def _entries(name: str) -> list[Path]:
    directory = part_directory(name)
    models = map(built_in.cached, built_in.MODELS.values()) if directory == built_in.cache_directory() else ()
    return [*own_entries(directory), *filter(None, models)]


def _size(entry: Path) -> int:
    try:
        return directory_bytes(entry) if entry.is_dir() else entry.lstat().st_size
    except FileNotFoundError:  # another process has removed it
        return 0


def _remove(entry: Path) -> bool:
    if entry.is_dir():
        return remove_directory(entry)
    try:
        entry.unlink(missing_ok=True)  # safe even if a process has the file open
    except OSError:
        return False
    return True
