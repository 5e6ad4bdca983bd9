"""Judges Python, either as a program whose output is compared or as a module that a test suite calls.

The interpreter is the one that runs halo-forge, with numpy as its only package, unless ``--python`` names another.
Other installed packages are not visible in the strict sandbox, so a verdict does not depend on the machine. String
hashes are the same in every run, so it does not depend on chance either. "Compiled" means that the source parses.
`halo_forge.verifiers.inside.judging` explains how a suite is protected from the solution, and
`halo_forge.verifiers.inside.in_process` how much of that protection remains if both run in one process.
`processes` chooses between the two for each problem, and `two_passes` combines them for training.
"""

from __future__ import annotations

import json
import re
import secrets
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import replace
from functools import cached_property, partial
from importlib.metadata import PackageNotFoundError, version

from halo_forge._util.caching.lru import LruCache
from halo_forge.answers.extract import Refusal, extract_program
from halo_forge.answers.extract.examples import without_examples
from halo_forge.errors import JudgeError, ToolchainError, UnusableTests, last_line
from halo_forge.sandbox.base import PAYLOAD_FD, RESULT_FD, Command, ResourceLimits
from halo_forge.sandbox.disturbances import OUTSIDE_SIGNALS
from halo_forge.types import (
    Case,
    Execution,
    Framework,
    JSONObject,
    Language,
    LimitOverrides,
    Outcome,
    Problem,
    Sample,
    SampleForm,
    TestStyle,
    Verdict,
)
from halo_forge.verifiers import safe_errors
from halo_forge.verifiers.base import JudgeContext, VerdictBuilder, shorten
from halo_forge.verifiers.forgery import describe_python_forgery
from halo_forge.verifiers.output_comparison import run_cases
from halo_forge.verifiers.python.batches import PARSED, run_in_batches
from halo_forge.verifiers.python.harness import with_harness
from halo_forge.verifiers.python.idle_lines import repaired_tests
from halo_forge.verifiers.python.in_function import in_function
from halo_forge.verifiers.python.processes import runs_in_process
from halo_forge.verifiers.python.reports import RAISE_LIMITS, SuiteRun, read_report, suite_verdict, why_not_parsed
from halo_forge.verifiers.python.suites import compile_suite, framework_of, skip_asserts, suite_fields
from halo_forge.verifiers.python.two_passes import judge_in_two_passes
from halo_forge.verifiers.references import reference_passes
from halo_forge.verifiers.special_judge import checker_of, judge_interactive
from halo_forge.verifiers.tools.interpreter import own_interpreter_with_numpy
from halo_forge.verifiers.tools.shipped import pytest_packages

_IN_PREAMBLE = b"started preamble"  # the result of a run that ended in the problem's preamble
_PREAMBLE_FILE = "preamble.py"
_MAX_WAITING_S = 60.0
_FRAMEWORK_START_S = 0.5  # added to the CPU limit, because pytest needs about 0.35 s for an empty suite
_SUITE_STYLES = frozenset({TestStyle.ASSERTS, TestStyle.PYTEST, TestStyle.UNITTEST})
_SELF_TESTS = (
    Problem("self-test", "", Language.PYTHON, cases=(Case("", "ready\n"),)),
    Problem("self-test", "", Language.PYTHON, tests="assert ready() == 'ready'", entry_point="ready"),
)
_SELF_TEST_SOLUTION = "def ready():\n    return 'ready'\nif __name__ == '__main__':\n    print(ready())\n"
_NP = re.compile(r"np\.(?<!\wnp\.)")  # tests may use it without an import; see `inside.names`


class _SyntaxError(Exception):
    """The source is not valid Python; the message says why."""


class PythonVerifier:
    """Judges Python."""

    name = "python"
    languages = frozenset({Language.PYTHON})

    def __init__(self, context: JudgeContext) -> None:
        self._context = context
        self._python = context.interpreter
        self._zygote = self._python.zygote
        self._compile_in_sandbox_cached = LruCache(self._compile_in_sandbox)

    def prepare(self, languages: frozenset[Language]) -> Mapping[str, str]:
        sample = Sample("self-test", 0, _SELF_TEST_SOLUTION)
        try:
            with ThreadPoolExecutor(len(_SELF_TESTS)) as pool:  # start two zygotes at the same time
                verdicts = list(pool.map(self.verify, _SELF_TESTS, (sample,) * len(_SELF_TESTS)))
        except JudgeError as error:
            raise ToolchainError(f"python does not work in the sandbox: {error}") from error
        for verdict in verdicts:
            if not verdict.passed:
                raise ToolchainError(f"python fails on a small correct program: {verdict.detail}")
        versions = {"python": f"Python {self._python.version}"}
        if self._python.packages is None:
            with suppress(PackageNotFoundError):  # only pytest suites need it; judging one reports that it is missing
                versions["pytest"] = f"pytest {version('pytest')}"
        return versions

    def verify(self, problem: Problem, sample: Sample) -> Verdict:
        builder = VerdictBuilder(sample)
        code = extract_program(problem, sample)
        if isinstance(code, Refusal):
            return builder.build(code.outcome, compiled=False, detail=code.detail)

        wants_numpy = self._context.python is None and _mentions_numpy(problem, code, sample.form)
        return (self._with_numpy if wants_numpy else self)._judge(problem, code, builder)

    @cached_property
    def _with_numpy(self) -> PythonVerifier:
        """A verifier whose Python has numpy, or this one if that numpy does not work in the sandbox.

        Only code that mentions numpy gets it, so all other code keeps its speed and its limit on the address space.
        """
        verifier = PythonVerifier(replace(self._context, python=own_interpreter_with_numpy()))
        roomy = replace(_SELF_TESTS[0], limits=LimitOverrides(cpu_s=60, memory_mb=1024))
        works = verifier.verify(roomy, Sample(roomy.id, 0, "import numpy\nprint('ready')", SampleForm.PROGRAM)).passed
        return verifier if works else self

    def _judge(self, problem: Problem, code: str, builder: VerdictBuilder) -> Verdict:
        sample = builder.sample
        if problem.test_style not in _SUITE_STYLES:
            return self._judge_whole_program(problem, problem.program_of(code, sample.form), builder)

        problem = with_harness(self._without_idle_lines(problem))
        if sample.form is not SampleForm.PROGRAM:
            code = without_examples(problem, code)
        if not runs_in_process(problem):
            return self._judge_tests(problem, code, builder).verdict
        if problem.in_process or not problem.for_training:
            return self._judge_tests(replace(problem, in_process=True), code, builder).verdict
        return judge_in_two_passes(problem, code, partial(self._judge_tests, code=code, builder=builder), self.verify)

    def _without_idle_lines(self, problem: Problem) -> Problem:
        """The problem with assertions in place of its bare comparisons, unless published scores rest on its tests."""
        if problem.has_fixed_standard or problem.calls is not None or problem.tests is None:
            return problem
        if (tests := repaired_tests(problem)) == problem.tests:
            return problem

        # Such a line has never failed, so its author has not noticed if it is wrong.
        repaired = replace(problem, tests=tests)
        is_right = problem.solution is None or problem.cached(
            "_idle_lines_hold", partial(reference_passes, self.verify, repaired)
        )
        return repaired if is_right else problem

    def _judge_whole_program(self, problem: Problem, source: str, builder: VerdictBuilder) -> Verdict:
        verdict = self._judge_program(problem, source, builder)
        may_pass_there = verdict.outcome is Outcome.TIME_LIMIT and problem.is_of_livecodebench
        if not may_pass_there or (faster := in_function(source)) is None:
            return verdict
        again = self._judge_program(problem, faster, builder)
        return again if again.passed else verdict

    def _judge_tests(self, problem: Problem, code: str, builder: VerdictBuilder) -> SuiteRun:
        judge = self._judge_test_by_test if problem.limit_per_test else self._judge_suite
        return judge(problem, code, builder)

    def _judge_test_by_test(self, problem: Problem, code: str, builder: VerdictBuilder) -> SuiteRun:
        """Judge a suite whose time limit applies to each test.

        All tests first run together under one limit. If a test hits the limit, a new run with a fresh limit starts at
        that test. If it was already the first test of its run, it had the full limit, so it fails.
        """
        tests, passed, cpu_s = str(problem.tests), 0, 0.0
        while True:
            remaining_problem = replace(problem, tests=skip_asserts(tests, passed))
            verdict, report = self._judge_suite(remaining_problem, code, builder)
            if verdict.tests_passed is None or verdict.tests_total is None:  # the answer does not parse
                return SuiteRun(verdict, report)
            cpu_s += 0.0 if verdict.cpu_s is None else verdict.cpu_s
            total = passed + verdict.tests_total
            passed += verdict.tests_passed
            whole = replace(verdict, tests_passed=passed, tests_total=total, cpu_s=cpu_s)
            if verdict.outcome is not Outcome.TIME_LIMIT:
                return SuiteRun(whole, report)
            if verdict.tests_passed == 0:  # the first test of this run used up the whole limit
                detail = f"test {passed + 1} of {total}: {verdict.detail}"
                return SuiteRun(replace(whole, detail=detail), report)

    def _judge_suite(self, problem: Problem, code: str, builder: VerdictBuilder) -> SuiteRun:
        """Judge an answer with a test suite, which runs in the answer's process if `Problem.in_process` is true."""
        run = self._judge_once(problem, code, builder)
        if run.verdict.passed or not run.report.get("names_clash"):
            return run

        # Tests may replace a name of the answer on purpose or by accident, and their text does not say which.
        with suppress(JudgeError):
            separate = self._judge_once(problem, code, builder, separates_names=True)
            if (separate.verdict.tests_passed or 0) > (run.verdict.tests_passed or 0):
                return separate
        return run

    def _judge_once(
        self, problem: Problem, code: str, builder: VerdictBuilder, *, separates_names: bool = False
    ) -> SuiteRun:
        execution, report, limits = self._run_suite(problem, builder.sample.form, code, separates_names)
        if execution.killed_by is None and report.get("signal") in OUTSIDE_SIGNALS:  # only the tester has seen it
            execution, report, limits = self._run_suite(problem, builder.sample.form, code, separates_names)
        if report.get("did_not_start"):
            raise UnusableTests(f"the tests can't be used: {report['detail']}")

        verdict = suite_verdict(execution, report, limits, builder)
        if problem.in_process and verdict.tests_passed and (forgery := describe_python_forgery(problem, code)):
            verdict = replace(verdict, outcome=Outcome.WRONG_ANSWER, detail=forgery, tests_passed=0)
        if problem.wants_errors and not verdict.passed:
            verdict = replace(verdict, errors=self._suite_errors(problem, code, verdict, report, builder))
        return SuiteRun(verdict, report)

    def _suite_errors(
        self, problem: Problem, code: str, verdict: Verdict, report: JSONObject, builder: VerdictBuilder
    ) -> str | None:
        """What the model may be told about its failure, for `Verdict.errors`."""
        if verdict.outcome is not Outcome.COMPILE_ERROR:
            test, line = str(report.get("test", "")), str(report.get("line", ""))
            exception = str(report.get("exception", verdict.detail.partition("\n")[0]))
            return safe_errors.suite_error_text(problem, code, test=test, line=line, exception=exception)
        if not problem.in_process:
            return verdict.detail
        # Parse the answer again without the tests, because an in-process answer can forge the report.
        source = problem.program_of(code, builder.sample.form)
        return self._judge_program(replace(problem, tests=None, cases=()), source, builder).errors

    def _run_suite(
        self, problem: Problem, form: SampleForm, code: str, separates_names: bool
    ) -> tuple[Execution, JSONObject, ResourceLimits]:
        prompt = problem.given_code(form)
        suite_texts = (problem.tests, prompt, problem.entry_point, problem.preamble)
        framework = problem.framework
        if framework is Framework.ASSERTS:  # the default, so the tests may still turn out to need pytest or unittest
            framework = framework_of(str(problem.tests), problem.entry_point)
        bytecode, is_repeatable = b"", False  # without bytecode, the tester compiles the suite itself
        if framework is Framework.ASSERTS:
            bytecode, is_repeatable = compile_suite(*suite_texts, self._python.directories)
            if bytecode and not self._python.shares_bytecode:
                bytecode = self._compile_in_sandbox_cached(*suite_texts)
        nonce = secrets.token_hex(16) if problem.in_process else None
        payload = {**suite_fields(*suite_texts), "code": code, "form": form, "framework": framework, "word": nonce}
        payload["stop_at_first_failure"] = problem.stop_at_first_failure
        payload["separates_names"] = separates_names
        attachment = self._pytest_attachment() if framework is Framework.PYTEST else bytecode
        limits = self._limits(problem, f"{code}{problem.tests}")
        if framework is not Framework.ASSERTS:
            limits = replace(limits, cpu_s=limits.cpu_s + _FRAMEWORK_START_S)
        if problem.in_process:
            # Suites with threads and sockets often wait forever for a wrong answer, and some have limits of minutes.
            limits = replace(limits, wall_limit_s=min(limits.wall_s, limits.cpu_s + _MAX_WAITING_S))
        zygote = self._zygote if bytecode else None  # its forks can run only precompiled suites
        if problem.in_process and framework is Framework.UNITTEST:
            zygote = self._python.compiler
        arguments = ("in-process" if problem.in_process else "suite", PAYLOAD_FD, RESULT_FD)
        command = self._python.command(arguments, limits, zygote, json.dumps(payload).encode() + b"\n" + attachment)
        # One tester can serve many samples (`inside.serving`).
        if bytecode and is_repeatable and not problem.in_process:
            command = replace(command, uses_server=True)
        execution = self._run(replace(command, shares_result=True) if problem.in_process else command)
        return execution, read_report(execution.result, nonce), limits

    def _compile_in_sandbox(self, *parts: str | None) -> bytes:
        """Compile a suite with the sandbox's Python; empty if that fails, so the tester compiles it for each sample."""
        payload = json.dumps(suite_fields(*parts)).encode()
        arguments, limits = ("compile", PAYLOAD_FD, RESULT_FD), self._context.compile_limits()
        try:
            compiled = self._run(self._python.command(arguments, limits, self._python.compiler, payload))
        except JudgeError:
            return b""
        return compiled.result if compiled.exit_code == 0 else b""

    def _pytest_attachment(self) -> bytes:
        """The packed pytest to send to the tester; empty if pytest is installed in the ``--python`` environment."""
        if self._python.packages is None:
            return pytest_packages()
        if "pytest" not in self._python.packages:
            install = f"{self._python.executable} -m pip install pytest"
            raise JudgeError(f"the tests need pytest, which is not installed; run: {install}")
        return b""

    def program_command(self, problem: Problem, source: str, mode: str = "run") -> Command:
        """The command that runs `source` as a program, or that only parses it if `mode` is ``parse``."""
        files = {"main.py": source.encode("utf-8", "surrogatepass"), _PREAMBLE_FILE: (problem.preamble or "").encode()}
        arguments = (mode, RESULT_FD, "main.py", _PREAMBLE_FILE)
        command = self._python.command(arguments, self._limits(problem, source), self._zygote)
        return replace(command, files={**command.files, **files})

    def _judge_program(self, problem: Problem, source: str, builder: VerdictBuilder) -> Verdict:
        runs_cases = bool(problem.cases) and problem.interactor is None
        command = self.program_command(problem, source, "run" if runs_cases else "parse")
        limits = command.limits

        def run(case: Case) -> Execution:
            execution = self._run(replace(command, stdin=case.stdin.encode("utf-8", "surrogatepass")))
            if execution.result == PARSED:
                return execution
            reason = why_not_parsed(execution, limits)
            if execution.result == _IN_PREAMBLE:
                raise UnusableTests(f"the tests can't be used: the preamble fails: {last_line(reason.encode())}")
            raise _SyntaxError(execution.stderr.decode(errors="replace").strip() or reason)

        try:
            if runs_cases:
                batch = self.program_command(problem, source, "batch")
                runs = run_in_batches(problem, source, batch, self._context.run, run)
                return run_cases(problem, limits, runs, builder, checker_of(self._context, problem))
            run(Case("", ""))  # only parses the source
        except _SyntaxError as error:
            return builder.build(Outcome.COMPILE_ERROR, compiled=False, detail=str(error), errors=str(error))
        if problem.test_style is TestStyle.INTERACTIVE:
            return judge_interactive(self._context, problem, self.program_command(problem, source), builder)
        return builder.build(Outcome.ACCEPTED, compiled=True, detail="parsed; there is nothing to compare with")

    def _limits(self, problem: Problem, source: str) -> ResourceLimits:
        # Installed packages often start threads or reserve unused memory, so with them the address space is unlimited.
        return self._context.run_limits(problem, source, address_space=not self._python.directories)

    def _run(self, command: Command) -> Execution:
        execution = self._context.run(command)
        if execution.result:  # our programs write one before they read the answer
            return execution
        if execution.killed_by is None:
            raise JudgeError(f"python did not start in the sandbox: {shorten(execution.failure_reason)}")
        raise JudgeError(f"python did not start ({why_not_parsed(execution, command.limits)}); " + RAISE_LIMITS)


def _mentions_numpy(problem: Problem, code: str, form: SampleForm) -> bool:
    texts = (code, problem.tests, problem.preamble, problem.given_code(form), problem.suffix)
    return any("numpy" in text for text in texts if text) or _NP.search(problem.tests or "") is not None
