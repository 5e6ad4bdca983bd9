"""Builds the sandbox command that unpacks, builds and tests a changed project, and reads its result.

The project goes in as one tar file on standard input. So a tree of any size takes one descriptor, builds may write
anywhere in it, and the earlier text of a replaced file never enters the sandbox.
"""

from __future__ import annotations

import functools
import posixpath
import re
import tarfile
from collections.abc import Mapping
from dataclasses import dataclass

from halo_forge._util.scripts import shell_script
from halo_forge.errors import JudgeError
from halo_forge.sandbox.base import RESULT_PATH, WORKDIR, Command, ResourceLimits
from halo_forge.types import Execution
from halo_forge.types.project import Project, Tree
from halo_forge.verifiers.frameworks.reports import (
    FailedBuilds,
    TestResult,
    failed_builds,
    read_report,
    with_test_names,
)

MAX_REPORT_BYTES = 32 * 1024 * 1024
WITH_REPORT = 'sh "$WITH_REPORT"'
"""A prefix that builds a report for a quoted test command that writes none itself; see ``with_report.sh``."""
_HELPERS = "reporting"  # the directory for `_HELPER_FILES` in the sandbox
_HELPER_FILES = {"run": "with_report.sh", "sitecustomize.py": "unittest_hook.py"}
_DIRECTORY = "project"
_MTIME = 1_600_000_000  # for unchanged files; changed files are newer, so that make rebuilds what depends on them
_SHELL_SCRIPT = re.compile(r"#!.*sh\b")
_COLOURS = re.compile(r"\x1b\[[0-9;]*[A-Za-z]")


@dataclass(frozen=True, slots=True)
class TestRun:
    """The result of building and testing a project.

    Attributes:
        built: whether the command ``build`` succeeded; true if there is none.
        report: the text of the reports; empty if there is none.
        output: what the commands printed, with paths relative to the project.
    """

    __test__ = False  # keep pytest from collecting this class as a test

    execution: Execution
    built: bool
    report: str
    tests: list[TestResult]
    output: str
    failed_builds: FailedBuilds = FailedBuilds()  # noqa: RUF009 (it is immutable)

    @property
    def is_report_cut(self) -> bool:
        return len(self.execution.result) >= MAX_REPORT_BYTES

    @classmethod
    def of(cls, execution: Execution) -> TestRun:
        """Read the execution of a `project_command`. Raises `JudgeError` if the project's commands never started."""
        # The result is the project's directory, a line if the build succeeded, and then each report after a NUL.
        if not execution.result:
            raise JudgeError(f"the project could not be unpacked: {execution.failure_reason}")
        header, *reports = execution.result.decode(errors="replace").split("\0")
        directory, _, built = header.partition("\n")
        reports = [_normalised_output(report, directory) for report in reports]
        tests = [test for report in reports for test in read_report(report)]
        output = _normalised_output((execution.stderr + b"\n" + execution.stdout).decode(errors="replace"), directory)
        report = "\n".join(reports)
        build_failures = failed_builds(report)
        return cls(execution, bool(built), report, tests, (build_failures.output + output).strip(), build_failures)


def project_command(project: Project, changed: Mapping[str, str], limits: ResourceLimits) -> Command:
    """The command for a project with these files changed."""
    script = shell_script(__package__, "command.sh")
    build = project.build or ":"
    test = with_test_names(project.test)
    files = {}
    if "$WITH_REPORT" in test:  # also inside another script
        files = {f"{_HELPERS}/{name}": shell_script(__package__, file).encode() for name, file in _HELPER_FILES.items()}
        test = f'export WITH_REPORT="${{REPORT%/*}}/{_HELPERS}/run"; {test}'
    return Command(
        argv=("/bin/sh", "-c", script, "project", RESULT_PATH, build, test, _DIRECTORY, str(MAX_REPORT_BYTES)),
        limits=limits,
        files=files,
        stdin=archive(project, changed),
        wants_result=True,
        shares_result=True,
    )


def commands_of(project: Project) -> str:
    """The project's commands, and the text of the shell scripts that they name."""
    commands = "\n".join(filter(None, (project.dependencies.setup, project.build, project.test)))
    scripts = (project.text(posixpath.normpath(word)) or "" for word in re.findall(r"[\w./-]+", commands))
    return "\n".join([commands, *filter(_SHELL_SCRIPT.match, scripts)])


def archive(project: Project, changed: Mapping[str, str]) -> bytes:
    """The project with these files changed, as a tar file."""
    texts = {path: encode_text(text) for path, text in {**project.files, **changed}.items()}
    parts = []
    for path, content in {**project.tree.files, **texts}.items():
        header = _header(path, len(content), path in project.tree.executable, path in texts)
        parts += [header, content, bytes(-len(content) % tarfile.BLOCKSIZE)]  # zeros fill the last block
    return b"".join([*parts, bytes(2 * tarfile.BLOCKSIZE)])  # two empty blocks end a tar file


def tree_archive(tree: Tree) -> bytes:
    return archive(Project(tree, editable=(), test=""), {})


@functools.lru_cache(maxsize=65536)
def _header(path: str, size: int, is_executable: bool, is_changed: bool) -> bytes:
    member = tarfile.TarInfo(path)
    member.size, member.mode, member.mtime = size, 0o755 if is_executable else 0o644, _MTIME + 3600 * is_changed
    return member.tobuf(encoding="utf-8")


def encode_text(text: str) -> bytes:
    """Encode a file's text. Bytes that were not valid UTF-8 in the project's file are restored unchanged."""
    try:
        return text.encode(errors="surrogateescape")
    except UnicodeEncodeError:
        return text.encode(errors="replace")


def _normalised_output(text: str, directory: str) -> str:
    """Output without colours and without the working directory, which differs between sandboxes."""
    return _COLOURS.sub("", text).replace(f"{directory}/", "").replace(f"{WORKDIR}/{_DIRECTORY}/", "")
