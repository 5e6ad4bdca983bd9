"""Judges an answer with the problem's own shell command, which runs in the sandbox together with the answer.

The contract is in docs/reference/tests.md. Only the exit status decides whether an answer passes. The command may
run the answer, which could then write anything that the command can write. The command's own report is therefore
used only to name the kind of failure and to count tests.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace

from halo_forge.answers.extract import Refusal, extract_program
from halo_forge.errors import JudgeError, quote
from halo_forge.sandbox.base import RESULT_FD, Command, ResourceLimits
from halo_forge.types import Execution, JSONObject, Language, Outcome, Problem, Sample, Verdict
from halo_forge.verifiers import safe_errors
from halo_forge.verifiers.base import JudgeContext, VerdictBuilder, failure
from halo_forge.verifiers.frameworks.messages import missing_names
from halo_forge.verifiers.tools.interpreter import Interpreter
from halo_forge.verifiers.tools.shell import ShellTools, is_hidden_from

NAME = "custom"
_WRAPPER_SCRIPT = 'HALO_FORGE_RESULT="/proc/self/fd/$1" exec /bin/sh -c "$2"'
_WRONG_ANSWER_STATUS = 1  # the exit status with which the command reports a wrong answer
_CANNOT_START_STATUSES = (126, 127)
_FAILURE_OUTCOMES = frozenset(Outcome) - {Outcome.ACCEPTED, Outcome.JUDGE_ERROR}


@dataclass(frozen=True, slots=True)
class CustomVerifier:
    """Judges problems that have their own test command, in any language."""

    context: JudgeContext
    tools: Callable[[Interpreter, str], ShellTools]  # returns the tools for a command
    name = NAME
    languages = frozenset(Language)

    def prepare(self, languages: frozenset[Language]) -> Mapping[str, str]:
        """Do nothing. The tools that a problem's own command needs are not known, so they can't be checked."""
        return {}

    def verify(self, problem: Problem, sample: Sample) -> Verdict:
        builder = VerdictBuilder(sample)
        if problem.custom is None:
            raise JudgeError("the problem has no 'command' for the custom verifier")
        code = extract_program(problem, sample)
        if isinstance(code, Refusal):
            return builder.build(code.outcome, compiled=False, detail=code.detail)
        limits = self._limits(problem)
        source = problem.program_of(code, sample.form)
        execution = self.context.run(self._command(problem, sample, source, limits))
        outcome, detail = _outcome(execution, limits)
        if not self.context.serves_clients:  # they must not learn what this machine has
            _refuse_hidden_parts(problem.custom.command, sample, detail)
        report = _report(execution)
        passed, total = report.get("tests_passed"), report.get("tests_total")
        if type(passed) is not int or type(total) is not int or not 0 <= passed <= total:
            passed = total = None
        if outcome in (Outcome.WRONG_ANSWER, Outcome.RUNTIME_ERROR):  # the report may name another kind of failure
            outcome = next((kind for kind in _FAILURE_OUTCOMES if kind.value == report.get("outcome")), outcome)
            detail = f"{report.get('detail', '')}\n{detail}"
        if outcome is Outcome.ACCEPTED and passed != total:
            raise JudgeError(f"the command accepts an answer that passes {passed} of {total} tests")
        if outcome is not Outcome.ACCEPTED and passed == total:  # the answer may have written that report
            passed = total = None
        compiled = outcome not in (Outcome.COMPILE_ERROR, Outcome.NO_CODE, Outcome.BAD_EDIT)
        # The command's output mixes text from the answer with text from the hidden tests, so it can't be shown.
        errors = None
        if problem.wants_errors:
            errors = safe_errors.safe_exception_text(detail, problem.program_of(sample.text))
        return builder.build(
            outcome, compiled=compiled, detail=detail, cpu_s=execution.cpu_s, passed=passed, total=total, errors=errors
        )

    def _limits(self, problem: Problem) -> ResourceLimits:
        """Limits that suffice to compile and then run the program, unless the problem sets its own."""
        # The address space is not limited: the command may start a runtime that reserves far more than it uses.
        overrides, compiler = problem.limits, self.context.compile_limits(address_space=False)
        limits = overrides.apply(self.context.limits)
        return replace(
            compiler,
            cpu_s=compiler.cpu_s + limits.cpu_s if overrides.cpu_s is None else limits.cpu_s,
            memory_mb=max(compiler.memory_mb, limits.memory_mb) if overrides.memory_mb is None else limits.memory_mb,
            output_bytes=limits.output_bytes,
            processes=compiler.processes if overrides.processes is None else overrides.processes,
        )

    def _command(self, problem: Problem, sample: Sample, code: str, limits: ResourceLimits) -> Command:
        assert problem.custom is not None
        description = {
            "id": problem.id,
            "prompt": problem.prompt,
            "language": problem.language.value,
            "entry_point": problem.entry_point,
        }
        files = {
            **problem.custom.files,
            f"solution.{problem.language.info.extension}": code,
            "answer.txt": sample.text,
            "problem.json": json.dumps(description),
        }
        python = self.context.interpreter
        tools = self.tools(python, "" if self.context.serves_clients else problem.custom.command)
        return Command(
            argv=("/bin/sh", "-c", _WRAPPER_SCRIPT, NAME, RESULT_FD, problem.custom.command),
            limits=limits,
            files={name: text.encode("utf-8", "replace") for name, text in files.items()},
            wants_result=True,
            read_only=(*python.read_only, *tools.read_only),
            env=tools.env,
        )


def _outcome(execution: Execution, limits: ResourceLimits) -> tuple[Outcome, str]:
    failed = failure(execution, limits)
    if failed is None:
        return Outcome.ACCEPTED, ""
    output = (execution.stderr + b"\n" + execution.stdout).decode(errors="replace").strip()
    if execution.exit_code in _CANNOT_START_STATUSES:
        raise JudgeError(f"the command of the problem could not be started: {output}")
    if execution.killed_by is None and execution.exit_code == _WRONG_ANSWER_STATUS:
        return Outcome.WRONG_ANSWER, output
    outcome, detail = failed
    return outcome, f"{detail}\n{execution.stdout.decode(errors='replace')}"


def _refuse_hidden_parts(command: str, sample: Sample, output: str) -> None:
    """Raise JudgeError if the command has failed for something that it would find outside the sandbox."""
    for name in sorted(missing_names(output)):
        if name not in sample.text and is_hidden_from(command, name):
            raise JudgeError(
                f"the command of the problem needs {quote(name)}, which the sandbox does not show; "
                "start it by name in the command, or put it into the problem's files"
            )


def _report(execution: Execution) -> JSONObject:
    """The command's report on the answer; empty if it is missing or not a JSON object."""
    try:
        report = json.loads(execution.result)
    except (ValueError, RecursionError):
        return {}
    return report if isinstance(report, dict) else {}
