"""Finds the packages that ``data from-repo --install`` has installed for a commit.

Nothing is installed here, because a problem set may be untrusted, and must not choose what is downloaded.
"""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

from halo_forge.errors import JudgeError
from halo_forge.tasks.dependencies import store
from halo_forge.verifiers.tools.interpreter import Interpreter

PYTHON_PACKAGES = "site-packages"
NODE_PROJECT = "node"  # has the commit's manifests, each with its node_modules


def cache_key(digest: str, python: Interpreter | None) -> tuple[str, ...]:
    """The key of the packages that `Commit.packages` names. `python` is ``None`` if the tests need none."""
    return "packages of a commit", digest, "" if python is None else python.version.rpartition(".")[0]


def directory_of(digest: str, python: Interpreter | None) -> Path:
    """The directory with these packages. Raises `JudgeError` if they are not installed."""
    if (directory := store.installed_directory(cache_key(digest, python))) is None:
        raise JudgeError("the packages of this commit are not installed; repeat its data from-repo --install command")
    return directory


def with_packages(python: Interpreter, directory: Path) -> Interpreter:
    """The user's environment, with the Python packages in `directory` in front of its own."""
    packages = directory / PYTHON_PACKAGES
    if not packages.is_dir():
        return python
    return replace(
        python,
        read_only=(*python.read_only, packages),
        directories=(str(packages), *python.directories),
        env={**python.env, "PYTHONPATH": str(packages)},
    )
