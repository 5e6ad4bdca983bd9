"""HumanEval: 164 Python functions to complete, each with an assertion suite.

Chen et al., "Evaluating Large Language Models Trained on Code", 2021. halo-forge ships the unchanged data file of
github.com/openai/human-eval (commit 6d43fb9), with its MIT licence in ``data/HumanEval.LICENSE``. Files of that format
are supported too, with the keys ``task_id``, ``prompt``, ``test`` and, optionally, ``entry_point``,
``canonical_solution``, ``suffix`` and ``language``. So are those of HumanEval-X (Zheng et al., "CodeGeeX", 2023).
`halo_forge.problems.sets.evalplus` reads files with EvalPlus's inputs.

The prompt is the beginning of the program. `Problem.tests` defines ``check(candidate)``, which has to be called with
the function that `Problem.entry_point` names. A prompt may contain imports and helper functions that the suite uses
(HumanEval/32, 38 and 50), so a judge keeps the prompt, however much of it a model repeats. There are no categories.
"""

from __future__ import annotations

import gzip
import hashlib
import io
import re
from dataclasses import replace
from importlib import resources
from typing import Any

from halo_forge._util.readers.files import Record, Source, read_records
from halo_forge._util.text import indent_of
from halo_forge.errors import ProblemFileError
from halo_forge.problems.base import Format, ProblemSet, build_set
from halo_forge.problems.records.code_prompts import open_function_name, parse_python
from halo_forge.problems.records.fields import (
    Characters,
    Code,
    Identifier,
    StrictRecord,
    TaskId,
    checked,
    defines_check,
    is_prose,
)
from halo_forge.problems.records.gaps import prefix_as_prompt, with_suffix
from halo_forge.problems.records.judging import PROGRAM_PREAMBLE
from halo_forge.types import JSONObject, Language, Problem, SampleForm
from halo_forge.types.languages import NAMES
from halo_forge.verifiers.joining.includes import CPP_HEADERS, missing_headers

NAME = "humaneval"
_REPEATED_KEYS = ("docstring", "example_test", "import", "text")  # in HumanEval-X, these repeat parts of the prompt
IMPLICIT_USING = "using System.Linq;\n"
_MCEVAL_KEYS = {"signature", "docstring", "instruction"}  # its Python tests are scripts without a check(candidate)
_SHA256 = "b796127e635a67f93fb35c04f4cb03cf06f38c8072ee7cee8833d7bee06979ef"


class HumanEvalRecord(StrictRecord):
    task_id: TaskId
    prompt: Code
    entry_point: Identifier
    test: Code
    canonical_solution: Code | None = None
    language: Any = None  # other tools may mean something else by it


class HumanEvalXRecord(StrictRecord):
    """One line of a file without entry points. HumanEval-X has a part of its code under further keys."""

    task_id: TaskId
    prompt: Code
    test: Code
    language: Any = None
    declaration: Characters | None = None
    test_setup: Characters | None = None


class InfillingRecord(HumanEvalRecord):
    """One line of a HumanEval-Infilling file. The solution of a random span may consist only of whitespace."""

    canonical_solution: Characters | None = None
    suffix: Characters


def load() -> ProblemSet:
    source = Source(NAME, ProblemFileError)
    try:
        packed = (resources.files("halo_forge.problems") / "data" / "HumanEval.jsonl.gz").read_bytes()
    except OSError as error:
        raise source.invalid(f"its data file cannot be read ({error.strerror}); install halo-forge again") from None
    if hashlib.sha256(packed).hexdigest() != _SHA256:
        raise source.invalid("its data file differs from the one that OpenAI published; install halo-forge again")

    with gzip.GzipFile(fileobj=io.BytesIO(packed)) as stream:
        return build_set(NAME, "openai/human-eval", read_records(stream, source), FORMAT, source)


def to_problem(record: Record, source: Source) -> Problem:
    if record.data.get("canonical_solution") == "" and record.data.get("suffix") is None:  # it was not published
        record = replace(record, data=record.data | {"canonical_solution": None})
    is_leetcode = False
    if "entry_point" not in record.data and record.data.get("suffix") is None:
        record = replace(record, data=record.data | _implied_keys(checked(HumanEvalXRecord, record, source)))
        is_leetcode = record.data.get("entry_point") == "Solution"
    elif isinstance(setup := record.data.get("test_setup"), str) and isinstance(record.data.get("test"), str):
        record = replace(record, data=record.data | {"test": setup + record.data["test"]})  # HumanEvalPack's Go
    fields = checked(HumanEvalRecord if record.data.get("suffix") is None else InfillingRecord, record, source)
    language = _language(fields)
    if record.data.keys() >= _MCEVAL_KEYS:
        fields = _as_mceval_runs_it(fields, language)
    elif language is Language.PYTHON and not (defines_check(fields.test) or _is_other_suite(fields)):
        advice = "correct the suite, or add the key 'language' if it is not Python"
        raise source.invalid(f"'test' does not define check(candidate); {advice}", record)
    is_code = not is_prose(fields.prompt)  # other tools use these keys for natural-language requests too
    problem = Problem(
        id=fields.task_id,
        prompt=fields.prompt,
        language=language,
        tests=fields.test,
        entry_point=fields.entry_point,
        preamble=PROGRAM_PREAMBLE if is_leetcode else None,  # its signatures use List without an import
        prompt_is_code=is_code,
        solution=fields.canonical_solution,
        solution_form=SampleForm.COMPLETION if is_code else SampleForm.SOLUTION,
    )
    if not isinstance(fields, InfillingRecord):
        return problem
    original_id = re.search(r"HumanEval/\d+", problem.id)  # as in SingleLineInfilling/HumanEval/0/L3
    concept = original_id[0] if original_id else None
    return with_suffix(replace(problem, concept=concept), fields.suffix, record, source)


def _is_other_suite(fields: HumanEvalRecord) -> bool:
    """Whether the tests are Python that uses the function by its name, as under halo-forge's own key ``tests``."""
    return fields.entry_point in fields.test and parse_python(fields.test) is not None


def _as_mceval_runs_it(fields: HumanEvalRecord, language: Language) -> HumanEvalRecord:
    """Add what McEval's rows leave to its runner: an implicit import of .NET, and the space before a solution."""
    if language is Language.CSHARP:
        return fields.model_copy(update={"test": IMPLICIT_USING + fields.test})
    if language not in (Language.PYTHON, Language.BASH) or fields.prompt.endswith("\n"):
        return fields
    solution = fields.canonical_solution
    if solution and not solution[0].isspace():
        solution = indent_of(fields.prompt.rpartition("\n")[2]) + solution
    return fields.model_copy(update={"prompt": f"{fields.prompt}\n", "canonical_solution": solution})


def _implied_keys(fields: HumanEvalXRecord) -> JSONObject:
    """The whole prompt and tests of a record, and as its entry point the function that the prompt ends in."""
    language, declaration = _language(fields), fields.declaration or ""
    prompt, test = fields.prompt, (fields.test_setup or "") + fields.test
    if open_function_name(prompt, language) is None:  # Rust's prompts are only a comment
        prompt += declaration
    if language is Language.CPP and declaration:  # HumanEval-X's harness supplies the usual headers
        test = missing_headers(test, prompt, CPP_HEADERS) + test

    name = open_function_name(prompt, language)
    if name and re.search(rf"(?m)^class Solution:\s+def {name}\(", prompt) and not defines_check(test):
        name = "Solution"  # the tests construct it themselves
    return {} if name is None else {"prompt": prompt, "test": test, "entry_point": name}


def _language(fields: HumanEvalRecord | HumanEvalXRecord) -> Language:
    """The key ``language``, or else the start of an id such as McEval's ``CPP/1``, or else Python."""
    if defines_check(fields.test):
        return Language.PYTHON
    names = (str(fields.language), fields.task_id.partition("/")[0].removeprefix("MB"))
    return next((NAMES[name.lower()] for name in names if name.lower() in NAMES), Language.PYTHON)


FORMAT = Format(
    keys=frozenset({*InfillingRecord.model_fields, *HumanEvalXRecord.model_fields, *_REPEATED_KEYS}),
    recognises=lambda row: "task_id" in row and "test" in row,
    to_problem=to_problem,
    renamed=prefix_as_prompt,
)
