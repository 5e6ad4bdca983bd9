"""Lists which of the machine's files are visible to programs, and which are hidden, in every sandbox."""

from __future__ import annotations

import functools
import os
from pathlib import Path

import halo_forge
from halo_forge.sandbox.zygote.process_calls import HOST_NAME

SYSTEM = Path("/usr")
MERGED_DIRECTORIES = ("bin", "sbin", "lib", "lib32", "lib64", "libx32")  # in /; often links into /usr
ETC = ("alternatives", "ld.so.cache", "ld.so.conf", "ld.so.conf.d", "localtime")  # what toolchains need from /etc
NAME_SERVICE = {
    "hosts": f"127.0.0.1 localhost {HOST_NAME}\n::1 localhost {HOST_NAME}\n".encode(),
    "nsswitch.conf": b"hosts: files\n",
}
"""Files in /etc that replace those of the machine. Programs often start a server at "localhost"."""
_HIDDEN = (  # sources and installed packages, which may hold answers and would make verdicts depend on the machine
    "src",
    "local/src",
    "python3*/site-packages",
    "lib/python3*/site-packages",
    "lib64/python3*/site-packages",
    "lib/python3*/dist-packages",
    "local/lib/python3*/site-packages",
    "local/lib64/python3*/site-packages",
    "local/lib/python3*/dist-packages",
)
_GO_MARKER = "runtime/proc.go"  # identifies the `src` that holds Go's standard library, which Go needs to compile


def hidden_below(visible: Path) -> list[Path]:
    """The directories below `visible` that a program must not see."""
    own_source_root = Path(halo_forge.__file__).parents[1]
    candidates = [own_source_root, *(match for pattern in _HIDDEN for match in visible.glob(pattern))]
    real_paths = {Path(os.path.realpath(path)) for path in candidates}
    hidden = (path for path in real_paths if path.is_relative_to(visible) and path.is_dir())
    return sorted(path for path in hidden if not os.path.exists(path / _GO_MARKER))


def is_in_system(path: Path) -> bool:
    """Whether every program sees this real path or link."""
    shown = (SYSTEM, *(Path("/", name) for name in MERGED_DIRECTORIES), *(Path("/etc", name) for name in ETC))
    return any(map(path.is_relative_to, shown)) and not any(map(path.is_relative_to, hidden_in_system()))


@functools.cache
def hidden_in_system() -> tuple[Path, ...]:
    return tuple(hidden_below(SYSTEM))


@functools.cache
def in_mount_order(paths: tuple[Path, ...]) -> tuple[Path, ...]:
    """The paths with each directory before what it contains, and without those that such a directory shows anyway."""
    mounts: list[Path] = []
    is_shown: dict[Path, bool] = {}  # for the mounts, and for what is hidden in them
    for path in sorted(dict.fromkeys(paths), key=lambda path: len(path.parts)):
        nearest = next((place for place in (path, *path.parents) if place in is_shown), None)
        if is_in_system(path) if nearest is None else is_shown[nearest]:
            continue
        mounts.append(path)
        if not path.is_symlink():
            is_shown |= {path: True} | dict.fromkeys(hidden_below(path), False)
    return tuple(mounts)
