"""Chooses the files of a repository that enter a set. A set may be shared, so secrets stay out."""

from __future__ import annotations

import os
import re
from collections.abc import Collection, Iterator
from pathlib import Path, PurePosixPath

from halo_forge.data.from_repo.history import History
from halo_forge.data.from_repo.secrets import find_secrets, with_dummies
from halo_forge.errors import UserError, convert_errors, first_few, quote_path
from halo_forge.problems.projects.tree import LEFT_OUT, parent_directories, read_files
from halo_forge.sandbox.environment import MEBIBYTE
from halo_forge.tasks.dependencies.installed.python import mapped_directories
from halo_forge.tasks.function.jobs import is_test
from halo_forge.tasks.originals import MANIFEST
from halo_forge.types.project import Tree, is_safe_relative_path
from halo_forge.verifiers.tools.interpreter import Interpreter

MAX_FILE_MB = 16
_MAX_PATHS_IN_NOTE = 3
_SECRET_REASON = "may be secret"
_MARKER_FILES = ("pyvenv.cfg", "conda-meta", "CACHEDIR.TAG", MANIFEST)  # mark directories that are not project code
_SOURCE_COPY_DIRECTORY = re.compile(
    r"(?:^|/)(?:build/(?:lib|bdist|temp)(?:[.-][^/]*)?|\.tox|\.nox|\.eggs|htmlcov|\.ipynb_checkpoints)$"
)
# These are skipped, unless they are tracked or belong to a Python package.
_OUTPUT_DIRS = frozenset({"build", "dist", "_build", "site", "results", "__pypackages__"})
_LEFTOVER = re.compile(r"(?:\.(?:py[co]|orig|rej|bak|sw[op])|~|,cover|^\.coverage)$")  # a.pyc, a.py~
# Left out even if git tracks it: .env, .env.local, .netrc, but not .env.example
_SECRET = re.compile(r"\.env(?!\.(?:example|sample|template)$)(?:rc|\..*)?|\.(?:netrc|pypirc|npmrc|git-credentials)")
_MAY_BE_SECRET = re.compile(  # server.pem, id_rsa, secrets.yml; left out unless git tracks it
    r"(?i).*\.(?:env|pem|key|p12|pfx|jks|kdbx|tfvars|tfstate)|id_(?:rsa|dsa|ecdsa|ed25519).*"
    r"|\.?(?:secrets?|credentials?|service.account|local_settings|settings_local)(?:\W.*)?"
    r"|(?:tokens?|kaggle|api.?keys?|client.secret.*)\.(?:json|txt|pickle)"
)
_GENERATED_SUFFIXES = frozenset({".py", ".pyi", ".so", ".mo"})
PYTEST_CONFIG_FILES = ("pyproject.toml", "setup.cfg", "tox.ini", "pytest.ini", ".pytest.ini", "pytest.toml")
_SOURCE_DIRECTORIES = ("src", "lib", "python")


def read_repository(root: Path, history: History) -> tuple[Tree, list[str]]:
    """Choose and read the files below the resolved path `root`. Raises `UserError` if unreadable or too large.

    Returns them with notes on the untracked ones, and on those that were left out although the tests may need them.
    """
    withheld: dict[str, list[str]] = {}

    def chosen_paths() -> Iterator[str]:
        for path in _FileWalker(root, history).files(root, is_in_package=False):
            if (why := _why_withheld(root, path, history)) is None:
                yield path
            else:
                withheld.setdefault(why, []).append(path)

    with convert_errors(ValueError, to=UserError):
        tree = read_files(root, chosen_paths(), advice="name the directory of one project")

    secrets = {path: find_secrets(path, content) for path, content in tree.files.items()}
    # Such a file is probably a store of credentials, of which not all may have been found.
    stores = [path for path in secrets if secrets[path] and not (path.endswith(".py") or _is_public(path, history))]
    if stores:
        withheld.setdefault(_SECRET_REASON, []).extend(stores)
    tree, with_secrets = _without_secrets(tree, set().union(*secrets.values()), stores)

    notes = [f"files that {why} are not in the set: {_listed(paths)}" for why, paths in withheld.items()]
    if history.tracked and (untracked := sorted(tree.files.keys() - history.tracked)):
        notes.insert(0, f"files that git does not track are in the set: {_listed(untracked)}")
    return tree, [*notes, dummies_note(with_secrets)] if with_secrets else notes


def _without_secrets(tree: Tree, secrets: set[bytes], left_out: list[str]) -> tuple[Tree, list[str]]:
    """The tree with dummies, and the paths that have any. A test that compares a key gets the same dummy."""
    files = {path: with_dummies(content, secrets) for path, content in tree.files.items() if path not in left_out}
    changed = [path for path, content in files.items() if content != tree.files[path]]
    return Tree(files, tree.executable.difference(left_out)), changed


def dummies_note(paths: Collection[str]) -> str:
    return f"keys and passwords are replaced by dummies in {_listed(sorted(paths))}"


def _listed(paths: list[str]) -> str:
    return first_few([quote_path(path) for path in paths], _MAX_PATHS_IN_NOTE)


def is_secret(name: str) -> bool:
    """Whether a file of this name holds credentials, even if git tracks it."""
    return _SECRET.fullmatch(name) is not None


def import_roots(root: Path, tree: Tree, python: Interpreter) -> tuple[str, ...]:
    """The directories for ``sys.path``: those of an editable install, ``src`` and the like, and the tree's root."""
    directories = [*python.directories, *map(str, mapped_directories(python.directories))]
    installed = (Path(os.path.realpath(path)) for path in directories)
    editable = [path.relative_to(root).as_posix() for path in installed if root in path.parents]
    conventional = [name for name in _SOURCE_DIRECTORIES if f"{name}/__init__.py" not in tree.files]
    sources = [path for path in tree.files if path.endswith(".py")]
    roots = [name for name in editable + conventional if any(path.startswith(f"{name}/") for path in sources)]
    return (*dict.fromkeys(roots), ".")


class _FileWalker:
    def __init__(self, root: Path, history: History) -> None:
        self._root, self._history = root, history
        self._uses_git = bool(history.tracked)
        self._tracked_dirs = parent_directories(history.tracked)
        self._untracked_dirs = parent_directories(history.untracked)

    def files(self, directory: Path, *, is_in_package: bool) -> Iterator[str]:
        """The paths of the files that the tests may need."""
        is_in_package = is_in_package or (directory / "__init__.py").exists()
        for entry in sorted(directory.iterdir()):
            path = entry.relative_to(self._root).as_posix()
            if entry.name in LEFT_OUT or _LEFTOVER.search(entry.name):  # .git, __pycache__ and the like
                continue
            if entry.is_dir() and not entry.is_symlink():
                if self._should_enter(entry, path, is_in_package=is_in_package):
                    yield from self.files(entry, is_in_package=is_in_package)
            elif self._should_include(entry, path, is_in_package=is_in_package):
                yield path

    def _should_enter(self, entry: Path, path: str, *, is_in_package: bool) -> bool:
        if _SOURCE_COPY_DIRECTORY.search(path) or any(os.path.exists(entry / mark) for mark in _MARKER_FILES):
            return False
        if path in self._tracked_dirs:
            return True
        is_output = entry.name in _OUTPUT_DIRS and not is_in_package and not os.path.exists(entry / "__init__.py")
        if is_output or entry.name.startswith("."):
            return False
        is_ignored = self._uses_git and path not in self._untracked_dirs
        return not is_ignored or is_in_package or entry.suffix == ".egg-info"

    def _should_include(self, entry: Path, path: str, *, is_in_package: bool) -> bool:
        if not self._uses_git or path in self._history.tracked or entry.parent.suffix == ".egg-info":
            return True
        if path in self._history.untracked:  # new, and not ignored by git
            return is_in_package or is_test(path) or entry.suffix == ".py" or path in PYTEST_CONFIG_FILES
        # git ignores this file, so it is only needed if a build has generated it.
        return (is_in_package and entry.suffix in _GENERATED_SUFFIXES) or entry.name == "_version.py"


def _is_public(path: str, history: History) -> bool:
    return path in history.tracked or (is_test(path) and not history.tracked)  # tests may have dummy keys


def _why_withheld(root: Path, path: str, history: History) -> str | None:
    real = Path(os.path.realpath(root / path))
    names = (PurePosixPath(path).name, real.name)
    if any(is_secret(name) or (_MAY_BE_SECRET.fullmatch(name) and not _is_public(path, history)) for name in names):
        return _SECRET_REASON
    if not is_safe_relative_path(path) or not real.is_relative_to(root) or not real.is_file():
        return "are no plain files of the repository"
    return f"have more than {MAX_FILE_MB} MB" if real.stat().st_size > MAX_FILE_MB * MEBIBYTE else None
