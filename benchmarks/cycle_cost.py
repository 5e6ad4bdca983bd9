"""The CPU time of each stage of one training, to show what a cycle costs besides its steps.

python benchmarks/cycle_cost.py MODEL_DIRECTORY
"""

from __future__ import annotations

import sys
import tempfile
import threading
from itertools import pairwise
from pathlib import Path

import psutil
from machine import cpu_s, measured_on

from halo_forge.models.base import SamplingSettings
from halo_forge.problems import load_problems
from halo_forge.training.examples import from_teacher, load_tokenizer, write_examples
from halo_forge.training.job import TrainSettings
from halo_forge.training.phases import Trainer
from halo_forge.training.plan import CyclePaths
from halo_forge.types import Sample
from halo_forge.types.events import Done, Waiting


def main(model: Path) -> None:
    tokenizer = load_tokenizer(model, SamplingSettings())
    problems = load_problems("demo-train").problems[40:60]
    examples = [from_teacher(tokenizer, one, Sample(one.id, 0, f"```cpp\n{one.solution}```"), 1) for one in problems]
    starts: list[tuple[str, float]] = []

    def listen(event: object) -> None:
        if isinstance(event, Waiting | Done):
            starts.append((event.title if isinstance(event, Waiting) else "end", cpu_s()))

    trainer = Trainer(1, threading.Event(), listen)
    with tempfile.TemporaryDirectory() as folder:
        paths = CyclePaths(Path(folder))
        write_examples(paths.examples, examples)
        trainer.train(model, paths, TrainSettings(batch=1, epochs=1, steps=20))

    print(f"{measured_on(psutil.getloadavg()[0])}\n\n| stage | CPU seconds |\n|---|--:|")
    for (stage, start), (_, end) in pairwise(starts):
        print(f"| {stage} | {end - start:.1f} |")


if __name__ == "__main__":
    main(Path(sys.argv[1]))
