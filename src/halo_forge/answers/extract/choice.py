"""Chooses the block of an answer that is the program: the last complete one, regardless of the prose around it.

docs/reference/verdicts.md says which blocks are complete. An excerpt of an earlier block is not.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Container, Iterable, Iterator
from contextlib import suppress
from enum import IntEnum
from functools import lru_cache
from graphlib import CycleError, TopologicalSorter
from itertools import islice
from typing import NamedTuple

from halo_forge.answers.extract.blocks import Block, looks_like_code
from halo_forge.answers.extract.code import Code
from halo_forge.answers.extract.syntax import CERTAIN_CODE, LIKELY_CODE, PSEUDO_CODE
from halo_forge.types import Problem
from halo_forge.types.languages import Language, Syntax

# Lines that only prepare or use a program: comments, imports, commands that build and run it.
_SETUP_LINE = re.compile(
    r"[ \t]*(?:#|//|import\b|from\b|using\b|use\b|package\b|\./|(?:pip3?|npm|npx|g\+\+|gcc|clang"
    r"|clang\+\+|cargo|rustc|javac|java|dotnet|node|tsc|go[ \t]+(?:run|build|mod)|python3?|bash|sh|chmod|sudo"
    r"|make|cmake|cd|mkdir)[ \t])"
)
_REPL_PROMPT = re.compile(r"\s*(?:>>> |\$ |In \[\d+\]:)")  # the prompt of Python, a shell or IPython
_DIFF = re.compile(r"^@@ |^-[^\n]*\n\+", re.M)  # a hunk's header, or a - line above a + line
# ./solve, bash solve.sh
_RUNS_SCRIPT = re.compile(r"(?:^|[|;&(])[ \t]*(?:(?:bash|sh|source|time|\.)[ \t]+)?(?:\./\S|[\w./-]+\.sh\b)", re.M)
# Three dots in place of omitted code: in a comment, or on a separate line that is not the whole body of a declaration.
_OMISSION = re.compile(r"^[ \t]*+(?:#|//|/\*)[ \t]*(?:\.{3}|\u2026)|[^:\s][ \t]*\n\s*(?:\.{3}[ \t]*$|\u2026)", re.M)
# A template for a function's name: at the end of the code, its body is missing, or is only ..., pass or {}.
_EMPTY_FUNCTION = (
    r"\b{}[ \t]*\([^\n{{]{{0,300}}(?::[ \t]*\n\s*(?:\.{{3}}|pass\b|raise NotImplementedError[^\n]*+)?|\{{)[\s}}]*\Z"
)
_BARE_FUNCTION_BODY = re.compile(r"\A[ \t]+\S|^(?:return|yield)\b", re.M)  # a function's body without its def line
_MAX_CANDIDATES = 20  # limits the time, because each candidate is compared with all earlier blocks
MAX_TEST_CHARS = 100_000  # characters that are searched for the tested names; longer tests only have more data
_CALLED = re.compile(r"(?<![\w$])([A-Za-z_$][\w$]*+)[ \t]*+\(|(?<=\)\.)(\w+)")  # f(…), and Solution().f
_METHOD = re.compile(r"^[ \t]*+def[ \t]+\w+\(self\b", re.M)
_LOCAL_INCLUDE = re.compile(r'^[ \t]*+#[ \t]*+include[ \t]*+"(?:[^"\n]*/)?([^"/\n]+)".*\n?', re.M)
_GUARD = re.compile(r"^#(?:pragma once|ifndef (\w+)\s+#define \1\b)", re.M)

_Condition = Callable[[Code], bool]


class Fit(IntEnum):
    """How well a block fits the requested language; lower is better."""

    EXACT = 0  # it has the language's tag, or has no tag and is clearly in the language
    SIMILAR_TAG = 1  # such as C for C++
    PLAUSIBLE = 2  # it has no tag, and may be in the language
    OTHER_TAG = 3  # it has another tag, but its lines look like the language
    LAST_RESORT = 4  # code in another language
    NOT_CODE = 5


class ExpectedProgram(NamedTuple):
    """What a problem says about the program that answers it.

    Attributes:
        entry_point: the tested function, possibly as ``Class.method`` or ``Class().method``.
        tests: the source of the tests, which names the tested functions if `entry_point` does not.
        has_input: whether a whole program gets input.
    """

    language: Language
    entry_point: str | None = None
    tests: str | None = None
    has_input: bool = True


def gives_input(problem: Problem) -> bool:
    """Whether a program for this problem gets anything on its standard input."""
    return problem.interactor is not None or any(case.stdin.strip() for case in problem.cases)


def choose(blocks: list[Block], expected: ExpectedProgram, worst: Fit, own_headers: Container[str] = ()) -> str | None:
    """Choose the code block that is the program, and add the code that it needs from the other blocks.

    Returns None if no block fits the language at least as well as `worst`. `own_headers` are the headers that
    the answer has written as blocks of their own.
    """
    language = expected.language
    entry_point = expected.entry_point and expected.entry_point.replace("()", "")
    ranked = [Code(block.code, language, _fit(block, language), closed=block.closed) for block in blocks]
    plausible = [code for code in ranked if code.rank <= Fit.PLAUSIBLE]
    codes = plausible or [code for code in ranked if code.rank <= worst]
    if len(codes) <= 1:
        return codes[0].text if codes else None

    tested_names = frozenset[str]()
    if expected.tests and not entry_point:
        tested_names = called_by(expected.tests[:MAX_TEST_CHARS], language)
    if entry_point:
        conditions = _conditions_for_function(entry_point)
    elif any(code.defined & tested_names for code in codes):
        conditions = _conditions_for_names(tested_names)
    else:
        conditions = _conditions_for_program(codes, expected.has_input)
    candidate_indices = _best_candidates(codes, conditions)

    best_rank = min(codes[i].rank for i in candidate_indices)
    last_first = [i for i in reversed(candidate_indices) if codes[i].rank == best_rank]
    name = entry_point.rpartition(".")[2] if entry_point else None if expected.tests else language.info.main
    for chosen in last_first[:_MAX_CANDIDATES]:  # take the last complete block, or else the last block
        if not _is_incomplete(codes[chosen], name or codes[chosen].last_defined(tested_names), codes[:chosen]):
            break
    else:
        chosen = last_first[0]
    if language in (Language.C, Language.CPP) and (joined := _joined_files(codes, codes[chosen], own_headers)):
        return joined
    if not language.info.joinable:
        return codes[chosen].text
    return _add_dependencies(_apply_updates(codes[chosen], codes[chosen + 1 :]), codes[:chosen], tested_names)


def _fit(block: Block, language: Language) -> Fit:
    syntax = language.info.syntax
    if block.tag == language or (block.tag is None and looks_like_code(block.code, language)):
        return Fit.EXACT
    if block.tag and block.tag == language.info.close_to:
        return Fit.SIMILAR_TAG
    if block.tag is None and LIKELY_CODE[syntax].search(block.code):
        return Fit.PLAUSIBLE
    if CERTAIN_CODE[syntax].search(block.code):
        return Fit.OTHER_TAG
    if language is Language.BASH and block.tag in (None, "console", "terminal"):
        is_code = re.match(r"[a-z]", block.code) is not None  # may be a command that the patterns do not know
    elif block.tag is None:
        is_code = any(CERTAIN_CODE[other].search(block.code) for other in (Syntax.BRACES, Syntax.PYTHON))
    else:
        is_code = isinstance(block.tag, Language) and block.tag is not Language.BASH
    return Fit.LAST_RESORT if is_code else Fit.NOT_CODE


@lru_cache(maxsize=64)
def called_by(tests: str, language: Language) -> frozenset[str]:
    """The names that tests call and do not define."""
    code = Code(tests, language)
    return frozenset(call or method for call, method in _CALLED.findall(code.masked)) - code.defined


def _best_candidates(codes: list[Code], conditions: Iterator[_Condition]) -> list[int]:
    """The indices of the blocks that meet a condition. `conditions` are tried in order, strictest first."""
    candidates = [i for i, code in enumerate(codes) if not _is_auxiliary(code)] or list(range(len(codes)))
    for condition in conditions:
        if matching := [i for i in candidates if condition(codes[i])]:
            return matching
    return candidates


def _conditions_for_function(entry_point: str) -> Iterator[_Condition]:
    path = entry_point.split(".")
    yield lambda code: code.defined.issuperset(path)
    yield lambda code: path[-1] in code.defined
    yield lambda code: code.language is Language.PYTHON and _BARE_FUNCTION_BODY.search(code.masked) is not None
    yield lambda code: code.language is not Language.PYTHON and code.leaves_function
    yield lambda code: bool(code.defined) and path[-1] not in code.undefined  # the function has a different name


def _conditions_for_names(tested_names: frozenset[str]) -> Iterator[_Condition]:
    def is_method_without_class(code: Code) -> bool:
        return _METHOD.search(code.masked) is not None and "class " not in code.masked

    yield lambda code: bool(code.defined & tested_names) and not is_method_without_class(code)
    yield lambda code: bool(code.defined & tested_names)


def _conditions_for_program(codes: list[Code], has_input: bool) -> Iterator[_Condition]:
    earlier_names: set[str] = set()
    reader_names: set[str] = set()  # names defined by earlier blocks that read
    writer_names: set[str] = set()  # names defined by earlier blocks that print
    dependents = set()  # examples and excerpts, which use names of an earlier program
    solutions = set()  # blocks that read and print, directly or by using those names
    for code in codes:
        if code.undefined & earlier_names:
            dependents.add(code)
        if (code.reads or code.undefined & reader_names) and (code.writes or code.undefined & writer_names):
            solutions.add(code)
        names = code.defined | code.variables
        earlier_names |= names
        reader_names |= names if code.reads else set()
        writer_names |= names if code.writes else set()
    if has_input:
        yield lambda code: code.is_program and code in solutions and code not in dependents
        yield lambda code: code.is_program and code in solutions
    if any(code.is_program and code.writes for code in codes):
        dependents.update(filter(_is_outline, codes))
    yield lambda code: code.is_program and code not in dependents
    yield lambda code: code.is_program


def _is_outline(code: Code) -> bool:
    """Whether a block only shows the frame of a program: it prints nothing, and defines little but ``main``."""
    return not code.writes and {name.lower() for name in code.defined} <= {"main", "program", "solution"}


def is_finished_code(code: Code, name: str | None, earlier: Iterable[Code] = ()) -> bool:
    """Whether a block is real code that lacks nothing, such as the body of the function `name`."""
    return not _is_auxiliary(code) and not _is_incomplete(code, name, earlier)


def _is_auxiliary(code: Code) -> bool:
    """Whether a block is not a program: pseudo-code, a REPL session, a diff, or only imports and commands."""
    if _REPL_PROMPT.match(code.text) or _DIFF.search(code.text):
        return True
    if PSEUDO_CODE[code.language.info.syntax].search(code.masked):
        return True
    if code.language is Language.BASH and _RUNS_SCRIPT.search(code.masked):
        return True
    return all(_SETUP_LINE.match(line) for line in code.text.split("\n") if line.strip())


def _is_incomplete(code: Code, name: str | None, earlier: Iterable[Code]) -> bool:
    """Whether a block lacks code: the body of function `name`, its end, or parts that it omits on purpose."""
    if code.masked.count("{") > code.masked.count("}"):
        is_cut = not code.closed or code.lines[-1][0].isspace()  # it ends with an indented line, inside the braces
    else:  # without braces, an unclosed fence is the only sign
        is_cut = not code.closed and code.language.info.syntax is not Syntax.BRACES
    has_no_body = not code.is_script and "}" not in code.masked  # such as a prototype alone
    if is_cut or _OMISSION.search(code.text) or has_no_body:
        return True
    if name and re.search(_EMPTY_FUNCTION.format(re.escape(name)), code.masked):
        return True
    return any(block.has_excerpt(code) for block in earlier)


def _joined_files(codes: list[Code], chosen: Code, own_headers: Container[str]) -> str | None:
    """A C or C++ program from the answer's headers and the sources that include them; ``None`` if it has none."""

    def without_includes(code: Code) -> str:
        return _LOCAL_INCLUDE.sub(lambda line: "" if line[1] in own_headers else line[0], code.text)

    sources = [code for code in codes if without_includes(code) != code.text]
    if not sources:
        return None
    headers = [code for code in codes if _GUARD.search(code.text)] or [code for code in codes if code not in sources]
    needs = {code: [other for other in headers if other.defined & code.undefined] for code in headers[:_MAX_CANDIDATES]}
    with suppress(CycleError):
        headers = [*TopologicalSorter(needs).static_order(), *headers]
    files = dict.fromkeys((*headers, *sources, chosen))
    return "\n".join(without_includes(code) for code in files if code is chosen or not code.is_program)


def _add_dependencies(code: Code, earlier: list[Code], tested_names: frozenset[str]) -> str:
    """The code, preceded by the parts of earlier blocks that it or the tests use and that it does not define."""
    available = set(code.provided)
    words = code.words | tested_names  # all that the code mentions, even in a string
    missing = code.undefined | (tested_names - available)  # only what it uses and does not define
    texts = [code.text]
    for block in reversed(earlier):
        if PSEUDO_CODE[code.language.info.syntax].search(block.masked):
            continue
        if block.defined & code.defined or (block.is_script and block.is_program):
            # The block is another version of the code, or another program, so only some of its parts are needed.
            text = _defining_parts(missing, block, code.defined)
        else:
            # A formula such as "dp = new_dp" explains a local variable of the code, and is no part of it.
            provides = ((block.defined - (block.variables & code.bound)) | block.imported) - available
            text = block.text if provides & words or block.variables & missing else ""
        if text:
            texts.append(text.rstrip("\n"))
            added = Code(text, code.language)
            available |= added.provided
            words |= added.words
            missing |= added.undefined - available
            missing -= added.provided
    return "\n\n".join(reversed(texts))


def _defining_parts(missing: set[str], block: Code, replaced: set[str]) -> str:
    """The text of the top-level parts of `block` that define the `missing` names, and of the parts that these need."""
    parts = [part for part in block.parts() if not part.defined & replaced]
    kept: set[Code] = set()
    needed_by_kept: set[str] = set()
    for _ in range(3):  # three passes are enough, because most helpers come before the code that uses them
        for part in reversed(parts):
            if part not in kept and (part.provided & missing or part.provided & needed_by_kept):
                kept.add(part)
                needed_by_kept |= part.undefined
    if kept and not block.is_script:  # keep directives too, such as "using namespace std;"
        kept.update(part for part in parts if not (part.defined or part.imported))
    return "".join(part.text for part in parts if part in kept)


def _apply_updates(code: Code, later: list[Code]) -> Code:
    """The code, with functions replaced by newer versions from later blocks that contain only definitions."""
    versions = (block for block in later if block.defined & code.defined and not block.is_program)
    updates = [
        block.parts()
        for block in islice(versions, _MAX_CANDIDATES)
        if block.rank <= code.rank and is_finished_code(block, block.last_defined(block.defined), [code])
    ]
    if not updates:
        return code
    parts = code.parts()
    counts = Counter(part.name for part in parts)
    old_parts = {part.name: part for part in parts if part.name and counts[part.name] == 1}
    for update in updates:
        if any(part.name in counts and not part.can_replace(old_parts.get(part.name)) for part in update if part.name):
            continue  # it redefines a name with other parameters, or one that the code has twice
        new_text = ""  # a new version, after the imports and helpers that it needs
        for part in update:
            new_text += part.text
            if part.name in old_parts:
                replaced_part = old_parts[part.name]
                trailing_newlines = replaced_part.text[len(replaced_part.text.rstrip("\n")) :]
                replaced_part.text = new_text.rstrip("\n") + trailing_newlines
                new_text = ""
    return Code("".join(part.text for part in parts), code.language)
