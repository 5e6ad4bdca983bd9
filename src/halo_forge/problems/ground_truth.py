"""A problem's tests as one JSON text, the ``ground_truth`` of a row that ``data export`` writes for RL trainers.

The object has the keys of halo-forge's own format, plus ``"format": "halo-forge"``. That marker tells the row reader
to use the keys unchanged, without the heuristics that it applies to the tests of published data sets.
"""

from __future__ import annotations

import json
import warnings
from contextlib import suppress
from dataclasses import asdict, replace
from pathlib import PurePosixPath
from typing import Any

import msgspec

from halo_forge._util import python_syntax
from halo_forge._util.readers.files import Record, Source
from halo_forge.errors import ProblemFileError, convert_errors
from halo_forge.problems import jsonl
from halo_forge.problems.records.unpack import decoded_if_possible
from halo_forge.types import Checker, JSONObject, Language, Limits, Problem, SampleForm, TestStyle
from halo_forge.types.calls import StatedError
from halo_forge.types.languages import NAMES
from halo_forge.types.problem import OtherReading
from halo_forge.types.project import Project
from halo_forge.verifiers.python.harness import with_harness
from halo_forge.verifiers.readings import may_take_other_language

_FORMAT_MARKER = {"format": "halo-forge"}
_FLAGS = ("any_language", "limit_per_test", "function_is_guessed")  # fields that have no key in the JSONL format
_SAME_FIELDS = ("language", "cases", "comparison", "tests", "framework", "entry_point", "custom", "preamble", *_FLAGS)


class NotExpressible(ValueError):
    """A row cannot hold a problem's tests. The message says why."""


def exported_fields(value: Any) -> JSONObject | None:
    """The keys in a ground truth that `ground_truth_of` wrote; ``None`` for any other value."""
    keys = decoded_if_possible(value)
    return keys if isinstance(keys, dict) and keys.get("format") == _FORMAT_MARKER["format"] else None


def problem_of_keys(keys: JSONObject, record: Record, source: Source) -> Problem:
    """The problem that `exported_fields` describe, together with an id and a prompt."""
    problem = jsonl.to_problem(Record(record.number, keys, record.unit), source)
    with convert_errors(msgspec.ValidationError, to=source.error, prefix=source.at(record)):
        if readings := keys.get("other_readings"):
            problem = replace(problem, other_readings=msgspec.convert(readings, tuple[OtherReading, ...]))
        if stated := keys.get("stated_error"):
            comparison = replace(problem.comparison, stated_error=msgspec.convert(stated, StatedError))
            problem = replace(problem, comparison=comparison)
    return replace(
        problem,
        any_language=keys.get("any_language") is True,
        function_is_guessed=keys.get("function_is_guessed") is True,
        limit_per_test=keys.get("limit_per_test") is True,
        language_is_inferred=problem.language_is_inferred or keys.get("language_is_inferred") is True,
    )


def ground_truth_of(problem: Problem, limits: Limits) -> str:
    """Serialise a problem's tests as JSON, and parse the text again to verify that it judges answers the same way.

    `limits` are the defaults of the problem's set. Raises `NotExpressible` if the problem has no usable tests, or if
    the format has no key for some part of them.
    """
    problem = with_harness(problem)
    if problem.fault is not None or _has_syntax_error(problem):
        raise NotExpressible("its tests cannot be used")
    if problem.test_style is TestStyle.COMPILE:
        raise NotExpressible("it has no tests")
    if problem.is_tree and (problem.needs_agent or not isinstance(problem.work, Project)):
        raise NotExpressible("its tests need the repository's directory")
    limits = problem.limits.apply(limits)
    text = json.dumps(_FORMAT_MARKER | _problem_keys(problem, limits))
    keys = {"id": "-", "prompt": "-"} | json.loads(text)
    with suppress(ProblemFileError):
        if _judges_alike(problem, problem_of_keys(keys, Record(1, keys), Source("row", ProblemFileError))):
            return text
    raise NotExpressible("a row has no key for a part of its tests")


def _has_syntax_error(problem: Problem) -> bool:
    """Whether the problem has Python tests that do not parse."""
    if problem.language is not Language.PYTHON or problem.tests is None:
        return False
    try:
        with warnings.catch_warnings(action="ignore"), suppress(RecursionError, MemoryError):
            python_syntax.parse(problem.tests)
    except SyntaxError:
        return True
    return False


def _problem_keys(problem: Problem, limits: Limits) -> JSONObject:
    defaults = Limits()
    keys: JSONObject = {
        "language": problem.language.value,
        "language_is_inferred": may_take_other_language(problem),
        "prompt": problem.given_code(SampleForm.SOLUTION),
        "prompt_is_code": problem.prompt_starts_program,
        **{name: getattr(problem, name) for name in ("tests", "entry_point", "preamble", *_FLAGS)},
        "time_limit": None if limits.cpu_s == defaults.cpu_s else limits.cpu_s,
        "memory_limit": None if limits.memory_mb == defaults.memory_mb else limits.memory_mb,
        "process_limit": None if limits.processes == defaults.processes else limits.processes,
        "cases": [{"stdin": case.stdin, "expected_output": case.expected_output} for case in problem.cases],
        "checker": _checker_keys(problem.checker),
        "interactor": _checker_keys(problem.interactor),
    }
    keys = {name: value for name, value in keys.items() if value}
    if problem.other_readings:  # the reference chooses among them
        keys |= {"other_readings": msgspec.to_builtins(problem.other_readings), "solution": problem.reference_program}
    if problem.in_process is not None:
        keys["in_process"] = problem.in_process
    if problem.tests is not None and problem.language is Language.PYTHON:
        keys["framework"] = problem.framework.value
    if problem.test_style is TestStyle.OUTPUT:
        comparison = problem.comparison
        keys |= {"comparison": comparison.match.value, "case_sensitive": comparison.case_sensitive}
        if comparison.match in jsonl.TOLERANT_MATCHES:
            keys["tolerance"] = comparison.tolerance
        if comparison.stated_error is not None:
            keys["stated_error"] = comparison.stated_error
    if problem.custom is not None:
        keys |= {"command": problem.custom.command, "files": dict(problem.custom.files)}
    if problem.project is not None:
        keys["project"] = _project_keys(problem.project)
    return keys


def _checker_keys(checker: Checker | None) -> JSONObject | None:
    if checker is None:
        return None
    language = NAMES.get(PurePosixPath(checker.main).suffix.removeprefix("."))
    if language is None:
        raise NotExpressible("its checker is built or started by a script")
    return {
        "source": checker.files[checker.main],
        "language": language.value,
        "convention": checker.convention.value,
        "entry_point": checker.function,
        "files": {name: text for name, text in checker.files.items() if name != checker.main},
        "args": list(checker.args),
    }


def _project_keys(project: Project) -> JSONObject:
    if project.tree.executable:
        raise NotExpressible("its project has executable files")
    try:
        files = {path: content.decode() for path, content in project.tree.files.items()} | dict(project.files)
    except UnicodeDecodeError:
        raise NotExpressible("its project has binary files") from None
    dependencies = {name: value for name, value in asdict(project.dependencies).items() if value}
    return {
        "editable": project.editable,
        "build": project.build,
        "test": project.test,
        "files": files,
        "expected_tests": project.expected_tests or None,
        "reference": dict(project.reference),
        "dependencies": dependencies or None,
    }


def _judges_alike(problem: Problem, reloaded: Problem) -> bool:
    # A row cannot raise the output limit, so the longest expected output must fit into the default limit.
    max_output = max((len(case.expected_output.encode(errors="replace")) for case in problem.cases), default=0)
    has_checker = problem.checker is not None or problem.interactor is not None  # then no comparison is used
    names = [name for name in _SAME_FIELDS if not (has_checker and name == "comparison")]
    has_same_fields = all(getattr(problem, name) == getattr(reloaded, name) for name in names)
    return max_output < Limits().output_bytes and has_same_fields
