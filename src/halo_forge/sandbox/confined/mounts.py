"""Builds the table of paths that a program may see in the confined sandbox, which can't mount anything.

The host builds it, and `halo_forge.sandbox.zygote.view` resolves the program's paths with it. It shows what the strict
sandbox shows. Programs are told the real path of their working directory, and /tmp is a second name for it.
"""

from __future__ import annotations

import os
import stat
from collections.abc import Iterable
from pathlib import Path

from halo_forge.sandbox import visible
from halo_forge.sandbox.base import WORKDIR, Volume
from halo_forge.sandbox.confined.directory import ZygoteDirectory
from halo_forge.sandbox.zygote.view import DEVICE, EMPTY, READ, WRITE

_DEVICES = ("null", "zero", "full", "random", "urandom")
_STREAM_LINKS = ("stdin", "stdout", "stderr", "fd")
_PROC_FILES = ("cpuinfo", "filesystems", "loadavg", "meminfo", "stat", "uptime", "version")

Entries = dict[Path, tuple[Path, int]]  # path in the view -> real path, access


def shared_entries(directory: ZygoteDirectory, read_only: Iterable[Path], hidden: Iterable[Path] = ()) -> Entries:
    """The entries that all forks share: system files, devices and `read_only`. Raises OSError if one is missing."""
    empty = directory.empty, EMPTY
    entries: Entries = {Path("/"): empty, Path("/proc"): empty}

    def expose(path: Path, access: int = READ, *, keep_link: bool = True) -> None:
        stays_a_link = keep_link and path.is_symlink()
        real = path if stays_a_link else Path(os.path.realpath(path, strict=True))
        entries[path] = entries[real] = real, access  # the kernel names open files by their real paths

    merged = (Path("/", name) for name in visible.MERGED_DIRECTORIES)
    for path in (visible.SYSTEM, *filter(os.path.exists, merged), *visible.in_mount_order(tuple(read_only))):
        expose(path)
        real = entries[path][0]
        if not real.is_symlink():
            for below in visible.hidden_below(real):
                entries[below] = entries[path / below.relative_to(real)] = empty
    entries |= dict.fromkeys(hidden, empty)
    for path in filter(os.path.exists, (Path("/etc", name) for name in visible.ETC)):
        expose(path, keep_link=False)
    for name in visible.NAME_SERVICE:
        entries[Path("/etc", name)] = entries[directory.etc / name] = directory.etc / name, READ
    for path in filter(os.path.exists, (Path("/dev", name) for name in _DEVICES)):
        expose(path, DEVICE)
    for path in filter(Path.is_symlink, (Path("/dev", name) for name in _STREAM_LINKS)):
        expose(path)
    for path in filter(os.path.exists, (Path("/proc", name) for name in _PROC_FILES)):
        expose(path)
    entries[directory.path.parent] = empty  # hide other zygotes' directories, which may lie below a visible path
    return entries


def view_table(
    shared: Entries, directory: ZygoteDirectory, role: str, volume: Volume | None = None
) -> dict[bytes, tuple[bytes, int]]:
    """Map each path that sandboxed processes of `role` can see to its real path and its access mode.

    The table has the entries of `shared`, plus the writable directories of the role (``job`` or ``server``), or
    else those of `volume`.
    """
    entries = dict(shared)
    writable = {WORKDIR: directory.workdir(role), "/dev/shm": directory.shared_memory(role)}
    if volume is not None:
        writable = {**volume.mounts, "/dev/shm": volume.shared_memory}
        entries |= {Path(path): (file, READ) for path, file in volume.etc.items()}
    for name, real in writable.items():
        entries[Path(name)] = entries[real] = real, WRITE
    for path in list(entries):  # add the missing parent directories of each entry, as empty directories
        access = EMPTY  # of the nearest entry above `parent`
        for parent in reversed(path.parents):  # from / downwards
            if parent in entries:
                access = entries[parent][1]
            elif access != READ:  # below a READ entry, the real directory is visible already
                entries[parent], access = (directory.empty, EMPTY), EMPTY
    if volume is not None:
        entries |= _listable_parents(entries, directory, volume)
    return {bytes(path): (bytes(real), access) for path, (real, access) in entries.items()}


def _listable_parents(entries: Entries, directory: ZygoteDirectory, volume: Volume) -> Entries:
    """Create a placeholder for each entry of an `EMPTY` directory, so that ``ls /`` and ``find /`` work.

    Returns the new entries of those directories.
    """
    parents: Entries = {}
    private_prefixes = f"{directory.path}/", f"{volume.directory}/"
    for path, (real, _) in entries.items():
        is_in_empty_directory = path.name and entries.get(path.parent) == (directory.empty, EMPTY)  # / has no name
        if f"{path}/".startswith(private_prefixes) or not is_in_empty_directory:
            continue
        placeholder = directory.root / path.relative_to("/")
        if path.parent not in parents:
            placeholder.parent.mkdir(parents=True, exist_ok=True)
            parents[path.parent] = placeholder.parent, EMPTY
        if real.is_dir() and not real.is_symlink():
            placeholder.mkdir(exist_ok=True)
        else:
            placeholder.touch()
    return parents


def real_paths(entries: Entries, access: int) -> list[Path]:
    """The real paths of those `entries` that have this access mode, such as `READ`."""
    return list({real for real, entry_access in entries.values() if entry_access == access})


def is_open_to_all(path: Path) -> bool:
    """Whether every user may enter all directories above `path`, and `path` itself if it is a directory."""
    ancestors = path.parents if path.is_symlink() else (path, *path.parents)
    return all(ancestor.stat().st_mode & stat.S_IXOTH for ancestor in ancestors if ancestor.is_dir())
