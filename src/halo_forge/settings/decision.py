"""The settings of ``benchmark decide``, besides those of its two runs."""

from collections.abc import Sequence
from typing import Any, Literal

from halo_forge.settings.declaring import between, group, setting
from halo_forge.settings.values import DEFAULT_SAMPLES

# fmt: off


def _price_of_each(tokens: str) -> Any:
    help_text = f"The price of a million {tokens}; give it twice if the models differ."
    return setting(help_text, metavar="USD", repeatable=True)


@group
class Hypothesis:
    require: Literal["no-worse", "better", "equivalent"] | None = setting(
        "Fail unless no-worse, better or equivalent to the baseline.", metavar="WHAT", completes="gates"
    )
    margin: float | None = setting("Ignore differences of up to this many percentage points.", metavar="POINTS")
    max_samples: int | None = setting(
        "At most N samples per problem.", metavar="N", shown=DEFAULT_SAMPLES, valid=between(1, 10_000)
    )


@group
class OfEachModel:
    """These replace a run's settings of the same names."""

    model_name: Sequence[str] = setting(
        "Give it twice: the models' names in results.",
        default=(), metavar="NAME", repeatable=True, parse="runs.fields:several",
    )
    price_in: float | Sequence[float] | None = _price_of_each("prompt tokens")
    price_out: float | Sequence[float] | None = _price_of_each("generated tokens")
    price_cached: float | Sequence[float] | None = _price_of_each("cached tokens")
    price_cache_write: float | Sequence[float] | None = _price_of_each("cache writes")
