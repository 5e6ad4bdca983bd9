"""`DecideSettings`: the options of ``benchmark decide``, validated, apart from its models and problems."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Self

from pydantic import model_validator

from halo_forge.advice import say
from halo_forge.errors import UserError
from halo_forge.runs.spec import RunSettings, ScoreSettings
from halo_forge.settings.decision import Hypothesis, OfEachModel
from halo_forge.settings.declaring import Mode, Owner, declared, not_for
from halo_forge.settings.output import PRICE_SETTINGS
from halo_forge.settings.sampling import Sampling


class DecideSettings(OfEachModel, RunSettings, Hypothesis, frozen=True):
    """The settings of ``benchmark decide``: those of both runs, and the hypothesis. ``output`` is a folder."""

    @model_validator(mode="after")
    def _consistent_for_decide(self) -> Self:
        if name := self._first_given(not_for(Mode.DECIDE, Sampling, RunSettings)):
            advice = say("give [[--max-samples]]") if name == "samples" else "leave it out"
            raise UserError(f"[[--{name}]] is for a single run; ", advice)
        if len(self.model_name) not in (0, 2):
            raise UserError("[[--model-name]] is for both models; give two names, the baseline's first")
        for number in range(2):
            ScoreSettings(**self.prices_for(number))
        return self

    def run_settings(self) -> dict[str, Any]:
        """The settings that both runs get."""
        of_all_runs = (name for name, one in declared(RunSettings).items() if one.owner is Owner.SUITE)
        decision_only = (*declared(Hypothesis, OfEachModel), *of_all_runs, "header")
        return {name: value for name, value in self.given().items() if name not in decision_only}

    def prices_for(self, number: int) -> dict[str, Any]:
        """The price settings of the baseline (0) or the candidate (1)."""
        prices = {}
        for name in PRICE_SETTINGS:
            values = given if isinstance(given := getattr(self, name), Sequence) else [given]
            if len(values) not in (1, 2):
                raise UserError(f"[[--{name}]]: give one price for both models, or two, the baseline's first")
            prices[name] = values[number % len(values)]
        return prices

    def headers_for(self, servers: Sequence[str | None]) -> list[dict[str, str]]:
        """The headers of each model, given its server. ``1:NAME`` and ``2:NAME`` are for one model."""
        shared = {name: value for name, value in self.header.items() if ":" not in name}
        if shared and len(set(servers) - {None}) > 1:
            name = next(iter(shared))
            raise UserError(f"[[--header {name}]]: the models have different servers; write 1:{name}=… or 2:{name}=…")
        return [
            (shared if server or not any(servers) else {})
            | {name[2:]: value for name, value in self.header.items() if name.startswith(f"{number}:")}
            for number, server in enumerate(servers, 1)
        ]
