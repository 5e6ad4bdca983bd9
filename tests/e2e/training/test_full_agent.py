"""`benchmark full --agent` from a teacher's episodes to the summary, with a student that always makes the same call."""

from __future__ import annotations

import json
import threading
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import pytest

from e2e.conftest import CommandLine
from e2e.training.test_full import TRAINABLE, WORDS, refused
from halo_forge.models.gguf_export.tools import LlamaCppTools
from halo_forge.models.registry import find_model
from halo_forge.models.weights.gguf import read_header
from halo_forge.training.examples.tokenized import IGNORED, read_examples
from halo_forge.training.raft.agent import as_gguf
from support.episodes.agents import FIX, call, project, said, scripted
from support.patience import LONG_S
from support.servers.serving import serving

pytestmark = [pytest.mark.extended, TRAINABLE]

TEMPLATE = Path(__file__).parents[3] / "examples/chatml-tools.jinja"
CALL = '<tool_call>\n{"name": "bash", "arguments": {"command": "true"}}\n</tool_call>'
FULL = (
    "benchmark", "full", "--model", "model", "--prompts", "test.jsonl", "--train-prompts", "train.jsonl",
    "--max-steps", "3", "--max-tokens", "8", "--cycles", "1", "--train-samples", "1", "--dev-share", "0",
    "--batch-size", "1", "--learning-rate", "1e-5", "--no-hardware-metrics", "--output", "out",
)  # fmt: skip


@pytest.fixture
def halo(tmp_path: Path, warm_torch: Mapping[str, str] | None) -> CommandLine:
    return CommandLine(tmp_path, warm_torch)


@pytest.fixture
def tokenizer(halo: CommandLine, small_directory: Path) -> Any:
    """Writes the student and the problems. Returns the student's tokenizer."""
    import torch
    import transformers

    from support.models.small_gguf import talkative
    from support.models.small_models import small_model

    words = transformers.AutoTokenizer.from_pretrained(small_directory)
    words.add_tokens([CALL])
    words.chat_template = TEMPLATE.read_text()
    place = halo.directory / "model"
    model = small_model("llama", small_directory, place, num_hidden_layers=1, vocab_size=len(words))
    tokens = words.convert_ids_to_tokens(range(len(words)))
    embeddings, output = talkative(tokens, {"": {CALL: 1.0}, CALL: {"<|im_end|>": 1.0}})
    with torch.no_grad():
        for name, weights in model.named_parameters():  # the layer adds little, but has a gradient
            weights.copy_(torch.ones_like(weights) if "norm" in name else weights / 30)
        model.model.embed_tokens.weight.copy_(torch.from_numpy(embeddings))
        model.lm_head.weight.copy_(torch.from_numpy(output))
    model.save_pretrained(place)
    words.save_pretrained(place)
    halo.write("train.jsonl", *map(project, WORDS[:5]))
    halo.write("test.jsonl", project(WORDS[5]))
    return words


@pytest.mark.timeout(900)
@pytest.mark.parametrize(
    "options",
    [
        (),
        pytest.param(
            ("--agent-format", "text", "--engine", "transformers", "--control", "sham"), marks=pytest.mark.nightly
        ),
    ],
    ids=["tools", "text"],
)
def test_a_student_learns_a_teachers_episodes(halo: CommandLine, tokenizer: Any, options: tuple[str, ...]) -> None:
    mistake = said("MISTAKE ```bash", call("{}", "python"))
    scripts = {
        "[apples]": [FIX],
        "[pears]": [mistake, FIX],
        "[plums]": ["cat notes.txt", FIX],
        "[figs]": ["seq 9999", FIX],  # more than the student's context
        "[dates]": ["true"],
    }
    with serving(scripted(scripts), context=40_000) as server:
        answer = halo(*FULL, *options, "--teacher", server.url, timeout=LONG_S)
    assert answer.status == 0, answer.err

    summary = halo.json("out/summary.json")
    selection = summary["cycles"][0]["selection"]
    assert selection["dropped"] == {"not good enough": 1, "too long for the student": 1}
    examples = read_examples(halo.directory / "out/cycle_1/examples.jsonl")
    assert sorted(str(example.problem_id) for example in examples) == ["apples", "pears", "plums"]
    for example in examples:
        learned = tokenizer.decode([token for token in example.labels if token != IGNORED])
        assert FIX in learned
        assert learned.endswith("Done.<|im_end|>\n")
        assert "exit status" not in learned
        assert "MISTAKE" not in learned
        assert ("<tools>" in tokenizer.decode(example.prompt)) == (not options)

    assert summary["cycles"][0]["drawn"]["format_rate"]["value"] == pytest.approx(3 / 5)
    assert "format_rate" in summary["test"]["differences"]["final - baseline"]
    assert not summary["test"]["apart"]
    assert "1 episode was too long to train on" in " ".join(answer.out.split())
    final = halo.json("out/final.json")
    assert (final["run"]["model"]["name"], final["agent"]["commands"]) == ("cycle_1", 0 if options else 3)
    assert not list((halo.directory / "out").rglob("tmp.*"))
    if options:
        assert summary["sham"]["selection"]["kept"] == 3


@pytest.mark.usefixtures("tokenizer")
def test_a_dry_run_plans_episodes_and_checks_the_template(halo: CommandLine, small_directory: Path) -> None:
    answer = halo(*FULL, "--dev-share", "0.2", "--dry-run", "--json")
    assert answer.status == 0, answer.err
    assert [run["max_steps"] for run in json.loads(answer.out)["runs"]] == [3] * 5

    complaint = refused(halo, *FULL, "--model", str(small_directory), "--dry-run").complaint
    assert "chat template ignores tools; add --agent-format text" in complaint


@pytest.mark.usefixtures("tokenizer")
def test_an_adapter_can_call_tools(halo: CommandLine) -> None:
    """It may be the base model, or a cycle that --keep-merged chosen has reduced to its adapter."""
    import peft
    import transformers

    adapter = halo.directory / "lora"
    model = transformers.AutoModelForCausalLM.from_pretrained(halo.directory / "model")
    peft.get_peft_model(model, peft.LoraConfig(target_modules=["q_proj"])).save_pretrained(adapter)
    tools = LlamaCppTools(None, threading.Event())
    with as_gguf(find_model(str(adapter)), tools, halo.directory / "tmp.gguf", adapter) as file:
        assert read_header(file).values["general.architecture"] == "llama"
