"""Turns a fill-in-the-middle answer into a whole program, which any verifier can judge.

Such a problem has code before the gap (`Problem.prompt`) and after it (`Problem.suffix`).
"""

from __future__ import annotations

from dataclasses import replace

from halo_forge.answers.extract.literals import without_literals
from halo_forge.types import FinishReason, Problem, Sample, SampleForm

_UNANSWERED = (FinishReason.CONTEXT, FinishReason.REFUSED, FinishReason.FILTERED)


def with_gap_filled(problem: Problem, sample: Sample) -> tuple[Problem, Sample]:
    """Join prefix, answer and suffix into one program, and drop the problem's suffix. Other problems are unchanged.

    Nothing is stripped or extracted, and an empty answer is valid.
    """
    if problem.suffix is None:
        return problem, sample
    if sample.finish_reason in _UNANSWERED:
        program = ""  # leaving the gap empty might pass the tests, but the model gave no answer
    elif sample.form is SampleForm.PROGRAM:
        program = sample.text
    else:
        program = problem.program_of(sample.text) + "\n}" * _braces_closed_by_tests(problem)
    whole = replace(problem, suffix=None, prompt_is_code=False)
    return whole, replace(sample, text=program, form=SampleForm.PROGRAM)


def _braces_closed_by_tests(problem: Problem) -> int:
    """How many blocks of the program the tests close, as MultiPL-E's do. A whole program has to close them itself."""
    if problem.tests is None or not problem.tests.lstrip().startswith("}"):
        return 0
    masked = without_literals(problem.tests, problem.language)
    return masked.count("}") - masked.count("{")
