"""The table of formats in docs/reference/architectures.md is true, and a dry run agrees with its command."""

from __future__ import annotations

import copy
import io
import json
import re
import shutil
import threading
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

pytest.importorskip("trl", reason="training is not installed (trl)")

import peft
import torch
import transformers
from safetensors.torch import load_file

from halo_forge.errors import EngineUnfit, UserError
from halo_forge.models.base import SamplingSettings
from halo_forge.models.gguf_export.convert import _for_converter
from halo_forge.models.packages import not_installed
from halo_forge.models.transformers.describe import describe, kv_cache
from halo_forge.models.transformers.engine import TransformersEngine
from halo_forge.models.transformers.load import load, read_tokenizer
from halo_forge.models.vllm.engine import VllmEngine
from halo_forge.models.weights import hub
from halo_forge.models.weights.description import UNMERGED
from halo_forge.models.weights.directories import Checkpoint, resolve
from halo_forge.runs.execute import execute
from halo_forge.training.raft.phase_specs import PhaseSpec
from halo_forge.training.sft import execute as sft
from halo_forge.training.spec import SftSpec
from halo_forge.types.events import ignore
from support.models.families import FAMILIES
from support.models.small_models import bytes_tokenizer, in_4_bits, in_fp8, in_integers, in_mxfp4
from support.runs import running
from support.servers.loopback_hub import Trouble, hub_with

pytestmark = [
    pytest.mark.nightly,
    pytest.mark.engines,
    pytest.mark.filterwarnings("ignore"),  # four libraries warn of each other
    pytest.mark.usefixtures("one_thread"),
]

PAGE = Path(__file__).parents[3] / "docs/reference/architectures.md"
FORMATS = ("BF16", "NF4", "FP8", "MXFP4", "AWQ", "GPTQ")
SIZES: dict[str, Any] = {
    "vocab_size": 288, "hidden_size": 128, "intermediate_size": 128, "num_hidden_layers": 2, "num_attention_heads": 2,
    "num_key_value_heads": 2, "head_dim": 64, "eos_token_id": 256,
}  # fmt: skip
SAMPLING = {"engine": "transformers", "samples": 1, "max_tokens": 3}


def cells(name: str) -> list[str]:
    """A format's row in the table."""
    (row,) = re.findall(rf"^\| {name} \| (.*) \|$", PAGE.read_text(), re.MULTILINE)
    return list(row.removesuffix(" †").split(" | "))


@pytest.fixture(scope="module")
def models(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Path]:
    """A model in each format, with an adapter in its directory's sibling ``NAME-tuned``."""
    root = tmp_path_factory.mktemp("formats")
    llama, oss = root / "llama", root / "oss"
    torch.manual_seed(0)
    transformers.LlamaForCausalLM(transformers.LlamaConfig(**SIZES)).bfloat16().save_pretrained(llama)
    experts = transformers.GptOssConfig(**SIZES, num_local_experts=2, num_experts_per_tok=1)
    transformers.GptOssForCausalLM(experts).bfloat16().save_pretrained(oss)
    packed = (in_4_bits(llama), in_fp8(llama), in_mxfp4(oss), in_integers(llama, "awq"), in_integers(llama, "gptq"))

    lora = peft.LoraConfig(r=2, lora_alpha=32, target_modules=["q_proj", "v_proj"], init_lora_weights=False)
    tuned = peft.get_peft_model(transformers.AutoModelForCausalLM.from_pretrained(llama), lora)
    for model in (llama, *packed):
        bytes_tokenizer(model)
        tuned.peft_config["default"].base_model_name_or_path = str(model)
        tuned.save_pretrained(f"{model}-tuned")
    return dict(zip(FORMATS, (llama, *packed), strict=True))


@pytest.fixture(autouse=True)
def _in_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    running.write_problems(["a"])


def refusal_of(call: Callable[[], object]) -> str | None:
    try:
        call()
    except UserError as error:
        return str(error)
    return None


def sampling_refusal(model: object) -> str | None:
    planned = refusal_of(lambda: running.plan(model=str(model), **SAMPLING))
    assert refusal_of(lambda: running.run(model=str(model), **SAMPLING)) == planned
    return planned


@pytest.mark.parametrize("name", FORMATS)
def test_sampling(name: str, models: dict[str, Path]) -> None:
    cell = cells(name)[0]
    if not_installed(re.findall(r"`(\w+)`", cell)):
        assert f"{name.lower()} weights" in str(sampling_refusal(models[name]))
        return
    assert sampling_refusal(models[name]) is None
    held = TransformersEngine(models[name], SamplingSettings(), 10).description
    assert (held.format is not None) == cell.startswith("packed")


@pytest.mark.parametrize("name", FORMATS)
def test_an_adapter(name: str, models: dict[str, Path]) -> None:
    cell, refusal = cells(name)[1], sampling_refusal(f"{models[name]}-tuned")
    if cell == "refused":
        assert f"{name.lower()} weights" in str(refusal)
    else:
        assert refusal is None
        assert (UNMERGED in running.read_json("r.run.json")["model"]["runs_as"]) == (cell == "unmerged")


TRAININGS = [(name, in_4_bits, cells(name)[2 + in_4_bits]) for name in FORMATS for in_4_bits in (False, True)]


def training_refusal(model: object, in_4_bits: bool) -> str | None:
    data = running.write_lines("d.jsonl", ({"prompt": f"# {n}\n", "completion": f"x = {n}"} for n in range(4)))
    spec = SftSpec(model=str(model), data=data, output="out", epochs=1, batch_size=2, load_in_4bit=in_4_bits)
    planned = refusal_of(lambda: sft.dry_run(spec, ignore, threading.Event()))
    assert refusal_of(lambda: sft.execute(spec, ignore, threading.Event())) == planned
    return planned


@pytest.mark.parametrize(("name", "in_4_bits", "cell"), TRAININGS)
def test_training(name: str, in_4_bits: bool, cell: str, models: dict[str, Path]) -> None:
    refusal = training_refusal(models[name], in_4_bits)
    if cell == "refused":
        assert f"{name.lower()} weights" in str(refusal)
        return

    assert refusal is None
    base, saved = describe(Checkpoint(models[name])), load_file("out/final_model/model.safetensors")
    assert {str(tensor.dtype) for tensor in saved.values()} == {f"torch.{base.dtype}"}
    assert sum(tensor.nbytes for tensor in saved.values()) == base.unpacked_bytes
    assert sampling_refusal("out") is None


def test_an_unmerged_adapter_computes_what_peft_does(models: dict[str, Path]) -> None:
    adapter, ids = Path(f"{models['NF4']}-tuned"), torch.arange(20)[None]
    base = transformers.AutoModelForCausalLM.from_pretrained(models["NF4"], device_map="cpu")
    without, theirs = base(ids).logits, peft.PeftModel.from_pretrained(base, adapter)
    ours = load(resolve(adapter), "cpu", "float32", keep_quantized=True)
    assert torch.equal(ours(ids).logits, theirs(ids).logits)
    assert not torch.allclose(ours(ids).logits, without, atol=1e-2)
    assert ours.get_memory_footprint() == theirs.get_memory_footprint()


def test_a_base_in_4_bits_is_trained_as_it_is_stored(models: dict[str, Path]) -> None:
    model = load(Checkpoint(models["NF4"]), "cpu", "float16", in_4_bits=True).model
    layer = model.layers[0].mlp.up_proj
    stored = load_file(models["NF4"] / "model.safetensors")["model.layers.0.mlp.up_proj.weight"]
    assert torch.equal(layer.weight.data, stored)
    assert layer.compute_dtype == model.embed_tokens.weight.dtype == torch.float16


def test_a_run_with_a_merged_adapter_is_resumed_merged_and_never_mixed(models: dict[str, Path]) -> None:
    settings, merged = SAMPLING | {"model": f"{models['NF4']}-tuned"}, {"engine_option": {"adapter": "merged"}}
    running.run(**settings, **merged)  # it is stored as version 1.6 stored every adapter
    result, _ = running.run(**settings | {"samples": 2})
    assert (result.samples.total, running.read_json("r.run.json")["model"]["runs_as"]) == (2, ["cpu float32"])

    running.run(**settings, output="unmerged.json")
    assert UNMERGED in running.refusal(running.run, **settings, **merged, output="unmerged.json")


def test_a_training_samples_an_adapter_merged_like_the_models_that_it_trains(models: dict[str, Path]) -> None:
    def engine_version(model: str, output: str) -> str | None:
        spec = PhaseSpec(**running.spec(**SAMPLING, model=model, output=output).given())
        return execute(spec, ignore, threading.Event()).run_record.model.engine_version

    assert engine_version(f"{models['NF4']}-tuned", "base.json") == engine_version(str(models["BF16"]), "final.json")


def test_vllm_names_its_plug_in_for_bitsandbytes(models: dict[str, Path]) -> None:
    with pytest.raises(EngineUnfit, match="pip install vllm-bnb-plugin"):
        VllmEngine(models["NF4"], SamplingSettings(), 10)


@pytest.fixture
def downloads(
    name: str, models: dict[str, Path], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> Iterator[list[str]]:
    """The files that a hub has sent, which has the model `name` as ``org/NAME``."""
    files = {f"org/{name}/{file.name}": file.read_bytes() for file in models[name].iterdir()}
    with hub_with(files, trouble=(trouble := Trouble())) as address:
        monkeypatch.setattr("huggingface_hub.constants.ENDPOINT", address)
        template = address + "/{repo_id}/resolve/{revision}/{filename}"
        monkeypatch.setattr("huggingface_hub.constants.HUGGINGFACE_CO_URL_TEMPLATE", template)
        monkeypatch.setattr("huggingface_hub.constants.HF_HUB_CACHE", str(tmp_path / "cache"))
        yield trouble.sent


@pytest.mark.usefixtures("downloads")
@pytest.mark.parametrize("name", ["MXFP4"])
def test_the_data_type_is_known_before_the_download(models: dict[str, Path], tmp_path: Path) -> None:
    assert hub.fetch_description("org/MXFP4", tmp_path) == tmp_path
    assert json.loads((tmp_path / "config.json").read_text())["dtype"] == "bfloat16"
    assert describe(Checkpoint(tmp_path)).unpacked_bytes == describe(Checkpoint(models["MXFP4"])).unpacked_bytes


@pytest.mark.parametrize(("name", "in_4_bits"), [("AWQ", False), ("FP8", True)])
def test_a_format_is_refused_before_its_download(name: str, in_4_bits: bool, downloads: list[str]) -> None:
    assert f"{name.lower()} weights" in str(training_refusal(f"org/{name}", in_4_bits))
    assert "config.json" in downloads
    assert not any(file.endswith(".safetensors") for file in downloads)


@pytest.mark.parametrize("name", FAMILIES)
def test_the_kv_cache_is_that_of_transformers(name: str) -> None:
    config = transformers.AutoConfig.for_model(
        FAMILIES[name].model_type, **copy.deepcopy(FAMILIES[name].settings)
    ).get_text_config()
    with torch.device("meta"):
        model = transformers.AutoModel.from_config(config, dtype=torch.bfloat16)
        output = model(input_ids=torch.zeros(1, 200, dtype=torch.long), use_cache=True)
    (cache,) = (value for value in output.values() if isinstance(value, transformers.Cache))
    tensors = [getattr(layer, part, None) for layer in cache.layers for part in ("keys", "values")]
    ours = kv_cache(config)
    assert ours.bytes_for(200) - ours.state == pytest.approx(
        sum(one.nbytes for one in tensors if one is not None), 0.02
    )


@pytest.mark.extended
@pytest.mark.parametrize(
    ("file", "keys"),
    [
        ("config.json", {"model_type": "own", "auto_map": {"AutoConfig": "own.Own"}}),
        ("config.json", {"model_type": "vit", "auto_map": {"AutoModelForImageTextToText": "own.Own"}}),
        ("tokenizer_config.json", {"tokenizer_class": "Own", "auto_map": {"AutoTokenizer": ["own.Own", None]}}),
    ],
)
def test_a_models_own_code_never_runs(
    file: str, keys: dict[str, Any], models: dict[str, Path], monkeypatch: pytest.MonkeyPatch
) -> None:
    place = Path(shutil.copytree(models["BF16"], "own"))
    (place / file).write_text(json.dumps(json.loads((place / file).read_text()) | keys))
    (place / "own.py").write_text("open('has-run', 'w')")
    monkeypatch.setattr("sys.stdin", answers := io.StringIO("y\n" * 9))

    weights = Checkpoint(place)
    refusals = [refusal_of(call) for call in (lambda: read_tokenizer(weights), lambda: load(weights, "cpu", "float32"))]
    assert (answers.tell(), Path("has-run").exists()) == (0, False)
    assert any(refusals) or file == "tokenizer_config.json"  # its tokenizer.json may do without the code
    assert "auto_map" not in (_for_converter(place, Path("links")) / file).read_text()
