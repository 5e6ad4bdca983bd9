"""The cause of a failed sample, and the causes of a run. The messages are those of the real toolchains."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

import halo_forge as hf
from halo_forge.results.causes.counts import shown_for
from halo_forge.results.causes.naming import cause_of
from halo_forge.results.reading.stored_causes import counts_with_causes
from halo_forge.types import FinishReason, Outcome, Sample, Verdict
from support.results.stored_runs import two_weeks

COMPILE, RUNTIME = Outcome.COMPILE_ERROR, Outcome.RUNTIME_ERROR
UNDECLARED = "main.cpp: In function 'int f()':\nmain.cpp:2:13: error: 'int32' was not declared in this scope"
NO_VECTOR = (
    "main.cpp:1:18: error: 'vector' is not a member of 'std'\n"
    "main.cpp:1:1: note: 'std::vector' is defined in header '<vector>'; this is probably fixable by adding "
    "'#include <vector>'"
)


def cause(outcome: Outcome, detail: str, text: str = "code", finish: FinishReason = FinishReason.STOP) -> str | None:
    return cause_of(Sample("p", 0, text, finish_reason=finish), Verdict("p", 0, outcome, compiled=None, detail=detail))


@pytest.mark.parametrize(
    ("outcome", "detail", "expected"),
    [
        (COMPILE, f"{UNDECLARED}; did you mean 'int'?", "'int32' was not declared"),
        (COMPILE, f"{UNDECLARED}\n{NO_VECTOR}", "'int32' was not declared"),
        (COMPILE, NO_VECTOR, "'vector' needs #include <vector>"),
        (COMPILE, "main.cpp:4:1: error: ‘n’ was not declared in this scope", "… was not declared"),
        (COMPILE, "main.cpp:45:53: error: expected ']' before '}' token", "expected ']'"),
        (RUNTIME, "case 2 of 3: ended by SIGSEGV", "ended by SIGSEGV"),
        (
            COMPILE,
            "main.c:1:10: fatal error: conio.h: No such file or directory",
            "'conio.h': No such file or directory",
        ),
        (
            COMPILE,
            "main.cs(1,39): error CS0103: The name `foo' does not exist in the current context",
            "CS0103: The name 'foo' does not exist",
        ),
        (
            COMPILE,
            "# command-line-arguments\n./main.go:3:22: undefined: strings.Reverse",
            "undefined: 'strings.Reverse'",
        ),
        (COMPILE, "./main.go:2:14: declared and not used: total", "declared and not used"),
        (COMPILE, "main_test.go:31:6: expected '(', found TestIsNested", "expected '('"),
        (RUNTIME, "exit status 2\npanic: runtime error: index out of range [3] with length 0", "index out of range"),
        (COMPILE, "Main.java:1: error: cannot find symbol\n  ^\n  symbol:   class List", "cannot find class 'List'"),
        (
            RUNTIME,
            'exit status 1\nException in thread "main" java.lang.StringIndexOutOfBoundsException: Index -1',
            "StringIndexOutOfBoundsException",
        ),
        (COMPILE, "error[E0425]: cannot find type `HashMap` in this scope", "E0425: cannot find type 'HashMap'"),
        (
            COMPILE,
            "error[E0277]: the trait bound `CharIndices<'_>: ExactSizeIterator` is not satisfied",
            "E0277: the trait bound … is not satisfied",
        ),
        (COMPILE, "main.ts(1,17): error TS2304: Cannot find name 'foo'.", "TS2304: Cannot find name 'foo'"),
        (RUNTIME, "exit status 1\n  ^\n\nTypeError: a[i].sum is not a function", "TypeError: 'sum' is not a function"),
        (
            RUNTIME,
            "exit status 255\nFatal error: Uncaught Error: Call to undefined function foo() in /tmp/main.php:1",
            "Error: Call to undefined function 'foo'",
        ),
        (RUNTIME, "exit status 127\nmain.sh: line 1: jq: command not found", "'jq': command not found"),
        (RUNTIME, "case 1 of 2: exit status 3", "exit status 3"),
        (RUNTIME, "NameError: name 're' is not defined", "NameError: name 're' is not defined"),
        (RUNTIME, "TypeError: 'int' object is not iterable", "TypeError: 'int' object is not iterable"),
        (RUNTIME, "KeyError: 'apple'", "KeyError"),
        (RUNTIME, "OSError: cannot read /home/me/a.txt after 12 tries\x1b", "OSError: cannot read … after … tries"),
        (COMPILE, "SyntaxError: '[' was never closed (solution.py, line 39)", "SyntaxError: '[' was never closed"),
        (Outcome.WRONG_ANSWER, "assert f(1) == 2\nAssertionError", "wrong value"),
        (Outcome.WRONG_ANSWER, "line 1: expected 'NameError', got '7'", "wrong value"),
        (Outcome.TIME_LIMIT, "used more than 5 s of CPU time", "time limit"),
        (Outcome.ACCEPTED, "", None),
        (Outcome.JUDGE_ERROR, "OSError: no space left", None),
    ],
)
def test_a_cause_keeps_what_teaches_and_drops_what_varies(outcome: Outcome, detail: str, expected: str | None) -> None:
    assert cause(outcome, detail) == expected


def test_the_token_limit_is_the_cause_only_of_code_that_it_has_cut() -> None:
    unclosed, length = "main.cpp:9:1: error: expected '}' at end of input", FinishReason.LENGTH
    assert cause(COMPILE, unclosed, "```cpp\nint f() {", length) == "the code is cut at the token limit"
    assert cause(COMPILE, unclosed, "```cpp\nint f() {\n```\nThis", length) == "expected '}' at end of input"
    assert cause(COMPILE, UNDECLARED, "```cpp\nint32 f() {", length) == "'int32' was not declared"


def test_names_of_single_problems_are_merged_unless_they_are_a_librarys() -> None:
    names = [("a", "total"), ("a", "total"), ("b", "helper"), ("a", "int32"), ("b", "int32"), ("c", "strings.Reverse")]
    shown = shown_for((problem, f"undefined: '{name}'") for problem, name in names)
    assert list(shown.values()) == [
        "undefined: …",
        "undefined: …",
        "undefined: 'int32'",
        "undefined: 'strings.Reverse'",
    ]
    assert shown_for([("a", "undefined: 'total'")]) == {"undefined: 'total'": "undefined: 'total'"}


def test_the_file_and_the_records_have_the_same_causes(tmp_path: Path) -> None:
    _, path = two_weeks(tmp_path)
    first, second = json.loads(path.read_text())["causes"]
    assert first == {
        "cause": "'int32' was not declared",
        "share": pytest.approx(17 / 120),
        "samples": 17,
        "problems": 4,
        "example": "task/0",
    }
    causes = [record["failure_cause"] for record in hf.load_result(path).records()]
    assert [causes.count(one) for one in (first["cause"], second["cause"], None)] == [17, 3, 100]


def test_a_result_without_causes_gets_them_from_its_samples_or_has_none(tmp_path: Path) -> None:
    _, path = two_weeks(tmp_path)
    expected, data = hf.load_result(path).problems, json.loads(path.read_text())
    for part in (data, *data["problems"].values()):
        part.pop("causes", None)
    path.write_text(json.dumps(data))
    assert counts_with_causes(hf.load_result(path)) == expected

    samples = path.with_suffix(".samples.jsonl")
    samples.write_text("".join(samples.read_text().splitlines(keepends=True)[1:]))
    assert counts_with_causes(hf.load_result(path)) is None
    samples.unlink()
    assert counts_with_causes(hf.load_result(path)) is None
