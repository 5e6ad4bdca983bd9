"""Gets the sources that installing a commit needs besides its tree: its submodules, and archives that it downloads.

The commit pins both: a submodule by its commit, and an archive by its SHA-256, which must occur in one of the commit's
files. Nothing is unpacked or built here. `install.sh` does that in the sandbox, which has no network.
"""

from __future__ import annotations

import hashlib
import os
import posixpath
import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from functools import partial
from importlib import resources
from pathlib import Path

from halo_forge.errors import quote
from halo_forge.tasks.dependencies.store import DependencyError
from halo_forge.tasks.swe_bench.archives import NOT_FOR_CLIENTS, Archives, cached_archives
from halo_forge.tasks.swe_bench.clones import Clone, open_clone

_HOOK_FILE = "stored_downloads.py"
_MAX_ARCHIVES = 10  # the most archives that one installation may request
# https://example.org/files/qhull-8.0.2.tgz
_ARCHIVE_URL = re.compile(r"https?://[!-~]+/(?P<name>\w[\w.+-]{0,99}\.(?:tar\.(?:gz|bz2|xz)|tgz|zip))", re.ASCII)
_ON_GITHUB = re.compile(r"(?:(?:https?|git)://github\.com/|git@github\.com:)(.+)")
_REPOSITORY = re.compile(r"\w[\w.-]*/\w[\w.-]*", re.ASCII)


class Sources:
    """The sources of one installation. It starts with the commit's archives that the cache has.

    Use it only for the commit itself: a patch must not choose what is downloaded.

    Attributes:
        files: what `install.sh` needs, by path.
        submodules: the paths of the submodules in `files`.
        failures: why something that the installation may need is not in `files`.
    """

    def __init__(self, clone: Clone, commit: str, scratch: Path, *, may_download: bool, is_public: bool) -> None:
        """Start with the cached archives. For `is_public`, see `Archives`."""
        self._clone = clone
        self._commit = commit
        self._scratch = scratch
        self._archives = Archives(clone.repository, clone.tick, may_download, is_public)
        self._is_pinned = partial(is_pinned, clone, commit)
        self._tried_submodules = False
        self._tried_archives: set[str] = set()
        self.submodules: list[str] = []
        self.failures: list[str] = []
        self.files = {_HOOK_FILE: (resources.files(__package__) / _HOOK_FILE).read_bytes(), "submodules/list": b""}
        self._add_cached_archives()

    def add_missing(self, urls: Iterable[str]) -> bool:
        """Add what a failed installation may have lacked. Returns whether another try can get further.

        `urls` are those that the installation tried to open.
        """
        return self._add_submodules() or self._add_archives(urls)

    def _add_submodules(self) -> bool:
        # The official images have a submodule only if the build fetches it. So they are added only after a failure.
        if not self._tried_submodules:
            self._tried_submodules = True
            self._add_submodules_of(self._clone, self._commit, "")
            return bool(self.submodules)
        return False

    def _add_submodules_of(self, parent: Clone, parent_commit: str, prefix: str) -> None:
        for path, url, commit in _submodules(parent, parent_commit):
            try:
                if not self._archives.may_download:
                    raise DependencyError(NOT_FOR_CLIENTS)
                clone = open_clone(_repository_at(url, parent.repository), parent.tick)
                clone.require(commit)
                pack = clone.pack(commit, self._scratch)
            except DependencyError as error:
                self.failures.append(f"the submodule {quote(prefix + path)} is missing: {error}")
                continue
            self.files |= {f"submodules/{commit}/{name}": content for name, content in pack.items()}
            self.files["submodules/list"] += os.fsencode(f"{commit} {prefix}{path}\n")
            self.submodules.append(prefix + path)
            self._add_submodules_of(clone, commit, f"{prefix}{path}/")

    def _add_cached_archives(self) -> None:
        """Add the cached archives that the commit pins. Each one saves a failed, and possibly slow, build attempt."""
        for file in cached_archives(self._clone.repository):
            with suppress(OSError):  # it was evicted just now
                content = file.read_bytes()
                if self._is_pinned(hashlib.sha256(content).hexdigest()):
                    self.files[f"downloads/{file.name}"] = content

    def _add_archives(self, urls: Iterable[str]) -> bool:
        mirrors: dict[str, list[str]] = {}
        for match in filter(None, map(_ARCHIVE_URL.fullmatch, dict.fromkeys(urls))):
            mirrors.setdefault(match["name"], []).append(match[0])
        has_added = False
        for name in mirrors:
            if name in self._tried_archives or len(self._tried_archives) >= _MAX_ARCHIVES:
                continue
            self._tried_archives.add(name)
            try:
                self.files[f"downloads/{name}"] = self._archives.fetch(mirrors[name], self._is_pinned)
            except DependencyError as error:
                self.failures.append("; ".join([f"{mirrors[name][0]} is missing: {error}", *self._archives.advice()]))
            else:
                has_added = True
        return has_added


def is_pinned(clone: Clone, commit: str, sha256: str) -> bool:
    """Whether a file of the commit has this hash in it."""
    with suppress(DependencyError):  # git fails if it finds nothing
        clone.git("grep", "--quiet", "-IFi", sha256, commit)
        return True
    return False


def _submodules(clone: Clone, commit: str) -> Iterator[tuple[str, str, str]]:
    """The path, the URL and the commit of each submodule of a commit."""
    try:
        listed = os.fsdecode(clone.git("config", f"--blob={commit}:.gitmodules", "--null", "--list"))
    except DependencyError:  # it has no such file
        return
    settings = {key: value for key, _, value in (entry.partition("\n") for entry in listed.split("\0"))}
    # A submodule has the keys "submodule.NAME.path" and "submodule.NAME.url". Map its path to "submodule.NAME".
    sections = {path: key.removesuffix(".path") for key, path in settings.items() if key.endswith(".path")}
    for entry in os.fsdecode(clone.git("ls-tree", "-rdz", commit)).split("\0")[:-1]:
        _, object_type, pinned_commit, path = entry.split(maxsplit=3)
        if object_type == "commit" and path in sections:
            yield path, settings.get(f"{sections[path]}.url", ""), pinned_commit


def _repository_at(url: str, parent: str) -> str:
    """The ``owner/name`` that a submodule's URL means. It may be relative to the repository `parent`."""
    repository = ""
    if url.startswith("../"):
        repository = posixpath.normpath(f"{parent}/{url}")
    elif match := _ON_GITHUB.fullmatch(url):
        repository = match[1].rstrip("/")
    if not _REPOSITORY.fullmatch(repository):
        raise DependencyError(f"{quote(url)} is no repository on GitHub")
    return repository.removesuffix(".git")
