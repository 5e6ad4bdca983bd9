"""Runs the tests of the newest commit. If none passes, it says why, with the help of `lacks`."""

from __future__ import annotations

import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

import psutil

from halo_forge._util.cache import cache_path
from halo_forge.data.from_repo.commits.change import is_source
from halo_forge.data.from_repo.commits.missing_requirements import build_advice, what_lacks, withheld
from halo_forge.data.from_repo.commits.projects import Projects
from halo_forge.data.from_repo.commits.suites import Commands
from halo_forge.data.from_repo.commits.trees import CommitFiles
from halo_forge.data.from_repo.commits.trials import Trial, best_trial
from halo_forge.errors import UserError, pluralise, quote_path
from halo_forge.store.files import atomic_write, store_errors
from halo_forge.tasks.project.reports import Status
from halo_forge.types import Problem
from halo_forge.types.events import Listener, Note, Waiting
from halo_forge.types.languages import Language
from halo_forge.types.project import Roles

_MOST_SUITES = 3  # that are tried until one works
_SHOWN_LINES = 12
_WAITING_S, _WAITING_SHARE = 40, 0.25  # tests that use less of a CPU for so long mostly wait


@dataclass(frozen=True, slots=True)
class HeadTestRun:
    """What the tests of the newest commit showed.

    Attributes:
        commands: the way in which most of them passed.
        passing, failing: the names of the tests.
        cpu_s: the CPU time of building and running them.
    """

    commands: Commands
    passing: frozenset[str]
    failing: frozenset[str]
    cpu_s: float


def try_newest(projects: Projects, files: CommitFiles, listener: Listener) -> HeadTestRun:
    """Compile the dependencies, and run the tests of the largest suite that works.

    Raises:
        UserError: no test passes, so that no older commit is likely to work either.
    """
    tree, suites = projects.with_generated(files.tree), projects.suites
    language = projects.language(path for path in files.own.files if is_source(path, Roles()))
    tried: list[tuple[Commands, Trial]] = []
    for paths in suites.largest(files.own)[:_MOST_SUITES] or [[]]:
        if not (ways := suites.ways(files.own, paths, projects.roots(tree))):
            continue
        problems = [Problem("HEAD", "", language, project=projects.of(tree, tree, tree, way, Roles())) for way in ways]
        listener(Waiting("preparing the dependencies"))
        projects.prepare(problems[0])
        listener(Waiting(f"running the tests with {suites.runner.name}"))
        run = partial(projects.quick_verifier.run_tests, changed={})
        with _noting_a_wait(listener):
            tried += zip(ways, best_trial(run, [(one, None) for one in problems], 0, set())[1], strict=False)
        if any(trial.names(Status.PASSED) for _, trial in tried):
            break
    if not tried:
        raise UserError(f"--tests selects no tests of {suites.runner.name}; name a directory that has some")

    commands, trial = max(tried, key=lambda pair: len(pair[1].names(Status.PASSED)))
    log = _keep_output((projects.key, suites.runner.name), tried)
    if not (passing := trial.names(Status.PASSED)):
        # The last way builds the most, but Python's last way is that without its build.
        trial = tried[0 if suites.runner.language is Language.PYTHON else -1][1]
        raise _failure(projects, files, trial, log, listener)
    trial = replace(trial, cpu_s=trial.cpu_s + projects.reused_build_s)
    for line in _notes(projects, files, commands, trial, log):
        listener(Note(f"note: {line}"))
    return HeadTestRun(commands, passing, trial.names(Status.FAILED), trial.cpu_s)


@contextmanager
def _noting_a_wait(listener: Listener) -> Iterator[None]:
    """Tell the user if the tests mostly wait. They are not stopped, because some suites sleep on purpose."""
    before_s = _cpu_s_of_children()

    def look() -> None:
        if _cpu_s_of_children() - before_s < _WAITING_SHARE * _WAITING_S and not _a_child_wants_a_cpu():
            advice = "if they wait for one of those, press Ctrl-C, and choose other tests with --tests"
            lacks = "the sandbox has no network, and halo-forge starts no database or other server"
            listener(Note(f"note: the tests have hardly used a CPU for {_WAITING_S} s; {lacks}; {advice}"))

    timer = threading.Timer(_WAITING_S, look)
    timer.start()
    try:
        yield
    finally:
        timer.cancel()


def _cpu_s_of_children() -> float:
    """The CPU time of all that this process has started, also of what has ended."""
    own = psutil.Process()
    total_s = sum(own.cpu_times()[2:4])
    for process in own.children(recursive=True):
        with suppress(psutil.Error):
            total_s += sum(process.cpu_times()[:4])
    return total_s


def _a_child_wants_a_cpu() -> bool:
    """On a busy machine, tests that compute get little CPU time too."""
    for process in psutil.Process().children(recursive=True):
        with suppress(psutil.Error):
            if process.status() == psutil.STATUS_RUNNING:
                return True
    return False


def _notes(projects: Projects, files: CommitFiles, commands: Commands, trial: Trial, log: Path) -> Iterator[str]:
    tests = trial.first.tests
    passed = sum(test.status is Status.PASSED for test in tests)
    where = "".join(f" in {quote_path(directory)}" for directory in commands.directories if directory)
    counts = f"{passed} of {pluralise(len(tests), 'test')}{where}"
    runner = projects.suites.runner.name
    yield f"{counts} of the newest commit passed in the sandbox, with {runner}, in {trial.cpu_s:.1f} CPU seconds"
    if trial.names(Status.FAILED):
        yield "; ".join(
            [f"no task uses the failing ones, whose output is in {log}", *what_lacks(projects, files, trial)][:2]
        )
        yield withheld(projects, files)
    if commands.build is None and (advice := build_advice(projects, files.own)):
        yield f"the compiled extensions are not built, so commits that change them make no tasks; {advice}"


def _failure(projects: Projects, files: CommitFiles, trial: Trial, log: Path, listener: Listener) -> UserError:
    if lines := [line[:200] for line in trial.output().split("\n") if line.strip()][-_SHOWN_LINES:]:
        listener(Note("\n".join([f"{projects.suites.runner.name} ended with:", *(f"  {line}" for line in lines)])))
    listener(Note(f"note: {withheld(projects, files)}"))
    cause = trial.why_no_test_passes().partition("\n")[0].rstrip(".")
    advice = "choose a part of the tests with --tests" if trial.is_cut or trial.first.execution.killed_by else None
    advice = advice or next(
        what_lacks(projects, files, trial), "if they pass in your shell, give that command with --test"
    )
    return UserError(f"no test of the newest commit passes in the sandbox: {cause}; {advice} (whole output: {log})")


def _keep_output(key: object, tried: Sequence[tuple[Commands, Trial]]) -> Path:
    """Write the commands and their output to a file in the cache, because the set's folder may not exist."""
    file = cache_path("repositories", ("output", key)).with_suffix(".log")
    parts = []
    for commands, trial in tried:
        failed = (f"{test.name}\n{test.message}" for test in trial.first.tests if test.status is Status.FAILED)
        parts += [f"$ {commands.usage}", trial.first.output, *failed, "" if trial.first.tests else trial.first.report]
    with store_errors(file):
        file.parent.mkdir(parents=True, exist_ok=True)
        atomic_write(file, ["\n\n".join(parts).encode(errors="replace")])
    return file
