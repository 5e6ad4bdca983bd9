"""Compiling and running C++ with g++, clang++ and g++ for Windows."""

import re
import shlex
from dataclasses import replace
from functools import partial

from halo_forge._util.scripts import shell_script
from halo_forge.answers.lexer import C_FAMILY
from halo_forge.types import Language, Problem
from halo_forge.verifiers.headers import PREFIX_HEADER, TWICE, Headers
from halo_forge.verifiers.joining import JoinedTests
from halo_forge.verifiers.joining.includes import CPP_HEADERS
from halo_forge.verifiers.languages import c
from halo_forge.verifiers.languages.c_flags import with_flags
from halo_forge.verifiers.toolchain import CompiledLanguage, PrecompileSpec, literal, with_flag_replaced
from halo_forge.verifiers.tools.compilers import c_compiler

_STANDARD = re.compile(r"c\+\+ ?(20|23|26)\b", re.I)
# "Do not use C++20", and "C++20 features are not allowed"
_BANNED_STANDARD = re.compile(
    r"(?:(?:\bnot|n['’]t|\bnever) (?:use|rely on)|\b(?:no|not|without|avoid|(?:from|features|standards?) before))"
    r"(?: (?:using|any|anything|features?|from|of))* c\+\+ ?2[036](?: ?(?:or|and|/) ?c\+\+ ?2[36])?"
    r"|c\+\+ ?2[036](?: features)? (?:is|are) (?:not (?:allowed|available|supported)|forbidden|unavailable)",
    re.I,
)
_OLDER_STANDARD = re.compile(
    r"(?:c|gnu)\+\+ ?(?:98|03|11|14|17)\b(?!\+|,? \(?(?:or|and) (?!c\+\+|older|earlier))", re.I
)
_DEFAULT_STANDARD = "-std=gnu++17"
_STANDARD_FLAGS = {"20": "-std=gnu++20", "23": "-std=gnu++2b", "26": "-std=gnu++2c"}  # as older compilers name them
_MODULES = "-fmodules"  # since GCC 15
_ASKS_FOR_MODULES = re.compile(rf": note: .*\W{_MODULES}[^\w-]")
_MODULE_CPU_S = 60.0  # to build the module of the standard library


def _newer_standard(problem: Problem) -> str:
    """The flag of the newest standard that a problem allows."""
    request = f"{problem.sampling.system_prompt or ''}\n{problem.prompt}"
    if year := max(_STANDARD.findall(_BANNED_STANDARD.sub("", request)), default=None):
        return _STANDARD_FLAGS[year]

    banned = _STANDARD.findall(request)
    if problem.has_fixed_standard or "20" in banned or _OLDER_STANDARD.search(request):
        return _DEFAULT_STANDARD
    return _STANDARD_FLAGS["20" if "23" in banned else "23"]


def _second_try(flags: tuple[str, ...], problem: Problem, errors: str) -> tuple[str, ...]:
    if problem.has_fixed_standard and "[-Wnarrowing]" in errors and "-w" not in flags:
        # The tests of named sets were validated with -w, which allowed narrowing in the GCC of that time.
        return ("-w", "-Wno-narrowing", *flags)
    if not c.ERROR_IN_SOURCE.search(errors):
        return c.with_libatomic(flags, errors)

    newer = with_flag_replaced(flags, _DEFAULT_STANDARD, _newer_standard(problem))
    needs_modules = _ASKS_FOR_MODULES.search(errors) is not None
    if needs_modules and _DEFAULT_STANDARD not in newer and _MODULES not in newer:
        return (*newer, _MODULES, "-fmax-errors=20")  # an include after the import causes thousands of errors
    return newer


def _with_flags(spec: CompiledLanguage, flags: tuple[str, ...]) -> CompiledLanguage:
    """The toolchain with these flags. If they allow modules, it also provides the one for ``import std;``."""
    spec = with_flags(spec, flags)
    if _MODULES not in spec.flags:
        return spec

    compiler, *arguments = spec.compile
    script = shell_script(__package__, "std_module.sh")
    provide = (
        "/bin/sh",
        "-c",
        script,
        compiler,
        "{warm}",
        literal(shlex.join((c.SIGNED_CHAR, "-pthread", *spec.flags))),
    )
    warm = PrecompileSpec("", provide, product="gcm.cache/", cpu_s_without=_MODULE_CPU_S)
    return replace(spec, compile=(*provide, *arguments), warm=warm, headers=None)


GCC = CompiledLanguage(
    language=Language.CPP,
    lexer=C_FAMILY,
    names="main.cpp",
    tools=(c_compiler("g++", "apt install g++"),),
    compile=("{g++}", c.ONLINE_JUDGE, c.SIGNED_CHAR, "{flags}", "-o", "program", "{source}", "{libraries}", "-pthread"),
    flags=("-O2", _DEFAULT_STANDARD),  # -w would also silence some errors
    ignores_default_warnings=True,
    with_flags=_with_flags,
    second_try=_second_try,
    compile_env=c.MALLOC_ENV,
    headers=Headers(
        flags=rf"{c.KNOWN_FLAGS}|-std=(c|gnu)\+\+\w\w",
        expand=("{g++}", c.SIGNED_CHAR, "{flags}", "-pthread", "-E", "-dD", "-P", "-x", "c++", TWICE),
        precompile=("{g++}", c.SIGNED_CHAR, "{flags}", "-pthread", "-x", "c++-header", PREFIX_HEADER),
        fast_args=c.FAST_LINK,
    ),
    warm=c.fast_linking("{g++}", "int main() { try { throw 1; } catch (int) { return 0; } }\n"),
    self_test='#include <iostream>\nint main() { std::cout << "ready\\n"; }\n',
    tests=JoinedTests(
        partial(c.join, headers=CPP_HEADERS, source_name="main.cpp"), c.FAILED_ASSERTION, empty=c.NO_TESTS
    ),
)
_CLANG = c_compiler("clang++", "apt install clang")
CLANG = c.with_compiler(GCC, _CLANG, "-o", "program", "{source}", "{libraries}", "-pthread")
_MINGW_GCC = c_compiler("x86_64-w64-mingw32-g++", "apt install g++-mingw-w64-x86-64")
_MINGW_ARGUMENTS = ("-static", "-o", "program.exe", "{source}", "{libraries}")
MINGW = replace(c.with_compiler(GCC, _MINGW_GCC, *_MINGW_ARGUMENTS), product="", run=())  # it only compiles

TOOLCHAINS = {"gcc": GCC, "clang": CLANG, "mingw": MINGW}
