"""Finds what all given inputs of a function share, such as a sign, an order, or ``n == len(a)``.

A statement rarely lists its valid inputs, so whatever the given ones share is taken for a condition.
"""

from __future__ import annotations

import operator
import re
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from itertools import accumulate, groupby, pairwise, permutations
from typing import Any

Arguments = tuple[Any, ...]  # Python's literals; `bytes` stands for a character of C++
type Condition = Callable[[Any], bool]

_MIN_BOUND = 12  # a number or a length may be twice the largest given one, or this
_MAX_RECORD = 3  # items; longer lists have the same length by habit
_MAX_VOCABULARY = 12


def _is_balanced(text: str) -> bool:
    depths = [0, *accumulate((character in "([{") - (character in ")]}") for character in text)]
    return min(depths) == depths[-1] == 0


def _is_ordered(items: Sequence[Any], compare: Callable[[Any, Any], bool]) -> bool:
    try:
        return all(compare(a, b) for a, b in pairwise(items))
    except TypeError:
        return False


def _row_lengths(items: Sequence[Any]) -> set[int]:
    return {len(item) for item in items if isinstance(item, list | tuple)}


def _has_distinct_field(items: Sequence[Any], index: int) -> bool:
    values = [repr(item[index]) for item in items if isinstance(item, tuple) and len(item) == 2]
    return len(set(values)) == len(values)


_OF_NUMBERS: tuple[Condition, ...] = (
    lambda number: number >= 0,
    lambda number: number > 0,
    lambda number: number < 0,
    lambda number: abs(number) <= 1,
    lambda number: set(str(number)) <= set("01"),
)
_OF_TEXTS: tuple[Condition, ...] = (
    bool,
    lambda text: text == text.strip(),
    lambda text: "  " not in text,
    lambda text: text[:1].isalnum() or not text,
    lambda text: text[-1:].isalnum() or not text,
    lambda text: text[:1].isupper() or not text,
    lambda text: re.search(r"[\W_]{2}", text) is None,
    _is_balanced,
)
_OF_LISTS: tuple[Condition, ...] = (
    bool,
    lambda items: len(items) > 1,
    lambda items: _is_ordered(list(items), operator.le),
    lambda items: _is_ordered(list(items), operator.ge),
    lambda items: len(set(map(repr, items))) == len(items),
    lambda items: _has_distinct_field(items, 0),
    lambda items: _has_distinct_field(items, 1),  # such as the values of a dict
    lambda items: len(_row_lengths(items)) <= 1,
    lambda items: _row_lengths(items) <= {len(items)},
)


def character_class(character: str) -> str:
    return "a" if character.islower() else "A" if character.isupper() else "0" if character.isdigit() else character


def _punctuation(text: str) -> str:
    """The form of a text such as a date."""
    return re.sub(r"[^\W_]+(?: [^\W_]+)*", "a", text)


def _share_format(texts: Sequence[str]) -> bool:
    """Whether all texts have the same fields, as times, dates, addresses, colours or squares such as ``e4`` do."""
    texts = list(filter(None, texts))
    forms = set(map(_punctuation, texts))
    if len(forms) == 1 and re.search(r"[^a ]a", forms.pop()):
        return True
    runs = {"".join(kind for kind, _ in groupby(map(character_class, text))) for text in texts}
    return len(runs) == 1 and "0" in (only := runs.pop()) and len(only) > 1


def _vocabulary(values: Sequence[Any], most: int) -> set[Any] | None:
    """The distinct `values`, if they recur so often that there seem to be no others."""
    distinct = set(values)
    return distinct if len(distinct) <= most and len(values) >= 3 * len(distinct) else None


class Shape:
    """What the `values` at one place of the inputs share, such as the first argument, or the items of all its lists."""

    def __init__(self, values: Sequence[Any], *, is_item: bool = False, keeps_formats: bool = False) -> None:
        self.values = values
        lists = [value for value in values if isinstance(value, list | tuple | set | dict)]
        rows = [items_of(value) for value in lists]
        lengths, kinds = set(map(len, rows)), {tuple(map(type, row)) for row in rows}

        has_mixed_fields = len(kinds) == 1 and len(set(*kinds)) > 1
        is_record = has_mixed_fields or (len(lengths) == 1 and (is_item or max(lengths) < _MAX_RECORD))
        of_items = partial(Shape, is_item=True, keeps_formats=keeps_formats)
        self._fields = [of_items(column) for column in zip(*rows, strict=True)] if is_record else None
        self._items = of_items([item for row in rows for item in row]) if rows and not is_record else None

        self._types = set(map(type, values))
        self._of_numbers = list(_number_conditions([value for value in values if type(value) in (int, float)]))
        texts = [value for value in values if isinstance(value, str)]
        self.has_fixed_texts = keeps_formats and _share_format(texts)
        self._of_texts: list[Condition] = (
            [texts.__contains__] if self.has_fixed_texts else list(_text_conditions(texts))
        )
        self._of_lists = [*_shared(_OF_LISTS, rows), _bounded(len, rows)]

    def item(self, index: int) -> Shape:
        """The shape of the item at this place of a list."""
        return self._fields[index % len(self._fields)] if self._fields else self._items or Shape(())

    def fits(self, value: Any) -> bool:
        if type(value) not in self._types:
            return False
        if type(value) in (int, float):
            return all(holds(value) for holds in self._of_numbers)
        if isinstance(value, str):
            return all(holds(value) for holds in self._of_texts)
        if not isinstance(value, list | tuple | set | dict):
            return True

        items = items_of(value)
        if self._fields is not None and len(items) != len(self._fields):
            return False
        has_fitting_items = all(self.item(index).fits(item) for index, item in enumerate(items))
        return has_fitting_items and all(holds(items) for holds in self._of_lists)


def items_of(value: Any) -> list[Any]:
    """The items of a container, in an order that does not depend on hashes."""
    if isinstance(value, set):
        return sorted(value, key=repr)
    return list(value.items() if isinstance(value, dict) else value)


def _shared(conditions: Sequence[Condition], values: Sequence[Any]) -> list[Condition]:
    return [holds for holds in conditions if all(map(holds, values))]


def _bounded(size: Callable[[Any], float], values: Sequence[Any]) -> Condition:
    bound = max([_MIN_BOUND, *(2 * size(value) for value in values)])
    return lambda value: size(value) <= bound


def _number_conditions(numbers: Sequence[float]) -> Iterator[Condition]:
    yield from _shared(_OF_NUMBERS, numbers)
    yield _bounded(abs, numbers)
    if len(set(numbers)) > _MAX_RECORD:  # of fewer, this is often true by chance
        yield from _shared([lambda n: n % 2 == 0, lambda n: n % 2 == 1, lambda n: n != 0 or min(numbers) >= 0], numbers)
    if (vocabulary := _vocabulary(numbers, _MAX_RECORD)) is not None:
        yield vocabulary.__contains__


def _text_conditions(texts: Sequence[str]) -> Iterator[Condition]:
    yield from _shared(_OF_TEXTS, texts)
    yield _bounded(len, texts)
    classes = set(map(character_class, "".join(texts)))
    yield lambda text: set(map(character_class, text)) <= classes

    if len(set(map(_punctuation, texts))) == 1:
        yield lambda text: _punctuation(text) == _punctuation(texts[0])
    if len(set(map(len, texts))) == 1:
        yield lambda text: len(text) == len(texts[0])
    if (letters := _vocabulary("".join(texts), _MAX_VOCABULARY // 2)) is not None:
        yield letters.issuperset
    if (words := _vocabulary(" ".join(texts).split(), _MAX_VOCABULARY)) is not None:
        yield lambda text: words.issuperset(text.split())


def size_of(value: Any) -> float | None:
    """A number itself, or the length of a text or a container."""
    if type(value) in (int, float):
        return float(min(max(value, -1e300), 1e300))
    return len(value) if isinstance(value, str | list | tuple | set | dict) else None


def relations(arguments: Arguments) -> set[tuple[int, str, int]]:
    """What holds between two arguments, such as ``(1, "<", 0)`` for an index into a list."""
    found = set()
    for (i, a), (j, b) in permutations(enumerate(arguments), 2):
        facts = {"same type": type(a) is type(b)}
        if (x := size_of(a)) is not None and (y := size_of(b)) is not None:
            facts |= {"==": x == y, "<": x < y, "<=": x <= y, "last index": x == y - 1 and type(a) is not type(b)}
        if isinstance(b, list | tuple | set | dict):
            facts["in"] = a in list(b)
            facts["column"] = type(a) is int and all(a < length for length in _row_lengths(list(b)))
            facts["columns"] = type(a) is int and _row_lengths(list(b)) == {a}
        if isinstance(a, str | bytes) and isinstance(b, str):
            facts["in"] = (a.decode("latin-1") if isinstance(a, bytes) else a) in b
        found |= {(i, name, j) for name, holds in facts.items() if holds}
    return found
