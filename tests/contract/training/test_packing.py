"""A directory of weights, written as a GGUF file: llama.cpp says with it what transformers says with the directory."""

from __future__ import annotations

import contextlib
import json
import os
import shutil
import threading
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from halo_forge.errors import ModelError
from halo_forge.models.base import GenerationRequest, SamplingSettings
from halo_forge.models.llamacpp import LlamaCppEngine
from halo_forge.solvers.prompts import prompt_for
from halo_forge.solvers.single import SingleTurn
from halo_forge.types import FinishReason, PromptStyle
from support.models.fixtures_models import LLAMA_KEY, llama_serving

pytest.importorskip("torch", reason="engine transformers is not installed (torch)")
pytest.importorskip("peft", reason="engine transformers is not installed (peft)")
pytest.importorskip("gguf", reason="GGUF files cannot be written (gguf)")

import gguf
import httpx2
import numpy as np
import torch
import transformers

from halo_forge.models.gguf_export.convert import needs_quantizer, write_gguf
from halo_forge.models.gguf_export.tools import LlamaCppTools
from halo_forge.models.gguf_export.write import FILE_TYPES, export_gguf, write_known_model
from halo_forge.models.prompts.prompt_tokenizer import PromptTokenizer
from halo_forge.models.transformers.describe import read_config
from halo_forge.models.weights.directories import Checkpoint
from support.models.fidelity import Reference, problems
from support.models.packable import MODELS, random_model
from support.models.small_gguf import WORDS, Reader

pytestmark = [pytest.mark.extended, pytest.mark.engines]

TOKENS = 40

short_model = partial(random_model, vocab_size=WORDS)


def logprobs(file: Path, tokens: list[int]) -> dict[int, float]:
    """llama.cpp's log-probabilities of the likeliest next tokens."""
    with llama_serving(file) as address:
        answer = httpx2.post(
            f"{address}/completion", timeout=60, headers={"Authorization": f"Bearer {LLAMA_KEY}"},
            json={"prompt": tokens, "n_predict": 1, "n_probs": 50, "temperature": 0.0},
        )  # fmt: skip
    best = answer.raise_for_status().json()["completion_probabilities"][0]["top_logprobs"]
    return {entry["id"]: entry["logprob"] for entry in best}


@pytest.mark.parametrize("kind", MODELS)
def test_llama_cpp_gives_the_same_probabilities(kind: str, small_directory: Path, tmp_path: Path) -> None:
    """Up to 0.0009 nats were found; rows in the wrong order give 0.3, missing factors of a long rope 0.17."""
    model = short_model(kind, small_directory, tmp_path)
    export_gguf(tmp_path, tmp_path / "model.gguf", "f32")
    tokens = [number * 37 % 1900 + 100 for number in range(100)]
    found = logprobs(tmp_path / "model.gguf", tokens)
    with torch.inference_mode():
        expected = model(torch.tensor([tokens])).logits[0, -1].log_softmax(-1)
    assert len(found) == 50
    assert all(abs(value - float(expected[token])) < 0.005 for token, value in found.items())


@pytest.fixture(scope="module")
def packed(model_directory: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    """The built-in model, unpacked and written again, in float32."""
    place = tmp_path_factory.mktemp("gguf") / "float32.gguf"
    export_gguf(model_directory, place, "f32")
    yield place
    place.unlink()


def test_every_number_and_word_comes_back(packed: Path, model_path: Path) -> None:
    before, after = Reader(model_path), Reader(packed)
    numbers = {tensor.name: gguf.dequantize(tensor.data, tensor.tensor_type) for tensor in before.tensors}
    assert {tensor.name for tensor in after.tensors} == set(numbers)
    assert all(np.array_equal(tensor.data, numbers[tensor.name]) for tensor in after.tensors)
    for name, field in before.fields.items():
        if name.startswith(("tokenizer.", "llama.")):
            assert after.fields[name].contents() == field.contents(), name


@pytest.mark.nightly
@pytest.mark.parametrize("style", [PromptStyle.CHAT, PromptStyle.COMPLETION])
def test_llama_cpp_writes_the_same_greedily(style: PromptStyle, packed: Path, model_directory: Path) -> None:
    settings = SamplingSettings(temperature=0.0, max_tokens=TOKENS, prompt_style=style, prompt_revision=1)
    tokenizer = transformers.AutoTokenizer.from_pretrained(model_directory)
    reference = Reference(transformers.AutoModelForCausalLM.from_pretrained(model_directory), tokenizer)
    known = PromptTokenizer(tokenizer, set(), settings, "here")
    asked = problems(style)[:2]
    with contextlib.closing(SingleTurn(LlamaCppEngine(packed, settings, 400))) as sampler:
        samples = list(sampler.generate([GenerationRequest(problem, 0, 1) for problem in asked], threading.Event()))
    for sample in samples:
        problem = next(problem for problem in asked if problem.id == sample.problem_id)
        prompt = known.encode(prompt_for(problem, known.settings))
        assert sample.prompt_tokens == len(prompt)
        ended = sample.finish_reason is FinishReason.STOP
        found = reference.compare(problem, prompt, sample.text, TOKENS, ended=ended)
        assert found is None or found.near_tie, found
    assert len(samples) == len(asked)


@pytest.mark.nightly
def test_other_types_round(small_directory: Path, tmp_path: Path) -> None:
    """By at most so much of the largest number in a tensor; vectors not at all."""
    short_model("qwen3", small_directory, tmp_path)
    export_gguf(tmp_path, tmp_path / "f32.gguf", "f32")
    exact = {tensor.name: tensor.data for tensor in gguf.GGUFReader(tmp_path / "f32.gguf").tensors}
    for form, apart in {"f16": 0.001, "bf16": 0.01, "q8_0": 0.01}.items():
        export_gguf(tmp_path, tmp_path / "other.gguf", form)
        for tensor in gguf.GGUFReader(tmp_path / "other.gguf").tensors:
            vector = "norm" in tensor.name
            assert tensor.tensor_type.name == ("F32" if vector else form.upper())
            off = np.abs(gguf.dequantize(tensor.data, tensor.tensor_type) - exact[tensor.name]).max()
            assert off <= (0 if vector else apart * np.abs(exact[tensor.name]).max())


@pytest.mark.nightly
def test_a_model_with_more_rows_than_tokens(small_directory: Path, tmp_path: Path) -> None:
    short_model("qwen2", small_directory, tmp_path)
    model = transformers.AutoModelForCausalLM.from_pretrained(tmp_path)
    model.resize_token_embeddings(WORDS + 8)
    model.save_pretrained(tmp_path)
    export_gguf(tmp_path, tmp_path / "model.gguf", "q8_0")
    field = gguf.GGUFReader(tmp_path / "model.gguf").fields["tokenizer.ggml.token_type"]
    assert field.contents()[WORDS - 2 :] == [int(gguf.TokenType.NORMAL)] * 2 + [int(gguf.TokenType.UNUSED)] * 8


def test_words_from_the_file_that_it_was_made_from(
    small_file: Path, small_directory: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Whatever splits text there need not be known here."""
    monkeypatch.setattr("halo_forge.models.gguf_export.tokenizer._SPLIT_RULES", {})
    short_model("llama", small_directory, tmp_path)
    export_gguf(tmp_path, tmp_path / "model.gguf", "f16", tokenizer_from=small_file)
    before, after = gguf.GGUFReader(small_file).fields, gguf.GGUFReader(tmp_path / "model.gguf").fields
    words = [name for name in before if name.startswith("tokenizer.")]
    assert words == [name for name in after if name.startswith("tokenizer.")]
    assert all(before[name].contents() == after[name].contents() for name in words)


def write_f16(place: Path, file: Path, tokenizer_from: Path | None = None) -> None:
    write_gguf(Checkpoint(place), file, "F16", None, LlamaCppTools(None, threading.Event()), print, tokenizer_from)


def changed(place: Path, **settings: Any) -> None:
    """Other settings in a model's config.json."""
    config = json.loads((place / "config.json").read_text())
    (place / "config.json").write_text(json.dumps(config | settings))


ROPE = {"rope_type": "linear", "rope_theta": 10000.0, "factor": 2.0}
REFUSED: dict[str, tuple[Callable[[Path], object], str]] = {
    "kind": (lambda place: changed(place, model_type="gpt2"), "gpt2 model.*convert_hf_to_gguf"),
    "window": (lambda place: changed(place, use_sliding_window=True), "sliding window.*convert_hf_to_gguf"),
    "rope": (lambda place: changed(place, rope_parameters=ROPE), "scaled by linear.*convert_hf_to_gguf"),
    "activation": (lambda place: changed(place, hidden_act="gelu"), "gelu.*convert_hf_to_gguf"),
    "weights": (lambda place: (place / "model.safetensors").unlink(), "holds no weights.*; copy"),
    "damaged": (lambda place: os.truncate(place / "model.safetensors", 5000), "cannot be written as a GGUF file"),
    "nothing": (lambda place: shutil.rmtree(place), "cannot be loaded"),
}  # fmt: skip


@pytest.fixture
def without_converter(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """llama.cpp's converter is not installed, and its download fails."""

    def download(*_: object) -> Path:
        raise ModelError("no network")

    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr("halo_forge.models.gguf_export.tools.cached_directory", download)


@pytest.mark.usefixtures("without_converter")
@pytest.mark.parametrize("kind", REFUSED)
def test_what_cannot_be_written(kind: str, small_directory: Path, tmp_path: Path) -> None:
    """One line, and neither a new file nor a part of one."""
    damage, complaint = REFUSED[kind]
    place = tmp_path / "model"
    short_model("qwen2", small_directory, place)
    damage(place)
    with pytest.raises(ModelError, match=complaint) as caught:
        write_f16(place, tmp_path / "out" / "model.gguf")
    assert "\n" not in str(caught.value)
    assert not (tmp_path / "out").exists() or list((tmp_path / "out").iterdir()) == []


@pytest.mark.usefixtures("without_converter")
def test_another_tokenizer_is_refused(small_file: Path, small_directory: Path, tmp_path: Path) -> None:
    """An unknown rule, a file of another model, and a rule that llama.cpp knows under this name otherwise."""
    as_bytes = {"type": "ByteLevel", "add_prefix_space": False, "trim_offsets": True}
    unknown = {"type": "Sequence", "pretokenizers": [{"type": "Punctuation"}, as_bytes]}
    short_model("llama", small_directory, tmp_path, {"pre_tokenizer": unknown})
    with pytest.raises(ModelError, match="not byte-level BPE of a known kind"):
        write_f16(tmp_path, tmp_path / "model.gguf")
    short_model("qwen2", small_directory, tmp_path)
    with pytest.raises(ModelError, match=r"llama\.cpp reads its tokenizer differently"):
        write_f16(tmp_path, tmp_path / "model.gguf", tokenizer_from=small_file)
    with pytest.raises(ModelError, match=rf"has {WORDS} tokens and .* 0"):
        write_f16(tmp_path, tmp_path / "model.gguf", tokenizer_from=bare(tmp_path / "bare.gguf"))
    with pytest.raises(ModelError, match=r"nowhere\.gguf: No such file"):
        write_f16(tmp_path, tmp_path / "model.gguf", tokenizer_from=tmp_path / "nowhere.gguf")
    assert not (tmp_path / "model.gguf").exists()


def bare(place: Path) -> Path:
    """A GGUF file without a tokenizer."""
    writer = gguf.GGUFWriter(place, "llama")
    writer.write_header_to_file()
    writer.write_kv_data_to_file()
    writer.close()
    return place


def test_weights_that_are_no_numbers(small_directory: Path, tmp_path: Path) -> None:
    model = short_model("llama", small_directory, tmp_path)
    with torch.no_grad():
        model.model.layers[1].mlp.up_proj.weight[3, 3] = 1e6
        model.save_pretrained(tmp_path)
        with pytest.raises(ModelError, match="too large for f16; write f32 or bf16"):
            export_gguf(tmp_path, tmp_path / "model.gguf")
        model.model.layers[1].mlp.up_proj.weight[3, 3] = float("nan")
        model.save_pretrained(tmp_path)
    with pytest.raises(ModelError, match="infinite numbers or NaN"):
        export_gguf(tmp_path, tmp_path / "model.gguf", "f32")


def test_a_file_gets_the_permissions_of_the_umask_or_of_its_predecessor(small_directory: Path, tmp_path: Path) -> None:
    short_model("llama", small_directory, tmp_path)
    file, umask = tmp_path / "model.gguf", os.umask(0o077)
    try:
        write_f16(tmp_path, file)
    finally:
        os.umask(umask)
    assert file.stat().st_mode & 0o777 == 0o600

    write_f16(tmp_path, file)
    assert file.stat().st_mode & 0o777 == 0o600


def test_other_types_are_left_to_the_quantizer() -> None:
    assert tuple(FILE_TYPES) == ("f32", "f16", "bf16", "q8_0")
    assert needs_quantizer("Q4_K_M", None)


def test_a_built_in_model_is_written_the_same_without_transformers(small_directory: Path, tmp_path: Path) -> None:
    short_model("llama", small_directory, tmp_path).to(torch.bfloat16).save_pretrained(tmp_path)
    for name, added in (
        ("config.json", {"rope_theta": read_config(Checkpoint(tmp_path)).rope_parameters["rope_theta"]}),
        ("tokenizer_config.json", {"chat_template": (small_directory / "chat_template.jinja").read_text()}),
    ):
        values = json.loads((tmp_path / name).read_text()) | added
        values.pop("rope_parameters", None)  # the files of the built-in model are older
        (tmp_path / name).write_text(json.dumps(values))
    export_gguf(tmp_path, tmp_path / "with.gguf", "q8_0")
    write_known_model(tmp_path, tmp_path / "without.gguf", "q8_0")
    assert (tmp_path / "without.gguf").read_bytes() == (tmp_path / "with.gguf").read_bytes()
