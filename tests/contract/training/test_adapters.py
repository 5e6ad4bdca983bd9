"""Another trainer's checkpoint gets its prompt and computes what it did in its training, or is refused."""

from __future__ import annotations

import json
import threading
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
from halo_forge.models.messages import Message, Prompt, Request
from halo_forge.models.transformers.engine import TransformersEngine
from halo_forge.models.transformers.load import load, read_prompt_tokenizer, read_tokenizer
from halo_forge.models.vllm.engine import VllmEngine
from halo_forge.models.weights.adapter_caveats import adapter_caveats
from halo_forge.models.weights.directories import Checkpoint
from support.models.small_models import bytes_tokenizer, small_model

pytestmark = [pytest.mark.extended, pytest.mark.engines, pytest.mark.filterwarnings("ignore")]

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


def change(file: Path, changed: Callable[[str, Any], Any]) -> None:
    """Rewrite the tensors of a file. ``None`` removes one."""
    tensors = {name: changed(name, tensor.clone()) for name, tensor in load_file(file).items()}
    save_file({name: tensor for name, tensor in tensors.items() if tensor is not None}, file)


def test_an_adapter_that_stores_only_the_rows_of_its_added_tokens(small_directory: Path, tmp_path: Path) -> None:
    small_model("llama", small_directory, base := tmp_path / "base", tie_word_embeddings=True)
    model = transformers.AutoModelForCausalLM.from_pretrained(base)
    added = model.config.vocab_size
    model.resize_token_embeddings(added + 1, mean_resizing=False)
    adapted = peft.get_peft_model(model, peft.LoraConfig(target_modules=["q_proj"], trainable_token_indices=[added]))
    adapted.eval().save_pretrained(adapter := tmp_path / "adapter", save_embedding_layers=False)

    merged = load(Checkpoint(base, (adapter,)), "cpu", "float32")
    torch.testing.assert_close(merged(TOKENS).logits, adapted(TOKENS).logits, atol=1e-4, rtol=1e-4)


@pytest.mark.parametrize("is_tied", [False, True])
@pytest.mark.parametrize(
    "settings", [{"modules_to_save": ["embed_tokens", "lm_head"]}, {"trainable_token_indices": [5]}], ids=str
)
def test_an_adapter_with_added_tokens(small_directory: Path, tmp_path: Path, settings: Any, is_tied: bool) -> None:
    small_model("llama", small_directory, base := tmp_path / "base", tie_word_embeddings=is_tied)
    model = transformers.AutoModelForCausalLM.from_pretrained(base)
    model.resize_token_embeddings(model.config.vocab_size + 2, mean_resizing=False)
    adapted = peft.get_peft_model(model, peft.LoraConfig(target_modules=["q_proj"], **settings)).eval()
    for weights in adapted.parameters():
        if weights.requires_grad:
            weights.data.normal_(0, 0.2)
    adapted.save_pretrained(adapter := tmp_path / "adapter")

    merged = load(Checkpoint(base, (adapter,)), "cpu", "float32")
    torch.testing.assert_close(merged(TOKENS).logits, adapted(TOKENS).logits, atol=1e-4, rtol=1e-4)
    with pytest.raises(EngineUnfit, match="vLLM would ignore the adapter's own weights"):
        VllmEngine(adapter, SamplingSettings(), 10)


def test_an_incomplete_adapter_is_refused(base: Path) -> None:
    adapter, _ = adapter_for(base)
    change(adapter / "adapter_model.safetensors", lambda name, tensor: None if ".layers.1." in name else tensor)
    with pytest.raises(ModelError, match="incomplete: it lacks 4 tensors"):
        load(Checkpoint(base, (adapter,)), "cpu", "float32")
    with pytest.raises(EngineUnfit, match=r"lacks the tensors of model\.layers\.1\."):
        VllmEngine(adapter, SamplingSettings(), 10)


def test_an_untrained_adapter_is_pointed_out(base: Path) -> None:
    adapter, _ = adapter_for(base)
    assert not list(adapter_caveats(Checkpoint(base, (adapter,))))
    change(adapter / "adapter_model.safetensors", lambda name, tensor: tensor.zero_() if "lora_B" in name else tensor)
    (caveat,) = adapter_caveats(Checkpoint(base, (adapter,)))
    assert "changes nothing" in caveat.what


def test_vllm_is_told_of_an_adapter_on_fused_experts(small_directory: Path, tmp_path: Path) -> None:
    sizes = {"hidden_size": 16, "moe_intermediate_size": 8, "num_attention_heads": 2, "num_key_value_heads": 2}
    config = transformers.Qwen3MoeConfig(vocab_size=8, num_hidden_layers=1, num_experts=8, **sizes)
    transformers.Qwen3MoeForCausalLM(config).save_pretrained(base := tmp_path / "base")
    bytes_tokenizer(base)
    experts = peft.LoraConfig(target_modules=[], target_parameters=["experts.gate_up_proj", "experts.down_proj"])
    peft.get_peft_model(transformers.AutoModelForCausalLM.from_pretrained(base), experts).save_pretrained(
        tmp_path / "a"
    )
    assert VllmEngine(tmp_path / "a", SamplingSettings(), 10)._arguments["enable_mixed_moe_lora_format"]


def test_a_diverged_checkpoint_stops_the_run(base: Path) -> None:
    change(base / "model.safetensors", lambda name, tensor: tensor * torch.nan if "up_proj" in name else tensor)
    engine = TransformersEngine(base, SamplingSettings(temperature=0), 10)
    with pytest.raises(ModelError, match=f"{base} computes logits that are NaN"):
        list(engine.reply([Request(Prompt("p", (Message("user", "?"),), "x"))], threading.Event()))


def with_settings(file: Path, **settings: Any) -> None:
    file.write_text(json.dumps(json.loads(file.read_text()) | settings))


def test_a_tokenizer_that_is_missing_or_loses_text_is_refused(base: Path) -> None:
    with_settings(base / "tokenizer_config.json", tokenizer_class="PreTrainedTokenizerFast")
    with_settings(base / "tokenizer.json", normalizer={"type": "Replace", "pattern": {"String": "\n"}, "content": ""})
    with pytest.raises(ModelError, match="turns the prompt"):
        read_prompt_tokenizer(Checkpoint(base), SamplingSettings(), base)
    (base / "tokenizer.json").unlink()
    with pytest.raises(ModelError, match="has no tokenizer"):
        read_tokenizer(Checkpoint(base))


def test_a_tokenizer_like_deepseek_coders_keeps_its_spaces_and_gets_bos(base: Path) -> None:
    with_settings(base / "tokenizer_config.json", tokenizer_class="LlamaTokenizerFast", add_bos_token=True)
    tokenizer = read_tokenizer(Checkpoint(base))
    assert tokenizer.decode(tokenizer("a b\n  c")["input_ids"]) == f"{tokenizer.bos_token}a b\n  c"


@pytest.mark.parametrize("appends_eos", [False, True])
def test_a_prompt_with_a_gap_keeps_its_special_last_token(base: Path, appends_eos: bool) -> None:
    tokenizer = transformers.AutoTokenizer.from_pretrained(base)
    tokenizer.add_tokens(["<fim_prefix>", "<fim_suffix>", "<fim_middle>"], special_tokens=True)
    tokenizer.add_eos_token = appends_eos
    tokenizer.save_pretrained(base)
    prompts = read_prompt_tokenizer(Checkpoint(base), SamplingSettings(fim_template="starcoder"), base)
    text = "<fim_prefix>a<fim_suffix>b<fim_middle>"
    assert prompts.text_of(prompts.encode_text(text)) == text
