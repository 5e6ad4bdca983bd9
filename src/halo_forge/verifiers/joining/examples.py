"""Removes an answer's own examples in the languages whose programs have no ``main``: JavaScript, TypeScript and PHP."""

from __future__ import annotations

import re

from halo_forge.answers.declarations import Declaration, declarations, identifiers, remove_declarations
from halo_forge.answers.lexer import Lexer
from halo_forge.verifiers.joining import ProgramParts

_CALL = re.compile(r"(?<![\w$.])([\w$]+)\s*\(")  # "f(", but not "a.f("
# A declaration whose code does not run until it is called: "function f", "class A", "const f = (x) =>".
_LAZY_DECLARATION = re.compile(
    r"\A\s*(?:(?:export|default|declare|abstract|final|async)\s+)*(?:function|class|interface|type|enum|namespace)\b"
    r"|=\s*(?:async\s*)?(?:function\b|class\b|[\w$]+\s*=>|\([^()]*(?:\([^()]*\)[^()]*)*\)\s*(?::[^=]*)?=>)"
)
_PRINTS = re.compile(r"(?:console\.log|echo|print_r|var_dump)\b(?![^;]*;\s*\S)")  # with no statement after it


def without_examples(answer: str, parts: ProgramParts, lexer: Lexer, exit_call: re.Pattern[str]) -> str:
    """An answer without its top-level statements that call the tested function, print or exit.

    Like a ``main`` in other languages, these are examples and tests, which may fail although the function is right.
    """
    statements = declarations(answer, lexer)
    names = {parts.entry_point} if parts.entry_point else identifiers(parts.tests, lexer)
    tested_names = {name for statement in statements for name in statement.names & names}
    callers: dict[str, set[str]] = {}  # name -> the functions and classes that call it
    for statement in statements:
        if _LAZY_DECLARATION.search(statement.head):
            for called in _callees(statement, lexer):
                callers.setdefault(called, set()).update(statement.names)
    # The tested functions, and all that call them directly or indirectly, such as the answer's own runTests().
    test_targets, pending = set(tested_names), list(tested_names)
    while pending:
        new = callers.pop(pending.pop(), set()) - test_targets
        test_targets |= new
        pending += new

    results: set[str] = set()  # variables that hold results of such calls

    def is_example(item: Declaration) -> bool:
        if _LAZY_DECLARATION.search(item.head) or item.names & tested_names:
            return False
        calls_tested_code = not test_targets.isdisjoint(_callees(item, lexer))  # const sum = add(1, 2);
        if calls_tested_code or not results.isdisjoint(identifiers(item.text, lexer)):  # console.log(sum);
            results.update(item.names)
            return True
        return any(pattern.match(item.head.lstrip()) for pattern in (exit_call, _PRINTS))

    return remove_declarations(answer, lexer, is_example)


def _callees(declaration: Declaration, lexer: Lexer) -> set[str]:
    return set(_CALL.findall(lexer.mask_literals(declaration.text, keep_templates=True)))
