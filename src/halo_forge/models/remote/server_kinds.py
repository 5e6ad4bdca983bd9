"""The kinds of servers that halo-forge knows, and the request fields that each accepts beyond OpenAI's API."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from enum import Enum, auto
from pathlib import Path

from halo_forge.models.controls import Backend
from halo_forge.models.prompts.chat_template import ChatTemplate
from halo_forge.models.remote.services import NO_RULES, Rules
from halo_forge.types import Prices

MIN_TOKEN_LIMIT = 16  # some models refuse a lower limit on the tokens of an answer


class Overflow(Enum):
    """What a server does if a prompt and its token limit exceed the context."""

    MAY_REFUSE = auto()
    NEEDS_NO_LIMIT = auto()  # it refuses them, but gives a chat without a limit the rest of the context
    LOWERS_LIMIT = auto()
    CUTS_PROMPT = auto()


class ThoughtPlace(Enum):
    """Where a prefill has to have the thinking."""

    AS_IT_CAME = auto()
    FIELD = auto()  # the server closes the thinking before any content
    CONTENT = auto()  # it appends the content to the prompt, and drops the other fields


@dataclass(frozen=True, slots=True)
class ServerKind:
    """A server program, such as vLLM or Ollama, and the features of its API."""

    name: str
    owned_by: str  # its value of ``owned_by`` in the list of models
    concurrency: int  # number of concurrent samples: enough to keep the server busy, without a needlessly long queue
    # request fields that switch off what the server applies by default (top-k, min-p, …)
    extra_fields: Mapping[str, object] = field(default_factory=dict)
    # whether it returns the token ids of each choice, which give the length of each of n choices
    returns_token_ids: bool = False
    # the request field that limits a model's thinking, after which the model continues with its answer
    think_budget: str | None = None
    # request fields that make the server continue a prefilled answer; `None` if it is not known to support that
    prefill_fields: Mapping[str, object] | None = None
    thought_place: ThoughtPlace = ThoughtPlace.AS_IT_CAME
    # further fields for a prefill without thinking, without which its parser takes the rest for thinking
    unparsed_fields: Mapping[str, object] = field(default_factory=dict)
    # whether it passes ``chat_template_kwargs`` to the model's chat template
    renders_template: bool = False
    tool_advice: str = "choose a model that can call tools"  # shown to the user if tool calls fail
    overflow: Overflow = Overflow.MAY_REFUSE
    has_props: bool = False  # whether it has llama-server's route ``/props``
    card_keys: frozenset[str] = frozenset()  # the keys of its listed models, if ``owned_by`` does not identify it
    # the fields without which it ignores a temperature
    sampling_switch: Mapping[str, object] = field(default_factory=dict)
    # the name for the model with which it was started. Under a listed name, it loads the weights without their adapter
    started_model: str | None = None
    is_generic: bool = False  # whether it gets only OpenAI's API. A run's identity has one name for all such servers
    control_names: Mapping[str, str] = field(default_factory=dict)  # its own names for controls of sampling
    backend: Backend | None = None  # what chooses its tokens, if that is known
    # Fill-in-the-middle stops at special tokens, and these fields keep the server from stripping them from the text.
    infill_fields: Mapping[str, object] = field(default_factory=dict)


LLAMACPP = ServerKind(
    name="llama-server",
    owned_by="llamacpp",
    concurrency=8,
    backend=Backend.LLAMACPP,
    extra_fields={
        "samplers": ["temperature", "top_p"],  # only these are applied, in this order
        "top_k": 0,
        "min_p": 0.0,
        "repeat_penalty": 1.0,
        "cache_prompt": True,  # older builds compute each prompt again without it
    },
    think_budget="thinking_budget_tokens",
    overflow=Overflow.LOWERS_LIMIT,
    has_props=True,
    prefill_fields={},
    thought_place=ThoughtPlace.FIELD,
    renders_template=True,
    tool_advice="start it with --jinja, and with --chat-template-file if the model's own template ignores tools",
)
VLLM = ServerKind(
    name="vLLM",
    owned_by="vllm",
    concurrency=256,
    backend=Backend.VLLM,
    infill_fields={"skip_special_tokens": False},
    # These override vLLM's defaults, which come from the model's generation_config.json
    extra_fields={"top_k": -1, "min_p": 0.0, "repetition_penalty": 1.0, "return_token_ids": True},
    returns_token_ids=True,
    think_budget="thinking_token_budget",  # it needs --reasoning-parser
    overflow=Overflow.NEEDS_NO_LIMIT,
    prefill_fields={"add_generation_prompt": False, "continue_final_message": True},
    renders_template=True,
    tool_advice="start it with --enable-auto-tool-choice and the --tool-call-parser that fits the model",
)
SGLANG = ServerKind(
    name="SGLang",
    owned_by="sglang",
    concurrency=128,
    backend=Backend.VLLM,
    infill_fields={"skip_special_tokens": False},
    overflow=Overflow.NEEDS_NO_LIMIT,
    extra_fields={"top_k": -1, "min_p": 0.0, "repetition_penalty": 1.0},
    prefill_fields={"continue_final_message": True},
    thought_place=ThoughtPlace.CONTENT,
    unparsed_fields={"separate_reasoning": False},
    renders_template=True,
    tool_advice="start it with the --tool-call-parser that fits the model",
)
OLLAMA = ServerKind("Ollama", owned_by="library", concurrency=4, backend=Backend.OLLAMA, overflow=Overflow.LOWERS_LIMIT)
OTHER = ServerKind("unknown", owned_by="", concurrency=16, is_generic=True)
KOBOLDCPP = replace(OTHER, owned_by="koboldcpp", overflow=Overflow.CUTS_PROMPT, has_props=True)
LM_STUDIO = ServerKind(
    name="LM Studio",
    owned_by="organization_owner",
    concurrency=4,
    overflow=Overflow.LOWERS_LIMIT,
    is_generic=True,
    control_names={"repetition_penalty": "repeat_penalty"},
)
TRANSFORMERS = replace(
    OTHER,
    card_keys=frozenset({"id", "object", "created", "owned_by", "status"}),
    sampling_switch={"generation_config": '{"do_sample": true}'},
)
MLX = replace(OTHER, card_keys=frozenset({"id", "object", "created"}), started_model="default_model")
KINDS = (LLAMACPP, VLLM, SGLANG, OLLAMA, KOBOLDCPP, LM_STUDIO, TRANSFORMERS, MLX)

GATEWAY_FIELDS: Mapping[str, Mapping[str, object]] = {"x-litellm-call-id": {"cache": {"no-cache": True}}}
"""A header by which a gateway's responses show it -> the request fields that keep it from copying an earlier answer."""


def kind_of(card: Mapping[str, object]) -> ServerKind:
    """The kind of server that lists a model in this way."""
    matching = (k for k in KINDS if (card.keys() == k.card_keys if k.card_keys else card.get("owned_by") == k.owned_by))
    return next(matching, OTHER)


@dataclass(frozen=True, slots=True)
class ServedModel:
    """A model as its server describes it."""

    name: str  # the value of "model" in requests, unless there is `asked_as`
    kind: ServerKind
    context: int | None = None  # the limit on tokens of prompt and answer together, if the server reports it
    output_cap: int | None = None  # the highest token limit that it takes, if it reports that
    aliases: frozenset[str] = frozenset()  # other names that the server lists for the same weights
    answers_any_name: bool = False  # whether the server ignores the requested name and uses its loaded model
    is_named_by_user: bool = True  # otherwise `name` is from the server's list
    asked_as: str | None = None  # see `ServerKind.started_model`
    answered_as: str | None = None  # the model that answers, if the server does not list `name`
    has_ollama_api: bool = False  # false behind a proxy that passes on only ``/v1``
    is_anthropic: bool = False  # whether the server is Anthropic's own
    ollama_version: tuple[int, ...] | None = None
    is_openrouter: bool = False
    upstream_names: tuple[str, ...] = ()  # of the models that a gateway has behind `name`
    prices: Prices | None = None  # if the service lists them
    slots: int | None = None  # how many conversations the server keeps in its cache, if it says so
    template: ChatTemplate | None = None  # if the server shows it
    opening_mark: str | None = None  # with which that template opens the thinking: "" if it does not, `None` if unknown
    file: Path | None = None  # the GGUF file of a llama-server on this machine
    weights_path: str | None = None  # the directory or hub id from which vLLM or llama-server has loaded it
    root: str | None = None  # the base URL of the server's native API, if llama-swap is in front of it
    facts: Mapping[str, object] = field(default_factory=dict)  # such as the size of the weights, for `fingerprint`
    # template variables that requests must set, because the server overrides their defaults
    template_defaults: Mapping[str, object] = field(default_factory=dict)
    parallel: int | None = None  # how many requests LM Studio runs at once, if it has loaded the model
    rules: Rules = NO_RULES  # those that its service documents
    ignored: frozenset[str] = frozenset()  # the sampling settings that its card or its template leaves out
    billed_as: str | None = None  # the model whose price an alias has

    @property
    def concurrency(self) -> int:
        return self.parallel or self.kind.concurrency
