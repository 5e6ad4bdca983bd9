"""Reads from a compiler's errors which library or flag an answer lacks. This only informs: the answer still fails."""

import re

_MISSING = re.compile(
    r"fatal error: '?([\w./+-]+)(?:: No such file|' file not found)"  # gcc, clang
    r"|error: package ([a-z][\w.]*) does not exist"  # javac
    r"|(?:undeclared crate or module|unlinked crate|unresolved import|can't find crate for) `(\w+)`"  # rustc
    r'|cannot find package "([^"]+)"'  # go
    r"|Cannot find (?:module|package) '([^'./][^']*)'"  # tsc, node
)
_MISSING_NAMESPACE = re.compile(r"error CS02(?:34|46): The type or namespace name [`'](\w+)'")
_UNLINKED = re.compile(r"undefined reference to `(?!main'|WinMain')(\w+)'")  # a C function, as libraries have them
_NEEDS_CPU_FLAG = re.compile(r"target specific option mismatch|requires target feature")


def missing_library(errors: str, answer: str) -> str | None:
    """The header, package, function or kind of flag that the errors name; ``None`` if they name none."""
    if found := _MISSING.search(errors):
        return found[found.lastindex or 0]
    if (found := _MISSING_NAMESPACE.search(errors)) and re.search(rf"(?m)^using [\w.]*\b{found[1]}\b", answer):
        return found[1]
    if _NEEDS_CPU_FLAG.search(errors):
        return "a flag such as -march=native"

    # A function that the answer declares itself is one that it forgot to write.
    if (found := _UNLINKED.search(errors)) and not re.search(rf"(?m)^\w[\w *]*[ *]{found[1]}\(", answer):
        return f"the library of {found[1]}()"
    return None
