"""SWE-bench: issues of real repositories, each to be fixed by a patch (docs/reference/swe-bench.md).

Jimenez et al., "SWE-bench: Can Language Models Resolve Real-World GitHub Issues?", 2024, arXiv:2310.06770. This
module only reads records; `halo_forge.tasks.swe_bench` builds and judges them.
"""

from __future__ import annotations

import io
import json
from contextlib import suppress
from dataclasses import replace
from typing import Annotated, NamedTuple

from pydantic import BeforeValidator, Field

from halo_forge._util.readers.files import Record, Source, read_records
from halo_forge.errors import ProblemFileError, convert_errors, quote
from halo_forge.problems.base import Format, ProblemSet, build_set
from halo_forge.problems.records.fields import Characters, Code, Label, StrictRecord, checked
from halo_forge.problems.selection import Selection
from halo_forge.tasks.dependencies.store import DependencyError
from halo_forge.tasks.swe_bench.recipes import OFFICIAL_REPOSITORY, RECORDS_COMMIT, VERIFIED, official_clone, read_pins
from halo_forge.types import Language, Problem, SampleForm
from halo_forge.types.project import Instance


class NamedSet(NamedTuple):
    """A data set in SWE-bench's repository."""

    path: str
    size: int  # instances


SETS = {
    "swe-bench-verified": NamedSet(VERIFIED, 500),
    "swe-bench-lite": NamedSet("data/SWE-bench_Lite/test.parquet", 300),
}
_IGNORED_KEYS = frozenset({"created_at", "environment_setup_commit", "hints_text", "image", "image_assets"})
_EVAL_TYPE = "pass_and_fail"


def _from_json(value: object) -> object:
    """The data sets store their lists as JSON text."""
    if isinstance(value, str):
        with suppress(ValueError, RecursionError):
            return json.loads(value)
    return [] if value is None else value


_Tests = Annotated[list[Characters], BeforeValidator(_from_json)]
_Version = Annotated[str | None, BeforeValidator(lambda value: str(value) if isinstance(value, int | float) else value)]


class InstanceRecord(StrictRecord):
    """One instance. Records from before swebench 5 have no ``eval_script``, ``log_parser`` or ``eval_type``."""

    instance_id: Label
    repo: Label
    base_commit: Label
    problem_statement: Code
    patch: Characters | None = None
    test_patch: Characters | None = None
    FAIL_TO_PASS: _Tests = Field(min_length=1)
    PASS_TO_PASS: _Tests = Field(default_factory=list)
    version: _Version = None
    difficulty: Label | None = None
    eval_script: Characters | None = None
    log_parser: Label | None = None
    eval_type: Label | None = None
    environment: Characters | None = None


def to_problem(record: Record, source: Source) -> Problem:
    fields = checked(InstanceRecord, record, source)
    if fields.eval_type not in (None, _EVAL_TYPE):
        raise source.invalid(
            f"'eval_type' is {quote(str(fields.eval_type))}; only '{_EVAL_TYPE}' can be judged", record
        )
    try:
        instance = Instance(
            name=fields.instance_id,
            repository=fields.repo,
            commit=fields.base_commit,
            gold=fields.patch or "",
            test_patch=fields.test_patch or "",
            fail_to_pass=tuple(fields.FAIL_TO_PASS),
            pass_to_pass=tuple(fields.PASS_TO_PASS),
            log_parser=fields.log_parser or "",
            version=fields.version or "",
            script=_with_unix_lines(fields.eval_script) if fields.eval_script else None,
            environment=fields.environment or None,
        )
        if instance.environment is not None:
            read_pins(instance.environment, instance.repository)
    except ValueError as error:
        raise source.invalid(str(error), record) from None
    except DependencyError as error:
        raise source.invalid(f"'environment': {error}", record) from None
    return Problem(
        id=instance.name,
        prompt=fields.problem_statement,
        language=Language.PYTHON,
        category=instance.repository,
        difficulty=fields.difficulty,
        solution=instance.gold or None,
        solution_form=SampleForm.PATCH,
        instance=instance,
        metadata={"repository": instance.repository},
    )


def _with_unix_lines(script: str) -> str:
    """Convert CRLF to LF if every line has it. A CR in only some lines belongs to the embedded test patch."""
    return script.replace("\r\n", "\n") if script.count("\r\n") == script.count("\n") else script


def load(name: str, selection: Selection) -> ProblemSet:
    """One of `SETS`. SWE-bench's repository is cloned at the first use."""
    source = Source(name, ProblemFileError)
    with convert_errors(DependencyError, to=source.invalid):
        content = official_clone(RECORDS_COMMIT).read(RECORDS_COMMIT, SETS[name].path)
    records = read_records(io.BufferedReader(io.BytesIO(content)), source)
    return replace(build_set(name, OFFICIAL_REPOSITORY, records, FORMAT, source, selection), revision=RECORDS_COMMIT)


FORMAT = Format(
    keys=frozenset(InstanceRecord.model_fields) | _IGNORED_KEYS,
    recognises=lambda row: "instance_id" in row and ("base_commit" in row or "FAIL_TO_PASS" in row),
    to_problem=to_problem,
    odd_numbers=True,  # accept NaN and Infinity
)
