"""A shortcut for the events of OpenAI's streams that only add text, as nearly all do.

Decoding such an event into these types also proves that it has nothing else of interest. Any other event fails to
decode, and goes to its API, as all do with ``HALO_FORGE_SPEEDUPS=off``.
"""

from __future__ import annotations

from typing import Literal

import msgspec


class _Delta(msgspec.Struct, forbid_unknown_fields=True, gc=False):
    content: str | None = None
    reasoning_content: str | None = None
    reasoning: str | None = None
    role: str | None = None
    tool_calls: None = None
    refusal: None = None


class _Choice(msgspec.Struct, gc=False):
    delta: _Delta
    index: Literal[0] = 0
    token_ids: list[int] | None = None
    finish_reason: None = None
    error: None = None
    text: None = None
    message: None = None


class PlainEvent(msgspec.Struct, gc=False):
    """A chunk of a chat completion with one unfinished choice."""

    choices: tuple[_Choice]
    model: str | None = None
    provider: str | None = None
    service_tier: str | None = None
    timings: object = None
    usage: None = None
    error: None = None


_decode = msgspec.json.Decoder(PlainEvent).decode


def plain_event(raw: bytes) -> PlainEvent | None:
    """The event, if it adds text or reasoning and nothing else."""
    try:
        event = _decode(raw)
    except (ValueError, RecursionError):
        return None
    delta = event.choices[0].delta
    return event if delta.content or delta.reasoning_content or delta.reasoning else None
