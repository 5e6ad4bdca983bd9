"""Whether a model's directory gets chat or completion prompts."""

from __future__ import annotations

import json
import shutil
from pathlib import Path

import pytest

pytest.importorskip("torch", reason="engine transformers is not installed (torch)")

import torch
from safetensors.torch import load_file, save_file

from halo_forge.models.base import SamplingSettings
from halo_forge.models.prompts.prompt_style import WITH_TEMPLATE, PromptChoice, record_style, with_name_warning
from halo_forge.training.examples.tokenized import load_tokenizer
from halo_forge.types import PromptStyle

pytestmark = [pytest.mark.extended, pytest.mark.engines]

TURN_END, UNUSED = 2, 5  # <|im_end|>, and another special token


@pytest.fixture
def chat_model(small_directory: Path, tmp_path: Path) -> Path:
    """A model that does not name its template's end token, as base models and some fine-tuned ones don't."""
    place = shutil.copytree(small_directory, tmp_path / "model")
    for name, end in (
        ("generation_config.json", {"eos_token_id": 0}),
        ("tokenizer_config.json", {"eos_token": "<|endoftext|>"}),
    ):
        (place / name).write_text(json.dumps(json.loads((place / name).read_text()) | end))
    return place


def unlearn_turn_end(model: Path, dtype: torch.dtype = torch.float32) -> None:
    tensors = load_file(model / "model.safetensors")
    tensors["lm_head.weight"][TURN_END] = 1.02 * tensors["lm_head.weight"][UNUSED]
    save_file({name: tensor.to(dtype) for name, tensor in tensors.items()}, model / "model.safetensors")


def choice_for(model: Path) -> PromptChoice:
    return load_tokenizer(model, SamplingSettings()).prompt_choice


@pytest.mark.parametrize("dtype", [torch.float32, torch.float16, torch.bfloat16])
def test_the_weights_tell_a_base_model_from_a_chat_model(chat_model: Path, dtype: torch.dtype) -> None:
    assert choice_for(chat_model).style is PromptStyle.CHAT
    unlearn_turn_end(chat_model, dtype)
    assert choice_for(chat_model) == PromptChoice(
        PromptStyle.COMPLETION, "it is a base model, which has not learned its template's <|im_end|>"
    )


def test_a_model_with_its_trainers_files_is_no_base_model(chat_model: Path) -> None:
    unlearn_turn_end(chat_model)  # as after LoRA
    (chat_model / "trainer_state.json").write_text("{}")
    assert choice_for(chat_model).style is PromptStyle.CHAT


@pytest.mark.parametrize("style", [PromptStyle.CHAT, PromptStyle.COMPLETION])
def test_the_prompts_of_a_models_training_come_first(chat_model: Path, style: PromptStyle) -> None:
    if style is PromptStyle.CHAT:
        unlearn_turn_end(chat_model)
    record_style(chat_model, style)
    assert choice_for(chat_model).style is style


def test_a_base_model_that_declares_the_end_of_its_turns_gets_a_warning(small_directory: Path, tmp_path: Path) -> None:
    model = shutil.copytree(small_directory, tmp_path / "model")
    assert with_name_warning(choice_for(model), "org/Coder-Instruct") == WITH_TEMPLATE
    for name in ("org/Coder-7B-Base", "http://localhost/v1#coder:7b-base-q4"):
        assert "its name says that it is a base model" in str(with_name_warning(choice_for(model), name))
    unlearn_turn_end(model)
    assert choice_for(model).style is PromptStyle.CHAT
    assert "it has not learned its template's <|im_end|>" in str(choice_for(model).warning)
