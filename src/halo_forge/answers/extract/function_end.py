"""Finds the brace at which a completion ends, for the judge and for the engines, which then need not write on.

A function may use a helper that the model declares after it, which `halo_forge.verifiers.joining` then keeps. So a
completion ends with its function only if every name in it is known already. In doubt, it has no such end.

Limits: a later declaration that shadows a name of the standard library is not foreseen.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from functools import cached_property
from typing import ClassVar

from halo_forge._util.text import end_of_brackets, indent_of
from halo_forge.answers.extract.choice import MAX_TEST_CHARS
from halo_forge.answers.extract.literals import without_literals
from halo_forge.types import FinishReason, Language, Problem, TestStyle

_MAX_CHARACTERS = 20_000  # of a function; this limits the time for a hostile answer

_KEYWORDS = "if else for while do switch case default break continue return true false null new try catch throw"
_NAME = re.compile(r"(?<![\w$])[A-Za-z_]\w*+")
_CALL = re.compile(r"(?<![\w$])([A-Za-z_]\w*+)\s*+\(")
_MEMBER = re.compile(
    r"(?<!\w)(\w*+)(?:(?<!\.)\.|::)[A-Za-z_]\w*+(?:\.\w++)*"
)  # a.size and Vec::new, but not the range 0..n
# "int n =", "List<T> items;", "let x", "for c in", and in the second group "a, b :=" and "(a, b) =>".
_VARIABLE = re.compile(
    r"\b(?!(?:return|else|case|in|of|range|new|throw|typeof|if|while|yield|await)\b)\w++>*+(?:\[\])*+ \*?"
    r"(\w++)(?= ?(?:=(?!=)|;|: |in |of ))|\b(\w++(?:, ?\w++){0,8})\)? ?(?::=|=>)"
)
_OWN_TYPE = re.compile(r"\b(?:struct|enum|trait|template|extern|prototype)\b")  # later code may complete or extend it
_PROTOTYPE = re.compile(r"\b(?!(?:return|else|throw|new)\b)\w++[>*& ]++\w++\((?:(?:const )?[A-Za-z_][^();]*+)?\) ?;")
_HAS_PARAMETER = re.compile(r"\(\)|[\w>*&] [*&]?\w++[,)]|\((?:int|long|double|float|bool|char|string|vector|const)\b")


@dataclass(frozen=True)
class FunctionEnd:
    """Cuts the completions of one problem after their function."""

    problem: Problem
    finish_reason: ClassVar = FinishReason.STOP  # the brace does the work of a stop sequence

    @classmethod
    def of(cls, problem: Problem) -> FunctionEnd | None:
        """A cutter for `problem`; ``None`` unless its prompt ends with the opening brace of a tested function."""
        is_function = problem.test_style is TestStyle.PROGRAM and problem.prompt.rstrip().endswith("{")
        if not is_function or not problem.prompt_starts_program or problem.suffix is not None:
            return None
        return cls(problem) if problem.language.info.predefined else None

    def cut(self, text: str) -> str | None:
        """The text up to the function's closing brace; ``None`` if it is open, or what follows may be needed."""
        masked = without_literals(text[:_MAX_CHARACTERS], self.problem.language)
        end = end_of_brackets(masked, "{}", depth=1)
        if end is None or "```" in text[:end]:
            return None

        # The lexer can take a regular expression for a division, so the layout has to confirm the count.
        line, line_break, _ = text[text.rfind("\n", 0, end) + 1 :].partition("\n")
        if not line_break or line.strip() not in ("}", "};"):
            return None
        if "{" in text[:end] and _indent(line) > self._deepest_closing_indent(text):
            return None
        end += text.startswith(";", end)  # a struct or a closure needs it
        return None if self._problem_needs_more or self._may_use_later_code(masked[:end]) else text[:end]

    def _deepest_closing_indent(self, text: str) -> int:
        """A brace that is indented further than the signature, or as far as the body, may close an inner block."""
        head = self.problem.prompt.rstrip()
        body = self.problem.prompt[len(head) :] + text
        first_line = next(line for line in body.split("\n") if line.strip())
        return min(_indent(head.rpartition("\n")[2]), _indent(first_line) - 1)

    def _may_use_later_code(self, body: str) -> bool:
        if _OWN_TYPE.search(body):
            return True
        if self.problem.language is Language.CPP:  # outside a class, C++ needs a declaration before each use
            return _has_prototype(body) or re.search(r"\bclass\b", self._prompt) is not None

        has_overloads = self.problem.language in (Language.JAVA, Language.CSHARP)
        if has_overloads and set(_CALL.findall(body)) & set(_CALL.findall(self._prompt)) - set(self._predefined):
            return True  # f(n) may call a later f(n, 0)

        own_classes = {"this", "self", "Self", *re.findall(r"\bclass (\w+)", self._prompt)}
        if not own_classes.isdisjoint(_MEMBER.findall(body)):
            return True
        variables = _NAME.findall(" ".join(one or several for one, several in _VARIABLE.findall(body)))
        known = {*self._predefined, *_NAME.findall(self._prompt), *variables}
        return not known.issuperset(_NAME.findall(_MEMBER.sub(r"\1", body)))

    @cached_property
    def _problem_needs_more(self) -> bool:
        """Whether the prompt's code or the tests may call a function that the model has yet to write."""
        problem, prompt = self.problem, self._prompt
        if _OWN_TYPE.search(prompt) or _has_prototype(prompt):
            return True
        tests = without_literals(str(problem.tests)[:MAX_TEST_CHARS], problem.language)
        # The tests also call their own library. The model only has to write what a comment of the prompt names.
        called = set(_CALL.findall(tests)) & set(_NAME.findall(problem.prompt))
        called.update(_CALL.findall(_MEMBER.sub(r"\1.", prompt)))
        defined = re.findall(r"\b(\w++)(?: = |\s*+\([^(){};]*+\)[^(){};]{0,100}\{)", f"{prompt}\n{tests}")
        return bool(called - {*defined, *self._predefined, problem.entry_point, "import", "assert"})

    @cached_property
    def _prompt(self) -> str:
        return without_literals(self.problem.prompt, self.problem.language)

    @cached_property
    def _predefined(self) -> list[str]:
        return f"{_KEYWORDS} {self.problem.language.info.predefined}".split()


def _indent(line: str) -> int:
    return len(indent_of(line).expandtabs(4))


def _has_prototype(masked: str) -> bool:
    """Whether code has ``int twice(int n);``, as opposed to a variable such as ``vector<int> row(n);``."""
    return any(_HAS_PARAMETER.search(match[0]) for match in _PROTOTYPE.finditer(masked))
