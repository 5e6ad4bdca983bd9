"""Varies the given inputs of a function, within what they share (`halo_forge.data.strengthen.shapes`)."""

from __future__ import annotations

import random
import string
from collections.abc import Collection, Sequence
from contextlib import suppress
from typing import Any

from halo_forge.data.strengthen.shapes import Arguments, Shape, character_class, items_of, relations

MAX_LITERAL_CHARS = 200  # a test has to stay readable
_TRIES_PER_INPUT = 30
_CHARACTERS = {"a": string.ascii_lowercase, "A": string.ascii_uppercase, "0": string.digits}


def varied_inputs(given: Sequence[Arguments], count: int, seed: str, *, keeps_formats: bool = False) -> list[Arguments]:
    """Up to `count` new inputs. All `given` ones have the same number of arguments, and at least one.

    With `keeps_formats`, texts such as dates are only exchanged, because nothing would show that a new one is invalid.
    """
    shapes = [Shape(column, keeps_formats=keeps_formats) for column in zip(*given, strict=True)]
    shared = sorted(set.intersection(*map(relations, given)))
    draw, inputs = random.Random(seed.encode(errors="replace")), list(given)

    for _ in range(count * _TRIES_PER_INPUT):
        arguments = list(draw.choice(inputs))
        for _ in range(draw.randint(1, 2 + len(shapes))):
            index = draw.randrange(len(shapes))
            if shapes[index].fits(value := _varied(arguments[index], shapes[index], draw)):
                arguments[index] = value

        new = _with_lengths(arguments, shared)
        is_useful = new not in inputs and len(repr(new)) <= MAX_LITERAL_CHARS
        if is_useful and all(map(Shape.fits, shapes, new)) and relations(new).issuperset(shared):
            inputs.append(new)
        if len(inputs) == len(given) + count:
            break
    return inputs[len(given) :]


def _with_lengths(arguments: list[Any], shared: Sequence[tuple[int, str, int]]) -> Arguments:
    """Restore the relations that chance would rarely keep, such as ``n == len(a)``."""
    for i, relation, j in shared:
        if relation in ("==", "last index") and isinstance(arguments[j], Collection):
            length = len(arguments[j]) - (relation == "last index")
            if type(arguments[i]) is int:
                arguments[i] = length
            elif isinstance(arguments[i], str | list | tuple):
                arguments[i] = arguments[i][:length]
    return tuple(arguments)


def _varied(value: Any, shape: Shape, draw: random.Random) -> Any:
    other = draw.choice(shape.values or [value])
    if isinstance(value, bool):
        return not value
    if isinstance(value, int | float):
        return _varied_number(value, other, draw)
    if isinstance(value, bytes):
        return _similar_character(value.decode("latin-1"), draw).encode("latin-1")
    if isinstance(value, str):
        if shape.has_fixed_texts:
            return other
        return _varied_text(value, other if isinstance(other, str) else value, draw)
    if not isinstance(value, list | tuple | set | dict):
        return other

    items = items_of(value)
    index = draw.randrange(len(items) or 1)
    place = shape.item(index)
    with suppress(TypeError, ValueError, IndexError):  # its items are not known, or have no order or no hash
        items = _varied_items(items, index, _varied(draw.choice(place.values), place, draw), draw)
        return type(value)(items if shape.fits(type(value)(items)) else sorted(items))
    return other


def _varied_number(number: float, other: Any, draw: random.Random) -> Any:
    choices = [number + 1, number - 1, number * 2, number // 2, -number, draw.randint(0, 3)]
    choices += [draw.randint(0, 2 * abs(int(number)) + 2) for _ in range(2)]
    if isinstance(number, float):
        choices = [round(float(choice), 4) for choice in (*choices, number + 0.5, number / 2)]
    return draw.choice([*choices, other])


def _varied_text(text: str, other: str, draw: random.Random) -> str:
    separator = " " if " " in text and draw.random() < 0.5 else ""
    parts, others = (whole.split(separator) if separator else list(whole) for whole in (text, other))
    new = draw.choice(others or [""])
    if draw.random() < 0.5:
        new = _similar_character(new, draw) if len(new) == 1 else new
    return separator.join(_varied_items(parts, draw.randrange(len(parts) or 1), new, draw))


def _similar_character(character: str, draw: random.Random) -> str:
    return draw.choice(_CHARACTERS.get(character_class(character), character))


def _varied_items(items: list[Any], index: int, new: Any, draw: random.Random) -> list[Any]:
    before, here, after = items[:index], items[index : index + 1], items[index + 1 :]
    return draw.choice(
        [
            [*before, new, *after],
            [*before, new, *after],
            [*before, new, *here, *after],
            [*items, new],
            [*before, *after],
            [*before, *here, *here, *after],
            [*items, *here],
            [*before, *here],
            [*here, *after],
            items + items,
            draw.sample(items, len(items)),
        ]
    )
