"""Resolves the paths of a spec, for both kinds of set."""

from __future__ import annotations

import os
from dataclasses import dataclass
from pathlib import Path

from halo_forge.errors import UserError, quote_path
from halo_forge.from_repo.history import History
from halo_forge.from_repo.spec import FromRepoSpec

_ENVIRONMENTS = (".venv", "venv", "env")


@dataclass(frozen=True, slots=True)
class SetRequest:
    """A spec with its checked paths.

    Attributes:
        root, output: the real paths of the repository and of the set.
        tests: the paths of ``--tests``, relative to the repository.
        python: the environment of ``--python``, or else the one in the repository, if it has one.
    """

    spec: FromRepoSpec
    root: Path
    output: Path
    history: History
    tests: list[str]
    python: str | None

    @classmethod
    def of(cls, spec: FromRepoSpec) -> SetRequest:
        """Raises `UserError` if a path is wrong."""
        root, output = (Path(os.path.realpath(path)) for path in (spec.repository, spec.output))
        if not root.is_dir():
            raise UserError(f"{quote_path(str(spec.repository))} is no directory; name the one in which you run tests")
        if root.is_relative_to(output):
            raise UserError(f"-o {quote_path(str(spec.output))} has the repository in it; name a new directory")
        history = History(root)
        tests = [_test_path(root, str(path)) for path in spec.tests]
        python = _own_environment(root, history) if spec.python is None else str(spec.python)
        return cls(spec, root, output, history, tests, python)

    @property
    def typed(self) -> str:
        """The repository, for a message."""
        return quote_path(str(self.spec.repository))

    def required_python(self) -> str:
        """The Python environment. Raises `UserError` if there is none."""
        if self.python is None:
            raise UserError(f"--python is missing; name an environment in which the tests of {self.typed} pass")
        return self.python


def _own_environment(root: Path, history: History) -> str | None:
    """The virtual environment that the user has made in a clone.

    Its Python is started outside the sandbox, so it must not be a file that came with the repository.
    """
    if not history.tracked:
        return None
    tracked = {path.partition("/")[0].lower() for path in history.tracked}
    found = (root / name for name in _ENVIRONMENTS if name not in tracked)
    return next((str(path) for path in found if (path / "pyvenv.cfg").is_file() and not (path / ".git").exists()), None)


def _test_path(root: Path, typed: str) -> str:
    """Convert a test path, relative to the repository or the working directory, to a path in the repository."""
    for path in (Path(os.path.realpath(root / typed)), Path(os.path.realpath(typed))):
        if path.is_relative_to(root) and path.exists():
            return f"./{path.relative_to(root)}"
    raise UserError(f"--tests {quote_path(typed)} is not in the repository; name a file or a directory of it")
