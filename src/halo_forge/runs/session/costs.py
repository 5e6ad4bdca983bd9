"""Chooses the prices of a run, and applies ``--max-cost`` to one run or to several (docs/reference/servers.md)."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing, contextmanager
from dataclasses import replace
from pathlib import Path

from halo_forge.advice import say
from halo_forge.errors import ModelError, UserError
from halo_forge.models.registry import ENGINES, SERVER, ModelSource
from halo_forge.models.spending import Spending
from halo_forge.report.content.numbers import format_dollars
from halo_forge.results.schema import Result, RunSpending
from halo_forge.runs.spec import RunSettings, RunSpec
from halo_forge.store import RunFiles
from halo_forge.store.files import store_errors
from halo_forge.store.spending import SpendingLog, read_spent
from halo_forge.types import Prices
from halo_forge.types.usage import Spent


def chosen_prices(given: Prices | None, listed: Prices | None) -> Prices | None:
    """The user's prices, else the listed ones. If the user gave none for cached tokens, the listed discount applies."""
    if given is None or listed is None:
        return given or listed
    if given.cached is None and listed.cached is not None and listed.prompt:
        return replace(given, cached=round(listed.cached * given.prompt / listed.prompt, 9))
    return given


def require_server(settings: RunSettings, engine: str) -> None:
    if settings.max_cost is not None and engine != SERVER:
        raise UserError(
            f"[[--max-cost]] limits the requests to a server, and this model has engine {engine}; leave it out"
        )


def require_prices(settings: RunSettings, listed: Prices | None) -> None:
    if settings.max_cost is not None and settings.prices is None and listed is None:
        raise ModelError(
            "[[--max-cost]] needs the model's prices, and none are listed; give [[--price-in]] and [[--price-out]]"
        )


@contextmanager
def recording(spending: Spending | None, files: RunFiles, prices: Prices | None, limit: float | None) -> Iterator[None]:
    """Apply the `limit` to an engine's `spending`, and store that with the run."""
    if spending is None:
        yield
        return
    with closing(SpendingLog(files, prices)) as log:
        with store_errors(files.result):
            is_paid = prices is not None or files.spending.exists()
            spending.start(prices, limit, read_spent(files, prices) if is_paid else Spent(), log.add)
        spending.correct_estimates = log.correct_estimates
        yield


def without_needless_limits(specs: Sequence[RunSpec]) -> list[RunSpec]:
    """The runs of one command, in which a local model is free. If all are, the limit stays, and is refused."""
    if all(spec.max_cost is None or _is_local(spec) for spec in specs):
        return list(specs)
    return [spec.model_copy(update={"max_cost": None}) if _is_local(spec) else spec for spec in specs]


def remaining_limit(spec: RunSpec, shared_limit: float | None, all_specs: Iterable[RunSpec]) -> float | None:
    """The limit of one of a command's runs, after what the others have spent."""
    if shared_limit is None or spec.max_cost is None:
        return spec.max_cost
    spent = sum(spent_by(other).total for other in all_specs if other.output != spec.output)
    return min(spec.max_cost, max(0.0, shared_limit - spent))


def total_text(shared_limit: float, specs: Iterable[RunSpec]) -> str:
    runs = list(map(spent_by, specs))
    spent = format_dollars(sum(run.known for run in runs), cents_from=1)
    if estimated := sum(run.estimated for run in runs):
        spent += f" and an estimated {format_dollars(estimated, cents_from=1)}"
    return say(f"all runs together have spent {spent}, of [[--max-cost {shared_limit:g}]]")


def with_spending(result: Result, files: RunFiles, prices: Prices | None) -> Result:
    """A result with the totals of its run's ledger, if that has one."""
    with store_errors(files.result):
        spent = read_spent(files, prices) if files.spending.exists() else Spent()
    spending = RunSpending(known=spent.known, estimated=spent.estimated) if spent.total else None
    return result.model_copy(update={"spending": spending})


def spent_by(spec: RunSpec) -> Spent:
    files = RunFiles.of(Path(str(spec.output)))
    with store_errors(files.result):
        return Spent() if spec.max_cost is None else read_spent(files, spec.prices)


def is_free(source: ModelSource) -> bool:
    """Whether a model runs on the user's own machines. A plug-in or a URL may lead to a paid service."""
    return source.engine in ENGINES if source.address is None else source.address.local_service is not None


def _is_local(spec: RunSpec) -> bool:
    if callable(spec.model):  # it may ask a paid service
        return False
    source = spec.source_of(str(spec.model))
    return is_free(source) and (source.address is None or spec.prices is None)
