"""Builds the sandbox commands that run a Python project's tests or an answer's function, and reads their reports.

A *job* is a mode of `halo_forge.verifiers.inside.repository`, the program in the sandbox, such as ``tests``.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path, PurePosixPath
from typing import Any

from halo_forge.errors import JudgeError, ToolchainError
from halo_forge.sandbox.base import PAYLOAD_FD, RESULT_FD, Command, ResourceLimits
from halo_forge.tasks.originals import ProjectCopies
from halo_forge.tasks.project.command import archive, tree_archive
from halo_forge.tasks.project.verifier import project_limits, tree_limits
from halo_forge.types import Execution, JSONObject
from halo_forge.types.project import Project, Tree
from halo_forge.verifiers.base import JudgeContext
from halo_forge.verifiers.tools.interpreter import Interpreter

# tests/…, test_a.py, a_test.py, tests.py, conftest.py
_TEST_FILE = re.compile(r"(?:^|/)(?:tests?/|(?:test_[^/]*|[^/]*_test|tests|conftest)\.py$)")


def is_test(path: str) -> bool:
    """Whether a file belongs to the tests, judged by its path."""
    return _TEST_FILE.search(path) is not None


class Checkout:
    """A project's files together with the Python environment that runs them. It builds the commands for jobs."""

    def __init__(
        self, context: JudgeContext, python: Interpreter, tree: Tree, roots: Sequence[str], folders: Iterable[Path]
    ) -> None:
        """Prepare to run jobs on `tree` with the environment `python`. Raises `ToolchainError` if that has no pytest.

        `roots` are the tree's import directories. `folders` contain the original source, and are hidden from the jobs.
        """
        require_pytest(python)
        self.context, self.tree, self.roots = context, tree, tuple(roots)
        self.python = python
        self.originals = ProjectCopies(python, tree, roots, folders)

    def limits(self, cpu_s: float, memory_mb: int | None = None) -> ResourceLimits:
        """The limits of a job. The default memory is the compile limit or the run limit, whichever is higher."""
        if memory_mb is None:
            memory_mb = project_limits(self.context.limits).memory_mb
        return tree_limits(self.context, self.tree, cpu_s, memory_mb)

    def command(self, job: str, limits: ResourceLimits, project: Project | None = None, **payload: object) -> Command:
        """The command for a job on the whole tree, or on the `project` of a problem."""
        files = tree_archive(self.tree) if project is None else archive(project, {})
        mounts = self.originals.mounts(() if project is None else project.editable)
        header = json.dumps({**payload, "roots": self.roots}).encode()
        arguments = ("repository", job, PAYLOAD_FD, RESULT_FD)
        command = self.python.command(arguments, limits, zygote=None, payload=header + b"\n" + files)
        env = {**command.env, "PYTHONDONTWRITEBYTECODE": "1"}
        return replace(command, read_only=mounts.read_only, hidden=mounts.hidden, env=env, shares_result=True)


def require_pytest(python: Interpreter) -> None:
    """Raise `ToolchainError` if a project's environment has no pytest."""
    if "pytest" not in (python.packages or ()):
        raise ToolchainError(f"pytest is not installed for the project; run: {_install_command(python)} pytest")


def _install_command(python: Interpreter) -> str:
    with suppress(OSError):
        # An environment that uv has created has no pip.
        config = (python.executable.parents[1] / "pyvenv.cfg").read_text(errors="replace")
        if re.search(r"^uv *=", config, re.MULTILINE):
            return f"uv pip install --python {python.executable}"
    return f"{python.executable} -m pip install"


def without_tests(project: Project) -> Project:
    """The project without its test files, for the answer's process. Modules that only have doctests are kept."""
    files_with_tests, files_with_doctests = set(), set()
    for test in project.expected_tests:
        path, _, name = test.partition("::")
        files_with_tests.add(path)
        file = PurePosixPath(path)
        module = file.parent.name if file.stem == "__init__" else file.stem
        if path.endswith(".py") and module in name.split("."):  # a doctest, such as pkg/text.py::pkg.text.wrap
            files_with_doctests.add(path)
    test_files = files_with_tests - files_with_doctests
    files = {path: text for path, text in project.tree.files.items() if not is_test(path) and path not in test_files}
    return replace(project, tree=Tree(files, project.tree.executable))


def with_visible_files(project: Project) -> Project:
    """The project as an agent sees it: every file but the tests."""
    return replace(without_tests(project), hidden=())


@dataclass(frozen=True, slots=True)
class JobReport:
    """The JSON lines that a job wrote. Any key may be missing, because an in-process answer can write to it too."""

    lines: list[JSONObject]

    @classmethod
    def of(cls, execution: Execution) -> JobReport:
        """The report in an execution's result. Raises `JudgeError` if the job never started."""
        if not execution.result:
            raise JudgeError(f"the project could not be started in the sandbox: {execution.failure_reason}")
        lines = []
        for line in execution.result.splitlines():
            with suppress(ValueError, RecursionError):  # the job was killed while it wrote
                lines.append(json.loads(line))
        return cls([line for line in lines if isinstance(line, dict)])

    def lines_with(self, key: str) -> list[JSONObject]:
        return [line for line in self.lines if key in line]

    def value(self, key: str) -> Any:
        """The first value of this key; ``None`` if there is none."""
        return next((line[key] for line in self.lines_with(key)), None)
