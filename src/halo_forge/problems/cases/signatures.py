"""Finds the function that a row's cases call, and its parameters. It looks at keys and at code, not at wording."""

from __future__ import annotations

import builtins
import keyword
import re
from dataclasses import replace
from itertools import islice
from typing import NamedTuple

from halo_forge.problems.cases.base import Cases
from halo_forge.problems.records.keys import FUNCTION_KEYS

_BRACKETS = re.compile(r"\[[^][]*\]|\([^()]*\)")
_PARAMETER_LIST = r"\(((?:[^()]|\([^()]*\))*+)\)"  # a default value may be a tuple
_DEFINITION = re.compile(r"\bdef (?!__|main\b)(\w+)\(")
_MENTION = re.compile(r"(?<![\w.\\])(?!O\(|main\()([A-Za-z_]\w*)\((?=[A-Za-z_])")  # add(a, b), but not O(n)
_CODE_SPAN = re.compile(r"`(?!main\b)([A-Za-z_]\w*)(?:\(\))?`")
_FORMULA = re.compile(rf"(?<=\)) ?=(?![=>])[^,.;\n]*|\bO{_PARAMETER_LIST}")  # an equation's right side, or O(…)
_FUNCTION = re.compile(r"^([ \t]*+)def (?P<name>\w+)\(.*(?:\n++\1[ \t].*)*", re.M)  # with its body
_RETURNS = re.compile(r"(?:^|:)[ \t]*+(?:return|yield) (?!None\b)", re.M)
_FENCED = re.compile(r"```.*?```", re.S)
# "a function `add`" or "implement count_odd", but no variable that is assigned, and no file
_ASKED_FOR = re.compile(
    r"\b(?i:function|named|called|write|implement|define|create):? "
    r"(?:`(\w+)(?:\(\))?`|([a-z][a-z\d]*+_\w++)(?! ?=|\.\w))"
)
_MAX_CANDIDATES = 20


class Signature(NamedTuple):
    """What a row shows of a function.

    Attributes:
        names: the parameters; empty if they are unknown.
        parameters, returns: the source of the parameter list, and the start of the result's annotation.
        definition: the text that has the function's ``def``; empty if it is only mentioned.
    """

    names: tuple[str, ...] = ()
    parameters: str = ""
    returns: str = ""
    definition: str = ""


def named_function(cases: Cases) -> str | None:
    """The function that one of the row's keys names, also as ``functionName`` or within an object."""
    if cases.entry_point is not None:
        return cases.entry_point.removeprefix("Solution().")
    texts = {key.replace("_", "").lower(): text for key, text in reversed(_by_key(cases))}
    names = (name for key in FUNCTION_KEYS if (name := texts.get(key.replace("_", ""), "")).isidentifier())
    return next((name for name in names if name != "Solution" and (name != "main" or cases.are_calls)), None)


def shown_function(cases: Cases) -> str | None:
    """The function that the starter code, the prompt or the reference shows. The model is told the choice."""
    if len(of_starter := _DEFINITION.findall(cases.starter)) == 1:
        return str(of_starter[0])

    shown: list[str] = [*reversed(_DEFINITION.findall(cases.prompt)), *_mentioned(cases)]  # helpers come first in code
    quoted = [name for name in _CODE_SPAN.findall(cases.prompt) if name not in vars(builtins)]
    if defined := [name for name in cases.reference_names if name != "main"]:
        outermost = [name for name in defined if len(re.findall(rf"\b{name}\b", cases.reference_code)) == 1]
        unshown = [] if cases.reference_reads else outermost or defined
        return next((name for name in [*shown, *quoted, *unshown[-1:]] if name in defined), None)

    of_other_keys = [name for text in _texts(cases) for name in _DEFINITION.findall(text)]  # such as "signature"
    are_texts = all(isinstance(given, str) for given in cases.inputs)
    return next(iter([*shown, *of_other_keys, *([] if are_texts else quoted)]), None)


def is_from_prose(function: str, cases: Cases) -> bool:
    """Whether no key, ``def`` or reference has the name. It may then be a variable or a formula."""
    return not (named_function(cases) or cases.reference_names or signature_of(function, cases).definition)


def rival_of(function: str, cases: Cases) -> str | None:
    """Another name that the prompt may ask for, if it has all of `function`, which may then be only a helper."""
    if named_function(cases) or cases.reference_names or cases.starter:
        return None
    finished = [match for match in _FUNCTION.finditer(cases.prompt) if _RETURNS.search(match[0])]
    if function not in (match["name"] for match in finished):
        return None

    rest = cases.prompt
    for match in finished:
        rest = rest.replace(match[0], "")
    # Once the prose has named the function, as a task of repair does, only a signature speaks against it.
    start = re.split(rf"\b{function}\b", _FENCED.sub("", rest))[0]
    names = [*_mentioned(replace(cases, prompt=_FORMULA.sub("", rest))), *map("".join, _ASKED_FOR.findall(start))]
    known = {*vars(builtins), *keyword.kwlist, *(word for match in finished for word in re.findall(r"\w+", match[0]))}
    return next((name for name in names if name not in known), None)


def _mentioned(cases: Cases) -> list[str]:
    """The functions that the prompt mentions with parameters, built-ins and formulas last. Hashes fix this order."""
    first_places: dict[str, int] = {}
    for mention in _MENTION.finditer(cases.prompt):
        first_places.setdefault(mention[1], mention.start())

    formulas = (formula.span() for formula in _FORMULA.finditer(cases.prompt))
    in_formulas = {mention.start() for span in formulas for mention in _MENTION.finditer(cases.prompt, *span)}
    doubts = {
        name: (name in vars(builtins), place in in_formulas, _starts_equation(name, cases.prompt))
        for name, place in islice(first_places.items(), _MAX_CANDIDATES)
        if signature_of(name, cases).names
    }
    return sorted(doubts, key=lambda name: doubts[name])


def is_formula(function: str, cases: Cases) -> bool:
    """Whether the prompt introduces the function with an equation, as in ``f(n) = 2n``, and never as a name or code."""
    if not _starts_equation(function, cases.prompt) or signature_of(function, cases).definition:
        return False
    name = re.escape(function)
    return re.search(rf"`{name}\b|\b{name}\b(?!\()", cases.prompt) is None


def has_base_case(function: str, cases: Cases) -> bool:
    """Whether the prompt has an equation such as ``f(0) = 1``, with which people also specify a recursive function."""
    left_sides = (given for given, equals in _mentions(function, cases.prompt) if equals)
    return any(argument.strip().isdecimal() for given in left_sides for argument in given.split(","))


def _starts_equation(function: str, prompt: str) -> bool:
    """Whether ``=`` follows the function's first mention with parameters. Base cases such as ``f(0)`` have none."""
    return next((bool(equals) for parameters, equals in _mentions(function, prompt) if _names_in(parameters)), False)


def _mentions(function: str, prompt: str) -> list[tuple[str, str]]:
    """For each mention, the text in its parentheses, and the ``=`` that may follow."""
    return re.findall(rf"\b{re.escape(function)}{_PARAMETER_LIST}( *=(?![=>]))?", prompt)


def signature_of(function: str, cases: Cases) -> Signature:
    """The signature in a definition of the function, or else in a mention such as ``add(a, b)``."""
    texts = [text for text in _texts(cases) if function in text]
    for start in ("def ", ""):
        pattern = rf"\b{start}{re.escape(function)}{_PARAMETER_LIST}(?: *-> *(\w+))?"
        heads = [(text, *found) for text in texts for found in re.findall(pattern, text)]
        for text, parameters, returns in heads:
            if (names := _names_in(parameters)) or start:
                return Signature(names, parameters, returns, text if start else "")
    return Signature()


def _names_in(parameters: str) -> tuple[str, ...]:
    """Empty if the function takes no argument or any number, or if the text is a list of values."""
    while _BRACKETS.search(parameters):  # a type such as Dict[str, int] has commas
        parameters = _BRACKETS.sub("?", parameters)
    names = [re.split("[:=]", part)[0].strip() for part in parameters.split(",") if part.strip() not in ("", "self")]
    return tuple(names) if all(name.isidentifier() for name in names) else ()


def _texts(cases: Cases) -> list[str]:
    return [cases.starter, cases.prompt, *(text for _, text in _by_key(cases))]


def _by_key(cases: Cases) -> list[tuple[str, str]]:
    """The row's texts, and then those of its objects, such as a starter code for each language."""
    outer = [(key, value) for key, value in cases.row.items() if key != cases.key]
    inner = (item for _, value in outer if isinstance(value, dict) for item in value.items())
    return [(str(key), value) for key, value in (*outer, *inner) if isinstance(value, str)]
