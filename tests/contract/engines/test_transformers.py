"""Engine transformers with real models: other architectures, adapters, little memory, and what is broken."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import warnings
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from halo_forge.errors import ModelError
from halo_forge.models.base import SamplingSettings
from halo_forge.solvers.single import SingleTurn
from halo_forge.types import PromptStyle, Sample

pytest.importorskip("torch", reason="engine transformers is not installed (torch)")
pytest.importorskip("peft", reason="engine transformers is not installed (peft)")
pytest.importorskip("gguf", reason="the model cannot be unpacked for transformers (gguf)")

import peft
import torch
import transformers

from halo_forge.models.decoding.token_choice import apply_penalties, sample_tokens
from halo_forge.models.transformers.engine import TransformersEngine
from halo_forge.models.transformers.load import read_tokenizer
from halo_forge.models.transformers.slots import TorchSlots, prefill
from halo_forge.models.weights.directories import Checkpoint
from support.models.small_models import ARCHITECTURES, GREEDY, assert_follows_generate, samples_of, small_model, talker
from support.runs.running import run

pytestmark = [pytest.mark.extended, pytest.mark.engines]

shallow_model = partial(small_model, num_hidden_layers=2)


def written(path: Path, settings: SamplingSettings, count: int = 1, **options: Any) -> dict[tuple[str, int], Sample]:
    return samples_of(SingleTurn(TransformersEngine(path, settings, 400, **options)), count)


@pytest.mark.parametrize("kind", ARCHITECTURES)
def test_every_architecture_writes_what_its_own_generate_writes(
    kind: str, small_directory: Path, tmp_path: Path
) -> None:
    model = shallow_model(kind, small_directory, tmp_path)
    assert_follows_generate(written(tmp_path, GREEDY), model, tmp_path)


def test_rows_do_not_see_each_other(small_directory: Path, tmp_path: Path) -> None:
    """To the last bit, with other sequences beside it, in other slots, and with a wider cache."""
    model = small_model("llama", small_directory, tmp_path)
    prompts = [list(range(50, 60 + 30 * i)) for i in range(12)]

    def logits(order: list[int]) -> dict[int, Any]:
        slots = TorchSlots(model, 16)
        for row, i in enumerate(order):
            slots.place(row, prefill(model, prompts[i]), len(prompts[i]) + 1)
        rows = slots.step([7] * len(order), [len(prompts[i]) for i in order])
        return dict(zip(order, rows, strict=True))

    alone = {i: logits([i])[i] for i in range(12)}
    for order in (list(range(12)), list(reversed(range(12))), [3, 9, 1]):
        assert all(torch.equal(row, alone[i]) for i, row in logits(order).items())


def test_an_adapter_is_put_on_the_base_that_it_names(small_directory: Path, tmp_path: Path) -> None:
    base, adapter = tmp_path / "base", tmp_path / "models" / "raft" / "cycle_5_final"
    model = small_model("llama", small_directory, base)
    config = peft.LoraConfig(r=4, target_modules=["q_proj", "v_proj"], init_lora_weights=False)
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", FutureWarning)  # PEFT asks transformers by a name that is going out of use
        tuned = peft.get_peft_model(model, config)
    tuned.save_pretrained(adapter)
    named = json.loads((adapter / "adapter_config.json").read_text())
    named["base_model_name_or_path"] = "../../../base"  # seen from the adapter
    (adapter / "adapter_config.json").write_text(json.dumps(named))
    samples = written(adapter, GREEDY)
    plain = written(base, GREEDY)
    assert_follows_generate(samples, tuned.eval(), base)
    assert {key: s.token_ids for key, s in samples.items()} != {key: s.token_ids for key, s in plain.items()}


def test_a_large_model_gets_bfloat16_unless_its_run_started_in_float32(
    small_directory: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    model = tmp_path / "model"
    small_model("llama", small_directory, model, num_hidden_layers=1).to(torch.bfloat16).save_pretrained(model)
    monkeypatch.setattr("halo_forge.models.transformers.engine.has_fast_bfloat16", lambda device: True)

    def runs_as(output: str, limit: int) -> str:
        settings = {"engine": "transformers", "samples": 1, "max_tokens": 2, "limit": limit}
        result, _ = run(model=model, prompts="composed", output=tmp_path / output, **settings)
        return str(result.run_record.model.engine_version).rpartition(", ")[2]

    assert runs_as("started.json", 1) == "cpu float32"
    monkeypatch.setattr("halo_forge.models.weights.description._LARGE_MODEL", 1)
    assert (runs_as("started.json", 2), runs_as("new.json", 1)) == ("cpu float32", "cpu bfloat16")


def test_reading_a_tokenizer_silences_transformers(small_directory: Path) -> None:
    transformers.logging.set_verbosity_warning()  # as in a new process
    read_tokenizer(Checkpoint(small_directory))
    assert transformers.logging.get_verbosity() == transformers.logging.ERROR


def test_top_p_keeps_the_smallest_sufficient_set() -> None:
    """Every token of a known distribution comes for exactly its share of the random numbers."""
    shares = [0.5, 0.2, 0.2, 0.1]
    logits = torch.tensor(shares).log().repeat(100, 1)
    uniforms = [(i + 0.5) / 100 for i in range(100)]
    for top_p, expected in ((1.0, [50, 20, 20, 10]), (0.65, [71, 29, 0, 0])):
        chosen = sample_tokens(logits, SamplingSettings(1.0, top_p), uniforms)
        counts = sorted((chosen.count(token) for token in range(4)), reverse=True)
        assert counts == pytest.approx(expected, abs=1)
    assert sample_tokens(logits[:2], SamplingSettings(0.0), [0.9, 0.1]) == [0, 0]


def test_a_nearly_flat_distribution_is_drawn_from_as_a_whole() -> None:
    """More tokens than are looked at first: the k-th best is where the summed shares pass the random number."""
    uniforms = [(i + 0.5) / 1000 for i in range(1000)]
    row = -torch.arange(1000, dtype=torch.float64) / 1000
    shares = row.softmax(0).cumsum(0)
    for top_p, mass in ((1.0, 1.0), (0.5, float(shares[shares < 0.5].max()))):
        expected = [int((shares <= u * mass).sum()) for u in uniforms]
        chosen = sample_tokens(row.float().repeat(1000, 1), SamplingSettings(1.0, top_p), uniforms)
        assert chosen == pytest.approx(expected, abs=1)


@pytest.mark.parametrize(
    "changes",
    [
        {"top_k": 5},
        {"top_k": 200},
        {"top_k": 20, "top_p": 0.8},
        {"top_k": 10**6},
        {"repetition_penalty": 1.5},
        {"min_p": 0.5},
        {"min_p": 0.02},
        {"min_p": 1e-9},
        {"min_p": 0.1, "top_p": 0.9},
    ],
    ids=str,
)
def test_tokens_are_drawn_as_from_the_processors_of_transformers(changes: dict[str, Any]) -> None:
    settings = replace(SamplingSettings(temperature=1.3, top_p=1.0), **changes)
    row = torch.randn(1, 500, generator=torch.Generator().manual_seed(0))
    prompt, answer = list(range(100)), list(range(50, 200))
    theirs = transformers.LogitsProcessorList(
        [
            transformers.RepetitionPenaltyLogitsProcessor(settings.repetition_penalty or 1.0),
            transformers.TemperatureLogitsWarper(settings.temperature),
            transformers.TopKLogitsWarper(settings.top_k or 500),
            transformers.TopPLogitsWarper(settings.top_p),
            transformers.MinPLogitsWarper(settings.min_p or 0.0),
        ]
    )
    shares = theirs(torch.tensor([prompt + answer]), row.clone()).softmax(-1)[0]
    draws = 2000
    logits = apply_penalties(row, settings, [prompt], [answer]).repeat(draws, 1)
    chosen = torch.tensor(sample_tokens(logits, settings, [(i + 0.5) / draws for i in range(draws)]))
    assert (shares[chosen] > 0).all()
    assert (chosen.bincount(minlength=500) - draws * shares).abs().max() <= 1


def test_the_presence_penalty_counts_the_answer_once_and_not_the_prompt() -> None:
    logits = apply_penalties(torch.zeros(2, 4), SamplingSettings(presence_penalty=1.5), [[0], [0]], [[1, 1, 2], []])
    assert logits.tolist() == [[0, -1.5, -1.5, 0], [0, 0, 0, 0]]


OUT_OF_MEMORY = """
import resource, sys, threading, logging
from pathlib import Path
from halo_forge.models.base import GenerationRequest, SamplingSettings
from halo_forge.models.transformers.engine import TransformersEngine
from halo_forge.solvers.single import SingleTurn
from halo_forge.types import Language, Problem
logging.basicConfig(level="WARNING", format="%(message)s", stream=sys.stdout)
settings = SamplingSettings(max_tokens=6, seed=1)
sampler = SingleTurn(TransformersEngine(Path(sys.argv[1]), settings, 400, slots=64))
warm = Problem("warm", "hi", Language.C)
list(sampler.generate([GenerationRequest(warm, 0, 1)], threading.Event()))
used = int(Path("/proc/self/statm").read_text().split()[0]) * resource.getpagesize()
problem = Problem("p", "a " * 100, Language.C)
for limit in (used + 400_000_000, -1):
    resource.setrlimit(resource.RLIMIT_AS, (limit, -1))
    for s in sorted(sampler.generate([GenerationRequest(problem, 0, 70)], threading.Event()), key=lambda s: s.index):
        print(s.index, s.token_ids)
"""


@pytest.mark.nightly
def test_out_of_memory_halves_the_batch_and_changes_nothing(small_directory: Path, tmp_path: Path) -> None:
    """With a model that is quick, has large keys and values, and is never in doubt between two words."""
    words = dict.fromkeys(range(50, 60), 0.1)
    talker(words, small_directory, tmp_path, num_attention_heads=32, num_key_value_heads=32, head_dim=64)
    command = [sys.executable, "-c", OUT_OF_MEMORY, str(tmp_path)]
    environment = {**os.environ, "MALLOC_ARENA_MAX": "1"}
    done = subprocess.run(command, stdout=subprocess.PIPE, text=True, env=environment, timeout=280, check=True)
    # How often the batch is halved depends on what else the process has mapped, such as its threads' stacks.
    said = [line for line in done.stdout.splitlines() if line.startswith("memory")]
    halvings = [f"memory ran out with {size} samples at once; continuing with {size // 2}" for size in (64, 32, 16, 8)]
    assert said
    assert said == halvings[: len(said)]
    lines = done.stdout.splitlines()[len(said) :]
    assert len(lines) == 140
    assert lines[:70] == lines[70:]  # short of memory, and free


def test_chat_needs_a_template(small_directory: Path, tmp_path: Path) -> None:
    small_model("llama", small_directory, tmp_path)
    assert written(tmp_path, replace(GREEDY, prompt_style=PromptStyle.AUTO))  # a base model is one that has none
    with pytest.raises(ModelError, match="no chat template"):
        SingleTurn(TransformersEngine(tmp_path, replace(GREEDY, prompt_style=PromptStyle.CHAT), 400))


@pytest.mark.parametrize(
    ("file", "content", "said"),
    [
        ("config.json", b"{", "cannot be loaded"),
        ("config.json", b'{"model_type": "t5"}', "cannot run"),
        ("config.json", b'{"model_type": "not-a-model"}', "cannot be loaded"),
        ("tokenizer.json", b"{}", "cannot be loaded"),
        ("model.safetensors", None, "no weights"),
        ("model.safetensors", b"\x00" * 100, "cannot be loaded"),
    ],
)
def test_what_is_broken_is_said_in_a_line(
    file: str, content: bytes | None, said: str, small_directory: Path, tmp_path: Path
) -> None:
    small_model("llama", small_directory, tmp_path)
    if content is None:
        (tmp_path / file).unlink()
    else:
        (tmp_path / file).write_bytes(content)
    with pytest.raises(ModelError) as caught:
        written(tmp_path, GREEDY)
    assert str(tmp_path) in str(caught.value)
    assert said in str(caught.value)
    assert "\n" not in str(caught.value)


def test_a_missing_tensor_is_not_made_up(small_directory: Path, tmp_path: Path) -> None:
    from safetensors.torch import load_file, save_file

    small_model("llama", small_directory, tmp_path)
    tensors = load_file(tmp_path / "model.safetensors")
    del tensors["model.layers.1.mlp.up_proj.weight"]
    save_file(tensors, tmp_path / "model.safetensors", metadata={"format": "pt"})
    with pytest.raises(ModelError, match=r"1 tensors are missing \(model\.layers\.1\.mlp"):
        written(tmp_path, GREEDY)


@pytest.mark.nightly
def test_a_hub_that_cannot_be_asked() -> None:
    command = [
        sys.executable, "-m", "halo_forge", "benchmark", "run", "--model", "no-such-org/no-such-model",
        "--prompts", "demo", "--samples", "1",
    ]  # fmt: skip
    environment = {**os.environ, "HF_HUB_OFFLINE": "1"}
    done = subprocess.run(command, capture_output=True, text=True, env=environment, timeout=120, check=False)
    assert done.returncode == 2
    assert "model 'no-such-org/no-such-model' is not in the local cache and the hub cannot be reached" in done.stderr
    assert "Traceback" not in done.stderr
