"""Making llama.cpp's samplers faster, without changing what they draw.

One thread samples for all slots, and computing the probabilities of a whole vocabulary limits the speed of a GPU. So if
min-p is free, it first drops the negligible tokens, which needs only a comparison for each.
"""

from __future__ import annotations

from halo_forge.models.base import SamplingSettings
from halo_forge.sandbox.environment import speedups_enabled
from halo_forge.types import JSONObject

# Tokens that are this much less probable than the first choice. A million of them are less than float32 can add to 1.
_NEGLIGIBLE = 2.0**-44


def dropped_first(settings: SamplingSettings, *, penalties: bool) -> JSONObject:
    """The request's fields that drop those tokens. Empty if the settings use min-p or top-k."""
    if settings.min_p is not None or settings.top_k is not None or not speedups_enabled():
        return {}
    ratio = _NEGLIGIBLE**settings.temperature  # before the temperature is applied
    return {"samplers": [*(["penalties"] if penalties else []), "min_p", "temperature", "top_p"], "min_p": ratio}
