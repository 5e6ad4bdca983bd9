"""Tiny models with random weights and the real architectures of current families, each with its real chat template.

They have SmolLM2's tokenizer, with the special tokens that their templates need. llama.cpp's converter takes no
other kind than their own for Gemma 4 and Qwen3.5, so Gemma 4 has a small one of its kind, and Qwen3.5 its real one.
"""

from __future__ import annotations

import copy
import string
from dataclasses import dataclass
from importlib.resources import files
from pathlib import Path
from typing import Any

import gguf
import torch
import transformers

from support.models.vocabulary import qwen3_5_vocabulary

_DENSE = {
    "hidden_size": 64,
    "intermediate_size": 128,
    "num_attention_heads": 4,
    "num_key_value_heads": 2,
    "max_position_embeddings": 2048,
    "initializer_range": 0.08,
    "pad_token_id": 0,
    "bos_token_id": 1,
    "eos_token_id": 2,
}
_PLAIN = _DENSE | {"num_hidden_layers": 4}
_TEXT = _PLAIN | {"head_dim": 32}
_WINDOWS = {"sliding_window": 8, "layer_types": ["sliding_attention", "full_attention"] * 2}
_ROUTING = {"num_experts_per_tok": 2, "moe_intermediate_size": 32}
_QWEN_EXPERTS = _ROUTING | {"num_experts": 8}
_SHARED_EXPERT = {"shared_expert_intermediate_size": 32}
_DEEPSEEK_EXPERTS = _ROUTING | {"n_routed_experts": 8, "n_shared_experts": 1, "first_k_dense_replace": 1}
_LATENT_ATTENTION = {
    "num_key_value_heads": 4,
    "kv_lora_rank": 32,
    "qk_rope_head_dim": 16,
    "qk_nope_head_dim": 32,
    "v_head_dim": 32,
    "n_group": 1,
    "topk_group": 1,
}
_LINEAR_ATTENTION = {
    "linear_key_head_dim": 32,
    "linear_value_head_dim": 32,
    "linear_num_key_heads": 2,
    "linear_num_value_heads": 4,
}
_QWEN3_5 = (
    _TEXT
    | _LINEAR_ATTENTION
    | {
        "full_attention_interval": 4,
        "mtp_num_hidden_layers": 1,
        "rope_parameters": {
            "rope_type": "default",
            "rope_theta": 1e7,
            "partial_rotary_factor": 0.25,
            "mrope_section": [2, 1, 1],
            "mrope_interleaved": True,
        },
    }
)
_GEMMA4 = _TEXT | _WINDOWS | {"global_head_dim": 64, "final_logit_softcapping": 30.0}
_GEMMA4_EDGE = {"num_kv_shared_layers": 2, "hidden_size_per_layer_input": 16}
_GEMMA4_EXPERTS = {
    "enable_moe_block": True,
    "num_experts": 8,
    "top_k_experts": 2,
    "moe_intermediate_size": 32,
    "num_global_key_value_heads": 1,
    "attention_k_eq_v": True,
    "hidden_size_per_layer_input": 0,
    "use_bidirectional_attention": "vision",
}
_MAMBA = {
    "layers_block_type": ["mamba", "moe", "attention", "moe"],
    "head_dim": 32,
    "ssm_state_size": 16,
    "mamba_num_heads": 8,
    "mamba_head_dim": 16,
    "n_groups": 1,
    "moe_intermediate_size": 32,
    "moe_shared_expert_intermediate_size": 32,
}
_GRANITE_MAMBA = {
    "layer_types": ["mamba", "attention"] * 2,
    "mamba_n_heads": 8,
    "mamba_d_state": 16,
    "mamba_chunk_size": 16,
    "num_local_experts": 0,
    "num_experts_per_tok": 0,
    "shared_intermediate_size": 128,
}
_GLM_PREDICTION = {"num_nextn_predict_layers": 1}

_VISION = {"hidden_size": 32, "intermediate_size": 32, "num_hidden_layers": 1, "num_attention_heads": 2}
_PATCHES = {"image_size": 28, "patch_size": 14}
_GEMMA4_VISION = _VISION | {"num_key_value_heads": 2, "head_dim": 16, "position_embedding_size": 16}
_QWEN_VISION = {
    "depth": 1,
    "hidden_size": 32,
    "intermediate_size": 32,
    "num_heads": 2,
    "out_hidden_size": 64,
    "num_position_embeddings": 16,
}

_THINK = "<think> </think>"
_UP_TO_A_MULTIPLE_OF_8 = " ".join(f"<unused{number}>" for number in range(6))  # as the converter expects of Nemotron
_GEMMA4_TOKENS = "<|turn> <turn|> <|channel> <channel|> <|think|>"
_GLM_TOKENS = f"{_THINK} [gMASK] <sop> <|user|> <|assistant|> <|system|> <|observation|>"


@dataclass(frozen=True)
class Family:
    """The configuration of a tiny model, the name of its template in TRL, and that template's special tokens."""

    model_type: str
    settings: dict[str, Any]
    template: str
    tokens: str = ""


def _with_images(text: dict[str, Any], vision: dict[str, Any], **others: Any) -> dict[str, Any]:
    return {"text_config": text, "vision_config": vision, **others}


FAMILIES = {
    "Qwen2.5": Family("qwen2", _PLAIN, "qwen2_5"),
    "Olmo 3": Family("olmo3", _PLAIN | _WINDOWS, "olmo3_instruct_v3"),
    "Qwen3-Coder": Family("qwen3_moe", _TEXT | _QWEN_EXPERTS, "qwen3_coder"),
    "GLM-4.5": Family("glm4_moe", _TEXT | _DEEPSEEK_EXPERTS | _GLM_PREDICTION, "glm4moe", _GLM_TOKENS),
    "GLM-4.7-Flash": Family(
        "glm4_moe_lite",
        _PLAIN | _DEEPSEEK_EXPERTS | _LATENT_ATTENTION | _GLM_PREDICTION | {"q_lora_rank": 32},
        "glm4_7",
        _GLM_TOKENS,
    ),
    "DeepSeek-V2": Family(
        "deepseek_v2", _PLAIN | _DEEPSEEK_EXPERTS | _LATENT_ATTENTION | {"q_lora_rank": 32}, "smollm2"
    ),
    "gpt-oss": Family(
        "gpt_oss",
        _TEXT | _WINDOWS | {"num_local_experts": 8, "num_experts_per_tok": 2},
        "gptoss",
        "<|start|> <|end|> <|message|> <|channel|> <|return|> <|call|>",
    ),
    "Qwen3-Coder-Next": Family(
        "qwen3_next", _TEXT | _QWEN_EXPERTS | _SHARED_EXPERT | _LINEAR_ATTENTION, "qwen3_coder_next"
    ),
    "Qwen3.5": Family("qwen3_5", _with_images(_QWEN3_5, _QWEN_VISION), "qwen3_5_nothink", _THINK),
    "Qwen3.5 with experts": Family(
        "qwen3_5_moe", _with_images(_QWEN3_5 | _QWEN_EXPERTS | _SHARED_EXPERT, _QWEN_VISION), "qwen3_6", _THINK
    ),
    "Devstral 2": Family(
        "mistral3",
        _with_images(
            _TEXT | {"model_type": "ministral3"},
            _VISION | _PATCHES | {"model_type": "pixtral", "head_dim": 16},
            tie_word_embeddings=False,
        ),
        "mistral_medium_3_5",
        "[INST] [/INST]",
    ),
    "Gemma 3": Family(
        "gemma3",
        _with_images(_TEXT | _WINDOWS, _VISION | _PATCHES, mm_tokens_per_image=4),
        "gemma3",
        "<start_of_turn> <end_of_turn>",
    ),
    "Gemma 4 E": Family("gemma4", _with_images(_GEMMA4 | _GEMMA4_EDGE, _GEMMA4_VISION), "gemma4", _GEMMA4_TOKENS),
    "Gemma 4 with experts": Family(
        "gemma4", _with_images(_GEMMA4 | _GEMMA4_EXPERTS, _GEMMA4_VISION), "gemma4_v2", _GEMMA4_TOKENS
    ),
    "Nemotron 3": Family("nemotron_h", _DENSE | _MAMBA, "nemotron_3_nano", f"{_THINK} {_UP_TO_A_MULTIPLE_OF_8}"),
    "Granite 4 H": Family("granitemoehybrid", _PLAIN | _GRANITE_MAMBA, "smollm2"),
    "LFM2": Family("lfm2", _PLAIN | {"layer_types": ["conv", "full_attention"] * 2}, "smollm2"),
}


def write_family(name: str, tokenizer_from: Path, place: Path) -> Path:
    """Save a family's tiny model in bfloat16, as real ones are published."""
    family = FAMILIES[name]
    tokenizer = _tokenizer(family.model_type, tokenizer_from)
    tokenizer.add_tokens(family.tokens.split(), special_tokens=True)
    tokenizer.chat_template = (files("trl") / "chat_templates" / f"{family.template}.jinja").read_text()
    tokenizer.save_pretrained(place)

    config = transformers.AutoConfig.for_model(family.model_type, **copy.deepcopy(family.settings))
    text = config.get_text_config()
    text.vocab_size, text.eos_token_id = len(tokenizer), tokenizer.eos_token_id
    if hasattr(text, "vocab_size_per_layer_input"):
        text.vocab_size_per_layer_input = len(tokenizer)
    takes_images = "vision_config" in family.settings
    torch.manual_seed(0)
    auto = transformers.AutoModelForImageTextToText if takes_images else transformers.AutoModelForCausalLM
    auto.from_config(config).to(torch.bfloat16).save_pretrained(place)
    if takes_images:
        (place / "preprocessor_config.json").write_text("{}")
    return place


def _tokenizer(model_type: str, smollm2: Path) -> Any:
    if model_type == "gemma4":
        return _gemma_tokenizer()
    if model_type.startswith("qwen3_5"):
        return _qwen3_5_tokenizer()
    file = str(smollm2 / "tokenizer.json")
    return transformers.PreTrainedTokenizerFast(tokenizer_file=file, eos_token="<|im_end|>", bos_token="<|im_start|>")


def _gemma_tokenizer() -> Any:
    """A token for each letter, and bytes for all other characters."""
    pieces = ["<pad>", "<eos>", "<bos>", "<unk>", "<mask>", *(f"<0x{byte:02X}>" for byte in range(256))]
    pieces += ["\u2581", "\n", *string.ascii_letters, "in"]
    return transformers.GemmaTokenizer({piece: number for number, piece in enumerate(pieces)}, [("i", "n")])


def _qwen3_5_tokenizer() -> Any:
    """From the vocabulary with which llama.cpp tests its own tokenizer."""
    fields = gguf.GGUFReader(qwen3_5_vocabulary()).fields
    tokens, merges = (fields[f"tokenizer.ggml.{name}"].contents() for name in ("tokens", "merges"))
    vocabulary = {token: number for number, token in enumerate(tokens)}
    return transformers.Qwen3_5Tokenizer(
        vocabulary, [tuple(pair.split(" ")) for pair in merges], eos_token="<|im_end|>", bos_token="<|im_start|>"
    )
