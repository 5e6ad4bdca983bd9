"""The programming languages that problems can use, with one record for each.

All tables of names, file extensions, fence tags and comment markers are derived from these records. How a language is
compiled, run and tested is defined in the module of the same name in `halo_forge.verifiers.languages`.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from enum import StrEnum
from typing import Self

_C_WORDS = "int long short char float double void bool unsigned signed const static sizeof"
_JAVASCRIPT_WORDS = (
    "let var const function of in typeof instanceof undefined NaN Infinity Math Number String Array Object Set Map "
    "JSON RegExp BigInt Error parseInt parseFloat isNaN console"
)


class Syntax(StrEnum):
    """The kind of syntax, as far as it matters for finding programs in an answer."""

    BRACES = "brace"
    PYTHON = "python"
    SHELL = "bash"


@dataclass(frozen=True, slots=True)
class LanguageInfo:
    """The static facts about a language.

    Attributes:
        title: display name.
        extension: file extension, without the dot.
        other_extensions: further extensions that files with answers may have.
        other_names: aliases in problem files and as tags of fenced code.
        main: the function at which a program starts; ``None`` if it starts at the first line.
        close_to: the language whose fence tag answers often use by mistake.
        needs_class: whether every function has to be in a class.
        comment: marker of a comment that extends to the end of the line.
        is_interpreted: whether "compiling" only checks the syntax.
        predefined: keywords and common names of the standard library. A missing one only lets a completion run longer.
        octal_escapes, utf_16_escapes: whether its strings have escapes for octal numbers, and for surrogates.
        function_keyword: the word that starts a function in a language with braces, unless its type does.
    """

    title: str
    extension: str
    other_extensions: tuple[str, ...] = ()
    other_names: tuple[str, ...] = ()
    syntax: Syntax = Syntax.BRACES
    main: str | None = None
    close_to: str | None = None
    needs_class: bool = False
    comment: str = "//"
    is_interpreted: bool = False
    predefined: str = ""
    octal_escapes: bool = False
    utf_16_escapes: bool = False
    function_keyword: str | None = None


class Language(StrEnum):
    """A programming language. Its value is its name in all files."""

    info: LanguageInfo

    def __new__(cls, value: str, info: LanguageInfo = LanguageInfo("", "")) -> Self:
        """Create a member. `info` has a default only because type checkers check ``Language("c")`` against this."""
        member = str.__new__(cls, value)
        member._value_ = value
        member.info = info
        return member

    C = (
        "c",
        LanguageInfo(
            "C",
            "c",
            other_names=("h", "c99", "c11"),
            main="main",
            close_to="cpp",
            predefined=f"{_C_WORDS} size_t NULL printf malloc calloc free strlen strcmp strcpy memset abs fabs sqrt "
            "pow",
            octal_escapes=True,
        ),
    )
    CPP = (
        "cpp",
        LanguageInfo(
            "C++",
            "cpp",
            other_extensions=("cc", "cxx"),
            other_names=("c++", "hpp", "hxx", "cplusplus", "c++11", "c++14", "c++17", "c++20"),
            main="main",
            close_to="c",
            predefined=f"{_C_WORDS} string vector",
            octal_escapes=True,
        ),
    )
    PYTHON = (
        "python",
        LanguageInfo(
            "Python",
            "py",
            other_names=("python3", "py3"),
            syntax=Syntax.PYTHON,
            comment="#",
            is_interpreted=True,
            octal_escapes=True,
            utf_16_escapes=True,
        ),
    )
    RUST = (
        "rust",
        LanguageInfo(
            "Rust",
            "rs",
            function_keyword="fn",
            main="main",
            predefined="let mut in as match loop i32 i64 u32 u64 isize usize f64 bool char str vec Vec String Some "
            "None",
        ),
    )
    GO = (
        "go",
        LanguageInfo(
            "Go",
            "go",
            function_keyword="func",
            other_names=("golang",),
            main="main",
            octal_escapes=True,
            predefined="func var range map nil int int64 float64 string bool byte rune len make append fmt math sort"
            " strings",
        ),
    )
    JAVA = (
        "java",
        LanguageInfo(
            "Java",
            "java",
            main="main",
            needs_class=True,
            octal_escapes=True,
            utf_16_escapes=True,
            predefined=f"{_C_WORDS} boolean final var Math String StringBuilder Integer Long Double Character System "
            "List ArrayList Map HashMap Set HashSet Arrays Collections",
        ),
    )
    JAVASCRIPT = (
        "javascript",
        LanguageInfo(
            "JavaScript",
            "js",
            ("mjs",),
            ("jsx", "node"),
            function_keyword="function",
            close_to="typescript",
            is_interpreted=True,
            utf_16_escapes=True,
            predefined=_JAVASCRIPT_WORDS,
        ),
    )
    TYPESCRIPT = (
        "typescript",
        LanguageInfo(
            "TypeScript",
            "ts",
            function_keyword="function",
            other_names=("tsx",),
            close_to="javascript",
            utf_16_escapes=True,
            predefined=f"{_JAVASCRIPT_WORDS} number string boolean any as",
        ),
    )
    CSHARP = (
        "csharp",
        LanguageInfo(
            "C#",
            "cs",
            other_names=("c#",),
            main="Main",
            needs_class=True,
            utf_16_escapes=True,
            predefined=f"{_C_WORDS} var string foreach in out Math Convert Console String Array List Dictionary "
            "HashSet",
        ),
    )
    PHP = (
        "php",
        LanguageInfo(
            "PHP",
            "php",
            function_keyword="function",
            is_interpreted=True,
            predefined="foreach as elseif function array count strlen substr in_array abs min max sort implode explode",
        ),
    )
    BASH = (
        "bash",
        LanguageInfo(
            "Bash",
            "sh",
            other_names=("shell", "zsh"),
            syntax=Syntax.SHELL,
            comment="#",
            is_interpreted=True,
        ),
    )


NAMES = {
    name: language
    for language in Language
    for name in (language.value, language.info.extension, *language.info.other_extensions, *language.info.other_names)
}
"""Every name and file extension of a language, in lower case."""

LANGUAGE_BY_EXTENSION = {
    extension: language
    for language in Language
    for extension in (language.info.extension, *language.info.other_extensions)
}
"""The extensions of program files, without the dot."""

_OTHER_LANGUAGES = "Ruby Kotlin Swift Scala Haskell Lua Perl Julia Dart Elixir Erlang OCaml Clojure Zig Fortran SQL"


def name_pattern() -> str:
    """A regular expression for the names of the languages in prose, except C and Go: a variable, and a verb."""
    names = {"cpp", "golang", *(language.info.title.lower() for language in Language)} - {"c", "go"}
    return f"(?i:{'|'.join(map(re.escape, sorted(names, reverse=True)))})"  # JavaScript before Java


def named_languages(text: str) -> set[str]:
    """The titles of the languages that a text names, in whatever human language. Some may have no record."""
    names = re.findall(rf"\b({name_pattern()}|{other_name_pattern()}|C|Go)(?![A-Za-z+#])", text, re.ASCII)
    return {NAMES[name.lower()].info.title if name.lower() in NAMES else name for name in names}


def other_name_pattern() -> str:
    """The same for well-known languages without a record, so that a message can say that they are not judged."""
    return "|".join(name for name in _OTHER_LANGUAGES.split() if name.lower() not in NAMES)
