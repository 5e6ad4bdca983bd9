"""Turns a set's problems into the lines of a problem file (docs/reference/formats.md)."""

from __future__ import annotations

import os
from contextlib import suppress
from dataclasses import asdict, replace

from halo_forge._util.readers.files import Source, open_file, read_records
from halo_forge.errors import ProblemFileError, UserError, quote
from halo_forge.problems import ProblemSet, jsonl
from halo_forge.problems.ids import positional_id
from halo_forge.problems.registry import load_rows
from halo_forge.problems.rows import FORMAT, known_format
from halo_forge.types import Framework, JSONObject, Match, Problem
from halo_forge.verifiers.python.harness import with_harness


def records_of(problems: ProblemSet, *, is_beside_source: bool) -> dict[str, JSONObject]:
    """The record of each problem that has no fault. Raises `UserError` if a problem file cannot hold one of them."""
    own, records = _own_records(problems.source), {}
    for problem in problems.problems:
        if problem.is_tree and problem.id in own and not is_beside_source:
            raise UserError(f"problem {quote(problem.id)} names files beside the set; put --output into that folder")
        if problem.id in own:
            records[problem.id] = own[problem.id]
        elif problem.fault is None:
            records[problem.id] = _checked_record(with_harness(problem))
    return records


def with_tests(record: JSONObject, tests: str | None) -> JSONObject:
    """A record with new tests, if there are any. They include its ``cases``, whose inputs were calls."""
    return record if tests is None else {key: record[key] for key in record if key != "cases"} | {"tests": tests}


def _own_records(path: str) -> dict[str, JSONObject]:
    """The records of a JSON file in halo-forge's format, which keep the keys that only their owner reads."""
    if not (os.path.isfile(path) and path.lower().removesuffix(".gz").endswith((".jsonl", ".ndjson", ".json"))):
        return {}
    records, source = {}, Source(path, ProblemFileError)
    with suppress(ProblemFileError), open_file(path, source) as stream:
        for record in read_records(stream, source):
            assert FORMAT.of_record is not None
            if known_format(record.data) is not FORMAT or FORMAT.of_record(record.data) is not jsonl.FORMAT:
                return {}
            ids = [record.data[key] for key in ("id", *jsonl.ID_KEYS) if record.data.get(key) is not None]
            name = str(ids[0]) if ids else positional_id(record)
            records[name] = record.data if ids else record.data | {"id": name}
    return records


def _checked_record(problem: Problem) -> JSONObject:
    record = {key: value for key, value in _keys_of(problem).items() if value not in (None, [])}
    with suppress(UserError):
        (read,) = load_rows([record]).problems
        if replace(read, limit_per_test=problem.limit_per_test).hash == problem.hash:
            return record
    raise UserError(f"problem {quote(problem.id)} cannot be written to a problem file; choose the others with --only")


def _keys_of(problem: Problem) -> JSONObject:
    comparison = problem.comparison
    return {
        "id": problem.id,
        "prompt": problem.prompt,
        "prompt_is_code": None if problem.prompt_seems_code else problem.prompt_is_code,
        "language": problem.language.value,
        **{key: getattr(problem, key) for key in ("category", "concept", "difficulty", "entry_point", "preamble")},
        "tests": problem.tests,
        "framework": None if problem.framework is Framework.ASSERTS else problem.framework.value,
        "in_process": problem.in_process,
        "cases": [{"stdin": case.stdin, "expected_output": case.expected_output} for case in problem.cases],
        "comparison": None if comparison.match is Match.LINES else comparison.match.value,
        "tolerance": comparison.tolerance if comparison.match in jsonl.TOLERANT_MATCHES else None,
        "case_sensitive": None if comparison.case_sensitive else False,
        "solution": problem.reference_program,
        "time_limit": problem.limits.cpu_s,
        "memory_limit": problem.limits.memory_mb,
        "process_limit": problem.limits.processes,
        "stop": list(problem.stop),
        **asdict(problem.sampling),
    }
