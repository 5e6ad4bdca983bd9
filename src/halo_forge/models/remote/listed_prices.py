"""Finds the prices of a server's model: those that the service lists, or else those in the ``genai-prices`` package."""

from __future__ import annotations

import math
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import datetime
from typing import TYPE_CHECKING

from halo_forge.models.messages import as_object, as_objects
from halo_forge.models.remote.http import ServerClient
from halo_forge.models.remote.services import SERVICES, provider_at
from halo_forge.types import JSONObject, Prices
from halo_forge.types.usage import Usage

if TYPE_CHECKING:
    from genai_prices.types import PriceCalculation

# The keys of the prices for one token, in the order of the fields of `Prices`.
_OPENROUTER_KEYS = ("prompt", "completion", "input_cache_read", "input_cache_write")
_LITELLM_KEYS = (
    "input_cost_per_token",
    "output_cost_per_token",
    "cache_read_input_token_cost",
    "cache_creation_input_token_cost",
)
_PACKAGE_KEYS = ("input_mtok", "output_mtok", "cache_read_mtok", "cache_write_mtok")
_MAX_PRICE_PER_TOKEN = 0.005  # a higher number has another unit: some services use the same keys for a million tokens


async def litellm_deployments(client: ServerClient, card: JSONObject) -> list[JSONObject]:
    """What a LiteLLM gateway knows of the models behind a name. It lists every model as one of OpenAI."""
    if card.get("owned_by") != "openai" or client.address.provider == SERVICES["openai"]:
        return []
    listed = as_objects((await client.try_json(f"{client.base}/model/info")).get("data"))
    return [as_object(one.get("model_info")) for one in listed if one.get("model_name") == card["id"]]


def service_prices(card: JSONObject, deployments: Sequence[JSONObject]) -> Prices | None:
    """The prices that the service lists. Of several deployments, the dearest counts."""
    listed = filter(None, (_per_token(deployment, _LITELLM_KEYS) for deployment in deployments))
    known = [prices for prices in listed if not prices.is_free]  # LiteLLM has 0 for an unknown price
    return max(known, key=lambda prices: prices.completion, default=None) or _per_token(
        as_object(card.get("pricing")), _OPENROUTER_KEYS
    )


def published_prices(base: str, model: str) -> Prices | None:
    """The prices of a provider at its own address, without a request: those of a short prompt, at this hour."""
    if (found := _calculated(base, model, Usage(), None)) is None:
        return None
    values = (getattr(found.model_price, key, None) for key in _PACKAGE_KEYS)
    prompt, completion, cached, written = (None if one is None else float(getattr(one, "base", one)) for one in values)
    return None if prompt is None or completion is None else Prices(prompt, completion, cached, written, "genai-prices")


def with_listed_cost(base: str, model: str, usage: Usage, at: datetime | None = None) -> Usage:
    """The `usage` of one request with its published cost, which may depend on the prompt's length and on the hour."""
    found = None if usage.prompt is None or usage.completion is None else _calculated(base, model, usage, at)
    return usage if found is None else replace(usage, listed=float(found.total_price))


def _calculated(base: str, model: str, usage: Usage, at: datetime | None) -> PriceCalculation | None:
    if not base.startswith("https://"):
        return None
    import genai_prices  # slow to import

    read, written = usage.cached or 0, usage.cache_write or 0
    tokens = genai_prices.Usage(
        input_tokens=max(usage.prompt or 0, read + written),
        cache_read_tokens=read,
        cache_write_tokens=written,
        output_tokens=usage.completion or 0,
    )
    price_list = None if (provider := provider_at(base)) is None else provider.price_list
    where: JSONObject = {"provider_id": price_list} if price_list else {"provider_api_url": base}
    try:
        return genai_prices.calc_price(tokens, model.removeprefix("models/"), genai_request_timestamp=at, **where)
    except (LookupError, ValueError):  # the latter if it needs counts that we lack
        return None


def _per_token(listed: JSONObject, keys: Sequence[str]) -> Prices | None:
    prompt, completion, cached, written = (_per_million(listed.get(key)) for key in keys)
    if prompt is None or completion is None:
        return None
    return Prices(prompt, completion, cached, written or None, "service")


def _per_million(value: object) -> float | None:
    price = math.nan
    with suppress(ValueError):
        price = float(str(value))
    return round(price * 1e6, 9) if 0 <= price <= _MAX_PRICE_PER_TOKEN else None  # OpenRouter's routers have -1
