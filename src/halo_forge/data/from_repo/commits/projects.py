"""Wraps a commit's trees and test commands in a `Project`, which the judge can run, and prepares the judge for it."""

from __future__ import annotations

import posixpath
import shutil
from collections import Counter
from collections.abc import Iterable
from dataclasses import replace

from halo_forge._util.speedups import speedups_enabled
from halo_forge.data.from_repo.commits.change import language_of
from halo_forge.data.from_repo.commits.runners.incremental import IncrementalVerifier
from halo_forge.data.from_repo.commits.runners.suites import CommandSet, Suites
from halo_forge.data.from_repo.files import import_roots
from halo_forge.data.from_repo.request import SetRequest
from halo_forge.errors import ToolchainError, UserError, stop_if_cancelled
from halo_forge.judge.opening import OpenJudge
from halo_forge.problems.projects.commits import commit_project
from halo_forge.sandbox.base import Tier
from halo_forge.tasks.commit.verifier import CommitVerifier
from halo_forge.types import Problem
from halo_forge.types.languages import Language
from halo_forge.types.project import Commit, Project, Roles, Tree

_VERSION_FILES = ("_version.py", "version.py", "__version__.py")
# Only these common names are recreated, because other untracked directories may be private or build output.
_DATA_FOLDERS = ("cache", "data", "db", "instance", "log", "logs", "media", "run", "storage", "tmp", "uploads", "var")


class ProjectFactory:
    """Makes the projects of the commits that one runner tests. Safe to use from several threads at once.

    Attributes:
        key: identifies the repository; it becomes `Commit.origin`.
        verifier: runs tests as they are run for an answer.
        quick_verifier: gives the same results for the real trees, but may reuse an earlier build.
    """

    def __init__(self, request: SetRequest, key: str, suites: Suites, judge: OpenJudge) -> None:
        self.request, self.key, self.suites, self.judge = request, key, suites, judge
        arguments = judge.context, judge.tasks.context.versions
        self.verifier = CommitVerifier(*arguments)
        # Incremental builds need the fixed paths of the strict sandbox.
        is_incremental = suites.build_directories and judge.sandbox.tier is Tier.STRICT and speedups_enabled()
        self.quick_verifier: CommitVerifier = IncrementalVerifier(*arguments) if is_incremental else self.verifier

    @property
    def reused_build_s(self) -> float:
        """The CPU time that `quick_verifier` saves by reusing a build. An answer has to spend that time."""
        return self.quick_verifier.clean_build_s if isinstance(self.quick_verifier, IncrementalVerifier) else 0.0

    def of(
        self, before: Tree, tested: Tree, after: Tree, commands: CommandSet, roles: Roles, packages: str | None = None
    ) -> Project:
        """The project with these trees, without expected tests."""
        commit = Commit(self.key, self.suites.runner.ecosystems, self.roots(after), roles=roles, packages=packages)
        commit = replace(commit, variables=tuple(sorted(self.request.variables)), databases=self.request.databases)
        return replace(commit_project(before, tested, after, commands.test, commit), build=commands.build)

    def roots(self, tree: Tree) -> tuple[str, ...]:
        """The directories from which Python imports the project; none if the tests need no Python."""
        python, runner, spec = self.judge.context.python, self.suites.runner, self.request.spec
        if python is None or (runner.language is not Language.PYTHON and spec.python is None and spec.test is None):
            return ()
        roots = import_roots(self.request.root, tree, python)
        return tuple(dict.fromkeys([*roots[:-1], *filter(None, [runner.directory]), roots[-1]]))  # "." stays last

    def language(self, paths: Iterable[str]) -> Language:
        """The task's language: the commonest in `paths` if the runner can test it. It decides the toolchain."""
        default = self.suites.runner.language
        counts = Counter(filter(None, map(language_of, paths)))
        language = counts.most_common(1)[0][0] if counts else default
        if language is Language.TYPESCRIPT and shutil.which("tsc") is None:  # the project brings its own tsc
            language = Language.JAVASCRIPT
        is_typescript = default is Language.JAVASCRIPT and language is Language.TYPESCRIPT
        return language if is_typescript or self.request.spec.test is not None else default

    def with_generated(self, tree: Tree) -> Tree:
        """The tree plus what setting up the user's clone has generated: ``_version.py``, and empty data directories."""
        packages = [path.removesuffix("__init__.py") for path in tree.files if path.endswith("/__init__.py")]
        version_files = {package + name for package in packages for name in _VERSION_FILES}
        missing = version_files - tree.files.keys() - self.request.history.tracked
        files = {path: self.request.root / path for path in sorted(missing)}
        regular = {path: file for path, file in files.items() if file.is_file() and not file.is_symlink()}
        generated = {path: file.read_bytes() for path, file in regular.items()}
        markers = {f"{path}/.gitkeep": b"" for path in self._data_directories(tree)}
        return Tree({**tree.files, **generated, **markers}, tree.executable)

    def _data_directories(self, tree: Tree) -> list[str]:
        """Directories such as ``data`` that exist in the clone but are not tracked. Their content is not copied."""
        root = self.request.root
        known = {*tree.files, *self.request.history.tracked}
        top_level = {path.partition("/")[0] for path in tree.files if "/" in path}
        candidates = (posixpath.join(parent, name) for parent in ("", *sorted(top_level)) for name in _DATA_FOLDERS)
        present = [path for path in candidates if (root / path).is_dir() and path not in known]
        return [path for path in present if not any(file.startswith(f"{path}/") for file in known)]

    def prepare(self, problem: Problem) -> None:
        """Check the toolchain of a problem's language, and compile its dependencies unless they are cached."""
        try:
            self.judge.prepare_once(problem.language)
        except ToolchainError as error:
            raise ToolchainError(error.fault) from None  # there is no --verifier here
        for dependency in self.verifier.dependencies(problem):
            state = dependency.prepare(on_wait=lambda: stop_if_cancelled(self.judge.context.cancel))
            if state.version is None:
                raise UserError(f"the dependencies of {self.request.typed} could not be compiled: {state.remark}")
