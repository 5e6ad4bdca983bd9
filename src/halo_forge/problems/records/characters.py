r"""Replaces the characters of a problem that compilers and tokenizers reject.

JSON can encode NUL and halves of surrogate pairs, as ``\u0000`` and ``\ud800``.

- In string literals of code, they become equivalent escapes of the problem's language. So does a carriage return that
  would end the line.
- In a prompt, they become ``\ufffd``.
- In tests outside a string literal, they make the problem unjudgeable, and `Problem.fault` holds the reason. The same
  holds for half of a surrogate pair in an input or an expected output, where NUL is allowed.
"""

from __future__ import annotations

import re
from dataclasses import replace

from halo_forge.types import Language, Problem, SampleForm

_SURROGATE = re.compile(r"[\ud800-\udfff]")
_INVALID = re.compile(r"[\0\ud800-\udfff]")
_INVALID_IN_CODE = re.compile(r"[\0\ud800-\udfff]|\r(?!\n)")
_REPLACEMENT = "\ufffd"
_RAW_PREFIX = re.compile(r"(?:\b[bB]?[rR][bB]?|@\$?)\Z")  # prefix of a raw string, which has no escapes


def escape_invalid_characters(problem: Problem, location: str) -> Problem:
    """A copy of the problem with invalid characters, such as NUL, escaped or replaced.

    If that breaks its tests, `Problem.fault` is set to a message that starts with `location`.
    """
    codes = (problem.tests, problem.preamble, problem.solution)
    tests, preamble, solution = (None if code is None else _escape_literals(code, problem.language) for code in codes)
    if problem.solution_form is SampleForm.PATCH:
        solution = problem.solution  # git needs its exact bytes
    cases = tuple(
        replace(case, stdin=_replace_surrogates(case.stdin), expected_output=_replace_surrogates(case.expected_output))
        for case in problem.cases
    )
    fault = problem.fault
    if _INVALID.search(f"{tests}{preamble}"):
        fault = f"{location}: the tests hold a NUL character, or half of a surrogate pair, outside of a string"
    elif cases != problem.cases:
        fault = f"{location}: an input or an expected output holds half of a surrogate pair, which is no text"
    prompt = _escape_literals(problem.prompt, problem.language) if problem.prompt_is_code else problem.prompt
    return replace(
        problem,
        prompt=_INVALID.sub(_REPLACEMENT, prompt),
        cases=cases,
        tests=None if tests is None else _replace_surrogates(tests),
        preamble=None if preamble is None else _replace_surrogates(preamble),
        solution=solution,
        fault=fault,
    )


def _replace_surrogates(text: str) -> str:
    return _SURROGATE.sub(_REPLACEMENT, text)


def may_have_invalid_characters(problem: Problem) -> bool:
    """A fast check that rules out almost every problem, so that `escape_invalid_characters` can be skipped."""
    cases = (text for case in problem.cases for text in (case.stdin, case.expected_output))
    texts = (problem.prompt, problem.tests, problem.preamble, problem.solution, *cases)
    return any(
        "\0" in text or "\r" in text or (not text.isascii() and _SURROGATE.search(text) is not None)
        for text in texts
        if text is not None
    )


def _escape_literals(text: str, language: Language) -> str:
    """The source code with invalid characters in string literals escaped, where the language has a suitable escape."""

    def escape(match: re.Match[str]) -> str:
        line = text[text.rfind("\n", 0, match.start()) + 1 : match.start()]
        quote = _open_quote(line, language.info.comment)
        if match[0] == "\r":  # a triple-quoted string may span lines, so it needs no escape
            return r"\r" if len(quote) == 1 and (language.info.utf_16_escapes or language is Language.RUST) else "\r"
        return _escape_character(match[0], language) if quote else match[0]

    return _INVALID_IN_CODE.sub(escape, text)


def _escape_character(character: str, language: Language) -> str:
    # Python's bytes have no \u0000, C does not allow it, and \0 followed by a digit is a different character.
    if character == "\0" and language.info.octal_escapes:
        return r"\000"
    if language.info.utf_16_escapes:
        return f"\\u{ord(character):04x}"
    if character == "\0" and language is Language.RUST:
        return r"\u{0}"
    if language.info.octal_escapes:  # half of a surrogate pair in C, C++ or Go: write its three bytes
        return "".join(f"\\{byte:03o}" for byte in character.encode("utf-8", "surrogatepass"))
    return character


def _open_quote(line: str, comment: str) -> str:
    """The opening quote of the string literal that is still open at the end of `line`.

    Empty if no string is open, or if it is a raw string, which has no escapes.
    """
    position, start, quote = 0, 0, ""
    while position < len(line):
        if not quote and line.startswith(comment, position):  # its quotes open no string, and a CR ends it
            position = line.find("\r", position) + 1 or len(line)
        elif not quote and line[position] in "\"'":
            start, quote = position, line[position]
            if line.startswith(quote * 3, position):
                quote *= 3
            position += len(quote)
        elif quote and line.startswith(quote, position):
            position += len(quote)
            quote = ""
        else:
            position += 2 if quote and line[position] == "\\" else 1
    return "" if _RAW_PREFIX.search(line[:start]) else quote
