"""Engine ``openvino``: directories, hub ids and LoRA adapters on a CPU, faster than torch.

The sampling loop is in `models.decoding.generation_loop`. The graph is exported from transformers once and cached
(`export`), and runs with paged attention (`graph`). Tokenizer and chat template are those of transformers, as in engine
``transformers``.

A sample depends only on its own seed, down to the last bit. Tests check this.

Limits: those of the export; CPUs only, in float32. GGUF files are not accepted, because OpenVINO's own reader for them
was found to give different texts for quantised weights.
"""

from __future__ import annotations

from dataclasses import dataclass
from functools import cache
from pathlib import Path

import openvino

from halo_forge.errors import EngineUnfit
from halo_forge.models.base import SamplingSettings
from halo_forge.models.decoding.generation_loop import DecoderEngine
from halo_forge.models.openvino.export import export_graph, export_obstacle
from halo_forge.models.openvino.graph import Graph, PagedSlots, PrefilledBlocks
from halo_forge.models.prompts.prompting import max_sequence_length
from halo_forge.models.transformers.describe import context_of, read_config
from halo_forge.models.transformers.load import read_prompt_tokenizer, usable_memory
from halo_forge.models.weights.directories import resolve

_MAX_SLOTS, _MAX_SLOTS_WITHOUT_AVX512 = 128, 64
_TYPICAL_LENGTH = 1024  # tokens of a prompt with its answer. Longer ones leave some slots empty
_KV_FRACTION = 0.2  # of the machine's memory, for the keys and values of all slots


def max_slots() -> int:
    """The largest number of concurrent samples at which no sample depends on how many others there are.

    Without AVX-512, OpenVINO changes the order of its sums from about 90 rows on.
    """
    cpuinfo = Path("/proc/cpuinfo")
    return _MAX_SLOTS if cpuinfo.exists() and "avx512f" in cpuinfo.read_text() else _MAX_SLOTS_WITHOUT_AVX512


class OpenVinoEngine(DecoderEngine):
    on_processors = True

    def __init__(
        self,
        path: Path,
        settings: SamplingSettings,
        longest_prompt: int,
        *,
        name: str | None = None,
        source: str | None = None,
        slots: int | None = None,
        longest_answer: int | None = None,
        dry_run: bool = False,
    ) -> None:
        """Export the model if it is not in the cache, except in a dry run. The graph is loaded with the first sample.

        The arguments are those of `TransformersEngine`.
        """
        weights = resolve(path)
        config = read_config(weights)
        if (reason := export_obstacle(weights, config)) is not None:
            raise EngineUnfit(f"engine openvino cannot run {path}: {reason}; try [[--engine transformers]]")
        tokenizer = read_prompt_tokenizer(weights, settings, path)
        info = weights.info(name, source, "openvino", openvino.get_version(), "cpu float32", deterministic=True)
        export_once = cache(lambda: export_graph(weights, str(info.sha256)))
        if not dry_run:
            export_once()  # export now, while the registry can still fall back to another engine
        max_length = max_sequence_length(longest_prompt // 2, settings, longest_answer)  # assumes two bytes per token

        def load_decoder() -> _OpenVinoDecoder:
            return _OpenVinoDecoder(Graph(export_once()), min(max_length, _TYPICAL_LENGTH), slots)

        super().__init__(info, tokenizer, context_of(config), load_decoder)


@dataclass(slots=True)
class _OpenVinoDecoder:
    _graph: Graph
    _length: int  # tokens of a sequence, by which the slots are counted
    _slot_count: int | None  # number of slots; `None` means as many as are fast and fit into memory
    _slots: PagedSlots | None = None

    def prefill(self, tokens: list[int]) -> PrefilledBlocks:
        return self._graph.prefill(tokens)

    def slots(self, prompt: PrefilledBlocks) -> PagedSlots:
        if self._slots is not None:  # from an earlier call of `reply`
            self._slots.release()
        memory_limit = self._max_tokens // self._length
        return self._new_slots(min(max_slots(), max(1, memory_limit)) if self._slot_count is None else self._slot_count)

    def fewer_slots(self, count: int) -> PagedSlots:
        self._slots = None
        self._graph.empty()
        return self._new_slots(count)

    @property
    def _max_tokens(self) -> int:
        return int(_KV_FRACTION * usable_memory("cpu") / self._graph.bytes_per_token)

    def _new_slots(self, count: int) -> PagedSlots:
        self._graph.reserve(count + 1, self._length)  # the extra sequence holds the prefilled prompt
        self._slots = PagedSlots(self._graph, count, self._max_tokens)
        return self._slots

    def close(self) -> None:
        self._graph.empty()
