"""Decides which files a command may replace, move or delete: only those that halo-forge wrote for the same output.

Before any work, a command calls `declare` with what it reads and what it will write. Each `Output` says how to
recognise our own file by its content, or by a record beside it. There is no central list of written files, so a file
is recognised whenever it was written, and also if it was copied from another machine.

Limits: a file that another program creates while the command runs is not noticed.
"""

from __future__ import annotations

import errno
import itertools
import os
import re
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path

from halo_forge.advice import say
from halo_forge.errors import StoreError, UserError, quote_path
from halo_forge.store.files import backup_path, is_regular_file, is_special_file, store_errors
from halo_forge.store.lines import decode_line, read_lines
from halo_forge.types import JSONObject

type Evidence = Callable[[Path], bool]
"""Whether halo-forge wrote an existing path. It may fail on content that it does not expect, which means no."""

Inputs = Iterable[str | Path | None]

_HEAD_BYTES = 4096
_MAX_DAMAGED_LINES = 100  # at the start of a file, before it counts as someone else's
_MAX_DOCUMENT_BYTES = 1 << 30  # so that a mistyped option does not load a model's weights into memory


@dataclass(frozen=True, slots=True)
class Output:
    """A file or folder that a command may write, replace, move or delete. `option` chooses its place."""

    path: Path
    evidence: Evidence
    option: str = say("[[--output]]")
    is_folder: bool = False
    advice: str | None = None  # how to avoid the path, if the option takes none

    def is_ours(self) -> bool:
        """Whether the path exists, and halo-forge wrote it for this output."""
        try:
            return self._has_right_type() and self.evidence(self.path)
        except (OSError, ValueError, LookupError, TypeError, AttributeError, UserError):
            return False

    def obstacle(self) -> str | None:
        """Why what is at the path must stay as it is; ``None`` if it is missing, empty or ours."""
        if not os.path.lexists(self.path):  # but "new/../x" is x as soon as the command has made the folder "new"
            real_path = _real(self.path)
            return replace(self, path=real_path).obstacle() if os.path.exists(real_path) else None
        try:
            if not self._has_right_type():
                if self.is_folder:
                    return "is not a folder"
                return "is a directory" if self.path.is_dir() else "is not a regular file"

            is_empty = not os.listdir(self.path) if self.is_folder else self.path.stat().st_size == 0
            if is_empty or self.is_ours():
                return None
            os.close(os.open(self.path, os.O_RDONLY))  # if this fails, it may well be ours
        except OSError as error:
            return f"cannot be read: {error.strerror}"
        return "exists, and is not recognised as an earlier output of this kind"

    def _has_right_type(self) -> bool:
        return self.path.is_dir() if self.is_folder else is_regular_file(self.path)


def declare(*, reads: Inputs, writes: Iterable[Output | None]) -> None:
    """Raise `StoreError` if an output is an input, another output, or someone else's file. Nothing is written.

    ``None`` stands for an option that was not given. A text that names no file, such as a hub id, is ignored.
    """
    inputs = {_real(name): str(name) for name in reads if name and (isinstance(name, Path) or os.path.exists(name))}
    outputs = list(filter(None, writes))
    declared = {_real(output.path): output for output in reversed(outputs)}  # the first of each path
    for output in outputs:
        real_path, shown = _real(output.path), quote_path(str(output.path))
        advice = output.advice or say("choose another ", output.option)
        for path, name in inputs.items():
            if path == real_path or (output.is_folder and path.is_relative_to(real_path)):
                raise StoreError(output.option, f" would replace {quote_path(name)}, which is an input; ", advice)

        if (other := declared[real_path]) is not output:
            raise StoreError(output.option, " and ", other.option, f" would both write {shown}; ", advice)
        for outer in filter(None, map(declared.get, real_path.parents)):
            if not outer.is_folder:
                raise StoreError(f"{shown} would be inside the file {quote_path(str(outer.path))}; ", advice)
        if (obstacle := output.obstacle()) is not None:
            is_movable = os.path.exists(output.path) and not is_special_file(output.path)  # such as /dev/null
            raise StoreError(f"{shown} {obstacle}; {'move it, or ' if is_movable else ''}", advice)


def _real(path: str | Path) -> Path:
    return Path(os.path.realpath(path))


def read_document(path: Path, max_bytes: int = _MAX_DOCUMENT_BYTES) -> JSONObject:
    """The JSON object in a file that may be anything. Raises `ValueError` if it is none."""
    if not path.is_file() or path.stat().st_size > max_bytes:
        raise ValueError(f"{path} is not a document")
    return decode_line(path.read_bytes())


def document_with(*keys: str) -> Evidence:
    """Recognises a JSON object that has all these keys."""
    return lambda path: read_document(path).keys() >= set(keys)


def lines_with(first_key: str, *other_keys: str) -> Evidence:
    """Recognises JSON lines with these keys, also after a kill or a power cut has damaged some of them."""
    start = f'{{"{first_key}": '.encode()

    def has_such_lines(path: Path) -> bool:
        may_be_ours = True  # a power cut leaves zeros in the lines that it damages
        for number, raw in enumerate(itertools.islice(read_lines(path), _MAX_DAMAGED_LINES)):
            with suppress(ValueError):
                return decode_line(raw).keys() >= {first_key, *other_keys}
            if not raw.endswith(b"\n"):  # the last line was cut off; the only one may lack a part of its key too
                return may_be_ours and (raw.startswith(start) or (number == 0 and start.startswith(raw.rstrip(b"\0"))))
            may_be_ours &= b"\0" in raw
        return False

    return has_such_lines


def head_matches(pattern: bytes) -> Evidence:
    """Recognises a file whose first bytes contain this regular expression."""

    def matches(path: Path) -> bool:
        with path.open("rb") as file:
            return re.search(pattern, file.read(_HEAD_BYTES), re.DOTALL) is not None

    return matches


def beside(record: Output, evidence: Evidence = lambda path: True) -> Evidence:
    """For content that anyone could have written: it is ours only if `record`, which we write before it, is ours."""
    return lambda path: record.is_ours() and evidence(path)


def free_backup_path(path: Path) -> Path:
    """``PATH.old-1``, or the next number that is free."""
    candidates = (backup_path(path, number) for number in itertools.count(1))
    return next(candidate for candidate in candidates if not os.path.lexists(candidate))


def set_aside(path: Path) -> Path | None:
    """Rename a declared file or folder to its `free_backup_path`, if it exists. Returns that path."""
    if not path.exists():
        return None
    with store_errors(path):
        return path.rename(free_backup_path(path))


def check_movable(folder: Path, outputs: Iterable[Output]) -> list[Path]:
    """The paths that `set_aside_from` would move. Raises `StoreError` if it would refuse. Nothing is written."""
    paths = [output.path for output in outputs if output.path.parent == folder and output.path.exists()]
    folder = _real(folder)
    if paths and _is_mount_point(folder):  # its backup would be on another file system
        raise StoreError(
            f"{folder} is a mount point, so it cannot be kept aside; give a folder inside it as [[--output]]"
        )
    if paths and Path.cwd().is_relative_to(folder):
        raise StoreError(f"{folder} cannot be kept aside from within; go up, and give [[--output]] from there")
    if paths and not os.access(folder.parent, os.W_OK):
        raise StoreError(
            f"{folder} cannot be kept aside in {folder.parent}; make that writable, or choose another [[--output]]"
        )
    return paths


def _is_mount_point(folder: Path) -> bool:
    """`os.path.ismount` misses a bind mount. A rename reports it even before it notices that its file is missing."""
    missing = os.urandom(8).hex()
    try:
        os.rename(folder / missing, folder.parent / missing)
    except OSError as error:
        if error.errno == errno.EXDEV:
            return True
    return os.path.ismount(folder)


def set_aside_from(folder: Path, outputs: Iterable[Output]) -> None:
    """For ``--fresh``: move the declared `outputs` of a locked folder to ``FOLDER.old-1``. Other files stay.

    They move in reverse order. So list a record first, and it still identifies the rest if this is interrupted.
    """
    if paths := check_movable(folder, outputs):
        backup = free_backup_path(_real(folder))
        with store_errors(backup):
            backup.mkdir(mode=folder.stat().st_mode | 0o700)  # a private folder gets a private backup
            for path in reversed(paths):
                path.rename(backup / path.name)
