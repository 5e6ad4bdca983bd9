"""Reads what compilers and test runners print: whether the code compiled, what is missing, and what a model may see."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from pathlib import PurePosixPath

from halo_forge.errors import pluralise
from halo_forge.types import Outcome, Verdict
from halo_forge.types.project import Project
from halo_forge.verifiers.frameworks.reports import Status, TestResult
from halo_forge.verifiers.safe_errors import safe_exception_text

NO_TEST_REPORTED = "no test was reported"  # starts the detail of such a verdict

_MAX_CHARS = 200_000  # only this much of an output is searched
_PYTEST_FAILURE = re.compile(r"^(?:>|E) {3}.*\S", re.M)  # the failing statement, and its explanation
MAX_NAMED = 10  # the most failed tests that a message lists
_NOT_COMPILED = re.compile(  # as Python, go, cargo and Maven say it
    r"\b(?:Syntax|Indentation|Tab)Error\b|\[(?:build|setup) failed\]|error: could not compile|\] COMPILATION ERROR"
)
_MISSING = re.compile(  # a module, header, library or program was not found; one group has its name
    r"No module named '?([\w.]+)|Cannot find (?:module|package) ['\"]([^'\"]+)|package ([\w.]+) does not exist"
    r"|fatal error: (?:([\w./+-]+): No such file|'([\w./+-]+)' file not found)|cannot find -l([\w+-]+)"
    r"|no matching package named `([\w-]+)|no required module provides package ([\w./-]+)"
    r"|(?:sh: (?:line )?\d+|env): \W?([\w./+-]+)\W?: (?:(?:command )?not found|No such file)"
    r"|make(?:\[\d+\])?: (\w[\w.+-]*): (?:Command not found|No such file)"
    r"|Could not find or load main class ([\w.]+)|Missing optional dependency '([\w.]+)"
    r"|error while loading shared libraries: ([\w./+-]+): cannot open|version `([\w.]+)' not found \(required by"
)
_UNDEFINED = re.compile(  # errors that an answer could fix by defining something, or by changing a signature
    r"(?i)undefined|undeclared|not (?:been )?(?:declared|defined|implemented|a function)|NotImplemented|unresolved"
    r"|cannot (?:find|import)|ha[sd] no |no (?:member|method|function|matching)|implicit declaration|incomplete type"
    r"|error\[E\d+\]|mismatch|too (?:few|many) arguments|TypeError"
)
# The path in `src/a.c:12`, `File "a.py", line 12` or `a.js: Unexpected token (12:3)`
_FILE_LOCATION = re.compile(r"(?:^|(?<=[\s(\"]))(?:\./)?([\w./+-]++)(?::\d|\", line \d|: .* \(\d+:\d+\))")
# "error[E0425]: …", `  File "a.py"`, "SyntaxError: a.js: …" or "a.c:12: …"
_STARTS_MESSAGE = re.compile(r"(?:error|warning|note|help)\b|(?:E? +File \"| *SyntaxError: \S+: )|[\w./+-]+:(?:\d|\()")
_ENDS_MESSAGE = re.compile(r"E +(?:Syntax|Indentation|Tab)Error: ")  # pytest continues without a blank line
_ERROR_LINE = re.compile(  # the line of a message that names the error, such as "a.c:3:1: error: …"
    r"(?:[\w./+-]+:[\d:]* )?(?:fatal )?error\b|[\w./+-]+\.go:\d+:\d+: |.*undefined reference| +symbol: "
    r"|E? *(?:Syntax|Indentation|Tab|Import|ModuleNotFound)Error: "
)
_LITERAL = re.compile(r"\"(?:\\.|[^\"\\])*+\"|(?<![\w:])\d[\w.]*|\{.*\}")  # a string, a number, or values in braces
# "E   KeyError: 1"
_EXCEPTION = re.compile(r"^(?:E +|[\w./]+:\d+: )?((?:\w+\.)*+\w*(?:Error|Exception)|panic)(?::|$)", re.M)
_ASSERTION_CLASS = re.compile(r"Assert|Failure|^Error$")  # exceptions with which a test says that a value is wrong


def says_not_compiled(output: str) -> bool:
    """Whether the output of a test runner that also compiles, such as cargo, reports a compile error."""
    return _NOT_COMPILED.search(output[:_MAX_CHARS]) is not None


def missing_names(output: str) -> set[str]:
    """The packages, headers and programs that were not found."""
    return {"".join(groups) for groups in _MISSING.findall(output[:_MAX_CHARS])}


def ran_no_test(verdict: Verdict) -> bool:
    """Whether the commands of a project failed before any of its expected tests."""
    return verdict.outcome is Outcome.COMPILE_ERROR or verdict.detail.startswith(NO_TEST_REPORTED)


def blames_the_code(output: str, project: Project) -> bool:
    """Whether the output of a failure names an editable file, or something that an answer may have to define."""
    stems = "|".join(re.escape(PurePosixPath(path).stem).replace(r"\*", r"\w+") for path in project.editable)
    return _UNDEFINED.search(output) is not None or re.search(rf"(?<![\w.-])(?:{stems})(?![\w-])", output) is not None


def crash_exception(test: TestResult) -> str | None:
    """The class of the exception that a test ended with; ``None`` if it only found a wrong value."""
    match = _EXCEPTION.search(test.message[:_MAX_CHARS])
    return None if match is None or _ASSERTION_CLASS.search(match[1]) else match[1]


def compiler_errors(output: str, project: Project) -> str:
    """The compiler's messages, without the text of hidden files.

    A message about editable files is kept in full. Any other is reduced to its error line, without strings and numbers.
    That tells the model which functions the tests call, but not with which values.
    """
    kept_lines: list[str] = []
    for lines in dict.fromkeys(map(tuple, _messages(output[:_MAX_CHARS]))):  # the report may repeat the output
        paths = [path for line in lines for path in _FILE_LOCATION.findall(line[:500])]
        if paths and all(map(project.is_editable, paths)):
            kept_lines += lines
        else:
            kept_lines += [_LITERAL.sub("…", line[:500]) for line in lines if _ERROR_LINE.match(line[:500])]
    return "\n".join(kept_lines)


def _messages(output: str) -> Iterator[list[str]]:
    """Split a compiler's output into messages, each with the source lines that it quotes."""
    lines: list[str] = []
    for line in output.splitlines():
        if not line.strip() or _STARTS_MESSAGE.match(line) or (lines and _ENDS_MESSAGE.match(lines[-1])):
            yield lines
            lines = []
        lines += [line] if line.strip() else []
    yield lines


def failed_tests(failed: Sequence[TestResult], total: int, seen_by_model: str) -> str:
    """The names of tests that did not pass, without their parameters, which are inputs and expected values.

    `seen_by_model` is the text that the model has seen. `safe_exception_text` reveals nothing beyond it.
    """

    def why(test: TestResult) -> str:
        exception_text = safe_exception_text(test.message, seen_by_model) if crash_exception(test) else ""
        return exception_text or test.status

    lines = dict.fromkeys(f"{test.name.partition('[')[0]}: {why(test)}" for test in failed)
    more = ["…"] if len(lines) > MAX_NAMED else []
    return "\n".join([f"{len(failed)} of {pluralise(total, 'test')} did not pass:", *list(lines)[:MAX_NAMED], *more])


def assertion_in(message: str, max_chars: int) -> str:
    """The part of a failed test's message that says most in `max_chars`. Runners put the assertion first or last."""
    if len(message) <= max_chars:
        return message
    text = "\n".join(_PYTEST_FAILURE.findall(message)) or message
    half = max_chars // 2 - 2
    return text if len(text) <= max_chars else f"{text[:half]} … {text[-half:]}"


def failure_details(failed: Sequence[TestResult], total: int) -> str:
    """The tests that did not pass, with the runner's messages."""
    listed_tests = sorted(failed, key=lambda test: test.status is not Status.FAILED)[:MAX_NAMED]
    parts = (f"{test.name}: {test.status}\n{test.message.strip()}".strip() for test in listed_tests)
    return f"{len(failed)} of {pluralise(total, 'test')} did not pass:\n" + "\n\n".join(parts)
