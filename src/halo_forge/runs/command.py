"""Writes settings as the words of a command line that may be published, so without their secrets."""

from __future__ import annotations

import json
import re
import shlex
from collections.abc import Iterable, Mapping
from typing import Any

from halo_forge._util.secrets import HIDDEN, without_field_secrets, without_url_secrets
from halo_forge.advice import say
from halo_forge.errors import option_of
from halo_forge.models.remote.connecting.credentials import without_secret

# These say where and when a run is done, and what is done with it. They decide no answer and no verdict.
_NOT_REPEATED = (
    "output", "fresh", "rejudge", "retry_refused", "workers", "cluster", "max_time", "answers",
    "html", "track", "note", "hardware_metrics", "results_jsonl",
)  # fmt: skip
_QUERY_VALUE = re.compile(r"([?&][\w-]+=)[^&#,]+")


def as_options(settings: Mapping[str, Any]) -> list[str]:
    """One word for each value, such as ``--samples=5``."""
    return [word for name, value in settings.items() if name not in _NOT_REPEATED for word in _words(name, value)]


def without_options(words: Iterable[str], names: Iterable[str]) -> list[str]:
    """The words of `as_options` without those of the settings `names`."""
    options = set(map(option_of, names))
    return [word for word in words if word.partition("=")[0] not in options]


def _words(name: str, value: Any) -> list[str]:
    if name == "samples_file":  # the argument of ``benchmark score``
        return [str(value)]
    if isinstance(value, bool) and name != "thinking":
        return [option_of(name if value else f"no_{name}")]
    return [say(option_of(name), f"={text}") for text in _texts(name, value)]


def _texts(name: str, value: Any) -> list[str]:
    if name == "thinking":
        return ["on" if value else "off"]
    if name == "model" and "://" in value:
        return [without_url_secrets(_QUERY_VALUE.sub(rf"\1{HIDDEN}", value))]
    if name == "header":
        return [without_secret(f"{key}={text}") for key, text in value.items()]
    if name == "request_field":
        return [f"{key}={json.dumps(item)}" for key, item in without_field_secrets(dict(value)).items()]
    if name == "engine_option":  # such as vLLM's hf_token
        hidden = {key: HIDDEN for key in value if key.endswith("token")}
        value = without_field_secrets(dict(value)) | hidden

    if isinstance(value, Mapping):
        return [f"{key}={item}" for key, item in value.items()]
    if name in ("stop", "without_files"):
        return list(value)
    if isinstance(value, list | tuple):
        return [shlex.join(value) if name == "compile_flags" else ",".join(map(str, value))]
    return [str(value)]
