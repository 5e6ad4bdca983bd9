"""Compares our handling of checkpoints with the libraries' own.

``checkpoints.py cache CONFIG.json...`` compares the planned KV cache with the one that transformers fills.
``checkpoints.py adapter MODEL`` packs a hub's model in NF4, and samples a random adapter with our engine and PEFT.
"""

from __future__ import annotations

import shutil
import sys
import tempfile
import threading
from contextlib import closing
from pathlib import Path

import peft
import torch
import transformers

from halo_forge.models.base import GenerationRequest, SamplingSettings
from halo_forge.models.transformers.describe import describe, read_config
from halo_forge.models.transformers.engine import TransformersEngine
from halo_forge.models.transformers.load import load, read_tokenizer
from halo_forge.models.weights.directories import Checkpoint, resolve
from halo_forge.solvers.single import SingleTurn
from halo_forge.types import Language, Problem, PromptStyle

PROMPTS = ("def fibonacci(n):", "def is_prime(n):", "class Stack:", "import os\n\ndef list_files(path):")
NEW_TOKENS, CACHED_TOKENS = 32, 32_768


def compare_cache(file: Path, folder: Path) -> None:
    """The model is on torch's device ``meta``, where tensors have only shapes."""
    shutil.copy(file, folder / "config.json")
    with torch.device("meta"), torch.no_grad():
        config = read_config(Checkpoint(folder)).get_text_config()
        model = transformers.AutoModelForCausalLM.from_config(config, dtype=torch.bfloat16)
        output = model(input_ids=torch.zeros(1, CACHED_TOKENS, dtype=torch.long), use_cache=True, logits_to_keep=1)

    (cache,) = (value for value in output.values() if isinstance(value, transformers.Cache))
    parts = [part for layer in cache.layers for part in vars(layer).values()]
    parts += [state for part in parts if isinstance(part, dict) for state in part.values()]
    theirs = sum(part.nbytes for part in parts if torch.is_tensor(part))
    ours = describe(Checkpoint(folder)).cache.bytes_for(CACHED_TOKENS)
    print(f"{file.name}: {ours / 1e9:.3f} GB, transformers {theirs / 1e9:.3f} GB, {ours / theirs - 1:+.1%}")


def compare_adapter(name: str, folder: Path) -> None:
    base, adapter = folder / "base", folder / "adapter"
    packing = transformers.BitsAndBytesConfig(
        load_in_4bit=True, bnb_4bit_quant_type="nf4", bnb_4bit_use_double_quant=True
    )
    transformers.AutoModelForCausalLM.from_pretrained(name, quantization_config=packing).save_pretrained(base)
    transformers.AutoTokenizer.from_pretrained(name).save_pretrained(base)
    torch.manual_seed(0)
    lora = peft.LoraConfig(r=16, lora_alpha=2, target_modules="all-linear", init_lora_weights=False)
    peft.get_peft_model(transformers.AutoModelForCausalLM.from_pretrained(base), lora).save_pretrained(adapter)

    tokenizer = read_tokenizer(Checkpoint(base))
    settings = SamplingSettings(  # revision 1 holds back no token of a prompt
        temperature=0, max_tokens=NEW_TOKENS, prompt_style=PromptStyle.COMPLETION, stop=("\0",), prompt_revision=1
    )
    problems = [Problem(text, text, Language.CPP, prompt_is_code=True) for text in PROMPTS]
    for dtype in ("float32", "bfloat16"):
        theirs = transformers.AutoModelForCausalLM.from_pretrained(base, dtype=dtype)
        theirs = peft.PeftModel.from_pretrained(theirs, adapter)
        with closing(TransformersEngine(adapter, settings, 100, dtype=dtype)) as engine:
            requests = [GenerationRequest(problem, 0, 1) for problem in problems]
            samples = list(SingleTurn(engine).generate(requests, threading.Event()))

        same = 0
        for sample in samples:
            inputs = tokenizer(sample.problem_id, return_tensors="pt")
            ids = theirs.generate(**inputs, max_new_tokens=NEW_TOKENS, do_sample=False)
            same += list(sample.token_ids or ()) == ids[0, inputs.input_ids.shape[1] :].tolist()
        models = (
            load(resolve(adapter), "cpu", dtype, keep_quantized=True),
            theirs,
            load(resolve(adapter), "cpu", dtype),
        )
        sizes = "{:.0f} MB, PEFT {:.0f} MB, merged {:.0f} MB".format(
            *(one.get_memory_footprint() / 1e6 for one in models)
        )
        print(f"{dtype}: the same tokens for {same} of {len(samples)} prompts; {sizes}", flush=True)


if __name__ == "__main__":
    for argument in sys.argv[2:]:
        with tempfile.TemporaryDirectory() as scratch:
            if sys.argv[1] == "cache":
                compare_cache(Path(argument), Path(scratch))
            else:
                compare_adapter(argument, Path(scratch))
