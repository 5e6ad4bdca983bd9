"""Decides whether home-made cases are calls or standard input. This is the only place that does.

The evidence counts in this order: the keys of the cases, which ``--key`` can set; the row's keys and the types of its
values; and its reference. If both readings remain, `halo_forge.verifiers.readings` lets each answer's form decide. A
prompt counts only for the code in it, such as a signature, and never for its wording.

`signatures` finds the function, `values` reads its arguments, `operations` reads the cases of a class, `assertions`
reads cases that are written as code, and `apps_notation` looks for that of APPS in a whole file.

These rules keep existing files working, and none is to be added. For a layout that they misread, users write a loader.
"""

from __future__ import annotations

import builtins
from collections.abc import Callable
from dataclasses import fields, replace
from typing import Any

from halo_forge._util.text import defines_function
from halo_forge.advice import say
from halo_forge.problems.cases import assertions, operations, signatures, values
from halo_forge.problems.cases.base import Cases, Form
from halo_forge.problems.records.code_prompts import requested_language
from halo_forge.problems.records.unpack import Unreadable
from halo_forge.types import Language, Problem
from halo_forge.types.languages import named_languages
from halo_forge.types.problem import OtherReading

OUTPUT_KEYS = ("checker", "interactor", "comparison", "case_sensitive")
"""A row with one of these keys is about a program's output."""
_PROGRAM = Form()
_ANY_FUNCTION = "solve"  # what the model is asked for if the row has no name at all


def problem_of(cases: Cases, build: Callable[[Form], Problem]) -> Problem:
    """The problem that `build` makes of the likeliest form, with the others as its `Problem.other_readings`."""
    first, *others = _forms(cases)
    if first.calls and not first.calls.methods and (rival := signatures.rival_of(first.calls.function, cases)):
        raise Unreadable(f"may call {first.calls.function} or {rival}; add 'entry_point' with the tested function")

    problem = build(first)
    if first.calls and not first.calls.methods and signatures.is_from_prose(first.calls.function, cases):
        problem = replace(problem, function_is_guessed=True)
    return replace(problem, other_readings=tuple(_reading(form, build(form)) for form in others)) if others else problem


def _reading(form: Form, problem: Problem) -> OtherReading:
    of_form = {"function": form.function, "needs_reference": form.needs_reference, "is_offered": form.is_offered}
    parts: dict[str, Any] = vars(problem) | of_form
    return OtherReading(**{field.name: parts[field.name] for field in fields(OtherReading)})


def _forms(cases: Cases) -> list[Form]:
    """The ways to run the cases, the likeliest first. Raises `Unreadable` if there is none."""
    if cases.are_stdin:
        return [_PROGRAM]
    if (written := assertions.form_of(cases)) is not None:
        return _of_written_calls(cases, written)

    named = signatures.named_function(cases)
    if named is None and cases.is_published and not cases.are_calls:
        return [_PROGRAM]
    if cases.language not in (None, Language.PYTHON):
        return _in_other_language(cases, cases.language)

    must_be_calls = not _may_be_stdin(cases)
    has_arguments = must_be_calls and not all(isinstance(given, str) for given in cases.inputs)
    function = named or signatures.shown_function(cases) or (_ANY_FUNCTION if has_arguments else None)
    try:
        calls = operations.forms_of(cases, named) or values.forms_of(cases, function)
    except Unreadable:
        if must_be_calls or (named is not None and _have_structure(cases) and not cases.reference_reads):
            raise
        return [_PROGRAM]
    if must_be_calls:
        return calls

    has_lists = any(isinstance(given, list) for given in cases.inputs)
    if named is None and not has_lists and function is not None and signatures.is_formula(function, cases):
        may_be_called = not _are_plain_texts(cases) or signatures.has_base_case(function, cases)
        return _ordered(cases, calls, prefers_calls=False) if may_be_called else [_PROGRAM]

    are_operations = bool(calls[0].calls and calls[0].calls.methods)
    prefers_calls = named is not None or are_operations or _is_meant(function, cases)
    is_guess = not has_lists and not are_operations and _is_guess(named, cases)
    return _ordered(cases, calls, prefers_calls=prefers_calls and not _are_lines(cases), is_guess=is_guess)


def _is_guess(named: str | None, cases: Cases) -> bool:
    """Whether little speaks for calls: no key names a function, or only a key does, beside inputs of plain text."""
    if named is None:
        return True
    return cases.entry_point is None and _are_plain_texts(cases) and not signatures.signature_of(named, cases).names


def _is_meant(function: str | None, cases: Cases) -> bool:
    """Whether a function that no key names is likelier than a program. The model is asked for the likelier one."""
    if function is None or cases.reference_reads:
        return False

    signature = signatures.signature_of(function, cases)
    if any(defines_function(text, function) for text in (cases.prompt, cases.starter)):
        return bool(signature.parameters)  # solve() has to read its input
    if signature.definition or (signature.names and function not in vars(builtins)):
        return _have_structure(cases) or _are_typed(cases)

    # `n` is more often a variable, and max(a, b) a formula.
    return any(isinstance(item, list) for given in cases.inputs if isinstance(given, list) for item in given)


def _ordered(cases: Cases, calls: list[Form], *, prefers_calls: bool, is_guess: bool = False) -> list[Form]:
    """Both readings. If the reference has the form of only one, the other counts only if it proves that wrong."""
    defines, reads = calls[0].function in cases.reference_names, cases.reference_reads
    program = Form(calls[0].function)
    if defines and not reads:
        return [*calls, replace(program, needs_reference=True)]
    if reads and not defines:
        return [_PROGRAM]
    return [*calls, replace(program, is_offered=is_guess)] if prefers_calls else [program, *calls]


def _of_written_calls(cases: Cases, written: Form) -> list[Form]:
    """The forms of inputs such as ``max(1, 2)``, which may also be the input of a program that evaluates them."""
    may_be_python = cases.reference_names or Language.PYTHON.info.title in named_languages(cases.prompt)
    language = cases.language or (None if may_be_python else requested_language(cases.prompt))
    if language in (None, Language.PYTHON):
        return _ordered(cases, [written], prefers_calls=cases.entry_point is not None or not cases.is_published)

    if cases.entry_point is not None:
        raise Unreadable(_only_python(cases, language))
    return [_PROGRAM]


def _in_other_language(cases: Cases, language: Language) -> list[Form]:
    has_arguments = cases.entry_point is not None and _have_structure(cases) and not cases.reference_reads
    if has_arguments or not _may_be_stdin(cases):
        raise Unreadable(_only_python(cases, language))
    return [_PROGRAM]


def _only_python(cases: Cases, language: Language) -> str:
    advice = say("write 'tests' as code, or if they are standard input, add ", cases.option("stdin"))
    return say(f"call a function in {language}, which works only in Python; ", advice)


def _may_be_stdin(cases: Cases) -> bool:
    """Whether the keys and the values allow standard input. A list may be its lines."""

    def is_printable(value: Any) -> bool:
        return all(map(is_printable, value)) if isinstance(value, list) else isinstance(value, str | int | float)

    if cases.are_calls or not all(is_printable(value) for pair in cases.pairs for value in pair):
        return False
    return cases.entry_point is None or all(isinstance(given, str) for given in cases.inputs)


def _have_structure(cases: Cases) -> bool:
    """Whether an input is a list of values or spells one, which is unusual for a program's input."""
    return any(
        given.lstrip().startswith(("[", "{", '"', "'")) or " = " in given
        if isinstance(given, str)
        else isinstance(given, list) and not all(isinstance(line, str) for line in given)
        for given in cases.inputs
    )


def _are_plain_texts(cases: Cases) -> bool:
    return all(isinstance(given, str) for given in cases.inputs) and not _have_structure(cases)


def _are_typed(cases: Cases) -> bool:
    return any(not isinstance(given, str) and not isinstance(result, str) for given, result in cases.pairs)


def _are_lines(cases: Cases) -> bool:
    return cases.entry_point is None and all(isinstance(given, str) and given.endswith("\n") for given in cases.inputs)
