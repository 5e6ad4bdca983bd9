"""Finds the program in an answer as EvalPlus does, so that both judge the same source.

EvalPlus takes the longest range of lines that is valid Python. Of its top-level statements it keeps the imports, and
the functions, classes and variables that the tested function needs. It leaves out functions without ``return``,
everything with a decorator, and imports from ``__future__``.

EvalPlus parses every range of lines, which takes minutes for long answers. This module skips the ranges that cannot be
valid, and reads definitions from Python's own syntax tree instead of tree-sitter's. The result differs in comments at
most. If an answer is too long for EvalPlus, only its start is searched (`MAX_LINES`, `MAX_CHARACTERS`).

The behaviour is that of ``evalplus.sanitize`` (https://github.com/evalplus/evalplus, Apache-2.0).
"""

from __future__ import annotations

import ast
import re
import warnings
from collections.abc import Iterator
from itertools import accumulate

from halo_forge._util import python_syntax

_ANSI_ESCAPE = re.compile(r"\x1B(?:[@-Z\\-_]|\[[0-?]*[ -/]*[@-~])")  # some servers colour their answers
_PARSED_FILENAME = "answer"
MAX_LINES = 1000  # EvalPlus would parse half a million line ranges for this many lines
MAX_CHARACTERS = 100_000

# The user can't change a model's source, so warnings about it help nobody.
warnings.filterwarnings("ignore", category=SyntaxWarning, module=f"^{_PARSED_FILENAME}$")


def sanitize(text: str, entry_point: str) -> str:
    """The program in an answer, reduced to what `entry_point` needs."""
    text = _ANSI_ESCAPE.sub("", text[:MAX_CHARACTERS])
    code = _longest_program(text.split("\n")[:MAX_LINES])
    return _keep_needed_definitions(code.strip(), entry_point).strip() or code


def _longest_program(lines: list[str]) -> str:
    """The range of two or more lines that is valid Python and has the most non-blank lines; the first one in a tie."""
    nonblank_before = [0, *accumulate(bool(line.strip()) for line in lines)]
    best_first, best_stop = 0, 1  # if no range is valid, the first line is returned
    longest = 0
    for first in range(len(lines)):
        stop = len(lines)
        while stop > first + 1 and nonblank_before[stop] - nonblank_before[first] > longest:
            error_line = _first_error_line("\n".join(lines[first:stop]))
            if error_line is None:
                while stop > first + 2 and not lines[stop - 1].strip():
                    stop -= 1
                best_first, best_stop, longest = first, stop, nonblank_before[stop] - nonblank_before[first]
                break
            # A shorter range that still has this line has the same error.
            stop = min(stop - 1, first + error_line - 1)
    return "\n".join(lines[best_first:best_stop])


def _first_error_line(code: str) -> int | None:
    """The number of the line, from 1, with the first syntax error; ``None`` if it is valid."""
    try:
        python_syntax.parse(code, _PARSED_FILENAME)
    except SyntaxError as error:
        return error.lineno or code.count("\n") + 1
    except (ValueError, MemoryError, RecursionError):
        return code.count("\n") + 1
    return None


def _keep_needed_definitions(code: str, entry_point: str) -> str:
    """The imports of a program, and the definitions that `entry_point` uses directly or indirectly."""
    try:
        body = python_syntax.parse(code, _PARSED_FILENAME).body
    except (SyntaxError, ValueError, MemoryError, RecursionError):
        return ""
    imports = [node for node in body if _is_import(node)]
    definitions: dict[str, ast.stmt] = {}
    for node in body:
        if (name := _defined_name(node)) is not None:
            definitions.setdefault(name, node)
    needed: set[str] = set()
    to_visit = [entry_point]
    while to_visit:
        name = to_visit.pop()
        if name in definitions and name not in needed:
            needed.add(name)
            to_visit += _identifiers(definitions[name])
    kept = (node for name, node in definitions.items() if name in needed)
    return "\n".join(ast.get_source_segment(code, node) or "" for node in (*imports, *kept))


def _is_import(node: ast.stmt) -> bool:
    return isinstance(node, ast.Import) or (isinstance(node, ast.ImportFrom) and node.module != "__future__")


def _defined_name(node: ast.stmt) -> str | None:
    """The name that a statement defines for EvalPlus, if any: for assignments, the first plain name on either side."""
    match node:
        case ast.FunctionDef(name=name, decorator_list=[]) | ast.AsyncFunctionDef(name=name, decorator_list=[]):
            if any(isinstance(inner, ast.Return) for inner in ast.walk(node)):
                return name
        case ast.ClassDef(name=name, decorator_list=[]):
            return name
        case ast.Assign(targets=[ast.Name(id=name), *_]) | ast.AnnAssign(target=ast.Name(id=name)):
            return name
        case ast.Assign(targets=[_], value=ast.Name(id=name)) | ast.AnnAssign(value=ast.Name(id=name)):
            return name
    return None


def _identifiers(node: ast.stmt) -> Iterator[str]:
    """Every name in a statement, those of attributes and arguments included."""
    for inner in ast.walk(node):
        if not isinstance(inner, ast.Constant):
            for _, value in ast.iter_fields(inner):
                for name in value if isinstance(value, list) else (value,):
                    if isinstance(name, str):
                        yield from name.split(".")
