"""`DecideSettings`: the options of ``benchmark decide``, validated, apart from its models and problems."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Annotated, Any, Literal, Self

from pydantic import model_validator

from halo_forge.advice import say
from halo_forge.errors import UserError
from halo_forge.runs.fields import between, parsed_by, several
from halo_forge.runs.spec import PRICE_SETTINGS, RunSettings, ScoreSettings

# Settings of a run that `decide` sets itself for each stage, or that only make sense for a single result.
NOT_FOR_DECIDE = ("samples", "k", "metrics", "shard", "track", "results_jsonl")
_PriceOfEach = float | Sequence[float] | None  # one for both models, or one for each


class DecideSettings(RunSettings, frozen=True):
    """The settings of ``benchmark decide``: those of both runs, and the hypothesis. ``output`` is a folder."""

    require: Literal["no-worse", "better", "equivalent"] | None = None
    margin: float | None = None
    max_samples: Annotated[int | None, between(1, 10_000)] = None
    model_name: Annotated[Sequence[str], parsed_by(several)] = ()  # type: ignore[assignment]  # one for each model
    price_in: _PriceOfEach = None  # type: ignore[assignment]
    price_out: _PriceOfEach = None  # type: ignore[assignment]
    price_cached: _PriceOfEach = None  # type: ignore[assignment]
    price_cache_write: _PriceOfEach = None  # type: ignore[assignment]

    @model_validator(mode="after")
    def _consistent_for_decide(self) -> Self:
        if name := self._first_given(NOT_FOR_DECIDE):
            advice = say("give [[--max-samples]]") if name == "samples" else "leave it out"
            raise UserError(f"[[--{name}]] is for a single run; ", advice)
        if len(self.model_name) not in (0, 2):
            raise UserError("[[--model-name]] is for both models; give two names, the baseline's first")
        for number in range(2):
            ScoreSettings(**self.prices_for(number))
        return self

    def run_settings(self) -> dict[str, Any]:
        """The settings that both runs get."""
        own = ("require", "margin", "max_samples", "max_time", "model_name", "output", "html", "header")
        decision_only = (*own, *PRICE_SETTINGS)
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
