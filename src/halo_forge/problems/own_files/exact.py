"""The exact row: halo-forge's own keys, without aliases or inference. Loaders yield it (docs/reference/formats.md).

`ExactRecord` validates it and gives the published JSON Schema. `halo_forge.types.rows` describes it for editors.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Annotated, Any

from pydantic import BeforeValidator, ConfigDict, Field

from halo_forge._util.readers.files import Record, Source
from halo_forge.errors import closest, convert_errors, quote
from halo_forge.problems import jsonl
from halo_forge.problems.base import Format
from halo_forge.problems.cases.base import Form
from halo_forge.problems.projects.keys import ProjectRecord
from halo_forge.problems.records.checker_keys import CheckerRecord
from halo_forge.problems.records.fields import Characters, ClosedRecord, Printed, checked
from halo_forge.problems.records.keys import FUNCTION_KEYS
from halo_forge.problems.records.unpack import Unreadable, as_python
from halo_forge.types import JSONObject, Language, Problem, TestStyle
from halo_forge.types.calls import Call, Calls
from halo_forge.types.languages import NAMES

_Arguments = Annotated[list[Any], BeforeValidator(lambda value: list(value) if isinstance(value, tuple) else value)]
_CALL_KEYS = frozenset({"args", "kwargs", "expected", "tolerance"})
_NOT_FOR_CALLS = ("tests", "stdin", "checker", "interactor", "comparison", "case_sensitive", "framework")
_SUGGESTIONS = {  # for names that are too different for a comparison of their spelling
    **jsonl.OTHER_NAMES,
    **dict.fromkeys(jsonl.ID_KEYS, "id"),
    **dict.fromkeys(FUNCTION_KEYS, "entry_point"),
    "reference": "solution",
}


class ExactCase(ClosedRecord):
    """A call (args, kwargs, expected, tolerance), or a run of a program (stdin, expected_output)."""

    args: _Arguments | None = None
    kwargs: dict[str, Any] | None = None
    expected: Any = None
    tolerance: jsonl.Tolerance | None = None
    stdin: Printed = ""
    expected_output: Printed | None = None


class ExactRecord(jsonl.ProblemRecord):
    """One problem for halo-forge. docs/reference/formats.md describes the keys."""

    model_config = ConfigDict(extra="forbid", title="ProblemRow")

    prompt: Characters  # it may be empty before a suffix
    cases: Annotated[list[ExactCase], Field(min_length=1)] | None = None  # type: ignore[assignment]
    prompt_is_code: bool | None = False
    date: str | None = None


_KEYS = ExactRecord.model_fields
_INNER_KEYS = {
    "cases": ExactCase.model_fields,
    "project": ProjectRecord.model_fields,
    "checker": CheckerRecord.model_fields,
    "interactor": CheckerRecord.model_fields,
}


def row_schema() -> JSONObject:
    """The JSON Schema of a row. It has each key's type, and not the rules for combining keys."""
    needs_language = {"anyOf": [{"required": ["language"]}, {"required": ["project"]}]}
    return (
        {"$schema": "https://json-schema.org/draft/2020-12/schema"} | ExactRecord.model_json_schema() | needs_language
    )


def to_problem(record: Record, source: Source) -> Problem:
    with convert_errors(ValueError, to=source.error, prefix=source.at(record)):
        _check_keys(record.data)
        fields = checked(ExactRecord, record, source)
        if not fields.prompt.strip() and fields.suffix is None:
            raise ValueError("'prompt' is empty; write the task")
        if fields.language is None and record.data.get("project") is None:
            raise ValueError(f"'language' is missing; add one of: {', '.join(Language)}")

        if fields.cases and any(case.model_fields_set & _CALL_KEYS for case in fields.cases):
            form = Form(calls=_calls(fields, fields.cases))
            problem = jsonl.in_form(form, fields.model_copy(update={"tolerance": None}), record, source)
        else:
            problem = jsonl.problem_of_fields(fields, record, source)

        if problem.test_style is TestStyle.COMPILE and problem.language.info.main and problem.needs_main is None:
            raise ValueError("there are no tests; add some, or say with 'needs_main' whether a whole program is needed")
        return problem


def _check_keys(row: JSONObject) -> None:
    _refuse_unknown(row, _KEYS, "a row")
    for key, known in _INNER_KEYS.items():
        value = row.get(key)
        for item in value if isinstance(value, list) else [value]:
            if isinstance(item, dict):
                _refuse_unknown(item, known, repr(key))


def _refuse_unknown(given: JSONObject, known: Mapping[str, object], owner: str) -> None:
    for key in given:
        if key not in known:
            nearest = (_SUGGESTIONS.get(key) if known is _KEYS else None) or closest(str(key), known)
            advice = f"did you mean {quote(nearest)}?" if nearest else f"remove it, or use one of: {', '.join(known)}"
            raise ValueError(f"{quote(str(key))} is not a key of {owner}; {advice}")


def _calls(fields: ExactRecord, cases: Sequence[ExactCase]) -> Calls:
    if NAMES.get(str(fields.language).strip().lower()) is not Language.PYTHON:
        raise ValueError("only Python's functions can be called with 'args' and 'expected'; write 'tests' instead")
    if fields.entry_point is None:
        raise ValueError("'entry_point' is missing; add the name of the function that the cases call")
    if other := next((key for key in _NOT_FOR_CALLS if getattr(fields, key) is not None), None):
        raise ValueError(f"{other!r} does not go with cases that are calls; remove it, or write them all as 'tests'")

    calls = []
    for number, case in enumerate(cases):
        if "expected" not in case.model_fields_set or case.model_fields_set - _CALL_KEYS:
            raise ValueError(
                f"'cases[{number}]' needs 'args' and 'expected', or all need 'stdin' and 'expected_output'"
            )
        tolerance = fields.tolerance if case.tolerance is None else case.tolerance
        try:
            keywords = as_python(case.kwargs) if case.kwargs else ""
            calls.append(Call(as_python(case.args or []), as_python(case.expected), keywords, tolerance))
        except Unreadable as error:
            raise ValueError(f"the cases {error}; write 'tests' for 'cases[{number}]'") from None
    return Calls(fields.entry_point.removeprefix("Solution()."), tuple(calls), is_python=True)


FORMAT: Format = replace(jsonl.FORMAT, to_problem=to_problem, renamed=lambda row: {}, is_exact=True)
