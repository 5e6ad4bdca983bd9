"""Decides whether an answer to a prompt without tests may lack ``main``.

Only prose can tell, so a doubt is decided for the answer: it needs ``main`` only if a program is clearly requested.
"""

from __future__ import annotations

import re

from halo_forge.answers.braces import Lexer
from halo_forge.types import Problem, TestStyle

_PART = "function|method|class|struct|template|type|trait|interface|enum|routine|procedure|header|library|structure"
_WHOLE = "program|application|app|tool|utility|executable|script|game|server"
_NOUN = re.compile(rf"\b(?:(?P<part>{_PART})|{_WHOLE})(?:e?s)?\b", re.IGNORECASE)
# A verb with its object. What follows is only a means: "Write a game, using a class."
_REQUEST = re.compile(
    r"\b(?:write|implement|create|define|design|complete|build|make|provide|give|need|fix|add|develop|generate)\b"
    r"(?P<object>(?:(?!\b(?:using|with|that|which|to|by)\b|\.\s)[^\n]){0,200})",
    re.IGNORECASE,
)
_ASKS_FOR_MAIN = re.compile(r"\bmain\b(?:\(|`| function| method)|\b(?:a|in|from|with) main\b", re.IGNORECASE)
_DECLINES_MAIN = re.compile(r"(?:\b(?:no|not|without)|n't)\b[^.\n]{0,25}\bmain\b", re.IGNORECASE)
_HAS_BODY = re.compile(r"\{|=>|\b(?:type|struct)\b")


def needs_no_main(problem: Problem, source: str, lexer: Lexer | None) -> bool:
    """Whether `source` defines something but no ``main``, and the problem asks for no more."""
    main = problem.language.info.main
    if main is None or lexer is None or problem.test_style is not TestStyle.COMPILE or not _asks_for_part(problem):
        return False
    code = lexer.mask_literals(source)
    return _HAS_BODY.search(code) is not None and re.search(rf"\b{main}\s*\(", code) is None


def _asks_for_part(problem: Problem) -> bool:
    prompt = problem.prompt
    if problem.prompt_starts_program:
        return prompt.rstrip().endswith("{")
    if _DECLINES_MAIN.search(prompt):
        return True
    if _ASKS_FOR_MAIN.search(prompt):
        return False

    requested = [nouns for request in _REQUEST.finditer(prompt) if (nouns := list(_NOUN.finditer(request["object"])))]
    if any(noun[0].lower() == "program" for nouns in requested for noun in nouns[:1]):
        return False
    if requested:
        return any(noun["part"] for noun in requested[0])
    return re.search(r"(?i)\b(?:program|prints?|stdin|standard (?:in|out)put)\b", prompt) is None
