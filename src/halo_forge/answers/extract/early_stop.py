"""Finds the point at which a chat answer has a complete program, for ``--stop-after-code``.

That is the end of the first closed code block after which the program defines what the tests call, or is a whole
program. The point depends only on the text before it, so it is the same for a stream and for a finished answer.

In doubt there is no such point, and the model ends its answer itself: stopping too early would change a verdict.

Limits: a first program that looks complete ends the answer, even if the model would have extended or corrected it.
Outside Python, a missing helper is only noticed by its prototype.
"""

from __future__ import annotations

import builtins
import keyword
import re
import typing
from dataclasses import dataclass
from functools import cached_property
from itertools import islice
from typing import ClassVar

from halo_forge._util.text import without_spaces
from halo_forge.answers.extract import extract_program, normalize, strip_reasoning
from halo_forge.answers.extract.blocks import parse_blocks
from halo_forge.answers.extract.choice import MAX_TEST_CHARS, gives_input
from halo_forge.answers.extract.code import INCLUDE, Code
from halo_forge.answers.extract.completeness import is_finished_code
from halo_forge.answers.extract.literals import open_literal
from halo_forge.types import FinishReason, Problem, Sample, thinking
from halo_forge.types.languages import Language

# A closing fence. The line break is required: until it arrives, a tag may still follow and open a new block.
FENCE_AND_LINE_BREAK = re.compile(r"(?:```|~~~)[ \t\r]*+\n")
# Where an engine asks whether an answer has ended: after a fence, or after a brace (see `function_end`).
POSSIBLE_END = re.compile(r"(?:```|~~~|\};?)[ \t\r]*+\n")
_MAX_FENCES = 20  # limits the time, because the answer is parsed again at each fence
_PLAIN_CALL = re.compile(r"(?<![\w$.:>])([A-Za-z_$][\w$]*+)\(")  # f(x), but not a.f(x), a::f(x) or a->f(x)
_METHOD_CALL = re.compile(r"(?<![\w$.])([\w$]++)(?:\([^()\n]*+\))?\.([\w$]++)\(")  # stack.push(1), Stack().push(1)
_OWN_METHOD_CALL = re.compile(r"\bself\.(\w++)\(")  # self.check(
# #include "stack.h", import … from "./stack", require("./stack"), mod stack;
_NEEDS_OWN_FILE = re.compile(r"""^[ \t]*+(?:#[ \t]*include[ \t]*"|mod \w+;)|(?:from |require\()['"]\.""", re.M)
_PROTOTYPE = re.compile(r"^(?!return\b)\w[^\n=(){};]{0,200}[ *&](\w++)\([^(){};]*+\);", re.M)  # int twice(int);
_TO_DO = re.compile(r"(?:#|//|/\*).{0,200}?(?:TODO|FIXME|(?:goes|code|logic|implementation) here)", re.I)
# The line before a block that is only the first part of a program.
_FIRST_STEP = re.compile(r"\bstep 1\b|^\W*+first\b|\b(?:start|begin) (?:with|by)\b|\b(?:skeleton|outline)\b", re.I)
_PREDEFINED_IN_PYTHON = frozenset({*keyword.kwlist, *keyword.softkwlist, *dir(builtins), "__file__", INCLUDE})


@dataclass(frozen=True)
class ProgramEnd:
    """Cuts the answers to one problem after their first complete program."""

    problem: Problem
    finish_reason: ClassVar = FinishReason.CODE

    @classmethod
    def of(cls, problem: Problem) -> ProgramEnd | None:
        """A cutter for `problem`; ``None`` if the whole answer matters (projects, and custom test commands)."""
        has_open_form = any(bool(other.cases) != bool(problem.cases) for other in problem.other_readings)
        is_unknown = has_open_form or problem.is_tree or problem.custom is not None
        return None if is_unknown else cls(problem)

    def cut(self, text: str) -> str | None:
        """The text up to the end of its first complete program; ``None`` if it has none yet. Thinking is never cut."""
        start = thinking.read(text).answer_start
        if start is None:
            return None
        for fence in islice(FENCE_AND_LINE_BREAK.finditer(text, start), _MAX_FENCES):
            if self._is_complete(text[: fence.end()]):
                return text[: fence.end()]
        return None

    def program(self, text: str) -> str | None:
        """The program that is judged for an answer; ``None`` if it has no code."""
        program = extract_program(self.problem, Sample(self.problem.id, 0, text))
        return program if isinstance(program, str) else None

    def _is_complete(self, text: str) -> bool:
        language = self.problem.language
        blocks, _ = parse_blocks(strip_reasoning(normalize(text)) or "", language)
        if not blocks or not blocks[-1].closed or blocks[-1].tag not in (None, language, language.info.close_to):
            return False
        program = self.program(text)
        if program is None or open_literal(program, 0, len(program), language):  # the fence is inside a string
            return False
        code = Code(program, language)
        if self._is_draft(code, text) or self._needs_more(code):
            return False
        if self.problem.tests is not None:
            return bool(self._tested_names) and self._tested_names <= code.defined and self._has_tested_methods(code)
        if language is Language.BASH and not program.startswith("#!"):  # it may only show how to create the script
            return False
        lacks_output = bool(self.problem.cases) and not code.writes
        ignores_input = gives_input(self.problem) and not code.reads
        return code.is_program and not lacks_output and not ignores_input

    def _is_draft(self, code: Code, answer: str) -> bool:
        """Whether the code of an answer's last block is unfinished, or only quoted from the problem."""
        if not is_finished_code(code, code.last_defined(self._tested_names)) or _TO_DO.search(code.text):
            return True
        if without_spaces(code.text) in without_spaces(self.problem.prompt):
            return True
        before_block = re.split("```|~~~", answer)[-3:-2]  # the text before the last block, if there is one
        return any(_FIRST_STEP.search(prose.rstrip().rpartition("\n")[2]) for prose in before_block)

    def _needs_more(self, code: Code) -> bool:
        """Whether a program uses something that a later block or file may define."""
        if code.language is not Language.PYTHON:
            prototypes = _PROTOTYPE.findall(code.masked) if code.language in (Language.C, Language.CPP) else []
            needs_own_file = _NEEDS_OWN_FILE.search(code.text) is not None
            return needs_own_file or not all(_has_body(code, name) for name in prototypes)
        missing = code.undefined - self._defined_by_problem - _PREDEFINED_IN_PYTHON
        if "typing import *" in code.masked:
            missing -= set(dir(typing))
        undefined_methods = set(_OWN_METHOD_CALL.findall(code.masked)) - code.defined
        return bool(missing) or any(f"self.{name} =" not in code.masked for name in undefined_methods)

    def _has_tested_methods(self, code: Code) -> bool:
        """Whether a class has the methods that the prompt names and the tests call."""
        return not re.search(r"\b(?:class|struct)\b", code.masked) or self._tested_methods <= code.words

    @cached_property
    def _tests(self) -> Code:
        return Code((self.problem.tests or "")[:MAX_TEST_CHARS], self.problem.language)

    @cached_property
    def _prompt_words(self) -> set[str]:
        return set(re.findall(r"[\w$]+", self.problem.prompt))

    @cached_property
    def _tested_methods(self) -> set[str]:
        calls = _METHOD_CALL.findall(self._tests.masked)
        return {method for owner, method in calls if owner not in self._tests.imported} & self._prompt_words

    @cached_property
    def _defined_by_problem(self) -> set[str]:
        problem = self.problem
        start = problem.prompt if problem.prompt_starts_program else ""
        code = Code(f"{problem.preamble or ''}\n{start}", problem.language)
        return code.defined | code.imported

    @cached_property
    def _tested_names(self) -> frozenset[str]:
        """The names that an answer has to define for the tests."""
        problem = self.problem
        entry_names = set() if problem.entry_point is None else set(problem.entry_point.replace("()", "").split("."))
        if entry_names and problem.prompt_starts_program:  # the prompt has all other functions
            return frozenset(entry_names)
        # The tests also call the standard library. The answer has to define only what the prompt names.
        called = self._tests.undefined.intersection(_PLAIN_CALL.findall(self._tests.masked))
        return frozenset(entry_names | ((called & self._prompt_words) - set(keyword.kwlist) - self._defined_by_problem))


def _has_body(code: Code, function: str) -> bool:
    """Whether C or C++ code has ``function(…) {``, and not only its prototype."""
    return re.search(rf"\b{function}\([^(){{}};]*+\)[^{{}};]{{0,100}}\{{", code.masked) is not None
