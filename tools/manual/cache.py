"""Writes the manual's page on the cache, from the list of its parts."""

from __future__ import annotations

from halo_forge._util.caching.cache import PARTS

_START = """\
# The cache

The cache is `~/.cache/halo-forge/`, or the same name below `XDG_CACHE_HOME`. `halo-forge cache` shows the size of each
part. `--clear PART` deletes the entries of one part that are not in use, and `--clear all` those of every part that can
be made again. "Oldest" means least recently used.

| part | holds | removed automatically | `--clear all` keeps it, because |
|---|---|---|---|
"""


def page() -> str:
    """The page as Markdown."""
    page = _START
    for name, part in PARTS.items():
        page += f"| `{name}` | {part.holds} | {part.removal} | {part.kept_because or ''} |\n"
    return page
