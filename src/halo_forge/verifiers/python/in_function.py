"""Moves a program into a function, as LiveCodeBench's judge does. Its loops run up to four times as fast there.

The move can break a right program, so only one that has run out of time is judged again in this form.
"""

from __future__ import annotations

import ast

from halo_forge._util import python_syntax

_LOOPS = (ast.For, ast.While, ast.comprehension)
_FRAME = "def _whole_program():\n    pass\n_whole_program()"


def in_function(source: str) -> str | None:
    """The program with local variables instead of global ones; ``None`` if it has no loop that gains from that."""
    try:
        tree = python_syntax.parse(source)
        top_level = (node for node in tree.body if not isinstance(node, ast.FunctionDef | ast.ClassDef))
        if not any(isinstance(node, _LOOPS) for statement in top_level for node in ast.walk(statement)):
            return None

        imports = [node for node in tree.body if isinstance(node, ast.Import | ast.ImportFrom)]
        shared = sorted({name for node in ast.walk(tree) if isinstance(node, ast.Global) for name in node.names})
        function, call = python_syntax.parse(_FRAME).body
        assert isinstance(function, ast.FunctionDef)
        rest = [node for node in tree.body if node not in imports and not isinstance(node, ast.Global)]
        function.body = [ast.Global(shared), *rest] if shared else rest
        return ast.unparse(ast.Module([*imports, function, call], []))
    except (SyntaxError, ValueError, RecursionError):  # the sandbox's Python may be newer than ours
        return None
