"""halo-forge's own JSONL format, with one problem per line.

docs/reference/formats.md describes the keys. ``null`` means the same as a missing key. Strings must not be empty,
except ``stdin``, ``expected_output``, ``system_prompt`` and the contents of ``files``.

A run also stores a shortened copy of its problems in this format, so that people can read its samples later. Long
texts are truncated, and only the first cases are kept. That copy therefore cannot be used for judging.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from enum import StrEnum
from itertools import filterfalse, islice
from pathlib import Path, PurePosixPath
from typing import Annotated

from pydantic import AliasChoices, BeforeValidator, Field

from halo_forge._util.caching.facts import remembered
from halo_forge._util.readers.files import Record, Source, open_file, read_records
from halo_forge._util.truncate import truncate
from halo_forge.errors import ProblemFileError, closest, convert_errors, quote
from halo_forge.problems.base import Format, ProblemSet, build_set
from halo_forge.problems.cases import OUTPUT_KEYS, problem_of
from halo_forge.problems.cases.base import Cases, Form
from halo_forge.problems.ids import positional_id
from halo_forge.problems.projects.commits import CommitRecord, with_commit
from halo_forge.problems.projects.keys import ProjectRecord, load_tree, read_project
from halo_forge.problems.projects.masked_functions import MaskedFunctionRecord, with_masked_function
from halo_forge.problems.projects.objects import objects_of
from halo_forge.problems.records.checker_keys import CheckerKey, read_checker
from halo_forge.problems.records.code_prompts import (
    ends_in_empty_function,
    language_of_code,
    language_of_tests,
    requested_language,
)
from halo_forge.problems.records.fields import (
    Characters,
    ClosedRecord,
    Code,
    EntryPoint,
    Label,
    Printed,
    StrictRecord,
    TaskId,
    Text,
    checked,
    defines_check,
    whole_number,
)
from halo_forge.problems.records.gaps import prefix_as_prompt, prompt_for_display, with_suffix
from halo_forge.problems.records.judging import preamble_for
from halo_forge.problems.records.unpack import Unreadable
from halo_forge.problems.references import new_test_sources, stored_work
from halo_forge.problems.spill import size_of_tests
from halo_forge.solvers.naming import hint_for
from halo_forge.types import (
    Case,
    Convention,
    CustomTest,
    Framework,
    JSONObject,
    Language,
    LimitOverrides,
    Match,
    OutputComparison,
    Problem,
    SamplingOverrides,
)
from halo_forge.types.languages import NAMES, named_languages
from halo_forge.version import __version__

MAX_TIME_S = 3600.0
MAX_MEMORY_MB = 1024 * 1024
MAX_PROCESSES = 4096
DEFAULT_TOLERANCE = 1e-6
MAX_TEMPERATURE = 10.0
ID_KEYS = ("task_id", "problem_id", "question_id")  # what other tools call the id
_QUESTION_KEYS = ("question", "problem", "problem_statement", "instruction")
_SAMPLE_KEYS = {"id", *ID_KEYS, "solution", "completion"}  # a record with only these keys belongs in a file of samples
_PYTHON_KEYS = ("framework", "preamble", "in_process")
_OF_OTHER_PROJECTS = Language.BASH  # a project in a language without a verifier needs only the shell for its commands
_PATH = re.compile(r"[\w./\\-]{1,300}\.\w+(?:::\w+)*")
# A problem has at most one of these.
TEST_KEYS = ("tests", "cases", "expected_output", "command", "project", "repo_function", "repo_commit")

Tolerance = Annotated[float, Field(ge=0, allow_inf_nan=False)]
Stop = Annotated[Characters, Field(min_length=1)]  # whitespace alone is allowed, such as a newline


class CaseRecord(ClosedRecord):
    """One item of ``cases``."""

    expected_output: Annotated[Printed | None, Field(validation_alias=AliasChoices("expected_output", "output"))] = None
    stdin: Annotated[Printed, Field(validation_alias=AliasChoices("stdin", "input"))] = ""


class ProblemRecord(StrictRecord):
    """One line of the file. Each field is validated on its own; `to_problem` checks how they combine."""

    prompt: Code
    id: TaskId | None = None
    language: Label | None = None
    category: TaskId | None = None
    concept: TaskId | None = None
    difficulty: TaskId | None = None
    expected_output: Printed | None = None
    stdin: Printed | None = None
    cases: Annotated[list[CaseRecord], Field(min_length=1)] | None = None
    comparison: Label | None = None
    tolerance: Tolerance | None = None
    case_sensitive: bool | None = None
    checker: CheckerKey | None = None
    interactor: CheckerKey | None = None
    tests: Code | None = None
    framework: Label | None = None
    entry_point: EntryPoint | None = None
    preamble: Code | None = None
    in_process: bool | None = None
    needs_main: bool | None = None
    command: Text | None = None
    files: dict[str, Characters] | None = None
    project: ProjectRecord | None = None
    repo_function: MaskedFunctionRecord | None = None
    repo_commit: CommitRecord | None = None
    prompt_is_code: bool | None = None
    suffix: Characters | None = None
    solution: Code | None = None
    time_limit: Annotated[float, Field(gt=0, le=MAX_TIME_S, allow_inf_nan=False)] | None = None
    memory_limit: Annotated[int, Field(ge=1, le=MAX_MEMORY_MB), BeforeValidator(whole_number)] | None = None
    process_limit: Annotated[int, Field(ge=1, le=MAX_PROCESSES), BeforeValidator(whole_number)] | None = None
    temperature: Annotated[float, Field(ge=0, le=MAX_TEMPERATURE, allow_inf_nan=False)] | None = None
    top_p: Annotated[float, Field(gt=0, le=1, allow_inf_nan=False)] | None = None
    max_tokens: Annotated[int, Field(ge=1), BeforeValidator(whole_number)] | None = None
    system_prompt: Characters | None = None
    stop: list[Stop] | None = None


class GapAtStartRecord(ProblemRecord):
    """A problem with a suffix, and no code before its gap."""

    prompt: Characters


def to_problem(record: Record, source: Source) -> Problem:
    if record.data.keys() & {"solution", "completion"} and record.data.keys() <= _SAMPLE_KEYS:
        raise source.invalid("an answer, not a problem; name a file of problems, each with a 'prompt'", record)
    starts_with_gap = record.data.get("suffix") is not None and not str(record.data.get("prompt") or "").strip()
    fields = checked(GapAtStartRecord if starts_with_gap else ProblemRecord, record, source)
    with convert_errors(ValueError, to=source.error, prefix=source.at(record)):
        if (cases := _open_cases(fields, record)) is None:
            return problem_of_fields(fields, record, source)
        with convert_errors(Unreadable, to=lambda why: ValueError(f"the cases {why}")):
            return problem_of(cases, lambda form: in_form(form, fields, record, source))


def _open_cases(fields: ProblemRecord, record: Record) -> Cases | None:
    """The record's cases, if they have no key that contradicts calls."""
    if fields.cases is None or any(getattr(fields, key) is not None for key in ("tests", "stdin", *OUTPUT_KEYS)):
        return None
    if any(case.expected_output is None for case in fields.cases):
        return None

    written = record.data["cases"]
    written = json.loads(written) if isinstance(written, str) else written  # a cell of a spreadsheet
    may_be_python = "def " in (fields.solution or "") or "Python" in named_languages(fields.prompt)
    return Cases(
        [(case.stdin, case.expected_output) for case in fields.cases],
        record.data,
        fields.prompt,
        language=_language(fields, record) or (None if may_be_python else requested_language(fields.prompt)),
        entry_point=fields.entry_point,
        reference=fields.solution,
        are_stdin=any("input" not in case for case in written),
    )


def in_form(form: Form, fields: ProblemRecord, record: Record, source: Source) -> Problem:
    """The problem of a record whose cases run in this `form`."""
    if form.calls is None and not form.statements:
        update: JSONObject = dict.fromkeys(("entry_point", "framework", "in_process"))
        if fields.language is None and fields.preamble is not None:
            update["language"] = Language.PYTHON.value
        return problem_of_fields(fields.model_copy(update=update), record, source)

    tests = "\n".join(form.statements) + "\n" if form.calls is None else str(form.calls)
    problem = problem_of_fields(
        fields.model_copy(update={"cases": None, "tests": tests, "language": "python"}), record, source
    )
    if form.calls is None:
        return problem
    preamble = preamble_for(form.calls) + (fields.preamble or "")
    return replace(problem, calls=form.calls, entry_point=None, preamble=preamble, limit_per_test=True)


def problem_of_fields(fields: ProblemRecord, record: Record, source: Source) -> Problem:
    """Combine the fields of a record. Raises ValueError, with a message for the user, if they make no problem."""
    known_language = _language(fields, record)
    language = known_language or _likely_language(fields)
    cases = [Case(case.stdin, case.expected_output or "") for case in fields.cases or ()]
    if fields.expected_output is not None or fields.stdin is not None:
        cases = [Case(fields.stdin or "", fields.expected_output or "")]
    if (contradiction := _find_contradiction(fields, language)) is not None:
        raise ValueError(contradiction)

    checker = None if fields.checker is None else read_checker("checker", fields.checker)
    interactor = None if fields.interactor is None else read_checker("interactor", fields.interactor)
    if checker is not None and interactor is not None and interactor.convention is not Convention.TESTLIB:
        raise ValueError("only an interactor of testlib writes something for a 'checker'; remove that")

    problem = Problem(
        id=positional_id(record) if fields.id is None else fields.id,
        prompt=fields.prompt,
        language=language,
        category=fields.category or nested_category(record.data),
        difficulty=fields.difficulty,
        cases=tuple(cases),
        comparison=_comparison(fields),
        tests=fields.tests,
        framework=_to_enum(Framework, "framework", fields.framework or Framework.ASSERTS),
        entry_point=fields.entry_point,
        custom=None if fields.command is None else CustomTest(fields.command, fields.files or {}),
        preamble=fields.preamble,
        in_process=fields.in_process,
        prompt_is_code=fields.prompt_is_code is True,
        prompt_seems_code=_seems_code(fields, language, record),
        solution=fields.solution,
        limits=LimitOverrides(fields.time_limit, fields.memory_limit, fields.process_limit),
        stop=tuple(fields.stop or ()),
        sampling=SamplingOverrides(fields.temperature, fields.top_p, fields.max_tokens, fields.system_prompt),
        needs_main=fields.needs_main,
        concept=fields.concept,
        checker=checker,
        interactor=interactor,
        language_is_inferred=known_language is None,
    )
    if fields.suffix is not None:
        return with_suffix(problem, fields.suffix, record, source)
    if fields.repo_commit is not None:
        return with_commit(problem, fields.repo_commit, objects_of(source))
    if fields.repo_function is not None:
        return with_masked_function(problem, fields.repo_function, load_tree(fields.repo_function.tree, source))
    return problem if fields.project is None else read_project(problem, fields.project, source)


def nested_category(row: JSONObject) -> str | None:
    """The category under ``metadata``, where some sets have it."""
    match row:
        case {"metadata": {"category": str(category)}} if category.strip() and category.isprintable():
            return category
    return None


def _language(fields: ProblemRecord, record: Record) -> Language | None:
    """The language that the record states, or that its code shows."""
    if fields.language is None and fields.project is not None:
        extensions = (PurePosixPath(path).suffix.removeprefix(".") for path in fields.project.editable)
        headers_last = sorted(extensions, key=lambda extension: extension == "h")  # both C and C++ have headers
        languages = [NAMES[extension] for extension in headers_last if extension in NAMES]
        return languages[0] if languages else _OF_OTHER_PROJECTS
    if fields.language is None and (fields.tests is not None or fields.repo_function is not None):
        has_python_keys = any(getattr(fields, key) is not None for key in (*_PYTHON_KEYS, "repo_function"))
        return Language.PYTHON if has_python_keys or language_of_tests(str(fields.tests), fields.prompt)[1] else None
    if fields.language is None:
        return language_of_code(fields.prompt, record.data)
    language = NAMES.get(fields.language.strip().lower())
    if language is None and fields.project is not None:
        return _OF_OTHER_PROJECTS
    if language is None:
        suggestion = closest(fields.language, NAMES)
        advice = "use" if suggestion is None else f"did you mean {quote(suggestion)}? Use"
        raise ValueError(f"unknown language {quote(fields.language)}; {advice} one of: {', '.join(Language)}")
    return language


def _likely_language(fields: ProblemRecord) -> Language:
    if fields.tests is not None:
        return language_of_tests(fields.tests, fields.prompt)[0]
    return requested_language(fields.prompt) or Language.CPP


def _seems_code(fields: ProblemRecord, language: Language, record: Record) -> bool:
    """Whether the prompt looks like the start of the program. False if one of the record's keys settles that."""
    deciding_fields = (fields.prompt_is_code, fields.project, fields.repo_function, fields.repo_commit)
    if any(value is not None for value in deciding_fields):
        return False
    has_tests = any(getattr(fields, key) is not None for key in TEST_KEYS)
    if not has_tests and language_of_code(fields.prompt, record.data) is language:
        return True
    return ends_in_empty_function(fields.prompt, language, fields.entry_point)


def _find_contradiction(fields: ProblemRecord, language: Language) -> str | None:
    test_keys = [key for key in TEST_KEYS if getattr(fields, key) is not None]
    if len(test_keys) > 1:
        return f"both {test_keys[0]!r} and {test_keys[1]!r}; keep the one that is to decide"
    if fields.tests is not None and _PATH.fullmatch(fields.tests):
        return f"'tests' is the path {quote(fields.tests)}; give the text of that file, which a loader can read"
    if fields.project is not None and fields.prompt_is_code:
        return "both 'project' and 'prompt_is_code'; write the task in words, and put the code into the project's files"
    if fields.suffix is not None and (fields.project or fields.repo_function or fields.repo_commit):
        return f"both 'suffix' and {test_keys[0]!r}; a suffix is for a program in one file, so remove it"
    if fields.stdin is not None and fields.cases is not None:
        return "both 'stdin' and 'cases'; move it into the cases"
    if fields.checker is not None or fields.interactor is not None:
        key = "checker" if fields.interactor is None else "interactor"
        for other in ("tests", "command", "comparison", "case_sensitive"):
            if getattr(fields, other) is not None:
                return f"both {key!r} and {other!r}; keep the one that is to decide"
    elif fields.stdin is not None and fields.expected_output is None:
        return "'stdin' without 'expected_output'; add what the program has to print, or remove 'stdin'"
    elif incomplete := [index for index, case in enumerate(fields.cases or ()) if case.expected_output is None]:
        return f"'cases[{incomplete[0]}].expected_output' is missing; add it"
    for key, prerequisites in _PREREQUISITES.items():
        if getattr(fields, key) is not None and all(getattr(fields, other) is None for other in prerequisites):
            return f"{key!r} without {' or '.join(map(repr, prerequisites))}; add it, or remove {key!r}"
    if fields.files is not None and (name := next(filterfalse(_is_plain_name, fields.files), None)) is not None:
        return f"{quote(name)} in 'files' is not the bare name of a file; write one such as 'check.py'"
    for key in _PYTHON_KEYS:
        if getattr(fields, key) is not None and language is not Language.PYTHON:
            return f"{key!r} for {language.value}; it is for python only, remove it"
    if fields.tests is None or fields.entry_point is not None:
        return None
    if language is Language.BASH:
        return "'tests' for bash without an 'entry_point'; add the name of the function"
    framework = (fields.framework or Framework.ASSERTS).strip().lower()
    uses_asserts = language is Language.PYTHON and framework == Framework.ASSERTS
    if uses_asserts and defines_check(fields.tests):
        return "'tests' defines check(candidate) without an 'entry_point'; add the name of the function"
    return None


TOLERANT_MATCHES = (Match.NUMERIC, Match.FLOATS, Match.FRACTIONS)
_PREREQUISITES = {  # each key is valid only together with at least one of the listed keys
    "entry_point": ("tests", "command"),
    "framework": ("tests",),
    "in_process": ("tests", "project", "repo_function"),
    "checker": ("cases", "expected_output", "stdin"),
    "interactor": ("cases", "expected_output", "stdin"),
    "files": ("command",),
    "comparison": ("expected_output", "cases"),
    "tolerance": ("comparison",),
    "case_sensitive": ("expected_output", "cases"),
}


def with_defaults(keys: JSONObject, defaults: JSONObject, other_fields: JSONObject | None = None) -> JSONObject:
    """A problem's fields `keys`, completed with those `defaults` that are missing and apply to this problem.

    The `other_fields` of the problem help to decide which defaults apply, but are not returned.
    """
    merged = defaults | (other_fields or {}) | keys
    implied_language = "py" if "tests" in merged else ""
    is_python = NAMES.get(str(merged.get("language", implied_language)).lower()) is Language.PYTHON
    unusable = {key for key, needed in _PREREQUISITES.items() if merged.keys().isdisjoint(needed)}
    if not is_python:
        unusable |= {"framework", "preamble"}
    if "checker" in merged or "interactor" in merged:
        unusable |= {"comparison", "case_sensitive"}
    # A default tolerance does not apply to the problem's own comparison, nor to a derived one that is exact.
    is_exact = "comparison" not in defaults and "comparison" in merged and merged["comparison"] not in TOLERANT_MATCHES
    if "comparison" in keys or "comparison" in unusable or is_exact:
        unusable.add("tolerance")
    return {key: value for key, value in defaults.items() if key not in unusable} | keys


def _is_plain_name(name: str) -> bool:
    return name.isprintable() and name not in ("", ".", "..") and PurePosixPath(name).name == name


def _comparison(fields: ProblemRecord) -> OutputComparison:
    match = _to_enum(Match, "comparison", fields.comparison or Match.LINES)
    case_sensitive = fields.case_sensitive is not False
    if match in TOLERANT_MATCHES:
        tolerance = DEFAULT_TOLERANCE if fields.tolerance is None else fields.tolerance
        relative_tolerance = 0.0 if match is Match.NUMERIC else tolerance  # `Match.NUMERIC` does not read it
        return OutputComparison(match, tolerance, case_sensitive, relative_tolerance)
    if fields.tolerance is not None:
        raise ValueError("'tolerance' is for 'numeric', 'floats' and 'fractions' only; remove one of them")
    return OutputComparison(match, case_sensitive=case_sensitive)


def _to_enum[Choice: StrEnum](kind: type[Choice], key: str, value: str) -> Choice:
    if value.strip().lower() not in list(kind):
        raise ValueError(f"unknown {key} {quote(value)}; use one of: {', '.join(kind)}")
    return kind(value.strip().lower())


def _key_aliases(data: JSONObject) -> dict[str, str]:
    """Map the key names of other tools that this record uses to halo-forge's names."""
    names = {}
    if data.get("id") is None and (key := next((key for key in ID_KEYS if data.get(key) is not None), None)):
        names[key] = "id"
    if data.get("prompt") is None and (key := next((key for key in _QUESTION_KEYS if key in data), None)):
        names[key] = "prompt"
    if data.get("stdin") is None and data.get("expected_output") is not None and "input" in data:
        names["input"] = "stdin"
    return names | prefix_as_prompt(data)


def _id_of(record: Record) -> str:
    given = (value for key in ("id", *ID_KEYS) if (value := record.data.get(key)) is not None)
    return str(whole_number(next(given, positional_id(record))))


# Names that other tools use for our keys. They may also mean something else, so they are suggested but never read.
OTHER_NAMES = {
    **dict.fromkeys(["answer", "expected", "expected_stdout", "output", "outputs", "stdout"], "expected_output"),
    **dict.fromkeys(["assertions", "asserts", "test_code", "test_list", "unit_test", "unit_tests"], "tests"),
    **dict.fromkeys(["examples", "test_cases", "testcases"], "cases"),
    "lang": "language",
    "programming_language": "language",
}

FORMAT = Format(
    keys=frozenset({*ProblemRecord.model_fields, "date"}),  # `halo_forge.problems.selection` reads the date
    recognises=lambda row: "prompt" in row,
    to_problem=to_problem,
    tests=frozenset(TEST_KEYS),
    other_names=OTHER_NAMES,
    read_keys=lambda row: {"metadata"} if nested_category(row) and len(row["metadata"]) == 1 else set(),
    renamed=_key_aliases,
    id_of=_id_of,
)


def shipped_set(name: str, file: str, count: int | None = None) -> ProblemSet:
    """The first `count` problems of one of halo-forge's own files in ``data/``, or all of them."""
    source = Source(name, ProblemFileError)
    with open_file(str(Path(__file__).parent / "data" / file), source) as stream:
        records = islice(read_records(stream, source), count)
        return build_set(name, f"halo-forge {__version__}", records, FORMAT, source)


_MAX_TEXT_CHARS = 64_000  # characters stored of a prompt, and of tests
_MAX_CASES_CHARS = 32_000  # characters stored of all cases of a problem together


@dataclass(frozen=True, slots=True)
class StoredProblem:
    """The part of a problem that a run saves with its result. The fields are those of `Problem`.

    Attributes:
        cases_left_out: the number of cases that are not stored; they are the last ones.
        original: the function as its repository has it, for a problem that was made from one.
        reference, reference_files: the reference solution as a patch or a program, and the files that it changes.
        tests_to_fix: the tests that fail before the change, for SWE-bench and commits. The others pass then.
        test_sources: the tests that a commit adds or changes, by the name of their definition.
    """

    id: str
    prompt: str
    language: str
    category: str | None = None
    difficulty: str | None = None
    tests: str | None = None
    cases: tuple[Case, ...] = ()
    cases_left_out: int = 0
    original: str | None = None
    reference: str | None = None
    reference_files: tuple[str, ...] = ()
    tests_to_fix: tuple[str, ...] = ()
    test_sources: dict[str, str] = field(default_factory=dict)


def to_stored(problem: Problem) -> JSONObject:
    """A line of a run's file of problems, which is read back as a `StoredProblem`."""
    is_large = size_of_tests(problem) > _MAX_TEXT_CHARS
    return _remembered_line(problem) if is_large else _stored_line(problem)


def _stored_line(problem: Problem) -> JSONObject:
    cases = list(_first_cases(problem))
    work = stored_work(problem)
    hint = "" if problem.calls is None else hint_for(problem)
    fields: JSONObject = {
        "id": problem.id,
        "prompt": truncate(prompt_for_display(problem) + hint, _MAX_TEXT_CHARS),
        "language": problem.language.value,
        "category": problem.category,
        "difficulty": problem.difficulty,
        "tests": _truncate_optional(work.tests),
        "cases": cases,
        "cases_left_out": len(problem.cases) - len(cases),
        "original": _truncate_optional(work.original),
        "reference": _truncate_optional(work.reference),
        "reference_files": list(work.reference_files or ()),
        "tests_to_fix": list(work.tests_to_fix),
        "test_sources": {name: truncate(source) for name, source in new_test_sources(problem).items()} or None,
    }
    return {name: value for name, value in fields.items() if value not in (None, [], 0)}


_remembered_line = remembered(dict)(_stored_line)


def _truncate_optional(text: str | None) -> str | None:
    return None if text is None else truncate(text, _MAX_TEXT_CHARS)


def _first_cases(problem: Problem) -> Iterator[JSONObject]:
    chars_left = _MAX_CASES_CHARS
    for case in problem.cases:
        shown = {"stdin": truncate(case.stdin), "expected_output": truncate(case.expected_output)}
        chars_left -= sum(map(len, shown.values()))
        if chars_left < 0:
            return
        yield shown
