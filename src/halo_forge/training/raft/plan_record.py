"""`PlanRecord`: a training's plan as ``plan.json`` has it. `halo_forge.legacy.trainings` gives it today's shape.

`halo_forge.training.raft.resume` decides what may change.
"""

from __future__ import annotations

import json
import os
from collections.abc import Container
from dataclasses import dataclass, field, replace

from halo_forge.errors import StoreError
from halo_forge.legacy.trainings import FIRST_RULES_REVISION, upgraded_plan
from halo_forge.models.registry import without_device_options
from halo_forge.runs.spec import RunSettings
from halo_forge.settings.declaring import Stale, declared
from halo_forge.settings.output import PRICE_SETTINGS
from halo_forge.store import RunFiles
from halo_forge.store.files import store_errors
from halo_forge.store.identity import stored_record
from halo_forge.store.sections import Section
from halo_forge.training.raft.defaults import Default, Defaults
from halo_forge.training.raft.plan import Procedure, RunPaths
from halo_forge.training.teacher import without_teachers_secrets
from halo_forge.types import JSONObject
from halo_forge.version import FIRST_PROMPT_REVISION

_NOT_COMPARED = ("model", "limit", "processes", "defaults", "may_have_other_ids")


@dataclass(frozen=True, kw_only=True)
class GivenSettings(Section):
    """The settings of a model's phases, as far as they differ from the defaults of `RunSettings`."""

    agent: bool | None = None
    max_tokens: int | None = None
    prompt_revision: int = FIRST_PROMPT_REVISION
    engine_option: dict[str, str] = field(default_factory=dict)

    def without_hardware(self) -> JSONObject:
        settings = replace(self, engine_option=without_device_options(self.engine_option))
        harmless = [name for name, one in declared(RunSettings).items() if one.stale is Stale.NOTHING]
        return _without(settings.to_json(), (*harmless, "sandbox"))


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
    revision: int = FIRST_RULES_REVISION
    settings: GivenSettings = field(default_factory=GivenSettings)
    teacher: GivenSettings = field(default_factory=GivenSettings)
    defaults: JSONObject = field(default_factory=dict)

    base_content: dict[str, str] | None = None  # None if only the path was recorded
    may_have_other_ids: bool = False  # whether the same problems may have had other ids when it was stored

    @property
    def splits(self) -> tuple[tuple[str, ...], ...]:
        return self.train, self.dev, self.test

    @property
    def derived(self) -> Defaults:
        """The defaults that the run derived when it started. A resumed run keeps them."""
        return {name: Default(*pair) for name, pair in self.defaults.items()}

    def outcome_settings(self, *, without: Container[str] = ()) -> JSONObject:
        """The settings that affect the outcome, by their names in messages.

        The micro-batch size does not, so it may be lowered if memory runs out. Neither do the machines and workers that
        judge, hardware measurement, a teacher's prices, or another spelling of the same model or limit.
        """
        plan = _without(self.to_json(), (*_NOT_COMPARED, "settings"))
        plan["continue"] = plan.pop("go_on", False)
        plan["base"] = os.path.realpath(self.base)
        plan["rules"] = _without(plan["rules"], ("solved_samples",))  # it follows from the other settings
        ignored = ("micro_batch",) if Procedure.of(self.revision).compares_steps else ("micro_batch", "steps")
        plan["training"] = _without(plan["training"], ignored)
        if self.teacher:
            plan["teacher"] = _without(self.teacher.without_hardware(), PRICE_SETTINGS)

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
        raise StoreError(f"{paths.plan} is damaged; choose another [[--output]]") from None

    if stored.get("teacher"):
        stored["teacher"] = without_teachers_secrets(stored["teacher"])
    return PlanRecord.of(upgraded_plan(stored, _kept_limit(paths), _parse_settings))


def _kept_limit(paths: RunPaths) -> int | None:
    """The default token limit with which the phases were started, if today's default is another one."""
    phases = (stored_record(RunFiles.of(result)) for result in (paths.baseline, paths.base_dev, paths.cycle(1).samples))
    first = next((phase for phase in phases if phase.max_tokens_origin is not None), None)
    if first is None or first.max_tokens_origin != "former_default" or first.sampling.think_budget is not None:
        return None
    return first.sampling.max_tokens


def _parse_settings(options: JSONObject) -> JSONObject:
    given: JSONObject = json.loads(json.dumps(RunSettings(**options).given()))
    return given


def _without(settings: JSONObject, names: Container[str]) -> JSONObject:
    return {name: value for name, value in settings.items() if name not in names}
