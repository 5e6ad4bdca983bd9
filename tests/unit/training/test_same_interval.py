"""The summary of `benchmark full` and `benchmark compare` agree about the same two files."""

from __future__ import annotations

import json
import random
from pathlib import Path

import pytest

from halo_forge.comparison import compare
from halo_forge.comparison.margin import margin_interval
from halo_forge.comparison.statistics import sign_flip
from halo_forge.metrics import mean_pass_at_k
from halo_forge.results.raft_run import UNDECIDED
from halo_forge.training.raft import summary
from support.results.comparing import write_result


@pytest.mark.parametrize("seed", range(4))
@pytest.mark.parametrize(("problems", "concepts"), [(4, 4), (30, 30), (30, 11), (6, 1)])
def test_both_give_the_same_interval_and_verdict(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, problems: int, concepts: int, seed: int
) -> None:
    draw = random.Random(seed)
    before, after = ([(8, draw.randint(least, 8)) for _ in range(problems)] for least in (0, seed))
    baseline, final = write_result(tmp_path / "baseline.json", before), write_result(tmp_path / "final.json", after)
    concept_of = {f"p{n}": f"concept {n % concepts}" for n in range(problems)}
    for file in (baseline, final):
        summary.record_groups(file, concept_of)
    monkeypatch.setattr(summary, "strict_counts", lambda _: dict.fromkeys(concept_of, (8, 0)))  # it reads samples

    differences = summary._compare(final, baseline).differences
    for k in (1, 8):
        ours, (pair,) = differences[f"pass_at_{k}"], compare([baseline, final], ks=[k]).pairs
        assert (ours["value"], ours["low"], ours["high"]) == (pair.difference, pair.low, pair.high)
        assert (ours["p_value"], ours["verdict"] != UNDECIDED) == (pair.p_value, pair.distinguishable)
        assert ours["clusters"] == concepts
    if 1 < concepts < problems:
        assert differences["pass_at_1"]["p_value"] == sign_flip(after, before, 1, list(concept_of.values()))[0]


def test_the_gain_of_feedback_counts_a_concept_as_one_observation(tmp_path: Path) -> None:
    tries = {f"problems.p{n}.tries": {2: {"n": 2, "c": 2}} for n in range(30)}
    gain = {"pass_at_k": 0.0, "difference": 1.0, "interval": margin_interval([1.0] * 30)}
    file = write_result(tmp_path / "x.json", [(2, 0)] * 30, later_tries={2: {}}, feedback_gain={2: gain}, **tries)
    summary.record_groups(file, {f"p{n}": f"concept {n % 3}" for n in range(30)})
    assert json.loads(file.read_text())["feedback_gain"]["2"]["interval"] == pytest.approx(margin_interval([1.0] * 3))


def test_problems_that_no_longer_share_a_concept_lose_their_group(tmp_path: Path) -> None:
    file = write_result(tmp_path / "x.json", [(2, 0)] * 3, **{"problems.p2.group": "of the set"})
    for concepts in ("aab", "abc"):
        summary.record_groups(file, {f"p{n}": concept for n, concept in enumerate(concepts)})
    assert [count.get("group") for count in json.loads(file.read_text())["problems"].values()] == [
        None,
        None,
        "of the set",
    ]


def test_problems_of_one_group_count_as_one_in_a_rate_too(tmp_path: Path) -> None:
    counts = [(8, 2 + 2 * (n % 3)) for n in range(30)]
    groups = {f"problems.p{n}.group": f"module {n % 3}" for n in range(30)}
    file = write_result(tmp_path / "x.json", counts, intervals={"groups": 3}, **groups)
    (tmp_path / "x.samples.jsonl").touch()
    rate = mean_pass_at_k(counts, 1, list(groups.values()))
    assert summary.sampling_figures(file)["pass_at_k"]["1"] == {"value": 0.5, "low": rate.low, "high": rate.high}
