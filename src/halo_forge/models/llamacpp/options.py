"""Parse and validate ``--engine-option`` for both llama.cpp engines. Nothing is started here."""

from __future__ import annotations

import hashlib
import os
import shlex
from collections.abc import Mapping
from dataclasses import dataclass, fields, replace
from pathlib import Path
from typing import Any

from halo_forge._util.privacy import without_home
from halo_forge._util.readers.decoding import decode
from halo_forge.errors import ModelError, did_you_mean, quote
from halo_forge.host import local_path

CACHE_BYTES = {
    "f32": 4.0,
    "f16": 2.0,
    "bf16": 2.0,
    "q8_0": 34 / 32,
    "q5_1": 24 / 32,
    "q5_0": 22 / 32,
    "q4_1": 20 / 32,
    "q4_0": 18 / 32,
    "iq4_nl": 18 / 32,
}
"""The types of llama.cpp's KV cache, each with the bytes that one element takes."""

_INTEGER_RANGES = {
    "context": (16, 2**24),
    "gpu_layers": (0, 9999),
    "threads": (1, 1024),
    "slots": (1, 256),
    "gpus_per_replica": (1, 256),
    "ubatch_size": (1, 2048),
}
UBATCH = 512  # llama.cpp's own default
_BOOLEANS = {"on": True, "true": True, "off": False, "false": False}
_OPTION_ALIASES = {
    "ctx_size": "context",
    "n_ctx": "context",
    "n_gpu_layers": "gpu_layers",
    "ngl": "gpu_layers",
    "n_threads": "threads",
    "parallel": "slots",
    "n_parallel": "slots",
    "flash_attn": "flash_attention",
    "chat_template_file": "chat_template",
}


@dataclass(frozen=True, slots=True)
class LlamaOptions:
    """The user's options for running a model with llama.cpp. For ``None``, halo-forge chooses the value."""

    context: int | None = None  # the tokens of prompt and answer together, for each sample
    gpu_layers: int | None = None  # how many layers are put on the GPU; 0 runs the model on the CPU
    threads: int | None = None  # the number of CPU threads
    slots: int | None = None  # how many samples are generated at the same time
    cache_type: str | None = None  # the type of the keys and values in the KV cache; one of `CACHE_BYTES`
    flash_attention: bool | None = None
    chat_template: Path | None = None  # a Jinja file that replaces the model's own chat template
    ubatch_size: int | None = None  # how many tokens of a prompt are computed at once
    kv_unified: bool | None = None  # whether all slots share one KV cache
    gpus_per_replica: int | None = None  # with ``--gpus``, over how many cards each copy is split
    args: tuple[str, ...] = ()  # further flags for the user's llama-server; see `user_args`

    @classmethod
    def parse(cls, options: Mapping[str, str]) -> LlamaOptions:
        """Parse the user's ``--engine-option`` values. Raises `ModelError` for an unknown key or an invalid value."""
        keys = [field.name for field in fields(cls)]
        values: dict[str, Any] = {}
        for key, text in options.items():
            name = key.replace("-", "_")
            name = _OPTION_ALIASES.get(name, name)
            if name not in keys:
                raise ModelError(
                    f"[[--engine-option {quote(key)}]]{did_you_mean(name, keys)}: llama.cpp takes {', '.join(keys)}"
                )
            if name in values:
                raise ModelError(f"[[--engine-option {name}]] is given twice; give it once")
            values[name] = _parse_value(name, text)
        is_cache_quantized = CACHE_BYTES[values.get("cache_type", "f16")] < CACHE_BYTES["f16"]
        if is_cache_quantized:
            if values.get("flash_attention") is False:
                raise ModelError("[[--engine-option]]: a quantised cache_type needs flash_attention=on")
            values["flash_attention"] = True
        return cls(**values)

    @property
    def shown(self) -> list[str]:
        """The options that affect the model's output, such as ``cache_type=q8_0``."""
        template = self.template
        values = {
            "context": self.context,
            "cache_type": None if self.cache_type == "f16" else self.cache_type,
            "flash_attention": {True: "on", False: "off", None: None}[self.flash_attention],
            "ubatch_size": self.ubatch_size,
            "chat_template": None if template is None else hashlib.sha256(template.encode()).hexdigest()[:8],
            "args": without_home(shlex.join(self.args)) or None,
        }
        return [f"{name}={value}" for name, value in values.items() if value is not None]

    def for_long_prompts(self) -> LlamaOptions:
        """The options for long conversations on a CPU. Their defaults give up reproducible texts for speed.

        Small batches can make prefill ten times as slow, and without flash attention a long prompt needs gigabytes.
        """
        return replace(self, flash_attention=self.flash_attention is not False, ubatch_size=self.ubatch_size or UBATCH)

    @property
    def template(self) -> str | None:
        """The text of `chat_template`."""
        return None if self.chat_template is None else decode(self.chat_template.read_bytes()).replace("\r\n", "\n")


def is_for_devices(name: str) -> bool:
    """Whether an option is one of those that `LlamaOptions.shown` leaves out."""
    return _OPTION_ALIASES.get(name, name) in ("gpu_layers", "threads", "slots", "kv_unified", "gpus_per_replica")


def _template_file(text: str) -> Path:
    path = Path(os.path.expanduser(local_path(text)))
    try:
        path.read_text("utf-8")
    except (OSError, ValueError) as error:
        why = error.strerror if isinstance(error, OSError) else "it is not text in UTF-8"
        raise ModelError(f"[[--engine-option chat_template={quote(text)}]]: {why}; name a Jinja file") from None
    return path


def _split_args(text: str) -> tuple[str, ...]:
    try:
        return tuple(map(os.path.expanduser, shlex.split(text)))
    except ValueError as error:
        raise ModelError(
            f"[[--engine-option args={quote(text)}]]: {str(error).lower()}; write it as for a shell"
        ) from None


def _parse_value(name: str, text: str) -> object:
    if name == "chat_template":
        return _template_file(text)
    if name == "args":
        return _split_args(text)

    text = text.strip().lower()
    if name in _INTEGER_RANGES:
        low, high = _INTEGER_RANGES[name]
        if text.isascii() and text.isdecimal() and len(text) < 10 and low <= int(text) <= high:
            return int(text)
        advice = f"a whole number from {low} to {high}"
    elif name == "cache_type":
        if text in CACHE_BYTES:
            return text
        advice = f"one of {', '.join(CACHE_BYTES)}"
    else:
        if text in _BOOLEANS:
            return _BOOLEANS[text]
        advice = "on or off"
    raise ModelError(f"[[--engine-option {name}={quote(text)}]]: give {advice}")
