"""Reads and writes the files of a `Workspace` from outside the sandbox.

Commands can leave links, FIFOs and any permissions behind, and halo-forge may run as root. So paths are resolved here,
name by name, as a command would see them. Nothing can change meanwhile, because no command runs at the same time.
"""

from __future__ import annotations

import errno
import os
import shutil
import socket
import stat
from collections.abc import Collection, Iterator
from pathlib import Path, PurePosixPath

from halo_forge._util.processes.closing import on_failure
from halo_forge.sandbox.base import Volume, account_files

_MAX_LINKS = 40  # as in the kernel
_LISTABLE = stat.S_IRUSR | stat.S_IXUSR
_GONE_ERRNOS = (errno.ENOENT, errno.ENOTDIR, errno.ELOOP)  # a command has removed or replaced the directory


class OutsideWorkspace(PermissionError):
    """A path, or a link in it, leads to neither the tree nor /tmp."""


class Files:
    """The files of `volume`, which belong to `uid`. Methods raise OSError as `open` does."""

    def __init__(self, volume: Volume, uid: int | None) -> None:
        self._volume = volume
        self._uid = uid

    def create(self) -> None:
        """Create the volume's directories and its files for /etc."""
        self._set_owner(self._volume.directory)
        for directory in (self._volume.tree, self._volume.tmp, self._volume.shared_memory):
            self._make_directory(directory)
        for file in self._volume.etc.values():
            file.write_bytes(account_files(self._uid)[file.name])
            file.chmod(0o444)

    def unlock(self) -> None:
        """Restore the permissions of the top directories, without which no further command could start."""
        for directory in self._volume.mounts.values():
            directory.chmod(0o755)

    def read(self, path: str, max_bytes: int | None = None) -> bytes:
        """The content of a regular file, or its first `max_bytes`."""
        real = self._resolve(path)
        size = _checked_status(real, path, stat.S_IRUSR).st_size
        with real.open("rb") as file:
            return file.read(size if max_bytes is None else min(size, max_bytes))

    def write(self, path: str, content: bytes, *, executable: bool | None = None) -> None:
        """Create or overwrite a regular file. If `executable` is ``None``, an existing file keeps its permissions."""
        real = self._resolve(path)
        is_new = not real.exists()
        if is_new:
            self._make_parents(real, path)
        else:
            _checked_status(real, path, stat.S_IWUSR)
        real.write_bytes(content)
        if is_new or executable is not None:
            real.chmod(0o755 if executable else 0o644)
        self._set_owner(real)

    def link(self, path: str, target: str) -> None:
        """Create a symbolic link."""
        name = PurePosixPath(path)
        real = self._resolve(str(name.parent)) / name.name
        self._make_parents(real, path)
        real.symlink_to(target)
        self._set_owner(real)

    def listen(self, path: str) -> socket.socket:
        """Create a Unix socket, and listen on it."""
        real = self._resolve(path)
        self._make_parents(real, path)
        listener = socket.socket(socket.AF_UNIX)
        with on_failure(listener.close):
            directory = os.open(real.parent, os.O_PATH)
            try:
                listener.bind(f"/proc/self/fd/{directory}/{real.name}")  # a socket path is limited to 107 bytes
            finally:
                os.close(directory)
            real.chmod(0o600)
            self._set_owner(real)
            listener.listen()
        return listener

    def copy_tree(self, source: Path) -> None:
        """Copy a host directory into the empty tree. Links are copied as links; FIFOs and devices are left out."""
        pending = [(source, self._volume.tree)]
        while pending:
            old_directory, new_directory = pending.pop()
            for original in old_directory.iterdir():
                copy, status = new_directory / original.name, original.lstat()
                if stat.S_ISDIR(status.st_mode) and original != self._volume.directory:
                    self._make_directory(copy)
                    pending.append((original, copy))
                elif stat.S_ISLNK(status.st_mode):
                    copy.symlink_to(os.readlink(original))
                    self._set_owner(copy)
                elif stat.S_ISREG(status.st_mode):
                    shutil.copyfile(original, copy)
                    copy.chmod(0o755 if status.st_mode & stat.S_IXUSR else 0o644)
                    os.utime(copy, ns=(status.st_atime_ns, status.st_mtime_ns))  # build tools compare these times
                    self._set_owner(copy)

    def _resolve(self, path: str) -> Path:
        """The host path, without links, of what a command means by `path`. It need not exist."""
        current, links = PurePosixPath("/"), 0
        names = list(reversed(PurePosixPath(self._volume.path, path).parts))  # a stack of the names that are left
        while names:
            name = names.pop()
            current = current.parent if name == ".." else current / name
            real = self._on_host(current)
            if real is not None and real.is_symlink():
                links += 1
                if links > _MAX_LINKS:
                    raise _error(errno.ELOOP, path)
                names += reversed(real.readlink().parts)
                current = current.parent
        real = self._on_host(current)
        if real is None:
            raise OutsideWorkspace(errno.EACCES, "Outside the workspace", path)
        return real

    def _on_host(self, path: PurePosixPath) -> Path | None:
        for name, directory in self._volume.mounts.items():
            for top in (directory, name):  # without a sandbox, links hold real paths
                if path.is_relative_to(top):
                    return directory / path.relative_to(top)
        return None

    def _make_parents(self, real: Path, path: str) -> None:
        missing_parents = [parent for parent in real.parents if not parent.exists()]
        mode = real.parents[len(missing_parents)].stat().st_mode  # of the nearest parent that exists
        if not stat.S_ISDIR(mode):
            raise _error(errno.ENOTDIR, path)
        if not mode & stat.S_IWUSR:
            raise _error(errno.EACCES, path)
        for parent in reversed(missing_parents):
            self._make_directory(parent)

    def _make_directory(self, real: Path) -> None:
        real.mkdir()
        real.chmod(0o755)  # whatever the umask is
        self._set_owner(real)

    def _set_owner(self, real: Path) -> None:
        if self._uid is not None:
            os.lchown(real, self._uid, self._uid)


def walk(
    top: Path, skipped_names: Collection[str] = (), *, is_changing: bool = False
) -> Iterator[tuple[str, os.stat_result | None]]:
    """The relative path and status of everything below `top`, without following links.

    A directory that can't be listed, for lack of permission or a path too long, is yielded again with ``None``.

    Args:
        is_changing: whether a command is running. Otherwise, unlistable directories get their owner's permissions back.
    """
    pending = [""]
    while pending:
        prefix = pending.pop()
        try:
            for entry, status in _entries(f"{top}/{prefix}", skipped_names):
                yield prefix + entry.name, status
                if stat.S_ISDIR(status.st_mode):
                    if not is_changing and status.st_mode & _LISTABLE != _LISTABLE and os.geteuid() == status.st_uid:
                        os.chmod(entry, stat.S_IMODE(status.st_mode) | _LISTABLE)
                    pending.append(f"{prefix}{entry.name}/")
        except OSError as error:
            if error.errno in (errno.EACCES, errno.ENAMETOOLONG):
                yield prefix, None
            elif not (is_changing and error.errno in _GONE_ERRNOS):
                raise


def _entries(directory: str, skipped_names: Collection[str]) -> Iterator[tuple[os.DirEntry[str], os.stat_result]]:
    with os.scandir(directory) as entries:
        for entry in entries:
            if entry.name not in skipped_names:
                try:
                    yield entry, entry.stat(follow_symlinks=False)
                except FileNotFoundError:
                    continue  # a running command has removed it


def _checked_status(real: Path, path: str, permission: int) -> os.stat_result:
    """The status of a regular file whose owner has `permission`. The answer is the same if halo-forge runs as root."""
    try:
        status = real.lstat()
    except OSError as error:
        raise _error(error.errno or errno.EIO, path) from None  # without the host's path
    if stat.S_ISDIR(status.st_mode):
        raise _error(errno.EISDIR, path)
    if not stat.S_ISREG(status.st_mode):
        raise OSError(errno.EINVAL, "Not a regular file", path)
    if not status.st_mode & permission:
        raise _error(errno.EACCES, path)
    return status


def _error(number: int, path: str) -> OSError:
    return OSError(number, os.strerror(number), path)
