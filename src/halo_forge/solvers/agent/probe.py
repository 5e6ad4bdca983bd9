"""Finds out before the first episode whether an engine suits an agent: its tool calls and its context."""

from __future__ import annotations

import logging
import threading

from halo_forge.episode import AgentFormat
from halo_forge.errors import Cancelled, ModelError, NoToolCalls, quote
from halo_forge.models.base import Engine, capabilities
from halo_forge.models.messages import Message, Prompt, Reply, Request
from halo_forge.solvers.agent.replies import tool_calls_of
from halo_forge.solvers.conversation import BASH

_log = logging.getLogger(__name__)

_ENOUGH_CONTEXT = 32_000
# Several, because a weak model may miss one, and differently worded, because it may be greedy.
_QUESTIONS = (
    "Call the tool bash with the command `ls`.",
    "Which files are in the current directory? Use the tool bash to find out.",
    "Run `echo hello` with the tool bash.",
    "Use the tool bash to print the working directory.",
)


def tool_advice(engine: Engine) -> str:
    """What to do if the engine's tool calls do not work. Raises `ModelError` if it has none at all."""
    advice = capabilities(engine).tool_advice
    if advice is None:
        raise ModelError(f"engine {engine.info.engine} has no tool calls; add --agent-format text")
    return advice


def check_tool_calls(engine: Engine, cancel: threading.Event) -> None:
    """Ask for a tool call until the engine returns a valid one, whatever its command.

    Raises:
        ModelError: it returns none. Each episode would then end at once, and count as the model's failure.
    """
    advice = f"{tool_advice(engine)}, or add --agent-format {AgentFormat.TEXT}"
    for number, question in enumerate(_QUESTIONS):
        prompt = Prompt("a test of tool calls", (Message("user", question),), tools=(BASH,), seed=number)
        try:
            reply = _ask(engine, prompt, cancel)
        except NoToolCalls as refusal:
            raise ModelError(f"{refusal}; {advice}") from refusal
        calls, error = tool_calls_of(reply, number)
        if calls:
            return
    seen = reply.error or error or f"its last reply was {quote(' '.join(reply.text.split()))}"
    raise ModelError(f"{engine.info.name} made no valid tool call in {len(_QUESTIONS)} tries ({seen}); {advice}")


def check_context(engine: Engine, cancel: threading.Event) -> int | None:
    """The engine's context. Warns if it is short, or if a server does not say."""
    if capabilities(engine).tells_context_later:
        _ask(engine, Prompt("a test of the context", (Message("user", "Reply with OK."),)), cancel)
    return stated_context(engine)


def stated_context(engine: Engine) -> int | None:
    """Like `check_context`, but without asking the model."""
    context = capabilities(engine).context
    if context is None and engine.info.engine == "openai":
        _log.warning("the server does not say how long its context is; an agent needs about %d tokens", _ENOUGH_CONTEXT)
    elif context is not None and context < _ENOUGH_CONTEXT:
        message = "the context has only %d tokens, and an agent often needs %d; long episodes will end with a full one"
        _log.warning(message, context, _ENOUGH_CONTEXT)
    return context


def _ask(engine: Engine, prompt: Prompt, cancel: threading.Event) -> Reply:
    replies = list(engine.reply([Request(prompt)], cancel))
    if not replies:
        raise Cancelled("stopped")
    return replies[0]
