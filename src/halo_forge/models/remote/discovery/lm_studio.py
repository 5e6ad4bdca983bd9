"""Reads LM Studio's own list of models. Unlike ``/v1/models``, it says which write text, and which are loaded."""

from __future__ import annotations

from typing import NamedTuple

from halo_forge.models.messages import as_object, as_objects, without_none
from halo_forge.models.remote.connecting.http import ServerClient
from halo_forge.models.remote.failures import count_in
from halo_forge.types import JSONObject


class Listed(NamedTuple):
    """A language model, or a loaded instance of one. Only a loaded one has a `context`, and `parallel` requests."""

    key: str  # the same for all quantisations and instances of a model
    weights: JSONObject  # what tells its quantisations apart
    is_loaded: bool = False
    context: int | None = None
    parallel: int | None = None


async def language_models(client: ServerClient) -> dict[str, Listed]:
    """The models by their names in requests; empty if the server does not show them."""
    models = {}
    for model in as_objects((await client.try_json(f"{client.root}/api/v1/models")).get("models")):
        if model.get("type") == "embedding":
            continue

        key, quantization = str(model.get("key")), as_object(model.get("quantization")).get("name")
        weights = without_none(quantization=quantization, size=count_in(model, "size_bytes"))
        models[key] = Listed(key, weights)
        for instance in as_objects(model.get("loaded_instances")):
            context, parallel = (
                count_in(instance.get("config"), name) or None for name in ("context_length", "parallel")
            )
            models[str(instance.get("id"))] = Listed(key, weights, True, context, parallel)
    return models or await _before_version_0_4(client)


async def _before_version_0_4(client: ServerClient) -> dict[str, Listed]:
    return {
        str(model.get("id")): Listed(
            str(model.get("id")),
            without_none(quantization=model.get("quantization")),
            is_loaded=model.get("state") == "loaded",
            context=count_in(model, "loaded_context_length") or None,
        )
        for model in as_objects((await client.try_json(f"{client.root}/api/v0/models")).get("data"))
        if model.get("type") != "embeddings"
    }


async def likely_models(client: ServerClient) -> list[str]:
    """What an address without a name may mean: the loaded language models, or else all."""
    models = await language_models(client)
    return [name for name, model in models.items() if model.is_loaded] or list(models)


async def listed_model(client: ServerClient, name: str) -> Listed:
    return (await language_models(client)).get(name, Listed(name, {}))
