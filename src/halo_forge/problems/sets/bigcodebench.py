"""BigCodeBench: Python functions that use many libraries, each with a unittest test case.

Zhuo et al., "BigCodeBench: Benchmarking Code Generation with Diverse Function Calls and Complex Instructions", 2024,
arXiv:2406.15877. docs/reference/sets.md says how to install its libraries.

There are two prompts for each problem. `FORMAT` asks for the completion of a program (``complete_prompt``), and
`INSTRUCT_FORMAT` describes the task in natural language (``instruct_prompt``). ``code_prompt`` is the start of the
program without its description. As in the original harness, every answer can use its imports and constants.

The tests patch libraries, seed random number generators and inspect figures, so they run in the answer's process, as in
the original.
"""

from __future__ import annotations

from dataclasses import replace
from functools import partial

from halo_forge._util.readers.files import Record, Source
from halo_forge.problems.base import Format
from halo_forge.problems.records.fields import Code, Identifier, Label, StrictRecord, checked
from halo_forge.types import Framework, Language, Limits, Problem, SampleForm

_IGNORED_KEYS = frozenset({"doc_struct", "libs"})
LIMITS = Limits(cpu_s=240.0, memory_mb=4096)
_PREAMBLE = "import os, sys\nfrom os import environ\n"  # as in the original harness


class BigCodeBenchRecord(StrictRecord):
    task_id: Label
    complete_prompt: Code
    instruct_prompt: Code
    code_prompt: Code
    canonical_solution: Code | None = None
    test: Code
    entry_point: Identifier


def to_problem(record: Record, source: Source, *, instruct: bool = False) -> Problem:
    fields = checked(BigCodeBenchRecord, record, source)
    solution = fields.canonical_solution
    if instruct and solution is not None:
        solution = fields.code_prompt + solution
    return Problem(
        id=fields.task_id,
        prompt=fields.instruct_prompt if instruct else fields.complete_prompt,
        language=Language.PYTHON,
        tests=fields.test,
        framework=Framework.UNITTEST,
        entry_point=fields.entry_point,
        preamble=f"{_PREAMBLE}{fields.code_prompt}\n    pass\n" if instruct else _PREAMBLE,
        prompt_is_code=not instruct,
        solution=solution,
        solution_form=SampleForm.SOLUTION if instruct else SampleForm.COMPLETION,
        in_process=True,
    )


FORMAT = Format(
    keys=frozenset(BigCodeBenchRecord.model_fields) | _IGNORED_KEYS,
    recognises=lambda row: "complete_prompt" in row and "instruct_prompt" in row,
    to_problem=to_problem,
    limits=LIMITS,
)
INSTRUCT_FORMAT = replace(FORMAT, to_problem=partial(to_problem, instruct=True))
