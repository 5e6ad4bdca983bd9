"""Finds the prices of a server's model: those that the service lists, or else those in the ``genai-prices`` package."""

from __future__ import annotations

import math
import re
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from halo_forge.models.base import SamplingSettings
from halo_forge.models.messages import as_object, as_objects
from halo_forge.models.remote.connecting.address import Address
from halo_forge.models.remote.connecting.http import ServerClient
from halo_forge.models.remote.server_kinds import ServedModel
from halo_forge.models.remote.services import SERVICES, provider_at
from halo_forge.models.remote.tiers import Tier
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

_CHEAP_TIER, _DEAR_TIER = "flex", "priority"
_NO_TIER = Tier()

# A model that has to run in one region costs more, which ``genai-prices`` does not list.
_REGIONAL_FACTOR = 1.1
_REGIONAL_HOST = re.compile(r"\b[a-z]{2}\.")  # eu.api.openai.com, api.eu.mistral.ai
_DEARER_IN_A_REGION = {"openai": r"gpt-(5\.[4-9]|[6-9])", "mistral": r""}  # matches the models of each provider


@dataclass(slots=True)
class Pricing:
    """Prices the requests to one model.

    Attributes:
        prices: the listed ones, in the tier that is asked for.
        published: the address and the name under which ``genai-prices`` has the model, if its prices apply.
        asked_tier: that of the user's request fields.
    """

    prices: Prices | None = None
    published: tuple[str, str] | None = field(default=None, repr=False)
    asked_tier: Tier = _NO_TIER
    _named_tiers: set[Tier] = field(default_factory=set)  # by the replies so far

    @classmethod
    def of(cls, address: Address, model: ServedModel, settings: SamplingSettings) -> Pricing:
        if model.prices or address.is_local:
            return cls(model.prices)
        tier, name = Tier.of(settings.request_fields or {}), model.billed_as or model.name
        base = address.revealed(address.base)  # some providers are known by their paths
        prices = published_prices(base, name, tier)
        if prices is None and model.billed_as is not None:
            return cls.of(address, replace(model, billed_as=None), settings)
        return cls(prices, (base, name), tier)

    @property
    def cheaper_tier(self) -> str | None:
        if self.published is None or self.prices is None or self.asked_tier.service_tier is not None:
            return None
        cheap = published_prices(*self.published, self.asked_tier._replace(service_tier=_CHEAP_TIER))
        return _CHEAP_TIER if cheap is not None and cheap.completion < self.prices.completion else None

    def of_reply(self, usage: Usage, tier: Tier) -> Usage:
        """The counts of a reply with their listed cost, in the `tier` that it names, or else that was asked for."""
        self._named_tiers.add(tier := tier.or_else(self.asked_tier))
        return self._in_tier(usage, tier)

    def at_most(self, usage: Usage) -> Usage:
        """An estimate in the dearest likely tier. Only a reply shows an account's default, which may be a dear one."""
        is_default = self.asked_tier.service_tier in (None, "auto")
        tiers = self._named_tiers or ({self.asked_tier._replace(service_tier=_DEAR_TIER)} if is_default else set())
        return max((self._in_tier(usage, tier) for tier in {self.asked_tier, *tiers}), key=lambda one: one.listed or 0)

    def _in_tier(self, usage: Usage, tier: Tier) -> Usage:
        return usage if self.published is None else with_listed_cost(*self.published, usage, tier=tier)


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


def published_prices(base: str, model: str, tier: Tier = _NO_TIER) -> Prices | None:
    """The prices of a provider at its own address, without a request: those of a short prompt, at this hour."""
    if (found := _calculated(base, model, Usage(), None, tier)) is None:
        return None
    values = (getattr(found.model_price, key, None) for key in _PACKAGE_KEYS)
    factor = _regional_factor(base, model, tier)
    prompt, completion, cached, written = (
        None if one is None else round(factor * float(getattr(one, "base", one)), 9) for one in values
    )
    return None if prompt is None or completion is None else Prices(prompt, completion, cached, written, "genai-prices")


def with_listed_cost(base: str, model: str, usage: Usage, at: datetime | None = None, tier: Tier = _NO_TIER) -> Usage:
    """The `usage` of one request with its published cost, which may depend on the prompt's length and on the hour."""
    found = None if usage.prompt is None or usage.completion is None else _calculated(base, model, usage, at, tier)
    if found is None:
        return usage
    return replace(usage, listed=_regional_factor(base, model, tier) * float(found.total_price))


def _regional_provider(base: str) -> str | None:
    """The provider's name, if this is the address of one of its regions."""
    if (provider := provider_at(base)) is None or provider.name not in _DEARER_IN_A_REGION:
        return None
    return provider.name if _REGIONAL_HOST.search(urlsplit(base).netloc) else None


def _regional_factor(base: str, model: str, tier: Tier) -> float:
    provider = _regional_provider(base)
    is_dearer = tier.inference_geo == "us" or (provider and re.match(_DEARER_IN_A_REGION[provider], model))
    return _REGIONAL_FACTOR if is_dearer else 1.0


def _calculated(base: str, model: str, usage: Usage, at: datetime | None, tier: Tier) -> PriceCalculation | None:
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
    price_list = None if (provider := provider_at(base)) is None else provider.price_list or _regional_provider(base)
    where: JSONObject = {"provider_id": price_list} if price_list else {"provider_api_url": base}
    where["price_context"] = {name: value for name, value in tier._asdict().items() if value is not None}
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
