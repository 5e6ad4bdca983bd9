"""How long does `benchmark compare` take, from the command to its end? Ten results of a thousand problems by default.

Every model passes each problem at a rate of its own, near one that all of them share. The time is that of the whole
process, files and imports included; the best and the worst of several.

    python -m benchmarks.comparing.compare
"""

from __future__ import annotations

import argparse
import json
import os
import random
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from benchmarks.machine import measured_on

GOAL_S = 5.0


def main() -> int:
    """Measure, print a section, and fail where it took too long."""
    options = _options()
    load = os.getloadavg()[0]
    with tempfile.TemporaryDirectory() as folder:
        _write_results(Path(folder), options.results, options.problems, options.samples)
        seconds = [_compare(folder, options.k) for _ in range(options.repeat)]
    print("\n## Comparing results\n")
    print(f"{measured_on(load)}\n")
    print(
        f"`python -m benchmarks.comparing.compare`: {options.results} results of {options.problems} problems with "
        f"{options.samples} samples each, pass@{options.k}, the whole process: "
        f"{min(seconds):.1f} s (at most {max(seconds):.1f} s of {options.repeat})."
    )
    return int(min(seconds) > GOAL_S)


def _options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--results", type=int, default=10)
    parser.add_argument("--problems", type=int, default=1000)
    parser.add_argument("--samples", type=int, default=20)
    parser.add_argument("--k", type=int, default=1)
    parser.add_argument("--repeat", type=int, default=5)
    return parser.parse_args()


def _write_results(folder: Path, results: int, problems: int, samples: int) -> None:
    rng = random.Random(0)
    rates = [rng.betavariate(0.6, 0.9) for _ in range(problems)]
    for result in range(results):
        counts = {f"p{i}": _count(rng, i, rate, samples) for i, rate in enumerate(rates)}
        data = {"total": problems, "pass_at_k": {}, "problems": counts, "run": {"model": {"name": f"cycle_{result}"}}}
        (folder / f"cycle_{result}.json").write_text(json.dumps(data, indent=2))


def _count(rng: random.Random, i: int, rate: float, samples: int) -> dict[str, object]:
    own = min(1.0, max(0.0, rng.gauss(rate, 0.1)))
    passed = sum(rng.random() < own for _ in range(samples))
    return {"n": samples, "c": passed, "hash": f"{i:016x}", "compiled": samples, "category": f"category {i % 5}"}


def _compare(folder: str, k: int) -> float:
    began = time.perf_counter()
    command = [sys.executable, "-m", "halo_forge", "benchmark", "compare", folder, "--k", str(k)]
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL)
    return time.perf_counter() - began


if __name__ == "__main__":
    sys.exit(main())
