"""Writes settings as the words of a command line that may be published, so without their secrets."""

from __future__ import annotations

import json
import re
import shlex
from collections.abc import Iterable, Mapping
from itertools import chain
from typing import Any

from halo_forge._util.secrets import HIDDEN, without_field_secrets, without_url_secrets
from halo_forge.advice import say
from halo_forge.errors import option_of
from halo_forge.models.remote.connecting.credentials import without_secret
from halo_forge.settings.declaring import Mode, Setting, declared
from halo_forge.settings.problems import Inputs
from halo_forge.settings.roles import Role

_QUERY_VALUE = re.compile(r"([?&][\w-]+=)[^&#,]+")


def as_options(values: Mapping[str, Any], spec: type) -> list[str]:
    """One word for each of these values of a `spec`, such as ``--samples=5``."""
    settings = {name: one for name, one in declared(Inputs, spec).items() if Mode.REPEATING not in one.not_for}
    argument = [str(values["samples_file"])] if "samples_file" in values else []  # that of ``benchmark score``
    options = (_words(name, settings[name], value) for name, value in values.items() if name in settings)
    return [*argument, *chain.from_iterable(options)]


def without_options(words: Iterable[str], names: Iterable[str]) -> list[str]:
    """The words of `as_options` without those of the settings `names`."""
    options = set(map(option_of, names))
    return [word for word in words if word.partition("=")[0] not in options]


def _words(name: str, setting: Setting, value: Any) -> list[str]:
    if isinstance(value, bool) and not setting.is_on_off:
        return [option_of(name if value else f"no_{name}")]
    return [say(option_of(name), f"={text}") for text in _texts(name, setting, value)]


def _texts(name: str, setting: Setting, value: Any) -> list[str]:
    if setting.is_on_off:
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
    if setting.repeatable:
        return list(value)
    if isinstance(value, list | tuple):
        return [shlex.join(value) if setting.role is Role.FLAGS else ",".join(map(str, value))]
    return [str(value)]
