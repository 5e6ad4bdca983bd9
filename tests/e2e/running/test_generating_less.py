"""``--stop-after-code`` and ``long-context`` from the command line."""

from __future__ import annotations

from pathlib import Path

import pytest

from e2e.conftest import CommandLine
from halo_forge.problems import load_problems

pytestmark = [pytest.mark.nightly, pytest.mark.one_process]

WRONG, RIGHT = (f"```python\ndef add(a, b):\n    return a {sign} b\n```\n" for sign in "-+")
ANSWERS = [f"{RIGHT}\nThis function takes two numbers, and returns their sum.", f"{WRONG}\nNo, rather:\n{RIGHT}"]
RUN = ("benchmark", "run", "--model", "scripted:answers.jsonl")


@pytest.mark.quick
def test_a_run_says_what_stopping_would_have_done_and_compare_notices_the_option(halo: CommandLine) -> None:
    halo.write("add.jsonl", {"id": "add", "prompt": "Write add.", "tests": "assert add(1, 2) == 3"})
    halo.write("answers.jsonl", *({"problem_id": "add", "text": text, "n_tokens": 40} for text in ANSWERS))
    run = (*RUN, "--prompts", "add.jsonl", "--samples", "2")
    assert (
        "would have saved about 49% of the tokens, and changed 1 of 2 programs (1 of them passed)"
        in halo(*run, "-o", "whole.json", "--verbose").out
    )
    assert "--stop-after-code" not in halo(*run, "-o", "cut.json", "--stop-after-code").out.partition("next")[0]
    assert [halo.json(name)["samples"]["passed"] for name in ("whole.json", "cut.json")] == [2, 1]
    assert {line["finish_reason"] for line in halo.lines("cut.samples.jsonl")} == {"code"}

    assert "stop_after_code" in halo(*run, "-o", "whole.json", "--stop-after-code").complaint
    assert "measured with and without --stop-after-code" in halo("benchmark", "compare", "whole.json", "cut.json").out
    exported = halo("data", "export", "cut.json", "--format", "sft", "-o", "sft.jsonl")
    assert exported.status == 0
    (row,) = halo.lines("sft.jsonl")
    assert row["messages"][-1] == {"role": "assistant", "content": RIGHT}


def test_the_references_of_long_context_pass_a_guess_fails_and_a_module_is_one_observation(halo: CommandLine) -> None:
    problems = load_problems("long-context:1000").problems
    for name, answer_of in {
        "right": lambda problem: problem.solution,
        "guess": lambda problem: f"```python\n{problem.id.rpartition('/')[2]} = 8080\n```",
    }.items():
        halo.write("answers.jsonl", *({"problem_id": one.id, "text": answer_of(one)} for one in problems))
        assert halo(*RUN, "--prompts", "long-context:1000", "--greedy", "-o", f"{name}.json").status == 0
    right, guess = halo.json("right.json"), halo.json("guess.json")
    assert (right["passed"], guess["passed"], list(right["by_category"])) == (64, 0, ["500 tokens", "1000 tokens"])
    assert right["intervals"]["groups"] == 16
    assert right["intervals"]["pass_at_k"]["1"][0] == pytest.approx(0.779, abs=0.001)  # 0.94 for 64 problems
    assert "2 of 2 problems worth keeping" in halo("data", "check", "long-context", "--limit", "2").out
    assert "77.9% to 100" in halo("benchmark", "compare", "guess.json", "right.json").out


def test_lengths_that_do_not_fit_the_context_are_left_out(halo: CommandLine, small_file: Path) -> None:
    run = ("benchmark", "run", "--model", str(small_file), "--prompts", "long-context", "--greedy", "--max-tokens", "2")
    answer = halo(*run, "--engine-option", "context=1000", "-o", "r.json")
    assert "left out, because the context has 1,000 tokens: 192 problems of 1,000 tokens or more" in answer.err
    result = halo.json("r.json")
    assert (answer.status, result["total"], result["missing"], result["unscored"]) == (0, 32, 0, 0)
    assert "none fits the context of 256" in halo(*run, "--engine-option", "context=256").complaint


def test_a_problem_that_cannot_be_judged_has_no_programs_to_change(halo: CommandLine) -> None:
    tests = {"inputs": [""], "outputs": [""]}
    halo.write("p.jsonl", *({"id": name, "question": name.strip("_"), "input_output": tests} for name in ("add", "_")))
    answer = "```python\nprint(input())\n```\nThis program prints the line that it has read."
    halo.write("answers.jsonl", {"problem_id": "add", "text": answer, "n_tokens": 40})
    assert "changed 0 of 2 programs" in halo(*RUN, "--prompts", "p.jsonl", "--samples", "2", "--verbose").out
