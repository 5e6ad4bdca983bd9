"""Lists the definitions and imports of a source file, with their lines. Nothing of it is executed.

`halo_forge.data.from_repo` builds problems from this. It runs in the sandbox, because only the project's own Python is
sure to know the project's syntax.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator
from typing import Any

from .names import does_nothing

FUNCTIONS = (ast.FunctionDef, ast.AsyncFunctionDef)
_MAX_SUMMARY_CHARS = 300


def outline(source: str) -> dict[str, Any]:
    """The definitions and imports of a source file, as the fields of `halo_forge.data.from_repo.modules.Module`."""
    module = ast.parse(source)
    imports = []
    for node in ast.walk(module):
        if isinstance(node, ast.ImportFrom):
            imports += [["." * node.level + (node.module or ""), alias.name, node.lineno] for alias in node.names]
        elif isinstance(node, ast.Import):
            imports += [[alias.name, None, node.lineno] for alias in node.names]
    return {"definitions": list(_definitions(module.body, "", source.split("\n"))), "imports": imports}


def _definitions(statements: list[ast.stmt], prefix: str, lines: list[str]) -> Iterator[dict[str, Any]]:
    for node in statements:
        first, last = _first_line(node), _last_line(node, lines)
        # All values are line numbers; `Definition` says what they mean.
        span = {"first": first, "line": node.lineno, "signature_end": last, "docstring_end": last, "last": last}
        if isinstance(node, (ast.Assign, ast.AnnAssign)):
            target = node.targets[0] if isinstance(node, ast.Assign) else node.target
            if isinstance(target, ast.Name):
                yield {"name": prefix + target.id, "kind": "variable", "summary": "", **span}
        elif isinstance(node, (*FUNCTIONS, ast.ClassDef)):
            body_statements = node.body[1:] if ast.get_docstring(node) is not None else node.body
            if _begins_line(node.body[0], lines):  # false for "def f(): return 1"
                span["signature_end"] = span["docstring_end"] = _first_line(node.body[0]) - 1
                if ast.get_docstring(node):
                    span["docstring_end"] = (node.body[0].end_lineno or last) if body_statements else last
                if body_statements and not _begins_line(body_statements[0], lines):  # code on the docstring's line
                    span["docstring_end"] = last
            first_paragraph = (ast.get_docstring(node) or "").strip().partition("\n\n")[0]
            summary = " ".join(first_paragraph.split())[:_MAX_SUMMARY_CHARS]
            if isinstance(node, ast.ClassDef):
                kind, details = "class", {"bases": _bases(node)}
            else:
                kind = "stub" if all(map(does_nothing, body_statements)) else "function"
                details = {"raises": _raise_statements(node), "warns": _warn_calls(node)}
            yield {"name": prefix + node.name, "kind": kind, "summary": summary, **span, **details}
            if kind == "class":
                yield from _definitions(node.body, f"{prefix}{node.name}.", lines)


def _bases(node: ast.ClassDef) -> list[Any]:
    return [ast.unparse(base).partition("[")[0] for base in node.bases]  # "Generic[T]" gives "Generic"


def _raise_statements(node: ast.stmt) -> list[Any]:
    """The first line, the last line and the text of each statement that raises a new exception.

    Tests may match the message, so it is spelled out if it is in a variable or belongs to an ``assert``.
    """
    raises = []
    for part in ast.walk(node):
        if isinstance(part, ast.Raise) and part.exc is not None:
            raises.append([part.lineno, part.end_lineno, f"raise {_source_with_inlined_message(part.exc, node)}"])
        elif isinstance(part, ast.Assert) and part.msg is not None:
            raises.append([part.lineno, part.end_lineno, f"raise AssertionError({ast.unparse(part.msg)})"])
    return raises


def _source_with_inlined_message(exception: ast.expr, function: ast.stmt) -> str:
    """The source of an exception. ``ValueError(msg)`` after ``msg = "too long"`` gives ``ValueError('too long')``."""
    if isinstance(exception, ast.Call) and len(exception.args) == 1 and not exception.keywords:
        variable = ast.unparse(exception.args[0])
        assignments = (part for part in ast.walk(function) if isinstance(part, ast.Assign))
        earlier = [assignment for assignment in assignments if assignment.lineno < exception.lineno]
        matches = [assignment for assignment in earlier if ast.unparse(assignment.targets[0]) == variable]
        value = max(matches, key=lambda assignment: assignment.lineno).value if matches else None
        # Inline the latest assignment only if it contains a string literal, and so looks like a message.
        if value is not None and any(isinstance(getattr(part, "value", None), str) for part in ast.walk(value)):
            return f"{ast.unparse(exception.func)}({ast.unparse(value)})"
    return ast.unparse(exception)


def _warn_calls(node: ast.stmt) -> list[Any]:
    calls = (part for part in ast.walk(node) if isinstance(part, ast.Call))
    # Both warnings.warn(…), whose function has `attr`, and warn(…), whose function has `id`.
    return [ast.unparse(call) for call in calls if getattr(call.func, "attr", getattr(call.func, "id", "")) == "warn"]


def _first_line(node: ast.stmt) -> int:
    return min([node.lineno, *(int(part.lineno) for part in getattr(node, "decorator_list", ()))])


def _last_line(node: ast.stmt, lines: list[str]) -> int:
    """The last line of a statement, or of the comments that end its body."""
    last = node.end_lineno or node.lineno
    for number in range(last, len(lines)):
        text = lines[number].lstrip()
        indentation = len(lines[number]) - len(text)
        if text.startswith("#") and indentation > node.col_offset:
            last = number + 1
        elif text:
            break
    return last


def _begins_line(node: ast.stmt, lines: list[str]) -> bool:
    return not lines[node.lineno - 1][: node.col_offset].strip()
