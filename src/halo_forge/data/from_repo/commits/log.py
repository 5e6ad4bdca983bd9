"""Reads the commits of a repository with git's plumbing commands, which write nothing and run no hooks."""

from __future__ import annotations

import hashlib
import io
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from datetime import UTC, date, datetime
from pathlib import Path

from halo_forge.data.from_repo.files import is_secret
from halo_forge.data.from_repo.history import run_git
from halo_forge.data.from_repo.secrets import find_secrets, with_dummies
from halo_forge.errors import UserError, last_line, quote_path
from halo_forge.problems.projects.tree import LEFT_OUT
from halo_forge.types.project import is_safe_relative_path

_REGULAR_FILE_MODES = frozenset({"000000", "100644", "100755"})  # 000000 is git's mode for a missing file
_MAX_BRANCH_DEPTH = 20  # people who pull from each other can nest branches to any depth


@dataclass(frozen=True, slots=True)
class LogEntry:
    """A commit in the history."""

    hash: str
    parents: tuple[str, ...]
    day: date  # the committer's date, in UTC
    order: int  # the committer's Unix time, raised where necessary to exceed that of each parent


class Log:
    """The history of HEAD. All paths are relative to `root`, which may be a directory inside the repository.

    Every method raises `UserError` if git fails.

    Attributes:
        entries: the commits, newest first.
        branches: for each merge of a branch, the commits that it brings in, oldest first. A merge that only brings a
            branch up to date is not among them.
        merges: for each commit of a branch, the first merge that brings it in.
        key: identifies the repository and the directory in it, in every full clone.
    """

    def __init__(self, root: Path, keep_files: Collection[str] = ()) -> None:
        """`keep_files` has the paths of ``--keep-file``, which are included although they may be secret."""
        self._root = root
        self._keep_files = keep_files
        self._by_hash: dict[str, LogEntry] = {}
        for line in git(root, "rev-list", "--topo-order", "--reverse", "--timestamp", "--parents", "HEAD").splitlines():
            time, commit_hash, *parents = line.decode().split()
            order = max([int(time), *(self._by_hash[parent].order + 1 for parent in parents)])
            day = datetime.fromtimestamp(int(time), UTC).date()
            self._by_hash[commit_hash] = LogEntry(commit_hash, tuple(parents), day, order)
        self.entries = sorted(self._by_hash.values(), key=lambda entry: (entry.order, entry.hash), reverse=True)
        self.branches: dict[str, list[LogEntry]] = {}
        self.merges: dict[str, LogEntry] = {}
        self._walk_branch(self.entries[0].hash, set())  # fills both
        directory = git(root, "rev-parse", "--show-prefix")
        self.key = hashlib.sha256(self.entries[-1].hash.encode() + directory).hexdigest()[:32]

    def message(self, entry: LogEntry) -> str:
        output = git(self._root, "rev-list", "--max-count=1", "--encoding=UTF-8", "--format=%B", entry.hash)
        output = with_dummies(output, find_secrets("message.txt", output))
        return output.decode(errors="replace").partition("\n")[2].strip()  # the first line is "commit HASH"

    def changed_paths(self, entries: Sequence[LogEntry]) -> dict[str, list[str]]:
        """The plain files that each commit adds, changes or deletes, compared with its first parent, by hash.

        One git call for all commits is far faster than one per commit.
        """
        pairs = "".join(f"{entry.hash} {entry.parents[0]}\n" for entry in entries).encode()
        output = git(self._root, "diff-tree", "--stdin", "-r", "--relative", "--raw", "-z", stdin=pairs)
        fields = iter(output.decode(errors="surrogateescape").split("\0")[:-1])
        changed: dict[str, list[str]] = {entry.hash: [] for entry in entries}
        paths: list[str] = []
        for field in fields:  # a commit's hash, and then ":100644 100755 HASH HASH M" and the path for each change
            if field in changed:
                paths = changed[field]
                continue
            modes, path = field.removeprefix(":").split()[:2], next(fields)
            if _REGULAR_FILE_MODES.issuperset(modes) and (is_storable(path) or path in self._keep_files):
                paths.append(path)
        return changed

    def texts(self, commit: str, paths: Sequence[str]) -> list[str]:
        """The text of each of these files at a commit; empty where it is missing."""
        names = "".join(f"{commit}:./{path}\n" for path in paths).encode()
        stream = io.BytesIO(git(self._root, "cat-file", "--batch=%(objectsize)", stdin=names))
        sizes = (stream.readline().strip() for _ in paths)  # git prints "SIZE\nCONTENT\n", or "NAME missing\n"
        return [stream.read(int(size) + 1)[:-1].decode(errors="replace") if size.isdigit() else "" for size in sizes]

    def patch(self, entry: LogEntry, paths: Sequence[str]) -> bytes:
        """What a commit does to these files, as a patch."""
        diff = ["diff-tree", "-r", "--relative", "--patch", "--binary", "--no-ext-diff", "--no-textconv"]
        commits = (entry.parents[0], entry.hash)
        return git(self._root, "--literal-pathspecs", *diff, *commits, "--", *paths) if paths else b""

    def _walk_branch(self, tip: str, seen: set[str], depth: int = 0) -> list[LogEntry]:
        """The commits up to `tip` that are not `seen`, oldest first. Adds the merges among them to `branches`."""
        first_parents = []
        commit_hash: str | None = tip
        while commit_hash is not None and commit_hash not in seen:
            seen.add(commit_hash)
            first_parents.append(self._by_hash[commit_hash])
            commit_hash = next(iter(first_parents[-1].parents), None)
        commits = []
        for entry in reversed(first_parents):
            if len(entry.parents) == 2 and depth < _MAX_BRANCH_DEPTH:  # a merge; its second parent is the branch
                branch = self._walk_branch(entry.parents[1], seen, depth + 1)
                if branch:
                    self.branches[entry.hash] = branch
                for commit in branch:
                    self.merges.setdefault(commit.hash, entry)
                commits += branch
            commits.append(entry)
        return commits


def git(root: Path, *arguments: str, stdin: bytes = b"") -> bytes:
    """The output of git in the directory `root`. Raises `UserError` if it fails."""
    process = run_git(root, *arguments, stdin=stdin)
    if process.returncode != 0:
        raise history_error(root, last_line(process.stderr))
    return process.stdout


def history_error(root: Path, cause: str) -> UserError:
    advice = "name a full clone with at least one commit"
    return UserError(f"git cannot read the commits of {quote_path(str(root))} ({cause}); {advice}")


def is_storable(path: str) -> bool:
    """Whether a file may be copied into the problem set: not ``../a``, ``node_modules/a.js`` or ``.env``."""
    names = path.split("/")
    is_tool_output = any(name in LEFT_OUT for name in names)  # .git, __pycache__, node_modules and the like
    return is_safe_relative_path(path) and not is_tool_output and not is_secret(names[-1])
