"""Installs a project's third-party packages: npm packages, jars and crates (docs/reference/projects.md).

A problem only names them. They are fetched once, outside the sandbox, and none of their code runs while that happens.
`store` keeps them, and each other module knows one registry. A project's one-time build step is in
`halo_forge.tasks.project.setup`, because it needs the sandbox. `installed` finds the packages that a user has installed
already, for the tasks that are made from commits. `python` and `indexes` serve ``--install`` and ``--python``.
"""

from __future__ import annotations

from halo_forge.tasks.dependencies import crates, maven, npm
from halo_forge.tasks.dependencies.store import Dependency
from halo_forge.types.project import Project


def packages_of(project: Project) -> list[Dependency]:
    """The packages that a project names. Raises `DependencyError` if one is invalid, or is not from a registry."""
    declared = project.dependencies
    packages = [maven.jar(coordinates) for coordinates in declared.maven]
    if declared.npm is not None:
        packages.append(npm.locked_packages(project.text(declared.npm) or ""))
    if declared.cargo is not None:
        lock = project.text(declared.cargo.removesuffix(".toml") + ".lock")
        packages += crates.crates_of(project.text(declared.cargo) or "", lock)
    return packages
