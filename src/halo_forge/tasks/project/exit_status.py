"""Finds out whether the check of a project with ``exit_status`` has run to its end. Status 0 alone does not show that.

A script that the command runs is made to print a marker at its end, and a test runner says how many tests have passed.
Any other command proves nothing, so such a project is no source of training data by default.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import NamedTuple

from halo_forge.answers.lexer import lexer_for
from halo_forge.types import Language, Problem
from halo_forge.types.project import Project

UNPROVEN_END = "a project with exit_status can't prove that its check has run to its end"


class _Script(NamedTuple):
    """How a script reports its end. The texts have a place for the `marker`.

    Attributes:
        last_line: the line that is appended.
        exit_call: the script's own ways to end before that line.
        own_exit: the replacement for such a `call`.
    """

    language: Language
    last_line: str
    exit_call: str
    own_exit: str


_PYTHON = _Script(
    Language.PYTHON,
    '__import__("os").write(2, b"{marker}")',
    r"(?<![\w.])(?<!def )(?:sys\.exit|os\._exit|exit|quit|SystemExit)(?=\()",
    '(lambda status=None: (status or __import__("os").write(2, b"{marker}"), {call}(status))[1])',
)
_NODE = _Script(
    Language.JAVASCRIPT,
    ';process.once("beforeExit", () => process.exitCode || process.stderr.write("{marker}"));',
    r"(?<![\w$.])process\.exit(?=\()",
    # It starts with a name, because a parenthesis would continue a line that has no semicolon.
    'Object((status = process.exitCode) => {{ status || process.stderr.write("{marker}"); {call}(status); }})',
)
_PHP = _Script(
    Language.PHP,
    'file_put_contents("php://stderr", "{marker}");',
    r"(?<![\w$>:])exit(?=\s*\(\s*[^\s)])",
    '(function ($status) {{ if ($status === 0) file_put_contents("php://stderr", "{marker}"); exit($status); }})',
)
_SHELL = _Script(
    Language.BASH,
    "(exit $?) && printf {marker} >&2",
    r"\bexit(?= +(?:0|\$\w))",
    "exit $(printf {marker} >&2)",
)
_INTERPRETERS = {"$PYTHON": _PYTHON, "python": _PYTHON, "python3": _PYTHON, "node": _NODE, "php": _PHP}
_INTERPRETERS |= {"bash": _SHELL, "sh": _SHELL}
# X=1 python -u check.py, or php -d zend.assertions=1 check.php
_RUNS_SCRIPT = re.compile(r'\s*(?:\w+=\S*\s+)*"?([\w$]+)"?\s+(?:(?:-|[\w.]+=)\S+\s+)*([\w./-]+)')
_NOT_A_CHAIN = re.compile(r"[|;<>`(]|\bcd\b")  # with these, a script may not run, or its marker may be lost
_SOURCES = re.compile(r"^\s*(?:source|\.)\s", re.M)
_STARTS_RUNNER = re.compile(r"\b(?:unittest|pytest)\.main\(")
_COUNTING_RUNNER = re.compile(r"\b(?:unittest|pytest|jest|vitest|cargo test|node --test)\b")

# unittest; pytest, jest, vitest and cargo; node
_PASSED = re.compile(r"^Ran (\d{1,9}) tests? in |\b(\d{1,9}) passed\b|^[#ℹ] pass (\d{1,9})$", re.M)
_SKIPPED = re.compile(r"^OK \(.*\bskipped=(\d{1,9})", re.M)  # unittest counts these among the tests that ran
_DEFINES_TESTS = re.compile(r"#\[test\]|>>> |/[/!]{2} ```|\bdef test|(?<![\w.])(?:it|test)\(")

_MAIN = re.compile(r"\b[mM]ain\s*\(")
_IS_PROGRAM = re.compile(rf"{_MAIN.pattern}|\bfork\b")
_CHECK_FILE = re.compile(r"test|check", re.I)
_SUCCESSFUL_EXIT = re.compile(r"\b(?:_?[eE]xit|quick_exit|halt)\s*\(\s*(?:0|EXIT_SUCCESS)\s*\)")


def can_prove_end(problem: Problem) -> bool:
    """Whether a pass shows that the problem's tests have run. That holds for all but some projects."""
    project = problem.project
    if project is None or project.status_command is None or _scripts(project):
        return True

    texts = (project.status_command, *(project.text(path) or "" for path, _ in _named_scripts(project)))
    return bool(project.reference) and any(map(_COUNTING_RUNNER.search, texts))


def _named_scripts(project: Project) -> Iterator[tuple[str, _Script]]:
    """The scripts that have certainly run if the command succeeds, and that the answer can't change."""
    command = re.sub(r"(?:^|\s)#.*", "", project.status_command or "").strip()
    if _NOT_A_CHAIN.search(command):
        return

    for step in command.rpartition("\n")[2].split("&&"):  # the last line decides the status
        if (words := _RUNS_SCRIPT.match(step)) and words[1] in _INTERPRETERS:
            path = posixpath.normpath(words[2])
            if project.text(path) is not None and not project.is_editable(path):
                yield path, _INTERPRETERS[words[1]]


def _scripts(project: Project) -> dict[str, _Script]:
    """The scripts that report their end. One that only starts other programs can't tell how far those have come."""

    def checks_by_itself(text: str, script: _Script) -> bool:
        if script is _PHP:  # no line can follow a namespace in braces
            return not re.search(r"^namespace\b[^;]*\{", text, re.M)
        return bool(_SOURCES.search(text)) if script is _SHELL else not _STARTS_RUNNER.search(text)

    return {
        path: script for path, script in _named_scripts(project) if checks_by_itself(project.text(path) or "", script)
    }


def markers(problem: Problem) -> list[str]:
    """What the scripts print at their ends. The hash covers the hidden files, so a model does not know it."""
    count = 0 if problem.project is None else len(_scripts(problem.project))
    return [f"halo_forge_end_{number}_{problem.hash[:16]}" for number in range(count)]


def with_markers(problem: Problem, project: Project) -> Project:
    """The project whose scripts print their `markers` to stderr."""
    marked = {
        path: _with_marker(project.text(path) or "", script, marker)
        for (path, script), marker in zip(_scripts(project).items(), markers(problem), strict=False)
    }
    return replace(project, files={**project.files, **marked}) if marked else project


def _with_marker(text: str, script: _Script, marker: str) -> str:
    def own_exit(call: str) -> str:
        return script.own_exit.format(marker=marker, call=call)

    text = lexer_for(script.language).replace(text, re.compile(script.exit_call), own_exit)
    if script is _PHP:
        text = re.sub(r"\?>\s*\Z", ";", text)
    return f"{text}\n{script.last_line.format(marker=marker)}\n"


def count_passed(output: str) -> int:
    """How many tests have passed, by the summaries of test runners."""
    return sum(int("".join(groups)) for groups in _PASSED.findall(output)) - sum(map(int, _SKIPPED.findall(output)))


def required_passes(project: Project, reference_output: str) -> int:
    """How many tests have to pass: as many as for the reference, unless that brings tests of its own."""
    has_own_tests = any(map(_DEFINES_TESTS.search, project.reference.values()))
    return 0 if project.status_command is None or has_own_tests else count_passed(reference_output)


def with_failing_exits(problem: Problem, files: Mapping[str, str]) -> Mapping[str, str]:
    """The answer's files with ``exit(1)`` for ``exit(0)``, if they are a library that a compiled check calls.

    Such a check has no marker, but an honest answer never ends it. A program may end itself or its child processes.
    """
    project = problem.project
    if project is None or project.status_command is None or any(_named_scripts(project)):
        return files

    checks = (path for path in project.paths() if _CHECK_FILE.search(path) and not project.is_editable(path))
    given = (problem.prompt, *project.reference.values())
    if any(map(_SUCCESSFUL_EXIT.search, given)) or not any(_MAIN.search(project.text(path) or "") for path in checks):
        return files

    lexer = lexer_for(problem.language)

    def with_failure(text: str) -> str:
        return lexer.replace(text, _SUCCESSFUL_EXIT, lambda call: f"{call.partition('(')[0]}(1)")

    return {path: text if _IS_PROGRAM.search(text) else with_failure(text) for path, text in files.items()}
