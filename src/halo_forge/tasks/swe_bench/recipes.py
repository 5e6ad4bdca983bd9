"""Finds the packages and commands of an instance: in its record, or else in SWE-bench's own repository.

That repository is read at fixed commits, whose hashes git checks.
"""

from __future__ import annotations

import functools
import io
import re
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any

import yaml

from halo_forge._util.readers.files import Source, read_records
from halo_forge.advice import say
from halo_forge.errors import first_line, quote
from halo_forge.tasks.dependencies.installed.python import normalised
from halo_forge.tasks.dependencies.store import DependencyError
from halo_forge.tasks.swe_bench.clones import Clone, open_clone
from halo_forge.types.project import SWE_BENCH_REPOSITORIES, Instance

OFFICIAL_REPOSITORY = "SWE-bench/SWE-bench"
RECORDS_COMMIT = "52b72b35d5b416fa50afe338ba60d59de07c7879"  # the last commit there that corrects the data sets
VERIFIED = "data/SWE-bench_Verified/test.parquet"  # at that commit
_RECIPES_COMMIT = "726c5461e2ef52d83cf1ea2107870a8bb3328d57"  # version 4.1.0; version 5 has no install commands
_SPECS = "swebench/harness/constants/python.py"
_LOCKS = "swebench/resources/swebench-og"
_NAME = r"[A-Za-z0-9_][\w.-]*"
_CONDA_PIN = re.compile(rf"(?P<name>{_NAME})==?(?P<version>[\w.!+]+)(?:=(?P<build>\S+))?", re.ASCII)  # numpy=1.2=py39_0
_PIP_PIN = re.compile(rf"(?P<name>{_NAME})==(?P<version>[\w.!+]+)", re.ASCII)  # numpy==1.2
# The line of a script that installs the project, such as `python -m pip install -e .[test]`
_INSTALL = re.compile(r"^(?:python3? -m )?pip3? install (?:.* )?[\"']?\.(?:\[.*\])?[\"']?(?: .*)?$", re.M)
# These packages have the same versions for each implementation of BLAS, which only their build string names.
_BLAS_PIN = re.compile(r"(?:lib)?blas==?[^=]+=(?:\S*_)?(?P<blas>openblas|mkl|blis|netlib)")
USUAL_BLAS = "openblas"  # conda-forge's default, and the only one in SWE-bench's files
_PYTHON_HINT = say("judge it in an environment of yours with [[--python ENV]]")

Pin = tuple[str, str]
"""The name of a package, and its version."""


@dataclass(frozen=True, slots=True)
class Pins:
    """The packages of an environment. Instances with equal pins share one.

    Attributes:
        conda: Python packages that came from a conda channel. PyPI supplies those that conda-forge lacks.
        libraries: conda's other packages. They get these versions as far as conda-forge has them.
        is_trusted: whether they are SWE-bench's own. Only then may pip build a package, which runs its code.
        blas: the implementation of BLAS, if a package needs one.
    """

    python: str
    conda: tuple[Pin, ...] = ()
    libraries: tuple[Pin, ...] = ()
    pip: tuple[Pin, ...] = ()
    is_trusted: bool = False
    blas: str = field(default=USUAL_BLAS, repr=False)

    @property
    def key(self) -> object:
        """The environment's key in caches and stored runs. The default BLAS is omitted, so that they stay valid."""
        return self if self.blas == USUAL_BLAS else (self, self.blas)


@dataclass(frozen=True, slots=True)
class Recipe:
    """How an instance is installed and tested.

    Attributes:
        pins: ``None`` if the user's environment is used.
        pre_install: shell commands that run before `install`, and whose failure is ignored.
        test_command: for a record without a script; it is followed by the test files.
        before_tests: shell commands that run before `test_command`.
    """

    pins: Pins | None = None
    pre_install: tuple[str, ...] = ()
    install: str | None = None
    test_command: str | None = None
    before_tests: tuple[str, ...] = ()


def recipe_of(instance: Instance, *, has_environment: bool) -> Recipe:
    """The recipe of an instance.

    Args:
        has_environment: whether the user has named an environment. A record with a script then needs nothing else.

    Raises:
        DependencyError: neither the record nor SWE-bench's files say enough.
    """
    if instance.script is not None and has_environment:
        return Recipe()
    if instance.script is not None and instance.environment is not None:
        install = _INSTALL.search(instance.script)
        return Recipe(read_pins(instance.environment, instance.repository), install=install[0] if install else None)
    # Other repositories have no pins, so SWE-bench's repository is not cloned just to find that out.
    may_have_spec = has_environment or instance.repository in SWE_BENCH_REPOSITORIES
    spec = _specs().get(instance.repository, {}).get(instance.version) if may_have_spec else None
    if spec is None:
        advice = _PYTHON_HINT if instance.script else say("add an 'eval_script' to its record, and ", _PYTHON_HINT)
        project_version = f"{instance.repository} {instance.version}".strip()
        raise DependencyError(f"SWE-bench's files do not say how to install {project_version}; ", advice)
    recipe = Recipe(test_command=spec["test_cmd"], before_tests=tuple(spec.get("eval_commands", ())))
    if has_environment:
        return recipe
    pins = _official_pins(instance, spec)
    return replace(recipe, pins=pins, pre_install=tuple(spec.get("pre_install", ())), install=spec.get("install"))


def read_pins(text: str, repository: str) -> Pins:
    """The pins of an ``environment.yml``, without the repository's own package, which is installed from its tree."""
    try:
        entries = list(yaml.load(text, getattr(yaml, "CSafeLoader", yaml.SafeLoader))["dependencies"])
        pip_lines = [line for entry in entries if isinstance(entry, dict) for line in entry.get("pip") or ()]
    except (yaml.YAMLError, TypeError, KeyError, RecursionError) as error:
        raise DependencyError(f"not an environment.yml with 'dependencies' ({first_line(error)})") from None
    own_name = own_package(repository)
    conda_pins = [_parse_pin(_CONDA_PIN, entry) for entry in entries if not isinstance(entry, dict)]
    python = next((pin["version"] for pin in conda_pins if pin["name"] == "python"), None)
    if python is None:
        raise DependencyError("the environment has no Python; add a line such as '- python=3.11'")
    conda: list[Pin] = []
    libraries: list[Pin] = []
    for pin in conda_pins:
        if pin["name"] != "python" and normalised(pin["name"]) != own_name:
            is_python_package = pin["build"] is None or "py" in pin["build"]  # a build such as py39_0
            (conda if is_python_package else libraries).append((pin["name"], pin["version"]))
    pip = [(pin["name"], pin["version"]) for pin in (_parse_pin(_PIP_PIN, line) for line in pip_lines)]
    pip = [pin for pin in pip if normalised(pin[0]) != own_name]
    blas_pins = filter(None, (_BLAS_PIN.fullmatch(pin[0]) for pin in conda_pins))
    blas = next((pin["blas"] for pin in blas_pins), USUAL_BLAS)
    return Pins(python, tuple(conda), tuple(libraries), tuple(pip), blas=blas)


def own_package(repository: str) -> str:
    """The name under which a repository is most likely released."""
    return normalised(repository.partition("/")[2])


def _parse_pin(pattern: re.Pattern[str], entry: object) -> re.Match[str]:
    if (match := pattern.fullmatch(str(entry))) is None:
        raise DependencyError(f"{quote(str(entry))} is not pinned; write NAME==VERSION")
    return match


def _official_pins(instance: Instance, spec: Mapping[str, Any]) -> Pins:
    """The pins of the instance's official image.

    Only SWE-bench Verified has lock files. Any other instance uses those of the nearest Verified instance, preferring
    the same Python, then the same project version. Pip packages that its own recipe pins override them.
    """
    folder = instance.repository.replace("/", "__")
    numbers = _locked_instances(instance.repository)
    name, _, digits = instance.name.rpartition("-")  # such as django__django-11099
    number = int(digits) if digits.isdecimal() else 0
    if name == folder and number in numbers:
        return _locked_pins(instance.repository, number)

    def distance(other: int) -> tuple[bool, int]:
        return _verified_versions().get(f"{folder}-{other}") != instance.version, abs(other - number)

    if not numbers:
        raise DependencyError(f"SWE-bench's files have no pinned packages for {instance.name}; ", _PYTHON_HINT)
    nearest = sorted(numbers, key=distance)
    locks = (_locked_pins(instance.repository, other) for other in nearest)
    with_same_python = (pins for pins in locks if pins.python.startswith(f"{spec['python']}."))
    # A lock file is complete only for its own Python version, so the fallback uses that version too.
    pins = next(with_same_python, None) or _locked_pins(instance.repository, nearest[0])
    recipe_pins = filter(None, map(_PIP_PIN.fullmatch, spec.get("pip_packages", ())))
    pip = dict(pins.pip) | {normalised(pin["name"]): pin["version"] for pin in recipe_pins}
    return replace(pins, pip=tuple(sorted(pip.items())))


@functools.cache
def _verified_versions() -> dict[str, str]:
    """The version of the project in each instance of Verified, by the instance's id."""
    content = official_clone(RECORDS_COMMIT).read(RECORDS_COMMIT, VERIFIED)
    records = read_records(io.BufferedReader(io.BytesIO(content)), Source(VERIFIED, DependencyError))
    return {str(record.data["instance_id"]): str(record.data["version"]) for record in records}


@functools.cache
def _locked_pins(repository: str, number: int) -> Pins:
    path = f"{_LOCKS}/{repository.replace('/', '__')}/{number}/environment.yml"
    text = official_clone(_RECIPES_COMMIT).read(_RECIPES_COMMIT, path).decode()
    return replace(read_pins(text, repository), is_trusted=True)


@functools.cache
def _locked_instances(repository: str) -> list[int]:
    folder = f"{_LOCKS}/{repository.replace('/', '__')}/"
    paths = official_clone(_RECIPES_COMMIT).git("ls-tree", "--name-only", _RECIPES_COMMIT, folder).decode().split()
    return [int(path.removeprefix(folder)) for path in paths]


@functools.cache
def _specs() -> Mapping[str, Mapping[str, Mapping[str, Any]]]:
    """SWE-bench's recipes, by repository and version. The pinned file only builds dictionaries, and imports nothing."""
    names: dict[str, Any] = {}
    exec(official_clone(_RECIPES_COMMIT).read(_RECIPES_COMMIT, _SPECS), names)
    specs: Mapping[str, Mapping[str, Mapping[str, Any]]] = names["MAP_REPO_VERSION_TO_SPECS_PY"]
    return specs


@functools.cache
def official_clone(commit: str) -> Clone:
    """SWE-bench's own repository, with this commit."""
    clone = open_clone(OFFICIAL_REPOSITORY)
    clone.require(commit)
    return clone
