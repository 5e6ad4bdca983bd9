"""Recognises the weights behind a server, so that a run does not resume with another checkpoint of the same name.

A fingerprint consists of the following, as far as the server provides them:

- facts that change only with the weights: Ollama's digest, llama-server's sizes, a hash of its file on this machine,
  and the quantisation and the size that LM Studio lists;
- the log-probabilities with which the model continues a fixed text. Another GPU, build or cache type changes them a
  little, and training changes them more. The ranges overlap, so only a large difference is taken as proof, or any
  difference together with another path of the weights, which vLLM shows.
"""

from __future__ import annotations

import hashlib
from dataclasses import dataclass
from enum import Enum, auto
from pathlib import Path
from typing import TYPE_CHECKING, Any

from halo_forge.models.remote.server_kinds import LLAMACPP, SGLANG, VLLM, ServedModel
from halo_forge.models.weights.gguf import part_names
from halo_forge.types import JSONObject

if TYPE_CHECKING:  # the HTTP client is slow to import, and every run imports this module
    from halo_forge.models.remote.connecting.http import ServerClient

# Never change the text or the way of hashing: stored runs hold fingerprints that were made with them.
_TEST_PROMPT = "Write a function that returns the largest of some numbers.\n\n```python\ndef"
_TOKENS, _CANDIDATES = 8, 5  # tokens to generate, and log-probabilities to request for each
_BLOCKS, _BLOCK_BYTES = 256, 16 * 1024  # only these blocks are hashed, because a file may have hundreds of gigabytes
_MIN_LOGPROB = -4.0  # a candidate with a lower log-probability is too noisy to compare
_MAX_SAME_DISTANCE, _MIN_OTHER_DISTANCE = 0.002, 1.0  # mean differences of log-probabilities
_FACT_NAMES = {
    "digest": "Ollama's digest of the model",
    "quantization": "the quantisation",
    "n_params": "the number of parameters",
    "n_vocab": "the size of the vocabulary",
    "size": "the size of the weights",
    "file": "the content of its file",
}
_CONCLUSIVE_FACTS = ("digest", "file", "quantization")  # if these and all others are equal, so are the weights

_Logprobs = list[dict[str, float]]
"""For each generated token, the log-probabilities of the likeliest candidates."""


class Match(Enum):
    """Whether two fingerprints are of the same weights."""

    SAME = auto()
    OTHER = auto()
    UNSURE = auto()  # the log-probabilities differ, but different hardware could explain that
    UNKNOWN = auto()  # the fingerprints share nothing that could prove a match


@dataclass(frozen=True, slots=True)
class Finding:
    """The result of a comparison, with what was observed."""

    match: Match
    observed: str = ""


async def take_fingerprint(client: ServerClient, model: ServedModel, *, may_generate: bool) -> JSONObject:
    """The fingerprint of a server's model; empty if the server shows nothing. Hosted models are not asked."""
    from halo_forge.models.remote.discovery.servers import ollama_entry

    fingerprint: JSONObject = dict(model.facts)
    if model.weights_path is not None:  # hashed, because it may show a user's name
        fingerprint["path"] = hashlib.sha256(model.weights_path.encode(errors="replace")).hexdigest()[:32]
    if model.file is not None and (file_hash := _sampled_hash(model.file)) is not None:
        fingerprint["file"] = file_hash
    if model.has_ollama_api and (entry := await ollama_entry(client, "tags", model.name)) and entry.get("digest"):
        fingerprint["digest"] = str(entry["digest"])
    if may_generate and (logprobs := await _test_logprobs(client, model)):
        fingerprint["logprobs"] = logprobs
    return fingerprint


def compare_fingerprints(before: JSONObject, now: JSONObject) -> Finding:
    """Whether a server still has the weights of an earlier fingerprint."""
    keys = before.keys() & now.keys()
    if changes := [label for name, label in _FACT_NAMES.items() if name in keys and before[name] != now[name]]:
        return Finding(Match.OTHER, f"{changes[0]} differs")
    has_same_weights = not keys.isdisjoint(_CONCLUSIVE_FACTS)
    has_other_path = "path" in keys and before["path"] != now["path"]
    if "logprobs" not in keys:
        if has_other_path:
            return Finding(Match.UNSURE, "it loads its weights from another path")
        return Finding(Match.SAME if has_same_weights else Match.UNKNOWN)
    distance = _mean_difference(before["logprobs"], now["logprobs"])
    if distance <= _MAX_SAME_DISTANCE:
        return Finding(Match.SAME)
    observed = f"its log-probabilities for a test prompt differ by {distance:.2g} on average"
    if has_other_path:
        return Finding(Match.OTHER, f"it loads them from another path, and {observed}")
    if has_same_weights:
        observed = f"its file is the same, but {observed}"
    return Finding(Match.OTHER if distance >= _MIN_OTHER_DISTANCE else Match.UNSURE, observed)


def _mean_difference(before: _Logprobs, now: _Logprobs) -> float:
    """The mean difference of the likely candidates, up to the token at which the two texts diverge."""
    differences = []
    for old, new in zip(before, now, strict=False):
        for token in old.keys() | new.keys():
            if max(old.get(token, _MIN_LOGPROB), new.get(token, _MIN_LOGPROB)) > _MIN_LOGPROB:
                # A candidate that is not listed is at most as likely as the last one that is.
                differences.append(abs(old.get(token, min(old.values())) - new.get(token, min(new.values()))))
        if max(old, key=old.__getitem__) != max(new, key=new.__getitem__):
            break
    return sum(differences) / len(differences) if differences else 0.0


async def _test_logprobs(client: ServerClient, model: ServedModel) -> _Logprobs:
    """How the model continues `_TEST_PROMPT`; empty if the server does not say."""
    body = {"model": model.name, "prompt": _TEST_PROMPT, "temperature": 0}
    steps: list[Any] = []
    try:
        if model.kind is LLAMACPP:
            fields = {"n_predict": _TOKENS, "n_probs": _CANDIDATES, "cache_prompt": False, "samplers": ["temperature"]}
            reply = await client.try_json(f"{client.root}/completion", body | fields)
            candidate_lists = (step["top_logprobs"] for step in reply["completion_probabilities"])
            steps = [{token["id"]: token["logprob"] for token in candidates} for candidates in candidate_lists]
        elif model.kind in (VLLM, SGLANG):
            fields = {"max_tokens": _TOKENS, "logprobs": _CANDIDATES}
            reply = await client.try_json(f"{client.base}/completions", body | fields)
            steps = reply["choices"][0]["logprobs"]["top_logprobs"]
        # JSON cannot store minus infinity, so -99 is the lowest value.
        return [{str(token): round(max(float(p), -99), 4) for token, p in step.items()} for step in steps if step]
    except (LookupError, TypeError, ValueError, AttributeError):  # the request failed, or has no log-probabilities
        return []


def _sampled_hash(file: Path) -> str | None:
    """A hash of evenly spaced blocks of a GGUF file and its parts. Training changes nearly all blocks."""
    digest = hashlib.sha256()
    try:
        for part in (file.parent / name for name in part_names(file.name)):
            size = part.stat().st_size
            with part.open("rb") as content:
                for start in range(0, size, max(_BLOCK_BYTES, size // _BLOCKS)):
                    content.seek(start)
                    digest.update(content.read(_BLOCK_BYTES))
    except OSError:
        return None
    return digest.hexdigest()[:32]
