"""Finds the import hooks and compiled modules that installing a Python project has left, so that they can be hidden.

Its ``.py`` files are hidden by `halo_forge.tasks.originals`. The project's metadata and scripts stay visible.
"""

from __future__ import annotations

import csv
import json
import os
import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from urllib.parse import unquote, urlsplit

from halo_forge.tasks.dependencies.installed.base import glob_in
from halo_forge.types.project import Tree

_NAME = re.compile(rb"""(?:^|[\s(])name\s*=\s*["']?([\w.-]+)""")  # name = "foo" in any of these files
_MANIFESTS = ("pyproject.toml", "setup.cfg", "setup.py")
_MAPPING_LINE = re.compile(r"^MAPPING\b.*", re.M)  # MAPPING = {'foo': '/home/me/foo/src/foo'}


def installed_files(directories: Iterable[str], repository: Path, tree: Tree, *, compiled: bool) -> Iterator[Path]:
    """The import hooks of the project's editable installation and, if `compiled`, its compiled modules."""
    matches = (_NAME.search(tree.files.get(path, b"")) for path in _MANIFESTS)
    names = {normalised(match[1].decode()) for match in matches if match}
    for metadata in glob_in(map(Path, directories), ["*.dist-info", "*.egg-info"]):
        source, is_editable = _install_source(metadata)
        belongs_to_project = source == repository or normalised(metadata.name.partition("-")[0]) in names
        if not belongs_to_project:
            continue
        for path in _recorded_files(metadata):
            is_hook = is_editable and "/" not in path and path.endswith((".pth", ".py"))
            if is_hook or (compiled and ".so" in Path(path).suffixes):
                yield metadata.parent / path


def mapped_directories(directories: Iterable[str]) -> Iterator[Path]:
    """The directories from which setuptools' hooks for editable installations import packages."""
    for hook in glob_in(map(Path, directories), ["__editable__*finder.py"]):
        with suppress(OSError):
            for line in _MAPPING_LINE.findall(hook.read_text(errors="replace")):
                yield from (Path(path).parent for path in re.findall(r"'\w+': '([^']+)'", line))


def normalised(name: str) -> str:
    """A package's name in the form in which package indexes compare it."""
    return re.sub(r"[-_.]+", "-", name).lower()


def _install_source(metadata: Path) -> tuple[Path | None, bool]:
    """The directory from which a package was installed, and whether it is editable."""
    with suppress(OSError, ValueError, LookupError, TypeError, AttributeError):
        origin = json.loads((metadata / "direct_url.json").read_bytes())
        return Path(os.path.realpath(unquote(urlsplit(origin["url"]).path))), bool(origin["dir_info"].get("editable"))
    return None, False


def _recorded_files(metadata: Path) -> list[str]:
    """The files of a package, relative to the directory in which it is installed."""
    with suppress(OSError):  # after setup.py install
        return [f"{metadata.name}/{line}" for line in (metadata / "installed-files.txt").read_text().splitlines()]
    with suppress(OSError, csv.Error):
        return [row[0] for row in csv.reader((metadata / "RECORD").read_text(errors="replace").splitlines()) if row]
    return []
