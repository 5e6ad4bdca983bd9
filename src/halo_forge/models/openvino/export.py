"""Export weights to an OpenVINO graph, once per model. The user's cache keeps the most recently used graphs.

The graph is traced from transformers with an attention function in which each token sees only itself. This gives plain
`ScaledDotProductAttention` nodes, which can be saved to a file; `graph` replaces them by paged attention when it loads
the graph. What the nodes cannot express (windows, heads) is stored in a JSON file.

A new graph is compared with torch before its first use, because a fast engine with wrong results is useless.

Limits: text models in which every layer uses attention, full or with a sliding window; weights in float32.
"""

from __future__ import annotations

import errno
import hashlib
import json
import logging
import math
import warnings
from dataclasses import asdict
from functools import partial
from importlib.metadata import version
from pathlib import Path
from typing import Any

import openvino
import torch
import transformers
from openvino.frontend import FrontEndManager
from openvino.frontend.pytorch.fx_decoder import TorchFXPythonDecoder
from transformers.masking_utils import ALL_MASK_ATTENTION_FUNCTIONS
from transformers.modeling_utils import ALL_ATTENTION_FUNCTIONS

from halo_forge._util.caching.cache import cached_directory, evict
from halo_forge.advice import say
from halo_forge.errors import EngineUnfit, first_line
from halo_forge.models.openvino.graph import GRAPH, LAYERS, Graph, Layer
from halo_forge.models.prompts.prompting import not_finite_error
from halo_forge.models.transformers.describe import describe
from halo_forge.models.transformers.load import load, usable_memory
from halo_forge.models.transformers.slots import unsupported_reason
from halo_forge.models.weights.directories import ADAPTER_FILE, MODEL_FILE, Checkpoint

_log = logging.getLogger(__name__)

_MAX_CACHED_GRAPHS = 8  # number of graphs; a removed one is exported again when it is needed
_IN_USE_S = 3600.0  # a graph used this recently is kept, because another process may be about to load it
_CACHE_VERSION = 2  # part of the cache key; increment it when this module's graphs change
_ATTENTION_NAME = "halo_forge_alone"
_UNSUPPORTED_ARGUMENTS = ("softcap", "s_aux")  # arguments of attention functions that the graph does not support
_STATIC_ROPE_TYPES = {"default", "linear", "llama3", "yarn", "proportional"}  # independent of text length
_MAX_MEMORY_FRACTION = 0.4  # of all memory, for float32 weights; an export holds both the graph and torch's model
_CHECK_TOKENS, _MAX_CHECK_TOKENS = 48, 1200  # length of the input on which a graph is compared with torch
_MAX_LOGPROB_ERROR = 0.01  # nats; float32 rounding causes less than a hundredth of this
_REMEDY = say("try [[--engine transformers]]")


def export_obstacle(weights: Checkpoint, config: Any) -> str | None:
    """Why a model cannot be exported, judging by its configuration, or ``None`` if it can."""
    if (reason := unsupported_reason(config)) is not None:
        return reason
    if not (model := describe(weights)).can_unpack:
        return f"its weights are quantised ({model.format})"
    rope = getattr(config.get_text_config(), "rope_parameters", None) or {}
    ropes_by_layer_type = [part for part in rope.values() if isinstance(part, dict)]  # {"sliding_attention": {…}, …}
    rope_types = {str(part.get("rope_type", "default")) for part in (rope, *ropes_by_layer_type)}
    if dynamic_types := rope_types - _STATIC_ROPE_TYPES:
        return f"its positions change with the length of the text (rope {', '.join(sorted(dynamic_types))})"
    if (size := model.unpacked.bytes_in("float32")) > _MAX_MEMORY_FRACTION * usable_memory("cpu"):
        return f"its weights take {size / 1e9:.0f} GB in float32"
    return None


def export_graph(weights: Checkpoint, sha256: str) -> Path:
    """The directory of a model's graph, which is exported and checked if it is not in the cache."""
    versions = [openvino.get_version(), torch.__version__, transformers.__version__]
    # configurations can change a model with the same weights: a longer rope, a scaled adapter
    files = [weights.base / MODEL_FILE, *(adapter / ADAPTER_FILE for adapter in weights.adapters)]
    cache_key = [sha256, [hashlib.sha256(file.read_bytes()).hexdigest() for file in files], _CACHE_VERSION, versions]
    return cached_directory("openvino", cache_key, partial(_export, weights), _cache_error)


def _export(weights: Checkpoint, directory: Path) -> None:
    _log.warning("exporting %s for OpenVINO, once", weights.path)
    model = load(weights, "cpu", "float32")
    expected, tokens = _reference_logits(model)
    if expected.isnan().any():
        raise not_finite_error(weights.path)
    layer_count = _save_graph(model, directory)
    del model  # frees its memory before the graph is loaded
    actual = torch.as_tensor(Graph(directory).logits(tokens))
    difference = (actual.log_softmax(-1) - expected.log_softmax(-1)).abs().max().item()
    if math.isnan(difference) or difference > _MAX_LOGPROB_ERROR:
        raise EngineUnfit(
            f"engine openvino is wrong for {weights.path}: "
            f"its log-probabilities are up to {difference:.2g} from torch's ({layer_count} layers); ",
            _REMEDY,
        )
    _evict_old_graphs(directory)


def _evict_old_graphs(newest: Path) -> None:
    """Remove the least recently used graphs. Training makes a new model, and so a new graph, in each cycle."""
    evict(newest, max_count=_MAX_CACHED_GRAPHS, min_idle_s=_IN_USE_S)


class _SingleTokenModel(torch.nn.Module):  # type: ignore[misc]  # torch has no types here
    """Wraps a model so that each row of the input is one token with its own position."""

    def __init__(self, model: Any) -> None:
        super().__init__()
        self.model = model

    def forward(self, input_ids: Any, position_ids: Any) -> Any:
        return self.model(input_ids=input_ids, position_ids=position_ids, use_cache=False).logits


def _save_graph(model: Any, directory: Path) -> int:
    """Save a model as an OpenVINO graph with each layer's attention parameters, and return the number of layers."""
    layers: dict[int, Layer] = {}
    unsupported: set[str] = set()

    def attend(
        module: Any,
        query: Any,
        key: Any,
        value: Any,
        mask: Any,
        scaling: float | None = None,
        sliding_window: int | None = None,
        **kwargs: Any,
    ) -> tuple[Any, None]:
        """Replaces each layer's attention during tracing, and records the layer's parameters."""
        unsupported.update(name for name in _UNSUPPORTED_ARGUMENTS if kwargs.get(name) is not None)
        heads, kv_heads = int(query.shape[1]), int(key.shape[1])  # the shapes are (rows, heads, 1 token, width)
        width, value_width = int(query.shape[3]), int(value.shape[3])
        window = 0 if sliding_window is None else sliding_window
        layers[module.layer_idx] = Layer(heads=kv_heads, key_width=width, value_width=value_width, window=window)
        # Put the query heads of each KV head on the token axis, so that the node needs no grouped-query attention.
        grouped = query.reshape(-1, kv_heads, heads // kv_heads, width)
        attended = torch.nn.functional.scaled_dot_product_attention(grouped, key, value, scale=scaling)
        return attended.reshape(-1, 1, heads, value_width), None

    ALL_ATTENTION_FUNCTIONS.register(_ATTENTION_NAME, attend)
    ALL_MASK_ATTENTION_FUNCTIONS.register(_ATTENTION_NAME, lambda *_, **__: None)  # a single token needs no mask
    try:
        model.set_attn_implementation(_ATTENTION_NAME)
        graph = _convert(_SingleTokenModel(model))
    except Exception as error:  # torch and OpenVINO may raise any exception for a model that cannot be traced
        raise _export_error(error) from error
    if unsupported:
        names = ", ".join(sorted(unsupported))
        raise EngineUnfit(f"engine openvino does not support attention with {names}; ", _REMEDY)
    if len(layers) != model.config.get_text_config().num_hidden_layers:
        raise EngineUnfit("engine openvino cannot export this model: its attention is of an unusual kind; ", _REMEDY)
    try:
        openvino.save_model(graph, directory / GRAPH, compress_to_fp16=False)
    except RuntimeError as error:  # OpenVINO raises this instead of OSError
        raise OSError(errno.EIO, "the graph cannot be written") from error
    (directory / LAYERS).write_text(json.dumps([asdict(layers[index]) for index in sorted(layers)]))
    return len(layers)


def _convert(model: _SingleTokenModel) -> Any:
    """Trace a model with `torch.export`, and convert it to an OpenVINO graph that accepts any number of rows."""
    # The libraries warn of each other's deprecated calls.
    with torch.inference_mode(False), torch.no_grad(), warnings.catch_warnings(action="ignore"):
        example = (torch.ones(3, 1, dtype=torch.long), torch.tensor([[3], [4], [5]]))
        any_rows = {0: torch.export.Dim.DYNAMIC}
        program = torch.export.export(model, example, dynamic_shapes=(any_rows, any_rows), strict=False)
        decoder = TorchFXPythonDecoder.from_exported_program(program, dynamic_shapes=False)  # keeps torch's shapes

        # Not `openvino.convert_model`: it sends usage statistics, and after a failure it leaves all warnings silenced.
        frontend = FrontEndManager().load_by_framework("pytorch")
        return frontend.convert(frontend.load(decoder))


def _reference_logits(model: Any) -> tuple[Any, list[int]]:
    """Reference logits from torch for some random tokens, and those tokens.

    There are more tokens than the model's sliding window holds, unless that window is very long.
    """
    text_config = model.config.get_text_config()
    window = getattr(text_config, "sliding_window", None) or 0
    count = _CHECK_TOKENS
    if 0 < window < _MAX_CHECK_TOKENS:
        count = min(window + _CHECK_TOKENS, _MAX_CHECK_TOKENS)
    count = min(count, getattr(text_config, "max_position_embeddings", count) - 1)
    tokens = torch.randint(text_config.vocab_size, (count,), generator=torch.Generator().manual_seed(0)).tolist()
    with torch.inference_mode():
        return model(input_ids=torch.tensor([tokens]), use_cache=False).logits[0], tokens


def _export_error(error: Exception) -> EngineUnfit:
    """The reason in the words of torch or OpenVINO, and what the user can do."""
    # OpenVINO starts with a place in its C++ source, and ends with the operations that it could not convert.
    _, _, summary = str(error).partition("\nSummary:")
    reason = " ".join(summary.replace("\n-- ", " ").split()) or first_line(error)
    versions = ", ".join(f"{package} {version(package)}" for package in ("openvino", "torch", "transformers"))
    return EngineUnfit(
        f"engine openvino cannot export this model with {versions}: {reason}; "
        "try the versions in halo-forge's constraints.txt, or skip the export with [[--engine transformers]]"
    )


def _cache_error(message: str) -> EngineUnfit:
    return EngineUnfit(f"engine openvino keeps its graphs in {message}")
