"""Helpers that all engines share: check the options and the template, size the context, cut answers.

The wording of prompts is not here, but in `halo_forge.solvers.prompts`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from typing import Any

from halo_forge.advice import say
from halo_forge.answers.extract.early_stop import POSSIBLE_END
from halo_forge.errors import ModelError, TemplateRefused
from halo_forge.models.base import REASONING_EFFORTS, SamplingSettings
from halo_forge.models.messages import Reply, Request
from halo_forge.models.prompts import fim
from halo_forge.types import Anomaly, FinishReason, JSONObject, PromptStyle, thinking

FENCE_TOKENS = 8  # enough for a code fence (```) and its line break, even if each character is a token
_TEMPLATE_TOKENS = 512  # allowance for what a chat template adds to a prompt
MESSAGE_TOKENS = 32  # the most that a chat template adds to a message
CONVERSATION_CONTEXT = 32_768  # minimum context for a conversation, in tokens, if the model supports it
# Code that no tokenizer's normalisation changes: ASCII in lower case, with no white space at either end.
_TEST_PREFIX, _TEST_SUFFIX = "def add(a, b):\n    total = a +", "b\n    return total"


def check_round_trip(round_trip: Callable[[str], str], fim_template: str | None, model: str) -> None:
    """Raise `ModelError` if a prompt loses a part when `round_trip` encodes it and decodes the tokens."""
    template = fim_template or "{prefix} {suffix}"
    prompt = fim.render(template, _TEST_PREFIX, _TEST_SUFFIX)
    decoded = round_trip(prompt)
    # The parts are compared, because a tokenizer may add BOS, or a space after a special token.
    if any(part in prompt and part not in decoded for part in (_TEST_PREFIX, _TEST_SUFFIX, *fim.tokens_of(template))):
        raise ModelError(
            f"the tokenizer of {model} turns the prompt {prompt!r} into {decoded!r:.120}; copy the tokenizer's files "
            "from the model that it was trained from"
        )


def not_finite_error(model: object) -> ModelError:
    return ModelError(
        f"{model} computes logits that are NaN or infinite; if its training diverged, take an earlier one"
    )


def style_of(settings: SamplingSettings, model_style: PromptStyle) -> PromptStyle:
    """The prompt style that the user chose, or else the model's own."""
    style = model_style if settings.prompt_style is PromptStyle.AUTO else settings.prompt_style
    protocol = settings.protocol
    option = option_for_chat(settings) if style is PromptStyle.COMPLETION else None
    if protocol is not None and protocol.prompt_style is PromptStyle.CHAT and model_style is PromptStyle.COMPLETION:
        option = say(f"[[--protocol {protocol.name}]]")
    if option is not None:
        raise ModelError(option, " needs chat prompts, and this model gets completion prompts; leave it out")
    return style


def option_for_chat(settings: SamplingSettings) -> str | None:
    """An option in use that needs chat prompts; ``None`` if there is none."""
    chat_options = {
        say("[[--think-budget]]"): settings.think_budget,
        say("[[--thinking]]"): settings.thinking,
        say("[[--reasoning-effort]]"): settings.reasoning_effort,
        say("[[--tries]]"): settings.tries,
    }
    return next((option for option, value in chat_options.items() if value is not None), settings.needs_chat)


def check_thinking_options(
    settings: SamplingSettings, render: Callable[[list[JSONObject], JSONObject, str], str], model: str
) -> None:
    """Raise `ModelError` if a chat template ignores ``--thinking`` or ``--reasoning-effort``, as templates silently do.

    Args:
        render: makes the prompt from messages and the template's variables. Its third argument is for error text.
    """
    if not settings.template_arguments:
        return

    def render_question(given: SamplingSettings) -> str:
        return render(
            [{"role": "user", "content": "?"}],
            given.template_arguments,
            say("[[--thinking]] or [[--reasoning-effort]]"),
        )

    def render_with(**changes: Any) -> str | None:
        try:
            return render_question(replace(settings, **changes))
        except ModelError:  # an error proves that the template reads the variable
            return None

    actual = render_question(settings)  # an option is ignored if another value gives the same prompt
    if settings.thinking is not None and render_with(thinking=not settings.thinking) == actual:
        has_levels = render_with(reasoning_effort="high") != render_with(reasoning_effort="none")
        advice = say("give [[--reasoning-effort]] instead") if has_levels else "leave the option out"
        raise ModelError(f"[[--thinking]]: the chat template of {model} has no switch for thinking; ", advice)
    effort = settings.reasoning_effort
    if effort is not None and render_with(reasoning_effort="unknown") == actual:
        # A template may map every unknown value to one of its levels. The prompt then contains that level's name.
        levels = [level for level in REASONING_EFFORTS if render_with(reasoning_effort=level) not in (actual, None)]
        is_default_level = levels and effort in actual.lower()
        if not is_default_level:
            advice = f"give {' or '.join(levels)}, or leave the option out" if levels else "leave the option out"
            raise ModelError(f"[[--reasoning-effort {effort}]]: the chat template of {model} ignores it; ", advice)


def refused_by_template(request: Request, error: TemplateRefused) -> list[Reply]:
    """The replies for a template's `error`. It is raised if the model has not replied yet: the user is at fault."""
    if not request.prompt.has_replies:
        raise error
    return request.refused(str(error))


def max_sequence_length(prompt: int, settings: SamplingSettings, longest_answer: int | None) -> int:
    """The most tokens that a prompt and its answer may need together.

    Args:
        prompt: tokens of the longest prompt, without what a chat template adds.
        longest_answer: tokens of the longest answer, if problems override `settings`; ``None`` uses `settings`.
    """
    needed = prompt + _TEMPLATE_TOKENS + (settings.max_total_tokens if longest_answer is None else longest_answer)
    if not settings.reuses_prompts:
        return needed
    room = settings.max_total_tokens - settings.limit.without_room  # thinking takes what a conversation leaves
    return max(needed - room, CONVERSATION_CONTEXT)


def with_full_context(reply: Reply, limit: int) -> Reply:
    """A local engine's reply, marked if it was cut before its token `limit`, which only the context does."""
    is_early = reply.finish_reason is FinishReason.LENGTH and (reply.n_tokens or 0) < limit
    return replace(reply, anomalies=(Anomaly.CONTEXT_FULL,)) if is_early else reply


def tokens_before(written: Reply, continued_prompt: int | None) -> int | None:
    """The tokens of a cut answer's prompt. A stopped answer has no count, so that of its continuation shows them."""
    if written.prompt_tokens is not None or continued_prompt is None:
        return written.prompt_tokens
    return max(0, continued_prompt - (written.n_tokens or 0))


def truncate_at_stop(text: str, stops: Iterable[str]) -> str | None:
    """The text before the first stop sequence in its answer, or ``None`` if there is none. Thinking is never cut."""
    start = thinking.read(text).answer_start
    if start is None:
        return None
    positions = [index for stop in stops if (index := text.find(stop, start)) >= 0]
    return text[: min(positions)] if positions else None


def may_end_code(pieces: Sequence[str]) -> bool:
    """Whether the last piece of a streamed text may have closed a block of code. It is cheap enough for each token."""
    if not pieces or "\n" not in pieces[-1]:
        return False
    return POSSIBLE_END.search("".join(pieces[-FENCE_TOKENS:])) is not None


def think_tokens(pieces: Sequence[str], n_tokens: int) -> int | None:
    """The number of thinking tokens, tags included, in a streamed answer; 0 if there is no thinking.

    The result is ``None`` if the pieces do not correspond to tokens: a character made of several tokens arrives as one
    piece. The token that ends an answer has no piece.
    """
    thinking_chars = thinking.read("".join(pieces)).answer_start
    if thinking_chars is None:  # the thinking never ended
        return n_tokens
    if thinking_chars and len(pieces) not in (n_tokens, n_tokens - 1):
        return None
    count = 0
    while thinking_chars > 0:
        thinking_chars -= len(pieces[count])
        count += 1
    return count
