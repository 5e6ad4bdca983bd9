"""Decides which installed releases of a project need not be hidden, because they are older than the task's commit.

A project's own tools may need such a release: mocha, for example, imports the libraries that it is used to test.
"""

from __future__ import annotations

import json
import tomllib
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path

from halo_forge._util.text import without_spaces
from halo_forge.tasks.dependencies.installed.base import named, version_numbers
from halo_forge.types.project import Project, Tree

_MANIFESTS = ("package.json", "Cargo.toml")
_SHORTEST_LINE = 24  # bytes without white space; a shorter one may occur by chance


def without_older_releases(hidden: Iterable[Path], project: Project) -> list[Path]:
    """The paths, without the npm packages and crates that have a lower version than the project and lack its change."""
    return [path for path in hidden if not _is_older(_unpacked(path), project)]


def _unpacked(path: Path) -> Path:
    """For a ``.crate`` archive, the directory into which cargo unpacks it. Any other path stays."""
    return path.parents[2] / "src" / path.parent.name / path.stem if path.suffix == ".crate" else path


def _is_older(copy: Path, project: Project) -> bool:
    for manifest in _MANIFESTS:
        with suppress(OSError, ValueError, LookupError, TypeError):
            name, version = _release(manifest, (copy / manifest).read_bytes())
            numbers = version_numbers(version)
            is_lower = bool(numbers) and numbers < min(_versions(project.tree, manifest, name))
            # An old major version may get a fix too.
            return is_lower and not _has_any(copy, _added_lines(project))
    return False


def _release(manifest: str, content: bytes) -> tuple[str, str]:
    table = json.loads(content) if manifest.endswith(".json") else tomllib.loads(content.decode())["package"]
    return str(table["name"]), str(table["version"])


def _versions(tree: Tree, manifest: str, name: str) -> Iterator[list[int]]:
    """The versions that a tree gives a package."""
    for path in named(tree, manifest):
        with suppress(ValueError, LookupError, TypeError):
            own, version = _release(manifest, tree.files[path])
            if own == name and "workspace" in version:  # a crate with `version.workspace = true`
                version = tomllib.loads(tree.files[manifest].decode())["workspace"]["package"]["version"]
            if own == name:
                yield version_numbers(version)


def _added_lines(project: Project) -> set[bytes]:
    """The distinctive lines that the commit adds, without white space."""
    lines = set()
    for path, text in project.reference.items():
        before = without_spaces(project.tree.files.get(path, b""))
        after = map(without_spaces, text.encode(errors="replace").splitlines())
        lines |= {line for line in after if len(line) >= _SHORTEST_LINE and line not in before}
    return lines


def _has_any(directory: Path, lines: set[bytes]) -> bool:
    contents = (without_spaces(file.read_bytes()) for file in directory.rglob("*") if file.is_file())
    return bool(lines) and any(line in content for content in contents for line in lines)
