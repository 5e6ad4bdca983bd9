"""Judges a patch for an instance of SWE-bench, after checking that the instance can be trusted on this machine.

An instance is trusted if its gold patch (the reference solution) passes here, and the empty patch does not. Both run
once, when the instance is installed, and the cache keeps the outcome.
"""

from __future__ import annotations

import json
import re
import threading
import time
from collections import defaultdict
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, nullcontext
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from halo_forge._util.scripts import shell_script
from halo_forge._util.speedups import speedups_enabled
from halo_forge.answers.edits.changes import BadEdit
from halo_forge.errors import JudgeError, UserError, closest, convert_errors, pluralise, quote, stop_if_cancelled
from halo_forge.sandbox.base import ResourceLimits
from halo_forge.tasks.dependencies.store import DependencyError
from halo_forge.tasks.patches import change_files
from halo_forge.tasks.swe_bench import cache, checkout, logs, predictions, script
from halo_forge.tasks.swe_bench.archives import Archives, KnownArchive, cached_archives, known_archives
from halo_forge.tasks.swe_bench.checkout import BYTECODE, FILES, GIT, LAYER, InstanceTools
from halo_forge.tasks.swe_bench.clones import Clone, needs_cloning, open_clone
from halo_forge.tasks.swe_bench.environments import InstanceEnvironment
from halo_forge.tasks.swe_bench.predictions import AppliedPatch
from halo_forge.tasks.swe_bench.recipes import Recipe, recipe_of
from halo_forge.tasks.swe_bench.sources import is_pinned
from halo_forge.tasks.swe_bench.system_packages import SystemPackages
from halo_forge.types import Execution, JSONObject, Outcome, Sample, Verdict
from halo_forge.types.events import with_elapsed_time
from halo_forge.types.project import Instance
from halo_forge.verifiers.base import JudgeContext, VerdictBuilder, failure, shorten
from halo_forge.verifiers.frameworks import messages
from halo_forge.verifiers.frameworks.reports import Status, TestResult
from halo_forge.version import JUDGE_REVISION, __version__

_MAX_BUILDS = 4  # the most environments that are built at the same time
_FORMAT = 3  # increase it when the stored archives or the check change
_EMPTY_PATCH = "the patch is empty"
_CHECK_FILE = "check.json"
_TIME_FACTOR, _SPARE_S = 10, 55.0  # an answer's CPU time: this multiple of gold's, plus these seconds and --time-limit
_INSTALL_FACTOR = 3  # an answer that is installed again also gets this multiple of the first installation's CPU time
_MIN_SIMILARITY = 0.9  # a high threshold for "did you mean", because the names of tests share most of their path
_SHOWN_OUTPUT = 1500  # characters from the end of the log
_SAYS_PASSED = re.compile(r"\b[1-9]\d* passed\b|^OK\b", re.M)  # in the last line of pytest or unittest


@dataclass(frozen=True, slots=True)
class Prepared:
    """An instance with everything that runs it."""

    instance: Instance
    recipe: Recipe
    tools: InstanceTools
    directory: Path  # its entry in the cache, where its archives are stored

    @property
    def script(self) -> str:
        return script.script_of(self.instance, self.recipe)

    def git(self) -> bytes:
        """The archive of the commit's git directory."""
        return (self.directory / GIT).read_bytes()

    def archives(self, *, with_bytecode: bool = True) -> dict[str, bytes]:
        """The files that `checkout.UNPACK` needs."""
        archives = {name: (self.directory / name).read_bytes() for name in (GIT, FILES, LAYER)}
        if with_bytecode and speedups_enabled() and (self.directory / BYTECODE).exists():
            archives[FILES] += (self.directory / BYTECODE).read_bytes()  # unpack.sh reads concatenated archives
        return archives

    def reinstalls(self, applied: AppliedPatch) -> bool:
        """Whether the script's install command runs for these changes."""
        is_editable_install = " -e " in (self.recipe.install or "")
        return not is_editable_install or applied.affects_build or not speedups_enabled()


@dataclass(frozen=True, slots=True)
class _Run:
    """One run of an instance's script."""

    execution: Execution
    limits: ResourceLimits
    log: str
    statuses: dict[str, Status]  # of all tests in the log, by name
    failed: list[TestResult]  # the expected tests that did not pass, including missing ones
    missing: list[str]  # the names of those that are not in the log
    exit_status: int | None  # of the test command; None if it did not end
    bytecode: bytes  # a tar archive, if it was asked for


class InstanceVerifier:
    """Judges instances. Safe to use from several threads at once."""

    def __init__(self, context: JudgeContext) -> None:
        self._context = context
        self._locks = defaultdict[object, threading.Lock](threading.Lock)
        self._errors: dict[object, str] = {}  # cached, so that a slow failure is not repeated for each sample
        self._user_tools_by_repository: dict[str, InstanceTools] = {}  # used with --python
        self._checked_again: set[Instance] | None = None  # None unless stored checks are ignored
        self._builds = threading.Semaphore(_MAX_BUILDS)
        self._activities: list[tuple[str, float]] = []  # the description and start time of each slow operation

    def verify(self, instance: Instance, sample: Sample) -> Verdict:
        """Apply the sample's patch to a fresh tree, run the tests, and return the verdict."""
        prepared, gold_s = self.checked(instance)
        builder = VerdictBuilder(sample)
        if not (patch := predictions.patch_in(sample)).strip():
            return builder.build(Outcome.NO_CODE, compiled=False, detail=_EMPTY_PATCH, errors=_EMPTY_PATCH)
        run_limits = self._context.limits
        cpu_s = min(checkout.OFFICIAL_TIMEOUT_S, round(_TIME_FACTOR * gold_s) + _SPARE_S) + run_limits.cpu_s
        try:
            applied = predictions.apply(patch, prepared.git(), prepared.tools)
            ignored_paths = predictions.belonging_to_tests(instance, prepared.script, applied)
            applied = applied.without(ignored_paths)
            if prepared.reinstalls(applied):
                cpu_s += round(_INSTALL_FACTOR * _read_check(prepared.directory).get("install_s", 0))
            run = _test(prepared, applied, checkout.with_cpu(cpu_s, run_limits.memory_mb))
        except BadEdit as error:
            return builder.build(Outcome.BAD_EDIT, compiled=False, detail=str(error), errors=str(error))
        verdict = _verdict(instance, run, builder)
        if not ignored_paths:
            return verdict
        note = shorten(f"changes to the tests and their configuration were left out: {', '.join(ignored_paths)}")
        return replace(verdict, detail=f"{verdict.detail}\n{note}".strip())

    def tick(self) -> None:
        """Raise `Cancelled` if the judge was cancelled. Slow work outside the sandbox calls it."""
        stop_if_cancelled(self._context.cancel)

    def activities(self) -> list[str]:
        """The running slow operations, each with its elapsed time, because a build prints nothing for minutes."""
        return [with_elapsed_time(what, time.monotonic() - started) for what, started in self._activities.copy()]

    def recipe(self, instance: Instance) -> Recipe:
        """How an instance is installed and tested. Raises `DependencyError` if that is not known."""
        if logs.reader_of(instance) is None:
            known = ", ".join(f"parse_log_{name}" for name in ("pytest", "django", "sympy"))
            raise DependencyError(f"there is no reader for the log format {quote(instance.log_parser)}; try {known}")
        return recipe_of(instance, has_environment=self._context.python is not None)

    def environment(self, instance: Instance) -> InstanceEnvironment | None:
        """The environment of an instance, built or not; ``None`` if it is the user's. Raises like `recipe`."""
        pins = self.recipe(instance).pins
        return None if pins is None else InstanceEnvironment(pins)

    def system_packages(self, instance: Instance) -> SystemPackages | None:
        """The system packages of an instance, installed or not; ``None`` if it has none. Raises like `recipe`."""
        return SystemPackages.installed_by(self.recipe(instance).pre_install)

    def clone(self, instance: Instance) -> Clone:
        """The clone of an instance's repository, with its commit. Raises `DependencyError` if either is unavailable."""
        cloning = self._doing(f"cloning {instance.repository}") if needs_cloning(instance.repository) else nullcontext()
        with self._locked_with_cached_error(instance.repository), cloning:
            clone = open_clone(instance.repository, self.tick)
        clone.require(instance.commit)
        return clone

    def missing_archives(self, instance: Instance) -> list[KnownArchive]:
        """The archives that an instance is known to need, and that the cache lacks. Raises like `recipe`."""
        known, pins = known_archives(instance), self.recipe(instance).pins
        if not known or pins is None or not pins.is_trusted:
            return []
        cached = {file.name for file in cached_archives(instance.repository)}
        return [archive for archive in known if archive.name not in cached]

    def fetch_archives(self, instance: Instance) -> None:
        """Get the `missing_archives`, which needs no clone or environment. One `DependencyError` names all failures."""
        may_download = not self._context.serves_clients
        archives = Archives(instance.repository, self.tick, may_download, is_public=True)
        failures = []
        for archive in self.missing_archives(instance):
            try:
                with self._locked_with_cached_error(archive), self._doing(f"downloading {archive.name}"):
                    if archive in self.missing_archives(instance):  # unless another thread was first
                        archives.fetch(archive.urls, partial(self._expects, instance, archive))
            except DependencyError as error:
                failures.append(f"{archive.urls[0]} is missing: {error}")
        if failures:
            why = "; ".join([*failures, *archives.advice()])
            raise DependencyError(f"{instance.repository} can't be built: {why}")

    def _expects(self, instance: Instance, archive: KnownArchive, sha256: str) -> bool:
        if sha256 == archive.sha256:
            return True
        # A fork may pin another hash. Check that only in an existing clone: the download is more likely an error page.
        return not needs_cloning(instance.repository) and is_pinned(self.clone(instance), instance.commit, sha256)

    def build(self, environment: InstanceEnvironment | SystemPackages, instance: Instance) -> None:
        """Build a part of the environment that `instance` needs, unless it is built or has failed before."""
        with self._locked_with_cached_error(environment), ExitStack() as building:
            if not environment.is_built:
                building.enter_context(self._builds)
                building.enter_context(self._doing(f"building the environment of {instance.name}"))
            environment.build(self.tick)

    def is_checked(self, instance: Instance) -> bool:
        """Whether the cache has the outcome of an instance's check. Nothing is cloned or built to find out."""
        return self._stored_check(instance) is not None

    def refuse_known_fault(self, instance: Instance) -> None:
        """Raise `DependencyError` if an earlier check has found that the instance can't be trusted here."""
        check = self._stored_check(instance)
        if check is not None and check["fault"] is not None:
            raise DependencyError(check["fault"].partition("\n")[0])

    def _stored_check(self, instance: Instance) -> JSONObject | None:
        environment = self.environment(instance)
        if self._checked_again is not None or (environment is not None and not environment.is_built):
            return None
        directory = self._directory(instance)
        return _read_check(directory) if cache.is_complete(directory) else None

    def ignore_stored_checks(self) -> None:
        """From now on, install and check each instance again at its first use."""
        self._checked_again = set()

    def checked(self, instance: Instance) -> tuple[Prepared, float]:
        """An instance that is installed and can be trusted, and the CPU time of its tests with the gold patch.

        Raises:
            JudgeError: it can't be installed, its gold patch fails, or the empty patch passes.
        """
        with convert_errors(UserError, to=JudgeError), self._locked_with_cached_error(instance):
            prepared = self._prepared(instance)
            rechecked = self._checked_again
            fresh = rechecked is not None and instance not in rechecked
            cache.ensure(prepared.directory, partial(self._install_and_check, prepared), self.tick, fresh=fresh)
            if rechecked is not None:
                rechecked.add(instance)
        check = _read_check(prepared.directory)
        if check["fault"] is not None:
            raise JudgeError(check["fault"])
        return prepared, check["cpu_s"]

    @contextmanager
    def _locked_with_cached_error(self, key: object) -> Iterator[None]:
        """Let one thread at a time work on `key`, and repeat its first `DependencyError` for all later ones."""
        with self._locks[key]:
            if key in self._errors:
                raise DependencyError(self._errors[key])
            try:
                yield
            except DependencyError as error:
                self._errors[key] = str(error)
                raise

    @contextmanager
    def _doing(self, activity: str) -> Iterator[None]:
        entry = (activity, time.monotonic())
        self._activities.append(entry)
        try:
            yield
        finally:
            self._activities.remove(entry)

    def _prepared(self, instance: Instance) -> Prepared:
        environment = self.environment(instance)
        if environment is None:
            tools = self._user_tools(instance)
        else:
            if not self.is_checked(instance):
                self.fetch_archives(instance)
            self.build(environment, instance)
            if (system := self.system_packages(instance)) is not None:
                self.build(system, instance)
            tools = InstanceTools.built(self._context, environment, system)
        return Prepared(instance, self.recipe(instance), tools, self._directory(instance))

    def _directory(self, instance: Instance) -> Path:
        """The instance's entry in the cache. Build the environment first: the key includes its missing packages."""
        recipe = self.recipe(instance)
        packages: object
        if recipe.pins is None:
            python = self._context.python
            assert python is not None
            packages = (python.executable, python.version, python.packages)
        else:
            left_out, system = InstanceEnvironment(recipe.pins).left_out(), self.system_packages(instance)
            packages = (left_out, system, recipe.pins.blas)
        content = (instance, instance.gold, instance.test_patch, instance.pass_to_pass, instance.script, recipe)
        judge = (__version__, JUDGE_REVISION, _FORMAT)
        machine = (*judge, self._context.sandbox.tier, self._context.limits.memory_mb, packages)
        return cache.entry("instance", (content, machine))

    def _user_tools(self, instance: Instance) -> InstanceTools:
        clone = self.clone(instance)
        with self._locks[instance.repository]:
            if instance.repository not in self._user_tools_by_repository:
                tools = InstanceTools.from_user_python(self._context, clone, instance.commit)
                self._user_tools_by_repository[instance.repository] = tools
        return self._user_tools_by_repository[instance.repository]

    def _install_and_check(self, prepared: Prepared, directory: Path) -> None:
        instance = prepared.instance
        clone = self.clone(instance)
        with self._doing(f"installing {instance.name}"):
            install_s = checkout.install(clone, instance.commit, prepared.recipe, prepared.tools, directory)
        with self._doing(f"checking {instance.name}"):
            fault, cpu_s = self._check(prepared)
            if fault is not None:  # it is kept for good, and a test may have failed by chance
                fault, cpu_s = self._check(prepared)
        if fault is not None:
            if left_out := prepared.tools.left_out():
                fault += f"\nall packages that could not be installed: {', '.join(left_out)}"
            for archive in directory.glob("*.tar*"):
                archive.unlink()
        (directory / _CHECK_FILE).write_text(json.dumps({"fault": fault, "cpu_s": cpu_s, "install_s": install_s}))

    def _check(self, prepared: Prepared) -> tuple[str | None, float]:
        """Why an instance can't be trusted, if so, and the CPU time of its tests."""
        instance, builder = prepared.instance, VerdictBuilder(Sample("", 0, ""))
        limits = checkout.with_cpu(checkout.OFFICIAL_TIMEOUT_S, self._context.limits.memory_mb)
        gold_s = None  # the CPU time with the gold patch, if there is one
        if instance.gold.strip():
            try:
                applied = predictions.apply(instance.gold, prepared.git(), prepared.tools)
                gold, verdict = self._test_gold(prepared, applied, limits)
            except BadEdit as error:
                return f"the gold patch fails here: {error}", 0.0
            if not verdict.passed:
                return (f"the gold patch fails here: {_why_gold_fails(prepared, gold, verdict)}\n{verdict.detail}", 0.0)
            if gold.bytecode:
                test_files = script.patched_paths([instance.test_patch, prepared.script])
                checkout.store_bytecode(gold.bytecode, {*applied.changes, *test_files}, prepared.directory)
            gold_s = _effective_cpu_s(gold.execution)
            limits = replace(limits, cpu_s=min(limits.cpu_s, _TIME_FACTOR * gold_s + _SPARE_S))  # the bug may be a loop
        empty_run = _test(prepared, AppliedPatch({}, {}), limits)
        if _verdict(instance, empty_run, builder).passed:
            return "the empty patch passes here, so the tests do not show whether the issue is fixed", 0.0
        if gold_s is not None:
            return None, gold_s
        # Without a gold patch, the run with the empty patch has to show that the tests work here.
        broken = [test for test in empty_run.failed if test.name not in instance.fail_to_pass]
        if broken or not empty_run.statuses:
            why = f"{quote(broken[0].name)}: {broken[0].status}" if broken else messages.NO_TEST_REPORTED
            fault = f"the record has no gold patch, and its tests do not work here without one ({why})"
            return "; ".join([fault, *_missing_requirements(prepared, empty_run)]), 0.0
        if empty_run.missing and _expects_unknown_test(instance, empty_run):
            return _why_not_run(prepared, empty_run, advice="; correct its name"), 0.0
        return None, _effective_cpu_s(empty_run.execution)

    def _test_gold(self, prepared: Prepared, applied: AppliedPatch, limits: ResourceLimits) -> tuple[_Run, Verdict]:
        """Run the tests with the gold patch. If it adds a dependency, download that and run them again."""
        wheels = checkout.WheelFetcher(prepared.tools.environment, prepared.instance.repository, self.tick)
        while True:
            run = _test(prepared, applied, limits, keeps_bytecode=True)
            verdict = _verdict(prepared.instance, run, VerdictBuilder(Sample("", 0, "")))
            if verdict.passed or not wheels.fetch_missing(run.execution.stderr):
                return run, verdict


def _read_check(directory: Path) -> JSONObject:
    check: JSONObject = json.loads((directory / _CHECK_FILE).read_bytes())
    return check


def _similar_test(instance: Instance, run: _Run) -> str | None:
    """A test that has run, and has nearly the same name as the first missing one."""
    missing = run.missing[0]
    candidates = (name for name in _unexpected_tests(instance, run) if not missing.startswith(f"{name}::"))
    return closest(missing, candidates, _MIN_SIMILARITY)


def _expects_unknown_test(instance: Instance, run: _Run) -> bool:
    """Whether the first test that is missing in the run without a patch does not exist.

    A test is missing there too if its file imports what only the fix defines. That shows as a failure under another
    name, which is not like the test's.
    """
    has_other_failure = any(run.statuses[name] is Status.FAILED for name in _unexpected_tests(instance, run))
    return not has_other_failure or _similar_test(instance, run) is not None


def _unexpected_tests(instance: Instance, run: _Run) -> list[str]:
    return sorted(run.statuses.keys() - {*instance.fail_to_pass, *instance.pass_to_pass})


def _test(prepared: Prepared, applied: AppliedPatch, limits: ResourceLimits, *, keeps_bytecode: bool = False) -> _Run:
    skipped = None if prepared.reinstalls(applied) else prepared.recipe.install
    adapted = script.adapted(prepared.script, without=skipped)
    files = {**prepared.archives(), **change_files(applied.changes), "eval.sh": adapted.encode(errors="replace")}
    shell = shell_script(__package__, checkout.ENTER, checkout.UNPACK, "verifier.sh")
    execution = prepared.tools.run(shell, "1" if keeps_bytecode else "", files=files, limits=limits)
    # The result has a line for each stage that was reached: "unpacked", "changed", "ended STATUS". Bytecode follows.
    if not execution.result:
        raise JudgeError(f"the tree could not be made: {execution.failure_reason}")
    first_stages = len(b"unpacked\nchanged\n")  # the answer can write over these, but cannot remove them
    if len(execution.result) < first_stages:
        raise BadEdit(f"the patch's files can't be written: {execution.failure_reason}")
    ending, _, bytecode = execution.result[first_stages:].partition(b"\n")
    digits = ending.removeprefix(b"ended ")
    exit_status = int(digits) if digits.isdigit() and len(digits) <= 3 else None
    log = script.with_official_paths(execution.stdout.decode(errors="replace"))
    statuses = logs.read_log(prepared.instance, log)
    failed = logs.not_passed(prepared.instance, statuses)
    missing = [test.name for test in failed if test.status is Status.MISSING]
    return _Run(execution, limits, log, statuses, failed, missing, exit_status, bytecode if keeps_bytecode else b"")


def _effective_cpu_s(execution: Execution) -> float:
    """The CPU time of a run, or more if its tests mostly wait, because the wall-time limit is derived from it."""
    return max(execution.cpu_s, (execution.wall_s - execution.kept_waiting_s) / _TIME_FACTOR)


def _verdict(instance: Instance, run: _Run, builder: VerdictBuilder) -> Verdict:
    total, execution = len(instance.fail_to_pass) + len(instance.pass_to_pass), run.execution
    build = partial(builder.build, compiled=True, cpu_s=execution.cpu_s, total=total)
    output = (run.log.strip() or execution.stderr.decode(errors="replace").strip())[-_SHOWN_OUTPUT:]
    if execution.killed_by is not None and (limit := failure(execution, run.limits)) is not None:
        outcome, how = limit
        return build(outcome, detail=f"the tests {how}\n{output}", errors=f"the tests {how}", passed=0)
    if len(run.missing) == total:
        detail = f"{messages.NO_TEST_REPORTED}\n{output}"
        if messages.says_not_compiled(output):
            return builder.build(Outcome.COMPILE_ERROR, compiled=False, detail=detail, errors=messages.NO_TEST_REPORTED)
        return build(Outcome.RUNTIME_ERROR, detail=detail, errors=messages.NO_TEST_REPORTED, passed=0)
    if run.failed:
        detail = f"{messages.failure_details(run.failed, total)}\n\n{output}"
        errors = messages.failed_tests(run.failed, total, builder.answer)
        return build(Outcome.WRONG_ANSWER, detail=detail, errors=errors, passed=total - len(run.failed))
    # As in the official grader: do not trust a log without failures if the test command itself failed.
    if run.exit_status is None or (run.exit_status != 0 and Status.FAILED not in run.statuses.values()):
        how = "did not end" if run.exit_status is None else f"ended with exit status {run.exit_status}"
        detail = f"the test command {how}, although its output reports no failure"
        return build(Outcome.RUNTIME_ERROR, detail=f"{detail}\n{output}", errors=detail, passed=0)
    return build(Outcome.ACCEPTED, passed=total)


def _why_gold_fails(prepared: Prepared, run: _Run, verdict: Verdict) -> str:
    """One line, with what the tests lacked here, or else with the likely mistake if it lies in the record."""
    if not run.statuses and _SAYS_PASSED.search(run.log):
        return "the log says that tests passed, but names none of them; check log_parser (pytest needs -rA)"
    if verdict.outcome is not Outcome.WRONG_ANSWER:
        return "; ".join([verdict.detail.partition("\n")[0], *_missing_requirements(prepared, run)])

    failed = f"{pluralise(len(run.failed), 'test does', 'tests do')} not pass, such as {run.failed[0].name!r}"
    test_files = script.patched_paths([prepared.instance.test_patch])
    if run.missing and test_files and test_files.isdisjoint(script.patched_paths([prepared.script])):
        return f"{failed}; the eval_script has to apply the test patch itself"
    if len(run.missing) == len(run.failed):
        return _why_not_run(prepared, run)
    return "; ".join([failed, *_missing_requirements(prepared, run)])


def _why_not_run(prepared: Prepared, run: _Run, advice: str = "") -> str:
    """Why the first missing test did not run. The record is blamed only if nothing was lacking here."""
    if lacking := _missing_requirements(prepared, run):
        return "; ".join([f"the test {run.missing[0]!r} did not run", *lacking])
    if (similar := _similar_test(prepared.instance, run)) is not None:
        advice = f"; did you mean {similar!r}?"
    return f"the record expects the test {run.missing[0]!r}, which is never run{advice}"


def _missing_requirements(prepared: Prepared, run: _Run) -> list[str]:
    environment = prepared.tools.environment
    return logs.missing_requirements(run.log, [] if environment is None else environment.left_out())
