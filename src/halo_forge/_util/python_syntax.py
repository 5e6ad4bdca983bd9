"""Parses Python in one thread at a time. Use this instead of `ast.parse` and `ast.literal_eval`.

Early releases of CPython 3.12 count the depth of a new tree in one variable for all threads.
If a garbage collection lets another thread parse meanwhile, they raise "SystemError: AST constructor
recursion depth mismatch".
"""

import ast
import threading
from typing import Any

PARSER_LOCK = threading.RLock()
"""Hold it while calling code of the sandbox that parses, which cannot import this module."""


def parse(source: str | bytes, filename: str = "<unknown>") -> ast.Module:
    with PARSER_LOCK:
        return ast.parse(source, filename)


def literal_eval(source: str | ast.expr) -> Any:
    with PARSER_LOCK:
        return ast.literal_eval(source)
