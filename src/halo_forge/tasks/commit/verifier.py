"""Judges an answer to a commit task in the same way as any project, but with the user's installed dependencies."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial

from halo_forge.sandbox.base import Command, ResourceLimits
from halo_forge.tasks.commit.installed_packages import CommitEnvironments, commit_of
from halo_forge.tasks.dependencies.store import Dependency
from halo_forge.tasks.function.origins import CommitOrigin, commit_origin
from halo_forge.tasks.project import inline_tests
from halo_forge.tasks.project.applying import Patched
from halo_forge.tasks.project.command import TestRun, encode_text, project_command
from halo_forge.tasks.project.expected import ExpectedTest, results_of, with_current_names
from halo_forge.tasks.project.setup import setup_of
from halo_forge.tasks.project.verifier import ProjectVerifier, project_of
from halo_forge.types import Language, Problem, Sample
from halo_forge.types.project import Project, Tree
from halo_forge.verifiers.base import JudgeContext
from halo_forge.verifiers.frameworks.reports import Status, TestResult

_OUTPUT_BYTES = 64 * 1024**2  # the tests of a real project may log megabytes
_START_DATABASES = '/bin/sh -c "$START_DATABASES" || exit'  # in a variable, so that trials.sh can start them afresh
_MAX_FLAKY_TESTS = 5  # if more tests of one run fail, flakiness is not the cause


class CommitVerifier(ProjectVerifier):
    """Judges the projects that were made from commits. Safe to use from several threads at once."""

    _caches_references = False  # the cache key does not cover the user's installed packages, which may change

    def __init__(self, context: JudgeContext, versions: Mapping[Language, Mapping[str, str]]) -> None:
        super().__init__(context, versions)
        self.environments = CommitEnvironments(context)

    def dependencies(self, problem: Problem) -> list[Dependency]:
        """The repository's compiled dependencies, if it has any. Its packages are installed already."""
        project = project_of(problem)
        commit = commit_of(project)
        script, files = (commit_origin(commit.origin) or CommitOrigin()).setup_for(commit.ecosystems)
        if not script:
            return []
        tree = Tree({path: encode_text(text) for path, text in files.items()})
        versions = self._versions.get(problem.language, {})
        return [setup_of(script, tree, problem.language, (), versions, partial(self.environments.run, project, ()))]

    def run_reference(self, problem: Problem, replaced: Mapping[str, str] | None = None) -> TestRun:
        project = project_of(problem)
        files = {**project.reference, **(replaced or {})}
        patched = Patched(files, frozenset(commit_of(project).deleted), project.tree.executable)
        return self.run_tests(problem, files, patched)

    def run_tests(self, problem: Problem, changed: Mapping[str, str], patched: Patched | None = None) -> TestRun:
        """Build and test the project. Retry once if the only failures are a few tests that passed before.

        Those tests were not repeated when the task was created, so they may be flaky. A real regression fails again.
        """
        command = self._command(problem, changed, patched)
        run = self._run(problem, command)
        if 0 < _count_regressions(project_of(problem), run) <= _MAX_FLAKY_TESTS:
            retry = self._run(problem, command)
            if _count_failing(project_of(problem).expected_tests, retry) == 0:
                return retry
        return run

    def _run(self, problem: Problem, command: Command) -> TestRun:
        return TestRun.of(self.environments.run_tests(project_of(problem), self.dependencies(problem), command))

    def _command(self, problem: Problem, changed: Mapping[str, str], patched: Patched | None) -> Command:
        original = project = project_of(problem)
        dependencies = self.dependencies(problem)
        rust_files = inline_tests.with_reference_tests(original, changed)
        if patched is not None:
            project, changed = patched.apply_to(original, changed)
            rust_files = {path: text for path, text in rust_files.items() if path not in patched.deleted}

        environment = self.environments.of(original, dependencies)
        steps = [environment.linking, environment.servers and _START_DATABASES, project.build]
        prepared = replace(project, build="\n".join(filter(None, steps)))
        command = project_command(prepared, {**changed, **rust_files}, self._limits(problem))
        if environment.servers:
            return replace(command, env={"START_DATABASES": environment.servers}, runs_databases=True)
        return command

    def _limits(self, problem: Problem) -> ResourceLimits:
        return replace(super()._limits(problem), output_bytes=_OUTPUT_BYTES)

    def _is_patch(self, sample: Sample) -> bool:
        # Samples that were read from a file do not record their form, so recognise a patch by its header.
        return super()._is_patch(sample) or sample.text.startswith("diff --git ")

    def _counted_text(self, path: str, text: str) -> str:
        return inline_tests.without_tests(path, text)

    def _tests_for_answers(self, project: Project, reference: TestRun) -> Sequence[TestResult]:
        return reference.tests  # all of them, because the commit's inline tests are copied into every answer

    def _expected(self, project: Project, reference: Sequence[TestResult]) -> list[ExpectedTest]:
        return with_current_names(project.expected_tests, reference)

    def _reference_failure_advice(self, problem: Problem, cause: str) -> str:
        if commit_origin(commit_of(project_of(problem)).origin) is None:
            return "install the project's dependencies, and repeat its data from-repo command on this machine"
        return "it passed when the task was made, so check what has changed among the installed packages and tools"


def _count_regressions(project: Project, run: TestRun) -> int:
    """How many tests that passed before the commit fail now; 0 unless all tests that the commit fixes pass."""
    n_fixed = commit_of(project).tests_to_fix  # these come first in `expected_tests`
    if n_fixed is None or run.execution.killed_by is not None or _count_failing(project.expected_tests[:n_fixed], run):
        return 0
    return _count_failing(project.expected_tests, run)


def _count_failing(names: Sequence[str], run: TestRun) -> int:
    results = results_of(with_current_names(names, run.tests), run.tests)
    return sum(test.status is not Status.PASSED for test in results)
