"""Reads the key ``project`` of halo-forge's own format (docs/reference/projects.md), and writes its prompt.

A record may be untrusted: it can come from the hub, or in a request to the server. So a ``tree`` that is given as text
must be inside the folder of the problem file. Only a Python caller can name any other directory, with a `pathlib.Path`.
"""

from __future__ import annotations

import os
from dataclasses import replace
from pathlib import Path
from typing import Annotated

from pydantic import BeforeValidator, Field, WrapValidator

from halo_forge._util.readers.records import Source
from halo_forge.answers.code_blocks import whole_files
from halo_forge.errors import closest, convert_errors, quote, quote_path
from halo_forge.problems.projects.tree import parent_directories, read_tree
from halo_forge.problems.records.fields import Characters, ClosedRecord, Text
from halo_forge.tasks.dependencies import packages_of
from halo_forge.tasks.dependencies.store import DependencyError
from halo_forge.types import Problem
from halo_forge.types.project import (
    STATUS_AS_REPORT,
    Dependencies,
    Project,
    Tree,
    is_below,
    is_safe_relative_path,
    matches,
)

_ANSWER_FORMAT = (
    "For each file that you change, write its path on a line, and below it the whole new file in a code block, or its "
    "edits."
)
# `halo_forge.answers.edits` parses this form.
# It comes before the task, because small models copy it into their answer if the prompt ends with it.
_EDIT_FORMAT = """You will work on the files of a project. An edit to a part of a file has this form:

<<<<<<< SEARCH
the lines as they are
=======
the new lines
>>>>>>> REPLACE"""

_TextOrList = Annotated[
    list[Text],
    BeforeValidator(lambda value: [value] if isinstance(value, str) else value, json_schema_input_type=str | list[str]),
]
TextOrPath = Annotated[Text, WrapValidator(lambda value, check: value if isinstance(value, Path) else check(value))]


class DependenciesRecord(ClosedRecord):
    """The key ``dependencies`` of a project (docs/reference/projects.md)."""

    npm: Text | None = None
    maven: _TextOrList | None = None
    cargo: Text | None = None
    setup: Text | None = None
    setup_files: _TextOrList | None = None


class ProjectRecord(ClosedRecord):
    """The key ``project``."""

    editable: Annotated[_TextOrList, Field(min_length=1)]
    test: Text
    tree: TextOrPath | None = None
    files: dict[str, Characters] | None = None
    show: _TextOrList | None = None
    hidden: _TextOrList | None = None
    build: Text | None = None
    expected_tests: _TextOrList | None = None
    reference: dict[str, Characters] | None = None
    dependencies: DependenciesRecord | None = None
    exit_status: bool | None = None


def with_project(problem: Problem, project: Project, shown: tuple[str, ...] = ()) -> Problem:
    """Attach a project to a problem, and add the project's files to the prompt, which had only the task."""
    solution = problem.solution or whole_files(project.reference) or None
    prompt = _prompt(problem.prompt, project, shown)
    project = replace(project, task=problem.prompt, shown=(*shown, *project.shown))
    return replace(problem, project=project, prompt=prompt, solution=solution)


def _prompt(task: str, project: Project, shown: tuple[str, ...]) -> str:
    """The full prompt: the task, the editable files, and the read-only files that match a pattern in `shown`."""
    paths = project.paths()
    editable = [path for path in paths if project.is_editable(path)]
    read_only = [path for path in paths if path not in editable and any(matches(path, glob) for glob in shown)]
    parts = [_EDIT_FORMAT, task.strip()]
    for heading, group in (("These files are only for you to read:", read_only), ("The files to work on:", editable)):
        if group:
            parts += [heading, whole_files({path: str(project.text(path)) for path in group})]
    allowed = f"You may change or create only {', '.join(project.editable)}."
    return "\n\n".join([*parts, f"{allowed} {_ANSWER_FORMAT}"])


def read_project(problem: Problem, fields: ProjectRecord, source: Source) -> Problem:
    """Build a `Project` from a record's ``project`` key, and attach it. Raises ValueError if the key is invalid."""
    project = Project(
        tree=Tree() if fields.tree is None else load_tree(fields.tree, source),
        editable=_normalised(fields.editable),
        test=fields.test,
        build=fields.build,
        files=fields.files or {},
        expected_tests=tuple(dict.fromkeys(fields.expected_tests or ())),
        reference=fields.reference or {},
    )
    if fields.exit_status:
        project = _judged_by_exit_status(project)
    shown = _normalised(fields.show or [])
    _validate_paths(project, shown)
    if fields.hidden is not None:
        project = replace(project, hidden=tuple(path.rstrip("/") for path in _normalised(fields.hidden)))
        _validate_hidden(project, shown)
    if fields.dependencies is not None:
        project = _with_dependencies(project, fields.dependencies)
    return with_project(problem, project, shown)


def _judged_by_exit_status(project: Project) -> Project:
    """The project with a command that reports its exit status as one test."""
    if project.expected_tests:
        raise ValueError("'project.exit_status' makes the command one test; remove 'expected_tests'")
    before, after = STATUS_AS_REPORT
    return replace(project, test=f"{before}{project.test}{after}", expected_tests=("all",))


def _with_dependencies(project: Project, fields: DependenciesRecord) -> Project:
    npm, cargo = (path and path.removeprefix("./") for path in (fields.npm, fields.cargo))
    declared = Dependencies(npm, tuple(fields.maven or ()), cargo, fields.setup, _normalised(fields.setup_files or []))
    for path in filter(None, (npm, cargo, *declared.setup_files)):
        if project.text(path) is None:
            raise ValueError(f"{quote(path)} in 'project.dependencies' is no file of the project; check the path")
    project = replace(project, dependencies=declared)
    with convert_errors(DependencyError, to=ValueError, prefix="'project.dependencies'"):
        packages_of(project)
    return project


def _normalised(paths: list[str]) -> tuple[str, ...]:
    return tuple(path.removeprefix("./") for path in paths)


def load_tree(location: str | Path, source: Source) -> Tree:
    """Read the directory that a record names, once per problem file. Raises ValueError if refused or unreadable."""
    if isinstance(location, Path):
        directory = Path(os.path.realpath(location))
    elif source.folder is None:
        raise ValueError("'project.tree' is a text, but this problem is in no file; give a pathlib.Path, or 'files'")
    else:
        directory = Path(os.path.realpath(source.folder / location))
        if source.folder not in directory.parents:  # the folder itself is refused: this file has the solutions
            raise ValueError(
                f"'project.tree' {quote_path(location)} is not a directory inside this file's folder; move it"
            )
    if directory not in source.trees:
        source.trees[directory] = read_tree(directory)
    return source.trees[directory]


def _validate_paths(project: Project, shown: tuple[str, ...]) -> None:
    paths_by_key = {"editable": project.editable, "show": shown, "files": project.files, "reference": project.reference}
    for key, group in paths_by_key.items():
        if (
            path := next((path for path in group if not is_safe_relative_path(path) or "**" in path), None)
        ) is not None:
            raise ValueError(f"{quote(path)} in 'project.{key}' is no path inside the project; write one like src/*.c")
    if (path := next((path for path in project.editable if "\\" in path), None)) is not None:  # no answer can name it
        raise ValueError(f"{quote(path)} in 'project.editable' has a backslash; write / between the names")
    paths = project.paths()
    directories = parent_directories([*paths, *project.reference])
    for key, group in paths_by_key.items():
        if (path := next((path for path in group if path in directories), None)) is not None:
            raise ValueError(f"{quote(path)} in 'project.{key}' is a directory; name files, such as {path}/*")
    for pattern in shown:
        if not any(matches(path, pattern) for path in paths):
            raise ValueError(f"the project has no file {quote(pattern)} to show; {_advice(pattern, paths)}")
    if not project.expected_tests and not project.reference:
        advice = "add 'expected_tests' or a 'reference', or set 'exit_status' to true"
        raise ValueError(f"'project' does not say which tests have to pass; {advice}")


def _advice(unmatched_pattern: str, paths: list[str]) -> str:
    suggestion = closest(unmatched_pattern, paths)
    return "check the path" if suggestion is None else f"did you mean {quote(suggestion)}?"


def _validate_hidden(project: Project, shown: tuple[str, ...]) -> None:
    """Refuse a pattern that hides nothing, because a typo in it would show the tests to an agent."""
    paths = project.paths()
    for pattern in project.hidden or ():
        if not any(is_below(path, pattern) for path in paths):
            advice = _advice(pattern, paths)
            raise ValueError(f"the project has no file or directory {quote(pattern)} to hide; {advice}")
    for path in paths:
        if not project.is_visible(path) and (project.is_editable(path) or any(matches(path, glob) for glob in shown)):
            raise ValueError(f"{quote(path)} is in 'project.hidden' and also in 'editable' or 'show'; choose one")
