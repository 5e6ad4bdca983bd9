"""Fill-in-the-middle: judging in every language and with every kind of test, and the commands around it."""

from __future__ import annotations

import gzip
import json
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

import halo_forge as hf
from e2e.conftest import CommandLine
from halo_forge.errors import ProblemFileError, UserError
from halo_forge.problems import load_problems
from halo_forge.problems.sets import infilling
from halo_forge.problems.sets.pinned import PinnedRepository
from halo_forge.rewards import code_reward
from halo_forge.types import Outcome
from halo_forge.types.project import Tree
from support.models.small_gguf import talkative_gguf
from support.problems.exercises import file_server, packed

pytestmark = pytest.mark.nightly

ADD = {"prompt": "def add(a, b):\n    total = a", "suffix": "b\n    return total\n"}
TESTS = {"tests": "assert add(1, 2) == 3"}
CHECK = {"entry_point": "add", "test": "def check(candidate):\n    assert candidate(1, 2) == 3\n"}
UNITTEST = "import unittest\nclass T(unittest.TestCase):\n    def test(self):\n        self.assertEqual(add(1, 2), 3)\n"
JAVA_TESTS = "    }\n    public static void main(String[] args) { assert add(1, 2) == 3; }\n}\n"


def printing(language: str, program: str) -> dict[str, Any]:
    prefix, suffix = program.split("@")
    return {"language": language, "prompt": prefix, "suffix": suffix, "expected_output": "3"}


PROBLEMS = {  # in each of them, " + " is right and " - " is wrong
    "asserts": ADD | TESTS,
    "pytest": ADD | {"framework": "pytest", "tests": "from solution import add\ndef test(): assert add(1, 2) == 3\n"},
    "unittest": ADD | {"framework": "unittest", "tests": UNITTEST},
    "humaneval": ADD | CHECK | {"task_id": "a"},
    "command": ADD | {"language": "python", "command": "grep -q 'a + b' solution.py"},
    "python": printing("python", "print(1@2)"),
    "c": printing("c", '#include <stdio.h>\nint main() { printf("%d", 1@2); }'),
    "cpp": {
        "language": "cpp", "prompt": "int add(int a, int b) { return a", "suffix": "b; }",
        "tests": "#include <cassert>\nint main() { assert(add(1, 2) == 3); }",
    },
    "java": {
        "language": "java", "prompt": "class Problem {\n    static int add(int a, int b) {\n        return a",
        "suffix": "b;\n", "tests": JAVA_TESTS, "entry_point": "add",
    },
    "go": printing("go", 'package main\nimport "fmt"\nfunc main() { fmt.Println(1@2) }'),
    "rust": printing("rust", 'fn main() { println!("{}", 1@2); }'),
    "javascript": printing("javascript", "console.log(1@2);"),
    "typescript": printing("typescript", "const n: number = 1@2;\nconsole.log(n);"),
    "csharp": printing("csharp", "class P { static void Main() { System.Console.WriteLine(1@2); } }"),
    "php": printing("php", "<?php echo 1@2;"),
    "bash": printing("bash", "echo $((1@2))"),
}  # fmt: skip


@pytest.fixture(scope="module")
def judge() -> Iterator[hf.Judge]:
    with hf.Judge() as opened:
        yield opened


@pytest.mark.parametrize("name", [pytest.param("asserts", marks=pytest.mark.quick), *list(PROBLEMS)[1:]])
def test_the_program_is_prefix_answer_and_suffix(judge: hf.Judge, name: str) -> None:
    verdicts = judge.batch([" + ", " - "], [PROBLEMS[name]] * 2)
    assert [one.outcome for one in verdicts] == [Outcome.ACCEPTED, Outcome.WRONG_ANSWER], verdicts


@pytest.mark.parametrize(
    ("answer", "outcome"),
    [
        (" + b\n    return total\n\ndef other(a, b):\n    total = ", Outcome.ACCEPTED),
        (" + b\n    return total\n\ndef add(a, b):\n    total = ", Outcome.WRONG_ANSWER),
        (" + b\n```\n", Outcome.COMPILE_ERROR),
        ("```python\ndef add(a, b):\n    return a + b\n```", Outcome.COMPILE_ERROR),
        ("", Outcome.RUNTIME_ERROR),
    ],
)
def test_nothing_is_stripped_or_extracted(judge: hf.Judge, answer: str, outcome: Outcome) -> None:
    assert judge(answer, **ADD, **TESTS).outcome is outcome


def test_a_gap_may_be_at_the_start_and_a_stored_solution_may_be_the_whole_program(halo: CommandLine) -> None:
    start = {"id": "start", "prompt": "", "suffix": "print(math.isqrt(9))", "expected_output": "3", "language": "py"}
    halo.write("gaps.jsonl", start, {"id": "add"} | ADD | TESTS)
    whole = f"{ADD['prompt']} + {ADD['suffix']}"
    halo.write("s.jsonl", {"id": "start", "completion": "import math\n"}, {"id": "add", "solution": whole})
    assert halo("benchmark", "score", "s.jsonl", "--prompts", "gaps.jsonl", "-o", "r.json").status == 0
    assert halo.json("r.json")["passed"] == 2


def test_an_empty_cell_of_a_spreadsheet_is_an_empty_suffix(tmp_path: Path) -> None:
    (tmp_path / "gaps.csv").write_text("prefix,suffix,tests\nx = 1,+ 1,assert x\nx = 2,,assert x\n")
    assert [one.suffix for one in load_problems(str(tmp_path / "gaps.csv")).problems] == ["+ 1", ""]


def test_a_reward_takes_the_prefix_from_its_column_if_the_prompt_has_a_template() -> None:
    columns = {"suffix": [ADD["suffix"]] * 2, "tests": [TESTS["tests"]] * 2}
    templated = [f"<|fim_prefix|>{ADD['prompt']}<|fim_suffix|>{ADD['suffix']}<|fim_middle|>"] * 2
    assert code_reward([ADD["prompt"]] * 2, ["  + ", "  - "], **columns) == [1.0, 0.0]
    assert code_reward(templated, [" + ", " - "], prefix=[ADD["prompt"]] * 2, **columns) == [1.0, 0.0]
    with pytest.raises(UserError, match="put the plain code before the gap in 'prefix'"):
        code_reward(templated, [" + ", " - "], **columns)


def rows() -> list[dict[str, Any]]:
    """Rows as HumanEval-Infilling has them. The last gap may stay empty."""
    whole = "def add(a, b):\n    total = a + b\n    return total\n"
    gaps = [("0/L0", 15, 33), ("0/L1", 33, len(whole)), ("1/L0", 15, 15)]
    return [
        CHECK
        | {"task_id": f"SingleLineInfilling/HumanEval/{name}", "prompt": whole[:start], "suffix": whole[end:]}
        | {"canonical_solution": whole[start:end] or "\n"}
        for name, start, end in gaps
    ]


def test_the_set_is_fetched_by_its_name(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    lines = "".join(json.dumps(row) + "\n" for row in rows())
    files = {"data/HumanEval-SingleLineInfilling.jsonl.gz": gzip.compress(lines.encode())}
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    monkeypatch.setattr(infilling, "_PINNED", replace(infilling._PINNED, digest=Tree(files).digest))
    with file_server({"/archive": packed("top", files)}) as address:
        monkeypatch.setattr(PinnedRepository, "url", f"{address}/archive")
        found = load_problems("humaneval-infilling")
    assert found.name == "humaneval-infilling-single-line"
    assert [(one.group, one.suffix == "") for one in found.problems] == [
        ("HumanEval/0", False), ("HumanEval/0", True), ("HumanEval/1", False),
    ]  # fmt: skip
    with pytest.raises(ProblemFileError, match="no variant 'lines'; there are: single-line, multi-line"):
        load_problems("humaneval-infilling:lines")


def test_score_and_check_take_gaps_and_what_cannot_refuses_them(halo: CommandLine) -> None:
    halo.write("gaps.jsonl", *rows())
    halo.write("empty.jsonl", *({"task_id": row["task_id"], "completion": ""} for row in rows()))
    assert halo("benchmark", "score", "empty.jsonl", "--prompts", "gaps.jsonl", "-o", "r.json").status == 0
    result = halo.json("r.json")
    assert (result["outcomes"], result["intervals"]["groups"]) == (
        {"accepted": 1, "wrong_answer": 1, "runtime_error": 1}, 2,
    )  # fmt: skip
    assert "1/L0" in halo("data", "check", "gaps.jsonl").out
    run = ("benchmark", "run", "--model", "scripted:empty.jsonl", "--prompts", "gaps.jsonl")
    for words in (
        ("data", "export", "gaps.jsonl", "--format", "grpo", "-o", "rows.jsonl"),
        ("data", "export", "r.json", "--prompts", "gaps.jsonl", "-o", "rows.jsonl"),
        (*run, "--agent"),
        (*run, "--tries", "2"),
        (*run, "--protocol", "evalplus"),
    ):
        assert "is not for fill-in-the-middle" in halo(*words).complaint


def test_a_model_gets_the_template_of_its_tokens_and_ends_at_any_of_them(
    halo: CommandLine, model_path: Path, small_file: Path
) -> None:
    special = {"<repo_name>": "<|code_prefix|>", "<reponame>": "<|code_suffix|>", "<filename>": "<|code_middle|>"}
    shares = {"": {"\u0120-": 1.0}, "<|code_middle|>": {"\u0120+": 1.0}, "\u0120+": {"<|code_suffix|>": 1.0}}
    talkative_gguf(model_path, halo.directory / "filler.gguf", shares, special)
    halo.write("gaps.jsonl", ADD | TESTS | {"solution": " + "})
    run = ("benchmark", "run", "--prompts", "gaps.jsonl", "--greedy", "-o", "r.json", "--model")
    assert "template: glm, which is <|code_prefix|>" in halo(*run, "filler.gguf").err
    sampling = halo.json("r.json")["run"]["sampling"]
    assert (sampling["fim_template"], sampling["max_tokens"]) == ("glm", 64)
    assert [(line["text"], line["passed"]) for line in halo.lines("r.samples.jsonl")] == [(" +", True)]

    assert "fim_template" in halo(*run, "filler.gguf", "--fim-template", "qwen").complaint
    assert "the model has no token <|fim_prefix|>" in halo(*run, "filler.gguf", "--fim-template", "qwen", "--fresh").err
    assert "has none of the known tokens" in halo(*run, str(small_file), "--fresh").complaint
