"""LiveCodeBench's code generation problems, from programming contests.

Jain et al., "LiveCodeBench: Holistic and Contamination Free Evaluation of Large Language Models for Code", 2024,
arXiv:2403.07974. It is judged by the rules of its own harness. All answers are Python.

An answer is either a program that is run on each input, or a function that is called with each input. The function is
named by ``func_name`` in the metadata, and is a method of ``Solution`` or a bare function.

Private tests are JSON, or JSON in a compressed pickle, which `unpickle` reads without executing it.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import replace
from typing import Any

from halo_forge._util.readers.files import Record, Source
from halo_forge.problems.base import Format
from halo_forge.problems.records.fields import (
    Characters,
    Code,
    Identifier,
    Label,
    StrictRecord,
    TaskId,
    checked,
    whole_number,
)
from halo_forge.problems.records.unpack import unpickle
from halo_forge.types import Case, Language, Limits, Match, OutputComparison, Problem
from halo_forge.verifiers.python.harness import build_suite, star_imports

LIMITS = Limits(cpu_s=6.0, memory_mb=1024)  # the memory limit is AtCoder's; LiveCodeBench itself has none
_ENCODED_KEYS = frozenset({"public_test_cases", "private_test_cases", "metadata"})  # read by `_decode_field`
_IGNORED_KEYS = frozenset({"question_title", "platform", "contest_id", "contest_date"})
# Imported before a solution, as in LiveCodeBench, because the prompt asks for a bare class or program.
_MODULES = (
    "string re datetime collections heapq bisect copy math random statistics itertools functools operator io sys json "
    "builtins typing"
)
_PREAMBLE = star_imports(_MODULES, max_digits=50_000)
_PROGRAM_INSTRUCTION = "Read the input from standard input and write the answer to standard output."
_STARTER_INSTRUCTION = "Use this starter code:"


class LiveCodeBenchRecord(StrictRecord):
    question_id: TaskId
    question_content: Code
    starter_code: Characters = ""
    difficulty: Label | None = None


class CaseRecord(StrictRecord):
    """One test. For a function, both fields are JSON text."""

    input: str
    output: str


class MetadataRecord(StrictRecord):
    func_name: Identifier | None = None


def to_problem(record: Record, source: Source) -> Problem:
    """Convert a record. Users cannot correct a published file, so invalid tests set `Problem.fault` and don't raise."""
    fields = checked(LiveCodeBenchRecord, record, source)
    task = _PROGRAM_INSTRUCTION
    if fields.starter_code.strip():
        task = f"{_STARTER_INSTRUCTION}\n\n```python\n{fields.starter_code.rstrip()}\n```"
    problem = Problem(
        id=fields.question_id,
        prompt=f"{fields.question_content.strip()}\n\n{task}",
        language=Language.PYTHON,
        category=fields.difficulty,
        difficulty=fields.difficulty,
        preamble=_PREAMBLE,
        texts={"question_content": fields.question_content, "starter_code": fields.starter_code},
    )
    try:
        return _with_tests(problem, record, source)
    except source.error as error:
        return replace(problem, fault=str(error))


def _with_tests(problem: Problem, record: Record, source: Source) -> Problem:
    tests = [*_read_tests("public_test_cases", record, source), *_read_tests("private_test_cases", record, source)]
    if not tests:
        raise source.invalid("there is no test in 'public_test_cases' or 'private_test_cases'; add one", record)
    metadata = _decode_field("metadata", record, source)
    function = checked(MetadataRecord, _nested_record(metadata or {}, "metadata", record, source), source).func_name
    if function is not None:
        for test in tests:
            try:
                for line in [*test.input.split("\n"), test.output]:
                    json.loads(line, parse_int=str)  # only to validate it; int would limit the number of digits
            except (ValueError, RecursionError):
                raise source.invalid(
                    "a test of a function is not JSON, one argument a line; correct it", record
                ) from None
        setup = (
            '_agrees = _helper["agrees"]',
            f"try: _function = Solution().{function}",
            f"except NameError: _function = {function}",
        )
        asserts = (f"assert _agrees(_function, {test.input!r}, {test.output!r})" for test in tests)
        return replace(problem, tests=build_suite("livecodebench", setup, asserts), limit_per_test=True)
    cases = tuple(Case(test.input, test.output) for test in tests)
    return replace(problem, cases=cases, comparison=OutputComparison(Match.DECIMALS))


def _read_tests(key: str, record: Record, source: Source) -> Iterator[CaseRecord]:
    value = _decode_field(key, record, source)
    if value is None:
        return
    if not isinstance(value, list):
        raise source.invalid(f"{key!r} must be a list of tests; correct it", record)
    for test in value:
        yield checked(CaseRecord, _nested_record(test, f"a test of {key!r}", record, source), source)


def _nested_record(value: Any, name: str, record: Record, source: Source) -> Record:
    """Wrap a JSON object nested in `record` as a `Record`, so that its errors cite the same place in the file."""
    if not isinstance(value, dict):
        raise source.invalid(f"{name} must be an object; correct it", record)
    return Record(record.number, value, record.unit)


def _decode_field(key: str, record: Record, source: Source) -> Any:
    """The value of a field, decoded if it is a string of JSON or a compressed pickle of one."""
    value = record.data.get(key)
    if not isinstance(value, str):
        return value
    try:
        return json.loads(value)
    except RecursionError:
        raise source.invalid(f"{key!r} is nested too deeply; make it flatter", record) from None
    except ValueError:
        pass
    try:
        return json.loads(unpickle(value))
    except (ValueError, TypeError, RecursionError):
        message = f"{key!r} is neither JSON nor a zipped pickle of JSON in base64; fetch the file again"
        raise source.invalid(message, record) from None


FORMAT = Format(
    keys=frozenset(LiveCodeBenchRecord.model_fields) | _ENCODED_KEYS | _IGNORED_KEYS,
    recognises=lambda row: "question_content" in row,
    to_problem=to_problem,
    limits=LIMITS,
    id_of=lambda record: str(whole_number(record.data.get("question_id"))),
)
