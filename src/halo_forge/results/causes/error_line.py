"""Finds the one line in the output of a compiler or a program that says what went wrong."""

from __future__ import annotations

import re
from itertools import chain

_MAX_CHARS = 400
_UNINFORMATIVE_LINE = re.compile(  # a line that says where, and not why
    r"\s|$|.*[:,]$|# "  # an indented or empty line, "Traceback (…):" or "# package"
    r"|\S+:\d+($|:   )"  # "main.js:1" or "a.h:1:2:   required from …"
    r"|(\S+ )?(?i:warning|note|notice|deprecated):"  # a compiler, a linker or PHP continues after such a line
    r"|\S+ \w+Warning:"  # so do Python and Node after "main.py:2: UserWarning:"
    r"|FAIL(\t.*)?$"  # go's closing status, such as "[setup failed]"
    r"|(exit status \d+|ended by SIGABRT)$|\d+ of \d+ tests? did not pass|.*: (failed|did not run)$"
)
# "KeyError: 1" in any line, also after the name of a test or pytest's "E"
_EXCEPTION = re.compile(
    r"^(?:\S+: |E +)??([\w.]*(?:Error|Exception|StopIteration)(?: \[\w+\])?(?::.*)?)$", re.MULTILINE
)
# The line in which a runtime says why it crashed: Java, Go, PHP and C++ start it so; Node and Rust say where above it
_CRASH_STARTS = 'Exception in thread "|panic: |[Ff]atal error: |terminate called '
_CRASH_PLACE = r"[ \t]*\^+\n?|thread '.* panicked at .*:"
_CRASH = re.compile(rf"^(?:(?={_CRASH_STARTS})|(?:{_CRASH_PLACE})\n)(\S.*)", re.MULTILINE)
_GROUP_MARGIN = re.compile(r"^ +\| ", re.MULTILINE)  # before each line of an ExceptionGroup's traceback
_ERROR_WITH_LIST = re.compile(r"^\S+:\d+:\d+: \w.*(?=:$)", re.MULTILINE)  # "a.go:2:8: cannot find … in any of:"
_BEFORE_REASON = re.compile(  # an error that Python has handled, Java's wrapper of one, or the number of a case
    r"(?s)\A(?:.*another exception occurred:|.*?ExceptionInInitializerError\n.*?Caused by: |(?:case|test) \d+ of \d+: )"
)


def first_reason(detail: str) -> str:
    """The line of a verdict's detail that says why the sample failed; empty if there is none."""
    detail = _BEFORE_REASON.sub("", detail)
    tracebacks = detail.split("Traceback (most recent call last):")[1:]
    traceback = tracebacks[-1] if tracebacks else ""  # earlier ones are of errors that the program has handled
    exceptions = _EXCEPTION.findall(detail)
    if detail.startswith(("exit status", "ended by SIGABRT")):  # else a test's error is first
        crash = _GROUP_MARGIN.sub("", traceback)
        exceptions = _EXCEPTION.findall(crash) if crash else _CRASH.findall(detail) or exceptions
    lines = (line for line in (traceback or detail).splitlines() if not _UNINFORMATIVE_LINE.match(line))
    headings = (match[0] for match in _ERROR_WITH_LIST.finditer(detail))
    return next(chain(exceptions, lines, headings), "").strip()[:_MAX_CHARS]
