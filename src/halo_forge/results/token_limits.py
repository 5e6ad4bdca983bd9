"""The token limits that a run has recorded, who chose them, and which higher ones to advise."""

from __future__ import annotations

from dataclasses import dataclass, field

from halo_forge.models.base import ANSWER_TOKENS, SHORT_LIMIT, SamplingSettings
from halo_forge.models.messages import as_object
from halo_forge.results.answer_faults import has_completion_prompts
from halo_forge.results.caveats import caveats_of, has_sampling_options
from halo_forge.results.schema import Result
from halo_forge.types import JSONObject
from halo_forge.types.thinking import THINKING_TOKENS, advised_budget

MAX_TOKENS_GIVEN = "max_tokens_given"  # a key of a run's settings, present only if true. Version 1.2 lacks it
LIMIT_KEYS = ("max_tokens", "think_budget", "think_room")


@dataclass(frozen=True, slots=True)
class TokenLimits:
    """The limits of a run, named as in `SamplingSettings`.

    Attributes:
        is_former_default: whether `max_tokens` is what versions up to 1.2 took without the option.
    """

    max_tokens: int
    think_budget: int | None = None
    think_room: int | None = None
    is_former_default: bool = field(default=False, compare=False)

    @classmethod
    def of(cls, run: JSONObject) -> TokenLimits | None:
        """The limits in the settings of a run or a result; ``None`` for a file of samples, or a Python function."""
        sampling = as_object(run.get("sampling"))
        tokens, budget, room = (value if type(value := sampling.get(key)) is int else None for key in LIMIT_KEYS)
        if tokens is None:
            return None
        has_other_origin = room or run.get(MAX_TOKENS_GIVEN) or run.get("protocol") or sampling.get("fim_template")
        former_default = ANSWER_TOKENS if "agent" in sampling else SHORT_LIMIT
        return cls(tokens, budget, room, tokens == former_default and not has_other_origin)

    @property
    def settings(self) -> SamplingSettings:
        return SamplingSettings(max_tokens=self.max_tokens, think_budget=self.think_budget, think_room=self.think_room)

    @property
    def total(self) -> int:
        return self.settings.max_total_tokens

    @property
    def is_chosen(self) -> bool:
        """Whether the limit is a part of the user's question, because an option, a protocol or the task has set it."""
        return self.think_budget is not None or not (self.think_room or self.is_former_default)

    def __str__(self) -> str:
        thinking = self.think_budget or self.think_room
        return f"{self.max_tokens:,}" + (f" plus {thinking:,} for thinking" if thinking else "")


def has_cut_thinking(result: Result) -> bool:
    """Whether the token limit has ended thinking that ``--think-budget`` would give more room."""
    takes_budget = has_sampling_options(result.run) and not has_completion_prompts(result.run)
    return takes_budget and result.tokens.truncated > 0 and any(c.kind == "only_reasoning" for c in caveats_of(result))


def higher_limit(result: Result) -> dict[str, str]:
    """The option, with its value, that finishes a result's cut answers. It gives at least the default room."""
    limits = TokenLimits.of(result.run)
    assert limits is not None
    if has_cut_thinking(result):
        return {"--think-budget": str(advised_budget(limits.total))}
    thinks = result.tokens.thinking_cut or result.tokens.thinking or result.setting("model", "thinking")
    if thinks and limits.think_budget is None:  # the option then limits the thinking too
        return {"--max-tokens": str(max(ANSWER_TOKENS + THINKING_TOKENS, 2 * limits.total))}
    return {"--max-tokens": str(max(ANSWER_TOKENS, 2 * limits.max_tokens))}
