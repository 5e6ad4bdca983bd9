"""A user's way from a first benchmark to a comparison of training stages, command by command."""

from __future__ import annotations

import json
import shutil
from glob import glob
from itertools import chain

import pytest

from e2e.conftest import Answer, CommandLine
from e2e.training.test_full import QUICK, TRAINABLE, begun

STAGES = ("sft", "raft/cycle_1", "raft/cycle_3", "raft/cycle_5")
PROGRAM = '#include <cstdio>\nint main() { std::puts("5"); }'
pytestmark = [
    pytest.mark.extended,
    pytest.mark.one_process,
    pytest.mark.skipif(shutil.which("g++") is None, reason="needs g++"),
]


def words_of(halo: CommandLine, line: str) -> list[str]:
    """A command's arguments. Patterns are expanded as a shell does."""
    words = [sorted(glob(word, root_dir=halo.directory)) if "*" in word else [word] for word in line.split()[1:]]
    return list(chain(*words))


def typed(halo: CommandLine, line: str) -> Answer:
    """Run a command that has to succeed."""
    answer = halo(*words_of(halo, line), timeout=900)
    assert answer.status == 0, answer.err
    return answer


def benchmark_and_compare(halo: CommandLine, engine: str) -> None:
    problem = {"prompt": "Print 5.", "language": "cpp", "expected_output": "5"}
    halo.write("data/test.jsonl", *(problem | {"id": name, "category": name} for name in ("algorithms", "strings")))
    run = f"halo-forge benchmark run --prompts data/test.jsonl --model {engine}models"
    typed(halo, f"{run}/raft/cycle_5_final --verifier gcc --samples 20")
    typed(halo, f"{run}/raft/cycle_3_final --verifier gcc --samples 20 --k 1,5,10 --output results/benchmark.json")
    result = halo.json("results/benchmark.json")
    assert (result["total"], list(result["pass_at_k"])) == (2, ["1", "5", "10"])
    assert result["pass_rate"] == result["passed"] / 2
    assert {"total", "passed"} <= result["by_category"]["algorithms"].keys()
    assert {"generation_time", "verification_time"} <= result["timing"].keys()

    for stage in STAGES:
        typed(halo, f"{run}/{stage}/final_model --output results/{stage}.json")
    compare = "halo-forge benchmark compare results/*.json"
    compared = json.loads(typed(halo, f"{compare} --format json --html stages.html").out)
    names = [model["name"] for model in compared["models"] if "test" not in model["name"]]  # the first run's own file
    # For real models, cycle_3_final is cycle_3/final_model, so its second result is a copy and is not added.
    third = ["benchmark", "cycle_3"] if engine == "scripted:" else ["cycle_3"]
    assert names == ["sft", "cycle_1", *third, "cycle_5"]
    assert compared["baseline"] == "sft"
    assert "pass@1 after each stage of training" in (halo.directory / "stages.html").read_text()
    named = halo("benchmark", "compare", "results/benchmark.json", "results/sft.json")
    assert "cycle_1" not in named.out + named.err
    assert "the baseline is cycle_3" in named.err
    gated = halo(*words_of(halo, f"{compare} --require no-worse --margin 3"))
    assert "the baseline is cycle_3" in gated.err
    assert "cycle_1" not in gated.out

    for file in (halo.directory / "results").glob("*.json"):
        if not file.name.startswith("sft."):
            file.unlink()
    table = typed(halo, compare).out
    assert all(stage.removeprefix("raft/") in table for stage in STAGES)

    typed(halo, f"{run}/sft/final_model --hardware-metrics --output hardware.json")
    assert {"gpu_peak_memory_gb", "gpu_power_avg_w", "gpu_energy_wh"} <= halo.json("hardware.json")["hardware"].keys()


@pytest.mark.nightly
def test_with_scripted_models(halo: CommandLine) -> None:
    for model in ("raft/cycle_5_final", "raft/cycle_3_final", *(f"{stage}/final_model" for stage in STAGES)):
        halo.write(f"models/{model}", *({"problem_id": name, "text": PROGRAM} for name in ("algorithms", "strings")))
    benchmark_and_compare(halo, "scripted:")
    assert halo.json("results/sft.json")["pass_rate"] == 1


@TRAINABLE
@pytest.mark.nightly
@pytest.mark.timeout(3600)
def test_with_tiny_models_and_two_cycles_of_training(halo: CommandLine, request: pytest.FixtureRequest) -> None:
    begun(halo.directory, request)
    for stage in STAGES:
        shutil.copytree(halo.directory / "model", halo.directory / "models" / stage / "final_model")
    benchmark_and_compare(halo, "")
    small = ("--prompts", "test.jsonl", "--train-prompts", "train.jsonl", *QUICK)
    answer = halo("benchmark", "full", "--model", "model", *small, "--cycles", "2", timeout=1800)
    assert answer.status == 0, answer.err
    assert "final against baseline" in answer.out
