"""Sampling as a model's card says: the options, the model's own defaults, and the early word on cut thinking."""

from __future__ import annotations

import json
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import gguf
import pytest

from halo_forge.errors import ModelError, UserError
from halo_forge.models import registry
from halo_forge.models.base import SamplingSettings
from halo_forge.models.default_sampling import with_model_sampling
from halo_forge.models.registry import EngineRequest, ModelSource, find_model
from halo_forge.models.scripted import ScriptedSampler
from halo_forge.runs.from_model.early_warning import warn_on_truncated_thinking
from halo_forge.runs.spec import RunSettings
from halo_forge.solvers.single import open_sampler
from halo_forge.types import FinishReason, PromptStyle, Sample
from halo_forge.types.events import Event
from halo_forge.version import PROMPT_REVISION


def of_directory(place: Path, config: object, **given: Any) -> SamplingSettings:
    (place / "config.json").write_text("{}")
    (place / "generation_config.json").write_text(json.dumps(config))
    return with_model_sampling(find_model(str(place)), SamplingSettings(**given), given)


def test_settings_that_change_nothing_leave_the_identity_of_earlier_runs() -> None:
    off = RunSettings(max_tokens=512, top_k=0, min_p=0, presence_penalty=0, repetition_penalty=1).sampling_settings()
    assert off.identity() == {
        "temperature": 0.7,
        "top_p": 0.95,
        "max_tokens": 512,
        "seed": 0,
        "system_prompt": None,
        "prompt_style": "auto",
        "stop": (),
        "prompt_revision": PROMPT_REVISION,  # a stored run without it has the first
    }
    assert RunSettings(thinking="off").sampling_settings().identity()["thinking"] is False


def test_a_directory_has_its_settings_in_its_generation_config(tmp_path: Path) -> None:
    card = {"do_sample": True, "temperature": 0.6, "top_p": 0.8, "top_k": 20, "repetition_penalty": 1.05}
    found = of_directory(tmp_path, card, top_p=0.5)
    assert (found.temperature, found.top_p, found.top_k, found.repetition_penalty) == (0.6, 0.5, 20, 1.05)
    assert "top_k" in found.identity()["from_model"]
    assert "top_p" not in found.identity()["from_model"]
    assert of_directory(tmp_path, card, top_k=0).top_k is None
    assert of_directory(tmp_path, card | {"do_sample": False}).temperature == 0
    found = of_directory(tmp_path, {"top_k": 64})
    assert (found.temperature, found.top_p, found.top_k) == (1.0, 1.0, 64)


@pytest.mark.parametrize(
    ("config", "complaint"),
    [
        ({"eos_token_id": 2}, "comes without sampling settings"),
        ({"top_p": 0}, "has a top_p of 0; give --top-p"),
        ({"temperature": "warm"}, "give --temperature"),
        (3, "cannot be read"),
    ],
)
def test_settings_that_are_missing_or_wrong_are_refused(tmp_path: Path, config: object, complaint: str) -> None:
    with pytest.raises(ModelError, match=complaint):
        of_directory(tmp_path, config)


def test_a_gguf_file_has_its_settings_in_its_metadata(tmp_path: Path) -> None:
    writer = gguf.GGUFWriter(tmp_path / "model.gguf", "llama")
    writer.add_sampling_temp(0.6)
    writer.add_sampling_top_p(0.95)
    writer.add_sampling_top_k(64)
    writer.add_sampling_penalty_repeat(1.1)
    writer.write_header_to_file()
    writer.write_kv_data_to_file()
    writer.close()
    found = with_model_sampling(find_model(str(tmp_path / "model.gguf")), SamplingSettings(), ())
    assert (found.temperature, found.top_p, found.top_k, found.repetition_penalty) == (0.6, 0.95, 64, 1.1)


def test_switches_that_cannot_work_are_refused() -> None:
    with pytest.raises(UserError, match="--thinking off contradicts --reasoning-effort high"):
        RunSettings(thinking=False, reasoning_effort="high")
    with pytest.raises(ModelError, match="--thinking needs chat prompts"):
        ScriptedSampler([], SamplingSettings(thinking=True, prompt_style=PromptStyle.COMPLETION))


def test_a_plug_in_has_to_declare_the_settings_that_it_applies(monkeypatch: pytest.MonkeyPatch) -> None:
    sampler = SimpleNamespace(sampling_settings=("top_k",), info="mine", generate=print, close=lambda: None)
    monkeypatch.setattr(registry, "entry_points", lambda **_: [SimpleNamespace(load=lambda: lambda _: sampler)])
    request = EngineRequest(ModelSource("m", "mine"), SamplingSettings(top_k=3), 10)
    assert open_sampler(request) is sampler
    with pytest.raises(ModelError, match="engine mine cannot apply presence_penalty"):
        open_sampler(replace(request, settings=SamplingSettings(presence_penalty=1.0)))


@pytest.mark.parametrize(("cut_every", "told"), [(1, "4 of the last 4 samples"), (3, "4 of the last 10"), (10, None)])
def test_cut_thinking_is_told_once_and_early(cut_every: int, told: str | None) -> None:
    texts = ["[THINK]hm" if i % cut_every == 0 else "[THINK]hm[/THINK]x =" for i in range(100)]
    samples = [Sample("p", i, text, finish_reason=FinishReason.LENGTH) for i, text in enumerate(texts)]
    events: list[Event] = []
    assert list(warn_on_truncated_thinking(lambda: iter(samples), 512, events.append)) == samples
    assert len(events) == (told is not None)
    assert all(str(told) in str(event) and "--think-budget 32768" in str(event) for event in events)
