"""Implements `cache`: shows what the cache holds, and frees it."""

from __future__ import annotations

from pathlib import Path

from halo_forge._util.cache import cache_root, directory_bytes, remove_directory
from halo_forge.cli.terminal import note, out
from halo_forge.cli.verbs.tools import CacheOptions
from halo_forge.errors import UserError, pluralise, quote
from halo_forge.report.plan_text import format_bytes
from halo_forge.report.terminal import plain_table
from halo_forge.tasks.swe_bench import cache as swe_bench

_ALL = "all"
_CONTENTS = {
    swe_bench.KIND: "clones, environments and checked instances",
    "dependencies": "packages of projects",
    "headers": "precompiled headers",
    "toolchains": "what compilers need for every program",
    "checkers": "compiled checkers and interactors",
    "references": "which references have passed",
    "sets": "downloaded problem sets",
    "models": "the built-in model",
    "openvino": "exported models",
    "unpacked": "GGUF models in float32, which trained adapters refer to",
    "datasets": "the commit at which each data set of the hub stays",
}
_NOT_IN_ALL = ("unpacked", "datasets")  # what they hold can't simply be made again


def run_cache(options: CacheOptions) -> None:
    """Clear the parts of the cache that the options name, and then show what is left."""
    root = cache_root()
    for kind in options.clear or ():
        if kind != _ALL and kind not in _CONTENTS:
            raise UserError(f"--clear {quote(kind)}: the cache has no such part; give {', '.join(_CONTENTS)} or all")
    for kind in _CONTENTS:
        if kind in (options.clear or ()) or (_ALL in (options.clear or ()) and kind not in _NOT_IN_ALL):
            _clear(root / kind)
    table, total = plain_table("part", "size", "entries", "holds"), 0
    table.columns[1].justify = table.columns[2].justify = "right"
    for kind, content in _CONTENTS.items():
        if entries := _entries(root / kind):
            size = sum(map(directory_bytes, entries))
            limit = f"; limit {swe_bench.limit_bytes() / 1e9:g} GB" if kind == swe_bench.KIND else ""
            table.add_row(kind, format_bytes(size), str(len(entries)), content + limit)
            total += size
    if table.rows:
        out().print(table)
        out().print()
    out().print(f"{format_bytes(total)} in {root}" + "; --clear PART frees a part" * bool(total), soft_wrap=True)


def _clear(part: Path) -> None:
    if kept := sum(not remove_directory(entry) for entry in _entries(part)):
        note(f"{part.name}: {pluralise(kept, 'entry is', 'entries are')} in use or not yours, and stayed")


def _entries(part: Path) -> list[Path]:
    return [entry for entry in part.glob("*") if entry.is_dir()]
