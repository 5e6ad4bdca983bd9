"""`benchmark full` gives the right verdict on models with a known gain, which are planted after a training."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from e2e.conftest import CommandLine
from halo_forge.training import done_marker

pytestmark = [pytest.mark.nightly, pytest.mark.engines("trl"), pytest.mark.timeout(1800)]

DIGITS = Path(__file__).parents[2] / "golden/earlier/d936599d/model"  # its logits hardly depend on the prompt
FULL = (
    "benchmark full -m model -p test.jsonl --train-prompts train.jsonl --teacher scripted:teacher.jsonl --cycles 1 "
    "--train-samples 1 --epochs 1 --dev-share 0 --max-tokens 1 --engine transformers -o out"
)


def plant(model: Path, favourite: str, scale: float) -> None:
    """Let a model prefer one digit. `scale` multiplies all its logits."""
    from safetensors.numpy import load_file, save_file

    weights = load_file(DIGITS / "model.safetensors")
    weights["lm_head.weight"][ord(favourite), 0] = weights["lm_head.weight"][:, 0].max() + 0.05
    weights["lm_head.weight"] *= scale
    save_file(weights, model / "model.safetensors", {"format": "pt"})


def opening_sentence(halo: CommandLine, *, tested: str, planted: str, scale: float) -> str:
    """The base prefers 7, which the other set wants. The test problems want `tested`."""
    for part, digit in {"train": "7", "test": tested, "other": "7"}.items():
        rows = []
        for name in (f"{part}{letter}" for letter in "abcdefghijkl"):
            rows.append({"id": name, "prompt": f"{name}=", "tests": f"assert {name} == {digit}"})
        halo.write(f"{part}.jsonl", *(row | {"language": "python", "prompt_is_code": True} for row in rows))
    halo.write("teacher.jsonl", *({"problem_id": row["id"], "text": "7"} for row in halo.lines("train.jsonl")))
    plant(shutil.copytree(DIGITS, halo.directory / "model"), "7", 1)
    trained = halo(*FULL.split(), "--no-greedy-test", timeout=900)
    assert trained.status == 0, trained.err

    cycle = halo.directory / "out/cycle_1"
    plant(cycle / "final_model", planted, scale)
    done_marker.mark_complete(cycle, ["final_model", "cycle.json"])
    for file in cycle.parent.glob("final.*"):
        file.unlink()
    answer = halo(*FULL.split(), "--also-test", "other.jsonl", timeout=900)
    assert answer.status == 0, answer.err
    assert halo.json("out/summary.json")["test"]["differences"]["final - baseline"]["pass_at_1"]["verdict"] == "better"
    return " ".join(answer.out.partition("RAFT of")[0].split())


def test_a_sharper_model_is_not_called_better(halo: CommandLine) -> None:
    sentence = opening_sentence(halo, tested="7", planted="7", scale=30)
    assert "is not shown to beat the untrained one under greedy decoding: pass@1 changed by +0.0 points" in sentence
    assert "worse" not in sentence
    compared = halo("benchmark", "compare", "out/baseline.json", "out/final.json")
    assert "benchmark compare out/greedy/baseline.json out/greedy/final.json" in compared.err


def test_a_loss_on_another_set_is_in_the_first_sentence(halo: CommandLine) -> None:
    sentence = opening_sentence(halo, tested="3", planted="3", scale=1)
    assert sentence.startswith("The trained model beats the untrained one under greedy decoding")
    assert "it got worse on other.jsonl, by -100.0 points" in sentence
