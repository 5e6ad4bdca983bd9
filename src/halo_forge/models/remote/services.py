"""The services that ``--model SERVICE:NAME`` can name, with their addresses and their variables. It sends nothing.

The variables are those of each service's own SDK. Where that has none for the address, it is LiteLLM's. The launcher of
the container imports this module, so it has to stay light.
"""

from __future__ import annotations

import os
from collections.abc import Mapping
from dataclasses import KW_ONLY, dataclass
from urllib.parse import urlsplit


@dataclass(frozen=True, slots=True)
class Service:
    """A provider of hosted models, or a program that serves them on the user's machine.

    Attributes:
        root: its address, unless `root_variable` has another.
        path: what follows the root in the URL of its OpenAI-compatible API.
        key_variables: the first that is set has its key.
        domains: a URL in one of these belongs to the provider.
        other_names: what other tools call it. Like `model_prefixes`, they only lead to a suggestion.
        price_list: its id in ``genai-prices``, if that does not know all of its domains.
        start_command, fetch_command: how the user starts a local server, and gets a model for it.
    """

    name: str
    title: str
    _: KW_ONLY
    root: str
    root_variable: str
    key_variables: tuple[str, ...]
    path: str = "/v1"
    domains: tuple[str, ...] = ()
    other_names: tuple[str, ...] = ()
    model_prefixes: tuple[str, ...] = ()
    price_list: str | None = None
    start_command: str | None = None
    fetch_command: str | None = None

    @property
    def is_local(self) -> bool:
        return self.start_command is not None

    def url(self, environment: Mapping[str, str]) -> str:
        """The URL of its API. It is not validated."""
        root = environment.get(self.root_variable, "").strip().rstrip("/") or self.root
        if self.is_local:
            root = self._completed(root)
        return root.removesuffix(self.path) + self.path

    def _completed(self, root: str) -> str:
        """``OLLAMA_HOST`` also tells the server where to listen, so it may be ``0.0.0.0``, or only ``:PORT``."""
        has_scheme = "://" in root
        try:
            parts = urlsplit(root if has_scheme else f"http://{root}")
            port = parts.port or (None if has_scheme else urlsplit(self.root).port)
        except ValueError:
            return root

        host = parts.netloc.removesuffix(f":{port}")
        host = "localhost" if host in ("", "0.0.0.0", "[::]") else host
        return parts._replace(netloc=f"{host}:{port}" if port else host).geturl()


_ALL = (
    Service(
        "ollama",
        "Ollama",
        root="http://localhost:11434",
        root_variable="OLLAMA_HOST",
        key_variables=("OLLAMA_API_KEY",),
        domains=("ollama.com",),
        other_names=("ollama_chat",),
        start_command="ollama serve",
        fetch_command="ollama pull",
    ),
    Service(
        "lmstudio",
        "LM Studio",
        root="http://localhost:1234",
        root_variable="LM_STUDIO_API_BASE",
        key_variables=("LM_API_TOKEN",),
        other_names=("lm_studio", "lm-studio"),
        start_command="lms server start",
        fetch_command="lms get",
    ),
    Service(
        "openai",
        "OpenAI",
        root="https://api.openai.com/v1",
        path="",
        root_variable="OPENAI_BASE_URL",
        key_variables=("OPENAI_API_KEY",),
        domains=("api.openai.com",),
        model_prefixes=("gpt-",),
    ),
    Service(
        "anthropic",
        "Anthropic",
        root="https://api.anthropic.com",
        root_variable="ANTHROPIC_BASE_URL",
        key_variables=("ANTHROPIC_API_KEY",),
        domains=("api.anthropic.com",),
        other_names=("claude",),
        model_prefixes=("claude-",),
    ),
    Service(
        "gemini",
        "Gemini",
        root="https://generativelanguage.googleapis.com",
        path="/v1beta/openai",
        root_variable="GOOGLE_GEMINI_BASE_URL",
        key_variables=("GOOGLE_API_KEY", "GEMINI_API_KEY"),
        domains=("generativelanguage.googleapis.com",),
        other_names=("google",),
        model_prefixes=("gemini-",),
    ),
    Service(
        "openrouter",
        "OpenRouter",
        root="https://openrouter.ai/api",
        root_variable="OPENROUTER_API_BASE",
        key_variables=("OPENROUTER_API_KEY",),
        domains=("openrouter.ai",),
    ),
    Service(
        "deepseek",
        "DeepSeek",
        root="https://api.deepseek.com/v1",
        path="",
        root_variable="DEEPSEEK_API_BASE",
        key_variables=("DEEPSEEK_API_KEY",),
        domains=("api.deepseek.com",),
        model_prefixes=("deepseek-",),
    ),
    Service(
        "mistral",
        "Mistral",
        root="https://api.mistral.ai",
        root_variable="MISTRAL_API_BASE",
        key_variables=("MISTRAL_API_KEY",),
        domains=("mistral.ai",),
        model_prefixes=("mistral-",),
    ),
    Service(
        "xai",
        "xAI",
        root="https://api.x.ai",
        root_variable="XAI_API_BASE",
        key_variables=("XAI_API_KEY",),
        domains=("api.x.ai",),
        other_names=("grok", "x-ai"),
        model_prefixes=("grok-",),
    ),
    Service(
        "groq",
        "Groq",
        root="https://api.groq.com",
        path="/openai/v1",
        root_variable="GROQ_BASE_URL",
        key_variables=("GROQ_API_KEY",),
        domains=("api.groq.com",),
    ),
    Service(
        "together",
        "Together",
        root="https://api.together.ai",
        root_variable="TOGETHER_BASE_URL",
        key_variables=("TOGETHER_API_KEY",),
        domains=("together.ai", "together.xyz"),
        other_names=("together_ai",),
        price_list="together",
    ),
)
SERVICES = {service.name: service for service in _ALL}
LOCAL_SERVICES = tuple(service for service in _ALL if service.is_local)


def named_service(model: str) -> Service | None:
    """The service of ``SERVICE:NAME``; ``None`` for any other model, and for a file of that name."""
    prefix, colon, name = model.partition(":")
    is_short_name = colon and not name.startswith("//") and not os.path.exists(model)
    return SERVICES.get(prefix) if is_short_name else None


def provider_at(url: str) -> Service | None:
    """The provider that owns the host of a URL."""
    try:
        host = f".{urlsplit(url).hostname}"
    except ValueError:
        return None
    return next((one for one in SERVICES.values() if any(host.endswith(f".{domain}") for domain in one.domains)), None)
