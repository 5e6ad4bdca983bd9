"""Checks a run's SWE-bench instances before it starts, and plans what has to be cloned, built and installed for them.

Only the known archives and the first environment are fetched here, so that a machine that can't get them is refused at
once. The other environments are built when an instance first needs them, so the first verdicts do not wait for the last
one. What fails here becomes a `Problem.fault`, so that no model is asked about those instances.
"""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from contextlib import nullcontext
from dataclasses import dataclass
from statistics import fmean

from halo_forge._util.caching.cache import free_bytes
from halo_forge._util.text import format_bytes
from halo_forge.advice import say
from halo_forge.errors import Cancelled, UserError, pluralise
from halo_forge.tasks.base import SetUp
from halo_forge.tasks.dependencies.store import DependencyError
from halo_forge.tasks.swe_bench import archives, cache, costs
from halo_forge.tasks.swe_bench.clones import VARIABLE as LOCAL_CLONES
from halo_forge.tasks.swe_bench.clones import missing_local_clones, needs_cloning
from halo_forge.tasks.swe_bench.costs import Cost
from halo_forge.tasks.swe_bench.environments import InstanceEnvironment, require_rattler
from halo_forge.tasks.swe_bench.verifier import InstanceVerifier
from halo_forge.types.events import Listener, Note, waiting
from halo_forge.types.plan import Download
from halo_forge.types.project import Instance

_MIN_ANNOUNCED_CPU_S = 60.0  # a shorter set-up is not announced, unless it has several steps


@dataclass(frozen=True, slots=True)
class _Step:
    """A part of the set-up, with its estimated cost."""

    what: str
    cost: Cost
    verdict_s: float | None = None  # for instances, the mean CPU time of judging a patch afterwards


def prepare_instances(
    instances: Sequence[Instance], verifier: InstanceVerifier, listener: Listener, *, builds: bool, dry_run: bool
) -> SetUp:
    """See `halo_forge.tasks.base.NeedsSetUp.set_up`. A dry run still checks the user's own clones and archives.

    Raises:
        UserError: the disk is too small.
    """
    cache.limit_bytes()  # called only to reject an invalid limit before any work starts
    if builds and len(missing := missing_local_clones(instance.repository for instance in instances)) > 1:
        listener(Note(f"note: {LOCAL_CLONES} has no clone of {', '.join(missing)}"))

    faults: dict[str, str] = {}
    environments: dict[Instance, InstanceEnvironment | None] = {}
    for instance in instances:
        try:
            environment = verifier.environment(instance)
            if builds and os.environ.get(LOCAL_CLONES):
                verifier.clone(instance)
            if builds and dry_run:
                verifier.refuse_known_fault(instance)
                if os.environ.get(archives.VARIABLE) and not verifier.is_checked(instance):
                    verifier.fetch_archives(instance)
        except DependencyError as error:
            faults[instance.name] = str(error)
        else:
            environments[instance] = environment

    if builds and not dry_run:
        try:
            faults |= _fetch_archives(list(environments), verifier, listener)
            usable_instances = [instance for instance in environments if instance.name not in faults]
            _announce(usable_instances, verifier, listener)
            faults |= _build_first_environment(usable_instances, verifier, listener)
        except Cancelled:
            listener(Note("stopped: finished clones and downloads are kept; [[run the same command]] to resume"))
            raise
    return SetUp(faults, {env.name: env.version for env in environments.values() if env is not None})


def _fetch_archives(instances: Sequence[Instance], verifier: InstanceVerifier, listener: Listener) -> dict[str, str]:
    """Get the archives that the instances are known to need. Returns why that failed, by instance."""
    faults = {}
    for instance in instances:
        if (missing := verifier.missing_archives(instance)) and not verifier.is_checked(instance):
            try:
                with waiting(listener, f"downloading {', '.join(archive.name for archive in missing)}"):
                    verifier.fetch_archives(instance)
            except DependencyError as error:
                faults[instance.name] = str(error)
    return faults


def _announce(instances: Sequence[Instance], verifier: InstanceVerifier, listener: Listener) -> None:
    """Say what the set-up will cost, unless it is quick. Raises like `_remaining_steps`."""
    steps = _remaining_steps(instances, verifier)
    total = sum((step.cost for step in steps), Cost())
    if len(steps) > 1 or total.cpu_s >= _MIN_ANNOUNCED_CPU_S:
        cost = f"about {format_bytes(total.size_bytes)} in {cache.root()}, and {_duration(total.cpu_s)} of CPU time"
        listener(Note(say("setting up, once: ", "; ".join(step.what for step in steps), f". That takes {cost}")))


def _build_first_environment(
    instances: Sequence[Instance], verifier: InstanceVerifier, listener: Listener
) -> dict[str, str]:
    """Clone and build for one instance after another, until one succeeds. Returns the earlier failures by name."""
    faults = {}
    for instance in instances:
        try:
            if not verifier.is_checked(instance):
                cloning = waiting(listener, f"cloning {instance.repository}")
                with cloning if needs_cloning(instance.repository) else nullcontext():
                    verifier.clone(instance)
            environment = verifier.environment(instance)
            if environment is not None and not environment.is_built:
                with waiting(listener, f"building the environment of {instance.name}"):
                    verifier.build(environment, instance)
            break
        except DependencyError as error:
            faults[instance.name] = str(error)
    return faults


def missing_downloads(instances: Sequence[Instance], verifier: InstanceVerifier) -> Iterator[Download]:
    """What has to be cloned, built and installed to judge these instances. Raises like `_remaining_steps`."""
    where = str(cache.root())
    unchecked = [instance for instance in instances if not verifier.is_checked(instance)]
    for archive in dict.fromkeys(needed for instance in unchecked for needed in verifier.missing_archives(instance)):
        yield Download(f"the archive {archive.urls[0]}", None, where)
    for repository in dict.fromkeys(instance.repository for instance in unchecked):
        if needs_cloning(repository):
            yield Download(f"a clone of {repository}", None, where)
    for step in _remaining_steps(instances, verifier):
        later = "" if step.verdict_s is None else f", then {_duration(step.verdict_s)} for each verdict"
        what = f"{step.what} (about {_duration(step.cost.cpu_s)} of CPU time{later})"
        yield Download(what, round(step.cost.size_bytes), where)


def _remaining_steps(instances: Sequence[Instance], verifier: InstanceVerifier) -> list[_Step]:
    """What is left to build and to install for these instances.

    Raises:
        UserError: something has to be built, and the disk is too small or the package for building is missing.
    """
    steps = list(_pending_builds(instances, verifier))
    has_builds = bool(steps)
    if unchecked := [instance for instance in instances if not verifier.is_checked(instance)]:
        what = f"{pluralise(len(unchecked), 'instance')} to install and check"
        cost = sum(map(costs.check_cost, unchecked), Cost())
        steps.append(_Step(what, cost, fmean(map(costs.verdict_seconds, unchecked))))
    if has_builds:
        require_rattler()
        needed, free = sum(step.cost.size_bytes for step in steps), free_bytes(cache.root())
        if needed > free:
            raise UserError(
                f"setting up {pluralise(len(instances), 'instance')} needs about {needed / 1e9:.1f} GB, and "
                f"{cache.root()} has room for {free / 1e9:.1f} GB; "
                "make room (halo-forge cache), set XDG_CACHE_HOME, or choose fewer with [[--limit]]"
            )
    return steps


def _pending_builds(instances: Sequence[Instance], verifier: InstanceVerifier) -> Iterator[_Step]:
    estimates = costs.BuildEstimator()
    needed = [env for env in map(verifier.environment, instances) if env is not None and not env.is_built]
    if missing := list(dict.fromkeys(needed)):
        what = f"{pluralise(len(missing), 'environment')} for {pluralise(len(needed), 'instance')}"
        yield _Step(what, sum((estimates.environment(env.pins) for env in missing), Cost()))
    systems = dict.fromkeys(map(verifier.system_packages, instances))
    if unbuilt := [system for system in systems if system is not None and not system.is_built]:
        names = sorted({name for system in unbuilt for name in system.obtainable})
        yield _Step(f"the system packages {', '.join(names)}", sum(map(estimates.system_packages, unbuilt), Cost()))


def _duration(seconds: float) -> str:
    if seconds < 120:
        return f"{seconds:.0f} s"
    return f"{seconds / 60:.0f} min" if seconds < 7200 else f"{seconds / 3600:.1f} h"
