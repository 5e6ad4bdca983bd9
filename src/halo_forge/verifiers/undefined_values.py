"""Keeps a C or C++ program from passing with a value that it never set, which the optimiser may choose freely.

- A variable that is not initialised starts with a pattern of bits.
- In C++, a function that reaches its end without ``return`` ends the program.
- C allows that if nobody uses the result. So the function returns a made-up value, and the program runs a second time
  with another one. It fails if that makes a difference.

These flags are no part of a run's `compile_flags`, and precompiled headers do not depend on them.

Limits: memory from ``malloc`` or ``new`` gets no pattern, and neither does a program with large arrays. If a C
program's output differs from run to run, only its exit status shows the effect of a made-up value.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from dataclasses import replace
from signal import SIGILL
from typing import TYPE_CHECKING

from halo_forge._util.text import end_of_brackets
from halo_forge.answers.declarations import declarations
from halo_forge.answers.lexer import C_FAMILY
from halo_forge.types import Execution, Language

if TYPE_CHECKING:  # reports import this module, also on systems that have no sandbox
    from halo_forge.sandbox.base import Command
    from halo_forge.verifiers.toolchain import CompiledLanguage

PATTERN_FLAG = "-ftrivial-auto-var-init=pattern"  # since GCC 12
MISSING_RETURN = "missing return: a function has reached its end without a value, which matters if that is used"
_TRAP_FLAGS = ("-fsanitize=return", "-fsanitize-undefined-trap-on-error")  # a trap needs no library
_TRAP_SIGNALS = (SIGILL, 5)  # on x86, and SIGTRAP on Arm
_TRAP_NOTE = "note: a missing return ends a C++ program with this signal"
_SECOND_RUN = "OTHER_MADE_UP_RESULT"  # a variable in the sandbox

# An array that may have over 999 items. Filling `int buffer[MAX]` in each call could exceed a right answer's limits.
_LARGE_ARRAY = re.compile(
    r"(?:^|[;{}])[ \t]*+(?!(?:return|else|delete|do|case|throw)\b)(?:[\w:]++(?:<[^;(){}]{0,99}>)?[\s*]++){1,6}"
    r"(?:[^;(){}]{0,200},[\s*]*+)?\w++\s*+\[(?!\s*+\d{0,3}+\s*+\](?!\s*+\[))|\b(?:array|bitset)\s*+<",
    re.M,
)
_SMALL_SIZE, _MAX_FILLED_ITEMS = re.compile(r"\[\s*+(\d{1,3})\s*+\]"), 999  # one struct may have many small arrays
_FUNCTION = re.compile(
    r"\s*+(?:(?:static|extern|inline)\s++)*+(?P<type>\w[\w\s*]*?)\b(?P<name>\w++)\s*+\(.*\)\s*+", re.S
)
_LAST_RETURN = re.compile(r"[;{}]\s*+return\b[^;{}]*+;\s*+\}\s*+\Z")
# It is one line, so that the compiler's and the program's line numbers stay.
_MADE_UP_RETURN = (
    "{{ extern char *getenv(const char *); extern int dprintf(int, const char *, ...); "
    "static int halo_forge_byte = -1; {type} halo_forge_value; "
    'if (halo_forge_byte < 0) {{ dprintf(2, "%s\\n", "{note}"); '
    'halo_forge_byte = getenv("{variable}") ? 0 : sizeof halo_forge_value == 1 ? 1 : 254; }} '  # a bool is 0 or 1
    "__builtin_memset(&halo_forge_value, halo_forge_byte, sizeof halo_forge_value); return halo_forge_value; }}"
)


def guard_flags(spec: CompiledLanguage, source: str) -> tuple[str, ...]:
    """The flags that go before the toolchain's own, which can therefore override them."""
    if spec.language not in (Language.C, Language.CPP) or not spec.run:
        return ()

    has_sanitizer = any(flag.startswith("-fsanitize=") for flag in spec.flags)  # a trap would replace its messages
    traps = _TRAP_FLAGS if spec.language is Language.CPP and not has_sanitizer else ()
    code = C_FAMILY.mask_literals(source)
    has_many_items = _LARGE_ARRAY.search(code) or sum(map(int, _SMALL_SIZE.findall(code))) > _MAX_FILLED_ITEMS
    return traps if has_many_items else (*traps, PATTERN_FLAG)


def with_made_up_returns(spec: CompiledLanguage, source: str) -> str:
    """A C source in which each function with a result ends with ``return``. It may not compile if macros hide types."""
    if spec.language is not Language.C or not spec.run:
        return source

    pieces: list[str] = []
    copied_to = 0
    for head, body, end in _blocks(source):
        function = _FUNCTION.fullmatch(head)
        if function is None or re.search(r"\bmain\b", head) or function["type"].split()[-1] == "void":
            continue
        if not _LAST_RETURN.search(body):
            result_type = " ".join(function["type"].split())
            statement = _MADE_UP_RETURN.format(type=result_type, note=MISSING_RETURN, variable=_SECOND_RUN)
            pieces += source[copied_to:end], statement
            copied_to = end
    return "".join(pieces) + source[copied_to:]


def _blocks(source: str) -> Iterator[tuple[str, str, int]]:
    """The head and the code of each block at the top level, and the position of its closing brace."""
    for item in declarations(source, C_FAMILY):  # one item has all functions that share a line
        code, end = C_FAMILY.mask_literals(item.text), 0
        while item.is_complete and (start := code.find("{", end)) >= 0:
            head = code[end:start] if end or ";" in item.head else item.head
            if (closed := end_of_brackets(code, "{}", start)) is None:
                break
            end = closed
            yield head.rpartition(";")[2], code[start:end], item.start + end - 1


def run_guarded(language: Language, command: Command, run: Callable[[Command], Execution]) -> Execution:
    """Run a program. It fails if a made-up result has an effect, and its stderr then names the missing return."""
    execution = run(command)
    if language is Language.CPP and execution.signal in _TRAP_SIGNALS and execution.killed_by is None:
        return replace(execution, stderr=execution.stderr + f"{_TRAP_NOTE}\n".encode())
    if language is not Language.C or execution.exit_code != 0 or MISSING_RETURN.encode() not in execution.stderr:
        return execution

    with_other_value = replace(command, env={**command.env, _SECOND_RUN: "1"})
    second = run(with_other_value)
    if second.killed_by is not None or (second.exit_code, second.stdout) == (0, execution.stdout):
        return execution
    if second.exit_code != 0:
        return second

    # A time, an address or a random number differs in any two runs, whatever the made-up value.
    is_repeatable = run(command).stdout == execution.stdout and run(with_other_value).stdout == second.stdout
    return replace(second, exit_code=1) if is_repeatable else execution


def note_in(stderr: str) -> str:
    """What `run_guarded` or a program has said about a missing return, if anything. It reveals nothing of a test."""
    return next((note for note in (MISSING_RETURN, _TRAP_NOTE) if note in stderr), "")
