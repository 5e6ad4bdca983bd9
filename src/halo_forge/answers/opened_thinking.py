"""Puts back the mark with which a chat template has opened the thinking, so that `thinking.read` needs only the text.

Many templates end the prompt with ``<think>``. If no parser separates the thinking, a finished text then has only the
end mark, and a cut one has no mark at all, so that its draft looks like an answer. Whether that holds is a fact about a
whole run, file or batch. The template or the user states it, or the other texts show it (`OpeningEvidence`).

Nothing here asks a server; `halo_forge.models.remote.discovery.opened_thinking` does.
"""

from __future__ import annotations

import re
from collections import Counter
from dataclasses import dataclass, field, replace

from halo_forge.types import FinishReason, Sample, SampleForm, thinking
from halo_forge.types.thinking import THINK, Marks, Reading

_STARTS_AS_PROSE = re.compile(r"\s*+[A-Z][a-z']*+,? \w")
_LAST_CHARACTERS = ".!?)*`>"  # of a sentence, a code block or a special token
TOO_MANY_FOR_CHANCE = 3  # texts with only an end mark
_UNSURE_WEIGHT = 0.25  # cut thinking often looks finished, and at a low token limit most texts are cut


@dataclass(frozen=True, slots=True)
class Opening:
    """The fact that texts start inside their thinking.

    Attributes:
        is_stated: whether the template or the user says so. What other texts only suggest never fails a complete one.
    """

    marks: Marks = THINK
    is_stated: bool = False

    def restored(self, text: str, finish: FinishReason = FinishReason.UNKNOWN) -> str:
        """`text`, with the start mark if it would otherwise be read as an answer."""
        if (finish.is_complete and not self.is_stated) or not is_unmarked(text):
            return text
        return self.marks.opening + text


def is_unmarked(text: str) -> bool:
    """Whether a text does not show if it starts inside its thinking."""
    return bool(text.strip()) and not thinking.thinks(text) and thinking.read(text).answer_start == 0


def opened_marks(reading: Reading) -> Marks | None:
    """The marks of the thinking, if the reading shows that the chat template has opened it."""
    is_channel = reading.marks in (thinking.HARMONY, *thinking.STRIPPED_MARKS)  # an answer at once has only their end
    return reading.marks if reading.lacks_start and not is_channel else None


def repeats_thinking(text: str, reasoning: str | None) -> bool:
    """Whether a text is only a copy of the thinking that came apart. Some servers send that after cut thinking."""
    return bool(text.strip()) and text.strip() == (reasoning or "").strip()


def breaks_off(text: str) -> bool:
    """Whether a text ends within a code block or a sentence. Code without a fence does not show that."""
    fences = text.count("```")
    has_prose = fences > 0 or _STARTS_AS_PROSE.match(text) is not None
    return fences % 2 == 1 or (has_prose and text.rstrip()[-1:] not in _LAST_CHARACTERS)


@dataclass(slots=True)
class OpeningEvidence:
    """What the texts of one model show about its chat template. Their order does not matter.

    Attributes:
        opened: the texts that end thinking without starting it, by their marks.
        plain: the finished texts that have no thinking, or whose thinking came apart.
        unsure: the texts without thinking that look finished, although nothing says that they are.
        broken: the texts without thinking that are cut, or look so.
        has_parser: whether the thinking of any text came apart.
    """

    opened: Counter[Marks] = field(default_factory=Counter)
    plain: int = 0
    unsure: int = 0
    broken: int = 0
    has_parser: bool = False

    def add(self, text: str, finish: FinishReason = FinishReason.UNKNOWN, *, thought_apart: bool = False) -> None:
        if thought_apart:
            self.has_parser = True
            self.plain += 1
            return
        if thinking.thinks(text):  # it shows nothing about the template, and reading a long text is slow
            return

        reading = thinking.read(text)
        if (marks := opened_marks(reading)) is not None:
            self.opened[marks] += 1
        elif reading.marks is None and text.strip():
            if finish.is_complete:
                self.plain += 1
            elif finish is FinishReason.UNKNOWN and not breaks_off(text):
                self.unsure += 1
            else:
                self.broken += 1

    def add_sample(self, sample: Sample) -> None:
        if _is_reply(sample):
            self.add(sample.text, sample.finish_reason, thought_apart=bool(sample.reasoning))

    @property
    def opening(self) -> Opening | None:
        """What at least half of these texts show. A model that does not think may write an end mark now and then."""
        count = self.opened.total()
        may_be_cut = self.broken >= _UNSURE_WEIGHT * self.unsure  # a limit that cuts many texts breaks some off
        unsure = self.unsure * (_UNSURE_WEIGHT if count >= TOO_MANY_FOR_CHANCE and may_be_cut else 1)
        if not count or count < self.plain + unsure:
            return None
        return Opening(max(self.opened, key=lambda marks: (self.opened[marks], marks.start)))


def may_be_thinking(sample: Sample) -> bool:
    """Whether the reading of a stored sample depends on its chat template."""
    return _is_reply(sample) and not (sample.reasoning or sample.think_tokens) and is_unmarked(sample.text)


def may_be_draft(sample: Sample) -> bool:
    """Whether a stored sample is cut thinking if its chat template opens the thinking."""
    return not sample.finish_reason.is_complete and may_be_thinking(sample)


def with_marked_thinking(sample: Sample, opening: Opening | None) -> Sample:
    """A sample of a file or of a stored run, as it would be stored if it came from a server now."""
    is_copy = not sample.finish_reason.is_complete and repeats_thinking(sample.text, sample.reasoning)
    if is_copy and not thinking.thinks(sample.text):
        return replace(sample, text=THINK.opening + sample.text, reasoning=None, think_tokens=sample.n_tokens)
    if opening is None or not may_be_thinking(sample):
        return sample
    return replace(sample, text=opening.restored(sample.text, sample.finish_reason))


def _is_reply(sample: Sample) -> bool:
    """Whether the text may be a chat reply. People also store those as completions."""
    return sample.episode is None and sample.form in (SampleForm.SOLUTION, SampleForm.COMPLETION)
