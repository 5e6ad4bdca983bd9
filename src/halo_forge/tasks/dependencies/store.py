"""The directory in the user's cache that holds prepared dependencies, each in a directory of its own.

The sandbox mounts the whole directory read-only for every project that has dependencies. So a run needs only one set of
mounts, and one set of prestarted sandbox processes, however many dependencies it has.
"""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass, field
from functools import cached_property
from pathlib import Path

from halo_forge._util.caching.cache import (
    cache_path,
    cached_directory,
    exclusive_lock,
    hold,
    part_directory,
    remove_directory,
)
from halo_forge._util.image_parts import parts_with, require_parts
from halo_forge.errors import UserError, quote
from halo_forge.host import own_command, shell_join

_CACHE_KIND = "dependencies"
_STATE_FILE = "state.json"
_TIMEOUT_S = 1800


class DependencyError(UserError):
    """A dependency is declared wrongly, or cannot be installed."""


@dataclass(frozen=True, slots=True)
class State:
    """The outcome of an attempt to install a dependency.

    Attributes:
        version: what was installed, which is part of a run's identity; ``None`` if it failed.
        remark: why it failed, or why a substitute was installed.
    """

    name: str
    version: str | None
    remark: str | None = None


@dataclass(frozen=True)
class Dependency:
    """A package, or a group of packages, that is installed into one cached directory.

    Attributes:
        name: the name under which a run records its version, in the setting ``tools``.
        key: everything that determines its content. The directory is named after a hash of this.
        install: fills an empty directory, and returns `State.version` and `State.remark`, or raises `DependencyError`.
        variable: the environment variable by which commands find it.
        entry: the path that `variable` points to, relative to the dependency's directory.
    """

    name: str
    key: Hashable = field(repr=False)
    install: Callable[[Path], tuple[str, str | None]] = field(compare=False)
    variable: str
    entry: str

    @cached_property
    def directory(self) -> Path:
        return _directory(self.key)

    def state(self) -> State | None:
        """The stored outcome of installing the dependency; ``None`` if that was never attempted."""
        return _read_state(self.directory)

    def installed_version(self) -> str | None:
        """``None`` if the dependency is not installed."""
        state = self.state()
        return None if state is None else state.version

    def prepare(self, *, fresh: bool = False, on_wait: Callable[[], None] = lambda: None) -> State:
        """Install the dependency, unless it is installed already. A failure is stored, and the next call retries.

        Args:
            on_wait: called repeatedly while another process prepares the same dependency. It may raise.

        Raises:
            UserError: the cache can't be written.
        """
        if not fresh and (state := self.state()) is not None and state.version is not None:
            return state
        with exclusive_lock(self.key, on_wait, UserError):  # several judges on one machine may get here at once
            if fresh or self.installed_version() is None:
                remove_directory(self.directory, even_in_use=True)
                cached_directory(_CACHE_KIND, self.key, self._fill, UserError)
        return self.state() or State(self.name, None, f"{self.directory} is damaged; delete it")

    def _fill(self, directory: Path) -> None:
        try:
            state = State(self.name, *self.install(directory))
        except DependencyError as error:
            state = State(self.name, None, str(error))
        (directory / _STATE_FILE).write_text(json.dumps(asdict(state)))
        for path in (directory.parent, directory, *directory.rglob("*")):  # programs may run as a different user
            if not path.is_symlink():
                path.chmod(0o755 if path.stat().st_mode & 0o100 else 0o644)


def root() -> Path:
    """The directory that holds all dependencies, whether it exists or not."""
    return part_directory(_CACHE_KIND).resolve()


def installed_directory(key: Hashable) -> Path | None:
    """The directory of the dependency with this key; ``None`` unless it is installed."""
    state = _read_state(_directory(key))
    return None if state is None or state.version is None else _directory(key)


def installed() -> dict[str, str]:
    """The versions of all dependencies that this machine has prepared, by name."""
    states = filter(None, map(_read_state, sorted(root().glob("*"))))
    return {state.name: state.version for state in states if state.version is not None}


def versions(dependencies: Iterable[Dependency], set_name: str = "SET", *options: str) -> dict[str, str]:
    """The versions of some dependencies, by name. From now on they are in use, so ``cache --clear`` keeps them.

    Raises:
        DependencyError: a dependency is not installed. The message suggests ``data prepare`` with the other arguments.
    """
    version_by_name = {}
    for dependency in dependencies:
        state = dependency.state()
        if state is None or state.version is None:
            why = "is not prepared" if state is None else f"could not be prepared ({state.remark})"
            advice = f"run: {own_command()} data prepare {shell_join([set_name, *options])}"
            raise DependencyError(f"the dependency {quote(dependency.name)} {why}; {advice}")
        hold(dependency.directory)
        version_by_name[dependency.name] = state.version
    return version_by_name


def environment(dependencies: Iterable[Dependency]) -> dict[str, str]:
    """The variables by which commands find dependencies. Several paths are joined as in ``CLASSPATH``."""
    paths: dict[str, list[str]] = {}
    for dependency in dependencies:
        paths.setdefault(dependency.variable, []).append(str(dependency.directory / dependency.entry))
    return {variable: ":".join(values) for variable, values in paths.items()}


def short_digest(key: object) -> str:
    """A short hash of `key`, which tells dependencies apart in their names and versions."""
    return cache_path(_CACHE_KIND, key).name[:8]


def run_client(argv: Sequence[str], directory: Path, env: Mapping[str, str], error_pattern: str) -> None:
    """Run a package manager, such as npm or cargo, with the user's settings for mirrors and proxies.

    Raises:
        DependencyError: it failed. The message has the first lines of its stderr that match `error_pattern`.
    """
    require_parts(*parts_with([argv[0]]))
    if shutil.which(argv[0]) is None:
        raise DependencyError(f"{argv[0]} is not installed")
    try:
        process = subprocess.run(
            argv,
            cwd=directory,
            env={**os.environ, **env},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            timeout=_TIMEOUT_S,
            check=False,
        )
    except subprocess.TimeoutExpired:
        raise DependencyError(f"{argv[0]} did not end within {_TIMEOUT_S} s") from None
    if process.returncode != 0:
        lines = (process.stderr or process.stdout).decode(errors="replace").splitlines()
        error_lines = [line.strip() for line in lines if re.match(error_pattern, line)] or lines[-1:]
        raise DependencyError(f"{argv[0]} failed: {'; '.join(error_lines[:3])[:300]}")


def _directory(key: Hashable) -> Path:
    return root() / cache_path(_CACHE_KIND, key).name


def _read_state(directory: Path) -> State | None:
    with suppress(OSError, ValueError, TypeError):
        return State(**json.loads((directory / _STATE_FILE).read_bytes()))
    return None
