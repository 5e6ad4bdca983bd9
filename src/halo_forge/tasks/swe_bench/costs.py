"""Estimates the disk space and the CPU time of setting up instances, without cloning or downloading anything.

The numbers are rounded measurements on x86-64; benchmarks/RESULTS.md compares them with real runs. They decide
only what a plan says, and whether the disk is large enough.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from halo_forge.tasks.swe_bench import cache
from halo_forge.tasks.swe_bench.recipes import Pin, Pins
from halo_forge.tasks.swe_bench.system_packages import SystemPackages
from halo_forge.types.project import Instance

_MB = 1e6
_INDEX_MB = 55  # conda-forge's package index, which is downloaded once
_OWN_FILES_MB = 50  # files that an environment can't share with others, because they contain its path
_PACKAGE_MB = 3.5
# Each size includes the package's large dependencies that the pins do not name.
_LARGE_PACKAGES_MB = {
    "python": 80, "numpy": 55, "scipy": 100, "pandas": 65, "matplotlib": 35, "mypy": 50, "pandoc": 150,
    "libllvm14": 130, "mkl": 560, "qt": 750, "qt-main": 750, "qt6-main": 750, "ffmpeg": 250, "imagemagick": 600,
}  # fmt: skip
_SOLVING_S = 8.0
_CONDA_S_PER_MB = 0.025
_PIP_S_PER_MB = 0.12  # pip also compiles bytecode, and some packages
_TEST_START_S = 3.0  # making a tree, and starting the test runner


@dataclass(frozen=True, slots=True)
class Cost:
    """Disk space in the cache, and the CPU time of all processes."""

    size_bytes: float = 0.0
    cpu_s: float = 0.0

    def __add__(self, other: Cost) -> Cost:
        return Cost(self.size_bytes + other.size_bytes, self.cpu_s + other.cpu_s)


@dataclass(frozen=True, slots=True)
class _TypicalCosts:
    """The costs of a repository's typical instance. The defaults fit a project in pure Python."""

    size_mb: float = 20.0
    install_s: float = 8.0
    test_s: float = 0.1  # for each expected test


_TYPICAL = {  # keyed by "REPOSITORY" or "REPOSITORY MAJOR_VERSION"
    "astropy/astropy": _TypicalCosts(size_mb=40, install_s=65),
    "django/django": _TypicalCosts(size_mb=25, test_s=0.03),
    "matplotlib/matplotlib": _TypicalCosts(size_mb=85, install_s=110),
    "mwaskom/seaborn": _TypicalCosts(test_s=0.18),
    "pydata/xarray": _TypicalCosts(test_s=0.04),
    "scikit-learn/scikit-learn": _TypicalCosts(size_mb=40, install_s=170),
    "scikit-learn/scikit-learn 1": _TypicalCosts(size_mb=60, install_s=400),  # scaled by its Cython sources
    "sympy/sympy": _TypicalCosts(test_s=0.4),
}


class BuildEstimator:
    """Estimates one build after another. A conda package counts once, because environments link to its files."""

    def __init__(self) -> None:
        downloads = cache.root() / cache.CONDA_PACKAGES
        self._has_index = downloads.exists()
        unpacked = downloads.glob("files/*/")  # each is called NAME-VERSION-BUILD
        self._cached_packages = {tuple(path.name.rsplit("-", 2)[:2]) for path in unpacked}

    def environment(self, pins: Pins) -> Cost:
        from_pip_mb = sum(_size_mb(name) for name, _ in pins.pip)
        own_cost = Cost((_OWN_FILES_MB + from_pip_mb) * _MB, from_pip_mb * _PIP_S_PER_MB)
        return own_cost + self._from_conda([("python", pins.python), *pins.conda, *pins.libraries])

    def system_packages(self, system: SystemPackages) -> Cost:
        return Cost(_OWN_FILES_MB * _MB) + self._from_conda((name, "") for name in system.obtainable)

    def _from_conda(self, packages: Iterable[Pin]) -> Cost:
        new_packages = set(packages) - self._cached_packages
        size_mb = sum(_size_mb(name) for name, _ in new_packages) + (0 if self._has_index else _INDEX_MB)
        self._cached_packages |= new_packages
        self._has_index = True
        return Cost(size_mb * _MB, _SOLVING_S + size_mb * _CONDA_S_PER_MB)


def _size_mb(package: str) -> float:
    return _LARGE_PACKAGES_MB.get(package, _PACKAGE_MB)


def check_cost(instance: Instance) -> Cost:
    """The cost of installing an instance, and of running its tests with the gold patch and without a patch."""
    typical = _typical(instance)
    runs = 2 if instance.gold.strip() else 1
    return Cost(typical.size_mb * _MB, typical.install_s + runs * verdict_seconds(instance))


def verdict_seconds(instance: Instance) -> float:
    """The CPU time of one run of an instance's tests."""
    tests = len(instance.fail_to_pass) + len(instance.pass_to_pass)
    return _TEST_START_S + tests * _typical(instance).test_s


def _typical(instance: Instance) -> _TypicalCosts:
    major = instance.version.partition(".")[0]
    return _TYPICAL.get(f"{instance.repository} {major}") or _TYPICAL.get(instance.repository, _TypicalCosts())
