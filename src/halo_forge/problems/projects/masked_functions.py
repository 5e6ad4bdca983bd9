"""Reads the key ``repo_function``, which ``data from-repo`` writes: a function whose body the model must write.

The stored source tree is complete. The problem overlays the function's file with a copy that lacks the body, and only
that copy enters the sandbox.
"""

from __future__ import annotations

import io
import re
import tokenize
from dataclasses import replace
from typing import Annotated

from pydantic import Field

from halo_forge._util.text import indent_of
from halo_forge.answers.code_blocks import code_block
from halo_forge.errors import convert_errors, quote
from halo_forge.problems.projects.keys import TextOrPath
from halo_forge.problems.records.fields import ClosedRecord, Text
from halo_forge.types import Problem, SampleForm
from halo_forge.types.project import PLACEHOLDER, MaskedFunction, Project, Tree, is_safe_relative_path

_REQUEST_START = "The body of `"
_CHARACTERS_PER_TOKEN = 3  # an underestimate for code, so that the token budget is not exceeded
_SUFFIX_SHARE = 0.25  # the share of the budget that is reserved for the code after the function body


class MaskedFunctionRecord(ClosedRecord):
    """The function and its tests (docs/reference/from-repo.md). Lines count from 1."""

    tree: TextOrPath
    path: Text
    name: Text
    line: int
    body: Annotated[list[int], Field(min_length=2, max_length=2)]
    roots: list[Text]
    tests: Annotated[list[Text], Field(min_length=1)]
    fill_in: Annotated[int, Field(ge=1)] | None = None


def with_masked_function(problem: Problem, fields: MaskedFunctionRecord, tree: Tree) -> Problem:
    """Attach a project in which the model must write the body of the function that `fields` names.

    The original function becomes the reference solution, unless the problem has one. Raises ValueError if the tree
    has no such function.
    """
    lines = source_lines(tree.files.get(fields.path, b""))
    first, last = fields.body
    name = re.escape(fields.name.rpartition(".")[2])
    if not 0 < fields.line < first <= last <= len(lines) or not re.search(rf"\bdef\s+{name}\b", lines[fields.line - 1]):
        where = f"line {fields.line} of {quote(fields.path)}"
        raise ValueError(f"{quote(fields.name)} is not in {where}; if the tree was changed, make the set again")
    if not all(root == "." or is_safe_relative_path(root) for root in fields.roots):
        raise ValueError("'repo_function.roots' has a path that is not inside the tree; write one like src")
    masked = [*lines[: first - 1], placeholder_for(lines[first - 1 : last]), *lines[last:]]
    original = "\n".join(lines[fields.line - 1 : last]) + "\n"
    project = Project(
        tree=tree,
        editable=(fields.path,),
        test="",
        files={fields.path: "\n".join(masked)},
        expected_tests=tuple(dict.fromkeys(fields.tests)),
        task=problem.prompt.rpartition(f"\n\n{_REQUEST_START}")[0] or None,  # the prompt without `answer_request`
    )
    function = MaskedFunction(fields.name, fields.line, tuple(fields.roots), original)
    problem = replace(problem, project=project, blank=function)
    if fields.fill_in is not None:
        return _as_fill_in_the_middle(problem, "\n".join(lines[first - 1 : last]), fields.fill_in)
    return replace(problem, solution=problem.solution or code_block(original, "python"))


def _as_fill_in_the_middle(problem: Problem, body: str, tokens: int) -> Problem:
    """The problem for a completion model, which gets about `tokens` tokens of the file around the `body`."""
    before, after = problem.split_around_body()
    budget = tokens * _CHARACTERS_PER_TOKEN
    # Budget that the prefix does not need goes to the suffix, and vice versa. Only whole lines are kept.
    suffix_budget = max(int(budget * _SUFFIX_SHARE), budget - len(before))
    if len(after) > suffix_budget:
        after = after[: after.rfind("\n", 0, suffix_budget) + 1]
    excess = len(before) + len(after) - budget
    if excess > 0:
        before = before[excess - 1 :].partition("\n")[2]  # from the first line that starts at `excess` or later
    return replace(
        problem, prompt=before, suffix=after, prompt_is_code=True, solution=body, solution_form=SampleForm.COMPLETION
    )


def answer_request(name: str, what: str) -> str:
    """The last paragraph of a prompt, which asks for the function `name` in a code block. An agent does not get it."""
    return (
        f"{_REQUEST_START}{name}` is now `{PLACEHOLDER}`. Answer with the whole {what} in one code block, with any "
        "imports and new helpers that it needs. You need not repeat the docstring. The rest of the file stays as is."
    )


def source_lines(source: bytes) -> list[str]:
    """A Python file's lines as Python counts them. Raises ValueError if it is not in its declared encoding."""
    with convert_errors(SyntaxError, LookupError, to=ValueError, prefix="a Python file can't be read"):
        encoding, _ = tokenize.detect_encoding(io.BytesIO(source).readline)
        return re.split(r"\r\n|\r|\n", source.decode(encoding))


def placeholder_for(body: list[str]) -> str:
    """The line that replaces a function's body: `PLACEHOLDER`, indented like that body."""
    code = next((line for line in body if line.strip() and not line.lstrip().startswith("#")), "")
    return indent_of(code) + PLACEHOLDER
