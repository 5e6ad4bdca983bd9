"""Reads the report that the tests' process (the tester) wrote in the sandbox, and turns it into a verdict."""

from __future__ import annotations

import json
from contextlib import suppress
from typing import NamedTuple

from halo_forge.advice import say
from halo_forge.errors import JudgeError, UnusableTests
from halo_forge.sandbox.base import ResourceLimits
from halo_forge.types import Execution, JSONObject, KilledBy, Outcome, Verdict
from halo_forge.verifiers.base import SIGKILL, SIGXCPU, VerdictBuilder, failure, with_process_limit

RAISE_LIMITS = say("give more with [[--memory-limit]] or [[--time-limit]]")
_FAILURE_OUTCOMES = (Outcome.WRONG_ANSWER, Outcome.RUNTIME_ERROR, Outcome.MEMORY_LIMIT)  # trusted without the nonce


class SuiteRun(NamedTuple):
    """The verdict on a run of a suite, and the tester's report from which it was made."""

    verdict: Verdict
    report: JSONObject


def read_report(result: bytes, nonce: str | None) -> JSONObject:
    """The tester's report, merged from the JSON lines that it wrote.

    If there is a `nonce`, the solution could write to the report too. Then only the tester's last line, which carries
    the nonce (under the key ``word``), can report a pass or an error in the tests themselves. And only the first
    line, while it has the nonce, can report that the solution has not run.
    """
    report: JSONObject = {}
    if nonce is None:
        for entry in json.loads((b"[%s]" % b",".join(result.splitlines())).decode()):
            report |= entry
        return report
    for line in result.splitlines():
        with suppress(ValueError, TypeError, RecursionError):
            report |= json.loads(line)
        if report.get("word") == nonce:
            break
    else:  # the tester did not finish, so only a failure is believed
        if report.get("outcome") not in _FAILURE_OUTCOMES:
            report.pop("outcome", None)
        report |= {"by_end": False, "did_not_start": False, "signal": None, "detail": str(report.get("detail", ""))}
    report["parsed"] = report.get("starting") != nonce
    # The solution may have written counts of any type.
    return {key: value for key, value in report.items() if key not in ("passed", "total") or type(value) is int}


def suite_verdict(execution: Execution, report: JSONObject, limits: ResourceLimits, builder: VerdictBuilder) -> Verdict:
    """The verdict on a run of a suite; `inside.record` writes the keys of `report`."""
    if report.get("outcome") == Outcome.JUDGE_ERROR:
        raise UnusableTests(report["detail"])
    if report.get("parsed") is not True:
        reason = why_not_parsed(execution, limits)
        if report.get("importing"):  # the run ended while the tests or their runner were loaded
            raise JudgeError(f"the tests could not import {report['importing']} ({reason.strip()}); " + RAISE_LIMITS)
        return builder.build(Outcome.COMPILE_ERROR, compiled=False, detail=report.get("detail") or reason)
    outcome, detail = _suite_outcome(report, execution, limits)
    total = max(report.get("total", 1), 1)
    passed = total
    if outcome is not Outcome.ACCEPTED:  # then at least one test failed, whatever the report says
        passed = max(min(report.get("passed", 0), total - 1), 0)
    return builder.build(outcome, compiled=True, detail=detail, cpu_s=execution.cpu_s, passed=passed, total=total)


def why_not_parsed(execution: Execution, limits: ResourceLimits) -> str:
    """Why a run ended before the source was parsed, for cases in which the parser gave no message.

    Parsing uses CPU time, so a run that ended at the wall-clock limit instead points to an overloaded machine.
    """
    if execution.killed_by is KilledBy.WALL:
        raise JudgeError(f"python had not read the source after {execution.wall_s:.0f} s; is the machine overloaded?")
    failed = failure(execution, limits)
    return failed[1] if failed else "the source does not parse"


def _suite_outcome(report: JSONObject, execution: Execution, limits: ResourceLimits) -> tuple[Outcome, str]:
    """The outcome of a suite: the first failure that the tester reported, even if the run was killed afterwards."""
    outcome = Outcome(report["outcome"]) if "outcome" in report else None
    is_killed = execution.killed_by is not None
    # The kernel kills the solution at its CPU time limit if halo-forge is late to do it. The tester can't distinguish
    # this from a crash. "by_end" says that the first failure was the end of the solution's process.
    hit_kernel_cpu_limit = (
        execution.killed_by is KilledBy.CPU and report.get("by_end") is True and report["signal"] in (SIGXCPU, SIGKILL)
    )
    if outcome is None or hit_kernel_cpu_limit or (outcome is Outcome.ACCEPTED and is_killed):
        return failure(execution, limits) or (Outcome.RUNTIME_ERROR, "the solution ended the tests")
    if outcome is Outcome.ACCEPTED:
        return outcome, ""
    detail = f"{report['detail']}\n{execution.stderr.decode(errors='replace')}"
    return outcome, with_process_limit(detail, execution, limits)
