"""Tells the model what the tests call, if a prompt in prose does not. No answer could pass without the name."""

from __future__ import annotations

import keyword
import re
from typing import TYPE_CHECKING

from halo_forge._util.caching.facts import remembered
from halo_forge.answers.extract.choice import MAX_TEST_CHARS, called_by
from halo_forge.answers.extract.code import Code
from halo_forge.types import Language, Problem

if TYPE_CHECKING:
    from halo_forge.models.base import SamplingSettings

_FIRST_REVISION_WITH_NAMES = 3
_OR_A_PROGRAM = (
    " with the input as arguments, or be a program that reads from standard input and writes to standard output"
)


def name_hint(problem: Problem, settings: SamplingSettings) -> str:
    """The paragraph to append to the problem's task; empty if none is needed."""
    return "" if settings.prompt_revision < _FIRST_REVISION_WITH_NAMES else hint_for(problem)


@remembered(str)
def hint_for(problem: Problem) -> str:
    """`name_hint` in the current revision of the prompts."""
    if problem.tests is None or (problem.prompt_starts_program and problem.calls is None):
        return ""
    names = tested_names(problem)
    # Only the prompt of a program's reading has our request for one, which the likelier reading must not take away.
    offers_program = names and any(
        other.is_offered and other.prompt != problem.prompt for other in problem.other_readings
    )
    if problem.calls is not None and problem.calls.parameters:
        names = [f"{problem.calls.function}({', '.join(problem.calls.parameters)})"]
    elif not offers_program and all(_is_named(name.rpartition(".")[2], problem.prompt) for name in names):
        return ""

    request = f"\n\nYour code must define {', '.join(f'`{name}`' for name in names)}, which the tests call"
    return f"{request}{_OR_A_PROGRAM}." if offers_program else f"{request}."


def tested_names(problem: Problem) -> list[str]:
    """What an answer has to define for the tests, such as ``add`` or ``Stack.push``; empty if that is unknown."""
    if (calls := problem.calls) is not None:
        return [calls.function, *(f"{calls.function}.{method}" for method in calls.methods)]

    tests = (problem.tests or "")[:MAX_TEST_CHARS]
    entry_point = (problem.entry_point or "").replace("()", "")
    if entry_point and re.search(rf"\b(?:{re.escape(entry_point.rpartition('.')[2])}|candidate)\b", tests):
        return [entry_point]

    given = f"{problem.preamble or ''}\n{tests}"
    names = set(called_by(tests, problem.language))
    if problem.reference_program is not None:
        names &= Code(problem.reference_program, problem.language).defined
    elif problem.language is Language.PYTHON and not re.search(r"from (?!solution\b)\S+ import \*", given):
        without_solution = re.sub(r"from solution import (?:\([^)]*\)|.*)", "", given)
        names &= Code(without_solution, problem.language).undefined - set(keyword.kwlist)
    else:  # the answer's names cannot be told from those of libraries
        names = set()
    shown = {other.function for other in problem.other_readings if other.function}
    return sorted(names) or ([entry_point] if entry_point else sorted(shown))


def _is_named(name: str, prompt: str) -> bool:
    """Whether a prompt has this name as a name. In "merge two lists", "merge" is only a word."""
    if not (name.isalpha() and name.islower()):
        return re.search(rf"\b{re.escape(name)}\b", prompt) is not None
    as_code = rf"[`'\"*.]{name}\b|\b{name} ?\("
    in_words = rf"\b(?:function|method|class|called|named|it) {name}\b|\b{name} function|\b[Ww]rite {name}[.,]"
    return re.search(f"{as_code}|{in_words}", prompt) is not None
