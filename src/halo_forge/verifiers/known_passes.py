"""Remembers that a toolchain has passed its self-test, so that a second `doctor` need not build that program again.

A pass counts for an hour, and only while all that it depends on is unchanged: halo-forge's files, the machine, the
sandbox, the user's environment, the programs that the commands start, and the files and directories of those tools.
A failure is never stored. Judging always runs the self-test itself, and a failure there erases the stored pass.

Limits: a file that is changed by hand deep inside a tool's directories is not noticed within that hour.
"""

from __future__ import annotations

import functools
import hashlib
import os
import sys
import time
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

import msgspec

import halo_forge
from halo_forge._util.caching.cache import cache_path
from halo_forge._util.speedups import speedups_enabled
from halo_forge.errors import ToolchainError
from halo_forge.sandbox import proc
from halo_forge.sandbox.base import Sandbox
from halo_forge.sandbox.environment import max_rlimits
from halo_forge.sandbox.visible import ETC, SYSTEM
from halo_forge.verifiers.toolchain import CompiledLanguage, Toolchain
from halo_forge.verifiers.tools.installed import find_launch

CACHE_PART = "self-tests"
_VALID_S = 3600.0

type _ChangeTimes = dict[str, int]  # by path, in nanoseconds


@dataclass(frozen=True, slots=True)
class _StoredPass:
    setting: str
    tested_at: float
    versions: Mapping[str, str]
    paths: list[str]
    change_times: _ChangeTimes


class KnownPass:
    """The stored pass of one toolchain, with its default flags. Make it before the self-test starts."""

    def __init__(self, spec: CompiledLanguage, sandbox: Sandbox) -> None:
        self._file = _file_of(spec)
        self._now = time.time()
        self._setting = _setting(spec, sandbox) if speedups_enabled("known-passes") else None

    def versions(self) -> Mapping[str, str] | None:
        """The versions of the tools that have passed; ``None`` if they have to be tested."""
        try:
            stored = msgspec.json.decode(self._file.read_bytes(), type=_StoredPass)
        except (OSError, msgspec.DecodeError):
            return None

        is_current = stored.setting == self._setting and 0 <= self._now - stored.tested_at < _VALID_S
        return stored.versions if is_current and stored.change_times == _change_times(stored.paths) else None

    def store(self, toolchain: Toolchain) -> None:
        """Note that the toolchain has passed, unless it has changed during its test."""
        shown_to_all = (SYSTEM, *(Path("/etc", name) for name in ETC))  # a package manager's work shows in these
        paths = sorted(set(map(str, (*toolchain.parts, *shown_to_all))))
        change_times = _change_times(paths)
        if self._setting is None or max(change_times.values()) >= self._now * 1e9:
            return

        stored = _StoredPass(self._setting, self._now, toolchain.versions, paths, change_times)
        with suppress(OSError, UnicodeError):  # the next check then only takes longer
            self._file.parent.mkdir(parents=True, exist_ok=True)
            self._file.write_bytes(msgspec.json.encode(stored))


def forget_pass(spec: CompiledLanguage) -> None:
    """Erase the stored pass of a toolchain that has failed."""
    with suppress(OSError):
        _file_of(spec).unlink()


def _file_of(spec: CompiledLanguage) -> Path:
    return cache_path(CACHE_PART, (spec.language, spec.compiler), spec.language).with_suffix(".json")


def _setting(spec: CompiledLanguage, sandbox: Sandbox) -> str | None:
    """A digest of all that a self-test depends on, besides the tools' files; ``None`` if a tool can't be found."""
    try:
        launches = [find_launch(tool) for tool in spec.tools]  # a version manager may start another program now
    except ToolchainError:
        return None

    variables = sorted(proc.read_file("/proc/self/environ").split(b"\0"))  # without those that an engine has set since
    machine = os.uname(), os.getuid(), max_rlimits(), variables
    setting = launches, machine, sandbox.tier, sandbox.description, sys.executable, _own_files()
    return hashlib.sha256(ascii(setting).encode()).hexdigest()


@functools.cache  # they are the ones that this process has loaded
def _own_files() -> list[tuple[str, int]]:
    files: list[str] = []
    for directory, subdirectories, names in os.walk(Path(halo_forge.__file__).parent):
        subdirectories[:] = [name for name in subdirectories if name != "__pycache__"]
        files += (os.path.join(directory, name) for name in names)
    return sorted(_existing_change_times(files))


def _change_times(paths: Iterable[str]) -> _ChangeTimes:
    """When the paths and the directories in them have changed. Installing or removing a file changes its directory."""
    real_paths = set(map(os.path.realpath, paths))
    subdirectories: list[str] = []
    for path in real_paths:
        with suppress(OSError), os.scandir(path) as entries:
            subdirectories += (entry.path for entry in entries if entry.is_dir(follow_symlinks=False))
    return dict(_existing_change_times((*real_paths, *subdirectories)))


def _existing_change_times(paths: Iterable[str]) -> Iterator[tuple[str, int]]:
    for path in paths:
        with suppress(OSError):
            yield path, os.stat(path).st_ctime_ns  # unlike the mtime, an installer can't set it back
