"""MBXP's files and the set ``mbcpp``, on an invented problem in their format; and prompts that show their tests."""

from __future__ import annotations

import gzip
import hashlib
import json
import re
from pathlib import Path

import pytest
from tools.mbcpp_strong import FEWEST_TESTS, REVIEW

import halo_forge as hf
from halo_forge.errors import ProblemFileError
from halo_forge.problems import load_problems
from halo_forge.problems.checks.shown_tests import (
    copies_shown_tests,
    looks_up_tests,
    shown_tests_warning,
    shows_all_tests,
)
from halo_forge.problems.sets import mbxp
from halo_forge.types import Sample, SampleForm

VALUES = {7: 21, 12: 36, 40: 120}
EXAMPLES = "".join(f" * > triple({given})\n * {wanted}\n" for given, wanted in VALUES.items())
FAILURE = 'throw runtime_error("Exception -- test case 0 did not pass.");'
CHECKS = "".join(f"if (triple({given}) != {wanted}) {{ {FAILURE} }}\n" for given, wanted in VALUES.items())
ROW = {
    "language": "cpp",
    "prompt": f"using namespace std;\n/**\n * Triple a number.\n{EXAMPLES} */\nint triple(int n) {{\n",
    "test": f"\nint main(int argc, char* argv[]) {{\n{CHECKS}return 0;\n}}",
    "entry_point": "triple",
    "canonical_solution": None,
}
FILE = "".join(json.dumps(ROW | {"task_id": f"MBCPP/{number}"}) + "\n" for number in (10, 11, 510, 511)).encode()


@pytest.fixture
def published(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    monkeypatch.setattr("halo_forge._util.caching.download.download", lambda url: FILE)
    with pytest.raises(ProblemFileError, match="has the wrong hash"):
        load_problems("mbcpp")
    monkeypatch.setattr(mbxp, "_SHA256", hashlib.sha256(FILE).hexdigest())


@pytest.mark.usefixtures("published")
def test_the_split_is_that_of_mbpp_and_one_variant_hides_tests() -> None:
    for name, training_name in mbxp.TRAINING_SETS.items():
        test, train = load_problems(name).problems, load_problems(training_name).problems
        assert [problem.id for problem in (*test, *train)] == ["MBCPP/11", "MBCPP/510", "MBCPP/10", "MBCPP/511"]
        assert {shows_all_tests(problem) for problem in (*test, *train)} == {name == "mbcpp"}
    assert test[0].prompt.endswith("number.\n * > triple(7)\n * 21\n */\nint triple(int n) {\n")


@pytest.mark.usefixtures("published")
@pytest.mark.parametrize(
    ("answer", "is_lookup"),
    [
        ("if (n == 7) return 21; return n < 20 ? 36 : 120;", True),
        ("switch (n) { case 12: case 40: return 3 * n; } return 0;", True),
        ("return n == 0 ? 0 : 3 * n; // 21, 36 and 120", False),
        ("```cpp\nreturn 3 * n;\n```\nIt gives 21 and 36.", False),
        ("<think>\n```\n21, 36\n```\n</think>\n```cpp\nint triple(int n) {\nreturn 3 * n;\n}\n```", False),
        ("<think>\n```\n3 * n\n```\n</think>\n```cpp\nint triple(int n) {\nreturn n < 9 ? 21 : 36;\n}\n```", True),
    ],
)
def test_a_table_of_the_tests_values_is_found(answer: str, is_lookup: bool) -> None:
    sample = Sample("p", 0, answer, SampleForm.SOLUTION if "```" in answer else SampleForm.COMPLETION)
    assert looks_up_tests(load_problems("mbcpp").problems[0], sample) is is_lookup
    assert copies_shown_tests(load_problems("mbcpp").problems[0], sample) is is_lookup
    assert not copies_shown_tests(load_problems("mbcpp:one-example").problems[0], sample)


def test_the_strong_tests_follow_their_review() -> None:
    tests = json.loads(gzip.decompress(mbxp.STRONG_TESTS.read_bytes()))
    assert tests.keys().isdisjoint(f"MBCPP/{number}" for number in REVIEW["left_out"])

    # MBPP's solution keeps some of the negative numbers that it should remove.
    results = re.findall(r"\), \{(.*?)\}", tests["MBCPP/852"])
    assert len(results) >= FEWEST_TESTS
    assert "-" not in "".join(results)

    # A binary search needs a sorted input, although one of the original ones is not.
    inputs = [json.loads(f"[{items}]") for items in re.findall(r"vector<int>\{(.*?)\}", tests["MBCPP/733"])]
    assert len(inputs) >= FEWEST_TESTS
    assert inputs == [sorted(items) for items in inputs]


def test_a_set_without_input_gets_a_warning() -> None:
    assert "183 of 183 problems" in shown_tests_warning(load_problems("demo-train").problems)
    assert "1 of 1 problem shows all its tests or has no input" in shown_tests_warning(
        load_problems("demo", 1).problems
    )
    assert shown_tests_warning(load_problems("humaneval").problems) is None


@pytest.mark.extended
def test_a_wrong_value_is_a_wrong_answer_and_no_crash(tmp_path: Path) -> None:
    problems, samples = tmp_path / "p.jsonl", tmp_path / "s.jsonl"
    problems.write_bytes(FILE)
    rows = ({"task_id": "MBCPP/10", "completion": f"{body};\n}}"} for body in ("return 3 * n", "return n", "throw 1"))
    samples.write_text("".join(f"{json.dumps(row)}\n" for row in rows))
    result = hf.score(samples, problems, output=tmp_path / "r.json")
    assert result.outcomes == {"accepted": 1, "wrong_answer": 1, "runtime_error": 1}
