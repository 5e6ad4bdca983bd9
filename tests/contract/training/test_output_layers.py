"""Merging and exporting keep an output layer that is no longer the embeddings, and every named chat template."""

from __future__ import annotations

import threading
from pathlib import Path
from typing import Any

import pytest

pytest.importorskip("peft", reason="merging an adapter needs peft")

import gguf
import peft
import torch
import transformers
from safetensors.torch import load_file, save_file

from halo_forge.models.transformers.load import load
from halo_forge.models.weights.directories import Checkpoint
from halo_forge.training.exporting.model import export_model
from halo_forge.training.exporting.spec import ModelExportSpec
from support.models.small_models import small_model

pytestmark = [pytest.mark.extended, pytest.mark.engines, pytest.mark.filterwarnings("ignore")]

TOKENS = torch.tensor([[5, 6, 7, 8]])
ADAPTERS: dict[str, dict[str, Any]] = {
    "output": {"target_modules": ["q_proj", "lm_head"]},
    "embeddings": {"target_modules": ["embed_tokens"]},
    "both": {"target_modules": ["embed_tokens", "lm_head"]},
    "both, tied": {"target_modules": ["embed_tokens"], "ensure_weight_tying": True},
    "a saved output": {"target_modules": ["q_proj"], "modules_to_save": ["lm_head"]},
    "saved embeddings": {"target_modules": ["q_proj"], "modules_to_save": ["embed_tokens"]},
    "some tokens": {"target_modules": ["q_proj"], "trainable_token_indices": [5, 6]},
    "neither": {"target_modules": ["q_proj"]},
}


@pytest.fixture
def tied(small_directory: Path, tmp_path: Path) -> Path:
    small_model("llama", small_directory, tmp_path / "base", num_hidden_layers=1, tie_word_embeddings=True)
    return tmp_path / "base"


def exported(model: Path) -> gguf.GGUFReader:
    spec = ModelExportSpec(model=model, output=model.with_name("export"), quantization="f32")
    made = export_model(spec, None, print, threading.Event())
    assert made.comparison.differences == ()
    return gguf.GGUFReader(made.gguf)


def tensors(file: gguf.GGUFReader) -> dict[str, torch.Tensor]:
    return {tensor.name: torch.tensor(tensor.data) for tensor in file.tensors}


@pytest.mark.parametrize("name", ADAPTERS)
def test_a_merged_adapter_computes_what_it_did_on_top_of_the_model(tied: Path, name: str) -> None:
    adapted = peft.get_peft_model(
        transformers.AutoModelForCausalLM.from_pretrained(tied), peft.LoraConfig(r=2, **ADAPTERS[name])
    )
    torch.manual_seed(0)
    for weights in adapted.parameters():
        if weights.requires_grad:
            weights.data += torch.randn_like(weights) / 10
    adapted.save_pretrained(adapter := tied.with_name("adapter"))

    merged = load(Checkpoint(tied, (adapter,)), "cpu", "float32")
    torch.testing.assert_close(merged(TOKENS).logits, adapted.eval()(TOKENS).logits, atol=1e-4, rtol=1e-4)
    found = tensors(exported(adapter))
    assert torch.equal(found["token_embd.weight"], merged.get_input_embeddings().weight)
    assert torch.equal(found.get("output.weight", found["token_embd.weight"]), merged.get_output_embeddings().weight)
    assert name != "neither" or "output.weight" not in found


@pytest.mark.parametrize("change", [0.0, 0.5])
def test_a_stored_output_layer_is_exported_if_it_differs_from_the_embeddings(tied: Path, change: float) -> None:
    weights = load_file(tied / "model.safetensors")
    weights["lm_head.weight"] = weights["model.embed_tokens.weight"] + change
    save_file(weights, tied / "model.safetensors", {"format": "pt"})
    output = tensors(exported(tied)).get("output.weight")
    assert torch.equal(output, weights["lm_head.weight"]) if change else output is None


def test_named_templates_are_all_exported(tied: Path, small_directory: Path) -> None:
    template = (small_directory / "chat_template.jinja").read_text()
    tokenizer = transformers.AutoTokenizer.from_pretrained(tied)
    tokenizer.chat_template = {"default": template, "tool_use": "{{ tools | tojson }}" + template}
    tokenizer.save_pretrained(tied)
    file = exported(tied)
    assert file.get_field("tokenizer.chat_template").contents() == template
    assert file.get_field("tokenizer.chat_template.tool_use").contents().startswith("{{ tools")
