"""The frozen data types of a problem that is a project: a tree of files, and the commands that build and test it.

Nothing is read or run here. `halo_forge.problems.project_keys` reads projects, and `halo_forge.verifiers.project`
judges their answers.
"""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field
from fnmatch import fnmatchcase
from functools import cached_property


@dataclass(frozen=True)
class Tree:
    """The files of a directory. Problems that have the same directory share one object.

    Attributes:
        files: the content by relative path, such as ``src/lib.rs``.
        executable: the paths of those that may be executed.
    """

    files: Mapping[str, bytes] = field(default_factory=dict, hash=False, repr=False)
    executable: frozenset[str] = frozenset()

    @cached_property
    def digest(self) -> str:
        """SHA-256 of the paths, the contents and what is executable."""
        digest = hashlib.sha256()
        for path, content in sorted(self.files.items()):
            digest.update(f"{path!a} {path in self.executable} {len(content)}\n".encode())
            digest.update(content)
        return digest.hexdigest()


@dataclass(frozen=True, slots=True)
class Dependencies:
    """What is prepared once for a project's commands (docs/dependencies.md). Paths are those of the project's files.

    Attributes:
        npm: the path of a ``package-lock.json``.
        maven: the coordinates of jars.
        cargo: the path of a ``Cargo.toml``.
        setup: a shell command that fills ``$PREBUILT``. It runs in the sandbox, and sees only `setup_files`.
    """

    npm: str | None = None
    maven: tuple[str, ...] = ()
    cargo: str | None = None
    setup: str | None = None
    setup_files: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Project:
    """What an answer changes, and how the result is tested (docs/projects.md).

    Attributes:
        editable: the paths that an answer may write. In a pattern, ``*`` stands for any part of one name.
        test: a shell command that runs the tests, and writes their report to ``$REPORT``.
        build: a shell command that runs first. If it fails, the answer does not compile.
        files: texts by path, which this problem adds to `tree` or has in place of its files.
        expected_tests: the names of the tests that have to pass. If empty, they are those that `reference` passes.
        reference: the texts by path that a right answer writes.
    """

    tree: Tree
    editable: tuple[str, ...]
    test: str
    build: str | None = None
    files: Mapping[str, str] = field(default_factory=dict, hash=False)
    expected_tests: tuple[str, ...] = ()
    reference: Mapping[str, str] = field(default_factory=dict, hash=False)
    dependencies: Dependencies = Dependencies()

    def paths(self) -> list[str]:
        """The paths of all files, before an answer changes any."""
        return sorted({*self.tree.files, *self.files})

    def text(self, path: str) -> str | None:
        """The text of a file before an answer changes it; ``None`` if there is no such file."""
        if path in self.files:
            return self.files[path]
        return self.tree.files[path].decode(errors="surrogateescape") if path in self.tree.files else None

    def is_editable(self, path: str) -> bool:
        """Whether an answer may write this file."""
        return is_inside(path) and any(matches(path, pattern) for pattern in self.editable)

    def identity(self) -> dict[str, object]:
        """What decides a verdict, for `halo_forge.types.Problem.hash`."""
        expected = self.expected_tests or dict(self.reference)
        parts = {"editable": self.editable, "build": self.build, "test": self.test, "expected": expected}
        needs = {name: value for name, value in asdict(self.dependencies).items() if value}
        return {"tree": self.tree.digest, "files": dict(self.files), **parts, **needs}


def is_inside(path: str) -> bool:
    """Whether this is the plain relative path of a file below a directory: no ``..``, and only one way to spell it."""
    names = path.split("/")
    return path.isprintable() and all(name not in ("", ".", "..") and len(name.encode()) < 256 for name in names)


def matches(path: str, pattern: str) -> bool:
    """Whether a path is `pattern`, or fits it. Brackets are plain text, because web projects have them in names."""
    if "*" not in pattern or path.count("/") != pattern.count("/"):
        return path == pattern
    return fnmatchcase(path, pattern.replace("[", "[[]").replace("?", "[?]"))
