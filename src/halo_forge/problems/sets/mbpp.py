"""MBPP: small Python tasks, each described in a sentence and tested by a few asserts.

Austin et al., "Program Synthesis with Large Language Models", 2021, arXiv:2108.07732. Both published files are
supported.

The prompt is the task's text followed by its tests, as in the paper and in later evaluations of MBPP, because the
text alone does not name the function. `Problem.entry_point` is the function that the first assert calls, preferably one
that the reference solution defines.
"""

from __future__ import annotations

import ast
import builtins
from typing import Annotated

from pydantic import Field

from halo_forge._util.readers.files import Record, Source
from halo_forge.problems.base import Format
from halo_forge.problems.records.code_prompts import parse_python
from halo_forge.problems.records.fields import Code, StrictRecord, TaskId, checked
from halo_forge.types import Language, Problem

_UNUSED_KEY_NOTES = {
    "challenge_test_list": "the tests are those of 'test_list'; 'challenge_test_list' is left aside, as MBPP does",
    "test": "the tests are those of 'test_list'; 'test' is left aside, because it is not in EvalPlus's form",
}
_IGNORED_KEYS = frozenset({"source_file"})


class MbppRecord(StrictRecord):
    task_id: TaskId
    text: Code | None = None
    prompt: Code | None = None
    code: Code | None = None
    test_list: Annotated[list[Code], Field(min_length=1)]
    test_setup_code: str | None = None
    test_imports: list[Code] | None = None


def problem_id(task_id: str) -> str:
    """``Mbpp/2`` for ``2``; any other text is returned unchanged."""
    return f"Mbpp/{task_id}" if task_id.isascii() and task_id.isdigit() else task_id


def to_problem(record: Record, source: Source) -> Problem:
    fields = checked(MbppRecord, record, source)
    task = fields.prompt if fields.text is None else fields.text
    if task is None:
        raise source.invalid("neither 'text' nor 'prompt'; add what the model is asked", record)
    setup = list(fields.test_imports or [])
    if fields.test_setup_code:
        setup.append(fields.test_setup_code)
    return Problem(
        id=problem_id(fields.task_id),
        prompt=f"{task.strip()}\n\nYour code should pass these tests:\n\n" + "\n".join(fields.test_list),
        language=Language.PYTHON,
        tests="\n".join([*setup, *fields.test_list]) + "\n",
        entry_point=_tested_function(fields.test_list[0], _defined_names("\n".join(setup)), fields.code),
        solution=fields.code,
        in_process=False,  # a few tests build objects of the answer's classes, which works in two processes
    )


def _tested_function(test: str, setup_names: frozenset[str], code: str | None) -> str | None:
    """The function that an assert tests, or ``None`` if it cannot be determined. Outer calls take precedence."""
    calls = (node.func for node in ast.walk(_parse_or_empty(test)) if isinstance(node, ast.Call))
    called = [function.id for function in calls if isinstance(function, ast.Name)]  # no methods
    defined = _defined_names(code or "")
    in_reference = [name for name in called if name in defined]
    undefined = [name for name in called if name not in setup_names and not hasattr(builtins, name)]
    candidates = in_reference or undefined  # a name that the tests leave undefined must come from the answer
    return candidates[0] if candidates else None


def _defined_names(code: str) -> frozenset[str]:
    """The functions and classes that `code` defines at the top level, and the names that it imports with ``from``."""
    body = _parse_or_empty(code).body
    names = [getattr(node, "name", None) for node in body]
    imported = [alias.asname or alias.name for node in body if isinstance(node, ast.ImportFrom) for alias in node.names]
    return frozenset(name for name in [*names, *imported] if name is not None)


def _parse_or_empty(code: str) -> ast.Module:
    return parse_python(code) or ast.Module(body=[], type_ignores=[])


FORMAT = Format(
    keys=frozenset(MbppRecord.model_fields) | _IGNORED_KEYS,
    recognises=lambda row: "test_list" in row,
    to_problem=to_problem,
    remarks=_UNUSED_KEY_NOTES,
)
