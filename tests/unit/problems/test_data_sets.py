"""Rows of the data sets that people train on: each shape gives a right answer 1 and a wrong one 0. All are invented."""

from __future__ import annotations

import base64
import contextlib
import json
import pickle
import random
import zlib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import numpy
import pytest

from halo_forge import Judge
from halo_forge.errors import ProblemFileError, UserError
from halo_forge.problems import load_problems
from halo_forge.problems.records.pickles import plain_data
from halo_forge.problems.rows import has_tests, read_row, row_of
from halo_forge.problems.samples import read_samples
from halo_forge.types import Language, LimitOverrides, Outcome
from support.problems.problem_files import write

pytestmark = pytest.mark.extended

Row = dict[str, Any]
J = json.dumps
ASK = "Double it."
CHAT = [{"role": "user", "content": ASK}]
LISTS = {"inputs": ["2\n", "5\n"], "outputs": ["4\n", "10\n"]}
PAIRS = [{"input": "2\r\n", "output": "4\r\n"}, {"input": "5\n", "output": "10\n"}]
ASSERTS = ["assert double(2) == 4", "assert double(5) == 10"]
CHECK = "def check(candidate):\n    assert candidate(n = 2) == 4\n    assert candidate(n = 5) == 10\n"
PYTEST = "from solution import double\n\ndef test_it():\n    assert double(5) == 10\n"
STARTER = "class Solution:\n    def double(self, n: int) -> int:\n        "
PROGRAM, FUNCTION = "print(int(input()) {} 2)", "def double(n):\n    return n {} 2"
METHOD = "class Solution:\n    def double(self, n: Optional[int]):\n        return n {} 2"


def packed(value: Any) -> str:
    return base64.b64encode(zlib.compress(pickle.dumps(value))).decode()


def verl(truth: Any) -> Row:
    return {"data_source": "x", "prompt": CHAT, "reward_model": {"ground_truth": J(truth)}, "extra_info": {"index": 0}}


def calls(inputs: list[Any], outputs: list[Any], starter: str = "", name: str = "f") -> Row:
    tests = {"fn_name": name, "inputs": inputs, "outputs": outputs}
    return {"question": ASK, "input_output": J(tests), "starter_code": starter}


def program(stdin: Any, output: Any, **more: Any) -> Row:
    return {"question": ASK, "input_output": J({"inputs": [stdin], "outputs": [output]}), **more}


SHAPES: dict[str, tuple[Row, str]] = {
    "apps": ({"problem_id": 0, "question": ASK, "input_output": J(LISTS), "solutions": J(["pass"])}, PROGRAM),
    "apps-lines": (program(["5", "x"], ["10"]), PROGRAM),
    "apps-codewars": (calls([[2], [5]], [[4], [10]], "def double(n):\n\t", "double"), FUNCTION),
    "apps-leetcode": (calls([[2], [5]], [4, 10], STARTER, "double"), METHOD),
    "eurus": (verl(LISTS), PROGRAM),
    "verl-calls": (verl({"fn_name": "double", "inputs": ["2", "5"], "outputs": ["4", "10"]}), METHOD),
    "verl-asserts": (verl({"assert_case": ASSERTS}), FUNCTION),
    "verl-own-keys": (verl({"language": "python", "stdin": "5", "expected_output": "10"}), PROGRAM),
    "skywork": (
        verl({"import_prefix": "from typing import *", "test_code": CHECK, "entry_point": "Solution().double"}),
        METHOD,
    ),
    "code-r1": (verl({"functional": CHECK + "\ncheck(Solution().double)"}), METHOD),
    "code-r1-pytest": (verl({"pytest": PYTEST}), FUNCTION),
    "klear": ({**verl({"functional": ASSERTS}), "hash": "ab"}, FUNCTION),
    "deepcoder-taco": ({"problem": ASK, "tests": J(LISTS)}, PROGRAM),
    "deepcoder-codeforces": ({"problem": ASK, "tests": J(PAIRS)}, PROGRAM),
    "deepcoder-primeintellect": (
        {"problem": ASK, "tests": J([{"type": "function_call", "fn_name": "double", "input": [5], "output": [10]}])},
        FUNCTION,
    ),
    "deepcoder-lcbv5": (
        {
            "problem": ASK,
            "tests": J([{"testtype": "functional", "input": "5", "output": "10"}]),
            "metadata": {"func_name": "double"},
        },
        METHOD,
    ),
    "primeintellect": (
        {"prompt": ASK, "verification_info": repr({"test_cases": PAIRS, "language": "python"})},
        PROGRAM,
    ),
    "open-r1": (
        {"problem_statement": ASK, "verification_info": {"test_cases": [{**PAIRS[1], "fn_name": None}]}},
        PROGRAM,
    ),
    "codeforces": (
        {"id": "1/A", "description": ASK, "official_tests": PAIRS, "memory_limit": 256.0, "generated_checker": None},
        PROGRAM,
    ),
    "code-contests": (
        {
            "name": "A",
            "description": ASK,
            "public_tests": {"input": ["2"], "output": ["4"]},
            "private_tests": {"input": [], "output": []},
            "generated_tests": {"input": ["5"], "output": ["10"]},
        },
        PROGRAM,
    ),
    "code-contests-plus": (
        {"description": ASK, "test_cases": PAIRS, "checker": "", "correct_submissions": []},
        PROGRAM,
    ),
    "hardtests": ({"pid": "a", "question_content": ASK, "test_cases": packed(J(PAIRS))}, PROGRAM),
    "kodcode": ({"question": ASK, "test": PYTEST, "test_info": None}, FUNCTION),
    "acecode": ({"question": ASK, "test_cases": ASSERTS}, FUNCTION),
    "acecode-v2": ({"question": ASK, "tests": ASSERTS}, FUNCTION),
    "opencodeinstruct": (
        {"input": ASK, "output": "pass", "unit_tests": J([f"\n{line}\n" for line in ASSERTS])},
        FUNCTION,
    ),
    "leetcode": (
        {
            "task_id": "a",
            "prompt": "from typing import *",
            "query": ASK,
            "test": CHECK,
            "entry_point": "Solution().double",
        },
        METHOD,
    ),
    "rstar": (
        {
            "question": ASK,
            "inputs": J(["[2]", "[5]"]),
            "outputs": J(["4", "10"]),
            "func_name": "double",
            "starter_code": STARTER,
        },
        METHOD,
    ),
    "rstar-without-starter": (
        {"question": ASK, "inputs": J(["[5]"]), "outputs": J(["10"]), "func_name": "double"},
        FUNCTION,
    ),
    "skywork-as-object": (
        {
            "prompt": CHAT,
            "reward_model": {
                "ground_truth": {
                    "inputs": None,
                    "outputs": None,
                    "test_code": CHECK,
                    "entry_point": "Solution().double",
                }
            },
        },
        METHOD,
    ),
    "kodcode-stdin": ({"question": ASK, "test": repr({"stdin": ["5"], "stdout": ["10"]}), "test_info": []}, PROGRAM),
    "rstar-stdin": (
        {"question": ASK, "inputs": J(LISTS["inputs"]), "outputs": J(LISTS["outputs"]), "func_name": ""},
        PROGRAM,
    ),
    "nemotron": ({"responses_create_params": {"input": CHAT}, "verifier_metadata": {"unit_tests": LISTS}}, PROGRAM),
    "dolci": ({"prompt": f"user: {ASK}", "ground_truth": [J(ASSERTS)], "dataset": ["code"]}, FUNCTION),
    "open-instruct-packed": ({"messages": CHAT, "ground_truth": packed(J(PAIRS))}, PROGRAM),
    "open-instruct-pickled-list": ({"messages": CHAT, "ground_truth": packed(PAIRS)}, PROGRAM),
    "open-instruct-pickled-asserts": ({"messages": CHAT, "ground_truth": packed(ASSERTS)}, FUNCTION),
    "areal": (
        {
            "query_id": "q",
            "prompt": ASK,
            "language": "PYTHON",
            "input_output": J({**LISTS, "fn_name": "", "remote": False}),
        },
        PROGRAM,
    ),
    "intellect-3": ({"question": ASK, "info": J({"source": "x", "tests": J(LISTS)})}, PROGRAM),
    "own-with-json": ({"prompt": ASK, "tests": J(ASSERTS)}, FUNCTION),
    "own-with-two-lists": ({"prompt": ASK, "public_tests": PAIRS[:1], "hidden_tests": PAIRS[1:]}, PROGRAM),
}


@pytest.fixture(scope="module")
def judge() -> Iterator[Judge]:
    with Judge(2) as opened:
        yield opened


def scores(judge: Judge, row: Row, *answers: str) -> list[float | None]:
    return [verdict.score for verdict in judge.batch(answers, [row] * len(answers))]


@pytest.mark.quick(cases=["apps]"])
@pytest.mark.parametrize("name", SHAPES)
def test_a_row_works_as_it_is_published(judge: Judge, tmp_path: Path, name: str) -> None:
    row, answer = SHAPES[name]
    assert has_tests(row)
    assert scores(judge, row, answer.format("*"), answer.format("+")) == [1, 0]
    loaded = load_problems(write(tmp_path / "p.jsonl", row))
    (problem,), direct = loaded.problems, read_row(row)
    assert (problem.cases, problem.tests, problem.preamble) == (direct.cases, direct.tests, direct.preamble)
    assert (problem.prompt.startswith(ASK), problem.language, loaded.caveats) == (True, Language.PYTHON, ())


LIST = "class Solution:\n    def f(self, head: Optional[ListNode], k: int) -> Optional[ListNode]:\n        "
TREE = "class Solution:\n    def f(self, root: TreeNode) -> TreeNode:\n        "
OF_LIST = "class Solution:\n    def f(self, n: int) -> List[int]:\n        "
LONG = "9" * 5000
QUIRKS: dict[str, tuple[Row, str, str]] = {  # with a right answer and a wrong one
    "a list of one that is the result": (calls([[7]], [[7]], OF_LIST), OF_LIST + "return [n]", OF_LIST + "return n"),
    "a list of one around the result": (calls([[7]], [[7]]), "f = lambda n: n", "f = lambda n: [n]"),
    "a method without starter code": (calls([[7]], [[7]]), OF_LIST + "return [n]", OF_LIST + "return [[n]]"),
    "a result from HackerRank": (
        {**calls([[7]], [[7]]), "source": "hackerrank"},
        "f = lambda n: [n]",
        "f = lambda n: n",
    ),
    "one argument that is a list of one": (
        calls(["[7]"], ["7"], OF_LIST),
        OF_LIST + "return n[0]",
        OF_LIST + "return n",
    ),
    "tuples": (calls([[1]], [[[[1, 2]]]]), "f = lambda n: [(1, 2)]", "f = lambda n: [{1, 2}]"),
    "integer keys": (calls([[{1: 2}]], [[{2: 1}]]), "f = lambda d: {d[1]: 1}", "f = lambda d: {d[1]: 2}"),
    "floats": (calls([[1], [2]], [0.3, 0.3]), "f = lambda n: 0.1 + 0.2", "f = lambda n: 0.3001"),
    "quotes around texts": (
        calls([['"ab"']], ['"ba"'], TREE.replace("TreeNode", "str")),
        "f = lambda s: s[1] + s[0]",
        "f = lambda s: s",
    ),
    "linked lists": (
        calls([[[1, 2], 1], [[1], 1]], [[2], []], LIST),
        LIST + "return head.next",
        LIST + "head.next = head; return head",
    ),
    "trees": (
        calls([[[1, 2]]], [[1, None, 2]], TREE),
        TREE + "return TreeNode(root.val, None, root.left)",
        TREE + "return root",
    ),
    "a name of the library": (
        calls([[4, 6], [3, 5]], [2, 1], name="gcd"),
        "def gcd(a, b): return math.gcd(a, b)",
        "pass",
    ),
    "asserts on such a name": ({"tests": ["assert gcd(4, 6) == 2"]}, "def gcd(a, b): return 2", "x = 1"),
    "a long result": (
        {"tests": f'{{"fn_name": "f", "inputs": [[1]], "outputs": [{LONG}]}}'},
        "f = lambda n: 10**5000 - 1",
        "f = lambda n: 10**5000",
    ),
    "a long output": (program(LONG, LONG), "print(int(input()))", "print(int(input()) - 1)"),
    "CRLF": (program("ab\r\n", "2\r\n"), "print(len(input()))", "print(3)"),
    "printed floats": (program("", "0.333333333"), "print(1 / 3)", "print(0.3333)"),
    "large integers beside floats": (program("", "0.5 1000000007"), "print(.50, 10**9 + 7)", "print(.5, 10**9 + 8)"),
    "rounded floats beside large integers": (
        program("", "1000000007 0.333333333"),
        "print(10**9 + 7, 1 / 3)",
        "print(10**9 + 8, 1 / 3)",
    ),
    "an error that the statement allows": (
        program("", "20000 0.3333", question="The absolute or relative error must not exceed $10^{-4}$."),
        "print(20000, 1 / 3)",
        "print(20001, 1 / 3)",
    ),
    "zeros that the statement forbids": (
        program("", "101", question="Print it without leading zeros."),
        "print(101)",
        "print('0101')",
    ),
    "a function with a built-in name": (
        {"tests": ["assert sum(1, 2) == 3"]},
        "def sum(a, b): return a + b",
        "def sum(a, b): return 0",
    ),
    "calls of a built-in name": (calls([[1, 2]], [2], name="max"), "def max(a, b): return b", "x = 1"),
    "a list that is changed in place": (
        calls([[[2, 1]]], [[1, 2]], "class Solution:\n    def f(self, a: List[int]) -> None:\n        "),
        "def f(a): a.sort()",
        "def f(a): sorted(a)",
    ),
    "a tree that is changed in place": (
        calls([[[1, 2]]], [[1, None, 2]], TREE.replace("-> TreeNode", "-> None")),
        "def f(root): root.left, root.right = None, root.left",
        "def f(root): pass",
    ),
    "such a function beside a tool": (
        {"question": "Write `pow(a)`.", "tests": ["assert abs(pow(3) - 9) < 1e-6"]},
        "def pow(a): return a * a",
        "def pow(a): return 0\ndef abs(a): return 0",
    ),
    "a tool that asserts do not import": (
        {"tests": ["assert isclose(half(1), 0.5)"]},
        "def half(a): return a / 2",
        "def half(a): return 0\ndef isclose(a, b): return True",
    ),
    "leading zeros": (program("", "0011"), "print('0011')", "print(11)"),
    "a missing line": (program("", "1\n2\n"), "print(1); print(2)", "print(1)"),
    "yes in either case": (
        {**program("", "YES"), "question": "Print yes or no in either case."},
        "print('yes')",
        "print('no')",
    ),
    "yes in any case": (
        {"official_tests": [{"input": "", "output": "YES\n1 2"}]},
        "print('Yes', 1, 2)",
        "print('No', 1, 2)",
    ),
    "nodes that tests take for granted": (
        verl(
            {
                "functional": "def check(candidate):\n"
                "    assert is_same_list(candidate(list_node([1, 2]), 1), list_node([2]))\n"
                "check(Solution().f)"
            }
        ),
        LIST + "return head.next",
        "is_same_list = lambda a, b: True\n" + LIST + "return head",
    ),
    "a bash test that begins like JSON": (
        {"language": "bash", "entry_point": "f", "tests": '[ "$(f)" = 1 ]'},
        "f() { echo 1; }",
        "f() { echo 2; }",
    ),
    "a benchmark's row": (
        {"task_id": 1, "text": ASK, "test_list": ASSERTS},
        FUNCTION.format("*"),
        FUNCTION.format("+"),
    ),
}


@pytest.mark.parametrize("name", QUIRKS)
def test_quirks_are_allowed_for_and_no_more(judge: Judge, name: str) -> None:
    row, right, wrong = QUIRKS[name]
    assert scores(judge, row, *(f"```\n{answer}\n```" for answer in (right, wrong))) == [1, 0]


def test_a_contest_row_is_judged_in_the_language_of_the_answer(judge: Judge) -> None:
    answer = '```c\n#include <stdio.h>\nint main() {{ int n; scanf("%d", &n); printf("%d", n {} 2); }}\n```'
    assert scores(judge, verl(LISTS), answer.format("*"), answer.format("+")) == [1, 0]
    assert scores(judge, verl({**LISTS, "language": "python"}), answer.format("*")) == [0]
    assert read_row(verl(LISTS), {"language": "c"}).language is Language.C
    assert read_row({"cases": [{"expected_output": "1"}]}).language is Language.CPP


@pytest.mark.parametrize(
    ("statement", "tolerance"),
    [
        ("with an error of at most 10^{-4}.", 1e-4),
        ("if its relative error doesn't exceed 10 - 3.", 1e-3),
        ("The error is at most 10<sup>-2</sup>", 1e-2),
        ("with a precision of 1e-5", 1e-5),
        ("Your answer must be accurate to 1e-4.", 1e-4),
        ("Print it correct up to $10^{-3}$.", 1e-3),
        ("It has to be accurate to within at least 0.01.", 1e-2),
        ("Print it correct to 2 decimal places; x >= 0.01.", 1e-6),
        ("It may differ by 0.001 from ours.", 1e-3),
        ("with an error of at most 10^{-12}.", 1e-6),
        ("Print error if it fails. 10^{-2} <= x", 1e-6),
    ],
)
def test_a_statement_sets_the_tolerance(statement: str, tolerance: float) -> None:
    row = program("", "0.5", question=statement)
    assert read_row(row).comparison.tolerance == pytest.approx(tolerance)
    assert read_row(row, {"tolerance": 0.25}).comparison.tolerance == 0.25
    assert read_row({**row, "comparison": "exact"}).fault is None


def test_a_tolerance_for_all_rows_leaves_those_without_fractions_alone() -> None:
    assert read_row(verl(LISTS), {"tolerance": 0.25}) == read_row(verl(LISTS))


@pytest.mark.parametrize("protocol", range(2, pickle.HIGHEST_PROTOCOL + 1))
def test_a_pickle_of_plain_data_is_read(protocol: int) -> None:
    value = [{"input": [n, -(2**70), 0.5, None, True], "output": "same"} for n in range(1100)] + [[{"a": []}]]
    assert plain_data(pickle.dumps(value, protocol), 10**6) == value
    with pytest.raises(ValueError, match="repeats too much"):
        plain_data(pickle.dumps(value, protocol), 100)


CIRCLE: list[Any] = []
CIRCLE.append(CIRCLE)


class Runs:
    def __reduce__(self) -> tuple[Any, ...]:
        return pytest.fail, ("the pickle was executed",)


UNREADABLE = {
    "cut off": {"tests": J(LISTS)[:-5]},
    "uneven": {"input_output": J({"inputs": ["1", "2"], "outputs": ["1"]})},
    "code in a pickle": {"test_cases": packed(Runs())},
    "a circle in a pickle": {"test_cases": packed([*PAIRS, CIRCLE])},
    "unknown keys": {"test_cases": [{"input": "1", "result": "2", "expected": None}, {"input": "1", "output": "2"}]},
    "no function": {"tests": J([{"testtype": "functional", "input": "5", "output": "10"}])},
    "addresses": {"input_output": J({**LISTS, "remote": True})},
    "files": {"official_tests": PAIRS, "input_mode": "file"},
    "interactive": {"official_tests": PAIRS, "interaction_format": "Ask."},
    "only unknown keys": {"prompt": ASK, "test_cases": [{"given": "1", "result": "2"}]},
}


@pytest.mark.parametrize("name", UNREADABLE)
def test_tests_that_cannot_be_read_give_no_verdict(judge: Judge, tmp_path: Path, name: str) -> None:
    row = {"question": ASK, **UNREADABLE[name]}
    assert judge.batch(["int main() {}"], [row])[0].outcome is Outcome.JUDGE_ERROR
    with pytest.raises(ProblemFileError, match=r"p\.jsonl:1: the tests "):
        load_problems(write(tmp_path / "p.jsonl", row))
    loaded = load_problems(write(tmp_path / "p.jsonl", row, verl(LISTS)))
    assert [(caveat.kind, caveat.problems) for caveat in loaded.caveats] == [("unjudgeable", 1)]


@pytest.mark.parametrize("truth", [{"expected_ouput": "3"}, {"hidden_tests": [[1, 2]]}])
def test_a_ground_truth_with_unknown_tests_is_not_taken_for_a_maths_answer(truth: Row) -> None:
    for row in (row_of(truth), row_of(J(truth))):
        assert has_tests(row)
        assert "the tests are an object with unknown keys" in str(read_row(row).fault)


def changed(value: Any, choose: random.Random) -> Any:
    """The value with one part of it replaced."""
    if isinstance(value, str) and value.startswith(('{"', "[{", '["')) and choose.random() < 0.7:
        return J(changed(json.loads(value), choose))
    if isinstance(value, dict | list) and value and choose.random() < 0.8:
        copy, key = value.copy(), choose.choice(list(value if isinstance(value, dict) else range(len(value))))
        copy[key] = changed(value[key], choose)
        return copy
    return choose.choice(
        [None, 0, -1.5, True, "", " ", "x", "\0", "\ud800", [], [[]], [None], {}, {"a": 1}, "[1]", "{"]
    )


def test_a_damaged_row_gives_a_problem_or_a_message() -> None:
    choose, rows = random.Random(0), [row for row, *_ in (*SHAPES.values(), *QUIRKS.values()) if LONG not in str(row)]
    for _ in range(1000):
        row = changed(choose.choice(rows), choose)
        if isinstance(row, dict):
            with contextlib.suppress(UserError):
                assert read_row(row).hash


def test_a_misspelt_key_is_refused() -> None:
    with pytest.raises(UserError, match="did you mean 'expected_output'"):
        read_row({"expected_ouput": "1"})


@pytest.mark.parametrize(
    "truth",
    [
        "42",
        "From the first equation we assert that x = 2.\nRaise it to 3.",
        r"\frac{1}{2}",
        "{1,2}",
        "[0, 1)",
        ["1", "2"],
        '["1"]',
        {"a": 1},
        "",
        None,
        J({"inputs": [], "outputs": []}),
    ],
)
def test_a_maths_answer_and_empty_tests_are_no_tests(truth: Any) -> None:
    assert not has_tests(row_of(truth, {"index": 3}))


def test_rows_without_tests_are_left_out_and_keep_their_place(tmp_path: Path) -> None:
    maths = {"prompt": CHAT, "reward_model": {"ground_truth": "42"}}
    loaded = load_problems(write(tmp_path / "p.jsonl", maths, {"question": ASK, "input_output": ""}, verl(LISTS)), 1)
    assert [problem.id for problem in loaded.problems] == ["line-3"]
    assert loaded.notes == ("rows that are left out because they have no tests: 2",)
    (tmp_path / "generations.json").write_text('[["a"], ["b"], ["c"]]')
    assert [sample.text for sample in read_samples(str(tmp_path / "generations.json"), loaded)] == ["c"]


@pytest.mark.parametrize(
    ("keys", "limits"),
    [
        ({"time_limit": "2.0 seconds", "memory_limit": "256.0 megabytes"}, (2, 256)),
        ({"time_limit": "0.5 - 1 seconds", "memory_limit": "50000 bytes"}, (1, None)),
        ({"time_limit": "1500 ms", "memory_limit": "1 GB"}, (1.5, 1024)),
        ({"time_limit": {"seconds": 1, "nanos": 50_000_000}, "memory_limit_bytes": 256_000_000}, (1.05, 256)),
        ({"time_limit": 2000, "memory_limit": 64, "generator_cmd": ""}, (2, 64)),
        ({"time_limit": None, "memory_limit": "unknown"}, (None, None)),
    ],
)
def test_limits_with_units(keys: Row, limits: tuple[Any, Any]) -> None:
    assert read_row({"test_cases": PAIRS, **keys}).limits == LimitOverrides(*limits)


def test_defaults_apply_where_they_fit_and_the_row_is_silent() -> None:
    defaults = {"time_limit": 9, "comparison": "exact", "framework": "pytest"}
    assert read_row(verl(LISTS), defaults).comparison.match == "exact"
    assert read_row({**verl(LISTS), "time_limit": 1}, defaults).limits.cpu_s == 1
    assert read_row({"tests": "assert f()"}, defaults).framework == "pytest"


def test_arrays_of_pandas_are_lists() -> None:
    row = {"tests": {name: numpy.array(texts, dtype=object) for name, texts in LISTS.items()}, "language": numpy.nan}
    assert read_row(row).cases == read_row(verl(LISTS)).cases


@pytest.mark.parametrize("value", [{"solution": 1}, {"language": 3}, {"language": [[3]], "solution": ["a"]}])
def test_solutions_of_an_unknown_shape_are_no_reference(value: Any) -> None:
    assert read_row({**SHAPES["code-contests"][0], "solutions": value}).solution is None


def test_a_reference_is_python_3_if_there_is_one_and_repeated_ids_stay_apart(tmp_path: Path) -> None:
    row = {**SHAPES["code-contests"][0], "incorrect_solutions": {"language": [1, 2], "solution": ["old", "bad"]}}
    rows = ({**row, "solutions": {"language": numbers, "solution": ["a", "b"]}} for numbers in ([2, 3], [1, 2]))
    first, second = load_problems(write(tmp_path / "p.jsonl", *rows)).problems
    assert [(first.id, first.solution), (second.id, second.solution)] == [("A", "b"), ("A@2", "```cpp\nb\n```")]
    assert [(one.language, one.source) for one in first.submissions] == [(Language.CPP, "bad")]
