"""Checks the dependencies of a run's problems, and lists their versions. Only ``data prepare`` installs them."""

from __future__ import annotations

import os
from collections.abc import Mapping
from dataclasses import replace

from halo_forge.advice import say
from halo_forge.errors import pluralise
from halo_forge.problems.base import ProblemSet
from halo_forge.tasks.dependencies import store
from halo_forge.tasks.dependencies.store import DependencyError
from halo_forge.tasks.registry import Tasks, kind_of
from halo_forge.types.events import Listener, Note


def mark_unavailable(problems: ProblemSet) -> ProblemSet:
    """Set `Problem.fault` (why it cannot be judged) on each problem that needs a package that failed to install."""
    judgeable = (problem for problem in problems.problems if problem.fault is None)
    faults = {problem.id: fault for problem in judgeable if (fault := kind_of(problem).known_fault(problem))}
    if not faults:
        return problems
    return problems.keeping(mark_unjudgeable(problems, faults, allow_all=True).problems)


def mark_unjudgeable(problems: ProblemSet, faults: Mapping[str, str], *, allow_all: bool = False) -> ProblemSet:
    """Give problems their `faults`, by id. Raises `DependencyError` if every problem gets one, unless `allow_all`."""
    if not faults:
        return problems
    if len(faults) == len(problems.problems) and not allow_all:
        raise DependencyError(next(iter(faults.values())))
    marked = (replace(p, fault=faults[p.id]) if p.id in faults else p for p in problems.problems)
    return replace(problems, problems=tuple(marked))


def dependency_versions(
    tasks: Tasks, problems: ProblemSet, listener: Listener, python: str | None = None
) -> dict[str, str]:
    """The dependencies' versions by name, for the ``tools`` setting. Raises `DependencyError` if one is missing."""
    needed = list(tasks.dependencies(problems.problems))
    is_description = " " in problems.source and not os.path.exists(problems.source)  # of rows, or of a plug-in
    options = () if python is None else (say("[[--python]]"), python)  # a project's setup is built for one environment
    versions = store.versions(needed, "SET" if is_description else problems.source, *options)
    states = ((dependency.name, dependency.state()) for dependency in needed)
    # An installed dependency has a remark only if its download failed, and Debian's package took its place.
    if replaced := [name for name, state in states if state is not None and state.remark]:
        subject = pluralise(len(replaced), "dependency is", "dependencies are")
        listener(Note(f"note: {subject} Debian's: {replaced[0]} is {versions[replaced[0]]}"))
    return versions
