"""Makes mutants: copies of a Python program with one small change each (docs/reference/audit.md)."""

from __future__ import annotations

import ast
import random
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import chain

_OPERATOR_PAIRS: dict[type, type] = {  # each of the two replaces the other
    ast.Add: ast.Sub,
    ast.LShift: ast.RShift,
    ast.BitAnd: ast.BitOr,
    ast.And: ast.Or,
    ast.Lt: ast.LtE,
    ast.Gt: ast.GtE,
    ast.Eq: ast.NotEq,
    ast.In: ast.NotIn,
    ast.Is: ast.IsNot,
}
_SWAPPED_OPERATOR: dict[type, type] = {
    **_OPERATOR_PAIRS,
    **{second: first for first, second in _OPERATOR_PAIRS.items()},
    ast.Mult: ast.Add,
    ast.Div: ast.Mult,
    ast.FloorDiv: ast.Mult,
    ast.Mod: ast.FloorDiv,
    ast.Pow: ast.Mult,
    ast.BitXor: ast.BitOr,
}
_SWAPPED_FUNCTION = {"min": "max", "max": "min", "any": "all", "all": "any"}
_MAX_MUTATED_INT = 100  # larger numbers are mostly sizes and infinities, where adding 1 changes nothing
_SKIPPED_FIELDS = ("annotation", "returns", "decorator_list")  # fields of a node that are not mutated
_MAX_SHOWN_CHARS = 60


@dataclass(frozen=True, slots=True)
class Mutant:
    source: str
    change: str  # for example ``line 3: a < b -> a <= b``


def mutants(tree: ast.Module, limit: int, *, first_line: int = 1, runs_as_main: bool = True) -> list[Mutant]:
    """Up to `limit` mutants of a program. The same program always gives the same mutants.

    Args:
        first_line: lines before this one are not mutated.
        runs_as_main: whether the code under ``if __name__ == "__main__"`` runs.
    """
    changes = [
        (node, *change)
        for node in _mutable_nodes(tree, runs_as_main=runs_as_main)
        if getattr(node, "lineno", 0) >= first_line
        for change in _changes(node)
    ]
    result = []
    for index in sorted(random.Random(0).sample(range(len(changes)), min(limit, len(changes)))):
        node, name, value = changes[index]
        before, original = _preview(node), getattr(node, name)
        setattr(node, name, value)  # mutate the tree in place, and restore it below
        result.append(Mutant(ast.unparse(tree), f"line {getattr(node, 'lineno', 0)}: {before} -> {_preview(node)}"))
        setattr(node, name, original)
    return result


def _mutable_nodes(node: ast.AST, *, runs_as_main: bool) -> Iterator[ast.AST]:
    if isinstance(node, ast.If) and "__name__" in ast.unparse(node.test):  # if __name__ == "__main__":
        children = list[ast.AST](node.body if runs_as_main else [])
    else:
        yield node
        values = (value for name, value in ast.iter_fields(node) if name not in _SKIPPED_FIELDS)
        listed = chain.from_iterable(value if isinstance(value, list) else [value] for value in values)
        children = [child for child in listed if isinstance(child, ast.AST) and not isinstance(child, ast.Assert)]
    for child in children:
        yield from _mutable_nodes(child, runs_as_main=runs_as_main)


def _changes(node: ast.AST) -> Iterator[tuple[str, object]]:
    """Yield the possible mutations of a node, each as the name of a field and its new value."""
    match node:
        case ast.BinOp(op=op) | ast.AugAssign(op=op) | ast.BoolOp(op=op) if type(op) in _SWAPPED_OPERATOR:
            yield "op", _SWAPPED_OPERATOR[type(op)]()
        case ast.Compare(ops=ops):
            for index, comparison in enumerate(ops):
                yield "ops", [*ops[:index], _SWAPPED_OPERATOR[type(comparison)](), *ops[index + 1 :]]
        case ast.UnaryOp(op=ast.Not(), operand=operand):
            yield "operand", ast.UnaryOp(ast.Not(), operand)
        case ast.Constant(value=bool(value)):
            yield "value", not value
        case ast.Constant(value=int(value)) if value <= _MAX_MUTATED_INT:
            yield "value", value + 1
        case ast.Call(func=ast.Name(id=name)) if name in _SWAPPED_FUNCTION:
            yield "func", ast.Name(_SWAPPED_FUNCTION[name], ast.Load())


def _preview(node: ast.AST) -> str:
    text = ast.unparse(node)
    return text if len(text) <= _MAX_SHOWN_CHARS else f"{text[: _MAX_SHOWN_CHARS - 1]}…"
