"""Fetches the files of a benchmark's git repository once, at a pinned commit."""

from __future__ import annotations

import tarfile
from dataclasses import dataclass
from pathlib import Path

from halo_forge._util.caching.cache import cached_directory
from halo_forge._util.caching.download import DownloadError, download, unpack
from halo_forge._util.readers.files import Source
from halo_forge.errors import ProblemFileError
from halo_forge.problems.projects.tree import read_tree


@dataclass(frozen=True, slots=True)
class PinnedRepository:
    """A repository on GitHub.

    Attributes:
        name: the name of its problem set.
        digest: the hash of the unpacked files, not of the archive, which GitHub may compress differently each time.
        by_path: for the offline error message: what the user can pass instead, from a clone of the repository.
    """

    name: str
    repository: str
    commit: str
    digest: str
    by_path: str = "the directory"

    @property
    def url(self) -> str:
        return f"https://github.com/{self.repository}/archive/{self.commit}.tar.gz"

    def root(self, source: Source) -> Path:
        """The directory of its files in the cache. Raises `ProblemFileError` if they can't be fetched."""
        return cached_directory("sets", self.digest, self._fetch, source.invalid, self.name)

    def _fetch(self, directory: Path) -> None:
        try:
            unpack(download(self.url), directory)
            if read_tree(directory).digest != self.digest:
                raise DownloadError(f"the files that were downloaded are not those of the commit {self.commit[:7]}")
        except (DownloadError, tarfile.TarError, ValueError) as error:
            advice = f"try again with a network, or name {self.by_path} of a copy of github.com/{self.repository}"
            raise ProblemFileError(f"{self.name} can't be fetched: {error}; {advice}") from error
