"""Reads the files of a commit, with the submodules and the LFS files that the user's clone has. Nothing is fetched."""

from __future__ import annotations

import hashlib
import io
import os
import posixpath
import re
from collections.abc import Collection, Iterable
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path

from halo_forge.advice import say
from halo_forge.data.from_repo.commits.log import git, history_error, is_storable
from halo_forge.data.from_repo.files import MAX_FILE_MB, is_secret
from halo_forge.data.from_repo.secrets import find_secrets, with_dummies
from halo_forge.errors import UserError, quote_path
from halo_forge.problems.projects.tree import MAX_FILES, MAX_MB
from halo_forge.sandbox.environment import MEBIBYTE
from halo_forge.types.project import Tree, is_safe_relative_path

NOT_CHECKED_OUT = "is a submodule that is not checked out; run git submodule update --init --recursive"
MAY_BE_SECRET = say("may hold credentials, so no task has it; if it holds none, name it with [[--keep-file]]")
_EXECUTABLE, _LINK = "100755", "120000"  # git's file modes
_LFS_POINTER = re.compile(rb"version https://git-lfs\S+\noid sha256:(?P<digest>[0-9a-f]{64})\nsize (?P<size>\d+)\n")
_TOO_LARGE = f"has more than {MAX_FILE_MB} MB, so no task has it"
_LIMITS = f"more than {MAX_FILES} files or {MAX_MB} MB"


@dataclass(frozen=True)
class CommitFiles:
    """The files of a commit.

    Attributes:
        submodules: the directories whose files come from other repositories.
        omitted: maps each tracked path that `tree` lacks to the reason, worded to follow the path in a message.
        secrets: by path, those for which `tree` has dummies.
    """

    tree: Tree
    submodules: tuple[str, ...]
    omitted: dict[str, str]
    secrets: dict[str, set[bytes]] = field(default_factory=dict, repr=False)

    @cached_property
    def own(self) -> Tree:
        """The tree without its submodules."""
        prefixes = tuple(f"{directory}/" for directory in self.submodules)
        return Tree({path: content for path, content in self.tree.files.items() if not path.startswith(prefixes)})


class TreeReader:
    """Reads the trees of one repository. Equal files share their memory. Paths are relative to `root`."""

    def __init__(self, root: Path, keep_files: Collection[str] = ()) -> None:
        """`keep_files` has the paths of ``--keep-file``, which are read as they are, although they may be secret."""
        self._root = root
        self._keep_files = keep_files
        self._blobs: dict[str, bytes] = {}
        self._secrets: dict[tuple[str, str], set[bytes]] = {}  # by path and blob id
        self._submodules: dict[str, TreeReader] = {}

    def of(self, commit: str) -> CommitFiles:
        """The files of a commit. A symbolic link within the tree becomes a copy. Raises `UserError` if git fails."""
        entries: dict[str, tuple[str, str]] = {}  # by path: (mode, blob id)
        submodules: dict[str, str] = {}
        omitted: dict[str, str] = {}
        total_bytes = 0
        listing = git(self._root, "ls-tree", "-r", "-z", "--long", commit).decode(errors="surrogateescape")
        for line in listing.split("\0")[:-1]:
            metadata, _, path = line.partition("\t")
            mode, kind, object_id, size = metadata.split()
            if not is_storable(path) and path not in self._keep_files:
                if is_secret(Path(path).name):
                    omitted[path] = MAY_BE_SECRET
            elif kind == "commit":  # git's type for a submodule
                submodules[path] = object_id
            elif not size.isdigit():  # a partial clone lacks this blob
                raise history_error(self._root, "it lacks some files of its history")
            elif int(size) > MAX_FILE_MB * MEBIBYTE:
                omitted[path] = _TOO_LARGE
            else:
                entries[path] = mode, object_id
                total_bytes += int(size)
        if len(entries) > MAX_FILES or total_bytes > MAX_MB * MEBIBYTE:
            raise UserError(f"{quote_path(str(self._root))} has {_LIMITS}; name the directory of one project")
        self._load(blob for _, blob in entries.values())

        regular = {path: self._blobs[blob] for path, (mode, blob) in entries.items() if mode != _LINK}
        secrets = {path: found for path in regular if (found := self._secrets_in(path, entries[path][1]))}
        regular |= {path: with_dummies(regular[path], found) for path, found in secrets.items()}
        builder = _TreeBuilder(regular, omitted)
        builder.executable.update(path for path, (mode, _) in entries.items() if mode == _EXECUTABLE)
        self._add_lfs_files(builder)
        for path, submodule_commit in submodules.items():
            self._add_submodule(builder, path, submodule_commit)
        for path, (mode, blob) in entries.items():
            if mode == _LINK:
                _add_link(builder, path, os.fsdecode(self._blobs[blob]))
        return CommitFiles(Tree(builder.files, frozenset(builder.executable)), tuple(submodules), omitted, secrets)

    def _secrets_in(self, path: str, blob: str) -> set[bytes]:
        if (path, blob) not in self._secrets:
            self._secrets[path, blob] = set() if path in self._keep_files else find_secrets(path, self._blobs[blob])
        return self._secrets[path, blob]

    def _load(self, blobs: Iterable[str]) -> None:
        missing = sorted(set(blobs) - self._blobs.keys())
        names = "".join(f"{blob}\n" for blob in missing).encode()
        output = git(self._root, "cat-file", "--batch=%(objectsize)", stdin=names) if missing else b""
        stream = io.BytesIO(output)
        for blob in missing:  # git prints "SIZE\nCONTENT\n" for each
            self._blobs[blob] = stream.read(int(stream.readline()))
            stream.readline()

    def _add_lfs_files(self, builder: _TreeBuilder) -> None:
        for path, pointer in [(path, _LFS_POINTER.match(content)) for path, content in builder.files.items()]:
            if pointer is None:
                continue
            if int(pointer["size"]) > MAX_FILE_MB * MEBIBYTE:
                builder.omitted[path] = _TOO_LARGE
            elif (content := self._lfs_content(path, pointer["digest"].decode())) is None:
                builder.omitted[path] = "is an LFS file that the clone lacks; run git lfs fetch --all"
            else:
                builder.add(path, {path: content})

    def _lfs_content(self, path: str, digest: str) -> bytes | None:
        if digest not in self._blobs:
            objects = self._root / os.fsdecode(git(self._root, "rev-parse", "--git-common-dir")).strip() / "lfs/objects"
            for file in (objects / digest[:2] / digest[2:4] / digest, self._root / path):
                with suppress(OSError):
                    is_small = file.is_file() and file.stat().st_size <= MAX_FILE_MB * MEBIBYTE
                    if is_small and hashlib.sha256(content := file.read_bytes()).hexdigest() == digest:
                        self._blobs[digest] = content
        return self._blobs.get(digest)

    def _add_submodule(self, builder: _TreeBuilder, path: str, commit: str) -> None:
        directory = self._root / path
        if Path(os.path.realpath(directory)) != directory or not (directory / ".git").exists():
            builder.omitted[path] = NOT_CHECKED_OUT
            return
        trees = self._submodules.setdefault(path, TreeReader(directory))
        builder.omitted[path] = f"is a submodule that git cannot read, or that has {_LIMITS}"  # until one is read
        for version in (commit, "HEAD"):  # a shallow submodule has only the newest version
            with suppress(UserError):
                inner = trees.of(version)
                del builder.omitted[path]
                builder.add(path, {f"{path}/{name}": content for name, content in inner.tree.files.items()})
                if path not in builder.omitted:  # `add` omits it again if it is too large
                    builder.executable.update(f"{path}/{name}" for name in inner.tree.executable)
                builder.omitted |= {f"{path}/{name}": why for name, why in inner.omitted.items()}
                return


@dataclass(slots=True)
class _TreeBuilder:
    """The files of a commit while they are read."""

    files: dict[str, bytes]
    omitted: dict[str, str]
    executable: set[str] = field(default_factory=set)

    def add(self, path: str, files: dict[str, bytes]) -> None:
        """Add the files that replace `path` (a link, submodule or LFS pointer), unless the tree would get too large."""
        size = sum(map(len, self.files.values())) + sum(map(len, files.values()))
        if len(self.files) + len(files) > MAX_FILES or size > MAX_MB * MEBIBYTE:
            self.omitted[path] = f"would give a task {_LIMITS}"
        else:
            self.files |= files


def _add_link(builder: _TreeBuilder, path: str, link: str) -> None:
    target = posixpath.normpath(posixpath.join(posixpath.dirname(path), link))
    target_files = (name for name in builder.files if name == target or name.startswith(f"{target}/"))
    points_to_own_parent = path.startswith(f"{target}/")
    if is_safe_relative_path(target) and not points_to_own_parent and (names := list(target_files)):
        builder.add(path, {path + name.removeprefix(target): builder.files[name] for name in names})
    else:
        builder.omitted[path] = "is a link to something that no task has"
