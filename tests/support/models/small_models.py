"""Models with random weights, small enough to be made for a test, and what transformers itself says of them."""

from __future__ import annotations

import json
import math
import shutil
import threading
from pathlib import Path
from typing import Any

import tokenizers
import torch
import transformers
from safetensors.torch import load_file, save_file
from tokenizers.pre_tokenizers import ByteLevel

from halo_forge.models.base import GenerationRequest, Sampler, SamplingSettings
from halo_forge.types import Language, Problem, PromptStyle, Sample
from support.models.small_gguf import WORDS, Shares, first_merges, talkative

# Revision 1 holds nothing back from a prompt, so the model gets the same tokens as in `greedy`.
GREEDY = SamplingSettings(
    temperature=0.0, max_tokens=24, prompt_style=PromptStyle.COMPLETION, stop=("\0",), prompt_revision=1
)
SMALL: dict[str, Any] = {
    "vocab_size": 49152, "hidden_size": 32, "intermediate_size": 64, "num_hidden_layers": 4,
    "num_attention_heads": 4, "num_key_value_heads": 2, "head_dim": 8, "eos_token_id": 2, "bos_token_id": 1,
    "pad_token_id": 2,
}  # fmt: skip
MIXED = ["sliding_attention", "full_attention"] * 2
ARCHITECTURES = {
    "llama": transformers.LlamaConfig(**SMALL),
    "window": transformers.MistralConfig(**SMALL, sliding_window=8),
    "mixed": transformers.Qwen2Config(**SMALL, use_sliding_window=True, sliding_window=8, layer_types=MIXED),
    "gemma3": transformers.Gemma3TextConfig(**SMALL, sliding_window=8, layer_types=MIXED),
    "pictures too": transformers.Gemma3Config(
        text_config=SMALL | {"sliding_window": 8, "layer_types": MIXED},
        vision_config={"hidden_size": 32, "intermediate_size": 64, "num_hidden_layers": 1, "num_attention_heads": 2},
    ),
    "gpt2": transformers.GPT2Config(
        vocab_size=49152, n_embd=32, n_layer=2, n_head=4, eos_token_id=2, bos_token_id=1, pad_token_id=2
    ),
}
PROBLEMS = [
    Problem(f"p/{i}", "def f(x):\n    return x\n" * (i + 1), Language.CPP, prompt_is_code=True) for i in range(5)
]


def small_model(kind: str, tokenizer: Path, place: Path, **widths: int) -> Any:
    """A model with random weights and the words of a directory's tokenizer, saved as a user's would be."""
    config = ARCHITECTURES[kind]
    words = {"vocab_size": len(json.loads((tokenizer / "tokenizer.json").read_text())["model"]["vocab"])}
    settings = config.to_dict() | words | widths
    if settings.get("layer_types"):
        settings["layer_types"] = settings["layer_types"][: settings["num_hidden_layers"]]
    model = random_weights(type(config).from_dict(settings), place)
    for file in ("tokenizer.json", "tokenizer_config.json"):
        shutil.copy(tokenizer / file, place)
    return model


def short_tokenizer(source: Path, place: Path) -> None:
    """A directory's tokenizer with its first `WORDS` tokens, and its template."""
    for file in ("tokenizer_config.json", "chat_template.jinja", "generation_config.json"):
        shutil.copy(source / file, place)
    read = json.loads((source / "tokenizer.json").read_text())
    model = read["model"]
    model["vocab"] = {token: number for token, number in model["vocab"].items() if number < WORDS}
    model["merges"] = first_merges(model["vocab"].keys(), model["merges"])
    (place / "tokenizer.json").write_text(json.dumps(read))


def talkative_model(tokenizer: Path, place: Path, shares: Shares | None = None) -> None:
    """What `talkative_gguf` is, for transformers."""
    model = small_model("llama", tokenizer, place)
    words = json.loads((place / "tokenizer.json").read_text())["model"]["vocab"]
    embeddings, output = talkative(sorted(words, key=words.__getitem__), shares)
    with torch.no_grad():
        for name, weights in model.named_parameters():
            weights.fill_("norm" in name)
        model.model.embed_tokens.weight.copy_(torch.from_numpy(embeddings))
        model.lm_head.weight.copy_(torch.from_numpy(output))
    model.save_pretrained(place)


def random_weights(config: Any, place: Path) -> Any:
    """The same without a tokenizer."""
    torch.manual_seed(1)
    model = transformers.AutoModelForCausalLM.from_config(config, dtype=torch.float32)
    for parameter in model.parameters():
        torch.nn.init.normal_(parameter, std=0.3)  # so that its choices are far from ties
    model.save_pretrained(place)
    return model.eval()


def in_fp8(plain: Path) -> Path:
    """The same model with FP8 weights, each with a scale."""
    tensors = load_file(plain / "model.safetensors")
    for name in [name for name in tensors if "proj" in name]:
        scale = tensors[name].abs().max() / 448  # the largest number in FP8
        tensors[name] = (tensors[name] / scale).to(torch.float8_e4m3fn)
        tensors[f"{name}_scale_inv"] = scale.reshape(1, 1)
    quantized = {"quant_method": "fp8", "weight_block_size": [128, 128], "activation_scheme": "dynamic"}
    return _repacked(plain, "fp8", tensors, quantization_config=quantized)


def in_4_bits(plain: Path) -> Path:
    """The same model as bitsandbytes packs it."""
    place = plain.with_name("packed")
    packing = transformers.BitsAndBytesConfig(load_in_4bit=True, bnb_4bit_quant_type="nf4")
    transformers.AutoModelForCausalLM.from_pretrained(
        plain, quantization_config=packing, dtype=torch.float32
    ).save_pretrained(place)
    return place


def in_mxfp4(plain: Path) -> Path:
    """A gpt-oss as it is published: with packed experts, here random ones, and no data type in its configuration."""
    tensors = load_file(plain / "model.safetensors")
    for name in [name for name in tensors if name.endswith("_proj")]:
        experts, inputs, outputs = tensors.pop(name).shape
        tensors[f"{name}_blocks"] = torch.randint(256, (experts, outputs, inputs // 32, 16), dtype=torch.uint8)
        tensors[f"{name}_scales"] = torch.full((experts, outputs, inputs // 32), 121, dtype=torch.uint8)
    return _repacked(plain, "mxfp4", tensors, dtype=None, quantization_config={"quant_method": "mxfp4"})


def in_integers(plain: Path, method: str) -> Path:
    """A model with the tensors of ``awq`` or ``gptq``: eight random numbers in each integer, and groups of 32."""
    tensors = load_file(plain / "model.safetensors")
    for layer in [name.removesuffix(".weight") for name in tensors if "proj" in name]:
        outputs, inputs = tensors.pop(f"{layer}.weight").shape
        shape = (inputs, outputs // 8) if method == "awq" else (inputs // 8, outputs)
        tensors[f"{layer}.qweight"] = torch.randint(-(2**31), 2**31, shape, dtype=torch.int32)
        tensors[f"{layer}.qzeros"] = torch.full((inputs // 32, outputs // 8), 0x77777777, dtype=torch.int32)
        tensors[f"{layer}.scales"] = torch.full((inputs // 32, outputs), 0.01, dtype=torch.float16)
        if method == "gptq":
            tensors[f"{layer}.g_idx"] = torch.arange(inputs, dtype=torch.int32) // 32
    settings = {"quant_method": method, "bits": 4, "group_size": 32}
    return _repacked(plain, method, tensors, quantization_config=settings)


def _repacked(plain: Path, name: str, tensors: dict[str, Any], **keys: Any) -> Path:
    place = plain.with_name(name)
    place.mkdir()
    save_file(tensors, place / "model.safetensors", metadata={"format": "pt"})
    (place / "config.json").write_text(json.dumps(json.loads((plain / "config.json").read_text()) | keys))
    return place


def bytes_tokenizer(place: Path) -> None:
    """A tokenizer whose tokens are the 256 bytes and the end of a text."""
    alphabet = {letter: number for number, letter in enumerate(sorted(ByteLevel.alphabet()))}
    tokenizer = tokenizers.Tokenizer(tokenizers.models.BPE(alphabet, []))
    tokenizer.pre_tokenizer = ByteLevel(add_prefix_space=False)
    tokenizer.decoder = tokenizers.decoders.ByteLevel()
    transformers.PreTrainedTokenizerFast(tokenizer_object=tokenizer, eos_token="</s>").save_pretrained(place)


def talker(shares: dict[int, float], tokenizer: Path, place: Path, **widths: int) -> None:
    """A model that writes tokens with about these shares, whatever it has written so far; it can be trained."""
    model = small_model("llama", tokenizer, place, **widths)
    with torch.no_grad():
        model.model.embed_tokens.weight[:, 0] = 100.0  # drowns the rest, so that every state is nearly the same
        model.model.norm.weight.fill_(0.05)
        model.model.norm.weight[0] = 1.0
        first = model.config.hidden_size**0.5  # what is left of it behind the norm
        model.lm_head.weight[:, 0] = -20.0 / first
        for token, share in shares.items():
            model.lm_head.weight[token, 0] = math.log(share) / first
    model.save_pretrained(place)


def greedy(model: Any, path: Path, problem: Problem) -> list[int]:
    tokenizer = transformers.AutoTokenizer.from_pretrained(path)
    ids = tokenizer(problem.prompt, return_tensors="pt")["input_ids"]
    out = model.generate(ids, attention_mask=torch.ones_like(ids), max_new_tokens=GREEDY.max_tokens, do_sample=False)
    tokens: list[int] = out[0, ids.shape[1] :].tolist()
    return tokens


def samples_of(sampler: Sampler, count: int = 1) -> dict[tuple[str, int], Sample]:
    """So many of each of `PROBLEMS`."""
    requests = [GenerationRequest(problem, 0, count) for problem in PROBLEMS]
    return {sample.key: sample for sample in sampler.generate(requests, threading.Event())}


def assert_follows_generate(samples: dict[tuple[str, int], Sample], model: Any, place: Path) -> None:
    """Greedy samples are, token for token, what the model's own `generate` writes."""
    for problem in PROBLEMS:
        assert samples[problem.id, 0].token_ids == tuple(greedy(model, place, problem))
