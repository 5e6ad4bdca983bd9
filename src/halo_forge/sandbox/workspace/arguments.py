"""Validates and converts the arguments that users pass to `Workspace`. Each function raises `UserError`."""

from __future__ import annotations

import math
import os
from collections.abc import Iterable, Mapping, Sequence
from numbers import Integral, Real
from pathlib import Path, PurePosixPath

from halo_forge.errors import UserError, quote_path
from halo_forge.sandbox.base import WORKDIR
from halo_forge.sandbox.workspace.changes import File

PathName = str | os.PathLike[str]
Paths = PathName | Iterable[PathName]

_SYSTEM_DIRECTORIES = ("bin", "dev", "etc", "lib", "lib32", "lib64", "libx32", "proc", "sbin", "tmp", "usr")


def check_type(name: str, value: object, *types: type) -> None:
    if not isinstance(value, types):
        expected = " or ".join(kind.__name__ for kind in types)
        raise UserError(f"{name} must be of the type {expected}, not {type(value).__name__}")


def check_numbers(**limits: object) -> None:
    """Check that each limit is a positive, finite number."""
    for name, value in limits.items():
        if isinstance(value, bool) or not isinstance(value, Real) or not 0 < float(value) < math.inf:
            raise UserError(f"{name} must be a finite number above 0, not {value!r:.60}")


def check_counts(**limits: object) -> None:
    """Check that each limit is a positive integer."""
    check_numbers(**limits)
    for name, value in limits.items():
        if not isinstance(value, Integral):
            raise UserError(f"{name} must be an integer, not {value!r}")


def path_name(name: str, value: object) -> str:
    """The argument `name`, which must be a path, as a string."""
    text = os.fspath(value) if isinstance(value, os.PathLike) else value
    if not isinstance(text, str) or "\0" in text:
        raise UserError(f"{name} must be a path, not {value!r:.60}")
    return text


def paths(name: str, value: Paths | None) -> tuple[Path, ...]:
    """The argument `name`, which is one path or several, as absolute paths."""
    if value is None:
        return ()
    values = [value] if isinstance(value, str | bytes) or not isinstance(value, Iterable) else value
    return tuple(Path(os.path.abspath(path_name(name, path))) for path in values)


def programs(value: Mapping[str, PathName] | None) -> dict[str, Path]:
    """The paths of programs, by the names of their links."""
    by_name = _as_dict("programs", value)
    return {path_name("a program's name", name): Path(path_name("a program", path)) for name, path in by_name.items()}


def initial_files(value: Mapping[str, str | bytes | File] | PathName | None) -> dict[str, str | bytes | File] | Path:
    """The files of a new workspace by path, or the host directory to copy them from."""
    if isinstance(value, str | os.PathLike):
        return Path(path_name("files", value))
    files = {path_name("a file's name", name): content for name, content in _as_dict("files", value).items()}
    for name, content in files.items():
        check_type(f"the content of {quote_path(name)}", content, str, bytes, File)
    return files


def variables(value: Mapping[str, str] | None) -> dict[str, str]:
    """A checked copy of the environment variables."""
    env = _as_dict("env", value)
    for name, text in env.items():
        check_type("the name of an environment variable", name, str)
        check_type(f"the environment variable {name!r}", text, str)
        if not name or "=" in name or "\0" in name + text:
            raise UserError(f"{name!r} can't be set as an environment variable")
    return env


def tree_path(value: PathName, read_only: Sequence[Path]) -> str:
    """The path at which commands see the files, such as /workspace. It must not overlap the system or `read_only`."""
    path = path_name("path", value)
    tree = PurePosixPath(path)
    is_below_root = tree.root == "/" and bool(tree.name) and ".." not in tree.parts
    if not is_below_root or tree.parts[1] in _SYSTEM_DIRECTORIES:
        raise UserError(f"the workspace can't be at {path!r}; give an absolute path of its own, such as /workspace")
    for directory in read_only:
        quoted_path = quote_path(str(directory))
        if directory.is_relative_to(tree) or tree.is_relative_to(directory) or directory == Path(WORKDIR):
            raise UserError(f"{quoted_path} can't be read-only, because it overlaps {tree} or is {WORKDIR}")
        if directory.parent == Path(WORKDIR) and directory.is_symlink():  # commands could replace it
            raise UserError(f"{quoted_path} can't be shown in the workspace; name the link's target")
        if not os.path.lexists(directory):
            raise UserError(f"{quoted_path} can't be shown in the workspace, because it does not exist")
    return str(tree)


def _as_dict[Value](name: str, value: Mapping[str, Value] | None) -> dict[str, Value]:
    if value is not None and not isinstance(value, Mapping):
        raise UserError(f"{name} must be a dict, not {type(value).__name__}")
    return dict(value or {})
