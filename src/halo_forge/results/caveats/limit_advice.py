"""The token limits that a run has recorded, and which higher ones to advise."""

from __future__ import annotations

from halo_forge.advice import say
from halo_forge.models.token_limit import ANSWER_TOKENS, TokenLimit
from halo_forge.results.caveats.finding import caveats_of
from halo_forge.results.schema import Result
from halo_forge.store.record import RunRecord
from halo_forge.types.thinking import THINKING_TOKENS, advised_budget


def limit_of(run: RunRecord) -> TokenLimit | None:
    """A run's limit; ``None`` for another tool's samples, or a Python function."""
    sampling = run.sampling
    if sampling.max_tokens is None:
        return None
    return TokenLimit(sampling.max_tokens, sampling.think_budget, sampling.think_room)


def has_cut_thinking(result: Result) -> bool:
    """Whether the token limit has ended thinking that ``--think-budget`` would give more room."""
    takes_budget = limit_of(result.run_record) is not None and not result.run_record.has_completion_prompts
    is_cut = bool(result.tokens.truncated or result.samples.cut)  # a part of a result has only the second count
    return takes_budget and is_cut and any(caveat.kind == "only_reasoning" for caveat in caveats_of(result))


def can_finish(result: Result) -> bool:
    """Whether a higher limit continues the result's cut answers. Otherwise it takes a new run."""
    return not result.run_record.model.cannot_continue


def higher_limit(result: Result) -> dict[str, str]:
    """The option, with its value, that finishes a result's cut answers. It gives at least the default room."""
    limit = limit_of(result.run_record)
    assert limit is not None
    if has_cut_thinking(result):
        return {say("[[--think-budget]]"): str(advised_budget(limit.total))}
    thinks = result.tokens.thinking_cut or result.tokens.thinking or result.run_record.model.thinking
    has_room = limit.has_room and not result.run_record.has_completion_prompts
    if (thinks or has_room) and limit.think_budget is None:  # the option then limits the thinking too
        return {say("[[--max-tokens]]"): str(max(ANSWER_TOKENS + THINKING_TOKENS, 2 * limit.total))}
    return {say("[[--max-tokens]]"): str(max(ANSWER_TOKENS, 2 * limit.max_tokens))}
