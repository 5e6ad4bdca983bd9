"""Reads the ``usage`` object of a reply. Services differ in its keys, and in what each count includes."""

from __future__ import annotations

from halo_forge.models.messages import as_object
from halo_forge.models.remote.failures import count_in
from halo_forge.types import JSONObject
from halo_forge.types.usage import Usage


def read_usage(usage: JSONObject) -> Usage:
    details = usage.get("prompt_tokens_details") or usage.get("input_tokens_details")
    cached = count_in(details, "cached_tokens")  # OpenAI
    if cached is None:  # DeepSeek, Anthropic, Together
        cached = count_in(usage, "prompt_cache_hit_tokens", "cache_read_input_tokens", "cached_tokens")
    # OpenRouter and Anthropic also count the tokens that were written to the cache.
    cache_writes = count_in(details, "cache_write_tokens") or count_in(usage, "cache_creation_input_tokens")
    return Usage(*_token_counts(usage), cached=cached, cache_write=cache_writes or None, dollars=_stated_cost(usage))


def _stated_cost(usage: JSONObject) -> float | None:
    if isinstance(ticks := usage.get("cost_in_usd_ticks"), int) and ticks > 0:  # xAI
        return ticks / 1e10

    parts = [usage.get("cost")]
    if usage.get("is_byok"):  # OpenRouter's cost is then only its fee, and the provider bills the rest
        parts.append(as_object(usage.get("cost_details")).get("upstream_inference_cost"))
    known = [part for part in parts if isinstance(part, int | float) and 0 <= part < 1e6]
    may_be_free = "is_byok" in usage  # other gateways than OpenRouter state 0 for an unknown price
    return float(sum(known)) if known == parts and (may_be_free or any(known)) else None


def read_timings(timings: object) -> Usage:
    """The token counts in llama-server's ``timings``, which it can send with each token."""
    uncached, cached = count_in(timings, "prompt_n"), count_in(timings, "cache_n")
    return Usage(
        None if uncached is None else uncached + (cached or 0), count_in(timings, "predicted_n"), cached=cached
    )


def read_seconds(timings: object) -> float | None:
    """The time for the prompt and the answer in llama-server's ``timings``."""
    parts = [as_object(timings).get(name) for name in ("prompt_ms", "predicted_ms")]
    known = [part for part in parts if isinstance(part, int | float) and 0 <= part < 1e12]
    return sum(known) / 1000 if len(known) == len(parts) else None


def _token_counts(usage: JSONObject) -> tuple[int | None, int | None, int | None]:
    """(Prompt tokens, generated tokens including reasoning, reasoning tokens)."""
    prompt = count_in(usage, "prompt_tokens", "input_tokens")
    generated = count_in(usage, "completion_tokens", "output_tokens")
    total = count_in(usage, "total_tokens")
    details = usage.get("completion_tokens_details") or usage.get("output_tokens_details")
    reasoning = count_in(details, "reasoning_tokens", "thinking_tokens")
    reasoning = count_in(usage, "reasoning_tokens") if reasoning is None else reasoning
    if total is not None and prompt is not None:
        uncounted = total - prompt - (generated or 0)
        cached = sum(count_in(usage, f"cache_{use}_input_tokens") or 0 for use in ("read", "creation"))
        if uncounted > 0 and uncounted == cached:
            return prompt + uncounted, generated, reasoning  # Anthropic's prompt count excludes cached tokens
        if uncounted > 0:  # Gemini and xAI count reasoning only in the total
            if not reasoning and generated is not None:
                reasoning = uncounted
            return prompt, total - prompt, reasoning
    if generated is not None and reasoning is not None and reasoning > generated:
        generated += reasoning  # this service evidently counts reasoning separately
    return prompt, generated, reasoning
