"""Runs a problem's tests on one function of a Python project. The function passes if all of them pass.

The tests and the answer run in two sandboxes, unless the problem sets `Problem.in_process`.
"""

from __future__ import annotations

import re
from dataclasses import dataclass, replace
from functools import partial

from halo_forge.answers.edits import edited_files
from halo_forge.answers.extract import MAX_CHARACTERS, Refusal, extract_program, strip_reasoning
from halo_forge.errors import JudgeError, pluralise
from halo_forge.sandbox.base import ResourceLimits
from halo_forge.tasks.function.jobs import Checkout, JobReport, without_tests
from halo_forge.types import Execution, JSONObject, Outcome, Problem, Sample, SampleForm, Verdict
from halo_forge.types.project import MaskedFunction, Project
from halo_forge.verifiers.base import VerdictBuilder, failure, shorten
from halo_forge.verifiers.forgery import describe_python_forgery
from halo_forge.verifiers.safe_errors import safe_exception_text
from halo_forge.verifiers.special_judge.interaction import interact

DEFAULT_CPU_S = 60.0
_MAX_NAMED_TESTS = 10
_STARTED_LINE = b'{"started": true}\n'  # the whole report of a job that has not yet parsed the answer
# The start of a SEARCH/REPLACE block, a diff, or a patch in Codex's format.
_EDIT = re.compile(r"^(?:[ \t]*+(?:<{5,9}|-{5,9}) ?SEARCH|```(?:u?diff|patch)\b|@@ |\*{3} Begin Patch)", re.M)
# Signs that a test changes or observes the state of its process: calls, fixtures, and assignments.
_SHARED_STATE = re.compile(
    r"\b(?:patch(?:\.\w+)?|seed|chdir|putenv|redirect_std\w+|assertLogs|assertWarns\w*|warns|catch_warnings|gcf|gca"
    r"|addHandler|signature|getsource|setlocale|getcontext)(?=\()"
    r"|\b(?:monkeypatch|mocker|capsys|capfd|caplog|recwarn|await|asyncio|__cause__|__context__|__traceback__"
    r"|freez\w+|time_machine|tmp_?path|tmpdir|tempfile)\b"
    r"|\b(?:environ\[[^\]]*\]|sys\.(?:std\w+|argv)|builtins\.\w+)(?= *=[^=])"
)


def answer_code(problem: Problem, sample: Sample) -> str | Refusal:
    """The code that contains the answer's function.

    If the answer is an edit, it is applied to the previous answer or, if that fails, to the original file.
    """
    project, function = project_and_function(problem)
    if sample.form is SampleForm.PROGRAM or not _EDIT.search(strip_reasoning(sample.text[:MAX_CHARACTERS]) or ""):
        return extract_program(replace(problem, entry_point=function.name.rpartition(".")[2]), sample)
    files = edited_files(problem, sample)
    if isinstance(files, Refusal) and problem.history:
        files = edited_files(replace(problem, history=()), sample)
    return files if isinstance(files, Refusal) else files[project.editable[0]]


def run_tests(checkout: Checkout, problem: Problem, code: str) -> FunctionTestRun:
    """Run the tests of a problem on the function in `code`."""
    project, function = project_and_function(problem)
    overrides = problem.limits
    limits = checkout.limits(DEFAULT_CPU_S if overrides.cpu_s is None else overrides.cpu_s, overrides.memory_mb)
    location = {"path": project.editable[0], "name": function.name, "line": function.line}
    tests = {"tests": project.expected_tests, "stop_at_first_failure": problem.stop_at_first_failure}
    if problem.in_process:
        run = checkout.context.run(checkout.command("both", limits, project, code=code, **location, **tests))
        return FunctionTestRun(problem, code, limits, run, run, JobReport.of(run), JobReport.of(run))
    answer_project = without_tests(project)
    shared_files = [path for path in answer_project.paths() if path.endswith(".py")]
    # The tests get more time, so that a hanging answer hits its limit first.
    test_limits = replace(limits, cpu_s=2 * limits.cpu_s)
    dialogue = interact(
        checkout.context,
        checkout.command("answer", limits, answer_project, code=code, shared=shared_files, **location),
        checkout.command("tests", test_limits, project, shared=shared_files, **location, **tests),
    )
    answer, tester = dialogue.program, dialogue.interactor
    return FunctionTestRun(problem, code, limits, answer, tester, JobReport.of(answer), JobReport.of(tester))


@dataclass(frozen=True, slots=True)
class FunctionTestRun:
    """One run of a problem's tests on an answer: the execution and the report of the answer and of the tests.

    `answer` and `tester` are the executions of the answer's process and of pytest's. In-process, they are the same.
    """

    problem: Problem
    code: str
    limits: ResourceLimits
    answer: Execution
    tester: Execution
    answer_report: JobReport
    tests_report: JobReport

    @property
    def cpu_s(self) -> float:
        """The CPU time of the answer and the tests together."""
        return self.answer.cpu_s + (0.0 if self.tester is self.answer else self.tester.cpu_s)

    def failures(self) -> dict[str, JSONObject]:
        """The report line of each test that did not pass, by test name. The line is empty if the test was not run."""
        lines = {str(line["test"]): line for line in self.tests_report.lines_with("test")}
        expected = project_and_function(self.problem)[0].expected_tests
        reported = {test: lines.get(test, {}) for test in expected}
        # Only an explicit "failure": null is a pass.
        return {test: line for test, line in reported.items() if "failure" not in line or line["failure"] is not None}

    def why_one_process_may_help(self) -> str | None:
        """Why the tests may fail only because they run in a separate process; ``None`` if nothing suggests that.

        The text completes a sentence that starts with "the tests", such as "use tmp_path".
        """
        if self.problem.in_process or describe_python_forgery(self.problem, self.code):
            return None
        shared_state = _SHARED_STATE.search(str(self.tests_report.value("source")))
        return None if shared_state is None else f"use {shared_state[0]}"

    def verdict(self, builder: VerdictBuilder | None = None) -> Verdict:
        """The verdict on this run. It does not check that the original function passes the tests.

        Only a model's sample needs a `builder`. Raises `JudgeError` if the answer could not be put into its file.
        """
        builder = builder or VerdictBuilder(Sample(self.problem.id, 0, ""))
        if not self.answer_report.value("parsed"):
            return self._verdict_if_not_parsed(builder)
        failures, total = self.failures(), len(project_and_function(self.problem)[0].expected_tests)
        build = partial(builder.build, compiled=True, cpu_s=self.cpu_s, passed=total - len(failures), total=total)
        for run in (self.answer, self.tester):
            if run.killed_by is not None and (limit := failure(run, self.limits)):
                outcome, how = limit
                return build(outcome, detail=f"the tests {how}", errors=f"The tests {how}.", passed=0)
        # "gone" says how the answer's process stopped responding. The line with "status" is written after pytest ends.
        if self.tests_report.value("gone") or not self.tests_report.lines_with("status"):
            outcome, how = failure(self.answer, self.limits) or (Outcome.RUNTIME_ERROR, "exit status 0")
            errors = "The process ended before the tests did."
            what = self.tests_report.value("gone") or "ended its process"
            return build(outcome, detail=f"the answer {what}: {how}", errors=errors, passed=0)
        if not failures:
            return build(Outcome.ACCEPTED)
        heading = f"{len(failures)} of {pluralise(total, 'test')} did not pass"
        name, first_failure = next(((name, line) for name, line in failures.items() if line), ("", {}))
        if not first_failure:  # no test ran, for example because importing the tests already calls the function
            detail = str(self.tests_report.value("detail") or self.tester.stderr.decode(errors="replace"))
            errors = f"The tests can't be imported.\n{self._safe_exception(detail)}"
            return build(Outcome.RUNTIME_ERROR, detail=f"{heading}, and none was run\n{detail}", errors=errors)
        exception_text = str(first_failure.get("raised") or "")
        outcome = Outcome.RUNTIME_ERROR if exception_text else Outcome.WRONG_ANSWER
        # Leave out the parameters in test names, because they reveal inputs and expected values.
        names = dict.fromkeys(test.partition("[")[0] for test, line in failures.items() if line)
        return build(
            Outcome.MEMORY_LIMIT if exception_text.startswith("MemoryError") else outcome,
            detail=f"{heading}\n{name}: {exception_text or first_failure.get('failure')}",
            errors="\n".join([f"{heading}:", *list(names)[:_MAX_NAMED_TESTS], self._safe_exception(exception_text)]),
        )

    def _verdict_if_not_parsed(self, builder: VerdictBuilder) -> Verdict:
        outcome, detail = self.answer_report.value("refused"), str(self.answer_report.value("detail"))
        is_refused = outcome in (Outcome.NO_CODE, Outcome.COMPILE_ERROR)
        if not is_refused and len(self.answer.result) > len(_STARTED_LINE):
            return builder.build(Outcome.RUNTIME_ERROR, compiled=True, detail="the answer overwrote the tests' report")
        if outcome is None and self.answer.killed_by is not None:
            outcome, detail = Outcome.COMPILE_ERROR, "the source is too much for the parser"
        elif not is_refused:
            raise JudgeError(
                shorten(f"the answer could not be put into its file: {self.answer.stderr.decode(errors='replace')}")
            )
        return builder.build(Outcome(outcome), compiled=False, detail=detail, errors=detail)

    def _safe_exception(self, text: str) -> str:
        return safe_exception_text(text, f"{self.problem.prompt}\n{self.code}")


def project_and_function(problem: Problem) -> tuple[Project, MaskedFunction]:
    assert problem.project is not None
    assert problem.blank is not None
    return problem.project, problem.blank
