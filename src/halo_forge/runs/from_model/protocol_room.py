"""Gives a thinking model room to think under a protocol, whose token limit is meant for models that do not think.

It is decided once, when a run starts, and the stored run keeps that limit.
"""

from __future__ import annotations

import threading
from dataclasses import replace
from pathlib import Path

from halo_forge.advice import say
from halo_forge.errors import ModelError, stop_if_cancelled
from halo_forge.models.base import Engine, Sampler, SamplingSettings, ServesWeights
from halo_forge.models.messages import Message, Prompt, Request
from halo_forge.models.prompts.prompt_style import gguf_template, prompt_choice
from halo_forge.models.weights import gguf
from halo_forge.models.weights.directories import Checkpoint
from halo_forge.runs.from_model.model_request import ModelRequest
from halo_forge.solvers.prompts import prompt_for
from halo_forge.types import FinishReason, PromptStyle, thinking
from halo_forge.types.events import Listener, Note

_EASY_QUESTION = Prompt("a test", (Message("user", "What is 17 plus 25?"),), "17 + 25 =")


def with_room_to_think(
    request: ModelRequest,
    engine: Engine | Sampler,
    weights: Checkpoint | Path | None,
    listener: Listener,
    cancel: threading.Event,
    *,
    dry_run: bool,
) -> ModelRequest:
    """The request, with a higher limit if it has a protocol's, and the model thinks. `weights` may be a GGUF file."""
    choice = prompt_choice(engine)
    if not request.has_protocols_limit or request.stored_run() or isinstance(engine, Sampler) or choice is None:
        return request
    protocol, settings = engine.settings.protocol, request.sampling
    if protocol is None or choice.style is not PromptStyle.CHAT:
        return request
    if protocol.answer_start:  # a prefill skips the thinking
        return request

    roomy = replace(settings.limit, think_room=thinking.THINKING_TOKENS)
    more = say(f"{roomy} tokens, and not the protocol's {settings.limit}; [[--max-tokens]] sets another limit")
    thinks = choice.thinking if settings.reasoning_effort is None else settings.reasoning_effort != "none"
    if thinks is None and not isinstance(engine, ServesWeights):
        thinks = weights is not None and _always_thinks(weights, settings)
    elif thinks is None and dry_run:
        listener(Note(say("note: if the model turns out to think, an answer may have ", more)))
    elif thinks is None:
        first = prompt_for(request.chosen.selection.problems[0], engine.settings)
        thinks = _answers_with_thinking(engine, first, cancel)
    if not thinks:
        return request
    listener(Note(say("note: the model thinks, so an answer may have ", more)))
    return replace(request, sampling=settings.with_limit(roomy))


def _always_thinks(weights: Checkpoint | Path, settings: SamplingSettings) -> bool:
    """Whether a chat template without a switch makes the model think."""
    if isinstance(weights, Checkpoint):
        from halo_forge.models.transformers.load import read_prompt_tokenizer

        return read_prompt_tokenizer(weights, settings, weights.path).thinking_marks is not None
    header = gguf.read_header(weights)
    template = gguf_template(header, header.chat_template or "")
    return bool(thinking.trailing_start_mark(template.question({}) or "")) or thinking.HARMONY.end in template.source


def _answers_with_thinking(engine: Engine, first: Prompt, cancel: threading.Event) -> bool:
    """Ask a server. If its template opens the thinking, only the end of that shows, which an easy question reaches."""
    for prompt in (replace(first, chat_stop=()), _EASY_QUESTION):
        try:
            replies = list(engine.reply([Request(prompt)], cancel))
        except ModelError:
            if prompt is _EASY_QUESTION:
                raise
            continue  # the server may refuse only this problem
        for reply in replies:
            if reply.reasoning or reply.think_tokens or thinking.read(reply.text).marks is not None:
                return True
            if reply.finish_reason is FinishReason.STOP:
                return False
        stop_if_cancelled(cancel)
    return False
