"""Problem files as people write them: without a language, a function's name or an id, and with other line ends."""

from __future__ import annotations

import json
import threading
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

import halo_forge as hf
from halo_forge.comparison import Leaderboard
from halo_forge.data.from_repo.build import make_set
from halo_forge.data.from_repo.spec import FromRepoSpec
from halo_forge.errors import Cancelled, ToolchainError, stop_if_cancelled
from halo_forge.models.base import SamplingSettings
from halo_forge.problems import load_problems
from halo_forge.problems.rows import read_row
from halo_forge.report.content.plan_text import brief_lines, full_text
from halo_forge.runs.merge import merge
from halo_forge.runs.resuming.identity import problem_hashes
from halo_forge.solvers.prompts import chat_messages, completion_text
from halo_forge.training.raft.execute import _checked_problems, _choose_problems
from halo_forge.training.spec import FullSpec, RaftSpec
from halo_forge.types import Language, Problem
from halo_forge.types.events import Note, ignore
from halo_forge.types.plan import DryRun
from support.runs.running import read_json, read_lines, run, write_answers, write_lines, write_problems

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("folder")]


def loaded(**row: Any) -> Problem:
    write_lines("p.jsonl", [row])
    return load_problems("p.jsonl").problems[0]


@pytest.mark.parametrize(
    ("prompt", "language"),
    [
        ("Write a Python program that prints 3.", "python"),
        ("Print 3, using python3.", "python"),
        ("Write a C program that prints 3.", "c"),
        ("In Go, print 3.", "go"),
        ("Write a C# program that prints 3.", "csharp"),
        ("Print 3 in JavaScript.", "javascript"),
        ("Write a C++ program that prints 3, as print does in Python.", "cpp"),
        ("Translate this Java code to Rust.", "cpp"),
        ("Go from A to C, and count the elements in C.", "cpp"),
    ],
)
def test_the_language_is_the_one_that_the_prompt_asks_for(prompt: str, language: str) -> None:
    assert loaded(prompt=prompt, expected_output="3").language == language
    assert read_row({"prompt": [{"role": "user", "content": prompt}], "expected_output": "3"}).language == language


def test_tests_in_python_decide_before_the_prompt() -> None:
    prompt = "Write the function f, as in JavaScript."
    assert loaded(prompt=prompt, tests="assert f(1) == 1").language is Language.PYTHON
    assert loaded(prompt=prompt, tests="console.assert(f(1) === 1);").language is Language.JAVASCRIPT


def test_the_verifier_decides_an_open_language_and_the_plan_shows_it() -> None:
    write_problems("a", language=None)
    write_answers(a=["```bash\necho ok\n```"])
    _, events = run(verifier="bash", samples=1)
    assert [line["outcome"] for line in read_lines("r.samples.jsonl")] == ["accepted"]
    plan = DryRun((events.plan,), ())
    assert "plan: Bash for problems without the key 'language'" in brief_lines(plan)
    assert "language    Bash" in full_text(plan)


def test_a_run_that_took_such_a_problem_for_cpp_resumes() -> None:
    write_problems("a", language=None, prompt="Write a Bash script that says ok.", stop=["x"])
    write_answers(a=["```bash\necho ok\n```"] * 2)
    run(samples=1, prompt_revision=2)
    problems, stored = load_problems("p.jsonl"), read_json("r.run.json")
    stored["problems"] |= problem_hashes(
        replace(problems, problems=(replace(problems.problems[0], language=Language.CPP),))
    ).to_json()
    Path("r.run.json").write_text(json.dumps(stored | {"format": 5}))

    result, events = run(samples=2)
    assert any("reads the problems differently" in note for note in events.notes)
    assert result.setting("sampling", "prompt_revision") == 2
    assert [line["outcome"] for line in read_lines("r.samples.jsonl")] == ["accepted"] * 2


def test_a_framework_that_does_not_work_stops_a_run_before_it_generates() -> None:
    tests = '#include <doctest.h>\nTEST_CASE("a") { CHECK(f()); }'
    write_problems("a", language="cpp", cases=None, tests=tests)
    write_answers(a=["bool f() { return true; }"])
    Path("only").mkdir()
    Path("only/doctest.h").write_text("#include <no_doctest_here.h>\n")
    with pytest.raises(ToolchainError, match=r"need doctest \(apt install doctest-dev\), but .*no_doctest_here"):
        run(compile_flags="-I only")
    assert not Path("r.samples.jsonl").exists()


@pytest.mark.parametrize(
    ("row", "names"),
    [
        ({"entry_point": "twice", "tests": "assert twice(1) == 2"}, "`twice`"),
        ({"entry_point": "number", "tests": "def check(candidate):\n    assert candidate(1)"}, "`number`"),
        ({"entry_point": "Solution().twice", "tests": "assert Solution().twice(1)"}, "`Solution.twice`"),
        ({"entry_point": "misspelt", "tests": "def test():\n    assert (twice(Box(len('a'))))"}, "`Box`, `twice`"),
        ({"tests": "from solution import twice\nfrom math import sqrt\nassert twice(sqrt(1))"}, "`twice`"),
        ({"language": "c", "tests": "int main() { abs(f(1)); }", "solution": "int f(int x) { return x; }"}, "`f`"),
        ({"tests": "assert double_it(1) == 2", "prompt": "Write double_it."}, None),
        ({"tests": "assert twice(1) == 2", "prompt": "Write a function `twice`."}, None),
    ],
)
def test_the_model_is_told_the_names_that_a_prompt_lacks(row: dict[str, str], names: str | None) -> None:
    problem = loaded(**{"prompt": "Double a number."} | row)
    told = problem.prompt + ("" if names is None else f"\n\nYour code must define {names}, which the tests call.")
    assert chat_messages(problem, SamplingSettings())[0]["content"] == told
    assert completion_text(problem, SamplingSettings()).startswith(f"{told}\n\n```")
    assert chat_messages(problem, SamplingSettings(prompt_revision=2))[0]["content"] == problem.prompt


@pytest.mark.parametrize(
    "row",
    [
        {"prompt": "Write f.", "test_list": ["assert f(1) == 1"]},
        {"task_id": None, "text": "Write f.", "test_list": ["assert f(1) == 1"]},
        {"test_list": ["assert f(1) == 1"]},
        {"prompt": "def f(x):\n", "entry_point": "f", "test": "def check(candidate):\n    assert candidate(1) == 1"},
    ],
)
def test_a_row_for_a_reward_needs_no_id(row: dict[str, Any]) -> None:
    problem = read_row(row)
    assert problem.fault is None
    assert "(1) == 1" in str(problem.tests)


@pytest.mark.parametrize("keys", [{"task_id": "CPP/1"}, {"task_id": "t", "language": "C++"}])
def test_humanevals_keys_may_have_another_language(keys: dict[str, str]) -> None:
    assert loaded(prompt="int f()", entry_point="f", test="int main() { f(); }", **keys).language is Language.CPP


def test_a_comment_does_not_make_a_checker_cpp() -> None:
    checker = "def check(given, output, expected):\n    # include both orders\n    return True\n"
    assert loaded(prompt="Print.", expected_output="1", checker=checker).checker.main == "checker.py"


def test_an_apostrophe_in_a_comment_opens_no_string() -> None:
    tests = "assert f(1)\r# don't forget\rassert f('a\rb')\r"
    assert loaded(prompt="Write f.", tests=tests).tests == tests.replace("a\rb", r"a\rb")


def test_the_code_before_a_gap_may_be_an_empty_cell() -> None:
    Path("p.csv").write_text("id,prefix,suffix,tests\na,,= 1,assert x\n")
    (problem,) = load_problems("p.csv").problems
    assert (problem.prompt, problem.suffix) == ("", "= 1")


def test_the_code_before_a_gap_may_be_in_a_column_with_another_name() -> None:
    Path("p.csv").write_text("id,question,suffix,language,stdin,expected_output\na,print(,),python,1,1\n")
    (problem,) = load_problems("p.csv").problems
    assert (problem.prompt, problem.suffix) == ("print(", ")")


def test_a_limit_and_dates_choose_among_the_listed_ids() -> None:
    write_lines("p.jsonl", ({"id": name, "prompt": "x", "date": f"2025-0{n}-01"} for n, name in enumerate("abcd", 1)))
    assert [p.id for p in load_problems("p.jsonl", 2, only=["d", "c", "a"]).problems] == ["a", "c"]
    assert [p.id for p in load_problems("p.jsonl", since="2025-02", only=["a", "c"]).problems] == ["c"]


def test_an_input_from_windows_loses_its_carriage_returns_unless_they_matter() -> None:
    rows = (("a", "Print the length of a line.", "3"), ("b", "Count the carriage return too.", "4"))
    keys = {"language": "bash", "stdin": "abc\r\n"}
    write_lines("p.jsonl", ({"id": name, "prompt": prompt, "expected_output": n} | keys for name, prompt, n in rows))
    answer = "```bash\nread -r line; echo ${#line}\n```"
    write_answers(a=[answer], b=[answer])
    run(samples=1)
    assert [line["outcome"] for line in read_lines("r.samples.jsonl")] == ["accepted"] * 2


def test_the_verifiers_language_holds_in_a_merge_an_export_and_a_training() -> None:
    write_problems("ab", language=None)
    write_answers(a=["```bash\necho ok\n```"], b=["```bash\necho ok # b\n```"])
    for number in (1, 2):
        run(verifier="bash", samples=1, shard=f"{number}/2", output=f"part{number}.json")
    assert merge(["part1.json", "part2.json"], ignore, prompts=None, output="all.json", html=None).passed == 2
    hf.export("all.json", output="sft.jsonl", prompts="p.jsonl")
    assert len(read_lines("sft.jsonl")) == 2

    spec = RaftSpec(model="m", prompts="p.jsonl", verifier="bash", dev_share=0)
    assert {problem.language for problem in _choose_problems(spec, ignore).parts.train} == {Language.BASH}


def test_an_unreadable_row_has_no_language_for_the_verifier(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("halo_forge.training.raft.execute.check_installed", lambda: None)
    tests = {"language": "bash", "input_output": {"inputs": ["1\n"], "outputs": ["ok\n"]}}
    for name, words in (("p.jsonl", "abcdef"), ("other.jsonl", "xy")):
        rows = [{"id": word, "question": f"Print {word * 3}."} | tests for word in words]
        write_lines(name, [*rows, {"id": "unreadable", "question": f"Guess {name}.", "input_mode": "file"} | tests])
    spec = FullSpec(model="m", prompts="p.jsonl", verifier="bash", also_test=["other.jsonl"])
    (other,) = _checked_problems(spec, ignore, threading.Event(), dry_run=True).others.values()
    assert [problem.language for problem in other.problems] == [Language.BASH] * 2

    write_answers(**{word: ["```bash\necho ok\n```"] for word in "abcdef"})
    run(verifier="bash", samples=1)
    assert [line["outcome"] for line in read_lines("r.samples.jsonl")] == ["accepted"] * 6


def test_the_samples_files_of_two_models_on_two_sets_are_two_rows() -> None:
    write_answers(**{name: ["no code"] for name in "abxy"})
    write_problems("ab")
    write_problems("xy", "q.jsonl")
    for model in ("one", "two"):
        for name in "pq":
            run(model_name=model, prompts=f"{name}.jsonl", samples=1, output=f"{model}-{name}.json")
    board = hf.compare(*sorted(Path().glob("*.samples.jsonl")))
    assert isinstance(board, Leaderboard)
    assert (board.models, list(board.benchmarks)) == (("one", "two"), ["p", "q"])


def test_a_stopped_set_from_a_repository_is_resumed_without_fresh(monkeypatch: pytest.MonkeyPatch) -> None:
    (cancel := threading.Event()).set()
    monkeypatch.setattr("halo_forge.data.from_repo.build._make_from_functions", lambda *_: stop_if_cancelled(cancel))
    Path("repo").mkdir()
    events: list[object] = []
    with pytest.raises(Cancelled):
        make_set(FromRepoSpec(repository="repo", output="set", fresh=True), events.append, cancel)
    assert Note("stopped; run the same command, without --fresh, to resume") in events


def test_a_set_of_also_test_gets_the_verifiers_language(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("halo_forge.training.raft.execute.check_installed", lambda: None)
    write_problems("abcdef")
    write_problems("xy", "open.jsonl", language=None)
    write_problems("z", "stated.jsonl", language="python")
    spec = FullSpec(model="m", prompts="p.jsonl", verifier="bash", also_test=["open.jsonl", "stated.jsonl"])
    others = _checked_problems(spec, ignore, threading.Event(), dry_run=True).others
    assert [other.problems[0].language for other in others.values()] == [Language.BASH, Language.PYTHON]
