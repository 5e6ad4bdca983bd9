"""Estimates how many tokens ``--stop-after-code`` would have saved in a run that did not use it.

The model's tokenizer may be behind a server. So a regular expression splits an answer into token-like pieces, and the
share of the pieces after the code is applied to the answer's real token count.
"""

from __future__ import annotations

import re
from dataclasses import dataclass, field

from halo_forge.answers.extract import strip_reasoning
from halo_forge.answers.extract.early_stop import FENCE_AND_LINE_BREAK, ProgramEnd
from halo_forge.results.schema import AfterCode
from halo_forge.store.record import RunRecord
from halo_forge.types import Problem, Sample, SampleForm

# Roughly one token each: " word", "Camel", "_part", a digit, up to two signs, or a line break with its indentation.
_TOKEN_LIKE = re.compile(r" ?[A-Z]?[a-z]{1,9}| ?[A-Z]{1,3}|\d| ?[^\w\s]{1,2}|\s+|.")


def could_stop_after_code(run: RunRecord) -> bool:
    """Whether a run with these settings did not use ``--stop-after-code``, but could have."""
    if not run.is_generated or run.protocol or run.has_completion_prompts:
        return False
    return not run.sampling.stop_after_code and not run.agent


@dataclass(slots=True)
class AfterCodeTally:
    """Running counts of the answers that continue after their first complete program."""

    _tokens: float = 0.0
    _samples: int = 0
    _other_programs: int = 0  # answers from which a different program would have been extracted
    _other_programs_passed: int = 0
    _program_ends: dict[str, ProgramEnd | None] = field(default_factory=dict)

    def add(self, problem: Problem, sample: Sample, *, passed: bool = False) -> None:
        text = sample.text
        if not sample.n_tokens or sample.form is not SampleForm.SOLUTION:
            return
        if not FENCE_AND_LINE_BREAK.search(text.rstrip()):  # fast path: the answer ends with its only code block
            return
        program_end = self._program_ends.setdefault(problem.id, ProgramEnd.of(problem))  # each caches its analysis
        if program_end is None or (shortened := program_end.cut(text)) is None:
            return
        if not (text_after_code := text[len(shortened) :]).strip():
            return
        reasoning, think_tokens = sample.reasoning or "", sample.think_tokens or 0
        # If the thinking was counted separately, leave it out of both the count and the text.
        counted = (strip_reasoning(shortened) or shortened) if think_tokens else reasoning + shortened
        if counted != shortened or len(reasoning) >= think_tokens:  # else it is hidden, and streams are read whole
            share = _estimate_tokens(text_after_code) / _estimate_tokens(counted + text_after_code)
            self._tokens += share * (sample.n_tokens - think_tokens)
        self._samples += 1
        if program_end.program(shortened) != program_end.program(text):
            self._other_programs += 1
            self._other_programs_passed += passed

    def count(self) -> AfterCode | None:
        """The counts for the result; ``None`` if no answer would have been shorter."""
        if not self._samples:
            return None
        return AfterCode(
            samples=self._samples,
            tokens=max(0, round(self._tokens)),
            other_programs=self._other_programs,
            other_programs_passed=self._other_programs_passed,
        )


def _estimate_tokens(text: str) -> int:
    return len(_TOKEN_LIKE.findall(text))
