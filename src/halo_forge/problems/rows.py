"""Converts a row to a problem. Files, the hub, `halo_forge.Judge`, the rewards and the server all use this.

A row has halo-forge's own keys (`problems.jsonl`), those of a benchmark, or those of a data set for training
(`halo_forge.problems.datasets`). A row that seems to hold tests is never judged by compiling alone.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import replace
from functools import partial
from typing import Any

from halo_forge._util.readers.files import Record, Source
from halo_forge.errors import UserError, quote
from halo_forge.problems import jsonl
from halo_forge.problems.base import Format, read_problem
from halo_forge.problems.cases.assertions import as_assertion, called_name
from halo_forge.problems.checks.findings import (
    FileFinding,
    FindingCollector,
    asserts_in,
    is_test_file,
    is_test_key_name,
)
from halo_forge.problems.datasets import convert
from halo_forge.problems.datasets.encodings import holds_tests, with_operations_as_input
from halo_forge.problems.datasets.shapes import DEFAULT_SHAPE, SHAPES, Shape, first_value, is_for_a_trainer, shape_of
from halo_forge.problems.records.code_prompts import code_in_message
from halo_forge.problems.records.fields import is_prose
from halo_forge.problems.records.gaps import prefix_as_prompt
from halo_forge.problems.records.keys import FUNCTION_KEYS, Keys
from halo_forge.problems.records.reading import Reading
from halo_forge.problems.records.unpack import decoded_if_possible, is_source, to_plain
from halo_forge.problems.sets import bigcodebench, evalplus, humaneval, livecodebench, mbpp, mbxp, multipl_e, swe_bench
from halo_forge.problems.storage.recent_rows import RecentRows
from halo_forge.types import JSONObject, Limits, Problem, TestStyle
from halo_forge.types.languages import NAMES, Language

JUDGING_KEYS = convert.JUDGING_KEYS
_recent_rows = RecentRows()
_SOURCE = Source("judge", UserError)
_TEST_HOLDERS = ("reward_model", "ground_truth", "input_output", "verification_info", "verifier_metadata")
_OTHER_TEST_KEYS = ("examples", "inputs", "outputs")
_NOT_FOR_JUDGING = (*jsonl.ID_KEYS, "name", "prompt")  # what benchmarks call the id, and MBPP's question
_CHAT_MARKER = re.compile(r"<[|\uff5c]|<(?:s|bos|start_of_turn)>|\[INST\]")  # the start of a chat template's output


def _has_own_tests(row: JSONObject) -> bool:
    return (
        is_source(row.get("tests"))
        or "interactor" in row
        or (row.get("cases") is not None and not _has_other_cases(row))
        or any(row.get(key) is not None for key in jsonl.TEST_KEYS if key not in ("tests", "cases"))
    )


def _has_other_cases(row: JSONObject) -> bool:
    """Whether ``cases`` are for a function, or have other keys than those of a program's input and output."""
    cases = row["cases"]
    if isinstance(cases, str):  # in a spreadsheet
        return re.search(r'"(?:kw)?args"\s*:', cases) is not None and '"stdin"' not in cases
    first = cases[0] if isinstance(cases, list) and cases and isinstance(cases[0], dict) else {}
    first = with_operations_as_input(first)
    if "kwargs" in first:
        return True
    if "args" in first:  # beside an input, they are a command line, which our own format refuses
        return first.keys().isdisjoint(("stdin", "input"))
    if isinstance(first.get("input"), list | dict) or ("expected" in first and holds_tests(cases)):
        return True
    if "input" not in first:
        return False
    shows_function = any(key in row for key in ("entry_point", *FUNCTION_KEYS)) or "def " in str(row.get("solution"))
    values = (
        case.get(key) for case in cases if isinstance(case, dict) for key in ("input", "output", "expected_output")
    )
    if any(isinstance(value, bool | list | dict) or (shows_function and isinstance(value, float)) for value in values):
        return True  # our own format has only texts
    return row.get("entry_point") not in (None, "", "main") and called_name(first["input"]) is None


def _data_set_shape(row: JSONObject) -> Shape | None:
    """The column layout (`Shape`) of a published data set's row; ``None`` if the row is in halo-forge's own format."""
    if _has_own_tests(row):
        return None
    shape = shape_of(row)
    has_only_statement = not isinstance(row.get("prompt"), str) and first_value(row, DEFAULT_SHAPE.statement)
    is_published = any(key in row for key in _TEST_HOLDERS) or has_only_statement
    return shape if shape is not DEFAULT_SHAPE or is_published or convert.tests_of(row, shape) else None


def _may_be_tests(key: str, value: Any) -> bool:
    return is_test_file(key) or bool(asserts_in(value)) or (is_test_key_name(key) and holds_tests(value))


def _data_set_format(shape: Shape) -> Format:
    def read_keys(row: JSONObject) -> set[str]:
        """The keys that need no "unread key" caveat. Data sets have many irrelevant columns, so only tests get one."""
        used = {path.partition(".")[0] for path in convert.tests_of(row, shape)} | set(jsonl.TEST_KEYS)
        unread = (key for key in row.keys() - used if _may_be_tests(key, row[key]))
        # The empty path in `used` means that the row itself holds the tests.
        if shape is not DEFAULT_SHAPE or "" in used:
            return set(row)
        return row.keys() - set(unread)

    def reading(row: JSONObject) -> Reading:
        def first(paths: tuple[str, ...]) -> str | None:
            return next((path for path in paths if first_value(row, [path]) is not None), None)

        tests = "+".join(path or "inputs+outputs" for path in convert.tests_of(row, shape)) or None
        return Reading(first(shape.prompt + shape.statement), tests, first(shape.reference))

    return Format(
        keys=frozenset(),
        recognises=shape.fits,
        to_problem=partial(convert.to_problem, shape=shape),
        remarks=shape.remarks,
        odd_numbers=True,  # accept NaN and Infinity
        read_keys=read_keys,
        unread_keys=partial(convert.unread_keys, shape=shape),
        is_published=shape is not DEFAULT_SHAPE,
        without_tests=lambda record: None if convert.tests_of(record.data, shape) else convert.id_of(record, shape),
        repeats_ids=True,
        reading=reading,
        id_of=partial(convert.id_of, shape=shape),
    )


# Keyed by `id`, because a `Shape` is not hashable.
_FORMAT_BY_SHAPE = {id(shape): _data_set_format(shape) for shape in (*SHAPES.values(), DEFAULT_SHAPE)}

FORMAT = replace(jsonl.FORMAT, of_record=lambda row: _FORMAT_BY_SHAPE.get(id(_data_set_shape(row)), jsonl.FORMAT))
"""The format that reads each record as halo-forge's own or as a data set's, whichever fits it."""

COLUMNS = frozenset(
    {*jsonl.ID_KEYS, *jsonl.OTHER_NAMES, *DEFAULT_SHAPE.statement, *_TEST_HOLDERS, "input", "inputs", "prefix"}
)
"""Keys that are read in addition to those of `FORMATS`."""
TEST_COLUMNS = frozenset(
    {*jsonl.TEST_KEYS, *(path.partition(".")[0] for shape in (*SHAPES.values(), DEFAULT_SHAPE) for path in shape.tests)}
)
"""Keys under which some format has its tests."""

# Tried in this order, after the formats of plug-ins. A file that none recognises is read as halo-forge's own format, so
# that the error message says what is missing.
FORMATS: dict[str, Format] = {
    "swe-bench": swe_bench.FORMAT,
    "evalplus-mbpp": evalplus.MBPP_FORMAT,
    "evalplus": evalplus.FORMAT,
    "evalplus-hub": evalplus.HUB_FORMAT,
    "mbpp": mbpp.FORMAT,
    "multipl-e": multipl_e.FORMAT,
    "livecodebench": livecodebench.FORMAT,
    "bigcodebench": bigcodebench.FORMAT,
    "mbxp": mbxp.FORMAT,
    "humaneval": humaneval.FORMAT,
    "halo-forge": FORMAT,
}


def known_format(row: JSONObject) -> Format:
    """The built-in format that recognises a file by its first record."""
    has_data_as_tests = "tests" in row and not is_source(row["tests"]) and holds_tests(row["tests"])
    # Some data sets have the keys of a benchmark, with other meanings.
    if shape_of(row) is not DEFAULT_SHAPE or has_data_as_tests or is_for_a_trainer(row):
        return FORMAT
    return next((form for form in FORMATS.values() if form.required <= row.keys() and form.recognises(row)), FORMAT)


def with_keys(row: JSONObject, keys: Keys) -> JSONObject:
    """A row as ``--key`` describes it. Named tests replace all others, and a named id the usual ones."""
    mapped = keys.applied_to(row)
    if "id" in keys.fields:
        mapped = {key: value for key, value in mapped.items() if key not in jsonl.ID_KEYS}
    if named := keys.fields.keys() & set(jsonl.TEST_KEYS):
        others = {key for key in mapped if key in TEST_COLUMNS or is_test_key_name(key) or key in _OTHER_TEST_KEYS}
        mapped = {key: value for key, value in mapped.items() if key not in others - named - {"checker", "interactor"}}
    tests = mapped.get("tests") if "tests" in named else None
    if isinstance(tests, list) and all(isinstance(item, str) for item in tests):
        tests = [as_assertion(item) for item in tests]
        mapped["tests"] = tests if holds_tests(tests) else "\n".join(tests)  # code in another language
    return mapped


def format_with_keys(row: JSONObject, keys: Keys) -> Format:
    """The format for rows `with_keys`. A benchmark keeps its own if that reads all the named fields."""
    form = known_format(row)
    is_kept = keys.fields.keys() <= form.keys and keys.fields.keys().isdisjoint(jsonl.TEST_KEYS)
    return form if is_kept else FORMAT


def read_row(row: Mapping[str, Any], defaults: Mapping[str, Any] | None = None, number: int = 1) -> Problem:
    """The problem of a row, for judging alone: the row needs neither a question nor an id.

    If a data set's row has invalid or missing tests, `Problem.fault` holds the error. ``"-"`` stands in for a missing
    prompt or id.

    Args:
        defaults: values for `JUDGING_KEYS`. Each is used if the row lacks the key and the key applies to it.
        number: the row's position, for messages.

    Raises:
        UserError: the row is invalid, or has a key that was probably meant for tests and no tests.
    """
    data = to_plain(row)
    settings = dict(defaults or {})
    return _recent_rows.problem_of([data, settings], partial(_convert_row, data, settings, number))


def _convert_row(data: JSONObject, settings: JSONObject, number: int) -> Problem:
    if prefix_as_prompt(data):
        data["prompt"] = data.pop("prefix")
    elif data.get("suffix") is not None and not isinstance(data.get("prompt"), str):
        raise UserError("the problem has a 'suffix', and no code before the gap; add 'prefix'")
    form = known_format(data)
    is_multipl_e = "stop_tokens" in data  # it has the key "tests", like halo-forge's own format
    is_benchmark = form is not FORMAT and (not _has_own_tests(data) or is_multipl_e)
    if (is_benchmark or _has_own_tests(data)) and data.get("suffix") is None:
        data = _with_original_prompt(data, form, settings)
    needs_prompt = "prompt" in form.keys and form is not mbpp.FORMAT  # MBPP may have it under "text"
    if is_benchmark and (isinstance(data.get("prompt"), str) or not needs_prompt):
        unneeded = {key: "-" for key in _NOT_FOR_JUDGING if key in form.keys and data.get(key) is None}
        problem = read_problem(Record(number, data | unneeded, "problem"), form, _SOURCE)
        return _with_limits(problem, form.limits, settings)
    if (shape := _data_set_shape(data)) is not None:
        missing = {} if isinstance(first_value(data, shape.statement), str) else {shape.statement[0]: "-"}
        record = Record(number, {shape.id[0]: "-", **missing} | data, "problem")
        to_problem = partial(convert.to_problem, shape=shape, defaults=settings)
        return read_problem(record, replace(_FORMAT_BY_SHAPE[id(shape)], to_problem=to_problem), _SOURCE)
    if not isinstance(data.get("prompt"), str):
        request = _last_user_message(data["prompt"]) if isinstance(data.get("prompt"), list) else None
        data["prompt"] = request if request and is_prose(request) else "-"  # it may name the language
    record = Record(number, {"id": "-"} | jsonl.with_defaults(data, settings), "problem")
    problem = read_problem(record, jsonl.FORMAT, _SOURCE)
    if problem.test_style is TestStyle.COMPILE:
        _reject_misnamed_test_keys(record)
    return problem


def _with_original_prompt(row: JSONObject, form: Format, defaults: JSONObject) -> JSONObject:
    """Restore a benchmark's original code prompt from the prompt that a trainer passes, if that is possible.

    Users often wrap the code prompt in an instruction or a chat message, but the tests need its imports and helpers.
    """
    prompt = row.get("prompt")
    request = _last_user_message(prompt) if isinstance(prompt, list) else prompt
    if not isinstance(request, str) or not request.strip():
        return row
    if "test_list" in row:  # MBPP, whose prompts are prose
        return row | {"prompt": request}
    if form is evalplus.MBPP_FORMAT:  # its prompt is a docstring, which runs before the reference solution
        return row if isinstance(prompt, str) and not is_prose(request) else row | {"prompt": '""""""\n'}
    is_plain_text = isinstance(prompt, str) and not _CHAT_MARKER.match(prompt)
    if is_plain_text and (form is FORMAT or not is_prose(request)):
        return row  # nothing is wrapped: the prompt is code, or is the user's own
    fields = defaults | row
    language = NAMES.get(str(fields.get("language") or Language.PYTHON).lower())
    code = None if language is None else code_in_message(request, language, fields.get("entry_point"))
    return row if code is None else row | {"prompt": code}


def _last_user_message(messages: list[Any]) -> str | None:
    for message in reversed(messages):
        match message:
            case {"role": "user", "content": str(text)}:
                return text
            case {"role": "user", "content": list(parts)}:
                return "\n".join(str(part.get("text") or "") for part in parts if isinstance(part, dict))
    return None


def _with_limits(problem: Problem, benchmark: Limits, settings: JSONObject) -> Problem:
    """The problem with its missing limits taken from `settings` or its benchmark, as they would be in a run."""
    defaults = Limits()
    cpu_s = settings.get("time_limit", None if benchmark.cpu_s == defaults.cpu_s else benchmark.cpu_s)
    memory = settings.get("memory_limit", None if benchmark.memory_mb == defaults.memory_mb else benchmark.memory_mb)
    limits = problem.limits
    return replace(problem, limits=replace(limits, cpu_s=limits.cpu_s or cpu_s, memory_mb=limits.memory_mb or memory))


def findings_of(row: Mapping[str, Any], problem: Problem) -> tuple[FileFinding, ...]:
    """What would be said of a row's keys if it were in a file. `problem` is the row's."""
    data = to_plain(row)
    form = known_format(data)
    collector = FindingCollector(form if form.of_record is None else form.of_record(data))
    collector.add(Record(1, data), problem)
    return collector.findings()


def _reject_misnamed_test_keys(record: Record) -> None:
    findings = FindingCollector(jsonl.FORMAT)
    for key in sorted(record.data.keys() - jsonl.FORMAT.keys):
        intended_key = findings.similar(key)
        if intended_key in jsonl.FORMAT.tests or (is_test_key_name(key) and not isinstance(record.data[key], bool)):
            advice = f"did you mean {quote(intended_key or 'tests')}? Without tests, every answer that compiles passes"
            raise _SOURCE.invalid(f"{quote(key)} is not a key; {advice}", record)


def row_of(ground_truth: Any, extra_info: Mapping[str, Any] | None = None) -> JSONObject:
    """Build a row from the ground truth and the optional extra information that a trainer passes."""
    truth, extra = to_plain(ground_truth), to_plain(extra_info or {})
    if is_source(truth) and not extra.keys().isdisjoint({"entry_point", "framework"}):
        extra["tests"] = truth  # trust it: tests in other languages may have no "assert"
    is_truth_in_extra = extra.get("tests") is truth
    if (not holds_tests(truth) or is_truth_in_extra) and _has_own_tests(extra):
        fields = extra | truth if isinstance(truth, dict) else extra
        return {key: value for key, value in fields.items() if key in JUDGING_KEYS}
    return {"ground_truth": truth, "extra_info": extra}


def reference_of(ground_truth: Any, extra_info: Mapping[str, Any] | None = None) -> str | None:
    """The ``solution`` among the same arguments as those of `row_of`, which leaves it out."""
    if isinstance(ground_truth, str) and '"solution"' in ground_truth:  # most have none, and may be megabytes
        ground_truth = decoded_if_possible(ground_truth)

    values = (part.get("solution") for part in (ground_truth, extra_info) if isinstance(part, Mapping))
    return next((value for value in values if isinstance(value, str)), None)


def has_tests(row: Mapping[str, Any]) -> bool:
    """Whether a row is a code problem with tests, and not for example a maths problem. The tests may be invalid."""
    data = to_plain(row)
    if _has_own_tests(data) or convert.tests_of(data, shape_of(data)):
        return True
    return known_format(data) is not FORMAT
