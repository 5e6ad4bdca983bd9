"""Finds the copies of a project that an answer could read in an environment, so that the sandbox can hide them.

Copies include the checkout of an editable install, the installed package, files that other packages vendor under the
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
from halo_forge.verifiers.tools.interpreter import Interpreter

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


class ProjectCopies:
    """The copies of one project that can be seen from one environment. The environment is searched once."""

    def __init__(self, python: Interpreter, tree: Tree, roots: Sequence[str], folders: Iterable[Path]) -> None:
        """Find the copies of the project `tree` that can be read in the environment `python`.

        `roots` are the tree's import directories; `folders` are known to contain the original source.
        """
        self._tree = tree
        self._prefix = Path(os.path.realpath(python.executable.parents[1]))  # the environment's directory
        self._copies = {Path(os.path.realpath(folder)) for folder in folders}
        modules = {  # such as pkg/a.py -> "src/pkg/a.py"
            PurePosixPath(path).relative_to(root): path
            for root in roots
            for path in tree.files
            if path.endswith(".py") and PurePosixPath(path).is_relative_to(root)
        }
        checkouts = set()
        for directory in map(Path, map(os.path.realpath, python.directories)):
            if directory.name in _PACKAGE_DIRECTORIES:
                for package in _top_level_packages(modules.keys()):
                    self._copies.update(_with_bytecode(directory / package))
                continue
            in_known_copy = any(map(directory.is_relative_to, self._copies))
            if in_known_copy or any(_is_copy(directory / module, tree.files[path]) for module, path in modules.items()):
                checkouts.add(directory)  # an editable install
        self._copies |= checkouts
        self._read_only = tuple(path for path in python.read_only if path not in checkouts - {self._prefix})
        self._mounted = [path for path in self._read_only if not path.is_symlink()]
        self._hidden_by_sandbox = [below for path in (SYSTEM, *self._mounted) for below in hidden_below(path)]
        self._files_by_name = self._find_files({module.name for module in modules})

    def mounts(self, paths: Iterable[str] = (), *, shown: Sequence[Path] = (), secret: Iterable[Path] = ()) -> Mounts:
        """The mounts that show the environment, but hide the project and other copies of its files `paths`.

        Args:
            shown: further directories to mount.
            secret: further paths to hide, if a mount would expose them.
        """
        copies = {*self._copies, *secret}
        for path in paths:
            for file in self._files_by_name.get(PurePosixPath(path).name, ()):
                if _is_copy(file, self._tree.files[path]):
                    copies.update(_with_bytecode(file))
        visible = [*self._mounted, *shown]
        hidden = {part for copy in copies for part in self._parts_to_hide(Path(os.path.realpath(copy)), visible)}
        outermost = sorted(candidate for candidate in hidden if hidden.isdisjoint(candidate.parents))
        return Mounts(tuple(dict.fromkeys((*self._read_only, *shown))), tuple(outermost))

    def _find_files(self, names: set[str]) -> dict[str, list[Path]]:
        """The visible files with these names. Also adds VCS directories and problem sets to `_copies`."""
        files_by_name = defaultdict(list)
        for top in self._mounted:
            for name, directories, files in os.walk(top):
                directory = Path(name)
                self._copies.update(directory / entry for entry in _VCS_DIRECTORIES if entry in directories)
                if MANIFEST in files:
                    self._copies.add(directory)
                for file in names.intersection(files):
                    files_by_name[file].append(directory / file)
                # Skip the standard library. The package directories below it are mounted and searched separately.
                skipped = ("python3", *_VCS_DIRECTORIES) if directory.name in ("lib", "lib64") else _VCS_DIRECTORIES
                directories[:] = [sub for sub in directories if not sub.startswith(skipped) and sub != "__pycache__"]
        return files_by_name

    def _parts_to_hide(self, path: Path, shown: Sequence[Path]) -> Iterator[Path]:
        """The paths to hide so that `path` can't be read. An environment or a `shown` directory in it stays visible."""
        must_stay_visible = {*shown, self._prefix, *(self._prefix / name for name in _ENVIRONMENT_PARTS)}
        ancestors = [other for other in (*shown, SYSTEM, *self._hidden_by_sandbox) if path.is_relative_to(other)]
        nearest = max(ancestors, key=lambda other: len(other.parts), default=None)
        is_visible = nearest in (*shown, SYSTEM)  # the innermost mounted or hidden ancestor decides
        if any(path in other.parents for other in must_stay_visible):  # such as a checkout with a .venv in it
            for child in path.iterdir():
                if child not in must_stay_visible and not child.is_symlink():
                    yield from self._parts_to_hide(child, shown)
        elif is_visible and path not in must_stay_visible and path.exists():
            yield path


def _top_level_packages(modules: Iterable[PurePosixPath]) -> set[PurePosixPath]:
    """The outermost regular packages of `modules`, and the modules that are in no such package.

    Namespace packages are not returned, because other projects may share them.
    """
    paths = set(modules)
    packages = {path.parent for path in paths if path.name == "__init__.py"}
    return {next((parent for parent in reversed(path.parents[:-1]) if parent in packages), path) for path in paths}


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
        file_lines, source_lines = _code_lines(file.read_bytes()), _code_lines(source)
        return b"def " in source and 2 * len(source_lines & file_lines) >= len(source_lines) > 0
    return False


def _code_lines(source: bytes) -> set[bytes]:
    lines = (line.strip() for line in source.splitlines() if line.startswith((b" ", b"\t", b"def ")))
    return {line for line in lines if len(line) >= _SHORTEST_LINE and not line.startswith(b"#")}
