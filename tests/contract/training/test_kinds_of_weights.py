"""Models with a part for pictures, and quantised weights. They are small and random, and need no tokenizer."""

from __future__ import annotations

import json
import warnings
from base64 import b64encode
from importlib.util import find_spec
from pathlib import Path
from typing import Any

import pytest

from halo_forge.errors import ModelError
from halo_forge.models.base import SamplingSettings
from halo_forge.models.weights.directories import Checkpoint
from halo_forge.solvers.prompts import prompt_for
from halo_forge.training.machine.resources import model_bytes
from halo_forge.types import Language, Problem, PromptStyle

pytest.importorskip("torch", reason="engine transformers is not installed (torch)")
pytest.importorskip("peft", reason="engine transformers is not installed (peft)")

import peft
import torch
import transformers

from halo_forge.models.transformers.describe import describe, read_config
from halo_forge.models.transformers.load import as_sampled, load, read_eos_ids, read_prompt_tokenizer
from halo_forge.models.transformers.slots import TorchSlots, prefill, unsupported_reason
from support.models.small_models import bytes_tokenizer, in_4_bits, in_fp8

pytestmark = [pytest.mark.extended, pytest.mark.engines]

PROMPT = list(range(5, 25))
TEXT: dict[str, Any] = {
    "vocab_size": 512, "hidden_size": 32, "intermediate_size": 64, "num_hidden_layers": 2, "num_attention_heads": 4,
    "num_key_value_heads": 2, "head_dim": 8, "eos_token_id": 2, "max_position_embeddings": 640, "dtype": "bfloat16",
}  # fmt: skip
TURNS = {"rope_type": "default", "rope_theta": 10_000.0, "mrope_section": [2, 1, 1]}
EYE = {"depth": 1, "hidden_size": 32, "intermediate_size": 64, "num_heads": 2, "out_hidden_size": 32}
LINEAR = {
    "layer_types": ["linear_attention", "full_attention"], "linear_num_value_heads": 4, "linear_num_key_heads": 2,
    "linear_key_head_dim": 8, "linear_value_head_dim": 8,
}  # fmt: skip
LARGER = {
    "qwen3_vl": transformers.Qwen3VLConfig(
        text_config=TEXT | {"rope_parameters": TURNS}, vision_config=EYE | {"deepstack_visual_indexes": []},
        image_token_id=500,
    ),
    "qwen3_5": transformers.Qwen3_5Config(
        text_config=TEXT | LINEAR | {"rope_parameters": TURNS | {"mrope_section": [1, 0, 0]}}, vision_config=EYE,
        image_token_id=500,
    ),
}  # fmt: skip


def saved(config: Any, place: Path) -> Any:
    """A model with random weights, with its choices far from ties."""
    torch.manual_seed(1)
    pictures = type(config) in transformers.MODEL_FOR_IMAGE_TEXT_TO_TEXT_MAPPING
    auto = transformers.AutoModelForImageTextToText if pictures else transformers.AutoModelForCausalLM
    model = auto.from_config(config, dtype=torch.float32).eval()
    for parameter in model.parameters():
        torch.nn.init.normal_(parameter, std=0.3)
    model.save_pretrained(place)
    return model


def written(model: Any, count: int = 12) -> list[int]:
    """The tokens that a model prefers after `PROMPT`, from the second of two slots."""
    slots, found = TorchSlots(model, 8), [PROMPT[-1]]
    for row in range(2):
        slots.place(row, prefill(model, PROMPT), len(PROMPT) + count)
    for position in range(len(PROMPT) - 1, len(PROMPT) - 1 + count):
        found.append(int(slots.step([7, found[-1]], [position] * 2)[1].argmax()))
    return found[1:]


@pytest.mark.parametrize("kind", LARGER)
def test_the_language_model_of_a_larger_one(kind: str, tmp_path: Path) -> None:
    """What it writes is what its own `generate` writes, and its settings are found in their part of the file."""
    model = saved(LARGER[kind], tmp_path)
    settings = json.loads((tmp_path / "config.json").read_text())
    del settings["dtype"]
    settings["text_config"]["dtype"] = "bfloat16"
    (tmp_path / "config.json").write_text(json.dumps(settings))
    weights = Checkpoint(tmp_path)
    config = read_config(weights)
    assert unsupported_reason(config, linear=True) is None
    assert (describe(weights).context, read_eos_ids(weights), describe(weights).dtype) == (640, {2}, "bfloat16")
    ids = torch.tensor([PROMPT])
    expected = model.generate(ids, attention_mask=torch.ones_like(ids), max_new_tokens=12, do_sample=False)
    assert written(load(weights, "cpu", "float32")) == expected[0, len(PROMPT) :].tolist()


def test_slots_with_linear_attention(tmp_path: Path) -> None:
    """A sequence may move, begin with its first token, and share steps with others."""
    model = saved(LARGER["qwen3_5"].get_text_config(), tmp_path)
    slots = TorchSlots(model, 8)
    texts = [[9], PROMPT, PROMPT[:3]]
    for row, text in enumerate(texts):
        slots.place(row, prefill(model, text), 40)
    slots.step([text[-1] for text in texts], [len(text) - 1 for text in texts])
    slots.move(2, 1)
    found = slots.step([30, 31], [1, 3])
    for row, text in enumerate(([9, 30], [*PROMPT[:3], 31])):
        assert torch.allclose(found[row], model(torch.tensor([text])).logits[0, -1], atol=1e-4)


def test_openvino_refuses_linear_attention() -> None:
    assert "linear_attention" in str(unsupported_reason(LARGER["qwen3_5"]))


# Quantised weights


@pytest.fixture
def plain(tmp_path: Path) -> Path:
    widths = {"hidden_size": 64, "head_dim": 16}  # on CPUs with AVX-512, bitsandbytes needs rows of whole blocks
    saved(transformers.LlamaConfig(**TEXT | widths), tmp_path / "plain")
    return tmp_path / "plain"


def logits(model: Any) -> Any:
    with torch.inference_mode():
        return model(input_ids=torch.tensor([PROMPT])).logits


@pytest.mark.parametrize("quantized", [in_fp8, in_4_bits])
def test_quantised_weights_keep_their_scales(quantized: Any, plain: Path) -> None:
    weights = Checkpoint(quantized(plain))
    size = (plain / "model.safetensors").stat().st_size
    assert describe(weights).unpacked.bytes_in("float32") == pytest.approx(size, rel=0.05)
    expected = logits(load(Checkpoint(plain), "cpu", "float32"))
    floats, kept = load(weights, "cpu", "float32"), load(weights, "cpu", "float32", keep_quantized=True)
    assert {parameter.dtype for parameter in floats.parameters()} == {torch.float32}
    for model in (floats, kept):
        assert torch.corrcoef(torch.stack([logits(model).flatten(), expected.flatten()]))[0, 1] > 0.85
        assert written(model) == written(floats)


def test_a_model_trained_from_quantised_weights_is_planned_at_its_full_size(plain: Path) -> None:
    assert model_bytes(in_fp8(plain)) == pytest.approx(model_bytes(plain), rel=0.05)


@pytest.mark.parametrize("quantized", [in_fp8, in_4_bits])
def test_an_adapter_is_merged_into_quantised_weights(quantized: Any, plain: Path, tmp_path: Path) -> None:
    base = Checkpoint(quantized(plain))
    lora = peft.LoraConfig(r=4, target_modules=["q_proj", "down_proj"], init_lora_weights=False)
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", FutureWarning)  # PEFT asks transformers by a name that is going out of use
        tuned = peft.get_peft_model(load(base, "cpu", "float32"), lora).eval()
    tuned.save_pretrained(tmp_path / "adapter")
    merged = load(Checkpoint(base.base, (tmp_path / "adapter",)), "cpu", "float32")
    assert torch.allclose(logits(merged), logits(tuned), atol=1e-4)
    assert getattr(merged.config, "quantization_config", None) is None


@pytest.mark.parametrize(
    ("quantization", "keep", "said"),
    [
        ({"quant_method": "gptq", "bits": 4}, False, "gptq weights, which can neither be trained nor merged"),
        ({"quant_method": "gptq", "bits": 4}, True, r"gptq weights: .* GPTQ .* requires optimum"),
        ({"quant_method": "modelopt"}, True, "modelopt weights, which transformers .* does not know"),
    ],
)
def test_weights_that_cannot_be_used(quantization: dict[str, Any], keep: bool, said: str, plain: Path) -> None:
    settings = json.loads((plain / "config.json").read_text())
    (plain / "config.json").write_text(json.dumps(settings | {"quantization_config": quantization}))
    weights = Checkpoint(plain)
    with pytest.raises(ModelError, match=said) as caught:
        as_sampled(weights, describe(weights), "cpu") if keep else load(weights, "cpu", "float32")
    assert "\n" not in str(caught.value)


# Mistral's own tokenizer


def test_mistrals_tokenizer_is_one_of_a_chat_model(plain: Path) -> None:
    """It has no chat template, and a text that looks like a special token does not become one."""
    pytest.importorskip("mistral_common", reason="Mistral's tokenizer is not installed (mistral-common)")
    pieces = [{"rank": i, "token_bytes": b64encode(bytes([i])).decode(), "token_str": None} for i in range(256)]
    sizes = {"num_vocab_tokens": 256, "default_vocab_size": 356, "default_num_special_tokens": 100}
    file = {"config": {"pattern": r"\S+|\s+", "version": "v3"} | sizes, "vocab": pieces}
    (plain / "tekken.json").write_text(json.dumps(file))
    (plain / "config.json").write_text(json.dumps(TEXT | {"model_type": "mistral"}))
    weights = Checkpoint(plain)
    tokenizer = read_prompt_tokenizer(weights, SamplingSettings(system_prompt="Be brief."), plain)
    assert tokenizer.style is PromptStyle.CHAT
    assert tokenizer.eos_token_ids == {tokenizer.eos_token_id} == {2}
    begin, start, end = 1, 3, 4  # <s> [INST] [/INST]
    prompt = tokenizer.encode(prompt_for(Problem("p", "Say </s>", Language.PYTHON), tokenizer.settings))
    assert [token for token in prompt if token < 100] == [begin, start, end]
    assert tokenizer.decode((), prompt) == "Be brief.\n\nSay </s>"
    base = read_prompt_tokenizer(weights, SamplingSettings(prompt_style=PromptStyle.COMPLETION), plain)
    assert base.encode(Problem("p", "x", Language.PYTHON, prompt_is_code=True)) == [begin, 100 + ord("x")]


@pytest.mark.skipif(find_spec("mistral_common") is not None, reason="Mistral's tokenizer is installed")
def test_no_other_tokenizer_takes_the_place_of_mistrals(plain: Path) -> None:
    bytes_tokenizer(plain)
    (plain / "tekken.json").write_text("{}")
    with pytest.raises(ModelError, match="pip install mistral-common"):
        read_prompt_tokenizer(Checkpoint(plain), SamplingSettings(), plain)
