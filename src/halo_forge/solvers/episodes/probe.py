"""Sends a few test requests before the first episode, to check that the engine's tool calls and context suit agents."""

from __future__ import annotations

import logging
import threading
from collections.abc import Sequence
from dataclasses import replace

from halo_forge.advice import say
from halo_forge.errors import Cancelled, ModelError, NoToolCalls, quote
from halo_forge.models.base import GGUF_ENGINES, Engine, GrowsContext, Sampler, capabilities
from halo_forge.models.messages import Message, Prompt, Reply, Request, Tool
from halo_forge.solvers.conversation import BASH, conversation
from halo_forge.solvers.episodes.recording import parse_tool_calls, plain_step
from halo_forge.types import SamplingOverrides
from halo_forge.types.episode import AgentFormat, Episode, Step

_log = logging.getLogger(__name__)

_ENOUGH_CONTEXT = 32_000  # tokens; a shorter context gets a warning
_ENOUGH_FOR_REPOSITORY = 128_000
_REFUSAL_ADVICE = say("fix its server or its chat template, or try the other [[--agent-format]]")
OUTPUT = "exit status 0\nREADME.md"  # the made-up result of every test call
# A weak model may ignore one question. The wording differs, because greedy decoding would repeat the same reply.
QUESTIONS = (
    "Call the tool bash with the command `ls`.",
    "Which files are in the current directory? Use the tool bash to find out.",
    "Run `echo hello` with the tool bash.",
    "Use the tool bash to print the working directory.",
)


def as_engine(model: Engine | Sampler) -> Engine:
    """The model as an engine. Raises `ModelError` if it does not accept conversations."""
    if isinstance(model, Sampler):
        raise ModelError(f"engine {model.info.engine} answers problems, not conversations; it can't be an agent")
    return model


def tool_advice(engine: Engine, *, has_text_format: bool = True) -> str:
    """Advice for the user in case tool calls fail. Raises `ModelError` if the engine does not support them."""
    advice, text_format_advice = capabilities(engine).tool_advice, say(f"add [[--agent-format {AgentFormat.TEXT}]]")
    if advice is None:
        alternative = text_format_advice if has_text_format else "give a GGUF file or a server"
        raise ModelError(f"engine {engine.info.engine} has no tool calls; ", alternative)
    return say(advice, ", or ", text_format_advice) if has_text_format else advice


def check_tool_calls(engine: Engine, cancel: threading.Event) -> tuple[Message, ...]:
    """Raise `ModelError` unless the engine makes a tool call and accepts its result. Returns that conversation."""
    question, first = first_tool_call(engine, tool_advice(engine, has_text_format=False), cancel)
    reply = next_reply(engine, AgentFormat.TOOLS, question, [first], cancel)
    require_accepted(reply, engine, "a tool call and its result", "fix its server or its chat template")
    return conversation(Episode(AgentFormat.TOOLS, "", question, (first,)), with_echo=True)[1:]  # drop system message


def short_reply(engine: Engine, messages: Sequence[Message], tools: Sequence[Tool], cancel: threading.Event) -> Reply:
    """Request a few tokens, to find out whether the engine accepts such a request."""
    few = SamplingOverrides(max_tokens=16)
    prompt = Prompt("a test of a request", tuple(messages), tools=tuple(tools), sampling=few, in_conversation=True)
    return _ask(engine, prompt, cancel)


def first_tool_call(engine: Engine, advice: str, cancel: threading.Event) -> tuple[str, Step]:
    """Ask for a tool call until the engine returns a valid one. Returns the question, and the step with a result."""
    for number, question in enumerate(QUESTIONS):
        prompt = Prompt("a test of tool calls", (Message("user", question),), tools=(BASH,), seed=number)
        try:
            reply = _ask(engine, prompt, cancel)
        except NoToolCalls as refusal:
            raise ModelError(refusal, "; ", advice) from refusal
        calls, error = parse_tool_calls(reply, number)
        if calls:
            return question, replace(plain_step(reply), calls=tuple(replace(call, output=OUTPUT) for call in calls))
    symptom = reply.error or reply.refusal or error or f"its last reply was {quote(' '.join(reply.text.split()))}"
    raise ModelError(f"{engine.info.name} made no valid tool call in {len(QUESTIONS)} tries ({symptom}); ", advice)


def next_reply(engine: Engine, form: AgentFormat, question: str, steps: list[Step], cancel: threading.Event) -> Reply:
    """The reply to the conversation that has these steps."""
    _, *messages = conversation(Episode(form, "", question, tuple(steps)), with_echo=True)
    tools = (BASH,) if form is AgentFormat.TOOLS else ()
    return _ask(engine, Prompt("a test of a conversation", tuple(messages), tools=tools, in_conversation=True), cancel)


def require_accepted(reply: Reply, engine: Engine, what: str, advice: str = _REFUSAL_ADVICE) -> Reply:
    """Return the reply. Raises `ModelError` if it is a refusal or an error; `what` names the tested feature."""
    if reply.refusal is not None:
        raise ModelError(f"{engine.info.name} refuses a conversation with {what} ({reply.refusal}); ", advice)
    if reply.error is not None:
        raise ModelError(f"{engine.info.name} gave no answer after {what} ({reply.error}); check its server")
    return reply


def learn_context(engine: Engine, cancel: threading.Event) -> None:
    """Ask a question, if the engine knows its context only after a first reply."""
    if isinstance(engine, GrowsContext):
        engine.use_whole_context()
    if capabilities(engine).tells_context_later:
        _ask(engine, Prompt("a test of the context", (Message("user", "Reply with OK."),)), cancel)


def check_context(engine: Engine, cancel: threading.Event) -> int | None:
    """The engine's context length. Warns if it is short, or if the server does not report it."""
    learn_context(engine, cancel)
    for warning in repository_warnings(engine):
        _log.warning("%s", warning)
    return stated_context(engine)


def repository_warnings(engine: Engine) -> list[str]:
    """A warning if the agent works in a repository, and the context is too short for that."""
    context = capabilities(engine).context
    if not engine.settings.needs_long_context or context is None or context >= _ENOUGH_FOR_REPOSITORY:
        return []
    how = "give it a longer one"
    if engine.info.engine in GGUF_ENGINES:
        how = say(
            "give [[--engine-option context=N]], or start a new run with cache_type=q8_0, which needs less memory"
        )
    elif engine.info.engine == "vllm":
        how = say("give [[--engine-option max_model_len=N]]")
    return [
        say(
            f"the context has only {context:,} tokens, and work in a repository may need {_ENOUGH_FOR_REPOSITORY:,}, "
            "so long episodes will end early and lower the score; if the model supports more, ",
            how,
        )
    ]


def stated_context(engine: Engine) -> int | None:
    """Like `check_context`, but without asking the model, and without `repository_warnings`."""
    context = capabilities(engine).context
    if context is None and engine.info.engine == "openai":
        needed = _ENOUGH_FOR_REPOSITORY if engine.settings.needs_long_context else _ENOUGH_CONTEXT
        _log.warning("the server does not say how long its context is; an agent needs about %d tokens", needed)
    elif context is not None and context < _ENOUGH_CONTEXT and not repository_warnings(engine):
        message = "the context has only %d tokens, and an agent often needs %d; long episodes will end with a full one"
        _log.warning(message, context, _ENOUGH_CONTEXT)
    return context


def _ask(engine: Engine, prompt: Prompt, cancel: threading.Event) -> Reply:
    replies = list(engine.reply([Request(prompt)], cancel))
    if not replies:
        raise Cancelled("stopped")
    return replies[0]
