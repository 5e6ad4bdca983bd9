"""Remembers in the user's cache which environment and folders a problem set was created from on this machine.

This is not stored in the problem set: a set may be untrusted, and must not choose a Python that is run outside the
sandbox.
"""

from __future__ import annotations

import json
import os
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path

from halo_forge._util.caching.cache import cache_path
from halo_forge.advice import say
from halo_forge.errors import ToolchainError, quote, quote_path
from halo_forge.legacy.tasks import upgraded_commit_origin
from halo_forge.store.files import atomic_write, store_errors
from halo_forge.types import Problem
from halo_forge.types.project import Tree

_ANY_ECOSYSTEMS = "*"  # the key of a setup for the tasks that have none under their own key


@dataclass(frozen=True, slots=True)
class Origin:
    """The absolute paths of a problem set's Python environment and of the directories with the original source."""

    python: str
    folders: list[str]


@dataclass(frozen=True, slots=True)
class CommitOrigin:
    """Where the tasks that were made from a repository's commits find their dependencies on this machine.

    Attributes:
        python: the Python environment; ``None`` if the tests need none.
        folders: the directories that contain the solutions: first the repository, then the problem sets made from it.
        installed: for each package manager, the directories with its installed packages.
        node_project: the directory that has the ``node_modules``; empty for the repository.
        own_names: for each package manager, the names of the repository's own packages.
        setups: by `setup_key`, a command that compiles dependencies into ``$PREBUILT``, and the files that it reads.
    """

    python: str | None = None
    folders: list[str] = field(default_factory=list)
    installed: dict[str, list[str]] = field(default_factory=dict)
    own_names: dict[str, list[str]] = field(default_factory=dict)
    setups: dict[str, tuple[str, dict[str, str]]] = field(default_factory=dict)
    node_project: str = ""

    def setup_for(self, ecosystems: Iterable[str]) -> tuple[str, dict[str, str]]:
        """The command and the files that compile the dependencies of a task with these package managers."""
        return self.setups.get(setup_key(ecosystems), self.setups.get(_ANY_ECOSYSTEMS, ("", {})))


def setup_key(ecosystems: Iterable[str]) -> str:
    return " ".join(sorted(ecosystems))


def remember(tree: Tree, python: Path, folders: Iterable[Path]) -> None:
    """Store a tree's origin in the cache, and keep its earlier folders. May raise `OSError` or `StoreError`."""
    previous_origin = origin_of(tree)
    origin = Origin(str(python), sorted({*map(str, folders), *(previous_origin.folders if previous_origin else ())}))
    _store(tree.digest, origin)


def remember_commits(key: str, origin: CommitOrigin) -> None:
    """Like `remember`, for the tasks whose `Commit.origin` is `key`."""
    previous_origin = commit_origin(key) or CommitOrigin()
    folders = dict.fromkeys([*origin.folders, *previous_origin.folders])
    _store(("commits", key), replace(origin, folders=list(folders)))


def remember_variables(key: str, variables: Mapping[str, str]) -> None:
    """Store the values of ``--env`` for the tasks of a repository, in a file that only this user can read."""
    file, content = _cache_file(("variables", key)), json.dumps(dict(variables))
    with (
        store_errors(file, "make the cache writable"),
        open(file, "w", opener=lambda path, flags: os.open(path, flags, 0o600)) as stream,
    ):
        stream.write(content)


def restorer(key: str) -> Callable[[], None]:
    """A function that restores what is now stored for a tree's digest, or for the commits whose origin is `key`.

    All sets of a repository share these records, so a failed attempt to make one more must not change them.
    """
    stored: dict[Path, bytes] = {_cache_file(("variables", key)): b"{}"}
    for file in map(_cache_file, (key, ("commits", key), ("variables", key))):
        with suppress(OSError):
            stored[file] = file.read_bytes()

    def restore() -> None:
        for file, content in stored.items():
            with suppress(OSError):
                if file.read_bytes() != content:
                    file.write_bytes(content)  # in place, so that the file of the variables stays private

    return restore


def commit_variables(key: str) -> dict[str, str]:
    """The variables that `remember_variables` stored. A problem set can use no other variable of the user."""
    return _load(("variables", key), dict) or {}


def origin_of(tree: Tree) -> Origin | None:
    """The origin that `remember` stored for a project's tree; ``None`` if there is none."""
    return _load(tree.digest, Origin)


def commit_origin(key: str) -> CommitOrigin | None:
    """The origin that `remember_commits` stored; ``None`` if there is none."""
    return _load(("commits", key), lambda **stored: CommitOrigin(**upgraded_commit_origin(stored, _ANY_ECOSYSTEMS)))


def without_known_packages(problems: Iterable[Problem]) -> Iterator[tuple[str, list[Problem]]]:
    """Each ecosystem whose packages are not known to be installed here, with one repository's tasks that need them."""
    problems_by_origin: dict[tuple[str, str], list[Problem]] = {}
    for problem in problems:
        if problem.fault is None and problem.project is not None and (commit := problem.project.commit) is not None:
            for ecosystem in commit.ecosystems:
                problems_by_origin.setdefault((commit.origin, ecosystem), []).append(problem)

    for (key, ecosystem), origin_problems in problems_by_origin.items():
        origin = commit_origin(key)
        if origin is None or not all(map(os.path.isdir, origin.installed.get(ecosystem, ()))):
            yield ecosystem, origin_problems


def environment_of(problems: Iterable[Problem]) -> str | None:
    """The environment with which the problems from a repository were created; ``None`` if there are no such problems.

    Raises:
        ToolchainError: the environment is unknown or no longer exists, or the problems have different ones.
    """
    environments = set()
    advice = say("add [[--python ENV]], an environment with pytest and the project's dependencies")
    for name, origin in _origins_with_python(problems):
        if origin is None or origin.python is None:
            raise ToolchainError(
                say(f"problem {quote(name)} is from a repository, and was not made on this machine; ", advice)
            )
        if not Path(origin.python).exists():
            raise ToolchainError(
                say(f"problem {quote(name)} was made with {quote_path(origin.python)}, now gone; ", advice)
            )
        environments.add(origin.python)
    if len(environments) > 1:
        raise ToolchainError(say("the problems were made with different environments; ", advice))
    return environments.pop() if environments else None


def _origins_with_python(problems: Iterable[Problem]) -> Iterator[tuple[str, Origin | CommitOrigin | None]]:
    """The id of one problem of each repository whose tests need a Python environment, with that repository's origin."""
    trees: dict[str, tuple[str, Tree]] = {}
    commits: dict[str, str] = {}
    for problem in problems:
        if (project := problem.project) is None:
            continue
        if problem.blank is not None:  # a function whose body was removed
            trees[project.tree.digest] = (problem.id, project.tree)
        elif project.commit is not None and project.commit.roots:  # a commit of a Python project
            commits[project.commit.origin] = problem.id
    yield from ((name, origin_of(tree)) for name, tree in trees.values())
    yield from ((name, commit_origin(key)) for key, name in commits.items())


def _store(key: object, origin: Origin | CommitOrigin) -> None:
    _cache_file(key).parent.mkdir(parents=True, exist_ok=True)
    atomic_write(_cache_file(key), [json.dumps(asdict(origin)).encode()])


def _load[Stored](key: object, kind: Callable[..., Stored]) -> Stored | None:
    try:
        return kind(**json.loads(_cache_file(key).read_bytes()))
    except (OSError, ValueError, TypeError):
        return None


def _cache_file(key: object) -> Path:
    return cache_path("repositories", key).with_suffix(".json")
