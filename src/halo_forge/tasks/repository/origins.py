"""Remembers in the user's cache which environment and folders a problem set was created from on this machine.

This is not stored in the problem set: a set may be untrusted, and must not choose a Python that is run outside the
sandbox.
"""

from __future__ import annotations

import json
from collections.abc import Iterable
from dataclasses import asdict, dataclass
from pathlib import Path

from halo_forge._util.cache import cache_path
from halo_forge.errors import ToolchainError, quote, quote_path
from halo_forge.project import Tree
from halo_forge.store.files import atomic_write
from halo_forge.types import Problem


@dataclass(frozen=True, slots=True)
class Origin:
    """The absolute paths of a problem set's Python environment and of the directories with the original source."""

    python: str
    folders: list[str]


def remember(tree: Tree, python: Path, folders: Iterable[Path]) -> None:
    """Store the origin of a project's tree in the cache. Folders that were stored for it before are kept.

    Raises:
        OSError, StoreError: the cache can't be written.
    """
    earlier = origin_of(tree)
    origin = Origin(str(python), sorted({*map(str, folders), *(earlier.folders if earlier else ())}))
    _file(tree).parent.mkdir(parents=True, exist_ok=True)
    atomic_write(_file(tree), [json.dumps(asdict(origin)).encode()])


def origin_of(tree: Tree) -> Origin | None:
    """The origin that `remember` stored for a project's tree; ``None`` if there is none."""
    try:
        return Origin(**json.loads(_file(tree).read_bytes()))
    except (OSError, ValueError, TypeError):
        return None


def environment_of(problems: Iterable[Problem]) -> str | None:
    """The environment with which the problems from a repository were created; ``None`` if there are no such problems.

    Raises:
        ToolchainError: the environment is unknown or no longer exists, or the problems have different ones.
    """
    projects = {p.project.tree.digest: (p.id, p.project.tree) for p in problems if p.project and p.blank}
    found = set()
    advice = "add --python ENV, an environment with pytest and the project's dependencies"
    for name, tree in projects.values():
        if (origin := origin_of(tree)) is None:
            raise ToolchainError(
                f"problem {quote(name)} is from a repository, and was not made on this machine; {advice}"
            )
        if not Path(origin.python).exists():
            raise ToolchainError(f"problem {quote(name)} was made with {quote_path(origin.python)}, now gone; {advice}")
        found.add(origin.python)
    if len(found) > 1:
        raise ToolchainError(f"the problems were made with different environments; {advice}")
    return found.pop() if found else None


def _file(tree: Tree) -> Path:
    return cache_path("repositories", tree.digest).with_suffix(".json")
