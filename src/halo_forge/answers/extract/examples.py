"""Removes a Python answer's own examples, so that only the problem's tests decide.

An example is a top-level statement that tries the answer out, such as ``assert f(1) == 2``. It may
fail, wait for input or never end, although the function is right. A statement that may prepare
something for the definitions or for the tests stays.
"""

from __future__ import annotations

import re

from halo_forge.answers.extract.choice import MAX_TEST_CHARS
from halo_forge.answers.extract.code import Code
from halo_forge.answers.extract.completions import top_level_statements
from halo_forge.answers.extract.own_tests import imports_packages, without_own_tests
from halo_forge.types import Language, Problem, SampleForm

_MAX_CHARACTERS = 100_000  # a longer answer is judged unchanged
_STATEMENT = re.compile(r"^(?!(?:def|class|import|from|if __name__)\b)[A-Za-z_>]", re.M)
_DEFINITION = re.compile(r"\s*(?:@|(?:async +)?def |class )")
_ALWAYS_KEPT = re.compile(r"\b(?:def|class|import|__name__|setrecursionlimit)\b")
_DEMONSTRATES = re.compile(r"\bassert\b|\bsys\.argv\b|^>>>|\b(?:print|input|testmod|(?:unit|py)test\.main)\(", re.M)
_KEEPS_STATE = re.compile(r"\bglobal\b|\bcls\.|cache|memo|\bopen\(")
# Such tests run or import the answer as a script, and look at what its statements do.
_RUNS_SCRIPT = re.compile(
    r"solution\.py|runpy|importlib|__import__|subprocess|^[ \t]+(?:import|from) solution\b|sys\.stdout *=", re.M
)
_CALLED = re.compile(r"^[ \t]*+(?:[\w, ]++= *)?(\w++)\(", re.M)  # "f(1)" or "x = f(1)", but not "register(f(1))"
_OWNER = re.compile(r"(?<![\w.])(\w++)[.\[]")  # "table" in table[0] and in table.append


def without_examples(problem: Problem, code: str) -> str:
    """The code with blank lines in place of its examples and `own_tests`, so that line numbers stay the same."""
    if len(code) > _MAX_CHARACTERS or not (_STATEMENT.search(code) or imports_packages(code)):
        return code
    tests = Code(str(problem.tests)[:MAX_TEST_CHARS], Language.PYTHON)
    if _RUNS_SCRIPT.search(tests.text):
        return code

    is_body = problem.prompt_starts_program and code.lstrip("\n").startswith((" ", "\t"))
    prompt = problem.prompt if is_body else ""
    program = prompt + code
    statements = top_level_statements(program)
    examples = {part for part in _find_examples(statements, problem, tests) if part.text not in prompt}
    texts = ("\n" * part.text.count("\n") if part in examples else part.text for part in statements)
    unread = program[sum(len(part.text) for part in statements) :]
    program = "".join(texts) + unread

    if imports_packages(code):
        given = (problem.entry_point, problem.preamble, problem.suffix, problem.given_code(SampleForm.SOLUTION))
        wanted = _names_wanted_by(tests).union(*(re.findall(r"\w+", text or "") for text in given))
        shorter = without_own_tests(program, wanted, {word for part in examples for word in part.words})
        program = shorter if shorter.startswith(prompt) else program
    return program.removeprefix(prompt)


def _find_examples(statements: list[Code], problem: Problem, tests: Code) -> set[Code]:
    definitions = [part for part in statements if _DEFINITION.match(part.masked)]
    wanted = _names_wanted_by(tests) | set(re.findall(r"\w+", problem.entry_point or ""))
    tested = [part for part in definitions if part.defined & wanted]
    if not tested:  # the statements may be the unindented body of the prompt's function
        return set()

    defined = {str(part.name) for part in definitions}
    needed = _with_dependencies(wanted, definitions)
    # Without state, a call whose result nobody reads cannot prepare anything.
    harmless_calls = _own_tests(definitions, needed) if _has_state(statements, definitions, needed) else defined
    variables = {name for part in statements for name in part.variables}

    examples = set()
    for part in reversed(statements[statements.index(tested[0]) + 1 :]):
        called = set(_CALLED.findall(part.masked))
        is_example = _DEMONSTRATES.search(part.masked) or (
            called & harmless_calls and not part.words & variables & needed
        )
        is_whole = _is_whole(part, is_last=part is statements[-1])
        if is_example and is_whole and not _ALWAYS_KEPT.search(part.masked) and not _changed_by(part) & needed:
            examples.add(part)
        else:
            needed |= _names_read_by(part) if part in definitions else part.words
    return examples


def _own_tests(definitions: list[Code], needed: set[str]) -> set[str]:
    """The functions that print or assert, and that neither are needed nor fill a variable that is."""
    others = [part for part in definitions if part.name not in needed]
    preparing = {part.name for part in others if _changed_by(part) & needed}
    return {str(part.name) for part in others if _DEMONSTRATES.search(part.masked) and not part.words & preparing}


def _names_wanted_by(tests: Code) -> set[str]:
    """The names that the tests may take from the answer: all but those that they define."""
    return tests.words - {*re.findall(r"(?m)^(?:def|class) (\w+)", tests.text)}


def _names_read_by(definition: Code) -> set[str]:
    """The global names that a definition may read, also in its f-strings and default values."""
    if "global" in definition.words:
        return definition.words
    defaults = re.findall(r"= *(\w+) *[,)]", definition.masked)
    return (definition.words - definition.bound).union(defaults)


def _with_dependencies(names: set[str], definitions: list[Code]) -> set[str]:
    """The names, and all that their definitions read, directly or through other definitions."""
    needed, unvisited = set(names), set(definitions)
    while reached := {part for part in unvisited if part.defined & needed}:
        unvisited -= reached
        needed.update(*map(_names_read_by, reached))
    return needed


def _changed_by(statement: Code) -> set[str]:
    """The global names that a statement may bind, or whose values it may change."""
    if statement.masked.lstrip().startswith(("assert", "print", "unittest.main", "pytest.main")):
        return set()
    owners = set(_OWNER.findall(statement.masked))
    if _DEFINITION.match(statement.masked) and "global" not in statement.words:
        return owners - statement.bound
    return owners | statement.bound | statement.variables


def _has_state(statements: list[Code], definitions: list[Code], needed: set[str]) -> bool:
    """Whether calling a definition may change what later calls or the tests see."""
    defined = {part.name for part in definitions}
    return any(
        _KEEPS_STATE.search(part.masked) or defined.intersection(_OWNER.findall(part.masked))
        if part in definitions
        else part.variables & needed
        for part in statements
    )


def _is_whole(statement: Code, *, is_last: bool) -> bool:
    """Whether a statement is whole, and not continued by a line without indentation."""
    opened, closed = (sum(map(statement.masked.count, brackets)) for brackets in ("([{", ")]}"))
    if is_last:  # the token limit may have cut it
        return opened >= closed
    return opened == closed and not statement.masked.rstrip().endswith(("\\", ","))
