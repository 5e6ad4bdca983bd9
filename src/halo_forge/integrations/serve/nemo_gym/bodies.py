"""Reads NeMo Gym's requests to ``/verify`` and ``/aggregate_metrics``, and builds the responses, for `serve.app`."""

from __future__ import annotations

import json
import re
import statistics

from halo_forge.types import JSONObject

_LONG_NUMBER_LIST = re.compile(rb"\[[-+.,\deE\s]{256,}+\]")  # "[151644, 8948, 198, …]"


def without_token_ids(body: bytes) -> bytes:
    """The body of a rollout, with its long lists of numbers replaced by empty lists.

    In training, each step carries the ids of all earlier tokens. Parsing them would take gigabytes of memory.
    """
    return _LONG_NUMBER_LIST.sub(b"[]", body)


def is_rollout(body: JSONObject) -> bool:
    """Whether a body posted to ``/verify`` is a rollout, and not the model's call of a tool named "verify"."""
    return "problem_id" in body or "responses_create_params" in body or isinstance(body.get("response"), dict)


def with_fields(body: bytes, fields: JSONObject) -> bytes:
    """Append `fields` to a non-empty JSON object without parsing it. For duplicate keys, parsers keep the last."""
    without_closing_brace = memoryview(body)[: body.rindex(b"}")]
    return b"".join((without_closing_brace, b", ", json.dumps(fields).encode().removeprefix(b"{")))


def aggregate(rollouts: list[object]) -> JSONObject:
    """The mean reward, in the form of NeMo Gym's ``AggregateMetrics``. A rollout that is masked does not count."""
    rewards = [item.get("reward") for item in rollouts if isinstance(item, dict) and not item.get("mask_sample")]
    valid = [reward for reward in rewards if isinstance(reward, int | float) and 0 <= reward <= 1]
    metrics = {"mean/reward": statistics.fmean(valid)} if valid else {}
    return {"agent_metrics": metrics, "key_metrics": metrics, "group_level_metrics": []}
