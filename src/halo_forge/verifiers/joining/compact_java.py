"""Turns the compact source files of Java 25, whose ``main`` has no class around it, into ordinary classes.

Such a file can't be joined with tests as it is. Everything in it becomes a member of a class that has no name, also
the class that starts the tests, and no other file can refer to it.
"""

from __future__ import annotations

import re
from dataclasses import replace

from halo_forge.answers.declarations import (
    Declaration,
    declarations,
    identifiers,
    is_instance_main,
    is_main,
    remove_declarations,
)
from halo_forge.answers.lexer import JAVA as LEXER
from halo_forge.answers.requested_part import has_loose_methods
from halo_forge.types import Language
from halo_forge.verifiers.joining import ProgramParts, split_tests

TEST_CLASS = "HaloForgeCompact"
_IMPLICIT_IMPORT = "import module java.base;\n"
_IMPORT_OR_TYPE = re.compile(r"[^=(]*?\b(?:import|class|interface|enum|record)\s")
_MEMBER_MODIFIERS = re.compile(r"^(?:(?:public|private|protected|static)\s+)+", re.M)


def with_class_opened(source: str, header: str) -> str:
    """The source with a class's `header` and brace after its imports. Line numbers do not change."""
    start = max((found.end() for found in re.finditer(r"(?m)^(?:import|package) .*;", source)), default=0)
    return f"{source[:start]} {header} {{ {source[start:]}"


def with_ordinary_answer(parts: ProgramParts) -> ProgramParts:
    """Give a compact answer its implicit import. If only its types are tested, they are all that is kept."""
    items = [] if parts.is_completion else declarations(parts.answer, LEXER)
    if not any(map(is_instance_main, items)):
        return parts

    def is_member(item: Declaration) -> bool:
        return _IMPORT_OR_TYPE.match(item.head) is None

    answer, types = parts.answer, remove_declarations(parts.answer, LEXER, is_member)
    methods = {name for item in items if is_member(item) and item.key.endswith(")") for name in item.names}
    if (methods - {"main"}).isdisjoint(identifiers(types + parts.tests, LEXER)):
        answer = _MEMBER_MODIFIERS.sub("", types)
    return replace(parts, answer=_IMPLICIT_IMPORT + answer)


def has_compact_tests(parts: ProgramParts) -> bool:
    """Whether the tests' ``main`` is in no class: neither in one of theirs, nor in the answer's, which they close."""
    _, tests = split_tests(parts.tests)
    return LEXER.depth(tests) == 0 and any(map(is_main, declarations(tests, LEXER)))


def with_tests_in_class(parts: ProgramParts) -> ProgramParts:
    """Put compact tests into `TEST_CLASS`. The answer's methods join them there, unless they have a class."""
    closes_function, tests = split_tests(parts.tests)
    if any(map(is_instance_main, declarations(tests, LEXER))):  # else they may be meant for a JDK without that import
        tests = _IMPLICIT_IMPORT + tests
    brace, header = "}\n" if closes_function else "", f"class {TEST_CLASS}"

    answer = parts.prompt_and_answer if parts.is_completion else remove_declarations(parts.answer, LEXER, is_main)
    if not has_loose_methods(answer, Language.JAVA):
        return replace(parts, tests=f"{brace}{header} {{\n{tests}\n}}\n")

    # This is now the usual problem, whose prompt opens a class and a method, and whose tests close the class.
    prompt = parts.prompt if LEXER.depth(parts.prompt) > 0 else f"{parts.prompt}void unused() {{"
    if parts.is_completion and prompt != parts.prompt:
        parts = parts.normalized(LEXER)
    return replace(parts, prompt=with_class_opened(prompt, header), tests=f"{brace}{tests}\n}}\n")
