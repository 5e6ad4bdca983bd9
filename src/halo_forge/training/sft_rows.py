"""Converts a row of SFT data in a usual layout into ``messages``, ``prompt`` and ``completion``, or ``text``.

Only names and shapes change here. `halo_forge.training.sft_data` validates the result, and encodes it.
"""

from __future__ import annotations

import json
import math
import re
from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

from halo_forge.errors import UserError
from halo_forge.models.messages import as_objects, parse_if_json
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
_SQL = re.compile(r"\W*(SELECT|WITH)\b.*\bFROM\b", re.DOTALL | re.IGNORECASE)
_CHATML_TURN = re.compile(  # a turn without its end token ends where the next one starts
    r"<\|im_start\|>(assistant|\w+(?=\r?\n))\r?\n?(.*?)"
    r"(?:<\|im_end\|>|\r?\n?(?=<\|im_start\|>\w+\r?\n)|\Z)\s*",
    re.DOTALL,
)
_SPECIAL_TOKENS = re.compile(r"(<[^<>\s]+>|\s)*")  # many scripts put BOS and EOS around a conversation
_SHORT_ANSWER = 20  # characters
_INSIDE_WORD = re.compile(r"[\w.-]", re.ASCII)  # 4 is not the last word of 14, 0.4 or -4
_PYTHON_MESSAGES = (("'role': 'user'", "'content': "), ("'from': 'human'", "'value': "))  # pandas writes such CSV

NAME_COLUMNS = "give --prompt-columns and --answer-columns"
COLUMNS = frozenset({*_CONVERSATIONS, *_QUESTIONS, *_DESCRIPTIONS, *_DETAILS, *_ANSWERS, "prompt", "text", "tools"})
TURN_START = re.compile(  # how the common chat templates start, perhaps after BOS
    r"\s*(<[^<>\s]+>\s*)?(<\|(im_start|start_header_id|start_of_role|start|system|user)\|>|<\uff5cUser\uff5c>|\[INST\]|"
    r"<start_of_turn>|<\|turn>)"
)


class UnreadableRow(UserError):
    """A row cannot be converted. The caller adds its place to the message."""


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
        names: all columns in lower case, also the empty ones. Those of a table are in its `header`.
        unread: the columns that have a value and have not been used so far, by their names in lower case.
    """

    def __init__(self, data: JSONObject, columns: Columns | None = None, header: Sequence[str] = ()) -> None:
        self._columns = columns
        data = _with_only_instance(data)
        self.names = {name.lower() for name in (*header, *data)}
        data = {name: _with_parsed_messages(value) for name, value in data.items() if not _is_missing(value)}
        self._cells = {name.lower(): value for name, value in data.items()}
        self._text = str(self._cells.get("text", ""))
        self.unread = {name.lower(): name for name, value in data.items() if value not in ("", [])}

    def is_bad(self) -> bool:
        named = () if self._columns is None else self._columns.names
        marks = [name for name in _MARKS if name not in named and _as_flag(self._cells.get(name)) is not None]
        return not all(_as_flag(self._take(name)) for name in marks)

    def converted(self, as_chat: bool, in_own_template: Callable[[str], bool]) -> JSONObject:
        """The row with our keys. A prompt or a completion that it lacks is ``None``."""
        if self._columns is not None:
            question, answer = self._joined(self._columns.prompt), self._joined(self._columns.answer)
        elif names := self._present(_CONVERSATIONS):
            messages = parse_if_json(self._take(names[0]))
            _refuse_python_syntax(messages, f"'{names[0]}'")
            if not isinstance(messages, list):  # such as the conversation's id
                raise UnreadableRow(f"'{names[0]}' must be a list of messages; to use other columns, {NAME_COLUMNS}")
            return self._conversation(messages)
        elif self.names.intersection(_CONVERSATIONS) and self.unread.keys().isdisjoint(COLUMNS - {"tools"}):
            return self._conversation([])  # it is empty
        else:
            answer = self._answer()
            question = self._question(answer)
            is_asked_in_text = all(line in self._text for line in str(question).splitlines())
            if "text" in self.unread and (question is None or (answer is None and is_asked_in_text)):
                return {"text": self._take("text")}
            if "text" in self.names and question is None and answer is None:
                return {"text": ""}

        if isinstance(question, str) and _is_message_list(parse_if_json(question)):  # in CSV
            question, answer = parse_if_json(question), _as_messages(parse_if_json(answer)) or answer
        _refuse_python_syntax(question, "the prompt")
        if is_blank(question) or is_blank(answer):
            return {"prompt": question, "completion": answer}
        if _is_message_list(question) or _is_message_list(answer):  # TRL's pair of messages
            return self._conversation(continued(_turns("user", question), _turns("assistant", answer)))
        if not (isinstance(question, str) and isinstance(answer, str)):
            raise UnreadableRow(f"the {'answer' if isinstance(question, str) else 'prompt'} is no text; {NAME_COLUMNS}")
        is_plain = not TURN_START.match(question)
        if as_chat and is_plain and self._present((*_SYSTEM_PROMPTS, "history")) and not in_own_template(question):
            history = parse_if_json(self._take("history")) or []  # Alpaca's pairs of a question and its answer
            turns = []
            for pair in [*(history if isinstance(history, list) else [history]), [question, answer]]:
                if not isinstance(pair, list) or len(pair) != 2:
                    raise UnreadableRow("'history' must be a list of pairs of a question and its answer")
                turns += _turns("user", pair[0]) + _turns("assistant", pair[1])
            return self._conversation(turns)  # a prompt in a template has its system prompt and history already
        if not as_chat and is_plain and question != self._cells.get("prompt"):
            question += "\n"  # only a `prompt` is written so that its answer can follow at once
        return {"prompt": question, "completion": answer}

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
        return self._cells[name] if self.unread.pop(name, None) else None

    def _answer(self) -> Any:
        others = sorted(filter(_ANSWER.fullmatch, self.names - {"completion"}))
        columns = ["completion"] if "completion" in self._cells else others
        names = self._present(columns)
        has_text = any(isinstance(self._cells.get(name), str) for name in columns)
        if "question" in self.unread and _SQL.match(str(self._cells.get("query"))) and not has_text:
            names = ["query"]  # as in Spider, whose `sql` is the parsed query
        if not names:
            return "" if columns else None
        # One column may be an excerpt of another, such as its code. Otherwise `output` may be what the code prints.
        texts = {name: str(self._cells[name]).strip() for name in names}
        longest = max(names, key=lambda name: len(texts[name]))
        if other := next((name for name in names if texts[name] not in texts[longest]), None):
            what = f"both '{longest}' and '{other}' may be the answer"
            raise UnreadableRow(f"{what}; rename the right one to 'completion'")
        match answer := self._take(longest):
            case [str(only)]:
                return only
            case int() | float():
                return _as_text(answer)
        return answer

    def _question(self, answer: Any) -> Any:
        """The user's message. Beside an instruction, `prompt` and `text` are usually the whole row, formatted."""
        names = self._present(_QUESTIONS)
        if "prompt" in self.unread and "completion" in self._cells:
            return self._take("prompt")
        if not names and "prompt" in self.unread:
            names = ["prompt"]
        elif not names and answer is not None and not _is_answered_in(self._text, str(answer).strip()):
            names = self._present(("text",)) or self._present(_DESCRIPTIONS)  # MBPP has `text`
        names += self._present(_DETAILS)
        if len(names) == 1:
            return self._take(names[0])
        if other := next((name for name in names if not isinstance(self._cells[name], str)), None):
            raise UnreadableRow(f"'{other}' is no text; {NAME_COLUMNS}")
        return "\n\n".join(dict.fromkeys(map(self._take, names))) or self._cells.get("prompt")

    def _conversation(self, turns: list[Any]) -> JSONObject:
        messages = list(map(_message, turns))
        has_system = any(message.get("role") == "system" for message in as_objects(messages))
        system = None if has_system else next(map(self._take, self._present(_SYSTEM_PROMPTS)), None)
        return {"system": system, "messages": messages, "tools": self._take("tools")}


def has_answers(column: str) -> bool:
    return column.lower() in _CONVERSATIONS or _ANSWER.fullmatch(column.lower()) is not None


def is_blank(value: object) -> bool:
    return value is None or not str(value).strip()


def continued(prompt: list[Any], completion: list[Any]) -> list[Any]:
    """The messages of a pair. Answers in the prompt are not learned. The completion may be the whole conversation."""
    prompt, completion = list(map(_message, prompt)), list(map(_message, completion))
    starts_with_answer = any(first.get("role") == "assistant" for first in as_objects(completion[:1]))
    for start in range(1 if starts_with_answer else len(completion)):
        end = start + len(prompt)
        if completion[start:end] == prompt:
            prompt, completion = completion[:end], completion[end:]
            break
    return [turn | {"weight": 0} if isinstance(turn, dict) else turn for turn in prompt] + completion


def chatml_messages(text: str) -> list[JSONObject]:
    """The messages of a text that is written in ChatML, as Qwen's template does; empty for any other text."""
    if not _SPECIAL_TOKENS.fullmatch(_CHATML_TURN.sub("", text)):
        return []
    return [_message({"role": role, "content": content}) for role, content in _CHATML_TURN.findall(text)]


def _with_only_instance(data: JSONObject) -> JSONObject:
    """Self-Instruct's tasks have their ``input`` and ``output`` in a list, which usually has one entry."""
    match data.get("instances"):
        case [dict(instance)]:
            return {name: value for name, value in data.items() if name != "instances"} | instance
    return data


def _with_parsed_messages(cell: Any) -> Any:
    """Parquet, as ``data export`` writes it, has a JSON text for each message if their keys differ."""
    items = list(map(parse_if_json, cell)) if isinstance(cell, list) else []
    return _as_messages(items) or cell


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
    return json.dumps(value, ensure_ascii=False, default=str) if isinstance(value, list | dict | bool) else str(value)


def _is_missing(value: object) -> bool:
    return value is None or (isinstance(value, float) and math.isnan(value))  # NaN is pandas' empty cell


def _as_flag(value: object) -> bool | None:
    """The truth of a boolean or a number, which may be a text, as in CSV; ``None`` for any other value."""
    parsed = parse_if_json(value.lower()) if isinstance(value, str) else value
    return bool(parsed) if isinstance(parsed, int | float) else None


def _turns(role: str, value: Any) -> list[Any]:
    return value if isinstance(value, list) else [{"role": role, "content": value}]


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
    if content is None and (message.get("role") == "assistant" or message.get("tool_calls")):  # as servers send it
        message["content"] = ""
    if isinstance(content, list):
        if any(part.get("type") in ("reasoning", "thinking") for part in as_objects(content)):
            raise UnreadableRow("a message has its thinking as a part of 'content'; move it to 'reasoning_content'")
        if not all(isinstance(part, dict) and isinstance(part.get("text"), str) for part in content):
            raise UnreadableRow("a message has a part that is no text, such as an image; leave the row out")
        message["content"] = "".join(part["text"] for part in content)
    if any(_as_flag(message.get(mark)) is False for mark in _MESSAGE_MARKS):
        message["weight"] = 0
    return message
