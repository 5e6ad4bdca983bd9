"""How often the intervals of second tries cover the truth, and whether missing verdicts bias the rate. Simulated.

python -m benchmarks.comparing.tries
"""

from __future__ import annotations

import argparse

import numpy as np

from halo_forge.comparison.margin import margin_interval
from halo_forge.comparison.statistics import interval
from halo_forge.metrics import mean_pass_at_k, pass_at_k
from halo_forge.results.schema import ProblemCount, TryCount
from halo_forge.results.tries import counts_after

# Problems, samples, the beta distribution of a problem's chance p, the chance of a repair as a + b * p, the share of
# problems that are always repaired, and the share of second tries without a verdict.
SETTINGS = (
    (16, 2, (0.3, 3), (0.02, 0.5), 0.0, 0.0),
    (40, 2, (0.5, 0.5), (0.0, 1.0), 0.0, 0.0),
    (40, 10, (0.3, 3), (0.0, 0.9), 0.04, 0.0),
    (164, 2, (0.5, 0.5), (0.2, 0.5), 0.0, 0.0),
    (164, 10, (0.3, 1), (0.0, 0.3), 0.0, 0.0),
    (164, 2, (0.5, 0.5), (0.2, 0.5), 0.0, 0.2),
)


def simulate(
    runs: int, problems: int, n: int, beta: tuple[float, float], repair: tuple[float, float], always: float, lost: float
) -> str:
    """A line of the table."""
    random = np.random.default_rng(0)
    mean, square = beta[0] / sum(beta), beta[0] * (beta[0] + 1) / sum(beta) / (sum(beta) + 1)
    after = always + (1 - always) * (mean + repair[0] * (1 - mean) + repair[1] * (mean - square))
    gain = after - (2 * mean - square)
    found = []
    for _ in range(runs):
        p = random.beta(*beta, problems)
        first = random.binomial(n, p)
        judged = random.binomial(n - first, 1 - lost)
        second = random.binomial(judged, np.where(random.random(problems) < always, 1, repair[0] + repair[1] * p))
        counts = {
            str(name): ProblemCount(n=n, c=int(c), tries={2: TryCount(n=int(tried), c=int(passed))})
            for name, (c, tried, passed) in enumerate(zip(first, judged, second, strict=True))
        }
        pairs = list((counts_after(counts, 2) or {}).values())
        rate = mean_pass_at_k(pairs, 1)
        rates, again = [c / total for total, c in pairs], [pass_at_k(n, int(c), 2) for c in first]
        gaps = np.subtract(rates, again).tolist()
        ours, paired_t = margin_interval(gaps), interval(gaps)
        covered = [
            low <= truth <= high for truth, (low, high) in ((after, rate.bounds), (gain, ours), (gain, paired_t))
        ]
        found.append([rate.value - after, *covered])
    bias, *coverage = np.mean(found, axis=0)
    shares = " | ".join(f"{share:.1%}" for share in coverage)
    return f"| {problems} x {n} | {lost:.0%} | {after:.1%} | {100 * gain:+.1f} | {100 * bias:+.2f} | {shares} |"


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--runs", type=int, default=1000)
    runs = parser.parse_args().runs

    print("| samples | no verdict | rate | gain (pts) | bias (pts) | rate covered | gain covered | by paired t |")
    print("|---" * 8 + "|")
    for setting in SETTINGS:
        print(simulate(runs, *setting), flush=True)
