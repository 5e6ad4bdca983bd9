"""Checks a run's SWE-bench instances before it starts, and plans what has to be cloned, built and installed for them.

Only the first environment is built here, so that a machine that can build none is refused at once. The others are
built when an instance first needs them, so the first verdicts do not wait for the last environment. What fails here
becomes a `Problem.fault`, so that no model is asked about those instances.
"""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence

from halo_forge._util.cache import free_bytes
from halo_forge.dependencies.store import DependencyError
from halo_forge.errors import Cancelled, pluralise
from halo_forge.events import Listener, Note, waiting
from halo_forge.plan import Download
from halo_forge.project import Instance
from halo_forge.tasks.base import SetUp
from halo_forge.tasks.swe_bench import cache
from halo_forge.tasks.swe_bench.clones import VARIABLE as LOCAL_CLONES
from halo_forge.tasks.swe_bench.clones import lacking_locally, needs_cloning
from halo_forge.tasks.swe_bench.environments import Environment, require_rattler
from halo_forge.tasks.swe_bench.verifier import MAX_BUILDS, InstanceVerifier

# Averages over Verified: an instance's stored archives, and the time to install it and run its tests twice.
_INSTANCE_BYTES = 12e6
_INSTANCE_S = 30.0
_FIRST_BUILD_BYTES = 250e6  # conda-forge's index and the packages that most environments share


def prepare_instances(
    instances: Sequence[Instance],
    verifier: InstanceVerifier,
    listener: Listener,
    *,
    workers: int,
    builds: bool,
    dry_run: bool,
) -> SetUp:
    """See `halo_forge.tasks.base.NeedsSetUp.set_up`. A dry run still checks the user's own clones.

    Raises:
        UserError: the disk is too small.
    """
    cache.limit_bytes()  # a wrong value is refused before the work
    if builds and len(lacking := lacking_locally(instance.repository for instance in instances)) > 1:
        listener(Note(f"note: {LOCAL_CLONES} has no clone of {', '.join(lacking)}"))

    faults: dict[str, str] = {}
    environments: dict[Instance, Environment | None] = {}
    for instance in instances:
        try:
            environment = verifier.environment(instance)
            if builds and os.environ.get(LOCAL_CLONES):
                verifier.clone(instance)
            if builds and dry_run:
                verifier.refuse_known_fault(instance)
        except DependencyError as error:
            faults[instance.name] = str(error)
        else:
            environments[instance] = environment

    if builds and not dry_run:
        usable = list(environments)
        if build := _planned_build(usable, verifier, workers):
            size = f"about {(build.size_bytes or 0) / 1e9:.1f} GB"
            listener(Note(f"building {build.what}, once: {size} in {build.directory}"))
        try:
            faults |= _faults_before_the_first_success(usable, verifier, listener)
        except Cancelled:
            listener(Note("stopped: finished clones and downloads are kept; run the same command to resume"))
            raise
    return SetUp(faults, {one.name: one.version for one in environments.values() if one is not None})


def _faults_before_the_first_success(
    instances: Sequence[Instance], verifier: InstanceVerifier, listener: Listener
) -> dict[str, str]:
    """Clone and build for one instance after another, until that works. Returns why it failed for those before."""
    faults = {}
    for instance in instances:
        try:
            if not verifier.is_checked(instance):
                verifier.clone(instance)
            environment = verifier.environment(instance)
            if environment is not None and not environment.is_built:
                with waiting(listener, f"building the environment of {instance.name}"):
                    verifier.build(environment, instance)
            break
        except DependencyError as error:
            faults[instance.name] = str(error)
    return faults


def missing_downloads(instances: Sequence[Instance], verifier: InstanceVerifier, workers: int) -> Iterator[Download]:
    """What has to be cloned, built and installed before these instances can be judged.

    Raises:
        UserError: the disk is too small, or the package for building is missing.
    """
    where = str(cache.root())
    unchecked = [instance for instance in instances if not verifier.is_checked(instance)]
    for repository in dict.fromkeys(instance.repository for instance in unchecked):
        if needs_cloning(repository):
            yield Download(f"a clone of {repository}", None, where)
    if build := _planned_build(instances, verifier, workers):
        yield build
    for system in dict.fromkeys(map(verifier.system_packages, instances)):
        if system is not None and not system.is_built:
            yield Download(f"system packages ({', '.join(system.names)})", None, where)
    if unchecked:
        minutes = _minutes(len(unchecked) * _INSTANCE_S, min(workers, len(unchecked)))
        what = f"{pluralise(len(unchecked), 'instance')} to install and check (about {minutes} min)"
        yield Download(what, round(len(unchecked) * _INSTANCE_BYTES), where)


def _planned_build(instances: Sequence[Instance], verifier: InstanceVerifier, workers: int) -> Download | None:
    """The environments that are not built yet, if any. Raises `UserError` if they can't be built here."""
    needed = [verifier.environment(instance) for instance in instances]
    missing = [one for one in dict.fromkeys(needed) if one is not None and not one.is_built]
    if not missing:
        return None
    require_rattler()
    estimates = [environment.estimate() for environment in missing]
    size = sum(size for size, _ in estimates)
    if not (cache.root() / cache.CONDA_PACKAGES).exists():
        size += _FIRST_BUILD_BYTES
    waiting_instances = sum(environment in missing for environment in needed)
    what = f"{pluralise(len(missing), 'environment')} for {pluralise(waiting_instances, 'instance')}"

    total = size + waiting_instances * _INSTANCE_BYTES
    if total > (free := free_bytes(cache.root())):
        raise cache.CacheError(
            f"{what} need about {total / 1e9:.1f} GB, and {cache.root()} has room for {free / 1e9:.1f} GB; "
            "make room (halo-forge cache), set XDG_CACHE_HOME, or choose fewer with --limit"
        )
    minutes = _minutes(sum(seconds for _, seconds in estimates), min(workers, MAX_BUILDS, len(missing)))
    return Download(f"{what} (about {minutes} min)", round(size), str(cache.root()))


def _minutes(seconds: float, at_once: int) -> int:
    return max(1, round(seconds / at_once / 60))
