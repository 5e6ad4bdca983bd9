"""Each row of docs/reference/architectures.md is true: a tiny model of the family goes the whole way."""

from __future__ import annotations

import json
import threading
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

pytest.importorskip("trl", reason="training is not installed (trl)")

import peft
import torch
import transformers

from halo_forge.errors import TrainingError
from halo_forge.models.base import GenerationRequest, SamplingSettings
from halo_forge.models.gguf_export.compare import compare_prompts
from halo_forge.models.gguf_export.convert import write_gguf
from halo_forge.models.gguf_export.tools import LlamaCppTools
from halo_forge.models.gguf_export.write import why_unsupported
from halo_forge.models.prompts.prompt_style import choice_from_metadata, record_style
from halo_forge.models.registry import EngineRequest, find_model, open_engine
from halo_forge.models.transformers.describe import read_config
from halo_forge.models.transformers.engine import TransformersEngine
from halo_forge.models.transformers.load import load
from halo_forge.models.transformers.save import save_model
from halo_forge.models.weights.directories import Checkpoint
from halo_forge.models.weights.gguf import read_header
from halo_forge.settings.enums import Layers
from halo_forge.solvers.prompts import prompt_for
from halo_forge.solvers.single import SingleTurn
from halo_forge.training.examples.tokenized import from_teacher, load_tokenizer, write_examples
from halo_forge.training.job import ADAPTER, FINAL_MODEL, Job, TrainFigures, TrainSettings, check_figures
from halo_forge.training.trainer import lora_trainer
from halo_forge.training.trainer.layers import with_new_adapter
from halo_forge.types import FinishReason, Language, Problem, PromptStyle, Sample, SamplingOverrides
from support.models.families import FAMILIES, write_family

pytestmark = [
    pytest.mark.nightly,
    pytest.mark.engines,
    pytest.mark.filterwarnings("ignore"),  # four libraries warn of each other
    pytest.mark.usefixtures("one_thread"),
]

PAGE = Path(__file__).parents[3] / "docs/reference/architectures.md"
IN_CI = ("Qwen3-Coder-Next", "Gemma 4 with experts")  # experts, recurrent layers, windows and images between them
EACH_FAMILY = pytest.mark.parametrize(
    "name", [name if name in IN_CI else pytest.param(name, marks=pytest.mark.nightly) for name in FAMILIES]
)
PROBLEM, ANSWER = Problem("p", "Print seven.", Language.PYTHON), "print(7)"
GREEDY = SamplingSettings(temperature=0.0, max_tokens=24)
BY_HEART = TrainSettings(batch=1, epochs=30, steps=0, learning_rate=1e-2, bf16=False)
ONE_STEP = replace(BY_HEART, epochs=1)
NEVER = threading.Event()


def table() -> dict[str, dict[str, str]]:
    """The cells of each family, by the heading of their column."""
    lines = [line for line in PAGE.read_text().partition("\n## ")[0].splitlines() if line.startswith("| ")]
    headings, *rows = ([cell.strip() for cell in line.strip("|").split("|")] for line in lines)
    return {row[0]: dict(zip(headings, row, strict=True)) for row in rows}


def answer_of(model: Path, engine: str) -> Sample:
    with closing(open_engine(EngineRequest(find_model(str(model), engine), GREEDY, 400))) as opened:
        (sample,) = SingleTurn(opened).generate([GenerationRequest(PROBLEM, 0, 1)], NEVER)
    return sample


def has_learned(sample: Sample) -> bool:
    return sample.text.endswith(ANSWER) and sample.finish_reason is FinishReason.STOP


def trained(base: Path, place: Path, settings: TrainSettings) -> TrainFigures:
    # Without a teacher's thinking, a model that thinks would not learn what comes before its answer.
    example = from_teacher(load_tokenizer(base, GREEDY), PROBLEM, Sample("p", 0, ANSWER, reasoning="Easy"), 1)
    write_examples(place / "examples.jsonl", [example])
    trainer = lora_trainer.LoraTrainer(Job(base, place / "examples.jsonl", place, settings), lambda **_: None)
    trainer.train()
    return trainer.compare_and_save()


@pytest.mark.extended
def test_the_table_has_the_tested_families() -> None:
    assert {name: row["`model_type`"] for name, row in table().items()} == {
        name: f"`{family.model_type}`" for name, family in FAMILIES.items()
    }


def is_in_a_file(tensor: torch.Tensor) -> bool:
    for line in Path("/proc/self/maps").read_text().splitlines():
        addresses, _, _, _, inode, *_ = line.split()
        start, end = (int(address, 16) for address in addresses.split("-"))
        if start <= tensor.data_ptr() < end:
            return inode != "0"
    return False


@EACH_FAMILY
def test_weights_that_are_merged_in_files_equal_pefts(name: str, model_directory: Path, tmp_path: Path) -> None:
    base = write_family(name, model_directory, tmp_path / "base")
    adapted = with_new_adapter(load(Checkpoint(base), "cpu", "float32"), replace(ONE_STEP, layers=tuple(Layers))).model
    for tensor in adapted.parameters():
        if tensor.requires_grad:
            torch.nn.init.normal_(tensor, std=0.1)
    adapted.save_pretrained(tmp_path / ADAPTER)

    weights = Checkpoint(base, (tmp_path / ADAPTER,))
    model = load(weights, "cpu", "bfloat16", scratch=tmp_path)
    assert [key for key, tensor in model.named_parameters() if tensor.ndim > 1 and not is_in_a_file(tensor)] == []
    save_model(model, weights, tmp_path / FINAL_MODEL)

    ours = load(Checkpoint(tmp_path / FINAL_MODEL), "cpu", "bfloat16").state_dict()
    theirs = {key: tensor.to(ours[key].dtype) for key, tensor in adapted.merge_and_unload().state_dict().items()}
    torch.testing.assert_close(ours, theirs, rtol=0, atol=0)


@pytest.mark.extended
@pytest.mark.nightly(cases=["Qwen3-Coder-Next"])
@pytest.mark.timeout(900)
@EACH_FAMILY
def test_a_family_goes_the_whole_way(name: str, model_directory: Path, tmp_path: Path) -> None:
    row, base = table()[name], write_family(name, model_directory, tmp_path / "base")
    assert not has_learned(answer_of(base, "transformers"))

    figures = trained(base, tmp_path, BY_HEART)
    check_figures(figures)
    assert (", ".join(figures.layers), ", ".join(figures.frozen)) == (row["layers that learn"], row["frozen layers"])
    merged = tmp_path / FINAL_MODEL
    assert (merged / "preprocessor_config.json").exists() == ("vision" in figures.frozen)
    for model in (merged, tmp_path / ADAPTER):
        assert has_learned(answer_of(model, "transformers"))

    assert (why_unsupported(read_config(Checkpoint(base))) is not None) == (row["GGUF writer"] == "converter")
    file = tmp_path / "trained.gguf"
    record_style(merged, PromptStyle.CHAT)
    write_gguf(Checkpoint(merged), file, "F32", None, LlamaCppTools(None, NEVER), lambda stage: None)
    header = read_header(file)
    assert header.layers - 1 == 4  # without a layer for multi-token prediction, which the weights lack
    assert choice_from_metadata(header.values).style is PromptStyle.CHAT
    differences = compare_prompts(file, load_tokenizer(merged, GREEDY)).differences
    assert ["a system message" in one for one in differences] == (
        [True] if name == "Olmo 3" else []
    )  # as the page says
    assert has_learned(answer_of(file, "llamacpp"))


@pytest.mark.parametrize("name", [name for name, row in table().items() if row["runs in `transformers`"] == "slowly"])
def test_a_batch_of_a_slow_family_has_the_greedy_texts_of_generate(
    name: str, model_directory: Path, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    base = write_family(name, model_directory, tmp_path)
    limits = {"a": 3, "b": 5, "c": 12}  # the last answer is carried over to a second batch
    problems = [
        Problem(key, "Print seven. " * (13 - limit), Language.PYTHON, sampling=SamplingOverrides(max_tokens=limit))
        for key, limit in limits.items()
    ]
    with closing(TransformersEngine(base, GREEDY, 400, dtype="float32")) as engine:
        samples = SingleTurn(engine).generate([GenerationRequest(problem, 0, 1) for problem in problems], NEVER)
        ours = {sample.problem_id: list(sample.token_ids) for sample in samples}
    assert "runs through transformers' generate(), which is slower" in caplog.text

    model = transformers.AutoModelForCausalLM.from_pretrained(base, dtype=torch.float32)
    tokenizer = load_tokenizer(base, GREEDY)
    for problem in problems:
        prompt = tokenizer.encode(prompt_for(problem, GREEDY))
        (theirs,) = model.generate(torch.tensor([prompt]), do_sample=False, max_new_tokens=limits[problem.id])
        assert ours[problem.id] == theirs[len(prompt) :].tolist()


@pytest.fixture(scope="module")
def mixture(model_directory: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A model with dense layers, shared experts and routed ones, whose tensors have the same names."""
    return write_family("DeepSeek-V2", model_directory, tmp_path_factory.mktemp("mixture"))


@pytest.mark.parametrize(
    ("layers", "changed"),
    [
        ((Layers.MLP,), {"mlp", "shared_experts"}),
        ((Layers.EXPERTS, Layers.ROUTERS), {"experts", "router"}),
    ],
)
def test_only_the_chosen_layers_change(
    mixture: Path, tmp_path: Path, layers: tuple[Layers, ...], changed: set[str]
) -> None:
    figures = trained(mixture, tmp_path, replace(ONE_STEP, layers=layers))
    assert tuple(figures.layers) == layers
    before, after = (
        lora_trainer.load(Checkpoint(place), "cpu", "float32").state_dict()
        for place in (mixture, tmp_path / FINAL_MODEL)
    )
    owners = {
        name.removesuffix(".weight").split(".")[-2] if not name.endswith("gate.weight") else "router"
        for name in before
        if not torch.equal(before[name], after[name])
    }
    assert owners == changed


def test_vision_layers_inside_the_decoder_get_no_adapter() -> None:
    sizes = {"hidden_size": 16, "intermediate_size": 16, "num_hidden_layers": 1, "num_attention_heads": 2}
    base = transformers.GitForCausalLM(transformers.GitConfig(vision_config=sizes, **sizes))
    modules = with_new_adapter(base, ONE_STEP).model.targeted_module_names
    assert {name.split(".")[1] for name in modules} == {"encoder"}


def test_audio_layers_inside_the_decoder_get_no_adapter() -> None:
    sizes = {"hidden_size": 16, "intermediate_size": 16, "num_hidden_layers": 1, "num_attention_heads": 2}
    audio = sizes | {"num_blocks": 1, "nemo_conv_channels": 16}
    config = transformers.Phi4MultimodalConfig(vision_config=sizes, audio_config=audio, num_key_value_heads=2, **sizes)
    assert with_new_adapter(transformers.Phi4MultimodalForCausalLM(config), ONE_STEP).layers == {
        "attention": 2,
        "mlp": 2,
    }


def test_a_model_that_calls_its_output_layer_the_decoder_gets_an_adapter() -> None:
    sizes = {"hidden_size": 16, "intermediate_size": 16, "num_hidden_layers": 1, "num_attention_heads": 2}
    base = transformers.ModernBertDecoderForCausalLM(transformers.ModernBertDecoderConfig(**sizes))
    assert with_new_adapter(base, ONE_STEP).layers == {"attention": 4, "mlp": 2}


def test_an_output_projection_in_a_module_of_its_own_counts_as_attention() -> None:
    sizes = {"hidden_size": 16, "intermediate_size": 16, "num_hidden_layers": 1, "num_attention_heads": 2}
    base = transformers.GitForCausalLM(transformers.GitConfig(vision_config=sizes, **sizes))
    assert with_new_adapter(base, ONE_STEP).layers == {"attention": 4, "mlp": 2}


def test_experts_share_the_rank(mixture: Path, tmp_path: Path) -> None:
    trained(mixture, tmp_path, ONE_STEP)
    config = json.loads((tmp_path / ADAPTER / "adapter_config.json").read_text())
    assert (set(config["rank_pattern"].values()), set(config["alpha_pattern"].values())) == ({8}, {16})
    shapes = lora_trainer.adapters.adapter_shapes(tmp_path / ADAPTER)
    assert shapes["base_model.model.model.layers.1.mlp.experts.lora_A.weight"][0] == 8 * 8  # of eight experts


def test_a_wrong_merge_of_experts_is_refused_by_the_check_of_each_layer(
    mixture: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    wrapper = peft.tuners.lora.ParamWrapper
    delta = wrapper.get_delta_weight
    monkeypatch.setattr(wrapper, "get_delta_weight", lambda *given: delta(*given).roll(1, 0))  # to the next expert
    with pytest.raises(TrainingError, match="a layer's output differs"):
        trained(mixture, tmp_path, ONE_STEP)
