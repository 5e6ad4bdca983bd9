"""Directories of small scripts and links that start tools in the sandbox, in place of the user's own launchers."""

from __future__ import annotations

import atexit
import functools
import os
import secrets
import shlex
import shutil
import tempfile
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

from halo_forge._util.caching.cache import cache_path, hold
from halo_forge.errors import JudgeError, os_errors
from halo_forge.verifiers.tools.observing import Launch

Launcher = Path | str
"""The target of a link, or the text of a script."""


def launcher_of(launch: Launch, env: Mapping[str, str]) -> Launcher:
    """What starts a program with the arguments of `launch`, and with these further variables."""
    if not (launch.before or launch.after or env):
        return launch.program
    exports = "".join(f"export {name}={shlex.quote(value)}\n" for name, value in env.items())
    start = shlex.join([str(launch.program), *launch.before])
    return f'#!/bin/sh\n{exports}exec {start} "$@" {shlex.join(launch.after)}\n'


class Launchers:
    """A directory with launchers. Safe to use from several threads and processes.

    It is in the cache, where its path stays the same, so that what is built with a launcher can be cached too. If the
    cache can't be written, it is a temporary directory.
    """

    def __init__(self, by_name: Mapping[str, Launcher]) -> None:
        self._by_name = by_name
        self.directory = cache_path("toolchains", sorted(by_name.items()), "launchers")
        try:
            self.restore()
        except JudgeError:
            self.directory = _temporary_directory() / self.directory.name
            self.restore()
        hold(self.directory)

    def restore(self) -> str:
        """Write the launchers that are missing, and return a text that changes whenever one is written."""
        with os_errors(JudgeError, f"{self.directory} can't be written"):
            for name, launcher in self._by_name.items():
                if not os.path.lexists(self.directory / name):
                    self._write(name, launcher)
        return self._edition()

    def is_intact(self, edition: str) -> bool:
        """Whether no launcher was deleted since `restore` returned `edition`."""
        return edition != "" and edition == self._edition()

    def _edition(self) -> str:
        with suppress(OSError):
            return str([os.lstat(self.directory / name).st_mtime_ns for name in self._by_name])
        return ""

    def _write(self, name: str, launcher: Launcher) -> None:
        self.directory.mkdir(parents=True, exist_ok=True)
        self.directory.chmod(0o755)  # programs run as a different user
        hold(self.directory)

        partial = self.directory / f".{secrets.token_hex(4)}"
        if isinstance(launcher, Path):
            partial.symlink_to(launcher)
        else:
            partial.write_bytes(os.fsencode(launcher))
            partial.chmod(0o755)
        partial.replace(self.directory / name)


@functools.cache
def _temporary_directory() -> Path:
    directory = Path(tempfile.mkdtemp(prefix="halo-forge-launchers-"))
    directory.chmod(0o755)
    atexit.register(shutil.rmtree, directory, ignore_errors=True)
    return directory
