"""A content-addressed store for many similar source trees, like git's: equal files are stored only once.

An object is a file's content or a directory listing, and is named after its SHA-256. A listing is JSON that maps each
entry's name to its kind and its object. A set may be untrusted, so every object's hash is verified on reading.
"""

from __future__ import annotations

import hashlib
import json
import re
from collections import defaultdict
from collections.abc import Iterator, Mapping
from pathlib import Path

from halo_forge._util.readers.records import Source
from halo_forge.advice import say
from halo_forge.errors import quote
from halo_forge.problems.projects.tree import MAX_FILES, MAX_MB
from halo_forge.types.project import Tree, is_safe_relative_path

OBJECTS = "objects"
_FILE, _EXECUTABLE, _DIRECTORY = "file", "executable", "directory"
_NAME = re.compile(r"[0-9a-f]{64}")
_MAX_BYTES = MAX_MB * 1024 * 1024
_DAMAGED = say("is missing or damaged; copy the whole set, or make it again with [[--fresh]]")


class Objects:
    """The objects in a directory. Trees that are read through one instance share their files in memory."""

    def __init__(self, directory: Path, loaded: dict[str, bytes] | None = None) -> None:
        self._directory = directory
        self._loaded = {} if loaded is None else loaded

    def add(self, content: bytes) -> str:
        """Store an object unless it is there, and return its name. Raises `StoreError` if that fails."""
        from halo_forge.store.files import atomic_write  # not at the top, because reading problems needs no store

        name = hashlib.sha256(content).hexdigest()
        if not (self._directory / name).exists():
            atomic_write(self._directory / name, [content])
        return name

    def add_tree(self, tree: Tree) -> str:
        """Store a tree, and return the name of its listing."""
        kinds = {path: _EXECUTABLE if path in tree.executable else _FILE for path in tree.files}
        return self._add_listing({path: (kinds[path], self.add(content)) for path, content in tree.files.items()})

    def _add_listing(self, files: Mapping[str, tuple[str, str]]) -> str:
        listing = {}
        subdirectories = defaultdict[str, dict[str, tuple[str, str]]](dict)
        for path, entry in files.items():
            name, _, rest = path.partition("/")
            if rest:
                subdirectories[name][rest] = entry
            else:
                listing[name] = entry
        listing |= {name: (_DIRECTORY, self._add_listing(inner)) for name, inner in subdirectories.items()}
        return self.add(json.dumps(listing, sort_keys=True).encode())

    def read(self, name: str) -> bytes:
        """The content of an object. Raises ValueError if it is missing or damaged."""
        if name not in self._loaded:
            file = self._directory / name
            try:
                is_readable = _NAME.fullmatch(name) and file.is_file() and file.stat().st_size <= _MAX_BYTES
                content = file.read_bytes() if is_readable else None
            except OSError:
                content = None
            if content is None or hashlib.sha256(content).hexdigest() != name:
                raise ValueError(say(f"{quote(f'{OBJECTS}/{name}')} ", _DAMAGED))
            self._loaded[name] = content
        return self._loaded[name]

    def tree(self, name: str) -> Tree:
        """The tree with this listing. Raises ValueError if it is missing, damaged or too large."""
        files: dict[str, bytes] = {}
        executable = set()
        size = 0
        try:
            for path, kind, content in self._files(name, ""):
                files[path] = content
                size += len(content)
                if kind == _EXECUTABLE:
                    executable.add(path)
                if len(files) > MAX_FILES or size > _MAX_BYTES:
                    raise ValueError(f"a tree has more than {MAX_FILES} files or {MAX_MB} MB")
        except (TypeError, AttributeError, RecursionError, json.JSONDecodeError):
            raise ValueError(say(f"{quote(f'{OBJECTS}/{name}')} ", _DAMAGED)) from None
        return Tree(files, frozenset(executable))

    def _files(self, listing: str, prefix: str) -> Iterator[tuple[str, str, bytes]]:
        entries = json.loads(self.read(listing))
        # Without empty directories, the limit on files also bounds the number of listings that are visited.
        if not entries or not all(is_safe_relative_path(name) and "/" not in name for name in entries):
            raise ValueError(say(f"{quote(f'{OBJECTS}/{listing}')} ", _DAMAGED))
        for name, (kind, object_name) in entries.items():
            if kind == _DIRECTORY:
                yield from self._files(object_name, f"{prefix}{name}/")
            else:
                yield prefix + name, kind, self.read(object_name)


def objects_of(source: Source) -> Objects:
    """The objects of the set whose problem file is `source`. Raises ValueError if the records come from no file."""
    if source.folder is None:
        raise ValueError("'repo_commit' needs the files of its set, but this problem is in no file; load the set")
    return Objects(source.folder / OBJECTS, source.objects)
