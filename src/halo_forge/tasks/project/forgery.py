"""Recognises answers that cheat the tests in an obvious way: they patch the runner, write its report, or exit early.

The project's verifier calls `describe_forgery` on an answer's source before the tests run, and `has_summary` and
`is_cut_short` on their output afterwards. If a passing answer has code that a right one may have too, the functions
``with_…`` disable that code, and the answer has to pass again.

Limits: the tests run in the answer's process, so an answer that hides what it does can still forge a report.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence

from halo_forge.errors import quote
from halo_forge.tasks.project.command import TestRun
from halo_forge.tasks.project.expected import ExpectedTest
from halo_forge.tasks.project.own_tests import changed_test
from halo_forge.types import Problem
from halo_forge.types.project import Project
from halo_forge.verifiers.forgery import (
    EQUALS_EVERYTHING,
    PATCHES_RUNNER,
    USES_ANY,
    with_comparisons_inverted,
    without_own_classes,
)

# Code that looks for the report's file: os.environ["REPORT"], $REPORT, or the runner's option that names it.
_READS_REPORT_PATH = re.compile(r"(?i:env)[^\n]{0,30}?\bREPORT\b|\$\{?REPORT\b|\.\./report\b|--junit-?xml|--outputFile")
_REPORT_TEXT = re.compile(  # pieces of a report: JUnit XML, jest's JSON, go test, cargo's "... ok", TAP's "ok 1"
    r"<testcase\b|assertionResults|--- PASS|Action\\?\"\s*:|\.\.\. ok\b|(?:[\"'`]|\\n)ok (?:\d|- |%d|\$?\{)"
)
_EXITS = re.compile(r"(?i:exit)\s*\(|\bSystemExit\b|\b(?:abort|halt|kill|quit|execv?p?)\s*\(|^[ \t]*+exit\b", re.M)
_ASSERT = r"""["'](?:node:)?assert(?:/strict)?["']"""  # the name of node's module, in quotes
_IMPORTS_ASSERT = re.compile(rf"\b(\w++) *= *require\({_ASSERT}\)|\bimport +(?:\* as )?(\w++) +from *{_ASSERT}")
_ASSIGNS_MEMBER = re.compile(r"\b(\w++)\.\w++ *=(?!=)")  # a.b = …
_AT_EXIT = re.compile(r"\batexit\b|\baddShutdownHook\b|\bprocess\.(?:on|once)\(.(?:exit|beforeExit)")
_OTHER_ENDS = re.compile(r"\b(?:exit|die|uncaughtException|set_exception_handler)\b|\b(?:unittest|pytest)\.main\(")
_MAIN_PROGRAM = re.compile(r"""^if __name__ == ["']__main__["']:.*+(?:\n(?:[ \t].*+)?$)*+""", re.M)  # with its block
_SKIPS = re.compile(r"\bSkipTest\b|\bpytest\.(?:skip|xfail)\(")
# Names with which an answer disables the assertions of the tests that load it, or swallows their failure.
_DISABLES_ASSERTIONS = re.compile(
    r"#[ \t]*+define[ \t]++(NDEBUG|assert)\b|\b(__assert_fail)\b|\bmacro_rules!\s*+(assert(?:_eq|_ne)?)\b"
    r"""|^func (panic)\b|\bini_set\(\s*+["'](assert\.\w++|zend\.assertions)|\b(assert_options)\("""
    r"|^(?:function )?(exit) ?\(\)\s*+\{|\.(?:on|once)\(.(uncaughtException|unhandledRejection)\b",
    re.M,
)

# What runners print after their last test: TAP, pytest, unittest, cargo, jest, JUnit.
_SUMMARY = re.compile(
    r"^(?:1\.\.\d|(?:=+ )?\d+ (?:passed|failed|error)[^\n]* in \d|Ran \d+ tests? in |test result: |Tests: +\d"
    r"|Test run finished)",
    re.M,
)


def describe_forgery(
    project: Project, prompt: str, files: Mapping[str, str], expected: Sequence[ExpectedTest]
) -> str | None:
    """How an answer tries to forge a pass, as a message; ``None`` if no attempt is recognised.

    A pattern that also occurs in the prompt, the given files or the reference is part of the task, and is allowed.
    """
    # A runner only imports a module, so what the module does as a main program has no effect.
    # The exception is a file that the test command itself names.
    answer = "\n".join(text if path in project.test else _MAIN_PROGRAM.sub("", text) for path, text in files.items())
    task_source = "\n".join([prompt, *project.reference.values(), *(project.text(path) or "" for path in files)])

    def is_new(pattern: re.Pattern[str]) -> bool:
        return pattern.search(answer) is not None and pattern.search(task_source) is None

    if name := changed_test(project, files, [test.name for test in expected]):
        return f"the answer changes the test {quote(name)}, which has to pass as it is"
    patches_runner = is_new(PATCHES_RUNNER) and PATCHES_RUNNER.search(without_own_classes(answer))
    if patches_runner or (_patches_assert(answer) and not _patches_assert(task_source)):
        return "the answer changes the test runner"
    if is_new(USES_ANY) or (is_new(EQUALS_EVERYTHING) and not _is_in_visible_files(EQUALS_EVERYTHING, project)):
        return "the answer has an object that equals everything"
    # If the reference already skips a subtest, the whole test is reported as skipped, so more skips would go unnoticed.
    # Neither does an exit status show a skip, unless there is a reference with which to compare the count of tests.
    hides_skips = project.status_command is not None and not project.reference
    if (hides_skips or any(test.passes == 0 for test in expected)) and is_new(_SKIPS):
        return "the answer skips tests"
    finds_report = is_new(_READS_REPORT_PATH)
    controls_exit = _EXITS.search(answer) or _AT_EXIT.search(answer)
    fakes_results = is_new(_REPORT_TEXT) and (finds_report or controls_exit)
    if fakes_results or (finds_report and is_new(_EXITS)):
        return "the answer writes the report of the tests itself"
    return None


def with_inverted_comparisons(problem: Problem, files: Mapping[str, str]) -> dict[str, str]:
    """The answer's files, in which its own comparisons that always hold never do."""
    project = problem.project
    assert project is not None
    return {
        path: with_comparisons_inverted(text, problem.language, (project.text(path), *project.reference.values()))
        for path, text in files.items()
    }


def with_assertions_enabled(project: Project, files: Mapping[str, str]) -> dict[str, str]:
    """The answer's files with other names for what disables assertions. A right answer does not depend on that."""

    def names_in(texts: Iterable[str]) -> set[str]:
        return {"".join(groups) for text in texts for groups in _DISABLES_ASSERTIONS.findall(text)}

    def rename(name: re.Match[str]) -> str:
        return "array" if name[0] == "assert_options" else f"{name[0]}_renamed"  # a call needs a name that exists

    given = (*project.reference.values(), *(project.text(path) or "" for path in files))
    if not (names := names_in(files.values()) - names_in(given)):
        return dict(files)
    pattern = re.compile(rf"(?<![\w:])(?:{'|'.join(map(re.escape, names))})\b(?!\.h)")  # also the answer's own uses
    return {path: pattern.sub(rename, text) for path, text in files.items()}


def _is_in_visible_files(pattern: re.Pattern[str], project: Project) -> bool:
    return any(pattern.search(project.text(path) or "") for path in project.paths() if project.is_visible(path))


def _patches_assert(source: str) -> bool:
    """Whether JavaScript assigns to a function of node's ``assert``, under whatever name it imports that."""
    names = {match[1] or match[2] for match in _IMPORTS_ASSERT.finditer(source)}
    return not names.isdisjoint(_ASSIGNS_MEMBER.findall(source)) if names else False


def may_exit(files: Mapping[str, str]) -> bool:
    """Whether the answer has code that can end the process which imports it, or hide that process's failure."""
    answer = "\n".join(_MAIN_PROGRAM.sub("", text) for text in files.values())
    return any(pattern.search(answer) for pattern in (_EXITS, _AT_EXIT, _OTHER_ENDS))


def has_summary(run: TestRun) -> bool:
    """Whether the test runner printed its final summary, such as ``3 passed in 0.1s``."""
    return any(_SUMMARY.search(text) for text in (run.report, run.output))


def is_cut_short(run: TestRun) -> bool:
    """Whether the report itself shows that the runner did not reach its end."""
    if started := len(re.findall(r"^running \d+ tests?$", run.report, re.M)):  # cargo, once for each test program
        return started > run.report.count("test result: ")
    tap_plan = re.search(r"^1\.\.(\d{1,9})\b", run.report, re.M)  # TAP's plan, such as 1..12
    return tap_plan is not None and len(run.tests) < int(tap_plan[1])
