"""Turns a conversation, with or without tool calls, into training examples, with the model's own chat template.

The loss covers each answer, after the prompt that the model would get for it. As long as a prompt starts with the
previous prompt and its answer, both answers share one sequence. If the template rewrites earlier turns, for example to
remove their thinking, a new sequence starts at that point.

Limits: a tokenizer without a template (Mistral's own) takes only text, and gets a sequence for each answer. A template
may strip the indentation of an answer's first line.

For an episode that is one sequence, tokens and loss masks equal those of TRL's ``SFTTrainer`` with
``assistant_only_loss=True``, unless TRL replaces the model's template by one that writes earlier turns differently.
"""

from __future__ import annotations

import json
import re
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from enum import Enum
from functools import cached_property
from itertools import chain, pairwise

from halo_forge.advice import say
from halo_forge.answers.extract import strip_reasoning
from halo_forge.errors import ModelError, pluralise
from halo_forge.models.prompts.prompt_tokenizer import PromptTokenizer
from halo_forge.problems.checks.fingerprints import Fingerprint
from halo_forge.training.examples.tokenized import Example, with_end, with_thinking
from halo_forge.types import JSONObject, thinking

THOUGHT = "reasoning_content"  # the message key for the model's thinking
_DUMMY_QUESTION = {"role": "user", "content": "?"}
_HIDDEN_TAG = "halo-forge-hidden-tag"
_EMPTY_THINKING_AT_END = re.compile(
    "|".join(rf"{re.escape(marks.start)}\s*{re.escape(marks.end)}\s*\Z" for marks in thinking.MARKS)
)
_LEFT_CONTEXT = 64  # characters before a text that may affect its first token


class Unlearnable(ModelError):
    """The chat template would drop an essential part of a conversation, so the model would learn something wrong."""


class Remark(Enum):
    """A note to the user about how answers are encoded. ``{}`` is replaced by the number of affected answers."""

    THINKING = "the thinking of {} is not learned with this model's chat template"
    TEXT = "the text beside the tool calls of {} is not learned, because the model's chat template does not show it"
    SPLIT = "the chat template rewrites earlier turns, so a new sequence starts at {}; training takes longer"
    INFERRED = "the conversation before {} may be incomplete, because its requests were not stored"


def remark_lines(remarks: Counter[Remark]) -> list[str]:
    return [f"note: {kind.value.format(pluralise(remarks[kind], 'answer'))}" for kind in Remark if remarks[kind]]


@dataclass(frozen=True, slots=True)
class Conversation:
    """Messages and tools in the form that chat templates take.

    Attributes:
        answers: the positions of the messages to learn.
        name: for error messages.
    """

    messages: list[JSONObject]
    tools: Sequence[JSONObject]
    answers: Sequence[int]
    name: str


@dataclass(frozen=True, slots=True)
class Encoded:
    """The examples of one or several conversations."""

    examples: list[Example] = field(default_factory=list)
    remarks: Counter[Remark] = field(default_factory=Counter)
    fingerprints: list[Fingerprint] = field(default_factory=list)  # of the prompts in a file of data
    notes: list[str] = field(default_factory=list)  # on what was not read of such a file

    @property
    def longest(self) -> int:
        return max((len(example.prompt) + len(example.answer) for example in self.examples), default=0)

    def add(self, other: Encoded) -> None:
        self.examples.extend(other.examples)
        self.remarks.update(other.remarks)
        self.fingerprints.extend(other.fingerprints)


def encode_conversation(tokenizer: PromptTokenizer, conversation: Conversation) -> Encoded:
    """The examples of a conversation. Only its answers are in the loss.

    Raises:
        Unlearnable: the template leaves out the tools, a call or a call's result.
        TemplateRefused: the template raises an error.
    """
    encoder = _Encoder(tokenizer, conversation)
    return Encoded(encoder.examples(), encoder.remarks)


def plain_example(tokenizer: PromptTokenizer, prompt: list[int], answer: str) -> Example:
    """The example in which the text `answer` and the end token follow `prompt`."""
    text = _continue_thinking(tokenizer.think_prefix(prompt), without_end(tokenizer, answer))
    return Example(tuple(prompt), with_end(tokenizer, tokenizer.encode_continuation(text)))


def without_end(tokenizer: PromptTokenizer, text: str) -> str:
    """`text` without the end tokens that the data has put after it, and without the white space after each."""
    ends = [end for end in map(tokenizer.token_text, tokenizer.eos_token_ids) if end]
    while last := next(filter(text.rstrip().endswith, ends), None):  # padding may be thousands of them
        text = text.rstrip().removesuffix(last)
    return text


def shows_tools(tokenizer: PromptTokenizer, tools: Sequence[JSONObject], messages: list[JSONObject], name: str) -> bool:
    """Whether the chat template puts `tools` into the prompt of `messages`. `name` is for error messages."""
    if not tokenizer.has_template:
        return False
    return tokenizer.render_messages(messages, tools, name) != tokenizer.render_messages(messages, (), name)


class _Encoder:
    """Encodes one conversation."""

    def __init__(self, tokenizer: PromptTokenizer, conversation: Conversation) -> None:
        self.remarks = Counter[Remark]()
        self._tokenizer = tokenizer
        self._conversation = conversation
        self._messages = list(map(_without_redundant_thought, conversation.messages))

    def examples(self) -> list[Example]:
        answers, tools = self._conversation.answers, self._conversation.tools
        if not answers:
            return []
        if tools and not shows_tools(self._tokenizer, tools, self._messages[: answers[0]], self._conversation.name):
            advice = say("train a model whose template handles tools, or record episodes with [[--agent-format text]]")
            raise Unlearnable("the model's chat template ignores tools; ", advice)

        has_results = any(message["role"] == "tool" for message in self._messages)
        if self._tokenizer.has_template and (tools or has_results):
            self._check_calls_and_results()
        if not (self._tokenizer.has_template and self._tokenizer.thinking_marks):
            self.remarks[Remark.THINKING] += sum(THOUGHT in self._messages[position] for position in answers)
            self._messages = list(map(_without_thought, self._messages))
        if not self._tokenizer.has_template:
            return list(map(self._plain_example, answers))

        self._drop_repeated_empty_thinking()
        is_one_text = len(answers) == 1 and THOUGHT not in self._messages[answers[0]] and not tools
        if is_one_text and self._is_written_plainly(answers[0]):
            return [self._plain_example(answers[0])]
        sequences = list(self._sequences())
        self.remarks[Remark.SPLIT] += len(sequences) - 1
        return [self._tokenized(parts) for parts in sequences]

    def _drop_repeated_empty_thinking(self) -> None:
        for position in self._conversation.answers:
            message = self._messages[position]
            if thinking.thinks(message["content"]):
                text = after_prompt(self._render(self._messages[:position]), message["content"])
                self._messages[position] = message | {"content": text}

    def _is_written_plainly(self, position: int) -> bool:
        """Whether the template adds nothing to an answer, such as gpt-oss's channel. It may still strip indentation."""
        prompt = self._render(self._messages[:position])
        answer, _ = self._answer_text(position, prompt)
        return answer in self._without_template(prompt, self._messages[position])

    def _plain_example(self, position: int) -> Example:
        prompt = self._tokenizer.encode_messages(self._messages[:position], self._conversation.name)
        return plain_example(self._tokenizer, prompt, self._messages[position]["content"])

    def _check_calls_and_results(self) -> None:
        """Templates silently drop what they do not know. So put a sentinel in each call and result, and look for it."""
        messages = self._messages[: self._conversation.answers[-1] + 1]
        marked_messages, sentinel_locations = _with_sentinels(messages)
        text = self._render(marked_messages, is_answered=True)
        for sentinel, meaning in sentinel_locations.items():
            if sentinel not in text:
                raise Unlearnable(f"the model's chat template leaves out {meaning}; leave the conversation out")

    def _sequences(self) -> Iterator[list[str]]:
        """The texts of each sequence: a prompt, an answer, the messages up to the next answer, that answer, …"""
        answers = self._conversation.answers
        prompts = (self._render(self._messages[:position]) for position in answers)
        parts: list[str] = []
        for position, (prompt, next_prompt) in zip(answers, pairwise(chain(prompts, [""])), strict=True):
            if not prompt.startswith("".join(parts)):  # the template has rewritten an earlier turn
                yield parts
                parts = []
            answer, end = self._answer_text(position, prompt)
            parts.append(prompt.removeprefix("".join(parts)))
            parts.append(self._as_in_next_prompt(answer, prompt, next_prompt) or answer + end)
        yield parts

    def _answer_text(self, position: int, prompt: str) -> tuple[str, str]:
        """What the model has to write after `prompt`, and its end token."""
        message = self._messages[position]
        text, thought = message["content"].strip(), message.get(THOUGHT, "").strip()
        answer = self._as_rendered(self._messages[:position], prompt, message)
        if answer is None:  # some templates rewrite earlier turns once this message is appended
            answer = self._as_rendered([_DUMMY_QUESTION], self._render([_DUMMY_QUESTION]), message)
        if "tool_calls" not in message:
            if answer is None or text not in answer or thought not in answer:
                answer = self._without_template(prompt, message)
            return self._split_end(answer, message)
        if answer is None:
            what = f"the model's chat template writes 'messages[{position}]'"
            raise Unlearnable(
                f"{what} so that it cannot follow its prompt; record episodes with [[--agent-format text]]"
            )
        answer, end = self._split_end(answer, message)
        after_thinking = text[thinking.read(text).answer_start or 0 :].lstrip()  # a template may reformat the thinking
        self.remarks[Remark.TEXT] += after_thinking not in answer
        self.remarks[Remark.THINKING] += thought not in answer
        return answer, end

    def _as_rendered(self, before: list[JSONObject], prompt: str, message: JSONObject) -> str | None:
        """What the template adds to `prompt` for `message`; ``None`` if it also changes the prompt."""
        text = message["content"]
        # Templates split a text at </think>. Hide the tag from them unless it really ends the model's thinking.
        if self._tokenizer.thinking_marks is None or strip_reasoning(text) == text:
            message = message | {"content": text.replace(thinking.THINK.end, _HIDDEN_TAG)}
        rendered = self._render([*before, message], is_answered=True).replace(_HIDDEN_TAG, thinking.THINK.end)

        tag = thinking.trailing_start_mark(prompt)  # the prompt may end in a <think> that the finished turn lacks
        head = prompt.removesuffix(tag)
        if not rendered.startswith(head) and "tool_calls" in message:  # or in an empty thinking block, as in Gemma 4
            head = _EMPTY_THINKING_AT_END.sub("", head)
        if not rendered.startswith(head):
            return None

        answer = rendered.removeprefix(head)
        # A template may add an empty thinking block although the text has its own, or the model does not think.
        if self._tokenizer.thinking_marks is None or thinking.thinks(text):
            answer = without_empty_thinking(answer)
        return _continue_thinking(tag, answer)

    def _without_template(self, prompt: str, message: JSONObject) -> str:
        """Format a message without tool calls by hand, for a template that would drop a part of it."""
        tag, marks = thinking.trailing_start_mark(prompt), self._tokenizer.thinking_marks
        if marks is not None and THOUGHT in message:
            return with_thinking(marks, tag, message[THOUGHT], message["content"])
        return _continue_thinking(tag, message["content"])

    def _split_end(self, answer: str, message: JSONObject) -> tuple[str, str]:
        """`answer` before its end token, and that token with the white space that the template puts after it."""
        end_token = self._tokenizer.eos_token_id
        if end_token is None:
            return answer, ""
        ends_in_message = len(self._end_regex.findall(json.dumps(message, ensure_ascii=False)))
        ends = list(self._end_regex.finditer(answer))
        has_template_end = len(ends) > ends_in_message  # the message's own text may quote end tokens too
        if ends and (has_template_end or ends[-1].end() == len(answer)):
            return answer[: ends[-1].start()], ends[-1]["first"]
        return answer, self._tokenizer.token_text(end_token)

    def _as_in_next_prompt(self, answer: str, prompt: str, next_prompt: str) -> str | None:
        """`answer` with its end token as `next_prompt` has it, so that both fit into one sequence; else ``None``.

        Qwen3 gives only its last answer an empty thinking block, and GLM ends one with the next message's first token.
        """
        for text in (answer, without_empty_thinking(answer)):
            head = prompt + text
            if next_prompt.startswith(head) and (end := self._end_regex.match(next_prompt, len(head))):
                return text + end["first"]
        return None

    @cached_property
    def _end_regex(self) -> re.Pattern[str]:
        """Matches end tokens in a row. Some templates put an end-of-text token after the end-of-turn token."""
        tokens = "|".join(re.escape(self._tokenizer.token_text(token)) for token in self._tokenizer.eos_token_ids)
        return re.compile(rf"(?P<first>(?:{tokens})\s*)(?:(?:{tokens})\s*)*")

    def _render(self, messages: list[JSONObject], *, is_answered: bool = False) -> str:
        conversation = self._conversation
        return self._tokenizer.render_messages(messages, conversation.tools, conversation.name, is_answered=is_answered)

    def _tokenized(self, parts: list[str]) -> Example:
        """Tokenize one item of `_sequences`. The even parts are prompts, and are masked out of the loss."""
        answer: list[int] = []
        masked = []
        for number, text in enumerate(parts[1:], start=1):
            start = len(answer)
            answer += self._tokens_after(parts[number - 1][-_LEFT_CONTEXT:], text)
            if number % 2 == 0:
                masked.append((start, len(answer)))
        return Example(tuple(self._tokenizer.encode_answer(parts[0])), tuple(answer), masked=tuple(masked))

    def _tokens_after(self, before: str, text: str) -> list[int]:
        """The tokens that `text` gets after `before`. If a token would span both, `text` is encoded alone."""
        encode = self._tokenizer.encode_answer
        head, combined = encode(before), encode(before + text)
        return combined[len(head) :] if combined[: len(head)] == head else self._tokenizer.encode_continuation(text)


def _without_thought(message: JSONObject) -> JSONObject:
    return {key: value for key, value in message.items() if key != THOUGHT}


def _without_redundant_thought(message: JSONObject) -> JSONObject:
    """Drop a separate thinking that is only white space, or that the message's text starts with anyway."""
    text = message["content"]
    answer = strip_reasoning(text) if THOUGHT in message else None
    thinking_in_text = "" if answer is None else text.removesuffix(answer)
    if message.get(THOUGHT, "").strip() in thinking_in_text:
        return _without_thought(message)
    return message | {"content": without_empty_thinking(text)}


def after_prompt(prompt: str, answer: str) -> str:
    """A template may end its prompt with an empty thinking block. An answer must not start with a second one."""
    has_block = any(prompt.rstrip().endswith(marks.end) for marks in thinking.MARKS)
    return without_empty_thinking(answer) if has_block else answer


def without_empty_thinking(answer: str) -> str:
    marks = thinking.marks_of(answer)
    if marks is None:
        return answer
    opening, _, rest = answer.partition(marks.end)
    return rest.lstrip("\n") if opening.strip() == marks.start else answer


def _with_sentinels(messages: list[JSONObject]) -> tuple[list[JSONObject], dict[str, str]]:
    """The messages with a unique string in each call and each result, and a description of where each one is."""
    sentinel_locations: dict[str, str] = {}

    def mark(meaning: str) -> str:
        new = f"halo{len(sentinel_locations)}forge"
        sentinel_locations[new] = meaning
        return new

    def marked_call(call: JSONObject, where: str) -> JSONObject:
        return call | {"function": call["function"] | {"arguments": {"mark": mark(where)}}}

    marked_messages = [dict(message) for message in messages]
    for position, message in enumerate(marked_messages):
        where = f"messages[{position}]"
        if message["role"] == "tool":
            message["content"] += mark(f"the result in '{where}'")
        if "tool_calls" in message:
            calls = enumerate(message["tool_calls"])
            message["tool_calls"] = [marked_call(call, f"'{where}.tool_calls[{number}]'") for number, call in calls]
    return marked_messages, sentinel_locations


def _continue_thinking(tag: str, answer: str) -> str:
    """Rewrite `answer` so that it can follow `tag`, the thinking tag that the chat template has already opened.

    An answer with thinking loses its own opening tag. An answer without thinking gets an empty thinking block.
    """
    marks = thinking.marks_of(tag)
    if marks is None:
        return answer
    if thinking.marks_of(answer) == marks:
        return answer.lstrip().removeprefix(marks.start).removeprefix(tag.removeprefix(marks.start))
    reading = thinking.read(answer)
    return answer if reading.marks is marks and reading.answer is not None else marks.closing + answer
