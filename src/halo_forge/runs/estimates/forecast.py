"""Tells the user after the first answers what a run will probably take, since its plan only knows the worst case."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass

from halo_forge.advice import say
from halo_forge.report.content.numbers import format_dollars, format_seconds, format_significant
from halo_forge.types import Prices, Sample, SampleKey
from halo_forge.types.events import Event, Listener, Note, Progress
from halo_forge.types.usage import NO_TOKENS

FIRST_ANSWERS = 8
_LONG_RUN_S = 3600


def advising_time_limit(listener: Listener) -> Listener:
    """A listener that also names ``--max-time``, once, when the progress expects a long run."""
    has_advised = False

    def listen(event: Event) -> None:
        nonlocal has_advised
        if not has_advised and isinstance(event, Progress) and (event.seconds_left or 0) > _LONG_RUN_S:
            has_advised = True
            listener(
                Note("note: this will take over an hour; with [[--max-time]], such as 1h, you get a score by then")
            )
        listener(event)

    return listen


@dataclass(frozen=True, slots=True)
class Forecast:
    """The forecast for `samples` samples.

    Attributes:
        first: the first samples that are requested. Those that finish first would be the shortest.
        may_stop_after_code: whether ``--stop-after-code`` could be added.
    """

    first: Sequence[SampleKey]
    samples: int
    prices: Prices | None
    may_stop_after_code: bool

    def announced(self, generate: Callable[[], Iterator[Sample]], listener: Listener) -> Iterator[Sample]:
        """Yield from `generate()`, and tell `listener` the forecast once the `first` samples are there."""
        started, tokens = time.monotonic(), 0
        answers: list[Sample] = []
        for count, sample in enumerate(generate(), 1):
            tokens += sample.n_tokens or 0
            if sample.key in self.first:
                answers.append(sample)
                if len(answers) == FIRST_ANSWERS and count < self.samples and all(one.n_tokens for one in answers):
                    listener(Note(self._text(answers, (time.monotonic() - started) / tokens)))
            yield sample

    def _text(self, answers: Sequence[Sample], seconds_per_token: float) -> str:
        usage, scale = sum((answer.usage for answer in answers), NO_TOKENS), self.samples / len(answers)
        tokens = scale * (usage.completion or 0)
        parts = [f"{format_significant(tokens, 2)} tokens out", format_seconds(tokens * seconds_per_token)]
        if self.prices is not None and (cost := self.prices.cost(usage)) is not None:
            parts.append(format_dollars(scale * cost, digits=2, cents_from=0.1))

        option = say("[[--stop-after-code]]") if self.may_stop_after_code else say("[[--max-tokens]]")
        if any(answer.thinks for answer in answers):
            option = say("[[--think-budget]] or [[--thinking off]]")
        return say(
            f"expected from the first {len(answers)} answers: about {', '.join(parts)}; ", option, " lowers that"
        )
