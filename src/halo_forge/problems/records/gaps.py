"""Reads the key ``suffix``, which makes the answer fill a gap in a program (fill-in-the-middle), in any format."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import replace

from halo_forge._util.readers.files import Record, Source
from halo_forge.errors import UserError, quote
from halo_forge.types import JSONObject, Problem, SampleForm

GAP = "<FILL_ME>"  # stands for the answer where a problem is shown
_TEMPLATE_START = re.compile(r"\s*(?:<[^<>\s]{0,3}(?:fim|code_prefix)[^<>\s]*>|<PRE>|\[SUFFIX\])")  # <|fim_prefix|>


def with_suffix(problem: Problem, suffix: str, record: Record, source: Source) -> Problem:
    """Turn a problem into a fill-in-the-middle one. Problems with the same `Problem.concept` form a group."""
    if token := _TEMPLATE_START.match(problem.prompt):  # a trainer may pass the templated prompt to a reward function
        raise source.invalid(
            f"'prompt' starts with {quote(token[0])}; put the plain code before the gap in 'prefix'", record
        )
    return replace(
        problem,
        suffix=suffix,
        prompt_is_code=True,
        prompt_seems_code=False,
        solution_form=SampleForm.COMPLETION,
        group=problem.concept,
    )


def prefix_as_prompt(data: JSONObject) -> dict[str, str]:
    """For `Format.renamed`: in a record with a ``suffix``, the key ``prefix`` is the prompt."""
    has_both = isinstance(data.get("prefix"), str) and isinstance(data.get("suffix"), str)
    return {"prefix": "prompt"} if has_both else {}


def prompt_for_display(problem: Problem) -> str:
    """The prompt as reports show it. A fill-in-the-middle prompt is followed by `GAP` and the suffix."""
    return problem.prompt if problem.suffix is None else GAP.join((problem.prompt, problem.suffix))


def reject_infilling_problems(problems: Iterable[Problem], what: str) -> None:
    """Raise `UserError` if any problem is fill-in-the-middle. `what` names the feature that does not support it."""
    if (first := next((problem for problem in problems if problem.suffix is not None), None)) is not None:
        raise UserError(what, f" is not for fill-in-the-middle, and problem {quote(first.id)} has a suffix")
