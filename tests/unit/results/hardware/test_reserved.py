"""A result says when memory was only reserved, and what vLLM reports for the weights."""

from __future__ import annotations

import pkgutil
import sys
from types import SimpleNamespace

import pytest

from halo_forge.models.vllm import child
from halo_forge.models.vllm.worker import EXTENSION
from halo_forge.results.summary import hardware_notes
from halo_forge.store.record import RunRecord
from halo_forge.types import JSONObject


def test_the_note_has_the_size_of_the_weights() -> None:
    (note,) = hardware_notes(
        RunRecord.of({"model": {"engine": "vllm", "devices": [{"device": "cuda", "weights_gb": 2.5}]}})
    )
    assert note.startswith("vLLM reserves memory")
    assert note.endswith("2.50 GB for the weights")


@pytest.mark.parametrize("model", [{"engine": "transformers"}, {"engine_version": "server: vLLM", "remote": True}])
def test_there_is_no_note_if_nothing_is_reserved_here(model: JSONObject) -> None:
    assert hardware_notes(RunRecord.of({"model": model})) == []


@pytest.mark.parametrize(("runner", "weights_gb"), [({"model_memory_usage": 2**30}, 2.0), ({}, None)])
def test_vllm_adds_up_the_weights_of_two_workers(
    runner: JSONObject, weights_gb: float | None, monkeypatch: pytest.MonkeyPatch
) -> None:
    worker = pkgutil.resolve_name(EXTENSION)()
    worker.model_runner = SimpleNamespace(**runner)
    engine = SimpleNamespace(
        model_config=SimpleNamespace(max_model_len=100), collective_rpc=lambda name: [getattr(worker, name)()] * 2
    )
    vllm = SimpleNamespace(EngineArgs=dict, LLMEngine=SimpleNamespace(from_engine_args=lambda _: engine))
    for module in ("vllm.engine.arg_utils", "vllm.v1.engine.llm_engine"):
        monkeypatch.setitem(sys.modules, module, vllm)

    sent: list[JSONObject] = []
    child._Engine({"arguments": {"worker_extension_cls": EXTENSION}, "sampling": {}, "adapter": None}, sent.append)
    assert sent == [{"ready": 100, "weights_gb": weights_gb}]
