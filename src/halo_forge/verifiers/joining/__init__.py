"""Joins an answer and the tests of a problem into one program (`TestStyle.PROGRAM`).

`halo_forge.answers.declarations` reads the languages with braces, `classes` is for Java and C#, and
`libraries` has replacements for libraries that tests import. The rest is in `halo_forge.verifiers.languages`.

The published method (MultiPL-E, Cassano et al. 2022, arXiv:2208.08227) is ``prompt + completion + tests``. There a
completion is cut at a stop sequence, which marks the end of the function. If that cuts off the closing brace, the tests
start with it. Here the end of the function is found by matching braces, so it does not matter whether a completion was
cut, and an answer may also be a complete function.

A model without a stop sequence keeps writing after the function. From that text only the declarations that the function
or the tests need are kept: helpers, types and constants. The rest, complete or not, is neither compiled nor run.

The solution and its tests run in one process here, so a program has to print a secret marker after the tests have
returned. docs/reference/sandbox.md says what that prevents, and how a pass can still be forged.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field, replace
from itertools import chain, filterfalse, pairwise
from pathlib import PurePosixPath

from halo_forge._util.text import end_of_brackets
from halo_forge.answers.declarations import declarations, dependencies, identifiers, is_main
from halo_forge.answers.extract.completions import as_function_body
from halo_forge.answers.extract.literals import without_literals
from halo_forge.answers.lexer import C_FAMILY, Lexer
from halo_forge.types import Problem, Sample, SampleForm

REPORT = "report.xml"  # also for other formats, because GoogleTest insists on the extension
_IMPORT = re.compile(r"\s*(?:#\s*include|import|package|use|using)\b")
_UP_TO_BRACE = re.compile(r"\s*+(?:(?:throws |const|noexcept|->|:)[^(){};\n]*+\s*+)?\{")  # what may follow a signature
_TYPE_OR_VALUE = re.compile(r"(?:\b(?:struct|class|union|enum)\b[^(;}]*+|=[^;}]*+)\Z")  # "class A", "$f = function ()"


@dataclass(frozen=True, slots=True)
class SourceNames:
    """The name of a source file, and the name needed to start the program, such as a Java class."""

    source: str
    main: str = ""
    other_sources: tuple[str, ...] = ()  # further files that the compiler's command names


@dataclass(frozen=True, slots=True)
class Program:
    """A source that is ready to be compiled, and the additional files that it needs, by name."""

    source: str
    names: SourceNames
    extra_files: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class ProgramParts:
    """The texts from which a program is joined: the problem's prompt and tests, and an answer.

    Attributes:
        prompt: the start of the program; empty if the prompt is not code.
        is_completion: the answer continues the prompt's text; otherwise it is complete without it.
        tests: the end of the program.
        entry_point: the name of the tested function, if known.
        marker: a secret of letters and digits that the program has to print after the tests.
        task: the problem's prompt, even if it is prose.
    """

    prompt: str
    answer: str
    is_completion: bool
    tests: str
    entry_point: str | None
    marker: str
    task: str = ""

    @classmethod
    def of(cls, problem: Problem, sample: Sample, code: str, marker: str) -> ProgramParts:
        """The parts of a problem and the code of a sample.

        If the prompt is code, an answer is the rest of its function if it reads like a body, or lacks the entry point.
        """
        is_completion = sample.form is SampleForm.COMPLETION
        prompt = problem.given_code(sample.form) or ""
        if prompt and _ends_with_signature(problem):  # the rules below expect the prompt to open its function
            brace = _UP_TO_BRACE.match(code)
            if brace is not None or not is_completion:
                prompt += brace[0] if brace else "\n{"
                code, is_completion = (code[brace.end() :], True) if brace else (code, False)
                problem = replace(problem, prompt=prompt)

        may_be_body = prompt and not is_completion and sample.form is SampleForm.SOLUTION
        if may_be_body and (body := as_function_body(problem, code)) is not None:
            code, is_completion = body, True
        elif not is_completion and problem.entry_point is not None:
            name = re.compile(rf"\b{re.escape(problem.entry_point)}\b")
            is_completion = name.search(prompt) is not None and name.search(code) is None
        return cls(prompt, code, is_completion, problem.tests or "", problem.entry_point, marker, problem.prompt)

    @property
    def prompt_and_answer(self) -> str:
        """The prompt, followed by the answer as its completion."""
        return self.prompt + self.answer

    def secret_name(self, name: str) -> str:
        """`name` with a suffix that the answer can't guess, for code that the answer must not call.

        The suffix is a hash of the secret marker that shows that the tests ran to their end, and does not reveal it.
        """
        return f"{name}_{hashlib.sha256(self.marker.encode()).hexdigest()[:16]}"

    def with_own_exit(self, lexer: Lexer, call: re.Pattern[str], function: str) -> ProgramParts:
        """Make the tests call `function` in place of `call`, which ends the program before the marker is printed."""
        return replace(self, tests=lexer.replace(self.tests, call, lambda _: function))

    def solution_files(self, imported: Collection[str]) -> set[str]:
        """Those of the files that the tests import which stand for the answer.

        They are called ``solution``, or the task has their name. If no file is like that, all stand for the answer.
        """
        known = re.sub(r"[_-]", "", f"solution {self.task}".lower())
        named = {path for path in imported if re.sub(r"[_-]", "", PurePosixPath(path).stem.lower()) in known}
        return named or set(imported)

    def normalized(self, lexer: Lexer) -> ProgramParts:
        """Turn prompt and completion into a complete answer if the prompt leaves no brace open."""
        if not self.is_completion or lexer.depth(self.prompt) > 0:
            return self
        return replace(self, prompt="", answer=self.prompt_and_answer, is_completion=False)

    def complete_function(self, lexer: Lexer) -> tuple[str, str]:
        """Join a prompt, which has to end inside a function, and its completion.

        Returns:
            The text up to the end of the function, and the ends of the enclosing blocks (a class, a namespace). The
            declarations that follow in each block are included if they are needed. For ``class A { int f() {`` and
            ``return 1; } }``, that is ``class A { int f() { return 1; }`` and ``}``.
        """
        text = self.prompt_and_answer
        blocks = _enclosing_blocks(self.prompt, lexer)
        outer_count = len(blocks) - 1  # the blocks around the function; the last open brace is the function's own
        closed_by_tests, tests = split_tests(self.tests)
        end = lexer.end_of_block(text, len(self.prompt), depth=outer_count)
        if end is None:  # the answer does not close the function, as when a stop sequence has cut off the brace
            is_whole_body = lexer.depth(self.answer) == 0 and "return" in identifiers(self.answer, lexer)
            function = text + "\n}" if closed_by_tests or is_whole_body else text
            return function, f"\n{lexer.class_end}" * outer_count

        end = _end_of_statement(lexer.mask_literals(text), end, lexer.mask_literals(blocks[-1]))
        ends = [end]  # the end of the function, of each block around it from the innermost outwards, and of the file
        for depth in reversed(range(-1, outer_count)):  # a block that is never closed ends with the text
            ends.append(lexer.end_of_block(text, ends[-1], depth) or len(text))
        # The declarations that follow the function, for each enclosing block from the innermost outwards.
        trailing_declarations = [
            list(filterfalse(is_main, declarations(text[start + 1 : stop], lexer))) for start, stop in pairwise(ends)
        ]
        used = identifiers(text[: end + 1], lexer) | _undefined_names(tests, lexer)
        defined = {declaration.key for block in blocks for declaration in declarations(block, lexer)}
        kept = dependencies(chain(*trailing_declarations), lexer, used, defined)
        inner, *outer = ("".join(f"\n{item.text}" for item in block if item in kept) for block in trailing_declarations)
        return text[: end + 1] + inner, "".join(f"\n{lexer.class_end}{more}" for more in outer)

    def complete_answer(self, lexer: Lexer) -> str:
        """The prompt with its completion, or else the answer after the prompt's helpers that it needs."""
        if self.is_completion:
            return "".join(self.complete_function(lexer))
        return self.prompt_helpers(lexer) + self.answer

    def distinct_tests(self, answer: str, lexer: Lexer) -> str:
        """The tests, prepared to follow `answer`.

        Their leading brace is removed (see `split_tests`), and names that the answer also defines are renamed.
        """
        return rename_duplicates(split_tests(self.tests)[1], answer, lexer, self.secret_name)

    def prompt_helpers(self, lexer: Lexer, levels: slice | None = None) -> str:
        """The declarations of the prompt that a complete answer or the tests use, and that neither defines.

        `levels` selects among the blocks around the prompt's function, of which the first is the file. The default
        is all of them, except for a class that the answer defines again.
        """
        own_items = declarations(self.answer, lexer) if self.prompt else []
        defined = {name for declaration in own_items for name in declaration.names}
        candidates = []
        for block in _enclosing_blocks(self.prompt, lexer)[levels or slice(None)]:
            items = declarations(block, lexer)  # the last one is the header of the next block
            candidates += [
                item for item in items[:-1] if defined.isdisjoint(item.names) and not _IMPORT.match(item.head)
            ]
            if any(header.names & defined and "namespace" not in header.head for header in items[-1:]):
                break
        if not candidates:
            return ""

        used = identifiers(self.answer, lexer) | _undefined_names(split_tests(self.tests)[1], lexer)
        kept = dependencies(candidates, lexer, used, {item.key for item in own_items})
        return "".join(f"{declaration.text}\n" for declaration in candidates if declaration in kept)


@dataclass(frozen=True, slots=True)
class JoinedTests:
    """How one language joins an answer and tests, and runs the result.

    Attributes:
        join: builds the program.
        failed_assertion: matches output that only a failed assertion produces.
        compile, run: commands that replace the language's usual ones.
        stub: a body that compiles in any function, used to check whether the tests compile without the answer.
        empty: tests that do nothing, to compile an answer without the real ones.
        writes_report: whether a test framework runs the tests, and writes its report to `REPORT`.
    """

    join: Callable[[ProgramParts], Program]
    failed_assertion: re.Pattern[bytes]
    compile: tuple[str, ...] | None = None
    run: tuple[str, ...] | None = None
    stub: str | None = None
    empty: str = ""
    writes_report: bool = False


def _ends_with_signature(problem: Problem) -> bool:
    """Whether the prompt ends with the header of the tested function, without its opening brace."""
    name = rf"(?<![\w$]){re.escape(problem.entry_point or '')}\s*(?:=\s*(?:async\s*)?(?:function\s*)?)?"
    header = rf"{name}(?:<[^(){{}};]*>)?\([^{{}};]*\)[^{{}};\n]*\s*\Z"
    return bool(problem.entry_point and re.search(header, without_literals(problem.prompt, problem.language)))


def _undefined_names(text: str, lexer: Lexer) -> set[str]:
    return identifiers(text, lexer).difference(*(item.names for item in declarations(text, lexer)))


def _enclosing_blocks(prompt: str, lexer: Lexer) -> list[str]:
    """The text before each brace that a prompt leaves open: ``class A { int f() {`` gives ``class A``, ``int f()``."""
    braces = lexer.open_braces(prompt)
    return [prompt[start:end] for start, end in zip([0, *(offset + 1 for offset in braces)], braces, strict=False)]


def _end_of_statement(code: str, brace: int, header: str) -> int:
    """The position of a block's last character. A closure or a class may need ``);`` or ``;`` after its `brace`."""
    end = brace + 1
    if (open_count := header.count("(") - header.count(")")) > 0:
        end = end_of_brackets(code, "()", end, open_count) or end
    elif not _TYPE_OR_VALUE.search(header):
        return brace
    return end if code.startswith(";", end) else end - 1


def split_tests(tests: str) -> tuple[bool, str]:
    """Whether tests start with the brace that closes the prompt's function, and the tests without that brace."""
    text = tests.lstrip()
    return (True, text[1:]) if text.startswith("}") else (False, tests)


def rename_duplicates(tests: str, answer: str, lexer: Lexer, rename: Callable[[str], str]) -> str:
    """The tests, with their functions and types renamed where the answer defines the same names."""
    in_tests, in_answer = _names_with_body(tests, lexer), _names_with_body(answer, lexer)
    if in_tests.isdisjoint(in_answer):
        return tests
    name = re.compile(rf"(?<![\w$.])(?:{'|'.join(map(re.escape, sorted(in_tests & in_answer)))})(?![\w$])")
    return lexer.replace(tests, name, rename)


def _names_with_body(text: str, lexer: Lexer) -> set[str]:
    """The names of the functions and types that have a body, except ``main``. Only these can't be defined twice."""
    definitions = (item for item in declarations(text, lexer) if "{" in item.text and not is_main(item))
    if lexer is C_FAMILY:  # tests often reopen the answer's namespace
        definitions = (item for item in definitions if not re.search(r"\bnamespace\b", item.head))
    # The key of a type is its name, and that of a function may be "add(int,int)". This leaves out "impl Stack { … }".
    return {name for item in definitions for name in item.names if item.key == name or item.key.startswith(f"{name}(")}


def prompt_imports(prompt: str, answer: str, keywords: tuple[str, ...]) -> str:
    """The import lines of a prompt (those that start with one of `keywords`) that the answer does not repeat."""
    answer_lines = {line.strip() for line in answer.splitlines()}
    lines = (line.rstrip() for line in prompt.splitlines() if line.startswith(keywords))
    return "".join(f"{line}\n" for line in lines if line not in answer_lines)
