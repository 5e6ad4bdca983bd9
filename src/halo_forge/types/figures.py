"""The numeric parts of a result that lower layers also need: estimates, caveats and prices."""

from __future__ import annotations

from dataclasses import dataclass, field

from halo_forge.types.usage import Usage


@dataclass(frozen=True, slots=True)
class Estimate:
    """A rate with its 95% interval.

    Attributes:
        value: ``None`` if it is undefined (pass@k with fewer than k samples of some problem).
        low, high: bounds of the interval; ``None`` if there is none.
        problems: number of problems that the rate is based on.
        samples: number of samples that the rate is based on.
    """

    value: float | None
    low: float | None
    high: float | None
    problems: int
    samples: int

    @property
    def bounds(self) -> tuple[float, float] | None:
        """The interval, if there is one."""
        return None if self.low is None or self.high is None else (self.low, self.high)


@dataclass(frozen=True, slots=True)
class Caveat:
    """A reason why a score may not reflect the model's skill. It is shown wherever the score is.

    Attributes:
        kind: a machine-readable name, such as ``prompt_too_long``; docs/reference/results.md lists them.
        what: what was found, as a sentence without a full stop.
        advice: what to do about it, also without a full stop; empty if nothing can be done.
        problems: how many problems it concerns; ``None`` if that is not known.
        samples: how many samples it concerns; ``None`` if that is not known.
        option: the option whose higher value would remove it, if that is known. Otherwise a result omits the key.
    """

    kind: str
    what: str
    advice: str = ""
    problems: int | None = None
    samples: int | None = None
    option: str | None = field(default=None, compare=False, metadata={"exclude_if": lambda option: option is None})

    def __str__(self) -> str:
        return f"{self.what}; {self.advice}." if self.advice else f"{self.what}."


@dataclass(frozen=True, slots=True)
class Prices:
    """US dollars per million tokens.

    Attributes:
        cached: the price of prompt tokens that are read from a cache; by default the same as `prompt`.
        cache_write: the price of prompt tokens written to a cache; by default 1.25 times `prompt`, as at Anthropic.
    """

    prompt: float
    completion: float
    cached: float | None = None
    cache_write: float | None = None

    def cost(self, usage: Usage) -> float | None:
        """US dollars for some tokens; ``None`` if the prompt or the generated tokens were not counted."""
        if usage.prompt is None or usage.completion is None:
            return None
        read, written = usage.cached or 0, usage.cache_write or 0
        uncached = max(0, usage.prompt - read - written)  # some gateways leave the cache out of the prompt's count
        read_price = self.prompt if self.cached is None else self.cached
        write_price = 1.25 * self.prompt if self.cache_write is None else self.cache_write
        prompt = uncached * self.prompt + read * read_price + written * write_price
        return (prompt + usage.completion * self.completion) / 1_000_000
