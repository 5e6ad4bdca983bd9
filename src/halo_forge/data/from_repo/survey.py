"""Runs a project's tests once in the sandbox, and chooses for each function some of the passing tests that run it."""

from __future__ import annotations

import json
import os
from collections import Counter, defaultdict
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import replace

from pydantic import BaseModel

from halo_forge.advice import say
from halo_forge.data.from_repo.modules import Function
from halo_forge.errors import UserError, pluralise, quote_path
from halo_forge.sandbox.base import Command
from halo_forge.tasks.function.jobs import Checkout, JobReport
from halo_forge.tasks.originals import MANIFEST
from halo_forge.types import Execution, JSONObject
from halo_forge.types.events import Counted, Listener
from halo_forge.verifiers.base import failure

MAX_TESTS = 200  # limits on the tests of one problem: their number, files and total duration
MAX_TEST_FILES = 10
MAX_TESTS_S = 10.0
_SUITE_CPU_S = 3600.0
_SUITE_MEMORY_MB = 4096
_MAX_REASON_CHARS = 300
_MAX_FAILURES_IN_NOTES = 5


class Survey(BaseModel):
    """What one run of the project's tests showed: mainly, which passing tests execute each function.

    Attributes:
        tests: the chosen tests, by the id of each function that has any.
        of_tests: the paths of the files that define tests, whatever their names.
        notes: what the user should know about the run.
        exceptions: by function id, the exceptions that reach the function's chosen tests. Each is the ``raise``
            statement, or only the type's name if a called function raised it. Warnings are included if a test checks
            any.
        failed: why each test failed or was skipped, by its name.
    """

    tests: dict[str, list[str]]
    of_tests: list[str]
    notes: list[str]
    exceptions: dict[str, list[str]] = {}
    failed: dict[str, str] = {}


def survey(checkout: Checkout, functions: Sequence[Function], paths: Sequence[str], listener: Listener) -> Survey:
    """Run the tests in `paths`, or all tests if it is empty. Raises `UserError` if none passes."""
    locations = [(item.module.path, item.definition.first, _bare_name(item)) for item in functions]
    limits = checkout.limits(_SUITE_CPU_S, _SUITE_MEMORY_MB)
    command = checkout.command("survey", limits, functions=locations, paths=paths)
    execution = _run_with_progress(checkout, command, listener)

    report = JobReport.of(execution)
    finished = report.lines_with("test")
    total = report.value("collected")
    passed = [test for test in finished if test["failure"] is None]
    if not passed:
        raise UserError(_why_none_passes(checkout, report, execution))
    failed = {test["test"]: _error_line(test["failure"]) for test in finished if test["failure"] is not None}

    notes = [f"{len(passed)} of {pluralise(total, 'test')} passed in the sandbox; problems use only those"]
    notes += _notes_on_failures(failed, report.lines_with("uncollected"))
    if len(finished) < total:
        _, detail = failure(execution, limits) or (None, "exit status 0")
        why = detail.partition("\n")[0]
        notes.append(say(f"pytest ended after the test {finished[-1]['test']} ({why}); [[--tests]] chooses others"))

    tests, exceptions = _tests_and_exceptions(functions, passed)
    return Survey(
        tests=tests,
        exceptions=exceptions,
        failed=failed,
        of_tests=sorted({_test_file(test) for test in finished if test["is_function"]}),
        notes=notes,
    )


def _notes_on_failures(failed: dict[str, str], uncollected: Sequence[JSONObject]) -> list[str]:
    shown = list(failed.items())[:_MAX_FAILURES_IN_NOTES]
    notes = [f"{name} did not pass: {why}" for name, why in shown]
    if len(failed) > _MAX_FAILURES_IN_NOTES:
        notes.append(f"{MANIFEST} in the set names all {len(failed)} tests that did not pass")
    if uncollected:
        files = pluralise(len(uncollected), "file")
        example = f"{uncollected[0]['uncollected']}: {_error_line(uncollected[0]['detail'])}"
        notes.append(f"{files} of tests can't be imported, such as {example}")
    return notes


def _tests_and_exceptions(
    functions: Sequence[Function], passed: Sequence[JSONObject]
) -> tuple[dict[str, list[str]], dict[str, list[str]]]:
    """`Survey.tests` and `Survey.exceptions`. The report names a function by its index in `functions`."""
    tests_that_run = defaultdict(list)
    for test in passed:
        for number in test["functions"]:
            tests_that_run[number].append(test)
    tests = {}
    exceptions = {}
    for number, function in enumerate(functions):
        chosen = _choose_tests(function, tests_that_run[number])
        if chosen:
            tests[function.id] = [test["test"] for test in chosen]
        if expected := _expected_exceptions(function, number, chosen):
            exceptions[function.id] = expected
    return tests, exceptions


def _run_with_progress(checkout: Checkout, command: Command, listener: Listener) -> Execution:
    """Run the test command in the sandbox. The JSON lines that it prints become the execution's `result`."""
    reader, writer = os.pipe()

    def run() -> Execution:
        with open(writer, "wb") as pipe, open(os.devnull, "rb") as devnull:
            return checkout.context.run(replace(command, streams=(devnull.fileno(), pipe.fileno())))

    lines = []
    total = 0
    finished_count = 0
    with ThreadPoolExecutor(1, "survey") as thread, open(reader, "rb") as output:
        execution = thread.submit(run)
        for line in output:
            lines.append(line)
            with suppress(ValueError):  # a killed process may leave a partial line
                event = json.loads(line)
                total = event.get("collected", total)
                if "test" in event:
                    finished_count += 1
                listener(Counted("tests", finished_count, total))
        return replace(execution.result(), result=b"".join(lines))


def _why_none_passes(checkout: Checkout, report: JobReport, execution: Execution) -> str:
    advice = say("check that the project's tests pass in the environment of [[--python]]")
    if b"mesonpy" in checkout.tree.files.get("pyproject.toml", b""):
        advice = "projects of meson-python work only if their tests pass from the source files, without a build"

    if uncollected := report.lines_with("uncollected"):
        file = quote_path(uncollected[0]["uncollected"])
        why = _error_line(uncollected[0]["detail"])
        return say(f"{file} can't be imported: {why}; ", advice)
    if report.value("collected") is None:
        why = _error_line(execution.stderr.decode(errors="replace"))
        return say(f"pytest does not start: {why}; ", advice)
    if report.value("collected") == 0:
        return "pytest finds no tests; name the directory in which you run pytest"
    first = next(iter(report.lines_with("test")), {"test": "the first", "failure": "it ends pytest"})
    why = _error_line(first["failure"])
    return f"no test passes in the sandbox, which has no network: {first['test']}: {why}"


def _error_line(output: str) -> str:
    lines = [line for line in output.splitlines() if line.strip()]
    errors = [line for line in lines if line.startswith(("E ", "ERROR")) or "error: " in line]
    last = (errors or lines or ["no message"])[-1]
    return last.removeprefix("E ").strip()[:_MAX_REASON_CHARS]


def _choose_tests(function: Function, tests: Sequence[JSONObject]) -> list[JSONObject]:
    """Choose the tests that are most specific to a function, within the limits, in the order in which they ran."""
    chosen: list[int] = []
    files: set[str] = set()
    seconds = 0.0
    for index in _most_specific_first(function, tests):
        more_files = files | {_test_file(tests[index])}
        more_seconds = seconds + tests[index]["seconds"]
        if len(chosen) < MAX_TESTS and len(more_files) <= MAX_TEST_FILES and more_seconds <= MAX_TESTS_S:
            chosen.append(index)
            files = more_files
            seconds = more_seconds
    return [tests[index] for index in sorted(chosen)]


def _most_specific_first(function: Function, tests: Sequence[JSONObject]) -> list[int]:
    """The indices of the tests: first those named after the function, then those that run few other functions.

    The variants of a parametrised test are ranked behind the first variants of other tests. Doctests in the function's
    own file are excluded, because the prompt shows them.
    """
    name = _bare_name(function).strip("_").lower()
    variants = Counter[str]()
    ranks = {}
    for index, test in enumerate(tests):
        if _test_file(test) == function.module.path:
            continue
        without_parameters = test["test"].partition("[")[0]
        variants[without_parameters] += 1  # 1 for the first variant of a test, 2 for the second
        is_named_after = name in without_parameters.partition("::")[2].lower()
        ranks[index] = (not is_named_after, variants[without_parameters], len(test["functions"]))
    return sorted(ranks, key=ranks.__getitem__)


def _expected_exceptions(function: Function, number: int, tests: Sequence[JSONObject]) -> list[str]:
    """The exceptions and warnings that `tests` expect from a function. `number` is its index in the report."""
    events = (event for test in tests for event in test["exceptions"])
    raised = sorted((line, name) for raiser, line, name in events if raiser == number)
    expected = []
    for line, name in raised:
        statements = (text for first, last, text in function.definition.raises if first <= line <= last)
        # A statement such as `raise error` says less than the name of the type.
        informative = (text for text in statements if name in text or "(" in text)
        expected.append(next(informative, name))
    if any(test["expects_warning"] for test in tests):
        expected += function.definition.warns
    return list(dict.fromkeys(expected))


def _bare_name(function: Function) -> str:
    return function.definition.name.rpartition(".")[2]


def _test_file(test: JSONObject) -> str:
    return str(test["test"]).partition("::")[0]
