"""`models export`: the file, the comparison of its prompts, its Modelfile in a real Ollama, and the check."""

from __future__ import annotations

import json
import os
import shutil
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import closing, suppress
from pathlib import Path

import httpx2
import pytest

pytest.importorskip("peft", reason="exporting a model needs peft")

import peft
import transformers

from e2e.conftest import CommandLine
from halo_forge._util.processes.child import Child
from halo_forge.errors import ModelError, StoreError, UserError
from halo_forge.experiments.decide_settings import DecideSettings
from halo_forge.models.base import SamplingSettings
from halo_forge.models.gguf_export.compare import accepted_conversations, compare_prompts
from halo_forge.models.gguf_export.modelfile import go_template
from halo_forge.models.prompts.prompt_style import record_style
from halo_forge.models.prompts.prompt_tokenizer import PromptTokenizer
from halo_forge.models.remote.connecting.address import parse_address
from halo_forge.models.remote.engine import OpenAIEngine
from halo_forge.training.examples.tokenized import load_tokenizer
from halo_forge.training.exporting.model import ExportCheck, ModelExport, export_model
from halo_forge.training.exporting.spec import ModelExportSpec
from halo_forge.types import PromptStyle
from support.models.fixtures_models import THINKING_TEMPLATE, with_template
from support.models.small_models import small_model
from support.patience import LONG_S

pytestmark = [pytest.mark.extended, pytest.mark.engines, pytest.mark.filterwarnings("ignore")]
QUANTIZER = pytest.mark.skipif(shutil.which("llama-quantize") is None, reason="llama-quantize is not on the PATH")
OLLAMA = pytest.mark.skipif(shutil.which("ollama") is None, reason="ollama is not on the PATH")


def export(model: Path, output: Path, **settings: object) -> ModelExport:
    return export_model(ModelExportSpec(model=model, output=output, **settings), None, print, threading.Event())


@pytest.fixture(scope="module")
def model(small_directory: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    place = tmp_path_factory.mktemp("export") / "small"
    small_model("llama", small_directory, place, num_hidden_layers=1, hidden_size=256, head_dim=64)
    shutil.copy(small_directory / "chat_template.jinja", place)
    return place


@pytest.fixture(scope="module")
def made(model: Path) -> ModelExport:
    return export(model, model.with_name("out"), quantization="q8_0")


def tokenizer_with(model: Path, template: str) -> PromptTokenizer:
    tokenizer = transformers.AutoTokenizer.from_pretrained(model)
    tokenizer.chat_template = template
    return PromptTokenizer(tokenizer, set(), SamplingSettings(), "model")


def test_the_folder_has_the_file_and_a_modelfile_with_the_default_system_message(made: ModelExport) -> None:
    assert (made.gguf.name, made.comparison.differences) == ("small-Q8_0.gguf", ())
    assert made.modelfile is not None
    text = made.modelfile.read_text()
    assert text.startswith('FROM "./small-Q8_0.gguf"\nTEMPLATE """')
    assert "You are a helpful AI assistant" in text
    assert 'PARAMETER stop "<|im_end|>"\n' in text


def test_a_wrong_chat_template_is_caught_before_any_sample(made: ModelExport, model: Path, halo: CommandLine) -> None:
    with_template(made.gguf, THINKING_TEMPLATE, halo.directory / "wrong.gguf")
    done = halo("models", "export", str(model), "--gguf", "wrong.gguf", "--check", "composed", "--margin", "5")
    assert done.status == 1, done.err
    assert "chat template: for a question, after 1 equal tokens the model gets 'system" in done.out
    assert sorted(os.listdir(halo.directory / "models" / "wrong")) == ["export.json", "run.lock"]


def test_an_end_token_that_the_file_lacks_is_caught_and_our_writer_names_it(
    made: ModelExport, model: Path, tmp_path: Path
) -> None:
    """The template ends a turn with a token that is neither the tokenizer's EOS nor known to llama.cpp by name."""
    other = Path(shutil.copytree(model, tmp_path / "other"))
    tokenizer = transformers.AutoTokenizer.from_pretrained(model, extra_special_tokens=["<jupyter_start>"])
    tokenizer.chat_template = tokenizer.chat_template.replace("<|im_end|>", "<jupyter_start>")
    tokenizer.save_pretrained(other)
    found = compare_prompts(made.gguf, load_tokenizer(other, SamplingSettings()))
    assert "end token: the model stops at '<jupyter_start>', and the file does not" in found.differences
    assert export(other, tmp_path / "out", quantization="f16").comparison.differences == ()


def test_an_adapter_gives_the_file_of_its_merged_weights(model: Path, made: ModelExport, tmp_path: Path) -> None:
    import gguf

    config = peft.LoraConfig(r=2, target_modules=["v_proj"], init_lora_weights=False)
    adapted = peft.get_peft_model(transformers.AutoModelForCausalLM.from_pretrained(model), config)
    adapted.save_pretrained(tmp_path / "lora")
    file = export(tmp_path / "lora", tmp_path / "out", quantization="f32").gguf
    (written,) = (tensor for tensor in gguf.GGUFReader(file).tensors if tensor.name == "blk.0.attn_v.weight")
    merged = adapted.merge_and_unload().model.layers[0].self_attn.v_proj.weight
    assert written.data == pytest.approx(merged.detach().numpy())


@QUANTIZER
def test_llama_cpp_quantises(model: Path, tmp_path: Path) -> None:
    import gguf

    with pytest.raises(ModelError, match="unknown to llama-quantize"):
        export(model, tmp_path / "out", quantization="Q4_K_MM")
    file = export(model, tmp_path / "out").gguf
    assert gguf.GGUFReader(file).fields["general.file_type"].contents() == gguf.LlamaFileType.MOSTLY_Q4_K_M
    with pytest.raises(ModelError, match="IQ1_S needs an importance matrix"):
        export(model, tmp_path / "tiny", quantization="IQ1_S")


def test_all_that_is_missing_is_named_at_once_with_the_way_to_install_it(
    model: Path, small_directory: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(ModelError, match=r"needs llama.cpp's llama-quantize, .*; run: conda install -c conda-forge"):
        export(model, tmp_path / "out")
    with pytest.raises(ModelError, match=r"llama-quantize, .* --quantization Q8_0 without --imatrix needs none"):
        export(model, tmp_path / "out", quantization="Q8_0", imatrix=model / "config.json")

    small_model("window", small_directory, tmp_path / "mistral", num_hidden_layers=1)
    monkeypatch.setitem(sys.modules, "sentencepiece", None)
    with pytest.raises(ModelError, match=r"needs sentencepiece, llama.cpp's .* install sentencepiece && conda install"):
        export(tmp_path / "mistral", tmp_path / "out")
    with pytest.raises(ModelError, match=r"needs sentencepiece; run: \S+ -m pip install sentencepiece$"):
        export(tmp_path / "mistral", tmp_path / "out", quantization="f16")
    assert not (tmp_path / "out").exists()


def test_a_checks_fim_template_stays_out_of_the_modelfile(model: Path, made: ModelExport, tmp_path: Path) -> None:
    spec = ModelExportSpec(model=model, gguf=made.gguf, output=tmp_path)
    check = ExportCheck("demo", DecideSettings(require="no-worse", margin=5, fim_template="qwen", limit=1))
    with pytest.raises(UserError, match="no decision is possible"):  # so that nothing is sampled
        export_model(spec, check, print, threading.Event())
    assert made.modelfile is not None
    assert (tmp_path / "Modelfile").read_text().splitlines()[1:] == made.modelfile.read_text().splitlines()[1:]


@pytest.mark.parametrize(
    ("options", "says"),
    [({"verifier": "nope"}, "unknown verifier"), ({"fim_template": "qwen"}, "suffix"), ({"limit": 1}, "no decision")],
)
def test_a_mistake_in_the_check_is_found_before_the_conversion(
    model: Path, tmp_path: Path, options: dict[str, object], says: str
) -> None:
    spec = ModelExportSpec(model=model, quantization="q8_0", output=tmp_path)
    with pytest.raises(UserError, match=says):
        export_model(spec, ExportCheck.of("composed:60", {"margin": 50, **options}), print, threading.Event())
    assert os.listdir(tmp_path) == []


def test_a_mistake_in_the_check_of_another_tools_file_sets_nothing_aside(
    model: Path, made: ModelExport, tmp_path: Path
) -> None:
    export(model, tmp_path / "out", gguf=made.gguf)
    spec = ModelExportSpec(model=model, gguf=made.gguf, output=tmp_path / "out", fresh=True)
    check = ExportCheck.of("composed:60", {"margin": 50, "verifier": "nope"})
    with pytest.raises(UserError, match="unknown verifier"):
        export_model(spec, check, print, threading.Event())
    assert os.listdir(tmp_path) == ["out"]


@pytest.mark.parametrize("kept_bytes", [0, -5000])
def test_a_file_that_was_cut_off_is_converted_again(
    model: Path, made: ModelExport, tmp_path: Path, kept_bytes: int
) -> None:
    copy = shutil.copytree(made.gguf.parent, tmp_path / "copy")
    for file in copy.iterdir() if kept_bytes == 0 else [copy / made.gguf.name]:  # as if the copy's disk was full
        file.write_bytes(file.read_bytes()[:kept_bytes])
    assert export(model, copy, quantization="q8_0").gguf.read_bytes() == made.gguf.read_bytes()


def test_a_name_that_is_too_long_is_refused(model: Path, tmp_path: Path) -> None:
    with pytest.raises(StoreError, match="name too long"):
        export(model, tmp_path / ("x" * 300), quantization="f16")


def test_an_empty_output_does_not_stand_for_the_working_directory() -> None:
    with pytest.raises(UserError, match="--output is empty"):
        ModelExportSpec(model="m", output="")


def test_a_folder_with_other_files_is_refused(model: Path) -> None:
    with pytest.raises(StoreError, match="exists, and is not recognised"):
        export(model, model, quantization="f16")


@pytest.mark.parametrize(("model_folder", "output"), [("models/sft", "models/sft-gguf"), ("sft", "models/sft")])
def test_the_default_folder_of_gguf_is_not_the_model(
    model: Path, made: ModelExport, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, model_folder: str, output: str
) -> None:
    monkeypatch.chdir(tmp_path)
    shutil.copytree(model, model_folder)
    spec = ModelExportSpec(model=model_folder, gguf=shutil.copy(made.gguf, "sft.gguf"))
    assert export_model(spec, None, print, threading.Event()).modelfile == Path(output, "Modelfile")


def test_gguf_with_the_folders_own_file_gets_advice_that_works(model: Path, made: ModelExport, tmp_path: Path) -> None:
    copy = shutil.copytree(made.gguf.parent, tmp_path / "copy")
    with pytest.raises(UserError, match="repeat the command that made it, without --gguf"):
        export(model, copy, gguf=copy / made.gguf.name)
    assert export(model, copy, quantization="q8_0").comparison.differences == ()


def test_a_template_that_moves_the_system_message_gets_no_go_template(model: Path) -> None:
    moves = "{% for m in messages if m.role != 'system' %}{{ m.content }}{% endfor %}{{ messages[0].content }}"
    assert go_template(tokenizer_with(model, moves), "") is None


@pytest.mark.nightly
def test_the_check_has_the_gates_exit_status_and_resumes(model: Path, halo: CommandLine) -> None:
    check = ("--check", "composed:60", "--margin", "50", "--max-samples", "1", "--max-tokens", "2", "--json")
    command = ("models", "export", str(model), "-q", "Q8_0", *check)
    first, second = halo(*command, timeout=600), halo(*command, timeout=600)
    assert (first.status, second.status) == (0, 0), first.err
    assert ("converting" in first.err, "converting" in second.err) == (True, False)
    assert json.loads(second.out)["decision"] == halo.json("models/small-Q8_0/check/decision.json")
    assert "holds another export" in halo(*command, "-q", "f16", "-o", "models/small-Q8_0").complaint


@pytest.fixture
def ollama(tmp_path: Path) -> Iterator[dict[str, str]]:
    """The environment of an Ollama server of the test's own."""
    with socket.create_server(("127.0.0.1", 0)) as free:
        address = f"http://127.0.0.1:{free.getsockname()[1]}"
    environment = {"PATH": os.environ["PATH"], "HOME": str(tmp_path), "OLLAMA_HOST": address, "OLLAMA_NO_CLOUD": "1"}
    with Child(["ollama", "serve"], env=environment):
        deadline = time.monotonic() + LONG_S
        while time.monotonic() < deadline:
            with suppress(httpx2.HTTPError):
                httpx2.get(address, trust_env=False)
                break
            time.sleep(0.1)
        yield environment


@OLLAMA
def test_ollama_renders_the_trained_prompts(made: ModelExport, model: Path, ollama: dict[str, str]) -> None:
    subprocess.run(["ollama", "create", "small", "-f", str(made.modelfile)], env=ollama, check=True)
    with closing(OpenAIEngine(parse_address(f"{ollama['OLLAMA_HOST']}/v1#small", {}), SamplingSettings())) as engine:
        assert engine.prompt_choice.style is PromptStyle.CHAT
    tokenizer = load_tokenizer(model, SamplingSettings())
    for _, prompt in accepted_conversations(tokenizer):
        body = {"model": "small", "messages": prompt.message_dicts(), "stream": False, "_debug_render_only": True}
        answer = httpx2.post(f"{ollama['OLLAMA_HOST']}/api/chat", json=body, timeout=LONG_S, trust_env=False).json()
        assert answer["_debug_info"]["rendered_template"] == tokenizer.render(prompt)


@OLLAMA
def test_the_prompts_of_the_training_stay_with_the_file_and_in_ollama(
    model: Path, ollama: dict[str, str], tmp_path: Path
) -> None:
    """Also without our Modelfile, when Ollama takes the model for a chat model because of its template."""
    trained = shutil.copytree(model, tmp_path / "trained")
    record_style(trained, PromptStyle.COMPLETION)
    made = export(trained, tmp_path / "out", quantization="q8_0")
    assert (made.comparison.differences, made.comparison.remarks) == ((), ())
    bare = tmp_path / "Modelfile"
    bare.write_text(f"FROM {made.gguf}\n")
    for name, modelfile in (("ours", made.modelfile), ("bare", bare)):
        subprocess.run(["ollama", "create", name, "-f", str(modelfile)], env=ollama, check=True)
        address = parse_address(f"{ollama['OLLAMA_HOST']}/v1#{name}", {})
        with closing(OpenAIEngine(address, SamplingSettings())) as engine:
            assert engine.prompt_choice.style is PromptStyle.COMPLETION, name
