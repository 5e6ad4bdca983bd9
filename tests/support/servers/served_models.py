"""SmolLM2-135M as a chat model, as a base model and with an adapter, in the form that each real server reads."""

from __future__ import annotations

import json
from dataclasses import dataclass
from pathlib import Path

import gguf
import numpy as np
from huggingface_hub import snapshot_download

_REPOSITORIES = {"chat": "HuggingFaceTB/SmolLM2-135M-Instruct", "base": "HuggingFaceTB/SmolLM2-135M"}
_HIDDEN, _RANK, _LAYERS = 576, 8, range(26, 30)


@dataclass(frozen=True)
class Weights:
    """A model's directory and its GGUF file. An `adapter` is a folder with ``peft/``, ``mlx/`` and ``lora.gguf``."""

    directory: Path
    file: Path
    adapter: Path | None = None


def write_models(folder: Path) -> dict[str, Weights]:
    """The models ``chat``, ``base`` and ``tuned``. They are in float32, because few CPUs are fast in bfloat16."""
    from transformers import AutoModelForCausalLM, AutoTokenizer

    from halo_forge.models.gguf_export.write import export_gguf

    models = {}
    for name, repository in _REPOSITORIES.items():
        models[name] = weights = Weights(folder / name, folder / f"{name}.gguf")
        source = snapshot_download(repository, allow_patterns=["*.json", "model.safetensors", "merges.txt"])
        AutoModelForCausalLM.from_pretrained(source, dtype="float32").save_pretrained(weights.directory)
        AutoTokenizer.from_pretrained(source).save_pretrained(weights.directory)
        export_gguf(weights.directory, weights.file, "q8_0")

    chat = models["chat"]
    _write_adapter(folder / "adapter", chat.directory)
    return models | {"tuned": Weights(chat.directory, chat.file, folder / "adapter")}


def _write_adapter(folder: Path, base: Path) -> None:
    """A random adapter that is strong enough to change the first tokens."""
    from safetensors.numpy import save_file

    random = np.random.default_rng(0)
    shapes = {"a": (_RANK, _HIDDEN), "b": (_HIDDEN, _RANK)}
    tensors = {(n, side): random.normal(0, 0.7, shapes[side]).astype(np.float32) for n in _LAYERS for side in shapes}

    def write(name: str, file: str, config: dict[str, object], content: dict[str, np.ndarray]) -> None:
        (folder / name).mkdir(parents=True)
        (folder / name / "adapter_config.json").write_text(json.dumps(config))
        save_file(content, folder / name / file)

    module = "model.layers.{}.self_attn.o_proj.lora_{}"
    peft = {"peft_type": "LORA", "r": _RANK, "lora_alpha": _RANK, "target_modules": ["o_proj"]}
    peft |= {"layers_to_transform": list(_LAYERS), "base_model_name_or_path": str(base), "task_type": "CAUSAL_LM"}
    of_peft = {f"base_model.model.{module.format(n, side.upper())}.weight": t for (n, side), t in tensors.items()}
    write("peft", "adapter_model.safetensors", peft, of_peft)

    parameters = {"rank": _RANK, "scale": 1.0, "dropout": 0.0, "keys": ["self_attn.o_proj"]}
    of_mlx = {module.format(*key): tensor.T.copy() for key, tensor in tensors.items()}
    write("mlx", "adapters.safetensors", {"num_layers": len(_LAYERS), "lora_parameters": parameters}, of_mlx)

    writer = gguf.GGUFWriter(folder / "lora.gguf", "llama")
    writer.add_type("adapter")
    writer.add_string("adapter.type", "lora")
    writer.add_float32("adapter.lora.alpha", _RANK)
    for (layer, side), tensor in tensors.items():
        writer.add_tensor(f"blk.{layer}.attn_output.weight.lora_{side}", tensor)
    writer.write_header_to_file()
    writer.write_kv_data_to_file()
    writer.write_tensors_to_file()
    writer.close()
