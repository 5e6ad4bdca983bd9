"""Compiling and running C with gcc, clang and gcc for Windows, and the code that C++ shares with it.

The answer's macros are undefined before the tests, which use the library's ``assert``.

A fast compile with the GNU compiler and linker produces exactly the same bytes as a normal one. It is not tried where
that is uncertain, and if it fails, a normal compile follows (see `CompiledVerifier`). Test frameworks have a rule of
their own, in `halo_forge.verifiers.frameworks.cpp_headers`.

A faster linker is not used even if one is installed, because it changes verdicts. With mold, programs with nested
functions crash, the default linker's warnings are missing, and a read before the start of an array finds other data.
"""

from __future__ import annotations

import re
from bisect import bisect_left
from collections.abc import Iterator, Mapping
from dataclasses import replace
from functools import partial
from pathlib import PurePosixPath

from halo_forge._util.scripts import shell_script
from halo_forge.answers.declarations import Declaration, is_main, remove_declarations
from halo_forge.answers.lexer import C_FAMILY
from halo_forge.errors import JudgeError
from halo_forge.types import Language, Problem
from halo_forge.verifiers.headers import PREFIX_HEADER, RENAME_MAIN, TWICE, Headers
from halo_forge.verifiers.joining import JoinedTests, Program, ProgramParts, SourceNames, prompt_imports, split_tests
from halo_forge.verifiers.joining.includes import C_HEADERS, missing_headers
from halo_forge.verifiers.joining.shared_types import shared_types, without_shared_types
from halo_forge.verifiers.languages.c_flags import with_flags
from halo_forge.verifiers.toolchain import CompiledLanguage, PrecompileSpec, with_flag_replaced
from halo_forge.verifiers.tools.compilers import c_compiler
from halo_forge.verifiers.tools.installed import Tool

FAILED_ASSERTION = re.compile(rb"Assertion [`'].* failed")
ERROR_IN_SOURCE = re.compile(r":\d+: error: ")  # and not a missing header, or an error of the linker
NO_TESTS = "int main(void) {}"
# Neither standard contains the other, and the default depends on the compiler's version. Older compilers know only 2x.
_C17, _C23 = "-std=gnu17", "-std=gnu2x"
_NAMED_ERROR = re.compile(r": error: .*\[-W([\w-]+)\]$", re.M)
MAIN = re.compile(r"\bmain\s*\(([^)]*)\)\s*(?:noexcept\s*)?(?:->\s*int\s*)?\{")
_RESULT_OF_MAIN = re.compile(r"\b(int|auto)\s+\Z")
_EXIT = re.compile(r"(?<![\w.>:])(?<!void )(?:std)?(?:::)?exit(?=\s*\(\s*[^\s)])")  # a call
_LOCAL_INCLUDE = re.compile(r'^[ \t]*#[ \t]*include[ \t]*"([^"\n]+)".*', re.M)
_STANDARD_IMPORT = re.compile(r"^(?:#include *<(?:\w+|(?:bits/)?std[\w+]+\.h)>|using (?:namespace )?std\b).*\n", re.M)
_STD_MODULE = re.compile(r"^[ \t]*import[ \t]+std(?:\.compat)?[ \t]*;", re.M)
_CONTINUED_LINE = re.compile(r"(?:\\|\?\?/)[ \t\f\v]*\r?\n")  # ??/ is the trigraph for a backslash
_DIRECTIVE = re.compile(r"#|%:|\?\?=")  # "#" with its digraph and trigraph
_WHITESPACE = re.compile(r"[\s\0]*")
_NAME = re.compile(r"\w+")
# Print the marker only after the test function has returned, so that unwinding the stack does not print it.
# This code must cause no warning, such as one about a shadowed name, because the user's flags may make that an error.
_MAIN_TEMPLATE = """
int main(int halo_forge_count, char **halo_forge_words) {{
    int halo_forge_status = {tests}({arguments});
    (void)halo_forge_count; (void)halo_forge_words;
    if (halo_forge_status == 0) __builtin_printf("%s\\n", "{marker}");
    return halo_forge_status;
}}
"""
_EXIT_TEMPLATE = """\
#include <stdlib.h>
__attribute__((noreturn, unused)) static void {name}(int halo_forge_status) {{
    if (halo_forge_status == 0) __builtin_printf("%s\\n", "{marker}");
    exit(halo_forge_status);
}}
"""


def join(parts: ProgramParts, headers: Mapping[str, str], source_name: str) -> Program:
    """The complete program, whose ``main`` calls the renamed ``main`` of the tests.

    `headers` has the names that each header of the standard library declares.
    """
    solution_files = _solution_files(parts, headers)
    exit_name = parts.secret_name("halo_forge_exit")
    parts = _without_std_module(parts).normalized(C_FAMILY).with_own_exit(C_FAMILY, _EXIT, exit_name)
    has_includes = "#include" in parts.answer and not parts.is_completion
    answer = "" if has_includes else missing_headers(parts.answer, parts.prompt, headers)
    if parts.is_completion:
        answer += "".join(parts.complete_function(C_FAMILY))
    else:
        answer += prompt_imports(parts.prompt, parts.answer, ("#include", "using ")) + parts.prompt_helpers(C_FAMILY)
        # The answer's own examples need not compile. A main that stays is renamed.
        own_code = remove_declarations(parts.answer, C_FAMILY, _is_example)
        answer += (RENAME_MAIN if re.search(r"\bmain\b|##", own_code) else "\n") + own_code  # an unused macro may warn
    answer, parts = _with_types_first(answer, parts, headers)
    tests = parts.distinct_tests(answer, C_FAMILY)
    # MultiPL-E's tests must get the answer's `search`, even if "using namespace std" brings in std::search.
    tests = tests.replace(f"auto candidate = {parts.entry_point};", f"auto candidate = ::{parts.entry_point};")
    main = C_FAMILY.find_function(tests, MAIN)
    if main is None:
        raise JudgeError("the tests have no main function")
    start, _, close = main
    name, code = parts.secret_name("halo_forge_tests"), C_FAMILY.mask_literals(tests)
    header = MAIN.match(code, start)
    has_parameters = header is not None and header[1].strip() not in ("", "void")
    arguments = "halo_forge_count, halo_forge_words" if has_parameters else ""  # see `_MAIN_TEMPLATE`
    # Only a function that is called main returns 0 implicitly.
    renamed_main = name + tests[start + len("main") : close] + "\nreturn 0;\n" + tests[close:]
    if header is not None and (result := _RESULT_OF_MAIN.search(code, max(0, start - 99), start)):
        # Unlike main, other functions need a prototype under -Wmissing-declarations.
        signature = " ".join(header[0].removeprefix("main").removesuffix("{").split()).replace("()", "(void)")
        renamed_main = f"{name}{signature}; {result[1]} {renamed_main}"
    end = _MAIN_TEMPLATE.format(tests=name, arguments=arguments, marker=parts.marker)
    before, after = _split_at_answer(f"{tests[:start]}{renamed_main}{end}", solution_files)
    if exit_name in tests:
        before = _EXIT_TEMPLATE.format(name=exit_name, marker=parts.marker) + before

    # Undefine the answer's macros before the tests, and include assert.h again, so that their assertions are real.
    constants = _constants_asked_for(parts) if solution_files else set()
    macros = sorted(set(_macro_names(_CONTINUED_LINE.sub("", parts.answer))) - constants)
    answer += "\n" + "".join(f"#undef {macro}\n" for macro in dict.fromkeys(("main", "NDEBUG", "assert", *macros)))
    if before:  # restore what the tests or their framework have defined
        pushes = "".join(f'#pragma push_macro("{name}")\n' for name in macros if name != "assert")
        answer = pushes + answer + pushes.replace("#pragma push", "#pragma pop")
    source = f"{before}{answer}#include <assert.h>\n{after}"
    return Program(_without_includes(source, solution_files), SourceNames(source_name))


def _without_std_module(parts: ProgramParts) -> ProgramParts:
    """The parts with the whole library in place of ``import std;``, after which g++ can't read the tests' includes."""
    as_include = partial(_STD_MODULE.sub, "#include <bits/stdc++.h>")
    return replace(
        parts, prompt=as_include(parts.prompt), answer=as_include(parts.answer), tests=as_include(parts.tests)
    )


def _is_example(item: Declaration) -> bool:
    """Whether a declaration is an assertion outside any function, or ``main`` with nothing else on its last line."""
    if re.match(r"\s*assert\s*\(", item.head):
        return True
    return is_main(item) and sum(brace.opens and brace.depth == 0 for brace in C_FAMILY.braces(item.text)) == 1


def _with_types_first(answer: str, parts: ProgramParts, headers: Mapping[str, str]) -> tuple[str, ProgramParts]:
    """Move the types that the tests pass to the answer before it, unless they already precede its include."""
    _, tests = split_tests(parts.tests)
    shared = shared_types(answer, tests, C_FAMILY)
    if not shared:
        return answer, parts

    answer = without_shared_types(answer, tests, C_FAMILY)
    before, _ = _split_at_answer(tests, _solution_files(parts, headers))
    moved = [item for item in shared if item.start >= len(before)]
    types = "".join(item.text for item in moved)
    imports = "".join(_STANDARD_IMPORT.findall(f"{answer}\n{tests}"))
    other_tests = remove_declarations(tests, C_FAMILY, moved.__contains__)
    return f"{imports}{types}\n{answer}", replace(parts, tests=other_tests)


def _solution_files(parts: ProgramParts, headers: Mapping[str, str]) -> set[str]:
    return parts.solution_files(set(_LOCAL_INCLUDE.findall(parts.tests)) - headers.keys())


def _constants_asked_for(parts: ProgramParts) -> set[str]:
    """The macros that the answer may define for its tests: those of the task, but none that is called, as ``CHECK``."""
    return set(re.findall(r"\b[A-Z][A-Z\d_]+\b", parts.task)) - set(re.findall(r"\b(\w+)\s*\(", parts.tests))


def _split_at_answer(tests: str, solution_files: set[str]) -> tuple[str, str]:
    """The tests before and after the place of the answer: where they include it, or else their start."""
    code = C_FAMILY.mask_literals(tests)
    includes = (line for line in _LOCAL_INCLUDE.finditer(tests) if "#" in code[line.start() : line.end()])
    offset = next((line.start() for line in includes if line[1] in solution_files), 0)
    return tests[:offset], tests[offset:]


def _without_includes(source: str, solution_files: set[str]) -> str:
    """The source without the includes of the answer, which is part of it. A header that does exist is still read."""
    names = {PurePosixPath(path).name for path in solution_files}

    def if_it_exists(include: re.Match[str]) -> str:
        is_solution = PurePosixPath(include[1]).name in names
        return f'#if __has_include("{include[1]}")\n{include[0]}\n#endif' if is_solution else include[0]

    return _LOCAL_INCLUDE.sub(if_it_exists, source)


def _macro_names(text: str) -> Iterator[str]:
    """The names of all macros that `text` may define, including definitions that appear to be in comments or strings.

    Those are included because an answer can disguise where a comment or a string ends.
    """
    comment_ends = [found.end() for found in re.finditer(r"\*/", text)]
    for directive in _DIRECTIVE.finditer(text):
        start = _skip_whitespace(text, directive.end(), comment_ends)
        if text.startswith("define", start):
            name = _NAME.match(text, _skip_whitespace(text, start + len("define"), comment_ends))
            if name is not None:
                yield name[0]


def _skip_whitespace(text: str, offset: int, comment_ends: list[int]) -> int:
    """The position after the white space and comments at `offset`. `comment_ends` lists where comments may end."""
    while True:
        whitespace = _WHITESPACE.match(text, offset)
        offset = offset if whitespace is None else whitespace.end()
        if not text.startswith("/*", offset):
            return offset
        closing = bisect_left(comment_ends, offset + len("/**/"))
        if closing == len(comment_ends):
            return offset
        offset = comment_ends[closing]


# malloc settings for glibc, which other C libraries ignore. Linkers allocate thousands of pages, so use huge pages,
# and grow the heap by 8 MiB at a time instead of 128 KiB.
MALLOC_ENV = {"GLIBC_TUNABLES": "glibc.malloc.hugetlb=1", "MALLOC_TOP_PAD_": str(8 << 20)}
# Flags with which a fast compile is known to give the same result. Missing on purpose: standards before C99, where //
# starts no comment; -g, which records all other flags; -lmcheck, which records the program's original file name.
KNOWN_FLAGS = (
    r"-w|-W(?![apl],)[\w=+-]*|-O\w*|-pedantic(-errors)?|-pthread|-D\w+(=.*)?|-U\w+|-l(?!gcc|mcheck)\w+"
    r"|-m(arch|tune)=[\w-]+"
)
# The linker plugin is only needed for link-time optimisation, and loading it takes time.
FAST_LINK = ("-fno-use-linker-plugin", "-B{warm}/")


def fast_linking(compiler: str, source: str, *omitted: str) -> PrecompileSpec:
    """Prepare a directory that makes linking faster. The compiler searches it first for libraries and the linker.

    It has copies of the linker scripts for libc and libm without their ``AS_NEEDED`` libraries. Those are slow, because
    the linker copies its whole symbol table for each, to be able to drop it again. Hardly any program needs one; if one
    does, the fast compile fails with a missing symbol. The directory also has the linker itself in place of
    ``collect2``, gcc's wrapper around it, which matters only for old systems and link-time optimisation.

    Args:
        source: a program, which must be identical after a fast and a normal compile.
        omitted: libraries that are left out completely.
    """
    script = shell_script(__package__, "prepare_linking.sh")
    omitted = ("libatomic_asneeded", *omitted)  # GCC 16 offers libatomic to every program
    return PrecompileSpec(source, compile=("/bin/sh", "-c", script, compiler, "{source}", *omitted), product="linking/")


def with_compiler(gcc: CompiledLanguage, compiler: Tool, *arguments: str) -> CompiledLanguage:
    """The toolchain `gcc` with another compiler, which gets `arguments` after the flags and none of gcc's speed-ups."""
    command = (f"{{{compiler.name}}}", ONLINE_JUDGE, SIGNED_CHAR, "{flags}", *arguments)
    return replace(gcc, tools=(compiler,), compile=command, with_flags=with_flags, headers=None, warm=None)


def _second_try(flags: tuple[str, ...], problem: Problem, errors: str) -> tuple[str, ...]:
    if not ERROR_IN_SOURCE.search(errors):
        return with_libatomic(flags, errors)
    if not problem.has_fixed_standard:
        return with_flag_replaced(flags, _C17, _C23)
    # Published harnesses have compilers that only warn of these errors, such as an implicit declaration.
    return tuple(dict.fromkeys((*flags, *(f"-Wno-error={name}" for name in sorted(_NAMED_ERROR.findall(errors))))))


def _has_fewer_errors(first: str, second: str) -> bool:
    """The standard that the answer was not written for adds errors of its own."""
    return len(ERROR_IN_SOURCE.findall(first)) < len(ERROR_IN_SOURCE.findall(second))


def with_libatomic(flags: tuple[str, ...], errors: str) -> tuple[str, ...]:
    """The flags with the library for large atomic types, if the linker misses it. Not every system has it."""
    is_missed = re.search(r"undefined (?:reference to|symbol:) .?__atomic_", errors) and "-latomic" not in flags
    return (*flags, "-latomic") if is_missed else flags


SIGNED_CHAR = "-fsigned-char"  # as on x86 and macOS; on Linux for Arm, a char would never equal EOF
ONLINE_JUDGE = "-DONLINE_JUDGE"  # as on contest judges; without it, many archived programs read their input from a file
_SELF_TEST = '#include <stdio.h>\nint main(void) { puts("ready"); return 0; }\n'

GCC = CompiledLanguage(
    language=Language.C,
    lexer=C_FAMILY,
    names="main.c",
    tools=(c_compiler("gcc", "apt install gcc libc6-dev"),),
    compile=("{gcc}", ONLINE_JUDGE, SIGNED_CHAR, "{flags}", "-o", "program", "{source}", "{libraries}", "-lm"),
    flags=("-w", "-O2", _C17),
    with_flags=with_flags,
    second_try=_second_try,
    keeps_first_errors=_has_fewer_errors,
    compile_env=MALLOC_ENV,
    headers=Headers(
        flags=rf"{KNOWN_FLAGS}|-std=(c|gnu)(99|11|17|18|2x|23)",
        expand=("{gcc}", SIGNED_CHAR, "{flags}", "-E", "-dD", "-P", "-x", "c", TWICE),
        precompile=("{gcc}", SIGNED_CHAR, "{flags}", "-x", "c-header", PREFIX_HEADER),
        fast_args=FAST_LINK,
        eager=0,
        min_uses=30,
    ),
    warm=fast_linking("{gcc}", _SELF_TEST, "libgcc_s"),
    self_test=_SELF_TEST,
    tests=JoinedTests(partial(join, headers=C_HEADERS, source_name="main.c"), FAILED_ASSERTION, empty=NO_TESTS),
)
CLANG = with_compiler(GCC, c_compiler("clang", "apt install clang"), "-o", "program", "{source}", "{libraries}", "-lm")
_MINGW_GCC = c_compiler("x86_64-w64-mingw32-gcc", "apt install gcc-mingw-w64-x86-64")
_MINGW_ARGUMENTS = ("-o", "program.exe", "{source}", "{libraries}", "-lm")
MINGW = replace(with_compiler(GCC, _MINGW_GCC, *_MINGW_ARGUMENTS), product="", run=())  # it only compiles

TOOLCHAINS = {"gcc": GCC, "clang": CLANG, "mingw": MINGW}
