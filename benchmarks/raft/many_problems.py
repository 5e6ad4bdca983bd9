"""The CPU time and memory that `benchmark full` needs up to its first training step, by the number of problems.

    python -m benchmarks.raft.many_problems 2000 20000

The teacher is a script whose answers are right, and the student a tiny random model, so what remains is halo-forge's
own work: splitting, judging, selecting and tokenising. The teacher's CPU time is not counted.
"""

from __future__ import annotations

import contextlib
import json
import random
import re
import signal
import string
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import psutil

from support.models.small_models import bytes_tokenizer, small_model
from support.servers.serving import Act, Body, prompt_of, serving

OPTIONS = (
    "--cycles 1 --train-samples 1 --samples 1 --max-tokens 4 --teacher-option max-tokens=64 --prompt-style completion "
    "--test-share 0.05 --dev-share 0 --engine transformers"
)


def problem(number: int) -> str:
    # Prompts that differ only in their numbers would be one concept.
    name = "".join(random.Random(number).choices(string.ascii_lowercase, k=12))
    row = {
        "task_id": f"p/{number}",
        "prompt": f'def add(x):\n    """Add the offset of {name}, which is {number}."""\n',
        "test": f"def check(candidate):\n    assert candidate(1) == {number + 1}\n",
        "entry_point": "add",
    }
    return json.dumps(row) + "\n"


def teacher(_: int, request: Body) -> Act:
    offset = "".join(re.findall(r"which is (\d+)", prompt_of(request)))
    return Act({"choices": [{"index": 0, "finish_reason": "stop", "text": f"\n    return x + {offset}\n"}]})


def usage(root: psutil.Process) -> tuple[float, int, int]:
    """The CPU seconds and the memory of a process with its descendants, and the memory of the process alone."""
    seconds, memory = 0.0, 0
    for process in (root, *root.children(recursive=True)):
        with contextlib.suppress(psutil.NoSuchProcess):
            seconds += sum(process.cpu_times()[:4])
            memory += process.memory_info().rss
    return seconds, memory, root.memory_info().rss


def measure(folder: Path, url: str, count: int) -> str:
    (folder / "problems.jsonl").write_text("".join(map(problem, range(count))))
    arguments = f"benchmark full -m ./model -p problems.jsonl --teacher {url} -o run-{count} {OPTIONS}".split()
    command, log, readings = [sys.executable, "-m", "halo_forge", *arguments], folder / "log", []

    with log.open("w") as output, psutil.Popen(command, cwd=folder, stdout=output, stderr=subprocess.STDOUT) as run:
        while "gradient norm" not in log.read_text().partition("cycle 1 of 1")[2]:  # the trial has a step too
            if run.poll() is not None:
                sys.exit(log.read_text())
            readings.append(usage(run))
            time.sleep(1)
        run.send_signal(signal.SIGINT)

    seconds, memory, own_memory = map(max, zip(*readings, strict=True))
    return f"| {count:,} | {seconds:.0f} s | {own_memory / 1e6:,.0f} MB | {memory / 1e6:,.0f} MB |"


def main(counts: list[int]) -> None:
    with tempfile.TemporaryDirectory() as name, serving(teacher) as server:
        folder = Path(name)
        bytes_tokenizer(folder / "tokenizer")
        small_model("llama", folder / "tokenizer", folder / "model", vocab_size=257, eos_token_id=256)
        print("| problems | CPU time | peak memory, main process | all processes |\n|--:|--:|--:|--:|")
        for count in counts:
            print(measure(folder, server.url, count), flush=True)


if __name__ == "__main__":
    main([int(count) for count in sys.argv[1:]])
