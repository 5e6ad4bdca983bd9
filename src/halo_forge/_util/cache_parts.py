"""The one list of the cache's parts, from which ``halo-forge cache`` and the manual's table are made.

`halo_forge._util.cache.part_directory` knows no other part, so a new one can't be forgotten here.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple


class Part(NamedTuple):
    """A directory of the cache.

    Attributes:
        holds: its content, in a few words.
        removal: when halo-forge removes entries by itself.
        kept_because: why ``--clear all`` leaves it alone, if it does.
    """

    holds: str
    removal: str = "never"
    kept_because: str | None = None


PARTS: Mapping[str, Part] = {
    "swe-bench": Part("clones, environments and checked instances", "the oldest above HALO_FORGE_SWE_CACHE_GB"),
    "dependencies": Part("packages of projects"),
    "headers": Part("precompiled headers", "the oldest above 2 GiB"),
    "toolchains": Part("what compilers need for every program"),
    "checkers": Part("compiled checkers and interactors", "the oldest above 1 GiB"),
    "testlib": Part("the header testlib.h"),
    "references": Part("which references have passed"),
    "sets": Part("downloaded problem sets"),
    "models": Part("the built-in model"),
    "openvino": Part("exported models", "the oldest above 8"),
    "unpacked": Part("GGUF models in float32", kept_because="trained adapters need them as their base models"),
    "datasets": Part("the commit at which each data set of the hub stays", kept_because="results stay comparable"),
    "repositories": Part(
        "where the sets of data from-repo came from", kept_because="it says which copies to hide from an answer"
    ),
    "tests": Part("the large tests of a running command, in files without names", "when the command ends"),
    "dependency-locks": Part("empty files that processes lock", kept_because="other processes may hold them"),
}
