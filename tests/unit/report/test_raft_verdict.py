"""The sentence with which the summary of a training opens."""

from __future__ import annotations

from typing import Any

import pytest

from halo_forge.report.content.raft_text import sentences, verdict_sentence, warning_lines
from halo_forge.results.raft_run import BETTER, GAIN, OVER_SHAM, UNDECIDED, WORSE, read_run
from support.results.raft_summaries import summary


def further(prompts: str, value: float, verdict: str) -> dict[str, Any]:
    gain = {"value": value, "low": value - 0.05, "high": value + 0.05, "p_value": 0.5, "verdict": verdict}
    return summary()["test"] | {"prompts": prompts, "temperature": 0, "differences": {GAIN: {"pass_at_1": gain}}}


@pytest.mark.parametrize(
    ("value", "verdict", "claim"),
    [(0.1, BETTER, "beats"), (0.0, UNDECIDED, "is not shown to beat"), (-0.1, WORSE, "is worse than")],
)
def test_the_greedy_test_decides(value: float, verdict: str, claim: str) -> None:
    sentence = verdict_sentence(read_run(summary() | {"greedy": further("set", value, verdict)}))
    assert sentence.startswith(f"The trained model {claim} the untrained one under greedy decoding")
    assert sentence.count(" points (") == 2


@pytest.mark.parametrize("verdict", [BETTER, UNDECIDED])
def test_the_sham_is_always_named_and_the_compile_rate_if_it_differs(verdict: str) -> None:
    greedy = further("set", 0.0, UNDECIDED)
    measures = greedy["differences"][OVER_SHAM] = greedy["differences"][GAIN]
    measures["compile_rate"] = measures["pass_at_1"] | {"value": 0.5, "verdict": verdict}
    text = verdict_sentence(read_run(summary() | {"greedy": greedy}))
    assert "It is not shown to beat the sham in greedy pass@1" in text
    for claim in ("compile rate changed by +50.0 points", "It beats the sham in greedy compile rate: +50.0"):
        assert (claim in text) == (verdict == BETTER)


def test_a_warning_keeps_the_names_of_its_tests_apart() -> None:
    other = further("x", 0.0, UNDECIDED)
    other["baseline"]["caveats"] = other["final"]["caveats"] = [{"kind": "not_judged", "what": "lost"}]
    lines = "\n".join(map(str, warning_lines(read_run(summary() | {"also": [other]}))))
    assert "baseline (greedy pass@1 on x), final (greedy pass@1 on x): lost" in lines


def test_only_a_loss_that_is_shown_is_named() -> None:
    also = [further("lost", -0.2, WORSE), further("unclear", -0.01, UNDECIDED)]
    sentence = verdict_sentence(read_run(summary() | {"also": also, "greedy_skipped": "of --no-greedy-test"}))
    assert "because of --no-greedy-test; it got worse on lost, by -20.0 points (-25.0 to -15.0). " in sentence
    assert "unclear" not in sentence


def test_a_cycle_that_only_equals_the_base_does_not_beat_it() -> None:
    data = summary()
    data["base_dev"] = data["cycles"][data["chosen_cycle"] - 1]["dev"] = data["test"]["baseline"]
    assert any(line.startswith("No cycle beats the untrained model") for line in sentences(read_run(data)))
