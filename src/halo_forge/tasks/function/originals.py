"""Finds the copies of a project that an answer could read in an environment, so that the sandbox can hide them.

These are the checkout of an editable install, the installed package, files that other packages have copied under the
same name, their bytecode, version histories, and problem sets that were created from the project. Package metadata
stays visible.

Limits: a copy under another file name, inside an archive, or in the standard library is not found.
"""

from __future__ import annotations

import glob
import os
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from pathlib import Path, PurePosixPath
from typing import NamedTuple

from halo_forge.sandbox.visible import SYSTEM, hidden_below
from halo_forge.types.project import Tree
from halo_forge.verifiers.python.interpreter import Interpreter

MANIFEST = "from-repo.json"
"""The name of the file that marks a folder as a problem set from a repository."""
_PACKAGE_DIRECTORIES = ("site-packages", "dist-packages")
_ENVIRONMENT_PARTS = ("bin", "lib", "lib64", "pyvenv.cfg")
_VCS_DIRECTORIES = (".git", ".hg")
_SHORTEST_LINE = 16  # characters; shorter lines occur in many unrelated files


class Mounts(NamedTuple):
    """The fields of a `Command` that say which host paths are visible to it and which are hidden."""

    read_only: tuple[Path, ...]
    hidden: tuple[Path, ...]


class Originals:
    """The copies of one project that can be seen from one environment. The environment is searched once."""

    def __init__(self, python: Interpreter, tree: Tree, roots: Sequence[str], folders: Iterable[Path]) -> None:
        """Find the copies of the project `tree` that can be read in the environment `python`.

        `roots` are the tree's import directories; `folders` are known to contain the original source.
        """
        self._tree, self._prefix = tree, Path(os.path.realpath(python.executable.parents[1]))
        self._copies = {Path(os.path.realpath(folder)) for folder in folders}
        modules = {
            PurePosixPath(path).relative_to(root): path
            for root in roots
            for path in tree.files
            if path.endswith(".py") and PurePosixPath(path).is_relative_to(root)
        }
        checkouts = set()
        for directory in map(Path, map(os.path.realpath, python.directories)):
            if directory.name in _PACKAGE_DIRECTORIES:
                self._copies.update(*(_with_bytecode(directory / unit) for unit in _top_level_packages(modules.keys())))
            elif any(map(directory.is_relative_to, self._copies)) or any(
                _is_copy(directory / module, tree.files[path]) for module, path in modules.items()
            ):
                checkouts.add(directory)
        self._copies |= checkouts
        self._read_only = tuple(path for path in python.read_only if path not in checkouts - {self._prefix})
        self._shown = [path for path in self._read_only if not path.is_symlink()]
        self._covered = [below for path in (SYSTEM, *self._shown) for below in hidden_below(path)]
        self._by_name = self._search({module.name for module in modules})

    def mounts(self, paths: Iterable[str] = (), *, shown: Sequence[Path] = (), secret: Iterable[Path] = ()) -> Mounts:
        """The mounts that show the environment, but hide the project and other copies of its files `paths`.

        Args:
            shown: further directories to show.
            secret: further paths to hide, as far as they are visible.
        """
        copies = {*self._copies, *secret}
        for path in paths:
            named = self._by_name.get(PurePosixPath(path).name, ())
            copies.update(*(_with_bytecode(file) for file in named if _is_copy(file, self._tree.files[path])))
        visible = [*self._shown, *shown]
        hidden = {part for copy in copies for part in self._visible_parts(Path(os.path.realpath(copy)), visible)}
        outermost = sorted(one for one in hidden if hidden.isdisjoint(one.parents))
        return Mounts(tuple(dict.fromkeys((*self._read_only, *shown))), tuple(outermost))

    def _search(self, names: set[str]) -> dict[str, list[Path]]:
        """The visible files with these names. Version histories and problem sets that it finds are noted as copies."""
        found = defaultdict(list)
        for top in self._shown:
            for name, directories, files in os.walk(top):
                directory = Path(name)
                self._copies.update(directory / one for one in _VCS_DIRECTORIES if one in directories)
                if MANIFEST in files:
                    self._copies.add(directory)
                for file in names.intersection(files):
                    found[file].append(directory / file)
                # Skip the standard library. The package directories below it are mounted and searched separately.
                skipped = ("python3", *_VCS_DIRECTORIES) if directory.name in ("lib", "lib64") else _VCS_DIRECTORIES
                directories[:] = [one for one in directories if not one.startswith(skipped) and one != "__pycache__"]
        return found

    def _visible_parts(self, path: Path, shown: Sequence[Path]) -> Iterator[Path]:
        """The paths to hide so that `path` can't be read. An environment or a `shown` directory in it stays visible."""
        needed = {*shown, self._prefix, *(self._prefix / name for name in _ENVIRONMENT_PARTS)}
        above = [one for one in (*shown, SYSTEM, *self._covered) if path.is_relative_to(one)]
        is_visible = max(above, key=lambda one: len(one.parts), default=None) in (*shown, SYSTEM)
        if any(path in one.parents for one in needed):
            for child in path.iterdir():
                if child not in needed and not child.is_symlink():
                    yield from self._visible_parts(child, shown)
        elif is_visible and path not in needed and path.exists():
            yield path


def _top_level_packages(modules: Iterable[PurePosixPath]) -> set[PurePosixPath]:
    """The outermost regular packages of `modules`, and the modules that are in no such package.

    Namespace packages are not returned, because other projects may share them.
    """
    paths = set(modules)
    return {next((top for top in reversed(one.parents[:-1]) if top / "__init__.py" in paths), one) for one in paths}


def _with_bytecode(path: Path) -> list[Path]:
    """The existing files or directory of a module or package, including its bytecode and its compiled form."""
    if path.suffix != ".py":
        return [path] if path.exists() else []
    stem = glob.escape(path.stem)
    patterns = ("{}.py", "{}.pyc", "__pycache__/{}.*", "{}.*.so")
    return [file for pattern in patterns for file in path.parent.glob(pattern.format(stem))]


def _is_copy(file: Path, source: bytes) -> bool:
    """Whether a file has at least half of the lines that the functions and classes of `source` have."""
    with suppress(OSError):
        other, own = _code_lines(file.read_bytes()), _code_lines(source)
        return b"def " in source and 2 * len(own & other) >= len(own) > 0
    return False


def _code_lines(source: bytes) -> set[bytes]:
    lines = (line.strip() for line in source.splitlines() if line.startswith((b" ", b"\t", b"def ")))
    return {line for line in lines if len(line) >= _SHORTEST_LINE and not line.startswith(b"#")}
