"""A cycle draws only the samples that selection can use, and still reports an unbiased pass rate."""

from __future__ import annotations

import json
import threading
from collections import Counter
from pathlib import Path

import pytest

from halo_forge.models.engine_reuse import Lengths
from halo_forge.runs.child import call_in_child
from halo_forge.runs.execute import execute
from halo_forge.runs.spec import RunSpec
from halo_forge.store import read_samples_file
from halo_forge.training.examples.select import SelectionRules, samples_to_show_solved, select
from halo_forge.training.raft.rounds import Rounds
from halo_forge.training.raft.summary import cycle_figures
from halo_forge.types import FinishReason
from halo_forge.types.events import ignore
from support.results.rafting import candidate
from support.runs.running import problem, write_lines

# What each sample prints. 1 is right.
ANSWERS = {"easy": "11111111", "late": "00100000", "never": "00000000", "full": "00000000", "solved": "11111111"}


def test_a_problem_is_sampled_until_it_has_enough(tmp_path: Path) -> None:
    rows = {
        "p": [{"id": name, "prompt": name, "language": "python", "expected_output": "1"} for name in ANSWERS],
        "m": [{"problem_id": name, "text": f"print({digit})"} for name, digits in ANSWERS.items() for digit in digits],
    }
    for name, lines in rows.items():
        (tmp_path / name).write_text("".join(f"{json.dumps(line)}\n" for line in lines))
    result, samples = tmp_path / "r.json", tmp_path / "r.samples.jsonl"
    spec = RunSpec(model=f"scripted:{tmp_path}/m", prompts=tmp_path / "p", samples=1, k=[1], output=result)
    earlier = {name: {"a program"} if name == "full" else set() for name in ANSWERS}
    rounds = Rounds(SelectionRules(per_problem=1), 8, earlier, {"solved"}, of_base=False)

    for _ in ("a new run", "one that was killed in its second round"):
        call_in_child("halo_forge.training.raft.rounds:draw", (spec, rounds, Lengths()), ignore, threading.Event())
        drawn = Counter(judged.sample.problem_id for judged in read_samples_file(samples))
        assert drawn == {"easy": 1, "late": 4, "never": 8, "full": 1, "solved": 1}
        figures = cycle_figures(result, [1, 8])
        assert [figures["pass_at_k"][k]["value"] for k in "18"] == [2 / 5, None]
        assert (figures["strict_pass_at_1"]["value"], figures["generated"], figures["never_solved"]) == (2 / 5, 15, 2)
        # A round's verdicts are stored in the order in which they arrive.
        in_order = sorted(samples.read_text().splitlines(keepends=True), key=lambda line: json.loads(line)["index"])
        samples.write_text("".join(in_order[:7]))

    stored = json.loads(result.read_bytes())
    stored["outcomes"]["judge_error"] = 1  # a problem with unusable tests, which gets no stored sample
    stored["run"]["model"]["engine"] = "openai"
    result.write_text(json.dumps(stored))
    assert "do not include a remote server" in cycle_figures(result, [1])["hardware"]["notes"][-1]
    assert cycle_figures(result, [1])["outcomes"] == {"accepted": 2, "wrong_answer": 5, "judge_error": 1}


@pytest.mark.extended
def test_a_sample_without_a_verdict_does_not_show_that_a_problem_is_solved(tmp_path: Path) -> None:
    right = {"problem_id": "a", "text": "echo ok"}
    write_lines(f"{tmp_path}/p", [problem("a")])
    write_lines(f"{tmp_path}/m", [right, right, right, right | {"finish_reason": "error"}, right])
    spec = RunSpec(model=f"scripted:{tmp_path}/m", prompts=tmp_path / "p", samples=2, output=tmp_path / "r.json")
    rules = SelectionRules(per_problem=2, solved_above=0.7, solved_samples=4)

    execute(spec, ignore, threading.Event(), Rounds(rules, 5, {"a": set()}, set(), of_base=True).quotas)
    assert len(list(read_samples_file(tmp_path / "r.samples.jsonl"))) == 5


@pytest.mark.parametrize(("drawn", "kept"), [(1, 1), (3, 3), (4, 0), (8, 0)])
def test_a_few_passes_do_not_show_that_a_problem_is_solved(drawn: int, kept: int) -> None:
    rules = SelectionRules(solved_samples=samples_to_show_solved(drawn))
    candidates = [candidate("a", index, of_base=True) for index in range(drawn)]
    assert len(select(candidates, lambda one: str(one.sample.index), rules).kept) == kept


def test_an_answer_that_was_stopped_after_its_code_is_learned() -> None:
    candidates = [candidate("a", 0), candidate("a", 1, finish=FinishReason.CODE)]
    assert len(select(candidates, lambda one: str(one.sample.index), SelectionRules(solved_above=1)).kept) == 2
