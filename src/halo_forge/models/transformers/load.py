"""Load a model's tokenizer and weights from a directory, and choose the device and the data type.

A model that also takes images is given only text. Code that comes with a model (``trust_remote_code``) is never run.

Quantised weights (FP8, GPTQ, AWQ, bitsandbytes, …) have separate scales, so they cannot simply be cast. They either
stay packed, or are unpacked by transformers.
"""

from __future__ import annotations

import json
import logging
import os
from importlib.util import find_spec
from pathlib import Path
from typing import Any

import tokenizers
import torch
import transformers

from halo_forge.errors import ModelError, pip_install
from halo_forge.models.base import Placement, SamplingSettings
from halo_forge.models.hardware.gpu import STRIX_HALO, machine_gpu
from halo_forge.models.hardware.gpu_advice import triton_advice
from halo_forge.models.hardware.gpu_memory import free_gpu_memory
from halo_forge.models.prompts.prompt_tokenizer import PromptTokenizer
from halo_forge.models.transformers import adapters
from halo_forge.models.transformers.describe import (
    OWN_CODE_ONLY,
    as_model_error,
    config_value,
    describe,
    empty_model,
    model_class,
    read_config,
    stays_packed,
)
from halo_forge.models.weights.description import BITSANDBYTES, ModelDescription
from halo_forge.models.weights.directories import Checkpoint, has_vocabulary, weight_files

_MXFP4 = "mxfp4"
_TOKENIZER_FILE = "tokenizer.json"
_TEKKEN_FILE = "tekken.json"  # Mistral's own tokenizer
_MAX_MEMORY_FRACTION = 0.5  # on a CPU, float32 is used if the weights fit into this fraction of the memory


def read_prompt_tokenizer(weights: Checkpoint, settings: SamplingSettings, path: Path) -> PromptTokenizer:
    """The tokenizer for prompts and answers. `path` names the model in error messages."""
    return PromptTokenizer(read_tokenizer(weights), read_eos_ids(weights), settings, str(path), weights)


def read_tokenizer(weights: Checkpoint) -> Any:
    """The model's tokenizer, with corrections where transformers' own classes do not follow its files."""
    directory = weights.tokenizer
    if not has_vocabulary(directory):  # transformers would make an empty tokenizer for some families
        raise ModelError(f"{directory} has no tokenizer; copy its files from the model that this one was trained from")
    with as_model_error(directory):
        tokenizer = transformers.AutoTokenizer.from_pretrained(directory, **OWN_CODE_ONLY)
        keeps_spaces = "a b" in tokenizer.decode(tokenizer("a b")["input_ids"], skip_special_tokens=True)
        if not keeps_spaces and os.path.isfile(directory / _TOKENIZER_FILE):  # DeepSeek-Coder names Llama's class
            tokenizer = transformers.PreTrainedTokenizerFast.from_pretrained(directory, **OWN_CODE_ONLY)
        if _asks_for_bos(directory) and tokenizer("a")["input_ids"][:1] != [tokenizer.bos_token_id]:
            tokenizer.add_bos_token = True
    if not tokenizer.chat_template and os.path.isfile(directory / _TEKKEN_FILE) and find_spec("mistral_common") is None:
        # transformers would load another tokenizer file, and the model would be mistaken for a base model
        raise ModelError(f"{directory} has Mistral's own tokenizer; run: {pip_install('mistral-common')}")
    if type(tokenizer) is transformers.GPT2Tokenizer and os.path.isfile(directory / _TOKENIZER_FILE):
        # This class splits every text like GPT-2, whatever the file says. SmolLM2 needs one token per digit.
        with as_model_error(directory):
            original = tokenizers.Tokenizer.from_file(str(directory / _TOKENIZER_FILE))
        tokenizer.backend_tokenizer.pre_tokenizer = original.pre_tokenizer
    return tokenizer


def _asks_for_bos(directory: Path) -> bool:
    """Whether the tokenizer's configuration has ``add_bos_token``, which llama.cpp follows and transformers drops."""
    file = directory / "tokenizer_config.json"
    return file.is_file() and json.loads(file.read_bytes()).get("add_bos_token") is True


def read_eos_ids(weights: Checkpoint) -> set[int]:
    """The EOS token ids, from ``generation_config.json`` if the file exists, or else from the configuration."""
    with as_model_error(weights.base):
        if os.path.isfile(weights.base / "generation_config.json"):
            ids = transformers.GenerationConfig.from_pretrained(weights.base, local_files_only=True).eos_token_id
        else:
            ids = config_value(read_config(weights), "eos_token_id")
    return {int(i) for i in (ids if isinstance(ids, list) else [ids]) if i is not None}


def choose_device() -> str:
    """``cuda`` if there is a GPU, or else ``cpu``. Torch uses the name ``cuda`` for ROCm too."""
    if not torch.cuda.is_available():
        return "cpu"
    if (advice := triton_advice()) is not None:
        logging.getLogger(__name__).warning("the model may fail to run: %s", advice)
    if (gpu := machine_gpu()) is not None and gpu.target == STRIX_HALO:
        # Up to torch 2.9, attention would otherwise need memory quadratic in the sequence length.
        os.environ.setdefault("TORCH_ROCM_AOTRITON_ENABLE_EXPERIMENTAL", "1")
    return "cuda"


def has_fast_bfloat16(device: str) -> bool:
    if device == "cpu":
        capabilities = getattr(torch.cpu, "get_capabilities", None)  # missing in older versions of torch
        return capabilities is not None and bool(capabilities().get("avx512_bf16", False))
    return bool(torch.cuda.is_bf16_supported(including_emulation=False))


def placement_on(device: str) -> Placement:
    """The `Placement` of a model that is on one device of torch as a whole."""
    return Placement() if device == "cpu" else Placement(f"{device} ({torch.cuda.get_device_properties(0).name})")


def cpu_dtype(model: ModelDescription) -> str:
    """float32, in which greedy decoding was verified, if that takes at most half of the memory, or else bfloat16."""
    return "float32" if _fits_main_memory(model.unpacked.bytes_in("float32")) else "bfloat16"


def _fits_main_memory(size: int) -> bool:
    return size <= _MAX_MEMORY_FRACTION * usable_memory("cpu")


def takes_images(config: Any) -> bool:
    """Whether the model has vision layers besides its language model."""
    return getattr(config, "vision_config", None) is not None


def usable_memory(device: str) -> int:
    """The bytes of memory by which a KV cache is sized: a GPU's free memory, or the machine's total memory."""
    if device == "cuda":
        return free_gpu_memory()
    return os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES")


def as_sampled(weights: Checkpoint, model: ModelDescription, device: str, *, merges: bool = False) -> ModelDescription:
    """The model as the engine ``transformers`` holds it. Raises `ModelError` if that engine can't load its format.

    If the result still has a format, the weights stay packed, with their adapter on top. `merges` forbids that.
    """
    if model.format is None:
        return model
    if weights.adapters and not model.can_unpack:
        raise ModelError(f"engine transformers can't apply an adapter to {model.format} weights; try [[--engine vllm]]")

    is_packed = stays_packed(weights, model.format, device)
    if weights.adapters:
        is_packed &= model.is_bitsandbytes and not merges and adapters.can_stay_unmerged(weights.adapters)
    if model.format == _MXFP4 and device == "cpu":  # packed experts need a kernel from the hub
        is_packed &= not _fits_main_memory(model.unpacked_bytes)
    return model if is_packed else model.unpacked


def load(
    weights: Checkpoint,
    device: str,
    dtype: str,
    *,
    keep_quantized: bool = False,
    in_4_bits: bool = False,
    scratch: Path | None = None,
) -> Any:
    """Load the model with its adapters.

    Quantised weights are unpacked to `dtype`, and adapters are merged; see `adapters.merged` for `scratch`. With
    `keep_quantized`, quantised weights stay packed, and their adapter stays on top; `as_sampled` says if that works.
    With `in_4_bits`, the linear layers are in 4 bits, as in QLoRA.
    """
    described, config, target_dtype = describe(weights), read_config(weights), getattr(torch, dtype)
    if in_4_bits:
        check_4_bits(described)

    is_packed = in_4_bits or (keep_quantized and described.format is not None)
    if described.format is not None and not is_packed:
        arguments = _unpacking_arguments(described, config)
    else:  # straight to the GPU, which may have more memory than the machine
        arguments = {"device_map": device} if is_packed or device != "cpu" else {}
    if in_4_bits:
        arguments |= _4_bit_arguments(described, config, dtype)
    if not (is_packed and described.format == _MXFP4):
        arguments["use_kernels"] = False  # transformers would download kernels for the device from the hub

    # Adapters are merged in the wider type, so that the weights are rounded only once.
    merges = bool(weights.adapters) and not is_packed
    loaded_dtype = torch.promote_types(getattr(torch, described.dtype), target_dtype) if merges else target_dtype
    with as_model_error(weights.path):
        model, loading_info = model_class(config).from_pretrained(
            weights.base, dtype=loaded_dtype, output_loading_info=True, **OWN_CODE_ONLY, **arguments
        )
        if not is_packed and getattr(model, "hf_quantizer", None) is not None:
            model = model.dequantize(model.dtype)
        for adapter in weights.adapters:
            adapted = adapters.with_adapter(model, adapter)
            model = adapters.merged(adapted, scratch=scratch) if merges else adapted.get_base_model()
        if in_4_bits and described.format is not None:  # transformers leaves the other tensors of such a base as stored
            model = cast(model, target_dtype)
        model = model.eval() if is_packed else cast(model, target_dtype).to(device).eval()
    if missing := sorted(loading_info["missing_keys"]):
        raise ModelError(
            f"{weights.base}: {len(missing)} tensors are missing ({missing[0]}, …); copy the directory again"
        )
    return model


def check_4_bits(model: ModelDescription) -> None:
    """Raise `ModelError` unless these weights are in 4 bits, or bitsandbytes can quantise them as they are loaded."""
    if model.why_not_4_bits is not None:
        raise ModelError(model.why_not_4_bits)
    if find_spec(BITSANDBYTES) is None:
        raise ModelError(f"[[--load-in-4bit]] needs {BITSANDBYTES}; run: {pip_install(BITSANDBYTES)}")


def cast(model: Any, dtype: Any) -> Any:
    """The model with its weights in `dtype`, as transformers would load it.

    Torch's own cast would also round what has to stay in float32: rotary frequencies, and the routers of some models.
    """
    float32_modules = {*(model._keep_in_fp32_modules_strict or ())} if dtype != torch.float32 else set()
    if dtype == torch.float16:
        float32_modules |= {*(model._keep_in_fp32_modules or ())}
    for name, weights in model.named_parameters():
        is_packed = hasattr(weights, "quant_state")  # bitsandbytes may store its bits in floats
        if weights.is_floating_point() and not is_packed and not any(part in name for part in float32_modules):
            weights.data = weights.data.to(dtype)
    model.config.dtype = dtype
    return model


def layer_names(weights: Checkpoint, config: Any) -> set[str]:
    """The names of a model's layers, both in its files and in the class that its configuration names."""
    with as_model_error(weights.base), torch.device("meta"):
        declared_class = getattr(transformers, (config.architectures or [""])[0], None)
        model = empty_model(weights, config) if declared_class is None else declared_class(config)
        tensor_names = adapters.tensor_shapes(weight_files(weights.base))
    return {*dict(model.named_modules()), *(name.rpartition(".")[0] for name in tensor_names)}


def _unpacking_arguments(model: ModelDescription, config: Any) -> dict[str, Any]:
    if not model.can_unpack:
        raise ModelError(str(model.why_untrainable))
    if not model.is_bitsandbytes:  # its weights are unpacked once they are loaded
        _change_quantization(config, dequantize=True)
    return {"config": config, "device_map": "cpu"}  # converting takes more memory than the weights


def _4_bit_arguments(model: ModelDescription, config: Any, dtype: str) -> dict[str, Any]:
    if model.format is not None:  # the publisher's type to compute in may be float16, in which gradients underflow
        _change_quantization(config, bnb_4bit_compute_dtype=dtype)
        return {"config": config}
    settings = transformers.BitsAndBytesConfig(
        load_in_4bit=True, bnb_4bit_quant_type="nf4", bnb_4bit_use_double_quant=True, bnb_4bit_compute_dtype=dtype
    )
    return {"quantization_config": settings}


def _change_quantization(config: Any, **changes: object) -> None:
    owner = config if getattr(config, "quantization_config", None) else config.get_text_config()
    owner.quantization_config = {**owner.quantization_config, **changes}
