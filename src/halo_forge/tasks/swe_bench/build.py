"""The child process that builds one environment: Python and conda's packages from conda-forge, the others with pip.

Its argument is the directory to fill. Standard input has JSON: the `Pins` (exact versions) of a Python environment, or
a list of Ubuntu packages. It uses the library rattler, so it needs neither conda nor root, and runs no link script of a
conda package. What can't be installed is listed in `LEFT_OUT_FILE`. If it fails, its last line on stderr says why.
"""

from __future__ import annotations

import asyncio
import json
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Coroutine, Sequence
from datetime import datetime
from pathlib import Path

import msgspec
import rattler
from rattler.exceptions import SolverError

from halo_forge._util.caching.cache import lock_directory
from halo_forge.errors import last_line
from halo_forge.tasks.dependencies.installed.python import normalised
from halo_forge.tasks.swe_bench import cache, system_packages
from halo_forge.tasks.swe_bench.environments import LAYER_VARIABLE, LEFT_OUT_FILE, InstanceEnvironment
from halo_forge.tasks.swe_bench.recipes import Pin, Pins

_RETRYABLE = re.compile(rb"Retrying \(|ConnectionError|ReadTimeout|HTTP error 5|Could not fetch URL|No space left")
# A .pth file that adds the instance's virtual environment (its layer) to sys.path, for tools such as tox that skip it.
_LAYER_HOOK = (
    "import os, site; site.addsitedir(os.environ.get({variable!r}, '/tmp/env') + '/lib/python{minor}/site-packages')\n"
)


class _Solver:
    """Collects as many requirements as conda-forge can satisfy together, from packages older than `cut_off`."""

    def __init__(self, cut_off: datetime | None, constraints: Sequence[str] = ()) -> None:
        self._packages = cache.root() / cache.CONDA_PACKAGES
        self._packages.mkdir(exist_ok=True)
        os.utime(self._packages)  # mark the downloads as recently used
        lock_directory(self._packages)  # against eviction, until this process ends
        self._accepted_specs: list[str] = []
        self._solution: list[rattler.RepoDataRecord] = []
        self._gateway = rattler.Gateway(cache_dir=self._packages / "index")
        self._cut_off = cut_off
        self._constraints = constraints

    async def try_add(self, *specs: str) -> bool:
        """Require these packages too, if that can be solved. Returns whether it can."""
        try:
            self._solution = await rattler.solve(
                [os.environ.get("HALO_FORGE_CONDA_CHANNEL") or "conda-forge"],
                [*self._accepted_specs, *specs],
                constraints=self._constraints,
                gateway=self._gateway,
                virtual_packages=rattler.VirtualPackage.detect(),
                exclude_newer=self._cut_off,
                timestamp_policy="allow-missing",
            )
        except SolverError:
            return False
        self._accepted_specs += specs
        return True

    async def add_pins(self, pins: Sequence[Pin]) -> list[Pin]:
        """Require these versions, bisecting the list if it can't be solved. Returns the pins that were dropped."""
        if await self.try_add(*(f"{name}=={version}" for name, version in pins)):
            return []
        if len(pins) <= 1:
            return list(pins)
        half = len(pins) // 2
        return await self.add_pins(pins[:half]) + await self.add_pins(pins[half:])

    async def install(self, directory: Path) -> None:
        await rattler.install(self._solution, directory, cache_dir=self._packages / "files", show_progress=False)


async def _install_from_conda(environment: InstanceEnvironment, directory: Path) -> list[Pin]:
    """Install Python and what conda-forge has. Returns the Python packages that conda-forge lacks."""
    pins = environment.pins
    # A version alone does not say which BLAS is meant: for "blas==1.0", the solver would take MKL.
    blas_constraints = [f"{name} * *{pins.blas}" for name in ("blas", "libblas")]  # conda's "NAME VERSION BUILD"
    solver = _Solver(environment.cut_off, blas_constraints)
    for version in (pins.python, environment.minor_version):  # such as 3.9.20, or else any 3.9
        if await solver.try_add(f"python {version}.*", "pip"):
            break
    else:
        sys.exit(f"conda-forge has no Python {environment.minor_version} for this machine")
    lacking = await solver.add_pins(pins.conda)
    await solver.add_pins(pins.libraries)  # pip can't supply the dropped ones, since they are not Python packages
    await solver.install(directory)
    return lacking


async def _install_system_packages(names: Sequence[str], directory: Path) -> list[str]:
    """Install conda-forge's equivalents of these Ubuntu packages. Returns the names that have none."""
    solver = _Solver(system_packages.CUT_OFF)
    lacking = []
    for name in names:
        for candidate in system_packages.conda_names(name):
            if await solver.try_add(candidate):
                break
        else:
            lacking.append(name)
    await solver.install(directory)
    return lacking


def _run_conda[T](work: Coroutine[None, None, T]) -> T:
    try:
        return asyncio.run(work)
    except Exception as error:  # rattler's exceptions have no common base
        sys.exit(f"conda-forge: {' '.join(str(error).split())}")


def _install_with_pip(environment: InstanceEnvironment, pins: Sequence[Pin]) -> list[str]:
    """Install these versions, bisecting on failure. Returns those that fail, such as one that needs a C library."""
    if not pins:
        return []
    requirements = [f"{name}=={version}" for name, version in pins]
    command = [str(environment.python), "-I", "-m", "pip", "--disable-pip-version-check", "install", "--no-deps"]
    if not environment.pins.is_trusted:  # building a package would run its code, outside the sandbox
        command.append("--only-binary=:all:")
    env = {
        **os.environ,
        "PIP_USER": "0",
        "PIP_REQUIRE_VIRTUALENV": "0",
        "PIP_CONSTRAINT": os.devnull,
        "LC_ALL": "C.UTF-8",
    }
    process = subprocess.run([*command, *requirements], capture_output=True, env=env, check=False)
    if process.returncode == 0:
        return []
    # Don't bisect after a temporary failure: the cached environment would lack the package for good. Nor for untrusted
    # pins: the second pip would start with the first half installed, and run its .pth files outside the sandbox.
    if _RETRYABLE.search(process.stderr) or not environment.pins.is_trusted:
        sys.exit(f"pip: {last_line(process.stderr)}")
    if len(pins) == 1:
        return requirements
    half = len(pins) // 2
    return [*_install_with_pip(environment, pins[:half]), *_install_with_pip(environment, pins[half:])]


def _build_environment(environment: InstanceEnvironment, directory: Path) -> list[str]:
    """Build a Python environment. Returns the packages that were left out."""
    not_on_conda = _run_conda(_install_from_conda(environment, directory))
    # If a package is in both lists, the version from pip's list wins.
    by_name = {normalised(name): (name, version) for name, version in (*not_on_conda, *environment.pins.pip)}
    left_out = _install_with_pip(environment, list(by_name.values()))
    hook = _LAYER_HOOK.format(variable=LAYER_VARIABLE, minor=environment.minor_version)
    (environment.site_packages / "halo-forge-layer.pth").write_text(hook)
    environment.wheels.mkdir()
    return left_out


def main() -> None:
    os.umask(0o022)  # programs may run as a different user
    directory, request = Path(sys.argv[1]), json.load(sys.stdin)
    if isinstance(request, list):
        left_out = _run_conda(_install_system_packages(request, directory))
    else:
        left_out = _build_environment(InstanceEnvironment(msgspec.convert(request, Pins)), directory)
    (directory / LEFT_OUT_FILE).write_text(json.dumps(left_out))
    shutil.rmtree(directory / "conda-meta", ignore_errors=True)  # nothing reads it, and it has megabytes
    directory.chmod(0o755)


if __name__ == "__main__":
    main()
    os._exit(0)  # rattler's threads can crash Python while it shuts down
