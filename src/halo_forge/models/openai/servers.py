"""The kinds of servers, and how the requested model is found.

A server identifies itself in its list of models (``owned_by``). A server of an unknown kind gets only the fields of the
original interface.

The list is a help, not a condition: it may be incomplete (OpenRouter), hold other names (Azure) or be missing. A model
that the user names and the list lacks gets a tiny request, so that a wrong name is reported before a run begins.
"""

from __future__ import annotations

import logging
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from halo_forge.errors import EngineError, ModelError, did_you_mean
from halo_forge.models.base import SamplingSettings
from halo_forge.models.openai.address import API_KEY, Address
from halo_forge.models.openai.http import RequestRejected, ServerClient, TransientError
from halo_forge.models.openai.protocol import RequestFormat
from halo_forge.types import JSONObject, PromptStyle

_log = logging.getLogger(__name__)

_SHOWN_MODELS = 20
_NOT_FOUND = (404, 405, 501)
_UNAUTHORIZED = (401, 403)
_PAYMENT_REQUIRED = 402
_FEW_TOKENS = 16  # some models refuse a lower limit


@dataclass(frozen=True, slots=True)
class ServerKind:
    """A kind of server."""

    name: str
    owned_by: str  # its value of ``owned_by`` in the list of models
    concurrency: int  # number of concurrent samples: enough to keep the server busy, without a needlessly long queue
    # request fields that switch off what the server applies by default (top-k, min-p, …)
    extra_fields: Mapping[str, object] = field(default_factory=dict)
    # whether it returns the token ids of each choice, which give the length of each of n choices
    gives_ids: bool = False
    # the request field that limits a model's thinking, after which the model goes on to its answer
    think_budget: str | None = None
    # request fields that make it continue an answer that the request begins; `None` if it is not known to do so
    continuing: Mapping[str, object] | None = None

    def fields(self, think_budget: int | None) -> Mapping[str, object]:
        """The fields of every request beyond the original interface."""
        if self.think_budget is None or think_budget is None:
            return self.extra_fields
        return {**self.extra_fields, self.think_budget: think_budget}


LLAMACPP = ServerKind(
    "llama-server",
    "llamacpp",
    8,
    {
        "samplers": ["temperature", "top_p"],  # only these are applied, in this order
        "top_k": 0,
        "min_p": 0.0,
        "repeat_penalty": 1.0,
        "cache_prompt": False,  # reusing the cache of an earlier prompt changes the last digits
    },
    think_budget="thinking_budget_tokens",
    continuing={},
)
VLLM = ServerKind(
    "vLLM",
    "vllm",
    256,
    # by default it applies the model's generation_config.json
    {"top_k": -1, "min_p": 0.0, "repetition_penalty": 1.0, "return_token_ids": True},
    gives_ids=True,
    continuing={"add_generation_prompt": False, "continue_final_message": True},
)
SGLANG = ServerKind(
    "SGLang",
    "sglang",
    128,
    {"top_k": -1, "min_p": 0.0, "repetition_penalty": 1.0},
    continuing={"continue_final_message": True},
)
OLLAMA = ServerKind("Ollama", "library", 4)
OTHER = ServerKind("unknown", "", 16)
KINDS = (LLAMACPP, VLLM, SGLANG, OLLAMA)


@dataclass(frozen=True, slots=True)
class ServedModel:
    name: str
    kind: ServerKind
    context: int | None  # the limit on tokens of prompt and answer together, if the server reports it


def accepted_settings(settings: SamplingSettings, style: PromptStyle, model: ServedModel) -> SamplingSettings:
    """The settings, with another prompt if their protocol begins an answer that this server may not continue."""
    protocol = settings.protocol
    can_continue = model.kind.continuing is not None
    if protocol is None or not protocol.answer_start or can_continue or style is PromptStyle.COMPLETION:
        return settings
    if protocol.without_start is None:
        raise ModelError(
            f"--protocol {protocol.name} begins the model's answer, and only vLLM, SGLang and llama-server are known "
            f"to continue it (the kind of this server: {model.kind.name}); use one of them, or leave --protocol out"
        )
    _log.warning(
        "%s has another prompt for servers that may not continue an answer, and this one gets it", protocol.harness
    )
    return replace(settings, protocol=protocol.without_start)


async def find_served_model(client: ServerClient, address: Address, style: PromptStyle) -> ServedModel:
    """Find the requested model and the kind of server."""
    cards: list[dict[str, Any]] = []
    unreachable: ModelError | None = None
    try:
        cards = await _list_models(client)
    except RequestRejected as rejected:
        if address.model is None:
            raise rejection_error(rejected, address.base, None) from rejected
    except EngineError as error:
        unreachable = ModelError(f"{error}; start the server, or correct its address")
        if address.model is None:
            raise unreachable from error
    if address.model is None:
        card = _only(cards, address.base)
    elif (listed := next((card for card in cards if _is_named(card, address.model)), None)) is not None:
        card = listed
    else:
        try:
            await _ask(client, address.model, style)
        except RequestRejected as rejected:
            if rejected.status not in (400, 422) or address.model in rejected.message:
                raise _no_model(rejected, address.base, address.model, cards) from rejected
        except EngineError as error:
            if unreachable is not None:
                raise unreachable from error
        card = {"id": address.model, "owned_by": cards[0].get("owned_by") if cards else None}
    kind = next((kind for kind in KINDS if kind.owned_by == card.get("owned_by")), OTHER)
    context = card.get("max_model_len")
    return ServedModel(card["id"], kind, context if isinstance(context, int) else None)


def rejection_error(
    rejected: RequestRejected, base: str, model: str | None, options: Sequence[str] = ()
) -> ModelError:  # fmt: skip
    """The error for a request that the server rejected, with advice for the user.

    Args:
        options: options of the command line that the server does not accept.
    """
    if options:
        advice = f"leave out {' or '.join(options)}"
    elif rejected.status in _UNAUTHORIZED:
        advice = f"set {API_KEY} to a key that it takes"
    elif rejected.status in _NOT_FOUND:
        advice = f"is {base} right, and its model '{model}'?" if model else f"is {base} right? It mostly ends in /v1"
    elif rejected.status == _PAYMENT_REQUIRED:
        advice = "add credit to your account there"
    else:
        advice = "change what it does not take"
    return ModelError(f"the server at {base} refuses: {rejected.message}; {advice}")


async def _list_models(client: ServerClient) -> list[dict[str, Any]]:
    try:
        return await client.request("/models", None, _cards, "the list of its models")
    except RequestRejected:
        try:
            return await client.request("/models", None, _cards, "the list of its models", as_anthropic=True)
        except (RequestRejected, EngineError):
            pass
        raise


def _cards(answer: JSONObject) -> list[dict[str, Any]]:
    cards = answer.get("data")
    if not isinstance(cards, list):
        raise TransientError("its list of models is none")
    return [card for card in cards if isinstance(card, dict) and isinstance(card.get("id"), str)]


async def _ask(client: ServerClient, model: str, style: PromptStyle) -> None:
    """Send the smallest request that the model can answer."""
    prompt: JSONObject = {"prompt": "Hi"}
    if style is PromptStyle.CHAT:
        prompt = {"messages": [{"role": "user", "content": "Hi"}]}
    body = {"model": model, "max_tokens": _FEW_TOKENS, **prompt}
    await client.request(RequestFormat(style).path, body, lambda _: None, f"model '{model}'")


def _is_named(card: Mapping[str, Any], name: str) -> bool:
    return name in (card["id"], card["id"].removesuffix(":latest"))  # users of Ollama write "name" for "name:latest"


def _only(cards: Sequence[Mapping[str, Any]], base: str) -> Mapping[str, Any]:
    if len(cards) == 1:
        return cards[0]
    if not cards:
        raise ModelError(f"the server at {base} has no model; load one, or name it: {base}#NAME")
    raise ModelError(f"the server at {base} has {_names(cards)}; name one: --model {base}#{cards[0]['id']}")


def _no_model(
    rejected: RequestRejected, base: str, model: str, cards: Sequence[Mapping[str, Any]]
) -> ModelError:  # fmt: skip
    """The error for a named model that the server refuses."""
    if not cards or rejected.status in (*_UNAUTHORIZED, _PAYMENT_REQUIRED):
        return rejection_error(rejected, base, model)
    hint = did_you_mean(model, [card["id"] for card in cards])
    return ModelError(f"the server at {base} has no model '{model}'{hint}; it has {_names(cards)} ({rejected.message})")


def _names(cards: Sequence[Mapping[str, Any]]) -> str:
    more = f" and {len(cards) - _SHOWN_MODELS} more" if len(cards) > _SHOWN_MODELS else ""
    return ", ".join(card["id"] for card in cards[:_SHOWN_MODELS]) + more
