"""People's own files: the reading is shown and proved, ``--key`` corrects it, and a wrong one is never silent."""

from __future__ import annotations

import json
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from halo_forge.problems import load_problems
from halo_forge.problems.records.code_prompts import requested_unknown_language
from halo_forge.results.schema import Result
from support.runs.running import (
    RIGHT,
    WRONG,
    change_problems,
    passes,
    problem,
    refusal,
    run,
    write_answers,
    write_lines,
)

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("folder")]

ROW = {"n": 3, "meta": {"kind": "x"}, "ask": "Say ok.", "want": "ok", "gold": "echo ok"}
KEYS = {"id": "meta.kind+n", "prompt": "Bash:\\n{ask}", "expected_output": "want", "language": "bash"}
OPTIONAL = {"entry_point": "f", "tests": [{"input": [2], "output": 2}, {"input": [2, 3], "output": 6}]}


def kinds(result: Result) -> list[str]:
    return [caveat.kind for caveat in result.caveats]


def test_a_refusal_escapes_keys_that_cannot_be_printed() -> None:
    Path("p.jsonl").write_text(r'{"meta": {"\ud800": 1, "a\u001bb": 2}}')
    assert r"has the keys meta (\ud800, a\x1bb)" in refusal(run)


@pytest.mark.quick
def test_a_refusal_lists_the_keys_and_the_option_reads_them() -> None:
    write_lines("p.jsonl", [ROW])
    assert "has the keys n, meta (kind), ask, want, gold" in refusal(run)
    assert "--key solution: no row has 'glod'" in refusal(run, key=KEYS | {"solution": "glod"})
    assert "did you mean 'tests'" in refusal(run, key=["test=want"])
    assert load_problems("p.jsonl", key=KEYS).problems[0].prompt == "Bash:\nSay ok."

    write_answers(**{"x/3": [RIGHT, WRONG]})
    result, events = run(key=KEYS)
    assert passes(result) == {"x/3": (2, 1)}
    assert events.reading[0].endswith("tests: 'want' (standard input and output); reference: none")
    assert "--key solution=gold" in events.reading[1]


@pytest.mark.parametrize("indent", [None, 2])
@pytest.mark.parametrize(
    "content",
    [
        {"description": "Mine.", "language": "bash", "tests": [{"id": "a", "prompt": "p", "expected_output": "ok"}]},
        {"a": {"prompt": "p", "language": "bash", "expected_output": "ok"}},
        {"id": "a", "prompt": "p", "language": "bash", "expected_output": "ok", "hints": [{"prompt": "q"}]},
    ],
)
def test_a_file_may_be_one_object(content: dict[str, Any], indent: int | None) -> None:
    Path("p.json").write_text(json.dumps(content, indent=indent))
    assert [(one.id, one.prompt, one.language.value) for one in load_problems("p.json").problems] == [
        ("a", "p", "bash")
    ]


@pytest.mark.parametrize("key", ["cases", "test_cases"])
@pytest.mark.parametrize("task", ["Count the TreeNode objects.", "Sort it in-place.", "Implement the Heap class.", ""])
def test_cases_that_a_plain_call_cannot_express_get_a_warning(key: str, task: str) -> None:
    row = {"prompt": f"Use Python. {task}", "entry_point": "f", key: [{"args": [[1]], "expected": 1}]}
    write_lines("p.jsonl", [row])
    assert [one.kind for one in load_problems("p.jsonl").caveats] == ["plain_calls"] * bool(task)


@pytest.mark.parametrize(
    ("function", "row", "keys"),
    [
        ("f(a, b): return a - b", {"function_name": "f", "test_cases": [{"input": [5, 2], "expected": 3}]}, {}),
        ("f(a, b): return [a - b]", {"entry_point": "f", "cases": [{"args": {"b": 2, "a": 5}, "expected": [3]}]}, {}),
        ("f(xs): return sum(xs)", {"function_name": "f", "tests": [{"input": [1, 2], "output": 3}]}, {}),
        ("f(s): return s[::-1]", {"entry_point": "f", "cases": [{"input": "a 1", "expected": "1 a"}]}, {}),
        (
            "f(a, b): return None",
            {"head": "def f(a, b):", "io": [{"x": 1, "y": 2, "r": None}]},
            {"entry_point": "head", "cases": "io", "cases.args": "x+y", "cases.expected": "r"},
        ),
        ("f(s): return len(s)", {"entry_point": "f", "tests": [{"input": "hello", "output": "5"}]}, {}),
        ("f(s): return s[1:]", {"entry_point": "f", "tests": [{"input": "a5", "output": "5"}]}, {}),
        ("f(xs): return sum(xs)", {"entry_point": "f", "tests": [{"input": "xs = [1,2]", "output": "3"}]}, {}),
        ("f(s, k): return s * k", {"entry_point": "f", "tests": [{"input": 's = "a", k = 2', "output": "aa"}]}, {}),
        ("f(x, n=1): return x * n", OPTIONAL | {"prompt": "Write f(x). An optional argument is a factor."}, {}),
        ("f(x, n=1): return x * n", OPTIONAL | {"prompt": "Write f(x, n=int(1)). So f(x) is x."}, {}),
        ("f(x, n=1): return x * n", OPTIONAL | {"prompt": "Write f(x). Its factor n defaults to 1."}, {}),
        ("f(x, n=1): return x * n", OPTIONAL | {"prompt": "Write f(x). A second integer argument is a factor."}, {}),
        ("f(x, n=1): return x * n", OPTIONAL | {"prompt": "Write f(x), for any number of positional arguments."}, {}),
        ("f(x, n=1): return x * n", OPTIONAL | {"prompt": "Write f(x). It also accepts n."}, {}),
        ("f(x, n=4): return n * len(x) - 2", OPTIONAL | {"prompt": "Write f(x) for a list."}, {}),
        ("f(s): return repr(s)", {"entry_point": "f", "tests": [{"input": "a", "output": "'a'"}]}, {}),
        ("f(s): return s", {"entry_point": "f", "tests": [{"input": "a", "output": "'a'"}]}, {}),
        ("f(x): return 4 * len(x) - 2", OPTIONAL | {"prompt": "Write f(x). It also accepts negative numbers."}, {}),
        ("f(x): return 4 * len(x) - 2", OPTIONAL | {"prompt": "f(x) rates the number of items in its argument."}, {}),
        ("f(s): return s[1:]", {"entry_point": "f", "tests": [{"input": "v1.20", "output": "1.20"}]}, {}),
        ("f(s): return float(s[1:])", {"entry_point": "f", "tests": [{"input": "v1.20", "output": "1.20"}]}, {}),
        (
            "f(a, b): return a - b",
            {"prompt": "Write f. Do not use input().", "function_name": "f", "tests": [{"input": [5, 2], "output": 3}]},
            {},
        ),
        ("f(): return 1", {"checks": [{"code": "assert f() == 1"}]}, {"tests": "checks.*.code"}),
        ("f(): return 1", {"checks": [{"is": "f() == 1"}]}, {"tests": "checks.*.is"}),
        ("f(): return 1", {"io": [["1", 1], ["f()", 1]]}, {"tests": "assert {io.*.0} == {io.*.1}"}),
        ("f(): return 1", {"task_id": "a", "entry_point": "f", "test": "assert f() == 1"}, {}),
    ],
)
def test_a_functions_tests_are_calls(function: str, row: dict[str, Any], keys: dict[str, str]) -> None:
    write_lines("p.jsonl", [{"id": "a", "prompt": f"Write a Python function {function.partition(':')[0]}.", **row}])
    write_answers(a=[f"def {function}", "def f(*_): return 0"])
    assert passes(run(key=keys)[0]) == {"a": (2, 1)}


@pytest.mark.parametrize(
    ("prompt", "name", "case"),
    [
        ("Implement the function f(), which gets n with input().", "f", {"input": "3", "output": "9"}),
        ("Implement f(n), which returns n squared. Read n, and print f(n).", "f", {"input": "3", "output": "9"}),
        ("Write a program that outputs the square of n.", "f", {"input": "3", "output": 9}),
        ("Implement f. Don't forget to read n with input().", "f", {"input": "3", "output": "9"}),
        ("Implement f(), which squares n without using pow, reading n with input().", "f", {"input": "3", "output": 9}),
        ("Write a function f that reads n without a prompt and prints its square.", "f", {"input": "3", "output": "9"}),
        ("Without using pow, read n from stdin and print its square.", "f", {"input": 3, "output": 9}),
        ("Implement f(). Read n and print: the square of n.", "f", {"input": "3", "output": "9"}),
        ("Write a program that takes n and outputs its square.", "f", {"input": ["3"], "output": "9"}),
        ("Given n, print its square.", "f", {"input": "3", "output": 9}),
        ("Implement the square of n.", "f", {"input": "3\n", "output": "9\n"}),
        ("Implement the square of n.", "main", {"input": "3", "output": 9}),
        ("Implement f(n) in C.", "f", {"stdin": "3", "stdout": "9"}),
    ],
)
def test_a_program_keeps_its_standard_input_if_the_row_names_a_function(prompt: str, name: str, case: Any) -> None:
    write_lines("p.jsonl", [{"prompt": prompt, "function_name": name, "test_cases": [case]}])
    write_answers(**{"line-1": ["print(int(input()) ** 2)", "print(input())"]})
    assert passes(run()[0]) == {"line-1": (2, 1)}


@pytest.mark.parametrize(
    ("prompt", "given"),
    [
        ("Write f(s). Do not read from stdin.", "abc"),
        ("Write f(a, b), which takes two and outputs their sum.", [1, 2]),
        ("Write f(a, b), which returns the sum. Do not include example usage or input() calls.", [1, 2]),
        ("Write f(s), which returns the length. Avoid input().", "abc"),
    ],
)
def test_a_function_is_called_although_its_prompt_speaks_of_input_or_output(prompt: str, given: Any) -> None:
    write_lines("p.jsonl", [{"prompt": prompt, "function_name": "f", "test_cases": [{"input": given, "output": 3}]}])
    assert not load_problems("p.jsonl").problems[0].cases


def test_a_run_whose_lists_were_never_unpacked_resumes_and_is_judged_again(monkeypatch: pytest.MonkeyPatch) -> None:
    write_lines("p.jsonl", [{"id": "a", "prompt": "Write f(x) in Python. It also accepts n.", **OPTIONAL}])
    write_answers(a=["def f(x, n=1): return x * n"] * 2)
    calls = replace(load_problems("p.jsonl").problems[0].calls, longest_list=None)
    with monkeypatch.context() as earlier:
        change_problems(earlier, a={"calls": calls, "other_readings": ()})
        assert passes(run(samples=1)[0]) == {"a": (1, 0)}
    assert passes(run()[0]) == {"a": (2, 2)}


def test_each_expected_text_may_spell_a_value() -> None:
    results = {"error": "error", "None": None, "3": 3, "0.33333333": 1 / 3, "1.20": "1.20"}
    results |= {"[1,\n 2]": [1, 2], "1\n2": "1\n2", '"a,b"': '"a,b"'}
    cases = [{"input": f"is {text}", "output": text} for text in results]
    write_lines("p.jsonl", [{"id": "a", "prompt": "Write f(s) in Python.", "entry_point": "f", "tests": cases}])
    mistakes = ({}, {"0.33333333": 0.33}, {'"a,b"': "a,b"})
    write_answers(a=[f"def f(s): return {results | wrong}[s[3:]]" for wrong in mistakes])
    result, _ = run(samples=3)
    assert passes(result) == {"a": (3, 1)}
    assert "in_process" not in [caveat.kind for caveat in result.caveats]


@pytest.mark.parametrize("case", [{"input": "f(1)", "output": "1"}, {"args": [1], "expected": 1}])
def test_a_problem_with_cases_of_a_function_keeps_its_settings(case: dict[str, Any]) -> None:
    write_lines("p.jsonl", [{"prompt": "Write f(x).", "entry_point": "f", "cases": [case], "max_tokens": 77}])
    assert load_problems("p.jsonl").problems[0].sampling.max_tokens == 77


def test_the_word_args_in_a_cell_is_no_key() -> None:
    Path("p.csv").write_text('prompt,max_tokens,cases\nEcho.,77,"[{""input"": ""args"", ""output"": ""args""}]"\n')
    (read,) = load_problems("p.csv").problems
    assert (read.cases[0].stdin, read.language.value, read.sampling.max_tokens) == ("args", "cpp", 77)


def test_a_command_line_beside_standard_input_is_refused() -> None:
    write_lines("p.jsonl", [problem("a", cases=[{"args": ["x"], "stdin": "", "expected_output": "x"}])])
    assert "args" in refusal(run)


@pytest.mark.parametrize(
    ("prompt", "language"),
    [
        ("Write a short function in Ruby.", "Ruby"),
        ("In Perl, write a greeting.", "Perl"),
        ("Write a SQL query that counts the rows.", "SQL"),
        ("In SQL, LIKE matches patterns. Write a program that does so.", None),
        ("Implement a SQL query parser.", None),
        ("Write a program that works like the chomp function in Perl.", None),
    ],
)
def test_a_language_that_is_only_mentioned_is_not_requested(prompt: str, language: str | None) -> None:
    assert requested_unknown_language(prompt) == language


def test_programs_that_print_nothing_get_a_caveat() -> None:
    write_answers(a=["```bash\nf() { echo ok; }\n```"], b=["```ruby\nputs 'ok'\n```"])
    assert {"no_output", "other_language"} <= set(kinds(run()[0]))


def test_a_language_without_a_judge_is_not_the_models_failure() -> None:
    write_lines("p.jsonl", [problem("a", prompt="Write a Ruby program that says ok.", language=None)])
    assert "asks for Ruby" in refusal(run)


def test_a_result_without_tests_says_so() -> None:
    write_lines("p.jsonl", [problem("a", cases=None)])
    assert "only_compiled" in kinds(run()[0])


@pytest.mark.parametrize(
    ("line", "keys"),
    [
        ({"doc": {"task_id": "a"}, "resps": [["?"]], "filtered_resps": [[RIGHT, WRONG]]}, {}),
        ({"about": {"name": "a"}, "replies": [RIGHT, WRONG]}, {"id": "about.name", "answer": "replies"}),
    ],
)
def test_other_tools_samples_are_read(line: dict[str, Any], keys: dict[str, str]) -> None:
    write_lines("s.jsonl", [line])
    assert passes(run(samples_file="s.jsonl", key=keys)[0]) == {"a": (2, 1)}


def test_samples_of_unknown_problems_are_skipped_and_counted_on_request() -> None:
    write_lines("s.jsonl", [{"id": name, "solution": RIGHT} for name in ("a", "gone", "gone")])
    for _ in range(2):  # also when the run is resumed
        assert "--skip-unknown" in refusal(run, samples_file="s.jsonl")
        result, _ = run(samples_file="s.jsonl", skip_unknown=True)
        assert (result.passed, result.caveats[0].kind, result.caveats[0].samples) == (1, "unknown_problems", 2)
