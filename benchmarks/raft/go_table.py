"""The table of the Go experiment, for all test problems and for each half.

    python -m benchmarks.raft.go_table PROMPTED.json RUN_DIRECTORY…

A problem's score is its mean over the runs, so that a problem is one observation however many seeds there are.
"""

from __future__ import annotations

import json
import sys
from pathlib import Path

import numpy as np
from scipy import stats

PARTS = {"all": "", "MBXP": "MBGP/", "composed": "easy-go/"}


def scores(results: list[Path], key: str, prefix: str) -> np.ndarray:
    by_problem: dict[str, list[bool]] = {}
    for result in results:
        for sample in map(json.loads, result.with_suffix(".samples.jsonl").read_text().splitlines()):
            by_problem.setdefault(sample["problem_id"], []).append(sample[key])
    return np.array([100 * np.mean(by_problem[name]) for name in sorted(by_problem) if name.startswith(prefix)])


def difference(first: np.ndarray, second: np.ndarray) -> str:
    low, high = stats.ttest_rel(first, second).confidence_interval()
    return f"{np.mean(first - second):+.1f} ({low:+.1f} to {high:+.1f})"


def main(prompted: Path, *runs: Path) -> None:
    print("| problems | rate | untrained | one example | sham | RAFT | RAFT - sham | RAFT - one example |")
    print("|---|---|--:|--:|--:|--:|---|---|")
    for part, prefix in PARTS.items():
        for title, key in (("compile", "compiled"), ("pass@1", "passed")):
            names = ("baseline.json", "sham.json", "final.json")
            base, sham, raft = (scores([run / name for run in runs], key, prefix) for name in names)
            example = scores([prompted], key, prefix)
            rates = " | ".join(f"{model.mean():.1f}%" for model in (base, example, sham, raft))
            print(f"| {part} | {title} | {rates} | {difference(raft, sham)} | {difference(raft, example)} |")


if __name__ == "__main__":
    main(*map(Path, sys.argv[1:]))
