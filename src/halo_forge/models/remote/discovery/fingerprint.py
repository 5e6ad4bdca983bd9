"""Recognises the weights behind a server, so that a run does not resume with another checkpoint of the same name.

Two fine-tunes of one base have the same sizes, so only a hash of the content, or the model's behaviour, shows that the
weights are the same. A fingerprint has the following, as far as the server provides it:

- facts whose change shows other weights, such as their size, the adapters, or the path that they were loaded from;
- hashes of the content: those of Ollama's blobs, or one of llama-server's file if that is on this machine;
- the log-probabilities with which the model continues a fixed text, or else its greedy replies to fixed questions.

Another GPU, build or cache type changes the behaviour a little, and training changes it more. The ranges overlap, so a
small difference alone proves nothing.
"""

from __future__ import annotations

import hashlib
import json
import re
from dataclasses import dataclass
from enum import Enum, auto
from pathlib import Path
from typing import TYPE_CHECKING, Any

from halo_forge.models.messages import as_object, as_objects
from halo_forge.models.remote.server_kinds import LLAMACPP, LM_STUDIO, SGLANG, VLLM, ServedModel
from halo_forge.models.weights.gguf import part_names
from halo_forge.types import JSONObject

if TYPE_CHECKING:  # the HTTP client is slow to import, and every run imports this module
    from halo_forge.models.remote.connecting.http import ServerClient

# Never change the texts or the way of hashing: stored runs hold fingerprints that were made with them.
_TEST_PROMPT = "Write a function that returns the largest of some numbers.\n\n```python\ndef"
_TOKENS, _CANDIDATES = 8, 5  # tokens to generate, and log-probabilities to request for each
_TEST_QUESTIONS = (
    "Write a function that returns the largest of some numbers.",
    "Write a C++ program that counts the words in its input.",
    "Why is my loop slow?",
)
_REPLY_TOKENS = 24
# A file may have hundreds of gigabytes, so only some blocks are hashed: their number, and their size.
_COARSE, _FINE = (256, 16 * 1024), (16_384, 512)  # the fine ones also meet a tuned attention matrix among many experts

_MIN_LOGPROB = -4.0  # a candidate with a lower log-probability is too noisy to compare
_MAX_SAME_DISTANCE, _MIN_OTHER_DISTANCE = 0.002, 1.0  # mean differences of log-probabilities
_FACT_NAMES = {
    "blobs": "the hash that Ollama has for them",
    "modelfile": "its Modelfile's template, system prompt or sampling",
    "digest": "Ollama's digest of the model",
    "quantization": "the quantisation",
    "n_params": "the number of parameters",
    "n_vocab": "the size of the vocabulary",
    "size": "the size of the weights",
    "file": "the content of its file",
    "fine_blocks": "the content of its file",
    "adapters": "the number or the scale of its adapters",
    "adapter_files": "the content of its adapters",
}
_CONTENT_HASHES = ("blobs", "digest", "file")  # if these and all other facts are equal, so are the weights
# These decide where and how quickly Ollama runs a model, and not what it answers.
_OLLAMA_RUNTIME = ("num_ctx", "num_batch", "num_gpu", "main_gpu", "num_thread", "use_mmap")
_OLLAMA_BLOB = re.compile(r"^(?:FROM|ADAPTER) .*sha256[-:]([0-9a-f]{64})\s*$", re.MULTILINE)
_OLLAMA_RENDERING = re.compile(r"^(?:RENDERER|PARSER) .*$", re.MULTILINE)

_Logprobs = list[dict[str, float]]
"""For each generated token, the log-probabilities of the likeliest candidates."""


class Match(Enum):
    """Whether two fingerprints are of the same weights."""

    SAME = auto()
    OTHER = auto()
    UNSURE = auto()  # the behaviour differs, but different hardware could explain that
    UNKNOWN = auto()  # the fingerprints share nothing that could prove a match


@dataclass(frozen=True, slots=True)
class Finding:
    """The result of a comparison, with what was observed."""

    match: Match
    observed: str = ""


def compare_fingerprints(before: JSONObject, now: JSONObject) -> Finding:
    """Whether a server still has the weights of an earlier fingerprint."""
    keys = before.keys() & now.keys()
    differing = {name for name in keys if before[name] != now[name]}
    if "digest" in keys - differing:  # it covers the whole Modelfile, which another Ollama may show differently
        return Finding(Match.SAME)
    if "blobs" in keys:  # the digest changes with each parameter too
        differing.discard("digest")
    if changes := [label for name, label in _FACT_NAMES.items() if name in differing]:
        return Finding(Match.OTHER, f"{changes[0]} differs")

    has_unseen_adapters = bool(now.get("adapters")) and "adapter_files" not in keys
    has_same_content = not keys.isdisjoint(_CONTENT_HASHES) and not has_unseen_adapters
    has_other_path = "path" in differing and not has_same_content
    behaviour = _compare_behaviour(before, now)
    if behaviour.match is Match.UNKNOWN and has_other_path:
        is_dry_run = "logprobs" in before  # the run itself will see whether the weights were only moved
        return Finding(Match.UNSURE if is_dry_run else Match.OTHER, "it loads them from another path")
    if behaviour.match is Match.UNKNOWN:
        return Finding(Match.SAME if has_same_content else Match.UNKNOWN)

    if behaviour.match is Match.UNSURE and has_other_path:
        return Finding(Match.OTHER, f"it loads them from another path, and {behaviour.observed}")
    if behaviour.match is Match.UNSURE and has_same_content:  # the server may have loaded what was there before
        return Finding(Match.UNSURE, f"its file is the same, but {behaviour.observed}")
    return behaviour


def _compare_behaviour(before: JSONObject, now: JSONObject) -> Finding:
    if "logprobs" in before and "logprobs" in now:
        distance = _mean_difference(before["logprobs"], now["logprobs"])
        observed = f"its log-probabilities for a test prompt differ by {distance:.2g} on average"
        if distance <= _MAX_SAME_DISTANCE:
            return Finding(Match.SAME)
        return Finding(Match.OTHER if distance >= _MIN_OTHER_DISTANCE else Match.UNSURE, observed)

    if "replies" in before and "replies" in now:
        changed = sum(old != new for old, new in zip(before["replies"], now["replies"], strict=False))
        observed = f"its greedy replies to {changed} of {len(_TEST_QUESTIONS)} test questions differ"
        if not changed:
            return Finding(Match.SAME)
        return Finding(Match.OTHER if changed == len(_TEST_QUESTIONS) else Match.UNSURE, observed)
    return Finding(Match.UNKNOWN)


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


async def take_fingerprint(client: ServerClient, model: ServedModel, *, may_generate: bool) -> JSONObject:
    """The fingerprint of a server's model; empty if the server shows nothing. Hosted models are not asked."""
    fingerprint: JSONObject = dict(model.facts)
    adapters = await _adapters(client) if model.kind is LLAMACPP else None
    if (path := await _weights_path(client, model)) is not None:  # hashed, because it may show a user's name
        fingerprint["path"] = _digest(" ".join([path, *(adapters or ())]))
    if model.file is not None and (file_hash := _sampled_hash(model.file, *_COARSE)) is not None:
        fingerprint |= {"file": file_hash, "fine_blocks": _sampled_hash(model.file, *_FINE)}
    if adapters is not None:
        fingerprint["adapters"] = list(adapters.values())
    if (
        adapters
        and model.file is not None
        and all(hashes := [_sampled_hash(Path(name), *_COARSE) for name in adapters])
    ):
        fingerprint["adapter_files"] = hashes
    if model.has_ollama_api:
        fingerprint |= await _of_ollama(client, model)

    if may_generate and (logprobs := await _test_logprobs(client, model)):
        fingerprint["logprobs"] = logprobs
    if may_generate and model.kind is LM_STUDIO and (replies := await _test_replies(client, model)):
        fingerprint["replies"] = replies
    return fingerprint


async def _weights_path(client: ServerClient, model: ServedModel) -> str | None:
    if model.kind is not SGLANG:
        return model.weights_path
    info = await client.try_json(f"{client.root}/model_info") or await client.try_json(f"{client.root}/get_model_info")
    return f"{info['model_path']} {info.get('weight_version')}" if "model_path" in info else None


async def _adapters(client: ServerClient) -> dict[str, object] | None:
    """The scale of each adapter that llama-server applies, by its path; ``None`` if it does not list them."""
    listing = await client.try_json(f"{client.root}/lora-adapters")
    if "data" not in listing:
        return None
    return {str(one.get("path")): one["scale"] for one in as_objects(listing["data"]) if one.get("scale")}


async def _of_ollama(client: ServerClient, model: ServedModel) -> JSONObject:
    from halo_forge.models.remote.discovery.servers import ollama_entry

    facts: JSONObject = {}
    if (entry := await ollama_entry(client, "tags", model.name)) and entry.get("digest"):
        facts["digest"] = str(entry["digest"])

    shown = await client.try_json(f"{client.root}/api/show", {"model": model.name})
    if blobs := _OLLAMA_BLOB.findall(modelfile := str(shown.get("modelfile"))):
        lines = (line.split() for line in str(shown.get("parameters") or "").splitlines())
        parameters = sorted(words for words in lines if words and words[0] not in _OLLAMA_RUNTIME)
        prompts = [shown.get(key) for key in ("template", "system", "messages")], _OLLAMA_RENDERING.findall(modelfile)
        facts |= {"blobs": _digest(" ".join(blobs)), "modelfile": _digest(json.dumps([prompts, parameters]))}
    return facts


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


async def _test_replies(client: ServerClient, model: ServedModel) -> list[str]:
    """A digest of the greedy reply to each of `_TEST_QUESTIONS`; empty if the server leaves one unanswered."""
    replies = []
    for question in _TEST_QUESTIONS:
        messages = [{"role": "user", "content": question}]
        body = {"model": model.name, "messages": messages, "temperature": 0, "max_tokens": _REPLY_TOKENS}
        choices = as_objects((await client.try_json(f"{client.base}/chat/completions", body)).get("choices"))
        message = as_object(choices[0].get("message")) if choices else {}
        if not (text := "".join(str(message.get(key) or "") for key in ("reasoning_content", "reasoning", "content"))):
            return []
        replies.append(_digest(text))
    return replies


def _digest(text: str) -> str:
    return hashlib.sha256(text.encode(errors="replace")).hexdigest()[:32]


def _sampled_hash(file: Path, blocks: int, block_bytes: int) -> str | None:
    """A hash of evenly spaced blocks of a GGUF file and its parts."""
    digest = hashlib.sha256()
    try:
        for part in (file.parent / name for name in part_names(file.name)):
            size = part.stat().st_size
            with part.open("rb") as content:
                for start in range(0, size, max(block_bytes, size // blocks)):
                    content.seek(start)
                    digest.update(content.read(block_bytes))
    except OSError:
        return None
    return digest.hexdigest()[:32]
