"""Finds the function to call in a Python answer whose problem does not name one. A tree is ``None`` if invalid."""

from __future__ import annotations

import ast
import re

_SILENT = (
    ast.FunctionDef,
    ast.ClassDef,
    ast.Import,
    ast.ImportFrom,
    ast.Assign,
    ast.AnnAssign,
    ast.TypeAlias,
    ast.Assert,
)


def only_defines(tree: ast.Module | None) -> bool:
    """Whether the code is no program, because its top level has only definitions."""
    return tree is not None and all(isinstance(node, _SILENT) for node in tree.body[bool(ast.get_docstring(tree)) :])


def functions_to_call(tree: ast.Module | None, guess: str, prompt: str) -> list[str]:
    """`guess` if the answer defines it, and then the outermost function: the last one that no other uses.

    A function that only passes its arguments on to `guess` would correct it, so it counts only if the prompt names it.
    """
    top = [] if tree is None else tree.body
    bodies = (node.body if isinstance(node, ast.ClassDef) and node.name == "Solution" else [node] for node in top)
    defined = {node.name: node for body in bodies for node in body if isinstance(node, ast.FunctionDef)}
    assigned = {ast.unparse(target) for node in top if isinstance(node, ast.Assign) for target in node.targets}

    # A demonstration or a test uses the function too, but takes or returns nothing.
    functions = {name: node for name, node in defined.items() if _takes_and_returns(node)} or defined
    parts = ((name, part) for name, node in functions.items() for part in ast.walk(node))
    used = {other for name, part in parts if (other := getattr(part, "id", getattr(part, "attr", name))) != name}
    words = set(re.findall(r"\w+", prompt)) - {"main", "solution"}  # these two name no particular function
    outermost = sorted((name for name in functions if name not in used), key=words.__contains__)[-1:]

    if guess not in {*defined, *assigned}:
        return outermost or [guess]
    others = (name for name in outermost if name != guess)
    return [guess, *(name for name in others if name in words or not _wraps(functions[name], guess))]


def _wraps(function: ast.FunctionDef, name: str) -> bool:
    """Whether a function calls `name` only once, and with exactly its own parameters."""
    parameters = [parameter.arg for parameter in function.args.args if parameter.arg != "self"]
    calls = (node for node in ast.walk(function) if isinstance(node, ast.Call) and ast.unparse(node.func) == name)
    return [[ast.unparse(argument) for argument in call.args] for call in calls] == [parameters]


def _takes_and_returns(function: ast.FunctionDef) -> bool:
    returns = any(isinstance(node, ast.Return) and node.value for node in ast.walk(function))
    return returns and any(isinstance(node, ast.arg) for node in ast.walk(function.args))
