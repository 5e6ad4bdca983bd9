"""Finds the function to call in a Python answer whose problem does not name one. A tree is ``None`` if invalid."""

from __future__ import annotations

import ast
import re

_SILENT = (ast.FunctionDef, ast.ClassDef, ast.Import, ast.ImportFrom, ast.Assign, ast.AnnAssign, ast.Assert)


def only_defines(tree: ast.Module | None) -> bool:
    """Whether the code is no program, because its top level has only definitions."""
    return tree is not None and all(isinstance(node, _SILENT) for node in tree.body[bool(ast.get_docstring(tree)) :])


def functions_to_call(tree: ast.Module | None, guess: str, prompt: str) -> list[str]:
    """`guess` if the answer defines it, and then the outermost function: the last one that no other uses.

    If the prompt has the signature of `guess` as code, a wrapper that it does not ask for can't correct that function.
    """
    top = [] if tree is None else tree.body
    bodies = (node.body if isinstance(node, ast.ClassDef) and node.name == "Solution" else [node] for node in top)
    defined = {node.name: node for body in bodies for node in body if isinstance(node, ast.FunctionDef)}
    assigned = {ast.unparse(target) for node in top if isinstance(node, ast.Assign) for target in node.targets}

    # A demonstration or a test uses the function too, but takes or returns nothing.
    functions = {name: node for name, node in defined.items() if _takes_and_returns(node)} or defined
    parts = ((name, part) for name, node in functions.items() for part in ast.walk(node))
    used = {other for name, part in parts if (other := getattr(part, "id", getattr(part, "attr", name))) != name}
    words = set(re.findall(r"\w+", prompt))
    outermost = sorted((name for name in functions if name not in used), key=words.__contains__)[-1:]

    if guess not in {*defined, *assigned}:
        return outermost or [guess]
    has_signature = f"`{guess}(" in prompt
    return [guess, *(name for name in outermost if name != guess and (name in words or not has_signature))]


def _takes_and_returns(function: ast.FunctionDef) -> bool:
    returns = any(isinstance(node, ast.Return) and node.value for node in ast.walk(function))
    return returns and any(isinstance(node, ast.arg) for node in ast.walk(function.args))
