"""Finds the Python environment in which the user runs a repository's tests. Nothing is started here.

Its Python is later started outside the sandbox, so it must not be a file that came with the repository.
"""

from __future__ import annotations

import base64
import hashlib
import os
import re
import sys
import tomllib
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from platformdirs import user_cache_path, user_config_path

from halo_forge.data.from_repo.history import History
from halo_forge.host import container_host
from halo_forge.verifiers.tools.interpreter import is_for_another_system

_VENV_NAMES = (".venv", "venv", "env")
_CONDA_NAME = re.compile(r"^name:\s*[\"']?([\w.-]+)", re.MULTILINE)  # "name: shop" in environment.yml


class FoundEnvironment(NamedTuple):
    """An environment's path, and a clause for messages that says how it was found, such as "which is active"."""

    path: Path
    how: str


def find_in_repository(root: Path, history: History) -> Path | None:
    """The virtual environment that the user has made at the top of a clone."""
    return next((root / name for name in _VENV_NAMES if _is_local_env(root / name, root, history, "pyvenv.cfg")), None)


def find_external(root: Path, history: History) -> FoundEnvironment | None:
    """The active environment, or else one that a tool has made for the project. It is never halo-forge's own."""
    usable = [env for env in _candidates(root, history) if _is_usable(env.path)]
    # Prefer one with a test runner: the active environment may belong to other work, and tox has some for linters.
    with_runner = (env for env in usable if _has_package(env.path, "pytest") or _has_package(env.path, "django"))
    return next(with_runner, usable[0] if usable else None)


def _candidates(root: Path, history: History) -> Iterator[FoundEnvironment]:
    if active := os.environ.get("VIRTUAL_ENV"):
        yield FoundEnvironment(Path(active), "which is active")
    if (active := os.environ.get("CONDA_PREFIX")) and os.environ.get("CONDA_DEFAULT_ENV") != "base":
        yield FoundEnvironment(Path(active), "which is active")
    if os.path.isabs(uv_path := os.environ.get("UV_PROJECT_ENVIRONMENT", "")):
        yield FoundEnvironment(Path(uv_path), "which uv has made")
    elif uv_path and _is_local_env(root / uv_path, root, history, "pyvenv.cfg"):
        yield FoundEnvironment(root / uv_path, "which uv has made")
    # A service with a front end often has its Python project one level down, such as in backend/.
    subdirectories = sorted({path.partition("/")[0] for path in history.tracked if path.count("/") == 1})
    for project in (root, *(root / name for name in subdirectories)):
        yield from _project_environments(project, root, history)


def _project_environments(project: Path, root: Path, history: History) -> Iterator[FoundEnvironment]:
    def local_envs(pattern: str, marker: str = "pyvenv.cfg") -> list[Path]:
        return [path for path in sorted(project.glob(pattern)) if _is_local_env(path, root, history, marker)]

    for name in _VENV_NAMES:
        yield from (FoundEnvironment(path, "which is in the repository") for path in local_envs(name))
    if (project / "pyproject.toml").is_file():
        yield from (FoundEnvironment(path, "which poetry has made") for path in _poetry_environments(project))
    yield from (FoundEnvironment(path, "which conda has made") for path in _conda_environments(project))
    yield from (FoundEnvironment(path, "which pixi has made") for path in local_envs(".pixi/envs/*", "conda-meta"))
    for tool in ("tox", "nox"):
        yield from (FoundEnvironment(path, f"which {tool} has made") for path in local_envs(f".{tool}/[!.]*"))


def _poetry_environments(project: Path) -> list[Path]:
    """Poetry names an environment after a hash of its project's directory. The newest comes first."""
    digest = base64.urlsafe_b64encode(hashlib.sha256(os.fsencode(project)).digest()).decode()[:8]
    cache = os.environ.get("POETRY_CACHE_DIR") or user_cache_path("pypoetry")
    folder = os.environ.get("POETRY_VIRTUALENVS_PATH") or _poetry_configured_path() or "{cache-dir}/virtualenvs"
    environments = Path(os.path.expanduser(folder.replace("{cache-dir}", str(cache)))).glob(f"*-{digest}-py*")
    return sorted(environments, key=lambda path: path.lstat().st_mtime, reverse=True)


def _poetry_configured_path() -> str | None:
    with suppress(OSError, ValueError, LookupError, TypeError):
        config = user_config_path("pypoetry") / "config.toml"
        return str(tomllib.loads(config.read_text())["virtualenvs"]["path"])
    return None


def _conda_environments(project: Path) -> Iterator[Path]:
    for file in sorted(project.glob("environment.y*ml")):
        with suppress(OSError, ValueError):
            names = _CONDA_NAME.findall(file.read_text())
            known = Path(os.path.expanduser("~/.conda/environments.txt")).read_text().splitlines()
            yield from (Path(path) for path in known if Path(path).name in names)


def _is_local_env(path: Path, root: Path, history: History, marker: str) -> bool:
    """Whether a directory of the repository is an environment of which git tracks nothing, not even a link to it."""
    if not history.tracked or not os.path.exists(path / marker) or not path.is_relative_to(root):
        return False
    if (host := container_host()) is not None and is_for_another_system(path / "bin/python", host):
        return False
    name = path.relative_to(root).as_posix().lower()
    names = {name, *(parent.as_posix() for parent in Path(name).parents)}  # a parent may be a tracked link or submodule
    is_tracked = any(file.lower() in names or file.lower().startswith(f"{name}/") for file in history.tracked)
    return not is_tracked and not os.path.exists(path / ".git")


def _is_usable(path: Path) -> bool:
    is_ours = os.path.realpath(path) == os.path.realpath(sys.prefix) or _has_package(path, "halo_forge")
    return os.access(path / "bin/python", os.X_OK) and not is_ours


def _has_package(path: Path, package: str) -> bool:
    name = f"[{package[0]}{package[0].upper()}]{package[1:]}"  # such as [dD]jango
    return any(path.glob(f"lib/python*/site-packages/{name}-[0-9]*-info"))
