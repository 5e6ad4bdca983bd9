"""Checks after an export that the GGUF file gets the same prompts as the original model, and stops at the same tokens.

A file with another chat template, tokenizer or end token loads without an error, but answers worse or never stops. So
the file is loaded into llama.cpp and queried. Comparing the templates' text is not enough, because llama.cpp has its
own implementations of Jinja and of the tokenizer. Limits: conversations with tools are not compared.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path

from halo_forge.advice import say
from halo_forge.errors import ModelError
from halo_forge.models.base import common_prefix_len
from halo_forge.models.llamacpp.build import RunningModel, ServerPlan
from halo_forge.models.llamacpp.library import PROBE, LoadedModel
from halo_forge.models.llamacpp.options import LlamaOptions
from halo_forge.models.llamacpp.prompts import GgufPrompts
from halo_forge.models.messages import Message, Prompt
from halo_forge.models.prompts.prompt_tokenizer import PromptTokenizer
from halo_forge.models.weights.gguf import read_header
from halo_forge.types import JSONObject, PromptStyle

_EXCERPT_CHARS = 40  # how much of each prompt a difference quotes
_FORCING_BIAS = 1000.0  # a logit bias that leaves no other choice

_SYSTEM, _QUESTION = Message("system", "Answer briefly."), Message("user", "Write `add(a, b)` in Python.")
_FOLLOW_UP = (Message("assistant", "```python\ndef add(a, b):\n    return a - b\n```"), Message("user", "It fails."))
CONVERSATIONS = {
    "a question": (_QUESTION,),
    "a question with a system message": (_SYSTEM, _QUESTION),
    "a second turn": (_QUESTION, *_FOLLOW_UP),
    "a third turn with a system message": (_SYSTEM, _QUESTION, *_FOLLOW_UP, *_FOLLOW_UP),
}


@dataclass(frozen=True, slots=True)
class PromptComparison:
    """How a GGUF file differs from its model."""

    differences: tuple[str, ...]  # a sentence for each difference that makes the file write other answers
    remarks: tuple[str, ...]  # a sentence for each difference that rarely matters
    added_text: str  # the text of the token that llama.cpp puts before every prompt; empty if it adds none


def accepted_conversations(model: PromptTokenizer) -> Iterator[tuple[str, Prompt]]:
    """Those of `CONVERSATIONS` that the model's template accepts. Some templates refuse a system message."""
    for name, messages in CONVERSATIONS.items():
        prompt = Prompt(name, messages)
        try:
            model.render(prompt)
        except ModelError:
            continue
        yield name, prompt


def compare_prompts(gguf: Path, model: PromptTokenizer) -> PromptComparison:
    """Compare a file's tokenizer, chat template and end tokens with those of `model`."""
    header = read_header(gguf)
    prompts = GgufPrompts(gguf, header, LlamaOptions(), model.settings)
    with closing(LoadedModel(ServerPlan(gguf, template=prompts.dated_template))) as server:
        differences = []
        if [token for token, _ in server.tokenize(PROBE)] != model.encode_answer(PROBE):
            differences.append("tokenizer: the file splits a text into other tokens than the model")
        if (found := _prompt_difference(server, model, header.has_chat_template, prompts.variables)) is not None:
            differences.append(say("chat template: ", found))
        remarks: list[str] = []
        if header.has_chat_template and model.can_chat and prompts.choice.style is not model.style:
            message = f"the file gets {prompts.choice.style} prompts by default, and the model {model.style} prompts"
            remarks.append(say(f"prompt style: {message}; run the file with [[--prompt-style {model.style}]]"))
        for token in sorted(model.eos_token_ids):
            if not _stops_at_token(server, token):
                message = f"end token: the model stops at {model.token_text(token)!r}, and the file does not"
                is_usual_end = token == model.eos_token_id
                (differences if is_usual_end else remarks).append(message)
        added_tokens = server.prompt_tokens("x")[: -len(server.tokenize("x"))]  # what precedes the tokens of "x"
    return PromptComparison(tuple(differences), tuple(remarks), "".join(map(model.token_text, added_tokens)))


def _prompt_difference(
    server: RunningModel, model: PromptTokenizer, has_template: bool, variables: JSONObject
) -> str | None:
    if model.style is not PromptStyle.CHAT:
        if has_template and not model.can_chat:
            return "the file has one, and the model has none"
        text = "def f():"
        return _token_difference(model, model.encode_text(text), server.prompt_tokens(text), server, "a text")
    if not has_template:
        return "the model has one, and the file has none"
    for name, prompt in accepted_conversations(model):
        try:
            text = server.render(prompt.message_dicts(), variables, name)
        except ModelError as error:
            return say("in the file, ", error)
        found = _token_difference(model, model.encode(prompt), server.prompt_tokens(text), server, name)
        if found is not None:
            return found
    return None


def _token_difference(
    model: PromptTokenizer, model_tokens: list[int], file_tokens: list[int], server: RunningModel, about: str
) -> str | None:
    if model_tokens == file_tokens:
        return None
    shared = common_prefix_len(model_tokens, file_tokens)
    ref_text = "".join(map(model.token_text, model_tokens[shared:]))
    file_text = server.post("/detokenize", {"tokens": file_tokens[shared:]}).json()["content"]
    ref_excerpt, file_excerpt = ref_text[:_EXCERPT_CHARS], file_text[:_EXCERPT_CHARS]
    return f"for {about}, after {shared} equal tokens the model gets {ref_excerpt!r} and the file {file_excerpt!r}"


def _stops_at_token(server: RunningModel, token: int) -> bool:
    """Whether llama.cpp ends an answer at this token. The model is forced to write it."""
    request = {"prompt": "x", "n_predict": 2, "temperature": 0, "logit_bias": [[token, _FORCING_BIAS]]}
    answer = server.post("/completion", request).json()
    return (answer.get("stop_type"), answer.get("tokens_predicted")) == ("eos", 1)
