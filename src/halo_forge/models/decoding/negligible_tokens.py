"""Speeds up llama.cpp's sampling by filtering out very improbable tokens first, without changing what it draws.

One thread samples for all slots, and its softmax over the whole vocabulary limits the speed of a GPU. So if the user
has not set min-p, a tiny min-p is applied first, which needs only one comparison for each token.
"""

from __future__ import annotations

from halo_forge._util.speedups import speedups_enabled
from halo_forge.models.base import SamplingSettings
from halo_forge.models.controls import CONTROLS
from halo_forge.types import JSONObject

# Relative to the most probable token. Even a million such tokens together vanish in the rounding of float32.
_NEGLIGIBLE_RATIO = 2.0**-44


def prefilter_fields(settings: SamplingSettings, *, penalties: bool) -> JSONObject:
    """The request fields that set up this filter. Empty if the settings have a truncation besides top-p."""
    if any(not CONTROLS[name].is_penalty for name in settings.controls) or not speedups_enabled():
        return {}
    min_p = _NEGLIGIBLE_RATIO**settings.temperature  # the filter runs before the temperature is applied
    samplers = ["min_p", "temperature", "top_p"]
    return {"samplers": ["penalties", *samplers] if penalties else samplers, "min_p": min_p}
