"""Shows quickly that a second try with a newer C++ standard would fail, as most of them do.

Nearly all of that compile's time goes into reading headers, and few answers have the same ones. So the source is only
checked, up to its first error, after one precompiled header with the whole library. Those further headers could cause
an error, so one counts only if the first try had it too, in the same place and in the same words. Any other result
proves nothing, and the source is then compiled as usual. Until that header is built, the check runs without it, which
still saves the templates that g++ instantiates at the end of a source.
"""

from __future__ import annotations

import re
from dataclasses import replace

from halo_forge.verifiers.toolchain import CompiledLanguage

WHOLE_LIBRARY = b"#include <bits/stdc++.h>\n"
# With -fmax-errors=1, g++ stops only at the second error. Without one, it instantiates the library's templates, which
# takes twenty times as long as the check itself.
CHECK_ARGS = ("-fsyntax-only", "-Wfatal-errors")
_ERROR = re.compile(r"^[^\s:]++:\d++:\d++: error: .*+", re.M)
_REMEDY = re.compile(r"#include <|C\+\+2\d|-std=")  # the compiler suggests a header or a standard


def for_second_try(spec: CompiledLanguage, flags: tuple[str, ...]) -> CompiledLanguage:
    """The toolchain with other flags. Few answers need it, so it builds no header before that has proved common."""
    return replace(spec, flags=flags, headers=spec.headers and replace(spec.headers, eager=0))


def is_worth_checking(errors: str) -> bool:
    """Whether the first of these errors is likely to stay. A wrong guess only costs time."""
    notes = _ERROR.split(errors, maxsplit=2)[1:]  # the text after each error
    return bool(notes) and _REMEDY.search(notes[0]) is None


def start_alike(errors: str, others: str) -> bool:
    """Whether two compiles have the same first error."""
    first, other = _ERROR.search(errors), _ERROR.search(others)
    return first is not None and other is not None and first[0] == other[0]
