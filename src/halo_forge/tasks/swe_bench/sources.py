"""Gets the sources that installing a commit needs besides its tree: its submodules, and archives that it downloads.

The commit pins both: a submodule by its commit, and an archive by its SHA-256, which must stand in one of the commit's
files. Nothing is unpacked or built here. `install.sh` does that in the sandbox, which has no network.
"""

from __future__ import annotations

import hashlib
import os
import posixpath
import re
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from importlib import resources
from pathlib import Path

from halo_forge._util.download import DownloadError, download
from halo_forge.dependencies.store import DependencyError
from halo_forge.errors import quote
from halo_forge.tasks.swe_bench import cache
from halo_forge.tasks.swe_bench.clones import Clone, open_clone

VARIABLE = "HALO_FORGE_SOURCES"
_HOOK = "stored_downloads.py"
_MAX_ARCHIVES = 10  # that one installation may ask for
_ARCHIVE_URL = re.compile(r"https?://[!-~]+/(?P<name>\w[\w.+-]{0,99}\.(?:tar\.(?:gz|bz2|xz)|tgz|zip))", re.ASCII)
_ON_GITHUB = re.compile(r"(?:(?:https?|git)://github\.com/|git@github\.com:)(.+)")
_REPOSITORY = re.compile(r"\w[\w.-]*/\w[\w.-]*", re.ASCII)
# Followed by a URL. It returns the copy that is nearest to the year of SWE-bench's images, with its original bytes.
_WEB_ARCHIVE = "https://web.archive.org/web/2025id_/"
_NOT_FOR_CLIENTS = "a server does not download it; run halo-forge data prepare on its machine, and restart it"


class Sources:
    """The sources of one installation. It starts with the commit's archives that the cache has.

    Use it only for the commit itself: a patch must not choose what is downloaded.

    Attributes:
        files: what `install.sh` needs, by path.
        submodules: the paths of those that `files` has.
        failures: why something that the installation may need is not in `files`.
    """

    def __init__(self, clone: Clone, commit: str, scratch: Path, *, may_download: bool, is_public: bool) -> None:
        """Look in the cache.

        Args:
            is_public: whether the repository is known to be public, so that others may learn its URLs.
        """
        self._clone = clone
        self._commit = commit
        self._scratch = scratch
        self._may_download = may_download
        self._is_public = is_public
        self._entry_name = f"source-{clone.repository.replace('/', '__')}"
        self._tried_submodules = False
        self._tried_archives: set[str] = set()
        self.submodules: list[str] = []
        self.failures: list[str] = []
        self.files = {_HOOK: (resources.files(__package__) / _HOOK).read_bytes(), "submodules/list": b""}
        self._add_cached_archives()

    def add_lacking(self, urls: Iterable[str]) -> bool:
        """Add what a failed installation may have lacked. Returns whether another try can get further.

        Args:
            urls: those that it tried to open.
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
                if not self._may_download:
                    raise DependencyError(_NOT_FOR_CLIENTS)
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
        """A build asks for one archive after another, and may compile in between. So each saves a failed attempt."""
        entries = filter(cache.is_complete, cache.root().glob(f"{self._entry_name}-*"))
        for file in (file for entry in entries for file in entry.glob("[!.]*")):
            with suppress(OSError):  # it was evicted just now
                content = file.read_bytes()
                if self._is_pinned(content):
                    self.files[f"downloads/{file.name}"] = content

    def _add_archives(self, urls: Iterable[str]) -> bool:
        mirrors: dict[str, list[str]] = {}
        for found in filter(None, map(_ARCHIVE_URL.fullmatch, dict.fromkeys(urls))):
            mirrors.setdefault(found["name"], []).append(found[0])
        has_added = False
        for name in mirrors:
            if name in self._tried_archives or len(self._tried_archives) >= _MAX_ARCHIVES:
                continue
            self._tried_archives.add(name)
            try:
                content = self._archive(name, mirrors[name])
            except DependencyError as error:
                self.failures.append(f"{mirrors[name][0]} is missing: {error}")
                continue
            self._store(name, content)
            has_added = True
        return has_added

    def _archive(self, name: str, urls: Sequence[str]) -> bytes:
        """The content of an archive that the commit pins, from the user's directory or one of `urls`."""
        if not self._may_download:
            raise DependencyError(_NOT_FOR_CLIENTS)
        if directory := os.environ.get(VARIABLE):
            path = Path(directory, name).expanduser()
            try:
                return self._checked(path.read_bytes(), str(path))
            except OSError as error:
                raise DependencyError(f"{path}: {error.strerror}; put a copy there, or unset {VARIABLE}") from None

        candidates = [f"https://{url.partition('://')[2]}" for url in urls]
        if self._is_public:  # some sites have no HTTPS, and others have moved their old files
            candidates += [_WEB_ARCHIVE + url for url in urls]
        errors = []
        for url in candidates:
            self._clone.tick()
            try:
                return self._checked(download(url, only_https=True), "the download")
            except (DownloadError, DependencyError) as error:
                errors.append(error)
        raise DependencyError(f"{errors[0]}; put a copy into a directory, and set {VARIABLE} to that")

    def _checked(self, content: bytes, what: str) -> bytes:
        if not self._is_pinned(content):
            raise DependencyError(f"no file of the commit has the SHA-256 of {what}")
        return content

    def _is_pinned(self, content: bytes) -> bool:
        with suppress(DependencyError):  # git fails if it finds nothing
            self._clone.git("grep", "--quiet", "-IFi", hashlib.sha256(content).hexdigest(), self._commit)
            return True
        return False

    def _store(self, name: str, content: bytes) -> None:
        def fill(directory: Path) -> None:
            (directory / name).write_bytes(content)

        cache.ensure(cache.entry(self._entry_name, (name, hashlib.sha256(content).digest())), fill, self._clone.tick)
        self.files[f"downloads/{name}"] = content


def _submodules(clone: Clone, commit: str) -> Iterator[tuple[str, str, str]]:
    """The path, the URL and the commit of each submodule of a commit."""
    try:
        listed = os.fsdecode(clone.git("config", f"--blob={commit}:.gitmodules", "--null", "--list"))
    except DependencyError:  # it has no such file
        return
    settings = {key: value for key, _, value in (entry.partition("\n") for entry in listed.split("\0"))}
    paths = {path: key.removesuffix(".path") for key, path in settings.items() if key.endswith(".path")}
    for entry in os.fsdecode(clone.git("ls-tree", "-rdz", commit)).split("\0")[:-1]:
        _, kind, pinned, path = entry.split(maxsplit=3)
        if kind == "commit" and path in paths:
            yield path, settings.get(f"{paths[path]}.url", ""), pinned


def _repository_at(url: str, parent: str) -> str:
    """The ``owner/name`` that a submodule's URL means. It may be relative to the repository `parent`."""
    repository = ""
    if url.startswith("../"):
        repository = posixpath.normpath(f"{parent}/{url}")
    elif found := _ON_GITHUB.fullmatch(url):
        repository = found[1].rstrip("/")
    if not _REPOSITORY.fullmatch(repository):
        raise DependencyError(f"{quote(url)} is no repository on GitHub")
    return repository.removesuffix(".git")
