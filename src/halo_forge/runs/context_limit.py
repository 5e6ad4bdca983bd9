"""Leaves out the long-context problems (those with `Problem.prompt_tokens`) that do not fit the model's context."""

from __future__ import annotations

import threading

from halo_forge.errors import UserError, pluralise
from halo_forge.models.base import Engine, Sampler, capabilities
from halo_forge.models.messages import Message, Prompt, Request
from halo_forge.problems import ProblemSet
from halo_forge.types import SamplingOverrides
from halo_forge.types.events import Listener, Note

_ANSWER_TOKENS = 32  # the context must leave at least this many for the answer
_WARM_UP_PROMPT = Prompt("a test", (Message("user", "?"),), "?", sampling=SamplingOverrides(max_tokens=1))


def fitting_problems(
    problems: ProblemSet, model: Engine | Sampler, listener: Listener, cancel: threading.Event | None
) -> ProblemSet:
    """The problems that fit the model's context, which are `problems` itself if all do or the context is unknown.

    Args:
        cancel: ``None`` if the model must not be asked anything.

    Raises:
        UserError: none fits.
    """
    lengths = [problem.prompt_tokens for problem in problems.problems if problem.prompt_tokens is not None]
    if not lengths:
        return problems
    if cancel is not None and capabilities(model).tells_context_later and not isinstance(model, Sampler):
        list(model.reply([Request(_WARM_UP_PROMPT)], cancel))  # Ollama has a context only once the model is loaded
    context = capabilities(model).context
    if context is None or max(lengths) + _ANSWER_TOKENS <= context:
        return problems
    fitting = problems.fitting(context - _ANSWER_TOKENS)
    if not fitting.problems:
        raise UserError(f"no problem of {problems.name} fits the context of {context:,} tokens; give a longer context")
    too_long = [length for length in lengths if length + _ANSWER_TOKENS > context]
    left_out = f"{pluralise(len(too_long), 'problem')} of {min(too_long):,} tokens or more"
    listener(Note(f"note: left out, because the context has {context:,} tokens: {left_out}"))
    return fitting
