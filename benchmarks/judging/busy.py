"""Does judging get on beside other work? A run and a scoring of the same samples, beside busy processes.

The run has a scripted model, which takes no time, so it has nothing to do but judge. Each is a command of its own, as a
user types it. They take turns, because the machine may have yet other things to do.

    python -m benchmarks.judging.busy
"""

from __future__ import annotations

import argparse
import json
import os
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from benchmarks.judging.load import busy
from benchmarks.machine import measured_on

MOST = 1.3
PROGRAM = """
#include <algorithm>
#include <iostream>
#include <vector>
int main() {{
    std::vector<long> all{{{number}}};
    for (long i = 1; i < 3000000; i++) all.push_back((all.back() * 48271 + i) % 2147483647);
    std::sort(all.begin(), all.end());
    std::cout << (all.front() <= all.back()) << "\\n";
}}
"""


def seconds_of(place: Path, *words: str) -> float:
    """How long a command takes that judges everything anew."""
    command = [str(Path(sys.executable).with_name("halo-forge")), "benchmark", *words, "--prompts", "problems.jsonl"]
    started = time.monotonic()
    done = subprocess.run(
        [*command, "--k", "1", "--fresh", "--output", "result.json"], cwd=place, capture_output=True, text=True,
        check=False,
    )  # fmt: skip
    if done.returncode != 0:
        sys.exit(done.stderr)
    return time.monotonic() - started


def main() -> None:
    """Measure, and print a section of Markdown."""
    options = argparse.ArgumentParser(description=__doc__.splitlines()[0] if __doc__ else None)
    options.add_argument("--samples", type=int, default=20)
    options.add_argument("--busy", type=int, default=4, help="processes beside the judge")
    options.add_argument("--rounds", type=int, default=5)
    chosen = options.parse_args()
    problem = {"id": "sorted", "prompt": "Say 1.", "language": "cpp", "stdin": "", "expected_output": "1\n"}
    samples = [{"problem_id": "sorted", "text": PROGRAM.format(number=n)} for n in range(chosen.samples)]
    run_s, score_s = [], []
    before = os.getloadavg()[0]
    with tempfile.TemporaryDirectory() as directory, busy(chosen.busy):
        place = Path(directory)
        (place / "problems.jsonl").write_text(json.dumps(problem) + "\n")
        (place / "samples.jsonl").write_text("".join(json.dumps(sample) + "\n" for sample in samples))
        for _ in range(chosen.rounds):
            words = ("--model", "scripted:samples.jsonl", "--samples", str(chosen.samples))
            run_s.append(seconds_of(place, "run", *words))
            score_s.append(seconds_of(place, "score", "samples.jsonl"))
    ratios = [run / score for run, score in zip(run_s, score_s, strict=True)]
    print("## Judging beside other work\n")
    print(f"{measured_on(before)}\n")
    print(
        f"`python -m benchmarks.judging.busy --samples {chosen.samples} --busy {chosen.busy} "
        f"--rounds {chosen.rounds}`: seconds, medians of the rounds, in which the two took turns.\n"
    )
    print("| `benchmark run`, scripted | `benchmark score` | run / score, median (each round) |\n|---|---|---|")
    each = ", ".join(f"{ratio:.2f}" for ratio in ratios)
    middle = statistics.median(ratios)
    print(f"| {statistics.median(run_s):.1f} | {statistics.median(score_s):.1f} | {middle:.2f} ({each}) |")
    sys.exit(middle > MOST)


if __name__ == "__main__":
    main()
