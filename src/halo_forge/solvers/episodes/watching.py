"""Detects set-up errors at the start of an agent run, so that they show after minutes and not after a day."""

from __future__ import annotations

import logging
from collections.abc import Callable, Collection, Iterable, Iterator

from halo_forge.errors import ModelError
from halo_forge.models.messages import Reply
from halo_forge.types import Sample, SampleKey

_log = logging.getLogger(__name__)

FIRST_EPISODES = 5
# The cache warning needs this many follow-up steps and prompt tokens. Services don't cache the first few thousand.
_MIN_FOLLOW_UP_STEPS, _MIN_FOLLOW_UP_TOKENS = 5, 20_000


def stop_if_all_refused(samples: Iterable[Sample], first: Collection[SampleKey]) -> Iterator[Sample]:
    """Yield the samples, but stop the run if all of its `first` episodes are refused.

    The server or halo-forge is then at fault, and not the model. So refused samples are held back until one of the
    first episodes ends without a refusal. If the run stops here, none is stored, and a resumed run repeats them all.
    "First" means by start order, because refused episodes finish sooner than others.
    """
    held_samples: list[Sample] | None = [] if len(first) >= FIRST_EPISODES else None  # None once the check is off
    for sample in samples:
        if held_samples is None or (sample.refusal is None and sample.key not in first):
            yield sample
        elif sample.refusal is None:  # one of the first episodes was not refused, so the set-up works
            yield from (*held_samples, sample)
            held_samples = None
        else:
            held_samples.append(sample)
            if sum(refused.key in first for refused in held_samples) == len(first):
                raise ModelError(
                    f"each of the first {len(first)} episodes was refused ({sample.refusal}); "
                    "fix the server or the chat template, and [[run the same command]] again"
                )


class CacheWatch:
    """Passes replies on, and warns once if the service never reports tokens from its prompt cache."""

    def __init__(self, on_reply: Callable[[Reply], None]) -> None:
        self._on_reply = on_reply
        self._seen_episodes: set[SampleKey] = set()
        self._follow_up_steps = 0
        self._follow_up_tokens = 0
        self._is_settled = False  # true once cached tokens were seen, or the warning was given

    def __call__(self, reply: Reply) -> None:
        self._on_reply(reply)
        self._is_settled = self._is_settled or bool(reply.cached_tokens)
        if self._is_settled:
            return
        if reply.key in self._seen_episodes and reply.prompt_tokens:
            self._follow_up_steps += 1
            self._follow_up_tokens += reply.prompt_tokens
        self._seen_episodes.add(reply.key)
        if self._follow_up_steps >= _MIN_FOLLOW_UP_STEPS and self._follow_up_tokens >= _MIN_FOLLOW_UP_TOKENS:
            self._is_settled = True
            _log.warning(
                "the server has reported no cached tokens in %d steps, so every step pays for its whole conversation, "
                "and the run may cost five times as much; use a provider with a prompt cache",
                self._follow_up_steps,
            )
