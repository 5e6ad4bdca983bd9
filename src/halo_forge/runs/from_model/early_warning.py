"""Warns after the first few samples, not after hours, that a model's thinking does not fit in the token limit."""

from __future__ import annotations

from collections.abc import Callable, Iterator

from halo_forge.advice import say
from halo_forge.types import FinishReason, Sample
from halo_forge.types.events import Listener, Note
from halo_forge.types.thinking import advised_budget, has_unfinished_thinking

_MIN_CUT_SAMPLES = 4  # warn only after this many samples were truncated while thinking
_MIN_CUT_SHARE = 0.25  # and only if they are at least this fraction of the samples so far


def warn_on_truncated_thinking(
    generate: Callable[[], Iterator[Sample]],
    limit: int,
    listener: Listener,
    *,
    is_chat: Callable[[], bool] = lambda: True,
    needs_fresh: bool = False,
) -> Iterator[Sample]:
    """Yield from `generate()`, and tell `listener` once if many samples reach the token `limit` while they think.

    `is_chat` is asked only then, because a server may have refused chat prompts in the meantime. A training
    `needs_fresh`, since it keeps its limit.
    """
    cut = 0  # the number of samples that were truncated while thinking
    has_warned = False
    for seen, sample in enumerate(generate(), 1):
        cut += _is_truncated_while_thinking(sample)
        if not has_warned and cut >= max(_MIN_CUT_SAMPLES, _MIN_CUT_SHARE * seen):
            has_warned, tokens = True, advised_budget(limit)
            fresh = say(" [[--fresh]]") if needs_fresh else ""
            options = say(f"[[--think-budget {tokens}]]", fresh)
            if not is_chat():  # a budget needs chat prompts
                options = say(f"[[--max-tokens {tokens}]]", fresh, " (if a problem has its own max_tokens, raise that)")
            what = f"{cut} of the last {seen} samples used up their tokens (at most {limit}) while thinking"
            listener(Note.warning(say(f"{what}, and gave no final answer; stop with Ctrl-C, and add ", options)))
        yield sample


def _is_truncated_while_thinking(sample: Sample) -> bool:
    if sample.is_cut_before_limit:
        return False  # a higher token limit would not help
    only_thought = has_unfinished_thinking(sample.text) or bool(sample.reasoning and not sample.text.strip())
    return only_thought and sample.finish_reason is FinishReason.LENGTH
