"""Chooses between chat and completion prompts, by the same evidence for a directory and for a GGUF file.

A chat template does not make a chat model: Qwen's base models ship one that they were never trained on. Such a model
does not declare the template's end-of-turn token as an EOS token. Some fine-tuned chat models don't either, so the
weights decide: an untrained token has nearly the same row in the output layer as the other unused tokens. Some base
models do declare that token. They get chat prompts, with a warning if their weights or their name contradict that.

Limits: LoRA does not change that row. A base model with a merged chat adapter is recognised only if it declares the
token as EOS, or its directory has the files of transformers' Trainer.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

from halo_forge.advice import say
from halo_forge.errors import ModelError
from halo_forge.models.base import SamplingSettings
from halo_forge.models.prompts import prompting
from halo_forge.models.prompts.chat_template import ChatTemplate
from halo_forge.models.weights import gguf
from halo_forge.models.weights.directories import STAGES_KEY, STYLE_FILE, Checkpoint
from halo_forge.types import PromptStyle

if TYPE_CHECKING:
    from numpy.typing import NDArray

STYLE_KEY = "prompt_style"  # in `STYLE_FILE`
# llama.cpp's converter accepts only the standard keys, and Ollama shows this one.
GGUF_STYLE_KEY = "general.description"
_TRAINER_FILES = ("training_args.bin", "trainer_state.json")  # transformers' Trainer saves them with a model
_OUTPUT_LAYERS = ("lm_head.weight", "embed_tokens.weight", "tok_embeddings.weight", "wte.weight")  # by preference
_FLOAT_TYPES = ("F32", "F16", "BF16")  # these have the same names in safetensors and in GGUF
_MAX_COMPARED_ROWS = 512
_BASE_MODEL_NAME = re.compile(r"[-_:]base\b", re.IGNORECASE)  # Qwen3-4B-Base or qwen2.5-coder:7b-base
_TRY_COMPLETION = say("try [[--prompt-style completion]]")
# A token counts as untrained if its row is this close to that of another special token, relative to its length. The
# distance is 0.01 and 0.07 for SmolLM2's base models, and 0.14 and 0.16 for their chat versions.
MAX_UNTRAINED_DISTANCE = 0.1


@dataclass(frozen=True, slots=True)
class PromptChoice:
    """How a model is prompted. An engine declares it in its optional attribute ``prompt_choice``."""

    style: PromptStyle
    reason: str  # completes "chat prompts, because …"
    thinking: bool | None = None  # whether the template's switch for thinking is on; `None` if absent or unknown
    warning: str | None = None  # why these prompts may not suit the model, with a remedy
    date: str | None = None  # the date that the template prints, such as 2027-01-01, or `chat_template.TODAY`


class TurnEnd(NamedTuple):
    """The token with which a chat template ends an answer."""

    token: int
    text: str  # such as <|im_end|>
    is_declared: bool  # whether the model's files name it as an EOS token


ASSUMED_CHAT = PromptChoice(PromptStyle.CHAT, "the server does not show whether this is a base model")
WITH_TEMPLATE = PromptChoice(PromptStyle.CHAT, "the model has a chat template")
WITHOUT_TEMPLATE = PromptChoice(PromptStyle.COMPLETION, "the model has no chat template")


def prompt_choice(engine: object) -> PromptChoice | None:
    """How an engine prompts its model; ``None`` if it does not say."""
    return getattr(engine, "prompt_choice", None)


def with_name_warning(choice: PromptChoice | None, source: str) -> PromptChoice | None:
    """`choice`, with a warning if it is only a guess at chat prompts, and the model's name says "Base"."""
    if choice is None or choice.warning is not None or choice.reason not in (WITH_TEMPLATE.reason, ASSUMED_CHAT.reason):
        return choice
    if not _BASE_MODEL_NAME.search(source.rpartition("/")[2]):
        return choice
    return replace(choice, warning=_unsuitable("its name says that it is a base model", _TRY_COMPLETION))


def _unsuitable(reason: str, advice: str) -> str:
    return say("chat prompts may not suit this model: ", reason, "; ", advice)


def choose(
    settings: SamplingSettings, by_template: PromptChoice, evidence: Callable[[], PromptChoice] | None = None
) -> PromptChoice:
    """The prompts for a model. Fill-in-the-middle and the user's choice come first, then `evidence`, then the template.

    Args:
        by_template: chat if the model has a template, and otherwise completion. Other harnesses use this rule.
        evidence: finds out whether a model with a template really is a chat model. It may read weights.

    Raises:
        ModelError: an option needs chat prompts, and the model has no template.
    """
    style = prompting.style_of(settings, by_template.style)
    protocol = settings.protocol
    if settings.fim_template is not None:
        return PromptChoice(style, "the problems have a gap to fill")
    if settings.prompt_style is not PromptStyle.AUTO:
        is_from_protocol = protocol is not None and protocol.prompt_style is style
        return PromptChoice(
            style, "the protocol has them" if is_from_protocol else say("[[--prompt-style]] asks for them")
        )
    if style is PromptStyle.COMPLETION or evidence is None:
        return by_template
    detected = evidence()
    if detected.style is style:
        return replace(by_template, warning=detected.warning)
    # It is a base model with a chat template. Some settings give it chat prompts anyway, with a warning.
    if (option := prompting.option_for_chat(settings)) is not None:
        reason, advice = say(option, " needs them"), "a chat model would do better"
    elif protocol is not None or settings.uses_prompt_revision_1:
        cause = "revision 1" if protocol is None else say(f"[[--protocol {protocol.name}]]")
        reason, advice = say(cause, " gives them to every model with a chat template"), _TRY_COMPLETION
    else:
        return detected
    return PromptChoice(style, reason, warning=_unsuitable(detected.reason, advice))


def gguf_template(header: gguf.GGUFHeader, source: str) -> ChatTemplate:
    """The chat template `source`, with the special tokens of a GGUF file."""
    texts = {number: text for text, number in header.special_tokens.items()}
    bos, eos = (texts.get(header.values.get(f"tokenizer.ggml.{name}_token_id", -1), "") for name in ("bos", "eos"))
    return ChatTemplate(source, bos_token=bos, eos_token=eos)


def gguf_evidence(path: Path, header: gguf.GGUFHeader, template: ChatTemplate) -> PromptChoice:
    """The prompts that suit a GGUF file that has this template."""
    if (recorded := choice_from_metadata(header.values)) is not None:
        return recorded
    answer_end = template.text_after_answer()
    candidates = (text for text in header.special_tokens if text and answer_end.startswith(text))
    if (text := max(candidates, key=len, default=None)) is None:
        return WITH_TEMPLATE
    turn_end = TurnEnd(header.special_tokens[text], text, text in header.end_tokens)
    tokens = _compared_tokens(turn_end.token, header.special_tokens.values())
    return _choose_by_weights(turn_end, gguf.output_rows(path, tokens))


def directory_evidence(weights: Checkpoint, turn_end: TurnEnd | None, special: Iterable[int]) -> PromptChoice:
    """The prompts that suit a model's directory that has a chat template. `special` are its special tokens."""
    if (recorded := trained_style(weights)) is not None:
        return _trained_choice(recorded)
    is_fine_tuned = bool(weights.adapters) or any((weights.base / name).is_file() for name in _TRAINER_FILES)
    if turn_end is None or is_fine_tuned:
        return WITH_TEMPLATE
    return _choose_by_weights(turn_end, _output_rows(weights.base, _compared_tokens(turn_end.token, special)))


def trained_style(weights: Checkpoint) -> PromptStyle | None:
    """The prompts with which halo-forge has trained a model; ``None`` for any other model."""
    file = weights.path / STYLE_FILE
    try:
        style = PromptStyle(json.loads(file.read_bytes())[STYLE_KEY])
    except FileNotFoundError:
        return None
    except (OSError, ValueError, LookupError, TypeError) as error:
        raise ModelError(f"{file} cannot be read ({error}); copy it again, or delete it") from error
    return None if style is PromptStyle.AUTO else style


def record_style(directory: Path, style: PromptStyle, stages: Sequence[str] = ()) -> None:
    """Store with a model or an adapter which prompts it needs, and its `Checkpoint.stages`."""
    record = {STYLE_KEY: style.value} | ({STAGES_KEY: list(stages)} if stages else {})
    (directory / STYLE_FILE).write_text(json.dumps(record) + "\n")


def style_description(style: PromptStyle) -> str:
    """The value of `GGUF_STYLE_KEY` for a model that needs these prompts."""
    return f"This model needs {style} prompts (halo-forge)."


def choice_from_metadata(metadata: Mapping[str, Any]) -> PromptChoice | None:
    """The prompts that the metadata of a GGUF file asks for; ``None`` unless halo-forge has written them."""
    for style in (PromptStyle.CHAT, PromptStyle.COMPLETION):
        if metadata.get(GGUF_STYLE_KEY) == style_description(style):
            return _trained_choice(style)
    return None


def _trained_choice(style: PromptStyle) -> PromptChoice:
    return PromptChoice(style, f"the model was trained with {style} prompts")


def _compared_tokens(turn_end: int, special: Iterable[int]) -> list[int]:
    return [turn_end, *sorted(set(special) - {turn_end})[:_MAX_COMPARED_ROWS]]


def _choose_by_weights(turn_end: TurnEnd, rows: NDArray[Any] | None) -> PromptChoice:
    """Choose completion prompts if `turn_end` looks untrained. ``rows[0]`` is its row; the rest are other tokens'."""
    import numpy as np

    if rows is None:
        return WITH_TEMPLATE
    distances = np.linalg.norm(rows[1:] - rows[0], axis=1)
    if not any(distances <= MAX_UNTRAINED_DISTANCE * np.linalg.norm(rows[0])):
        return WITH_TEMPLATE
    finding = f"has not learned its template's {turn_end.text}"
    if turn_end.is_declared:
        return replace(WITH_TEMPLATE, warning=_unsuitable(f"it {finding}", _TRY_COMPLETION))
    return PromptChoice(PromptStyle.COMPLETION, f"it is a base model, which {finding}")


def _output_rows(directory: Path, tokens: Sequence[int]) -> NDArray[Any] | None:
    """The rows of some tokens in a directory's output layer; ``None`` unless it is in plain safetensors."""
    import numpy as np
    from gguf import GGMLQuantizationType, dequantize
    from gguf.utility import SafetensorsLocal

    try:
        files = sorted(directory.glob("*.safetensors"))
        tensors = {name: tensor for file in files for name, tensor in SafetensorsLocal(file).tensors.items()}
        layer = next((tensors[name] for suffix in _OUTPUT_LAYERS for name in tensors if name.endswith(suffix)), None)
        if layer is None or layer.dtype not in _FLOAT_TYPES:
            return None
        packed = layer.mmap_bytes().reshape(layer.shape[0], -1)[list(tokens)]
        return np.asarray(dequantize(packed, GGMLQuantizationType[layer.dtype]), np.float32)
    except (OSError, ValueError, IndexError):  # loading the model will say what is wrong with the files
        return None
