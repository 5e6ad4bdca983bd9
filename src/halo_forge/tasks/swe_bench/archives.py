"""Downloads and caches the source archives that a project's build fetches, such as FreeType for matplotlib.

A build reveals the archives that it needs only by failing, one at a time, and after its environment has been built.
So the archives of SWE-bench's own projects are listed here and fetched first. The module `sources` finds any others.
"""

from __future__ import annotations

import hashlib
import os
import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from halo_forge._util.caching.download import DownloadError, download
from halo_forge.errors import os_errors
from halo_forge.tasks.dependencies.store import DependencyError
from halo_forge.tasks.swe_bench import cache
from halo_forge.tasks.swe_bench.clones import Tick
from halo_forge.types.project import Instance

VARIABLE = "HALO_FORGE_SOURCES"
NOT_FOR_CLIENTS = "a server does not download it; run halo-forge data prepare on its machine, and restart it"
# A prefix for a URL. It selects the unmodified copy that is nearest to 2025, when SWE-bench's images were built.
_WEB_ARCHIVE = "https://web.archive.org/web/2025id_/"


@dataclass(frozen=True, slots=True)
class KnownArchive:
    """An archive that the builds of some versions of a project download.

    Attributes:
        urls: its mirrors, as the build spells them.
        versions: a pattern for the ``version`` of the records whose builds are sure to need it.
    """

    urls: tuple[str, ...]
    sha256: str
    versions: str

    @property
    def name(self) -> str:
        return self.urls[0].rpartition("/")[2]


_KNOWN = {
    "matplotlib/matplotlib": (
        KnownArchive(
            (
                "https://downloads.sourceforge.net/project/freetype/freetype2/2.6.1/freetype-2.6.1.tar.gz",
                "https://download.savannah.gnu.org/releases/freetype/freetype-old/freetype-2.6.1.tar.gz",
            ),
            "0a3c7dfbda6da1e8fce29232e8e96d987ababbbf71ebc8c75659e4132c367014",
            versions=r"3\.[3-7]",
        ),
        KnownArchive(
            ("http://www.qhull.org/download/qhull-2020-src-8.0.2.tgz",),
            "b5c2d7eb833278881b952c8a52d20179eab87766b00b865000469a45c1838b7e",
            versions=r"3\.[4-7]",
        ),
        KnownArchive(
            ("https://jqueryui.com/resources/download/jquery-ui-1.12.1.zip",),
            "f8233674366ab36b2c34c577ec77a3d70cac75d2e387d8587f3836345c0f624d",
            versions=r"3\.[01]",
        ),
    )
}


def known_archives(instance: Instance) -> list[KnownArchive]:
    """The archives that an instance is known to need when it is installed by SWE-bench's recipe."""
    return [known for known in _KNOWN.get(instance.repository, ()) if re.fullmatch(known.versions, instance.version)]


@dataclass(frozen=True, slots=True)
class Archives:
    """Fetches the archives of one repository."""

    repository: str
    tick: Tick
    may_download: bool
    is_public: bool  # only a public repository's URLs may be sent to the Web Archive

    def fetch(self, urls: Sequence[str], is_pinned: Callable[[str], bool]) -> bytes:
        """Get an archive from the user's directory or one of its mirrors, store it, and return its content.

        Args:
            is_pinned: whether the build expects this SHA-256.

        Raises:
            DependencyError: the archive is not available. `advice` says what to do.
        """
        if not self.may_download:
            raise DependencyError(NOT_FOR_CLIENTS)
        name = urls[0].rpartition("/")[2]
        if directory := os.environ.get(VARIABLE):
            path = Path(directory, name).expanduser()
            with os_errors(DependencyError, str(path)):
                return self._store(name, path.read_bytes(), is_pinned, origin=str(path))

        candidates = [f"https://{url.partition('://')[2]}" for url in urls]
        if self.is_public:  # some sites have no HTTPS, and others have moved their old files
            candidates += [_WEB_ARCHIVE + url for url in urls]
        errors = []
        for url in candidates:
            self.tick()
            try:
                return self._store(name, download(url, only_https=True), is_pinned, origin="the download")
            except (DownloadError, DependencyError) as error:
                errors.append(error)
        raise DependencyError(str(errors[0]))

    def advice(self) -> list[str]:
        """What to do about archives that `fetch` could not get, as zero or one strings to append to a message."""
        if not self.may_download:
            return []
        if os.environ.get(VARIABLE):
            return [f"put a copy of each archive there, or unset {VARIABLE}"]
        return [f"put a copy of each archive into a directory, and set {VARIABLE} to that"]

    def _store(self, name: str, content: bytes, is_pinned: Callable[[str], bool], origin: str) -> bytes:
        def fill(directory: Path) -> None:
            (directory / name).write_bytes(content)

        sha256 = hashlib.sha256(content)
        if not is_pinned(sha256.hexdigest()):
            raise DependencyError(f"no file of the commit has the SHA-256 of {origin}")
        cache.ensure(cache.entry(_entry_name(self.repository), (name, sha256.digest())), fill, self.tick)
        return content


def cached_archives(repository: str) -> Iterator[Path]:
    """The archives that the cache has for any commit of a repository."""
    for entry in filter(cache.is_complete, cache.root().glob(f"{_entry_name(repository)}-*")):
        yield from entry.glob("[!.]*")


def _entry_name(repository: str) -> str:
    return f"source-{repository.replace('/', '__')}"
