"""Checks that a cluster's node has the packages that tasks from commits need, before it is given such tasks."""

from __future__ import annotations

from collections.abc import Iterable

from halo_forge.errors import JudgeError, ToolchainError, quote
from halo_forge.tasks.function.origins import without_known_packages
from halo_forge.tasks.registry import Tasks
from halo_forge.types import Problem


def check_installed_packages(tasks: Tasks, problems: Iterable[Problem]) -> None:
    """Raise `ToolchainError` if tasks from commits fail here, and their packages are not known to be installed.

    The user installs those packages, so the node's tool versions do not show whether it has them. A missing package
    directory proves nothing, since a project may have no dependencies. So we run two problems' reference solutions.
    """
    for ecosystem, origin_problems in without_known_packages(problems):
        for problem in (origin_problems[0], origin_problems[-1]):
            try:
                tasks.of(problem).check(problem)
            except JudgeError as error:
                raise ToolchainError(
                    f"it has no installed {ecosystem} packages for {quote(problem.id)}, whose reference fails there; "
                    "install the repository's dependencies on that machine, and repeat data from-repo there"
                ) from error
