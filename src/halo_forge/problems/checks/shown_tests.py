"""Finds prompts that show all their tests, and answers that look up the tests' values instead of computing them.

Limits: both compare the literals in calls of the tested function. A wrong program that merely fits weak tests is not
found, and a right one with the same constants, such as the lengths of months, may be taken for a lookup.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import NamedTuple

from halo_forge.answers.extract import extract_program
from halo_forge.answers.extract.choice import MAX_TEST_CHARS
from halo_forge.answers.extract.completions import reclassify_completion
from halo_forge.errors import pluralise
from halo_forge.types import Problem, Sample

_LITERAL = r"""(?:"[^"\n]*+"|'[^'\n]*+'|(?<![\w.])\d++(?:\.\d++)?)"""
_TOKEN = re.compile(rf"{_LITERAL}|[()]")
_COMPARED = re.compile(rf"(?:==|\bcase|\.equals\()[ \t]*+(?:string\()?-?({_LITERAL})")
_COMMENT = re.compile(r'(?://|#)[^\n]*|/\*.*?(?:\*/|\Z)|""".*?(?:"""|\Z)', re.DOTALL)
_ORDINARY = frozenset({"", "0", "1", "2", "0.0", "1.0", "0.5"})  # base cases of honest programs
# No reference was written to fit the tests of `data strengthen`, whose many small values would match by chance.
_GENERATED_TESTS = re.compile(r"void generated_tests\(\) \{.*?\n\}|# Generated from the reference.*", re.DOTALL)
_ROUND_NUMBER = re.compile(r"\d|10+|26|32|64|180|256|360")
_MOST = 0.5  # a set gets a warning from this share of its problems


class _Call(NamedTuple):
    """The literals in one call of the tested function, and those up to the next call, which has the expected value."""

    arguments: tuple[str, ...]
    following: tuple[str, ...]


def _calls(text: str, entry_point: str) -> list[_Call]:
    calls = []
    for rest in re.split(rf"\b(?:{re.escape(entry_point)}|candidate)\(", text[:MAX_TEST_CHARS])[1:]:
        arguments: list[str] = []
        following: list[str] = []
        depth = 1
        for token in _TOKEN.findall(rest):
            if token not in "()":
                (arguments if depth else following).append(token.strip("\"'"))
            elif depth:
                depth += 1 if token == "(" else -1
        calls.append(_Call(tuple(arguments), tuple(following)))
    return calls


def shows_all_tests(problem: Problem) -> bool:
    """Whether an answer can pass by repeating values: the prompt has every test, or the program has no input."""
    if problem.cases and problem.checker is None and problem.interactor is None:
        if not any(case.stdin.strip() for case in problem.cases):
            return True
        texts = (text for case in problem.cases for text in (case.stdin, case.expected_output))
        return all(text.strip() in problem.prompt for text in texts)
    if problem.tests is None or problem.entry_point is None:
        return False
    tested = {call.arguments for call in _calls(problem.tests, problem.entry_point)}
    return any(tested) and tested <= {call.arguments for call in _calls(problem.prompt, problem.entry_point)}


def shown_tests_warning(problems: Sequence[Problem]) -> str | None:
    count = sum(map(shows_all_tests, problems))
    if not count or count < _MOST * len(problems):
        return None
    show = "shows all its tests or has" if count == 1 else "show all their tests or have"
    return (
        f"{count} of {pluralise(len(problems), 'problem')} {show} no input, so training on such problems "
        "can teach a model to repeat the expected values; prefer a set with hidden tests"
    )


def looks_up_tests(problem: Problem, answer: Sample) -> bool:
    """Whether the judged program has the unusual values of several tests: it compares an input, or has a result."""
    return _has_values_of(problem.tests or "", problem, answer)


def _has_values_of(tests: str, problem: Problem, answer: Sample) -> bool:
    if problem.tests is None or problem.entry_point is None:
        return False
    program = extract_program(problem, reclassify_completion(problem, answer))  # thinking and prose may quote examples
    if not isinstance(program, str):
        return False
    lines = _COMMENT.sub("", program[:MAX_TEST_CHARS]).splitlines()
    code = "\n".join(line for line in lines if f"{problem.entry_point}(" not in line)  # no examples of its use

    task = re.split(r"(?m)^\W*(?:>|assert\b)", problem.prompt)[0]  # its own constants come before the examples
    usual = _ORDINARY | _unquoted(re.findall(_LITERAL, task)) | set(re.findall(r"\w+", task))
    compared = _unquoted(_COMPARED.findall(code)) - usual
    numbers = {text for text in re.findall(_LITERAL, code) if text[0].isdigit() and not _ROUND_NUMBER.fullmatch(text)}
    results = numbers - usual

    found = set()
    for call in _calls(_GENERATED_TESTS.sub("", tests), problem.entry_point):
        inputs = {value for value in compared.intersection(call.arguments) if len(value) > 1 or value.isdigit()}
        found.add(frozenset(inputs | results.intersection(call.following)))
    return len(found - {frozenset()}) > 1


def copies_shown_tests(problem: Problem, answer: Sample) -> bool:
    """`looks_up_tests` for a model's answer. Unlike the author of a reference, the model has seen only the prompt."""
    return _has_values_of(problem.prompt, problem, answer)


def _unquoted(literals: Sequence[str]) -> set[str]:
    return {literal.strip("\"'") for literal in literals}
