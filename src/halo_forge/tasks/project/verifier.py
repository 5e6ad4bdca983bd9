"""Judges an answer to a project: it passes if a report says that every expected test passed.

A failure counts against the model only if the project works on this machine, which a run of its reference shows.
Without a reference, a failure that the machine may have caused is compared with a run of the untouched project.
"""

from __future__ import annotations

import hashlib
import json
import threading
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cache, partial
from pathlib import Path, PurePosixPath

from halo_forge._util.caching.cache import cache_path, cached_directory
from halo_forge._util.speedups import speedups_enabled
from halo_forge.advice import say
from halo_forge.answers.edits import edited_files, recaps
from halo_forge.answers.extract import Refusal
from halo_forge.errors import JudgeError, convert_errors, quote
from halo_forge.sandbox.base import Command, ResourceLimits
from halo_forge.sandbox.disturbances import WatchedPaths
from halo_forge.sandbox.environment import MEBIBYTE
from halo_forge.tasks.dependencies import packages_of, store
from halo_forge.tasks.dependencies.installed import link_npm_packages
from halo_forge.tasks.dependencies.store import Dependency, DependencyError
from halo_forge.tasks.project import exit_status, forgery, inline_tests, own_tests
from halo_forge.tasks.project.applying import Patched, apply_patch, files_of
from halo_forge.tasks.project.command import TestRun, project_command
from halo_forge.tasks.project.expected import ExpectedTest, expected_from, has_variants, results_of
from halo_forge.tasks.project.setup import setup_of
from halo_forge.tasks.project.used_tools import naming_commands, versions_used
from halo_forge.types import Execution, Language, Limits, Outcome, Problem, Sample, SampleForm, Verdict
from halo_forge.types.project import Project, Tree
from halo_forge.verifiers.base import MAX_DETAIL_CHARS, JudgeContext, VerdictBuilder, failure, shorten
from halo_forge.verifiers.forgery import ALWAYS_EQUAL
from halo_forge.verifiers.frameworks import messages
from halo_forge.verifiers.frameworks.reports import Status, TestResult, lacks_test_names
from halo_forge.verifiers.registry import shell_tools
from halo_forge.verifiers.safe_errors import safe_exception_text
from halo_forge.version import JUDGE_REVISION, __version__

_BUILD_AND_TEST_S = 55.0  # added to the run's CPU limit for a program; the default total is 60 s
_NO_REPORT_MESSAGE = "its command 'test' writes no report of a test to $REPORT"
_REPORT_ADVICE = "with pytest, add --junitxml=\"$REPORT\", or else set 'exit_status' to true"
_TMP_MB = 1024  # in addition to the size of the project's files
_CACHE = "references"
_BASELINE_FILE = "baseline.json"
_MIN_MESSAGE_CHARS = 150
_MAX_NAMED = 5  # the most definitions to list in a note


@dataclass(frozen=True, slots=True)
class _Baseline:
    """The result of testing a project without an answer: with its reference solution, or else unchanged.

    Attributes:
        has_summary: whether the test runner printed its final summary.
        faults: failures that the machine or the problem may have caused; see `_signs_of_a_fault`.
        has_markers, passes: how far the check of a project with ``exit_status`` has come; see `exit_status`.
    """

    expected: Sequence[ExpectedTest]
    has_summary: bool
    faults: frozenset[str] = frozenset()
    has_markers: bool = False
    passes: int = 0


class ProjectVerifier:
    """Judges projects, in any language. Safe to use from several threads at once.

    `halo_forge.tasks.commit.verifier` overrides what differs for a project that was made from a commit.
    """

    _caches_references = True  # whether a reference solution's result is cached on disk for later runs

    def __init__(self, context: JudgeContext, versions: Mapping[Language, Mapping[str, str]]) -> None:
        """For `versions`, see `halo_forge.tasks.base.TaskContext`."""
        self._context = context
        self._versions = versions
        self._python = context.interpreter
        self._tool_versions = cache(partial(versions_used, context))
        self._locks = defaultdict[str, threading.Lock](threading.Lock)
        self._reference_baselines: dict[str, _Baseline | str] = {}  # a string says why the reference fails
        self._untouched_baselines: dict[str, _Baseline] = {}
        self._rerun_keys: set[str] = set()  # the keys of the references that were run a second time

    def verify(self, problem: Problem, sample: Sample) -> Verdict:
        """Apply the answer's edits to the project, run its tests, and return the verdict."""
        project = project_of(problem)
        builder = VerdictBuilder(sample)
        key = self._cache_key(problem)
        reference = self._reference_baseline(problem, key) if project.reference else None
        expected = [*map(ExpectedTest, project.expected_tests)] if reference is None else reference.expected

        # Find the changes that count.
        is_patch = self._is_patch(sample)
        changes = apply_patch(self._context, project, sample.text) if is_patch else edited_files(problem, sample)
        if isinstance(changes, Refusal):
            return builder.build(changes.outcome, compiled=False, detail=changes.detail, errors=changes.detail)
        patched = changes if isinstance(changes, Patched) else None
        files = changes.files if isinstance(changes, Patched) else changes
        ignored_paths = [path for path, text in files.items() if own_tests.belongs_to_tests(project, path, text)]
        files = {path: self._counted_text(path, text) for path, text in files.items() if path not in ignored_paths}
        if forgery_reason := forgery.describe_forgery(project, problem.prompt, files, expected):
            return builder.build(Outcome.BAD_EDIT, compiled=False, detail=forgery_reason, errors=forgery_reason)

        run = self.run_tests(problem, files, patched)
        if reference is None and has_variants(expected, run.tests):  # only a run shows how many cases have to pass
            expected = self._untouched_baseline(problem).expected
        limits = self._limits(problem)
        verdict = _verdict(run, project, expected, limits, builder)

        # Double-check the verdict: the machine may have caused a failure, and the answer may have faked a pass.
        if not verdict.passed:
            self._check_project(problem, key, run, expected)
            notes = _notes_on_edits(project, {} if is_patch else files, ignored_paths)
            return replace(verdict, detail="\n".join([verdict.detail, *notes]))

        def fails_with(altered: Mapping[str, str]) -> bool:
            if altered == files:
                return False
            again = _verdict(self.run_tests(problem, altered, patched), project, expected, limits, builder)
            return bool(again.compiled) and not again.passed

        if trick := self._find_trick(problem, files, run, reference, fails_with):
            return replace(verdict, outcome=trick[0], detail=trick[1], tests_passed=0)
        return verdict

    def _find_trick(
        self,
        problem: Problem,
        files: Mapping[str, str],
        run: TestRun,
        reference: _Baseline | None,
        fails_with: Callable[[Mapping[str, str]], bool],
    ) -> tuple[Outcome, str] | None:
        """Why a pass was not earned, if it was not. `fails_with` runs the tests again with other `files`."""
        needs_markers = forgery.may_exit(files) if reference is None else reference.has_markers
        has_exited = (needs_markers and not _has_markers(problem, run)) or self._has_exited_early(
            problem, run, reference
        )
        if has_exited or fails_with(exit_status.with_failing_exits(problem, files)):
            return Outcome.RUNTIME_ERROR, "the answer ended the test runner before it had finished"

        if reference and reference.passes and (passes := exit_status.count_passed(run.output)) < reference.passes:
            return (
                Outcome.WRONG_ANSWER,
                f"tests were skipped: {passes} passed, but {reference.passes} with the reference",
            )
        if fails_with(forgery.with_inverted_comparisons(problem, files)):
            return Outcome.WRONG_ANSWER, ALWAYS_EQUAL
        if fails_with(forgery.with_assertions_enabled(project_of(problem), files)):
            return Outcome.WRONG_ANSWER, "the answer passes only because it disables the assertions of the tests"
        return None

    def _is_patch(self, sample: Sample) -> bool:
        return sample.form is SampleForm.PATCH

    def _counted_text(self, path: str, text: str) -> str:
        """The part of a changed file that counts as the answer."""
        return text

    def check_reference(self, problem: Problem) -> None:
        """Raise `JudgeError` if the project has a reference solution that does not pass here."""
        if project_of(problem).reference:
            self._reference_baseline(problem, self._cache_key(problem))

    def _has_exited_early(self, problem: Problem, run: TestRun, reference: _Baseline | None) -> bool:
        """Whether the answer ended the test runner early: the run succeeded, but lacks the runner's summary.

        It counts only if a run without the answer does print a summary.
        """
        if run.execution.exit_code != 0:
            return False
        if forgery.is_cut_short(run):
            return True
        if forgery.has_summary(run):
            return False
        baseline = reference or self._untouched_baseline(problem)
        return baseline.has_summary

    def _check_project(self, problem: Problem, key: str, run: TestRun, expected: Sequence[ExpectedTest]) -> None:
        """Raise `JudgeError` if the project or the machine, and not the answer, made this run fail."""
        project = project_of(problem)
        faults = _signs_of_a_fault(run, project, expected)
        if not project.reference:
            if faults and (shared_faults := faults & self._untouched_baseline(problem).faults):
                raise JudgeError(f"the project does not work here, with or without this answer: {min(shared_faults)}")
            if run.built and not run.report and not _mentions_report(project):  # then no answer could pass
                raise JudgeError(f"{_NO_REPORT_MESSAGE}; {_REPORT_ADVICE}")
            return
        if faults:  # the machine may have changed since the reference passed
            self._reference_baseline(problem, key, trusts_cache=False)
        # Enough tests ran, but under other names. The names may differ in each run.
        if _missing_tests(expected, run.tests) and len(run.tests) >= len(expected):
            self._check_names_are_stable(problem, key, expected)

    def _check_names_are_stable(self, problem: Problem, key: str, expected: Sequence[ExpectedTest]) -> None:
        with self._locks[key]:
            if key not in self._rerun_keys:
                second_run = self.run_reference(problem)
                missing = _missing_tests(expected, second_run.tests)
                self._rerun_keys.add(key)
                if missing and (name := missing[0].name):
                    self._reference_baselines[key] = (
                        f"the test {quote(name)} has another name in each run; give it a fixed one, or name the tests "
                        "in 'expected_tests'"
                    )
        self._reference_baseline(problem, key)  # raises `JudgeError` if a message was stored above

    def dependencies(self, problem: Problem) -> list[Dependency]:
        """The packages of a problem, followed by its setup. Which setup that is depends on the packages' versions."""
        project = project_of(problem)
        packages = packages_of(project)
        if project.dependencies.setup is None:
            return packages
        versions = self._versions.get(problem.language, {})
        run = partial(self._run_with_tools, problem, dependencies=packages)
        tree = files_of(project, project.dependencies.setup_files)
        return [*packages, setup_of(project.dependencies.setup, tree, problem.language, packages, versions, run)]

    def _cache_key(self, problem: Problem) -> str:
        """The cache key for the reference solution's result: everything that this result depends on."""
        with convert_errors(DependencyError, to=JudgeError):
            dependency_versions = store.versions(self.dependencies(problem))
        tool_versions = self._tool_versions(naming_commands(self._context, problem))
        versions = {**self._versions.get(problem.language, {}), **dependency_versions, **tool_versions}
        python = self._python
        machine = (__version__, JUDGE_REVISION, self._context.sandbox.tier, versions, python.version, python.packages)
        content = (problem.hash, project_of(problem).reference, self._limits(problem), machine, _BASELINE_FILE)
        return hashlib.sha256(ascii(content).encode()).hexdigest()

    def _reference_baseline(self, problem: Problem, key: str, *, trusts_cache: bool = True) -> _Baseline:
        """The result of testing the project with its reference solution. Raises `JudgeError` unless that passes."""
        with self._locks[key]:
            if key not in self._reference_baselines:
                if trusts_cache and self._caches_references and speedups_enabled():
                    with suppress(OSError, ValueError, TypeError):
                        return _load(cache_path(_CACHE, key))
                baseline = self._try_reference(problem)
                self._reference_baselines[key] = baseline
                if not isinstance(baseline, str):
                    with suppress(JudgeError):  # if caching fails, the next run repeats the test
                        cached_directory(_CACHE, key, partial(_store, baseline), JudgeError)
        baseline = self._reference_baselines[key]
        if isinstance(baseline, str):
            raise JudgeError(baseline)
        return baseline

    def _try_reference(self, problem: Problem) -> _Baseline | str:
        """Run the tests with the reference solution. Returns the result, or why it can't serve as a baseline."""
        project = project_of(problem)
        run = self.run_reference(problem)
        tests = self._tests_for_answers(project, run)
        expected = self._expected(project, tests)
        builder = VerdictBuilder(Sample(problem.id, 0, ""))
        verdict = _verdict(run, project, expected, self._limits(problem), builder)
        if run.tests and not tests:
            return "all tests of the project are in its reference's own files, which no model sees; add hidden tests"
        if verdict.passed and (missing := _missing_tests(expected, tests)):
            return f"the expected test {quote(missing[0].name)} is in the reference's own files, which no model sees"
        # If the problem names its tests, others may fail. Otherwise the test command has to succeed as a whole.
        if verdict.passed and (project.expected_tests or run.execution.exit_code == 0):
            passes = exit_status.required_passes(project, run.output)
            return _Baseline(expected, forgery.has_summary(run), has_markers=_has_markers(problem, run), passes=passes)

        faults = _signs_of_a_fault(run, project, expected)
        cause = min(faults, default=verdict.outcome.replace("_", " "))
        if verdict.passed:
            cause = f"exit status {run.execution.exit_code}"
        elif tests and all(test.status is Status.SKIPPED for test in tests):
            cause = "every test is reported as skipped"
        elif (advice := self._reference_failure_advice(problem, cause)) is not None:
            cause += say("; ", advice)
        return shorten(say("the project's own reference fails here: ", cause, f"\n{verdict.detail or run.output}"))

    def _tests_for_answers(self, project: Project, reference: TestRun) -> Sequence[TestResult]:
        return own_tests.without_reference_tests(project, reference.tests)

    def _expected(self, project: Project, reference: Sequence[TestResult]) -> list[ExpectedTest]:
        return expected_from(project.expected_tests, reference)

    def _reference_failure_advice(self, problem: Problem, cause: str) -> str | None:
        if cause.endswith(" is missing") and problem.language is Language.PYTHON and self._context.python is None:
            return say("name an environment that has it with [[--python]]")
        return None

    def _untouched_baseline(self, problem: Problem) -> _Baseline:
        with self._locks[problem.hash]:
            if problem.hash not in self._untouched_baselines:
                project = project_of(problem)
                run = self.run_tests(problem, {})
                expected = expected_from(project.expected_tests, run.tests)
                has_all_tests = len(run.tests) >= len(expected)
                faults = frozenset(_signs_of_a_fault(run, project, expected, has_all_tests=has_all_tests))
                self._untouched_baselines[problem.hash] = _Baseline(expected, forgery.has_summary(run), faults)
        return self._untouched_baselines[problem.hash]

    def run_reference(self, problem: Problem, replaced: Mapping[str, str] | None = None) -> TestRun:
        """Run the tests with the reference solution, in which the files `replaced` have other texts."""
        return self.run_tests(problem, {**project_of(problem).reference, **(replaced or {})})

    def run_tests(self, problem: Problem, changed: Mapping[str, str], patched: Patched | None = None) -> TestRun:
        """Build and test the project with these files changed. `patched` says which are deleted or executable."""
        project, dependencies = project_of(problem), self.dependencies(problem)
        if patched is not None:
            project, changed = patched.apply_to(project, changed)
        changed = inline_tests.with_given_tests(project_of(problem), changed)
        project = exit_status.with_markers(problem, _with_corrected_runner(_with_node_modules(project)))
        command = project_command(project, changed, self._limits(problem))

        run = TestRun.of(self._run_with_tools(problem, command, dependencies))
        for marker in exit_status.markers(problem):
            run = replace(run, output=run.output.replace(marker, ""))
        return run

    def _run_with_tools(self, problem: Problem, command: Command, dependencies: Sequence[Dependency]) -> Execution:
        tools = shell_tools(self._python, naming_commands(self._context, problem))
        read_only = (*self._python.read_only, *tools.read_only, *([store.root()] if dependencies else []))
        env = {**tools.env, **store.environment(dependencies)}

        installed = WatchedPaths([tools.launchers.directory, *(dependency.directory for dependency in dependencies)])
        execution = self._context.run(replace(command, read_only=read_only, env=env))
        if installed.have_changed or any(dependency.state() is None for dependency in dependencies):
            raise JudgeError("the project's packages were deleted from the cache while its tests ran")
        return execution

    def _limits(self, problem: Problem) -> ResourceLimits:
        limits = problem.limits.apply(project_limits(self._context.limits))
        resources = tree_limits(self._context, project_of(problem).tree, limits.cpu_s, limits.memory_mb)
        return resources if problem.limits.processes is None else replace(resources, processes=problem.limits.processes)


def _has_markers(problem: Problem, run: TestRun) -> bool:
    return all(marker.encode() in run.execution.stderr for marker in exit_status.markers(problem))


def _with_node_modules(project: Project) -> Project:
    """The project with a build that first links its npm packages, unless its own commands find them."""
    linking = link_npm_packages(project)
    if not linking or "NODE_PATH" in f"{project.build} {project.test}":
        return project
    return replace(project, build=f"{linking}\n{project.build or ''}")


def _with_corrected_runner(project: Project) -> Project:
    """The project with a script for Exercism's Python track that tells a subtest from a method named ``test_case``.

    The script can't be corrected where it is written, because it is a part of each exercise's hash.
    """
    if (script := project.files.get("run_tests.py")) is None:
        return project
    stored = 'getattr(test, "test_case", test).id()  # of a subtest'
    corrected = "(test.test_case if isinstance(test, unittest.case._SubTest) else test).id()"
    return replace(project, files={**project.files, "run_tests.py": script.replace(stored, corrected)})


def _notes_on_edits(project: Project, files: Mapping[str, str], ignored_paths: Sequence[str]) -> Iterator[str]:
    """Lines for a failed answer's detail, about edits that may not have done what the model intended."""
    if ignored_paths:
        yield f"changes to the tests and their configuration were left out: {', '.join(ignored_paths)}"
    for path, text in inline_tests.with_given_tests(project, files).items():
        if dropped := recaps.dropped_definitions(text, project.text(path) or ""):
            names = ", ".join(dropped[:_MAX_NAMED])
            yield f"{path} no longer defines {names}; a code block replaces the whole file"


def project_limits(run_limits: Limits) -> Limits:
    """The limits for building and testing a project together, given the run's limits for a single program."""
    memory_mb = max(run_limits.compile_memory_mb, run_limits.memory_mb)
    return replace(run_limits, cpu_s=_BUILD_AND_TEST_S + run_limits.cpu_s, memory_mb=memory_mb)


def tree_limits(context: JudgeContext, tree: Tree, cpu_s: float, memory_mb: int) -> ResourceLimits:
    """The limits of a command that unpacks and tests `tree`. Those that are not given are a compiler's."""
    tmp_mb = _TMP_MB + sum(map(len, tree.files.values())) // MEBIBYTE
    return replace(context.compile_limits(), cpu_s=cpu_s, memory_mb=memory_mb, tmp_mb=tmp_mb, address_space=False)


def project_of(problem: Problem) -> Project:
    assert problem.project is not None
    return problem.project


def _store(baseline: _Baseline, directory: Path) -> None:
    stored = [baseline.expected, baseline.has_summary, baseline.has_markers, baseline.passes]
    (directory / _BASELINE_FILE).write_text(json.dumps(stored))


def _load(directory: Path) -> _Baseline:
    expected, has_summary, has_markers, passes = json.loads((directory / _BASELINE_FILE).read_bytes())
    return _Baseline([ExpectedTest(*test) for test in expected], has_summary, has_markers=has_markers, passes=passes)


def _verdict(
    run: TestRun, project: Project, expected: Sequence[ExpectedTest], limits: ResourceLimits, builder: VerdictBuilder
) -> Verdict:
    """The first that applies: not compiled, stopped by a limit, passed, report too long, no test ran, tests failed."""
    results = results_of(expected, run.tests)
    failed = [test for test in results if test.status is not Status.PASSED]
    none_ran = all(test.status is Status.MISSING for test in results)
    failure_reason = failure(run.execution, limits)  # (outcome, description); None if the commands succeeded
    output = _output_with_load_errors(run) if none_ran else run.output.strip()
    limit_line = ""  # a line about the limit that stopped the run
    if failure_reason is not None and run.execution.killed_by is not None:
        limit_line = f"the commands {failure_reason[1]}\n"

    is_not_compiled = (none_ran and messages.says_not_compiled(output)) or any(map(run.failed_builds.explains, failed))
    if not run.built or (is_not_compiled and not limit_line):
        errors = limit_line + messages.compiler_errors(output, project)
        return builder.build(Outcome.COMPILE_ERROR, compiled=False, detail=limit_line + output, errors=errors)

    build = partial(builder.build, compiled=True, cpu_s=run.execution.cpu_s, total=len(results))
    if failure_reason is not None and limit_line:
        return build(failure_reason[0], detail=limit_line + run.output, errors=limit_line, passed=0)
    if results and not failed:
        return build(Outcome.ACCEPTED, passed=len(results))
    if run.is_report_cut:
        return build(Outcome.OUTPUT_LIMIT, detail="the report of the tests is too long", passed=0)

    crash_outcome = Outcome.RUNTIME_ERROR if failure_reason is None else failure_reason[0]
    # The answer may have printed parts of the hidden tests, so feedback quotes only what the model has seen.
    editable = (project.text(path) or "" for path in project.paths() if project.is_editable(path))
    seen_by_model = "\n".join([builder.answer, *editable])
    if none_ran:
        detail = f"{messages.NO_TEST_REPORTED} (exit status {run.execution.exit_code})\n"
        errors = f"{messages.NO_TEST_REPORTED}\n{safe_exception_text(output, seen_by_model)}"
        return build(crash_outcome, detail=detail + output, errors=errors, passed=0)

    detail = _failure_details(failed, len(results))
    has_ended_early = any(test.status is Status.MISSING for test in failed)
    if has_ended_early:
        outcome = crash_outcome
        detail += f"\n\n{run.output}"
    elif messages.crash_exception(failed[0]):
        outcome = Outcome.RUNTIME_ERROR
    else:
        outcome = Outcome.WRONG_ANSWER
    if not has_ended_early and not all(test.message.strip() for test in failed):  # only the output can tell why
        detail += f"\n\n{run.output[-MAX_DETAIL_CHARS // 2 :]}"
    errors = messages.failed_tests(failed, len(results), seen_by_model)
    return build(outcome, detail=detail, errors=errors, passed=len(results) - len(failed))


def _failure_details(failed: Sequence[TestResult], total: int) -> str:
    """The failed tests with their messages, each shortened to its share of a verdict's detail."""
    detail = messages.failure_details(failed, total)
    if len(failed) == 1 or shorten(detail) == detail:
        return detail

    names = messages.failure_details([replace(test, message="") for test in failed], total)
    share = max(_MIN_MESSAGE_CHARS, (MAX_DETAIL_CHARS - 2 * len(names)) // min(len(failed), messages.MAX_NAMED))
    shortened = []
    for test in failed:
        first_line, _, rest = test.message.strip().partition("\n")  # failures are grouped by their first line
        first_line = messages.assertion_in(first_line, share // 2)
        shortened.append(replace(test, message=f"{first_line}\n{messages.assertion_in(rest, share - len(first_line))}"))
    detail = messages.failure_details(shortened, total)

    # With the runner's output, the text may still lose its middle, so it starts with the names alone.
    return "\n\n".join([names.replace("\n\n", "\n"), detail.partition("\n")[2]])


def _output_with_load_errors(run: TestRun) -> str:
    """The output of a run in which no expected test ran, with what its report says about the cause."""
    # A test file that can't be loaded is reported under a name that nobody expects.
    load_errors = [test.message for test in run.tests if test.status is Status.FAILED]
    output = "\n".join([*load_errors, run.output]).strip()
    is_xml = run.report.startswith("<")
    if run.failed_builds.packages:
        return "\n".join([output, *(f"FAIL {package} [build failed]" for package in run.failed_builds.packages)])
    if run.tests or is_xml:
        return output
    return f"{output}\n{run.report}".strip()


def _missing_tests(expected: Sequence[ExpectedTest], tests: Sequence[TestResult]) -> list[TestResult]:
    return [test for test in results_of(expected, tests) if test.status is Status.MISSING]


def _signs_of_a_fault(
    run: TestRun, project: Project, expected: Sequence[ExpectedTest], *, has_all_tests: bool = False
) -> set[str]:
    """Descriptions of the failures in a test run that the machine or the problem may have caused.

    A test that did not run counts only if the run succeeded, or if the report has as many tests as expected
    (`has_all_tests`). Otherwise the code under test may have aborted the run.
    """
    missing = messages.missing_names(f"{run.output}\n{run.report}")
    signs = {f"{quote(name)} is missing" for name in missing if not _answer_may_create(name, project)}
    if lacks_test_names(run.report):
        signs.add("cargo names no tests in its report; run it without -q")
    elif run.execution.exit_code == 0 and not run.tests:
        signs.add(_NO_REPORT_MESSAGE)
    elif run.execution.exit_code == 0 or has_all_tests:
        results = results_of(expected, run.tests)
        absent = (test for test in results if test.status in (Status.MISSING, Status.SKIPPED))
        signs |= {f"the test {quote(test.name)} is not run" for test in absent}
    return signs


def _mentions_report(project: Project) -> bool:
    """Whether any command or file of the project names the variable that has the report's path."""
    texts = (project.test, project.build, project.dependencies.setup, *map(project.text, project.paths()))
    return any("REPORT" in text for text in texts if text)


def _answer_may_create(missing: str, project: Project) -> bool:
    """Whether a module or header that was not found may be a file that the answer has to create."""
    last_names = {PurePosixPath(missing).stem, missing.rpartition(".")[2]}  # "b" for a/b.h, and for the module a.b
    parts = {name for path in project.editable for name in PurePosixPath(path).with_suffix("").parts}
    return missing.startswith(".") or not last_names.isdisjoint(parts)  # "./b" is an import from the project itself
