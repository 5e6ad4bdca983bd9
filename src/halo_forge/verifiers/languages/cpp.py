"""Compiling and running C++ with g++, clang++ and g++ for Windows."""

import re
from dataclasses import replace
from functools import partial

from halo_forge.answers.braces import C_FAMILY
from halo_forge.types import Language
from halo_forge.verifiers.headers import PREFIX_HEADER, TWICE, Headers
from halo_forge.verifiers.joining import JoinedTests
from halo_forge.verifiers.joining.includes import CPP_HEADERS
from halo_forge.verifiers.languages import c
from halo_forge.verifiers.languages.c_flags import with_flags
from halo_forge.verifiers.toolchain import CompiledLanguage, Tool

_STANDARD = re.compile(r"c\+\+ ?(20|23)\b", re.I)
# "Do not use C++20", and "C++20 features are not allowed"
_BANNED_STANDARD = re.compile(
    r"(?:(?:\bnot|n['’]t|\bnever) (?:use|rely on)|\b(?:no|not|without|avoid|(?:from|features|standards?) before))"
    r"(?: (?:using|any|anything|features?|from|of))* c\+\+ ?2[03](?: ?(?:or|and|/) ?c\+\+ ?23)?"
    r"|c\+\+ ?2[03](?: features)? (?:is|are) (?:not (?:allowed|available|supported)|forbidden|unavailable)",
    re.I,
)


def _requested_standard(prompt: str, _errors: str) -> str | None:
    year = max(_STANDARD.findall(_BANNED_STANDARD.sub("", prompt)), default=None)
    return year and {"20": "-std=gnu++20", "23": "-std=gnu++2b"}[year]  # older compilers know only 2b


GCC = CompiledLanguage(
    language=Language.CPP,
    lexer=C_FAMILY,
    names="main.cpp",
    tools=(Tool("g++", "apt install g++"),),
    compile=("{g++}", c.ONLINE_JUDGE, "{flags}", "-o", "program", "{source}", "{libraries}", "-pthread"),
    flags=("-w", "-O2", "-std=gnu++17"),
    with_flags=with_flags,
    newer_standard=_requested_standard,
    compile_env=c.MALLOC_ENV,
    headers=Headers(
        flags=rf"{c.KNOWN_FLAGS}|-std=(c|gnu)\+\+\w\w",
        expand=("{g++}", "{flags}", "-pthread", "-E", "-dD", "-P", "-x", "c++", TWICE),
        precompile=("{g++}", "{flags}", "-pthread", "-x", "c++-header", PREFIX_HEADER),
        fast_args=c.FAST_LINK,
    ),
    warm=c.fast_linking("{g++}", "int main() { try { throw 1; } catch (int) { return 0; } }\n"),
    self_test='#include <iostream>\nint main() { std::cout << "ready\\n"; }\n',
    tests=JoinedTests(
        partial(c.join, headers=CPP_HEADERS, source_name="main.cpp"), c.FAILED_ASSERTION, empty=c.NO_TESTS
    ),
)
_CLANG = Tool("clang++", "apt install clang")
CLANG = c.with_compiler(GCC, _CLANG, "-o", "program", "{source}", "{libraries}", "-pthread")
_MINGW_GCC = Tool("x86_64-w64-mingw32-g++", "apt install g++-mingw-w64-x86-64")
_MINGW_ARGUMENTS = ("-static", "-o", "program.exe", "{source}", "{libraries}")
MINGW = replace(c.with_compiler(GCC, _MINGW_GCC, *_MINGW_ARGUMENTS), product="", run=())  # it only compiles

TOOLCHAINS = {"gcc": GCC, "clang": CLANG, "mingw": MINGW}
