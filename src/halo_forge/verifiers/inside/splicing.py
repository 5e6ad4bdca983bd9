"""Puts the function that a model wrote into the project's file that lacks its body. Nothing is executed.

`repository` calls this in the sandbox. The answer may be the function alone at any indentation, only its body, its
class, or the whole file. The imports, constants and helpers that the function uses are added too. Everything that the
file defines stays as it is, and so do the function's decorators and docstring. Usage examples are dropped.
"""

from __future__ import annotations

import ast
import copy
import re
from collections.abc import Iterable, Iterator
from typing import Union

from .outline import FUNCTIONS
from .syntax import is_main_guard

Function = Union[ast.FunctionDef, ast.AsyncFunctionDef]

_INDENTED = "__indented__"  # the condition of an `if` that wraps indented code; dedenting would change strings
_INDENTED_FUNCTION = re.compile(r"^[ \t]+(?:@|def |async def )", re.MULTILINE)  # "    def f(self):"
_DEFINITIONS = (*FUNCTIONS, ast.ClassDef)
_IMPORTS = (ast.Import, ast.ImportFrom)
_METHOD_HINTS = frozenset({"self", "cls", "staticmethod", "classmethod"})


class NoFunction(Exception):
    """The answer does not define the function."""


def splice(source: str, line: int, answer: str | None, decorator: str | None = None) -> ast.Module:
    """The syntax tree of the file, with the answer in place of the function whose ``def`` is in line `line`.

    `decorator` names a decorator to add as the innermost one. A bad answer raises SyntaxError or `NoFunction`.
    """
    module = ast.parse(source)
    classes, function = next((path, node) for path, node in _functions(module.body) if node.lineno == line)
    if answer is not None:
        function = _merge(module, classes, function, _parse(answer))
    if decorator is not None:
        function.decorator_list.append(ast.Name(decorator, ast.Load()))
    return ast.fix_missing_locations(module)


def _parse(answer: str) -> list[ast.stmt]:
    """The statements of an answer, which may be indented from its start or from its first method on."""
    method = _INDENTED_FUNCTION.search(answer)
    indent_starts = [None, 0, method.start()] if method else [None, 0]  # None: the answer is not indented
    errors = []
    for start in indent_starts:
        text = answer if start is None else f"{answer[:start]}if {_INDENTED}:\n{answer[start:]}"
        try:
            return ast.parse(text, "answer").body
        except SyntaxError as error:
            added_lines = 0 if start is None else 1
            error.lineno = (error.lineno or 1) - added_lines
            errors.append(error)
    raise max(errors, key=lambda error: (error.lineno, error.msg != "unexpected indent"))  # from the furthest parse


def _merge(module: ast.Module, classes: list[ast.ClassDef], stub: Function, parsed: list[ast.stmt]) -> Function:
    """Replace `stub`, which is inside `classes`, with the function in the answer (`parsed`); returns that function."""
    statements = [part for node in parsed for part in (_unwrap_indented(node) or [node])]
    if found := _find_definition(statements, classes, stub):
        answer_classes, function = found
    elif body := _as_bare_body(parsed, stub):
        answer_classes = []
        function = type(stub)(**{**dict(ast.iter_fields(stub)), "body": body})  # a copy of the stub with that body
        statements = [node for node in statements if node not in body]
    else:
        raise NoFunction(f"the answer does not define {stub.name}")
    function.decorator_list = stub.decorator_list
    if ast.get_docstring(stub) is not None:  # a method may have none of its own, and inherit it
        function.body = [stub.body[0], *function.body[_index_after_docstring(function) :]]
    siblings = (classes[-1] if classes else module).body
    position = siblings.index(stub)
    siblings[position] = function
    members = []  # if the function is a method, the answer may bring further members for its class
    if classes:
        members = answer_classes[-1].body if answer_classes else [node for node in statements if _is_method(node)]
    existing = _bound_names(siblings)
    added_members = [node for node in members if _bound_names([node]) - existing]
    siblings[position:position] = added_members
    rest = [node for node in statements if node is not function and node not in members]
    anchor = classes[0] if classes else function
    _add_dependencies(module, anchor, dependents=[function, *added_members], candidates=rest)
    return function


def _find_definition(
    statements: list[ast.stmt], classes: list[ast.ClassDef], stub: Function
) -> tuple[list[ast.ClassDef], Function] | None:
    """The answer's definition of the function, with its enclosing classes. If several fit equally well, the last."""

    def match_quality(found: tuple[list[ast.ClassDef], Function]) -> tuple[bool, ...]:
        path, node = found
        return (
            "overload" not in _names_in(node.decorator_list),
            [outer.name for outer in path] == [outer.name for outer in classes],
            not path,  # or else a function outside any class
            _names_in(node.decorator_list) == _names_in(stub.decorator_list),  # a property has several functions
        )

    same_named = [(path, node) for path, node in _functions(statements) if node.name == stub.name]
    return max(reversed(same_named), key=match_quality, default=None)


def _as_bare_body(parsed: list[ast.stmt], stub: Function) -> list[ast.stmt]:
    """The statements of the answer if it is only the function's body; otherwise an empty list."""
    indented_statements = _unwrap_indented(parsed[0]) if parsed else []
    body = indented_statements or parsed
    plain = [node for node in body if not isinstance(node, (*_DEFINITIONS, *_IMPORTS))]
    returns = any(isinstance(part, (ast.Return, ast.Yield, ast.YieldFrom)) for node in plain for part in ast.walk(node))
    # A function that changes its arguments returns nothing.
    has_definitions = any(isinstance(node, _DEFINITIONS) for node in body)
    uses_arguments = not has_definitions and _names_in(plain) & _names_in([stub.args])
    return body if returns or uses_arguments or (plain and indented_statements) else []


def _add_dependencies(
    module: ast.Module, anchor: ast.stmt, dependents: list[ast.stmt], candidates: list[ast.stmt]
) -> None:
    """Add to `module` the imports and helpers of an answer (`candidates`) that its function (`dependents`) uses.

    `anchor` is the top-level statement that is or contains the function.
    """
    existing = _bound_names(module.body)
    existing_imports = {ast.dump(node) for node in _one_import_per_name(module.body)}
    candidates = [node for node in _one_import_per_name(candidates) if ast.dump(node) not in existing_imports]
    imports = [node for node in candidates if isinstance(node, _IMPORTS)]
    others = [node for node in candidates if node not in imports and not _bound_names([node]) & existing]
    kept = _dependencies(others, dependents, existing)
    for node in imports:
        name = _bound_names([node])
        if isinstance(node, ast.ImportFrom) and node.module == "__future__":
            module.body.insert(_index_after_docstring(module), node)
        elif name & existing:  # the file has its own meaning of the name, so import inside the functions that use it
            vars(node).pop("is_lazy", None)  # only the top level may have lazy imports
            for _, function in _functions([*dependents, *kept]):
                if name & _names_in(function.body) - _names_in([function.args]):
                    function.body.insert(_index_after_docstring(function), node)
        elif name & {"*", *_names_in([*dependents, *kept])}:  # a star import, or a name that is used
            module.body.insert(module.body.index(anchor), node)
    # Helpers go before the function. One that needs a later name as soon as it runs (TABLE = f(3)) goes to the end.
    names_bound_later = _bound_names(module.body[module.body.index(anchor) :])
    for statement in kept:
        if isinstance(statement, FUNCTIONS) or not _names_in([statement]) & names_bound_later:
            module.body.insert(module.body.index(anchor), statement)
        else:
            module.body.append(statement)
            names_bound_later |= _bound_names([statement])


def _dependencies(candidates: list[ast.stmt], dependents: list[ast.stmt], existing: set[str]) -> list[ast.stmt]:
    """The statements among `candidates` that the answer's function (`dependents`) needs, in their order.

    They define a name that it uses, or later fill such a name, as in ``table[0] = 1``.
    """
    function_name = _bound_names(dependents[:1])  # "print(f(table))" uses a kept name, but is only an example
    names = [(node, _bound_names([node]), _names_in([node])) for node in candidates]
    kept: list[ast.stmt] = []
    while True:
        used, defined = _names_in([*dependents, *kept]) - existing, _bound_names(kept)
        selected = [
            node
            for node, binds, uses in names
            if (binds & used or (uses & defined and not uses & function_name)) and not is_main_guard(node)
        ]
        if selected == kept:
            return kept
        kept = selected


def _functions(statements: Iterable[ast.stmt]) -> Iterator[tuple[list[ast.ClassDef], Function]]:
    for node in statements:
        if isinstance(node, FUNCTIONS):
            yield [], node
        elif isinstance(node, ast.ClassDef):
            yield from (([node, *path], function) for path, function in _functions(node.body))


def _one_import_per_name(statements: Iterable[ast.stmt]) -> Iterator[ast.stmt]:
    for node in statements:
        if isinstance(node, _IMPORTS):
            for alias in node.names:
                single = copy.copy(node)  # which keeps a lazy import lazy
                single.names = [alias]
                yield single
        else:
            yield node


def _bound_names(nodes: Iterable[ast.AST]) -> set[str]:
    """The names that statements bind in their own scope when they run."""
    names = set()
    for node in nodes:
        if isinstance(node, _DEFINITIONS):
            names.add(node.name)
        elif isinstance(node, ast.alias):
            names.add(node.asname or node.name.partition(".")[0])
        elif isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store):
            names.add(node.id)
        elif isinstance(node, ast.If) and "TYPE_CHECKING" in _names_in([node.test]):
            names |= _bound_names(node.orelse)
        elif isinstance(node, ast.For):  # two loops may have the same variable
            names |= _bound_names(node.body)
        elif not isinstance(node, (ast.comprehension, ast.Lambda)):
            names |= _bound_names(ast.iter_child_nodes(node))
    return names


def _names_in(nodes: Iterable[ast.AST]) -> set[str]:
    """The names of all variables, parameters and attributes in these nodes."""
    fields = {ast.Name: "id", ast.arg: "arg", ast.Attribute: "attr"}
    return {getattr(part, fields[type(part)]) for node in nodes for part in ast.walk(node) if type(part) in fields}


def _index_after_docstring(node: ast.Module | Function) -> int:
    return 0 if ast.get_docstring(node) is None else 1


def _unwrap_indented(node: ast.stmt) -> list[ast.stmt]:
    return node.body if isinstance(node, ast.If) and _names_in([node.test]) == {_INDENTED} else []


def _is_method(node: ast.stmt) -> bool:
    return isinstance(node, FUNCTIONS) and bool(_names_in([*node.args.args[:1], *node.decorator_list]) & _METHOD_HINTS)
