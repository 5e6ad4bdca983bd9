"""`Cases`, what a row says about its cases, and `Form`, one way to run them."""

from __future__ import annotations

import ast
from collections.abc import Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Any

from halo_forge.advice import say
from halo_forge.answers.extract import extract_code
from halo_forge.host import shell_quote
from halo_forge.problems.records.code_prompts import parse_python
from halo_forge.problems.records.fields import is_prose
from halo_forge.types import JSONObject, Language
from halo_forge.types.calls import Calls
from halo_forge.verifiers.readings import reads_stdin


@dataclass(frozen=True)
class Cases:
    """The inputs and expected outputs of a row, unchanged, with the evidence of what they mean.

    Attributes:
        key: the row's key that has the cases.
        language: ``None`` if it is open.
        entry_point: the function that a key such as ``entry_point`` says the tests call.
        origin: lower-case text that names the site which the problem is from.
        are_stdin, are_arguments: whether the inputs are under the key ``stdin``, or ``args``.
        are_calls: whether the cases' keys rule out standard input.
        is_published: whether the row is laid out as a training set's, whose statements often have formulas like f(x).
    """

    pairs: Sequence[tuple[Any, Any]]
    row: JSONObject
    prompt: str
    key: str = "cases"
    language: Language | None = None
    entry_point: str | None = None
    reference: str | None = None
    starter: str = ""
    origin: str = ""
    are_stdin: bool = False
    are_arguments: bool = False
    are_calls: bool = False
    is_published: bool = False

    @property
    def inputs(self) -> list[Any]:
        return [given for given, _ in self.pairs]

    @property
    def outputs(self) -> list[Any]:
        return [expected for _, expected in self.pairs]

    @cached_property
    def reference_code(self) -> str:
        text = self.reference or ""
        return (extract_code(text, self.language or Language.PYTHON) or "") if "```" in text else text

    @cached_property
    def reference_names(self) -> list[str]:
        """The functions, classes and methods of ``Solution`` that a reference in Python defines."""
        tree = parse_python(self.reference_code) or parse_python(self.prompt + self.reference_code)
        nodes = [] if tree is None else tree.body
        inner = (node.body if isinstance(node, ast.ClassDef) and node.name == "Solution" else [node] for node in nodes)
        return [node.name for body in inner for node in body if isinstance(node, ast.FunctionDef | ast.ClassDef)]

    @cached_property
    def reference_reads(self) -> bool:
        language = self.language or Language.PYTHON
        if language is Language.PYTHON and is_prose(self.reference_code) and parse_python(self.reference_code) is None:
            return False  # an explanation, in which "input" is only a word
        return reads_stdin(self.reference_code, language)

    def option(self, field: str) -> str:
        """The option that makes the inputs ``args`` or ``stdin``."""
        of_cases = "" if self.key == "cases" else say(f"[[--key {shell_quote(f'cases={self.key}')}]] ")
        return say(of_cases, f"[[--key cases.{field}=input]]")


@dataclass(frozen=True, slots=True)
class Form:
    """One way to run a row's cases: as `calls`, as `statements` of Python, or else as standard input.

    Attributes:
        function: the function or class that the row shows.
        needs_reference, is_offered: see `OtherReading`.
    """

    function: str | None = None
    calls: Calls | None = None
    statements: tuple[str, ...] = ()
    needs_reference: bool = False
    is_offered: bool = False
