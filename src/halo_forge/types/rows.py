"""The row that a loader yields, as a type for editors. `halo_forge.problems.own_files.exact` validates it."""

from pathlib import Path
from typing import Any, Literal, Required, TypedDict


class CallRow(TypedDict, total=False):
    """A call of the `entry_point`, and its result."""

    args: list[Any] | tuple[Any, ...]
    kwargs: dict[str, Any] | None
    expected: Required[Any]
    tolerance: float | None


class RunRow(TypedDict, total=False):
    """A program's input and output."""

    stdin: str
    expected_output: str


class ProjectRow(TypedDict, total=False):
    """A project with its own commands (docs/reference/projects.md)."""

    editable: Required[str | list[str]]
    test: Required[str]
    tree: str | Path
    files: dict[str, str]
    show: str | list[str]
    hidden: str | list[str]
    build: str
    expected_tests: str | list[str]
    reference: dict[str, str]
    dependencies: dict[str, str | list[str]]
    exit_status: bool


class ProblemRow(TypedDict, total=False):
    """One problem, as a loader yields it. docs/reference/formats.md describes the keys."""

    prompt: Required[str]
    id: str | int
    language: str
    solution: str | None
    prompt_is_code: bool
    suffix: str

    category: str | int | None
    concept: str | int | None
    difficulty: str | int | None
    date: str

    tests: str
    entry_point: str
    framework: Literal["asserts", "pytest", "unittest"]
    preamble: str
    in_process: bool
    needs_main: bool

    cases: list[CallRow] | list[RunRow]
    stdin: str
    expected_output: str
    comparison: str
    tolerance: float | None
    case_sensitive: bool
    checker: str | dict[str, Any]
    interactor: str | dict[str, Any]

    command: str
    files: dict[str, str]
    project: ProjectRow
    repo_function: dict[str, Any]
    repo_commit: dict[str, Any]

    time_limit: float
    memory_limit: int
    process_limit: int

    temperature: float
    top_p: float
    max_tokens: int
    system_prompt: str
    stop: list[str]
