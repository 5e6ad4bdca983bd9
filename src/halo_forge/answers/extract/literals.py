"""Asks the lexer about an answer, in which code stands among fences and prose.

The rest of the package uses this to ignore the fences, keywords and brackets inside a comment or a string.
"""

import re

from halo_forge.answers.lexer import lexer_for
from halo_forge.types.languages import Language

_PIECE_OF_LITERAL = re.compile(r"(?P<interpolation>\{[^{}\n]{0,200}\})|[^{]++|\{")  # "{total}", or any other text


def without_literals(code: str, language: Language) -> str:
    """The code with each character of a comment or string replaced by a space, so that positions stay the same.

    Interpolations are kept, so that their names count as used: of ``f"sum: {total}"``, ``f`` and ``{total}`` remain.
    """

    def mask(literal: str) -> str:
        may_hold_code = language is Language.BASH and literal.startswith('"')
        return literal if may_hold_code else _PIECE_OF_LITERAL.sub(_mask, literal)

    return lexer_for(language).with_literals(code, mask)


def _mask(piece: re.Match[str]) -> str:
    return piece["interpolation"] or " " * len(piece[0])


def literal_at(text: str, start: int, position: int, language: Language) -> tuple[int, int] | None:
    """The start and end of the literal that contains `position`; None if there is none or it never ends.

    The scan begins at `start`, which has to be outside any literal.
    """
    lexer = lexer_for(language)
    while opening := lexer.opening.search(text, start, position):
        if opening.lastgroup:
            end = lexer.end_of(opening, opening.end(), len(text))
        else:  # the search has cut a one-line literal at `position`
            whole = lexer.opening.match(text, opening.start())
            end = whole.end() if whole else None
        if end is None:
            return None
        if end > position:
            return opening.start(), end
        start = end
    return None


def open_literal(text: str, start: int, stop: int, language: Language) -> re.Match[str] | None:
    """The opening of the multi-line literal that is still open at the end of ``text[start:stop]``, if there is one."""
    lexer = lexer_for(language)
    while opening := lexer.opening.search(text, start, stop):
        end = lexer.end_of(opening, opening.end(), stop)
        if end is None:
            return opening
        start = end
    return None
