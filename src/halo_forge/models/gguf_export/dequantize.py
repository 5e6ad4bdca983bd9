"""Convert a GGUF file to a directory that can be trained: float32 weights, tokenizer, chat template, end tokens.

Trainers do not accept the quantised weights of a GGUF file. transformers unpacks them once, and the directory stays in
the user's cache under the file's hash. It is created atomically, even if several processes do so at once.

transformers reads some files wrongly without an error. So the model must have as many parameters as the file, and its
tokenizer must give the same tokens for a text as llama.cpp, or the file is rejected.

Limits: single files that transformers can read; it does not support RoPE scaling (Llama 3.1 and later). Needs 4 bytes
per parameter, in memory and in the cache.
"""

from __future__ import annotations

import contextlib
import errno
import io
import logging
import tempfile
from pathlib import Path
from typing import Any

from halo_forge._util.caching.cache import cache_path, cached_directory
from halo_forge._util.caching.known_hashes import known_sha256
from halo_forge.errors import ModelError, first_line
from halo_forge.models.base import SamplingSettings, gc_paused, library_errors
from halo_forge.models.hardware.gpu_advice import require_training_packages
from halo_forge.models.llamacpp import same_tokens
from halo_forge.models.llamacpp.options import LlamaOptions
from halo_forge.models.llamacpp.prompts import GgufPrompts
from halo_forge.models.prompts.prompt_style import record_style
from halo_forge.models.prompts.prompt_tokenizer import PromptTokenizer
from halo_forge.models.weights.gguf import END_TOKEN_KEYS, GGUFHeader, read_header
from halo_forge.types import PromptStyle

_log = logging.getLogger(__name__)

_CACHE_VERSION = 1  # part of the cache key; increment it when this module's output changes
_PACKAGES = ("torch", "transformers")
# llama.cpp also stops at these tokens, even if the file does not declare them as end tokens.
_END_TOKEN_TEXTS = frozenset(
    ("<|endoftext|>", "<|end_of_text|>", "<|im_end|>", "<|eot_id|>", "<|eom_id|>", "<end_of_turn>", "</s>")
)


def unpacked_path(gguf: Path) -> Path:
    """The directory that `dequantize_gguf` returns. It may not exist yet."""
    return cache_path(*_cache_entry(gguf))


def dequantize_gguf(gguf: Path) -> Path:
    """The directory in the user's cache with a GGUF file's model in float32. It is created if necessary."""
    header = read_header(gguf)  # rejects other files before anything is loaded
    require_training_packages(_PACKAGES, f"{gguf} has to be unpacked, which needs")
    return cached_directory(*_cache_entry(gguf), lambda work: _unpack(gguf, header, work), ModelError)


def _cache_entry(gguf: Path) -> tuple[str, list[str | int]]:
    return "unpacked", [known_sha256(gguf), _CACHE_VERSION]


@gc_paused()  # the reader of GGUF files also creates several objects for each token
def _unpack(gguf: Path, header: GGUFHeader, work: Path) -> None:
    import transformers
    from safetensors import SafetensorError

    _log.warning("unpacking %s, once", gguf)
    with tempfile.TemporaryDirectory() as directory:
        isolated = Path(directory) / "model.gguf"  # transformers would prefer a tokenizer in the file's directory
        isolated.symlink_to(gguf.resolve())
        failure = f"{gguf} cannot be unpacked by transformers {transformers.__version__}"
        with library_errors(failure, "give the directory that it was made from"):
            model, tokenizer = _load_model_and_tokenizer(gguf, header, isolated)
    style = GgufPrompts(gguf, header, LlamaOptions(), SamplingSettings()).choice.style
    try:
        model.save_pretrained(work)
        tokenizer.save_pretrained(work)
        # The directory declares the template's end-of-turn token as EOS, so a base model would pass for a chat model.
        if tokenizer.chat_template and style is PromptStyle.COMPLETION:
            record_style(work, style)
    except SafetensorError as error:  # safetensors raises this instead of OSError
        raise OSError(errno.EIO, first_line(error)) from error


def _load_model_and_tokenizer(gguf: Path, header: GGUFHeader, isolated: Path) -> tuple[Any, Any]:
    """Raises `ValueError` if transformers misreads the file. `isolated` links to `gguf` from an empty directory."""
    import torch
    import transformers
    from gguf import GGUFReader

    file = GGUFReader(isolated)
    scaling = header.values.get(f"{header.architecture}.rope.scaling.type")
    if scaling not in (None, "none") or any(tensor.name.startswith("rope_f") for tensor in file.tensors):
        raise ValueError("it ignores RoPE scaling")
    tokenizer = _load_tokenizer(isolated, header.values.get("tokenizer.ggml.pre"))
    if not same_tokens(gguf, tokenizer):
        raise ValueError("it reads the tokenizer differently from llama.cpp")
    transformers.logging.set_verbosity_error()  # the warnings that matter are checked below and raised as errors
    transformers.logging.disable_progress_bar()
    with contextlib.redirect_stderr(io.StringIO()):  # hides a progress bar that no setting switches off
        model, loading_info = transformers.AutoModelForCausalLM.from_pretrained(
            isolated.parent,
            gguf_file=isolated.name,
            dtype=torch.float32,
            local_files_only=True,
            trust_remote_code=False,
            output_loading_info=True,
            quantization_config=transformers.GgufConfig(dequantize=True),  # otherwise the weights stay quantised
        )
    if missing := sorted(loading_info["missing_keys"]):
        raise ValueError(f"{len(missing)} tensors are missing ({missing[0]}, …)")
    if sum(weights.numel() for weights in model.parameters()) != sum(int(tensor.n_elements) for tensor in file.tensors):
        raise ValueError("it ignores some of the tensors")
    # Collect every id that ends a text, because transformers takes at most one from the file.
    end_ids = {header.values[key] for key in END_TOKEN_KEYS if key in header.values}
    end_ids |= {token for name, token in tokenizer.get_added_vocab().items() if name in _END_TOKEN_TEXTS}
    ends = PromptTokenizer(tokenizer, end_ids, SamplingSettings(), model.name_or_path).eos_token_ids
    model.generation_config = transformers.GenerationConfig(
        bos_token_id=tokenizer.bos_token_id,
        # the tokenizer's own EOS comes first
        eos_token_id=sorted(ends, key=lambda token: (token != tokenizer.eos_token_id, token)),
        pad_token_id=tokenizer.pad_token_id,
    )
    return model, tokenizer


def _load_tokenizer(gguf: Path, pre_tokenizer_name: str | None) -> Any:
    import transformers
    from tokenizers import pre_tokenizers

    tokenizer = transformers.AutoTokenizer.from_pretrained(
        gguf.parent, gguf_file=gguf.name, local_files_only=True, trust_remote_code=False
    )
    del tokenizer.init_kwargs["local_files_only"]  # it would be saved as a setting of the tokenizer
    if pre_tokenizer_name == "smollm":  # transformers does not know this rule, and would not split digits
        tokenizer.backend_tokenizer.pre_tokenizer = pre_tokenizers.Sequence(
            [pre_tokenizers.Digits(individual_digits=True), pre_tokenizers.ByteLevel(add_prefix_space=False)]
        )
    return tokenizer
