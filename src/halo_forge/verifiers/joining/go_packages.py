"""Finds the package of Go's standard library that a name such as ``rand`` stands for, if its import is missing.

It reads the sources of the installed Go, so it knows exactly the packages of that version.
"""

from __future__ import annotations

import functools
import os
import re
import shutil
from collections.abc import Set
from pathlib import Path

from halo_forge.verifiers.tools.observing import Launch

_NOT_IMPORTABLE = frozenset({"cmd", "internal", "vendor", "testdata"})
_MAJOR_VERSION = re.compile(r"/v\d+$")
# "func Intn", or a line of a group such as "const (". A field of a struct matches too, which does no harm.
_EXPORTED = re.compile(r"^(?:(?:func|type|var|const) |\t)([A-Z]\w*)", re.M)


def package_name(path: str) -> str:
    """The name under which a package is imported: ``rand`` for ``math/rand/v2``."""
    return _MAJOR_VERSION.sub("", path).rpartition("/")[2]


def standard_package(name: str, members: Set[str]) -> str | None:
    """The import path of the package called `name`, of which a source uses these `members`.

    Of several, it is the one that lacks the fewest members, and then the one with the shortest path.
    """
    go = shutil.which("go")
    directories = {} if go is None else _packages(go).get(name, {})
    if len(directories) < 2:
        return next(iter(directories), None)
    paths = sorted(directories, reverse=True)  # so that text/template wins against html/template
    return min(paths, key=lambda path: (len(members - _exported(directories[path])), len(path)))


@functools.cache
def _packages(go: str) -> dict[str, dict[str, Path]]:
    """The directory of each package, by its name and its import path."""
    sources = Path(Launch(Path(go)).ask("env", "GOROOT").stdout.strip(), "src")

    packages: dict[str, dict[str, Path]] = {}
    for directory, children, files in os.walk(sources):
        children[:] = [child for child in children if child not in _NOT_IMPORTABLE and not child.startswith("_")]
        if any(file.endswith(".go") for file in files):
            path = os.path.relpath(directory, sources)
            packages.setdefault(package_name(path), {})[path] = Path(directory)
    return packages


@functools.cache
def _exported(directory: Path) -> frozenset[str]:
    files = (file for file in directory.glob("*.go") if not file.name.endswith("_test.go"))
    return frozenset(name for file in files for name in _EXPORTED.findall(file.read_text("utf-8", "replace")))
