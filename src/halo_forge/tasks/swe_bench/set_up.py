"""Clones the repositories and builds the environments of a run's SWE-bench instances before the run starts.

What fails for some instances becomes their `Problem.fault`, so that no model is asked about them.
"""

from __future__ import annotations

import os
from collections.abc import Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor, as_completed

from halo_forge._util.cache import free_bytes
from halo_forge.dependencies.store import DependencyError
from halo_forge.errors import pluralise
from halo_forge.events import Counted, Done, Listener, Note, waiting
from halo_forge.plan import Download
from halo_forge.project import Instance
from halo_forge.tasks.base import SetUp
from halo_forge.tasks.swe_bench import cache
from halo_forge.tasks.swe_bench.clones import VARIABLE as LOCAL_CLONES
from halo_forge.tasks.swe_bench.clones import needs_cloning
from halo_forge.tasks.swe_bench.environments import Environment, require_rattler
from halo_forge.tasks.swe_bench.verifier import InstanceVerifier

_INSTANCE_BYTES = 12e6  # the stored archives of an instance, on average over Verified
_MAX_BUILDS = 4  # at the same time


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
    faults: dict[str, str] = {}
    needs: dict[Environment, list[Instance]] = {}
    for instance in instances:
        try:
            pins = verifier.recipe(instance).pins
            if builds and (not dry_run or os.environ.get(LOCAL_CLONES)):
                _clone(instance, verifier, listener)
        except DependencyError as error:
            faults[instance.name] = str(error)
            continue
        if pins is not None:
            needs.setdefault(Environment(pins), []).append(instance)
    if builds and not dry_run:
        for environment, why in _build(list(needs), len(instances), verifier, listener, workers).items():
            faults |= {instance.name: why for instance in needs[environment]}
    return SetUp(faults, {environment.name: environment.version for environment in needs})


def _clone(instance: Instance, verifier: InstanceVerifier, listener: Listener) -> None:
    if needs_cloning(instance.repository) and not verifier.has_failed(instance.repository):
        with waiting(listener, f"cloning {instance.repository}"):
            verifier.clone(instance)
    else:
        verifier.clone(instance)


def estimate(environments: Iterable[Environment]) -> tuple[float, float]:
    """The bytes and the seconds that building these environments takes, roughly."""
    estimates = [environment.estimate() for environment in environments]
    return sum(size for size, _ in estimates), sum(seconds for _, seconds in estimates)


def missing_downloads(instances: Sequence[Instance], verifier: InstanceVerifier, workers: int) -> list[Download]:
    """What `prepare_instances` would clone and build for these instances.

    Raises:
        UserError: the disk is too small, or the package for building is missing.
    """
    repositories = dict.fromkeys(instance.repository for instance in instances)
    downloads = [
        Download(f"a clone of {name}", None, str(cache.root())) for name in repositories if needs_cloning(name)
    ]
    pins = dict.fromkeys(verifier.recipe(instance).pins for instance in instances)
    environments = (Environment(one) for one in pins if one is not None)
    if missing := [environment for environment in environments if not environment.is_built]:
        require_rattler()
        what, size, minutes = _planned_build(missing, len(instances), workers)
        downloads.append(Download(f"{what}, built in about {minutes} min", round(size), str(cache.root())))
    return downloads


def _planned_build(missing: Sequence[Environment], instances: int, workers: int) -> tuple[str, float, int]:
    """What has to be built, in words, with its bytes and minutes. Raises `CacheError` if the disk is too small."""
    size, seconds = estimate(missing)
    size += instances * _INSTANCE_BYTES
    what = f"{pluralise(len(missing), 'environment')} for {pluralise(instances, 'instance')}"
    if size > (free := free_bytes(cache.root())):
        raise cache.CacheError(
            f"{what} need about {size / 1e9:.1f} GB, and {cache.root()} has room for {free / 1e9:.1f} GB; "
            "make room (halo-forge cache), set XDG_CACHE_HOME, or choose fewer with --limit"
        )
    return what, size, max(1, round(seconds / min(workers, _MAX_BUILDS, len(missing)) / 60))


def _build(
    environments: Sequence[Environment], instances: int, verifier: InstanceVerifier, listener: Listener, workers: int
) -> dict[Environment, str]:
    """Build the environments that are missing. Returns why some of them failed."""
    missing = [environment for environment in environments if not environment.is_built]
    failed: dict[Environment, str] = {}
    if not missing:
        return failed
    at_once = min(workers, _MAX_BUILDS, len(missing))
    what, size, minutes = _planned_build(missing, instances, workers)
    listener(Note(f"building {what}, once: about {size / 1e9:.1f} GB and {minutes} min, in {cache.root()}"))
    try:
        with ThreadPoolExecutor(at_once) as threads:
            builds = {threads.submit(verifier.build, environment): environment for environment in missing}
            listener(Counted("environments", 0, len(missing)))
            try:
                for done, build in enumerate(as_completed(builds), 1):
                    try:
                        build.result()
                    except DependencyError as error:
                        failed[builds[build]] = str(error)
                    listener(Counted("environments", done, len(missing)))
            finally:
                threads.shutdown(wait=False, cancel_futures=True)
    finally:
        listener(Done())
    return failed
