"""Finds the comments and strings in code that may be cut off or wrong."""

import re

from halo_forge.types.languages import Language, Syntax

# Comments and strings. A literal with a named group may span lines; the others end with their line.
# The loops are unrolled, because Python before 3.11.5 matches possessive repetitions of alternatives wrongly.
_STRINGS = r""""[^"\\\n]*+(?:\\.[^"\\\n]*+)*"?|'[^'\\\n]*+(?:\\.[^'\\\n]*+)*'?"""
LITERAL = {
    Syntax.BRACES: re.compile(
        r'//[^\n]*|(?P<block>/\*)|R"(?P<raw>[^\s()\\"]{0,16})\(|(?P<same>"""|`)|@(?P<verbatim>")|' + _STRINGS
    ),
    # A single quote can also start a lifetime, and every string may span lines.
    Language.RUST: re.compile(
        r"//[^\n]*|(?P<block>/\*)|r(?P<hashes>#{1,8})\"|(?P<same>\")|'(?:\\[^\n']{1,10}|[^'\\\n])'"
    ),
    Syntax.PYTHON: re.compile(rf"#[^\n]*|(?P<same>\"\"\"|''')|{_STRINGS}"),
    Syntax.SHELL: re.compile(r"(?<!\S)#[^\n]*|\\.|<<-?[ \t]*[\"']?(?P<here>[A-Za-z_]\w*)|(?P<same>\")|(?P<verbatim>')"),
}
_MASKED = re.compile(r"(?P<names>\{[^{}\n]{0,200}\})|[^{]++|\{")
_FIRST_WORD = re.compile(r"\n[ \t]*+(\w++)")


def without_literals(code: str, language: Language) -> str:
    """The code with comments and strings replaced by as many spaces, except for names between braces.

    So every line begins outside a literal, and names that a string interpolates count as used.
    """
    pattern = _literal_pattern(language)
    parts: list[str] = []
    start = position = 0
    while match := pattern.search(code, start):
        start = match.end()
        if kind := match.lastgroup:
            start = _end_of_literal(code, start, len(code), kind, match[kind], language) or len(code)
        if match[0] != '"' or language is not Language.BASH:  # in bash such a string may contain code
            parts += code[position : match.start()], _MASKED.sub(_mask, code[match.start() : start])
            position = start
    return "".join(parts) + code[position:]


def _mask(text: re.Match[str]) -> str:
    return text["names"] or " " * len(text[0])


def literal_at(text: str, start: int, position: int, language: Language) -> tuple[int, int] | None:
    """The start and end of the comment or string that contains `position`; None if there is none or it never ends."""
    pattern = _literal_pattern(language)
    while opening := pattern.search(text, start, position):
        kind = opening.lastgroup
        if kind:
            end = _end_of_literal(text, opening.end(), len(text), kind, opening[kind], language)
        else:  # the literal may continue after `position`
            whole = pattern.match(text, opening.start())
            end = whole.end() if whole else None
        if end is None:
            return None
        if end > position:
            return opening.start(), end
        start = end
    return None


def _literal_pattern(language: Language) -> re.Pattern[str]:
    return LITERAL[language if language in LITERAL else language.info.syntax]


def open_literal(text: str, start: int, stop: int, language: Language) -> re.Pattern[str] | None:
    """A pattern for the rest of the comment or string that is open at ``stop``; None if none is open."""
    pattern = _literal_pattern(language)
    while match := pattern.search(text, start, stop):
        start = match.end()
        if kind := match.lastgroup:
            end = _end_of_literal(text, start, stop, kind, match[kind], language)
            if end is None:
                return _rest_of_literal(kind, match[kind], language)
            start = end
    return None


def _end_of_literal(text: str, start: int, stop: int, kind: str, delimiter: str, language: Language) -> int | None:
    """The end of a literal that is open at ``start``; None if it does not end before ``stop``.

    Literals with a custom delimiter (here-documents, raw strings) are searched without a pattern. An answer may have a
    million different delimiters, and a pattern would have to be compiled for each.
    """
    if kind == "here":
        lines = _FIRST_WORD.finditer(text, start, stop)
        return next((line.end() for line in lines if line[1] == delimiter), None)
    if kind in ("raw", "hashes"):
        closing = f'){delimiter}"' if kind == "raw" else f'"{delimiter}'
        at = text.find(closing, start, stop)
        return at + len(closing) if at >= 0 else None
    end = _rest_of_literal(kind, delimiter, language).match(text, start, stop)
    return end.end() if end else None


def _rest_of_literal(kind: str, delimiter: str, language: Language) -> re.Pattern[str]:
    delimiter = re.escape(delimiter)
    ends = {
        "block": r"\*/",
        "raw": rf'\){delimiter}"',
        "hashes": f'"{delimiter}',
        "here": rf"\n[ \t]*{delimiter}\b",
        "verbatim": delimiter,
    }
    if kind in ends:
        return re.compile(f"(?s:.*?){ends[kind]}")
    if delimiter == "`" and language is Language.GO:
        return re.compile(f"(?s:.*?){delimiter}")
    return re.compile(rf"(?s:[^\\]*?(?:\\.[^\\]*?)*?{delimiter})")
