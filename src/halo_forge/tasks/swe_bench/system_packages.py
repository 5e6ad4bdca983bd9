"""Installs the programs and libraries that SWE-bench's images get with apt-get, but from conda-forge and without root.

They have a directory of their own, so they change no version in a Python environment, and environments share them.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

from halo_forge.tasks.swe_bench import cache
from halo_forge.tasks.swe_bench.clones import Tick
from halo_forge.tasks.swe_bench.environments import CondaPrefix

# The release of Ubuntu 22.04, which the official images have. Old projects don't compile with newer libraries.
CUT_OFF = datetime(2022, 4, 21, tzinfo=UTC)
_FORMAT = 1  # increase it whenever `build` would install something different for the same names
_APT_INSTALL = re.compile(r"\bapt(?:-get)? (?:-\S+ )*install ([^&|;]+)")  # apt-get -y install a b
_HEADERS = re.compile(r"lib(.+?)[\d.-]*-dev")  # "freetype" in libfreetype6-dev
_NOT_NEEDED = frozenset({"locales"})  # every locale of a script is replaced with C.UTF-8
_TEX = re.compile(r"texlive(?:-.+)?|cm-super|dvipng")  # conda-forge has none of these


@dataclass(frozen=True, slots=True)
class SystemPackages(CondaPrefix):
    """Some of Ubuntu's packages, whether they are installed or not."""

    names: tuple[str, ...]

    @classmethod
    def installed_by(cls, commands: Iterable[str]) -> SystemPackages | None:
        """The packages that these shell commands install; ``None`` if there are none."""
        words = (word for command in commands for listed in _APT_INSTALL.findall(command) for word in listed.split())
        names = {word for word in words if not word.startswith("-")} - _NOT_NEEDED
        return cls(tuple(sorted(names))) if names else None

    @property
    def obtainable(self) -> tuple[str, ...]:
        """The names without those that conda-forge is known to lack."""
        return tuple(name for name in self.names if not _TEX.fullmatch(name))

    @property
    def directory(self) -> Path:
        return cache.entry("system", (_FORMAT, self.names))

    def build(self, tick: Tick) -> None:
        """Install the packages unless that is done. Raises like `InstanceEnvironment.build`."""
        self._build(self.names, f"the system packages ({', '.join(self.obtainable)})", tick)


def conda_names(name: str) -> list[str]:
    """The names that one of Ubuntu's packages may have on conda-forge, where a library includes its headers."""
    match = _HEADERS.fullmatch(name)
    return [name] if match is None else [f"lib{match[1]}", match[1]]
