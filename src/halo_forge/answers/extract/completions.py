"""Reads a completion: finds where it ends, and recognises a whole answer that was stored or generated as one.

A base model does not stop after its function. It closes a code fence, explains, shows examples, or starts the next
exercise, and no list of stop sequences covers all of that. So a Python completion ends with its function. Of what
follows, only the definitions that the function or the tests need are kept. `halo_forge.verifiers.joining` does the same
for the other languages.
"""

from __future__ import annotations

import keyword
import re
from collections import defaultdict
from dataclasses import replace
from itertools import islice

from halo_forge._util import python_syntax
from halo_forge._util.text import defines_function
from halo_forge.answers.extract.code import INCLUDE, Code
from halo_forge.answers.extract.function_end import FunctionEnd
from halo_forge.answers.extract.literals import open_literal, without_literals
from halo_forge.types import Problem, Sample, SampleForm, thinking
from halo_forge.types.languages import Language

_FENCE = "```"
_FENCE_LINE = re.compile(r"^[ \t]*```", re.MULTILINE)
_MAX_FENCES = 20  # how many fences inside strings and comments are skipped before giving up
_MAX_CHARACTERS = 1024 * 1024  # a longer completion is not analysed, and is judged unchanged
_MAX_STATEMENTS = 500  # how many statements after the function are searched for its helpers
# "Here is the function:", "Sure! ...", "### Solution", but not "String text = ...;"
_SENTENCE = re.compile(r"\s{0,2}(?:#+ |\*\*)?[A-Z][^\n=;{}]*+\n")
# A bracket, a line that is continued, or the start of a line with code that is not indented.
_STRUCTURE = re.compile(r"(?P<open>[(\[{])|(?P<close>[)\]}])|\\\r?\n|\n(?P<unindented>)(?=[^\s)\]}])")
_IMPORT = re.compile(r"\s*(?:lazy[ \t]+)?(?:from[ \t]+[\w.]+[ \t]+)?import[ \t]")
_COMPOUND = re.compile(r"\s*(?:try[ \t]*:|(?:if|for|while|with)\b[^\n]*:[ \t\r]*\n[ \t])")  # a statement with a body
_CLAUSE = re.compile(r"(?:except|elif|else|finally)\b[^\n]*:")  # it continues a compound statement
_NESTED_DEFINITION = re.compile(r"\b(?:def|class)[ \t]+(\w+)|\bimport[ \t]+([\w., \t]+)")  # def f, import a, b
_ATTRIBUTE = re.compile(r"(?<![\w.])\w++\.\w++")  # fib.cache
_SETS_ATTRIBUTE = re.compile(r"\A\s*+(\w++\.\w++)[ \t]*=(?!=)")  # such as "fib.cache = {}"
# Statements that the function may need without naming anything that they define.
_SET_UP = re.compile(r"\s*(?:from[ \t]+[\w.]+[ \t]+import[ \t]+\*|(?:sys\.)?setrecursionlimit\()")
_CALLED = re.compile(r"(?<![\w$])([\w$]++)\(")  # "total" in "long total(int n) {"
_CONTROL_KEYWORD = r"(?:if|else|for|while|match|switch|return)\b"


def trim_completion(problem: Problem, completion: str) -> str:
    """The part of a completion that belongs to the program."""
    if len(completion) > _MAX_CHARACTERS:
        return completion
    if (closing := FunctionEnd.of(problem)) is not None and (function := closing.cut(completion)) is not None:
        return function
    code = completion[: _closing_fence(problem, completion)]
    end = _function_end(problem, code)
    return code if end is None else code[:end] + _needed_statements(problem, code[:end], code[end:])


def without_broken_rest(problem: Problem, code: str) -> str:
    """A whole Python answer. If it is the prompt and a completion whose end does not parse, that one is trimmed."""
    prompt = problem.prompt.lstrip("\n")
    if problem.language is not Language.PYTHON or not problem.prompt_starts_program or not code.startswith(prompt):
        return code
    trimmed = prompt + trim_completion(problem, code.removeprefix(prompt))
    if trimmed == code:
        return code
    try:
        python_syntax.parse(code)
    except (SyntaxError, ValueError, RecursionError, MemoryError):
        return trimmed
    return code


def has_ended(problem: Problem, completion: str) -> bool:
    """Whether text follows a completion's end, so that a higher token limit would not change its program."""
    return problem.suffix is None and trim_completion(problem, completion) != completion


def _closing_fence(problem: Problem, completion: str) -> int | None:
    """The position of the first code fence that is not in a string or a comment; ``None`` if there is none."""
    if _FENCE not in completion:
        return None
    program, start = problem.program_of(completion), len(problem.prompt)
    if problem.language is Language.PYTHON:  # backticks are never valid Python, so the fence may be mid-line
        position = without_literals(program, problem.language).find(_FENCE, start)
        return None if position < 0 else position - start
    for fence in islice(_FENCE_LINE.finditer(completion), _MAX_FENCES):
        if open_literal(program, 0, start + fence.start(), problem.language) is None:
            return fence.start()
    return None


def _function_end(problem: Problem, completion: str) -> int | None:
    """Where the first statement after the prompt's Python function starts; ``None`` if the rest has to stay.

    Without tests that call the function, the statements after it are the main program. A completion that does not
    start with an indented line has no body: it defines the function again, or has lost its indentation.
    """
    if problem.language is not Language.PYTHON or problem.tests is None:
        return None
    start, depth = len(problem.prompt), 0
    masked = without_literals(problem.program_of(completion), problem.language)
    for match in _STRUCTURE.finditer(masked):
        if match.lastgroup == "open":
            depth += 1
        elif match.lastgroup == "close":
            depth -= 1
        elif match.lastgroup == "unindented" and depth == 0 and match.end() >= start:
            return match.end() - start if masked[start : match.end()].strip() else None
    return None


def _needed_statements(problem: Problem, body: str, rest: str) -> str:
    """The statements of `rest` that the prompt's function or the tests need, in their order."""
    statements = top_level_statements(rest)
    providers: dict[str, list[int]] = defaultdict(list)
    variables = {name for statement in statements for name in statement.variables}
    for position, statement in enumerate(statements):
        for name in _provided_names(statement, variables, problem.entry_point):
            providers[name].append(position)

    kept = {position for position, statement in enumerate(statements) if _SET_UP.match(statement.masked)}
    to_visit = [Code(problem.program_of(body), problem.language), Code(str(problem.tests), problem.language)]
    to_visit += [statements[position] for position in kept]
    while to_visit:
        dependent = to_visit.pop()
        for name in dependent.undefined | set(_ATTRIBUTE.findall(dependent.masked)):
            new = set(providers.pop(name, ())) - kept
            kept |= new
            to_visit += [statements[position] for position in new]
    return "".join(statements[position].text for position in sorted(kept))


def top_level_statements(code: str) -> list[Code]:
    """The first top-level statements of Python code, each with all its clauses."""
    texts: list[str] = []
    for part in Code(code, Language.PYTHON).parts()[:_MAX_STATEMENTS]:
        if texts and _CLAUSE.match(part.masked):
            texts[-1] += part.text
        else:
            texts.append(part.text)
    return [Code(text, Language.PYTHON) for text in texts]


def _provided_names(statement: Code, variables: set[str], entry_point: str | None) -> set[str]:
    """The names that a statement defines, or whose values it may change, such as ``memo`` in ``memo[0] = 1``."""
    if _IMPORT.match(statement.masked):
        return statement.words - {"lazy", "from", "import", "as", INCLUDE}
    is_compound = _COMPOUND.match(statement.masked) is not None
    if statement.name is not None and not is_compound:
        return statement.defined
    if entry_point is not None and f"{entry_point}(" in statement.masked:  # an example of its use
        return set()
    if statement.masked.lstrip().startswith(("assert", "print")):
        return set()
    names = statement.variables | (statement.words & variables) | set(_SETS_ATTRIBUTE.findall(statement.masked))
    if is_compound:
        nested = " ".join(match[1] or match[2] for match in _NESTED_DEFINITION.finditer(statement.masked))
        names |= statement.bound.union(re.findall(r"\w+", nested)).difference(keyword.kwlist)
    return names


def is_chat_answer(text: str) -> bool:
    """Whether a text starts as a chat model's answer does: with thinking, or with a code block and maybe prose."""
    is_indented = text.lstrip("\n").startswith(("  ", "\t"))  # a function's body may mention an end mark
    if thinking.thinks(text) or (not is_indented and thinking.read(text).lacks_start):
        return True
    fence = _FENCE_LINE.search(text)
    if fence is None:
        return False
    before, after = text[: fence.start()], text[fence.end() :]
    if not before.strip():
        return bool(after.strip())
    opens_block = after[:1].isalpha() or _FENCE in after  # it has a tag such as "python", or another fence follows
    return _SENTENCE.match(before) is not None and opens_block


def reclassify_completion(problem: Problem, sample: Sample) -> Sample:
    """Reclassify a completion as `SampleForm.SOLUTION` if its text is really a whole answer.

    human-eval's format has only the key ``completion``, so people store chat answers there. MultiPL-E's scripts
    for chat models store whole programs, cut before the brace with which the tests start.
    """
    if sample.form is not SampleForm.COMPLETION or len(sample.text) > _MAX_CHARACTERS:
        return sample
    if is_chat_answer(sample.text) or _is_program_after_space(problem, sample.text):
        return replace(sample, form=SampleForm.SOLUTION)
    name = _unclosed_function_name(problem)
    if name is None or name not in sample.text:
        return sample
    masked = without_literals(sample.text, problem.language)
    if not _redefines_function(masked, name):
        return sample
    missing_braces = _depth(masked) if str(problem.tests).lstrip().startswith("}") else 0
    return replace(sample, text=sample.text + "\n}" * missing_braces, form=SampleForm.SOLUTION)


def _is_program_after_space(problem: Problem, text: str) -> bool:
    """Whether a text is a whole Python function, after the one space that some servers put first."""
    has_space = text.startswith((" def ", " import ", " from ", " lazy ", " type "))
    return has_space and problem.language is Language.PYTHON and defines_function(text, problem.entry_point)


def as_function_body(problem: Problem, code: str) -> str | None:
    """An answer's code as the rest of the prompt's function, in a language with braces; ``None`` if it is whole."""
    name = _unclosed_function_name(problem)
    if name is None or len(code) > _MAX_CHARACTERS:
        return None

    # A method without its class continues the prompt too, once its first line is removed.
    before, _, signature = problem.prompt.rstrip().rpartition("\n")
    if _depth(without_literals(before, problem.language)) > 0 and code.lstrip().startswith(signature.strip()):
        return code.lstrip().removeprefix(signature.strip())

    if code.lstrip().startswith("{\n"):  # it repeats the prompt's brace
        return code.lstrip()[1:]

    block = Code(code, problem.language)
    if _redefines_function(block.masked, name):
        return None
    only_uses_name = (
        code.startswith((" ", "\t")) and not block.defined and not re.search(rf"{re.escape(name)} *=", code)
    )
    if not only_uses_name and not block.leaves_function:
        return None
    return f"{code}\n}}" if _depth(block.masked) == 0 else code


def _depth(masked: str) -> int:
    return masked.count("{") - masked.count("}")


def _unclosed_function_name(problem: Problem) -> str | None:
    """The name of the function whose opening brace ends the prompt; ``None`` if it ends otherwise."""
    last_line = problem.prompt.rstrip().rpartition("\n")[2]
    if problem.language is Language.PYTHON or not last_line.endswith("{"):
        return None
    called = _CALLED.search(last_line)
    return problem.entry_point or (called and called[1])


def _redefines_function(masked: str, name: str) -> bool:
    """Whether code defines the function `name`, as in ``long name(int n) {``, before it has closed any open block."""
    head = rf"^[ \t]*+(?!{_CONTROL_KEYWORD})[^\n(]{{0,200}}\b{re.escape(name)}\b(?:[ \t]*=[ \t]*(?:function)?)?"
    parameters = r"[ \t]*(?:<[^\n(]*>)?\([^;{}]{0,1000}\)[^;{}\n]{0,200}\s{0,9}\{"  # <T>(a: T) -> T {
    definition = re.search(head + parameters, masked, re.M)
    if definition is None:
        return False
    before = masked[: definition.start()]
    is_indented = definition[0][0] in " \t"
    may_be_indented = re.search(r"\bclass\b", before) is not None or not before.strip()  # a method, or the first line
    return (not is_indented or may_be_indented) and _depth(before) >= 0
