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
from halo_forge.tasks.dependencies.installed.base import paths_named, version_numbers
from halo_forge.types.project import Project, Tree

_MANIFESTS = ("package.json", "Cargo.toml")
_SHORTEST_LINE = 24  # in bytes, without white space; a shorter line may occur by chance


def without_older_releases(hidden: Iterable[Path], project: Project) -> list[Path]:
    """Remove from `hidden` the npm packages and crates that are older than the project and lack the commit's change."""
    return [path for path in hidden if not _is_older(_unpacked_path(path), project)]


def _unpacked_path(path: Path) -> Path:
    """For a ``.crate`` archive, the directory into which cargo unpacks it. Other paths are unchanged."""
    if path.suffix != ".crate":
        return path
    return path.parents[2] / "src" / path.parent.name / path.stem  # cache/INDEX/a-1.0.crate -> src/INDEX/a-1.0


def _is_older(copy: Path, project: Project) -> bool:
    for manifest in _MANIFESTS:
        with suppress(OSError, ValueError, LookupError, TypeError):
            name, version = _name_and_version(manifest, (copy / manifest).read_bytes())
            numbers = version_numbers(version)
            is_lower = bool(numbers) and numbers < min(_declared_versions(project.tree, manifest, name))
            # The fix may have been backported to an older version, so check the content too.
            return is_lower and not _contains_any_line(copy, _added_lines(project))
    return False


def _name_and_version(manifest: str, content: bytes) -> tuple[str, str]:
    table = json.loads(content) if manifest.endswith(".json") else tomllib.loads(content.decode())["package"]
    return str(table["name"]), str(table["version"])


def _declared_versions(tree: Tree, manifest: str, name: str) -> Iterator[list[int]]:
    for path in paths_named(tree, manifest):
        with suppress(ValueError, LookupError, TypeError):
            declared_name, version = _name_and_version(manifest, tree.files[path])
            if declared_name == name and "workspace" in version:  # a crate with `version.workspace = true`
                version = tomllib.loads(tree.files[manifest].decode())["workspace"]["package"]["version"]
            if declared_name == name:
                yield version_numbers(version)


def _added_lines(project: Project) -> set[bytes]:
    """The distinctive lines that the commit adds, without white space."""
    lines = set()
    for path, text in project.reference.items():
        old_content = without_spaces(project.tree.files.get(path, b""))
        new_lines = map(without_spaces, text.encode(errors="replace").splitlines())
        lines |= {line for line in new_lines if len(line) >= _SHORTEST_LINE and line not in old_content}
    return lines


def _contains_any_line(directory: Path, lines: set[bytes]) -> bool:
    contents = (without_spaces(file.read_bytes()) for file in directory.rglob("*") if file.is_file())
    return bool(lines) and any(line in content for content in contents for line in lines)
