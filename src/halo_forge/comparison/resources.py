"""Compares scores with file size, memory, speed, energy, tokens and cost, and finds the Pareto front for each."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace

from halo_forge.results.hardware.devices import is_remote
from halo_forge.results.hardware.reserved import reserving_engine
from halo_forge.results.other_tools.trials import ImportedResult
from halo_forge.results.schema import Result
from halo_forge.results.tries import first_try
from halo_forge.types import Estimate
from halo_forge.types.plan import total

ScoredResults = Mapping[str, tuple[Estimate, Sequence[Result]]]


@dataclass(frozen=True, slots=True)
class Resource:
    """A cost or benefit of running a model, such as its file size, memory use or speed.

    Attributes:
        key: its name in JSON, in CSV and in the names of figures.
        unit: the unit in tables, after the amount is multiplied by `scale`.
        of: computes the amount from a model's results on one benchmark or several; ``None`` if any of them lacks it.
        superlative, per: in a sentence, the word for the best model, and the words after its amount.
    """

    key: str
    title: str
    unit: str
    of: Callable[[Sequence[Result]], float | None]
    scale: float = 1.0
    more_is_better: bool = False
    superlative: str = "smallest"
    per: str = ""


@dataclass(frozen=True, slots=True)
class Point:
    """A model's score and its amount of a resource. It is `unbeaten` if it lies on the Pareto front."""

    name: str
    score: Estimate
    amount: float
    unbeaten: bool


@dataclass(frozen=True, slots=True)
class TradeOff:
    """The score against one resource, for the models of which both are known."""

    resource: Resource
    points: Mapping[str, Point]

    @property
    def amounts_differ(self) -> bool:
        """Whether the models differ in their amount of this resource, so that there is a trade-off to show."""
        return len({point.amount for point in self.points.values()}) > 1


def trade_offs(models: ScoredResults, resources: Sequence[Resource] = ()) -> tuple[TradeOff, ...]:
    """A `TradeOff` for each of `resources`, by default of `RESOURCES`, that is known for any model."""
    known_trade_offs = []
    for resource in resources or RESOURCES:
        sign = 1 if resource.more_is_better else -1
        merits = {}  # each model's score and amount, with signs such that more is better
        for name, (score, results) in models.items():
            if score.value is not None and (amount := resource.of(results)) is not None:
                merits[name] = (round(score.value, 12), sign * amount)  # equal scores may differ by rounding errors
        points = {}
        for name, merit in merits.items():
            is_beaten = any(_dominates(other, merit) for other in merits.values())
            points[name] = Point(name, models[name][0], sign * merit[1], unbeaten=not is_beaten)
        if points:
            known_trade_offs.append(TradeOff(resource, points))
    return tuple(known_trade_offs)


def _dominates(first: tuple[float, float], second: tuple[float, float]) -> bool:
    return first != second and first[0] >= second[0] and first[1] >= second[1]


def _size(results: Sequence[Result]) -> float | None:
    sizes = (result.run_record.model.size_bytes for result in results)
    return _largest(size if size is not None and 0 < size < 2**63 else None for size in sizes)


def _memory(results: Sequence[Result]) -> float | None:
    """The runs' peak memory. It is unknown for a server or a Python function, whose process is not measured."""
    if any("://" in _source(result) or result.run_record.model.is_function for result in results):
        return None
    return _largest(r.hardware.peak_memory_gb if r.hardware and _shows_memory_needed(r) else None for r in results)


def _gpu_memory(results: Sequence[Result]) -> float | None:
    return _largest(r.hardware.gpu_peak_memory_gb if r.hardware and _shows_memory_needed(r) else None for r in results)


def _shows_memory_needed(result: Result) -> bool:
    """Whether the peak memory depends on the model. A reservation depends on the machine, so it ranks nothing."""
    return _ran_locally(result) and reserving_engine(result.run_record.model) is None


def _are_timed_elsewhere(results: Sequence[Result]) -> bool:
    """Borrowed samples were generated under another load, and perhaps with another concurrency."""
    return any(result.run_record.has_borrowed_samples for result in results)


def _speed(results: Sequence[Result]) -> float | None:
    if _are_timed_elsewhere(results):
        return None
    if len(results) == 1:
        return results[0].tokens.per_second
    return _ratio((r.tokens.completion for r in results), map(_generation_s, results))


def _local_speed(results: Sequence[Result]) -> float | None:
    """A server's tokens per second depend on our concurrency and on its longest answer, so they rank nothing."""
    return None if any(result.run_record.model.engine == "openai" for result in results) else _speed(results)


def _answer_time(results: Sequence[Result]) -> float | None:
    """The median time of an answer. As in the score, every benchmark counts the same."""
    if _are_timed_elsewhere(results):
        return None
    return _ratio((result.timing.median_answer_time for result in results), [len(results)])


def _answer_cost(results: Sequence[Result]) -> float | None:
    return _ratio(map(_total_cost, results), (None if r.agent else first_try(r).generated_samples for r in results))


def _generation_s(result: Result) -> float | None:
    count, speed = result.tokens.completion, result.tokens.per_second
    return count / speed if count and speed else result.timing.generation_time


def _energy(results: Sequence[Result]) -> float | None:
    return _ratio((r.energy_wh if _ran_locally(r) else None for r in results), (r.solved for r in results))


def _cost(results: Sequence[Result]) -> float | None:
    return _ratio(map(_total_cost, results), (r.solved for r in results))


def _total_cost(result: Result) -> float | None:
    if isinstance(result, ImportedResult):
        return result.cost_usd
    return None if result.cost is None else result.cost.total


def _per_episode(amount: Callable[[Result], float | None]) -> Callable[[Sequence[Result]], float | None]:
    """Turn a total `amount` into a mean per agent episode. Episodes without a verdict count too, as in the totals."""
    return lambda results: _ratio(map(amount, results), (r.total_episodes or None for r in results))


def _ran_locally(result: Result) -> bool:
    """Whether all samples came from a model on the run's own machine, so that the model was measured."""
    is_from_sample_file = result.run_record.is_ours and not result.run_record.is_generated
    return not (is_from_sample_file or result.run_record.model.remote or is_remote(_source(result)))


def _source(result: Result) -> str:
    return result.run_record.model.source or ""


def _largest(values: Iterable[float | None]) -> float | None:
    amounts = list(values)
    return None if None in amounts else max(filter(None, amounts), default=0.0)


def _ratio(dividends: Iterable[float | None], divisors: Iterable[float | None]) -> float | None:
    numerator, denominator = total(dividends), total(divisors)
    if numerator is None or not denominator:
        return None
    return float(f"{numerator / denominator:.12g}")  # equal ratios may differ by rounding errors


_SIZE = Resource("size_bytes", "file size", "GB", _size, scale=1e-9)
_MEMORY = Resource("peak_memory_gb", "peak memory", "GiB", _memory, per=" of memory")
_GPU_MEMORY = Resource("gpu_peak_memory_gb", "peak GPU memory", "GiB", _gpu_memory, per=" of GPU memory")
_SPEED = Resource("tokens_per_second", "speed", "tokens/s", _speed, more_is_better=True, superlative="fastest")
_ENERGY = Resource("wh_per_solved", "energy per solved problem", "Wh", _energy)
_SOLVED_COST = Resource("cost_per_solved", "cost per solved problem", "USD", _cost)
_EPISODE_TOKENS = (
    Resource("prompt_tokens_per_episode", "tokens in per episode", "tokens", _per_episode(lambda r: r.tokens.prompt)),
    Resource(
        "completion_tokens_per_episode", "tokens out per episode", "tokens", _per_episode(lambda r: r.tokens.completion)
    ),
)
_EPISODE_COST = Resource(
    "cost_per_episode", "cost per episode", "USD", _per_episode(_total_cost), superlative="cheapest", per=" per episode"
)
_ANSWER_COST = Resource(
    "cost_per_answer",
    "cost of 1,000 answers",
    "USD",
    _answer_cost,
    1000,
    superlative="cheapest",
    per=" per 1,000 answers",
)

RESOURCES = (_SIZE, _MEMORY, _GPU_MEMORY, _SPEED, _ENERGY, _SOLVED_COST, *_EPISODE_TOKENS, _EPISODE_COST)
"""Those of JSON, CSV and the figures."""

# A ranking shows one cost and one time. These are in the order of preference.
COSTS = (_EPISODE_COST, _ANSWER_COST, _SIZE, _GPU_MEMORY, _MEMORY)
TIMES = (
    Resource("answer_time", "time for an answer", "s", _answer_time, superlative="fastest"),
    replace(_SPEED, of=_local_speed),
)
SHOWN_RESOURCES = (
    *(_SIZE, _MEMORY, _GPU_MEMORY, *TIMES, _ENERGY, _ANSWER_COST),
    replace(_SOLVED_COST, title="cost of 1,000 solved", scale=1000),
    *(*_EPISODE_TOKENS, _EPISODE_COST),
)
"""Those of the tables that people read."""
