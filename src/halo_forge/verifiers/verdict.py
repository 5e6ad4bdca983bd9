"""Calls a verifier, and makes sure that a failure of halo-forge is never counted against the sample."""

from __future__ import annotations

import logging
import os
import re
import traceback
from dataclasses import replace
from functools import partial

from halo_forge.answers.extract.infilling import with_gap_filled
from halo_forge.errors import Cancelled, ClusterLost, JudgeError, NeedsOneProcess, UnusableTests
from halo_forge.types import Anomaly, FinishReason, Match, Outcome, Problem, Sample, Verdict
from halo_forge.types.verdict import ErrorCause
from halo_forge.verifiers.base import Verifier
from halo_forge.verifiers.output_comparison import CheckerCrash
from halo_forge.verifiers.readings import verify_as_meant
from halo_forge.verifiers.references import Verify, reference_passes

_log = logging.getLogger(__name__)
_CAUSES = {UnusableTests: ErrorCause.UNUSABLE_TESTS, NeedsOneProcess: ErrorCause.NEEDS_ONE_PROCESS}
_ABOUT_CARRIAGE_RETURNS = re.compile(r"\\r|\bCR(?:LF)?\b|(?i:carriage|line end)")


def judge(verifier: Verifier, problem: Problem, sample: Sample) -> Verdict:
    """The verdict on one sample. An error on our side becomes `Outcome.JUDGE_ERROR`, never a failure of the sample.

    Raises:
        Cancelled: the run was cancelled during judging.
        ClusterLost: no sample can be judged any more.
    """

    def verify(reading: Problem, answer: Sample) -> Verdict:
        reading = _without_windows_line_ends(reading)
        return _with_requested_errors(reading, _blaming_unreadable_output(verifier.verify, reading, answer))

    try:
        if problem.fault is not None:  # the problem itself is broken
            raise JudgeError(problem.fault)
        if (unanswered := why_unanswered(problem, sample)) is not None:
            return no_verdict(sample, *unanswered)

        problem, sample = with_gap_filled(problem, sample)  # affects only fill-in-the-middle problems
        return _with_left_out_files(sample, verify_as_meant(verify, verifier, problem, sample))
    except (Cancelled, ClusterLost):
        raise
    except JudgeError as error:
        reason, cause = str(error), _CAUSES.get(type(error))
    except BaseException as error:  # may come from a plug-in, even as sys.exit(), or from a bug of ours
        _log.debug("verifier %s failed on %s #%d", verifier.name, problem.id, sample.index, exc_info=True)
        frame = traceback.extract_tb(error.__traceback__)[-1]
        location = f"{os.path.basename(frame.filename)}:{frame.lineno}"
        reason, cause = f"{type(error).__name__}: {error} ({location})", None
    return no_verdict(sample, reason, cause)


def no_verdict(sample: Sample, detail: str, cause: ErrorCause | None) -> Verdict:
    """A judge error for a sample."""
    return Verdict(sample.problem_id, sample.index, Outcome.JUDGE_ERROR, compiled=None, detail=detail, cause=cause)


def _blaming_unreadable_output(verify: Verify, problem: Problem, sample: Sample) -> Verdict:
    """The verdict of `verify`. An answer that crashes the checker is wrong if that checker accepts the reference."""
    try:
        return verify(problem, sample)
    except CheckerCrash as crash:
        if not problem.cached("_accepts_reference", partial(reference_passes, verify, problem)):
            raise
        detail = f"the reference's output can be read, but not this one; {crash}"
        return Verdict(sample.problem_id, sample.index, Outcome.WRONG_ANSWER, compiled=True, detail=detail)


def _without_windows_line_ends(problem: Problem) -> Problem:
    """The problem with LF for CRLF in its inputs, unless carriage returns matter to it."""
    has_them = any("\r" in case.stdin for case in problem.cases)
    if not has_them or problem.comparison.match is Match.EXACT or _ABOUT_CARRIAGE_RETURNS.search(problem.prompt):
        return problem
    return replace(
        problem, cases=tuple(replace(case, stdin=case.stdin.replace("\r\n", "\n")) for case in problem.cases)
    )


def why_unanswered(problem: Problem, sample: Sample) -> tuple[str, ErrorCause | None] | None:
    """Why the sample is not the model's answer to the problem, whatever its text; ``None`` if it is."""
    if sample.finish_reason is FinishReason.ERROR:
        return sample.error or "the server gave no answer", None
    if sample.finish_reason is FinishReason.NO_ANSWER:
        return "the file lists this problem without an answer; add one, and repeat the run", ErrorCause.NO_ANSWER
    if sample.finish_reason is FinishReason.FILTERED:
        what = "the server's content filter cut or withheld the answer"
        return f"{what}; relax the filter or use another provider, and repeat the run", ErrorCause.FILTERED

    # A server that had not reported its context length may reject or truncate the prompt.
    anomalies = sample.anomalies or ()
    is_cut = Anomaly.PROMPT_CUT in anomalies
    did_not_fit = is_cut or Anomaly.LOW_PROMPT_COUNT in anomalies or sample.finish_reason is FinishReason.CONTEXT
    if problem.is_long_context and did_not_fit and not problem.history:  # a later try fails, as on any problem
        return f"a prompt of about {problem.prompt_tokens:,} tokens did not fit the model's context", None
    if is_cut:
        what = "the server cut the prompt to fit its context"
        return f"{what}; give it a longer context, and repeat the run", ErrorCause.PROMPT_CUT
    return None


def _with_left_out_files(sample: Sample, verdict: Verdict) -> Verdict:
    """The verdict, with the lines that name the agent's changed files that were left out of judging."""
    if sample.episode is None or not sample.episode.left_out:
        return verdict
    return replace(verdict, detail="\n".join([verdict.detail, *sample.episode.left_out]).strip())


def _with_requested_errors(problem: Problem, verdict: Verdict) -> Verdict:
    """The verdict with `Verdict.errors` set if the problem asks for them and the sample failed, otherwise cleared.

    So a verifier need not check `Problem.wants_errors`, or report any errors.
    """
    needs_errors = problem.wants_errors and verdict.score == 0  # 0 is a failure; a judge error has no score
    errors = (verdict.errors or "") if needs_errors else None
    return verdict if errors == verdict.errors else replace(verdict, errors=errors)
