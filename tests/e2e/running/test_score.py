"""`benchmark score`: samples of other tools, judged by the real command line."""

from __future__ import annotations

import gzip
import json

import jsonschema
import pytest

from e2e.conftest import CommandLine
from e2e.running.test_run import schema
from halo_forge.problems import load_problems
from support.judge.environments import make_environment

pytestmark = [pytest.mark.extended, pytest.mark.one_process]

HUMANEVAL = load_problems("humaneval").problems


@pytest.mark.quick
def test_human_eval_completions_of_a_subset(halo: CommandLine) -> None:
    lines = [{"task_id": p.id, "completion": p.solution} for p in HUMANEVAL[:6]]
    lines += [{"task_id": p.id, "completion": "    return None\n"} for p in HUMANEVAL[:4]]
    with gzip.open(halo.directory / "samples.jsonl.gz", "wt") as file:
        file.writelines(json.dumps(line) + "\n" for line in lines)
    answer = halo("benchmark", "score", "samples.jsonl.gz", "--prompts", "humaneval", "--output", "r.json")
    assert answer.status == 0, answer.err
    result = halo.json("r.json")
    jsonschema.validate(result, schema())
    assert (result["total"], result["passed"], result["solved"]) == (6, 6, 6)
    assert result["samples"] == {"total": 10, "compiled": 10, "passed": 6, "repeats": 0, "cut": 0}
    assert result["pass_at_k"] == {"1": pytest.approx((4 * 0.5 + 2) / 6), "5": None, "10": None}
    assert result["timing"]["generation_time"] is None
    assert result["timing"]["verification_time"] > 0
    assert [line["index"] for line in halo.lines("r.samples.jsonl")].count(1) == 4


def test_pass_at_1_is_shown_if_no_k_has_enough_samples(halo: CommandLine) -> None:
    halo.write("s.jsonl", *({"task_id": p.id, "completion": p.solution} for p in HUMANEVAL[:2]))
    answer = halo("benchmark", "score", "s.jsonl", "--prompts", "humaneval", "--k", "5", "--output", "r.json")
    rows = [line.split()[:2] for line in answer.out.splitlines() if line.startswith("pass@")]
    assert rows == [["pass@1", "100.0%"], ["pass@5", "n/a"]]


def test_solutions_use_the_imports_and_helpers_of_the_prompt(halo: CommandLine) -> None:
    chosen = [p for p in HUMANEVAL if p.id in ("HumanEval/0", "HumanEval/32", "HumanEval/38", "HumanEval/50")]
    lines = []
    for problem in chosen:
        assert problem.solution is not None
        function = problem.prompt[problem.prompt.rindex(f"def {problem.entry_point}") :] + problem.solution
        lines += [
            {"task_id": problem.id, "solution": f"Sure! Here it is:\n\n```python\n{function}```\nHope that helps."},
            {"task_id": problem.id, "solution": f"\ufeff{function}"},
            {"task_id": problem.id, "solution": f"```python\n{function}"},
            {"task_id": problem.id, "solution": "I am sorry, I can't do that."},
        ]
    halo.write("samples.jsonl", *lines)
    answer = halo("benchmark", "score", "samples.jsonl", "--prompts", "humaneval", "--k", "1", "--output", "r.json")
    assert answer.status == 0, answer.err
    assert halo.json("r.json")["outcomes"] == {"accepted": 12, "no_code": 4}


def test_it_goes_on_where_it_stopped(halo: CommandLine) -> None:
    halo.write("samples.jsonl", *({"task_id": p.id, "completion": p.solution} for p in HUMANEVAL[:5]))
    command = ("benchmark", "score", "samples.jsonl", "--prompts", "humaneval", "--k", "1", "--output", "r.json")
    assert halo(*command).status == 0
    whole = halo.lines("r.samples.jsonl")
    path = halo.directory / "r.samples.jsonl"
    path.write_bytes(path.read_bytes()[:-200])
    (halo.directory / "r.json").unlink()
    assert halo(*command).status == 0
    assert halo.lines("r.samples.jsonl")[:4] == whole[:4]
    assert {line["problem_id"] for line in halo.lines("r.samples.jsonl")} == {p.id for p in HUMANEVAL[:5]}
    assert halo.json("r.json")["passed"] == 5


def test_other_samples_under_the_same_output_are_refused(halo: CommandLine) -> None:
    halo.write("samples.jsonl", {"task_id": "HumanEval/0", "completion": HUMANEVAL[0].solution})
    command = ("benchmark", "score", "samples.jsonl", "--prompts", "humaneval", "--output", "r.json")
    assert halo(*command).status == 0
    halo.write("samples.jsonl", {"task_id": "HumanEval/0", "completion": "    return None\n"})
    answer = halo(*command)
    assert answer.status == 2
    assert "samples_file" in answer.complaint


def test_the_same_program_is_judged_once(halo: CommandLine) -> None:
    lines = [{"task_id": p.id, "completion": p.solution} for p in HUMANEVAL[:2] for _ in range(4)]
    lines += [{"task_id": "HumanEval/0", "completion": "    return None\n"}] * 2
    halo.write("samples.jsonl", *lines)
    command = ("benchmark", "score", "samples.jsonl", "--prompts", "humaneval", "--k", "1", "--output", "r.json")
    answer = halo(*command)
    assert answer.status == 0, answer.err
    assert "judged once" not in answer.out
    assert "judged once: 7 samples repeated a program" in halo("benchmark", "report", "r.json", "--verbose").out
    result = halo.json("r.json")
    jsonschema.validate(result, schema())
    assert result["samples"] == {"total": 10, "compiled": 10, "passed": 8, "repeats": 7, "cut": 0}
    found = {(line["problem_id"], line["index"]): line for line in halo.lines("r.samples.jsonl")}
    assert len(found) == 10
    assert sum("same_as" in line for line in found.values()) == 7
    assert {found["HumanEval/1", index]["program"] for index in range(4)} == {found["HumanEval/1", 0]["program"]}

    path = halo.directory / "r.samples.jsonl"
    path.write_bytes(b"".join(path.read_bytes().splitlines(keepends=True)[:5]))
    assert halo(*command).status == 0
    resumed = halo.json("r.json")
    for changes in (result, resumed):
        del changes["timing"], changes["hardware"], changes["run"]
    assert resumed == result


def test_a_missing_package_is_named_and_an_environment_has_it(halo: CommandLine) -> None:
    make_environment(halo.directory / "env")
    halo.write(
        "p.jsonl", {"id": "p", "prompt": "x", "language": "python", "tests": "assert f(1) == 1", "entry_point": "f"}
    )
    source = "import greeting\ndef f(n):\n    return n + {}\n"
    halo.write("s.jsonl", *({"task_id": "p", "solution": source.format(n)} for n in (0, 1)))
    command = ("benchmark", "score", "s.jsonl", "--prompts", "p.jsonl", "--k", "1", "--output", "r.json")
    answer = halo(*command, "--html", "r.html")
    words = "2 samples failed because the module greeting is not installed; unless the model invented it, name an"
    assert words in answer.out
    assert words in (halo.directory / "r.html").read_text()
    assert "packages" not in halo.json("r.json")["run"]
    assert "packages.greeting" not in halo(*command).err
    assert 'greeting: absent there, "1.2" now' in halo(*command, "--python", "env").err
    result = halo.json("r.json")
    assert result["outcomes"] == {"accepted": 1, "wrong_answer": 1}
    assert result["run"]["packages"] == {"greeting": "1.2"}
    assert result["missing_modules"] == {}


def test_the_list_of_data_check_chooses_the_problems(halo: CommandLine) -> None:
    (halo.directory / "some.txt").write_text("HumanEval/1\nHumanEval/3\n")
    assert halo("data", "check", "humaneval", "--only", "some.txt", "-o", "keep.txt").status == 0
    halo.write("samples.jsonl", *({"task_id": p.id, "completion": p.solution} for p in HUMANEVAL[:5]))
    answer = halo("benchmark", "score", "samples.jsonl", "-p", "humaneval", "--only", "keep.txt", "-o", "r.json")
    assert answer.status == 0, answer.err
    assert {line["problem_id"] for line in halo.lines("r.samples.jsonl")} == {"HumanEval/1", "HumanEval/3"}


@pytest.mark.nightly
@pytest.mark.parametrize("command", [("score", "s.jsonl"), ("run", "--model", "scripted:s.jsonl", "--samples", "1")])
def test_a_sample_that_lacks_a_package_is_judged_once_it_is_there(halo: CommandLine, command: tuple[str, ...]) -> None:
    problem = {"prompt": "You may\nimport greeting", "language": "python", "expected_output": "hello you"}
    halo.write("p.jsonl", problem | {"id": "a"}, problem | {"id": "b"})
    texts = {"a": "import greeting\nprint(greeting.greet('you'))", "b": "import invented\nprint(invented.greet('you'))"}
    halo.write("s.jsonl", *({"problem_id": name, "text": text} for name, text in texts.items()))
    words = ("benchmark", *command, "--prompts", "p.jsonl", "--output", "x.json")

    def outcomes() -> dict[str, tuple[str, str | None]]:
        return {line["problem_id"]: (line["outcome"], line.get("cause")) for line in halo.lines("x.samples.jsonl")}

    assert halo(*words).status == 3
    assert outcomes() == {"a": ("judge_error", "missing_package"), "b": ("runtime_error", None)}

    make_environment(halo.directory / "env")
    assert halo(*words, "--python", "env").status == 0
    assert outcomes() == {"a": ("accepted", None), "b": ("runtime_error", None)}
