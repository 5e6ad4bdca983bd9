"""Analyses the syntax tree of a problem's tests for `suite`: finds imports, bound names and the single tests.

For suites that were compiled ahead of time, neither this module nor `ast` is imported in the sandbox. `ast` is large,
and forks inherit everything that their zygote has imported.

Each test of an assertion suite is wrapped so that it can fail on its own. A test is an asserting top-level statement
of the suite or of its function ``check``. That means an ``assert`` or ``raise AssertionError``, a compound statement
that contains one, or a call of one of the suite's functions or classes that contains one, directly or through further
calls. Each test is put into a ``try``, which leaves names, ``return``, line numbers and messages unchanged.

Limits. ``check`` is not split into tests if the suite does anything with it except call it at the top level. A loop
over cases is one test.
"""

from __future__ import annotations

import ast
import functools
from collections.abc import Container, Iterable, Iterator
from typing import Any

from .source import CHECK, ENDED, FAILED, SOLUTION_MODULE

_DEFINITIONS = (ast.FunctionDef, ast.AsyncFunctionDef, ast.ClassDef)
# Common names of the parameter through which a test gets the function under test, which is called `candidate` below.
_CANDIDATE_NAMES = ("candidate", "f", "fn", "func", "function", "solution")


def nodes_of(tree: ast.AST) -> list[ast.AST]:
    """A node and all nodes below it except constants and operators, in no particular order.

    `ast.walk` takes longer than parsing does, and most nodes of a suite are constants.
    """
    nodes = [tree]
    for node in nodes:  # the loop appends to this list
        for name in _fields(type(node)):  # type: ignore[arg-type]  # all classes are hashable
            value = getattr(node, name, None)
            if type(value) is list:
                nodes += [part for part in value if type(part) is not ast.Constant and isinstance(part, ast.AST)]
            elif type(value) is not ast.Constant and isinstance(value, ast.AST):
                nodes.append(value)
    return nodes


@functools.cache
def _fields(kind: type[ast.AST]) -> tuple[str, ...]:
    """The fields of a syntax node class that `nodes_of` descends into: not operators, contexts or identifiers."""
    return () if kind is ast.Name else tuple(name for name in kind._fields if name not in ("ctx", "op", "ops"))


def imported_modules(node: ast.AST) -> Iterator[str]:
    """The top-level modules that code requires."""
    for child in _statements(node):
        if isinstance(child, ast.Import):
            yield from (alias.name.partition(".")[0] for alias in child.names)
        elif isinstance(child, ast.ImportFrom) and child.module is not None:
            yield child.module.partition(".")[0]
        elif not isinstance(child, ast.Try):  # imports in a ``try`` may be optional
            yield from imported_modules(child)


def _statements(node: ast.AST) -> Iterator[ast.AST]:
    """The statements, handlers and cases directly within a node. Expressions, most of a suite, contain none."""
    for name in ("body", "orelse", "finalbody", "handlers", "cases"):
        children = getattr(node, name, ())
        if isinstance(children, list):  # the body of a lambda is an expression
            yield from children


def top_level_imports(tree: ast.Module) -> ast.Module:
    """The unconditional top-level imports of a module, except those of the solution."""
    imports = [node for node in tree.body if isinstance(node, (ast.Import, ast.ImportFrom))]
    return ast.Module([node for node in imports if SOLUTION_MODULE not in imported_modules(ast.Module([node], []))], [])


def uncalled_tests(
    tree: ast.Module, nodes: list[ast.AST]
) -> list[ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef]:
    """The definitions that a framework would collect as tests, and that nothing in the suite uses."""
    guarded_ids = {id(node) for statement in tree.body if is_main_guard(statement) for node in nodes_of(statement)}
    used = {node.id for node in nodes if isinstance(node, ast.Name) and id(node) not in guarded_ids}
    classes = (node for node in tree.body if isinstance(node, ast.ClassDef) and not is_test_case(node))
    mixins = {node.name for node in classes if any(map(_is_test, node.body))}
    tests = [node for node in tree.body if isinstance(node, _DEFINITIONS) and _is_test(node, mixins)]
    # To name a test case is not to run it, and a runner that the suite starts itself raises nothing for a failure.
    return [test for test in tests if test.name not in used or is_test_case(test)]


def _is_test(node: ast.stmt, mixins: Container[str] = ()) -> bool:
    if isinstance(node, ast.ClassDef):
        inherits_tests = any(ast.unparse(base) in mixins for base in node.bases)
        has_test_methods = inherits_tests or any(map(_is_test, node.body))
        return (node.name.startswith("Test") or is_test_case(node)) and has_test_methods
    return isinstance(node, _DEFINITIONS) and node.name.startswith("test")


def is_test_case(node: ast.AST) -> bool:
    """Whether a node defines a test case of unittest."""
    return isinstance(node, ast.ClassDef) and any(ast.unparse(base).endswith("TestCase") for base in node.bases)


def call_source(test: ast.stmt, candidate: str | None) -> str | None:
    """The source code that calls a test function; ``None`` if only a test framework can run it."""
    if not isinstance(test, ast.FunctionDef) or test.decorator_list:
        return None
    required = [arg.arg for arg in test.args.args[: len(test.args.args) - len(test.args.defaults)]]
    if not required:
        return f"{test.name}()"
    takes_candidate = candidate is not None and len(required) == 1 and required[0] in (*_CANDIDATE_NAMES, candidate)
    return f"{test.name}({candidate})" if takes_candidate else None


def add_missing_calls(tree: ast.Module, nodes: list[ast.AST], candidate: str | None) -> list[ast.AST]:
    """Append calls of ``check`` and of test functions that nothing calls; returns the nodes that were added.

    The statements under ``if __name__ == "__main__"`` move to the top level if they have further tests, or if the suite
    would otherwise test nothing.
    """
    calls = [call_source(test, candidate) for test in uncalled_tests(tree, nodes) if test.name != candidate]
    # HumanEval's tests define check(candidate), and leave the call to the harness.
    if candidate is not None and candidate != CHECK and CHECK in bound_names(tree.body) and not _calls_check(tree):
        calls.append(f"{CHECK}({candidate})")
    added = ast.parse("\n".join(_with_result_checked(call, tree) for call in calls if call))
    ast.increment_lineno(added, (tree.body[-1].end_lineno or 0) if tree.body else 0)  # past the end: no line to quote
    tree.body += added.body

    called = {call.partition("(")[0] for call in calls if call}
    guarded = [part for node in tree.body if is_main_guard(node) for part in _guard_body(node, called)]
    if guarded and (not (called or has_tests(tree)) or _has_test(guarded, _asserting_names(tree) - called)):
        tree.body = [node for node in tree.body if not is_main_guard(node)] + guarded  # last, because they may exit
    return nodes_of(added)


def _with_result_checked(call: str, tree: ast.Module) -> str:
    """The call of a test function, as an assertion if the function returns its result instead of asserting it."""
    name = call.partition("(")[0]
    for function in tree.body:
        if isinstance(function, ast.FunctionDef) and function.name == name and returns_result(function):
            return f"assert {call} is not False, '{name} returned False'"
    return call


def returns_result(function: ast.FunctionDef) -> bool:
    """Whether a test function returns a value, and asserts nothing."""
    if any(_contains_assertion(statement, ()) for statement in function.body):
        return False
    statements = (node for node in function.body if not isinstance(node, _DEFINITIONS))
    return any(isinstance(node, ast.Return) and node.value for part in statements for node in nodes_of(part))


def _guard_body(guard: Any, called: Container[str]) -> list[ast.stmt]:
    """The statements of a main guard, except those that start tests which are run anyway."""
    repeats = [node for node in guard.body if isinstance(node, ast.Expr) and _is_call_of(node.value, called)]
    return [node for node in guard.body if node not in repeats and not starts_framework(node)]


def _calls_check(tree: ast.Module) -> bool:
    return any(isinstance(node, ast.Expr) and _is_call_of(node.value, {CHECK}) for node in tree.body)


def has_tests(tree: ast.Module) -> bool:
    """Whether executing a suite executes a test."""
    return _has_test(tree.body, _asserting_names(tree))


def _has_test(statements: list[ast.stmt], asserters: Container[str]) -> bool:
    return any(_is_test_statement(node, asserters) for node in statements)


def _is_test_statement(node: ast.stmt, asserters: Container[str]) -> bool:
    return not isinstance(node, _DEFINITIONS) and not is_main_guard(node) and _contains_assertion(node, asserters)


def wrap_tests(tree: ast.Module, nodes: list[ast.AST]) -> int:
    """Wrap each test so that it can fail without ending the suite, and count them. `nodes` is ``nodes_of(tree)``."""
    asserters = _asserting_names(tree)
    owners: list[ast.Module | ast.FunctionDef] = [tree]
    check = _splittable_check(tree, nodes)
    if check is not None:
        asserters.discard(CHECK)  # its statements are counted instead
        owners.append(check)
    count = 0
    for owner in owners:
        for position, statement in enumerate(owner.body):
            if _is_test_statement(statement, asserters):
                owner.body[position] = _wrap_in_try(statement, count)
                count += 1
    return count


def _asserting_names(tree: ast.Module) -> set[str]:
    """The names of the suite's functions and classes that assert."""
    defined = {node.name: node for node in tree.body if isinstance(node, _DEFINITIONS)}
    names = {name for name, node in defined.items() if _contains_assertion(node, ())}
    uses = {name: {n.id for n in nodes_of(defined[name]) if isinstance(n, ast.Name)} for name in defined.keys() - names}
    while new_names := {name for name in uses.keys() - names if uses[name] & names}:  # add indirect users
        names |= new_names
    return names


def _splittable_check(tree: ast.Module, nodes: list[ast.AST]) -> ast.FunctionDef | None:
    """The suite's function ``check``, if every use of it is a call at the top level."""
    definitions = [node for node in tree.body if isinstance(node, ast.FunctionDef) and node.name == CHECK]
    calls = sum(isinstance(node, ast.Expr) and _is_call_of(node.value, {CHECK}) for node in tree.body)
    if not definitions or not calls:
        return None
    uses = sum(isinstance(node, ast.Name) and node.id == CHECK for node in nodes)
    return definitions[-1] if uses == calls else None


def _contains_assertion(node: ast.AST, asserters: Container[str]) -> bool:
    return isinstance(node, ast.Assert) or any(
        isinstance(part, ast.Assert) or _raises_assertion_error(part) or _is_call_of(part, asserters)
        for part in nodes_of(node)
    )


def _raises_assertion_error(node: ast.AST) -> bool:
    raised = node.exc if isinstance(node, ast.Raise) else None
    kind = raised.func if isinstance(raised, ast.Call) else raised
    return isinstance(kind, ast.Name) and kind.id == "AssertionError"


def _is_call_of(node: ast.AST, names: Container[str]) -> bool:
    return isinstance(node, ast.Call) and isinstance(node.func, ast.Name) and node.func.id in names


def is_main_guard(statement: ast.stmt) -> bool:
    """Whether a statement is ``if __name__ == "__main__"``. That condition is false in a suite."""
    return isinstance(statement, ast.If) and any(
        isinstance(part, ast.Name) and part.id == "__name__" for part in ast.walk(statement.test)
    )


def _wrap_in_try(statement: ast.stmt, number: int) -> ast.stmt:
    """The tree of ``try: statement``, ``except: FAILED(number)``, ``finally: ENDED(number)``."""
    position = {"lineno": statement.lineno, "col_offset": statement.col_offset}
    failed = ast.ExceptHandler(None, None, _callback_statement(FAILED, number, position), **position)
    return ast.Try([statement], [failed], [], _callback_statement(ENDED, number, position), **position)


def _callback_statement(name: str, number: int, position: dict[str, int]) -> list[ast.stmt]:
    call = ast.Call(ast.Name(name, ast.Load(), **position), [ast.Constant(number, None, **position)], [], **position)
    return [ast.Expr(call, **position)]


def bound_names(nodes: Iterable[ast.AST]) -> set[str]:
    """The names that code binds, except within functions and classes and by imports from ``solution``."""
    names: set[str] = set()
    for node in nodes:
        if isinstance(node, _DEFINITIONS):
            names.add(node.name)
        elif isinstance(node, (ast.Import, ast.ImportFrom)):
            if getattr(node, "module", None) != SOLUTION_MODULE:
                names |= {(alias.asname or alias.name).partition(".")[0] for alias in node.names}
        elif isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store):
            names.add(node.id)
        elif not isinstance(node, (ast.Lambda, ast.Assert)):  # assertions are most of a suite
            names |= bound_names(ast.iter_child_nodes(node))
    return names


def starts_framework(node: ast.stmt) -> bool:
    """Whether a top-level statement is ``unittest.main()`` or ``pytest.main()``."""
    call = node.value if isinstance(node, ast.Expr) else None
    function = call.func if isinstance(call, ast.Call) else None
    return (
        isinstance(function, ast.Attribute)
        and function.attr == "main"
        and isinstance(function.value, ast.Name)
        and function.value.id in ("unittest", "pytest")
    )
