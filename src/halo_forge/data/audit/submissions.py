"""For ``data check``: judges the programs that a problem set publishes with verdicts, and compares the verdicts."""

from __future__ import annotations

import threading
from dataclasses import dataclass, replace
from functools import cache

from halo_forge.errors import ToolchainError
from halo_forge.types import Language, Outcome, Problem, Sample, SampleForm, Submission, Verdict
from halo_forge.verifiers.base import Verifier
from halo_forge.verifiers.verdict import judge


@dataclass(frozen=True, slots=True)
class JudgedSubmission:
    """A submission with the verdict that halo-forge gave it."""

    submission: Submission
    verdict: Verdict | None = None  # None if it was not run; `skipped` says why
    skipped: str = ""

    @property
    def agrees(self) -> bool:
        """Whether our verdict is one of the published outcomes for this submission."""
        return self.verdict is not None and self.verdict.outcome in self.submission.expected

    @property
    def may_be_too_slow(self) -> bool:
        """Whether our verdict is a time limit, or the published outcomes include one."""
        timed_out = self.verdict is not None and self.verdict.outcome is Outcome.TIME_LIMIT
        return timed_out or Outcome.TIME_LIMIT in self.submission.expected

    @property
    def difference(self) -> str:
        """Our outcome against the published one, as text, such as ``time_limit, not accepted``."""
        assert self.verdict is not None
        expected = self.submission.expected
        if self.verdict.passed and {Outcome.WRONG_ANSWER, Outcome.TIME_LIMIT} <= set(expected):
            return "accepted, not rejected"  # the set allows several kinds of failure
        return f"{self.verdict.outcome}, not {' or '.join(expected)}"


class SubmissionJudge:
    """Judges each submission in its own language. Safe to use from several threads at once."""

    def __init__(self, verifier: Verifier) -> None:
        self._verifier = verifier
        self._lock = threading.Lock()
        self._prepare_once = cache(self._prepare_language)

    def judge(self, problem: Problem, submission: Submission) -> JudgedSubmission:
        """Judge a submission. Its verdict is that of the first case that fails."""
        if submission.language is None:
            return JudgedSubmission(submission, skipped="in another language, or in several files")
        if isinstance(skip_reason := self.tools(submission.language), str):
            return JudgedSubmission(submission, skipped=skip_reason)
        preamble = problem.preamble if submission.language is problem.language else None
        adapted = replace(problem, language=submission.language, preamble=preamble, stop_at_first_failure=True)
        verdict = judge(self._verifier, adapted, Sample(problem.id, 0, submission.source, SampleForm.PROGRAM))
        return JudgedSubmission(submission, verdict)

    def tools(self, language: Language) -> dict[str, str] | str:
        """The versions of the tools that judge a language, or why it can't be judged."""
        with self._lock:
            return self._prepare_once(language)

    def _prepare_language(self, language: Language) -> dict[str, str] | str:
        if language not in self._verifier.languages:
            return f"in {language.info.title}, which --verifier {self._verifier.name} does not judge"
        try:
            return dict(self._verifier.prepare(frozenset({language})))
        except ToolchainError as error:
            return f"in {language.info.title}: {error}"
