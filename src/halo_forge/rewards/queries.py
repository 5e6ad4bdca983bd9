"""Separates the answer from the prompt in a query of OpenRLHF.

A query is the tokens of both, decoded again. So the prompt in it may lack its beginning, or be spelt as the tokenizer
spells it: with other white space, other forms of the same letters, or in lower case.
"""

from __future__ import annotations

import unicodedata
from functools import cache
from itertools import takewhile
from operator import eq

_TAIL = 12  # characters at the end of the prompt by which it is looked for
_MAX_PLACES = 200  # a model may repeat those characters without end


def answer_of(query: str, prompt: str) -> str:
    """What follows the prompt in a query. A query without anything of the prompt is all answer."""
    if not prompt or prompt in query:
        return query.partition(prompt)[2] if prompt else query
    wanted = "".join(map(_plain, prompt))[::-1]
    ends = [end for end, character in enumerate(query, 1) for _ in _plain(character)]
    plain = "".join(map(_plain, query))
    # If the tokenizer lost the prompt's last characters, those before them are looked for.
    for lost in range(0, len(wanted), _TAIL):
        if (end := _end_of(wanted[lost:], plain)) is not None:
            return _without_shared_blanks(query[ends[end - 1] :], prompt)
    return query


def _end_of(backwards: str, text: str) -> int | None:
    """The first of the places in `text` before which most of a prompt's end stands. The prompt is given backwards."""
    tail, start = backwards[:_TAIL][::-1], 0
    matched: dict[int, int] = {}  # characters, by place
    while len(matched) < _MAX_PLACES and (start := text.find(tail, start) + 1):
        end = start - 1 + len(tail)
        matched[end] = sum(takewhile(bool, map(eq, text[end - 1 :: -1], backwards)))
    return max(matched, key=matched.__getitem__, default=None)


def _without_shared_blanks(rest: str, prompt: str) -> str:
    return rest.removeprefix(prompt[len(prompt.rstrip()) :])


@cache
def _plain(character: str) -> str:
    """What no tokenizer changes of a character."""
    letters = unicodedata.normalize("NFKD", character).casefold()
    return "".join(letter for letter in letters if unicodedata.category(letter)[0] not in "MZC" and letter != "\ufffd")
