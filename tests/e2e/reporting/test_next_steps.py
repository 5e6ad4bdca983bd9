"""What the summary says at its end: hints that work as they are printed, and what makes a score doubtful."""

from __future__ import annotations

import itertools

import jsonschema
import pytest

from e2e.conftest import Answer, CommandLine
from e2e.running.test_run import ADD, schema

pytestmark = [pytest.mark.nightly, pytest.mark.one_process]

RUN = ("benchmark", "run", "--model", "scripted:answers.jsonl", "--prompts", "problems.jsonl")
TEXTS = ("def add(a, b):\n    return a + b\n", "def add(a, b):\n    return a - b\n", "I do not", "def add(a,")


def hints(answer: Answer) -> dict[str, str]:
    """The command below each hint, by the hint's first words."""
    lines = answer.out.splitlines()
    return {
        line.removeprefix("next     ").partition(":")[0].partition(";")[0]: command.strip()
        for line, command in itertools.pairwise(lines)
        if line.startswith("next     ")
    }


def test_every_hint_does_what_it_says(halo: CommandLine) -> None:
    halo.write("problems.jsonl", *({**ADD, "id": f"add {n}"} for n in range(3)))
    answers = [{"problem_id": f"add {n}", "text": text} for n in range(3) for text in TEXTS]
    halo.write("answers.jsonl", *({**one, "finish_reason": "length"} for one in answers))
    first = halo(*RUN, "-n4", "--stop", "it's", "--max-tokens=7", "--fresh", "--output", "my run.json", "--verbose")
    assert first.status == 0, first.err
    assert first.out.count("reached the token limit") == 1
    assert "samples: 12 cut at the token limit" in first.out  # also those whose code was whole
    there = (halo.directory / "my run.samples.jsonl").read_bytes()
    commands = hints(first)
    assert list(commands) == ["finish the answers that were cut", "look at every sample", "add samples for pass@10"]

    assert halo.shell(commands["look at every sample"]).status == 0
    assert (halo.directory / "report.html").exists()
    more = halo.shell(commands["add samples for pass@10"])
    assert more.status == 0, more.err
    assert halo.json("my run.json")["pass_at_k"]["10"] is not None
    assert (halo.directory / "my run.samples.jsonl").read_bytes().startswith(there)

    assert halo.shell(commands["finish the answers that were cut"]).status == 0
    sampling = halo.json("my run.json")["run"]["sampling"]
    assert sampling["max_tokens"] == 4096
    assert sampling["stop"] == ["it's"]
    assert "add samples for pass@10" not in hints(more)


def test_thinking_that_was_cut_gets_more_room(halo: CommandLine) -> None:
    halo.write("problems.jsonl", ADD)
    halo.write("answers.jsonl", {"problem_id": "add", "text": "<think>Well", "finish_reason": "length"})
    commands = hints(halo(*RUN, "--samples", "1", "--k", "1", "--output", "x.json"))
    assert list(commands) == ["finish the answers that were cut", "look at every sample"]
    assert halo.shell(commands["finish the answers that were cut"]).status == 0
    assert halo.json("x.json")["run"]["sampling"]["think_budget"] == 73_728


def test_the_demo_leads_to_a_real_benchmark(halo: CommandLine) -> None:
    """With as little of it as there can be."""
    halo.write("answers.jsonl", {"problem_id": "demo/02-sum", "text": "5050"})
    (halo.directory / "one.ids").write_text("demo/02-sum\n")
    command = ("benchmark", "run", "--model", "scripted:answers.jsonl", "--prompts", "demo", "--only", "one.ids")
    commands = hints(halo(*command, "--samples", "1", "--k", "1"))
    real = halo.shell(f"{commands['a real benchmark']} --limit 1 --max-tokens 4 --output real.json")
    assert real.status == 0, real.err
    assert halo.json("real.json")["run"]["problems"]["name"] == "humaneval"


def test_one_reason_for_all_failures_stands_beside_the_score(halo: CommandLine) -> None:
    halo.write("problems.jsonl", *({**ADD, "id": f"add-{n}"} for n in range(3)))
    code = "import numerics\ndef add(a, b):\n    return int(numerics.add(a, b))  # "
    halo.write("samples.jsonl", *({"task_id": f"add-{n % 3}", "solution": f"{code}{n}"} for n in range(6)))
    answer = halo("benchmark", "score", "samples.jsonl", "-p", "problems.jsonl", "-o", "x.json", "--html", "x.html")
    assert answer.status == 0, answer.err
    lines = answer.out.splitlines()
    (place,) = (number for number, line in enumerate(lines) if "6 of 6 samples failed for one reason" in line)
    assert "No module named 'numerics'" in lines[place]
    assert place < next(number for number, line in enumerate(lines) if line.startswith("outcome"))
    result = halo.json("x.json")
    jsonschema.validate(result, schema())
    assert result["common_failure"]["reason"] == "ModuleNotFoundError: No module named 'numerics'"
    assert "6 samples failed for one reason" in (halo.directory / "x.html").read_text()
    assert "look at every sample" not in hints(answer)  # they are on the page
    assert [caveat["kind"] for caveat in result["caveats"]] == ["missing_package", "common_failure"]
