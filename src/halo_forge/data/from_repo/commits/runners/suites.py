"""The commands with which one runner builds and tests each commit. `recognition` finds a repository's runners.

Here, a suite is all the tests that one invocation of a runner covers: a whole project, a Go module or a JavaScript
package. A commit is tested with the suites of the files that it changes.
"""

from __future__ import annotations

import posixpath
import re
import shlex
from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import PurePosixPath

from halo_forge._util.speedups import speedups_enabled
from halo_forge.data.from_repo.commits.change import Edit
from halo_forge.data.from_repo.commits.runners import builds, scripts
from halo_forge.data.from_repo.commits.runners.known import BUILD_DIRECTORY, RUNNERS, Runner, in_directory
from halo_forge.data.from_repo.request import SetRequest
from halo_forge.errors import UserError
from halo_forge.tasks.dependencies.installed.base import paths_named
from halo_forge.tasks.dependencies.installed.cmake import configured_build
from halo_forge.types.languages import Language
from halo_forge.types.project import Tree

_CTEST, _CARGO = RUNNERS["ctest"], RUNNERS["cargo"]
# A sign that the command of --test builds the project.
BUILD_STEP = re.compile(r"build|make|install|setup\.py|meson|\.sh\b")


@dataclass(frozen=True, slots=True)
class CommandSet:
    """The shell commands that build and test a tree. There may be alternatives, such as with and without a build.

    Attributes:
        directories: the directories of the suites; an empty string is the repository's root.
        build: the command that runs before the tests; ``None`` if no build is needed.
        usage: the command that the agent's prompt shows. It builds and runs the tests.
        test: runs the tests, and writes their reports to ``$REPORT``.
        changed_tests: like `test`, but limited to the changed tests; ``None`` if they cannot be selected.
        quick_tests: like `changed_tests`, with the shortcuts of `Runner.quick_test`; ``None`` if there are none.
        by_name: gives the command for some tests by their reported names, or ``None`` if they cannot be selected.
            Its second argument says whether to start as `quick_tests` does.
        is_slow_to_start: whether each new sandbox has to build, so that tests are better repeated in the first one.
    """

    directories: tuple[str, ...]
    build: str | None
    usage: str
    test: str
    changed_tests: str | None
    quick_tests: str | None
    by_name: Callable[[Collection[str], bool], str | None]
    is_slow_to_start: bool


class Suites:
    """The suites of one repository that one test runner covers."""

    def __init__(self, request: SetRequest, head: Tree, runner: Runner) -> None:
        """Raises `UserError` if the runner cannot select the tests of ``--tests``."""
        self._selected_paths = [posixpath.normpath(path) for path in request.tests]
        self._installs = request.spec.install
        self.runner = runner  # a JavaScript package's own script may override it
        user_build = configured_build(request.root) if self.runner is _CTEST else None  # (directory, CMake cache)
        self._cmake_cache = {} if user_build is None else user_build[1]
        are_crates = self.runner is _CARGO and all(f"{path}/Cargo.toml" in head.files for path in self._selected_paths)
        if self._selected_paths and self.runner.selection is None and not are_crates:
            what = "only the directories of crates" if self.runner is _CARGO else f"no tests of {self.runner.name}"
            raise UserError(f"[[--tests]] can select {what}; give the whole command with [[--test]]")

    @property
    def build_directories(self) -> tuple[str, ...]:
        """The directories that the commands create, and that must not become a part of an answer."""
        return (BUILD_DIRECTORY,) if self.runner is _CTEST else ()

    def test_files(self, paths: Iterable[str]) -> list[str]:
        """Those of the paths that may have tests of the runner, and that ``--tests`` selects."""
        return [path for path in paths if re.search(self.runner.test_files, path) and self.is_selected(path)]

    def is_selected(self, path: str) -> bool:
        """Whether ``--tests`` allows this file."""
        return not self._selected_paths or any(_is_in(path, chosen) for chosen in self._selected_paths)

    def grouped(self, tree: Tree, paths: Iterable[str]) -> list[list[str]]:
        """The test files among `paths`, for each suite of a tree. The suite with the most comes first."""
        runners = self._runners(tree)
        by_suite: dict[str | None, list[str]] = {}
        for path in self.test_files(paths):
            by_suite.setdefault(_suite_of(path, runners), []).append(path)
        return sorted((files for suite, files in by_suite.items() if suite is not None), key=len, reverse=True)

    def command_sets(
        self,
        tree: Tree,
        changed: Sequence[str],
        roots: Sequence[str],
        tests: Sequence[Edit] = (),
        only: Sequence[str] = (),
    ) -> list[CommandSet]:
        """The alternative commands that test the files `changed`, best first; empty if those are in no suite.

        `roots` are the directories from which Python imports the project, and `tests` are the commit's edits to tests.
        If `only` has test files of a suite, its other files do not judge an answer.
        """
        runners = self._runners(tree)
        directories = {_suite_of(path, runners) for path in changed} if self.runner.has_packages else set(runners)
        suites = {name: runners[name] for name in sorted(runners.keys() & directories) if self._has_selected(name)}
        if not suites:
            return []
        test_edits = [edit for edit in tests if self.test_files([edit.path])]
        usage_commands, test_commands, edited_commands, quick_commands = [], [], [], []  # lists of (directory, command)
        for directory, runner in suites.items():
            selected = _relative_paths([path for path in self._selected_paths if path != directory], directory)
            edits = [edit for edit in test_edits if _suite_of(edit.path, runners) == directory]
            usage_commands.append((directory, runner.usage(selected)))
            judging = _relative_paths([path for path in only if _suite_of(path, runners) == directory], directory)
            test_commands.append((directory, runner.test(judging or selected)))
            if edits or runner.selection is None:  # a runner that cannot select by file runs in any case
                paths = _relative_paths([edit.path for edit in edits], directory)
                edited_commands.append((directory, runner.test(paths, edits)))
                quick_commands.append((directory, runner.quick_test(paths, tests)))

        has_shortcuts = self.runner.by_function is not None and quick_commands != edited_commands and speedups_enabled()
        can_narrow = has_shortcuts or (bool(edited_commands) and edited_commands != test_commands)
        only_runs_python = bool(roots) and not BUILD_STEP.search(self.runner.command)
        may_compile = self.runner.is_compiled or (self.runner.selection is None and not only_runs_python)
        joined_usage = "; ".join(in_directory(directory, command) for directory, command in usage_commands)
        return [
            CommandSet(
                directories=tuple(suites),
                build=build or None,
                usage=f"{build} && {joined_usage}" if build else joined_usage,
                test=self._joined_command(test_commands, roots),
                changed_tests=self._joined_command(edited_commands, roots) if can_narrow else None,
                quick_tests=self._joined_command(quick_commands, roots) if has_shortcuts else None,
                by_name=partial(self._test_by_name, tree, roots),
                is_slow_to_start=bool(build) or may_compile,
            )
            for build in self._builds(tree, list(suites), roots)
        ]

    def _test_by_name(self, tree: Tree, roots: Sequence[str], names: Collection[str], is_quick: bool) -> str | None:
        directory = self.runner.directory
        files = {path.removeprefix("./") for path in _relative_paths(self.test_files(tree.files), directory)}
        command = self.runner.test_by_name(names, files, is_quick)
        return command and self._joined_command([(directory, command)], roots)

    def _joined_command(self, commands: Sequence[tuple[str, str]], roots: Sequence[str]) -> str:
        """Join (directory, command) pairs into one. Of several, each writes its own report below ``$REPORT``."""
        path = ":".join(f'"$PWD"/{shlex.quote(root)}' for root in roots)
        if self._installs:  # a commit's own packages are on the path already
            path += '"${PYTHONPATH:+:$PYTHONPATH}"'
        start = f"export PYTHONPATH={path}; " if roots else ""
        if len(commands) == 1:
            return start + in_directory(*commands[0])
        each = (f'(REPORT="$REPORT/{number}"; {in_directory(*command)})' for number, command in enumerate(commands))
        return f'{start}mkdir "$REPORT"; {"; ".join(each)}'

    def _runners(self, tree: Tree) -> dict[str, Runner]:
        """The runner of each suite, by its directory."""
        if self.runner is _CARGO and self._selected_paths:
            return dict.fromkeys(self._selected_paths, replace(_CARGO, select_all=""))
        return _runners_in(tree, self.runner)

    def _has_selected(self, directory: str) -> bool:
        return self.is_selected(directory) or any(_is_in(path, directory) for path in self._selected_paths)

    def _builds(self, tree: Tree, directories: Sequence[str], roots: Sequence[str]) -> list[str]:
        if self.runner is _CTEST:
            return [builds.cmake_build(tree, self._cmake_cache)]
        if self.runner.language is Language.PYTHON and (build := builds.extension_build(tree, roots[0])) is not None:
            return [build, ""]  # fall back to no build, because many extensions are optional
        return scripts.builds_for(directories, tree) if self.runner.language is Language.JAVASCRIPT else [""]


def count_test_files(runner: Runner, tree: Tree) -> int:
    """How many files of a tree may have tests that a runner runs."""
    runners = _runners_in(tree, runner)
    directories = (_suite_of(path, runners) for path in tree.files if re.search(runner.test_files, path))
    return sum(directory is not None and runners[directory].name == runner.name for directory in directories)


def _runners_in(tree: Tree, runner: Runner) -> dict[str, Runner]:
    if runner.language is Language.JAVASCRIPT:
        runners = {directory: package.runner() for directory, package in scripts.packages_in(tree).items()}
        return {directory: runner for directory, runner in runners.items() if runner is not None}
    if runner.manifest is not None and runner.has_packages:
        return dict.fromkeys(map(posixpath.dirname, paths_named(tree, runner.manifest)), runner)
    return {runner.directory: runner} if runner.manifest is None or runner.manifest in tree.files else {}


def _suite_of(path: str, directories: Collection[str]) -> str | None:
    """The innermost of the directories that has this file."""
    parents = ("" if parent.name == "" else str(parent) for parent in PurePosixPath(path).parents)
    return next((parent for parent in parents if parent in directories), None)


def _is_in(path: str, directory: str) -> bool:
    return directory in ("", ".", path) or path.startswith(f"{directory}/")


def _relative_paths(paths: Iterable[str], directory: str) -> list[str]:
    """The paths that are inside `directory`, relative to it, such as ``./test_a.py``."""
    return [f"./{posixpath.relpath(path, directory or '.')}" for path in paths if _is_in(path, directory)]
