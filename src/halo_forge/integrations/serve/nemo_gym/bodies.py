"""Reads NeMo Gym's requests to ``/verify`` and ``/aggregate_metrics``, and builds the responses, for `serve.app`."""

from __future__ import annotations

import json
import re
import statistics

from halo_forge.types import JSONObject

_MANY_NUMBERS = re.compile(rb"\[[-+.,\deE\s]{256,}+\]")  # "[151644, 8948, 198, …]"


def without_token_ids(body: bytes) -> bytes:
    """A rollout with its long lists of numbers emptied.

    In training, each step has the ids of all tokens before it. Parsed, they would take gigabytes.
    """
    return _MANY_NUMBERS.sub(b"[]", body)


def is_rollout(body: JSONObject) -> bool:
    """Whether a client sent this to ``/verify``. Otherwise the model has called a tool of that name."""
    return "problem_id" in body or "responses_create_params" in body or isinstance(body.get("response"), dict)


def with_fields(body: bytes, fields: JSONObject) -> bytes:
    """Append `fields` to a non-empty JSON object without parsing it. Of two equal keys, parsers take the later one."""
    return b"".join((memoryview(body)[: body.rindex(b"}")], b", ", json.dumps(fields).encode()[1:]))


def aggregate(rollouts: list[object]) -> JSONObject:
    """The mean reward, in the form of NeMo Gym's ``AggregateMetrics``. A rollout that is masked does not count."""
    rewards = [item.get("reward") for item in rollouts if isinstance(item, dict) and not item.get("mask_sample")]
    valid = [reward for reward in rewards if isinstance(reward, int | float) and 0 <= reward <= 1]
    metrics = {"mean/reward": statistics.fmean(valid)} if valid else {}
    return {"agent_metrics": metrics, "key_metrics": metrics, "group_level_metrics": []}
