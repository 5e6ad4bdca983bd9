"""Converts the plan, the checkpoints and the learned problems of a training that an earlier release has started."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path

from halo_forge.types import JSONObject

FIRST_RULES_REVISION = 1  # up to version 1.1, a plan stored none

PROCEDURE_CHANGES: dict[int, dict[str, bool]] = {
    FIRST_RULES_REVISION: {
        "holds_out_duplicates": False,
        "has_demo_sizes": False,
        "draws_in_rounds": False,
        "solved_needs_several_samples": False,
        "rejects_copied_tests": False,
        "scores_base_on_dev": False,
        "adds_greedy_test": False,
        "whole_completions": True,  # its baseline had them
        "compares_steps": False,  # it stored another value for the same options
    }
}
"""How each earlier revision of the rules differs from today's `halo_forge.training.raft.plan.Procedure`."""


def upgraded_plan(plan: JSONObject, kept_limit: int | None, parse: Callable[[JSONObject], JSONObject]) -> JSONObject:
    """A stored plan as this version would write it.

    Args:
        kept_limit: the former default token limit, if the phases have it. Up to version 1.2, only they show it.
        parse: turns options, as they were typed, into the settings that a plan stores.
    """
    if "common" in plan:  # such a release also spelled some ids differently
        settings = parse(_options_by_name(plan["common"]))
        plan = {name: value for name, value in plan.items() if name != "common"}
        plan |= {"settings": settings, "may_have_other_ids": True}

    plan = {"revision": FIRST_RULES_REVISION, "stop_after_code": False} | plan
    plan["rules"] = {"references": "none"} | plan.get("rules", {})
    if kept_limit is not None:
        plan |= {part: {"max_tokens": kept_limit} | plan[part] for part in ("settings", "teacher") if plan.get(part)}
    return plan


def _options_by_name(command_line: list[str]) -> JSONObject:
    """The first releases stored a plan's settings as command-line arguments."""
    options: JSONObject = {"engine_option": []}
    arguments = iter(command_line)
    for argument in arguments:
        if argument == "--unsafe":
            options["unsafe"] = True
        elif argument == "--engine-option":
            options["engine_option"].append(next(arguments, ""))
        elif argument not in ("--hardware-metrics", "--no-hardware-metrics"):  # these have no value, and no effect
            options[argument.removeprefix("--").replace("-", "_")] = next(arguments, "")
    return options


def upgraded_checkpoint(record: JSONObject, base_path: str, base_hashes: list[str]) -> JSONObject:
    """The record of a checkpoint, for a job whose base model has this path and these hashes."""
    job = {"left_out": 0} | record["job"]
    if job["base"] == base_path:  # earlier releases recorded only the path
        job["base"] = base_hashes

    # Up to version 1.4, the order of the examples depended on the number of GPUs.
    batch_parts = job.pop("processes", record.get("batch_parts", 1))
    return record | {"job": job, "batch_parts": batch_parts}


def learned_in_cycle(cycle: Path) -> list[tuple[str, list[str]]]:
    """The prompt and the known hashes of each problem that the model of a RAFT cycle has learned.

    Up to version 1.1, only the cycle's folder says that, and not the model's.
    """
    with suppress(OSError, ValueError, LookupError, TypeError):
        ids = json.loads((cycle / "selection.json").read_bytes())["per_problem"]
        first = cycle.with_name("cycle_1")  # the sham has no samples of its own
        counts = json.loads((first / "samples.json").read_bytes())["problems"]
        hashes = {name: [count["hash"]] for name, count in counts.items()}  # only of problems with a verdict
        learned = (row for row in _intact_rows(first / "samples.problems.jsonl") if row["id"] in ids)
        return _inherited(cycle) + [(row["prompt"], hashes.get(row["id"], [])) for row in learned]
    return []


def _inherited(cycle: Path) -> list[tuple[str, list[str]]]:
    """With ``--continue``, a cycle's training started from the previous cycle's model."""
    with suppress(OSError, ValueError, LookupError):
        if json.loads(cycle.with_name("plan.json").read_bytes())["go_on"]:
            number = int(cycle.name.removeprefix("cycle_"))
            return learned_in_cycle(cycle.with_name(f"cycle_{number - 1}"))
    return []


def _intact_rows(file: Path) -> Iterator[JSONObject]:
    for line in file.read_bytes().splitlines():
        with suppress(ValueError):
            yield json.loads(line)
