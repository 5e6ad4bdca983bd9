"""Chooses a repository's runner, and the commands that build and test each commit.

A suite is the tests that one start of a runner runs: those of the whole project, of a Go module or of a JavaScript
package. A commit is tested with the suites of the files that it changes.
"""

from __future__ import annotations

import posixpath
import re
import shlex
from collections import Counter
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, replace
from pathlib import PurePosixPath

from halo_forge.dependencies.installed import ECOSYSTEMS
from halo_forge.dependencies.installed.base import named
from halo_forge.dependencies.installed.cmake import configured_build
from halo_forge.errors import UserError
from halo_forge.from_repo.commits import builds, scripts
from halo_forge.from_repo.commits.runners import BUILD_DIRECTORY, PYTEST, RUNNERS, Runner, in_directory
from halo_forge.from_repo.request import SetRequest
from halo_forge.languages import Language
from halo_forge.project import Tree

_CTEST, _CARGO = RUNNERS["ctest"], RUNNERS["cargo"]


@dataclass(frozen=True, slots=True)
class Commands:
    """One way to test a tree.

    Attributes:
        directories: those of its suites; an empty one is the top.
        build: runs first; ``None`` if nothing has to.
        usage: builds and runs the tests, for an agent.
        test: runs the tests, and writes their reports to ``$REPORT``.
        changed_tests: like `test`, without the tests that need no repetition; ``None`` if none can be left out.
    """

    directories: tuple[str, ...]
    build: str | None
    usage: str
    test: str
    changed_tests: str | None


class Suites:
    """The suites of one repository.

    Attributes:
        runner: the one with the most test files in the newest commit. A JavaScript package may have another one.
    """

    def __init__(self, request: SetRequest, newest: Tree) -> None:
        """Raises `UserError` if no runner is recognised, or if it cannot select the tests of ``--tests``."""
        self._selected = [posixpath.normpath(path) for path in request.tests]
        self.runner = _recognise(request, newest) if request.spec.test is None else _of_user(request.spec.test, newest)
        configured = configured_build(request.root) if self.runner is _CTEST else None
        self._configured = {} if configured is None else configured[1]
        are_crates = self.runner is _CARGO and all(f"{path}/Cargo.toml" in newest.files for path in self._selected)
        if self._selected and self.runner.selection is None and not are_crates:
            what = "only the directories of crates" if self.runner is _CARGO else f"no tests of {self.runner.name}"
            raise UserError(f"--tests can select {what}; give the whole command with --test")

    @property
    def build_directories(self) -> tuple[str, ...]:
        """The directories that the commands create, and that must not become a part of an answer."""
        return (BUILD_DIRECTORY,) if self.runner is _CTEST else ()

    def test_files(self, paths: Iterable[str]) -> list[str]:
        """Those of the paths that may have tests of the runner, and that ``--tests`` selects."""
        return [path for path in paths if re.search(self.runner.test_files, path) and self.is_selected(path)]

    def is_selected(self, path: str) -> bool:
        """Whether ``--tests`` allows this file."""
        return not self._selected or any(_is_in(path, chosen) for chosen in self._selected)

    def largest(self, tree: Tree) -> list[list[str]]:
        """The test files of each suite. The suite with the most comes first."""
        runners = self._runners(tree)
        by_suite: dict[str | None, list[str]] = {}
        for path in self.test_files(tree.files):
            by_suite.setdefault(_nearest(path, runners), []).append(path)
        return sorted((paths for suite, paths in by_suite.items() if suite is not None), key=len, reverse=True)

    def ways(
        self,
        tree: Tree,
        changed: Sequence[str],
        roots: Sequence[str],
        tests: Sequence[str] = (),
        repeated: Collection[str] = (),
    ) -> list[Commands]:
        """The ways to test a tree in which some files have `changed`, best first; none if they are in no suite.

        Args:
            roots: the directories from which Python imports the project.
            tests: the changed files that have tests.
            repeated: the directories of the suites whose other tests need not be repeated.
        """
        runners = self._runners(tree)
        directories = {_nearest(path, runners) for path in changed} if self.runner.has_packages else set(runners)
        suites = {name: runners[name] for name in sorted(runners.keys() & directories) if self._has_selected(name)}
        if not suites:
            return []
        usage, test, of_changed = [], [], []
        for directory, runner in suites.items():
            selected = _relative([path for path in self._selected if path != directory], directory)
            own_tests = _relative([path for path in tests if _nearest(path, runners) == directory], directory)
            usage.append((directory, runner.usage(selected)))
            test.append((directory, runner.test(selected)))
            if directory not in repeated or runner.selection is None:
                of_changed.append(test[-1])
            elif own_tests:
                of_changed.append((directory, runner.test(own_tests)))
        joined = "; ".join(in_directory(directory, command) for directory, command in usage)
        return [
            Commands(
                tuple(suites),
                build or None,
                f"{build} && {joined}" if build else joined,
                _reporting(test, roots),
                _reporting(of_changed, roots) if of_changed not in ([], test) else None,
            )
            for build in self._builds(tree, list(suites), roots)
        ]

    def _runners(self, tree: Tree) -> dict[str, Runner]:
        """The runner of each suite, by its directory."""
        if self.runner is _CARGO and self._selected:
            return dict.fromkeys(self._selected, replace(_CARGO, everything=""))
        return _runners_in(tree, self.runner)

    def _has_selected(self, directory: str) -> bool:
        return self.is_selected(directory) or any(_is_in(path, directory) for path in self._selected)

    def _builds(self, tree: Tree, directories: Sequence[str], roots: Sequence[str]) -> list[str]:
        if self.runner is _CTEST:
            return [builds.cmake_build(tree, self._configured)]
        if self.runner is PYTEST and (build := builds.extension_build(tree, roots[0])) is not None:
            return [build, ""]  # many extensions are optional
        return scripts.builds_for(directories, tree) if _is_javascript(self.runner) else [""]


def count_test_files(runner: Runner, tree: Tree) -> int:
    """How many files of a tree may have tests that a runner runs."""
    runners = _runners_in(tree, runner)
    directories = (_nearest(path, runners) for path in tree.files if re.search(runner.test_files, path))
    return sum(one is not None and runners[one].name == runner.name for one in directories)


def _recognise(request: SetRequest, tree: Tree) -> Runner:
    counts = Counter({name: count_test_files(runner, tree) for name, runner in RUNNERS.items()})
    if request.python is None and counts.total() > counts["pytest"]:  # many projects have some scripts in Python
        del counts["pytest"]
    elif counts["pytest"] and builds.extension_build(tree, ".") is not None:  # the other tests are those of its library
        return PYTEST
    name, count = counts.most_common(1)[0]
    if not count:
        known = ", ".join(one.name for one in RUNNERS.values())
        advice = "give the command that runs them and writes a report to $REPORT with --test"
        raise UserError(f"{request.typed} has no tests of {known}; {advice}")
    return RUNNERS[name]


def _of_user(command: str, tree: Tree) -> Runner:
    """The runner of ``--test``. It gets the packages of every package manager that the tree has a manifest for."""
    ecosystems = tuple(name for name, ecosystem in ECOSYSTEMS.items() if ecosystem.manifest in tree.files)
    return Runner("--test", Language.BASH, command, ecosystems=ecosystems, selection=None)


def _is_javascript(runner: Runner) -> bool:
    return runner.manifest == "package.json"


def _runners_in(tree: Tree, runner: Runner) -> dict[str, Runner]:
    if _is_javascript(runner):
        packages = scripts.packages_in(tree)
        return {directory: found for directory in packages if (found := scripts.runner_for(directory, packages))}
    if runner.manifest is not None and runner.has_packages:
        return dict.fromkeys(map(posixpath.dirname, named(tree, runner.manifest)), runner)
    return {"": runner} if runner.manifest is None or runner.manifest in tree.files else {}


def _nearest(path: str, directories: Collection[str]) -> str | None:
    """The innermost of the directories that has this file."""
    parents = ("" if parent.name == "" else str(parent) for parent in PurePosixPath(path).parents)
    return next((parent for parent in parents if parent in directories), None)


def _is_in(path: str, directory: str) -> bool:
    return directory in ("", ".", path) or path.startswith(f"{directory}/")


def _relative(paths: Iterable[str], directory: str) -> list[str]:
    """Those of the paths that are in a directory, as they are written there."""
    return [f"./{posixpath.relpath(path, directory or '.')}" for path in paths if _is_in(path, directory)]


def _reporting(commands: Sequence[tuple[str, str]], roots: Sequence[str]) -> str:
    """One command for several suites, each of which is given as its directory and its command."""
    path = ":".join(f'"$PWD"/{shlex.quote(root)}' for root in roots)
    start = f"export PYTHONPATH={path}; " if roots else ""
    if len(commands) == 1:
        return start + in_directory(*commands[0])
    each = (f'(REPORT="$REPORT/{number}"; {in_directory(*command)})' for number, command in enumerate(commands))
    return f'{start}mkdir "$REPORT"; {"; ".join(each)}'
