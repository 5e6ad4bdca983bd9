"""What a reader of the score has to know about the file of problems: keys that were meant to be others."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from halo_forge.problems import load_problems
from halo_forge.problems.jsonl import ProblemRecord
from halo_forge.types import Caveat
from support.problems.problem_files import write

pytestmark = pytest.mark.extended

SUM = {"prompt": "Print the sum.", "language": "c"}
UNTESTED = "no tests"


def warnings(folder: Path, *records: dict[str, Any]) -> tuple[str, ...]:
    return tuple(map(str, load_problems(write(folder / "p.jsonl", *records)).caveats))


def test_a_misspelt_output_leaves_problems_without_tests(tmp_path: Path) -> None:
    records = [{**SUM, "expected_ouput": "3"}, {**SUM, "expected_ouput": "4"}, {**SUM, "expected_output": "5"}]
    loaded = load_problems(write(tmp_path / "p.jsonl", *records))
    what = f"the key 'expected_ouput', which is not read, and {UNTESTED}"
    advice = "'expected_output' was probably meant; add --key expected_output=expected_ouput"
    for chosen, count, subject in ((loaded, 2, "2 problems have"), (loaded.limited(1), 1, "1 problem has")):
        unread, left_out = chosen.caveats
        assert unread == Caveat("unread_key", f"{subject} {what}", advice, count)
        assert (left_out.kind, left_out.problems) == ("unjudgeable", count)
    assert loaded.only(["line-3"]).caveats == ()


@pytest.mark.parametrize("key", ["hidden_tests", "privateTestCases", "test_code", "more_asserts", "input_data", "args"])
def test_tests_or_input_that_are_not_read_are_named_beside_those_that_are(tmp_path: Path, key: str) -> None:
    (found,) = warnings(tmp_path, {**SUM, "expected_output": "5", key: "x"})
    assert found.startswith(f"1 problem has the key {key!r}, which is not read; if it ")


def test_a_copy_of_the_tests_under_another_key_loses_nothing(tmp_path: Path) -> None:
    tests = "assert add(1, 2) == 3"
    assert warnings(tmp_path, {"prompt": "Write a Python function add.", "tests": tests, "test_code": tests}) == ()


def misspellings() -> list[tuple[str, str]]:
    """Each key of the format with its last letter twice, in camel case, and with two letters exchanged."""
    found = []
    for key in ProblemRecord.model_fields.keys() - {"prompt"}:  # without which a problem is refused
        first, *others = key.split("_")
        spellings = {key + key[-1], first + "".join(map(str.title, others))}
        if len(key) > 4:
            spellings.add(key[:-2] + key[-1] + key[-2])
        found += [(spelling, key) for spelling in spellings - {key}]
    return sorted(found)


@pytest.mark.parametrize(("spelling", "key"), misspellings())
def test_every_key_is_known_by_a_near_spelling(tmp_path: Path, spelling: str, key: str) -> None:
    (found,) = warnings(tmp_path, {"prompt": "p", spelling: "x"})
    assert f"{spelling!r}, which is not read" in found
    assert f"; {key!r} was probably meant" in found


@pytest.mark.parametrize(
    ("key", "meant"),
    [("output", "expected_output"), ("expected", "expected_output"), ("test_cases", "cases"), ("unit_tests", "tests")],
)
def test_names_that_other_tools_have_for_tests(tmp_path: Path, key: str, meant: str) -> None:
    (found,) = warnings(tmp_path, {**SUM, key: "5"})
    assert f"is not read, and {UNTESTED}; {meant!r} was probably meant; add --key {meant}={key}." in found


def test_a_language_by_another_name(tmp_path: Path) -> None:
    (found,) = warnings(tmp_path, {"prompt": "p", "lang": "python", "expected_output": "5"})
    assert found.endswith("the key 'lang', which is not read; 'language' was probably meant.")


@pytest.mark.parametrize(
    "record",
    [
        {**SUM, "expected_output": "5", "output": "what a model wrote"},
        {**SUM, "num_tests": 3, "test_type": "io", "is_test": "no", "input_format": "two numbers", "contest": "ICPC"},
        {**SUM, "expected_ouput": None},
        {**SUM, "source": "a book", "year": 1999, "url": "x", "hint": "y"},
        {"task_id": 5, "text": "Do it.", "test_list": ["assert f(1) == 1"], "seen": 1},
    ],
)
def test_other_keys_are_no_reason_to_warn(tmp_path: Path, record: dict[str, Any]) -> None:
    assert warnings(tmp_path, record) == ()


def test_a_runs_shortened_copy_of_its_problems_is_warned_of(tmp_path: Path) -> None:
    copy = tmp_path / "x.problems.jsonl"
    copy.write_text('{"id": "a", "prompt": "p", "language": "python", "tests": "assert f()"}\n')
    assert not load_problems(str(copy)).warnings
    (tmp_path / "x.run.json").write_text("{}")
    (warning,) = load_problems(str(copy)).warnings
    assert "shortened copy of its problems, so verdicts may be wrong" in warning
