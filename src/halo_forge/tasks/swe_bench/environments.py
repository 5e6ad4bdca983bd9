"""The Python environments of instances. Each is built once from its pinned versions, and is read-only in the sandbox.

An instance is installed into a small virtual environment on top of it, its *layer*, which is next to its tree.
"""

from __future__ import annotations

import importlib.util
import json
import os
import sys
import tempfile
import textwrap
from abc import ABC, abstractmethod
from dataclasses import asdict, dataclass
from datetime import UTC, datetime
from pathlib import Path

from halo_forge._util.caching.cache import hold
from halo_forge._util.image_parts import require_parts
from halo_forge._util.processes.child import python_module, run_child
from halo_forge.errors import ToolchainError, last_line, pip_install
from halo_forge.tasks.dependencies.installed.python import normalised
from halo_forge.tasks.dependencies.store import DependencyError, short_digest
from halo_forge.tasks.swe_bench import cache
from halo_forge.tasks.swe_bench.clones import Tick
from halo_forge.tasks.swe_bench.recipes import Pins, own_package

LAYER_VARIABLE = "SWE_LAYER"  # enter.sh sets it
LEFT_OUT_FILE = "left-out.json"
_FORMAT = 1  # increase it whenever `build` would produce a different environment from the same pins
_LONGEST_LINE = 500  # characters
_CUT_OFF_DATE = datetime(2025, 4, 1, tzinfo=UTC)  # SWE-bench's last images were built in March 2025
# pip applies no cut-off to local files. A space overrides the user's pip.conf, whereas pip ignores an empty value.
_ONLY_MAIN_INDEX = {"PIP_EXTRA_INDEX_URL": " ", "PIP_FIND_LINKS": " "}


class CondaPrefix(ABC):
    """An entry of the cache into which `halo_forge.tasks.swe_bench.build` installs packages."""

    @property
    @abstractmethod
    def directory(self) -> Path: ...

    @property
    def is_built(self) -> bool:
        return cache.is_complete(self.directory)

    def left_out(self) -> list[str]:
        """The packages that could not be installed."""
        names: list[str] = json.loads((self.directory / LEFT_OUT_FILE).read_bytes())
        return names

    def _build(self, packages: object, what: str, tick: Tick) -> None:
        def fill(directory: Path) -> None:
            require_rattler()
            # Use a child process, because killing halo-forge has to stop pip too, and rattler can't be interrupted.
            command = python_module("halo_forge.tasks.swe_bench.build", str(directory))
            child = run_child(command, tick, stdin=json.dumps(packages).encode())
            if child.returncode != 0:
                raise DependencyError(f"{what} can't be built: {shorten_line(last_line(child.stderr))}")

        cache.ensure(self.directory, fill, tick)
        hold(self.directory)


@dataclass(frozen=True, slots=True)
class InstanceEnvironment(CondaPrefix):
    """The environment for some pins, whether it is built or not."""

    pins: Pins

    @property
    def directory(self) -> Path:
        return cache.entry(f"environment-python{self.minor_version}", (_FORMAT, self.pins.key))

    @property
    def minor_version(self) -> str:
        """Python's version, such as ``3.9``."""
        return ".".join(self.pins.python.split(".")[:2])

    @property
    def python(self) -> Path:
        return self.directory / "bin/python"

    @property
    def site_packages(self) -> Path:
        return self.directory / f"lib/python{self.minor_version}/site-packages"

    @property
    def wheels(self) -> Path:
        """The directory of the wheels that installing a repository needs beyond the pins, such as its build backend."""
        return self.directory / "wheels"

    @property
    def name(self) -> str:
        """The name under which a run records this environment, in the setting ``tools``."""
        return f"environment {short_digest(self.pins.key)}"

    @property
    def version(self) -> str:
        """The version that a run records for this environment."""
        count = len(self.pins.conda) + len(self.pins.libraries) + len(self.pins.pip)
        return f"python {self.pins.python}, {count} pins, build {_FORMAT}"

    @property
    def cut_off(self) -> datetime | None:
        """Packages that are not pinned must be older than this, so that a new release changes no verdict."""
        return _CUT_OFF_DATE if self.pins.is_trusted else None

    def build(self, tick: Tick) -> None:
        """Build the environment unless it is built, and keep it in the cache while this process runs.

        Raises:
            DependencyError: its packages are not available.
            UserError: the cache can't be written, or the extra ``swe-bench`` is not installed.
        """
        self._build(asdict(self.pins), f"the environment ({self.version})", tick)

    def fetch_wheels(self, requirement: str, repository: str, tick: Tick) -> None:
        """Download a package and what it needs into `wheels`, in the pinned versions if possible. No code of it runs.

        A release of `repository` itself is never downloaded, because it may have the fix.

        Raises:
            DependencyError: there are no such wheels.
        """
        pins = {normalised(name): version for name, version in (*self.pins.conda, *self.pins.pip)}
        cut_off_options = [] if self.cut_off is None else [f"--uploaded-prior-to={self.cut_off.isoformat()}"]
        with tempfile.TemporaryDirectory(dir=self.directory) as directory:
            constraints = Path(directory, "constraints.txt")
            download = [sys.executable, "-P", "-m", "pip", "--disable-pip-version-check", "download"]
            download += ["--only-binary=:all:", f"--python-version={self.pins.python}", f"--dest={directory}"]
            # Try pins and cut-off date, then only the date, then neither (some mirrors have no upload dates).
            for versions, options in ((pins, cut_off_options), ({}, cut_off_options), ({}, [])):
                allowed = {**versions, own_package(repository): "0"}  # requiring version 0 excludes the real releases
                constraints.write_text("".join(f"{name}=={version}\n" for name, version in allowed.items()))
                env = {**os.environ, **(_ONLY_MAIN_INDEX if options else {})}
                pip = run_child([*download, *options, f"--constraint={constraints}", "--", requirement], tick, env=env)
                if pip.returncode == 0:
                    break
            else:
                raise DependencyError(f"{requirement} can't be downloaded ({last_line(pip.stderr)})")
            for wheel in Path(directory).glob("*.whl"):
                wheel.chmod(0o644)
                os.replace(wheel, self.wheels / wheel.name)  # atomic, so no other process sees a partial file


def shorten_line(line: str) -> str:
    """Shorten a line of another program's output between words, so that no URL or path is left incomplete."""
    return textwrap.shorten(line, _LONGEST_LINE, placeholder=" …", break_on_hyphens=False)


def require_rattler() -> None:
    """Raise `ToolchainError` if the package that builds environments is not installed."""
    require_parts("swe-bench")
    if importlib.util.find_spec("rattler") is None:
        raise ToolchainError(f"building environments needs py-rattler; run: {pip_install('halo-forge[swe-bench]')}")
