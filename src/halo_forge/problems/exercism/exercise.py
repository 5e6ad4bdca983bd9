"""Reads the directory of one exercise: its task, its files, and the example that solves it."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path, PurePosixPath

from halo_forge._util.readers.decoding import decode
from halo_forge.errors import quote
from halo_forge.problems.projects.tree import LEFT_OUT, read_tree
from halo_forge.types.languages import NAMES, Language
from halo_forge.types.project import Tree

CONFIG = ".meta/config.json"
_INSTRUCTIONS = ".docs/instructions.md"
_TASK_FILES = (".docs/introduction.md", _INSTRUCTIONS, ".docs/instructions.append.md")
_IGNORED_NAMES = LEFT_OUT | {"target", "build", ".gradle", "gradle", "gradlew", "gradlew.bat"}  # build tools' files
_BUILD_FILES = ("Cargo.toml", "CMakeLists.txt")  # not editable, because an answer could change the tests there
_PARENT_IMPORT = re.compile(r"""(\b(?:from|import|require)\s*\(?\s*['"])\.\./""")  # from '../, require("../
_TEST_PATH = re.compile(r"_test\.\w+$|\.spec\.\w+$|^(src/)?tests?/")


@dataclass(frozen=True, slots=True)
class Exercise:
    """An exercise. All paths are relative to its directory.

    Attributes:
        tree: the files that a student gets. It excludes hidden folders such as ``.meta``, which contain solutions.
        stubs: the files that a student writes.
        helpers: the other files that a student reads, apart from tests.
        example: the files of the reference solution, keyed by the paths that they get during the tests.
        all_files: `tree` and the hidden folders.
    """

    task: str
    tree: Tree
    stubs: tuple[str, ...]
    tests: tuple[str, ...]
    helpers: tuple[str, ...]
    example: Mapping[str, str]
    all_files: Tree

    @classmethod
    def read(cls, directory: Path) -> Exercise:
        """Read the exercise in a directory. Raises ValueError, with the reason, if the exercise is incomplete."""
        all_files = read_tree(directory, _IGNORED_NAMES)
        try:
            roles = json.loads(all_files.files[CONFIG])["files"]
            stubs = tuple(path for path in roles["solution"] if path not in _BUILD_FILES)
            tests, examples = tuple(roles["test"]), tuple(roles.get("example") or roles["exemplar"])
            helpers = tuple(path for path in roles.get("editor", ()) if not _TEST_PATH.search(path))
            missing = [path for path in (*stubs, *tests, *examples, _INSTRUCTIONS) if path not in all_files.files]
        except (ValueError, KeyError, TypeError, AttributeError, RecursionError):
            stubs = ()  # raises the error below
        if not (stubs and tests and examples):
            raise ValueError(f"{CONFIG} does not name the 'solution', 'test' and 'example' under 'files'")
        if missing:
            raise ValueError(f"the file {quote(missing[0])} is missing")
        visible = {path: content for path, content in all_files.files.items() if not path.startswith(".")}
        return cls(
            task="\n\n".join(_text(all_files, path).strip() for path in _TASK_FILES if path in all_files.files),
            tree=Tree({path: content for path, content in visible.items() if path not in examples}),
            stubs=stubs,
            tests=tests,
            helpers=helpers,
            example={_tested_path(path, stubs): _with_local_imports(path, _text(all_files, path)) for path in examples},
            all_files=all_files,
        )

    @property
    def language(self) -> Language | None:
        return NAMES.get(PurePosixPath(self.tests[0]).suffix.removeprefix("."))

    def is_test(self, path: str) -> bool:
        """Whether a file belongs to the tests, which an agent must not see."""
        return path in self.tests or _TEST_PATH.search(path) is not None

    def text(self, path: str) -> str:
        """The text of any file; empty if there is no such file."""
        return _text(self.all_files, path)


def _text(tree: Tree, path: str) -> str:
    return decode(tree.files.get(path, b""), "replace").replace("\r\n", "\n")


def _with_local_imports(example: str, text: str) -> str:
    """Change the ``../`` imports of a JavaScript example to ``./``, as Exercism's own scripts do."""
    return _PARENT_IMPORT.sub(r"\1./", text) if example.startswith(".meta/") and example.endswith("js") else text


def _tested_path(example: str, stubs: tuple[str, ...]) -> str:
    """The path of an example file during tests. ``example.go`` replaces the ``.go`` stub; other names are kept."""
    file = PurePosixPath(example)
    if file.stem in ("example", "exemplar", "proof.ci"):
        return next((stub for stub in stubs if stub.endswith(file.suffix)), stubs[0])
    same_name_stubs = (stub for stub in stubs if PurePosixPath(stub).name == file.name)
    return next(same_name_stubs, str(PurePosixPath(stubs[0]).with_name(file.name)))
