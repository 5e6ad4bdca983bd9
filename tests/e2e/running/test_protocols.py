"""``--protocol``, from the command line to the result, the table and a comparison."""

from __future__ import annotations

import pytest

from e2e.conftest import CommandLine

PROBLEM = {
    "task_id": "p", "prompt": "def one():\n", "entry_point": "one",
    "test": "def check(candidate):\n    assert candidate() == 1\n",
}  # fmt: skip
RUN = ("benchmark", "run", "--model", "scripted:samples.jsonl", "--prompts", "problems.jsonl", "--k", "1")
# The answer continues what the protocol began. By itself it is no program.
BODY = "    return 1\n```\nIt returns 1."


@pytest.fixture
def ready(halo: CommandLine) -> CommandLine:
    halo.write("problems.jsonl", PROBLEM)
    halo.write("samples.jsonl", {"problem_id": "p", "text": BODY})
    return halo


def test_a_protocol_judges_like_its_harness_and_the_result_and_the_comparison_name_it(ready: CommandLine) -> None:
    ran = ready(*RUN, "--protocol", "lm-eval", "--max-tokens", "64", "--output", "harness.json")
    assert ran.status == 0, ran.err
    assert "protocol lm-eval (lm-evaluation-harness 0.4.13), but with max_tokens 64" in ran.out
    result = ready.json("harness.json")
    assert result["passed"] == 1
    assert result["run"]["protocol"]["changed"] == {"max_tokens": 64}
    assert result["run"]["samples"] == 1

    limits = ("--time-limit", "3", "--memory-limit", "4096")
    ready.write("answers.jsonl", {"task_id": "p", "solution": BODY})
    scored = ready("benchmark", "score", "answers.jsonl", "-p", "problems.jsonl", *limits, "--output", "own.json")
    assert scored.status == 0, scored.err
    compared = ready("benchmark", "compare", "harness.json", "own.json")
    assert compared.status == 0, compared.err
    said = " ".join((compared.out + compared.err).split())
    assert "measured with different protocols" in said
    assert "lm-eval in harness.json, halo-forge's own in own.json" in said


@pytest.mark.extended
@pytest.mark.parametrize(
    ("options", "complaint"),
    [
        (("--samples", "4"), "--protocol lm-eval is greedy, so all samples of a problem are the same"),
        (("--few-shot", "problems.jsonl", "--n-few-shot", "1"), "has its own prompt, without examples"),
    ],
)
def test_what_a_protocol_does_not_have_is_refused(ready: CommandLine, options: tuple[str, ...], complaint: str) -> None:
    refused = ready(*RUN, "--protocol", "lm-eval", *options)
    assert refused.status == 2
    assert complaint in refused.complaint
