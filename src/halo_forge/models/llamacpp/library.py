"""Runs llama.cpp's server inside this process, through the package xllamacpp. This is engine ``llamacpp``.

Limits: the server also listens on a free loopback port, which xllamacpp cannot switch off. Tokenizing and rendering
templates are only available through that port. A random key that is never shared keeps other programs out.
"""

from __future__ import annotations

import os
import pickle
import secrets
import sys
import threading
from collections.abc import Callable
from contextlib import closing, suppress
from dataclasses import replace
from functools import partial
from importlib.metadata import version
from pathlib import Path
from typing import Any

from halo_forge._util.image_parts import require_parts
from halo_forge._util.processes.child import run_child
from halo_forge.errors import ModelError, first_line
from halo_forge.models.llamacpp.build import (
    Build,
    Gpu,
    RunningModel,
    ServerPlan,
    logged_error,
    placement,
    snapshot_directory,
    usable_gpu_bytes,
)
from halo_forge.models.llamacpp.kv_cache import CONTEXT_CHECKPOINTS, slot_bytes
from halo_forge.models.llamacpp.native import import_xllamacpp, instructions_in_use
from halo_forge.models.llamacpp.options import LlamaOptions
from halo_forge.models.weights.gguf import file_size, read_header
from halo_forge.types import JSONObject

_ERRORS_ONLY = 1  # llama.cpp's verbosity
# The thinking budget only counts after an opening tag, and a completion request cannot say that its prompt has one. So
# llama.cpp is told that every answer starts with this dummy text, which the model never sees. A request whose prompt
# ends in an opening tag names the dummy text as its start tag.
DUMMY_OPENING_TAG = "(opened by the chat template)"
_DISCRETE, _INTEGRATED = "GGML_BACKEND_DEVICE_TYPE_GPU", "GGML_BACKEND_DEVICE_TYPE_IGPU"

# Cases in which tokenizers are known to differ: digits, spaces before them, line ends, capitals after an apostrophe,
# other scripts. In Unicode's composed form (NFC), because some tokenizers normalise to it and llama.cpp does not.
PROBE = (
    "def f(x):\n\treturn [x, 10, 2345]  # it's    'ä', 漢字, x86_64!\r\n\n\n"
    "    if x != None and x >= 0x1F: print(f\"{x}\")\nI'LL we'Ve  \u00a0 🙂 CamelCase snake_case 1,000.50 \n"
    "    42,  7\n\n        100000 # numbers behind spaces\n\t\t3  )  ²½٣  ...  \n"
)


def gpus() -> list[Gpu]:
    """The GPUs that the installed build of xllamacpp finds. It puts a model on them by default."""
    require_parts("llamacpp")
    xllamacpp = import_xllamacpp()
    return [
        Gpu(device["name"], device["memory_free"], device["type"].name == _INTEGRATED, device["description"])
        for device in xllamacpp.get_device_info()
        if device["type"].name in (_DISCRETE, _INTEGRATED)
    ]


def parameters(plan: ServerPlan) -> Any:
    """The ``CommonParams`` of a server."""
    xllamacpp = import_xllamacpp()
    params = xllamacpp.CommonParams()
    params.model.path = str(plan.path)
    params.n_ctx = plan.context * plan.slots
    params.n_parallel = plan.slots
    if not plan.gpus:
        params.n_gpu_layers = 0
        params.cpuparams.n_threads = params.cpuparams_batch.n_threads = len(os.sched_getaffinity(0))
        params.flash_attn_type = xllamacpp.llama_flash_attn_type.LLAMA_FLASH_ATTN_TYPE_DISABLED
    if not plan.maps_weights:
        params.load_mode = xllamacpp.llama_load_mode.LLAMA_LOAD_MODE_NONE
    _apply_options(plan.options, params)
    if plan.template is not None:
        params.chat_template = plan.template
    params.reasoning_format = xllamacpp.common_reasoning_format.COMMON_REASONING_FORMAT_NONE
    params.sampling.generation_prompt = DUMMY_OPENING_TAG
    params.kv_unified = bool(plan.options.kv_unified)
    params.cache_prompt = False
    params.cache_ram_mib = 0
    params.n_ctx_checkpoints = CONTEXT_CHECKPOINTS
    params.hostnames = ["127.0.0.1"]
    params.port = 0
    params.api_keys = [secrets.token_hex(16)]
    params.ui = False
    params.warmup = False
    params.verbosity = -1
    return params


def _apply_options(options: LlamaOptions, params: Any) -> None:
    xllamacpp = import_xllamacpp()
    if options.gpu_layers is not None:
        params.n_gpu_layers = options.gpu_layers
    if options.threads is not None:
        params.cpuparams.n_threads = params.cpuparams_batch.n_threads = options.threads
    if options.ubatch_size is not None:
        params.n_ubatch = options.ubatch_size
    if options.template is not None:
        params.chat_template = options.template
    if options.cache_type is not None:
        cache_type = getattr(xllamacpp.ggml_type, f"GGML_TYPE_{options.cache_type.upper()}")
        params.cache_type_k = params.cache_type_v = cache_type
    if options.flash_attention is not None:
        state = "ENABLED" if options.flash_attention else "DISABLED"
        params.flash_attn_type = getattr(xllamacpp.llama_flash_attn_type, f"LLAMA_FLASH_ATTN_TYPE_{state}")


class LoadedModel(RunningModel):
    """A GGUF file that is loaded into a llama.cpp server inside this process.

    Attributes:
        server: the ``xllamacpp.Server``. It ends with the last reference to it.
    """

    def __init__(self, plan: ServerPlan) -> None:
        params = parameters(plan)
        xllamacpp = import_xllamacpp()
        snapshots = snapshot_directory()
        params.slot_save_path = snapshots.name + os.sep
        try:
            self.server = xllamacpp.Server(params)
            # A server hangs for ever if it is closed before its loop runs. An answer proves that the loop is running.
            self.server.handle_completions({"prompt": " ", "max_tokens": 1})
        except Exception as error:
            snapshots.cleanup()
            reason = _diagnose_load_failure(plan) or first_line(error)
            raise ModelError(
                f"llama.cpp (xllamacpp {version('xllamacpp')}) cannot load {plan.path}: {reason}"
            ) from error
        super().__init__(self.server.listening_address, params.api_keys[0], snapshots)

    def generate(self, body: JSONObject, receive: Callable[[JSONObject], bool]) -> None:
        (self.server.handle_chat_completions if "messages" in body else self.server.handle_completions)(body, receive)

    def close(self) -> None:
        super().close()
        self.server = None


def _diagnose_load_failure(plan: ServerPlan) -> str | None:
    """Repeat a failed load in a child process, whose log can be read, and return llama.cpp's error.

    xllamacpp raises the same exception for every cause, and llama.cpp logs its reason only to the standard error of the
    whole process, where it would mix with other output.
    """
    command = [sys.executable, "-P", "-c", "import pickle, sys; pickle.load(sys.stdin.buffer)()"]
    call = pickle.dumps(partial(_load_with_errors_shown, plan))
    return logged_error(run_child(command, lambda: None, stdin=call).stderr)


def _load_with_errors_shown(plan: ServerPlan) -> None:
    params = parameters(plan)
    xllamacpp = import_xllamacpp()
    params.verbosity = _ERRORS_ONLY
    params.fit_params = False  # memory fitting logs harmless errors, which would hide the real one
    with suppress(RuntimeError):  # a failure leads to a normal exit, which flushes the log
        _server = xllamacpp.Server(params)
        os._exit(0)  # closing a server that has only just started may hang


def build() -> Build:
    """The build of llama.cpp that is installed with halo-forge (the package xllamacpp)."""
    found, instructions = tuple(gpus()), "+".join(instructions_in_use())
    name = f"{version('xllamacpp')} with {instructions}" if instructions else version("xllamacpp")
    return Build("llamacpp", "xllamacpp", name, found, _load, is_pinned=True)


def _load(plan: ServerPlan, cancel: threading.Event) -> LoadedModel:
    """Load a model with the user's number of layers on the GPUs, or with as many as fit.

    llama.cpp's automatic fitting (``--fit``) does not work here, because xllamacpp lacks a buffer that it needs.
    """
    if not plan.gpus:
        return LoadedModel(plan)
    header, weight_bytes, gpu_bytes = read_header(plan.path), file_size(plan.path), usable_gpu_bytes(plan.gpus)

    def load(layers: int) -> LoadedModel:
        model = LoadedModel(replace(plan, options=replace(plan.options, gpu_layers=layers)))
        model.placement = placement(plan.gpus, min(layers, header.layers), header.layers)
        return model

    if plan.options.gpu_layers is not None:
        return load(plan.options.gpu_layers)
    needed_bytes = weight_bytes + plan.slots * slot_bytes(header, plan.context, plan.options, on_gpu=True)
    max_layers = header.layers * gpu_bytes // needed_bytes
    if max_layers < header.layers and weight_bytes <= gpu_bytes:  # only the cache seems not to fit, so try anyway
        with suppress(ModelError):  # the estimate of the cache is too high for layers of an unknown kind
            return load(header.layers)
    return load(min(max_layers, header.layers))


def tokenize(path: Path, text: str) -> list[int]:
    """The tokens of `text` from llama.cpp's tokenizer for a GGUF file. Special tokens are parsed, but none is added."""
    with closing(LoadedModel(ServerPlan(path))) as model:
        return [token for token, _ in model.tokenize(text)]


def same_tokens(gguf: Path, tokenizer: Any) -> bool:
    """Whether a transformers tokenizer and llama.cpp (with the file `gguf`) give the same tokens for a test text.

    Both libraries silently misread some tokenizers. A model that gets different tokens from those it was trained on
    answers worse, and nothing reports it. So this check runs after every conversion between the two formats.
    """
    tokens: list[int] = tokenizer(PROBE, add_special_tokens=False)["input_ids"]
    return tokens == tokenize(gguf, PROBE)
