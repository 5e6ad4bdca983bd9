"""Local engines continue a cut answer, end a loop, and keep their texts when answers outgrow their memory."""

from __future__ import annotations

import threading
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

from halo_forge.models.base import Engine, GenerationRequest, SamplingSettings
from halo_forge.models.llamacpp import LlamaCppEngine
from halo_forge.models.llamacpp.options import LlamaOptions
from halo_forge.solvers.single import SingleTurn
from halo_forge.types import FinishReason, Language, Problem, Sample
from support.models.small_gguf import talkative_gguf

pytestmark = pytest.mark.nightly

PROBLEM = Problem("p", "Write a function that reverses a string.", Language.PYTHON)
ENDLESS = {"": dict.fromkeys("XYZ", 1 / 3)}
LONG_CONTEXT = {"llama.context_length": 8192}
ONE_THREAD = LlamaOptions(threads=1, slots=2)


def samples_of(engine: Engine, count: int = 1, cut: Sample | None = None) -> list[Sample]:
    with closing(engine):
        samples = SingleTurn(engine).generate([GenerationRequest(PROBLEM, 0, count, cut)], threading.Event())
        return sorted(samples, key=lambda sample: sample.index)


def llama(file: Path, settings: SamplingSettings, options: LlamaOptions = ONE_THREAD) -> LlamaCppEngine:
    return LlamaCppEngine(file, settings, 50, options=options)


def test_llama_cpp_continues_a_greedy_answer(model_path: Path) -> None:
    settings = SamplingSettings(temperature=0, max_tokens=16)
    (cut,) = samples_of(llama(model_path, replace(settings, max_tokens=7)))
    assert samples_of(llama(model_path, settings), cut=cut) == samples_of(llama(model_path, settings))


def test_llama_cpp_ends_a_loop(model_path: Path, tmp_path: Path) -> None:
    file = talkative_gguf(model_path, tmp_path / "m.gguf", {"": {"again": 1.0}}, {"X": "again"}, settings=LONG_CONTEXT)
    (sample,) = samples_of(llama(file, SamplingSettings(max_tokens=4096)))
    assert sample.finish_reason is FinishReason.LOOP
    assert sample.n_tokens < 300


@pytest.mark.parametrize("is_shared", [False, True])
def test_llama_cpp_enlarges_its_cache_for_long_answers(model_path: Path, tmp_path: Path, is_shared: bool) -> None:
    file = talkative_gguf(model_path, tmp_path / "m.gguf", ENDLESS, settings=LONG_CONTEXT)
    settings = SamplingSettings(max_tokens=500, think_room=1000)
    samples = samples_of(llama(file, settings, replace(ONE_THREAD, kv_unified=is_shared)), count=3)
    assert [len(sample.text) for sample in samples] == [1500] * 3
    assert [sample.n_tokens for sample in samples] == [1500] * 3
    assert [sample.anomalies for sample in samples] == [None] * 3


@pytest.mark.engines("transformers")
@pytest.mark.usefixtures("one_thread")
def test_transformers_continues_a_sampled_answer_as_if_it_had_not_been_cut(small_directory: Path) -> None:
    from halo_forge.models.transformers.engine import TransformersEngine

    def answer(tokens: int, cut: Sample | None = None) -> Sample:
        return samples_of(TransformersEngine(small_directory, SamplingSettings(max_tokens=tokens), 50), cut=cut)[0]

    cut = answer(2)
    assert cut.finish_reason is FinishReason.LENGTH
    assert answer(30, cut) == answer(30)


@pytest.mark.engines("transformers")
@pytest.mark.usefixtures("one_thread")
def test_samples_that_outgrow_their_memory_wait_and_keep_their_texts(
    model_directory: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    from halo_forge.models.transformers import engine, slots
    from support.models.families import write_family

    base, settings = write_family("Qwen2.5", model_directory, tmp_path), SamplingSettings(max_tokens=120, top_k=5)
    roomy = samples_of(engine.TransformersEngine(base, settings, 50, dtype="float32"), count=4)

    rows, step = [], slots.TorchSlots.step
    monkeypatch.setattr(slots.TorchSlots, "step", lambda self, *row: rows.append(len(row[0])) or step(self, *row))
    monkeypatch.setattr(engine, "_TYPICAL_LENGTH", 50)
    monkeypatch.setattr(engine, "usable_memory", lambda _: 4 * 400 * 1024)  # a quarter of it holds 400 tokens
    assert samples_of(engine.TransformersEngine(base, settings, 50, dtype="float32"), count=4) == roomy
    assert rows[0] == 4
    assert rows[119] == 2
