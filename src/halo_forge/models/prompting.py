"""Build the prompt for a problem, with the same wording for every engine, and find where an answer is cut.

A chat model gets messages, which its own chat template turns into text. A base model gets text to continue. Solved
examples (`SamplingSettings.few_shot`) are earlier turns of the conversation, or precede the text. They are formatted
like the problem itself.

A protocol (`SamplingSettings.protocol`) brings its own wording. It may also begin a chat model's answer, which is then
the last message, for the model to continue.

Limits: the engine has to find out whether a model is a chat model.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from typing import Any

from halo_forge import thinking
from halo_forge.errors import ModelError
from halo_forge.models.base import REASONING_EFFORTS, SamplingSettings
from halo_forge.types import JSONObject, Language, Problem, PromptStyle, SampleForm

_TEMPLATE_TOKENS = 512  # allowance for what a chat template adds to a prompt

# A function that a base model continues ends at the next unindented statement (Chen et al. 2021).
_PYTHON_STOPS = ("\nclass", "\ndef", "\n#", "\nif", "\nprint", "\n@")


def style_of(settings: SamplingSettings, model_style: PromptStyle) -> PromptStyle:
    """The prompt style that the user chose, or else the model's own."""
    style = model_style if settings.prompt_style is PromptStyle.AUTO else settings.prompt_style
    protocol = settings.protocol
    if protocol is not None and protocol.prompt_style is PromptStyle.CHAT and model_style is PromptStyle.COMPLETION:
        raise ModelError(
            f"--protocol {protocol.name} is for models that chat, and this one continues text; leave it out"
        )
    of_chat = {
        "--think-budget": settings.think_budget,
        "--thinking": settings.thinking,
        "--reasoning-effort": settings.reasoning_effort,
        "--tries": settings.tries,
    }
    for option, value in of_chat.items():
        if style is PromptStyle.COMPLETION and value is not None:
            raise ModelError(f"{option} is for models that chat, and this one continues text; leave it out")
    return style


def check_switches(
    settings: SamplingSettings, render: Callable[[list[dict[str, str]], JSONObject, str], str], model: str
) -> None:
    """Raise `ModelError` if a chat template ignores ``--thinking`` or ``--reasoning-effort``, as templates silently do.

    Args:
        render: makes the prompt from messages and the template's variables. The third argument is for its message.
    """
    if not settings.template_arguments:
        return

    def prompt(given: SamplingSettings) -> str:
        return render([{"role": "user", "content": "?"}], given.template_arguments, "--thinking or --reasoning-effort")

    def changed(**changes: Any) -> str | None:
        try:
            return prompt(replace(settings, **changes))
        except ModelError:  # so the template does read the variable
            return None

    own = prompt(settings)
    if settings.thinking is not None and changed(thinking=not settings.thinking) == own:
        has_levels = changed(reasoning_effort="high") != changed(reasoning_effort="none")
        advice = "give --reasoning-effort instead" if has_levels else "leave the option out"
        raise ModelError(f"--thinking: the chat template of {model} has no switch for thinking; {advice}")
    effort = settings.reasoning_effort
    if effort is not None and changed(reasoning_effort="unknown") == own:
        # A template may treat all words that it does not know as one of its levels, which it then names.
        known = [level for level in REASONING_EFFORTS if changed(reasoning_effort=level) not in (own, None)]
        if not (known and effort in own.lower()):
            advice = f"give {' or '.join(known)}, or leave the option out" if known else "leave the option out"
            raise ModelError(f"--reasoning-effort {effort}: the chat template of {model} ignores it; {advice}")


def chat_messages(problem: Problem, settings: SamplingSettings) -> list[dict[str, str]]:
    """The conversation so far: an optional system message, solved examples, the task, and earlier tries.

    The last message is the beginning of the model's answer if `answer_start` is not empty.
    """
    system_prompt = settings.of(problem).system_prompt
    messages = [] if system_prompt is None else [("system", system_prompt)]
    for shot in _shots(problem, settings):
        messages += [("user", _task(shot)), ("assistant", _fenced_solution(shot))]
    protocol = settings.protocol
    messages.append(("user", _task(problem) if protocol is None else protocol.fill(protocol.task, problem)))
    for turn in problem.history:
        messages += [("assistant", _without_thinking(turn.answer)), ("user", turn.feedback)]
    if start := answer_start(problem, settings):
        messages.append(("assistant", start))
    return [{"role": role, "content": content} for role, content in messages]


def answer_start(problem: Problem, settings: SamplingSettings) -> str:
    """The beginning of a chat model's answer, which the model continues; empty for none."""
    protocol = settings.protocol
    return "" if protocol is None else protocol.fill(protocol.answer_start, problem)


def completion_text(problem: Problem, settings: SamplingSettings) -> str:
    """The text that a base model continues, solved examples included."""
    if settings.protocol is not None:
        return settings.protocol.fill(settings.protocol.completion, problem)
    text = ""
    for shot in _shots(problem, settings):
        solved = _solution(shot) if shot.prompt_is_code else f"{shot.prompt.rstrip()}\n\n{_fenced_solution(shot)}"
        text += f"{solved.rstrip()}\n\n"
    if problem.prompt_is_code:
        return text + problem.prompt
    return f"{text}{problem.prompt.rstrip()}\n\n```{problem.language.value}\n"


def longest_prompt(problems: Iterable[Problem], settings: SamplingSettings) -> int:
    """Bytes (UTF-8) of the longest prompt, without what a chat template adds."""
    return max(
        sum(len(message["content"].encode("utf-8", "surrogatepass")) for message in chat_messages(problem, settings))
        for problem in problems
    )


def longest_answer(problems: Iterable[Problem], settings: SamplingSettings) -> int:
    """Tokens of the longest possible answer, thinking included."""
    return max(settings.of(problem).max_total_tokens for problem in problems)


def max_sequence_length(prompt: int, settings: SamplingSettings, longest_answer: int | None) -> int:
    """Tokens that a prompt and its answer may need together.

    Args:
        prompt: tokens of the longest prompt, without what a chat template adds.
        longest_answer: tokens of the longest answer, if problems override `settings`; ``None`` uses `settings`.
    """
    return prompt + _TEMPLATE_TOKENS + (settings.max_total_tokens if longest_answer is None else longest_answer)


def stop_sequences(problem: Problem, settings: SamplingSettings, style: PromptStyle) -> tuple[str, ...]:
    """The strings at which a text is cut. Chat has none, because the code in an answer may contain them.

    Only a protocol may have some for chat, and its own ones replace those of a problem.
    """
    protocol = settings.protocol
    if style is PromptStyle.CHAT:
        return () if protocol is None else protocol.chat_stop
    if protocol is not None and not settings.stop:
        return protocol.completion_stop if problem.prompt_is_code else protocol.words_stop
    if settings.stop or problem.stop:
        return settings.stop or problem.stop
    if not problem.prompt_is_code:
        return ("\n```",)  # closes the fence that `completion_text` opened
    return _PYTHON_STOPS if problem.language is Language.PYTHON else ()


def truncate_at_stop(text: str, stops: Iterable[str]) -> str | None:
    """The text before the first stop sequence in its answer, or ``None`` if there is none. Thinking is never cut."""
    start = thinking.answer_start(text)
    if start is None:
        return None
    found = [at for stop in stops if (at := text.find(stop, start)) >= 0]
    return text[: min(found)] if found else None


def sample_form(problem: Problem, style: PromptStyle) -> SampleForm:
    """The form of a sample's text: a whole solution, or a continuation of the prompt's code."""
    continues = style is PromptStyle.COMPLETION and problem.prompt_is_code
    return SampleForm.COMPLETION if continues else SampleForm.SOLUTION


def think_tokens(pieces: Sequence[str], n_tokens: int) -> int | None:
    """The number of thinking tokens, tags included, in a streamed answer; 0 if there is no thinking.

    The result is ``None`` if the pieces do not correspond to tokens: a character made of several tokens arrives as one
    piece. The token that ends an answer has no piece.
    """
    remaining = thinking.answer_start("".join(pieces))
    if remaining is None:
        return n_tokens
    if remaining and len(pieces) not in (n_tokens, n_tokens - 1):
        return None
    count = 0
    while remaining > 0:
        remaining -= len(pieces[count])
        count += 1
    return count


def _task(problem: Problem) -> str:
    if not problem.prompt_is_code:
        return problem.prompt
    return (
        f"Complete the following {problem.language.about.title} code. Answer with the whole code, the given part "
        f"included, in one code block.\n\n```{problem.language.value}\n{problem.prompt.rstrip()}\n```"
    )


def _without_thinking(text: str) -> str:
    """An earlier answer as models are trained to see it. It is never empty, because servers refuse that."""
    start = thinking.answer_start(text)
    answer = "" if start is None else text[start:].rpartition(thinking.THINK.end)[2]  # a template may have opened it
    return answer.strip("\n") if answer.strip() else "(no answer)"


def _shots(problem: Problem, settings: SamplingSettings) -> tuple[Problem, ...]:
    return () if settings.few_shot is None else settings.few_shot.shots_for(problem)


def _solution(shot: Problem) -> str:
    """The whole solution, the code in the prompt included."""
    assert shot.solution is not None
    return shot.prompt + shot.solution if shot.solution_form is SampleForm.COMPLETION else shot.solution


def _fenced_solution(shot: Problem) -> str:
    solution = _solution(shot)
    if "```" in solution:
        return solution  # a reference answer may be prose with a block of code in it
    return f"```{shot.language.value}\n{solution.rstrip()}\n```"
