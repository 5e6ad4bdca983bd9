"""Chooses the block of an answer that is the program: the last complete one, regardless of the prose around it.

A complete block defines a function that is tested, or is a whole program that reads its input and prints. These do not
count: usage examples, tests, generators of input, pseudo-code, interactive sessions, output, shell commands, diffs,
excerpts of earlier blocks, and code with omitted parts.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Iterator
from functools import lru_cache
from itertools import islice
from typing import NamedTuple

from halo_forge.answers.extract.blocks import Block, looks_like_code
from halo_forge.answers.extract.code import Code
from halo_forge.answers.extract.syntax import PSEUDO_CODE, START, WEAK
from halo_forge.types.languages import Language, Syntax

# Lines that only prepare or use a program: comments, imports, commands that build and run it.
_SETUP_LINE = re.compile(
    r"[ \t]*(?:#|//|import\b|from\b|using\b|use\b|package\b|\./|(?:pip3?|npm|npx|g\+\+|gcc|clang"
    r"|clang\+\+|cargo|rustc|javac|java|dotnet|node|tsc|go[ \t]+(?:run|build|mod)|python3?|bash|sh|chmod|sudo"
    r"|make|cmake|cd|mkdir)[ \t])"
)
_SESSION = re.compile(r"\s*(?:>>> |\$ |In \[\d+\]:)")
_DIFF = re.compile(r"^@@ |^-[^\n]*\n\+", re.M)
_RUNS_SCRIPT = re.compile(r"(?:^|[|;&(])[ \t]*(?:(?:bash|sh|source|time|\.)[ \t]+)?(?:\./\S|[\w./-]+\.sh\b)", re.M)
# Three dots in place of omitted code: in a comment, or on a separate line that is not the whole body of a declaration.
_OMISSION = re.compile(r"^[ \t]*+(?:#|//|/\*)[ \t]*(?:\.{3}|\u2026)|[^:\s][ \t]*\n\s*(?:\.{3}[ \t]*$|\u2026)", re.M)
_EMPTY_FUNCTION = (
    r"\b{}[ \t]*\([^\n{{]{{0,300}}(?::[ \t]*\n\s*(?:\.{{3}}|pass\b|raise NotImplementedError[^\n]*+)?|\{{)[\s}}]*\Z"
)
_BODY = re.compile(r"\A[ \t]+\S|^(?:return|yield)\b", re.M)
_MAX_CANDIDATES = 20  # limits the time, because each try compares a block with all earlier ones
_MAX_TESTS = 100_000  # characters that are searched for the tested names; longer tests only have more data
_CALLED = re.compile(r"(?<![\w$])([A-Za-z_$][\w$]*+)[ \t]*+\(|(?<=\)\.)(\w+)")  # f(…), and Solution().f
_METHOD = re.compile(r"^[ \t]*+def[ \t]+\w+\(self\b", re.M)


class Wanted(NamedTuple):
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


def choose(blocks: list[Block], wanted: Wanted, worst: int) -> str | None:
    """Choose the code block that is the program, and add the code that it needs from the other blocks.

    Only blocks whose rank (see `_rank`; lower fits the language better) is at most `worst` are considered. Returns None
    if there is no such block.
    """
    language = wanted.language
    entry_point = wanted.entry_point and wanted.entry_point.replace("()", "")
    ranked = [Code(block.code, language, _rank(block, language), closed=block.closed) for block in blocks]
    codes = [code for code in ranked if code.rank <= 2] or [code for code in ranked if code.rank <= worst]
    if len(codes) <= 1:
        return codes[0].text if codes else None
    tested = _called_by(wanted.tests[:_MAX_TESTS], language) if wanted.tests and not entry_point else frozenset[str]()
    if entry_point:
        tests = _tests_of_function(entry_point)
    elif any(code.defined & tested for code in codes):
        tests = _tests_of_names(tested)
    else:
        tests = _tests_of_program(codes, wanted.has_input)
    answers = _complete_blocks(codes, tests)
    best = min(codes[i].rank for i in answers)
    last_first = [i for i in reversed(answers) if codes[i].rank == best]
    name = entry_point.rpartition(".")[2] if entry_point else None
    finished = (
        i
        for i in last_first[:_MAX_CANDIDATES]
        if not _is_incomplete(codes[i], name or codes[i].last(tested), codes[:i])
    )
    chosen = next(finished, last_first[0])
    if not language.info.joinable:
        return codes[chosen].text
    return _add_dependencies(_apply_updates(codes[chosen], codes[chosen + 1 :]), codes[:chosen], tested)


def _rank(block: Block, language: Language) -> int:
    """How well a block fits the language; lower is better.

    0: code in the language. 1: has the tag of a similar language. 2: has no tag, and may be in the language. 3: has
    another tag, but its lines look like the language. 4: a last resort. 5: never used.
    """
    syntax = language.info.syntax
    if block.tag == language:
        return 0
    if block.tag and block.tag == language.info.close_to:
        return 1
    if block.tag is None and looks_like_code(block.code, language):
        return 0
    if block.tag is None and WEAK[syntax].search(block.code):
        return 2
    if START[syntax].search(block.code):
        return 3
    if language is Language.BASH and block.tag in (None, "console", "terminal"):
        return 4 if re.match(r"[a-z]", block.code) else 5  # may be a command that the patterns do not know
    if block.tag is None:
        return 4 if any(START[other].search(block.code) for other in (Syntax.BRACES, Syntax.PYTHON)) else 5
    return 4 if isinstance(block.tag, Language) and block.tag is not Language.BASH else 5


@lru_cache(maxsize=64)
def _called_by(tests: str, language: Language) -> frozenset[str]:
    """The names that tests call and do not define."""
    code = Code(tests, language)
    return frozenset(call or method for call, method in _CALLED.findall(code.masked)) - code.defined


def _complete_blocks(codes: list[Code], tests: Iterator[Callable[[Code], bool]]) -> list[int]:
    """The indices of the blocks that are complete answers, or that come closest.

    `tests` are conditions, strictest first. The first condition that any block meets selects the blocks.
    """
    plain = [i for i, code in enumerate(codes) if not _is_setup(code)] or list(range(len(codes)))
    return next(filter(None, ([i for i in plain if test(codes[i])] for test in tests)), plain)


def _tests_of_function(entry_point: str) -> Iterator[Callable[[Code], bool]]:
    path = entry_point.split(".")
    yield lambda code: code.defined.issuperset(path)
    yield lambda code: path[-1] in code.defined
    yield lambda code: code.language is Language.PYTHON and _BODY.search(code.masked) is not None
    yield lambda code: bool(code.defined) and path[-1] not in code.undefined  # the function has a different name


def _tests_of_names(tested: frozenset[str]) -> Iterator[Callable[[Code], bool]]:
    def is_loose_method(code: Code) -> bool:
        return _METHOD.search(code.masked) is not None and "class " not in code.masked

    yield lambda code: bool(code.defined & tested) and not is_loose_method(code)
    yield lambda code: bool(code.defined & tested)


def _tests_of_program(codes: list[Code], has_input: bool) -> Iterator[Callable[[Code], bool]]:
    earlier: set[str] = set()
    reading: set[str] = set()  # the names of earlier blocks that read
    writing: set[str] = set()
    uses = set()  # examples and excerpts, which use names of an earlier program
    solves = set()  # blocks that read and print, themselves or through such names
    for code in codes:
        if code.undefined & earlier:
            uses.add(code)
        if (code.reads or code.undefined & reading) and (code.writes or code.undefined & writing):
            solves.add(code)
        names = code.defined | code.variables
        earlier |= names
        reading |= names if code.reads else set()
        writing |= names if code.writes else set()
    if has_input:
        yield lambda code: code.is_program and code in solves and code not in uses
        yield lambda code: code.is_program and code in solves
    yield lambda code: code.is_program and code not in uses
    yield lambda code: code.is_program


def is_finished_code(code: Code, name: str | None) -> bool:
    """Whether a block is real code that lacks nothing, such as the body of the function `name`."""
    return not _is_setup(code) and not _is_incomplete(code, name, [])


def _is_setup(code: Code) -> bool:
    """Whether a block is not a program itself: it is pseudo-code, a session, a diff, or only imports and commands."""
    if _SESSION.match(code.text) or _DIFF.search(code.text):
        return True
    if PSEUDO_CODE[code.language.info.syntax].search(code.masked):
        return True
    if code.language is Language.BASH and _RUNS_SCRIPT.search(code.masked):
        return True
    return all(_SETUP_LINE.match(line) for line in code.text.split("\n") if line.strip())


def _is_incomplete(code: Code, name: str | None, earlier: list[Code]) -> bool:
    """Whether a block lacks code: the body of function `name`, its end, or parts that it omits on purpose."""
    if code.masked.count("{") > code.masked.count("}"):
        is_cut = not code.closed or code.lines[-1][0].isspace()
    else:  # without braces, an unclosed fence is the only sign
        is_cut = not code.closed and code.language.info.syntax is not Syntax.BRACES
    if is_cut or _OMISSION.search(code.text) or not (code.is_script or "{" in code.masked):
        return True
    if name and re.search(_EMPTY_FUNCTION.format(re.escape(name)), code.masked):
        return True
    return any(block.continues(code) for block in earlier)


def _add_dependencies(code: Code, earlier: list[Code], tested: frozenset[str]) -> str:
    """The code, preceded by the parts of earlier blocks that it or the tests use and that it does not define."""
    have = code.defined | code.imported | code.variables
    words, missing = code.words | tested, code.undefined | (tested - have)
    texts = [code.text]
    for block in reversed(earlier):
        if PSEUDO_CODE[code.language.info.syntax].search(block.masked):
            continue
        if block.defined & code.defined or (block.is_script and block.is_program):
            # The block is another version of the code, or another program, so only some of its parts are needed.
            text = _defining_parts(missing, block, code.defined)
        else:
            # A formula such as "dp = new_dp" explains a local variable of the code, and is no part of it.
            provides = ((block.defined - (block.variables & code.bound)) | block.imported) - have
            text = block.text if provides & words or block.variables & missing else ""
        if text:
            texts.append(text.rstrip("\n"))
            added = Code(text, code.language)
            have |= added.defined | added.imported | added.variables
            words |= added.words
            missing |= added.undefined - have
            missing -= added.defined | added.imported | added.variables
    return "\n\n".join(reversed(texts))


def _defining_parts(missing: set[str], block: Code, replaced: set[str]) -> str:
    """The text of the top-level parts of `block` that define the `missing` names, and of the parts that these need."""
    parts = [part for part in block.parts() if not part.defined & replaced]
    kept: set[Code] = set()
    also: set[str] = set()
    for _ in range(3):  # enough, because most helpers come before the code that uses them
        for part in reversed(parts):
            provides = part.defined | part.imported | part.variables
            if part not in kept and (provides & missing or provides & also):
                kept.add(part)
                also |= part.undefined
    directives = kept and not block.is_script  # such as "using namespace std;"
    return "".join(part.text for part in parts if part in kept or (directives and not part.defined | part.imported))


def _apply_updates(code: Code, later: list[Code]) -> Code:
    """The code, with functions replaced by newer versions from later blocks that contain only definitions."""
    versions = (block for block in later if block.defined & code.defined and not block.is_program)
    finished = [
        block.parts()
        for block in islice(versions, _MAX_CANDIDATES)
        if block.rank <= code.rank
        and not _is_setup(block)
        and not _is_incomplete(block, block.last(block.defined), [code])
    ]
    if not finished:
        return code
    parts = code.parts()
    count = Counter(part.name for part in parts)
    old = {part.name: part for part in parts if part.name and count[part.name] == 1}
    for new in finished:
        if any(part.name in count and not part.replaces(old.get(part.name)) for part in new if part.name):
            continue
        lead = ""  # imports and helpers that the new version needs
        for part in new:
            lead += part.text
            if part.name in old:
                replaced_part = old[part.name]
                replaced_part.text = lead.rstrip("\n") + replaced_part.text[len(replaced_part.text.rstrip("\n")) :]
                lead = ""
    return Code("".join(part.text for part in parts), code.language)
