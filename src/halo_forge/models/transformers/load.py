"""Load a model's configuration, tokenizer and weights from a directory, and choose the device and the data type.

A model that also takes images describes its language model in a part of its configuration (``text_config``). Only
text is given to it. Code that comes with a model (``trust_remote_code``) is never run.

Quantised weights (FP8, GPTQ, AWQ, bitsandbytes, …) are numbers with separate scales, so they cannot be cast. They are
loaded by transformers as they are, or converted to floating-point numbers.
"""

from __future__ import annotations

import logging
import os
from collections.abc import Iterator
from contextlib import contextmanager
from importlib.util import find_spec
from pathlib import Path
from typing import Any

import tokenizers
import torch
import transformers
from transformers.quantizers import AutoQuantizationConfig

from halo_forge.errors import ModelError, first_line, pip_install
from halo_forge.models import triton
from halo_forge.models.base import Placement, SamplingSettings
from halo_forge.models.directories import Checkpoint, weight_bytes, weight_files
from halo_forge.models.gpu import STRIX_HALO, machine_gpu
from halo_forge.models.prompt_tokenizer import PromptTokenizer
from halo_forge.models.transformers import adapters

_DEFAULT_CONTEXT = 4096  # if the configuration does not give one
_BITSANDBYTES = "bitsandbytes"
_TOKENIZER = "tokenizer.json"
_TEKKEN = "tekken.json"  # Mistral's own tokenizer
_MEMORY_SHARE = 0.5  # of the memory of a machine without a GPU, for weights in full precision


@contextmanager
def _errors_about(directory: Path) -> Iterator[None]:
    """Turn any error into a `ModelError`, because transformers may raise anything."""
    try:
        yield
    except ModelError:
        raise
    except Exception as error:
        raise ModelError(
            f"{directory} cannot be loaded by transformers {transformers.__version__}: {first_line(error)}"
        ) from error


def read_config(weights: Checkpoint) -> Any:
    with _errors_about(weights.base):
        return transformers.AutoConfig.from_pretrained(weights.base, local_files_only=True)


def read_prompt_tokenizer(weights: Checkpoint, settings: SamplingSettings, path: Path) -> PromptTokenizer:
    """The tokenizer for prompts and answers. `path` names the model in error messages."""
    return PromptTokenizer(read_tokenizer(weights), read_eos_ids(weights), settings, str(path), weights)


def tokenizer_directory(weights: Checkpoint) -> Path:
    """The directory of the tokenizer: the last adapter that has one, or else the base."""
    directories = [*reversed(weights.adapters), weights.base]
    files = ("tokenizer_config.json", _TEKKEN)
    return next((p for p in directories if any(os.path.isfile(p / file) for file in files)), weights.base)


def read_tokenizer(weights: Checkpoint) -> Any:
    directory = tokenizer_directory(weights)
    with _errors_about(directory):
        tokenizer = transformers.AutoTokenizer.from_pretrained(directory, local_files_only=True)
    if not tokenizer.chat_template and os.path.isfile(directory / _TEKKEN) and find_spec("mistral_common") is None:
        # transformers would load another tokenizer file, and the model would be mistaken for a base model
        raise ModelError(f"{directory} has Mistral's own tokenizer; run: {pip_install('mistral-common')}")
    if type(tokenizer) is transformers.GPT2Tokenizer and os.path.isfile(directory / _TOKENIZER):
        # This class splits every text like GPT-2, whatever the file says. SmolLM2 was trained on single digits.
        with _errors_about(directory):
            published = tokenizers.Tokenizer.from_file(str(directory / _TOKENIZER))
        tokenizer.backend_tokenizer.pre_tokenizer = published.pre_tokenizer
    return tokenizer


def read_eos_ids(weights: Checkpoint) -> set[int]:
    """The EOS token ids, from ``generation_config.json`` if the file exists, or else from the configuration."""
    with _errors_about(weights.base):
        if os.path.isfile(weights.base / "generation_config.json"):
            ids = transformers.GenerationConfig.from_pretrained(weights.base, local_files_only=True).eos_token_id
        else:
            ids = _setting(read_config(weights), "eos_token_id")
    return {int(i) for i in (ids if isinstance(ids, list) else [ids]) if i is not None}


def context_of(config: Any) -> int:
    return int(getattr(config.get_text_config(), "max_position_embeddings", _DEFAULT_CONTEXT))


def _setting(config: Any, name: str) -> Any:
    """The attribute `name` of a model's configuration, or else of its nested text configuration, or ``None``."""
    value = getattr(config, name, None)
    return getattr(config.get_text_config(), name, None) if value is None else value


def quantization_of(config: Any) -> str | None:
    """The method by which the weights are quantised, or ``None`` if they are plain floating-point numbers."""
    settings = _setting(config, "quantization_config")
    return None if settings is None else str(settings.get("quant_method", _BITSANDBYTES))  # older files do not name it


def can_be_floats(config: Any) -> bool:
    """Whether the weights are floating-point numbers already, or transformers can dequantize them."""
    method = quantization_of(config)
    return method in (None, _BITSANDBYTES) or _dequantizes_on_load(config)


def _dequantizes_on_load(config: Any) -> bool:
    name = quantization_of(config)
    try:
        method = AutoQuantizationConfig.from_dict(_setting(config, "quantization_config"))
    except ImportError as error:
        raise ModelError(f"the model has {name} weights: {first_line(error)}") from error
    except ValueError as error:  # such weights would be loaded without their scales
        raise ModelError(
            f"the model has {name} weights, which transformers {transformers.__version__} does not know; try "
            "--engine vllm"
        ) from error
    return hasattr(method, "dequantize")


def choose_device() -> str:
    """``cuda`` if there is a GPU, or else ``cpu``. Torch uses the name ``cuda`` for ROCm too."""
    if not torch.cuda.is_available():
        return "cpu"
    if (advice := triton.advice()) is not None:
        logging.getLogger(__name__).warning("the model may fail to run: %s", advice)
    if (gpu := machine_gpu()) is not None and gpu.target == STRIX_HALO:
        # Up to torch 2.9, attention would otherwise need memory in the square of the length.
        os.environ.setdefault("TORCH_ROCM_AOTRITON_ENABLE_EXPERIMENTAL", "1")
    return "cuda"


def placement_on(device: str) -> Placement:
    """The `Placement` of a model that is on one device of torch as a whole."""
    return Placement() if device == "cpu" else Placement(f"{device} ({torch.cuda.get_device_properties(0).name})")


def choose_dtype(config: Any, weights: Checkpoint, device: str) -> str:
    """The name of the torch data type for the weights.

    A GPU uses the type in which the weights are stored. A CPU uses float32, the type for which greedy tokens were found
    to be correct, if that takes at most half of the memory, and bfloat16 otherwise.
    """
    if device != "cpu":
        return stored_dtype_name(config)
    return "float32" if float32_bytes(weights, config) <= _MEMORY_SHARE * free_memory("cpu") else "bfloat16"


def stored_dtype(config: Any) -> Any:
    """The type of the weights, or the one to calculate in if they are quantised."""
    return getattr(torch, str(_setting(config, "dtype") or "float32").removeprefix("torch."))


def stored_dtype_name(config: Any) -> str:
    """The name of `stored_dtype`, as `load` takes it."""
    return str(stored_dtype(config)).removeprefix("torch.")


def takes_images(config: Any) -> bool:
    """Whether the model has vision layers besides its language model."""
    return getattr(config, "vision_config", None) is not None


def float32_bytes(weights: Checkpoint, config: Any) -> float:
    if quantization_of(config) is not None:  # files of any number of bits
        with _errors_about(weights.base), torch.device("meta"):
            return float(torch.float32.itemsize * _model_class(config).from_config(config).num_parameters())
    return float(weight_bytes(weights.base) * torch.float32.itemsize / stored_dtype(config).itemsize)


def free_memory(device: str) -> int:
    """The bytes of memory by which a KV cache is sized: a GPU's free memory, or the machine's total memory."""
    if device == "cuda":
        return int(torch.cuda.mem_get_info()[0])
    return os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES")


def _model_class(config: Any) -> Any:
    """The transformers class for a text model, or the class for images and text if the model has no text-only one."""
    if type(config) in transformers.MODEL_FOR_CAUSAL_LM_MAPPING:
        return transformers.AutoModelForCausalLM
    return transformers.AutoModelForImageTextToText


def load(weights: Checkpoint, device: str, dtype: str, *, keep_quantized: bool = False) -> Any:
    """Load the model and merge its adapters into it.

    Quantised weights are converted to `dtype`, unless `keep_quantized` is set and there is no adapter.
    """
    transformers.logging.set_verbosity_error()  # important messages become errors below
    transformers.logging.disable_progress_bar()
    logging.getLogger(_BITSANDBYTES).setLevel(logging.ERROR)  # it warns at each calculation
    wanted = getattr(torch, dtype)
    config = read_config(weights)
    quantized = quantization_of(config) is not None
    converts = quantized and _dequantizes_on_load(config)
    keep = quantized and keep_quantized and not weights.adapters
    with _errors_about(weights.top):
        if quantized and not keep:
            arguments = _dequantize_arguments(weights, config, converts)
        else:  # straight to the GPU, which may have more memory than the machine
            arguments = {} if device == "cpu" and not keep else {"device_map": device}
        if not quantized:
            arguments["use_kernels"] = False  # transformers would download kernels for the device from the hub
        model, loading_info = _model_class(config).from_pretrained(
            weights.base,
            dtype=torch.promote_types(stored_dtype(config), wanted) if weights.adapters else wanted,  # rounded once
            local_files_only=True,
            output_loading_info=True,
            **arguments,
        )
        if not keep and getattr(model, "hf_quantizer", None) is not None:
            model = model.dequantize(model.dtype)
        for adapter in weights.adapters:
            model = adapters.merged(adapters.with_adapter(model, adapter))
        model = model.eval() if keep else cast(model, wanted).to(device).eval()
    if missing := sorted(loading_info["missing_keys"]):
        raise ModelError(
            f"{weights.base}: {len(missing)} tensors are missing ({missing[0]}, …); copy the directory again"
        )
    return model


def cast(model: Any, dtype: Any) -> Any:
    """The model with its weights in `dtype`, as transformers would load it.

    Torch's own cast would also round what has to stay in float32: rotary frequencies, and the routers of some models.
    """
    kept = {*(model._keep_in_fp32_modules_strict or ())} if dtype != torch.float32 else set()
    if dtype == torch.float16:
        kept |= {*(model._keep_in_fp32_modules or ())}
    for name, weights in model.named_parameters():
        if weights.is_floating_point() and not any(part in name for part in kept):
            weights.data = weights.data.to(dtype)
    model.config.dtype = dtype
    return model


def layer_names(weights: Checkpoint, config: Any) -> set[str]:
    """The names of a model's layers, both in its files and in the class that its configuration names."""
    with _errors_about(weights.base), torch.device("meta"):
        declared_class = getattr(transformers, (config.architectures or [""])[0], None)
        model = _model_class(config).from_config(config) if declared_class is None else declared_class(config)
        stored = adapters.tensor_shapes(weight_files(weights.base))
    return {*dict(model.named_modules()), *(name.rpartition(".")[0] for name in stored)}


def _dequantize_arguments(weights: Checkpoint, config: Any, converts: bool) -> dict[str, Any]:
    """The arguments of ``from_pretrained`` for dequantizing the weights.

    `converts` says whether transformers can dequantize this kind of weights while it loads them.
    """
    if not can_be_floats(config):
        raise ModelError(
            f"{weights.base} has {quantization_of(config)} weights, which can neither be trained nor merged with an "
            "adapter; give the model that they were made from"
        )
    if converts:
        owner = config if getattr(config, "quantization_config", None) else config.get_text_config()
        owner.quantization_config = {**owner.quantization_config, "dequantize": True}
    return {"config": config, "device_map": "cpu"}  # converting takes more memory than the weights
