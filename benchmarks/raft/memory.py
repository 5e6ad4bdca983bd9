"""The peak memory and the CPU time of whole training processes, including their imports and the merge.

PYTHONPATH=tests python -m benchmarks.raft.memory mixed  # against plain TRL
PYTHONPATH=tests python -m benchmarks.raft.memory estimate HUB_ID TOKENS…  # against the plan's estimate
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path

from halo_forge.models.transformers.sizing import this_machine
from halo_forge.models.weights.hub import fetch
from halo_forge.training.examples.tokenized import write_examples
from halo_forge.training.job import FIGURES, Job, TrainSettings, prepare_environment
from halo_forge.training.machine.memory import Device, TrainingMemory, describe_base
from support.models.thinkers import examples_of, losses_of_trl, thinker

MIXED = [500, 800, 1500, 2500, 4000, 7000, 12_000, 20_000]
TRAINER = ["-m", "halo_forge.training.trainer"]


def measure(command: list[str], base: Path, lengths: list[int], steps: int) -> tuple[int, float, list[float]]:
    """The peak bytes, the CPU seconds and the losses of a training whose steps each have all examples."""
    with tempfile.TemporaryDirectory() as folder:
        examples, job = Path(folder, "examples.jsonl"), Path(folder, "job.json")
        write_examples(examples, examples_of(lengths))
        settings = {"epochs": steps, "steps": 0, "batch": len(lengths)}
        job.write_text(
            json.dumps({"base": str(base), "examples": str(examples), "place": folder, "settings": settings})
        )
        with subprocess.Popen([*command, job], stdout=subprocess.DEVNULL) as process:
            usage = os.wait4(process.pid, 0)[2]
        losses = [step["loss"] for step in json.loads(Path(folder, FIGURES).read_text())["steps"]]
    return usage.ru_maxrss * 1024, usage.ru_utime + usage.ru_stime, losses


def mixed() -> None:
    commands = {"ours": [sys.executable, *TRAINER], "TRL": [sys.executable, "-m", __spec__.name, "trl"]}
    with tempfile.TemporaryDirectory() as folder:
        base = thinker(Path(folder))
        for name, command in commands.items():
            peak, seconds, losses = measure(command, base, MIXED, steps=4)
            print(f"{name}: {peak / 1e9:.2f} GB, {len(losses) * sum(MIXED) / seconds:,.0f} tokens/CPU s, {losses}")


def estimate(hub_id: str, lengths: list[int]) -> None:
    base = Path(hub_id) if os.path.isdir(hub_id) else fetch(hub_id)
    for length in lengths:
        planned = TrainingMemory(describe_base(base), Device.of(this_machine()), TrainSettings()).expected(length)
        peak, _, _ = measure([sys.executable, *TRAINER], base, [length], steps=1)
        print(f"{length} tokens: {planned / 1e9:.2f} GB planned, {peak / 1e9:.2f} GB measured: {planned / peak:.2f}")


def main(words: list[str]) -> None:
    match words:
        case ["mixed"]:
            mixed()
        case ["estimate", hub_id, *lengths]:
            estimate(hub_id, list(map(int, lengths)))
        case ["trl", file]:
            job = Job.read(Path(file))
            (job.place / FIGURES).write_text(json.dumps({"steps": [{"loss": loss} for loss in losses_of_trl(job)]}))
        case _:
            sys.exit(__doc__)


if __name__ == "__main__":
    prepare_environment(os.environ)
    main(sys.argv[1:])
