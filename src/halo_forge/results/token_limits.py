"""The token limits that a run has recorded, who chose them, and which higher ones to advise."""

from __future__ import annotations

from halo_forge.models.messages import as_object
from halo_forge.models.token_limit import ANSWER_TOKENS, FORMER_DEFAULT_TOKENS, TokenLimit
from halo_forge.results.answer_faults import has_completion_prompts
from halo_forge.results.caveats import caveats_of
from halo_forge.results.schema import Result
from halo_forge.types import JSONObject
from halo_forge.types.thinking import THINKING_TOKENS, advised_budget

MAX_TOKENS_GIVEN = "max_tokens_given"  # a key of a run's settings, present only if true. Version 1.2 lacks it
CANNOT_CONTINUE = "cannot_continue"  # a key of a result's model, if its server cannot finish the cut answers
LIMIT_KEYS = ("max_tokens", "think_budget", "think_room")


def limit_of(run: JSONObject) -> TokenLimit | None:
    """The limit in the settings of a run or a result; ``None`` for another tool's samples, or a Python function."""
    sampling = as_object(run.get("sampling"))
    tokens, budget, room = (value if type(value := sampling.get(key)) is int else None for key in LIMIT_KEYS)
    if tokens is None:
        return None
    has_other_origin = room or run.get(MAX_TOKENS_GIVEN) or run.get("protocol") or sampling.get("fim_template")
    former_default = ANSWER_TOKENS if "agent" in sampling else FORMER_DEFAULT_TOKENS
    return TokenLimit(tokens, budget, room, tokens == former_default and not has_other_origin)


def has_cut_thinking(result: Result) -> bool:
    """Whether the token limit has ended thinking that ``--think-budget`` would give more room."""
    takes_budget = limit_of(result.run) is not None and not has_completion_prompts(result.run)
    is_cut = bool(result.tokens.truncated or result.samples.cut)  # a part of a result has only the second count
    return takes_budget and is_cut and any(caveat.kind == "only_reasoning" for caveat in caveats_of(result))


def can_finish(result: Result) -> bool:
    """Whether a higher limit continues the result's cut answers. Otherwise it takes a new run."""
    return not result.setting("model", CANNOT_CONTINUE)


def higher_limit(result: Result) -> dict[str, str]:
    """The option, with its value, that finishes a result's cut answers. It gives at least the default room."""
    limit = limit_of(result.run)
    assert limit is not None
    if has_cut_thinking(result):
        return {"--think-budget": str(advised_budget(limit.total))}
    thinks = result.tokens.thinking_cut or result.tokens.thinking or result.setting("model", "thinking")
    has_room = limit.is_default and not has_completion_prompts(result.run)
    if (thinks or has_room) and limit.think_budget is None:  # the option then limits the thinking too
        return {"--max-tokens": str(max(ANSWER_TOKENS + THINKING_TOKENS, 2 * limit.total))}
    return {"--max-tokens": str(max(ANSWER_TOKENS, 2 * limit.max_tokens))}
