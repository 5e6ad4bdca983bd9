"""Git repositories: cloned once from GitHub into the cache, or found in ``HALO_FORGE_REPOS``.

A clone never enters the sandbox, because its later commits have the fixes. `Clone.pack` makes a copy of one commit.
"""

from __future__ import annotations

import logging
import os
import re
import shutil
import tempfile
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from halo_forge._util.caching.cache import hold
from halo_forge._util.image_parts import require_parts
from halo_forge._util.processes.child import run_child
from halo_forge.errors import ToolchainError, last_line
from halo_forge.tasks.dependencies.store import DependencyError
from halo_forge.tasks.swe_bench import cache

VARIABLE = "HALO_FORGE_REPOS"
_HOST = "https://github.com"
# Variables that would point git at another repository, as they do inside a git hook.
_REPOSITORY_VARIABLES = ("GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE", "GIT_OBJECT_DIRECTORY", "GIT_COMMON_DIR")
_NO_NETWORK = {"GIT_ALLOW_PROTOCOL": "none"}  # stops a partial clone from downloading the files that it lacks
_STALL_S = 60  # a download ends if no byte has come for this long
_PAUSES_S = (2.0, 10.0)  # before the second and the third attempt
_TICK_S = 0.1
# What git and curl say about a failure that may not happen again.
_TEMPORARY_ERROR = re.compile(
    rb"(?:error:|HTTP) (?:5\d\d|408|429)\b|too slow|timed out|Connection reset|Empty reply|Recv failure"
    rb"|RPC failed|early EOF|unexpected disconnect|transfer closed"
)

_log = logging.getLogger(__name__)

Tick = Callable[[], None]
"""A callback that is called repeatedly during slow work. It raises an exception to cancel the work."""


class _TemporaryFailure(DependencyError):
    """A download failed, and another attempt may succeed."""


@dataclass(frozen=True, slots=True)
class Clone:
    """A repository on this machine."""

    repository: str  # owner/name
    git_directory: Path
    is_local: bool  # whether it is the user's own clone, which is never modified
    tick: Tick

    def require(self, commit: str) -> None:
        """Make sure that the clone has a commit. Raises `DependencyError` if it is missing and can't be fetched."""
        with suppress(DependencyError):
            self.git("cat-file", "-e", f"{commit}^{{commit}}")
            return
        if self.is_local:
            advice = f"fetch it there, or unset {VARIABLE}"
            raise DependencyError(f"the commit {commit[:12]} is not in {self._directory}; {advice}")
        fetch = ["fetch", "--progress", _url(self.repository), f"{commit}:refs/fetched/{commit}"]
        try:  # the clone is older than the commit, or the commit is on no branch
            _download([f"--git-dir={self.git_directory}", *fetch], self.repository, self.tick)
        except DependencyError as error:
            raise DependencyError(f"the commit {commit[:12]} of {self.repository} can't be fetched: {error}") from None

    @property
    def _directory(self) -> Path:
        return self.git_directory.parent if self.git_directory.name == ".git" else self.git_directory

    def read(self, commit: str, path: str) -> bytes:
        return self.git("cat-file", "blob", f"{commit}:{path}")

    def last_tag(self, commit: str) -> str | None:
        """The nearest version tag among the ancestors of a commit. Some projects take their version from it."""
        with suppress(DependencyError):
            return os.fsdecode(self.git("describe", "--tags", "--abbrev=0", "--match=*[0-9]*", commit)).strip()
        return None

    def pack(self, commit: str, scratch: Path) -> dict[str, bytes]:
        """The files, by name, of a git pack that has one commit and no history."""
        objects = self.git("rev-list", "--objects", "--no-walk", commit)
        with tempfile.TemporaryDirectory(dir=scratch) as directory:
            # git writes a pack into the repository first. So use an empty one with the clone as its alternate.
            alternate = os.fsdecode(self.git("rev-parse", "--path-format=absolute", "--git-path", "objects")).strip()
            _git(["init", "--quiet", "--bare", "--template=", "--object-format=sha1", directory], self.tick)
            Path(directory, "objects/info/alternates").write_bytes(os.fsencode(alternate))
            packing = ["pack-objects", "--quiet", "--window=0", "--compression=1", f"{directory}/pack"]
            _git([f"--git-dir={directory}", *packing], self.tick, objects)
            return {file.name: file.read_bytes() for file in Path(directory).glob("pack-*")}

    def git(self, *arguments: str) -> bytes:
        """Run git in the clone, without a network, and return its output."""
        options = [f"--git-dir={self.git_directory}", "--no-replace-objects"]
        try:
            return _git([*options, *arguments], self.tick, env=_NO_NETWORK)
        except DependencyError as error:
            if not any(self.git_directory.glob("objects/pack/*.promisor")):  # only a partial clone has such files
                raise
            raise DependencyError(
                f"{self._directory} is a partial clone that lacks a needed file; "
                f"clone it without --filter, or unset {VARIABLE}"
            ) from error


def open_clone(repository: str, tick: Tick = lambda: None) -> Clone:
    """The clone of ``owner/name``, which is made if there is none.

    Raises:
        DependencyError: it can't be cloned, or ``HALO_FORGE_REPOS`` is set and lacks it.
    """
    if local := os.environ.get(VARIABLE):
        git_directory = _local_git_directory(Path(local).expanduser().absolute(), repository)
        return Clone(repository, git_directory, is_local=True, tick=tick)
    path = _cache_entry(repository)

    def fill(directory: Path) -> None:
        _log.warning("cloning %s, once, into %s", repository, cache.root())
        try:
            _download(["clone", "--progress", "--bare", _url(repository), str(directory)], repository, tick)
        except DependencyError as error:
            advice = f"try again with a network, or set {VARIABLE} to a directory that has {repository}"
            raise DependencyError(f"{repository} can't be cloned ({error}); {advice}") from None

    cache.ensure(path, fill, tick)
    hold(path)
    return Clone(repository, path, is_local=False, tick=tick)


def needs_cloning(repository: str) -> bool:
    """Whether `open_clone` would download the repository."""
    return not os.environ.get(VARIABLE) and not cache.is_complete(_cache_entry(repository))


def missing_local_clones(repositories: Iterable[str]) -> list[str]:
    """The repositories that have no clone in ``HALO_FORGE_REPOS``; empty if that variable is not set."""
    if not os.environ.get(VARIABLE):
        return []
    missing = []
    for repository in dict.fromkeys(repositories):
        try:
            open_clone(repository)
        except DependencyError:
            missing.append(repository)
    return missing


def _url(repository: str) -> str:
    return f"{_HOST}/{repository}"


def _cache_entry(repository: str) -> Path:
    return cache.entry(f"clone-{repository.replace('/', '__')}", repository)


def _local_git_directory(parent: Path, repository: str) -> Path:
    for candidate in (parent / repository / ".git", parent / repository, parent / f"{repository}.git"):
        if (candidate / "objects").is_dir() or (candidate.name == ".git" and candidate.is_file()):
            return candidate
    raise DependencyError(f"{VARIABLE} has no clone of {repository}; put one at {parent / repository}")


def _download(arguments: Sequence[str], repository: str, tick: Tick) -> None:
    """Run a git command that downloads, and repeat it after a temporary failure.

    The command should have ``--progress``. The server then sends progress while it packs, which avoids a timeout.
    """
    command = ["-c", "http.lowSpeedLimit=1", "-c", f"http.lowSpeedTime={_STALL_S}", *arguments]
    for pause_s in _PAUSES_S:
        try:
            _git(command, tick)
            return
        except _TemporaryFailure as error:
            _log.warning("downloading %s failed (%s); trying again in %g s", repository, error, pause_s)
        retry_at = time.monotonic() + pause_s
        while time.monotonic() < retry_at:
            tick()
            time.sleep(_TICK_S)
    _git(command, tick)


def _git(arguments: Sequence[str], tick: Tick, stdin: bytes = b"", env: Mapping[str, str] | None = None) -> bytes:
    require_parts("git")
    if shutil.which("git") is None:
        raise ToolchainError("SWE-bench's instances need git; install it (apt install git)")
    variables = {name: value for name, value in os.environ.items() if name not in _REPOSITORY_VARIABLES}
    variables |= {"GIT_TERMINAL_PROMPT": "0", "LC_ALL": "C", **(env or {})}
    process = run_child(["git", *arguments], tick, stdin=stdin, env=variables)
    if process.returncode != 0:
        errors = [line for line in process.stderr.splitlines() if line.startswith(b"fatal: ")]
        error_class = _TemporaryFailure if _TEMPORARY_ERROR.search(process.stderr) else DependencyError
        raise error_class(f"git: {last_line(errors[0] if errors else process.stderr).removeprefix('fatal: ')}")
    return process.stdout
