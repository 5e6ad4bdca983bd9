"""Reads the training data of ``sft train`` from a file or a hub data set, as `Example`s.

`halo_forge.training.sft.rows` converts each row into one of three forms, which are validated and encoded here: a pair
of ``prompt`` and ``completion``, ``messages`` with their ``tools``, or a ``text``. Files are read like problem files.
`halo_forge.training.examples.conversations` turns a conversation into tokens.

Limits: images are not read. A message that has one in its ``content`` is refused.
"""

from __future__ import annotations

import json
import os
import re
import threading
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from functools import cached_property
from pathlib import Path
from typing import Annotated, Any, Literal

from pydantic import AfterValidator, BeforeValidator, ValidationError
from pydantic_core import PydanticCustomError

from halo_forge._util.counting import counted
from halo_forge._util.readers.files import Record, Source, is_of_a_run, open_file, read_records, stem
from halo_forge._util.readers.loader_names import is_loader
from halo_forge._util.readers.tables import without_null
from halo_forge.advice import say
from halo_forge.errors import (
    ProblemFileError,
    SampleFileError,
    UserError,
    first_line,
    pluralise,
    quote,
    stop_if_cancelled,
)
from halo_forge.models.base import is_hub_id
from halo_forge.models.messages import parse_if_json
from halo_forge.models.prompts.chat_template import QUESTION
from halo_forge.models.prompts.prompt_tokenizer import PromptTokenizer
from halo_forge.problems import ProblemSet, load_problems
from halo_forge.problems.checks.fingerprints import Fingerprint
from halo_forge.problems.records.fields import Characters, StrictRecord, Text, error_message
from halo_forge.problems.registry import is_known_set
from halo_forge.problems.rows import TEST_COLUMNS, has_tests
from halo_forge.results.result_file import starts_like_result
from halo_forge.training.examples.conversations import (
    THOUGHT,
    Conversation,
    Encoded,
    Unlearnable,
    after_prompt,
    encode_conversation,
    plain_example,
    without_empty_thinking,
    without_end,
)
from halo_forge.training.examples.tokenized import Example, with_end
from halo_forge.training.held_out import refuse_test_set
from halo_forge.training.sft.rows import (
    COLUMNS,
    NAME_COLUMNS,
    TURN_START,
    Columns,
    Row,
    UnreadableRow,
    UnusableRow,
    chatml_messages,
    continued,
    has_answers,
    is_blank,
)
from halo_forge.types import JSONObject, PromptStyle, thinking

_WANTED = "a JSONL file, or a data set of the hub"
_REFERENCE_KEYS = {"solution", "code", "canonical_solution", "reference_solution"}  # in a problem file
_MAX_UNUSABLE_SHARE = 0.05  # of the rows not marked as bad; more suggest a misread file, or one for another model
_TEMPLATE_MARK = re.compile(  # a special token of the common chat templates, and the role that may follow it
    r"(?:<[|\uff5c][^<>\s]+>|<turn\|>|<(?:start|end)_of_turn>|\[/?INST\]|<</?SYS>>)(?:user\n|system\n)?"
)


def _validate_json(value: JSONObject) -> JSONObject:
    try:
        json.dumps(value, ensure_ascii=False).encode()
    except UnicodeEncodeError:
        raise PydanticCustomError("surrogate", "holds half of a surrogate pair; remove it") from None
    except TypeError:  # in a table
        raise PydanticCustomError("json", "holds a value that is not JSON, such as a date; make it a text") from None
    return value


_Object = Annotated[dict[str, Any], BeforeValidator(parse_if_json), AfterValidator(_validate_json)]


class FunctionRecord(StrictRecord):
    """The tool that a call names, and its arguments."""

    name: Text
    arguments: _Object


class CallRecord(StrictRecord):
    """One tool call."""

    id: Characters | None = None
    type: Literal["function"] = "function"
    function: FunctionRecord


class MessageRecord(StrictRecord):
    """One message of a conversation. Servers and data sets have three names for its thinking."""

    role: Literal["system", "user", "assistant", "tool"]
    content: Characters
    weight: Annotated[Literal[0, 1], BeforeValidator(parse_if_json)] = 1
    tool_calls: list[CallRecord] | None = None
    tool_call_id: Characters | None = None
    name: Characters | None = None
    reasoning_content: Characters | None = None
    reasoning: Characters | None = None
    thinking: Characters | None = None
    function_call: object = None

    def for_template(self) -> JSONObject:
        """The message without empty keys, because some templates only test whether a key is present."""
        message: JSONObject = {"role": self.role, "content": self.content}
        if self.tool_calls:
            message["tool_calls"] = [call.model_dump(exclude_none=True) for call in self.tool_calls]
        if self.role == "tool":
            message |= self.model_dump(include={"tool_call_id", "name"}, exclude_none=True)
        if thought := self.reasoning_content or self.reasoning or self.thinking:
            message[THOUGHT] = thought
        return message


class TextsRecord(StrictRecord):
    """A line with one answer, or with a text."""

    prompt: Text = ""
    completion: Text = ""
    text: Text = ""


class ConversationRecord(StrictRecord):
    """A line with a conversation."""

    messages: list[MessageRecord]
    tools: Annotated[list[_Object] | None, BeforeValidator(lambda tools: parse_if_json(tools) or None)] = None


def read_data(
    name: str, tokenizer: PromptTokenizer, max_length: int, cancel: threading.Event, columns: Columns | None = None
) -> Encoded:
    """Every answer of a file, or of a split of a hub data set, in examples of at most `max_length` tokens.

    Raises:
        SampleFileError: the file or data set does not exist, or something in it is invalid or cannot be learned.
        ModelError: the model's chat template refuses a conversation.
        Cancelled: `cancel` was set.
    """
    source = Source(name, SampleFileError, COLUMNS if columns is None else columns.names)
    reader = _Reader(source, tokenizer, max_length, columns)
    if _is_on_hub(name):
        return reader.read(_hub_records(name, source), cancel)
    with open_file(name, source, wanted=_WANTED) as stream:
        return reader.read(read_records(stream, source), cancel)


def check_data(name: str, *, names_columns: bool = False) -> None:
    """Raise `UserError` for those mistakes in ``--data`` that show before the data is read."""
    if is_of_a_run(name) or starts_like_result(Path(name)):
        raise UserError(f"[[--data {name}]] is the output of a run; write training data with halo-forge data export")
    if os.path.exists(name) or is_loader(name) or _is_on_hub(name):
        return
    if not is_known_set(name):
        with open_file(name, Source(name, SampleFileError), wanted=_WANTED):  # its error suggests a similar file
            return
    refuse_test_set(say("[[--data]]"), name)
    if names_columns:
        raise UserError(f"[[--data {name}]] is a problem set; leave [[--prompt-columns]] and [[--answer-columns]] out")


def _is_on_hub(name: str) -> bool:
    """``data/answers.jsonl`` has the form of a hub id too, but is a file."""
    repository, *parts = name.split(":")
    is_file = os.path.exists(name) or stem(repository) != os.path.basename(repository)
    return is_hub_id(repository) and len(parts) <= 2 and all(parts) and not is_file


def as_problem_set(name: str) -> ProblemSet | None:
    """The problem set that ``--data`` names; ``None`` if it names answers, or a data set of the hub."""
    if is_known_set(name) or is_loader(name) or os.path.isdir(name):  # a folder may hold Kattis packages
        return load_problems(name)
    if not os.path.isfile(name):  # a pipe can be read only once
        return None

    source = Source(name, SampleFileError, COLUMNS | TEST_COLUMNS)
    with open_file(name, source) as stream:
        first = next(read_records(stream, source), None)
    if first is None or not has_tests(first.data):
        return None
    columns = {*first.columns, *first.data}  # the first row of a table may have empty cells
    if {"completion", "messages"} & set(map(str.lower, columns)):
        return None
    answers = set(filter(has_answers, columns))
    try:
        problems = load_problems(name)
    except ProblemFileError:
        if answers <= _REFERENCE_KEYS:
            raise
        return None  # answers that come with some tests
    without_answers = {key: value for key, value in first.data.items() if key not in answers}
    if answers and has_tests(without_answers) and all(problem.solution is None for problem in problems.problems):
        return None  # the same, with tests that happen to be valid
    return problems


def _hub_records(name: str, source: Source) -> Iterator[Record]:
    """The rows of ``OWNER/NAME[:CONFIG][:SPLIT]``. The default split is ``train``."""
    import datasets

    repository, *parts = name.split(":")
    try:
        names_split = len(parts) == 2 or (parts and parts[0] not in datasets.get_dataset_config_names(repository))
        split = parts.pop() if names_split else "train"
        for number, row in enumerate(datasets.load_dataset(repository, *parts, split=split), start=1):
            yield Record(number, without_null(row), unit="row", columns=list(row))
    except Exception as error:  # the library passes on any exception of its own dependencies
        what = f"no file, and the hub gave no data set: {first_line(error)}"
        raise source.invalid(f"{what}; give OWNER/NAME[:CONFIG][:SPLIT], or a JSONL file") from error


@dataclass
class _Reader:
    """Converts records into examples of at most `max_length` tokens."""

    source: Source
    tokenizer: PromptTokenizer
    max_length: int
    columns: Columns | None
    where: str = ""  # the place of the current record, for error messages

    def read(self, records: Iterable[Record], cancel: threading.Event) -> Encoded:
        all_encoded = Encoded()
        unread: dict[str, str] = {}
        absent = set(self.columns.names if self.columns else ())
        unusable: list[UserError] = []
        good_rows = bad_rows = 0
        for record in counted(records, "encoding rows"):
            stop_if_cancelled(cancel)
            self.where = self.source.at(record)
            row = Row(record.data, self.columns, record.columns)
            absent.difference_update(row.names)
            try:
                encoded = Encoded() if row.is_bad() else self._encode(row)
            except UnusableRow as error:
                unusable.append(self.source.invalid(row.with_own_names(str(error)), record))
                continue
            except (UnreadableRow, Unlearnable, ValidationError) as error:
                what = error_message(error) if isinstance(error, ValidationError) else str(error)
                raise self.source.invalid(row.with_own_names(what), record) from None
            if encoded.examples:
                all_encoded.add(encoded)
                good_rows += 1
                unread |= row.unread
            else:  # the row is marked, or each of its answers is
                bad_rows += 1

        if absent and self.where:  # a file without rows gets the error below
            raise self.source.invalid(f"no row has the column {quote(min(absent))}; correct its name")
        if len(unusable) > _MAX_UNUSABLE_SHARE * (good_rows + len(unusable)):
            raise unusable[0]
        if not good_rows:
            marked = "every row is marked as bad, such as by a 'label' that is false; give good rows"
            empty = "there is no answer in it; write one JSON object a line, with 'prompt' and 'completion'"
            raise self.source.invalid(marked if bad_rows else empty)
        all_encoded.notes.extend(say("note: ", note) for note in self.source.notes)
        if unusable:
            all_encoded.notes.append(f"note: {pluralise(len(unusable), 'row')} left out, such as {unusable[0]}")
        if bad_rows:
            all_encoded.notes.append(f"note: {pluralise(bad_rows, 'row')} marked as bad, and left out")
        if unread:
            names = ", ".join(map(quote, unread.values()))
            all_encoded.notes.append(say(f"note: these columns are not read: {names}; to use them, ", NAME_COLUMNS))
        return all_encoded

    def _encode(self, row: Row) -> Encoded:
        data = row.converted(self.tokenizer.style is PromptStyle.CHAT, self._is_in_own_template)
        if "messages" in data:
            encoded = self._conversation(data)
        elif blank := next((key for key, value in data.items() if is_blank(value)), None):
            raise UnusableRow(row.about_blank(blank))
        else:
            texts = TextsRecord.model_validate(data)
            encoded = self._text(texts.text) if texts.text else self._pair(texts.prompt, texts.completion)
        if (length := encoded.longest) > self.max_length:
            what = f"an answer has {length} tokens with its prompt, and the model was made for {self.max_length}"
            raise UnusableRow(f"{what}; leave it out")
        return encoded

    def _pair(self, prompt: str, completion: str) -> Encoded:
        completion = after_prompt(prompt, completion)
        if _is_empty_answer(self.tokenizer, completion):
            raise UnusableRow("the answer has only an end token or empty thinking; leave the row out")
        if self.tokenizer.style is not PromptStyle.CHAT:
            tokens = self._raw_tokens(prompt)
        elif self._is_in_own_template(prompt):
            tokens, start = self.tokenizer.encode_answer(prompt), self._template_start
            if tokens[0] != start and (with_bos := self.tokenizer.encode_text(prompt))[0] == start:
                tokens = with_bos  # many scripts remove the template's BOS, because their trainer adds one
        else:
            turns = [{"role": "user", "content": prompt}, {"role": "assistant", "content": completion}]
            asked, messages = chatml_messages(prompt), chatml_messages(prompt + completion)
            if asked and asked[-1]["role"] == "user" and len(messages) <= len(asked):  # the answer has no header
                turns = continued(asked, chatml_messages(f"<|im_start|>assistant\n{completion}") or turns[1:])
            elif messages:
                whole_in_prompt = [a for a, b in zip(asked, messages, strict=False) if a == b]
                turns = continued(whole_in_prompt, messages)
            return self._conversation({"messages": turns})
        return Encoded([plain_example(self.tokenizer, tokens, completion)], fingerprints=[_raw_fingerprint(prompt)])

    def _is_in_own_template(self, prompt: str) -> bool:
        ending = self._template_ending
        header = ending.removesuffix(thinking.trailing_start_mark(ending)).rstrip()
        endings = (ending,) if "<|im_start|>" in ending else (ending, header)  # converting ChatML adds the <think>
        return bool(header) and prompt.rstrip().endswith(endings)

    @cached_property
    def _template_start(self) -> int:
        return self.tokenizer.encode_messages(QUESTION, self.where)[0]

    @cached_property
    def _template_ending(self) -> str:
        """What the model's chat template puts between a question and its answer."""
        rendered = self.tokenizer.render_messages(QUESTION, (), self.where) if self.tokenizer.has_template else ""
        return rendered.rpartition(QUESTION[0]["content"])[2].strip()

    def _text(self, text: str) -> Encoded:
        """A chat model learns ChatML like any conversation. Any other text is learned as a whole, as TRL does."""
        if self.tokenizer.style is PromptStyle.CHAT and (messages := chatml_messages(text)):
            return self._conversation({"messages": messages})
        if is_blank(body := without_end(self.tokenizer, text)):
            raise UnusableRow("'text' has only an end token; leave the row out")
        first, *rest = self._raw_tokens(text)
        answer = with_end(self.tokenizer, rest) if body == text else tuple(rest)
        return Encoded([Example((first,), answer)], fingerprints=[_raw_fingerprint(text)])

    def _raw_tokens(self, text: str) -> list[int]:
        first, *rest = self.tokenizer.encode_text(text)
        has_own_bos = rest[:1] == [first] and rest == self.tokenizer.encode_answer(text)
        return rest if has_own_bos else [first, *rest]

    def _conversation(self, converted: JSONObject) -> Encoded:
        data = ConversationRecord.model_validate(converted)
        if self.tokenizer.style is not PromptStyle.CHAT:
            what = say("'messages' has a conversation, which needs a chat model and [[--prompt-style chat]]")
            raise UnreadableRow(what, "; otherwise give texts as 'prompt' and 'completion'")
        if any(TURN_START.match(message.content) for message in data.messages if message.role == "user"):
            what = "a prompt is written in a chat template already, and would get the model's template too"
            raise UnreadableRow(what, "; give its plain text, or a prompt with [[--prompt-style completion]]")
        for position, message in enumerate(data.messages):
            if message.function_call is not None:
                raise UnreadableRow(f"'messages[{position}].function_call' is an old form; write it as 'tool_calls'")
            if message.tool_calls and message.role != "assistant":
                raise UnreadableRow(f"'messages[{position}]' has tool calls; give it the role assistant")
            if message.tool_calls and not data.tools:
                what = f"'messages[{position}]' has tool calls, and 'tools' is missing"
                raise UnreadableRow(what, "; add the definitions that the model is to get in its prompt")

        messages = [message.for_template() for message in data.messages]
        for turn in messages:
            if turn["role"] == "assistant":  # the template adds its end token
                turn["content"] = without_end(self.tokenizer, turn["content"])
        answers = _answer_positions(self.tokenizer, data.messages)
        encoded = encode_conversation(self.tokenizer, Conversation(messages, data.tools or (), answers, self.where))
        seen = data.messages[: max(answers, default=0)]  # later messages are in no example
        prompts = (message.content for message in seen if message.role in ("system", "user"))
        return replace(encoded, fingerprints=[Fingerprint.of_text(text) for text in prompts if not is_blank(text)])


def _raw_fingerprint(text: str) -> Fingerprint:
    """A text may be written in a chat template, whose marks would count as words of its first and last sentence."""
    return Fingerprint.of_text(_TEMPLATE_MARK.sub("\n\n", text))


def _is_empty_answer(tokenizer: PromptTokenizer, text: str) -> bool:
    return is_blank(without_empty_thinking(without_end(tokenizer, text)))


def _answer_positions(tokenizer: PromptTokenizer, messages: list[MessageRecord]) -> list[int]:
    answers = [position for position, message in enumerate(messages) if message.role == "assistant" and position > 0]
    if not answers:
        what = "no message is an answer (an assistant message after another one)"
        raise UnusableRow(f"{what}; add one, or leave the line out")
    if all(is_blank(message.content) for message in messages[: answers[-1]]):
        raise UnusableRow("every message before the answer is empty; add a question, or leave the row out")
    learned_positions = [position for position in answers if messages[position].weight]
    for position in learned_positions:
        if _is_empty_answer(tokenizer, messages[position].content) and not messages[position].tool_calls:
            raise UnusableRow(f"'messages[{position}].content' is empty, and is an answer to learn; fill it")
    return learned_positions
