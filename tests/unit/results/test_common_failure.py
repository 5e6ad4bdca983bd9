"""The one reason for which nearly all samples of a run fail, and when there is none."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from halo_forge.results.causes.error_line import first_reason
from halo_forge.results.causes.naming import cause_of
from halo_forge.results.caveats.common_failure import FailureReasons
from halo_forge.results.schema import CommonFailure
from halo_forge.types import (
    Anomaly,
    Case,
    FinishReason,
    Language,
    LimitOverrides,
    Match,
    Outcome,
    OutputComparison,
    Problem,
    Sample,
    Verdict,
)
from halo_forge.types.episode import AgentFormat, Episode
from halo_forge.types.project import NO_CHANGE, Instance

PROBLEMS = [
    Problem(f"p{n}", "p", Language.PYTHON, cases=(Case("", f"Total {n}\n"),), entry_point=f"task_{name}")
    for n, name in enumerate(("sum", "mean", "sort"))
]


def found(
    outcome: Outcome, *details: str, text: str = "code", finish: FinishReason = FinishReason.STOP, passed: int = 0,
    stdout: str | None = None, problems: int = 3, from_file: bool = False, anomalies: tuple[Anomaly, ...] = (),
    case_sensitive: bool = True, episode: Episode | None = None, **problem_fields: Any,
) -> CommonFailure | None:  # fmt: skip
    """What is found in 30 failures of different programs, each detail in its turn, and some that passed."""
    failures = FailureReasons()
    for index in range(30):
        problem = replace(PROBLEMS[index % problems], comparison=OutputComparison(case_sensitive=case_sensitive))
        problem = replace(problem, **problem_fields)
        answer = f"{text} {index}" if text else ""
        sample = Sample(problem.id, index, answer, finish_reason=finish, anomalies=anomalies, episode=episode)
        detail = details[index % len(details)] if details else ""
        words = detail.format(entry=problem.entry_point, line=index)
        verdict = Verdict(problem.id, index, outcome, compiled=True, detail=words)
        if stdout is not None:
            verdict = replace(verdict, case=1, stdout=stdout.format(n=index % problems))
        failures.add(problem, sample, verdict, cause_of(sample, verdict))
    for index in range(30, 30 + passed):
        failures.add(PROBLEMS[0], Sample("p0", index, "right"), Verdict("p0", index, Outcome.ACCEPTED, True), None)
    return failures.most_common(has_options=not from_file)


RUNTIME, COMPILE, WRONG = Outcome.RUNTIME_ERROR, Outcome.COMPILE_ERROR, Outcome.WRONG_ANSWER
TRACEBACK = "Traceback (most recent call last):\n  f()\n"


@pytest.mark.parametrize(
    ("outcome", "details", "reason"),
    [
        (RUNTIME, ["ModuleNotFoundError: No module named 'numpy'"], "No module named 'numpy'"),
        (
            RUNTIME,
            ["exit status 1\nTraceback (most recent call last):\n  File 'main.py', line 1\n    x\nKeyError: 'a{line}'"],
            "KeyError",
        ),
        (RUNTIME, ["AttributeError: module 'solution' has no attribute '{entry}'"], "has no attribute"),
        (RUNTIME, ["TypeError: {entry}() takes 1 positional argument but 2 were given"], "takes … positional"),
        (RUNTIME, ["PermissionError: [Errno 13] Permission denied: '/data/{line}'"], "Permission denied"),
        (COMPILE, ["main.cpp:{line}:10: fatal error: boost/any.hpp: No such file or directory"], "boost/any.hpp"),
        (
            COMPILE,
            ["/usr/bin/ld: /tmp/cc{line}.o: in function `main':\n/usr/bin/ld: cannot find -lgmp: No such file"],
            "cannot find -lgmp",
        ),
        (COMPILE, ["error[E0425]: cannot find function `{entry}_of` in this scope"], "cannot find function"),
        (RUNTIME, ["NotImplementedError:"], "NotImplementedError"),
        (COMPILE, ['main.go:2:8: cannot find package "a/b" in any of:\n\t/go/src/a/b (from $GOROOT)'], "find package"),
        (COMPILE, ['a.go:2:8: cannot find package "b" in any of:\n\t/b\nFAIL\tx [setup failed]\nFAIL'], "find package"),
        (RUNTIME, ["ended by SIGSEGV", "case 1 of 2: ended by SIGSEGV"], "SIGSEGV"),
        (Outcome.TIME_LIMIT, ["used more than 5 s of CPU time"], "ran out of time"),
        (WRONG, ["assert {entry}({line})\nNameError: name '{entry}' is not defined"], "NameError: name … is not"),
        (Outcome.NO_CODE, [NO_CHANGE], NO_CHANGE),
        (Outcome.NO_CODE, ["no code in the answer"], "no code"),
    ],
)
def test_one_reason_whatever_the_program(outcome: Outcome, details: list[str], reason: str) -> None:
    common = found(outcome, *details)
    assert common is not None
    assert reason in common.reason
    assert (common.samples, common.problems) == (30, 3)


@pytest.mark.parametrize(
    ("before", "reason", "after"),
    [
        ("node:assert:90\n  throw error;\n  ^\n\n", "AssertionError [ERR_ASSERTION]: not equal:", "\n\n1 !== 2"),
        ("Error: bad\n/tmp/main.js:1\nnull.x\n     ^\n\n", "TypeError: Cannot read", "\n    at f (main.js:1:6)"),
        ('\n/tmp/main.js:1\nthrow "no input"\n^\n', "no input", "\n(Use `node --trace-uncaught ...` to show where"),
        ("Error: bad\n", 'Exception in thread "main" java.lang.IllegalStateException: x', "\n\tat Main.main"),
        ("Error: bad\n", "panic: runtime error: index out of range", "\n\ngoroutine 1 [running]:"),
        ("debug\n", "fatal error: all goroutines are asleep - deadlock!", "\n\ngoroutine 1 [chan receive]:"),
        ("debug\n\nthread 'main' (2) panicked at main.rs:1:91:\n", "index out of bounds", "\nnote: run with"),
        ("debug\n", "Fatal error: Uncaught RuntimeException: x in /tmp/main.php:2", "\nStack trace:"),
        (f"{TRACEBACK}ValueError: printed and handled\n{TRACEBACK}", "KeyError: 1", ""),
        (f"{TRACEBACK}ValueError: printed and handled\n{TRACEBACK}", "shop.Empty: sold out", ""),
    ],
)
def test_a_crash_is_found_behind_what_the_program_printed(before: str, reason: str, after: str) -> None:
    detail = f"exit status 1\n{before}{reason}{after}"
    assert first_reason(detail) == reason
    assert found(RUNTIME, detail) is not None


def test_an_uncaught_cpp_exception_is_found_behind_what_the_program_printed() -> None:
    reason = "terminate called after throwing an instance of 'std::out_of_range'"
    failure = found(RUNTIME, f"ended by SIGABRT\ndebug\n{reason}\n  what():  vector::_M_range_check")
    assert failure is not None
    assert failure.reason == "uncaught std::out_of_range"


def test_what_the_sample_says() -> None:
    empty = found(Outcome.NO_CODE, text="")
    assert empty is not None
    assert empty.reason == "the answer is empty"
    cut = found(Outcome.NO_CODE, finish=FinishReason.LENGTH)
    assert cut is not None
    assert cut.advice == "unless it loops, give more with --max-tokens"
    assert found(Outcome.NO_CODE, text="", finish=FinishReason.LENGTH) == cut, "hidden thinking used all the tokens"


@pytest.mark.parametrize("start", ["test_{entry}: ", "test 1 of 2: T.test_{entry}: ", "no test was reported\nE   "])
def test_an_exception_is_found_behind_the_name_of_its_test(start: str) -> None:
    failure = found(RUNTIME, start + "ModuleNotFoundError: No module named 'numpy'")
    assert failure is not None
    assert failure.reason == "ModuleNotFoundError: No module named 'numpy'"
    assert "--python" in failure.advice


def test_a_traceback_that_the_answer_only_printed_does_not_hide_why_its_test_failed() -> None:
    failure = found(RUNTIME, "KeyError: 1\nTraceback (most recent call last):\n  f()\nOSError: handled")
    assert failure is not None
    assert failure.reason == "KeyError"


def test_a_missing_module_is_the_models_mistake_if_the_problem_brings_all_that_it_needs() -> None:
    missing = "ModuleNotFoundError: No module named 'settings'"
    assert found(RUNTIME, missing, prompt_tokens=1000) is None
    instance = Instance("p", "a/b", "abcdef0", "", "", ("test_new",), (), "")
    assert found(RUNTIME, missing, cases=(), entry_point=None, instance=instance) is None


def test_no_prompt_style_is_advised_because_the_run_may_have_it_or_refuse_it() -> None:
    failure = found(Outcome.NO_CODE)
    assert failure is not None
    assert "--prompt-style" in failure.advice
    assert "completion" not in failure.advice


def test_only_an_agents_run_is_advised_to_read_episodes() -> None:
    assert "--agent-format" in str(found(Outcome.NO_CODE, NO_CHANGE, episode=Episode(AgentFormat.TOOLS, "", "")))
    assert "which files" in str(found(Outcome.NO_CODE, NO_CHANGE))


def test_samples_from_a_file_get_no_option_that_generates() -> None:
    for failure in (found(Outcome.NO_CODE, from_file=True), found(COMPILE, "SyntaxError: x", from_file=True)):
        assert failure is not None
        assert "--" not in failure.advice
    assert "--time-limit" in str(found(Outcome.TIME_LIMIT, from_file=True))


def test_what_a_server_did_is_not_blamed_on_the_template_or_the_token_limit() -> None:
    assert "the server" in str(found(Outcome.NO_CODE, text="", finish=FinishReason.REFUSED))
    assert "the server" in str(found(Outcome.NO_CODE, finish=FinishReason.LENGTH, anomalies=(Anomaly.CONTEXT_FULL,)))


@pytest.mark.parametrize(
    ("stdout", "reason"),
    [("total {n}", "upper and lower case"), ("Total\n{n}", "white space"), ("Result: Total {n}", "more in it")],
)
def test_output_that_is_nearly_right(stdout: str, reason: str) -> None:
    common = found(WRONG, "line 1: …", stdout=stdout)
    assert common is not None
    assert reason in common.reason


def test_case_is_no_reason_where_it_is_ignored() -> None:
    assert "white space" in str(found(WRONG, stdout="total\n{n}", case_sensitive=False))


def test_the_skill_of_a_model_is_no_reason() -> None:
    assert found(WRONG, "assert f(1) == 2\nAssertionError:") is None
    assert found(WRONG, "line 1: expected 'Total 1', got '7'", stdout="7") is None
    several = ["NameError: name 'x' is not defined", "IndexError: list index out of range", "ZeroDivisionError: /"]
    assert found(RUNTIME, *several) is None
    assert found(RUNTIME, several[0], passed=4) is None, "more than a tenth passed"
    assert found(RUNTIME, several[0], passed=3) is not None
    assert found(RUNTIME, several[0], problems=1) is None, "one problem may be too hard"


def test_only_a_script_that_does_not_parse_is_called_incomplete() -> None:
    assert "incomplete" in str(found(COMPILE, "TabError: inconsistent use of tabs"))
    assert "incomplete" in str(found(COMPILE, "main.sh: line 2: syntax error", language=Language.BASH))
    assert "incomplete" not in str(found(RUNTIME, "SyntaxError: Unexpected end of JSON input"))
    assert "header" in str(found(COMPILE, "error TS2307: Cannot find module 'a'", language=Language.TYPESCRIPT))


def test_a_syntax_error_in_a_script_is_not_blamed_on_the_compiler() -> None:
    failure = found(COMPILE, "SyntaxError: '(' was never closed (solution.py, line 1)")
    assert failure is not None
    assert "--stop" in failure.advice
    of_agent = found(COMPILE, "SyntaxError: x", episode=Episode(AgentFormat.TOOLS, "", ""))
    assert of_agent is not None
    assert "--" not in of_agent.advice


@pytest.mark.parametrize(
    ("start", "one", "other"),
    [
        ("# command-line-arguments\n./main.go:{line}:2: ", "declared and not used: x", "missing return"),
        ("exit status 1\n/tmp/main.js:{line}\nf();\n^\n\n", "ReferenceError: f is not defined", "RangeError: too deep"),
        ('Exception in thread "main" java.lang.', "StackOverflowError", "NullPointerException"),
        (
            'exit status 1\nException in thread "main" java.lang.ExceptionInInitializerError\nCaused by: java.lang.',
            "ArithmeticException: / by zero",
            "NullPointerException",
        ),
        (
            "exit status 1\njava.lang.ExceptionInInitializerError\n\tat Main.main(Main.java:{line})\nCaused by: ",
            "java.lang.ArithmeticException: / by zero",
            "java.lang.NullPointerException",
        ),
        ("ended by SIGABRT\nterminate called after throwing an instance of ", "'std::bad_alloc'", "'std::bad_cast'"),
        ("1 of 2 tests did not pass:\na.T{line}: did not run\n\n", "panic: nil map", "panic: divide by zero"),
        ("1 of 2 tests did not pass\ntests/a.py::test_{entry}: ", "KeyError: 1", "OSError: no"),
        ("1 of 2 tests did not pass, and none was run\n", "shop.Closed: no", "shop.Empty: sold out"),
        ("exit status 1\ndebug {line}\n", "ValueError", "json.decoder.JSONDecodeError: Extra data"),
        ("a.py:1: FutureWarning: x\nTraceback (most recent call last):\n  f()\n", "socket.timeout: t", "_queue.Empty"),
        ("exit status 1\nError: bad line\nTraceback (most recent call last):\n  f()\n", "KeyError: 1", "OSError: no"),
        (
            "exit status 1\n  + Exception Group Traceback (most recent call last):\n  | ExceptionGroup: g\n    | ",
            "KeyError: 1",
            "OSError: no",
        ),
        ("ImportError: x\n\nDuring handling of it, another exception occurred:\n\n", "KeyError: 1", "OSError: no"),
        ("a.h:1:2:   required from here\na.h:3:4: ", "error: no match", "error: too few arguments"),
        ("a.c:1:2: warning: unused variable\na.c:3:4: ", "error: no match", "error: too few arguments"),
        ("a.c:1:2: warning: implicit f\na.c:1:1: note: include it\na.c:3:4: ", "error: no match", "error: too few"),
        ("Warning: Undefined variable $x in a.php on line 1\n", "Fatal error: Uncaught A", "Fatal error: Uncaught B"),
        ("Deprecated: trim(): Passing null in a.php\n", "Fatal error: Uncaught A", "Fatal error: Uncaught B"),
        ("a.c:(.text+0x9): warning: the `gets' function is dangerous\n", "undefined reference", "multiple definition"),
        ("exit status 1\nmain.py:{line}: SyntaxWarning: invalid escape\n  f()\n", "no input", "bad usage"),
        ("exit status 1\n(node:7) ExperimentalWarning: fetch is experimental\n", "no input", "bad usage"),
        ("exit status 1\n\n/tmp/main.js:{line}\n", "throw null", "throw undefined"),
    ],
)
def test_the_heading_of_an_error_is_no_reason(start: str, one: str, other: str) -> None:
    assert found(RUNTIME, start + one, start + other) is None
    assert found(RUNTIME, start + one) is not None
    assert first_reason((start + one).format(entry="f", line=1)).endswith(one)


def test_case_is_not_called_the_only_difference_if_white_space_counts_too() -> None:
    assert "upper and lower case, and white space" in str(found(WRONG, stdout="total\n{n}"))
    assert "white space" not in str(found(WRONG, stdout="total {n} \n\n")), "these spaces do not count"
    assert "white space" in str(found(WRONG, stdout="total {n}", comparison=OutputComparison(Match.EXACT)))


@pytest.mark.parametrize(
    ("outcome", "detail"),
    [
        (RUNTIME, "ReferenceError: NAME is not defined"),
        (RUNTIME, "TypeError: NAME is not a function"),
        (RUNTIME, "TypeError: NAME() takes 0 positional arguments but 1 was given"),
        (RUNTIME, "Fatal error: Uncaught Error: Call to undefined function NAME() in /tmp/main.php:1"),
        (RUNTIME, "main.sh: line 1: NAME: command not found"),
        (COMPILE, "./tests_test.go:4:155: undefined: NAME"),
    ],
)
def test_a_name_without_quotes_is_ignored_although_it_is_no_entry_point(outcome: Outcome, detail: str) -> None:
    assert found(outcome, *(detail.replace("NAME", name) for name in ("add", "sort_2", "isPrime"))) is not None


def test_another_environment_may_have_the_missing_part_of_a_package() -> None:
    assert "--python" in str(found(RUNTIME, "ModuleNotFoundError: No module named 'sklearn.cross_validation'"))


def test_no_environment_is_advised_for_a_part_of_a_module_that_is_no_package() -> None:
    failure = found(RUNTIME, "ModuleNotFoundError: No module named 'os.nothing'; 'os' is not a package")
    assert failure is not None
    assert "--python" not in failure.advice


def test_the_advice_is_that_for_most_of_the_samples() -> None:
    failures = FailureReasons()
    for problem in (PROBLEMS[0], *(replace(problem, limits=LimitOverrides(cpu_s=1)) for problem in PROBLEMS[1:])):
        sample, verdict = Sample(problem.id, 0, "code"), Verdict(problem.id, 0, Outcome.TIME_LIMIT, compiled=True)
        failures.add(problem, sample, verdict, cause_of(sample, verdict))
    assert "own time_limit" in str(failures.most_common())


@pytest.mark.parametrize("text", ["", "code"])
def test_fill_in_the_middle_has_no_prompt_style_to_change(text: str) -> None:
    assert "--fim-template" in str(found(COMPILE, "SyntaxError: x", text=text, suffix=""))
    assert "--" not in str(found(COMPILE, "SyntaxError: x", text=text, suffix="", from_file=True))
