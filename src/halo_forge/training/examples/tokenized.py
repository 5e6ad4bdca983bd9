"""Training examples: the tokens of a prompt, and the tokens of the answer to learn.

The model's original tokens are used if the engine recorded them. Tokenizing the text again can give different tokens,
and the model would then learn something that it never generated. Only the answer and its end token count in the loss.

A teacher may have another vocabulary, so its text is tokenized again, with its thinking in the student's tags.

Limits: answers without recorded tokens (engines ``llamacpp`` and ``openai``) are tokenized with the model's tokenizer.
If a text has several sections of thinking, `split_thinking` returns them as one, with the tags and text between them.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import asdict, dataclass, replace
from pathlib import Path

from halo_forge.answers.extract.completions import reclassify_completion, trim_completion
from halo_forge.answers.extract.turn import without_special_tokens
from halo_forge.errors import TemplateRefused
from halo_forge.models.base import SamplingSettings, gc_paused
from halo_forge.models.messages import Prompt, encodable
from halo_forge.models.prompts.chat_template import QUESTION
from halo_forge.models.prompts.prompt_tokenizer import PromptTokenizer
from halo_forge.models.prompts.token_healing import removed_whitespace
from halo_forge.models.weights.directories import resolve
from halo_forge.solvers.prompts import prompt_for
from halo_forge.store import files
from halo_forge.store.lines import decode_as, encode_line, read_lines
from halo_forge.types import FinishReason, Problem, PromptStyle, Sample, SampleForm, thinking

IGNORED = -100  # the label that cross entropy ignores
_ANSWER = {"role": "assistant", "content": "an answer"}


@dataclass(frozen=True, slots=True)
class Example:
    """One sequence to train on: an answer, or several answers of a conversation.

    Attributes:
        prompt: tokens that the model reads but does not learn.
        answer: tokens to learn, including the end token.
        problem_id, cycle, index: the sample that the answer is from; ``None`` for data from a file.
        masked: the ranges of `answer` that are not learned, because they are messages between two answers.
    """

    prompt: tuple[int, ...]
    answer: tuple[int, ...]
    problem_id: str | None = None
    cycle: int | None = None
    index: int | None = None
    masked: tuple[tuple[int, int], ...] = ()

    @property
    def input_ids(self) -> list[int]:
        return [*self.prompt, *self.answer]

    @property
    def labels(self) -> list[int]:
        """One label for each of `input_ids`: the token itself if it is learned, and otherwise `IGNORED`."""
        labels = list(self.answer)
        for start, end in self.masked:
            labels[start:end] = [IGNORED] * (end - start)
        return [IGNORED] * len(self.prompt) + labels


def to_example(tokenizer: PromptTokenizer, problem: Problem, sample: Sample, cycle: int) -> Example:
    """A sample as a training example. Its recorded tokens are used if they are the judged text and an end token."""
    request = prompt_for(problem, tokenizer.settings)
    prompt = tokenizer.encode(request)
    ids, text = sample.token_ids, _judged_text(tokenizer, problem, sample)
    written = tokenizer.whole_text(prompt, (ids or ())[:-1]).lstrip()  # token healing adds white space at the start
    if not ids or ids[-1] not in tokenizer.eos_token_ids or written != text.lstrip():
        # A sample's text repeats the thinking tag with which the chat template has ended the prompt.
        ids = _encode_answer(tokenizer, request, text.removeprefix(tokenizer.think_prefix(prompt)))
    return Example(tuple(prompt), ids, sample.problem_id, cycle, sample.index)


def _encode_answer(tokenizer: PromptTokenizer, prompt: Prompt, text: str) -> tuple[int, ...]:
    whitespace = removed_whitespace(prompt, tokenizer.sent(prompt))  # token healing moves it into the answer
    return with_end(tokenizer, tokenizer.encode_continuation(encodable(whitespace + text)))


def _judged_text(tokenizer: PromptTokenizer, problem: Problem, sample: Sample) -> str:
    """A sample's text without what a base model wrote after its function, which was not judged."""
    if sample.finish_reason is FinishReason.CODE:  # models put their end token right after the fence
        return sample.text.rstrip()
    if tokenizer.settings.uses_prompt_revision_1:
        return sample.text
    is_completion = reclassify_completion(problem, sample).form is SampleForm.COMPLETION
    return trim_completion(problem, sample.text) if is_completion else sample.text


def from_teacher(tokenizer: PromptTokenizer, problem: Problem, sample: Sample, cycle: int) -> Example:
    """Another model's sample as a training example. Its thinking is kept only if the student thinks too.

    If only the student thinks, it reads an empty thinking block. Learning that block would teach it not to think.
    """
    request = prompt_for(problem, tokenizer.settings)
    prompt = tokenizer.encode(request)
    form = reclassify_completion(problem, sample).form  # a teacher may answer a completion prompt as in a chat
    thought, text = split_thinking(replace(sample, text=_judged_text(tokenizer, problem, sample), form=form))
    if ignores_special_tokens(problem):
        text = without_special_tokens(text, problem.language)
    if (marks := tokenizer.thinking_marks) is not None and thought:
        text = with_thinking(marks, tokenizer.think_prefix(prompt), thought, text)
    elif marks is not None:
        prompt = prompt + tokenizer.encode_continuation(with_thinking(marks, tokenizer.think_prefix(prompt), "", ""))
    elif tokenizer.style is PromptStyle.CHAT and tokenizer.has_template:
        text = _answer_header(tokenizer) + text
    answer = _encode_answer(tokenizer, request, text)
    return Example(tuple(prompt), answer, sample.problem_id, cycle, sample.index)


def _answer_header(tokenizer: PromptTokenizer) -> str:
    """What the model has to write between its prompt and an answer without thinking, such as Muse's recipient."""
    prompt = tokenizer.render_messages(QUESTION, (), "a question")
    try:
        answered = tokenizer.render_messages([*QUESTION, _ANSWER], (), "an answer", is_answered=True)
    except TemplateRefused:  # it only writes prompts
        return ""
    header = answered.rpartition(_ANSWER["content"])[0].removeprefix(prompt)
    return header if answered.startswith(prompt) and header.strip() and not thinking.thinks(header) else ""


def ignores_special_tokens(problem: Problem) -> bool:
    """Whether the judge drops special tokens. A custom command or a task for an agent reads the answer as it is."""
    return problem.custom is None and not problem.needs_agent


def with_thinking(marks: thinking.Marks, tag: str, thought: str, answer: str) -> str:
    """An answer with its thinking. `tag` is the opening tag that the chat template has written already, if any."""
    starts_line = marks is thinking.THINK or marks.start[-1].isalpha()  # Gemma's tag ends with a word
    opening = "" if tag else marks.start + ("\n" if starts_line else "")
    return opening + thought + marks.closing + answer


def split_thinking(sample: Sample) -> tuple[str, str]:
    """A sample's thinking without its tags (empty if it has none), and its judged answer."""
    reading, sent_apart = thinking.read(sample.text), (sample.reasoning or "").strip()
    if sample.form is not SampleForm.SOLUTION or (reading.marks is None and not sent_apart):
        return sent_apart, sample.text
    return reading.thinking or sent_apart, (reading.answer or "").lstrip("\n")


def with_end(tokenizer: PromptTokenizer, answer: list[int]) -> tuple[int, ...]:
    """The tokens of an answer, followed by the model's end token if it has one."""
    return tuple(answer) if tokenizer.eos_token_id is None else (*answer, tokenizer.eos_token_id)


def write_examples(path: Path, examples: Iterable[Example]) -> None:
    """Write the examples atomically, one JSON object per line."""
    files.atomic_write(path, map(_encode_example, examples))


def _encode_example(example: Example) -> bytes:
    line = asdict(example)
    if not example.masked:
        del line["masked"]  # stored checkpoints are recognised by the hash of a file without this key
    return encode_line(line)


def read_examples(path: Path) -> list[Example]:
    """Read a file of `write_examples`. A line that is not an example is a `ValueError`."""
    return [decode_as(Example, raw) for raw in read_lines(path)]


def context_length(base: Path) -> int:
    from halo_forge.models.transformers.describe import context_of, read_config

    return context_of(read_config(resolve(base)))


def load_tokenizer(base: Path, settings: SamplingSettings) -> PromptTokenizer:
    with gc_paused():
        from halo_forge.models.transformers.load import read_prompt_tokenizer

    return read_prompt_tokenizer(resolve(base), settings, base)
