"""An adapter changes the model as it did in its training, or is refused. It never leaves the base model as it is."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

pytest.importorskip("peft", reason="engine transformers is not installed (peft)")

import peft
import torch
import transformers
from safetensors.torch import load_file, save_file

from halo_forge.errors import EngineUnfit, ModelError
from halo_forge.models.base import SamplingSettings
from halo_forge.models.directories import Checkpoint
from halo_forge.models.transformers.load import load
from halo_forge.models.vllm.engine import VllmEngine
from support.small_models import small_model

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore")]

TOKENS = torch.tensor([[5, 6, 7, 8]])


@pytest.fixture
def base(small_directory: Path, tmp_path: Path) -> Path:
    small_model("llama", small_directory, tmp_path / "base", num_hidden_layers=2)
    return tmp_path / "base"


def adapter_for(base: Path, rename: Callable[[str], str] = str, more_tokens: int = 0) -> tuple[Path, Any]:
    """An adapter's directory, and the logits of the model that it was saved from."""
    model = transformers.AutoModelForCausalLM.from_pretrained(base)
    if more_tokens:
        model.resize_token_embeddings(model.config.vocab_size + more_tokens)
    config = peft.LoraConfig(r=2, target_modules=["q_proj", "v_proj"], init_lora_weights=False)
    adapted = peft.get_peft_model(model, config).eval()
    adapted.save_pretrained(adapter := base.with_name("adapter"), save_embedding_layers=bool(more_tokens))
    file = adapter / "adapter_model.safetensors"
    save_file({rename(name): tensor.clone() for name, tensor in load_file(file).items()}, file)
    return adapter, adapted(TOKENS).logits


@pytest.mark.parametrize(
    ("inside", "more_tokens"),
    [("model.language_model", 0), ("language_model.model", 0), ("model", 3)],
    ids=["in a model for images", "in an older one", "with added tokens"],
)
def test_it_computes_what_it_did_in_its_training(base: Path, inside: str, more_tokens: int) -> None:
    adapter, logits = adapter_for(base, lambda name: name.replace(".model.layers", f".{inside}.layers"), more_tokens)
    merged = load(Checkpoint(base, (adapter,)), "cpu", "float32")
    torch.testing.assert_close(merged(TOKENS).logits, logits, atol=1e-4, rtol=1e-4)


@pytest.mark.parametrize(("old", "new", "lost"), [(".layers.", ".blocks.", 8), (".layers.1.", ".layers.7.", 4)])
def test_tensors_that_match_no_layer_are_refused(base: Path, old: str, new: str, lost: int) -> None:
    adapter, _ = adapter_for(base, lambda name: name.replace(old, new))
    with pytest.raises(ModelError, match=f"{lost} of the adapter's 8 tensors match no layer"):
        load(Checkpoint(base, (adapter,)), "cpu", "float32")
    with pytest.raises(EngineUnfit, match=f"vLLM would ignore the adapter's tensors for {lost // 2} of 4 layers"):
        VllmEngine(adapter, SamplingSettings(), 10)


def test_rotary_frequencies_stay_in_float32(base: Path) -> None:
    model = load(Checkpoint(base, (adapter_for(base)[0],)), "cpu", "bfloat16")
    assert (model.dtype, model.model.rotary_emb.inv_freq.dtype) == (torch.bfloat16, torch.float32)
