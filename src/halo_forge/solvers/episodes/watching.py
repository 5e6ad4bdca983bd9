"""Watches the start of an agent's run for faults of its set-up, so that they show after minutes and not after a day."""

from __future__ import annotations

import logging
from collections.abc import Callable, Collection, Iterable, Iterator

from halo_forge.errors import ModelError
from halo_forge.models.base import Engine, capabilities
from halo_forge.models.messages import Reply
from halo_forge.types import Sample, SampleKey

_log = logging.getLogger(__name__)

FIRST_EPISODES = 5
# The warning needs this many follow-up steps and prompt tokens. Services do not cache the first few thousand tokens.
_REPEATING_STEPS, _REPEATED_TOKENS = 5, 20_000


def unless_all_refused(samples: Iterable[Sample], first: Collection[SampleKey]) -> Iterator[Sample]:
    """Yield the samples, but stop the run if all of its `first` episodes are refused.

    The server or halo-forge is then at fault, and not the model. So refused samples are held back until one of the
    first episodes ends otherwise, and a run that stops here resumes them all. The first episodes are those that start
    first, because refused ones end sooner than others.
    """
    held: list[Sample] | None = [] if len(first) >= FIRST_EPISODES else None
    for sample in samples:
        if held is None or (sample.refusal is None and sample.key not in first):
            yield sample
        elif sample.refusal is None:
            yield from (*held, sample)
            held = None
        else:
            held.append(sample)
            if sum(refused.key in first for refused in held) == len(first):
                raise ModelError(
                    f"each of the first {len(first)} episodes was refused ({sample.refusal}); fix the server or the "
                    "chat template, and run the same command again"
                )


def watching_cache(engine: Engine, on_reply: Callable[[Reply], None], *, has_prices: bool) -> Callable[[Reply], None]:
    """Wrap `on_reply` in a `CacheWatch` if tokens cost money."""
    is_paid = has_prices or capabilities(engine).is_hosted
    return CacheWatch(on_reply) if is_paid else on_reply


class CacheWatch:
    """Passes replies on, and warns once if the service never reports tokens from its prompt cache."""

    def __init__(self, on_reply: Callable[[Reply], None]) -> None:
        self._on_reply = on_reply
        self._started: set[SampleKey] = set()
        self._steps = 0
        self._tokens = 0
        self._is_settled = False

    def __call__(self, reply: Reply) -> None:
        self._on_reply(reply)
        self._is_settled = self._is_settled or bool(reply.cached_tokens)
        if self._is_settled:
            return
        if reply.key in self._started and reply.prompt_tokens:
            self._steps += 1
            self._tokens += reply.prompt_tokens
        self._started.add(reply.key)
        if self._steps >= _REPEATING_STEPS and self._tokens >= _REPEATED_TOKENS:
            self._is_settled = True
            _log.warning(
                "the server has reported no cached tokens in %d steps, so every step pays for its whole conversation, "
                "and the run may cost five times as much; use a provider with a prompt cache",
                self._steps,
            )
