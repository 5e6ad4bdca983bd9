"""How much ``benchmark decide`` saves, and how often it errs.

    python -m benchmarks.comparing.decide lcb_codegen.jsonl

The file is data/lcb_codegen.jsonl of crux-eval/eval-arena at commit 1c869f4: the pass rates of 58 models on 400
LiveCodeBench problems. Each rate is taken as the model's true chance, and every pair is decided with made-up samples.
"""

from __future__ import annotations

import argparse
import json
from pathlib import Path

import numpy as np
from scipy.stats import ttest_rel

from halo_forge.comparison.interim import Conclusion, Question
from support.results.deciding import drawn, last_look

SAMPLES = 20


def main(file: Path, against_itself: int) -> None:
    rates: dict[str, dict[str, float]] = {}
    for row in map(json.loads, file.read_text().splitlines()):
        rates.setdefault(row["model"], {})[row["example_id"]] = row["pass1"]
    models = np.array([[rates[name][key] for key in sorted(rates[name])] for name in sorted(rates)])
    rng = np.random.default_rng(0)

    def decided(first: int, second: int, question: Question) -> tuple[Conclusion, float, bool]:
        """The finding, its share of all samples, and whether one test of all samples tells the two apart."""
        a, b = drawn(models[[first, second]][:, rng.permutation(models.shape[1])], SAMPLES, rng)
        end = last_look(a, b, question)
        share = end.look.problems * end.look.samples / a.size
        return question.finding(end.low, end.high), share, bool(ttest_rel(a[-1], b[-1]).pvalue < 0.05)

    pairs = [(i, j) for i in range(len(models)) for j in range(i)]
    gaps = np.array([models[j].mean() - models[i].mean() for i, j in pairs])
    findings, shares, whole = map(np.array, zip(*(decided(i, j, Question()) for i, j in pairs), strict=True))
    signs = (findings == Conclusion.BETTER).astype(int) - (findings == Conclusion.WORSE)
    print("| true gap, points | pairs | decided | by a whole run | wrong sign | samples, mean | median |")
    print("|---|---|---|---|---|---|---|")
    for low, high in ((0, 2), (2, 5), (5, 10), (10, 100), (0, 100)):
        these = (100 * abs(gaps) >= low) & (100 * abs(gaps) < high)
        print(
            f"| {low} to {high} | {these.sum()} | {np.mean(signs[these] != 0):.1%} | {whole[these].mean():.1%} | "
            f"{np.sum(signs[these] * gaps[these] < 0)} | 1/{1 / shares[these].mean():.1f} | "
            f"1/{1 / np.median(shares[these]):.1f} |"
        )
    for margin in (None, 3):
        ends = [decided(i, i, Question.of(None, margin)) for i in rng.integers(len(models), size=against_itself)]
        findings, shares, _ = map(np.array, zip(*ends, strict=True))
        told_apart = np.isin(findings, [Conclusion.BETTER, Conclusion.WORSE]).mean()
        print(
            f"a model against itself, margin {margin}: {told_apart:.1%} "
            f"told apart, {np.mean(findings == Conclusion.WITHIN_MARGIN):.0%} within, "
            f"1/{1 / shares.mean():.1f} of the samples"
        )


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("file", type=Path)
    parser.add_argument("--against-itself", type=int, default=500, metavar="N", help="decisions between equal models")
    main(**vars(parser.parse_args()))
