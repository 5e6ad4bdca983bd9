"""Runs the tests of HEAD before any commit is tried. If none passes, `missing_requirements` helps to say why."""

from __future__ import annotations

import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

import psutil

from halo_forge._util.caching.cache import cache_path
from halo_forge.advice import say, say_all
from halo_forge.data.from_repo.commits.change import is_source
from halo_forge.data.from_repo.commits.nearby import files_that_ran
from halo_forge.data.from_repo.commits.packages.missing_requirements import (
    build_advice,
    missing_requirements,
    withheld_note,
)
from halo_forge.data.from_repo.commits.projects import ProjectFactory
from halo_forge.data.from_repo.commits.runners.suites import CommandSet
from halo_forge.data.from_repo.commits.trees import CommitFiles
from halo_forge.data.from_repo.commits.trials import RepeatedRun, best_run, run_repeated
from halo_forge.errors import UserError, pluralise, quote_path
from halo_forge.host import container_host, log_folder
from halo_forge.store.files import atomic_write, store_errors
from halo_forge.types import Problem
from halo_forge.types.events import Listener, Note, Waiting
from halo_forge.types.languages import Language
from halo_forge.types.project import Roles
from halo_forge.verifiers.frameworks.reports import Status

_MAX_SUITES = 3  # how many suites are tried at most to find one that works
_SHOWN_LINES = 12
_MIN_SAVED_CPU_S = 5.0  # leaving tests out could miss a regression, so it has to save more than this
_TIMED_FILES = 2  # the first may happen to have the slow tests
_IDLE_AFTER_S, _IDLE_CPU_SHARE = 40, 0.25  # tests below this CPU share for this long count as idle


@dataclass(frozen=True, slots=True)
class WorkingRunner:
    """A runner that works in the sandbox, and what its tests showed at HEAD.

    Attributes:
        commands: the commands with which the most tests passed.
        passing, failing: the names of the tests.
        cpu_s: the CPU time of building and running them.
        runs_all_tests: whether the whole suite judges each task, or only the tests near its change.
    """

    factory: ProjectFactory
    commands: CommandSet
    passing: frozenset[str]
    failing: frozenset[str]
    cpu_s: float
    runs_all_tests: bool


def run_head_tests(factory: ProjectFactory, files: CommitFiles, listener: Listener) -> WorkingRunner:
    """Compile the dependencies, and run the tests of the largest suite that works.

    Raises `UserError` if no test passes, because older commits are then unlikely to work either.
    """
    tree, suites = factory.with_generated(files.tree), factory.suites
    language = factory.language(path for path in files.own.files if is_source(path, Roles()))
    attempts: list[tuple[CommandSet, RepeatedRun]] = []
    for paths in suites.grouped(files.own, files.own.files)[:_MAX_SUITES] or [[]]:  # --test has no known test files
        if not (command_sets := suites.command_sets(files.own, paths, factory.roots(tree))):
            continue
        projects = [factory.of(tree, tree, tree, commands, Roles()) for commands in command_sets]  # with no change
        problems = [Problem("HEAD", "", language, project=project) for project in projects]
        listener(Waiting("preparing the dependencies"))
        factory.prepare(problems[0])
        listener(Waiting(f"running the tests with {suites.runner.name}"))
        run = partial(factory.quick_verifier.run_tests, changed={})
        with _warning_if_idle(listener):
            _, results = best_run(run, problems, rerun=None, repeats=0, may_fail=set())
        attempts += zip(command_sets, results, strict=False)
        if any(result.names(Status.PASSED) for _, result in attempts):
            break
    if not attempts:
        raise UserError(f"[[--tests]] selects no tests of {suites.runner.name}; name a directory that has some")

    commands, result = max(attempts, key=lambda pair: len(pair[1].names(Status.PASSED)))
    is_shown = not result.names(Status.PASSED) or result.names(Status.FAILED)
    log = _write_log((factory.key, suites.runner.name), attempts, log_folder() if is_shown else None)
    if not (passing := result.names(Status.PASSED)):
        # Report the attempt with the fullest build: the first one for Python, and otherwise the last one.
        result = attempts[0 if suites.runner.language is Language.PYTHON else -1][1]
        raise _no_test_passes_error(factory, files, result, log, listener)
    result = replace(result, cpu_s=result.cpu_s + factory.reused_build_s)
    for line in _notes(factory, files, commands, result, log):
        listener(Note(say("note: ", line)))

    may_select = suites.runner.selection is not None and not factory.request.spec.all_tests
    needed_s = result.cpu_s - _MIN_SAVED_CPU_S
    times = _times_of_short_files(factory, files, language, commands, files_that_ran(tree, paths, passing) or paths)
    selects = may_select and needed_s > 0 and any(cpu_s < needed_s for cpu_s in times)
    return WorkingRunner(factory, commands, passing, result.names(Status.FAILED), result.cpu_s, not selects)


def _times_of_short_files(
    factory: ProjectFactory, files: CommitFiles, language: Language, whole: CommandSet, paths: Sequence[str]
) -> Iterator[float]:
    """Run the shortest test files one by one, and yield each CPU time. A slow build or start costs them as much."""
    tree = factory.with_generated(files.tree)
    run = partial(factory.quick_verifier.run_tests, changed={})
    for path in sorted(paths, key=lambda path: len(tree.files[path]))[:_TIMED_FILES] if len(paths) > 1 else ():
        commands, *_ = factory.suites.command_sets(files.own, [path], factory.roots(tree), only=[path])
        project = factory.of(tree, tree, tree, replace(whole, test=commands.test), Roles())
        yield run_repeated(run, Problem("HEAD", "", language, project=project), rerun=None, repeats=0).cpu_s


@contextmanager
def _warning_if_idle(listener: Listener) -> Iterator[None]:
    """Tell the user if the tests mostly wait. They are not stopped, because some suites sleep on purpose."""
    before_s = _cpu_s_of_children()

    def warn_if_idle() -> None:
        if _cpu_s_of_children() - before_s < _IDLE_CPU_SHARE * _IDLE_AFTER_S and not _has_runnable_child():
            advice = say("if they wait for one of those, press Ctrl-C, and choose other tests with [[--tests]]")
            limits = say("the sandbox has no network, and no server but those of [[--database]]")
            listener(Note(say(f"note: the tests have hardly used a CPU for {_IDLE_AFTER_S} s; ", limits, "; ", advice)))

    timer = threading.Timer(_IDLE_AFTER_S, warn_if_idle)
    timer.start()
    try:
        yield
    finally:
        timer.cancel()


def _cpu_s_of_children() -> float:
    """The total CPU time of this process's descendants, including those that have exited."""
    this_process = psutil.Process()
    total_s = sum(this_process.cpu_times()[2:4])  # user and system time of the children that have ended
    for process in this_process.children(recursive=True):
        with suppress(psutil.Error):
            total_s += sum(process.cpu_times()[:4])  # its own times, and those of its ended children
    return total_s


def _has_runnable_child() -> bool:
    """Whether a child is running or waiting for a CPU. On a busy machine, low CPU time does not prove idleness."""
    for process in psutil.Process().children(recursive=True):
        with suppress(psutil.Error):
            if process.status() == psutil.STATUS_RUNNING:
                return True
    return False


def _notes(
    factory: ProjectFactory, files: CommitFiles, commands: CommandSet, run: RepeatedRun, log: Path
) -> Iterator[str]:
    tests = run.first.tests
    passed = sum(test.status is Status.PASSED for test in tests)
    where = "".join(f" in {quote_path(directory)}" for directory in commands.directories if directory)
    counts = f"{passed} of {pluralise(len(tests), 'test')}{where}"
    runner = factory.suites.runner.name
    yield f"{counts} of the newest commit passed in the sandbox, with {runner}, in {run.cpu_s:.1f} CPU seconds"
    if run.names(Status.FAILED):
        first_cause = list(missing_requirements(factory, files, run))[:1]
        yield say_all("; ", [f"no task uses the failing ones, whose output is in {log}", *first_cause])
        yield withheld_note(factory, files)
    if commands.build is None and (advice := build_advice(factory, files.own)):
        yield say("the compiled extensions are not built, so commits that change them make no tasks; ", advice)


def _no_test_passes_error(
    factory: ProjectFactory, files: CommitFiles, result: RepeatedRun, log: Path, listener: Listener
) -> UserError:
    if lines := [line[:200] for line in result.output().split("\n") if line.strip()][-_SHOWN_LINES:]:
        listener(Note("\n".join([f"{factory.suites.runner.name} ended with:", *(f"  {line}" for line in lines)])))
    listener(Note(say("note: ", withheld_note(factory, files))))
    cause = result.why_no_test_passes().partition("\n")[0].rstrip(".")
    spec = factory.request.spec
    is_installable = {"maven", "cmake"}.isdisjoint(factory.suites.runner.ecosystems)
    if result.is_truncated or result.first.execution.killed_by:
        advice = say("choose a part of the tests with [[--tests]]")
    elif container_host() is not None and not (spec.install or spec.python) and is_installable:
        advice = say("add [[--install]], which installs the project's packages for the container")
    else:
        fallback = say("if they pass in your shell, give that command with [[--test]]")
        advice = next(missing_requirements(factory, files, result), fallback)
    return UserError(
        f"no test of the newest commit passes in the sandbox: {cause}; ", advice, f" (whole output: {log})"
    )


def _write_log(key: object, tried: Sequence[tuple[CommandSet, RepeatedRun]], folder: Path | None) -> Path:
    """Write the commands and their output to `folder` or else the cache, because the set's folder may not exist."""
    file = cache_path("repositories", ("output", key)).with_suffix(".log")
    if folder is not None:
        file = folder / f"halo-forge-{file.stem[:12]}.log"
    parts = []
    for commands, result in tried:
        run = result.first
        failed = (f"{test.name}\n{test.message}" for test in run.tests if test.status is Status.FAILED)
        parts += [f"$ {commands.usage}", run.output, *failed, "" if run.tests else run.report]
    with store_errors(file, "make the cache writable"):
        file.parent.mkdir(parents=True, exist_ok=True)
        atomic_write(file, ["\n\n".join(parts).encode(errors="replace")])
    return file
