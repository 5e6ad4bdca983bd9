"""The commands that build a CMake project, or the compiled extensions of a Python project, before its tests."""

from __future__ import annotations

import re
import shlex
import tomllib
from collections.abc import Mapping
from contextlib import suppress

from halo_forge.data.from_repo.commits.change import text_of
from halo_forge.data.from_repo.commits.runners.known import BUILD_DIRECTORY
from halo_forge.tasks.dependencies.installed.python import normalised
from halo_forge.types import JSONObject
from halo_forge.types.project import Tree, is_test_file

# option(BUILD_TESTS "Help" OFF)
_CMAKE_OPTION = re.compile(r"""(?i:option)\s*\(\s*([\w${}]+)\s+"(?:[^"\\]|\\.)*"\s*([^\s)]*)""")
_PROJECT = re.compile(r"^\s*project\s*\(\s*\"?([\w-]+)", re.I | re.M)  # project(fmt CXX)
_TEST_OPTION = re.compile(r"(?:^|_)(?:UNIT_?)?TEST(?:S|ING)?$", re.I)  # FMT_TEST, BUILD_TESTING
# Options with an inverted or special meaning, such as NO_TESTS or CUDA_TESTS
_SPECIAL_OPTION = re.compile(r"(?:^|_)(?:NO|DISABLE|SKIP|USE|FUZZ\w*|CUDA|PERF\w*|SLOW|INSTALL|PACKAGE)_", re.I)
_EXTRAS_OPTION = re.compile(r"(?:^|_)(?:EXAMPLES?|SAMPLES|BENCH(?:MARKS?)?|DOCS?|DOCUMENTATION)$", re.I)  # BUILD_DOCS
_ON_OFF = {"ON": "ON", "TRUE": "ON", "YES": "ON", "1": "ON", "OFF": "OFF", "FALSE": "OFF", "NO": "OFF", "0": "OFF"}
_STANDARD_VARIABLES = ("CMAKE_CXX_STANDARD", "CMAKE_C_STANDARD")

_HAS_EXTENSIONS = re.compile(r"\b(?:ext[_-]modules|rust_extensions|cffi_modules)\b")
_COMPILING_BACKENDS = ("maturin", "mesonpy", "scikit_build_core.build")
_PRETEND_VERSION = "SETUPTOOLS_SCM_PRETEND_VERSION=0.0.0"  # setuptools-scm needs git's history, which a task lacks
_BUILD_VIA_WHEEL = (  # builds a wheel, and copies its .so files into the source tree
    "(wheel=$(mktemp -d) top=$PWD && {version} python -c 'import sys, {backend} as b; b.build_wheel(sys.argv[1])'"
    " $wheel && cd $wheel && python -m zipfile -e *.whl ."
    " && find . -name '*.so' -exec cp --parents -t $top/{root} {{}} +)"
)


def cmake_build(tree: Tree, user_cache: Mapping[str, str]) -> str:
    """The command that builds a CMake project with its tests. `user_cache` is the user's CMake cache, if any."""
    files = [path for path in tree.files if path.endswith(("CMakeLists.txt", ".cmake")) and not is_test_file(path)]
    text = "\n".join(text_of(tree, path) for path in files if path.count("/") <= 1)
    project = _PROJECT.search(text_of(tree, "CMakeLists.txt"))
    text = text.replace("${PROJECT_NAME}", project[1] if project else "")
    defaults = {name: _ON_OFF.get(value.upper()) for name, value in _CMAKE_OPTION.findall(text) if "$" not in name}

    # Later steps override earlier ones: copy the user's choices, turn the tests on, and turn examples and docs off.
    options = {name: user_cache[name] for name in _STANDARD_VARIABLES if user_cache.get(name, "").isdigit()}
    user_options = {name for name in user_cache if name in defaults or (_TEST_OPTION.search(name) and name in text)}
    for name in sorted(user_options):
        value = _ON_OFF.get(user_cache[name].upper())
        if value is not None and value != defaults.get(name):
            options[name] = value
    test_options = [name for name in defaults if _TEST_OPTION.search(name) and not _SPECIAL_OPTION.search(name)]
    if test_options:
        options[min(test_options, key=len)] = "ON"  # the longer names are for special tests
    options |= {name: "OFF" for name in defaults if _EXTRAS_OPTION.search(name) and not _SPECIAL_OPTION.search(name)}
    settings = "".join(f" -D{name}={value}" for name, value in options.items() if value != defaults.get(name))
    return f"cmake -C ~/installed.cmake -B {BUILD_DIRECTORY}{settings} && cmake --build {BUILD_DIRECTORY}"


def extension_build(tree: Tree, root: str) -> str | None:
    """The command that compiles a Python project's extensions into its directory `root`; ``None`` if it has none."""
    backend = _build_system(tree).get("build-backend")
    if backend in _COMPILING_BACKENDS:
        return _BUILD_VIA_WHEEL.format(version=_PRETEND_VERSION, backend=backend, root=shlex.quote(root))
    if not _HAS_EXTENSIONS.search(text_of(tree, "setup.py") + text_of(tree, "pyproject.toml")):
        return None
    setup = "setup.py" if "setup.py" in tree.files else "-c 'import setuptools; setuptools.setup()'"
    return f"{_PRETEND_VERSION} python {setup} --quiet build_ext --inplace --force"


def missing_build_requirements(tree: Tree, installed: Mapping[str, str]) -> list[str]:
    """The build requirements that are missing or too old. This is common, because pip builds in isolation."""
    missing = []
    for requirement in map(str, _build_system(tree).get("requires", ["setuptools"])):
        name = normalised(re.split(r"[^\w.-]", requirement)[0])
        minimum = re.search(r"[>~=]=\s*([\d.]+)", requirement)
        is_too_old = minimum is not None and _version_key(installed.get(name, "")) < _version_key(minimum[1])
        has_marker = ";" in requirement  # as in "tomli; python_version < '3.11'", which may not apply
        if (name not in installed or is_too_old) and name != "wheel" and not has_marker:
            missing.append(requirement)
    return missing


def _version_key(version: str) -> list[int]:
    return list(map(int, re.findall(r"\d+", re.sub(r"(?:\.0)+$", "", version))))  # "61.0.0" gives [61]


def _build_system(tree: Tree) -> JSONObject:
    with suppress(ValueError, TypeError):
        return dict(tomllib.loads(text_of(tree, "pyproject.toml")).get("build-system", {}))
    return {}
