"""Implements `data prepare`: installs what a set's problems need in advance, so that a later run needs no network."""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from functools import cache

from halo_forge.cli import NOT_DONE
from halo_forge.cli.commands.tools import PrepareOptions
from halo_forge.cli.terminal import err, note, out, stoppable
from halo_forge.cli.typer_adapter import given_options
from halo_forge.errors import JudgeError, ToolchainError, pluralise, stop_if_cancelled
from halo_forge.judge.opening import OpenJudge, open_judge
from halo_forge.report.terminal.progress import Display
from halo_forge.runs.fields import Shard
from halo_forge.runs.session.dependencies import mark_unjudgeable
from halo_forge.runs.session.inputs import select_problems
from halo_forge.runs.spec import SetSettings
from halo_forge.tasks.base import NeedsSetUp
from halo_forge.tasks.dependencies import store
from halo_forge.tasks.dependencies.store import Dependency
from halo_forge.tasks.image_needs import require_tools
from halo_forge.tasks.registry import Tasks
from halo_forge.tasks.swe_bench import cache as instance_cache
from halo_forge.types import Problem
from halo_forge.types.events import REDRAW_S, Counted, Done


def prepare_set(options: PrepareOptions) -> int:
    """Prepare the dependencies of a set, with a line for each. Returns the exit status."""
    problem_set, settings = options.problem_set, SetSettings(**given_options(options, SetSettings.model_fields))
    with err().status(f"reading {problem_set}"):
        loaded_set = select_problems(problem_set, settings)
    if options.shard is not None:
        loaded_set = loaded_set.shard(*Shard.parse(options.shard))
    require_tools(loaded_set.problems, settings.verifier)
    with stoppable() as cancel, open_judge(settings.judge_config(), cancel) as local_judge:
        if options.fresh:
            local_judge.tasks.ignore_stored_checks()
        tasks, workers = local_judge.tasks, settings.worker_count
        set_up = tasks.set_up(loaded_set.problems, Display(err()))
        problems = mark_unjudgeable(loaded_set, set_up.faults).problems
        # SWE-bench instances are installed by checking them. Other problems list their dependencies.
        to_check = set(set_up.installed_by_check)
        check_results = _check_instances([problem for problem in problems if problem.id in to_check], tasks, workers)
        others = [item for item in problems if item.id not in to_check and isinstance(tasks.of(item), NeedsSetUp)]
        install_results = list(_install_dependencies(others, local_judge, cancel, fresh=options.fresh))
    outcomes = [*check_results, *install_results]
    if not outcomes:
        note(f"{problem_set} needs nothing prepared")
    elif not all(outcomes):
        note(f"{outcomes.count(False)} of {len(outcomes)} failed, so the problems that need them can't be judged")
    elif not install_results:
        note(f"{pluralise(len(outcomes), 'instance is', 'instances are')} ready, in {instance_cache.root()}")
    else:
        note(f"{pluralise(len(outcomes), 'dependency is', 'dependencies are')} ready, in {store.root()}")
    return 0 if all(outcomes) else NOT_DONE


def _check_instances(problems: Sequence[Problem], tasks: Tasks, workers: int) -> list[bool]:
    """Install and check the problems, and print a line for each. Returns whether each one can be judged."""

    def failure_reason(problem: Problem) -> str | None:
        try:
            if problem.fault is None:
                tasks.of(problem).check(problem)
        except JudgeError as error:
            return str(error).partition("\n")[0]
        return problem.fault

    outcomes: list[bool] = []
    with Display(err()) as display, ThreadPoolExecutor(workers) as threads:
        checks = [threads.submit(failure_reason, problem) for problem in problems]
        for problem, check in zip(problems, checks, strict=True):
            while not wait([check], REDRAW_S).done:
                display(Counted("instances", len(outcomes), len(checks), ", ".join(tasks.activities())))
            display(Done())  # so that the line is not printed into the bar
            fault = check.result()
            out().print(f"{problem.id}: {'ready' if fault is None else f'failed: {fault}'}", soft_wrap=True)
            outcomes.append(fault is None)
    return outcomes


def _install_dependencies(
    problems: Sequence[Problem], local_judge: OpenJudge, cancel: threading.Event, *, fresh: bool
) -> Iterator[bool]:
    """Install each dependency of the problems, print a line for it, and yield whether it succeeded."""
    for language in sorted({problem.language for problem in problems}):
        try:
            local_judge.prepare_once(language)
        except ToolchainError as error:
            out().print(f"{language}: failed: {error.fault}", soft_wrap=True)
            yield False
            continue
        of_language = [problem for problem in problems if problem.language is language]
        for dependency in local_judge.tasks.dependencies(of_language):
            yield _prepare_dependency(dependency, cancel, fresh=fresh)
            stop_if_cancelled(cancel)


def _prepare_dependency(dependency: Dependency, cancel: threading.Event, *, fresh: bool) -> bool:
    note_once = cache(note)

    def on_wait() -> None:
        note_once(f"{dependency.name}: waiting for another halo-forge process, which is preparing it")
        stop_if_cancelled(cancel)

    started = time.monotonic()
    with err().status(f"preparing {dependency.name}"):
        state = dependency.prepare(fresh=fresh, on_wait=on_wait)
    seconds = time.monotonic() - started
    status = f"failed: {state.remark}" if state.version is None else state.version
    why = f", because {state.remark}" if state.version and state.remark else ""  # a substitute was installed
    duration = f" ({seconds:.0f} s)" if seconds >= 1 else ""
    out().print(f"{dependency.name}: {status}{why}{duration}", soft_wrap=True)
    return state.version is not None
