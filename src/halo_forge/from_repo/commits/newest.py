"""Runs the tests of the newest commit. If none passes, it says what the output shows that the sandbox lacks."""

from __future__ import annotations

import os
import re
import shlex
import shutil
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from importlib.metadata import distributions
from pathlib import Path

from halo_forge._util.cache import cache_path
from halo_forge._util.text import NO_NETWORK
from halo_forge.dependencies.installed import ECOSYSTEMS
from halo_forge.errors import UserError, pluralise, quote, quote_path
from halo_forge.events import Listener, Note, Waiting
from halo_forge.from_repo.commits import builds
from halo_forge.from_repo.commits.change import is_source
from halo_forge.from_repo.commits.projects import Projects
from halo_forge.from_repo.commits.runners import PYTEST
from halo_forge.from_repo.commits.suites import Commands
from halo_forge.from_repo.commits.trees import NOT_CHECKED_OUT, CommitFiles
from halo_forge.from_repo.commits.trials import Trial, best_trial, in_only_some, with_status
from halo_forge.project import Roles, Tree
from halo_forge.store.files import atomic_write, store_errors
from halo_forge.tasks.project.expected import expected_from
from halo_forge.tasks.project.messages import missing_names
from halo_forge.tasks.project.reports import Status
from halo_forge.types import Problem

REPEATS = 3  # a test that passes by chance would fail right answers
_MOST_SUITES = 3  # that are tried until one works
_SHOWN_LINES = 12
_NOT_IN_CACHE = re.compile(r"disabled by GOPROXY=off|in offline mode|--offline was specified|FULLY_DISCONNECTED")
_DENIED = re.compile(r"Permission denied|EACCES")
_PATH = re.compile(r"[\w.@+-]+(?:/[\w.@+-]+)*\.\w+")
_MOST_READ = 200_000  # characters of an output


@dataclass(frozen=True, slots=True)
class Newest:
    """What the tests of the newest commit showed.

    Attributes:
        commands: the way in which most of them passed.
        passing, failing: the names of the tests in the first run.
        flaky: those of `passing` that failed, or were lost in a crash, when they were repeated.
    """

    commands: Commands
    passing: frozenset[str]
    failing: frozenset[str]
    flaky: frozenset[str]


def try_newest(projects: Projects, files: CommitFiles, listener: Listener, *, repeats: int) -> Newest:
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
        run = partial(projects.verifier.run_tests, changed={})
        tried += zip(ways, best_trial(run, [(one, None) for one in problems], repeats, set())[1], strict=False)
        if any(trial.names(Status.PASSED) for _, trial in tried):
            break
    if not tried:
        raise UserError(f"--tests selects no tests of {suites.runner.name}; name a directory that has some")

    commands, trial = max(tried, key=lambda pair: len(pair[1].names(Status.PASSED)))
    log = _keep_output(projects.key, tried)
    if not (passing := trial.names(Status.PASSED)):
        # The last way builds the most, but Python's last way is that without its build.
        trial = tried[0 if suites.runner is PYTEST else -1][1]
        raise _failure(projects, files, trial, log, listener)
    for line in _notes(projects, files, commands, trial, log):
        listener(Note(f"note: {line}"))
    expected = expected_from((), trial.first.tests)
    failed_again = frozenset[str]().union(*(with_status(Status.FAILED, expected, again) for again in trial.repeats))
    # A test that every repetition lacks has the time in its name.
    failed_again |= in_only_some([with_status(Status.MISSING, expected, again) for again in trial.repeats])
    failing = trial.names(Status.FAILED)
    return Newest(commands, passing, failing, (passing - failing) & failed_again)


def _notes(projects: Projects, files: CommitFiles, commands: Commands, trial: Trial, log: Path) -> Iterator[str]:
    tests = trial.first.tests
    passed = sum(test.status is Status.PASSED for test in tests)
    where = "".join(f" in {quote_path(directory)}" for directory in commands.directories if directory)
    counts = f"{passed} of {pluralise(len(tests), 'test')}{where}"
    yield f"{counts} of the newest commit passed in the sandbox, in {trial.cpu_s:.1f} CPU seconds"
    if trial.names(Status.FAILED):
        yield "; ".join(
            [f"no task uses the failing ones, whose output is in {log}", *_lacks(projects, files, trial)][:2]
        )
    if commands.build is None and (advice := _build_advice(projects, files.own)):
        yield f"the compiled extensions are not built, so commits that change them make no tasks; {advice}"


def _failure(projects: Projects, files: CommitFiles, trial: Trial, log: Path, listener: Listener) -> UserError:
    if lines := [line[:200] for line in trial.output().split("\n") if line.strip()][-_SHOWN_LINES:]:
        listener(Note("\n".join([f"{projects.suites.runner.name} ended with:", *(f"  {line}" for line in lines)])))
    cause = trial.why_no_test_passes().partition("\n")[0].rstrip(".")
    advice = "choose a part of the tests with --tests" if trial.is_cut or trial.first.execution.killed_by else None
    advice = advice or next(_lacks(projects, files, trial), "give another command with --test")
    return UserError(f"no test of the newest commit passes in the sandbox: {cause}; {advice} (whole output: {log})")


def _keep_output(key: str, tried: Sequence[tuple[Commands, Trial]]) -> Path:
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


def _lacks(projects: Projects, files: CommitFiles, trial: Trial) -> Iterator[str]:
    """What the sandbox lacks, as far as the output of a failure names it, each with its remedy."""
    output, root = f"{trial.output()}\n{trial.first.report}"[:_MOST_READ], projects.request.root
    missing = sorted(missing_names(output))
    for path, why in files.lacking.items():
        if re.search(rf"(?<![\w-]){re.escape(Path(path).name)}(?![\w-])", output):
            yield f"{quote_path(path)} {why}"
    if not trial.first.built and (advice := _build_advice(projects, files.own)):
        yield advice
    own = {name for one in projects.suites.runner.ecosystems for name in ECOSYSTEMS[one].own_names(files.own)}
    if not own.isdisjoint(missing):
        yield "the tests need a built or installed copy of this project, which is hidden because it has the fixes"
    for path in dict.fromkeys(map(os.path.normpath, _PATH.findall(output))):
        is_installed = not {"node_modules", "site-packages", ".."}.isdisjoint(path.split("/"))
        if path not in files.tree.files and not is_installed and os.path.isfile(root / path) and trial.first.built:
            yield f"git does not track {quote_path(path)}, so no task has it; make it in a command of --test"
    if os.geteuid() == 0 and (denied := _DENIED.search(output)):
        yield f"the sandbox of root runs as another user, and it says {denied[0]!r}; make the packages readable for all"
    if _NOT_IN_CACHE.search(output):
        yield "the package manager's cache lacks a package, and nothing is downloaded; run the tests once in the clone"
    if NO_NETWORK.search(output):
        yield "the tests use a network, and the sandbox has none"
    for name in missing:
        if "/" not in name and (program := shutil.which(name)) is not None and f"{name}: " in output:
            yield f"the sandbox does not show {quote_path(program)}; install {name} below /usr"
        else:
            yield f"{quote(name)} is missing; install the dependencies of the tests"
    yield from (f"{quote_path(path)} {why}" for path, why in files.lacking.items() if why == NOT_CHECKED_OUT)


def _build_advice(projects: Projects, tree: Tree) -> str | None:
    """How to install what building the extensions of a Python project lacks; ``None`` if it lacks nothing."""
    python = projects.judge.context.python
    if python is None or projects.suites.runner is not PYTEST or builds.extension_build(tree, ".") is None:
        return None
    # `packages` leaves out the installers.
    tools = {one.name: one.version for one in distributions(name="setuptools", path=list(python.directories))}
    if not (missing := builds.missing_build_requirements(tree, {**tools, **(python.packages or {})})):
        return None
    return f"building the project needs more in its environment, so run there: pip install {shlex.join(missing)}"
