"""Checks after an export that the GGUF file gets the same prompts as the original model, and stops at the same tokens.

A file with another chat template, tokenizer or end token loads without an error and writes worse, or never stops. So
llama.cpp itself is asked, as an engine would ask it. Equal templates are not enough: its Jinja and its tokenizer are
other programs than those of transformers. Limits: conversations with tools are not compared.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path

from halo_forge.errors import ModelError
from halo_forge.models.base import common_length
from halo_forge.models.gguf import read_header
from halo_forge.models.llamacpp.build import RunningModel
from halo_forge.models.llamacpp.library import PROBE, LoadedModel
from halo_forge.models.llamacpp.options import LlamaOptions
from halo_forge.models.llamacpp.prompts import GgufPrompts
from halo_forge.models.messages import Message, Prompt
from halo_forge.models.prompt_tokenizer import PromptTokenizer
from halo_forge.types import JSONObject, PromptStyle

_CONTEXT = 256  # tokens; hardly anything is generated
_SHOWN = 40  # characters of each side of a difference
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
    """How a GGUF file differs from its model.

    Attributes:
        differences: a sentence for each difference that makes the file write other answers.
        remarks: a sentence for each difference that rarely matters.
        added_text: the text of the token that llama.cpp puts before every prompt; empty if it adds none.
    """

    differences: tuple[str, ...]
    remarks: tuple[str, ...]
    added_text: str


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
    with closing(LoadedModel(gguf, _CONTEXT, 1)) as file:
        differences = []
        if [token for token, _ in file.tokenize(PROBE)] != model.encode_answer(PROBE):
            differences.append("tokenizer: the file splits a text into other tokens than the model")
        if (found := _prompt_difference(file, model, header.has_chat_template, prompts.variables)) is not None:
            differences.append(f"chat template: {found}")
        remarks: list[str] = []
        if header.has_chat_template and model.can_chat and prompts.choice.style is not model.style:
            what = f"the file gets {prompts.choice.style} prompts by default, and the model {model.style} prompts"
            remarks.append(f"prompt style: {what}; run the file with --prompt-style {model.style}")
        for token in sorted(model.eos_token_ids):
            if not _ends_at(file, token):
                what = f"end token: the model stops at {model.token_text(token)!r}, and the file does not"
                (differences if token == model.eos_token_id else remarks).append(what)
        added = file.prompt_tokens("x")[: -len(file.tokenize("x"))]
    return PromptComparison(tuple(differences), tuple(remarks), "".join(map(model.token_text, added)))


def _prompt_difference(
    file: RunningModel, model: PromptTokenizer, has_template: bool, variables: JSONObject
) -> str | None:
    if model.style is not PromptStyle.CHAT:
        if has_template and not model.can_chat:
            return "the file has one, and the model has none"
        return _difference(model, model.encode_text("def f():"), file.prompt_tokens("def f():"), file, "a text")
    if not has_template:
        return "the model has one, and the file has none"
    for name, prompt in accepted_conversations(model):
        try:
            text = file.render(prompt.message_dicts(), variables, name)
        except ModelError as error:
            return f"in the file, {error}"
        if (found := _difference(model, model.encode(prompt), file.prompt_tokens(text), file, name)) is not None:
            return found
    return None


def _difference(
    model: PromptTokenizer, model_tokens: list[int], file_tokens: list[int], file: RunningModel, about: str
) -> str | None:
    """Where the tokens of two prompts start to differ; ``None`` if they are equal."""
    if model_tokens == file_tokens:
        return None
    same = common_length(model_tokens, file_tokens)
    ours = "".join(map(model.token_text, model_tokens[same:]))
    theirs = file.post("/detokenize", {"tokens": file_tokens[same:]}).json()["content"]
    return f"for {about}, after {same} equal tokens the model gets {ours[:_SHOWN]!r} and the file {theirs[:_SHOWN]!r}"


def _ends_at(file: RunningModel, token: int) -> bool:
    """Whether llama.cpp ends an answer at this token. The model is forced to write it."""
    request = {"prompt": "x", "n_predict": 2, "temperature": 0, "logit_bias": [[token, _FORCING_BIAS]]}
    answer = file.post("/completion", request).json()
    return (answer.get("stop_type"), answer.get("tokens_predicted")) == ("eos", 1)
