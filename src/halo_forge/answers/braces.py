"""Finds matching braces in source code, to determine where a function ends.

Comments, strings and character literals are skipped; the rest is not parsed. The result is wrong where a language hides
braces in other ways, for example in a JavaScript regular expression at the start of a statement.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from typing import NamedTuple

from halo_forge.types.languages import Language

_COMMENT = r"//[^\n]*|/\*.*?(?:\*/|\Z)"
_STRING = r'"(?>[^"\\\n]|\\.)*+"?'
_CHARACTER = r"'(?>[^'\\\n]|\\.)*+'?"
_NUMBER = r"(?<!\w)\d[\w.]*(?:'[\w.]+)*"  # includes digit separators, which must not be read as character literals
# The ``${}`` in a template literal may contain further template literals.
_TEMPLATE = r"`(?>[^`\\]|\\.)*+`"
_SUBSTITUTION = r"""\$\{(?>[^`{}"']|"(?:[^"\\\n]|\\.)*"|'(?:[^'\\\n]|\\.)*'|\{[^{}`"']*\}|%s)*+\}"""
_NESTED_TEMPLATE = rf"`(?>[^`\\$]|\\.|{_SUBSTITUTION % _TEMPLATE}|\$)*+(?:`|\Z)"
# A slash where a value is expected starts a regular expression. Elsewhere it is a division.
_REGEX = r"(?:(?<=[(,=:\[!&|?{;>])|(?<=\breturn))[ \t]*/(?![*/])(?:[^/\\\[\n]|\\.|\[(?:[^\]\\\n]|\\.)*\])+/"
_BRACE = r"(?P<brace>[{}])"
_NON_NEWLINE = re.compile(r"[^\n]")


class Brace(NamedTuple):
    """A brace in a source. The depth is the number of open braces around it; negative if too many were closed."""

    offset: int
    opens: bool
    depth: int


class Lexer:
    """Finds the braces in sources of one language.

    Attributes:
        type_before_name: declarations have a type before the name, not a keyword, and functions may be overloaded.
        newline_ends: a declaration may end at the end of a line, without a semicolon.
        class_end: the text that closes a class.
    """

    def __init__(
        self, *skipped: str, type_before_name: bool = False, newline_ends: bool = False, class_end: str = "}"
    ) -> None:
        """Skip text that matches one of the patterns `skipped`, which are tried in this order."""
        self._token = re.compile("|".join((*skipped, _BRACE)), re.S)
        self.type_before_name = type_before_name
        self.newline_ends = newline_ends
        self.class_end = class_end

    def mask_literals(self, text: str, *, keep_templates: bool = False) -> str:
        """`text` with comments and strings replaced by spaces, so that all positions stay the same.

        `keep_templates` keeps strings that may contain code, such as ``"{name}"`` in some languages.
        """

        def mask(token: re.Match[str]) -> str:
            literal = token[0]
            if token["brace"] or (keep_templates and "{" in literal and not literal.startswith(("//", "/*"))):
                return literal
            return _NON_NEWLINE.sub(" ", literal)

        return self._token.sub(mask, text)

    def replace(self, text: str, pattern: re.Pattern[str], replacement: Callable[[str], str]) -> str:
        """`text` with each match of `pattern` replaced, except in comments and strings."""
        for match in reversed(list(pattern.finditer(self.mask_literals(text)))):
            text = text[: match.start()] + replacement(match[0]) + text[match.end() :]
        return text

    def literals(self, text: str) -> Iterator[re.Match[str]]:
        """All comments and strings."""
        return (token for token in self._token.finditer(text) if not token["brace"])

    def braces(self, text: str) -> Iterator[Brace]:
        """All braces outside comments and strings."""
        depth = 0
        for token in self._token.finditer(text):
            if token["brace"] == "{":
                yield Brace(token.start(), opens=True, depth=depth)
                depth += 1
            elif token["brace"]:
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


_RAW_STRING = r'\bR"([^()\\\s]{0,16})\(.*?(?:\)\1"|\Z)'  # R"tag(text)tag"
C_FAMILY = Lexer(_COMMENT, _RAW_STRING, _STRING, _NUMBER, _CHARACTER, type_before_name=True, class_end="};")
# The patterns for Rust match raw strings such as r#"text"#, and characters, but not lifetimes such as 'a.
RUST = Lexer(_COMMENT, r'\bb?r(#*)".*?(?:"\1|\Z)', _STRING, r"'(?:[^'\\\n]|\\[^\n]{1,9}?)'")
# Allows multi-line strings, so use it only for code that compiles: an unclosed quote would hide all that follows.
VALID_RUST = Lexer(_COMMENT, r'\bb?r(#*)".*?"\1', r'"(?:[^"\\]|\\.)*+"', r"'(?:[^'\\\n]|\\[^\n]{1,9}?)'")
GO = Lexer(_COMMENT, r"`[^`]*(?:`|\Z)", _STRING, _CHARACTER, newline_ends=True)
JAVA = Lexer(_COMMENT, r'"""[^\\]*?(?:\\.[^\\]*?)*?(?:"""|\Z)', _STRING, _CHARACTER, type_before_name=True)
CSHARP = Lexer(_COMMENT, r'\$?@\$?"(?:[^"]|"")*(?:"|\Z)', _STRING, _CHARACTER, type_before_name=True)
JAVASCRIPT = Lexer(_COMMENT, _NESTED_TEMPLATE, _REGEX, _STRING, _CHARACTER, newline_ends=True)
PHP = Lexer(r"(?:#(?!\[)|//)[^\n]*|/\*.*?(?:\*/|\Z)", r'"(?:[^"\\]|\\.)*"?', r"'(?:[^'\\]|\\.)*'?")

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
"""The blocks of an answer in any other language are split by their indentation."""
