"""Converts a data set's row to a problem, by way of halo-forge's own format, which validates it.

Users cannot correct a published set, so unreadable tests do not stop the loading. Instead, the error message is stored
in `Problem.fault`, which marks the problem as unjudgeable. A `Shape` is the column layout of one data set.
"""

from __future__ import annotations

import re
import textwrap
from dataclasses import replace
from typing import Any

from halo_forge._util.readers.files import Record, Source
from halo_forge._util.text import defines_function
from halo_forge.problems import cases, ground_truth, jsonl
from halo_forge.problems.cases.base import Cases, Form
from halo_forge.problems.checks.findings import is_test_key_name
from halo_forge.problems.datasets import parts
from halo_forge.problems.datasets.encodings import (
    CASE_KEYS,
    RowTests,
    holds_tests,
    read_tests,
    with_operations_as_input,
)
from halo_forge.problems.datasets.shapes import DEFAULT_SHAPE, USES_FILES, Shape, first_value, value_at
from halo_forge.problems.ids import positional_id
from halo_forge.problems.records import judging
from halo_forge.problems.records.code_prompts import language_of_tests
from halo_forge.problems.records.keys import FUNCTION_KEYS
from halo_forge.problems.records.unpack import Unreadable, is_encoded
from halo_forge.types import JSONObject, Language, Problem
from halo_forge.types.languages import NAMES

_SAMPLING_KEYS = frozenset({"stop", "temperature", "top_p", "max_tokens", "system_prompt", "prompt_is_code"})
_DESCRIPTIVE_KEYS = frozenset({"id", "prompt", "category", "concept", "difficulty", "solution"})
# The keys of halo-forge's own format that a row may set directly. In a data set, the others may mean something else.
JUDGING_KEYS = (jsonl.FORMAT.keys | {"prefix"}) - _SAMPLING_KEYS - _DESCRIPTIVE_KEYS
_JUDGING_OPTION_KEYS = JUDGING_KEYS - {*jsonl.TEST_KEYS, "stdin", "time_limit", "memory_limit", "prefix", "suffix"}
_VERL_TESTS = "reward_model.ground_truth"
_HOME_MADE_PATHS = ("tests", "test_cases", "unit_tests", "test", "test_code")  # of `DEFAULT_SHAPE.tests`
_TOP_LEVEL_TEST_KEYS = ("inputs", "assert_case", "functional", "pytest")  # the row itself holds the tests


def tests_of(row: JSONObject, shape: Shape) -> dict[str, Any]:
    """The values of a data set's row that seem to be its tests, each under its dotted path in the row."""
    top_level_tests = {key: row[key] for key in (*_TOP_LEVEL_TEST_KEYS, "outputs", "fn_name", "remote") if key in row}
    if holds_tests(top_level_tests):
        return {"": top_level_tests}  # the empty path stands for the row itself
    by_path = {path: value for path in shape.tests if holds_tests(value := value_at(row, path))}
    if by_path:
        return by_path if shape.joins_tests else dict(list(by_path.items())[:1])  # all of them, or only the first
    if shape is not DEFAULT_SHAPE:
        return {}
    # Try keys such as ``hidden_tests``. Plain text under such a key may not be tests, so it only causes a warning.
    candidates = {key: value for key, value in row.items() if is_test_key_name(key) or key == "examples"}
    if any(_names_values(row.get("examples")) and _names_values(value) is False for value in candidates.values()):
        del candidates["examples"]  # they are written for people, and no answer could read both notations
    return {
        key: value
        for key, value in candidates.items()
        if _is_structured(value) and key != "checker" and (key != "examples" or holds_tests(value))
    }


def unread_keys(row: JSONObject, shape: Shape) -> set[str]:
    """The keys of a row, and of its cases, from which neither the prompt nor the tests take anything."""
    tests = tests_of(row, shape)
    read = {path.partition(".")[0] for path in (*tests, *tests.get("", ()), *shape.paths_read_in(row))}
    read |= {*_JUDGING_OPTION_KEYS, *FUNCTION_KEYS, "category", "concept", "extra_info", "data_source"}
    read |= {"time_limit", "memory_limit", "memory_limit_bytes"}
    if row.get("cases") is not None:
        read |= _SAMPLING_KEYS

    unread = {key for key in row.keys() - read if row[key] not in (None, "")}
    for path, value in tests.items():
        for case in value if isinstance(value, list) else ():
            if isinstance(case, dict) and not case.keys() <= CASE_KEYS:
                unread |= {f"{path}.{key}" for key in with_operations_as_input(case).keys() - CASE_KEYS}
    return unread


def _names_values(tests: Any) -> bool | None:
    """Whether the first input is a text like ``n = 3``; ``None`` if there are no cases."""
    match tests:
        case [{"input": given}, *_]:
            return isinstance(given, str) and re.match(r"\w+ = ", given) is not None
    return None


def _is_structured(value: Any) -> bool:
    """Whether a value is structured like a list or object of tests, even if the tests turn out to be invalid."""
    if isinstance(value, str):
        starts_like_json = re.match(r"\s*(\[\s*)?[\[{]\s*[\"']", value) is not None  # {"…, ["… or [{"…
        return starts_like_json and (holds_tests(value) or "input" not in value)
    if isinstance(value, list):
        return holds_tests(value) or any(isinstance(item, dict | list) and item for item in value[:1])
    return isinstance(value, dict) and any(value.values())


def id_of(record: Record, shape: Shape) -> str:
    value = first_value(record.data, shape.id)
    return " ".join(str(value).split()) if isinstance(value, str | int) else positional_id(record)


def to_problem(record: Record, source: Source, shape: Shape, defaults: JSONObject | None = None) -> Problem:
    """Convert a row to a problem. `defaults` are keys of halo-forge's own format; the row overrides them."""
    row = record.data
    keys = {"id": id_of(record, shape), **parts.whole_prompt(row, shape)}
    statement = keys.get("prompt") or parts.statement(row, shape)
    if statement is None:
        fault = f"{source.at(record)}: no question; add one under {shape.statement[0]!r}"
        return Problem(keys["id"], "", Language.PYTHON, fault=fault)
    if isinstance(difficulty := first_value(row, shape.difficulty), str | int) and str(difficulty).isprintable():
        keys["difficulty"] = keys["category"] = str(difficulty)
    if shape is DEFAULT_SHAPE and (category := jsonl.nested_category(row)) is not None:
        keys["category"] = category
    keys |= {key: row[key] for key in ("category", "concept") if isinstance(row.get(key), str) and row[key].strip()}
    if row.get("cases") is not None:  # the row is in our own format, and only its cases need converting
        keys |= {key: value for key in _SAMPLING_KEYS if (value := value_at(row, key)) is not None}
    # A row that ``data export`` wrote already has halo-forge's own keys, so nothing has to be inferred.
    if (exported := ground_truth.exported_fields(row.get("ground_truth") or value_at(row, _VERL_TESTS))) is not None:
        all_keys = keys | {"prompt": statement} | jsonl.with_defaults(exported, defaults or {})
        return ground_truth.problem_of_keys(all_keys, record, source)
    # `explicit` collects the judging keys that the row states itself. They override those derived from its tests.
    extra_info = row["extra_info"] if isinstance(row.get("extra_info"), dict) else {}
    explicit = {key: value for key, value in extra_info.items() if key in JUDGING_KEYS}
    explicit |= {key: value for key in _JUDGING_OPTION_KEYS if (value := value_at(row, key)) is not None}
    explicit |= parts.limits(row, shape)
    keys["solution"] = parts.reference(row, shape)
    defaults = defaults or {}

    def problem_of(tests: RowTests) -> Problem:
        stated = explicit | defaults
        language, is_inferred = _language(tests, statement) if "language" not in stated and is_own else ({}, False)
        if tests.calls is not None:  # Python code that defines the function leaves no doubt
            code = _starter_code(row, shape) + (keys["solution"] or "")
            is_inferred &= not defines_function(code, tests.calls.function)
            tests = replace(tests, calls=judging.with_options(tests.calls, tests.options, explicit.get("tolerance")))
        elif any(keywords for keywords, _ in tests.options):
            raise Unreadable("have 'kwargs', which need 'args' for the other arguments")

        judging_keys = _judging_keys(row, shape, tests, explicit | language, statement, defaults)
        prompt = _full_prompt(statement, row, shape, tests, judging_keys, is_ready="prompt" in keys)
        problem = jsonl.to_problem(Record(record.number, keys | {"prompt": prompt} | judging_keys, record.unit), source)
        if stated.keys().isdisjoint(("comparison", "tolerance")):
            problem = replace(problem, comparison=judging.with_stated_error(problem.comparison, statement))
        return replace(
            problem,
            calls=tests.calls or problem.calls,
            any_language=bool(tests.pairs and problem.cases) and "language" not in stated,
            language_is_inferred=is_inferred or problem.language_is_inferred,
            limit_per_test=problem.limit_per_test
            or (problem.tests is not None and _has_bare_asserts(problem.tests, tests)),
        )

    by_path = tests_of(row, shape)
    path = next(iter(by_path), "")
    is_own = shape is DEFAULT_SHAPE and not _is_published(row, path)
    try:
        tests = _read_row_tests(row, shape, by_path)
        explicit |= {key: value for key, value in tests.keys.items() if key in JUDGING_KEYS}
        if (own := _own_cases(row, shape, path, tests, keys | {"prompt": statement}, explicit)) is None:
            problem = problem_of(_with_function(row, shape, tests))
        else:
            problem = cases.problem_of(own, lambda form: problem_of(_in_form(tests, form)))
    except (Unreadable, source.error) as error:
        fault = f"{source.at(record)}: the tests {error}" if isinstance(error, Unreadable) else str(error)
        return Problem(keys["id"], statement, Language.PYTHON, category=keys.get("category"), fault=fault)
    return replace(problem, submissions=parts.submissions(row, shape))


def _is_published(row: JSONObject, path: str) -> bool:
    """Whether the tests are where only training sets have them, or are JSON text as in DeepCoder and rStar-Coder."""
    if path in DEFAULT_SHAPE.tests and path not in _HOME_MADE_PATHS:
        return True
    text = row.get(path or "inputs")
    return (not path or "problem" in row) and isinstance(text, str) and is_encoded(text)


def _language(tests: RowTests, statement: str) -> tuple[JSONObject, bool]:
    """The key ``language`` for home-made test code, and whether the row leaves the language open."""
    code = "\n".join(tests.statements) or tests.keys.get("tests")
    if not isinstance(code, str):
        return {}, tests.calls is not None
    language, is_shown = language_of_tests(code, statement)
    return {"language": language.value}, not is_shown


def _own_cases(
    row: JSONObject, shape: Shape, path: str, tests: RowTests, keys: JSONObject, explicit: JSONObject
) -> Cases | None:
    """The row's cases with their evidence; ``None`` if it has none, or says what they are in a training set's way."""
    function = tests.function or first_value(row, shape.function)
    is_published = _is_published(row, path) or tests.are_typed
    is_stated = shape is not DEFAULT_SHAPE or tests.function is not None or (is_published and function is not None)
    if not tests.pairs or (is_stated and not tests.are_exact):
        return None

    are_stdin = tests.are_stdin or (tests.are_typed and not tests.are_calls)
    entry_point = function or explicit.get("entry_point")
    if not explicit.keys().isdisjoint(cases.OUTPUT_KEYS) and not tests.are_calls and entry_point is None:
        are_stdin |= all(isinstance(given, str) for given, _ in tests.pairs)
    return Cases(
        tests.pairs,
        row,
        keys["prompt"],
        key=path,
        language=NAMES.get(str(explicit.get("language")).strip().lower()),
        entry_point=None if entry_point is None else str(entry_point),
        reference=keys["solution"],
        starter=_starter_code(row, shape),
        origin=_origin(row, shape),
        are_stdin=are_stdin,
        are_arguments=tests.are_exact,
        are_calls=tests.are_calls,
        is_published=is_published,
    )


def _in_form(tests: RowTests, form: Form) -> RowTests:
    if form.statements:
        return replace(tests, pairs=(), statements=form.statements, function=form.function)
    return replace(tests, calls=form.calls, function=None if form.calls is None else form.function)


def _origin(row: JSONObject, shape: Shape) -> str:
    return " ".join(str(value_at(row, path)) for path in shape.origin).lower()


def _read_row_tests(row: JSONObject, shape: Shape, by_path: JSONObject) -> RowTests:
    reasons = [reason for path, reason in shape.not_judged.items() if value_at(row, path)]
    if row.get("input_mode", "stdio") != "stdio":
        reasons.append(USES_FILES)
    if reasons:
        raise Unreadable(f"can't be run: {reasons[0]}")
    groups = [read_tests(value) for value in by_path.values()]
    tests, *other_groups = groups or [RowTests()]
    for other in other_groups:
        if other.keys.keys() & set(jsonl.TEST_KEYS) or bool(other.pairs) != bool(tests.pairs):
            raise Unreadable("are under several keys, and of different kinds")
        tests = replace(tests, pairs=tests.pairs + other.pairs, statements=tests.statements + other.statements)
    if not tests:
        raise Unreadable("are missing")
    options = (option for group in groups for option in group.options or [(None, None)] * len(group.pairs))
    return replace(tests, options=tuple(options))


def _with_function(row: JSONObject, shape: Shape, tests: RowTests) -> RowTests:
    """A training set's tests, with the function that they call, if there is one."""
    function = tests.function or first_value(row, shape.function)
    if shape.argument_lists and any(_is_assertion(*pair) for pair in tests.pairs):
        return _as_statements(tests, function)
    are_calls = tests.are_calls or row.get("entry_point") is not None
    if function is None and tests.pairs and are_calls:
        starter_functions = re.findall(r"^[ \t]*def (?!__)(\w+)", _starter_code(row, shape), re.MULTILINE)
        function = row.get("entry_point") or (starter_functions[0] if len(starter_functions) == 1 else None)
        if function is None:
            raise Unreadable("call a function, and the row does not name it in 'fn_name' or 'entry_point'")
    return tests if function is None else replace(tests, function=str(function).removeprefix("Solution()."))


def _is_assertion(code: Any, output: Any) -> bool:
    """Whether a test's input is itself an assert, as with rStar-Coder's ``test_case_type`` 2."""
    return isinstance(code, str) and not output and re.search(r"^\s*assert\b", code, re.MULTILINE) is not None


def _as_statements(tests: RowTests, function: Any) -> RowTests:
    if not all(_is_assertion(*pair) for pair in tests.pairs):
        raise Unreadable("mix asserts with inputs and outputs")
    statements = tuple(textwrap.dedent(code).strip() for code, _ in tests.pairs)
    return replace(tests, pairs=(), statements=statements, function=None if function is None else str(function))


def _starter_code(row: JSONObject, shape: Shape) -> str:
    value = first_value(row, shape.starter)
    return value if isinstance(value, str) else ""


def _judging_keys(
    row: JSONObject, shape: Shape, tests: RowTests, explicit: JSONObject, question: str, defaults: JSONObject
) -> JSONObject:
    """The fields of a problem that say how answers are judged (tests, comparison, checker), derived from a row.

    The keys in `explicit` override the derived ones.
    """
    starter, keys = _starter_code(row, shape), dict(explicit)
    if isinstance(preamble := first_value(row, shape.preamble), str):
        keys["preamble"] = preamble
    if shape.checker is not None:
        keys.pop("checker", None)
    language = NAMES.get(str((defaults | keys).get("language", "python")).strip().lower())
    if tests.pairs and tests.function is None:  # a program that reads standard input
        keys = {key: value for key, value in keys.items() if key not in ("entry_point", "framework", "in_process")}
        derived = judging.keys_for_program(tests.pairs, question, by_tokens=shape.by_tokens)
        derived |= {"preamble": judging.PROGRAM_PREAMBLE} if language is Language.PYTHON else {}
        if shape.checker is not None and (checker := value_at(row, shape.checker.path)) is not None:
            keys["checker"] = {"source": checker, "convention": shape.checker.convention}
        if "checker" in keys or "interactor" in keys:
            del derived["comparison"], derived["case_sensitive"]
        if "comparison" not in derived or "comparison" in defaults | keys:
            derived.pop("tolerance", None)  # it belongs to the derived comparison, which is not used
    elif tests.pairs:  # calls of a function
        if tests.calls is None:
            signature = starter or (question if defines_function(question, tests.function) else "")
            function, origin, as_lists = str(tests.function), _origin(row, shape), shape.argument_lists
            derived = judging.keys_for_calls(tests.pairs, function, signature, origin, question, as_lists=as_lists)
        else:
            derived = {"tests": str(tests.calls), "preamble": judging.preamble_for(tests.calls)}
            if keys.pop("tolerance", None) is not None and keys.get("comparison") in jsonl.TOLERANT_MATCHES:
                del keys["comparison"]  # the calls have the tolerance
        keys = {key: value for key, value in keys.items() if key != "entry_point"}
        derived["preamble"] += keys.pop("preamble", "")
        if "language" in keys and language is not Language.PYTHON:
            raise Unreadable(f"call a function in {keys['language']}, and only Python's can be called")
        defaults = {key: value for key, value in defaults.items() if key != "language"}
    elif language is not Language.PYTHON:  # test code in another language is used unchanged
        derived = {"tests": "\n".join(tests.statements)} if tests.statements else {}
    elif tests.statements:  # a list of Python asserts
        derived = judging.keys_for_asserts(tests.statements, question)
        are_of_check = all(line.startswith("assert ") and "candidate(" in line for line in tests.statements)
        if are_of_check and "candidate" not in str(keys.get("entry_point", "candidate")):  # from check(candidate)
            derived["tests"] = f"candidate = {keys['entry_point']}\n{derived['tests']}"
    elif "tests" in keys:  # a Python file of tests
        derived = judging.keys_for_file(str(keys.pop("tests")), str(keys.pop("entry_point", "")) or None, question)
        if shape.framework is not None:
            derived["framework"] = shape.framework
    else:
        return jsonl.with_defaults(keys, defaults)  # halo-forge's own keys, with their own default language
    # Later operands win: the row's keys and the user's defaults override the derived keys.
    return {"language": "python"} | derived | jsonl.with_defaults(keys, defaults, other_fields=derived)


def _has_bare_asserts(suite: str, tests: RowTests) -> bool:
    """Whether each test is one line of the suite, so that each can have the whole time limit."""
    if tests.pairs or suite.startswith("candidate = "):  # as `judging.keys_for_file` rewrites LeetCode's tests
        return True
    return bool(tests.statements) and all(re.fullmatch(r"assert .*", line) for line in tests.statements)


def _full_prompt(
    statement: str, row: JSONObject, shape: Shape, tests: RowTests, keys: JSONObject, *, is_ready: bool
) -> str:
    """The statement, plus the instructions that it lacks: the language, starter code or function name."""
    language = NAMES.get(str(keys.get("language")).strip().lower())
    if language is None:
        return statement
    title, starter = language.info.title, _starter_code(row, shape).rstrip()
    if is_ready and (title.lower() in statement.lower() or not tests.pairs):
        return statement  # the row has a ready prompt, which already names the language or has tests that are code
    if "cases" in keys:
        request = f"Write a {title} program that reads from standard input and writes to standard output."
    elif starter.strip() and starter.strip() not in statement:
        request = f"Write it in {title}, beginning with this code:\n\n```{language}\n{starter}\n```"
    elif tests.function is not None and tests.function not in statement:
        request = f"Write it as a {title} function called `{tests.function}`."
    else:
        request = f"Write it in {title}."
    return f"{statement.rstrip()}\n\n{request}"
