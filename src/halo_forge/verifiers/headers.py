"""Precompiles the includes at the start of C and C++ sources, and checks that this changes no verdict.

The compiler includes the precompiled header first and then reads the unchanged source, so its messages keep their
lines, columns and text. The source's own includes then have no effect, because the headers are already included. We
verify that in advance: the includes are preprocessed twice in a row, and the second pass must produce no text and leave
every macro unchanged. We also record the headers that were read, and discard the result when one of them changes.

The includes end before any line whose meaning is not obvious (a continued line, a trigraph, a name in quotes, a macro).
An error message that mentions more than the source's own lines is assumed to depend on the header, and the source is
compiled again without it. That costs time but never changes a verdict.

Limits: a header that tests its include depth would behave differently; none of the usual ones does.
"""

from __future__ import annotations

import json
import os
import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

import msgspec

from halo_forge.errors import JudgeError
from halo_forge.sandbox.base import RESULT_FD, RESULT_PATH, Command
from halo_forge.types import Execution
from halo_forge.verifiers.header_names import declared_names

PREFIX_HEADER = "block.h"
TWICE = "twice.h"  # a file that has the includes twice
TO_RESULT = ("-o", RESULT_PATH)
"""Compiler arguments, to be appended to a command, that write the output straight to the command's result."""
RENAME_MAIN = "#define main halo_forge_other_main\n"
"""The line before an answer that is joined with tests. No header that it could affect is precompiled."""
USING_STD = b"using namespace std;\n"
TESTS_MARK = b"// the tests' includes\n"
"""The line of a block after which come includes that the source has only after the answer."""
FRAMEWORK_GUARD = b"HALO_FORGE_FRAMEWORK"

_GCH_FILE = f"{PREFIX_HEADER}.gch"
_MANIFEST_FILE = "read.json"
_ADDED_FILE = "added.json"
_MAGIC = b"gpch"  # the first bytes of a precompiled header of gcc
_PREPROCESS_AND_LIST = 'result=$1; shift; "$@" -MD -MF read -o "/proc/self/fd/$result" && exec cat read'
_SECOND_MARK, _END_MARK = b"halo_forge_second_time", b"halo_forge_end"
_ADDED_MARK = b"halo_forge_added\n"
# stdio.h leaves this macro defined if stdarg.h was included before. It has no effect then, because stdarg.h has an
# include guard.
_IGNORED_MACRO = b"__need___va_list"
_MACRO = re.compile(rb"#(?:define|undef) (\w+)")


@dataclass(frozen=True, slots=True)
class Headers:
    """How a compiler precompiles headers; commands are as in `CompiledLanguage`.

    Attributes:
        flags: a pattern that every flag has to match. Precompiled headers are not used with unknown flags.
        expand: preprocesses `TWICE`, with macro definitions (``-dD``) and without line markers (``-P``).
        precompile: builds the precompiled header of `PREFIX_HEADER`.
        fast_args: additional arguments, used if `CompiledLanguage.warm` could be built. With the known flags they only
            save time or make the compile fail.
        eager: how many of the first blocks of includes that a process meets are built at once. The most common blocks
            are likely to be among them.
        min_uses: how often any further header has to be needed before it is built. Building it takes about as long as
            it saves in that many compiles.
    """

    flags: str
    expand: tuple[str, ...]
    precompile: tuple[str, ...]
    fast_args: tuple[str, ...] = ()
    eager: int = 8
    min_uses: int = 3


@dataclass(frozen=True, slots=True)
class AddedNames:
    """The macros that the includes after `TESTS_MARK` define or change, and the other names that they declare."""

    macros: frozenset[str]
    declared: frozenset[str]


def read_added_names(directory: Path) -> AddedNames | None:
    """The `AddedNames` of a precompiled header; ``None`` if they can't be read."""
    try:
        return msgspec.json.decode((directory / _ADDED_FILE).read_bytes(), type=AddedNames)
    except (OSError, msgspec.DecodeError):
        return None


def _added_names(expanded: bytes) -> AddedNames:
    own, _, added = expanded.partition(_SECOND_MARK)[0].partition(_ADDED_MARK)
    before = _definitions(own)
    macros = (name.decode() for name, text in _definitions(added).items() if before.get(name) != text)
    return AddedNames(frozenset(macros), frozenset(declared_names(added.decode(errors="replace"))))


def build_header(
    template: Command,
    run: Callable[[Command], Execution],
    expand: tuple[str, ...],
    precompile: tuple[str, ...],
    includes: bytes,
    directory: Path,
) -> None:
    """Precompile `includes` and write the result to `directory`, unless using it could change a verdict.

    Args:
        template: a compile command, whose limits, environment and visible directories are used.
        run: runs a command in the sandbox.
        expand, precompile: the commands of `Headers`, with the paths of the tools.
    """

    def compile(argv: tuple[str, ...], files: dict[str, bytes]) -> Execution:
        limits = replace(template.limits, cpu_s=120.0, file_mb=512, tmp_mb=64, output_bytes=4 * 1024 * 1024)
        execution = run(replace(template, argv=argv, files=files, limits=limits, wants_result=True))
        if execution.killed_by is not None or execution.exit_code != 0:
            lines = execution.stderr.decode(errors="replace").strip().splitlines()
            raise JudgeError(lines[0] if lines else f"exit status {execution.exit_code}")
        return execution

    # The marks delimit the second pass. __COUNTER__ gives 0 and then 1 there, unless a header uses it too.
    first = includes.replace(TESTS_MARK, _ADDED_MARK)
    twice = first + _SECOND_MARK + b" __COUNTER__\n" + includes + _END_MARK + b" __COUNTER__\n"
    expanded = compile(("/bin/sh", "-c", _PREPROCESS_AND_LIST, "compile", RESULT_FD, *expand), {TWICE: twice})
    if not is_idempotent(expanded.result, may_count=FRAMEWORK_GUARD in includes):
        raise JudgeError("including it again makes a difference")
    if re.search(rb"\bmain\b", expanded.result):
        raise JudgeError("it mentions main, which a source may have renamed")
    # A make rule that lists the source itself and all headers.
    header_paths = expanded.stdout.decode(errors="surrogateescape").replace("\\\n", " ").partition(":")[2].split()
    if any("\\" in path or "$" in path for path in header_paths):  # make's escapes, which we do not decode
        raise JudgeError("a header has a strange name")
    headers = [_file_fingerprint(path) for path in header_paths if os.path.isabs(path)]
    precompiled = compile((*precompile, *TO_RESULT), {PREFIX_HEADER: includes}).result
    if not precompiled.startswith(_MAGIC):
        raise JudgeError("the compiler made no precompiled header of it")
    manifest = json.dumps({"size": len(precompiled), "read": headers}).encode()
    files = {PREFIX_HEADER: includes, _GCH_FILE: precompiled, _MANIFEST_FILE: manifest}
    if TESTS_MARK in includes:
        files[_ADDED_FILE] = msgspec.json.encode(_added_names(expanded.result))
    for name, content in files.items():
        (directory / name).write_bytes(content)
        (directory / name).chmod(0o644)
    directory.chmod(0o755)  # compilers run as a different user


def is_idempotent(expanded: bytes, *, may_count: bool = False) -> bool:
    """Whether including some headers a second time produces no text and leaves every macro unchanged.

    `expanded` is the preprocessor's output for `TWICE`, a file that includes them twice. With `may_count`, the first
    pass may use ``__COUNTER__``, as doctest does. gcc restores its value from a precompiled header.
    """
    counted = re.search(_SECOND_MARK + rb" (\d+)\n", expanded) if may_count else None
    count = 0 if counted is None else int(counted[1])
    first, second_mark, rest = expanded.partition(_SECOND_MARK + b" %d\n" % count)
    second, end_mark, _ = rest.partition(_END_MARK + b" %d\n" % (count + 1))
    if not second_mark or not end_mark:
        return False  # a header uses __COUNTER__
    second = second.replace(USING_STD, b"")  # repeating it changes nothing
    if not all(_MACRO.match(line) for line in second.splitlines() if line.strip()):
        return False  # the second pass produces more than #define and #undef
    first_pass = _definitions(first)
    return all(first_pass.get(name) == text for name, text in _definitions(second).items() if name != _IGNORED_MACRO)


def _definitions(expanded: bytes) -> dict[bytes, bytes | None]:
    """The last definition of each macro; ``None`` if the macro was undefined again."""
    definitions = {}
    for line in expanded.splitlines():
        if macro := _MACRO.match(line):
            definitions[macro[1]] = line if line.startswith(b"#define") else None
    return definitions


def _file_fingerprint(path: str) -> list[str | int]:
    status = os.stat(path)
    return [path, status.st_size, status.st_mtime_ns]


def is_up_to_date(directory: Path) -> bool:
    """Whether a precompiled header is complete and none of the headers in it has changed since it was built."""
    try:
        record = json.loads((directory / _MANIFEST_FILE).read_bytes())
        if (directory / _GCH_FILE).stat().st_size != record["size"] or not (directory / PREFIX_HEADER).is_file():
            return False
        return all(_file_fingerprint(path) == [path, size, mtime_ns] for path, size, mtime_ns in record["read"])
    except (OSError, ValueError, KeyError, TypeError):
        return False


# Text that may define a symbol which affects the linker although nothing refers to it, or that may hide such text:
# asm, a section attribute, token pasting, or a word that is split over two lines.
_AFFECTS_LINKER = re.compile(
    rb"asm|symver|(?:\b|__)section(?:__)?\b|\.gnu\.|##|%:%:|\?\?=|__CONCAT|__REDIRECT"
    rb"|[\w#%:?](?:(?:\\|\?\?/)[ \t\f\v\0]*\r?\n)+[\w#%:?=/]"
)


def may_affect_linker(text: bytes) -> bool:
    """Whether a source or a flag may make the linker behave differently than for an ordinary program."""
    return _AFFECTS_LINKER.search(text) is not None


_WHITE_SPACE = re.compile(rb"(?:[ \t\n]|\r\n)*")
# One safe character of a comment. A backslash or ??/ may continue the line, and compilers disagree about NUL.
_PLAIN = rb"[^\n\\?\0\r]|\?(?!\?/)"
_LINE_END = rb"\r?(?:\n|\Z)"
_LINE_COMMENT = rb"//(?:%b)*%b" % (_PLAIN, _LINE_END)
_COMMENT = rb"/\*(?:%b|\r?\n)*?\*/" % _PLAIN
_PASSED_OVER = re.compile(b"|".join((_LINE_COMMENT, _COMMENT, RENAME_MAIN.encode())))
_USING_STD = re.compile(USING_STD.strip())
# A line such as "#include <vector>  // why"
_INCLUDE = re.compile(
    rb"#[ \t]*include[ \t]*<(\w[\w+./-]*)>[ \t]*(?:/\*(?:%b)*?\*/[ \t]*)?(?://(?:%b)*)?%b" % (_PLAIN, _PLAIN, _LINE_END)
)
# A line of a compiler's message that shows the source: "  3 | int x". A suggestion to add an include does not match,
# because its position depends on which other includes the compiler had to read.
_QUOTED_SOURCE = rb"[ ]*(?:\d+|\+\+\+(?! \|\+#include))? \|.*"
_TERMINATED = rb"compilation terminated\."


def leading_includes(source: bytes, guarded: Sequence[bytes] = ()) -> bytes:
    """The block of includes at the start of a source; see `split_includes`."""
    return split_includes(source, guarded)[0]


def split_includes(source: bytes, guarded: Sequence[bytes] = ()) -> tuple[bytes, bytes]:
    """The ``#include <NAME>`` lines at the start of a source, in one spelling, and the code that follows them.

    White space, comments and `RENAME_MAIN` are passed over. `USING_STD` is kept if an include follows it. `guarded` are
    texts of our own with an include guard, which count as includes.
    """
    lines: list[bytes] = []
    offset, at_line_start = 0, True
    while True:
        if space := _WHITE_SPACE.match(source, offset):
            at_line_start = at_line_start or b"\n" in space[0]
            offset = space.end()
        if at_line_start and (text := next((text for text in guarded if source.startswith(text, offset)), None)):
            lines.append(text)
            offset += len(text)
            continue

        if at_line_start and (match := _INCLUDE.match(source, offset)):
            if b".." in match[1]:  # <../x.h> may lead out of the include directories
                break
            lines.append(b"#include <%s>\n" % match[1])
        elif match := _USING_STD.match(source, offset):
            lines.append(USING_STD)
        elif not (match := _PASSED_OVER.match(source, offset)):
            break
        at_line_start = match[0].endswith(b"\n")
        offset = match.end()

    while lines and lines[-1] == USING_STD:  # so that sources with and without it share a header
        lines.pop()
    return b"".join(lines), source[offset:]


def mentions_only(source_name: str, message: bytes) -> bool:
    """Whether a compiler's message is only about lines of that file, and mentions neither a header nor the linker.

    Such a message does not depend on whether the headers were precompiled.
    """
    allowed = re.compile(rb"%s:.*|%s|%s" % (re.escape(source_name.encode()), _QUOTED_SOURCE, _TERMINATED))
    return bool(message) and all(allowed.fullmatch(line) for line in message.removesuffix(b"\n").split(b"\n"))
