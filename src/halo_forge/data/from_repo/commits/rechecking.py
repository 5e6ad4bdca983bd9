"""Checks a stored set again, as far as a change of the installed packages requires. No task is ever removed."""

from __future__ import annotations

import hashlib
import os
import re
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor

from halo_forge.data.from_repo.commits.projects import Projects
from halo_forge.data.from_repo.folder import SetFolder
from halo_forge.data.from_repo.screening import Reason
from halo_forge.errors import JudgeError, pluralise
from halo_forge.problems import load_problems
from halo_forge.types import Problem
from halo_forge.types.events import Counted, Listener, Note
from halo_forge.types.project import Tree

_PINS_VERSIONS = re.compile(r"(?:^|/)(?:package-lock\.json|pnpm-lock\.yaml|yarn\.lock|go\.sum|Cargo\.lock|pom\.xml)$")
_MOST_NAMED = 5  # tasks


def installed_versions(projects: Projects, newest: Tree) -> dict[str, str]:
    """The versions of Python's packages. For other languages, the hash of each file that pins them stands for them."""
    versions = projects.judge.packages
    if projects.suites.runner.ecosystems:
        for path in filter(_PINS_VERSIONS.search, newest.files):
            versions[path] = hashlib.sha256(newest.files[path]).hexdigest()[:16]
    return versions


def check_again(
    folder: SetFolder, projects: Projects, earlier: Mapping[str, str], now: Mapping[str, str], listener: Listener
) -> None:
    """Let the commits be tried again that may have lacked a package, and test the tasks that may have lost one."""
    if earlier == now:
        return
    folder.forget(Reason.TESTS_DO_NOT_RUN)
    changed = sorted(name for name, version in earlier.items() if now.get(name) != version)
    if not changed or not folder.problems:
        return
    others = f" and {pluralise(len(changed) - 1, 'other')}" if len(changed) > 1 else ""
    listener(Note(f"note: {changed[0]}{others} changed since the set was made, so its tasks are tested again"))
    if failing := list(_failing(folder, projects, listener)):
        named = ", ".join(failing[:_MOST_NAMED]) + (", …" if len(failing) > _MOST_NAMED else "")
        what = f"the real change of {pluralise(len(failing), 'task')} no longer passes ({named})"
        listener(Note(f"warning: {what}; they stay in the set, but get no verdict with these packages"))


def _failing(folder: SetFolder, projects: Projects, listener: Listener) -> Iterator[str]:
    def fails(problem: Problem) -> bool:
        projects.prepare(problem)
        try:
            projects.verifier.check_reference(problem)
        except JudgeError:
            return True
        return False

    problems = load_problems(os.path.abspath(folder.path)).problems
    pool = ThreadPoolExecutor(projects.request.spec.worker_count, "checking")
    try:
        for done, (problem, has_failed) in enumerate(zip(problems, pool.map(fails, problems), strict=True), 1):
            listener(Counted("stored tasks", done, len(problems)))
            if has_failed:
                yield problem.id
    finally:
        pool.shutdown(cancel_futures=True)
