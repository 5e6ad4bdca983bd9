"""The services that ``--model SERVICE:NAME`` can name, with their addresses, variables and documented rules.

The variables are those of each service's own SDK. Where that has none for the address, it is LiteLLM's. The launcher of
the container imports this module, so it has to stay light.
"""

from __future__ import annotations

import os
import re
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import KW_ONLY, dataclass, field
from ipaddress import IPv6Address
from typing import Literal
from urllib.parse import urlsplit


@dataclass(frozen=True, slots=True)
class Family:
    """The documented rules of the models whose names match `pattern` at their start. Sampling settings are by name.

    Attributes:
        thinks: whether they think unless they are told not to.
        refuses, ignores: the settings that they answer with an error, and those that they accept without any effect.
        refuses_in_thinking, ignores_in_thinking: further ones, while they think.
        thinking_type: how Anthropic's field ``thinking`` switches it on.
        thinking_effort: the reasoning effort that switches it on, if they have no other switch.
        tools_need_responses: whether they take tools only in the Responses API, while they think.
    """

    pattern: str
    _: KW_ONLY
    thinks: bool = False
    refuses: tuple[str, ...] = ()
    ignores: tuple[str, ...] = ()
    refuses_in_thinking: tuple[str, ...] = ()
    ignores_in_thinking: tuple[str, ...] = ()
    thinking_type: Literal["adaptive", "budget"] | None = None
    thinking_effort: str | None = None
    tools_need_responses: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Rules:
    """What a service documents about its requests and its list of models. A refusal still corrects an outdated rule.

    Attributes:
        own_models: matches its own models. If this is set, any other model at another address gets none of the rules.
        field_names: its names for sampling settings in chat completions.
        lacks: the optional fields of chat completions that it refuses.
        families: the first that matches applies.
        greedy_top_p: the only top-p that it takes at temperature 0.
        responses_efforts: the reasoning efforts that only its Responses API has.
        cache_field, cache_header: for the key by which it finds a conversation in its prompt cache.
        list_prefix: what its list puts before each name.
        has_suffixes: whether a listed name may be followed by ``:SUFFIX``.
    """

    own_models: str | None = None
    field_names: Mapping[str, str] = field(default_factory=dict, hash=False)
    lacks: tuple[str, ...] = ()
    families: tuple[Family, ...] = ()
    greedy_top_p: float | None = None
    responses_efforts: tuple[str, ...] = ()
    cache_field: str | None = None
    cache_header: str | None = None
    list_prefix: str = ""
    has_suffixes: bool = False

    def family_of(self, model: str) -> Family:
        name = model.removeprefix(self.list_prefix)
        return next((family for family in self.families if re.match(family.pattern, name)), Family(""))


NO_RULES = Rules()
TIER_FIELD = "service_tier"  # of a request and its reply. It changes the price and the speed, and no answer
CONTEXT_KEYS = (
    "max_model_len",  # vLLM
    "max_input_tokens",  # Anthropic
    "max_context_length",  # Mistral
    "context_window",  # Groq
    "context_length",  # OpenRouter and Together
)
"""The keys under which lists of models state a context. Gateways copy them, so all are read at any server."""
_RANDOMNESS = ("temperature", "top_p")
_THINKING_SWITCHES = ("chat_template_kwargs", "thinking", "reasoning")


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
    rules: Rules = NO_RULES

    @property
    def is_local(self) -> bool:
        return self.start_command is not None

    def url(self, environment: Mapping[str, str]) -> str:
        """The URL of its API. It is not validated. Docker's ``--env-file`` and cmd's ``set`` keep a value's quotes."""
        root = environment.get(self.root_variable, "").strip().strip("\"'").strip().rstrip("/") or self.root
        if self.is_local:
            root = self._completed(root)
        return root.removesuffix(self.path) + self.path

    def _completed(self, root: str) -> str:
        """``OLLAMA_HOST`` also tells the server where to listen, so it may be ``0.0.0.0``, ``::`` or only ``:PORT``."""
        if root in self.domains:
            return f"https://{root}"
        scheme, has_scheme, rest = root.rpartition("://")
        host, slash, path = rest.partition("/")
        with suppress(ValueError):
            root = f"{scheme}{has_scheme}[{IPv6Address(host)}]{slash}{path}"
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
        rules=Rules(
            own_models=r"gpt-\d|o\d",  # OPENAI_BASE_URL may lead to any server
            field_names={"max_tokens": "max_completion_tokens"},
            lacks=_THINKING_SWITCHES,
            families=(
                Family(r"gpt-5-chat"),
                Family(
                    r"gpt-(5\.[6-9]|[6-9])", thinks=True, refuses_in_thinking=_RANDOMNESS, tools_need_responses=True
                ),
                Family(
                    r"gpt-5\.4(?!-pro)",
                    refuses_in_thinking=_RANDOMNESS,
                    thinking_effort="medium",
                    tools_need_responses=True,
                ),
                Family(r"gpt-5\.[1-3](?!-(pro|chat|codex))", refuses_in_thinking=_RANDOMNESS, thinking_effort="medium"),
                Family(r"gpt-5|o\d", thinks=True, refuses_in_thinking=_RANDOMNESS),
            ),
            responses_efforts=("max",),
            cache_field="prompt_cache_key",
        ),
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
        rules=Rules(
            families=(
                Family(
                    r"claude-(fable|mythos|opus-4-[7-9]|[a-z]+-[5-9])",
                    refuses=_RANDOMNESS,
                    ignores=("seed",),
                    thinking_type="adaptive",
                ),
                Family(
                    r"claude-[a-z]+-4-6",
                    refuses=("top_p",),
                    ignores=("seed",),
                    refuses_in_thinking=_RANDOMNESS,
                    thinking_type="adaptive",
                ),
                Family(
                    r"claude-[a-z]+-4-[15]\b",
                    refuses=("top_p",),
                    ignores=("seed",),
                    refuses_in_thinking=_RANDOMNESS,
                    thinking_type="budget",
                ),
            ),
        ),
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
        rules=Rules(
            lacks=_THINKING_SWITCHES,
            families=(
                Family(r"gemini-(3\.[5-9]-flash|flash-latest|[4-9])", refuses=("seed",), ignores=_RANDOMNESS),
                Family(r"gemini-", refuses=("seed",)),
            ),
            list_prefix="models/",
        ),
    ),
    Service(
        "openrouter",
        "OpenRouter",
        root="https://openrouter.ai/api",
        root_variable="OPENROUTER_API_BASE",
        key_variables=("OPENROUTER_API_KEY",),
        domains=("openrouter.ai",),
        rules=Rules(cache_field="session_id", has_suffixes=True),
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
        rules=Rules(
            families=(
                Family(r"deepseek-(reasoner|flash|v[4-9])", thinks=True, ignores_in_thinking=_RANDOMNESS),
                Family(r"deepseek-", ignores_in_thinking=_RANDOMNESS),
            ),
        ),
    ),
    Service(
        "mistral",
        "Mistral",
        root="https://api.mistral.ai",
        root_variable="MISTRAL_API_BASE",
        key_variables=("MISTRAL_API_KEY",),
        domains=("mistral.ai",),
        model_prefixes=("mistral-",),
        rules=Rules(
            field_names={"seed": "random_seed"},
            lacks=("stream_options", *_THINKING_SWITCHES),
            families=(Family(r"mistral-", thinking_effort="high"),),
            greedy_top_p=1.0,
            cache_field="prompt_cache_key",
        ),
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
        rules=Rules(cache_header="x-grok-conv-id"),
    ),
    Service(
        "groq",
        "Groq",
        root="https://api.groq.com",
        path="/openai/v1",
        root_variable="GROQ_BASE_URL",
        key_variables=("GROQ_API_KEY",),
        domains=("api.groq.com",),
        rules=Rules(lacks=_THINKING_SWITCHES),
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
