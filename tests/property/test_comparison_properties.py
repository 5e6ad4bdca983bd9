"""In small random runs, a pair's verdict, interval and detectable gap agree, as numbers and as printed."""

from __future__ import annotations

import re
from collections import Counter

import numpy as np
import pytest

from halo_forge.comparison import Pair
from halo_forge.comparison.build import build_comparison, paired
from halo_forge.comparison.statistics import difference
from halo_forge.report.content.comparison_text import sentence
from halo_forge.results.schema import Result
from support.results.comparing import RUN, differing_by, grouped_in_twos, result

pytestmark = pytest.mark.extended


def random_results(rng: np.random.Generator, models: int) -> tuple[list[Result], int]:
    """Results on the same few problems, and a k. Each model gains on a share of them, so that few or all may differ."""
    problems, samples = int(rng.choice([2, 3, 5, 6, 7, 8, 12, 20, 40])), int(rng.choice([1, 2, 5, 20]))
    base = rng.beta(0.5, 1.5, problems).round(rng.choice([0, 2]))
    settings = RUN | ({"looks": {"alpha": 0.0125}} if rng.random() < 0.1 else {})
    results = []
    for number in range(models):
        gains = (rng.random(problems) < rng.choice([0, 0.2, 1])) * rng.choice([0.2, 0.5, 1])
        passed = rng.binomial(samples, np.minimum(1, base + gains))
        results.append(result(f"m{number}", [(samples, int(c)) for c in passed], settings))
    return results, int(rng.integers(1, min(samples, 3) + 1))


def check(pair: Pair, text: str) -> None:
    assert pair.low is not None
    assert pair.high is not None
    assert pair.difference is not None
    assert pair.problems is not None
    assert -1 <= pair.low <= pair.difference + 1e-12 <= pair.high + 2e-12 <= 1 + 2e-12
    assert pair.distinguishable == (pair.low > 0 or pair.high < 0)
    (signs,) = re.findall(r"CI \[(.)\S+, (.)", text)
    assert pair.distinguishable == (signs in (("+", "+"), ("-", "-"))), text
    if pair.distinguishable:
        assert pair.p_holm is not None
        assert pair.p_holm <= 0.05
        assert pair.problems >= 6
        return
    assert pair.smallest_gap is None or abs(pair.difference) < pair.smallest_gap <= 1
    assert pair.problems_needed is None or pair.problems_needed > pair.problems
    if found := re.search(r"detects gaps of (\S+) pts", text):
        assert float(found[1]) > round(100 * abs(pair.difference), 1), text
        assert pair.problems - (pair.equal or 0) >= 6, text


@pytest.mark.parametrize(("models", "runs"), [(2, 500), (3, 150), (5, 40)])
def test_verdict_interval_and_detectable_gap_agree(models: int, runs: int) -> None:
    rng = np.random.default_rng(models)
    seen: Counter[str] = Counter()
    for _ in range(runs):
        results, k = random_results(rng, models)
        counts = {one.name: [(x.n, x.c) for x in (one.problems or {}).values()] for one in results}
        pairs = build_comparison(results, "m0", [k]).pairs
        for pair in pairs:
            check(pair, sentence(pair, len(pairs)))
            # The verdict, on which a gate's exit status rests, comes from the t interval before it is widened.
            t = difference(counts[pair.a], counts[pair.b], k, pair.look_alpha or 0.05)
            is_apart = (t.low or 0) > 0 or (t.high or 0) < 0
            assert pair.distinguishable == (is_apart and (pair.p_holm or 0) <= 0.05)
            seen["distinguishable" if pair.distinguishable else "t alone" if is_apart else "neither"] += 1
    assert min(seen[kind] for kind in ("distinguishable", "t alone", "neither")) >= 10, seen


def test_the_interval_of_a_training_run_excludes_0_only_with_a_small_p_value() -> None:
    rng = np.random.default_rng(0)
    for _ in range(100):
        problems = int(rng.integers(3, 12))
        gaps = rng.integers(rng.choice([-1, 1]), 5, problems) / 4
        a, b = differing_by(gaps.tolist())
        found = paired(grouped_in_twos("a", a), grouped_in_twos("b", b), 1)
        assert found.low is not None
        assert found.high is not None
        assert found.difference is not None
        assert found.p_value is not None
        assert found.low <= found.difference <= found.high
        assert found.p_value <= 0.05 or found.low <= 0 <= found.high
