"""Calculates pass@k and related metrics with error bars. All functions are pure functions on counts.

Terms: a problem has ``n`` judged samples, ``c`` of them passed, and the metric is about ``k`` samples.
``counts`` holds one ``(n, c)`` pair for each problem, in any order. Every result is a rate or a probability between 0
and 1, never a percentage, and nothing is rounded.

Counts have to be whole numbers with 0 <= c <= n and k >= 1. `pass_at_k`, `pass_hat_k` and `g_pass_at_k` also need
n >= k. Other values raise `ValueError` (`TypeError` if not a whole number); the message says which number is wrong.

Sources:

- [Chen] M. Chen et al., Evaluating Large Language Models Trained on Code, 2021, arXiv:2107.03374.
- [Yao] S. Yao et al., tau-bench, 2024, arXiv:2406.12045.
- [Liu] J. Liu et al., Are Your LLMs Capable of Stable Reasoning?, 2024, arXiv:2412.13147.
- [Miller] E. Miller, Adding Error Bars to Evals, 2024, arXiv:2411.00640.
- [Bowyer] S. Bowyer et al., Don't Use the CLT in LLM Evals With Fewer Than a Few Hundred Datapoints, 2025,
  arXiv:2503.01747.
- [Wilson] E. B. Wilson, Probable Inference, J. Am. Stat. Assoc. 22 (1927) 209-212.
"""

from __future__ import annotations

import math
import re
from collections import Counter, defaultdict
from collections.abc import Callable, Hashable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from fractions import Fraction
from functools import lru_cache
from operator import index

from halo_forge.types import Estimate

# scipy is imported where it is used: importing it here would slow down every command.

_ROUNDS_TO_ONE = 40  # exp(-40) < 2**-54: 1 minus less than that is 1.0
_ROUNDS_TO_ZERO = 746  # exp(-746) < 2**-1075: below half of the smallest float
_ROUNDING_NOISE = 1e-20  # a sum of squares below this is made of rounding errors
_MAX_EXACT_TERMS = 10_000  # longer products are summed as logarithms, because exact integers would take seconds
_MAX_EXACT_SAMPLES = 2_000  # up to this n, sums over many binomials use exact integers

Groups = Sequence[Hashable]  # the group of each problem, in the order of `counts`


# One problem


def pass_at_k(n: int, c: int, k: int) -> float:
    """Probability that at least one of k samples, drawn from the n without replacement, passes.

    ``1 - C(n-c, k) / C(n, k)``, the unbiased estimate of [Chen]. It is computed with exact integers and rounded once,
    so the result is the float nearest to the true fraction. The exception is when both c and k are above 10,000 and the
    result is not 1: then logarithms are summed, and the result is accurate to a few units in the last place.
    """
    n, c, k = _check_defined(n, c, k)
    if n - c < k:
        return 1.0
    # C(n-c, k) / C(n, k) is symmetric in c and k, so we use the cheaper form with the smaller one.
    smaller, larger = sorted((c, k))
    if smaller * larger > _ROUNDS_TO_ONE * n:  # the fraction is at most exp(-smaller*larger/n)
        return 1.0
    if smaller > _MAX_EXACT_TERMS:
        return -math.expm1(_log_miss_probability(n, smaller, larger))
    subsets = math.comb(n, smaller)
    return (subsets - math.comb(n - larger, smaller)) / subsets


@lru_cache(maxsize=65536)
def exact_pass_at_k(n: int, c: int, k: int) -> Fraction:
    """`pass_at_k` as an exact fraction, for counts that are known to be valid."""
    return 1 - Fraction(math.comb(n - c, k), math.comb(n, k))


def pass_hat_k(n: int, c: int, k: int) -> float:
    """pass^k: probability that all k samples, drawn from the n without replacement, pass.

    ``C(c, k) / C(n, k)``, from [Yao]. Computed with exact integers and rounded once, as in `pass_at_k`; beyond 10,000
    terms the relative error is below 1e-12.
    """
    n, c, k = _check_defined(n, c, k)
    return _miss_probability(n, n - c, k)


def g_pass_at_k(n: int, c: int, k: int, tau: float | Fraction) -> float:
    """G-Pass@k at threshold tau: probability that at least ceil(tau*k) of k samples pass.

    The samples are drawn from the n without replacement:
    ``sum(C(c, j) * C(n-c, k-j) for j in ceil(tau*k)..k) / C(n, k)``, from [Liu]. With tau <= 1/k it is pass@k
    and with tau == 1 it is pass^k. For n up to 2,000 it is computed with exact integers and rounded once. For larger n
    it is the survival function of scipy's hypergeometric distribution.

    Args:
        tau: the share of the k samples that has to pass, in (0, 1]. A float means the decimal that it prints as, so
            that 0.55 of 100 is 55. The floating-point product is slightly larger and would round up to 56.
    """
    n, c, k = _check_defined(n, c, k)
    if not 0 < tau <= 1:
        raise ValueError(f"tau must be above 0 and at most 1, got {tau}")
    min_passes = math.ceil(Fraction(str(tau)) * k)
    if min_passes > c:
        return 0.0
    if min_passes <= k - (n - c):  # enough pass even if every failed sample is drawn
        return 1.0
    if n > _MAX_EXACT_SAMPLES:
        from scipy.stats import hypergeom

        return min(1.0, max(0.0, float(hypergeom.sf(min_passes - 1, n, c, k))))
    pass_counts = range(min_passes, min(c, k) + 1)
    return sum(math.comb(c, j) * math.comb(n - c, k - j) for j in pass_counts) / math.comb(n, k)


def within_variance(n: int, c: int, k: int) -> float | None:
    """Variance of `pass_at_k` for this problem between reruns with n samples each.

    ``q**2 - C(n-c, 2k) / C(n, 2k)`` with ``q = C(n-c, k) / C(n, k)``. The second term is an unbiased estimate of the
    square of the true probability that k samples all fail, because it uses two disjoint sets of k. The result is the
    within-problem part of the variance in [Miller], generalised to any k. The difference is computed as ``-q**2 *
    expm1(sum(log1p(...)))``, which avoids cancellation.
    ``None`` when n < 2k, where it cannot be estimated.
    """
    n, c = _check_counts(n, c)
    k = _check_k(k)
    if n < 2 * k:
        return None
    q = _miss_probability(n, c, k)
    if q == 0 or c == 0:
        return 0.0
    if n - c < 2 * k:
        return q * q
    # Both products equal C(n-c, 2k) / C(n, 2k) / q**2.
    if k <= c:
        logs = math.fsum(math.log1p(-c * k / ((n - k - i) * (n - c - i))) for i in range(k))
    else:
        logs = math.fsum(math.log1p(-((k / (i - k)) ** 2)) for i in range(n - c + 1, n + 1))
    return -q * q * math.expm1(logs)


# Many problems


def mean_pass_at_k(counts: Sequence[tuple[int, int]], k: int, groups: Groups | None = None) -> Estimate:
    """Mean of `pass_at_k` over the problems, with the 95% interval for new problems of the same kind.

    Every problem has the same weight, whatever its n. For n up to 2,000 the value is the float nearest to the exact
    mean.

    The interval is that of [Wilson] with an effective sample size, because samples of one problem resemble each other.
    With P problems, mean x and its squared standard error ``s2 = var(ddof=1) / P``, the effective size is ``n_eff =
    x(1-x) / s2``, limited to between P and P times the smallest n (P if all problems have the same result). The
    quantile is that of Student's t with P-1 degrees of freedom, not the normal one. The interval stays sensible where
    "mean plus or minus two standard errors" does not: for few problems and for rates near 0 or 1 ([Bowyer]).

    Similar results on the observed problems do not prove that all problems are alike: a share
    ``u = q**2 / (P + q**2)``, with the quantile q, may be of an unseen kind that always fails or always passes. So the
    interval includes at least ``x(1-u)`` to ``x + u(1-x)``. With one sample per problem, Wilson's is always that wide.

    Args:
        groups: each problem's group, if the problems of one group count as one observation. P is then the number of
            groups, and ``s2`` the cluster-robust variance of `mean_rate`, with a group in place of a problem.

    Returns:
        The estimate. Its value and interval are ``None`` if there are no problems or any problem has n < k: pass@k is
        then undefined, and a mean over the remaining problems would be biased. With a single problem the interval is
        ``None``, because nothing is known about how problems differ.
    """
    return mean_of(counts, k, pass_at_k, groups)


def mean_of(
    counts: Sequence[tuple[int, int]], k: int, metric: Callable[[int, int, int], float], groups: Groups | None = None
) -> Estimate:
    """Mean of ``metric(n, c, k)`` over the problems, with the interval of `mean_pass_at_k`.

    It is undefined, and raises errors, in the same cases as `mean_pass_at_k`.
    """
    k = _check_k(k)
    pairs = _tally(counts)
    problems, samples = pairs.total(), sum(n * times for (n, _), times in pairs.items())
    if not pairs or any(n < k for n, _ in pairs):
        return Estimate(None, None, None, problems, samples)
    values = {pair: metric(*pair, k) for pair in pairs}
    if metric is pass_at_k and max(n for n, _ in pairs) <= _MAX_EXACT_SAMPLES:
        mean = float(sum(times * exact_pass_at_k(*pair, k) for pair, times in pairs.items()) / problems)
    else:
        mean = min(1.0, math.fsum(times * values[pair] for pair, times in pairs.items()) / problems)
    max_size = problems * min(n for n, _ in pairs)
    if groups is not None:
        weighted_values = [(1, values[n, c]) for n, c in counts]
        return _with_group_interval(Estimate(mean, None, None, problems, samples), weighted_values, groups, max_size)
    if problems == 1:
        return Estimate(mean, None, None, problems, samples)
    if len(set(values.values())) == 1:
        variance = 0.0
    else:
        squares = math.fsum(times * (values[pair] - mean) ** 2 for pair, times in pairs.items())
        variance = squares / (problems - 1) / problems
    return _with_wilson_interval(mean, variance, problems, max_size, samples)


def mean_over_sets(sets: Sequence[Sequence[tuple[int, int]]], k: int, groups: Groups) -> Estimate:
    """Mean of the sets' pass@k, in which every set counts the same, with the interval of `mean_pass_at_k`.

    `groups` has the group of each problem of all sets, in order. A problem deviates from the mean of its own set. P is
    the effective number of groups, ``1 / sum(weight**2)``, because a small set makes the whole mean uncertain.
    """
    means, parts = [], []
    for counts in sets:
        values = [pass_at_k(n, c, k) for n, c in counts]
        means.append(math.fsum(values) / len(values))
        parts += [(1 / len(sets) / len(values), value - means[-1]) for value in values]
    weights: dict[Hashable, float] = defaultdict(float)
    deviations: dict[Hashable, float] = defaultdict(float)
    for (weight, deviation), group in zip(parts, groups, strict=True):
        weights[group] += weight
        deviations[group] += weight * deviation

    mean, samples = math.fsum(means) / len(means), [n for counts in sets for n, _ in counts]
    size = round(1 / math.fsum(weight**2 for weight in weights.values()))
    if size < 2:
        return Estimate(mean, None, None, len(parts), sum(samples))
    squares = math.fsum(deviation**2 for deviation in deviations.values())
    variance = 0.0 if squares < _ROUNDING_NOISE else size / (size - 1) * squares
    max_size = round(min(samples) / math.fsum(weight**2 for weight, _ in parts))
    return replace(_with_wilson_interval(mean, variance, size, max_size, sum(samples)), problems=len(parts))


def rerun_standard_error(counts: Sequence[tuple[int, int]], k: int) -> float | None:
    """Standard error of mean pass@k for the same problems and new samples.

    ``sqrt(sum of within_variance) / P`` with P problems. It says how far a rerun on the same problems may differ from
    this run. That is less than the interval of `mean_pass_at_k`, which is about new problems, so show the two
    separately.
    ``None`` when there is no problem or any has n < 2k.
    """
    k = _check_k(k)
    pairs = _tally(counts)
    if not pairs:
        return None
    variances = []
    for (n, c), times in pairs.items():
        variance = within_variance(n, c, k)
        if variance is None:
            return None
        variances.append(times * variance)
    return math.sqrt(math.fsum(variances)) / pairs.total()


def mean_rate(counts: Sequence[tuple[int, int]], groups: Groups | None = None) -> Estimate:
    """Share of all samples that have a property (for example, that compile), with its 95% interval.

    The value is pooled, exactly ``p = sum(c) / sum(n)``, so a problem with more samples has more weight. The interval
    treats samples as clustered by problem. It is the interval of `mean_pass_at_k` with the linearised variance of a
    ratio estimate (W. G. Cochran, Sampling Techniques, 3rd ed. 1977, chapter 6), which is the squared clustered
    standard error of [Miller] times P / (P-1): ``s2 = P / (P-1) * sum((c_i - p * n_i)**2) / sum(n)**2``. The effective
    size ``n_eff = p(1-p) / s2`` is limited to between P and sum(n) (P if s2 is 0), and the t quantile has P-1 degrees
    of freedom.

    With equal n the result is the same as `mean_pass_at_k` with k = 1. If a few problems have most of the samples, the
    interval is too narrow, because P overstates how many problems the rate is based on.

    Args:
        counts: (n, c) of each problem: n samples, c of them with the property. Problems with n == 0 are ignored.
        groups: see `mean_pass_at_k`.

    Returns:
        The estimate. Its ``problems`` counts those with at least one sample. Without samples, value and interval are
        ``None``. With a single problem the interval is ``None``: it could only be based on that problem's samples,
        which say nothing about other problems, so it would be far too narrow.
    """
    pairs = Counter({(n, c): times for (n, c), times in _tally(counts).items() if n > 0})
    problems = pairs.total()
    samples = sum(n * times for (n, _), times in pairs.items())
    if samples == 0:
        return Estimate(None, None, None, 0, 0)
    hits = sum(c * times for (_, c), times in pairs.items())
    rate = hits / samples
    if groups is not None:
        return _with_group_interval(Estimate(rate, None, None, problems, samples), counts, groups, samples)
    if problems == 1:
        return Estimate(rate, None, None, problems, samples)
    # Exact integers until the last step: sum((c_i - p*n_i)**2) times samples**2.
    squares = sum(times * (samples * c - hits * n) ** 2 for (n, c), times in pairs.items())
    variance = (problems * squares) / ((problems - 1) * samples**4)
    return _with_wilson_interval(rate, variance, problems, max_size=samples, samples=samples)


def wilson_interval(rate: float, size: float, quantile: float) -> tuple[float, float]:
    """The interval of [Wilson] for a rate.

    ``(x + q**2/2m ± q * sqrt(x(1-x)/m + q**2/4m**2)) / (1 + q**2/m)`` with rate x, size m and quantile q. An effective
    size need not be whole. The quantile is of the normal or t distribution: 1.96 for 95% with the normal one.

    Returns (low, high) with 0 <= low <= rate <= high <= 1, also after rounding.
    """
    if not (0 <= rate <= 1 and size > 0 and quantile >= 0):  # in this form, NaN is refused too
        raise ValueError(f"need 0 <= rate <= 1, size > 0 and quantile >= 0, got {rate=}, {size=}, {quantile=}")
    half_q2_over_m = quantile * quantile / (2 * size)
    half_width = quantile * math.sqrt(rate * (1 - rate) / size + half_q2_over_m / (2 * size))
    low = (rate + half_q2_over_m - half_width) / (1 + 2 * half_q2_over_m)
    high = (rate + half_q2_over_m + half_width) / (1 + 2 * half_q2_over_m)
    return min(max(low, 0.0), rate), max(min(high, 1.0), rate)


# Helpers


def _with_group_interval(mean: Estimate, parts: Sequence[tuple[int, float]], groups: Groups, max_size: int) -> Estimate:
    """`mean` with a cluster-robust interval. `parts` has a pair (weight, weight * value) for each problem."""
    assert mean.value is not None
    deviations: dict[Hashable, float] = defaultdict(float)
    for (weight, amount), group in zip(parts, groups, strict=True):
        if weight:
            deviations[group] += amount - mean.value * weight
    group_count, total_weight = len(deviations), sum(weight for weight, _ in parts)
    if group_count == 1:
        return mean
    squares = math.fsum(deviation**2 for deviation in deviations.values())
    variance = 0.0 if squares < _ROUNDING_NOISE else group_count / (group_count - 1) * squares / total_weight**2
    over_groups = _with_wilson_interval(mean.value, variance, group_count, max_size, mean.samples)
    return replace(over_groups, problems=mean.problems)


def _with_wilson_interval(rate: float, variance: float, problems: int, max_size: int, samples: int) -> Estimate:
    """`rate` with its Wilson interval. The effective size follows from `variance`, within [problems, max_size]."""
    from scipy.special import stdtrit

    size = float(problems)
    if variance > 0:
        size = max(size, min(rate * (1 - rate) / variance, float(max_size)))
    quantile = float(stdtrit(problems - 1, 0.975))
    low, high = wilson_interval(rate, size, quantile)
    if size > problems:  # otherwise the interval already allows for problems of a kind that was not drawn
        _, unseen_share = wilson_interval(0.0, problems, quantile)
        low, high = min(low, rate * (1 - unseen_share)), max(high, rate + unseen_share * (1 - rate))
    return Estimate(rate, low, high, problems, samples)


def _miss_probability(n: int, marked: int, k: int) -> float:
    """C(n-marked, k) / C(n, k): the probability that k of n, drawn without replacement, are all unmarked."""
    if n - marked < k:
        return 0.0
    smaller, larger = sorted((marked, k))
    if smaller * larger > _ROUNDS_TO_ZERO * n:
        return 0.0
    if smaller > _MAX_EXACT_TERMS:
        return math.exp(_log_miss_probability(n, smaller, larger))
    return math.comb(n - larger, smaller) / math.comb(n, smaller)


def _log_miss_probability(n: int, smaller: int, larger: int) -> float:
    """Logarithm of C(n-larger, smaller) / C(n, smaller); needs smaller + larger <= n."""
    return math.fsum(math.log1p(-larger / (n - i)) for i in range(smaller))


def _check_defined(n: int, c: int, k: int) -> tuple[int, int, int]:
    n, c = _check_counts(n, c)
    k = _check_k(k)
    if n < k:
        raise ValueError(f"k={k} needs at least {k} samples of a problem, got n={n}")
    return n, c, k


def _check_counts(n: int, c: int, where: str = "") -> tuple[int, int]:
    n, c = index(n), index(c)
    if n < 0:
        raise ValueError(f"n must not be negative, got n={n}{where}")
    if c < 0:
        raise ValueError(f"c must not be negative, got c={c}{where}")
    if c > n:
        raise ValueError(f"c must not be above n, got c={c} and n={n}{where}")
    return n, c


def _check_k(k: int) -> int:
    k = index(k)
    if k < 1:
        raise ValueError(f"k must be at least 1, got k={k}")
    return k


def _tally(counts: Sequence[tuple[int, int]]) -> Counter[tuple[int, int]]:
    """How many problems share each (n, c). Checks every pair and discards the order of the problems."""
    return Counter(_check_counts(n, c, f" (entry {position})") for position, (n, c) in enumerate(counts))


# Metrics that are calculated only on request (``--metrics pass^4,g-pass@8_0.5``). To add one, write a function that
# returns a `Metric`, and register it in `_FACTORIES_BY_PATTERN`.


@dataclass(frozen=True, slots=True)
class Metric:
    """A probability that depends on k samples of a problem.

    Attributes:
        name: as written on the command line and in files.
        meaning: explanation for the reader; ``{right}`` is replaced by the words for "is right".
        of_problem: calculates the metric for one problem from n judged samples, c that passed, and k.
    """

    name: str
    k: int
    meaning: str
    of_problem: Callable[[int, int, int], float] = field(compare=False)

    @classmethod
    def parse(cls, text: str) -> Metric:
        """The metric with this name. Raises `ValueError` if there is none."""
        for pattern, make in _FACTORIES_BY_PATTERN.items():
            if match := re.fullmatch(pattern, text.strip(), re.I):
                return make(*match.groups())
        raise ValueError(f"{text!r} is not a metric")

    def mean(self, counts: Sequence[tuple[int, int]], groups: Groups | None = None) -> Estimate:
        """Mean over problems given as (n, c), with an interval; undefined if any has n < k."""
        return mean_of(counts, self.k, self.of_problem, groups)


def _pass_hat(k: str) -> Metric:
    return Metric(f"pass^{k}", int(k), f"chance that each of {k} samples {{right}}", pass_hat_k)


def _g_pass(k: str, threshold: str) -> Metric:
    tau = float(threshold)
    if not 0 < tau <= 1:
        raise ValueError(f"'g-pass@{k}_{threshold}': tau must be above 0 and at most 1")
    meaning = f"chance that at least {100 * tau:.4g}% of {k} samples {{right}}"
    name = f"g-pass@{k}_{tau:.9f}".rstrip("0").rstrip(".")  # with all digits, because a spec parses it again
    return Metric(name, int(k), meaning, lambda n, c, k: g_pass_at_k(n, c, k, tau))


def _same_at_k(k: str) -> Metric:
    """The metric same@k measures consistency, so a model that is consistently wrong also scores high."""
    meaning = f"chance that {k} samples are all right, or all wrong"
    return Metric(f"same@{k}", int(k), meaning, lambda n, c, k: pass_hat_k(n, c, k) + pass_hat_k(n, n - c, k))


_K_PATTERN, _TAU_PATTERN = r"([1-9]\d{0,8})", r"([01]|[01]?\.\d{1,9})"  # 8 and 0.5 in g-pass@8_0.5
_FACTORIES_BY_PATTERN: Mapping[str, Callable[..., Metric]] = {
    rf"pass\^{_K_PATTERN}": _pass_hat,
    rf"g-pass@{_K_PATTERN}_{_TAU_PATTERN}": _g_pass,
    rf"same@{_K_PATTERN}": _same_at_k,
}
