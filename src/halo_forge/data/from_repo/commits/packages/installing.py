"""Implements ``--install``: installs the packages that a commit declares into the cache, for Python and Node.

In our container, it also downloads those of Go and Rust.
The package managers run outside the sandbox, so they run no code of the repository or of a package: uv takes only
wheels, and Node's get no scripts. Python's packages go in front of the user's environment, which supplies the rest.
"""

from __future__ import annotations

import hashlib
import json
import posixpath
import shutil
import tempfile
import threading
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from datetime import date
from functools import partial
from pathlib import Path

from halo_forge.data.from_repo.commits.log import Log, LogEntry
from halo_forge.data.from_repo.commits.projects import ProjectFactory
from halo_forge.errors import UserError, pluralise, stop_if_cancelled
from halo_forge.host import container_host
from halo_forge.tasks.commit.own_packages import NODE_PROJECT, PYTHON_PACKAGES, cache_key
from halo_forge.tasks.dependencies.indexes import NODE_SETTINGS_FILES, node_settings, with_variables, without_values
from halo_forge.tasks.dependencies.installed import ECOSYSTEMS
from halo_forge.tasks.dependencies.installed.base import paths_named
from halo_forge.tasks.dependencies.python.declared import python_requirements
from halo_forge.tasks.dependencies.python.installing import PythonInstallation, require_uv
from halo_forge.tasks.dependencies.store import Dependency, DependencyError, State, run_client
from halo_forge.types.events import Listener, Note
from halo_forge.types.project import Tree

_NODE_COMMANDS = {
    "pnpm-lock.yaml": "pnpm install --frozen-lockfile --ignore-scripts --ignore-pnpmfile",
    "yarn.lock": "yarn install --frozen-lockfile --ignore-scripts --ignore-engines",
    "package-lock.json": "npm ci --ignore-scripts --legacy-peer-deps --git=false --no-audit --no-fund",
}
_NEW_YARN_COMMAND = "yarn install --mode=skip-build"  # since version 2
_UNLOCKED_COMMAND = _NODE_COMMANDS["package-lock.json"].replace("npm ci", "npm install")
_DOWNLOADS = {"go": "go mod download", "cargo": "cargo fetch"}
_DOWNLOAD_VARIABLES = {"GOTOOLCHAIN": "local", "GOFLAGS": "-modcacherw"}
_NODE_VARIABLES = {"CI": "true", "NODE_ENV": "development", "YARN_NODE_LINKER": "node-modules"}
_MANIFEST_KEYS = (
    "name",
    "version",
    "private",
    "bin",
    "workspaces",
    "overrides",
    "resolutions",
    "pnpm",
    "packageManager",
)


class Installer:
    """Installs packages once for all commits that declare the same. Safe to use from several threads at once."""

    def __init__(self, factories: Sequence[ProjectFactory], log: Log, head: Tree, listener: Listener) -> None:
        """Raises `UserError` if nothing can be installed for these runners."""
        has_python = any(factory.roots(head) for factory in factories)
        known = {"node"} if container_host() is None else {"node", *_DOWNLOADS}
        if not has_python and all(known.isdisjoint(factory.suites.runner.ecosystems) for factory in factories):
            raise UserError(
                "[[--install]] is for the packages of Python and Node, and these tests use neither; omit it"
            )
        if has_python:
            require_uv()
        self._log = log
        self._listener = listener
        self._states: dict[str, State] = {}
        self._lock = threading.Lock()

    def install(self, factory: ProjectFactory, tree: Tree, entry: LogEntry, digest: str | None = None) -> str:
        """Install the packages of a commit, and return its `Commit.packages`. Raises `DependencyError`.

        A stored task gives its `digest`, which may differ from the one that would be computed now.
        """
        runner, context, root, day = factory.suites.runner, factory.judge.context, factory.request.root, entry.day
        python = context.python if factory.roots(tree) else None
        requirements = python_requirements(tree if python else Tree(), runner.directory)
        node_files = _node_files(tree) if "node" in runner.ecosystems else {}
        if not requirements.lines and not node_files:
            raise DependencyError("it has no lock file and no list of requirements")

        until = _next_quarter(day) if requirements.lines and not requirements.is_locked else None
        content = (requirements.lines, until, Tree(node_files).digest, *requirements.urls)
        digest = digest or hashlib.sha256(ascii(content).encode()).hexdigest()[:16]

        for_python = PythonInstallation(python, requirements, until, root / runner.directory) if python else None
        fill = partial(_install, for_python, node_files, _node_settings(self._log, node_files, entry, root))
        dependency = Dependency(f"packages of commits {digest}", cache_key(digest, python), fill, variable="", entry="")
        with self._lock:
            if digest not in self._states:  # so that a failure is not repeated for each commit
                state = self._states[digest] = dependency.prepare(on_wait=lambda: stop_if_cancelled(context.cancel))
                what = f"note: the packages of {day} {'are' if state.version else 'could not be'} installed"
                self._listener(Note("; ".join(filter(None, (what, state.remark)))))
        if self._states[digest].version is None:
            raise DependencyError(str(self._states[digest].remark))
        return digest


def _node_settings(log: Log, files: Mapping[str, bytes], entry: LogEntry, root: Path) -> dict[str, str]:
    """The registries by settings file: the commit's, and the checkout's, which has today's credentials."""
    directories = {"", *map(posixpath.dirname, files)} if files else set()
    paths = [posixpath.join(directory, name) for directory in directories for name in NODE_SETTINGS_FILES]
    settings = {}
    for path, *versions in zip(paths, log.texts(entry.hash, paths), strict=True):
        with suppress(OSError):
            versions.append((root / path).read_text(errors="replace"))
        if text := node_settings(versions):
            settings[path] = text
    return settings


def node_clients(tree: Tree) -> list[str]:
    """The package managers besides npm whose lock files a tree has."""
    names = set(map(posixpath.basename, _node_files(tree)))
    return sorted({command.split()[0] for name, command in _NODE_COMMANDS.items() if name in names} - {"npm"})


def install_node_project(head: Tree, log: Log, root: Path) -> Path:
    """A directory with the newest commit's manifests and their ``node_modules``. Raises `DependencyError`."""
    files = _node_files(head, needs_lock=False)
    digest = Tree(files).digest[:16]
    fill = partial(_install, None, files, _node_settings(log, files, log.entries[0], root))
    dependency = Dependency(f"packages of commits {digest}", cache_key(digest, None), fill, variable="", entry="")
    if (state := dependency.prepare()).version is None:
        raise DependencyError(str(state.remark))
    return dependency.directory / NODE_PROJECT


def download_packages(name: str, tree: Tree) -> None:
    """Fill the cache of Go or cargo with what a tree declares. Raises `DependencyError`."""
    ecosystem = ECOSYSTEMS[name]
    if name not in _DOWNLOADS or ecosystem.prebuild is None:
        return

    _, files = ecosystem.prebuild(tree)  # without the project's code, and without settings that could run a program
    with tempfile.TemporaryDirectory(prefix="halo-forge-") as directory:
        _write_files({path: text.encode() for path, text in files.items()}, Path(directory))
        for manifest in sorted(paths_named(tree, ecosystem.manifest), key=len):
            run_client(_DOWNLOADS[name].split(), Path(directory, manifest).parent, _DOWNLOAD_VARIABLES, "error|go: ")


def _write_files(files: Mapping[str, bytes], target: Path) -> None:
    for path, content in files.items():
        (target / path).parent.mkdir(parents=True, exist_ok=True)
        (target / path).write_bytes(content)


def _next_quarter(day: date) -> date:
    """The day up to which versions are taken if none is pinned. The commits of a quarter share it."""
    year, month = divmod(12 * day.year + 3 * ((day.month + 2) // 3), 12)
    return date(year, month + 1, 1)


def _install(
    python: PythonInstallation | None, node_files: Mapping[str, bytes], settings: Mapping[str, str], directory: Path
) -> tuple[str, str | None]:
    try:
        if node_files:
            with _outside_checkouts(directory / NODE_PROJECT) as target:
                _install_for_node(node_files, settings, target)
        skipped = python.install(directory.absolute() / PYTHON_PACKAGES) if python else []
    except DependencyError as error:
        urls = python.requirements.urls if python else ()
        raise DependencyError(without_values(str(error), [*urls, *settings.values()])) from None

    remark = f"uv gets no matching wheel for {pluralise(len(skipped), 'requirement')} ({', '.join(skipped[:5])})"
    return "installed", remark if skipped else None


@contextmanager
def _outside_checkouts(target: Path) -> Iterator[Path]:
    """A directory that becomes `target`. Node's package managers would work on a project in a parent directory."""

    def is_in_checkout(directory: Path) -> bool:
        return any((parent / ".git").exists() for parent in directory.resolve().parents)

    if not is_in_checkout(target):
        yield target
        return
    with tempfile.TemporaryDirectory(prefix="halo-forge-") as parent:
        if is_in_checkout(directory := Path(parent, target.name)):
            raise DependencyError("the cache and the temporary directory are both in a checkout; set TMPDIR to another")
        yield directory
        shutil.move(directory, target)


def _node_files(tree: Tree, *, needs_lock: bool = True) -> dict[str, bytes]:
    """The files that Node's package managers read; none if a needed lock file is missing."""
    locks = [path for path in paths_named(tree, *_NODE_COMMANDS) if not path.startswith(("docs/", "examples/"))]
    if needs_lock and not locks:
        return {}
    patches = [path for path in tree.files if path.endswith(".patch") and "patches/" in path]
    files = {path: tree.files[path] for path in (*locks, *patches, *paths_named(tree, "pnpm-workspace.yaml"))}
    for path in paths_named(tree, "package.json"):
        with suppress(ValueError, AttributeError):
            entries = json.loads(tree.files[path]).items()
            kept = {key: value for key, value in entries if key in _MANIFEST_KEYS or "dependencies" in key.lower()}
            files[path] = json.dumps(kept).encode()
    return files


def _install_for_node(files: Mapping[str, bytes], settings: Mapping[str, str], target: Path) -> None:
    _write_files(files, target)

    with ExitStack() as stack:
        for path, text in settings.items():  # they may have credentials, and agents can read the installation
            (target / path).touch(0o600)
            stack.callback((target / path).unlink)
            (target / path).write_text(with_variables(text))

        if _NODE_COMMANDS.keys().isdisjoint(map(posixpath.basename, files)):
            top = (target / min(paths_named(Tree(files), "package.json"), key=len)).parent
            run_client(_UNLOCKED_COMMAND.split(), top, _NODE_VARIABLES, error_pattern=r"(?i).*\berr")
        for directory in sorted(set(map(posixpath.dirname, files))):
            for name, command in _NODE_COMMANDS.items():
                if (lock := files.get(posixpath.join(directory, name))) is not None:
                    arguments = (_NEW_YARN_COMMAND if b"\n__metadata:" in lock else command).split()
                    run_client(arguments, target / directory, _NODE_VARIABLES, error_pattern=r"(?i).*\berr")
                    break
