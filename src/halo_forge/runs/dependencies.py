"""Checks the dependencies of a run's problems, and lists their versions. Only ``data prepare`` installs them."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from halo_forge.errors import pluralise
from halo_forge.problems.base import ProblemSet
from halo_forge.problems.findings import caveats_of
from halo_forge.tasks.dependencies import store
from halo_forge.tasks.dependencies.store import DependencyError
from halo_forge.tasks.registry import Tasks, kind_of
from halo_forge.types import Problem
from halo_forge.types.events import Listener, Note


def mark_unavailable(problems: ProblemSet) -> ProblemSet:
    """Set `Problem.fault` (why it cannot be judged) on each problem that needs a package that failed to install."""
    marked = tuple(map(_with_known_fault, problems.problems))
    if all(new is old for new, old in zip(marked, problems.problems, strict=True)):
        return problems
    outdated_caveats = caveats_of(problems.findings, problems.problems)
    other_caveats = (caveat for caveat in problems.caveats if caveat not in outdated_caveats)
    return replace(problems, problems=marked, caveats=(*other_caveats, *caveats_of(problems.findings, marked)))


def _with_known_fault(problem: Problem) -> Problem:
    fault = kind_of(problem).known_fault(problem) if problem.fault is None else None
    return problem if fault is None else replace(problem, fault=fault)


def mark_unjudgeable(problems: ProblemSet, faults: Mapping[str, str], *, allow_all: bool = False) -> ProblemSet:
    """Mark problems as unjudgeable (`faults` maps ids to reasons). If that is all, it may raise `DependencyError`."""
    if not faults:
        return problems
    if len(faults) == len(problems.problems) and not allow_all:
        raise DependencyError(next(iter(faults.values())))
    marked = (replace(p, fault=faults[p.id]) if p.id in faults else p for p in problems.problems)
    return replace(problems, problems=tuple(marked))


def dependency_versions(tasks: Tasks, problems: ProblemSet, listener: Listener) -> dict[str, str]:
    """The dependencies' versions by name, for the ``tools`` setting. Raises `DependencyError` if one is missing."""
    needed = list(tasks.dependencies(problems.problems))
    versions = store.versions(needed, problems.source)
    states = ((dependency.name, dependency.state()) for dependency in needed)
    # An installed dependency has a remark only if its download failed, and Debian's package took its place.
    if replaced := [name for name, state in states if state is not None and state.remark]:
        subject = pluralise(len(replaced), "dependency is", "dependencies are")
        listener(Note(f"note: {subject} Debian's, in other versions: {replaced[0]} is {versions[replaced[0]]}"))
    return versions
