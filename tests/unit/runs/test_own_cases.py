"""Home-made cases mean what is written, their structure decides how they run, and every warning comes first."""

from __future__ import annotations

import json
import threading
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from halo_forge import Judge, rewards
from halo_forge.comparison.checks import _problem_differences
from halo_forge.problems import load_problems
from halo_forge.problems.checks.set_warnings import findings_in
from halo_forge.problems.ground_truth import ground_truth_of
from halo_forge.problems.rows import read_row
from halo_forge.problems.wire import WireProblem, to_wire
from halo_forge.rewards.row_warnings import RowWarnings
from halo_forge.runs.dry_run import dry_run
from halo_forge.solvers.naming import hint_for
from halo_forge.types import Language, Limits
from halo_forge.verifiers.python.harness import with_harness
from support.problems.commit_tasks import needs
from support.runs.running import Events, change_problems, passes, refusal, run, spec, write_answers, write_lines

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("folder")]

BOX = "class Box:\n    def __init__(s, n=0): s.n = n\n    def add(s, k): s.n += k\n    def get(s): return s.n\n"
STEPS, ARGUMENTS, RESULTS = ["Box", "add", "get"], [[1], [2], []], [None, None, 3]


@pytest.fixture(scope="module")
def judge() -> Iterator[Judge]:
    with Judge(workers=1) as opened:
        yield opened


def row(head: str, given: Any, expected: Any, key: str = "input", **keys: Any) -> dict[str, Any]:
    return {"id": "a", "prompt": f"Python: {head}", "test_cases": [{key: given, "expected": expected}], **keys}


def scores(judge: Judge, problem: Any, *answers: str) -> list[float | None]:
    return [verdict.score for verdict in judge.batch(answers, [problem] * len(answers))]


@pytest.mark.parametrize(
    ("problem", "right", "wrong"),
    [
        (row("f(x)", [{"101": 7}], 7, "args"), "x['101']", "x[101]"),
        (row("f(x: dict[int, int])", [{"101": 7}], 7, "args"), "x[101]", "x['101']"),
        (row("f(x)", [{"101": 7}], 7, "args", solution="def f(x): return x[101]"), "x[101]", "x['101']"),
        (row("f(x)", [[1, 2]], [2]), "x[1:]", "x[1]"),
        (row("f(x) -> int", [[1, 2]], [2]), "x[1]", "x[1:]"),
        (row("f(x)", [[1, 2]], [2], solution="def f(x): return x[1]"), "x[1]", "x[1:]"),
        (row("f(x: str)", "123", 3), "len(x)", "x % 10"),
        (row("f(x) -> str", "5", "101"), "f'{x:b}'", "101"),
        (row("f(x)", "(1, 2)", "{1, 2, 3}"), "set(x + (3,))", "set(x + [3])"),
        (row("f(x)", {"args": [3]}, 6), "x * 2", "x[0] * 2"),
        (row("f(x)", [1], None, "args"), "None", "0"),
    ],
)
def test_values_are_as_written_unless_the_row_shows_otherwise(
    judge: Judge, problem: Any, right: str, wrong: str
) -> None:
    assert scores(judge, problem, f"def f(x): return {right}", f"def f(x): return {wrong}") == [1, 0]


@pytest.mark.quick
@pytest.mark.parametrize(
    "case",
    [
        {"input": [STEPS, ARGUMENTS], "expected": RESULTS},
        {"input": {"values": ARGUMENTS, "calls": STEPS}, "output": RESULTS},
        {"input": f"{json.dumps(STEPS)}\n{ARGUMENTS}", "output": json.dumps(RESULTS)},
        {"operations": STEPS, "args": ARGUMENTS, "expected": RESULTS},
        {"input": [["Box", 1], ["add", 2], ["get"]], "expected": RESULTS},
    ],
)
@pytest.mark.parametrize("key", ["cases", "tests"])
def test_operations_run_on_a_class(judge: Judge, case: Any, key: str) -> None:
    problem = read_row({"prompt": "Une boîte.", key: [case]})
    assert scores(judge, problem, BOX, BOX.replace("+=", "=")) == [1, 0]
    assert "`Box`, `Box.add`, `Box.get`" in hint_for(problem)


@pytest.mark.parametrize("given", ["3", "f(3)", [3]])
def test_no_sentence_changes_the_reading(given: Any) -> None:
    sentences = ("", "No stdin/stdout.", "Read one line and print it.", "Écris un programme.", "Do not use Java.")
    problems = (read_row(row(f"f(n). {sentence}", given, 9, function_name="f")) for sentence in sentences)
    assert len({(one.tests, one.cases, len(one.other_readings)) for one in problems}) == 1


FUNCTION, PROGRAM = "def f(n): return n * n\n", "print(int(input()) ** 2)\n"
OPEN = row("f(n)", "3", "9", function_name="f")


@pytest.mark.parametrize(
    ("problem", "expected"),
    [
        (row("f(n)", "3", "9", "stdin", solution=FUNCTION), [0, 1]),
        (row("f(n)", [3], 9, "args"), [1, 0]),
        (OPEN | {"solution": FUNCTION}, [1, 0]),
        (OPEN | {"solution": PROGRAM}, [0, 1]),
        (OPEN, [1, 1]),
        (row("f(n)", "3", "9"), [1, 1]),
        (row("a function", "3", "9"), [0, 1]),
        (row("let f(n) = n * n, and print f(n)", "3", "9"), [0, 1]),
        (row("f(n) = n * n", 3, 9), [1, 1]),
        (row("f(n) = square(n)", 3, 9), [1, 1]),
        (row("f, where f(n) = n * n", "3", "9"), [1, 1]),
        (row("`f(n) = n * n`", "3", "9"), [1, 1]),
        (row("given f(0) = 0, f(n)", "3", "9"), [1, 1]),
        (row("f(n, 0) = 1 and f(n) = n * n", "3", "9"), [1, 1]),
        (row("f(0) = 0 and f(n) = f(n - 1) + 2n - 1", "3", "9"), [1, 1]),
        (row("let g(n) = n * n, and write f(n)", "3", "9"), [1, 1]),
    ],
)
def test_keys_decide_first_then_the_reference_and_then_the_answer(judge: Judge, problem: Any, expected: Any) -> None:
    assert scores(judge, problem, FUNCTION, PROGRAM, "def f(n): return n", "print(input())") == [*expected, 0, 0]


def test_servers_and_exported_rows_keep_both_readings(judge: Judge) -> None:
    problem = read_row(OPEN)
    sent = WireProblem.model_validate_json(json.dumps(to_wire(problem))).whole_problem()
    for copy in (sent, {"ground_truth": ground_truth_of(problem, Limits())}):
        assert scores(judge, copy, FUNCTION, PROGRAM, "print(input())") == [1, 1, 0]


@needs("node")
@pytest.mark.parametrize(
    ("keys", "answer", "score"),
    [
        ({"prompt": "f(n), like n * n in JavaScript.", "tests": "assert(f(3)==9)"}, f"```python\n{FUNCTION}```", 1),
        ({"prompt": "Affiche 9, en Python.", "expected_output": "9"}, "```python\nprint(9)\n```", 1),
        ({"prompt": "f(n), en Lua.", "tests": "assert(f(3) == 9)"}, "```lua\nfunction f(n) end\n```", 0),
    ],
)
def test_servers_and_exported_rows_keep_a_doubt_about_the_language(
    judge: Judge, keys: Any, answer: str, score: Any
) -> None:
    problem = read_row(keys)
    sent = WireProblem.model_validate_json(json.dumps(to_wire(problem))).whole_problem()
    exported = {"prompt": problem.prompt, "ground_truth": ground_truth_of(problem, Limits())}
    assert [scores(judge, copy, answer) for copy in (problem, sent, exported)] == [[score]] * 3


def test_a_helpers_source_is_no_part_of_a_hash() -> None:
    problem = read_row(row("f(n)", [3], 9, "args", entry_point="f"))
    suite = with_harness(problem)
    edited = replace(suite, tests=str(suite.tests).replace("import math", "import math  # edited"))
    assert edited.tests != suite.tests
    assert problem.hash == edited.hash == "f0d0f158dcfb3e44"  # as in version 1.5


@pytest.mark.parametrize("is_first", [True, False])
def test_a_run_with_only_one_reading_resumes_and_compares(monkeypatch: pytest.MonkeyPatch, is_first: bool) -> None:
    write_lines("p.jsonl", [OPEN])
    write_answers(a=[FUNCTION if is_first else PROGRAM])
    (problem,) = load_problems("p.jsonl").problems
    with monkeypatch.context() as earlier:
        change_problems(earlier, a=vars(problem.read_as(None if is_first else problem.other_readings[-1])))
        before, _ = run(samples=1)
    now, _ = run()
    assert passes(now) == {"a": (2, 2)}
    assert not list(_problem_differences([before, now]))

    write_lines("p.jsonl", [row("f(n)", "4", "16", function_name="f")])
    assert list(_problem_differences([before, run(fresh=True)[0]]))


@pytest.mark.parametrize(
    ("problem", "answer", "score"),
    [
        ({"prompt": "Affiche 9, en Python.", "expected_output": "9"}, "```python\nprint(9)\n```", 1),
        ({"prompt": "Port this Python code to C++.", "expected_output": "9"}, "```python\nprint(9)\n```", 0),
        ({"prompt": "f(n), en Lua.", "tests": "assert(f(3) == 9)"}, "```lua\nfunction f(n) end\n```", 0),
        ({"prompt": "f(n)", "test_code": "const x = f(3);\nassert.strictEqual(x, 9);"}, "const f = n => 9;", 1),
        ({"prompt": "Écris une fonction.", "language": "c"}, "int f(void) { return 9; }", 1),
        (OPEN | {"language": "c"}, "int f(int n) { return 9; }", 0),
        (row("", [3], 9, prompt="f(n), en Java."), "```java\nint f(int n) { return 9; }\n```", 0),
        (row("", [3], 9, prompt="f(n), as in Java.", solution=FUNCTION), "```java\nint f(int n) { return 9; }\n```", 0),
    ],
)
def test_a_doubt_that_only_prose_could_settle_leaves_no_answer_out(
    judge: Judge, problem: Any, answer: str, score: Any
) -> None:
    assert scores(judge, problem, answer) == [score]


@pytest.mark.parametrize(
    ("keys", "warning"),
    [
        ({"tests": "assert f(3) == 9", "extended": ["assert f(2) == 4"]}, "'extended', which is not read"),
        ({"test_cases": [{"input": [3], "output": [9]}]}, "taken as written"),
        ({"test_cases": [{"input": [n], "output": [n * n]} for n in range(4)]}, "either meaning"),
        ({"test_cases": [{"input": [3], "output": 9, "any_order": True}]}, "in the same order"),
    ],
)
def test_what_the_file_shows_is_said_first(
    keys: Any, warning: str, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch, judge: Judge
) -> None:
    write_lines("p.jsonl", [{"id": "a", "prompt": "Python: f(n)", **keys}])
    write_answers(a=[FUNCTION])
    dry_run(spec(), events := Events(), threading.Event())
    assert warning in " ".join(events.alarms)

    monkeypatch.setattr(rewards, "_row_warnings", RowWarnings())
    monkeypatch.setattr(rewards, "_shared_judge", lambda: judge)
    for prompt in ("Python: f(n)", "Python: f(m)"):
        rewards.code_reward([prompt], [FUNCTION], **{key: [value] for key, value in keys.items()})
    assert caplog.text.count(warning) == 1


@pytest.mark.parametrize(
    ("reference", "expected"), [(FUNCTION, [1, 0]), ("It is n times n.", [0, 1]), ("", [0, 1]), (9, [0, 1])]
)
def test_rewards_let_the_reference_decide_what_cases_mean(
    monkeypatch: pytest.MonkeyPatch, judge: Judge, reference: Any, expected: Any
) -> None:
    monkeypatch.setattr(rewards, "_shared_judge", lambda: judge)
    answers = [FUNCTION, "def f(n): return [n * n]"]
    truth = {"entry_point": "f", "test_cases": [{"input": [3], "output": [9]}]}
    keys = truth | {"solution": reference}

    assert rewards.code_reward(["f(n)"] * 2, answers, **{key: [value] * 2 for key, value in keys.items()}) == expected
    for label in ((keys,), (json.dumps(keys),), (truth, {"solution": reference})):
        assert [rewards.compute_score("squares", answer, *label) for answer in answers] == expected


def test_the_model_is_told_the_order_of_named_arguments() -> None:
    problem = read_row(row("subtract", {"a": 3, "b": 1}, 2, about={"functionName": "minus"}))
    assert "`minus(a, b)`" in hint_for(problem)


def test_tests_within_an_unread_object_are_pointed_out() -> None:
    write_lines("p.jsonl", [{"prompt": "Python: f()", "scoring": {"code": "assert f() == 1"}}])
    assert "--key tests=scoring.code" in str(load_problems("p.jsonl").caveats)


def test_examples_in_another_notation_are_no_tests(judge: Judge) -> None:
    problem = {
        "prompt": "?",
        "examples": [{"input": "n = 3", "output": "9"}],
        "testCases": [{"input": "3", "output": "9"}],
    }
    assert scores(judge, problem, PROGRAM) == [1]


def test_a_prompt_may_end_in_a_method_of_solution(judge: Judge) -> None:
    prompt = "class Solution:\n    def f(self, xs: List[int]):\n        "
    problem = {"task_id": "a", "prompt": prompt, "test": "assert Solution().f([3]) == 3"}
    assert scores(judge, problem, f"{prompt}return xs[0]", f"{prompt}return 0") == [1, 0]


def test_a_list_of_asserts_may_call_the_entry_point_candidate(judge: Judge) -> None:
    problem = {"prompt": "?", "entry_point": "f", "test_cases": ["assert candidate(n = 3) == 9"]}
    assert scores(judge, problem, FUNCTION, "def f(n): return n") == [1, 0]


@pytest.mark.parametrize(
    "problem",
    [
        row("", 3, 9, prompt="Square `n`."),
        row("", 3, 9, prompt="Let f(n) = n * n. Find f(n)."),
        row("", "[1, 2]", "2", prompt="Find max(a, b)."),
        row("", "[1, 2]", "2", prompt="Find max(a, b).", language="c"),
        row("", 3, 9, prompt="Find f(n).", solution=FUNCTION + "print(f(int(input())))"),
        row("", "3", "9", prompt="Square it.", starter_code="def solve():\n    pass"),
    ],
)
def test_a_variable_a_formula_or_a_helper_leaves_the_request_for_a_program(problem: Any) -> None:
    read = read_row(problem)
    assert "reads from standard input" in read.prompt
    assert not any(other.fault for other in read.other_readings)


def test_a_function_of_any_number_of_arguments_gets_no_list(judge: Judge) -> None:
    problem = row("def f(*xs):", [1, 2], 3)
    assert scores(judge, problem, "def f(*xs): return sum(xs)", "def f(xs): return sum(xs)") == [1, 0]


def test_a_row_of_apps_may_have_its_name_beside_the_tests(judge: Judge) -> None:
    problem = {"question": "Square it.", "fn_name": "f", "test_cases": {"inputs": [[3]], "outputs": [[9]]}}
    assert scores(judge, problem, FUNCTION) == [1]


def test_the_suggested_keys_unwrap_results() -> None:
    write_lines("p.jsonl", [{"id": "a", "prompt": "Python: f(n)", "test_cases": [{"input": [3], "output": [9]}]}])
    write_answers(a=[FUNCTION])
    assert passes(run(key=["cases=test_cases", "cases.expected=output.0"])[0]) == {"a": (2, 2)}


def test_a_comparison_that_keeps_a_function_from_being_called_is_pointed_out() -> None:
    write_lines("p.jsonl", [OPEN | {"comparison": "exact"}])
    write_answers(a=[FUNCTION])
    assert "--key comparison=" in str(load_problems("p.jsonl").caveats)
    assert passes(run(key=["comparison="])[0]) == {"a": (2, 2)}


def test_only_a_run_of_version_1_5_may_have_told_the_model_other_names() -> None:
    write_lines("p.jsonl", [row("subtract", {"a": 3, "b": 1}, 2, entry_point="f")])
    write_answers(a=["def f(a, b): return a - b"])
    samples = Path(run(samples=1)[0].path).with_suffix(".samples.jsonl")

    write_lines("p.jsonl", [row("subtract", {"b": 3, "a": 1}, 2, entry_point="f")])
    assert "the tested names" in refusal(run)

    write_lines(str(samples), [json.loads(samples.read_text()) | {"judge_revision": 15}])
    assert passes(run(rejudge=True)[0]) == {"a": (2, 2)}


@needs("node")
def test_tests_that_are_valid_in_two_languages_take_an_answer_in_either() -> None:
    write_lines("p.jsonl", [{"id": "a", "prompt": "Write f(n), like n * n in JavaScript.", "tests": "assert(f(3)==9)"}])
    write_answers(a=[f"```python\n{FUNCTION}```", "```js\nconst f = n => n * n\n```", "```python\nf = abs\n```"])
    assert passes(run(samples=3)[0]) == {"a": (3, 2)}


@needs("node")
def test_a_run_that_took_such_tests_for_python_resumes_and_compares(monkeypatch: pytest.MonkeyPatch) -> None:
    write_lines("p.jsonl", [{"id": "a", "prompt": "Write f(n), like n * n in JavaScript.", "tests": "assert(f(3)==9)"}])
    write_answers(a=[f"```python\n{FUNCTION}```"])
    with monkeypatch.context() as earlier:
        change_problems(earlier, a={"language": Language.PYTHON, "language_is_inferred": False})
        before, _ = run(samples=1)
    now, _ = run()
    assert passes(now) == {"a": (2, 2)}
    assert not list(_problem_differences([before, now]))


@pytest.mark.parametrize(
    ("problem", "expected"),
    [
        (row("f(x)", [{"1": [1]}], 7, "args"), [1, 1]),
        (row("f(x)", [{"1": [2], "7": []}], 7, "args"), [1, 1]),
        (row("f(x)", [{"1": [2]}], 7, "args"), [1, 0]),
        (row("f(x)", [{"1": [2]}], 7), [1, 1]),
        (row("f(x)", [{"1": [1]}], 7, solution="def f(x): return len(x) * 7"), [1, 1]),
        (row("f(x)", [{"1": [1]}], 7, solution="def f(x): return x['1'][0] * 7"), [1, 0]),
        (row("f(x)", [{"1": ["1"]}], 7), [1, 0]),
        (row("f(x: dict[str, list])", [{"1": [1]}], 7), [1, 0]),
    ],
)
def test_keys_of_digits_may_be_the_integers_that_json_lacks(judge: Judge, problem: Any, expected: Any) -> None:
    assert scores(judge, problem, *(f"def f(x): return x[{key!r}] and 7" for key in ("1", 1))) == expected


@pytest.mark.parametrize(
    ("head", "count", "score"),
    [("f(n)", 4, 1), ("f(n)", 3, 0), ("f(n) -> list", 4, 0), ("f(n: int | dict[str, int])", 4, 1)],
)
def test_many_results_of_one_item_may_be_wrapped(judge: Judge, head: str, count: int, score: int) -> None:
    problem = {"prompt": f"Python: {head}", "test_cases": [{"input": [n], "output": [n * n]} for n in range(count)]}
    assert scores(judge, problem, "def f(n): return [n * n]", FUNCTION, "def f(n): return n") == [1, score, 0]


def squares(count: int, head: str = "f(n)") -> list[dict[str, Any]]:
    return [row(head, [n], [n * n], id=str(n)) for n in range(2, 2 + count)]


@pytest.mark.parametrize(
    ("rows", "score"),
    [
        (squares(4), 1),
        ([*squares(3), row("f(n) -> int", [1], [1])], 1),
        (squares(3), 0),
        (squares(4, "f(n) -> list"), 0),
        ([*squares(4), row("f(n)", [1], [1, 1])], 1),
        ([*squares(4), *(row("f(n)", [1], 1, id=name) for name in "abcd")], 1),
        ([*squares(3), *(row("f(n)", [1], 1, id=name) for name in "bcde"), row("f(n)", [1], [1])], 0),
    ],
)
def test_a_whole_file_of_results_with_one_item_may_be_wrapped(judge: Judge, rows: Any, score: int) -> None:
    write_lines("p.jsonl", rows)
    (first,) = load_problems("p.jsonl", limit=1).problems
    assert scores(judge, first, "def f(n): return [n * n]", FUNCTION, "def f(n): return n") == [1, score, 0]


def test_a_run_that_needed_a_reference_for_wrapped_results_resumes(monkeypatch: pytest.MonkeyPatch) -> None:
    write_lines("p.jsonl", squares(4))
    write_answers(**{one["id"]: [FUNCTION, "def f(n): return n**2"] for one in squares(4)})
    with monkeypatch.context() as earlier:
        earlier.setattr("halo_forge.problems.cases.apps_notation.with_habits_of_file", tuple)
        assert set(passes(run(samples=1)[0]).values()) == {(1, 0)}

    assert set(passes(run()[0]).values()) == {(2, 2)}


def test_a_run_that_called_a_formula_resumes_and_is_judged_again(monkeypatch: pytest.MonkeyPatch) -> None:
    write_lines("p.jsonl", [row("let g(n) = n * n, and write f(n)", [3], 9)])
    write_answers(a=[FUNCTION])
    with monkeypatch.context() as earlier:
        earlier.setattr("halo_forge.problems.cases.signatures.shown_function", lambda cases: "g")
        earlier.setattr("halo_forge.problems.cases.signatures.is_from_prose", lambda function, cases: False)
        assert passes(run(samples=1)[0]) == {"a": (1, 0)}

    assert passes(run()[0]) == {"a": (2, 2)}


def test_answers_are_not_kept_if_the_user_names_a_function_that_the_prompt_lacks() -> None:
    write_lines("p.jsonl", [row("f(n)", [3], 9)])
    write_answers(a=[FUNCTION])
    run(samples=1)

    write_lines("p.jsonl", [row("f(n)", [3], 9, entry_point="square")])
    assert "the tested names" in refusal(run)


@pytest.mark.parametrize("reference", ["Read the input, and square it.", PROGRAM, "def solution(n): return n * n"])
def test_a_column_solution_that_is_not_the_function_changes_no_reward(
    monkeypatch: pytest.MonkeyPatch, judge: Judge, reference: str
) -> None:
    monkeypatch.setattr(rewards, "_shared_judge", lambda: judge)
    cases = [{"input": [3], "output": 9}]
    assert rewards.code_reward(["Python: f(n)"], [FUNCTION], test_cases=[cases], solution=[reference]) == [1]


def test_a_solution_in_prose_is_no_program(judge: Judge) -> None:
    assert scores(judge, row("f(n)", [3], 9, solution="Return the square of the input number."), FUNCTION) == [1]


@pytest.mark.parametrize(
    "prompt",
    [
        "F(0) = 0, F(1) = 1, F(n) = F(n-1) + F(n-2). Write a Python function f(n).",
        "Let `C(n) = n * n`. Write a Python function `f(n)`.",
        "Let g(n) = n / 2. Write a Python function f(n) that counts how often g applies.",
        "There is a sequence a(n) = 2 * a(n-1). Write a Python function f(n).",
        "Write a Python function f(n) without sorted(xs).",
        "Implement `f(n) = n / g(n)` in Python. You can compute g(n) with a loop.",
        "Implement f(x) = 2 x sin(x) in Python.",
        "In Python, f(n) = the number of k for which gcd(k, n) is 1.",
        "Write f(n) in Python. We need it for g(n) = n / f(n).",
        "In O(n log(n)) time, compute f(n) in Python.",
        "In O(sqrt(n)) time, compute f(n) in Python.",
        "def f(n):\n    # Use g(n).",
        "Write a Python function f(n) with a helper g(n).",
        "Write a Python function `lucas`, where f(0) = 2, f(1) = 1 and f(n) = f(n-1) + f(n-2).",
        "Given `n`, compute f(n) = f(n-1) + n as an `int` in Python.",
    ],
)
def test_the_hashed_function_is_no_formula(prompt: str) -> None:
    problem = read_row(row("", [3], 9, prompt=prompt))
    assert problem.calls is not None
    assert problem.calls.function == "f"
    assert not list(findings_in([problem]))


@pytest.mark.parametrize(
    ("prompt", "key"),
    [("Given `limit`, add.", "args"), ("Add in range(n).", "args"), ("Add.", "args"), ("Add, with half(n).", "input")],
)
def test_without_a_stated_name_the_outermost_function_is_called(judge: Judge, prompt: str, key: str) -> None:
    right = "def add(a, b): return half(a + b) * 2\ndef half(n): return n / 2\ndef show(n): print(add(n, n))\n"
    problem = read_row(row(prompt, [1, 3], 4, key))
    sent = WireProblem.model_validate_json(json.dumps(to_wire(problem))).whole_problem()
    for copy in (problem, sent, {"ground_truth": ground_truth_of(problem, Limits())}):
        assert scores(judge, copy, right, right.replace("* 2", "* 3")) == [1, 0]


@pytest.mark.parametrize(
    ("prompt", "outer", "score"),
    [
        ("Write evens(xs).", "def count(xs): return len(evens(xs))", 0),
        ("Write `evens(xs)`. Give only the solution.", "def solution(xs): return len(evens(xs))", 0),
        ("Use `evens(xs)` to write `count`.", "def count(xs): return len(evens(xs))", 1),
        ("Use a helper `evens(xs)`.", "def count(xs): return sum(len(evens([x])) for x in xs)", 1),
    ],
)
def test_a_wrapper_corrects_the_mentioned_function_only_on_request(
    judge: Judge, prompt: str, outer: str, score: int
) -> None:
    answer = f"def evens(xs): return [x for x in xs if x % 2 == 0]\n{outer}\n"
    assert scores(judge, row(prompt, [[1, 2]], 1, "args"), answer) == [score]


def test_a_program_is_judged_by_its_output_though_the_prompt_mentions_its_function(judge: Judge) -> None:
    assert scores(judge, row("print f(n) for n = 3", "", "9"), f"{FUNCTION}print(f(3))") == [1]
    assert scores(judge, row("read n, and print f(n)", "3", "9"), f"{FUNCTION}print(f(2))") == [0]


@pytest.mark.parametrize("given", ["3", "3\n"])
def test_a_requested_function_is_called_though_the_answer_prints_an_example(judge: Judge, given: str) -> None:
    answers = (f"{code}print(f(2))" for code in (FUNCTION, "def f(n): return n\n"))
    assert scores(judge, row("write a function f(n)", given, "9"), *answers) == [1, 0]


def test_a_program_for_a_recurrence_has_to_print_the_right_output(judge: Judge) -> None:
    problem = row("", 3, 9, prompt="f(0) = 0, f(n) = f(n-1) + 2n - 1. Read n in Python, and print f(n).")
    assert scores(judge, problem, PROGRAM, f"{FUNCTION}print('f =', f(int(input())))") == [1, 0]


@pytest.mark.parametrize(
    ("problem", "is_offered"),
    [
        (row("", "[1, 2]", "3", prompt="Sum the element(s)."), True),
        (row("", "3", "9", prompt="Square it.", function_name="solve"), True),
        (row("", "ab", "2", prompt="Count them.", function_name="solve"), True),
        (OPEN, False),
        (row("f(a, b)", [1, 2], 3), False),
    ],
)
def test_the_model_hears_of_standard_input_if_calls_are_a_guess(problem: Any, is_offered: bool) -> None:
    assert ("`, which the tests call with the input as arguments, or" in hint_for(read_row(problem))) == is_offered
