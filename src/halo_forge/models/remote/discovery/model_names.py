"""Decide whether the model name in a server's reply clearly means a different model from the requested one.

Services answer under other names all the time: dated versions, deployments, aliases of a gateway. So two names differ
only if they contradict each other. The check is stricter for a server that accepts any model name, because its
acceptance of the requested name proves nothing.
"""

from __future__ import annotations

import re
from pathlib import PurePath

_FAMILIES = r"gpt|claude|gemini|gemma|grok|qwen|llama|deepseek|[a-z]+tral|phi|smollm|glm|kimi|minimax|granite|starcoder"
_VARIANTS = r"mini|nano|flash|lite|pro|haiku|sonnet|opus"
_FAMILY = re.compile(rf"(?<![a-z])(?:{_FAMILIES})(?![a-z])")  # "qwen" in qwen2.5-coder-7b
_VARIANT = re.compile(rf"(?<![a-z])(?:{_VARIANTS})(?![a-z])")  # "mini" in gpt-4o-mini
# "2.5" in qwen2.5-coder, but not the size in qwen-7b
_VERSION = re.compile(rf"(?<![a-z])(?:{_FAMILIES}|{_VARIANTS})-?v?(\d(?:[.p-]?\d)?)(?!\d|[\d.]*[bm]\b)")
_SIZE = re.compile(r"(?<![a-z\d.])(?:(\d+)\.)?(\d+b|\d\d+m)\b")  # 7b, 1.5b, 135m
_DATE = re.compile(r"(?<!\d)(?:20\d\d-?\d\d-?\d\d|\d{4})(?![\d])")  # 2024-08-06, 20240806, 0613
_WORD = re.compile(r"[a-z]+|\d+")
_GENERIC_WORDS = frozenset({"latest", "gguf", "ggml", "model", "hf", "default", "local"})
_UNNAMED_FILE = re.compile(r"(ggml-)?model([-.](b?f\d\d|i?q\d[-\w]*))?(\.gguf)?|sha256-\w+")  # ggml-model-q4_0.gguf


def is_other_model(requested: str, answered: str, *, answers_any_name: bool) -> bool:
    """Whether the model name in a reply (`answered`) clearly means a different model from the requested one."""
    requested_name, answered_name = _base_name(requested), _base_name(answered)
    if requested_name == answered_name:
        return False
    if _contradict(requested_name, answered_name):
        return True
    if not answers_any_name or _UNNAMED_FILE.fullmatch(answered_name):
        return False
    # The names differ if the requested one, without its date, has a word that the answered one lacks.
    return not _words(_DATE.sub("", requested_name)) <= _words(answered.lower())


def is_same_name(first: str, second: str) -> bool:
    """Whether two names differ only in their spelling, owner, directory or extension."""
    return _base_name(short_name(first)) == _base_name(short_name(second))


def name_in_results(listed: str) -> str:
    """The name by which a run knows a server's model. llama-server lists a model by its path."""
    return PurePath(listed).stem if listed.endswith(".gguf") else listed


def short_name(name: str) -> str:
    """A model's name without its owner or directory, and without the extension of a GGUF file."""
    return _last_part(name).removesuffix(".gguf")


def _last_part(name: str) -> str:
    return re.split(r"[/\\]", name.rstrip("/"))[-1]


def _base_name(name: str) -> str:
    return _last_part(name).lower().replace("_", "-").replace(" ", "-")


def _words(name: str) -> set[str]:
    return set(_WORD.findall(name)) - _GENERIC_WORDS


def _contradict(first: str, second: str) -> bool:
    """Whether two model names state different families, versions or sizes, or variants such as mini and pro."""
    for extract in (_families, _versions, _sizes):
        if extract(first) and extract(second) and extract(first).isdisjoint(extract(second)):
            return True
    variants, other_variants = set(_VARIANT.findall(first)), set(_VARIANT.findall(second))
    # gpt-4o is not gpt-4o-mini, but deepseek-chat may be any variant
    have_versions = _versions(first) and _versions(second)
    share_family = _families(first) & _families(second)
    return variants != other_variants and bool(have_versions or (share_family and variants and other_variants))


def _families(name: str) -> set[str]:
    return {"mistral" if family.endswith("tral") else family for family in _FAMILY.findall(name)}


def _versions(name: str) -> set[str]:
    """The versions in a name, as bare digits: 2.5, 2-5 and 2p5 all give "25", and 3.0 gives "3"."""
    return {re.sub(r"\D", "", version).rstrip("0") for version in _VERSION.findall(name)}


def _sizes(name: str) -> set[str]:
    """The parameter counts in a model name, such as ``7b``.

    Where dots are not allowed, 1.5b is written as 1-5b, so the part after the dot counts as a size too.
    """
    return {size for whole, rest in _SIZE.findall(name) for size in (rest, f"{whole}.{rest}" if whole else rest)}
