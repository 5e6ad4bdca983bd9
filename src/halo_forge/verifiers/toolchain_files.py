"""The cached files that a toolchain needs for every program, such as Go's compiled standard library.

They are built in the sandbox from halo-forge's own commands and sources, under limits of their own, and samples can
only read them. The directory is locked against ``cache --clear``. But people and cleaners delete files regardless, so
an index lists them. It is written last, which makes an interrupted build harmless, and lets the directory grow in use.
"""

from __future__ import annotations

import io
import logging
import os
import secrets
import tarfile
import threading
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

import msgspec

from halo_forge._util.caching.cache import cache_path, exclusive_lock, hold, unwritable_message
from halo_forge._util.counting import announced
from halo_forge._util.speedups import speedups_enabled
from halo_forge.errors import JudgeError, convert_errors, stop_if_cancelled
from halo_forge.sandbox.base import Command, ThreadCancel
from halo_forge.verifiers.base import JudgeContext

_log = logging.getLogger(__name__)

_FORMAT = 2  # raise it when the layout of the directory changes
_INDEX_FILE, _EDITION_FILE = "index.json", "edition"
_MAX_ATTEMPTS = 3


class BuiltFile(NamedTuple):
    """A file that a build has made, or a symbolic link to one of the machine's tools."""

    content: bytes
    is_executable: bool = False
    link: str | None = None


class ToolchainFiles:
    """One directory of the cache. Safe to use from several threads and processes.

    Args:
        name: the toolchain's name.
        identity: everything that the files depend on.
        command: builds the first files, and returns them as a tar file.
    """

    def __init__(self, name: str, identity: str, command: Command, context: JudgeContext) -> None:
        self.directory = cache_path("toolchains", (_FORMAT, identity), name)
        self._name = name
        self._command = command
        self._context = context
        self._edition: str | None = None  # the one that was found complete
        self._lock = threading.Lock()

    @classmethod
    def open(cls, name: str, identity: str, command: Command, context: JudgeContext) -> ToolchainFiles | None:
        """The files, built if necessary; ``None`` if that fails or the cache is switched off, which only costs time."""
        if not speedups_enabled():
            return None
        files = cls(name, identity, command, context)
        try:
            files.restore()
        except JudgeError as error:
            _log.warning("%s is slower than it could be: %s", name, error)
            return None
        return files

    def restore(self) -> str:
        """Build the files if they are known to be missing, and return their edition, which each such build changes."""
        edition = self._stored_edition()
        if edition is not None and edition == self._edition:
            return edition

        reason = "they are deleted again and again"
        for _ in range(_MAX_ATTEMPTS):  # a deletion may still be under way
            try:
                self._edition = edition = self._complete_edition() or self._rebuild()
            except JudgeError as error:
                reason = str(error)
            else:
                hold(self.directory)
                return edition
        raise JudgeError(f"the cached files of {self._name} could not be built ({reason})")

    def is_intact(self, edition: str) -> bool:
        """Whether all files of an edition are still there. It looks at each, so ask only after a failure."""
        if self._complete_edition() == edition:
            return True
        self._edition = None
        return False

    @contextmanager
    def building(self, what: str) -> Iterator[None]:
        """The context for `build` and `add`, in which nobody else builds. It turns an `OSError` into a `JudgeError`."""
        cancel = self._context.cancel
        with self._lock, ExitStack() as stack:
            stack.enter_context(announced(f"{self._name}: building {what}, once for the cache"))
            if isinstance(cancel, ThreadCancel):  # later requests need the files too, even if this one is given up
                stack.callback(cancel.use, cancel.use(None))
            with suppress(OSError):  # some file systems of clusters have no locks
                stack.enter_context(exclusive_lock(self.directory.name, lambda: stop_if_cancelled(cancel), JudgeError))
            try:
                yield
            except OSError as error:
                raise JudgeError(unwritable_message(self.directory.parent, error)) from error

    def build(self, command: Command) -> dict[str, BuiltFile]:
        """Run a command that returns a tar file, and return its files by path."""
        self._remove_unlisted()  # the command may read the directory, and must not rely on these
        limits = replace(command.limits, cpu_s=600.0, memory_mb=8192, output_bytes=2**26, file_mb=1024, tmp_mb=2048)
        execution = self._context.run(replace(command, limits=limits))
        if execution.killed_by is not None or execution.exit_code != 0:
            raise JudgeError(execution.failure_reason)
        with convert_errors(tarfile.TarError, to=JudgeError):
            return dict(_unpacked(execution.result))

    def add(self, files: Mapping[str, BuiltFile]) -> None:
        """Store further files. Raises `OSError` if the earlier ones have vanished with their index."""
        self._store(files, listed=self._listed())

    def _rebuild(self) -> str:
        with self.building("what every program needs"):
            if (edition := self._complete_edition()) is not None:  # another thread or process was first
                return edition
            (self.directory / _INDEX_FILE).unlink(missing_ok=True)
            edition = secrets.token_hex(8)
            self._store(self.build(self._command) | {_EDITION_FILE: BuiltFile(edition.encode())}, listed=[])
        return edition

    def _store(self, files: Mapping[str, BuiltFile], listed: list[str]) -> None:
        for relative in sorted({parent for name in files for parent in Path(name).parents}):
            (self.directory / relative).mkdir(parents=True, exist_ok=True)
            (self.directory / relative).chmod(0o755)  # programs run as a different user
        hold(self.directory)

        index = BuiltFile(msgspec.json.encode(sorted({*listed, *files})))
        for name, file in {**files, _INDEX_FILE: index}.items():
            _write(self.directory / name, file)

    def _listed(self) -> list[str]:
        with convert_errors(msgspec.DecodeError, to=OSError):
            return msgspec.json.decode((self.directory / _INDEX_FILE).read_bytes(), type=list[str])

    def _remove_unlisted(self) -> None:
        """Remove what an interrupted build has left."""
        listed = {_INDEX_FILE}
        with suppress(OSError):
            listed.update(self._listed())
        for path in self.directory.rglob("*"):
            if str(path.relative_to(self.directory)) not in listed and not path.is_dir():
                path.unlink(missing_ok=True)

    def _stored_edition(self) -> str | None:
        with suppress(OSError, ValueError):
            return (self.directory / _EDITION_FILE).read_text()
        return None

    def _complete_edition(self) -> str | None:
        with suppress(OSError):
            if all(os.path.lexists(f"{self.directory}/{name}") for name in self._listed()):
                return self._stored_edition()
        return None


def _unpacked(archive: bytes) -> Iterator[tuple[str, BuiltFile]]:
    with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
        for member in tar:
            name = os.path.normpath(member.name)
            if name.startswith(("/", "..")):
                raise tarfile.TarError(f"{name} is outside the archive")
            if member.issym():
                yield name, BuiltFile(b"", link=member.linkname)
            elif (stream := tar.extractfile(member)) is not None:
                yield name, BuiltFile(stream.read(), is_executable=bool(member.mode & 0o100))


def _write(path: Path, file: BuiltFile) -> None:
    """Write a file atomically, because compilers may be reading the directory."""
    partial = path.with_name(f"{path.name}.{secrets.token_hex(4)}")
    if file.link is None:
        partial.write_bytes(file.content)
        partial.chmod(0o755 if file.is_executable else 0o644)
    else:
        partial.symlink_to(file.link)
    partial.replace(path)
