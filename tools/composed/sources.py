"""The kinds of arguments of the generated functions: their descriptions, parameter names and test values."""

from __future__ import annotations

import random
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import cache

from tools.composed.operations import Kind

Arguments = tuple[object, ...]

_WORDS = (
    "a", "also", "apple", "art", "bus", "cake", "cat", "egg", "elbow", "ends", "house", "idea", "it", "level", "mouse",
    "noon", "over", "ox", "see", "stone", "sun", "tea", "tests", "toast", "zoo",
)  # fmt: skip
_NAMES = ("alice", "amy", "ann", "ben", "bob", "brian", "maria", "max", "mia", "mo")
_MOST = {Kind.DIGITS: 4, Kind.LAST: 30}  # the number of digits; the largest number


class SeededRandom:
    """A sequence of random choices that depends only on the seed, the same on every machine.

    Of `random.Random`, only the parts are used that Python guarantees never to change.
    """

    def __init__(self, seed: str) -> None:
        self.random = random.Random(seed).random  # returns a number from 0 up to, but not including, 1

    def randint(self, low: int, high: int) -> int:
        """A random integer from `low` to `high`, both included."""
        return low + int(self.random() * (high - low + 1))

    def choice[Item](self, items: Sequence[Item]) -> Item:
        """A random element of `items`, which must not be empty."""
        return items[self.randint(0, len(items) - 1)]


@dataclass(frozen=True, slots=True)
class Source:
    """One kind of argument.

    Attributes:
        description: the description in the prompt, such as ``a list of whole numbers``.
        noun: completes the name of a function with a single step, such as ``numbers``.
        names: the parameter lists to choose from. For a dict, each also names the loop variables for key and value.
        category: the category of the problems.
    """

    description: str
    noun: str
    names: tuple[tuple[str, ...], ...]
    category: str


SOURCES = {
    Kind.NUMBERS: Source("a list of whole numbers", "numbers", (("numbers",), ("values",), ("items",)), "lists"),
    Kind.WORDS: Source("a list of words in lower case", "words", (("words",), ("names",), ("items",)), "lists"),
    Kind.TEXT: Source("a text", "text", (("text",), ("sentence",), ("line",)), "strings"),
    Kind.DICT: Source(
        "a dict from names to whole numbers", "entries",
        (("scores", "name", "score"), ("ages", "name", "age"), ("points", "key", "value")), "dicts",
    ),
    Kind.NUMBER: Source("a whole number", "number", (("number",), ("value",), ("x",)), "numbers"),
    Kind.PAIR: Source("two whole numbers", "two", (("a", "b"), ("x", "y"), ("first", "second")), "numbers"),
    Kind.DIGITS: Source("a whole number that is not negative", "number", (("number",), ("value",)), "numbers"),
    Kind.LAST: Source("a whole number that is not negative", "number", (("number",), ("last",), ("limit",)), "numbers"),
}  # fmt: skip


@cache
def arguments(kind: Kind, near: tuple[int, ...], *, capitals: bool, count: int) -> tuple[Arguments, ...]:
    """Up to `count` different tuples of arguments, edge cases first. They are cached, so callers must not change them.

    Args:
        near: the numbers that occur in the task. They and their neighbours are drawn more often than others.
        capitals: whether some strings have capital letters. Only tasks about letter case need them; the prompts of
            others would have to say whether case matters.
    """
    draw = SeededRandom(f"{kind.name} {near}")
    interesting = tuple(number + step for number in near for step in (-1, 0, 1)) or (0, 1)
    make: dict[Kind, Callable[[int], Arguments]] = {
        Kind.NUMBERS: lambda size: ([_number(draw, interesting) for _ in range(size)],),
        Kind.WORDS: lambda size: ([draw.choice(_WORDS) for _ in range(size)],),
        Kind.TEXT: lambda size: (_text(draw, size, capitals),),
        Kind.DICT: lambda size: ({draw.choice(_NAMES): abs(_number(draw, interesting)) for _ in range(size)},),
        Kind.NUMBER: lambda size: (0 if size == 0 else _number(draw, interesting),),
        Kind.PAIR: lambda size: (_number(draw, interesting), _number(draw, interesting)),
        Kind.DIGITS: lambda size: (draw.randint(0, 10 ** min(size, _MOST[Kind.DIGITS]) - 1),),
        Kind.LAST: lambda size: (min(size, 1) * draw.randint(1, _MOST[Kind.LAST]),),
    }
    found: dict[str, Arguments] = {}
    for turn in range(2 * count):
        size = turn if turn < 2 else draw.randint(1, 6)
        argument = make[kind](size)
        found.setdefault(repr(argument), argument)
        if len(found) == count:
            break
    return tuple(found.values())


def _number(draw: SeededRandom, interesting: tuple[int, ...]) -> int:
    if draw.random() < 0.4:
        return draw.choice(interesting)
    return draw.randint(-9, 15) if draw.random() < 0.9 else draw.randint(16, 40)


def _text(draw: SeededRandom, size: int, capitals: bool) -> str:
    words = [draw.choice(_WORDS) for _ in range(min(size, draw.randint(1, 4)))]
    if capitals and draw.random() < 0.25:
        words = [word.capitalize() for word in words]
    text = " ".join(words)
    return text + text[::-1] if draw.random() < 0.05 else text
