"""Turns a fill-in-the-middle answer into a whole program, which any verifier can judge.

Such a problem has code before the gap (`Problem.prompt`) and after it (`Problem.suffix`).
"""

from __future__ import annotations

from dataclasses import replace

from halo_forge.answers.extract.literals import without_literals
from halo_forge.types import FinishReason, Problem, Sample, SampleForm

_UNANSWERED = (FinishReason.CONTEXT, FinishReason.REFUSED, FinishReason.FILTERED)


def with_gap_filled(problem: Problem, sample: Sample) -> tuple[Problem, Sample]:
    """A problem without a gap, and the program of prefix, answer and suffix. Any other problem stays as it is.

    Nothing is stripped or extracted, and an empty answer is an answer.
    """
    if problem.suffix is None:
        return problem, sample
    if sample.finish_reason in _UNANSWERED:
        program = ""  # an empty gap may pass, but the model has not chosen it
    elif sample.form is SampleForm.PROGRAM:
        program = sample.text
    else:
        program = problem.program_of(sample.text) + "\n}" * _closed_by_tests(problem)
    whole = replace(problem, suffix=None, prompt_is_code=False)
    return whole, replace(sample, text=program, form=SampleForm.PROGRAM)


def _closed_by_tests(problem: Problem) -> int:
    """How many blocks of the program the tests close, as MultiPL-E's do. A whole program has to close them itself."""
    if problem.tests is None or not problem.tests.lstrip().startswith("}"):
        return 0
    masked = without_literals(problem.tests, problem.language)
    return masked.count("}") - masked.count("{")
