"""Describes in which columns each published data set stores the parts of a problem.

A path names a value of a row, such as ``reward_model.ground_truth``; a string along the path may be JSON, which is then
decoded. Of several paths, the first that has a value counts. The defaults of `Shape` fit most sets, also after their
rows have been converted for a trainer. A set that differs has an entry in `SHAPES`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from halo_forge.problems.records.unpack import decoded_if_possible
from halo_forge.types import JSONObject

Paths = tuple[str, ...]


class CheckerColumn(NamedTuple):
    path: str
    convention: str


@dataclass(frozen=True, slots=True)
class Shape:
    """The layout of a data set's rows.

    Attributes:
        fits: whether a row has this shape.
        prompt: paths of a complete prompt, as text or as chat messages. Every `Paths` field lists alternatives.
        statement: paths of the bare problem statement, used without a `prompt`. An instruction is appended to it.
        sections: maps the path of a further part of the statement to its heading.
        tests: paths of the tests, in one of the encodings of `halo_forge.problems.datasets.encodings`.
        joins_tests: whether the tests at all paths are combined, instead of using the first path that has some.
        function: the name of the function that tests call.
        argument_lists: whether a call given as text is one JSON list of arguments, instead of one argument per line.
        wrong: programs that are known to be wrong.
        origin: names the site that the problem is from.
        seconds: the factor that converts a time limit without a unit to seconds.
        framework: the test framework that runs a file of tests; ``None`` for the default.
        by_tokens: whether output is compared word by word, with ``yes`` and ``no`` in any letter case.
        checker: the path of a checker's source, and the convention in which it is called.
        not_judged: maps a path to the reason why a row that has a value there can't be judged.
        remarks: maps a column to a note that the user sees if any row has a value there.
    """

    fits: Callable[[JSONObject], bool]
    id: Paths = ("id", "task_id", "problem_id", "question_id", "query_id", "hash_id", "pid", "hash")
    prompt: Paths = ("prompt", "messages", "responses_create_params.input")
    statement: Paths = (
        "question",
        "problem",
        "problem_statement",
        "question_content",
        "description",
        "instruction",
        "extra_info.question",
        "extra_info.prompt",
    )
    sections: Mapping[str, str] = field(default_factory=dict)
    starter: Paths = ("starter_code", "extra_info.starter_code", "test_info.0.function_declaration")
    tests: Paths = (
        "reward_model.ground_truth",  # verl: Eurus, Skywork, Code-R1, Guru, Klear
        "ground_truth",  # open-instruct, Dolci, rllm
        "reward_spec.ground_truth",  # SkyRL
        "verifier_metadata.unit_tests",  # NeMo Gym
        "verification_info",  # PrimeIntellect, open-r1
        "input_output",  # APPS, TACO, AReaL
        "tests",  # DeepCoder, AceCode V2
        "test_cases",  # AceCode
        "unit_tests",
        "test",
        "test_code",
        "info.tests",  # INTELLECT-3
    )
    joins_tests: bool = False
    function: Paths = ("fn_name", "func_name", "metadata.func_name", "extra_info.fn_name", "extra_info.func_name")
    argument_lists: bool = False
    preamble: Paths = ("preamble", "import_prefix")
    reference: Paths = ("solution", "solutions", "gold_standard_solution", "canonical_solution")
    wrong: Paths = ("incorrect_solutions", "incorrect_submissions")
    difficulty: Paths = ("difficulty", "gpt_difficulty", "metadata.difficulty", "rating")
    origin: Paths = ("source", "url", "data_source", "info.source", "extra_info.source", "extra_info.url")
    seconds: float = 1.0
    framework: str | None = None
    by_tokens: bool = False
    checker: CheckerColumn | None = None
    not_judged: Mapping[str, str] = field(default_factory=dict)
    remarks: Mapping[str, str] = field(default_factory=dict)

    def paths_read_in(self, row: JSONObject) -> list[str]:
        """The paths, besides those of the tests, that are read in this row. Of alternatives, that is only the first."""
        parts = (self.id, self.prompt + self.statement, self.starter, self.function, self.preamble, self.reference)
        present = (
            [path for path in paths if path.partition(".")[0] in row and first_value(row, [path]) is not None]
            for paths in (*parts, self.wrong, self.difficulty)
        )
        checker = () if self.checker is None else (self.checker.path,)
        return [*(paths[0] for paths in present if paths), *self.sections, *self.not_judged, *self.remarks, *checker]


def _has_any_key(*keys: str) -> Callable[[JSONObject], bool]:
    return lambda row: any(key in row for key in keys)


USES_FILES = "it reads and writes files, and not standard input and output"
_TRAINER_TEST_PATHS = ("reward_model.ground_truth", "reward_spec.ground_truth")
_CODE_CONTESTS_TEST_KEYS = ("public_tests", "private_tests", "generated_tests")

SHAPES: Mapping[str, Shape] = {
    "leetcode": Shape(
        lambda row: "test" in row and str(row.get("entry_point")).startswith("Solution()"),
        prompt=("query",),
        statement=("problem_description", "question"),
        tests=("test",),
        preamble=("prompt",),
        reference=("completion",),
        difficulty=("difficulty", "meta.difficulty"),
    ),
    "codeforces": Shape(
        _has_any_key("official_tests", "official_tests_complete"),
        sections={"input_format": "Input", "output_format": "Output", "examples": "Examples", "note": "Note"},
        tests=("official_tests",),
        by_tokens=True,
        checker=CheckerColumn("generated_checker", convention="open-r1"),
        not_judged={"interaction_format": "it is interactive, and has no interactor"},
        remarks={"generated_tests": "only the official tests are run; the generated ones are in files of their own"},
    ),
    "code-contests": Shape(
        lambda row: any(isinstance(row.get(key), dict) and "input" in row[key] for key in _CODE_CONTESTS_TEST_KEYS),
        id=("id", "name"),
        tests=_CODE_CONTESTS_TEST_KEYS,
        joins_tests=True,
        difficulty=("cf_rating",),
        by_tokens=True,
        not_judged={"input_file": USES_FILES, "output_file": USES_FILES},
    ),
    "code-contests-plus": Shape(
        _has_any_key("correct_submissions", "generator_cmd", "true_positive_rate"),
        tests=("test_cases",),
        reference=("correct_submissions",),
        seconds=0.001,
        by_tokens=True,
        checker=CheckerColumn("checker", convention="testlib"),
    ),
    "hardtests": Shape(
        {"pid", "test_cases"}.issubset,
        tests=("test_cases",),
        checker=CheckerColumn("test_cases_kit.output_judging_function", convention="function"),
    ),
    "rstar-coder": Shape({"inputs", "outputs", "func_name"}.issubset, argument_lists=True),
    "kodcode": Shape(_has_any_key("test_info", "gpt_pass_percentage"), tests=("test", "test_code"), framework="pytest"),
    "opencodeinstruct": Shape({"unit_tests", "input", "output"}.issubset, statement=("input",), reference=("output",)),
}
DEFAULT_SHAPE = Shape(lambda row: True)  # for rows that fit no entry of `SHAPES`


def shape_of(row: JSONObject) -> Shape:
    """The column layout (`Shape`) of the published data set that a row fits, or `DEFAULT_SHAPE` if it fits none.

    A row that was converted for a trainer may still have the columns of its source. It gets the default too, unless
    the source's layout judges more exactly.
    """
    shape = next((shape for shape in SHAPES.values() if shape.fits(row)), DEFAULT_SHAPE)
    if is_for_a_trainer(row) and not shape.by_tokens and shape.checker is None:  # those shapes judge more exactly
        return DEFAULT_SHAPE
    return shape


def is_for_a_trainer(row: JSONObject) -> bool:
    """Whether a row was converted for the trainer verl or SkyRL, which nest the tests under ``ground_truth``."""
    return first_value(row, _TRAINER_TEST_PATHS) is not None


def value_at(row: JSONObject, path: str) -> Any:
    """The value in `row` at a dotted path of keys and list indices; ``None`` if it is missing or empty."""
    key, *steps = path.split(".")
    if (value := row.get(key)) is None:
        return None
    for step in steps:
        value = decoded_if_possible(value)
        if isinstance(value, list) and step.isdecimal():
            value = value[int(step)] if int(step) < len(value) else None
        else:
            value = value.get(step) if isinstance(value, dict) else None
    return None if value in ("", [], {}) or (isinstance(value, str) and value.isspace()) else value


def first_value(row: JSONObject, paths: Iterable[str]) -> Any:
    """The first non-empty value in `row` at one of the dotted `paths`, or ``None``."""
    return next((value for path in paths if (value := value_at(row, path)) is not None), None)
