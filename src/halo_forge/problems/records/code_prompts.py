"""Detects whether a prompt is source code, and in which language, if the problem file does not say.

An unclear prompt is treated as a natural-language request.
"""

from __future__ import annotations

import ast
import re
import warnings
from pathlib import PurePosixPath

from halo_forge._util import python_syntax
from halo_forge.answers.extract.code import Code
from halo_forge.answers.extract.syntax import CERTAIN_CODE
from halo_forge.problems.records.fields import is_prose
from halo_forge.types import JSONObject
from halo_forge.types.languages import (
    LANGUAGE_BY_EXTENSION,
    NAMES,
    Language,
    name_pattern,
    named_languages,
    other_name_pattern,
)

_MAX_CHARACTERS = 200_000  # longer prompts are not parsed
_FUNCTION_NODES = (ast.FunctionDef, ast.AsyncFunctionDef)
# A line that only Python has: "def f(", "class A(B):", "from a import b", "import numpy as np"
_PYTHON_LINE = re.compile(
    r"^(?:(?:async )?def \w+[(\[]|class \w+(?:\[.*\])?(?:\(.*\))?:\s*$"
    r"|from [\w.]+ import |import [\w.]+(?: as \w+|, .*)?\s*$)",
    re.MULTILINE,
)
_MENTIONS_CPP = re.compile(r"#\s*include|\bc\+\+|\bcpp\b", re.IGNORECASE)  # as in "translate this to C++"
_NAME = name_pattern()
_PROGRAM = r"(?:program|script|function|class|method|code|solution)"
_REQUESTED_LANGUAGE = re.compile(  # "a Python 3 program", "in Rust". C and Go may also be a variable and a verb.
    rf"\b({_NAME}|C|Go) ?3? {_PROGRAM}\b|\b(?i:in|into|to|using|use) ({_NAME})(?![a-z])"
    rf"|(?:\b{_PROGRAM} (?:in|to)|^In|^Using) (C|Go)(?![\w#+])",
    re.MULTILINE,
)
_REQUEST = r"\b(?i:write|create|implement|define|complete|solve)"
_QUERY = r"query(?= (?:that|which|to|for)\b|[.,:])"  # not "a SQL query parser"
_REQUESTED_UNKNOWN_LANGUAGE = re.compile(  # "Write a Ruby program", "Write a function in Ruby", "In Ruby, write"
    rf"{_REQUEST} an? ({other_name_pattern()}) (?:{_PROGRAM}\b|{_QUERY})"
    rf"|{_REQUEST} (?:(?:\w+ ){{1,2}}{_PROGRAM}|it|this) in ({other_name_pattern()})(?![\w'])"
    rf"|^(?:In|Using) ({other_name_pattern()}),? {_REQUEST}",
    re.MULTILINE,
)
_JAVASCRIPT_TESTS = re.compile(  # an import of node's test modules, node's assertions, or a test of jest or mocha
    r"""(?:from |require\()['"](?:node:test|(?:node:)?assert(?:/strict)?|@jest/globals)['"]"""
    r"|\bassert\.(?:deepStrict|strict|deep)Equal\("
    r"""|^[ \t]*(?:describe|it|test)\(['"`].*(?:=>|\bfunction\b)""",
    re.MULTILINE,
)
_FENCED_BLOCK = re.compile(r"^```[^\n]*\n(.*?)^```", re.MULTILINE | re.DOTALL)


def parse_python(source: str) -> ast.Module | None:
    """The syntax tree of Python source; ``None`` if it cannot be parsed."""
    try:
        with warnings.catch_warnings(action="ignore"):  # about invalid escape sequences
            return python_syntax.parse(source)
    except (SyntaxError, ValueError, RecursionError, MemoryError):
        return None


def language_of_tests(tests: str, prompt: str) -> tuple[Language, bool]:
    """The language of test code, and whether the code itself shows it."""
    if re.search(r"(?m)^(?:def |assert [^;\n]*$)", tests):  # most show it in a line, which saves parsing them
        return Language.PYTHON, True

    requested = requested_language(prompt)
    if (tree := parse_python(tests)) is None:
        return requested or (Language.JAVASCRIPT if _JAVASCRIPT_TESTS.search(tests) else Language.PYTHON), False

    # A line such as ``assert(f(1) == 2)`` is valid in several languages.
    named = named_languages(prompt)
    are_calls = all(isinstance(statement, ast.Assert | ast.Expr) for statement in tree.body)
    if not are_calls or not named or Language.PYTHON.info.title in named:
        return Language.PYTHON, True
    return requested if requested in (Language.JAVASCRIPT, Language.TYPESCRIPT) else Language.PYTHON, False


def language_of_code(prompt: str, row: JSONObject) -> Language | None:
    """The language of a prompt that is source code; ``None`` if it is prose, or does not show its language."""
    if is_prose(prompt):
        return None
    match row:
        case {"metadata": {"file": str(path)}}:  # CrossCodeEval names the file that the prompt is the start of
            return LANGUAGE_BY_EXTENSION.get(PurePosixPath(path).suffix.removeprefix("."))
    return Language.PYTHON if _PYTHON_LINE.search(prompt) and not _MENTIONS_CPP.search(prompt) else None


def requested_language(prompt: str) -> Language | None:
    """The language that a prompt asks for; ``None`` if it names none, or several."""
    named = {NAMES["".join(groups).lower()] for groups in _REQUESTED_LANGUAGE.findall(prompt[:_MAX_CHARACTERS])}
    if re.search(r"(?i)\bc\+\+|\bcpp\b", prompt):
        named.add(Language.CPP)
    return named.pop() if len(named) == 1 else None


def requested_unknown_language(prompt: str) -> str | None:
    """The name of a language without a judge, if a prompt asks for it and names no other."""
    found = _REQUESTED_UNKNOWN_LANGUAGE.search(prompt[:_MAX_CHARACTERS])
    if found is None or re.search(rf"\b{_NAME}", prompt) or requested_language(prompt) is not None:
        return None
    return found[1] or found[2] or found[3]


def ends_in_empty_function(prompt: str, language: Language, entry_point: str | None) -> bool:
    """Whether a prompt is code whose last function has no body yet.

    A finished function does not count. Its prompt asks for something else, such as a fix, and an answer must not pass
    with the prompt's version.
    """
    if is_prose(prompt):
        return False
    if language is not Language.PYTHON:
        return prompt.rstrip().endswith("{")
    function = _last_function(prompt)
    return function is not None and entry_point in (None, function.name) and all(map(_is_placeholder, function.body))


def open_function_name(prompt: str, language: Language) -> str | None:
    """The name of the function in which a prompt ends; ``None`` if it ends otherwise."""
    if language is Language.PYTHON:
        function = _last_function(prompt)
        return None if function is None else function.name
    code = Code(prompt[-_MAX_CHARACTERS:], language)
    return code.last_defined(code.defined) if code.masked.rstrip().endswith("{") else None


def _is_placeholder(statement: ast.stmt) -> bool:
    """Whether a statement does nothing: ``pass``, ``...`` or a docstring."""
    return isinstance(statement, ast.Pass) or (
        isinstance(statement, ast.Expr) and isinstance(statement.value, ast.Constant)
    )


def _last_function(prompt: str) -> ast.FunctionDef | ast.AsyncFunctionDef | None:
    """The function or method with which a Python prompt ends; ``None`` if it ends otherwise, or is not Python."""
    if len(prompt) > _MAX_CHARACTERS or "def " not in prompt:
        return None
    for end in ("", "\n    pass\n", "\n        pass\n"):  # a bare signature parses only once it has a body
        if (tree := parse_python(prompt + end)) is None:
            continue
        last = tree.body[-1] if tree.body else None
        if isinstance(last, ast.ClassDef):
            last = last.body[-1]
        return last if isinstance(last, _FUNCTION_NODES) else None
    return None


def code_in_message(message: str, language: Language, entry_point: str | None) -> str | None:
    """The code that a chat message asks to complete: a code block of it, or all of it; ``None`` if it has none.

    Unfenced Python code may have instructions before it. If it ends with a docstring, they may also come after it.
    """
    message = message[:_MAX_CHARACTERS]
    candidates = [*reversed(_FENCED_BLOCK.findall(message)), message]
    if language is Language.PYTHON and (first_line := _PYTHON_LINE.search(message)):
        from_code = message[first_line.start() :]
        up_to_last_docstring = ("".join(from_code.rpartition(quotes)[:2]) + "\n" for quotes in ('"""', "'''"))
        candidates += [from_code, *up_to_last_docstring]
    return next((code for code in candidates if ends_in_empty_function(code, language, entry_point)), None)


def code_at_end(prompt: str, language: Language) -> str | None:
    """The unfinished code with which a prompt ends, after a task in words; ``None`` if it ends otherwise."""
    tail = re.split(r"```.*\n", prompt[-_MAX_CHARACTERS:])[-1]
    first_line = CERTAIN_CODE[language.info.syntax].search(tail)
    candidates = [tail] if first_line is None else [tail, tail[first_line.start() :]]
    return next((code for code in candidates if ends_in_empty_function(code, language, None)), None)
