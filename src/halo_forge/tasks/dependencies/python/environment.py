"""Makes a virtual environment in the cache from requirements, with the Python version that runs halo-forge."""

from __future__ import annotations

import os
import sys
import venv
from functools import partial
from pathlib import Path

from halo_forge.advice import say
from halo_forge.errors import UserError, convert_errors, first_few, quote_path
from halo_forge.tasks.dependencies import store
from halo_forge.tasks.dependencies.indexes import without_values
from halo_forge.tasks.dependencies.python.declared import Package, Requirements, requirements_in
from halo_forge.tasks.dependencies.python.installing import PythonInstallation, require_uv
from halo_forge.tasks.dependencies.store import Dependency, DependencyError
from halo_forge.verifiers.tools.interpreter import own_interpreter

_PYTEST = Requirements((Package("pytest"),), is_locked=False)


def named_environment(location: str, *, with_pytest: bool = False) -> str:
    """The environment that ``--python`` stands for: `location` itself, unless that is a requirements file."""
    if not location.endswith((".txt", ".in")) or os.path.isdir(location):
        return location
    with convert_errors(DependencyError, to=UserError, prefix=say(f"[[--python {quote_path(location)}]]")):
        file = Path(location).absolute()
        return str(make_environment(requirements_in(file), file.parent, with_pytest=with_pytest, needs_all=True)[0])


def make_environment(
    requirements: Requirements, project: Path, *, with_pytest: bool, needs_all: bool
) -> tuple[Path, str | None]:
    """The environment's directory, and a remark on the requirements that it lacks. Raises `DependencyError`."""
    python = own_interpreter()
    lacks_pytest = with_pytest and all(package.name != "pytest" for package in requirements.packages)
    steps = [requirements, _PYTEST] if lacks_pytest else [requirements]

    key = ("environment", str(python.executable), sys.version_info[:2], *steps, needs_all)
    fill = partial(_fill, [PythonInstallation(python, step, None, project, needs_all) for step in steps])
    dependency = Dependency(f"environment {store.short_digest(key)}", key, fill, variable="", entry="")
    if dependency.installed_version() is None:
        require_uv()

    state = dependency.prepare()
    if state.version is None:
        raise DependencyError(str(state.remark))
    store.versions([dependency])  # so that ``cache --clear`` keeps it while it is in use
    return dependency.directory, state.remark


def _fill(installations: list[PythonInstallation], directory: Path) -> tuple[str, str | None]:
    venv.create(directory, symlinks=True)
    (packages,) = directory.absolute().glob("lib/*/site-packages")
    try:
        skipped = [line for installation in installations for line in installation.install(packages)]
    except DependencyError as error:
        raise DependencyError(without_values(str(error), installations[0].requirements.urls)) from None

    # uv's scripts name the base Python. The directory is still to be renamed, but its bin is first on a program's PATH.
    for script in filter(Path.is_file, packages.glob("bin/*")):
        first_line, _, rest = script.read_bytes().partition(b"\n")
        if first_line.startswith(b"#!") and b"python" in first_line:
            script.write_bytes(b"#!/usr/bin/env python3\n" + rest)
        script.replace(directory / "bin" / script.name)
    return "installed", f"uv gets no matching wheel for {first_few(skipped, 5)}" if skipped else None
