"""Builds the prompt for a problem, with the same wording for every engine.

A chat model gets messages, which its own chat template turns into text. A base model gets text to continue. Solved
examples (`SamplingSettings.few_shot`) are earlier turns of the conversation, or precede the text. They are formatted
like the problem itself.

A protocol (`SamplingSettings.protocol`) brings its own wording. It may also prefill the start of a chat model's answer,
which is then the last message, for the model to continue.

The prompts of every revision (`SamplingSettings.prompt_revision`) stay available, character for character.
"""

from __future__ import annotations

import os
from collections.abc import Iterable

from halo_forge.answers.extract.early_stop import ProgramEnd
from halo_forge.answers.extract.function_end import FunctionEnd
from halo_forge.models.base import SamplingSettings, sample_seed
from halo_forge.models.messages import Message, Prompt
from halo_forge.models.prompts import fim
from halo_forge.solvers.naming import name_hint
from halo_forge.types import JSONObject, Language, Problem, PromptStyle, thinking

# A function that a base model continues ends at the next unindented statement (Chen et al. 2021).
_PYTHON_STOPS = ("\nclass", "\ndef", "\n#", "\nif", "\nprint", "\n@")
WHOLE_COMPLETIONS = "HALO_FORGE_WHOLE_COMPLETIONS"
_CLOSING_FENCE = "\n```"
_MIN_SHARED_CHARACTERS = 1000  # a shorter common prefix is computed as quickly as it is saved and restored
COMPLETE_CODE = (
    "Complete the following {language} code. Answer with the whole code, the given part included, in one code block."
    "\n\n{code}"
)
"""Asks a chat model to complete a code prompt in revision 1. Some models take it literally, and add nothing."""
COMPLETE_FUNCTION = "Write a self-contained {language} solution to the following problem, in one code block.\n\n{code}"
"""Asks the same since revision 2. Other wordings made Granite 4.0 350M leave functions without a body. This one was
chosen on HumanEval, so that model's score there may be slightly optimistic."""


def prompt_for(problem: Problem, settings: SamplingSettings) -> Prompt:
    """Everything that an engine needs to answer `problem`."""
    return Prompt(
        id=problem.id,
        messages=_conversation(problem, settings),
        text=completion_text(problem, settings),
        ends_before_code=_ends_before_code(problem, settings),
        seed=sample_seed(settings.seed, problem, 0),
        sampling=problem.sampling,
        chat_stop=stop_sequences(problem, settings, PromptStyle.CHAT),
        completion_stop=stop_sequences(problem, settings, PromptStyle.COMPLETION),
        in_conversation=bool(problem.history),
        program_end=ProgramEnd.of(problem) if settings.stop_after_code else None,
        function_end=function_end(problem, settings),
        own_part=_own_part(problem, settings),
    )


def function_end(problem: Problem, settings: SamplingSettings) -> FunctionEnd | None:
    """What ends a completion after its function. A protocol decides that itself."""
    if settings.protocol is not None or settings.whole_completions or os.environ.get(WHOLE_COMPLETIONS) == "1":
        return None
    return FunctionEnd.of(problem) if settings.treats_prompt_as_code(problem) else None


def _own_part(problem: Problem, settings: SamplingSettings) -> str:
    """The end of the prompt that other problems don't share, so that engines can cache the rest (`Prompt.own_part`)."""
    example_characters = sum(len(shot.prompt) + len(_solution(shot)) for shot in _shots(problem, settings))
    shared = len(settings.of(problem).system_prompt or "") + example_characters + problem.shared_characters
    # The text is stripped because a chat template may strip it too.
    return problem.prompt[problem.shared_characters :].strip() if shared >= _MIN_SHARED_CHARACTERS else ""


def chat_messages(problem: Problem, settings: SamplingSettings) -> list[JSONObject]:
    """The messages of `prompt_for` as dicts, each with ``role`` and ``content``."""
    return [message.as_dict() for message in _conversation(problem, settings)]


def _conversation(problem: Problem, settings: SamplingSettings) -> tuple[Message, ...]:
    """The conversation so far: an optional system message, solved examples, the task, and earlier tries.

    The last message is the beginning of the model's answer if `answer_start` is not empty.
    """
    system_prompt = settings.of(problem).system_prompt
    messages = [] if system_prompt is None else [Message("system", system_prompt)]
    for shot in _shots(problem, settings):
        messages += [Message("user", _task(shot, settings)), Message("assistant", fenced_solution(shot))]
    protocol = settings.protocol
    task = _task(problem, settings) if protocol is None else protocol.fill(protocol.task, problem)
    messages.append(Message("user", task))
    for turn in problem.history:
        messages += [Message("assistant", _without_thinking(turn.answer)), Message("user", turn.feedback)]
    if start := answer_start(problem, settings):
        messages.append(Message("assistant", start))
    return tuple(messages)


def answer_start(problem: Problem, settings: SamplingSettings) -> str:
    """The beginning of a chat model's answer, which the model continues; empty for none."""
    protocol = settings.protocol
    return "" if protocol is None else protocol.fill(protocol.answer_start, problem)


def completion_text(problem: Problem, settings: SamplingSettings) -> str:
    """The text that a base model continues, solved examples included."""
    if problem.suffix is not None:  # fill-in-the-middle; the run has chosen the template by now
        return fim.render(settings.fim_template or "{prefix}{suffix}", problem.prompt, problem.suffix)
    if settings.protocol is not None:
        return settings.protocol.fill(settings.protocol.completion, problem)
    text = ""
    for shot in _shots(problem, settings):
        in_prose = f"{shot.prompt.rstrip()}{name_hint(shot, settings)}\n\n{fenced_solution(shot)}"
        solved_example = _solution(shot) if settings.treats_prompt_as_code(shot) else in_prose
        text += f"{solved_example.rstrip()}\n\n"
    if settings.treats_prompt_as_code(problem):
        return text + problem.prompt
    return f"{text}{problem.prompt.rstrip()}{name_hint(problem, settings)}\n\n```{problem.language.value}\n"


def _ends_before_code(problem: Problem, settings: SamplingSettings) -> bool:
    """Whether code has to follow the prompt: it ends with a space, or with a line break inside a block."""
    if settings.uses_prompt_revision_1 or settings.protocol is not None or not problem.prompt_starts_program:
        return False
    if problem.suffix is not None:  # the prompt ends with a fill-in-the-middle token
        return False
    code = problem.prompt.rstrip()
    trailing_space = problem.prompt[len(code) :]
    last_line = code.rpartition("\n")[2]
    if not trailing_space.endswith("\n"):
        return bool(trailing_space)
    if last_line.endswith((":", "{")):
        return True
    # An indented line and then an empty one may end the block, unless the problem asks for a function.
    return last_line[:1].isspace() and (trailing_space.count("\n") == 1 or problem.entry_point is not None)


def longest_prompt(problems: Iterable[Problem], settings: SamplingSettings) -> int:
    """Bytes (UTF-8) of the longest prompt, without what a chat template adds."""
    return max(
        sum(len(message["content"].encode("utf-8", "surrogatepass")) for message in chat_messages(problem, settings))
        for problem in problems
    )


def longest_answer(problems: Iterable[Problem], settings: SamplingSettings) -> int:
    """Tokens of the longest possible answer, thinking included."""
    return max(settings.of(problem).max_total_tokens for problem in problems)


def stop_sequences(problem: Problem, settings: SamplingSettings, style: PromptStyle) -> tuple[str, ...]:
    """The strings at which a text is cut. Chat has none, because the code in an answer may contain them.

    Only a protocol can define stop sequences for chat. A protocol's stop sequences replace those of the problem.
    """
    protocol = settings.protocol
    if style is PromptStyle.CHAT:
        return () if protocol is None else protocol.chat_stop
    if problem.suffix is not None:  # fill-in-the-middle
        return (*(settings.stop or problem.stop), *fim.end_tokens(settings.fim_template))
    if protocol is not None and not settings.stop:
        return protocol.completion_stop if problem.prompt_is_code else protocol.natural_language_stop
    if settings.stop or problem.stop:
        return settings.stop or problem.stop
    if not settings.treats_prompt_as_code(problem):
        return (_CLOSING_FENCE,)  # closes the code block that `completion_text` opened
    stops = _PYTHON_STOPS if problem.language is Language.PYTHON else ()
    return stops if settings.uses_prompt_revision_1 else (*stops, _CLOSING_FENCE)


def _task(problem: Problem, settings: SamplingSettings) -> str:
    if problem.suffix is not None:  # fill-in-the-middle is never sent as a chat; this only serves `longest_prompt`
        return completion_text(problem, settings)
    if not settings.treats_prompt_as_code(problem):
        return problem.prompt + name_hint(problem, settings)
    wording = COMPLETE_CODE if settings.uses_prompt_revision_1 else COMPLETE_FUNCTION
    code = f"```{problem.language.value}\n{problem.prompt.rstrip()}\n```"
    return wording.format(language=problem.language.info.title, code=code)


def _without_thinking(text: str) -> str:
    """An earlier answer without its thinking, as models see it in training. Never empty: servers reject that."""
    answer = thinking.read(text).answer or ""
    return answer.strip("\n") if answer.strip() else "(no answer)"


def _shots(problem: Problem, settings: SamplingSettings) -> tuple[Problem, ...]:
    return () if settings.few_shot is None else settings.few_shot.shots_for(problem)


def _solution(shot: Problem) -> str:
    """The complete solution of a few-shot example, including the code in its prompt."""
    assert shot.reference_program is not None
    return shot.reference_program


def fenced_solution(shot: Problem) -> str:
    solution = _solution(shot)
    if "```" in solution:
        return solution  # a reference answer may be prose with a block of code in it
    return f"```{shot.language.value}\n{solution.rstrip()}\n```"
