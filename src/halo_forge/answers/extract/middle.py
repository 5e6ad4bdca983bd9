"""Turns an answer that fills a gap (`Problem.suffix`) into a whole program, which any verifier can judge."""

from __future__ import annotations

from dataclasses import replace

from halo_forge.answers.extract.literals import without_literals
from halo_forge.project import PLACEHOLDER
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
    elif problem.blank is not None:
        before, after = around_body(problem)  # the whole file, of which the model saw a part
        program = before + sample.text + after
    else:
        program = problem.program_of(sample.text) + "\n}" * _closed_by_tests(problem)
    whole = replace(problem, suffix=None, prompt_is_code=False)
    return whole, replace(sample, text=program, form=SampleForm.PROGRAM)


def around_body(problem: Problem) -> tuple[str, str]:
    """The text of its file before and after the body that a repository's function lacks."""
    assert problem.project is not None
    assert problem.blank is not None
    lines = problem.project.files[problem.project.editable[0]].split("\n")
    at = next(at for at in range(problem.blank.line, len(lines)) if lines[at].strip() == PLACEHOLDER)
    # The suffix starts with the body's last line break, so that an answer need not end with one.
    return "\n".join([*lines[:at], ""]), "\n".join(["", *lines[at + 1 :]])


def _closed_by_tests(problem: Problem) -> int:
    """How many blocks of the program the tests close, as MultiPL-E's do. A whole program has to close them itself."""
    if problem.tests is None or not problem.tests.lstrip().startswith("}"):
        return 0
    masked = without_literals(problem.tests, problem.language)
    return masked.count("}") - masked.count("{")
