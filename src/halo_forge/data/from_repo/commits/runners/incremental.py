"""Builds the commits of a CMake project incrementally while a set is made.

Each build starts from the previous one, whose directory is kept in memory as a tar archive. Answers are never built
this way, because the archive contains the compiled code of other commits, which may include the solution.
"""

from __future__ import annotations

import shlex
from collections.abc import Mapping
from dataclasses import dataclass, replace

from halo_forge._util.scripts import shell_script
from halo_forge.data.from_repo.commits.change import with_texts
from halo_forge.sandbox.base import RESULT_PATH, Command
from halo_forge.sandbox.environment import MEBIBYTE
from halo_forge.tasks.commit.verifier import CommitVerifier
from halo_forge.tasks.project.applying import Patched
from halo_forge.tasks.project.command import TestRun, tree_archive
from halo_forge.tasks.project.verifier import project_of
from halo_forge.types import Problem
from halo_forge.types.project import Tree

_ARCHIVE = "built.tar"  # next to the project's directory
_MAX_ARCHIVE_MB = 512
_BUILT, _FAILED = 0, 1  # exit statuses of incremental.sh for which it returns an archive


@dataclass(frozen=True, slots=True)
class _CachedBuild:
    """The source `files` and the `build` command of a build, and an `archive` of the resulting directory."""

    files: Mapping[str, bytes]
    build: str
    archive: bytes
    has_succeeded: bool


class IncrementalVerifier(CommitVerifier):
    """A `CommitVerifier` that compiles only what has changed. That needs the fixed paths of the strict sandbox."""

    clean_build_s = 0.0  # CPU time of the first, full build; each answer's build takes as long
    _latest: _CachedBuild | None = None
    _is_enabled = True

    def run_tests(self, problem: Problem, changed: Mapping[str, str], patched: Patched | None = None) -> TestRun:
        project = project_of(problem)
        tree = with_texts(project.tree, changed, deleted=() if patched is None else patched.deleted)
        if (built := self._build(problem, tree)) is None:
            return super().run_tests(problem, changed, patched)
        # Rerun a failed build to get its error messages. It fails again at once.
        build = f"tar -xof ../{_ARCHIVE}" + ("" if built.has_succeeded else f" && {project.build}")
        command = self._command(replace(problem, project=replace(project, build=build)), changed, patched)
        return self._run(problem, _with_archive(command, built.archive))

    def _build(self, problem: Problem, tree: Tree) -> _CachedBuild | None:
        project, latest = project_of(problem), self._latest
        if not self._is_enabled or project.build is None:
            return None
        if latest is not None and (latest.files, latest.build) == (tree.files, project.build):
            return latest
        old = {} if latest is None else latest.files
        removed = [path for path in old if path not in tree.files]
        updated = Tree({path: data for path, data in tree.files.items() if old.get(path) != data}, tree.executable)
        dependencies = self.dependencies(problem)
        build = f"{self.environments.of(project, dependencies).linking}\n{project.build}"
        script = shell_script(__package__, "incremental.sh")
        remove_command = shlex.join(["rm", "-f", "--", *removed])
        argv = ("/bin/sh", "-c", script, "build", RESULT_PATH, _ARCHIVE, remove_command, build)
        limits = replace(self._limits(problem), file_mb=_MAX_ARCHIVE_MB)
        command = Command(argv, limits, stdin=tree_archive(updated), wants_result=True)
        if latest is not None:
            command = _with_archive(command, latest.archive)
        execution = self.environments.run(project, dependencies, command)
        if execution.exit_code not in (_BUILT, _FAILED) or len(execution.result) >= _MAX_ARCHIVE_MB * MEBIBYTE:
            self._is_enabled = False  # too large, or a limit was hit; fall back to full builds, which report it
            return None
        if latest is None:
            self.clean_build_s = execution.cpu_s
        built = self._latest = _CachedBuild(tree.files, project.build, execution.result, execution.exit_code == _BUILT)
        return built


def _with_archive(command: Command, archive: bytes) -> Command:
    extra_mb = 2 * len(archive) // MEBIBYTE
    limits = replace(command.limits, tmp_mb=command.limits.tmp_mb + extra_mb, file_mb=command.limits.file_mb + extra_mb)
    return replace(command, files={**command.files, _ARCHIVE: archive}, limits=limits)
