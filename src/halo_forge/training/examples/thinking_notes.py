"""Tells the user when the answers to learn and the model's chat template disagree about thinking.

`PromptTokenizer.thinking_marks` alone decides whether the model thinks, for the plan and for the examples.
"""

from __future__ import annotations

from collections.abc import Iterator

from halo_forge.advice import say
from halo_forge.errors import pluralise
from halo_forge.models.prompts.prompt_tokenizer import PromptTokenizer
from halo_forge.training.examples.conversations import Encoded, Remark, without_empty_thinking
from halo_forge.training.teacher import Teacher
from halo_forge.types import thinking
from halo_forge.types.events import as_warning

_START_TOKENS = 48  # enough for an empty thinking block, even if each character is a token


def teacher_notes(student: PromptTokenizer, teacher: Teacher) -> Iterator[str]:
    """A note for the plan, because the options can't change once the teacher has been paid."""
    if student.thinking_marks is not None or teacher.settings.thinking is False:
        return
    dropped = "if the teacher thinks, its thinking is not learned"
    if student.prompt_choice.thinking is False:
        yield say(f"{dropped}, because the student's is switched off; [[--thinking on]] keeps it")
    else:
        yield say(
            f"{dropped}, because the student does not think; [[--teacher-option thinking=off]] saves those tokens"
        )


def data_notes(tokenizer: PromptTokenizer, data: Encoded) -> Iterator[str]:
    """Warnings about a file of answers, for a model that has a switch for thinking."""
    if (is_on := tokenizer.prompt_choice.thinking) is None:
        return
    starts = (tokenizer.whole_text(example.prompt, example.answer[:_START_TOKENS]) for example in data.examples)
    with_thinking = sum(thinking.thinks(without_empty_thinking(start)) for start in starts)
    if is_on and (without := len(data.examples) - with_thinking):
        what = f"{pluralise(without, 'example has', 'examples have')} no thinking, so the model learns to skip it"
        yield as_warning(say(f"{what}; [[--thinking off]] trains only its answers without thinking"))
    elif not is_on and (with_thinking or data.remarks[Remark.THINKING]):
        yield as_warning(say("the answers have thinking, and the model's is switched off; add [[--thinking on]]"))
