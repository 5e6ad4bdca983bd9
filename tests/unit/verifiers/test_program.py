"""What is refused before any tool sees it."""

from __future__ import annotations

import pytest

from halo_forge.answers.extract import MAX_CHARACTERS, Refusal, extract_program
from halo_forge.types import Language, Outcome, Problem, Sample, SampleForm

LINE = "x = 1\n"


def answered(text: str, form: SampleForm, language: Language = Language.PYTHON) -> str | Refusal:
    return extract_program(Problem("p", "", language), Sample("p", 0, text, form))


@pytest.mark.parametrize("form", SampleForm)
@pytest.mark.parametrize("language", Language)
def test_answers_beyond_the_cap_are_refused(form: SampleForm, language: Language) -> None:
    """Were they looked at, there would be code in them, or none."""
    refused = answered("x" * (MAX_CHARACTERS + 1), form, language)
    words = f"the source has {MAX_CHARACTERS + 1} characters; more than {MAX_CHARACTERS} are not looked at"
    assert refused == Refusal(Outcome.COMPILE_ERROR, words)


@pytest.mark.extended
@pytest.mark.parametrize("form", SampleForm)
def test_the_cap_itself_is_allowed(form: SampleForm) -> None:
    text = LINE + "#" * (MAX_CHARACTERS - len(LINE))
    assert answered(text, form) == text


def test_a_solution_is_cut_out_and_a_completion_ends_at_a_fence() -> None:
    answer = f"Here it is:\n```python\n{LINE}```\n"
    assert answered(answer, SampleForm.SOLUTION) == LINE
    assert answered(f"{LINE}```\nThat is all.", SampleForm.COMPLETION) == LINE
    assert answered("Sorry.", SampleForm.SOLUTION) == Refusal(Outcome.NO_CODE, "no code in the answer")
    assert answered("", SampleForm.COMPLETION) == ""


def test_a_completion_ends_with_its_text() -> None:
    """What a model went on with behind the token is another text."""
    answer = "    return 1\n<|endoftext|>def f():\n    return 2\n"
    assert answered(answer, SampleForm.COMPLETION) == "    return 1\n"
    quoting = '    return s.split("<|endoftext|>")[0]\n'
    assert answered(quoting, SampleForm.COMPLETION) == quoting
