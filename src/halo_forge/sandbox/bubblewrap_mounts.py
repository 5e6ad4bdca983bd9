"""Builds the mount arguments of bwrap for `BubblewrapSandbox`: the file system that a sandboxed command sees."""

from __future__ import annotations

import functools
import os
from collections.abc import Container, Iterator
from pathlib import Path

from halo_forge.sandbox.base import WORKDIR, Command, Volume, account_files
from halo_forge.sandbox.environment import MEBIBYTE, Descriptors
from halo_forge.sandbox.visible import (
    ETC,
    MERGED_DIRECTORIES,
    NAME_SERVICE,
    SYSTEM,
    hidden_below,
    hidden_in_system,
    in_mount_order,
)

_DATABASE_SHM_MB = 64  # as in Docker
_PAGE = 4096  # one page, for a tmpfs that only hides a directory or holds mount points


def mount_arguments(
    command: Command, fds: Descriptors, volume: Volume | None = None, *, uid: int | None = None, trusted: bool = False
) -> Iterator[str]:
    """The arguments for the mounts of one command, in order.

    Args:
        uid: the command's user id; ``None`` for halo-forge's own.
        trusted: whether the process itself runs no code of a sample. Nothing in /proc is hidden then, because the
            kernel would otherwise not let the process mount a /proc for its forks.
    """
    yield from _system_tree()
    accounts = account_files(uid) if command.runs_databases and volume is None else {}  # a volume has its own
    for name, content in (NAME_SERVICE | accounts).items():
        yield from ("--perms", "0444", "--file", str(fds.memory_file(name, content)), f"/etc/{name}")
    yield from ("--proc", "/proc")
    if not trusted:
        # Process 1 is bwrap itself. Without root it has the same user id as the program, so the program could write
        # into its memory and make it report a different exit status.
        yield from _hide(Path("/proc/1"))
    yield from ("--dev", "/dev")
    yield from _writable_tmpfs("/dev/shm", (_DATABASE_SHM_MB if command.runs_databases else 1) * MEBIBYTE)
    if volume is None:
        files_bytes = sum(len(content) for content in command.files.values())
        yield from _writable_tmpfs(WORKDIR, command.limits.tmp_mb * MEBIBYTE + files_bytes)
    else:
        yield from _volume_mounts(volume, command.read_only)
    yield from _read_only_mounts(command.read_only)  # after the tmpfs, which would hide a toolchain below /tmp
    for hidden in command.hidden:
        yield from _hide(hidden) if hidden.is_dir() else ("--ro-bind", os.devnull, str(hidden))
    for name, content in command.files.items():
        yield from ("--perms", "0555", "--file", str(fds.memory_file("file", content)), f"{WORKDIR}/{name}")
    yield from ("--remount-ro", "/dev", "--remount-ro", "/")


def _writable_tmpfs(path: str, size: int) -> tuple[str, ...]:
    return "--size", str(size), "--perms", "1777", "--tmpfs", path


def _volume_mounts(volume: Volume, read_only: tuple[Path, ...]) -> Iterator[str]:
    for path, directory in volume.mounts.items():
        yield from _parent_directories(Path(path))
        yield from ("--bind", str(directory), path)
    for path, file in volume.etc.items():
        yield from ("--ro-bind", str(file), path)
    # bwrap follows links when it creates a mount point. So it must not create one below a directory that an earlier
    # command could have replaced with a link. No command can replace a directory that is itself a mount point.
    for name in _parents_in_workdir(read_only):
        yield from ("--size", str(_PAGE), "--perms", "0755", "--tmpfs", f"{WORKDIR}/{name}")


@functools.cache
def _parents_in_workdir(paths: tuple[Path, ...]) -> frozenset[str]:
    """The names of the directories in `WORKDIR` that have one of these paths below them."""
    parts_below_workdir = (path.relative_to(WORKDIR).parts for path in paths if path.is_relative_to(WORKDIR))
    return frozenset(parts[0] for parts in parts_below_workdir if len(parts) > 1)


def _parent_directories(path: Path, existing: Container[Path] = ()) -> Iterator[str]:
    for parent in reversed(path.parents[:-1]):  # by default bwrap makes them accessible to root only
        if parent not in existing:
            yield from ("--perms", "0755", "--dir", str(parent))


@functools.cache
def _system_tree() -> tuple[str, ...]:
    arguments = ["--ro-bind", str(SYSTEM), str(SYSTEM)]
    for name in MERGED_DIRECTORIES:
        path = Path("/", name)
        if path.is_symlink():
            arguments += ["--symlink", os.readlink(path), str(path)]
        elif path.is_dir():
            arguments += ["--ro-bind", str(path), str(path)]
    arguments += ["--perms", "0755", "--dir", "/etc"]
    for name in ETC:
        arguments += ["--ro-bind-try", f"/etc/{name}", f"/etc/{name}"]
    return tuple(arguments)


@functools.cache
def _read_only_mounts(paths: tuple[Path, ...]) -> tuple[str, ...]:
    """The mounts of these paths, and those that hide what programs must not see in them and in the system."""
    hidden = list(hidden_in_system())
    arguments = [argument for directory in hidden for argument in _empty(directory)]
    parents: set[Path] = set()  # no later mount covers one, because the shortest paths come first
    for path in in_mount_order(paths):
        arguments += _parent_directories(path, existing=parents)
        parents.update(path.parents)
        if path.is_symlink():
            arguments += ["--symlink", os.readlink(path), str(path)]
            continue
        arguments += ["--ro-bind", str(path), str(path)]
        for directory in hidden_below(path):
            arguments += _empty(directory)
            hidden.append(directory)

    # Last, because a tool may be mounted in a hidden directory, as a cmake from pip is.
    return (*arguments, *(argument for directory in hidden for argument in ("--remount-ro", str(directory))))


def _hide(directory: Path) -> list[str]:
    return [*_empty(directory), "--remount-ro", str(directory)]


def _empty(directory: Path) -> list[str]:
    return ["--size", str(_PAGE), "--perms", "0555", "--tmpfs", str(directory)]
