"""Reads the commits and trees of a repository with git's plumbing commands, which write nothing and run no hooks."""

from __future__ import annotations

import hashlib
import os
import posixpath
import subprocess
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import UTC, date, datetime
from pathlib import Path

from halo_forge.errors import UserError, last_line, quote_path
from halo_forge.from_repo.files import MAX_FILE_MB, is_secret
from halo_forge.from_repo.history import git_command
from halo_forge.problems.projects.tree import LEFT_OUT, MAX_FILES, MAX_MB
from halo_forge.project import Tree, is_inside
from halo_forge.sandbox.environment import MEBIBYTE

_EXECUTABLE, _LINK = "100755", "120000"
_PLAIN_MODES = frozenset({"000000", "100644", _EXECUTABLE})  # the first stands for a missing file
# A partial clone would download missing files, and store them in the repository.
_NO_DOWNLOADS = {"GIT_NO_LAZY_FETCH": "1", "GIT_ALLOW_PROTOCOL": "none"}


@dataclass(frozen=True, slots=True)
class Entry:
    """A commit in the history.

    Attributes:
        day: the committer's date, in UTC.
        order: the committer's Unix time, raised where necessary to exceed that of each parent.
    """

    hash: str
    parents: tuple[str, ...]
    day: date
    order: int


class Log:
    """The history of HEAD. All paths are relative to `root`, which may be a directory inside the repository.

    Every method raises `UserError` if git fails.

    Attributes:
        entries: the commits, newest first.
        key: identifies the repository and the directory in it, in every full clone.
    """

    def __init__(self, root: Path) -> None:
        self._root = root
        self._blobs: dict[str, bytes] = {}
        orders: dict[str, int] = {}
        oldest_first = []
        for line in self._git("rev-list", "--topo-order", "--reverse", "--timestamp", "--parents", "HEAD").splitlines():
            time, name, *parents = line.decode().split()
            orders[name] = max([int(time), *(orders[parent] + 1 for parent in parents)])
            oldest_first.append(
                Entry(name, tuple(parents), datetime.fromtimestamp(int(time), UTC).date(), orders[name])
            )
        self.entries = sorted(oldest_first, key=lambda entry: (entry.order, entry.hash), reverse=True)
        directory = self._git("rev-parse", "--show-prefix")
        self.key = hashlib.sha256(self.entries[-1].hash.encode() + directory).hexdigest()[:32]

    def message(self, entry: Entry) -> str:
        """The whole message of a commit."""
        output = self._git("rev-list", "--max-count=1", "--encoding=UTF-8", "--format=%B", entry.hash)
        return output.decode(errors="replace").partition("\n")[2].strip()

    def changed_paths(self, entry: Entry) -> list[str]:
        """The plain files that a commit with one parent adds, changes or deletes."""
        fields = self._compare(entry, ["--raw", "-z"]).decode(errors="surrogateescape").split("\0")
        changes = zip(fields[::2], fields[1::2], strict=False)
        return [path for modes, path in changes if _PLAIN_MODES.issuperset(modes[1:].split()[:2]) and _is_kept(path)]

    def patch(self, entry: Entry, paths: Sequence[str]) -> bytes:
        """What a commit does to these files, as a patch."""
        return self._compare(entry, ["--patch", "--binary", "--no-ext-diff", "--no-textconv"], paths)

    def tree(self, commit: str) -> Tree:
        """The files of a commit. A link to one of them becomes a copy; other links and submodules are left out."""
        listed: dict[str, tuple[str, str]] = {}
        total = 0
        for line in (
            self._git("ls-tree", "-r", "-z", "--long", commit).decode(errors="surrogateescape").split("\0")[:-1]
        ):
            about, _, path = line.partition("\t")
            mode, kind, blob, size = about.split()
            if kind == "blob" and not size.isdigit():
                raise self._error("it lacks some files of its history")
            if kind == "blob" and _is_kept(path) and int(size) <= MAX_FILE_MB * MEBIBYTE:
                listed[path] = mode, blob
                total += int(size)
        if len(listed) > MAX_FILES or total > MAX_MB * MEBIBYTE:
            limits = f"more than {MAX_FILES} files or {MAX_MB} MB"
            raise UserError(f"{quote_path(str(self._root))} has {limits}; name the directory of one project")
        self._load(blob for _, blob in listed.values())
        files = {path: self._blobs[blob] for path, (mode, blob) in listed.items() if mode != _LINK}
        for path, (mode, blob) in listed.items():
            if mode == _LINK and (target := _target(path, self._blobs[blob])) in files:
                files[path] = files[target]
        return Tree(files, frozenset(path for path, (mode, _) in listed.items() if mode == _EXECUTABLE))

    def _load(self, blobs: Iterable[str]) -> None:
        missing = sorted(set(blobs) - self._blobs.keys())
        output = self._git("cat-file", "--batch=%(objectsize)", stdin="".join(f"{one}\n" for one in missing).encode())
        position = 0
        for blob in missing:
            start = output.index(b"\n", position) + 1
            end = start + int(output[position:start])
            self._blobs[blob] = output[start:end]
            position = end + 1

    def _compare(self, entry: Entry, options: Sequence[str], paths: Sequence[str] = ()) -> bytes:
        commits = (entry.parents[0], entry.hash)
        return self._git("--literal-pathspecs", "diff-tree", "-r", "--relative", *options, *commits, "--", *paths)

    def _git(self, *arguments: str, stdin: bytes = b"") -> bytes:
        command = git_command(self._root, *arguments)
        done = subprocess.run(command, input=stdin, capture_output=True, env=os.environ | _NO_DOWNLOADS, check=False)
        if done.returncode != 0:
            raise self._error(last_line(done.stderr))
        return done.stdout

    def _error(self, cause: str) -> UserError:
        advice = "name a full clone with at least one commit"
        return UserError(f"git cannot read the commits of {quote_path(str(self._root))} ({cause}); {advice}")


def _is_kept(path: str) -> bool:
    names = path.split("/")
    return is_inside(path) and LEFT_OUT.isdisjoint(names) and not is_secret(names[-1])


def _target(path: str, link: bytes) -> str:
    return posixpath.normpath(posixpath.join(posixpath.dirname(path), os.fsdecode(link)))
