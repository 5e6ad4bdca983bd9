"""Reads what compilers and test runners print: whether the code compiled, what is missing, and what a model may see."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from pathlib import PurePosixPath

from halo_forge.errors import pluralise
from halo_forge.tasks.project.reports import Status, TestResult
from halo_forge.types import Outcome, Verdict
from halo_forge.types.project import Project
from halo_forge.verifiers.safe_errors import own_exception

NO_TEST_REPORTED = "no test was reported"  # starts the detail of such a verdict

_MOST_READ = 200_000  # characters of an output
_MOST_NAMED = 10  # tests
_NOT_COMPILED = re.compile(
    r"\b(?:Syntax|Indentation|Tab)Error\b|\[(?:build|setup) failed\]|error: could not compile|\] COMPILATION ERROR"
)
_MISSING = re.compile(
    r"No module named '?([\w.]+)|Cannot find (?:module|package) ['\"]([^'\"]+)|package ([\w.]+) does not exist"
    r"|fatal error: (?:([\w./+-]+): No such file|'([\w./+-]+)' file not found)|cannot find -l([\w+-]+)"
    r"|no matching package named `([\w-]+)|no required module provides package ([\w./-]+)"
    r"|(?:sh: (?:line )?\d+|env): \W?([\w./+-]+)\W?: (?:(?:command )?not found|No such file)"
    r"|Could not find or load main class ([\w.]+)|Missing optional dependency '([\w.]+)"
)
_UNDEFINED = re.compile(
    r"(?i)undefined|undeclared|not (?:been )?(?:declared|defined|implemented|a function)|NotImplemented|unresolved"
    r"|cannot (?:find|import)|ha[sd] no |no (?:member|method|function|matching)|implicit declaration|incomplete type"
    r"|error\[E\d+\]|mismatch|too (?:few|many) arguments|TypeError"
)
_PLACE = re.compile(r"(?:^|(?<=[\s(\"]))(?:\./)?([\w./+-]++)(?::\d|\", line \d|: .* \(\d+:\d+\))")
_STARTS_MESSAGE = re.compile(r"(?:error|warning|note|help)\b|(?:E? +File \"| *SyntaxError: \S+: )|[\w./+-]+:(?:\d|\()")
_ENDS_MESSAGE = re.compile(r"E +(?:Syntax|Indentation|Tab)Error: ")  # pytest continues without a blank line
_COMPLAINT = re.compile(
    r"(?:[\w./+-]+:[\d:]* )?(?:fatal )?error\b|[\w./+-]+\.go:\d+:\d+: |.*undefined reference| +symbol: "
    r"|E? *(?:Syntax|Indentation|Tab|Import|ModuleNotFound)Error: "
)
_LITERAL = re.compile(r"\"(?:\\.|[^\"\\])*+\"|(?<![\w:])\d[\w.]*|\{.*\}")
_EXCEPTION = re.compile(r"^(?:E +|[\w./]+:\d+: )?((?:\w+\.)*+\w*(?:Error|Exception)|panic)(?::|$)", re.M)
_OF_A_TEST = re.compile(r"Assert|Failure|^Error$")  # classes of exceptions with which a test says that a value is wrong


def says_not_compiled(output: str) -> bool:
    """Whether the output of a test runner that also compiles, such as cargo, reports a compile error."""
    return _NOT_COMPILED.search(output[:_MOST_READ]) is not None


def missing_names(output: str) -> set[str]:
    """The packages, headers and programs that were not found."""
    return {"".join(found) for found in _MISSING.findall(output[:_MOST_READ])}


def ran_no_test(verdict: Verdict) -> bool:
    """Whether the commands of a project failed before any of its expected tests."""
    return verdict.outcome is Outcome.COMPILE_ERROR or verdict.detail.startswith(NO_TEST_REPORTED)


def blames_the_code(output: str, project: Project) -> bool:
    """Whether the output of a failure names an editable file, or something that an answer may have to define."""
    stems = "|".join(re.escape(PurePosixPath(path).stem).replace(r"\*", r"\w+") for path in project.editable)
    return _UNDEFINED.search(output) is not None or re.search(rf"(?<![\w.-])(?:{stems})(?![\w-])", output) is not None


def crashed(test: TestResult) -> str | None:
    """The class of the exception that a test ended with; ``None`` if it only found a wrong value."""
    found = _EXCEPTION.search(test.message[:_MOST_READ])
    return None if found is None or _OF_A_TEST.search(found[1]) else found[1]


def compiler_errors(output: str, project: Project) -> str:
    """The compiler's messages, without the text of hidden files.

    A message about editable files is whole. Of any other, only the line that names the error is kept, without its
    strings and numbers: it tells the model what the tests call, but not with which values.
    """
    kept: list[str] = []
    for lines in dict.fromkeys(map(tuple, _messages(output[:_MOST_READ]))):  # the report may repeat the output
        places = [path for line in lines for path in _PLACE.findall(line[:500])]
        if places and all(map(project.is_editable, places)):
            kept += lines
        else:
            kept += [_LITERAL.sub("…", line[:500]) for line in lines if _COMPLAINT.match(line[:500])]
    return "\n".join(kept)


def _messages(output: str) -> Iterator[list[str]]:
    """Split a compiler's output into messages, each with the source lines that it quotes."""
    lines: list[str] = []
    for line in output.splitlines():
        if not line.strip() or _STARTS_MESSAGE.match(line) or (lines and _ENDS_MESSAGE.match(lines[-1])):
            yield lines
            lines = []
        lines += [line] if line.strip() else []
    yield lines


def failed_tests(failed: Sequence[TestResult], total: int, known: str) -> str:
    """The names of tests that did not pass, without their parameters, which are inputs and expected values.

    Args:
        known: see `own_exception`.
    """

    def why(test: TestResult) -> str:
        return (own_exception(test.message, known) if crashed(test) else "") or test.status

    lines = dict.fromkeys(f"{test.name.partition('[')[0]}: {why(test)}" for test in failed)
    more = ["…"] if len(lines) > _MOST_NAMED else []
    return "\n".join([f"{len(failed)} of {pluralise(total, 'test')} did not pass:", *list(lines)[:_MOST_NAMED], *more])


def failure_details(failed: Sequence[TestResult], total: int) -> str:
    """The tests that did not pass, with the runner's messages."""
    first = sorted(failed, key=lambda test: test.status is not Status.FAILED)[:_MOST_NAMED]
    parts = (f"{test.name}: {test.status}\n{test.message.strip()}".strip() for test in first)
    return f"{len(failed)} of {pluralise(total, 'test')} did not pass:\n" + "\n\n".join(parts)
