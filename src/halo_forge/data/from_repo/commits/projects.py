"""Makes the projects of one repository's commits, and prepares the judge for them."""

from __future__ import annotations

import posixpath
import shutil
import threading
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, replace

from halo_forge.data.from_repo.commits.change import language_of
from halo_forge.data.from_repo.commits.incremental import IncrementalVerifier
from halo_forge.data.from_repo.commits.suites import Commands, Suites
from halo_forge.data.from_repo.files import import_roots
from halo_forge.data.from_repo.request import SetRequest
from halo_forge.errors import Cancelled, ToolchainError, UserError
from halo_forge.problems.projects.commits import commit_project
from halo_forge.tasks.commit.verifier import CommitVerifier
from halo_forge.tasks.opening import OpenJudge
from halo_forge.types import Problem
from halo_forge.types.languages import Language
from halo_forge.types.project import Commit, Project, Roles, Tree

_GENERATED = ("_version.py", "version.py", "__version__.py")
# Only usual names are taken, because others may be private, or belong to a build.
_FOR_DATA = ("cache", "data", "db", "instance", "log", "logs", "media", "run", "storage", "tmp", "uploads", "var")


@dataclass(frozen=True, slots=True)
class Projects:
    """The projects of the commits that one runner tests. Safe to use from several threads at once.

    Attributes:
        key: that of `Commit.origin`.
        verifier: runs tests as they are run for an answer.
        quick_verifier: gives the same results for the real trees, but may reuse an earlier build.
    """

    request: SetRequest
    key: str
    suites: Suites
    judge: OpenJudge
    verifier: CommitVerifier
    quick_verifier: CommitVerifier
    cancel: threading.Event

    @property
    def reused_build_s(self) -> float:
        """The CPU time that a run of `quick_verifier` saves, and that an answer needs."""
        return self.quick_verifier.clean_build_s if isinstance(self.quick_verifier, IncrementalVerifier) else 0.0

    def of(self, before: Tree, tested: Tree, after: Tree, commands: Commands, roles: Roles) -> Project:
        """The project with these trees, without expected tests."""
        commit = Commit(self.key, self.suites.runner.ecosystems, self.roots(after), roles=roles)
        commit = replace(commit, variables=tuple(sorted(self.request.variables)))
        return replace(commit_project(before, tested, after, commands.test, commit), build=commands.build)

    def roots(self, tree: Tree) -> tuple[str, ...]:
        """The directories from which Python imports the project; none if the tests need no Python."""
        python, runner, spec = self.judge.context.python, self.suites.runner, self.request.spec
        if python is None or (runner.language is not Language.PYTHON and spec.python is None and spec.test is None):
            return ()
        roots = import_roots(self.request.root, tree, python)
        return tuple(dict.fromkeys([*roots[:-1], *filter(None, [runner.directory]), roots[-1]]))

    def language(self, paths: Iterable[str]) -> Language:
        """The language of most of these files, if the runner can test it. A run needs the tools of this language."""
        usual = self.suites.runner.language
        counts = Counter(filter(None, map(language_of, paths)))
        language = counts.most_common(1)[0][0] if counts else usual
        if language is Language.TYPESCRIPT and shutil.which("tsc") is None:  # the project has its own
            language = Language.JAVASCRIPT
        is_typescript = usual is Language.JAVASCRIPT and language is Language.TYPESCRIPT
        return language if is_typescript or self.request.spec.test is not None else usual

    def with_generated(self, tree: Tree) -> Tree:
        """The tree with what setting the project up has made: Python's version files, and directories for data."""
        packages = [path.removesuffix("__init__.py") for path in tree.files if path.endswith("/__init__.py")]
        wanted = {package + name for package in packages for name in _GENERATED}
        missing = wanted - tree.files.keys() - self.request.history.tracked
        files = {path: self.request.root / path for path in sorted(missing)}
        generated = {
            path: file.read_bytes() for path, file in files.items() if file.is_file() and not file.is_symlink()
        }
        markers = {f"{path}/.gitkeep": b"" for path in self._data_directories(tree)}
        return Tree({**tree.files, **generated, **markers}, tree.executable)

    def _data_directories(self, tree: Tree) -> list[str]:
        """The directories such as ``data`` that the clone has and git does not. Their content stays out."""
        root = self.request.root
        known = {*tree.files, *self.request.history.tracked}
        tops = {path.partition("/")[0] for path in tree.files if "/" in path}
        named = (posixpath.join(parent, name) for parent in ("", *sorted(tops)) for name in _FOR_DATA)
        present = [path for path in named if (root / path).is_dir() and path not in known]
        return [path for path in present if not any(file.startswith(f"{path}/") for file in known)]

    def prepare(self, problem: Problem) -> None:
        """Test the tools of a problem's language, and compile its dependencies unless they are in the cache."""

        def stop_if_cancelled() -> None:
            if self.cancel.is_set():
                raise Cancelled("stopped")

        try:
            self.judge.prepare_once(problem.language)
        except ToolchainError as error:
            raise ToolchainError(str(error).partition(" or choose")[0]) from None
        for dependency in self.verifier.dependencies(problem):
            state = dependency.prepare(on_wait=stop_if_cancelled)
            if state.version is None:
                raise UserError(f"the dependencies of {self.request.typed} could not be compiled: {state.remark}")
