"""Convert a GGUF file to a directory that can be trained: float32 weights, tokenizer, chat template, end tokens.

Trainers do not accept the quantised weights of a GGUF file. transformers unpacks them once, and the directory stays in
the user's cache under the file's hash. It appears complete or not at all, even if several processes create it at once.

transformers reads some files wrongly without an error. So the model must contain every number of the file, and its
tokenizer must give the same tokens for a text as llama.cpp, or the file is rejected.

Limits: single files that transformers can read; it does not support RoPE scaling (Llama 3.1 and later). Takes 4
bytes a parameter, in memory and in the cache.
"""

from __future__ import annotations

import contextlib
import errno
import io
import logging
import tempfile
from pathlib import Path
from typing import Any

from halo_forge._util.cache import cached_directory, file_sha256
from halo_forge.errors import ModelError, first_line
from halo_forge.models.base import SamplingSettings, gc_paused
from halo_forge.models.gguf import read_header
from halo_forge.models.gpu_advice import require_training_packages
from halo_forge.models.llamacpp import same_tokens
from halo_forge.models.llamacpp.options import LlamaOptions
from halo_forge.models.llamacpp.prompts import GgufPrompts
from halo_forge.models.prompt_style import record_style
from halo_forge.models.prompt_tokenizer import PromptTokenizer
from halo_forge.types import PromptStyle

_log = logging.getLogger(__name__)

_FORMAT = 1  # version of the cached directories; raise it when this module's output changes
_PACKAGES = ("torch", "transformers")
_END_KEYS = ("eos_token_id", "eot_token_id", "eom_token_id")
_END_NAMES = frozenset(
    ("<|endoftext|>", "<|end_of_text|>", "<|im_end|>", "<|eot_id|>", "<|eom_id|>", "<end_of_turn>", "</s>")
)  # llama.cpp also ends a text at these, recognised by name


def dequantized(gguf: Path) -> Path:
    """The directory in the user's cache with a GGUF file's model in float32. It is created if necessary."""
    read_header(gguf)  # rejects other files before anything is loaded
    require_training_packages(_PACKAGES, f"{gguf} has to be unpacked, which needs")

    def cannot_store(cache: Path, error: OSError) -> ModelError:
        return ModelError(f"{cache}: {error.strerror or error}; make room there, or set XDG_CACHE_HOME")

    return cached_directory("unpacked", [file_sha256(gguf), _FORMAT], lambda work: _unpack(gguf, work), cannot_store)


@gc_paused()  # the reader of GGUF files also creates several objects for each token
def _unpack(gguf: Path, work: Path) -> None:
    """Write the model of a GGUF file in float32, and its tokenizer, into the directory `work`."""
    import transformers
    from safetensors import SafetensorError

    _log.warning("unpacking %s, once", gguf)
    with tempfile.TemporaryDirectory() as directory:
        isolated = Path(directory) / "model.gguf"  # transformers would prefer a tokenizer in the file's directory
        isolated.symlink_to(gguf.resolve())
        try:
            model, tokenizer = _read(gguf, isolated)
        except ModelError:
            raise
        except Exception as error:  # two libraries may raise anything
            raise ModelError(
                f"{gguf} cannot be unpacked by transformers {transformers.__version__}: {first_line(error)}; give the "
                "directory that it was made from"
            ) from error
    try:
        model.save_pretrained(work)
        tokenizer.save_pretrained(work)
        if tokenizer.chat_template and _style(gguf) is PromptStyle.COMPLETION:  # the directory names every end token
            record_style(work, PromptStyle.COMPLETION)
    except SafetensorError as error:  # safetensors' replacement for an OSError
        raise OSError(errno.EIO, first_line(error)) from error


def _style(gguf: Path) -> PromptStyle:
    return GgufPrompts(gguf, read_header(gguf), LlamaOptions(), SamplingSettings()).choice.style


def _read(gguf: Path, isolated: Path) -> tuple[Any, Any]:
    """Load the model and the tokenizer of a GGUF file. `isolated` links to that file from an empty directory.

    Raises:
        ValueError: transformers reads the file wrongly.
    """
    import torch
    import transformers
    from gguf import GGUFReader

    file = GGUFReader(isolated)

    def value(name: str) -> Any:
        field = file.get_field(name)
        return None if field is None else field.contents()

    scaling = value(f"{value('general.architecture')}.rope.scaling.type")
    if scaling not in (None, "none") or any(tensor.name.startswith("rope_f") for tensor in file.tensors):
        raise ValueError("it ignores RoPE scaling")
    tokenizer = _tokenizer(isolated, value("tokenizer.ggml.pre"))
    if not same_tokens(gguf, tokenizer):
        raise ValueError("it reads the tokenizer differently from llama.cpp")
    transformers.logging.set_verbosity_error()  # important messages become errors
    transformers.logging.disable_progress_bar()
    with contextlib.redirect_stderr(io.StringIO()):  # hides a progress bar that no setting switches off
        model, loading_info = transformers.AutoModelForCausalLM.from_pretrained(
            isolated.parent,
            gguf_file=isolated.name,
            dtype=torch.float32,
            local_files_only=True,
            output_loading_info=True,
            quantization_config=transformers.GgufConfig(dequantize=True),  # otherwise the weights stay quantised
        )
    if missing := sorted(loading_info["missing_keys"]):
        raise ValueError(f"{len(missing)} tensors are missing ({missing[0]}, …)")
    if sum(weights.numel() for weights in model.parameters()) != sum(int(tensor.n_elements) for tensor in file.tensors):
        raise ValueError("it ignores some of the tensors")
    # Collect every id that ends a text, because transformers takes at most one from the file.
    named = {value(f"tokenizer.ggml.{key}") for key in _END_KEYS} - {None}
    named |= {token for name, token in tokenizer.get_added_vocab().items() if name in _END_NAMES}
    ends = PromptTokenizer(tokenizer, {int(i) for i in named}, SamplingSettings(), model.name_or_path).eos_token_ids
    model.generation_config = transformers.GenerationConfig(
        bos_token_id=tokenizer.bos_token_id,
        eos_token_id=sorted(ends, key=lambda token: (token != tokenizer.eos_token_id, token)),
        pad_token_id=tokenizer.pad_token_id,
    )
    return model, tokenizer


def _tokenizer(gguf: Path, pre_tokenizer_name: str | None) -> Any:
    import transformers
    from tokenizers import pre_tokenizers

    tokenizer = transformers.AutoTokenizer.from_pretrained(gguf.parent, gguf_file=gguf.name, local_files_only=True)
    del tokenizer.init_kwargs["local_files_only"]  # it would be saved as a setting of the tokenizer
    if pre_tokenizer_name == "smollm":  # transformers does not know this rule, and would not split digits
        tokenizer.backend_tokenizer.pre_tokenizer = pre_tokenizers.Sequence(
            [pre_tokenizers.Digits(individual_digits=True), pre_tokenizers.ByteLevel(add_prefix_space=False)]
        )
    return tokenizer
