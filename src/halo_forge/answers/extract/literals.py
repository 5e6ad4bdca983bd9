"""Finds the comments and strings ("literals") in code, even if the code is cut off or invalid.

The rest of the package uses this to ignore the fences, keywords and brackets inside a literal. `LITERAL` finds where
the next literal starts. If it may span lines, `end_of_literal` then finds where it ends.
"""

import re

from halo_forge.types.languages import Language, Syntax

# "text" or 'text' on one line, with escapes. The closing quote may be missing.
# The loops are unrolled, because Python before 3.11.5 matches possessive repetitions of alternatives wrongly.
_ONE_LINE_STRING = r""""[^"\\\n]*+(?:\\.[^"\\\n]*+)*"?|'[^'\\\n]*+(?:\\.[^'\\\n]*+)*'?"""
# A single-line literal is matched whole. For a multi-line literal only the opening delimiter is matched, and a named
# group gives its kind: a backslash escapes the next character in a `quoted` string, but not in a `verbatim` one.
LITERAL = {
    Syntax.BRACES: re.compile(
        r"//[^\n]*|(?P<block_comment>/\*)"
        r'|R"(?P<cpp_raw>[^\s()\\"]{0,16})\('  # R"end(text)end"
        r'|(?P<quoted>"""|`)'  # Java's text blocks, JavaScript's templates
        r'|@(?P<verbatim>")|' + _ONE_LINE_STRING  # C#'s @"text"
    ),
    Language.RUST: re.compile(
        r"//[^\n]*|(?P<block_comment>/\*)"
        r"|r(?P<rust_raw>#{0,8})\"|(?P<quoted>\")"  # r#"text"#, r"text" and "text"
        r"|'(?:\\[^\n']{1,10}|[^'\\\n])'"  # 'x' and '\n', but not the lifetime 'a
    ),
    Syntax.PYTHON: re.compile(rf"#[^\n]*|(?P<quoted>\"\"\"|''')|{_ONE_LINE_STRING}"),
    Syntax.SHELL: re.compile(
        r"(?<!\S)#[^\n]*|\\."  # a comment (but not $#), or an escaped character
        r"|(?<!<)<<(?!.{0,200}\)\))"  # a << that is no here-string (<<<), and no shift as in $((1 << n))
        r"-?[ \t]*[\"']?(?P<heredoc>[A-Za-z_]\w*)"  # <<EOF, <<-'EOF'
        r"|(?P<quoted>\")|(?P<verbatim>')"
    ),
}
_PIECE_OF_LITERAL = re.compile(r"(?P<interpolation>\{[^{}\n]{0,200}\})|[^{]++|\{")  # "{total}", or any other text
_FIRST_WORD_OF_LINE = re.compile(r"\n[ \t]*+(\w++)")


def without_literals(code: str, language: Language) -> str:
    """The code with each character of a comment or string replaced by a space, so that positions stay the same.

    Interpolations are kept, so that their names count as used: of ``f"sum: {total}"``, ``f`` and ``{total}`` remain.
    """
    pattern = _literal_pattern(language)
    parts: list[str] = []
    end = copied_to = 0
    while opening := pattern.search(code, end):
        end = end_of_literal(opening, language, opening.end(), len(code)) or len(code)
        if opening[0] != '"' or language is not Language.BASH:  # keep bash's double-quoted strings: they may hold code
            parts += code[copied_to : opening.start()], _PIECE_OF_LITERAL.sub(_mask, code[opening.start() : end])
            copied_to = end
    return "".join(parts) + code[copied_to:]


def _mask(piece: re.Match[str]) -> str:
    return piece["interpolation"] or " " * len(piece[0])


def literal_at(text: str, start: int, position: int, language: Language) -> tuple[int, int] | None:
    """The start and end of the literal that contains `position`; None if there is none or it never ends.

    The scan begins at `start`, which has to be outside any literal.
    """
    pattern = _literal_pattern(language)
    while opening := pattern.search(text, start, position):
        if opening.lastgroup:
            end = end_of_literal(opening, language, opening.end(), len(text))
        else:  # the search has cut a one-line literal at `position`
            whole = pattern.match(text, opening.start())
            end = whole.end() if whole else None
        if end is None:
            return None
        if end > position:
            return opening.start(), end
        start = end
    return None


def open_literal(text: str, start: int, stop: int, language: Language) -> re.Match[str] | None:
    """The opening of the multi-line literal that is still open at the end of ``text[start:stop]``, if there is one."""
    pattern = _literal_pattern(language)
    while opening := pattern.search(text, start, stop):
        end = end_of_literal(opening, language, opening.end(), stop)
        if end is None:
            return opening
        start = end
    return None


def _literal_pattern(language: Language) -> re.Pattern[str]:
    return LITERAL[language if language in LITERAL else language.info.syntax]


def end_of_literal(opening: re.Match[str], language: Language, start: int, stop: int) -> int | None:
    """The end of the literal that `opening` (a `LITERAL` match) starts; None if it is not between `start` and `stop`.

    Custom delimiters (here-documents, raw strings) are searched without a pattern. An answer may have a million
    different ones, and a pattern would have to be compiled for each.
    """
    text, kind = opening.string, opening.lastgroup
    if kind is None:  # the match is the whole literal
        return opening.end()
    delimiter = opening[kind]
    if kind == "heredoc":
        words = _FIRST_WORD_OF_LINE.finditer(text, start, stop)
        return next((word.end() for word in words if word[1] == delimiter), None)
    is_go_raw_string = delimiter == "`" and language is Language.GO
    if kind == "quoted" and not is_go_raw_string:
        up_to_unescaped_quote = re.compile(rf"(?s:[^\\]*?(?:\\.[^\\]*?)*?{delimiter})")
        rest = up_to_unescaped_quote.match(text, start, stop)
        return rest.end() if rest else None
    closing = {"block_comment": "*/", "cpp_raw": f'){delimiter}"', "rust_raw": f'"{delimiter}'}.get(kind, delimiter)
    at = text.find(closing, start, stop)
    return at + len(closing) if at >= 0 else None
