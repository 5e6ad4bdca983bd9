"""Compiles a model's Python answer in the sandbox, either a whole program or the rest of the prompt's function.

The *prelude* is the prompt's code without that function: its imports and helpers, which a whole answer may rely on.
"""

from __future__ import annotations

import contextlib
import marshal
from collections.abc import Iterator
from types import CodeType
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    import ast

SOLUTION_MODULE = "solution"
SOLUTION_FILE, PREAMBLE_FILE = "solution.py", "preamble.py"
CHECK = "check"  # the function of a suite that tests the function passed to it
ENDED, FAILED = "<ended>", "<failed>"  # callbacks that get a test's number; programs can't define such names
UNPARSABLE = (SyntaxError, ValueError, RecursionError, MemoryError, OverflowError)  # what `compile` raises
_BYTES_ENCODING = "latin-1"  # to carry bytes as text
# Line starts that do not continue the prompt's function.
_TOP_LEVEL_STARTS = ("def ", "async def ", "class ", "import ", "from ", "lazy import ", "lazy from ", "@", "#")


def compile_solution(code: str, prompt: str | None, prelude: str, form: str, entry_point: str | None) -> list[CodeType]:
    """The code objects of a solution, in the order of their execution.

    Args:
        prompt: the start of the program, if the prompt is code.
        prelude: the code of the prompt without the function; see `encode_prelude`.
        form: ``completion``, the continuation of the prompt; ``solution``, a program or the body of the function; or
            ``program``, which is compiled exactly as it is.

    Raises one of `UNPARSABLE` if the code is not valid Python.
    """
    if prompt is not None and form == "completion":
        return [compile_completion(prompt, code)[0]]
    code = code.removeprefix("\ufeff")
    if prompt is None or form == "program":
        return [_compile(code)]
    standalone_code = None
    with contextlib.suppress(SyntaxError):
        standalone_code = _compile(code)
    if not _code_defines(standalone_code, entry_point) and not _source_defines(code, entry_point):
        with contextlib.suppress(SyntaxError):  # the answer may be only the body
            return [compile_completion(prompt, code)[0]]
    preceding: list[CodeType] = marshal.loads(prelude.encode(_BYTES_ENCODING))
    return [*preceding, _compile(code) if standalone_code is None else standalone_code]


def prompt_prelude(prompt: str, entry_point: str | None) -> ast.Module:
    """The imports and helper functions of a prompt that is code, without the function to be written."""
    import ast  # imported late, to keep this large module out of the zygote

    for end in ("\n    pass\n", "\n        pass\n", ""):  # the missing body of a function, of a method, or none
        with contextlib.suppress(SyntaxError):
            tree = ast.parse(prompt + end)
            if entry_point is not None:
                tree.body = [node for node in tree.body if getattr(node, "name", None) != entry_point]
            return tree
    return ast.Module([], [])


def encode_prelude(codes: list[CodeType], prompt: str | None, form: str) -> str:
    """The prelude encoded as text for `compile_solution`; empty if none is needed."""
    return "" if prompt is None or form != "solution" else marshal.dumps(codes).decode(_BYTES_ENCODING)


def referenced_names(code: CodeType) -> frozenset[str]:
    """Every name that may be looked up by code, including its functions and classes."""
    return frozenset(name for part in _nested_codes(code) for name in part.co_names)


def _compile(text: str) -> CodeType:
    return compile(text, SOLUTION_FILE, "exec", dont_inherit=True)


def compile_completion(prompt: str, code: str) -> tuple[CodeType, ast.Module | None]:
    """The code object of a prompt and its continuation, and its syntax tree if the indentation had to be repaired.

    Tools strip white space from texts, so the function's body may have lost its indentation. Raises SyntaxError if it
    is not valid Python with any indentation.
    """
    try:
        joined_code = _compile(prompt + code)
    except SyntaxError:
        body = _compile_as_body(prompt, code)
        if body is None:
            raise
        return body
    if not code or code[0].isspace() or code.startswith(_TOP_LEVEL_STARTS):
        return joined_code, None
    # An unindented "print(x)" compiles after a function that has only a docstring, but is probably meant as its body.
    return _compile_as_body(prompt, code, only_docstring=True) or (joined_code, None)


def _compile_as_body(prompt: str, code: str, *, only_docstring: bool = False) -> tuple[CodeType, ast.Module] | None:
    """The prompt's code, with `code` as the rest of its last function; ``None`` if that is not possible.

    With `only_docstring`, the result is also ``None`` if the function already has more than a docstring.
    """
    import ast

    last_line = prompt.rstrip().rpartition("\n")[2]
    body_indent = _indentation(last_line) + ("    " if last_line.endswith(":") else "")
    try:
        tree = ast.parse(f"{prompt}\n{body_indent}pass\n")
    except SyntaxError:
        return None
    function = _last_function(tree)
    if function is None:
        return None
    preceding, top_level_statements = function.body[:-1], tree.body  # `preceding` is the body without our ``pass``
    docstring_count = 0 if ast.get_docstring(function) is None else 1
    if only_docstring and len(preceding) > docstring_count:
        return None
    later_lines = [line for line in code.lstrip().split("\n")[1:] if line.strip()]
    other_indents = filter(None, map(_indentation, later_lines))
    # The first line may have lost its indentation, so guess it. ``if 1:`` lets indented code parse.
    indent_guesses = (min(other_indents, key=len, default=body_indent), body_indent)
    reindented = [f"if 1:\n{indent}{code.lstrip()}" for indent in indent_guesses]
    # Join the trees, not the texts: indenting the text would also change strings that span lines.
    for text in (code, *reindented, f"if 1:\n{code}"):
        with contextlib.suppress(SyntaxError):
            body = ast.parse(text).body
            if text is not code and isinstance(body[0], ast.If):
                # What is inside our ``if 1:`` is the function's body. Unindented code after it stays at the top level.
                tree.body, body = top_level_statements + body[1:], body[0].body
            elif body and isinstance(body[0], ast.Return):
                # A body of one line has no indentation left, but what it needs after its ``return`` is not part of it.
                kinds = (ast.FunctionDef, ast.ClassDef, ast.Import, ast.ImportFrom)
                tree.body, body = top_level_statements + [node for node in body if isinstance(node, kinds)], body[:1]
            if body:
                function.body = preceding + body
                return compile(tree, SOLUTION_FILE, "exec", dont_inherit=True), tree
    return None


def _indentation(line: str) -> str:
    return line[: len(line) - len(line.lstrip())]


def _last_function(tree: ast.Module) -> ast.FunctionDef | ast.AsyncFunctionDef | None:
    """The function whose last statement, ``pass``, also ends the module; ``None`` if there is none."""
    import ast

    block: Any = tree
    while isinstance(getattr(block, "body", None), list) and not isinstance(block.body[-1], ast.Pass):
        block = block.body[-1]
    return block if isinstance(block, (ast.FunctionDef, ast.AsyncFunctionDef)) else None


def _source_defines(code: str, entry_point: str | None) -> bool:
    import ast

    try:
        tree = ast.parse(code)
    except SyntaxError:
        return False
    return entry_point is None or any(getattr(node, "name", None) == entry_point for node in ast.walk(tree))


def _code_defines(code: CodeType | None, name: str | None) -> bool:
    """Whether code has a function or class of that name. If not, the syntax tree may still have one."""
    if code is None:
        return False
    return name is None or any(part.co_name == name for part in _nested_codes(code))


def _nested_codes(code: CodeType) -> Iterator[CodeType]:
    """A code object, followed by those of the functions and classes in it."""
    yield code
    for constant in code.co_consts:
        if isinstance(constant, type(code)):
            yield from _nested_codes(constant)
