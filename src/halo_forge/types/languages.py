"""The programming languages that problems can use, with one record for each.

All tables of names, file extensions, fence tags and comment markers are derived from these records. How a language is
compiled, run and tested is defined in the module of the same name in `halo_forge.verifiers.languages`.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum
from typing import Self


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
        joinable: whether code from several blocks of an answer can simply be concatenated into one program.
        comment: marker of a comment that extends to the end of the line.
    """

    title: str
    extension: str
    other_extensions: tuple[str, ...] = ()
    other_names: tuple[str, ...] = ()
    syntax: Syntax = Syntax.BRACES
    main: str | None = None
    close_to: str | None = None
    joinable: bool = False
    comment: str = "//"


class Language(StrEnum):
    """A programming language. Its value is its name in all files."""

    info: LanguageInfo

    def __new__(cls, value: str, info: LanguageInfo = LanguageInfo("", "")) -> Self:
        """Create a member. `info` has a default only because type checkers check ``Language("c")`` against this."""
        member = str.__new__(cls, value)
        member._value_ = value
        member.info = info
        return member

    C = "c", LanguageInfo("C", "c", other_names=("h", "c99", "c11"), main="main", close_to="cpp", joinable=True)
    CPP = (
        "cpp",
        LanguageInfo(
            "C++",
            "cpp",
            other_extensions=("cc", "cxx"),
            other_names=("c++", "hpp", "hxx", "cplusplus", "c++11", "c++14", "c++17", "c++20"),
            main="main",
            close_to="c",
            joinable=True,
        ),
    )
    PYTHON = (
        "python",
        LanguageInfo("Python", "py", other_names=("python3", "py3"), syntax=Syntax.PYTHON, joinable=True, comment="#"),
    )
    RUST = "rust", LanguageInfo("Rust", "rs", main="main", joinable=True)
    GO = "go", LanguageInfo("Go", "go", other_names=("golang",), main="main")
    JAVA = "java", LanguageInfo("Java", "java", main="main")
    JAVASCRIPT = (
        "javascript",
        LanguageInfo("JavaScript", "js", ("mjs",), ("jsx", "node"), close_to="typescript", joinable=True),
    )
    TYPESCRIPT = (
        "typescript",
        LanguageInfo("TypeScript", "ts", other_names=("tsx",), close_to="javascript", joinable=True),
    )
    CSHARP = "csharp", LanguageInfo("C#", "cs", other_names=("c#",), main="Main")
    PHP = "php", LanguageInfo("PHP", "php")
    BASH = (
        "bash",
        LanguageInfo("Bash", "sh", other_names=("shell", "zsh"), syntax=Syntax.SHELL, joinable=True, comment="#"),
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
