"""Reads the training data of ``sft train`` from a file or a hub data set, as `Example`s.

===================  =====================================================================
``prompt``           the question; for a base model, the text to continue
``completion``       the answer
``messages``         instead, a conversation: ``[{"role": "user", "content": …}, …]``; every
                     answer of the assistant is learned, each with the messages before it,
                     unless it has ``"weight": 0``
===================  =====================================================================

Other keys are ignored, and so are the first two if there are messages. Files are JSONL or a JSON list, compressed or
not, like problem files. The end token is appended to each answer, once. If a chat template opens the thinking of every
answer, an answer without thinking is learned with empty thinking.

Limits: answers are text. Tool calls and images are refused.
"""

from __future__ import annotations

import os
import threading
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import Annotated, Literal

from pydantic import AfterValidator, BaseModel
from pydantic_core import PydanticCustomError

from halo_forge import thinking
from halo_forge._util.files import Record, Source, open_file, read_records, stem
from halo_forge.errors import Cancelled, SampleFileError, first_line
from halo_forge.models.directories import is_hub_id
from halo_forge.models.prompt_tokenizer import PromptTokenizer
from halo_forge.problems.fields import STRICT, Characters, Text, checked
from halo_forge.raft.examples import Example, with_end
from halo_forge.types import PromptStyle

_ROLES = ("system", "user", "assistant", "tool")


def _role(value: str) -> str:
    if value not in _ROLES:
        raise PydanticCustomError("role", f"is none of {', '.join(_ROLES)}; write one of them")
    return value


class MessageRecord(BaseModel):
    """One message of a conversation."""

    model_config = STRICT

    role: Annotated[str, AfterValidator(_role)]
    content: Characters
    weight: Literal[0, 1] = 1


class DataRecord(BaseModel):
    """One line of the data."""

    model_config = STRICT

    prompt: Text | None = None
    completion: Text | None = None
    messages: list[MessageRecord] | None = None


def read_data(name: str, tokenizer: PromptTokenizer, max_length: int, cancel: threading.Event) -> list[Example]:
    """Every answer of a file, or of the ``train`` split of a hub data set.

    Args:
        max_length: maximum number of tokens of a prompt and its answer together.

    Raises:
        SampleFileError: the file or data set does not exist, or something in it is invalid.
        ModelError: the model's chat template refuses a conversation.
        Cancelled: `cancel` was set.
    """
    source = Source(name, SampleFileError, frozenset(DataRecord.model_fields))
    reader = _Reader(source, tokenizer, max_length)
    # ``data/answers.jsonl`` has the form of a hub id, but is a missing file
    if is_hub_id(name) and not os.path.exists(name) and stem(name) == os.path.basename(name):
        found = reader.read(_hub_records(name, source), cancel)
    else:
        with open_file(name, source, wanted="a JSONL file, or a data set of the hub") as stream:
            found = reader.read(read_records(stream, source), cancel)
    if not found:
        raise source.bad("there is no answer in it; write one JSON object a line, with 'prompt' and 'completion'")
    return found


def _hub_records(name: str, source: Source) -> Iterator[Record]:
    import datasets

    try:
        data = datasets.load_dataset(name, split="train")
    except Exception as error:  # the library passes on any exception of its own dependencies
        raise source.bad(f"no file, and the hub gave no data set: {first_line(error)}; give a JSONL file") from error
    for number, row in enumerate(data, start=1):
        yield Record(number, {key: value for key, value in row.items() if value is not None}, unit="row")


@dataclass(frozen=True, slots=True)
class _Reader:
    """Converts records into examples of at most `max_length` tokens."""

    source: Source
    tokenizer: PromptTokenizer
    max_length: int

    def read(self, records: Iterable[Record], cancel: threading.Event) -> list[Example]:
        """The examples of all records."""
        found: list[Example] = []
        for record in records:
            if cancel.is_set():
                raise Cancelled("stopped")
            found += self._examples(record)
        return found

    def _examples(self, record: Record) -> Iterator[Example]:
        if record.data.get("messages") is not None:  # `prompt` and `completion` may then be lists of messages
            record = Record(record.number, {"messages": record.data["messages"]}, record.unit)
            self._refuse_tool_calls(record)
        data = checked(DataRecord, record, self.source)
        if data.messages is not None:
            yield from self._turns(data.messages, record)
        elif data.prompt is None or data.completion is None:
            missing = "completion" if data.prompt is not None else "prompt"
            raise self.source.bad(f"'{missing}' is missing; give 'prompt' and 'completion', or 'messages'", record)
        elif self.tokenizer.style is PromptStyle.CHAT:
            prompt = self._encode([{"role": "user", "content": data.prompt}], record)
            yield self._example(prompt, data.completion, record)
        else:
            yield self._example(self.tokenizer.encode_text(data.prompt), data.completion, record)

    def _refuse_tool_calls(self, record: Record) -> None:
        """Without its calls, an episode would teach a model to announce commands and never run them."""
        messages = record.data["messages"]
        for position, message in enumerate(messages if isinstance(messages, list) else ()):
            if isinstance(message, dict) and message.get("tool_calls"):
                what = f"'messages[{position}]' has tool calls, which sft train cannot learn"
                raise self.source.bad(f"{what}; train with TRL, or record episodes with --agent-format text", record)

    def _turns(self, messages: list[MessageRecord], record: Record) -> Iterator[Example]:
        if self.tokenizer.style is not PromptStyle.CHAT:
            what = "'messages' need a chat model, and this is a base model; give 'prompt' and 'completion'"
            raise self.source.bad(what, record)
        conversation = [message.model_dump(exclude={"weight"}) for message in messages]
        answers = [
            position for position, message in enumerate(messages) if message.role == "assistant" and position > 0
        ]
        if not answers:
            what = "no message is an answer (an assistant message after another one); add one, or leave the line out"
            raise self.source.bad(what, record)
        for position in answers:
            if not messages[position].weight:
                continue
            if not messages[position].content.strip():
                what = f"'messages[{position}].content' is empty, where an answer is to be learned; fill it"
                raise self.source.bad(what, record)
            yield self._example(self._encode(conversation[:position], record), messages[position].content, record)

    def _encode(self, messages: list[dict[str, str]], record: Record) -> list[int]:
        return self.tokenizer.encode_messages(messages, self.source.at(record))

    def _example(self, prompt: list[int], answer: str, record: Record) -> Example:
        ids = self.tokenizer.encode_answer(_continue_thinking(self.tokenizer.think_prefix(prompt), answer))
        while ids and ids[-1] in self.tokenizer.eos_token_ids:
            ids.pop()  # the data may already contain the end token
        example = Example(tuple(prompt), with_end(self.tokenizer, ids))
        if (length := len(example.input_ids)) > self.max_length:
            what = f"an answer has {length} tokens with its prompt, and the model was made for {self.max_length}"
            raise self.source.bad(f"{what}; leave it out", record)
        return example


def _continue_thinking(tag: str, answer: str) -> str:
    """Rewrite `answer` so that it can follow `tag`, the thinking tag that the chat template has already opened.

    An answer with thinking loses its own opening tag. An answer without thinking gets an empty thinking block.
    """
    marks = thinking.marks_of(tag)
    if marks is None:
        return answer
    if thinking.marks_of(answer) == marks:
        return answer.lstrip().removeprefix(marks.start).removeprefix(tag.removeprefix(marks.start))
    return answer if marks.end in answer else marks.closing + answer
