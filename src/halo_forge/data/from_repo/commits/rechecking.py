"""Reruns the tasks of a resumed set if the installed packages have changed, and warns of failures. None is removed."""

from __future__ import annotations

import hashlib
import os
import re
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

from halo_forge.data.from_repo.commits.log import Log
from halo_forge.data.from_repo.commits.maker import id_of
from halo_forge.data.from_repo.commits.packages.installing import Installer
from halo_forge.data.from_repo.commits.packages.missing_requirements import may_need_other_packages
from halo_forge.data.from_repo.commits.projects import ProjectFactory
from halo_forge.data.from_repo.commits.trees import TreeReader
from halo_forge.data.from_repo.folder import SetFolder
from halo_forge.errors import JudgeError, pluralise
from halo_forge.problems import load_problems
from halo_forge.tasks.dependencies.store import DependencyError
from halo_forge.types import Problem
from halo_forge.types.events import Counted, Listener, Note
from halo_forge.types.project import Tree

_LOCK_FILE = re.compile(r"(?:^|/)(?:package-lock\.json|pnpm-lock\.yaml|yarn\.lock|go\.sum|Cargo\.lock|pom\.xml)$")
_MAX_LISTED_TASKS = 5


def installed_versions(factories: Sequence[ProjectFactory], head: Tree) -> dict[str, str]:
    """The versions of the Python packages, by name. For other languages, the hash of each lock file, by its path."""
    versions = factories[0].judge.packages  # they share one judge
    if any(factory.suites.runner.ecosystems for factory in factories):
        for path in filter(_LOCK_FILE.search, head.files):
            versions[path] = hashlib.sha256(head.files[path]).hexdigest()[:16]
    return versions


def reinstall_packages(
    folder: SetFolder, installer: Installer, factories: Sequence[ProjectFactory], log: Log, trees: TreeReader
) -> None:
    """Install the packages of the stored tasks that have their own, for another machine or an emptied cache."""
    by_ecosystems = {factory.suites.runner.ecosystems: factory for factory in factories}
    for entry in log.entries:
        ecosystems, digest = folder.with_own_packages.get(id_of(entry), ((), None))
        if digest is not None and ecosystems in by_ecosystems:
            with suppress(DependencyError):  # the installer has said why
                installer.install(by_ecosystems[ecosystems], trees.of(entry.hash).tree, entry, digest)


def recheck_tasks(
    folder: SetFolder,
    factory: ProjectFactory,
    old_versions: Mapping[str, str],
    new_versions: Mapping[str, str],
    listener: Listener,
) -> None:
    """If the package versions differ, retry the commits whose tests did not run, and rerun the stored tasks."""
    if old_versions == new_versions:
        return
    folder.forget(may_need_other_packages)
    changed = sorted(name for name, version in old_versions.items() if new_versions.get(name) != version)
    if not changed or not folder.problems:
        return
    others = f" and {pluralise(len(changed) - 1, 'other')}" if len(changed) > 1 else ""
    listener(Note(f"note: {changed[0]}{others} changed since the set was made, so its tasks are tested again"))
    if failing := list(_failing_task_ids(folder, factory, listener)):
        listed = ", ".join(failing[:_MAX_LISTED_TASKS]) + (", …" if len(failing) > _MAX_LISTED_TASKS else "")
        what = f"the real change of {pluralise(len(failing), 'task')} no longer passes ({listed})"
        listener(Note.warning(f"{what}; they stay in the set, but get no verdict with these packages"))


def _failing_task_ids(folder: SetFolder, factory: ProjectFactory, listener: Listener) -> Iterator[str]:
    def fails(problem: Problem) -> bool:
        factory.prepare(problem)
        try:
            factory.verifier.check_reference(problem)
        except JudgeError:
            return True
        return False

    problems = load_problems(os.path.abspath(folder.path)).problems
    with ThreadPoolExecutor(factory.request.spec.worker_count, "checking") as pool:
        for done, (problem, has_failed) in enumerate(zip(problems, pool.map(fails, problems), strict=True), 1):
            listener(Counted("stored tasks", done, len(problems)))
            if has_failed:
                yield problem.id
