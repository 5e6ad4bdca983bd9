"""Short requests that check a loaded model, and show what its file does not state."""

from __future__ import annotations

from pathlib import Path

from halo_forge.errors import TemplateRefused
from halo_forge.models.llamacpp.build import RunningModel
from halo_forge.models.prompts import prompting
from halo_forge.types import JSONObject, thinking


def check_model(model: RunningModel, fim_template: str | None, path: Path) -> None:
    """Raise `ModelError` if the tokenizer changes a prompt, or the logits are not finite."""

    def round_trip(text: str) -> str:
        return "".join(piece for _, piece in model.tokenize(text))

    prompting.check_round_trip(round_trip, fim_template, str(path))
    body = {"prompt": "?", "n_predict": 1, "n_probs": 1, "temperature": 0, "cache_prompt": False}
    steps = model.post("/completion", body, timeout_s=None).json().get("completion_probabilities", ())
    if any(step.get("logprob", 0) is None for step in steps):  # JSON has null for NaN
        raise prompting.not_finite_error(path)


def unknown_turn_ends(model: RunningModel, arguments: JSONObject) -> list[str]:
    """The special token with which the chat template ends an answer, if llama.cpp would generate past it."""
    answer = "an answer"
    turns = (("user", "a question"), ("assistant", answer), ("user", "another question"))
    try:
        text = model.render([{"role": role, "content": content} for role, content in turns], arguments, "a question")
    except TemplateRefused:
        return []
    tokens_after = model.tokenize(text.rpartition(answer)[2].strip()) if answer in text else []
    if not tokens_after or thinking.is_mark(tokens_after[0][1]) or not model.is_special(tokens_after[0][1]):
        return []
    token, piece = tokens_after[0]
    # Force the model to write that token, and see whether llama.cpp stops there.
    body = {"prompt": "?", "n_predict": 2, "temperature": 0, "logit_bias": [[token, 1e4]], "cache_prompt": False}
    return [piece] if model.post("/completion", body).json().get("stop_type") == "limit" else []


def mark_tokens(model: RunningModel) -> dict[thinking.Marks, list[str]]:
    """The kinds of thinking tags that the model has tokens for, each with those tokens.

    llama.cpp would drop these special tokens from the text unless a request lists them. The tokens of other kinds of
    tags are left out, because one of them may be the model's EOS, as ``<|end|>`` is for Phi.
    """

    def tokens(text: str) -> list[str]:
        return [piece for _, piece in model.tokenize(text) if thinking.is_mark(piece)]

    known_marks = (marks for marks in thinking.MARKS if tokens(marks.start + marks.end))
    return {marks: tokens(marks.start + marks.between + marks.end) for marks in known_marks}


def parser_sees_opening(model: RunningModel, arguments: JSONObject) -> bool:
    """Whether llama.cpp's parser of chat answers keeps the opening thinking tag when the chat template writes it."""
    messages = [{"role": "user", "content": "?"}]
    if not thinking.trailing_start_mark(model.render(messages, arguments, "a question")):
        return True
    reply = model.post(
        "/v1/chat/completions", {"messages": messages, "chat_template_kwargs": arguments, "max_tokens": 1}
    ).json()
    return any(thinking.thinks(choice["message"]["content"]) for choice in reply.get("choices", ()))
