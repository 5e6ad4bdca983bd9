"""Tells finished code from what only looks like it: pseudo-code, sessions, diffs, outlines, excerpts and cut code."""

from __future__ import annotations

import re
from collections.abc import Iterable

from halo_forge.answers.extract.code import Code
from halo_forge.answers.extract.syntax import PSEUDO_CODE
from halo_forge.types.languages import Language, Syntax

# Lines that only prepare or use a program: comments, imports, commands that build and run it.
_SETUP_LINE = re.compile(
    r"[ \t]*(?:#|//|import\b|from\b|using\b|use\b|package\b|\./|(?:pip3?|npm|npx|g\+\+|gcc|clang"
    r"|clang\+\+|cargo|rustc|javac|java|dotnet|node|tsc|go[ \t]+(?:run|build|mod)|python3?|bash|sh|chmod|sudo"
    r"|make|cmake|cd|mkdir)[ \t])"
)
_REPL_PROMPT = re.compile(r"\s*(?:>>> |\$ |In \[\d+\]:)")  # the prompt of Python, a shell or IPython
_DIFF = re.compile(r"^@@ |^-[^\n]*\n\+", re.M)  # a hunk's header, or a - line above a + line
# ./solve, bash solve.sh
_RUNS_SCRIPT = re.compile(r"(?:^|[|;&(])[ \t]*(?:(?:bash|sh|source|time|\.)[ \t]+)?(?:\./\S|[\w./-]+\.sh\b)", re.M)
# Three dots in place of omitted code: in a comment, or on a separate line that is not the whole body of a declaration.
_OMISSION = re.compile(r"^[ \t]*+(?:#|//|/\*)[ \t]*(?:\.{3}|\u2026)|[^:\s][ \t]*\n\s*(?:\.{3}[ \t]*$|\u2026)", re.M)
_OMITTED_VALUE = re.compile(r"[{,=]\s*+\.{3}\s*+[};]")  # {1, 2, ...} or x = ...;
# A template for a function's name: at the end of the code, its body is missing, or is only ..., pass or {}.
_EMPTY_FUNCTION = (
    r"\b{}[ \t]*\([^\n{{]{{0,300}}(?::[ \t]*\n\s*(?:\.{{3}}|pass\b|raise NotImplementedError[^\n]*+)?|\{{)[\s}}]*\Z"
)


def is_finished_code(code: Code, name: str | None, earlier: Iterable[Code] = ()) -> bool:
    """Whether a block is real code that lacks nothing, such as the body of the function `name`."""
    return not is_auxiliary(code) and not is_incomplete(code, name, earlier)


def is_auxiliary(code: Code) -> bool:
    """Whether a block is not a program: pseudo-code, a REPL session, a diff, or only imports and commands."""
    if _REPL_PROMPT.match(code.text) or _DIFF.search(code.text):
        return True
    if PSEUDO_CODE[code.language.info.syntax].search(code.masked):
        return True
    if code.language is Language.BASH and _RUNS_SCRIPT.search(code.masked):
        return True
    return all(_SETUP_LINE.match(line) for line in code.text.split("\n") if line.strip())


def is_sketch(code: Code) -> bool:
    """Whether a block has three dots in place of code, and not only in a comment."""
    return bool(_OMISSION.search(code.masked) or _OMITTED_VALUE.search(code.masked))


def is_incomplete(code: Code, name: str | None, earlier: Iterable[Code]) -> bool:
    """Whether a block lacks code: the body of function `name`, its end, or parts that it omits on purpose."""
    if code.masked.count("{") > code.masked.count("}"):
        is_cut = not code.closed or code.lines[-1][0].isspace()  # it ends with an indented line, inside the braces
    else:  # without braces, an unclosed fence is the only sign
        is_cut = not code.closed and code.language.info.syntax is not Syntax.BRACES
    needs_braces = not code.is_script or code.masked.lstrip().startswith("function ")
    has_no_body = needs_braces and "}" not in code.masked  # such as a prototype alone
    if is_cut or _OMISSION.search(code.text) or has_no_body:
        return True
    if name and re.search(_EMPTY_FUNCTION.format(re.escape(name)), code.masked):
        return True
    return any(block.has_excerpt(code) for block in earlier)
