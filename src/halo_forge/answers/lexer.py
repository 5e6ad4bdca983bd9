"""Finds the comments and strings ("literals") of each language, and the braces outside them. It parses nothing else.

The code may be cut off or invalid: a literal that never ends takes the rest of its line, or of the text if it may span
lines. A library would take much longer, and verdicts would depend on its version.

Limits: Rust's nested comments end at the first ``*/``, and a regular expression after ``)`` is read as a division.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from typing import NamedTuple

from halo_forge.types.languages import Language, Syntax

_NON_NEWLINE = re.compile(r"[^\n]")
_FIRST_WORD_OF_LINE = re.compile(r"\n[ \t]*+(\w++)")
_IN_TEMPLATE = re.compile(r"\\.|`|\$\{", re.S)
_UP_TO_CLOSING_QUOTE = re.compile(r'[^"]*+(?:""[^"]*+)*"(?!")')


class Brace(NamedTuple):
    """A brace in a source. The depth is the number of open braces around it; negative if too many were closed."""

    offset: int
    opens: bool
    depth: int


class Lexer:
    """Finds the literals and the braces in sources of one language.

    Attributes:
        opening: matches where a literal starts.
        type_before_name: declarations have a type before the name, not a keyword, and functions may be overloaded.
        newline_ends: a declaration may end at the end of a line, without a semicolon.
        class_end: the text that closes a class.
    """

    def __init__(
        self, *literals: str, type_before_name: bool = False, newline_ends: bool = False, class_end: str = "}"
    ) -> None:
        """The patterns `literals` are tried in this order.

        A pattern without a group matches a whole literal. For one that may span lines, the pattern matches only its
        opening, and the name of its group tells `end_of` how it ends.
        """
        self.opening = re.compile("|".join(literals))
        self._opening_or_brace = re.compile("|".join((*literals, "[{}]")))
        self.type_before_name = type_before_name
        self.newline_ends = newline_ends
        self.class_end = class_end

    def literals(self, text: str) -> Iterator[tuple[int, int]]:
        """The start and the end of each comment and string."""
        end = 0
        while opening := self.opening.search(text, end):
            end = self.end_of(opening, opening.end(), len(text)) or len(text)
            yield opening.start(), end

    def end_of(self, opening: re.Match[str], start: int, stop: int) -> int | None:
        """The end of the literal that `opening` starts; ``None`` if it is not between `start` and `stop`.

        Custom delimiters (here-documents, raw strings) are searched without a pattern. An answer may have a million
        different ones, and a pattern would have to be compiled for each.
        """
        text, kind = opening.string, opening.lastgroup
        if kind is None:
            return opening.end()

        delimiter = opening[kind]
        if kind == "template":
            return self._end_of_template(text, start, stop)
        if kind == "heredoc":
            words = _FIRST_WORD_OF_LINE.finditer(text, start, stop)
            return next((word.end() for word in words if word[1] == delimiter), None)
        if kind in ("quoted", "doubled"):  # a quote inside it has a backslash, or is written twice
            up_to_unescaped_quote = re.compile(rf"(?s:[^\\]*?(?:\\.[^\\]*?)*?{delimiter})")
            rest = (up_to_unescaped_quote if kind == "quoted" else _UP_TO_CLOSING_QUOTE).match(text, start, stop)
            return rest.end() if rest else None

        closing = {"comment": "*/", "cpp_raw": f'){delimiter}"', "rust_raw": f'"{delimiter}'}.get(kind, delimiter)
        at = text.find(closing, start, stop)
        return at + len(closing) if at >= 0 else None

    def _end_of_template(self, text: str, position: int, stop: int) -> int | None:
        """A template of JavaScript has code in each ``${}``, and that code may have templates again."""
        opened = ["`"]
        while token := (_IN_TEMPLATE if opened[-1] == "`" else self._opening_or_brace).search(text, position, stop):
            position = token.end()
            if token[0] == "}" or token[0] == opened[-1] == "`":
                opened.pop()
            elif token[0] in ("`", "{", "${"):
                opened.append(token[0])
            else:
                position = self.end_of(token, position, stop) or stop
            if not opened:
                return position
        return None

    def with_literals(self, text: str, replacement: Callable[[str], str]) -> str:
        """`text` with each comment and string replaced."""
        parts: list[str] = []
        copied_to = 0
        for start, end in self.literals(text):
            parts += text[copied_to:start], replacement(text[start:end])
            copied_to = end
        return "".join(parts) + text[copied_to:]

    def mask_literals(self, text: str, *, keep_templates: bool = False) -> str:
        """`text` with comments and strings replaced by spaces, so that all positions and lines stay the same.

        `keep_templates` keeps strings that may contain code, such as ``"{name}"`` in some languages.
        """

        def mask(literal: str) -> str:
            is_kept = keep_templates and "{" in literal and not literal.startswith(("//", "/*"))
            return literal if is_kept else _NON_NEWLINE.sub(" ", literal)

        return self.with_literals(text, mask)

    def replace(self, text: str, pattern: re.Pattern[str], replacement: Callable[[str], str]) -> str:
        """`text` with each match of `pattern` replaced, except in comments and strings."""
        for match in reversed(list(pattern.finditer(self.mask_literals(text)))):
            text = text[: match.start()] + replacement(match[0]) + text[match.end() :]
        return text

    def braces(self, text: str) -> Iterator[Brace]:
        """All braces outside comments and strings."""
        depth = position = 0
        while token := self._opening_or_brace.search(text, position):
            position = self.end_of(token, token.end(), len(text)) or len(text)
            if token[0] == "{":
                yield Brace(token.start(), opens=True, depth=depth)
                depth += 1
            elif token[0] == "}":
                depth -= 1
                yield Brace(token.start(), opens=False, depth=depth)

    def depth(self, text: str) -> int:
        """The number of braces that are still open at the end of `text`."""
        return sum(1 if brace.opens else -1 for brace in self.braces(text))

    def open_braces(self, text: str) -> list[int]:
        """The positions of the opening braces that `text` does not close."""
        open_offsets: list[int] = []
        for brace in self.braces(text):
            if brace.opens:
                open_offsets.append(brace.offset)
            elif open_offsets:
                open_offsets.pop()
        return open_offsets

    def end_of_block(self, text: str, start: int, depth: int) -> int | None:
        """The position of the first closing brace from `start` on that leaves `depth` braces open, or ``None``."""
        offsets = (b.offset for b in self.braces(text) if b.offset >= start and not b.opens and b.depth == depth)
        return next(offsets, None)

    def find_function(self, text: str, header: re.Pattern[str]) -> tuple[int, int, int] | None:
        """The positions of the start, the ``{`` and the ``}`` of the first function that matches `header`.

        The pattern has to match up to and including the opening brace.
        """
        for match in header.finditer(self.mask_literals(text)):  # a comment may be anywhere in the header
            start = match.end() - 1
            if (end := self.end_of_block(text, start, self.depth(text[:start]))) is not None:
                return match.start(), start, end
        return None

    def remove_function(self, text: str, header: re.Pattern[str]) -> str:
        """`text` without the first function that matches `header`."""
        span = self.find_function(text, header)
        return text if span is None else text[: span[0]] + text[span[2] + 1 :]


_COMMENT = r"//[^\n]*|(?P<comment>/\*)"
# "text" or 'text' on one line, with escapes. The closing quote may be missing.
_STRING = r""""[^"\\\n]*+(?:\\[\s\S][^"\\\n]*+)*"?|'[^'\\\n]*+(?:\\[\s\S][^'\\\n]*+)*'?"""
# A slash starts a regular expression where a value is expected, and is a division elsewhere. At the start of a line,
# a division has a space after it. The lengths are limited, so that a long line takes linear time.
_BEFORE_VALUE = r"[(,=:\[!&|?{;>]"
_REGEX = (
    rf"/(?:(?<={_BEFORE_VALUE}/)|(?<={_BEFORE_VALUE} /)|(?<=\breturn /)|(?:(?<=[\n\t]/)|(?<=\s /))(?! ))"
    r"(?>[^/\\\[\n]|\\.|\[(?>[^\]\\\n]|\\.){0,200}+\]){1,1000}+/"
)

C_FAMILY = Lexer(
    _COMMENT,
    r'R"(?P<cpp_raw>[^\s()\\"]{0,16})\(',  # R"end(text)end"
    r"\d(?<![\w.']\d)[\w.]*+(?:'\w[\w.]*+)+",  # 1'000, whose separator starts no character
    _STRING,
    type_before_name=True,
    class_end="};",
)
RUST = Lexer(
    _COMMENT,
    r'r(?P<rust_raw>#{0,8})"|(?P<quoted>")',  # r#"text"#, r"text" and "text"
    r"'(?:\\.[^\n']{0,9}|[^'\\\n])'",  # 'x' and '\n', but not the lifetime 'a
)
GO = Lexer(_COMMENT, r"(?P<verbatim>`)", _STRING, newline_ends=True)
JAVA = Lexer(_COMMENT, r'(?P<quoted>""")', _STRING, type_before_name=True)
CSHARP = Lexer(_COMMENT, r'\$?@\$?(?P<doubled>")|(?P<verbatim>"{3,9})', _STRING, type_before_name=True)
JAVASCRIPT = Lexer(_COMMENT, r"(?P<template>`)", _REGEX, _STRING, newline_ends=True)
PHP = Lexer(
    rf"{_COMMENT}|#(?!\[)[^\n]*",
    r"""<<<[ \t]*+["']?(?P<heredoc>[A-Za-z_]\w*)""",
    r"""(?<!\w)(?P<quoted>["'])""",  # an apostrophe in the HTML around the code hides only the rest of its line
    _STRING,
)
# Since Python 3.12, a field of an f-string may have strings with the same quotes, as in f"{"#".join(words)}".
_FIELD = r"""\{(?:[^{}"'\n]|"[^"\n]{0,200}+"|'[^'\n]{0,200}+'){1,200}+\}"""
_F_STRINGS = (
    rf"{quote}(?:(?<=\b[fFtT].)|(?<=\b[fFtT][rR].)|(?<=\b[rR][fFtT].))"
    rf"(?:[^{quote}\\\n{{]|\\[^{{]|\{{\{{|{_FIELD}){{0,500}}+{quote}"
    for quote in "\"'"
)
PYTHON = Lexer(r"#[^\n]*", r"(?P<quoted>\"\"\"|''')", *_F_STRINGS, _STRING)
SHELL = Lexer(
    r"(?<!\S)#[^\n]*|\\.",  # a comment (but not $#), or an escaped character
    r"(?<!<)<<(?!.{0,200}\)\))"  # a << that is no here-string (<<<), and no shift as in $((1 << n))
    r"-?[ \t]*[\"']?(?P<heredoc>[A-Za-z_]\w*)",  # <<EOF, <<-'EOF'
    r"(?P<quoted>\")|(?P<verbatim>')",
)

LEXERS = {
    Language.C: C_FAMILY,
    Language.CPP: C_FAMILY,
    Language.RUST: RUST,
    Language.GO: GO,
    Language.JAVA: JAVA,
    Language.CSHARP: CSHARP,
    Language.JAVASCRIPT: JAVASCRIPT,
    Language.TYPESCRIPT: JAVASCRIPT,
    Language.PHP: PHP,
}
"""The languages with braces. The blocks of an answer in any other language are split by their indentation."""
_BY_SYNTAX = {Syntax.BRACES: C_FAMILY, Syntax.PYTHON: PYTHON, Syntax.SHELL: SHELL}


def lexer_for(language: Language) -> Lexer:
    """The lexer of any language, with or without braces."""
    return LEXERS.get(language) or _BY_SYNTAX[language.info.syntax]
