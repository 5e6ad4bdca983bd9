"""Generates mutants, wrong versions of a function, and selects a small set of assertions that detect them."""

from __future__ import annotations

import ast
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import islice
from types import CodeType

from tools.composed.sources import Arguments

type Function = Callable[..., object]

MIN_ASSERTS, MAX_ASSERTS = 6, 8
FIRST_ARGUMENTS = 32  # arguments that are tried first; the others are only tried if a mutant survives these
_LONGEST = 60  # assertions with at most this many characters of arguments and result are preferred

_COMPARISONS: dict[type[ast.cmpop], tuple[type[ast.cmpop], ...]] = {
    ast.Eq: (ast.NotEq,),
    ast.NotEq: (ast.Eq,),
    ast.Gt: (ast.GtE, ast.Lt),
    ast.Lt: (ast.LtE, ast.Gt),
    ast.LtE: (ast.Lt,),
    ast.In: (ast.NotIn,),
    ast.NotIn: (ast.In,),
}
_ARITHMETIC: dict[type[ast.operator], type[ast.operator]] = {
    ast.Add: ast.Sub,
    ast.Sub: ast.Add,
    ast.Mult: ast.Add,
    ast.Pow: ast.Mult,
    ast.Mod: ast.FloorDiv,
}
_FUNCTIONS = {"max": "min", "min": "max", "any": "all", "all": "any", "sorted": "list", "abs": "int", "sum": "len"}
_METHODS = {"upper": "lower", "lower": "upper", "startswith": "endswith", "endswith": "startswith"}
_CONSTANTS: tuple[object, ...] = (None, 0, 1, "", [], {}, True, False)


def define(code: str | CodeType, name: str) -> Function:
    """The function `name` that `code` defines. The code is executed, so it must come from this package."""
    scope: dict[str, Function] = {}
    exec(code, scope)
    return scope[name]


def trivial_functions(parameters: int) -> Iterator[Function]:
    """Yield trivial functions, which return one of their arguments or a constant."""
    for number in range(parameters):
        yield lambda *arguments, number=number: arguments[number]
    for constant in _CONSTANTS:
        yield lambda *_, constant=constant: constant


def mutants_of(source: str, name: str) -> Iterator[Function]:
    """Yield versions of a function in which one operator, constant, function, keyword or slice bound is changed."""
    tree = ast.parse(source)
    for node in list(ast.walk(tree)):
        for field, value in _alternatives(node):
            before = getattr(node, field)
            setattr(node, field, value)
            mutant = define(compile(tree, "<mutant>", "exec"), name)
            setattr(node, field, before)
            yield mutant


def _alternatives(node: ast.AST) -> Iterator[tuple[str, object]]:
    """Yield the possible changes of a node, each as the name of a field and its new value."""
    match node:
        case ast.Compare(ops=ops):
            for place, op in enumerate(ops):
                for other in _COMPARISONS.get(type(op), ()):
                    yield "ops", [*ops[:place], other(), *ops[place + 1 :]]
        case ast.BinOp(op=op) if type(op) in _ARITHMETIC:
            yield "op", _ARITHMETIC[type(op)]()
        case ast.UnaryOp(op=ast.USub()):
            yield "op", ast.UAdd()
        case ast.IfExp(body=body, orelse=orelse):
            yield "body", orelse
            yield "orelse", body
        case ast.Constant(value=bool() as value):
            yield "value", not value
        case ast.Constant(value=int() as value):
            yield from (("value", value + 1), ("value", value - 1))
        case ast.Constant(value=str() as value):
            yield "value", value + "x"
        case ast.Name(id=name) if name in _FUNCTIONS:
            yield "id", _FUNCTIONS[name]
        case ast.Attribute(attr=name) if name in _METHODS:
            yield "attr", _METHODS[name]
        case ast.Call(keywords=keywords):
            for place in range(len(keywords)):
                yield "keywords", [*keywords[:place], *keywords[place + 1 :]]
        case ast.Slice():
            for bound in ("lower", "upper", "step"):
                if getattr(node, bound) is not None:
                    yield bound, None


def outcome(function: Function, arguments: Arguments) -> object:
    """The return value of the function, or the type of the exception that it raises."""
    try:
        return function(*arguments)
    except Exception as error:
        return type(error)


def select_arguments(
    function: Function, required: Iterable[Function], others: Iterable[Function], pool: Sequence[Arguments]
) -> dict[int, int] | None:
    """Select arguments from `pool` such that each wrong version gives a different result for at least one of them.

    The first element of the pool, an edge case, is always selected.

    Args:
        required: wrong versions that must be detected.
        others: wrong versions that are ignored if they behave like the function for the whole pool.

    Returns:
        `MIN_ASSERTS` to `MAX_ASSERTS` indices of `pool` in rising order, each with the number of wrong versions that it
        detects. ``None`` if one of `required` behaves like the function, or if no selection of this size is found.
    """
    expected = [outcome(function, arguments) for arguments in pool]
    killing: list[frozenset[int]] = []
    for needed, versions in ((True, required), (False, others)):
        for version in versions:
            indices = _killing_arguments(version, expected, pool)
            if indices:
                killing.append(indices)
            elif needed:
                return None
    selected = _smallest_selection(killing, lambda index: len(repr(pool[index])) + len(repr(expected[index])), expected)
    if not MIN_ASSERTS <= len(selected) <= MAX_ASSERTS:
        return None
    return {index: sum(index in indices for indices in killing) for index in sorted(selected)}


def _killing_arguments(version: Function, expected: Sequence[object], pool: Sequence[Arguments]) -> frozenset[int]:
    """All of the first arguments that detect a wrong version, or else the first of the others."""

    def detects(index: int) -> bool:
        return outcome(version, pool[index]) != expected[index]

    indices = range(len(pool))
    first = frozenset(filter(detects, indices[:FIRST_ARGUMENTS]))
    return first or frozenset(islice(filter(detects, indices[FIRST_ARGUMENTS:]), 1))


def _smallest_selection(
    killing: list[frozenset[int]], length: Callable[[int], int], expected: Sequence[object]
) -> list[int]:
    """A small set of indices that has an element in common with each set of `killing`.

    A greedy search is used, which comes close to the smallest set. Short assertions are preferred.
    """
    selected = [0]
    remaining = [indices for indices in killing if 0 not in indices]
    while remaining:
        counts = Counter(index for indices in remaining for index in indices)
        best = min(counts, key=lambda index: (length(index) > _LONGEST, -counts[index], length(index), index))
        selected.append(best)
        remaining = [indices for indices in remaining if best not in indices]
    seen = [expected[index] for index in selected]
    rest = [index for index in range(min(FIRST_ARGUMENTS, len(expected))) if index not in selected]
    rest.sort(key=lambda index: (expected[index] in seen, length(index) > _LONGEST, index))
    return selected + rest[: max(0, MIN_ASSERTS - len(selected))]
