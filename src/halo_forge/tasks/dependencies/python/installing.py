"""Installs Python packages with uv: only wheels, from the project's indexes, and with its hashes."""

from __future__ import annotations

import json
import os
import shutil
import tempfile
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import date
from pathlib import Path

from halo_forge._util.image_parts import require_parts
from halo_forge.errors import UserError
from halo_forge.tasks.dependencies.indexes import Index, with_variables
from halo_forge.tasks.dependencies.python.declared import Package, Requirements
from halo_forge.tasks.dependencies.store import DependencyError, run_client
from halo_forge.verifiers.tools.interpreter import Interpreter

# Only a project can tie a package to an index. As a workspace, it keeps uv from looking for one in parent directories.
_PROJECT = (
    '[project]\nname = "halo-forge-commit"\nversion = "0"\ndependencies = {}\n[tool.uv.workspace]\nmembers = []\n'
)


def require_uv() -> None:
    require_parts("uv")
    if shutil.which("uv") is None:
        raise UserError("installing Python's packages needs uv, and it is not on PATH; run pip install uv")


@dataclass(frozen=True, slots=True)
class PythonInstallation:
    """One set of requirements for one interpreter.

    Attributes:
        until: the last day from which versions are taken, if they are not locked.
        directory: the project's directory in the checkout, from which an index with a relative path is read.
        needs_all: whether a requirement without a wheel is an error.
    """

    python: Interpreter
    requirements: Requirements
    until: date | None
    directory: Path
    needs_all: bool = False

    def install(self, target: Path) -> list[str]:
        """Returns the requirements that are left to the user's environment. Raises `DependencyError`."""
        # pytest would also load the environment's plug-ins, which may not work with an older one.
        of_pytest = {name for name in self.python.packages or () if name.startswith("pytest") or name == "pluggy"}
        wanted = {line: each for line, each in self.requirements.choices.items() if each[0].name not in of_pytest}
        if not wanted:
            return []

        chosen = {line: each[0] for line, each in wanted.items()}
        if not self.needs_all and not self._is_available([*chosen.values()]):
            found = {line: next((p for p in each if self._is_available([p])), None) for line, each in wanted.items()}
            # If none is available, the cause is a different one, and uv's own message names it.
            chosen = {line: package for line, package in found.items() if package} or chosen

        packages, dated = [*chosen.values()], f"--exclude-newer={self.until}"
        has_dates = self.until and self._is_available(packages, dated)  # a mirror may not know the dates of its files
        self._run_uv(packages, f"--target={target}", "--compile-bytecode", *([dated] if has_dates else []))
        return [line for line in wanted if line not in chosen]

    def _is_available(self, packages: Sequence[Package], *options: str) -> bool:
        dry_run = [] if any(package.hashes for package in packages) else ["--dry-run"]  # which checks no hash
        with suppress(DependencyError):
            self._run_uv(packages, "--target=trial", *dry_run, *options)
            return True
        return False

    def _run_uv(self, packages: Sequence[Package], *options: str) -> None:
        command = ["uv", "pip", "install", f"--python={self.python.executable}", "--no-build", *options]
        command += ["-r", "pyproject.toml", "-c", "hashes.txt"]
        command += ["--no-deps"] if self.requirements.is_locked else []
        command += ["--no-index"] if self.requirements.has_only_links else []

        # Without a lock file, a package that was left out could come back as a dependency of another.
        checked = packages if self.requirements.is_locked else self.requirements.packages
        hashes = (" --hash=".join([package.line, *package.hashes]) for package in checked if package.hashes)

        with tempfile.TemporaryDirectory(prefix="halo-forge-") as directory:  # private, as a URL may have a password
            Path(directory, "pyproject.toml").write_text(self._manifest(packages))
            Path(directory, "hashes.txt").write_text("\n".join(hashes))
            run_client(command, Path(directory), self._variables(), error_pattern=r"(?!warning:|Using )\s*\S")

    def _manifest(self, packages: Sequence[Package]) -> str:
        sources = {package.name: package.index for package in packages if package.index}
        names = {index: index.name or f"index-{number}" for number, index in enumerate(sources.values())}

        lines = [_PROJECT.format(json.dumps([package.line for package in packages])), "[tool.uv.sources]"]
        lines += [f"{json.dumps(package)}.index = {json.dumps(names[index])}" for package, index in sources.items()]
        for index, name in names.items():
            lines += ["[[tool.uv.index]]", f"name = {json.dumps(name)}", f"url = {json.dumps(self._url(index))}"]
            lines += ["explicit = true", *(['format = "flat"'] if index.is_flat or index.role == "links" else [])]
        return "\n".join(lines)

    def _variables(self) -> dict[str, str]:
        """The indexes for all packages. As variables, they come before those in the user's settings."""
        by_role: dict[str, list[str]] = {"default": [], "extra": [], "links": []}
        for index in self.requirements.indexes:
            role = "links" if index.is_flat else index.role
            by_role[role].append(
                f"{index.name}={self._url(index)}" if index.name and role != "links" else self._url(index)
            )

        own = [*by_role["extra"], *by_role["default"]]
        variables = {
            "UV_DEFAULT_INDEX": by_role["default"][-1] if by_role["default"] else "",
            "UV_INDEX": " ".join([*own, os.environ.get("UV_INDEX", "")]).strip(),
            "UV_FIND_LINKS": ",".join(filter(None, [*by_role["links"], os.environ.get("UV_FIND_LINKS")])),
            "UV_INDEX_STRATEGY": "first-index" if self.requirements.indexes else "",
            "UV_NO_SOURCES": "false",
        }
        return {name: value for name, value in variables.items() if value}

    def _url(self, index: Index) -> str:
        url = with_variables(index.url)
        return url if "://" in url else (self.directory / url).resolve().as_uri()
