"""Adds to the record of an earlier release what that release did not write. It runs when a record is read.

The numbers here are history, so they don't follow today's defaults. Hashes can't be converted without the problems or
the model that they stand for; `halo_forge.runs.earlier_versions` does that when a run is resumed.
"""

from __future__ import annotations

from halo_forge.types import JSONObject
from halo_forge.version import FIRST_PROMPT_REVISION

FIRST_FORMAT = 1  # it has no number in its files, and one hash for all problems
_TOKENS_IN_1_2 = 512
_AGENT_TOKENS_IN_1_2 = 4096


def upgraded_run(run: JSONObject) -> JSONObject:
    is_of_result = "halo_forge" in run  # only ``x.run.json`` has a format
    return {"format": None if is_of_result else FIRST_FORMAT, "max_tokens_origin": _limit_origin(run), **run}


def upgraded_sampling(sampling: JSONObject) -> JSONObject:
    return {"prompt_revision": FIRST_PROMPT_REVISION, **sampling}


def _limit_origin(run: JSONObject) -> str | None:
    """Who chose the token limit of a run up to version 1.4. Up to 1.2, a given 512 looks like the default."""
    sampling = run.get("sampling")
    if not isinstance(sampling, dict) or type(sampling.get("max_tokens")) is not int:
        return None
    if sampling.get("think_room"):
        return "default" if sampling.get("think_budget") is None else "chosen"
    if run.get("max_tokens_given") or run.get("protocol") or sampling.get("fim_template"):
        return "chosen"

    if "agent" in sampling and sampling.get("think_budget") is not None:  # its limit is the same today
        return "chosen"
    former_default = _AGENT_TOKENS_IN_1_2 if "agent" in sampling else _TOKENS_IN_1_2
    return "former_default" if sampling["max_tokens"] == former_default else "chosen"
