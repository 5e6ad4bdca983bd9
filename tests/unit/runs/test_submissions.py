"""Programs whose verdicts are published with their problems."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from halo_forge.data.audit import submissions
from halo_forge.data.audit.submissions import JudgedSubmission, SubmissionJudge
from halo_forge.errors import ToolchainError
from halo_forge.types import Language, Outcome, Problem, Sample, SampleForm, Submission, Verdict

PROBLEM = Problem("p", "Do it.", Language.PYTHON, preamble="import math")
SUBMISSION = Submission("x.py", Language.PYTHON, "source", (Outcome.ACCEPTED,))
VERDICT = Verdict("p", 0, Outcome.ACCEPTED, compiled=True)


class Toolchains:
    name, languages = "some", frozenset({Language.PYTHON, Language.C, Language.GO})

    def __init__(self) -> None:
        self.prepared: list[frozenset[Language]] = []

    def prepare(self, languages: frozenset[Language]) -> dict[str, str]:
        self.prepared.append(languages)
        if Language.GO in languages:
            raise ToolchainError("go is missing")
        return {"some": "1.0"}


def test_a_submission_is_judged_in_its_own_language_if_that_is_possible(monkeypatch: pytest.MonkeyPatch) -> None:
    verifier: Any = Toolchains()
    calls = []
    monkeypatch.setattr(submissions, "judge", lambda *arguments: calls.append(arguments) or VERDICT)
    judge = SubmissionJudge(verifier)
    for language, skipped in [
        (Language.PYTHON, ""),
        (Language.PYTHON, ""),
        (Language.C, ""),
        (Language.GO, "in Go: go is missing"),
        (Language.RUST, "in Rust, which --verifier some does not judge"),
        (None, "in another language, or in several files"),
    ]:
        submission = replace(SUBMISSION, language=language)
        assert judge.judge(PROBLEM, submission) == JudgedSubmission(submission, None if skipped else VERDICT, skipped)
    assert verifier.prepared == [{Language.PYTHON}, {Language.C}, {Language.GO}]
    in_python, sample = replace(PROBLEM, stop_at_first_failure=True), Sample("p", 0, "source", SampleForm.PROGRAM)
    in_c = replace(in_python, language=Language.C, preamble=None)
    assert calls == [(verifier, problem, sample) for problem in (in_python, in_python, in_c)]


@pytest.mark.parametrize(
    ("ours", "published", "difference", "too_slow"),
    [
        (Outcome.TIME_LIMIT, (Outcome.ACCEPTED,), "time_limit, not accepted", True),
        (Outcome.ACCEPTED, (Outcome.WRONG_ANSWER,), "accepted, not wrong_answer", False),
        (Outcome.ACCEPTED, (Outcome.WRONG_ANSWER, Outcome.TIME_LIMIT), "accepted, not rejected", True),
        (
            Outcome.RUNTIME_ERROR,
            (Outcome.WRONG_ANSWER, Outcome.TIME_LIMIT),
            "runtime_error, not wrong_answer or time_limit",
            True,
        ),
    ],
)
def test_a_disagreement_is_put_in_words(
    ours: Outcome, published: tuple[Outcome, ...], difference: str, too_slow: bool
) -> None:
    judged = JudgedSubmission(replace(SUBMISSION, expected=published), replace(VERDICT, outcome=ours))
    assert (judged.agrees, judged.difference, judged.may_be_too_slow) == (False, difference, too_slow)
