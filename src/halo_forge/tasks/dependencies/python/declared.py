"""Reads which Python packages a tree or a file declares. Nothing is run, so ``setup.py`` is not read."""

from __future__ import annotations

import json
import posixpath
import re
import tomllib
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import NamedTuple

from halo_forge._util.readers.decoding import decode
from halo_forge.errors import os_errors, quote, quote_path
from halo_forge.tasks.dependencies.indexes import Index, pip_indexes, poetry_and_pdm_indexes, uv_indexes
from halo_forge.tasks.dependencies.installed.base import version_numbers
from halo_forge.tasks.dependencies.installed.python import normalised
from halo_forge.tasks.dependencies.store import DependencyError
from halo_forge.types import JSONObject
from halo_forge.types.project import Tree

_MALFORMED = (ValueError, LookupError, TypeError, AttributeError)
_PYTHON_LOCKS = ("uv.lock", "poetry.lock", "pdm.lock", "Pipfile.lock")
# requirements.txt, dev-requirements.txt, requirements/base.txt
_REQUIREMENTS_FILE = re.compile(r"(?:tests?/)?[\w-]*requirements[\w.-]*(?:/[\w.-]+)?\.txt")
_INCLUDE = re.compile(r"(?:-[rc]|--requirement|--constraint)[ =]*(\S+)")
_HASH = re.compile(r"\b(?:sha\d+|md5):[0-9a-fA-F]+")
_NOT_FOR_TESTS = re.compile(r"docs?\b|lint|typing|mypy")
# A package of the index, such as "a[b]>=1; os_name == 'posix'", but no option, URL or path
_REQUIREMENT = re.compile(
    r"(?P<name>[A-Za-z0-9][\w.-]*)(?<!\.whl)(?<!\.zip)(?<!\.gz)(?:\[[\w, -]*\])? *"
    r"(?P<version>\(?[<>=!~][\w<>=!~.*+, ]*\)?)? *(?:;[\w <>=!~.*'\"()-]*)?"
)


@dataclass(frozen=True, slots=True)
class Package:
    """A requirement, with the hashes of its files and the only index that may supply it, if the project names them."""

    line: str
    hashes: tuple[str, ...] = ()
    index: Index | None = None

    @property
    def name(self) -> str:
        return name_of(self.line)

    @property
    def version(self) -> str:
        return self.line.partition("==")[2]


class Requirements(NamedTuple):
    """Python's requirements.

    Attributes:
        is_locked: whether they include the packages that the others depend on.
        indexes: the project's own indexes for the packages that name none.
        has_only_links: whether the project has ``--no-index``.
    """

    packages: tuple[Package, ...]
    is_locked: bool
    indexes: tuple[Index, ...] = ()
    has_only_links: bool = False

    @property
    def choices(self) -> dict[str, list[Package]]:
        """What can meet each requirement, best first. A lock file may have a package for each version of Python."""
        groups: dict[str, list[Package]] = {}
        for package in sorted(self.packages, key=lambda package: version_numbers(package.version), reverse=True):
            groups.setdefault(package.name if self.is_locked else package.line, []).append(package)
        return {g[0].line if g[0].line == g[-1].line else g[0].line.replace("==", "<="): g for g in groups.values()}

    @property
    def lines(self) -> tuple[str, ...]:
        return tuple(sorted(self.choices))

    @property
    def urls(self) -> list[str]:
        """The addresses of all the project's own indexes."""
        return sorted({index.url for index in (*self.indexes, *(p.index for p in self.packages)) if index})


def python_requirements(tree: Tree, directory: str) -> Requirements:
    """What the project in `directory` or at the top declares: in its lock file, or else in its other files."""
    prefixes = dict.fromkeys([f"{directory}/".lstrip("/"), ""])
    try:
        indexes = [index for prefix in prefixes for index in _configured_indexes(tree, prefix)]
    except _MALFORMED:  # then nothing says which names are private
        return Requirements((), is_locked=False)

    for path in (prefix + name for prefix in prefixes for name in _PYTHON_LOCKS):
        with suppress(*_MALFORMED):
            text = decode(tree.files[path])
            locked = _locked_by_pipenv(text) if path.endswith("Pipfile.lock") else _locked(text, indexes)
            # The other lock files name the index of each package.
            return _requirements(locked, indexes if path.endswith("pdm.lock") else (), is_locked=True)

    files = [path for prefix in prefixes for path in _requirements_files(tree, prefix)]
    lines = (line for path in files for line in _lines_of(tree, path))
    packages = list(map(_package, lines))
    for prefix in prefixes:
        with suppress(*_MALFORMED):
            packages = _with_manifest(packages, _toml(tree, f"{prefix}pyproject.toml"), indexes)

    options = list(_options(tree, files))
    indexes += [index for line in options for index in pip_indexes(line)]
    has_only_links = any("--no-index" in line.split() for line in options)
    return _requirements(packages, indexes, is_locked=False)._replace(has_only_links=has_only_links)


def requirements_in(file: Path) -> Requirements:
    """What a requirements file and those that it includes declare. Raises `DependencyError` for a line of no use."""
    files, lines = [file.resolve()], []
    for path in files:
        with os_errors(DependencyError, f"cannot read {quote_path(str(path))}"):
            tree = Tree({"file": path.read_bytes()})
        for line in filter(None, _lines_of(tree, "file")):
            if line.startswith(("-r", "--requirement")) and (include := _INCLUDE.match(line)):
                files += {(path.parent / include[1]).resolve()}.difference(files)
            elif line == "--no-index" or any(pip_indexes(line)) or _REQUIREMENT.fullmatch(_package(line).line):
                lines.append(line)
            else:
                shown = quote(re.sub(r"(?<=//)[^/]*@", "", line))
                raise DependencyError(f"{shown} names no package of an index; leave it out, or name an environment")

    indexes = [index for line in lines for index in pip_indexes(line)]
    return _requirements(map(_package, lines), indexes, is_locked=False)._replace(has_only_links="--no-index" in lines)


def _package(line: str) -> Package:
    return Package(re.split(r"\s--", line)[0].strip(), _hashes(line))


def name_of(requirement: str) -> str:
    return normalised(re.split(r"[^\w.-]", requirement)[0])


def _requirements(packages: Iterable[Package], indexes: Sequence[Index], *, is_locked: bool) -> Requirements:
    usable = (package for package in packages if _REQUIREMENT.fullmatch(package.line))
    usable = (
        replace(package, index=None) if package.index and package.index.is_public else package for package in usable
    )

    own = [index for index in dict.fromkeys(indexes) if not index.is_public and index.role != "explicit"]
    if any(index.is_public for index in indexes):  # the project uses the public index too
        own = [replace(index, role="extra") if index.role == "default" else index for index in own]
    return Requirements(tuple(usable), is_locked, tuple(own))


def _toml(tree: Tree, path: str) -> JSONObject:
    with suppress(ValueError):  # no package manager can have used such a file
        return tomllib.loads(_text(tree, path))
    return {}


def _hashes(files: object) -> tuple[str, ...]:
    return tuple(_HASH.findall(str(files)))


def _configured_indexes(tree: Tree, prefix: str) -> list[Index]:
    tools = _toml(tree, f"{prefix}pyproject.toml").get("tool", {})
    return [
        *uv_indexes(_toml(tree, f"{prefix}uv.toml")),
        *uv_indexes(tools.get("uv", {})),
        *poetry_and_pdm_indexes(tools),
    ]


def _locked_by_pipenv(text: str) -> Iterator[Package]:
    lock = json.loads(text)
    sources = {source.get("name"): Index(source["url"]) for source in lock.get("_meta", {}).get("sources", ())}
    first = next(iter(sources.values()), None)
    for name, package in (lock["develop"] | lock["default"]).items():
        if "version" in package:
            index = sources.get(package.get("index"), first)
            yield Package(name + package["version"], _hashes(package.get("hashes")), index)


def _locked(text: str, indexes: Sequence[Index]) -> Iterator[Package]:
    """The packages of an index in the lock file of uv, Poetry or PDM."""
    lock = tomllib.loads(text)
    files = lock.get("metadata", {}).get("files", {})  # in the older formats
    by_url = {re.sub(r"(?<=//)[^/]*@", "", index.url).rstrip("/"): index for index in indexes}  # a lock has no password
    for package in lock["package"]:
        source = package.get("source", {})
        url = source.get("url" if source.get("type") == "legacy" else "registry")
        if (url or not source) and {"git", "path", "url"}.isdisjoint(package):
            name, version = package["name"], package["version"]
            hashes = _hashes([package, files.get(name), files.get(f"{name} {version}")])
            yield Package(f"{name}=={version}", hashes, by_url.get(url.rstrip("/"), Index(url)) if url else None)


def _requirements_files(tree: Tree, prefix: str) -> Iterator[str]:
    names = (path.removeprefix(prefix) for path in tree.files if path.startswith(prefix))
    return (prefix + name for name in names if _REQUIREMENTS_FILE.fullmatch(name) and not _NOT_FOR_TESTS.search(name))


def _lines_of(tree: Tree, path: str) -> list[str]:
    """The lines of a requirements file without comments. A backslash joins two."""
    text = re.sub(r"#.*", "", _text(tree, path))
    return [line.strip() for line in re.sub(r"\\[ \t]*\r?\n", " ", text).splitlines()]


def _options(tree: Tree, files: Sequence[str]) -> Iterator[str]:
    """The lines with options in requirements files, and in the files that they include."""
    paths = list(files)
    for path in paths:
        for line in _lines_of(tree, path):
            if include := _INCLUDE.match(line):
                included = posixpath.normpath(posixpath.join(posixpath.dirname(path), include[1]))
                paths += {included}.difference(paths)
            elif line.startswith("-"):
                yield line


def _with_manifest(packages: Sequence[Package], manifest: JSONObject, indexes: Sequence[Index]) -> list[Package]:
    """`packages` and those of a ``pyproject.toml``, without the ones that it takes from a path or from git."""
    project = manifest["project"]
    groups = project.get("optional-dependencies", {}) | manifest.get("dependency-groups", {})
    for_tests = [line for name, group in groups.items() if name.startswith(("test", "dev")) for line in group]
    lines = map(str, [*project.get("dependencies", ()), *for_tests])
    declared = [*packages, *(Package(line) for line in lines if name_of(line) != normalised(project["name"]))]

    by_name = {index.name: index for index in indexes if index.name}
    sources = {
        normalised(name): by_name.get((source[0] if isinstance(source, list) else source).get("index"))
        for name, source in manifest.get("tool", {}).get("uv", {}).get("sources", {}).items()
    }
    from_an_index = (package for package in declared if package.name not in sources or sources[package.name])
    return [replace(package, index=sources.get(package.name, package.index)) for package in from_an_index]


def python_versions(tree: Tree, directory: str) -> dict[str, str]:
    """The version that a tree asks for, such as ``==1.2``, by the name of the package."""
    matches = map(_REQUIREMENT.fullmatch, python_requirements(tree, directory).lines)
    return {normalised(match["name"]): (match["version"] or "").strip() for match in matches if match}


def _text(tree: Tree, path: str) -> str:
    return decode(tree.files.get(path, b""), "replace")
