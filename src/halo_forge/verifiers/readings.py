"""Judges an answer to a problem whose row can be read in several ways (`Problem.other_readings`).

`halo_forge.problems.cases` has used all evidence that the file shows. What is left needs the judge: the readings that
the reference passes, and then the answer's own form. Whether there is a verdict never depends on the answer.
"""

from __future__ import annotations

import ast
import re
import warnings
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING

from halo_forge._util import python_syntax
from halo_forge.answers.extract import extract_program, labelled_language
from halo_forge.answers.extract.code import Code
from halo_forge.answers.own_functions import functions_to_call, only_defines
from halo_forge.answers.requested_part import mentions_program
from halo_forge.types import Language, Outcome, Problem, Sample, SampleForm, Verdict
from halo_forge.types.calls import called_function
from halo_forge.types.languages import named_languages
from halo_forge.verifiers.inside.source import UNPARSABLE
from halo_forge.verifiers.python.harness import calling, with_harness
from halo_forge.verifiers.references import Verify, reference_passes

if TYPE_CHECKING:
    from halo_forge.verifiers.base import Verifier


_MAX_PARSED_CHARS = 200_000
_OUR_REQUEST = "\n\nWrite it "  # starts the paragraph that a data set's reader appends to a prompt


def verify_as_meant(verify: Verify, verifier: Verifier, problem: Problem, sample: Sample) -> Verdict:
    """The best verdict among the readings that fit the answer. `verify` has `verifier` judge one of them."""
    if getattr(verifier, "chooses_readings", False):
        return verify(problem, sample)
    problem = _with_doubtful_language(problem, sample, verifier)
    if not (problem.other_readings or problem.function_is_guessed):
        return verify(problem, sample)

    verdicts = []
    readings = _fitting(_confirmed(verify, verifier.languages, problem), problem, sample)
    for reading in (called for one in readings for called in _with_own_function(one, sample)):
        verdicts.append(verdict := verify(reading, sample))
        if verdict.score != 0 or verdict.outcome in (Outcome.NO_CODE, Outcome.COMPILE_ERROR):
            return verdict

    best = max(verdicts, key=lambda verdict: (verdict.tests_passed or 0, verdict.outcome is Outcome.WRONG_ANSWER))
    return best if problem.cases else replace(best, case=None)  # it would be looked up in `problem.cases`


def _confirmed(verify: Verify, languages: frozenset[Language], problem: Problem) -> list[Problem]:
    """The readings that the reference passes. If it passes none, those that need no reference."""
    runnable = (other for other in problem.other_readings if other.fault is None)  # an exported set may have others
    others = [other for other in runnable if other.cases or other.language in languages]
    readings = [problem.read_as(None), *(_judgeable(problem.read_as(other), problem) for other in others)]
    reserved = [number for number, other in enumerate(others, 1) if other.needs_reference]
    usual = [number for number in range(len(readings)) if number not in reserved]

    def passes(number: int) -> bool:
        return reference_passes(verify, readings[number])

    def confirm() -> list[int]:
        return list(filter(passes, usual)) or list(filter(passes, reserved))[:1] or usual

    return [readings[number] for number in problem.cached("_confirmed_readings", confirm)]


def _judgeable(reading: Problem, problem: Problem) -> Problem:
    """A program may have the default language of programs, whose compiler is prepared only if an answer needs it."""
    if reading.tests is None and reading.language is not problem.language:
        return replace(reading, language=problem.language, any_language=True)
    return reading


def _fitting(readings: list[Problem], problem: Problem, sample: Sample) -> list[Problem]:
    """The readings for an answer of this form: a program that reads standard input, or a function."""
    programs = [reading for reading in readings if reading.tests is None]
    functions = [reading for reading in readings if reading.tests is not None]
    if not programs or not functions:
        return readings

    language = labelled_language(sample.text, functions[0].language) or functions[0].language
    if language not in (functions[0].language, Language.BASH):  # a shell block shows how to run the answer
        return programs

    language = functions[0].language
    code = extract_program(replace(programs[0], language=language), sample)
    if not isinstance(code, str):
        return readings[:1]

    code = problem.program_of(code, sample.form)
    prefers_calls = readings[0] is functions[0]
    names = {other.function for other in problem.other_readings}
    has_function = not names.isdisjoint(re.findall(r"(\w+) *[(=:]", code))
    if reads_stdin(code, language):  # a function may come with a demonstration that asks for input
        return functions + programs if prefers_calls and has_function else programs
    if prefers_calls or (has_function and only_defines(_parse(code))):
        return functions

    # What the answer prints is only an example, if nobody has asked it to read the input that the cases have.
    has_unasked_input = any(case.stdin for case in programs[0].cases) and not mentions_program(problem.prompt)
    return functions if has_unasked_input and not names.isdisjoint(Code(code, language).defined) else programs


def _with_own_function(reading: Problem, sample: Sample) -> list[Problem]:
    """If only prose names the function, the tests for the functions that the answer itself offers."""
    suite = with_harness(reading) if reading.function_is_guessed else None
    if suite is None or (guess := called_function(suite.tests or "")) is None:
        return [reading]

    code = extract_program(reading, sample)
    tree = _parse(reading.program_of(code, sample.form)) if isinstance(code, str) else None
    names = functions_to_call(tree, guess, reading.prompt)
    return [reading if name == guess else calling(name, suite) for name in names]


def reads_stdin(code: str, language: Language) -> bool:
    """Whether a program has the syntax for reading standard input. A variable that is called ``input`` is not that."""
    if language is not Language.PYTHON or (tree := _parse(code)) is None:
        return Code(code, language).reads

    nodes = list(ast.walk(tree))
    has_parameter = any(isinstance(node, ast.arg) and node.arg == "input" for node in nodes)
    for node in nodes:
        match node:
            case ast.Call(ast.Name("input")) | ast.Attribute(attr="stdin") | ast.Name("stdin" | "fileinput"):
                return True
            case ast.Call(ast.Name("open") | ast.Attribute(attr="read"), [ast.Constant(0 | "/dev/stdin"), *_]):
                return True
            case ast.Assign(value=ast.Name("input")) if not has_parameter:
                return True
    return False


def _parse(code: str) -> ast.Module | None:
    try:
        with warnings.catch_warnings(action="ignore"):
            return python_syntax.parse(code) if len(code) <= _MAX_PARSED_CHARS else None
    except UNPARSABLE:
        return None


def rival_languages(problem: Problem) -> set[str]:
    """The languages that a prompt names, if nothing states the problem's language, and the prompt does not name it."""
    if not problem.language_is_inferred or problem.custom is not None or problem.prompt_starts_program:
        return set()
    named = named_languages(problem.prompt.rsplit(_OUR_REQUEST, 1)[0])
    return set() if problem.language.info.title in named else named


def _may_be_python_tests(problem: Problem) -> bool:
    """Whether only the prompt's words have given another language to tests such as ``assert(f(1) == 2)``."""
    if not problem.language_is_inferred or problem.language is Language.PYTHON or not problem.tests:
        return False
    with suppress(*UNPARSABLE), warnings.catch_warnings(action="ignore"):
        return all(isinstance(statement, ast.Assert) for statement in python_syntax.parse(problem.tests).body)
    return False


def may_take_other_language(problem: Problem) -> bool:
    """Whether a verdict can depend on `Problem.language_is_inferred`. If so, a copy for another judge must keep it."""
    return bool(rival_languages(problem)) or _may_be_python_tests(problem)


def _with_doubtful_language(problem: Problem, sample: Sample, verifier: Verifier) -> Problem:
    """Allow for an answer in one of the `rival_languages`, if the tests can run it."""
    if _may_be_python_tests(problem) and labelled_language(sample.text, problem.language) is Language.PYTHON:
        return replace(problem, any_language=Language.PYTHON in verifier.languages)
    if sample.form is not SampleForm.SOLUTION or problem.tests is not None or not (rivals := rival_languages(problem)):
        return problem

    language = labelled_language(sample.text, problem.language)
    if language is None or language.info.title not in rivals or language == problem.language.info.close_to:
        return problem
    return replace(problem, any_language=language in verifier.languages)  # unless --verifier has decided
