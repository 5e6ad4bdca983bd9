"""Decides whether an answer to a prompt without tests may lack ``main``.

Without the key ``needs_main``, only prose can tell. A doubt is then decided for the answer: it needs ``main`` only if a
program is clearly requested.
"""

from __future__ import annotations

import re
from enum import Enum, auto

from halo_forge.answers.declarations import declarations
from halo_forge.answers.lexer import LEXERS, Lexer
from halo_forge.types import Language, Problem, TestStyle

_PART = "function|method|class|struct|template|type|trait|interface|enum|routine|procedure|header|structure"
_WHOLE = "program|application|app|tool|utility|executable|script|game|server"
_NOUN = re.compile(rf"\b(?:(?P<part>{_PART})|(?P<whole>{_WHOLE})|library)(?:e?s)?\b", re.IGNORECASE)
# A verb with its object. What follows is only a means: "Write a game, using a class."
_REQUEST = re.compile(
    r"\b(?:write|implement|create|define|design|complete|build|make|provide|give|need|fix|add|develop|generate)\b"
    r"(?P<object>(?:(?!\b(?:using|with|that|which|to|by)\b|\.\s)[^\n]){0,200})",
    re.IGNORECASE,
)
_ASKS_FOR_MAIN = re.compile(r"\bmain\b(?:\(|`| function| method)|\b(?:a|in|from|with) main\b", re.IGNORECASE)
_DECLINES_MAIN = re.compile(r"(?:\b(?:no|not|without)|n't)\b[^.\n]{0,25}\bmain\b", re.IGNORECASE)
_HAS_BODY = re.compile(r"\{|=>|\b(?:type|struct)\b")


class Request(Enum):
    """What a prompt without tests asks for."""

    PROGRAM = auto()
    PART = auto()  # such as a function or a class
    UNCLEAR = auto()


def needs_no_main(problem: Problem, source: str, lexer: Lexer | None) -> bool:
    """Whether `source` defines something but no ``main``, and the problem asks for no more."""
    main = problem.language.info.main
    if main is None or lexer is None or request_of(problem) in (None, Request.PROGRAM):
        return False
    if problem.language is Language.JAVA and has_loose_methods(source, Language.JAVA):  # `main` may be among them
        return True
    code = lexer.mask_literals(source)
    return _HAS_BODY.search(code) is not None and re.search(rf"\b{main}\s*\(", code) is None


def has_loose_methods(source: str, language: Language) -> bool:
    """Whether a source has a method outside any class, in a language that does not allow that."""
    items = declarations(source, LEXERS[language]) if language.info.needs_class else []
    return any(item.key.endswith(")") and "record " not in item.head for item in items)


def request_of(problem: Problem) -> Request | None:
    """What a problem asks for; ``None`` if it has tests, which then decide."""
    prompt = problem.prompt
    if problem.test_style is not TestStyle.COMPILE:
        return None
    if problem.needs_main is not None:
        return Request.PROGRAM if problem.needs_main else Request.PART
    if problem.prompt_starts_program:
        return Request.PART if prompt.rstrip().endswith("{") else Request.PROGRAM
    if _DECLINES_MAIN.search(prompt):
        return Request.PART
    if _ASKS_FOR_MAIN.search(prompt):
        return Request.PROGRAM

    requested = [nouns for request in _REQUEST.finditer(prompt) if (nouns := list(_NOUN.finditer(request["object"])))]
    if any(noun[0].lower() == "program" for nouns in requested for noun in nouns[:1]):
        return Request.PROGRAM
    if requested and any(noun["part"] for noun in requested[0]):
        return Request.PART
    if requested:  # a library needs no main, but only its main instantiates its templates
        return Request.PROGRAM if any(noun["whole"] for noun in requested[0]) else Request.UNCLEAR
    return Request.PROGRAM if mentions_program(prompt) else Request.UNCLEAR


def mentions_program(prompt: str) -> bool:
    return re.search(r"(?i)\b(?:program|prints?|stdin|standard (?:in|out)put)\b", prompt) is not None
