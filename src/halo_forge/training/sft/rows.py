"""Converts a row of SFT data in a usual layout into ``messages``, ``prompt`` and ``completion``, or ``text``.

Only names and shapes change here. `halo_forge.training.sft.data` validates the result, and encodes it.
"""

from __future__ import annotations

import json
import math
import re
from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

from halo_forge.advice import say
from halo_forge.errors import UserError, quote
from halo_forge.models.messages import as_object, as_objects, parse_if_json
from halo_forge.types import JSONObject

_CONVERSATIONS = ("messages", "conversations", "conversation")
_QUESTIONS = ("instruction", "question", "problem", "query")
_DESCRIPTIONS = ("title", "description")  # the question of a row without one of the above, as in LeetCode
_DETAILS = ("context", "input")  # they follow the question
_ANSWERS = ("completion", "response", "output", "solution", "answer", "code", "sql", "target")
_RIGHT = "(gold|golden|reference|canonical)_"
_ANSWER = re.compile(rf"({_RIGHT})?({'|'.join(_ANSWERS)})|{_RIGHT}query")
_SYSTEM_PROMPTS = ("system", "system_prompt")
# A row is bad if one of these is false or 0. The first two are KTO's, in TRL and LLaMA-Factory.
_MARKS = ("label", "kto_tag", "weight", "reward", "passed", "correct", "is_correct", "success", "resolved", "verified")
_MESSAGE_MARKS = ("weight", "loss", "train", "training")  # OpenAI's, ms-swift's and axolotl's
_ROLES = {"human": "user", "gpt": "assistant", "model": "assistant", "developer": "system", "observation": "tool"}
_SHAREGPT_KEYS = {"role": "from", "content": "value"}
_OUR_FIELD = re.compile(r"'(prompt|completion|text|messages)(?:\[(\d+)\])?(?:\.([^']+))?'")  # 'messages[1].role'
_SQL = re.compile(r"\W*(SELECT|WITH)\b.*\bFROM\b", re.DOTALL | re.IGNORECASE)
_CHATML_TURN = re.compile(  # a turn ends at an end token that is not quoted, or where the next one starts
    r"<\|im_start\|>(assistant|\w+(?=\r?\n))\r?\n?(.*?)"
    r"(?:<\|im_end\|>(?![\"'`])|\r?\n?(?=<\|im_start\|>\w+\r?\n)|\r?\n(?=<\|im_start\|>assistant)|\Z)\s*",
    re.DOTALL,
)
_SPECIAL_TOKENS = re.compile(r"(<[^<>\s]+>|\s)*")  # many scripts put BOS and EOS around a conversation
_SHORT_ANSWER = 20  # characters
_INSIDE_WORD = re.compile(r"[\w.-]", re.ASCII)  # 4 is not the last word of 14, 0.4 or -4
_PYTHON_MESSAGES = (("'role': 'user'", "'content': "), ("'from': 'human'", "'value': "))  # pandas writes such CSV

NAME_COLUMNS = say("give [[--prompt-columns]] and [[--answer-columns]]")
COLUMNS = frozenset({*_CONVERSATIONS, *_QUESTIONS, *_DESCRIPTIONS, *_DETAILS, *_ANSWERS, "prompt", "text", "tools"})
TURN_START = re.compile(  # how the common chat templates start, perhaps after BOS
    r"\s*(<[^<>\s]+>\s*)?(<\|(im_start|start_header_id|start_of_role|start|system|user)\|>|\[INST\]|\[gMASK\]|"
    r"<\uff5c(User|System)\uff5c>|<start_of_turn>|<\|turn>|<\|START_OF_TURN_TOKEN\|>|\[SYSTEM_PROMPT\])"
)


class UnreadableRow(UserError):
    """A row cannot be converted. The caller adds its place to the message."""


class UnusableRow(Exception):
    """A row has no prompt or no answer, or is too long. Most published files have a few."""


class Columns(NamedTuple):
    """The columns that the user has named, in lower case."""

    prompt: Sequence[str]
    answer: Sequence[str]

    @property
    def names(self) -> frozenset[str]:
        return frozenset({*self.prompt, *self.answer})


class Row:
    """A row whose columns may have any letter case.

    Attributes:
        names: all columns, also the empty ones, by their names in lower case. Those of a table are in its `header`.
        unread: those of `names` that have a value and have not been used so far.
    """

    def __init__(self, data: JSONObject, columns: Columns | None = None, header: Sequence[str] = ()) -> None:
        self._columns = columns
        data = _with_only_instance(data)
        self.names = {name.lower(): name for name in (*header, *data)}
        data = {name: _with_parsed_messages(value) for name, value in data.items() if not _is_missing(value)}
        self._filled = {name: value for name, value in data.items() if value not in ("", [])}
        self._cells = {name.lower(): value for name, value in (*data.items(), *self._filled.items())}
        self._text = str(self._cells.get("text", ""))
        self.unread = {name.lower(): name for name in self._filled}
        self._origins: dict[str, str] = {}  # the column of the completion, and that of the prompt, text or messages
        self._turn_origins: list[tuple[str, Any]] = []  # where each message is in the row, and what is written there

    def is_bad(self) -> bool:
        named = () if self._columns is None else self._columns.names
        marks = [name for name in _MARKS if name not in named and _as_flag(self._cells.get(name)) is not None]
        return not all(_as_flag(self._take(name)) for name in marks)

    def converted(self, as_chat: bool, in_own_template: Callable[[str], bool]) -> JSONObject:
        """The row with our keys. A prompt or a completion that it lacks is ``None``."""
        if self._columns is not None:
            question, answer = self._joined(self._columns.prompt), self._joined(self._columns.answer)
            self._origins = {"prompt": " + ".join(self._columns.prompt), "completion": " + ".join(self._columns.answer)}
        elif names := self._present(_CONVERSATIONS):
            column = self._origins["prompt"] = self.names[names[0]]
            messages = parse_if_json(self._take(names[0]))
            _refuse_python_syntax(messages, f"'{column}'")
            if not isinstance(messages, list):  # such as the conversation's id
                raise UnreadableRow(f"'{column}' must be a list of messages; to use other columns, ", NAME_COLUMNS)
            return self._conversation(self._turns("user", messages, column))
        elif self.names.keys() & _CONVERSATIONS and self.unread.keys().isdisjoint(COLUMNS - {"tools"}):
            return self._conversation([])  # it is empty
        else:
            answer = self._answer()
            question = self._question(answer)
            if question is None and self.names.keys() >= {"problem_id", "finish_reason", "text"}:
                raise UnreadableRow("a run's sample has no prompt; write training data with halo-forge data export")
            is_asked_in_text = all(line in self._text for line in str(question).splitlines())
            if "text" in self.unread and (question is None or (answer is None and is_asked_in_text)):
                self._origins["prompt"] = self.names["text"]
                return {"text": self._take("text")}
            if "text" in self.names and question is None and answer is None:
                return {"text": ""}

        if isinstance(question, str):
            question, answer = _parsed_pair(question, answer)
        if is_blank(question) or is_blank(answer):
            return {"prompt": question, "completion": answer}
        if _is_message_list(question) or _is_message_list(answer):  # TRL's pair of messages
            asked = self._turns("user", question, self._origins["prompt"])
            if not _is_message_list(question):  # an error about the conversation has to name the other column
                self._origins["prompt"] = self._origins["completion"]
            return self._conversation(continued(asked, self._turns("assistant", answer, self._origins["completion"])))
        if not (isinstance(question, str) and isinstance(answer, str)):
            raise UnreadableRow(f"the {'answer' if isinstance(question, str) else 'prompt'} is no text; ", NAME_COLUMNS)
        is_plain = not TURN_START.match(question)
        if as_chat and is_plain and self._present((*_SYSTEM_PROMPTS, "history")) and not in_own_template(question):
            turns = self._history() + self._turns("user", question, self._origins["prompt"])
            turns += self._turns("assistant", answer, self._origins["completion"])
            return self._conversation(turns)  # a prompt in a template has its system prompt and history already
        if not as_chat and is_plain and question != self._cells.get("prompt"):
            question += "\n"  # only a `prompt` is written so that its answer can follow at once
        return {"prompt": question, "completion": answer}

    def about_blank(self, key: str) -> str:
        """The error about a key of the converted row that has no text."""
        if key == "text" or self._origins[key]:
            return f"'{key}' is empty; fill it, or leave the row out"
        if self.unread:
            return say(f"'{key}' is missing; to use {', '.join(map(quote, self.unread.values()))}, ", NAME_COLUMNS)
        return f"'{key}' is missing; give 'prompt' and 'completion', or 'messages'"

    def with_own_names(self, error: str) -> str:
        """An error about the converted row, whose first field gets its name in the file: ``conversations[1].value``."""
        field = _OUR_FIELD.search(error)
        return error if field is None else error.replace(field[0], self._own_name(field), 1)

    def _own_name(self, field: re.Match[str]) -> str:
        ours, position, key = field.groups()
        if position is None or not self._turn_origins:  # the turns of a text in ChatML have only their numbers
            return field[0].replace(ours, self._origins.get(ours if ours == "completion" else "prompt") or ours, 1)
        place, turn = self._turn_origins[int(position)]
        if key is None or not isinstance(turn, dict):
            return quote(place)
        return quote(f"{place}.{_SHAREGPT_KEYS.get(key, key) if turn.get('from') and key not in turn else key}")

    def _present(self, names: Sequence[str]) -> list[str]:
        return [name for name in names if name in self.unread]

    def _joined(self, names: Sequence[str]) -> Any:
        """The values of these columns as paragraphs, unless they are messages. A row may lack some of them."""
        values = {name: self._take(name) for name in names if name in self.unread}
        for name, value in values.items():
            if messages := _as_messages(value):
                if len(values) > 1:
                    raise UnreadableRow(f"'{name}' has messages, which cannot be joined with a column; name it alone")
                return messages
        return "\n\n".join(map(_as_text, values.values())) or None

    def _take(self, name: str) -> Any:
        """The value of a column; ``None`` if it is empty, or has been used already."""
        if any(other.lower() == name and value != self._cells[name] for other, value in self._filled.items()):
            raise UnreadableRow(f"two columns are called {name}, apart from their letter case; rename one")
        return self._cells[name] if self.unread.pop(name, None) else None

    def _answer(self) -> Any:
        others = sorted(filter(_ANSWER.fullmatch, self.names.keys() - {"completion"}))
        has_other_layout = "prompt" in self.names and self._cells.keys().isdisjoint(("prompt", "completion"))
        columns = ["completion"] if "completion" in self.names and not has_other_layout else others
        names = self._present(columns)
        lacks_answer = all(isinstance(self._cells.get(name), dict | list) for name in columns)
        if lacks_answer and "question" in self.unread and _SQL.match(str(self._cells.get("query"))):
            names = ["query"]  # as in Spider, whose `sql` is the parsed query
        if not names:
            self._origins["completion"] = self.names[columns[0]] if columns else ""
            return "" if columns else None
        # One column may be an excerpt of another, such as its code. Otherwise `output` may be what the code prints.
        texts = {name: str(self._cells[name]).strip() for name in names}
        longest = max(names, key=lambda name: len(texts[name]))
        if other := next((name for name in names if texts[name] not in texts[longest]), None):
            what = f"both '{self.names[longest]}' and '{self.names[other]}' may be the answer"
            raise UnreadableRow(f"{what}; rename the right one to 'completion'")
        self._origins["completion"] = self.names[longest]
        match answer := self._take(longest):
            case [str(only)]:
                return only
            case int() | float():
                return _as_text(answer)
        return answer

    def _question(self, answer: Any) -> Any:
        """The user's message. Beside an instruction, `prompt` and `text` are usually the whole row, formatted."""
        names = self._present(_QUESTIONS)
        if "prompt" in self.names and "completion" in self._cells and ("prompt" in self.unread or not names):
            self._origins["prompt"] = self.names["prompt"]
            return self._take("prompt") or ""
        if not names and "prompt" in self.unread:
            names = ["prompt"]
        elif not names and answer is not None and not _is_answered_in(self._text, str(answer).strip()):
            names = self._present(("text",)) or self._present(_DESCRIPTIONS)  # MBPP has `text`
        names += self._present(_DETAILS)
        if len(names) > 1 and (other := next((name for name in names if not isinstance(self._cells[name], str)), None)):
            raise UnreadableRow(f"'{self.names[other]}' is no text; ", NAME_COLUMNS)
        usual = (*_QUESTIONS, "prompt", "text", *_DESCRIPTIONS)
        empty = [name for name in usual if name in self.names and name not in self.unread]
        self._origins["prompt"] = " + ".join(self.names[name] for name in names or empty[:1])
        if len(names) == 1:
            return self._take(names[0])
        return "\n\n".join(dict.fromkeys(map(self._take, names))) or self._cells.get("prompt")

    def _history(self) -> list[Any]:
        """The messages in Alpaca's pairs of a question and its answer."""
        history, turns = parse_if_json(self._cells.get("history")) or [], []
        if not (isinstance(history, list) and all(isinstance(pair, list) and len(pair) == 2 for pair in history)):
            if self._columns is not None:  # a table with its own names may mean anything by this one
                return []
            raise UnreadableRow("'history' must be a list of pairs of a question and its answer")
        for number, pair in enumerate(history if self._take("history") else []):
            turns += self._turns("user", pair[0], f"history[{number}][0]")
            turns += self._turns("assistant", pair[1], f"history[{number}][1]")
        return turns

    def _turns(self, role: str, value: Any, place: str) -> list[Any]:
        """The messages at a place in the row. Anything but a list is one message with this `role`."""
        if isinstance(value, list):
            self._turn_origins += [(f"{place}[{number}]", turn) for number, turn in enumerate(value)]
            return value
        self._turn_origins.append((place, None))
        return [{"role": role, "content": value}]

    def _conversation(self, turns: list[Any]) -> JSONObject:
        messages = list(map(_message, turns))
        del self._turn_origins[: -len(messages)]  # the prompt, if the completion repeats it
        if "system" not in _roles(messages) and (names := self._present(_SYSTEM_PROMPTS)):
            self._turn_origins.insert(0, (self.names[names[0]], None))
            messages.insert(0, {"role": "system", "content": self._take(names[0])})
        return {"messages": messages, "tools": self._take("tools")}


def has_answers(column: str) -> bool:
    return column.lower() in _CONVERSATIONS or _ANSWER.fullmatch(column.lower()) is not None


def is_blank(value: object) -> bool:
    return value is None or not str(value).strip()


def continued(prompt: list[Any], completion: list[Any]) -> list[Any]:
    """The messages of a pair. Answers in the prompt are not learned. The completion may be the whole conversation."""
    prompt, completion = list(map(_message, prompt)), list(map(_message, completion))
    if _roles(prompt[:1]) == ["system"] and len(prompt) > 1 and completion[: len(prompt) - 1] == prompt[1:]:
        completion = prompt[:1] + completion  # it lacks only the system prompt
    for start in range(1 if _roles(completion[:1]) == ["assistant"] else len(completion)):
        end = start + len(prompt)
        if completion[start:end] == prompt:
            prompt, completion = completion[:end], completion[end:]
            break
    if all(role in ("system", "user", "tool") for role in _roles(completion)):
        raise UnusableRow("'completion' adds no assistant message to the prompt; add one, or leave the row out")
    return [turn | {"weight": 0} if isinstance(turn, dict) else turn for turn in prompt] + completion


def _roles(turns: list[Any]) -> list[Any]:
    return [as_object(turn).get("role") for turn in turns]


def chatml_messages(text: str) -> list[JSONObject]:
    """The messages of a text that is written in ChatML, as Qwen's template does; empty for any other text."""
    if not _SPECIAL_TOKENS.fullmatch(_CHATML_TURN.sub("", text)):
        return []
    return [_message({"role": role, "content": content}) for role, content in _CHATML_TURN.findall(text)]


def _with_only_instance(data: JSONObject) -> JSONObject:
    """Self-Instruct's tasks have their ``input`` and ``output`` in a list, which usually has one entry."""
    column = next((name for name in data if name.lower() == "instances"), "instances")
    match parse_if_json(data.get(column)):
        case [dict(instance)]:
            return {name: value for name, value in data.items() if name != column} | instance
    return data


def _with_parsed_messages(cell: Any) -> Any:
    """Parquet, as ``data export`` writes it, has a JSON text for each message if their keys differ."""
    items = list(map(parse_if_json, cell)) if isinstance(cell, list) else []
    return _as_messages(items) or cell


def _parsed_pair(question: str, answer: Any) -> tuple[Any, Any]:
    """CSV has messages as texts. An answer may be meant as JSON, unless it follows messages or repeats its question."""
    asked, turns = parse_if_json(question), _as_messages(parse_if_json(answer))
    _refuse_python_syntax(asked, "the prompt")
    if not turns and repr(question) in str(answer):
        _refuse_python_syntax(answer, "the answer")
    if _is_message_list(asked):
        return asked, turns or answer
    repeats_question = len(turns) > 1 and any(question in turn.values() for turn in as_objects(turns))
    return question, turns if repeats_question else answer


def _refuse_python_syntax(cell: object, what: str) -> None:
    is_list_of_objects = isinstance(cell, str) and cell.startswith("[{") and cell.endswith("}]")
    if is_list_of_objects and any(role in str(cell) and text in str(cell) for role, text in _PYTHON_MESSAGES):
        raise UnreadableRow(f"{what} is a list of messages in Python's syntax; save the table as JSONL")


def _is_answered_in(text: str, answer: str) -> bool:
    """Whether a text includes its answer. A short one may be there by chance, so it has to be the last words."""
    if not answer or answer not in text:
        return False
    before, _, after = text.rpartition(answer)
    is_last = _SPECIAL_TOKENS.fullmatch(after.lstrip(".`\n ")) is not None  # a full stop or a fence may close it
    return len(answer) > _SHORT_ANSWER or (is_last and not _INSIDE_WORD.match(before[-1:]))


def _as_messages(value: object) -> list[Any]:
    """One or several messages as a list; empty for any other value."""
    items = value if isinstance(value, list) else [value]
    for item in as_objects(items):
        has_role = "role" in item or str(item.get("from")).lower() in (*_ROLES, *_ROLES.values())
        if has_role and item.keys() & {"content", "value", "tool_calls"}:
            return items
    return []


def _is_message_list(value: object) -> bool:
    return isinstance(value, list) and bool(_as_messages(value))


def _as_text(value: object) -> str:
    if isinstance(value, bytes):  # some programs write Parquet's texts so
        return value.decode(errors="replace")
    return json.dumps(value, ensure_ascii=False, default=str) if isinstance(value, list | dict | bool) else str(value)


def _is_missing(value: object) -> bool:
    return value is None or (isinstance(value, float) and math.isnan(value))  # NaN is pandas' empty cell


def _as_flag(value: object) -> bool | None:
    """The truth of a boolean or a number, which may be a text, as in CSV; ``None`` for any other value."""
    parsed = parse_if_json(value.lower()) if isinstance(value, str) else value
    return bool(parsed) if isinstance(parsed, int | float) else None


def _message(turn: Any) -> Any:
    """A message with the usual role, a plain text, and a weight if it is not to be learned."""
    if not isinstance(turn, dict):
        return turn
    if turn.get("from"):  # ShareGPT
        text = turn.get("value", turn.get("content"))
        turn = turn | {"role": turn["from"], "content": text, "from": None, "value": None}
    message = {key: value for key, value in turn.items() if value is not None or key == "content"}
    role, content = str(message.get("role")).lower(), message.get("content")
    if "role" in message:
        message["role"] = _ROLES.get(role, role)
    is_reply = message.get("role") == "assistant" or message.get("tool_calls")  # servers may send one without content
    if content is None and (is_reply or "content" in message):
        message["content"] = ""
    if isinstance(content, list) and not any(isinstance(part, str) for part in content):  # validation refuses strings
        if any(part.get("type") in ("reasoning", "thinking") for part in as_objects(content)):
            raise UnreadableRow("a message has its thinking as a part of 'content'; move it to 'reasoning_content'")
        if not all(isinstance(part, dict) and isinstance(part.get("text"), str) for part in content):
            raise UnreadableRow("a message has a part that is no text, such as an image; leave the row out")
        message["content"] = "".join(part["text"] for part in content)
    if any(_as_flag(message.get(mark)) is False for mark in _MESSAGE_MARKS):
        message["weight"] = 0
    return message
