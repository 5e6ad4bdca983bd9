"""Messages that keep their advice as data, so that each caller can word it in its own terms.

Write a message as the command line shows it, and put each of our options in double brackets::

    raise UserError(f"{path} has one try a sample; add [[--tries {count}]]")

`say` reads the brackets, and so do `HaloForgeError` and `Note`. The result is a string with the wording of the command
line, which also knows its `Option`s. From those, a `Wording` writes ``tries=2`` for Python, for example.

An f-string keeps only the text of a message. To put one message into another, use ``+``, or pass it as an argument of
its own: ``say(f"{name}: ", error)``. A remedy that some commands lack goes into `offer`.
"""

from __future__ import annotations

import re
from collections.abc import Container, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from enum import StrEnum
from typing import SupportsIndex


@dataclass(frozen=True, slots=True)
class Option:
    """A setting that a message names, such as ``top_p``, with its `value` as it is typed in a shell."""

    name: str
    value: str | None = None

    def __str__(self) -> str:
        return f"--{self.name.replace('_', '-')}" + ("" if self.value is None else f" {self.value}")


class Action(StrEnum):
    """The remedies that name no option, and still depend on the caller. They are written in double brackets too."""

    REPEAT = "run the same command"
    LEAVE_IT_OUT = "leave it out"  # the option that the message has named
    LEAVE_OUT = "leave out"  # the options that follow


@dataclass(frozen=True, slots=True)
class Remedy:
    """Advice for a caller that has all of its options. Any other caller is told `otherwise`."""

    text: str
    otherwise: str

    def __str__(self) -> str:
        return self.text


type Part = str | Option | Action | Remedy
_MARK = re.compile(rf"\[\[(?:--([\w-]+)(?: (.*?))?|({'|'.join(Action)}))\]\](?!\])", re.DOTALL)
# Not within a path such as models--owner--model, nor quoted by another program. A value is a number, N or KEY=VALUE.
_STORED_OPTION = re.compile(r"""(?<![\w'"`/-])--([a-z][a-z-]*)(?: (\d+(?:\.\d+)?|[A-Z]+|on|off|[\w.]+=\w*)(?!\w))?""")


class Message(str):
    """A text in the wording of the command line, with the `parts` that it consists of. It can be pickled."""

    parts: tuple[Part, ...]

    def __str__(self) -> str:
        return self  # so that str(error) keeps the parts

    def __add__(self, other: str) -> str:
        return say(self, other) if isinstance(other, str) else NotImplemented

    def __radd__(self, other: str) -> str:
        return say(other, self)

    def replace(self, old: str, new: str, /, count: SupportsIndex = -1) -> str:
        """Like `str.replace`. The options are kept, unless the text of one changes."""
        text = super().replace(old, new, count)
        message = say(*(part.replace(old, new) if type(part) is str else part for part in self.parts))
        return message if message == text else text


def say(*pieces: object) -> str:
    """Join texts with options in double brackets, other messages and errors. Without any advice, the text is plain."""
    parts = tuple(part for piece in pieces for part in _parts_of(piece))
    text = "".join(map(str, parts))
    if all(type(part) is str for part in parts):
        return text
    message = Message(text)
    message.parts = parts
    return message


def _parts_of(piece: object) -> Iterator[Part]:
    if isinstance(piece, Option | Action | Remedy):
        yield piece
    elif isinstance(text := str(piece), Message):
        yield from text.parts
    else:
        yield from _split(text, _MARK)


def _split(text: str, pattern: re.Pattern[str]) -> Iterator[Part]:
    end = 0
    for match in pattern.finditer(text):
        yield text[end : match.start()]
        yield Option(match[1].replace("-", "_"), match[2]) if match[1] else Action(match[3])
        end = match.end()
    yield text[end:]


def say_all(separator: str, messages: Iterable[str]) -> str:
    """Like ``separator.join(messages)``, which would keep only their texts."""
    return say(*[piece for message in messages for piece in (separator, message)][1:])


def offer(*pieces: object, otherwise: str = "") -> str:
    """Like `say`, for a remedy that is offered only if the caller has the options that it names."""
    return say(Remedy(say(*pieces), say(otherwise)))


def with_advice_of(text: str, *sources: object) -> str:
    """Restore the messages or errors in a `text` that a library has formatted, such as `logging`."""
    pieces: list[object] = []
    for source in map(str, sources):
        if isinstance(source, Message) and source in text:
            before, _, text = text.partition(source)
            pieces += (before, source)
    return say(*pieces, text)


def plain(message: str) -> str:
    """Only the text of a message. msgspec needs this as its ``enc_hook``, because it refuses subclasses of `str`."""
    return str.__str__(message)


def from_stored(text: str) -> str:
    """A message that was read from a file, such as the detail of a verdict. Files keep only the text of a message."""
    return text if isinstance(text, Message) else say(*_split(text, _STORED_OPTION))


def without_ending(message: str, ending: str) -> str:
    """Like ``message.removesuffix(ending)``, which would keep only the text."""
    text, kept = message.removesuffix(ending), []
    for part in _parts_of(message):
        if not text.startswith(str(part)):
            break
        text = text.removeprefix(str(part))
        kept.append(part)
    return say(*kept, text)


def advice_in(text: str) -> Iterator[Option | Action]:
    """The options and actions that a message names."""
    for part in _parts_of(text):
        if isinstance(part, Remedy):
            yield from advice_in(part.text)
        elif isinstance(part, Option | Action):
            yield part


@dataclass(frozen=True)
class Wording:
    """How a caller words advice, given the `names` of its settings. This class is for the command line."""

    names: Container[str]

    def has(self, option: Option) -> bool:
        return option.name.removeprefix("no_") in self.names

    def word(self, part: Option | Action) -> Part:
        return part

    def of(self, text: str) -> str:
        """A message in this wording, without the remedies that the caller lacks. Another wording may follow."""
        return say(*map(self._worded, text.parts)) if isinstance(text, Message) else text

    def _worded(self, part: Part) -> Part:
        if not isinstance(part, Remedy):
            return self.word(part) if isinstance(part, Option | Action) else part
        if all(self.has(named) for named in advice_in(part.text) if isinstance(named, Option)):
            return Remedy(self.of(part.text), self.of(part.otherwise))
        return self.of(part.otherwise)

    @contextmanager
    def errors(self, kind: type[Exception] = Exception, prefix: str = "") -> Iterator[None]:
        """Word the errors of this kind that a block raises, as ``PREFIX: the message``. They keep their types."""
        try:
            yield
        except kind as error:
            if isinstance(text := str(error), Message) or prefix:
                error.args = (say(prefix, ": " if prefix else "", self.of(text)),)
            raise


@dataclass(frozen=True)
class Keywords(Wording):
    """The wording for a Python function: ``--tries 2`` is ``tries=2``.

    Attributes:
        flags: the options that take no value, and are ``True`` in Python.
        others: the keywords of related functions, which a message about another run may name.
        repeat: what to say for `Action.REPEAT`.
    """

    flags: Container[str] = ()
    others: Container[str] = ()
    repeat: str = "make the same call"

    def word(self, part: Option | Action) -> Part:
        if isinstance(part, Action):
            return self.repeat if part is Action.REPEAT else part
        name = "continue_training" if part.name == "continue" else part.name.removeprefix("no_")
        if name not in self.names and name not in self.others:
            return part
        if part.value is not None:
            return f"{name}={_as_python(part.value)}"
        return f"{name}={not part.name.startswith('no_')}" if name in self.flags else name


def _as_python(value: str) -> str:
    """A value as it is typed in Python. Numbers, placeholders such as N, and what has quotes or brackets stay."""
    if re.fullmatch(r"""-?[\d.]+(e[-+]?\d+)?|-?inf|nan|[A-Z]+|True|False|None|["'[({].*""", value, re.DOTALL):
        return value
    return {"on": "True", "off": "False"}.get(value) or (repr(value) if '"' in value else f'"{value}"')
