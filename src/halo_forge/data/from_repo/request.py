"""Checks the paths and variables that the user gave to ``data from-repo``, and finds the Python environment."""

from __future__ import annotations

import os
import re
from collections.abc import Iterable
from dataclasses import dataclass, field
from pathlib import Path

from halo_forge._util.image_parts import require_parts
from halo_forge.advice import say
from halo_forge.data.from_repo import environments
from halo_forge.data.from_repo.files import is_secret
from halo_forge.data.from_repo.history import History
from halo_forge.data.from_repo.spec import FromRepoSpec
from halo_forge.errors import UserError, quote_path
from halo_forge.host import container_host
from halo_forge.tasks.commit.databases import normalised_urls
from halo_forge.tasks.dependencies.python.environment import named_environment

_VARIABLE = re.compile(r"[A-Za-z_]\w*", re.ASCII)
_RESERVED_VARIABLES = frozenset({"PATH", "PWD", "HOME", "TMPDIR", "REPORT", "PREBUILT", "PYTHON", "PYTHONPATH"})


@dataclass(frozen=True, slots=True)
class SetRequest:
    """The settings of ``data from-repo`` (`spec`), with their paths validated and resolved.

    Attributes:
        root, output: the real paths of the repository and of the set.
        tests: the paths of ``--tests``, relative to the repository.
        python: the environment of ``--python``, or else the one in the repository, if it has one.
        other_python: without `python`, the environment that is active or that a tool has made for the project.
        variables: the values of ``--env``, by name.
        kept: the paths of ``--keep-file``, relative to the repository.
        databases: the URLs of ``--database``, without passwords.
        node_project: where ``--install`` has put the newest commit's ``node_modules``, in our container.
    """

    spec: FromRepoSpec
    root: Path
    output: Path
    history: History
    tests: list[str]
    python: str | Path | None
    other_python: environments.FoundEnvironment | None
    variables: dict[str, str] = field(repr=False)
    kept: tuple[str, ...]
    databases: tuple[str, ...]
    node_project: Path | None = None

    @classmethod
    def of(cls, spec: FromRepoSpec) -> SetRequest:
        """Raises `UserError` if a path is wrong."""
        root, output = (Path(os.path.realpath(path)) for path in (spec.repository, spec.output))
        if not root.is_dir():
            raise UserError(f"{quote_path(str(spec.repository))} is no directory; name the one in which you run tests")
        if root.is_relative_to(output):
            raise UserError(f"-o {quote_path(str(spec.output))} has the repository in it; name a new directory")
        require_parts("git")
        history = History(root)
        tests = [_test_path(root, str(path)) for path in spec.tests]
        named = None if spec.python is None else named_environment(str(spec.python), with_pytest=True)
        python = environments.find_in_repository(root, history) if named is None else named
        other_python = environments.find_external(root, history) if python is None else None
        kept = tuple(sorted({_kept_path(root, history, str(path)) for path in spec.keep_file}))
        databases = normalised_urls(spec.database)
        return cls(spec, root, output, history, tests, python, other_python, _variables(spec.env), kept, databases)

    @property
    def typed(self) -> str:
        """The repository's path as the user typed it, quoted for a message."""
        return quote_path(str(self.spec.repository))

    def installed_in(self, ecosystem: str) -> Path:
        """The project's directory in which a package manager has installed."""
        return self.node_project if ecosystem == "node" and self.node_project else self.root

    def required_python(self) -> str:
        """The Python environment. Raises `UserError` if there is none."""
        if self.python is not None:
            return str(self.python)
        if self.other_python is not None:
            return str(self.other_python.path)
        if container_host() is not None:
            advice = say("add [[--install]] for tasks from commits, or give [[--python]] a requirements file")
            raise UserError(f"the container has no Python environment for {self.typed}; ", advice)
        raise UserError(
            f"[[--python]] is missing; name or activate an environment in which the tests of {self.typed} pass, "
            "and in which halo-forge is not installed"
        )

    def python_note(self) -> str | None:
        """A note that says which environment was chosen; ``None`` if the user named it with ``--python``."""
        if self.spec.python is not None:
            return None
        path, how = self.other_python or (self.python, "which is in the repository")
        return say(f"the tests run in the environment {quote_path(str(path))}, {how}; [[--python]] names another")


def _variables(options: Iterable[str]) -> dict[str, str]:
    """The values of ``--env``, by name. No error message shows a value, because it may be a secret."""
    variables = {}
    for text in options:
        name, has_value, value = text.partition("=")
        if not _VARIABLE.fullmatch(name) or "\0" in value:
            raise UserError("[[--env]] takes the name of a variable, or NAME=VALUE")
        if name in _RESERVED_VARIABLES:
            raise UserError(f"[[--env {name}]]: the sandbox sets this variable itself; leave it out")
        if not has_value and name not in os.environ:
            raise UserError(f"[[--env {name}]]: there is no such variable; export it, or write {name}=VALUE")
        variables[name] = value if has_value else os.environ[name]
    return variables


def _kept_path(root: Path, history: History, argument: str) -> str:
    for path in (Path(os.path.normpath(root / argument)), Path(os.path.realpath(argument))):
        if path.is_relative_to(root) and (name := path.relative_to(root).as_posix()) in history.tracked:
            return name
    advice = say("pass its variables with [[--env]] instead")
    if tracked := sorted(path for path in history.tracked if is_secret(Path(path).name)):
        advice = f"it tracks {', '.join(map(quote_path, tracked[:3]))}"
    raise UserError(f"[[--keep-file {quote_path(argument)}]]: git tracks no such file; ", advice)


def _test_path(root: Path, argument: str) -> str:
    """Convert a test path, relative to the repository or the working directory, to a path in the repository."""
    for path in (Path(os.path.realpath(root / argument)), Path(os.path.realpath(argument))):
        if path.is_relative_to(root) and path.exists():
            return f"./{path.relative_to(root)}"
    raise UserError(f"[[--tests {quote_path(argument)}]] is not in the repository; name a file or a directory of it")
