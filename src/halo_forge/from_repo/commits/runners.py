"""The test runners that are recognised. To add one, add an entry to `RUNNERS`."""

from __future__ import annotations

import re
import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from halo_forge.dependencies.installed import ECOSYSTEMS
from halo_forge.errors import UserError
from halo_forge.languages import Language
from halo_forge.project import Tree


@dataclass(frozen=True, slots=True)
class Runner:
    """How a project's tests are recognised and run.

    Attributes:
        language: that of a task whose changed files show none.
        command: runs the tests. An agent is told it.
        reporting: the further arguments with which it runs all tests, and writes a report to ``$REPORT``.
        test_files: a pattern of the paths that may have its tests.
        marker: a file that the project must have, and a pattern that this file must contain.
        ecosystems: the package managers whose installed packages it needs, as keys of `ECOSYSTEMS`.
        selection: the argument that selects the tests below a path; ``None`` if it has none.
        everything: the argument that selects all tests.
    """

    name: str
    language: Language
    command: str
    reporting: str = ""
    test_files: str = ""
    marker: tuple[str, bytes] | None = None
    ecosystems: tuple[str, ...] = ()
    selection: str | None = "{}"
    everything: str = ""

    def usage(self, paths: Sequence[str]) -> str:
        """The command for the tests below these paths, or for all. Raises `UserError` if it cannot select any."""
        if not paths:
            return f"{self.command} {self.everything}".strip()
        if self.selection is None:
            raise UserError(f"--tests cannot select tests of {self.name}; give the whole command with --test")
        return f"{self.command} {shlex.join(map(self.selection.format, paths))}"

    def test(self, paths: Sequence[str], roots: Sequence[str]) -> str:
        """The command that judges an answer. Python imports the project from the directories `roots`."""
        command = f"{self.usage(paths)} {self.reporting}".strip()
        if not roots:
            return command
        directories = ":".join(f'"$PWD"/{shlex.quote(root)}' for root in roots)
        return f"export PYTHONPATH={directories}; {command}"

    def count_test_files(self, tree: Tree) -> int:
        """How many files of a tree may have tests for this runner."""
        if self.marker is not None:
            path, pattern = self.marker
            if path not in tree.files or not re.search(pattern, tree.files[path]):
                return 0
        return sum(re.search(self.test_files, path) is not None for path in tree.files)


_JAVASCRIPT_TESTS = r"(?:\.(?:test|spec)|(?:^|/)(?:__tests__|tests?)/.*)\.[cm]?[jt]sx?$"
PYTEST = Runner(
    "pytest",
    Language.PYTHON,
    command="python -m pytest",
    reporting='-q -p no:cacheprovider --maxfail=0 --continue-on-collection-errors --junitxml="$REPORT"',
    test_files=r"(?:^|/)(?:test_[^/]*|[^/]*_test)\.py$",
)
RUNNERS: Mapping[str, Runner] = {
    "pytest": PYTEST,
    "go": Runner(
        "go test",
        Language.GO,
        command="go test",
        reporting='-json >"$REPORT"',
        test_files=r"_test\.go$",
        marker=("go.mod", b""),
        ecosystems=("go",),
        selection="{}/...",
        everything="./...",
    ),
    "cargo": Runner(
        "cargo test",
        Language.RUST,
        command="cargo test --workspace --tests",  # without the tests in comments, which are the answer's own
        reporting='>"$REPORT"',
        test_files=r"\.rs$",
        marker=("Cargo.toml", b""),
        ecosystems=("cargo",),
        selection=None,
    ),
    "vitest": Runner(
        "vitest",
        Language.JAVASCRIPT,
        command="node_modules/.bin/vitest run",
        reporting='--coverage.enabled=false --reporter=junit --outputFile="$REPORT"',
        test_files=_JAVASCRIPT_TESTS,
        marker=("package.json", rb'"vitest"\s*:'),
        ecosystems=("node",),
    ),
    "jest": Runner(
        "jest",
        Language.JAVASCRIPT,
        command="node_modules/.bin/jest --runInBand --no-watchman --coverage=false",
        reporting='--bail=0 --silent --json --outputFile="$REPORT"',
        test_files=_JAVASCRIPT_TESTS,
        marker=("package.json", rb'"jest"\s*:'),
        ecosystems=("node",),
    ),
}


def recognise(tree: Tree) -> Runner | None:
    """The runner with the most test files in a tree; ``None`` if there is none."""
    runner = max(RUNNERS.values(), key=lambda one: one.count_test_files(tree))
    return runner if runner.count_test_files(tree) else None


def users_runner(command: str, tree: Tree) -> Runner:
    """The runner of ``--test``. It gets the packages of every package manager that the tree has a manifest for."""
    ecosystems = tuple(name for name, ecosystem in ECOSYSTEMS.items() if ecosystem.manifest in tree.files)
    return Runner("--test", Language.BASH, command, ecosystems=ecosystems, selection=None)
