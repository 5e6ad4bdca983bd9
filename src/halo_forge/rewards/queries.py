"""Separates the answer from the prompt in a query of OpenRLHF.

A query is the decoded tokens of the prompt and the answer together. So the prompt in it may be truncated at the start,
or normalised by the tokenizer: with different white space, different Unicode forms, or in lower case.
"""

from __future__ import annotations

import unicodedata
from functools import cache
from itertools import takewhile
from operator import eq

_TAIL_CHARS = 12  # characters at the end of the prompt that are searched for
_MAX_OCCURRENCES = 200  # a model may repeat those characters without end


def answer_of(query: str, prompt: str) -> str:
    """The text after the prompt in an OpenRLHF query. If the prompt is not found, the whole query is the answer."""
    if prompt in query:
        return query[query.index(prompt) + len(prompt) :]
    reversed_prompt = "".join(map(_normalized, prompt))[::-1]
    # For each normalised character, the index in `query` after the character that it comes from.
    query_offsets = [end for end, character in enumerate(query, 1) for _ in _normalized(character)]
    normalized_query = "".join(map(_normalized, query))
    # The tokenizer may have dropped the prompt's last characters, so retry with ever shorter prefixes of the prompt.
    for lost_chars in range(0, len(reversed_prompt), _TAIL_CHARS):
        if (end := _find_prompt_end(reversed_prompt[lost_chars:], normalized_query)) is not None:
            trailing_whitespace = prompt[len(prompt.rstrip()) :]
            return query[query_offsets[end - 1] :].removeprefix(trailing_whitespace)
    return query


def _find_prompt_end(reversed_prompt: str, text: str) -> int | None:
    """The index in `text` at which the prompt ends: after the first occurrence of its tail with the longest match."""
    tail = reversed_prompt[:_TAIL_CHARS][::-1]
    match_lengths: dict[int, int] = {}  # end of an occurrence -> number of matching characters
    start = text.find(tail)
    while start >= 0 and len(match_lengths) < _MAX_OCCURRENCES:
        end = start + len(tail)
        are_equal = map(eq, text[end - 1 :: -1], reversed_prompt)  # compare backwards, up to the first difference
        match_lengths[end] = sum(takewhile(bool, are_equal))
        start = text.find(tail, start + 1)
    return max(match_lengths, key=match_lengths.__getitem__, default=None)


@cache
def _normalized(character: str) -> str:
    """Normalise a character to what survives any tokenizer: lower case, without accents, spaces or control codes."""
    letters = unicodedata.normalize("NFKD", character).casefold()
    # The categories are Mark, separator (Z) and Control. U+FFFD replaces bytes that could not be decoded.
    return "".join(letter for letter in letters if unicodedata.category(letter)[0] not in "MZC" and letter != "\ufffd")
