"""The `Ecosystem` for CMake: mounts the sources that FetchContent has downloaded into the user's build directory.

Any other library has to be installed on the system.
"""

from __future__ import annotations

import os
import re
import shlex
from collections.abc import Sequence, Set
from contextlib import suppress
from pathlib import Path

from halo_forge.tasks.dependencies.installed.base import Ecosystem, Packages, glob_in
from halo_forge.types.project import Tree

_PROJECT_NAME = re.compile(rb"^\s*project\s*\(\s*\"?(?:lib)?([\w-]{3,})", re.I | re.M)  # "foo" in project(libfoo ...)
_HEADER = re.compile(r"(?:^|/)include/([^/]+)|(?:^|/)([^/]+\.h(?:pp)?)$")  # "foo" in include/foo/a.h, or "foo.hpp"
_CACHE_ENTRY = re.compile(r"^([\w.-]+):\w+=(.*)$", re.M)  # NAME:TYPE=value
_SYSTEM_INCLUDE_DIRECTORIES = (Path("/usr/include"), Path("/usr/local/include"))


def configured_build(repository: Path) -> tuple[Path, dict[str, str]] | None:
    """The build directory in a repository that CMake configured last, with the values of its cache."""
    caches = glob_in([repository], [f"{'*/' * levels}CMakeCache.txt" for levels in range(4)])
    for cache in sorted(filter(Path.is_file, caches), key=lambda file: file.stat().st_mtime, reverse=True):
        with suppress(OSError, KeyError):
            values = dict(_CACHE_ENTRY.findall(cache.read_text(errors="replace")))
            if Path(os.path.realpath(values["CMAKE_HOME_DIRECTORY"])) == repository:
                return cache.parent, values
    return None


def _own_names(tree: Tree) -> list[str]:
    """The names under which the project's headers may be installed."""
    project = _PROJECT_NAME.search(tree.files.get("CMakeLists.txt", b""))
    headers = {match[1] or match[2] for match in map(_HEADER.search, tree.files) if match is not None}
    return sorted(name for name in headers if project is not None and project[1].decode().lower() in name.lower())


def _locate(repository: Path, tree: Tree) -> list[Path]:
    build = configured_build(repository)
    if build is None:
        return []
    downloads = Path(os.path.realpath(build[0] / "_deps"))
    return [downloads] if downloads.is_relative_to(repository) else []


def _packages(repository: Path, directories: Sequence[Path], own_names: Set[str]) -> Packages:
    settings = ['set(FETCHCONTENT_FULLY_DISCONNECTED ON CACHE BOOL "")']
    # Without this, CMake 4 refuses an old commit, and any dependency that names a version below 3.5.
    settings.append('set(CMAKE_POLICY_VERSION_MINIMUM 3.5 CACHE STRING "")')
    for source in sorted(glob_in(directories, ["*-src"])):
        name = source.name.removesuffix("-src").upper()
        settings.append(f'set(FETCHCONTENT_SOURCE_DIR_{name} [[{source}]] CACHE PATH "")')
    copies = [directory / name for directory in _SYSTEM_INCLUDE_DIRECTORIES for name in own_names if ".." not in name]
    # These directories record the download URLs, which may contain a password.
    credentials = glob_in(directories, ["*-src/.git", "*-subbuild", "*-tmp"])
    linking = shlex.join(["link_cmake", *settings])
    return Packages(directories, [*copies, *credentials], [linking])


ECOSYSTEM = Ecosystem("CMakeLists.txt", _own_names, _locate, _packages)
