"""Find the requested model in a server's list of models, and the kind of server by that list's field ``owned_by``.

The model does not have to be in that list: the list may be incomplete (OpenRouter), use other names (Azure) or be
missing. An unlisted model is tested with a tiny request, so that a wrong name is reported before a run starts. A *card*
is one entry of the list.
"""

from __future__ import annotations

import asyncio
import logging
import os
import re
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from http import HTTPStatus
from pathlib import Path
from urllib.parse import quote

from halo_forge.advice import say, say_all
from halo_forge.errors import EngineError, ModelError, did_you_mean, first_few
from halo_forge.host import shell_join
from halo_forge.models.base import LLAMACPP_NAMES, OFF_VALUES, SamplingSettings
from halo_forge.models.messages import as_object, as_objects
from halo_forge.models.prompts.chat_template import ChatTemplate
from halo_forge.models.remote.apis.chat import CHAT
from halo_forge.models.remote.apis.completions import COMPLETIONS
from halo_forge.models.remote.apis.reply import ReplyReader
from halo_forge.models.remote.connecting.address import Address
from halo_forge.models.remote.connecting.http import ObjectReader, ServerClient
from halo_forge.models.remote.discovery import lm_studio
from halo_forge.models.remote.discovery.listed_prices import litellm_deployments, service_prices
from halo_forge.models.remote.failures import ProxyFailed, RequestRejected, count_in
from halo_forge.models.remote.server_kinds import (
    LLAMACPP,
    LM_STUDIO,
    MIN_TOKEN_LIMIT,
    OLLAMA,
    OTHER,
    VLLM,
    ServedModel,
    ServerKind,
    kind_of,
)
from halo_forge.models.remote.services import CONTEXT_KEYS, LOCAL_SERVICES, NO_RULES, SERVICES, Rules
from halo_forge.models.weights.gguf import file_size
from halo_forge.types import JSONObject, PromptStyle

_log = logging.getLogger(__name__)

_MAX_SHOWN_MODELS, _LONGEST_PAGE = 20, 1000
NOT_FOUND = (404, 405, 501)
_UNAUTHORIZED_STATUSES = (401, 403)
_NO_VALID_KEY, _PAYMENT_REQUIRED = 401, 402
_OWNERS_IGNORING_NAME = (LLAMACPP.owned_by, LM_STUDIO.owned_by, "koboldcpp")
# The keys of a listed model that show the kind of server.
_SERVER_KEYS = ("id", "owned_by", "type", "display_name", "top_provider")
_SAMPLING = ("temperature", "top_p", "seed")
_WEIGHT_FACTS = ("n_params", "n_vocab", "size")  # the keys of a llama-server's card that describe the weights
_MAX_HEADER_BYTES = 32 * 2**20  # the largest plausible GGUF header, including the vocabulary
_OLLAMA_SLOT_FIX = (0, 33)  # the first Ollama version that frees a slot after a parser error
_UNLOAD_POLLS, _UNLOAD_POLL_S = 100, 0.1
_LLAMA_SWAP, _SWAP_TIMEOUT_S = "llama-swap", 600.0  # its ``owned_by``; it answers only once it has loaded the model


def settings_for_server(settings: SamplingSettings, style: PromptStyle, model: ServedModel) -> SamplingSettings:
    """Adapt ``--protocol`` (another harness's prompts and stops) to this kind of server, as that harness would."""
    protocol = settings.protocol
    if protocol is not None and not protocol.stops_hosted_models and model.kind.is_generic:
        protocol = replace(protocol, chat_stop=())
        settings = replace(settings, protocol=protocol)
    can_continue = model.kind.prefill_fields is not None
    if protocol is None or not protocol.answer_start or can_continue or style is PromptStyle.COMPLETION:
        return settings
    if protocol.without_prefill is None:
        raise ModelError(
            f"[[--protocol {protocol.name}]] prefills the model's answer, and only vLLM, SGLang and llama-server are "
            f"known to continue it (the kind of this server: {model.kind.name}); "
            "use one of them, or leave [[--protocol]] out"
        )
    _log.warning(
        "this server may not continue a prefilled answer, so it gets the alternative prompt of %s", protocol.harness
    )
    return replace(settings, protocol=protocol.without_prefill)


async def find_served_model(
    client: ServerClient, address: Address, style: PromptStyle, *, dry_run: bool = False
) -> ServedModel:
    """Find the requested model and the kind of server. A dry run does not test a model that is not listed."""
    cards: list[JSONObject] = []
    connection_error: ModelError | None = None
    list_refusal: str | None = None
    try:
        cards = await list_models(client)
    except RequestRejected as rejected:
        if address.model is None or (dry_run and rejected.status == _NO_VALID_KEY):
            raise rejection_error(rejected, address, None) from rejected
        list_refusal = rejected.message
    except EngineError as error:
        connection_error = unreachable_error(error, address)
        if address.model is None or dry_run:
            raise connection_error from error
    if cards and (model := await _started_model(client, address, cards, style, dry_run=dry_run)) is not None:
        return model
    name = address.model or _only_model(await _candidates(client, cards), address)
    is_llama_swap = cards and cards[0].get("owned_by") == _LLAMA_SWAP
    if is_llama_swap and (model := await _behind_llama_swap(client, name)) is not None:
        return model
    for card in cards:
        if _is_named(card, name):
            return await _from_card(client, card, cards)
    rules = address.rules_for(name)
    listed_name = name.rpartition(":")[0] if rules.has_suffixes else rules.list_prefix + name
    if (listed := next((card for card in cards if card["id"] == listed_name), None)) is not None:
        return replace(await _from_card(client, listed, cards), name=name)

    if cards and address.service == SERVICES["lmstudio"]:
        await _require_in_lm_studio(client, name, cards)

    answered_as = None
    try:
        if dry_run:
            hint = did_you_mean(name, [card["id"] for card in cards])
            advice = _fetch_advice(address, name, cards)
            _log.warning("the server does not list '%s'%s; only a real run tests that name%s", name, hint, advice)
        else:
            answered_as = await _send_test_request(client, name, style)
    except RequestRejected as rejected:
        if rejected.status == HTTPStatus.BAD_REQUEST and rejected.message == list_refusal:  # as for a wrong key
            what = f"the server at {address.base} refuses even the list of its models: {rejected.message}"
            raise ModelError(f"{what}; ", address.key_advice) from rejected
        # A 400 or 422 that does not name the model is about another field, which real requests will adapt.
        is_wrong_name = rejected.status not in (400, 422) or name in rejected.message
        if is_wrong_name and not rejected.asks_for_responses_api:
            raise _no_model_error(rejected, address, name, cards) from rejected
    except EngineError as error:
        if connection_error is not None:  # the list of models failed too, so the server is down
            raise connection_error from error
    return await _unlisted_model(client, name, cards, answered_as)


async def _require_in_lm_studio(client: ServerClient, name: str, cards: Sequence[JSONObject]) -> None:
    """Refuse a name that it does not offer. A test would prove nothing, as its loaded model answers to any name."""
    key = name.partition("@")[0]  # without the quantisation
    if any(card["id"] == key for card in cards):
        return
    if key in await lm_studio.language_models(client):
        raise ModelError(f"LM Studio has not loaded '{name}'; run: lms load {shell_join([name])}")
    raise ModelError(_lacks_model(client.base, name, cards) + _fetch_advice(client.address, name, cards))


async def _candidates(client: ServerClient, cards: list[JSONObject]) -> list[JSONObject]:
    """The models that an address without a name may mean. LM Studio always lists an embedding model too."""
    names = await lm_studio.likely_models(client) if len(cards) > 1 and kind_of(cards[0]) is LM_STUDIO else []
    return [card for card in cards if card["id"] in names] or cards


async def _started_model(
    client: ServerClient, address: Address, cards: Sequence[JSONObject], style: PromptStyle, *, dry_run: bool
) -> ServedModel | None:
    """The model with which the server was started, if that has a name of its own and the user has named no other."""
    card = cards[-1]  # mlx-lm lists the hub's cache, and then its own model if that is a directory
    if (alias := kind_of(card).started_model) is None or address.model == alias:
        return None
    is_listed = len(cards) == 1 or os.path.isabs(card["id"])
    if address.model is not None:
        _log.warning("if this is mlx_lm.server with --adapter-path, only %s#%s has the adapter", address.base, alias)
        return None
    try:
        if not dry_run:
            await _send_test_request(client, alias, style)
    except RequestRejected:  # another server with an equally bare list
        return None
    except EngineError as error:
        _log.warning("the server does not answer as '%s', so it is asked for its listed model (%s)", alias, error)
        return None
    model = await _from_card(client, card, cards)
    return replace(model, name=model.name if is_listed else alias, asked_as=alias, aliases=model.aliases | {alias})


async def _behind_llama_swap(client: ServerClient, name: str) -> ServedModel | None:
    """The model as the server that llama-swap starts for it describes it. `client` then uses that server's own API."""
    root = f"{client.root}/upstream/{quote(name)}"
    client.retry = replace(client.retry, timeout_s=_SWAP_TIMEOUT_S)
    cards = as_objects((await client.try_json(f"{root}/v1/models")).get("data"))
    card = cards[0] if len(cards) == 1 else next((card for card in cards if card.get("id") == name), {})
    if not isinstance(card.get("id"), str):
        _log.warning("llama-swap does not show the server of '%s', so that server's default sampling applies", name)
        return None
    client.root = root
    return replace(await _from_card(client, card, ()), name=name, root=root)


async def _unlisted_model(
    client: ServerClient, name: str, cards: Sequence[JSONObject], answered_as: str | None
) -> ServedModel:
    card = cards[0] if cards else {"id": name}  # any listed model shows the kind of server
    if len(cards) == 1 and card.get("owned_by") == LLAMACPP.owned_by:  # it answers any name with its only model
        model = await _from_card(client, card, cards)
        if name in model.aliases:
            return replace(model, name=name)
        return replace(model, name=name, aliases=frozenset(), answered_as=card["id"])
    model = await _from_card(client, {key: card[key] for key in _SERVER_KEYS if key in card}, cards=())
    return replace(
        model, name=name, aliases=frozenset(), answered_as=answered_as, rules=_rules(client, model.kind, name)
    )


def _rules(client: ServerClient, kind: ServerKind, model: str) -> Rules:
    """A service's variable may lead to the user's own server, which has rules of its own."""
    return client.address.rules_for(model) if kind is OTHER else NO_RULES


async def default_sampling(client: ServerClient, address: Address) -> dict[str, float] | None:
    """The sampling settings that llama-server applies by default; ``None`` for other servers."""
    defaults = as_object((await _get_props(client, address.model)).get("default_generation_settings"))
    params = as_object(defaults.get("params", defaults))
    values = {name: params.get(LLAMACPP_NAMES.get(name, name)) for name in ("temperature", "top_p", *OFF_VALUES)}
    # llama-server stores them as 32-bit floats, and shows 0.8 as 0.800000011920929.
    return {setting: round(value, 6) for setting, value in values.items() if isinstance(value, int | float)} or None


async def loaded_context(client: ServerClient, model: ServedModel) -> int | None:
    """The context length, in tokens, with which Ollama or LM Studio has loaded a model; ``None`` if it is unknown."""
    if model.kind is LM_STUDIO:
        return (await lm_studio.listed_model(client, model.name)).context
    return count_in(await ollama_entry(client, "ps", model.name), "context_length") or None


async def free_ollama_slot(client: ServerClient, model: ServedModel) -> None:
    """Unload the model of an older Ollama, which never frees the slot of an answer that its parser has rejected.

    All later requests would wait for that slot. The next one loads the model again.
    """
    if model.ollama_version is None or model.ollama_version >= _OLLAMA_SLOT_FIX:
        return
    if await client.try_json(f"{client.root}/api/generate", {"model": model.name, "keep_alive": 0}):
        for _ in range(_UNLOAD_POLLS):  # a request that comes too soon would keep the model loaded
            if await ollama_entry(client, "ps", model.name) is None:
                return
            await asyncio.sleep(_UNLOAD_POLL_S)


async def ollama_entry(client: ServerClient, route: str, name: str) -> JSONObject | None:
    """A model's entry in Ollama's list of its loaded models (`route` is ``ps``), or of all models (``tags``)."""
    listing = await client.try_json(f"{client.root}/api/{route}")
    for model in as_objects(listing.get("models")):
        if any(model.get(key) in (name, f"{name}:latest") for key in ("name", "model")):
            return model
    return None


async def _from_card(client: ServerClient, card: JSONObject, cards: Sequence[JSONObject]) -> ServedModel:
    """Build a `ServedModel` from `card`. The other `cards` may list aliases of it."""
    name, owner = card["id"], card.get("owned_by")
    kind = kind_of(card)
    version = None
    owner_is_namespace = name.split("/")[-2:-1] == [owner]  # as in Ollama, where "alice" owns "hf.co/alice/coder"
    if kind is OLLAMA or (kind is OTHER and owner_is_namespace):
        version = (await client.try_json(f"{client.root}/api/version")).get("version")
        kind = OLLAMA if version is not None or name.startswith(("hf.co/", "huggingface.co/")) else kind
    aliases = {name, *(map(str, card["aliases"]) if isinstance(card.get("aliases"), list) else ())}
    # Cards with the same "root" are names for the same weights.
    aliases |= {other["id"] for other in cards if card.get("root") and other.get("root") == card["root"]}
    props = await _get_props(client, name) if kind.has_props else {}
    template = props.get("chat_template") if kind.renders_template else None
    tokens = {key: str(props.get(key) or "") for key in ("bos_token", "eos_token")}
    facts = {key: count for key in _WEIGHT_FACTS if (count := count_in(card.get("meta"), key))}
    context = count_in(card, *CONTEXT_KEYS) or count_in(card.get("meta"), "n_ctx")
    parallel = None
    if kind is LM_STUDIO and cards:
        listed = await lm_studio.listed_model(client, name)
        context, parallel, facts = listed.context or context, listed.parallel, listed.weights
    is_anthropics_card = owner is None and card.get("type") == "model" and "display_name" in card
    supported, billed_as = (
        card.get("supported_parameters") or None,
        card.get("billing_model_name"),
    )  # OpenRouter, Mistral
    weights_path = card.get("root") if kind is VLLM else props.get("model_path")
    deployments = await litellm_deployments(client, card) if cards else []
    return ServedModel(
        name,
        kind,
        context=context or count_in(props.get("default_generation_settings"), "n_ctx") or None,
        output_cap=count_in(card, "max_tokens" if is_anthropics_card else "max_completion_tokens") or None,
        aliases=frozenset(aliases),
        answers_any_name=owner in _OWNERS_IGNORING_NAME,
        has_ollama_api=version is not None,
        ollama_version=None if version is None else tuple(map(int, re.findall(r"\d{1,9}", str(version)))),
        is_anthropic=is_anthropics_card or client.address.provider == SERVICES["anthropic"],
        is_openrouter="top_provider" in card or client.address.provider == SERVICES["openrouter"],
        upstream_names=tuple(str(deployment.get("key")) for deployment in deployments),
        prices=service_prices(card, deployments),
        slots=count_in(props, "total_slots") or None,
        template=ChatTemplate(template, **tokens) if isinstance(template, str) else None,
        file=_local_file(props.get("model_path"), facts.get("size")) if client.is_local else None,
        weights_path=str(weights_path) if weights_path else None,
        facts=facts,
        parallel=parallel,
        rules=_rules(client, kind, name),
        ignored=frozenset(_SAMPLING).difference(map(str, supported)) if isinstance(supported, list) else frozenset(),
        billed_as=billed_as if isinstance(billed_as, str) else None,
    )


def _local_file(path: object, tensor_bytes: int | None) -> Path | None:
    """The file that a llama-server on this machine names, if a file of the right size exists at that path.

    The server may have another working directory, or run in a container.
    """
    if not isinstance(path, str) or tensor_bytes is None or not os.path.isfile(path) or not os.access(path, os.R_OK):
        return None
    try:
        header_bytes = file_size(Path(path)) - tensor_bytes
    except (ModelError, OSError):
        return None
    return Path(path) if 0 <= header_bytes <= _MAX_HEADER_BYTES else None


async def _get_props(client: ServerClient, model: str | None) -> JSONObject:
    """The reply of llama-server's ``/props`` endpoint. A server with several models needs the name of one."""
    props = await client.try_json(f"{client.root}/props")
    if props.get("role") == "router" and model is not None:
        return await client.try_json(f"{client.root}/props?model={quote(model, safe='')}")
    return props


def unreachable_error(error: EngineError, address: Address) -> ModelError:
    """The error for a server that does not answer, with advice."""
    if isinstance(error.__cause__, ProxyFailed):
        return ModelError(error, "; correct that variable, or add the server to NO_PROXY")

    service = address.local_service or next((one for one in LOCAL_SERVICES if one.url({}) == address.base), None)
    if service is not None:
        what = f"{service.title} does not answer at {address.server} ({error.__cause__})"
        return ModelError(f"{what}; to start it, run: {service.start_command}")
    advice = "check your network" if address.provider else "start the server, or correct its address"
    return ModelError(error, f"; {advice}")


def rejection_error(
    rejected: RequestRejected, address: Address, model: str | None, options: Sequence[str] = ()
) -> ModelError:
    """The error for a rejected request, with advice. `options` are the command-line options that caused it."""
    base = address.base
    if options:
        advice = say("[[leave out]] ", say_all(" or ", options))
    elif rejected.status in _UNAUTHORIZED_STATUSES:
        advice = address.key_advice
        advice += "" if rejected.status == _NO_VALID_KEY else "; if the key is right, check its credit and its limits"
    elif rejected.status in NOT_FOUND:
        advice = f"is {base} right, and its model '{model}'?" if model else f"is {base} right? It usually ends in /v1"
    elif rejected.status == _PAYMENT_REQUIRED:
        advice = "add credit to your account there"
    elif 300 <= rejected.status < 400:  # a redirect is never followed, because the key would go along
        advice = "give its new address, if you trust that"
    else:
        advice = "change what it does not take"
    return ModelError(f"the server at {base} refuses: {rejected.message}; ", advice)


async def list_models(client: ServerClient) -> list[JSONObject]:
    url = f"{client.base}/models"
    page = await _list_page(client, url)
    if page.get("has_more") is True:  # Anthropic's pages have 20 models, unless the request asks for more
        with suppress(RequestRejected, EngineError):
            page = await _list_page(client, f"{url}?limit={_LONGEST_PAGE}")
    return [card for card in as_objects(page.get("data")) if isinstance(card.get("id"), str)]


async def _list_page(client: ServerClient, url: str) -> JSONObject:
    about = "the list of its models"
    try:
        return await client.request(url, None, about, ObjectReader)
    except RequestRejected as rejected:
        try:
            return await client.request(url, None, about, ObjectReader, as_anthropic=True)
        except (RequestRejected, EngineError):
            raise rejected from None


async def _send_test_request(client: ServerClient, model: str, style: PromptStyle) -> str | None:
    """Send the smallest request that the model can answer. Returns the model that the reply names."""
    is_chat = style is PromptStyle.CHAT
    prompt: JSONObject = {"messages": [{"role": "user", "content": "Hi"}]} if is_chat else {"prompt": "Hi"}
    url = client.base + (CHAT if is_chat else COMPLETIONS).path
    body = {"model": model, "max_tokens": MIN_TOKEN_LIMIT, **prompt}
    reader = partial(ReplyReader, 1, MIN_TOKEN_LIMIT, is_chat=is_chat)
    (choice,) = await client.request(url, body, f"model '{model}'", reader)
    return choice.model


def _is_named(card: JSONObject, name: str) -> bool:
    return name in (card["id"], card["id"].removesuffix(":latest"))  # users of Ollama write "name" for "name:latest"


def _only_model(cards: Sequence[JSONObject], address: Address) -> str:
    if len(cards) == 1:
        return str(cards[0]["id"])
    if not cards:
        raise ModelError(
            f"the server at {address.base} has no model; load one, or name it: {address.with_model('NAME')}"
        )
    example = address.with_model(cards[0]["id"])
    raise ModelError(f"the server at {address.base} has {_names(cards)}; name one: [[--model {example}]]")


def _no_model_error(rejected: RequestRejected, address: Address, model: str, cards: Sequence[JSONObject]) -> ModelError:
    if not (cards or address.local_service) or rejected.status in (*_UNAUTHORIZED_STATUSES, _PAYMENT_REQUIRED):
        return rejection_error(rejected, address, model)
    advice = _fetch_advice(address, model, cards)
    return ModelError(f"{_lacks_model(address.base, model, cards)} ({rejected.message}){advice}")


def _lacks_model(base: str, model: str, cards: Sequence[JSONObject]) -> str:
    hint = did_you_mean(model, [card["id"] for card in cards])
    return f"the server at {base} has no model '{model}'{hint}; it has {_names(cards) or 'none'}"


def _fetch_advice(address: Address, model: str, cards: Sequence[JSONObject]) -> str:
    """The end of a message, with the command that gives a local service the model; empty for other servers."""
    kinds = {kind_of(card).name for card in cards}
    service = address.local_service or next((one for one in LOCAL_SERVICES if one.title in kinds), None)
    return "" if service is None else f"; to fetch it, run: {service.fetch_command} {shell_join([model])}"


def _names(cards: Sequence[JSONObject]) -> str:
    return first_few([card["id"] for card in cards], _MAX_SHOWN_MODELS)
