"""Recognises the files that a test runner, a build tool or an interpreter loads automatically, such as ``conftest.py``.

Such a file can make every test pass although no test imports it, so an answer's changes to it are ignored. Cheating
inside the project's own code is not detected here.
"""

from __future__ import annotations

import configparser
import json
import re
import sys
import tomllib
from collections.abc import Callable, Iterable
from contextlib import suppress
from fnmatch import translate
from pathlib import PurePosixPath
from typing import Any

# Glob patterns by ecosystem. They match in any directory.
_CONFIG_FILES = {
    "python": (
        *("conftest.py", "pytest.ini", ".pytest.ini", "pytest.toml", ".pytest.toml", "tox.ini", ".coveragerc"),
        *("sitecustomize.*", "sitecustomize/*", "usercustomize.*", "usercustomize/*", "pyvenv.cfg", "*.pyc"),
        *("*.dist-info/*", "*.egg-info/*", "EGG-INFO/*"),  # their entry points name plug-ins
        "site-packages/*",
    ),
    "node": (
        *(".mocharc.*", "mocha.opts", "jest.config.*", "jest.setup.*", "ava.config.*", ".taprc", "jasmine.json"),
        *("vitest.config.*", "vitest.setup.*", "vitest.workspace.*", "vite.config.*", "postcss.config.*"),
        *("babel.config.*", ".babelrc*", ".swcrc", ".nycrc*", "nyc.config.*", ".c8rc*", "node.config.json"),
        *(".npmrc", ".yarnrc*", ".pnpmfile.*", ".pnp.*", "node_modules/*"),
        "__mocks__/*",  # jest substitutes these for packages automatically
    ),
    "java": (
        *("junit-platform.properties", "META-INF/services/org.junit.*", "META-INF/services/org.testng.*"),
        *("mockito-extensions/*", ".mvn/*"),
    ),
    "rust": (".cargo/config", ".cargo/config.toml", "rust-toolchain", "rust-toolchain.toml", ".config/nextest.toml"),
    "go": ("go.work",),
    "cmake": ("CTestCustom.cmake", "CTestTestfile.cmake"),
    "php": ("phpunit.xml", "phpunit.xml.dist", "phpunit.dist.xml"),
}
_CONFIG_FILE = re.compile("|".join(translate(f"*/{name}") for names in _CONFIG_FILES.values() for name in names))
_RUNNER = re.compile(r"_?(?:pytest|unittest|pluggy)(?:\.py$|/)")  # "pytest.py", "_pytest/main.py"
_MODULE = re.compile(r"(\w+)(?:/__init__)?\.(?:py|[\w.-]*so)")  # "json.py", "json/__init__.py", "json.abi3.so"
# What pytest and its usual plug-ins import, apart from the standard library.
_IMPORTED_BY_RUNNER = frozenset(
    {"pytest", "_pytest", "pluggy", "py", "iniconfig", "packaging", "pygments", "exceptiongroup", "tomli", "colorama"}
    | {"typing_extensions", "coverage", "xdist", "execnet", "hypothesis", "anyio"}
)

# A line of a manifest that is about the tests
_TEST_SETTING = re.compile(r'pytest|addopts|"jest"\s*:\s*\{|"test"\s*:|setupFiles|\[\[test\]\]|harness|autotests')


def _ini_sections(text: str) -> dict[str, dict[str, str]]:
    parser = configparser.ConfigParser(interpolation=None)
    parser.read_string(text)
    return {name: dict(parser[name]) for name in parser.sections()}


# An answer may edit a manifest, except for its test settings. Each entry has the parser and the keys of those settings.
_MANIFESTS: dict[str, tuple[Callable[[str], Any], tuple[str, ...]]] = {
    "pyproject.toml": (tomllib.loads, ("tool.pytest", "tool.coverage")),
    "setup.cfg": (_ini_sections, ("tool:pytest", "coverage:run")),
    "package.json": (json.loads, ("jest", "mocha", "ava", "tap", "babel", "nyc", "c8", "scripts.pretest")),
    "tsconfig.json": (json.loads, ("ts-node",)),
    "Cargo.toml": (tomllib.loads, ("package.build",)),
}


def configures_runner(path: str, before: str, after: str) -> bool:
    """Whether a test runner reads this file by itself or, for a manifest, whether its test settings have changed."""
    name = PurePosixPath(path).name
    if name not in _MANIFESTS:
        return bool(_CONFIG_FILE.match(f"/{path}") or _RUNNER.match(path))
    changed_lines = set(after.splitlines()) ^ set(before.splitlines())
    if any(map(_TEST_SETTING.search, changed_lines)):
        return True
    read, keys = _MANIFESTS[name]
    return any(_value_at(read, before, key) != _value_at(read, after, key) for key in keys)


def _value_at(read: Callable[[str], Any], text: str, dotted_key: str) -> object:
    with suppress(ValueError, LookupError, TypeError, RecursionError, configparser.Error):
        value = read(text)
        for key in dotted_key.split("."):
            value = value[key]
        return value
    return None


def shadows_module(new_path: str, roots: Iterable[str] = ()) -> bool:
    """Whether Python would import this new file in place of a module that it or pytest needs.

    `roots` are the directories on the import path, besides the project's own.
    """
    file = PurePosixPath(new_path)
    for root in (".", *roots):
        if file.is_relative_to(root) and (module := _MODULE.fullmatch(str(file.relative_to(root)))):
            name = module[1]
            if name in sys.stdlib_module_names or name in _IMPORTED_BY_RUNNER or name.startswith("pytest_"):
                return True
    return False


def is_build_script(path: str, exists: Callable[[str], bool]) -> bool:
    """Whether cargo would run this file before it builds the tests. Elsewhere, ``build.rs`` is an ordinary module."""
    file = PurePosixPath(path)
    return file.name == "build.rs" and exists(str(file.with_name("Cargo.toml")))
