"""Warns after the first few samples, not after hours, that a model's thinking does not fit in the token limit."""

from __future__ import annotations

from collections.abc import Callable, Iterator

from halo_forge.models.base import SamplingSettings
from halo_forge.types import FinishReason, Sample
from halo_forge.types.events import Listener, Note
from halo_forge.types.thinking import advised_budget, has_unfinished_thinking

_MIN_CUT_SAMPLES = 4  # warn only after this many samples were truncated while thinking
_MIN_CUT_SHARE = 0.25  # and only if they are at least this fraction of the samples so far


def warn_on_truncated_thinking(
    generate: Callable[[], Iterator[Sample]], settings: SamplingSettings, listener: Listener
) -> Iterator[Sample]:
    """Yield from `generate()`, and tell `listener` once if many samples reach the token limit while they think."""
    samples = generate()
    cut = 0  # the number of samples that were truncated while thinking
    for seen, sample in enumerate(samples, 1):
        cut += _is_truncated_while_thinking(sample)
        if cut >= max(_MIN_CUT_SAMPLES, _MIN_CUT_SHARE * seen):
            budget = advised_budget(settings.max_total_tokens)
            text = (
                f"{cut} of the first {seen} samples used up their {settings.max_total_tokens} tokens while thinking, "
                f"and count as failures; stop with Ctrl-C, and add --think-budget {budget} --fresh"
            )
            listener(Note(text, alarming=True))
            yield sample
            break
        yield sample
    yield from samples  # those after the warning


def _is_truncated_while_thinking(sample: Sample) -> bool:
    only_thought = has_unfinished_thinking(sample.text) or bool(sample.reasoning and not sample.text.strip())
    return only_thought and sample.finish_reason is FinishReason.LENGTH
