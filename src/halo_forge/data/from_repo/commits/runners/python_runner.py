"""Chooses among pytest, unittest and Django's runner for a Python project, and the directory in which it is run."""

from __future__ import annotations

import posixpath
import re
import shlex
from collections import Counter
from collections.abc import Collection
from dataclasses import replace
from pathlib import PurePosixPath

from halo_forge.data.from_repo.commits.change import text_of
from halo_forge.data.from_repo.commits.runners.known import DJANGO, PYTEST, UNITTEST, Runner, unittest_modules
from halo_forge.data.from_repo.files import PYTEST_CONFIG_FILES
from halo_forge.types.project import Tree, is_test_file

_PYTEST_FILES = (*PYTEST_CONFIG_FILES, "conftest.py")
_PROJECT_MARKER_FILES = (*PYTEST_CONFIG_FILES, "setup.py", "requirements.txt", "Pipfile", "manage.py")
_CONFIGURES_PYTEST = re.compile(r"^\[(?:tool[.:])?pytest", re.MULTILINE)  # "[tool.pytest.ini_options]"
_CONFIGURES_DJANGO = re.compile(r"DJANGO_SETTINGS_MODULE|--ds[= ]|settings\.configure\(|django\.setup\(")
_TEST_SETTINGS = re.compile(r"(?:\w+/)?(?:settings[/_]test(?:s|ing)?|test_settings)\.py")  # shop/settings/test.py
_NEEDS_PYTEST = re.compile(r"^(?:(?:import|from) pytest\b|(?:async )?def test)", re.MULTILINE)
_EXAMPLE_DIRECTORY = re.compile(r"(?:^|/)(?:examples?|demos?|samples?|docs?|templates?)(?:[_-][^/]*)?/")


def python_runner(tree: Tree, packages: Collection[str]) -> Runner:
    """The runner for a tree's Python tests, in an environment that has these packages."""
    tests = [path for path in tree.files if re.search(PYTEST.test_files, path)]
    directory = _project_directory(tree, tests)
    manage = _manage_py(tree)
    if manage is not None and "django" in packages and not _is_django_set_up_for_pytest(tree, packages, manage):
        runner = _django_runner(manage, tests)
        return replace(runner, command=runner.command + _django_settings_option(tree, manage))
    needs_pytest = any(_NEEDS_PYTEST.search(text_of(tree, path)) for path in tests)
    if "pytest" not in packages and not needs_pytest:
        return replace(UNITTEST, directory=directory, select_all=_unittest_arguments(tree, tests, directory))
    # Disable coverage: it slows the tests down, and a project's settings may fail a run whose coverage is too low.
    reporting = f"--no-cov {PYTEST.reporting}" if "pytest-cov" in packages else PYTEST.reporting
    return replace(PYTEST, directory=directory, reporting=reporting)


def _manage_py(tree: Tree) -> str | None:
    """The outermost ``manage.py`` of Django, apart from those of examples."""
    named = (path for path in tree.files if posixpath.basename(path) == "manage.py" and not is_test_file(path))
    candidates = [path for path in named if b"django" in tree.files[path] and not _EXAMPLE_DIRECTORY.search(path)]
    return min(candidates, key=lambda path: (path.count("/"), path), default=None)


def _is_django_set_up_for_pytest(tree: Tree, packages: Collection[str], manage: str) -> bool:
    if "pytest" not in packages:
        return False
    with_conftest = {posixpath.dirname(path) for path in tree.files if "conftest" in path}
    directories = {"", posixpath.dirname(manage), *with_conftest}
    texts = (text_of(tree, posixpath.join(directory, name)) for directory in directories for name in _PYTEST_FILES)
    return any(map(_CONFIGURES_DJANGO.search, texts))


def _django_runner(manage: str, tests: Collection[str]) -> Runner:
    """The runner for Django, which discovers only the tests below its working directory."""
    directory = posixpath.dirname(manage)
    if not directory or any(path.startswith(f"{directory}/") for path in tests):
        return replace(DJANGO, directory=directory)
    return replace(DJANGO, command=DJANGO.command.replace("manage.py", shlex.quote(manage)))


def _django_settings_option(tree: Tree, manage: str) -> str:
    """The option that names the project's settings for tests, if ``manage.py`` leaves the settings to the shell."""
    paths = (posixpath.relpath(path, posixpath.dirname(manage) or ".") for path in tree.files if path.endswith(".py"))
    candidates = [path for path in paths if _TEST_SETTINGS.fullmatch(path)]
    if b"DJANGO_SETTINGS_MODULE" in tree.files[manage] or not candidates:
        return ""
    module = min(candidates, key=lambda path: ("settings/" not in path, len(path), path)).removesuffix(".py")
    return f' --settings="${{DJANGO_SETTINGS_MODULE:-{module.replace("/", ".")}}}"'


def _project_directory(tree: Tree, tests: Collection[str]) -> str:
    """The subdirectory, such as ``backend``, whose project has most of the tests; empty for the repository's root."""
    if any(_CONFIGURES_PYTEST.search(text_of(tree, name)) for name in _PYTEST_FILES):
        return ""
    counts = Counter(str(parent) for path in tests for parent in PurePosixPath(path).parents[:-1])
    majority = [name for name, count in counts.items() if 2 * count > len(tests) and not is_test_file(f"{name}/")]
    projects = [name for name in majority if any(f"{name}/{file}" in tree.files for file in _PROJECT_MARKER_FILES)]
    # Skip Python packages: they are not project roots, although a Flask package may have a manage.py.
    return min((name for name in projects if f"{name}/__init__.py" not in tree.files), key=len, default="")


def _unittest_arguments(tree: Tree, tests: Collection[str], directory: str) -> str:
    """The arguments that make unittest find all tests. By default, it searches only directories that are packages."""
    relative = {posixpath.relpath(path, directory or ".") for path in tests}
    top_dirs = sorted({path.partition("/")[0] for path in relative if "/" in path and not path.startswith("../")})
    if all(posixpath.join(directory, name, "__init__.py") in tree.files for name in top_dirs):
        return ""
    return unittest_modules([*sorted(path for path in relative if "/" not in path), *top_dirs])
