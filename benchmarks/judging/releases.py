"""Scores the same answers with this halo-forge and with another, and compares verdicts, CPU time and memory.

    python -m benchmarks.judging.releases OTHER/bin/halo-forge SAMPLES PROBLEMS [--workers N] [--empty-cache]

Unless the cache is to be empty, judge a few of the answers with each first.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import psutil
from benchmarks.machine import cpu_s, measured_on


def tree_memory_mb(root: psutil.Process) -> float:
    """Memory of a process and its descendants, with shared pages counted once."""
    total = 0
    for process in (root, *root.children(recursive=True)):
        with contextlib.suppress(psutil.Error):
            total += process.memory_full_info().pss
    return total / 2**20


def score(program: Path, options: argparse.Namespace, directory: Path) -> dict[tuple[str, int], str]:
    """Print what scoring costs, and return the outcome of each sample."""
    command = [program, "benchmark", "score", options.samples, "-p", options.problems, "-o", directory / "r.json"]
    command += ["--workers", str(options.workers), "--no-hardware-metrics"]
    env = os.environ | ({"XDG_CACHE_HOME": str(directory / "cache")} if options.empty_cache else {})

    started_at, cpu_before_s, peak_mb = time.time(), cpu_s() - time.process_time(), 0.0
    with subprocess.Popen(command, env=env, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
        while process.poll() is None:
            peak_mb = max(peak_mb, tree_memory_mb(psutil.Process(process.pid)))
            time.sleep(0.5)
    used_s = cpu_s() - time.process_time() - cpu_before_s

    lines = [json.loads(line) for line in (directory / "r.samples.jsonl").read_text().splitlines()]
    first_s = min(line["times"]["judged_at"] for line in lines) - started_at
    passed = f"{sum(line['passed'] for line in lines)} of {len(lines)} pass"
    print(f"{program}: {used_s:.1f} CPU s, at most {peak_mb:.0f} MB, first verdict after {first_s:.1f} s, {passed}")
    return {(line["problem_id"], line["index"]): line["outcome"] for line in lines}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    for name in ("other", "samples", "problems"):
        parser.add_argument(name, type=Path)
    parser.add_argument("--workers", type=int, default=2)
    parser.add_argument("--empty-cache", action="store_true")
    options = parser.parse_args()

    outcomes = []
    for program in (Path(sys.executable).with_name("halo-forge"), options.other):
        with tempfile.TemporaryDirectory() as directory:
            outcomes.append(score(program, options, Path(directory)))
    print("verdicts that differ:", sorted(outcomes[0].items() ^ outcomes[1].items()) or "none")
    print(measured_on())


if __name__ == "__main__":
    main()
