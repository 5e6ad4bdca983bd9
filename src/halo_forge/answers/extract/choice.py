"""Chooses the block of an answer that is the program, regardless of the prose around it.

With tests it is the last complete block that they can test. Without tests any tiny program would pass, so it is the
largest block, or a later version of it. No compiler takes part in the choice: a reward would teach a model to offer
many blocks.

A later block is a *version* of an earlier one if it defines the same names, or is another whole program. It must be at
least half as large, so that a stub hides no broken answer. An *example* only uses what another block defines. Neither
an example nor unfinished code (`completeness`) replaces a complete block.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterator
from enum import IntEnum
from functools import lru_cache
from typing import NamedTuple

from halo_forge.answers.extract.assembly import assemble, is_large_enough
from halo_forge.answers.extract.blocks import Block, looks_like_code
from halo_forge.answers.extract.code import Code
from halo_forge.answers.extract.completeness import is_auxiliary, is_incomplete, is_sketch
from halo_forge.answers.extract.linking import has_several_files, link, without_unused_imports
from halo_forge.answers.extract.syntax import CERTAIN_CODE, LIKELY_CODE
from halo_forge.answers.extract.top_level import Kind, TopLevel
from halo_forge.answers.requested_part import Request
from halo_forge.types import Problem
from halo_forge.types.languages import Language, Syntax

_BARE_FUNCTION_BODY = re.compile(r"\A[ \t]+\S|^(?:return|yield)\b", re.M)  # a function's body without its def line
_MAX_CANDIDATES = 20  # limits the time, because each candidate is compared with all earlier blocks
_MAX_BLOCKS = 50  # on each side of the chosen block; limits the time, because blocks are compared in pairs
MAX_TEST_CHARS = 100_000  # characters that are searched for the tested names; longer tests only have more data
_CALLED = re.compile(r"(?<![\w$])([A-Za-z_$][\w$]*+)[ \t]*+\(|(?<=\)\.)(\w+)")  # f(…), and Solution().f
_METHOD = re.compile(r"^[ \t]*+def[ \t]+\w+(?:\[.*\])?\(self\b", re.M)

type _Condition = Callable[[Code], bool]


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
        request: what the prompt asks for, if the program is only compiled; ``None`` if it is tested.
        preamble: the code that runs before the answer.
        trusts_library: whether a name that only a later block defines is expected to come from the library.
    """

    language: Language
    entry_point: str | None = None
    tests: str | None = None
    has_input: bool = True
    request: Request | None = None
    preamble: str | None = None
    trusts_library: bool = False


def gives_input(problem: Problem) -> bool:
    """Whether a program for this problem gets anything on its standard input."""
    return problem.interactor is not None or any(case.stdin.strip() for case in problem.cases)


def choose(blocks: list[Block], expected: ExpectedProgram, worst: Fit, own_files: Collection[str] = ()) -> str | None:
    """Choose the code block that is the program, and add the code that it needs from the other blocks.

    Returns None if no block fits the language at least as well as `worst`. `own_files` are the file names that
    the answer has written beside its blocks.
    """
    language = expected.language
    ranked = [Code(block.code, language, _fit(block, language), closed=block.closed) for block in blocks]
    plausible = [code for code in ranked if code.rank <= Fit.PLAUSIBLE]
    codes = plausible or [code for code in ranked if code.rank <= worst]
    if not codes:
        return None

    if len(codes) == 1:
        pieces = [TopLevel(codes[0])]
    elif expected.request is None:
        pieces = _tested_program(codes, expected)
    else:
        pieces = _untested_program(codes, expected.request, trusts_library=expected.trusts_library)

    if any(piece.code not in codes for piece in pieces):  # some code was replaced or left out
        return without_unused_imports(link(pieces, own_files), language)
    return link(pieces, own_files) if len(pieces) > 1 or has_several_files(pieces[0].code) else pieces[0].code.text


def _tested_program(codes: list[Code], expected: ExpectedProgram) -> list[TopLevel]:
    all_blocks = [TopLevel(code) for code in codes]
    called = called_by((expected.tests or "")[:MAX_TEST_CHARS], expected.language)
    # A class counts by its tested methods, so that another class of its name is no version of it.
    classes = {name for block in all_blocks for name in block.types_with(called)}
    entry_point = (expected.entry_point or "").replace("()", "") if expected.entry_point not in classes else ""
    tested_names = frozenset(entry_point.split(".")) if entry_point else called
    if entry_point:
        conditions = _conditions_for_function(entry_point)
    elif any(code.defined & called for code in codes):
        conditions = _conditions_for_names(called - classes, classes)
    else:
        conditions = _conditions_for_program(codes, expected.has_input)
    candidate_indices = _best_candidates(codes, conditions)

    best_rank = min(codes[i].rank for i in candidate_indices)
    last_first = [i for i in reversed(candidate_indices) if codes[i].rank == best_rank]
    name = entry_point.rpartition(".")[2] if entry_point else None if expected.tests else expected.language.info.main
    for chosen in last_first[:_MAX_CANDIDATES]:  # take the last complete block, or else the last block
        if not is_incomplete(codes[chosen], name or codes[chosen].last_defined(tested_names), codes[:chosen]):
            break
    else:
        chosen = last_first[0]

    blocks = all_blocks[max(0, chosen - _MAX_BLOCKS) : chosen + _MAX_BLOCKS]
    given_names = Code((expected.preamble or "")[:MAX_TEST_CHARS], expected.language).provided
    return assemble(blocks, all_blocks[chosen], tested_names, (), given_names, trusts_library=expected.trusts_library)


def _untested_program(codes: list[Code], request: Request, *, trusts_library: bool) -> list[TopLevel]:
    longest = set(sorted(codes, key=lambda code: len(code.text))[-2 * _MAX_BLOCKS :])
    all_blocks = [TopLevel(code) for code in codes if code in longest]
    blocks = [block for block in all_blocks if not _is_example(block, all_blocks, request)] or all_blocks
    candidates = [block for block in blocks if not is_auxiliary(block.code)] or blocks
    best_rank = min(block.code.rank for block in candidates)
    candidates = [block for block in candidates if block.code.rank == best_rank]
    # A program's output may have the tag of its language.
    candidates = [block for block in candidates if not _is_data(block.code)] or candidates

    largest = max(candidates, key=lambda block: block.size)
    if not largest.definitions and not largest.code.is_script:  # loose statements can't be compiled
        whole = [block for block in candidates if block.definitions and is_large_enough(block, largest)]
        largest = max(whole, key=lambda block: block.size, default=largest)
    chosen = _corrected_by(_last_version(largest, candidates), candidates)
    if trusts_library and not chosen.has_main:  # the largest block might only explain a name of an earlier program
        earlier = candidates[: candidates.index(chosen)]
        chosen = next((block for block in earlier if block.has_main and block.needs & chosen.definitions), chosen)

    # After a whole program, further code is only a suggestion.
    further = [] if chosen.has_main else [block for block in candidates if _may_extend(block, request)]
    return assemble(blocks, chosen, None, further, trusts_library=trusts_library)


def _is_data(code: Code) -> bool:
    return code.is_script and not (code.provided or code.is_program or "=" in code.masked)


def _is_example(block: TopLevel, blocks: list[TopLevel], request: Request) -> bool:
    """Whether a block only shows or tests how to use what another block defines."""
    others = [other for other in blocks if other is not block and other.definitions]
    if not block.size or not any(block.needs & (other.definitions | other.code.defined) for other in others):
        return False
    if block.has_only_main:
        return request is Request.PART or (request is Request.UNCLEAR and is_sketch(block.code))

    declared = block.names(Kind.DECLARATION)
    is_header = not block.has(Kind.STATEMENT) and any(other.needs & declared for other in others)
    return block.is_test or not (block.definitions or is_header)


def _may_extend(block: TopLevel, request: Request) -> bool:
    if block.has_only_main:
        return request is not Request.PART
    # If the token limit has cut a part, the program fails. An outline with omissions is no part of it.
    return bool(block.definitions) and not (block.code.closed and is_incomplete(block.code, None, ()))


def _last_version(largest: TopLevel, blocks: list[TopLevel]) -> TopLevel:
    """The last complete block that may replace the largest one, or else the largest one."""
    for index, block in reversed(list(enumerate(blocks))):
        earlier = (other.code for other in blocks[:index])
        if _is_version(block, largest) and not is_incomplete(block.code, None, earlier):
            return block
    return largest


def _is_version(block: TopLevel, largest: TopLevel) -> bool:
    """Whether a block does the job of the largest one, and is no stub."""
    stands_alone = block.needs.isdisjoint(largest.code.defined)
    is_other_program = block.has_main and largest.has_main and stands_alone
    has_all_names = block.definitions >= largest.definitions
    if not largest.code.closed:  # the token limit has cut it, so an earlier version stands, whatever its size
        return is_other_program or has_all_names or bool(block.definitions & largest.definitions)
    if is_other_program and block.code.reads and block.code.writes:  # a stub or a demonstration takes no input
        return True
    if is_other_program or has_all_names:
        return is_large_enough(block, largest)
    return stands_alone and _is_rewritten_function(block, largest)


def _is_rewritten_function(block: TopLevel, draft: TopLevel) -> bool:
    """Whether a block is the draft's one outermost function again, without its helpers or under another name."""
    old, new = draft.outermost_function, block.outermost_function
    if old is None or new is None or draft.has_main or block.has_main or draft.needs & block.definitions:
        return False
    is_renamed = len(draft.definitions) == 1 and new.code.takes_parameters_of(old.code)
    return (new.keys == old.keys or is_renamed) and is_large_enough(block, TopLevel(old.code))


def _corrected_by(block: TopLevel, blocks: list[TopLevel]) -> TopLevel:
    """The earlier block of which `block` only has a new version of some functions, or else `block` itself."""
    for earlier in reversed(blocks[: blocks.index(block)]):
        lacks_imports = earlier.has(Kind.IMPORT) and not block.has(Kind.IMPORT)
        has_more = earlier.has_main or lacks_imports
        if has_more and not block.has_main and block.definitions & earlier.code.defined:
            return earlier
    return block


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
    candidates = [i for i, code in enumerate(codes) if not is_auxiliary(code)] or list(range(len(codes)))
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


def _conditions_for_names(tested_names: frozenset[str], classes: set[str]) -> Iterator[_Condition]:
    def has_tested_name(code: Code) -> bool:
        assigned = code.class_attributes if code.defined & classes else set()  # a method: `push = list.append`
        return bool((code.defined | assigned) & tested_names)

    def is_method_without_class(code: Code) -> bool:
        return _METHOD.search(code.masked) is not None and "class " not in code.masked

    yield lambda code: has_tested_name(code) and not is_method_without_class(code)
    yield has_tested_name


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
