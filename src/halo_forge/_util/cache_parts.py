"""Lists the subdirectories of halo-forge's cache, for ``halo-forge cache`` and for the table in the manual.

`halo_forge._util.cache.part_directory` refuses any other name, so the list is always complete.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple


class CachePart(NamedTuple):
    """A directory of the cache.

    Attributes:
        holds: its content, in a few words.
        removal: when halo-forge removes entries by itself.
        kept_because: why ``cache --clear all`` does not remove it; ``None`` if it does.
    """

    holds: str
    removal: str = "never"
    kept_because: str | None = None


PARTS: Mapping[str, CachePart] = {
    "swe-bench": CachePart("clones, environments and checked instances", "the oldest above HALO_FORGE_SWE_CACHE_GB"),
    "dependencies": CachePart("packages of projects"),
    "headers": CachePart("precompiled headers", "the oldest above 2 GiB"),
    "toolchains": CachePart("what compilers need for every program"),
    "checkers": CachePart("compiled checkers and interactors", "the oldest above 1 GiB"),
    "testlib": CachePart("the header testlib.h"),
    "references": CachePart("which references have passed"),
    "sets": CachePart("downloaded problem sets"),
    "models": CachePart("the built-in model"),
    "openvino": CachePart("exported models", "the oldest above 8"),
    "unpacked": CachePart("GGUF models in float32", kept_because="trained adapters need them as their base models"),
    "datasets": CachePart("the commit at which each data set of the hub stays", kept_because="results stay comparable"),
    "repositories": CachePart(
        "where the sets of data from-repo came from", kept_because="it says which copies to hide from an answer"
    ),
    "tests": CachePart("the large tests of a running command, in files without names", "when the command ends"),
    "dependency-locks": CachePart("empty files that processes lock", kept_because="other processes may hold them"),
}
