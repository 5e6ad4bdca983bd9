"""Says how a user's file was read, so that a wrong reading shows before a token is spent. It changes no problem."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from halo_forge.advice import say
from halo_forge.errors import pluralise, quote
from halo_forge.host import shell_quote
from halo_forge.types import Problem, TestStyle

REFERENCE_WORDS = "solution|^ref|gold|canonical|ground_?truth|^code$|^correct_code|^fixed_code"
PROMPT_WORDS = "prompt|question|instruction|problem$|skeleton|descr|statement|task$|text"
_STYLES = {
    TestStyle.COMPILE: "none, so answers are only compiled",
    TestStyle.OUTPUT: "standard input and output",
    TestStyle.CHECKER: "standard input with a checker",
    TestStyle.INTERACTIVE: "a dialogue on standard input",
    TestStyle.ASSERTS: "calls",
    TestStyle.PROGRAM: "calls",
    TestStyle.CUSTOM: "a command",
}


@dataclass(frozen=True, slots=True)
class Reading:
    """The keys from which the first problem of a file has its parts. A missing part is ``None``.

    Attributes:
        unread_reference: a key that is not read, and whose name suggests a reference.
        is_benchmark: whether the file is laid out like a published benchmark, whose harness counts every problem.
    """

    prompt: str | None
    tests: str | None
    reference: str | None
    unread_reference: str | None = None
    is_benchmark: bool = False

    def lines(self, name: str, problems: Sequence[Problem]) -> Iterator[str]:
        """The reading of the set `name`. The `problems` have their final language, which --verifier may decide."""
        readable = [problem for problem in problems if problem.fault is None and not problem.is_tree]
        if not readable:
            return
        languages = ", ".join(dict.fromkeys(problem.language.info.title for problem in readable))
        styles = "; ".join(dict.fromkeys(_STYLES.get(p.test_style, p.test_style.value) for p in readable))
        tests = styles if self.tests is None else f"{quote(self.tests)} ({styles})"
        references = sum(problem.solution is not None for problem in readable)
        reference = quote(self.reference) if self.reference and references else references or "none"
        parts = f"prompt: {quote(self.prompt or 'prompt')}; tests: {tests}; reference: {reference}"
        yield f"{name}: {pluralise(len(problems), 'problem')} in {languages}; {parts}"
        if self.unread_reference is not None and not references:
            option = shell_quote(f"solution={self.unread_reference}")
            yield say(f"note: if {quote(self.unread_reference)} has the references, [[--key {option}]] checks them")
