"""Hosted services on loopback, as their documentation describes them: lists of models, refusals and forms of answers.

No real service was asked. docs/reference/services.md lists the services.
"""

from __future__ import annotations

import contextlib
import json
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

from support.servers.serving import Act, Asked, Body, Server, error

TEXT = "```cpp\nint main() {}\n```"
KEY = "sk-service"
_CARD = {"id": "m", "object": "model", "owned_by": "somebody"}


@dataclass(frozen=True)
class Service:
    """A service, and what halo-forge should make of it.

    Attributes:
        model: the name that the user gives.
        omitted: the sampling settings that the service refuses.
        root: the path under which it has its interface.
        models: its answer to a request for its models, by the headers of the request.
        refuses: the error for a request, if it refuses it.
        choice: what a choice of its answers has.
        usage: how it counts tokens.
    """

    model: str = "m"
    omitted: tuple[str, ...] = ()
    root: str = "/v1"
    models: Callable[[dict[str, str]], Act] = lambda _: Act({"object": "list", "data": [_CARD]})
    refuses: Callable[[Body], Act | None] = lambda _: None
    choice: Body | None = None
    usage: Body | None = None


def _refusal(message: str, param: str | None = None, status: int = 400) -> Act:
    return Act({"error": {"message": message, "type": "invalid_request_error", "param": param, "code": None}}, status)


def _refuses(*names: str, words: str) -> Callable[[Body], Act | None]:
    def refusal(body: Body) -> Act | None:
        return next((_refusal(words.format(name), name) for name in names if name in body), None)

    return refusal


def _reasoning_model(body: Body) -> Act | None:
    """OpenAI's gpt-5 and o-series."""
    if "max_tokens" in body:
        words = "Unsupported parameter: 'max_tokens' is not supported with this model. Use 'max_completion_tokens' "
        return _refusal(f"{words}instead.", "max_tokens")
    if body.get("temperature", 1) != 1:
        words = f"Unsupported value: 'temperature' does not support {body['temperature']} with this model. Only the "
        return _refusal(f"{words}default (1) value is supported.", "temperature")
    return _refuses("top_p", "stop", words="Unsupported parameter: '{}' is not supported with this model.")(body)


def _claude(body: Body) -> Act | None:
    both = "temperature" in body and "top_p" in body
    words = "`temperature` and `top_p` cannot both be specified for this model. Please use only one."
    return Act(_as_anthropic(words), 400) if both else None


def _new_claude(body: Body) -> Act | None:
    names = [name for name in ("temperature", "top_p") if name in body]
    return Act(_as_anthropic(f"`{names[0]}` is deprecated for this model."), 400) if names else None


def _as_anthropic(message: str) -> Body:
    return {"type": "error", "error": {"type": "invalid_request_error", "message": message}}


def _anthropic_models(headers: dict[str, str]) -> Act:
    if "anthropic-version" not in headers:
        return Act(_as_anthropic("anthropic-version: header is required"), 400)
    if headers.get("x-api-key") != KEY:
        return Act(_as_anthropic("x-api-key header is required"), 401)
    return Act({"data": [{"type": "model", "id": "claude", "display_name": "Claude"}], "has_more": False})


def _azure(body: Body) -> Act | None:
    if body["model"] == "my-deployment":
        return None
    return error(404, "The API deployment for this resource does not exist.", "DeploymentNotFound")


def _mistral(body: Body) -> Act | None:
    known = {"model", "messages", "max_tokens", "temperature", "top_p", "random_seed", "stop", "n"}
    unknown = [
        {"type": "extra_forbidden", "loc": ["body", name], "msg": "Extra inputs are not permitted"}
        for name in body
        if name not in known
    ]
    return Act({"detail": unknown}, 422) if unknown else None


def _openrouter(body: Body) -> Act | None:
    if body["model"] != "org/m:nitro":
        return Act({"error": {"message": f"{body['model']} is not a valid model ID", "code": 400}}, 400)
    if "seed" in body:  # by the provider behind it
        raw = json.dumps({"error": {"message": "Unsupported parameter: seed"}})
        return Act({"error": {"message": "Provider returned error", "code": 400, "metadata": {"raw": raw}}})
    return None


def _vllm(body: Body) -> Act | None:
    greedy = body.get("n", 1) > 1 and body["temperature"] == 0
    return _refusal(f"n must be 1 when using greedy sampling, got {body['n']}.") if greedy else None


def _gemini(body: Body) -> Act | None:
    """Its errors are a list."""
    words = 'Invalid JSON payload received. Unknown name "seed": Cannot find field.'
    return Act(json.dumps([{"error": {"code": 400, "message": words}}]).encode(), 400) if "seed" in body else None


_THOUGHT = {"type": "thinking", "thinking": [{"type": "text", "text": "```cpp\nno\n```"}]}
_BARE_LIST = json.dumps([{"id": "org/m", "object": "model", "type": "chat", "context_length": 262144}]).encode()
_OTHER_MODELS = {"data": [{"id": "gpt-4o-2024-08-06"}, {"id": "org/m"}]}

SERVICES = {
    "gpt-5": Service(omitted=("top_p", "temperature"), refuses=_reasoning_model),
    "hidden thinking": Service(
        refuses=_reasoning_model,
        omitted=("top_p", "temperature"),
        choice={"message": {"role": "assistant", "content": ""}, "finish_reason": "length"},
        usage={
            "prompt_tokens": 10, "completion_tokens": 512, "completion_tokens_details": {"reasoning_tokens": 512},
        },
    ),
    "Together": Service("org/m", models=lambda _: Act(_BARE_LIST)),
    "Anthropic": Service("claude", omitted=("top_p",), models=_anthropic_models, refuses=_claude),
    "Anthropic, new models": Service(
        "claude", omitted=("top_p", "temperature"), models=_anthropic_models, refuses=_new_claude
    ),
    "Azure": Service("my-deployment", root="/openai/v1", models=lambda _: Act(_OTHER_MODELS), refuses=_azure),
    "OpenRouter": Service(
        "org/m:nitro", omitted=("seed",), root="/api/v1", models=lambda _: Act(_OTHER_MODELS), refuses=_openrouter
    ),
    "Mistral": Service(
        refuses=_mistral, choice={"message": {"content": [_THOUGHT, {"type": "text", "text": TEXT}]}}
    ),
    "Gemini": Service(omitted=("seed",), root="/v1beta/openai", refuses=_gemini),
    "vLLM": Service(
        models=lambda _: Act({"data": [{**_CARD, "owned_by": "vllm", "max_model_len": 4096}]}), refuses=_vllm,
        choice={"token_ids": [1, 2, 3]},
    ),
    "no stop": Service(refuses=_refuses("stop", words="'{}' is not supported")),
    "no seed": Service(omitted=("seed",), refuses=_refuses("seed", words="'{}' is not supported")),
    "no limit": Service(
        omitted=("max_tokens",), refuses=_refuses("max_tokens", "max_completion_tokens", words="Unsupported: {}")
    ),
    "no list": Service(models=lambda _: error(404, "Not Found")),
    "broken list": Service(models=lambda _: Act(b"<html>", 200)),
}  # fmt: skip


class ServiceServer(Server):
    """Runs one of `SERVICES`. It takes `KEY`."""

    def __init__(self, service: Service) -> None:
        super().__init__()
        self._service = service

    @property
    def url(self) -> str:
        """What --model takes, with the model's name."""
        return f"http://127.0.0.1:{self._port}{self._service.root}#{self._service.model}"

    async def _answered(self, path: str, headers: dict[str, str], content: bytes) -> Act:
        service = self._service
        if path == f"{service.root}/models":
            return service.models(headers)
        if path not in (f"{service.root}/chat/completions", f"{service.root}/completions"):
            return error(404, f"no {path} here")
        if headers.get("authorization") != f"Bearer {KEY}":
            return error(401, "no such key")
        body = json.loads(content)
        if (refusal := service.refuses(body)) is not None:
            return refusal
        self.asked.append(Asked(path, headers, body))
        said: Body = {"message": {"role": "assistant", "content": TEXT}} if "messages" in body else {"text": TEXT}
        choice: dict[str, Any] = {"finish_reason": "stop", **said, **(service.choice or {})}
        count = body.get("n", 1)
        usage = service.usage or {"prompt_tokens": 10, "completion_tokens": 20 * count}
        return Act({"choices": [{"index": index, **choice} for index in range(count)], "usage": usage})


@contextlib.contextmanager
def running(service: Service) -> Iterator[ServiceServer]:
    """A server of the service, closed at the end."""
    server = ServiceServer(service)
    try:
        yield server
    finally:
        server.close()
