"""Asks git which files of a repository it tracks, and when lines were written. The repository is not changed."""

from __future__ import annotations

import functools
import os
import re
import subprocess
from collections.abc import Sequence
from datetime import UTC, date, datetime
from pathlib import Path

from halo_forge.advice import say

_BLAME = re.compile(rb"^author-time (-?\d+)$", re.MULTILINE)
_MIN_LETTERS = 12  # lines with fewer letters, such as ``else:``, may survive a rewrite by chance
# A partial clone would download missing files, and store them in the repository.
_NO_DOWNLOADS = {"GIT_NO_LAZY_FETCH": "1", "GIT_ALLOW_PROTOCOL": "none"}


def run_git(root: Path, *arguments: str, stdin: bytes = b"") -> subprocess.CompletedProcess[bytes]:
    """Run git in the directory `root`. It takes no optional lock, starts no file system monitor and fetches nothing."""
    command = ["git", "--no-optional-locks", "-c", "core.fsmonitor=", "-C", str(root), *arguments]
    return subprocess.run(command, input=stdin, capture_output=True, env=os.environ | _NO_DOWNLOADS, check=False)


class History:
    """The git history of a directory, which need not be in a git repository.

    Attributes:
        tracked: the paths of the files that git tracks; empty if there is no history.
        untracked: the paths of the files that are neither tracked nor ignored.
        refusal: the error message if git refuses to read the repository; otherwise ``None``.
        why_no_dates: why lines cannot be dated with ``git blame``, with advice; ``None`` if they can.
    """

    def __init__(self, root: Path) -> None:
        self._root = root
        self.tracked = self._ls_files("--recurse-submodules")
        self.untracked = self._ls_files("--others", "--exclude-standard")
        self.is_shallow = self._git("rev-parse", "--is-shallow-repository").strip() == b"true"
        self.refusal = None if self.tracked else self._find_refusal()
        self.why_no_dates = None
        if not self.tracked:
            self.why_no_dates = self.refusal or say("git tracks no file there; name a clone, or leave [[--since]] out")
        elif self.is_shallow:
            self.why_no_dates = "it is a shallow clone, in which old lines look new; run git fetch --unshallow there"
        elif self._git("config", "--get-regexp", r"\.partialclonefilter$", "^(blob:none|tree:)"):
            self.why_no_dates = "it is a partial clone, which lacks old versions of files; clone it without --filter"
        self._line_times = functools.cache(self._blame)

    def directories_above(self) -> Sequence[Path]:
        """The parents of the directory that belong to its repository, nearest first."""
        return self._root.parents[: self._git("rev-parse", "--show-prefix").count(b"/")]  # the prefix is "a/b/"

    def date_written(self, path: str, first: int, lines: Sequence[str]) -> date | None:
        """The date on which the oldest of `lines` was written, or ``None`` if unknown. They start at line `first`.

        A line keeps its date when it is moved or indented. An uncommitted line has today's date.
        """
        if self.why_no_dates is not None:
            return None
        if path not in self.tracked:
            return datetime.now(UTC).date() if path in self.untracked else None
        dated = list(zip(self._line_times(path)[first - 1 :], lines, strict=False))
        long_line_times = [time for time, line in dated if sum(map(str.isalnum, line)) >= _MIN_LETTERS]
        oldest = min(long_line_times or [time for time, line in dated if line.strip()], default=None)
        return None if oldest is None else datetime.fromtimestamp(oldest, UTC).date()

    def _find_refusal(self) -> str | None:
        """git's message if it refuses the repository, for example because another user owns it; else ``None``."""
        if not any(os.path.lexists(directory / ".git") for directory in (self._root, *self._root.parents)):
            return None
        try:
            process = run_git(self._root, "rev-parse")
        except OSError as error:
            return f"git cannot be started ({error.strerror}); install it"
        message = " ".join(process.stderr.decode(errors="replace").removeprefix("fatal: ").split())
        return f"git refuses the repository: {message}" if process.returncode != 0 else None

    def _blame(self, path: str) -> list[int]:
        output = self._git("blame", "--line-porcelain", "--no-textconv", "-w", "-M", "-C", "--", path)
        return list(map(int, _BLAME.findall(output)))

    def _ls_files(self, *options: str) -> frozenset[str]:
        return frozenset(self._git("ls-files", "-z", *options).decode(errors="surrogateescape").split("\0")[:-1])

    def _git(self, *arguments: str) -> bytes:
        """The output of git; empty if it fails or is missing."""
        try:
            process = run_git(self._root, *arguments)
        except OSError:
            return b""
        return process.stdout if process.returncode == 0 else b""
