"""`PlanRecord`: a training's plan as ``plan.json`` has it. The plan of an earlier release is converted when it is read.

`halo_forge.training.raft.resume` decides what may change.
"""

from __future__ import annotations

import json
import os
from collections.abc import Container
from dataclasses import dataclass, field, replace

from halo_forge.errors import StoreError
from halo_forge.models.registry import without_device_options
from halo_forge.runs.spec import PRICE_SETTINGS, RunSettings
from halo_forge.store import RunFiles
from halo_forge.store.files import store_errors
from halo_forge.store.identity import stored_record
from halo_forge.store.sections import Section
from halo_forge.training.enums import References
from halo_forge.training.raft.plan import RunPaths
from halo_forge.types import JSONObject
from halo_forge.version import FIRST_PROMPT_REVISION

_FIRST_RULES_REVISION = 1
_HARDWARE_SETTINGS = ("workers", "cluster", "sandbox", "hardware_metrics", "gpus")
_NOT_COMPARED = ("model", "limit", "processes", "defaults", "has_former_ids")


@dataclass(frozen=True, kw_only=True)
class GivenSettings(Section):
    """The settings of a model's phases, as far as they differ from the defaults of `RunSettings`."""

    agent: bool | None = None
    max_tokens: int | None = None
    prompt_revision: int = FIRST_PROMPT_REVISION
    engine_option: dict[str, str] = field(default_factory=dict)

    def without_hardware(self) -> JSONObject:
        settings = replace(self, engine_option=without_device_options(self.engine_option))
        return _without(settings.to_json(), _HARDWARE_SETTINGS)


@dataclass(frozen=True, kw_only=True)
class PlanRecord(Section):
    """The fields are those of `halo_forge.training.raft.plan.Plan`, except the last two."""

    model: str = ""
    base: str = ""
    cycles: int = 0
    train: tuple[str, ...] = ()
    dev: tuple[str, ...] = ()
    test: tuple[str, ...] = ()
    hashes: tuple[str, ...] = ()
    revision: int = _FIRST_RULES_REVISION
    settings: GivenSettings = field(default_factory=GivenSettings)
    teacher: GivenSettings = field(default_factory=GivenSettings)
    defaults: JSONObject = field(default_factory=dict)

    base_content: dict[str, str] | None = None  # a run up to version 1.2 has recorded only the path
    has_former_ids: bool = False  # whether its release spelled some ids differently

    @property
    def splits(self) -> tuple[tuple[str, ...], ...]:
        return self.train, self.dev, self.test

    def outcome_settings(self, *, without: Container[str] = ()) -> JSONObject:
        """The settings that affect the outcome, by their names in messages.

        The micro-batch size does not, so it may be lowered if memory runs out. Neither do the machines and workers that
        judge, hardware measurement, or how the model and the limit were typed if they mean the same.
        `TrainSettings.steps` is left out for earlier releases, which stored another value for the same options.
        """
        plan = _without(self.to_json(), (*_NOT_COMPARED, "settings"))
        plan["continue"] = plan.pop("go_on", False)
        plan["base"] = os.path.realpath(self.base)
        plan["rules"] = _without(plan["rules"], ("solved_samples",))  # it follows from the other settings
        ignored = ("micro_batch", "steps") if self.revision == _FIRST_RULES_REVISION else ("micro_batch",)
        plan["training"] = _without(plan["training"], ignored)
        if self.teacher:
            plan["teacher"] = _without(self.teacher.without_hardware(), PRICE_SETTINGS)  # 1.5 has stored them

        settings = {"prompt_revision": self.settings.prompt_revision, "tries": 1} | self.settings.without_hardware()
        return _without(plan | settings, without)


def read_plan(paths: RunPaths) -> PlanRecord | None:
    """The plan of a directory's run, as this version would write it; ``None`` if it has no run."""
    try:
        with store_errors(paths.root):
            if not paths.plan.exists():
                return None
            stored = dict(json.loads(paths.plan.read_bytes()))
    except ValueError:
        raise StoreError(f"{paths.plan} is damaged; choose another --output") from None

    stored = {"revision": _FIRST_RULES_REVISION, "stop_after_code": False} | _with_named_settings(stored)
    stored["rules"] = {"references": References.NONE} | stored.get("rules", {})
    return PlanRecord.of(_with_former_limit(stored, paths))


def _with_former_limit(stored: JSONObject, paths: RunPaths) -> JSONObject:
    """Up to version 1.2, only the phases show a default token limit."""
    phases = (stored_record(RunFiles.of(result)) for result in (paths.baseline, paths.base_dev, paths.cycle(1).samples))
    first = next((phase for phase in phases if phase.max_tokens_origin is not None), None)
    if first is None or first.max_tokens_origin != "former_default" or first.sampling.think_budget is not None:
        return stored
    limit = {"max_tokens": first.sampling.max_tokens}
    return stored | {part: limit | stored[part] for part in ("settings", "teacher") if stored.get(part)}


def _with_named_settings(stored: JSONObject) -> JSONObject:
    """Convert the plan of an early version, which has its settings as command-line arguments under ``common``."""
    if "common" not in stored:
        return stored
    settings: JSONObject = {"engine_option": []}
    arguments = iter(stored["common"])
    for argument in arguments:
        if argument == "--unsafe":
            settings["unsafe"] = True
        elif argument == "--engine-option":
            settings["engine_option"].append(next(arguments, ""))
        elif argument not in ("--hardware-metrics", "--no-hardware-metrics"):  # these have no value, and no effect
            settings[argument.removeprefix("--").replace("-", "_")] = next(arguments, "")

    given = json.loads(json.dumps(RunSettings(**settings).given()))
    return {**_without(stored, ("common",)), "settings": given, "has_former_ids": True}


def _without(settings: JSONObject, names: Container[str]) -> JSONObject:
    return {name: value for name, value in settings.items() if name not in names}
