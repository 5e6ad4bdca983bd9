"""Differences by cluster: what they are with clusters of one, and what they become with larger ones."""

from __future__ import annotations

import random

import pytest

from halo_forge.comparison.build import build_comparison
from halo_forge.comparison.statistics import difference, interval
from halo_forge.comparison.types import Method
from support.results.comparing import differing_by, grouped_in_twos, result


def counts(seed: int) -> list[tuple[int, int]]:
    draw = random.Random(seed)
    return [(8, draw.randint(0, 8)) for _ in range(40)]


def gaps(a: list[tuple[int, int]], b: list[tuple[int, int]]) -> list[float]:
    return [x[1] / x[0] - y[1] / y[0] for x, y in zip(a, b, strict=True)]


@pytest.mark.parametrize("seed", range(4))
def test_clusters_of_one_are_the_paired_test(seed: int) -> None:
    a, b = counts(seed), counts(seed + 100)
    assert difference(a, b, 1, groups=range(40)) == difference(a, b, 1)


def test_the_test_of_many_clusters_is_exact() -> None:
    """Resampling gives no p-value below 0.0002, which Holm's correction for 23 results takes above 5%."""
    found = difference(*differing_by([1.0, 0.5] * 29 + [0.5, 0.5]), 1, groups=[number // 2 for number in range(60)])
    assert (found.p_value, found.method) == (pytest.approx(2 / 2**30), Method.EXACT)


@pytest.mark.parametrize(("samples", "k"), [(3001, 2), (1_000_000_007, 1)], ids=["large binomials", "too many sums"])
def test_resampling_flips_the_signs_of_whole_groups(samples: int, k: int) -> None:
    """Three groups favour one model, and the fourth slightly the other. 4 of 16 patterns of signs are as extreme."""
    a = [(samples, samples // 2 + number) for number in range(12)]
    b = [(samples, samples // 2 + samples // 50 if number < 3 else samples // number) for number in range(12)]
    assert difference(a, b, k, groups=[number // 3 for number in range(12)]).p_value == pytest.approx(4 / 16, abs=0.02)
    assert difference(a, b, k).p_value < 0.01


@pytest.mark.parametrize(("samples", "k", "groups"), [(10, 1, "abcdefgg"), (3000, 2, None)])
def test_rounding_errors_do_not_break_the_ties_of_equal_scores(samples: int, k: int, groups: str | None) -> None:
    draw = random.Random(0)
    for _ in range(20):
        a = [(samples, draw.randint(0, samples)) for _ in range(8)]
        assert difference(a, draw.sample(a, 8), k, groups=groups).p_value == pytest.approx(1)


def test_rounding_errors_do_not_break_the_ties_of_nearly_equal_scores() -> None:
    """The gaps of 1 and -1 cancel, and no choice of signs comes nearer to 0 than the tiny first gap."""
    a, b = differing_by([-1, 0, 1, -1, 1, 0, -1, 1])
    assert difference([(3, 1), *a], [(2503, 2381), *b], 3).p_value == 1


@pytest.mark.parametrize("models", [2, 3])
def test_an_interval_of_groups_is_widened_like_one_of_problems(models: int) -> None:
    rows = [[(8, 0)] * 4, [(8, 4), (8, 5), (8, 4), (8, 3)], [(8, 0)] * 4][:models]
    single = [result(f"m{number}", row) for number, row in enumerate(rows)]
    double = [grouped_in_twos(f"m{number}", sorted(row * 2)) for number, row in enumerate(rows)]
    expected, found = (build_comparison(results, "m0", [1]).pairs[0] for results in (single, double))
    assert (found.low, found.high) == pytest.approx((expected.low, expected.high))
    assert (found.p_value, found.distinguishable) == (2 / 2**4, False)


def test_twice_the_same_problem_is_one_observation() -> None:
    """Each problem doubled: an interval over problems would shrink, and this one does not."""
    single = gaps(counts(1), counts(2))
    double = [gap for gap in single for _ in range(2)]
    found = difference(*differing_by(double), 1, groups=[number // 2 for number in range(80)])
    assert (found.low, found.high) == pytest.approx(interval(single))
    assert interval(double)[0] > found.low  # type: ignore[operator]


def test_a_cluster_whose_gaps_cancel_tells_nothing() -> None:
    found = difference(*differing_by([0.5, -0.5, 0.25, -0.25]), 1, groups="aabb")
    assert (found.value, found.p_value) == (0.0, 1.0)


def test_gaps_that_are_all_alike_have_an_interval_all_the_same() -> None:
    found = difference(*differing_by([0.25] * 6), 1, groups="aabbcc")
    assert found.low is not None
    assert found.high is not None
    assert found.low < 0.25 < found.high


def test_one_cluster_has_no_interval() -> None:
    found = difference(*differing_by([0.1, 0.2, 0.3]), 1, groups="aaa")
    assert (found.low, found.high) == (None, None)


@pytest.mark.parametrize(("some", "groups", "says"), [([], [], "at least one"), ([0.1], [1, 2], "is longer")])
def test_refused(some: list[float], groups: list[int], says: str) -> None:
    with pytest.raises(ValueError, match=says):
        difference(*differing_by(some), 1, groups=groups)


@pytest.mark.nightly
def test_coverage_where_problems_of_a_cluster_go_together() -> None:
    """95% intervals of a mean of 0 hold it about 95 times of 100; over problems alone they would not."""
    draw = random.Random(5)
    held = held_alone = 0
    for _ in range(300):
        some, groups = [], []
        for cluster in range(25):
            common = draw.gauss(0, 0.1)
            for _ in range(3):
                some.append(common + draw.gauss(0, 0.05))
                groups.append(cluster)
        low, high = interval(some, groups=groups)
        held += low <= 0 <= high  # type: ignore[operator]
        low, high = interval(some)
        held_alone += low <= 0 <= high  # type: ignore[operator]
    assert held >= 270
    assert held_alone < 250


@pytest.mark.parametrize(("found_gaps", "mean"), [([1.0, -1.0] + [0.0] * 18, 0.0), ([1.0, 0.0] * 10, 0.5)])
def test_clusters_with_equal_means_have_an_interval_of_some_width(found_gaps: list[float], mean: float) -> None:
    found = difference(*differing_by(found_gaps), 1, groups=[number // 2 for number in range(20)])
    unseen = 1 - 0.05 ** (1 / 10)  # the share of clusters that may be unlike these ten
    assert (found.low, found.high) == pytest.approx((mean - unseen * (1 + mean), mean + unseen * (1 - mean)))
