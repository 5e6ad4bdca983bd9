"""Training on long and thinking answers: the arithmetic, too little memory, what is learned, and the plan."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import threading
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from support.runs.running import write_lines

pytest.importorskip("trl", reason="training is not installed (trl)")

import torch
import transformers
import trl
from safetensors.torch import load_file

from halo_forge._util.processes.child import python_module
from halo_forge.errors import TrainingError
from halo_forge.models.base import SamplingSettings
from halo_forge.problems import load_problems
from halo_forge.report.content.plan_text import full_text
from halo_forge.runs.spec import JudgingSettings
from halo_forge.training import child
from halo_forge.training.examples.continuations import as_continuation, failing
from halo_forge.training.examples.tokenized import from_teacher, load_tokenizer, write_examples
from halo_forge.training.job import FINAL_MODEL, Job, TrainSettings, check_figures, read_figures
from halo_forge.training.machine.memory import describe_base
from halo_forge.training.micro_batches import MemoryLimits
from halo_forge.training.raft.execute import dry_run
from halo_forge.training.raft.phases import Trainer
from halo_forge.training.raft.plan import CyclePaths
from halo_forge.training.sft import execute as sft
from halo_forge.training.spec import FullSpec, RaftSpec, SftSpec
from halo_forge.training.trainer import checks
from halo_forge.training.trainer.lora_trainer import LoraTrainer
from halo_forge.types import Language, Problem, Sample
from halo_forge.types.events import ignore
from support.models.thinkers import examples_of, losses_of_trl, thinker
from support.runs.running import Events, refusal
from support.system.cgroups import limited_group

pytestmark = [
    pytest.mark.nightly,
    pytest.mark.engines,
    pytest.mark.filterwarnings("ignore"),
    pytest.mark.usefixtures("one_thread"),
]

LENGTHS = [20, 2100, 90, 700, 60, 500, 800, 35]
FOUR_STEPS = TrainSettings(epochs=4, steps=0, bf16=False)
NEVER = threading.Event()


@pytest.fixture(scope="module")
def base(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return thinker(tmp_path_factory.mktemp("thinker"))


def job_of(base: Path, place: Path, **settings: Any) -> Job:
    write_examples(place / "examples.jsonl", examples_of(LENGTHS))
    return Job(base, place / "examples.jsonl", place, replace(FOUR_STEPS, **settings))


@pytest.mark.parametrize("in_4_bits", [False, True])
def test_the_losses_are_those_of_trl_with_mixed_lengths(base: Path, tmp_path: Path, in_4_bits: bool) -> None:
    job, attempts = job_of(base, tmp_path, load_in_4bit=in_4_bits), []
    expected = losses_of_trl(job)
    trainer = LoraTrainer(job, lambda **message: attempts.append(message.get("attempt")))
    trainer.train()
    assert [step.loss for step in trainer.steps] == pytest.approx(expected, abs=1e-4)
    assert expected[-1] < expected[0] - 0.01
    assert [(one["examples"], one["length"]) for one in attempts if one][:3] == [(1, 2100), (2, 800), (1, 500)]
    assert any(weights.dtype == torch.uint8 for weights in trainer.model.parameters()) == in_4_bits

    figures = trainer.compare_and_save()
    check_figures(figures)
    assert figures.tokens == 4 * sum(LENGTHS)
    saved, original = (load_file(folder / "model.safetensors") for folder in (tmp_path / FINAL_MODEL, base))
    change = sum((saved[name] - original[name]).square().sum() for name in original) ** 0.5
    assert change == pytest.approx(figures.weight_change, rel=1e-3), "the saved weights were never quantised"


@pytest.mark.extended
def test_a_long_example_is_left_out_and_never_cut(base: Path, tmp_path: Path) -> None:
    notes = []
    trainer = LoraTrainer(job_of(base, tmp_path, max_length=90), lambda **message: notes.append(message.get("note")))
    trainer.train()
    assert "4 of 8 examples are left out for having 500 tokens or more, which favours short answers" in str(notes)
    assert trainer.compare_and_save().tokens == 4 * (20 + 90 + 60 + 35)
    with pytest.raises(TrainingError, match="leaves no example; give at least 20"):
        LoraTrainer(job_of(base, tmp_path, max_length=19), lambda **_: None)


def test_an_update_that_rounding_removes_is_noticed(base: Path, tmp_path: Path) -> None:
    trainer = LoraTrainer(job_of(base, tmp_path, max_length=90, learning_rate=1e-5), lambda **_: None)
    for weights in trainer.model.parameters():
        weights.data = weights.data.bfloat16().float()
    trainer.train()
    assert checks.update_kept(trainer.model, torch.bfloat16) < 0.9 < checks.update_kept(trainer.model, torch.float32)


@pytest.mark.parametrize("template", ["qwen3", "qwen3_5_think"])
def test_an_answer_without_thinking_does_not_teach_to_skip_it(tmp_path: Path, template: str) -> None:
    student = load_tokenizer(thinker(tmp_path, template), SamplingSettings())
    example = from_teacher(student, Problem("p", "Say hello.", Language.PYTHON), Sample("p", 0, "hello"), 1)
    assert student.text_of(example.prompt).endswith("assistant\n<think>\n\n</think>\n\n")
    assert student.text_of(example.answer) == "hello<|im_end|>"


def test_a_chat_answer_becomes_a_continuation_and_is_judged_again(tmp_path: Path) -> None:
    student = load_tokenizer(thinker(tmp_path, None), SamplingSettings())
    problems = load_problems("humaneval").only(["HumanEval/2"])
    function = 'def truncate_number(number):\n    """Mine."""\n    return number - floor(number)\n'
    answers = []
    for index, code in enumerate((f"from math import floor\n{function}", f"{function}floor = int\n")):
        chat = Sample("HumanEval/2", index, f"<think>Hm.</think>Here:\n```python\n{code}```\nDone.")
        answer = as_continuation(problems.problems[0], chat, student)
        assert answer is not None
        answers.append(answer)
    assert answers[0].text == "    from math import floor\n    return number - floor(number)\n"
    assert failing(problems, JudgingSettings(), NEVER, answers) == {("HumanEval/2", 1)}


def test_the_plan_knows_that_a_model_thinks_by_default(base: Path, tmp_path: Path) -> None:
    options: dict[str, Any] = {"prompts": "composed:40", "engine": "transformers", "output": tmp_path / "out"}
    specs = (FullSpec(model=base, thinking=switch, **options) for switch in (None, True, False))
    default, on, off = (dry_run(spec, ignore, NEVER) for spec in specs)
    generated = [plan.training and plan.training.generated_tokens for plan in (default, on, off)]
    assert generated[0] == generated[1] != generated[2]
    assert ["greedy" in full_text(plan) for plan in (default, off)] == [False, True]

    bounded = dry_run(RaftSpec(model=base, max_length=32, **options), ignore, NEVER)
    assert "--max-length 32 may leave out many examples" in full_text(bounded)

    taught = RaftSpec(model=base, thinking=False, teacher=base, teacher_option=["engine=transformers"], **options)
    assert "--thinking on keeps it" in full_text(dry_run(taught, ignore, NEVER))
    assert not any(tmp_path.iterdir())


@pytest.mark.parametrize(
    ("thought", "thinking", "advice"),
    [("Hm.", None, "--thinking on"), ("Hm.", True, None), ("", True, "--thinking off"), ("", None, None)],
)
def test_sft_says_if_its_answers_do_not_fit_the_switch_for_thinking(
    tmp_path: Path, thought: str, thinking: bool | None, advice: str | None
) -> None:
    messages = [{"role": "user", "content": "?"}, {"role": "assistant", "content": "!", "reasoning_content": thought}]
    model, data = (
        thinker(tmp_path / "m", "qwen3_5_nothink"),
        write_lines(tmp_path / "d.jsonl", [{"messages": messages}]),
    )
    spec, events = SftSpec(model=model, data=data, thinking=thinking, epochs=2, output=tmp_path / "out"), Events()
    assert "in 2 epochs" in full_text(sft.dry_run(spec, events, NEVER))
    assert advice in str(events) if advice else "warning" not in str(events)
    assert ("Hm." in str(events)) == bool(thought and thinking)
    assert "leaves no example" in refusal(sft.dry_run, spec.model_copy(update={"max_length": 5}), ignore, NEVER)
    assert not (tmp_path / "out").exists()


def test_a_training_stops_if_memory_would_cost_many_examples(base: Path, tmp_path: Path) -> None:
    job = replace(job_of(base, tmp_path), limits=MemoryLimits(fits=700, too_long=800))
    with pytest.raises(TrainingError, match="for 2 of 8 examples; give --max-length 700"):
        LoraTrainer(job, lambda **_: None).train()


def test_micro_batches_keep_trls_padding(base: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(trl, "SFTConfig", partial(trl.SFTConfig, pad_to_multiple_of=128))
    trainer = LoraTrainer(job_of(base, tmp_path, epochs=1, max_length=500), lambda **_: None)
    widths: list[int] = []
    trainer.model.get_input_embeddings().register_forward_pre_hook(lambda _, inputs: widths.append(inputs[0].shape[1]))
    trainer.train()
    assert widths[-3:] == [512, 128, 128]


def test_a_models_kernels_are_known_from_its_configuration(base: Path, tmp_path: Path) -> None:
    transformers.AutoConfig.for_model("qwen3_5_text").save_pretrained(tmp_path)
    assert describe_base(tmp_path).kernels == ("fla", "causal_conv1d")
    assert describe_base(base).kernels == ()


@pytest.mark.timeout(900)
def test_a_training_that_the_kernel_kills_goes_on_with_less(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    paths, wide = CyclePaths(tmp_path), thinker(tmp_path / "m", mlp=16_384)
    write_examples(paths.examples, examples_of([100, 200, 20_000]))
    with limited_group("memory", 2 << 30) as group:
        joining = ["/bin/sh", "-c", f'echo 0 >{group}/cgroup.procs; exec "$@"', "sh"]
        monkeypatch.setattr(child, "python_module", lambda *words: [*joining, *python_module(*words)])
        Trainer(1, NEVER, ignore).train(wide, paths, FOUR_STEPS)
    figures = read_figures(paths.figures)
    assert (figures.left_out, figures.longest, figures.tokens) == (1, 200, 4 * 300)


@pytest.mark.timeout(1800)
def test_two_cycles_finish_under_a_memory_cap_and_a_kill_loses_no_sample(tmp_path: Path) -> None:
    thinker(tmp_path / "m", mlp=8192)
    problems, answers = [], []
    for n, length in enumerate([500, 600, 700, 900, 1200, 1500, 2500, 20_000]):
        tests = {"entry_point": "add", "tests": f"assert add(5) == {5 + n}"}
        problems.append({"id": f"p{n}", "concept": f"c{n}", "prompt": f"Write add(x), which adds {n}.", **tests})
        code = f"```python\ndef add(x):\n    return x + {n}\n```"
        answers.append({"problem_id": f"p{n}", "text": f"<think>\n{'hmm, ' * (length // 5)}\n</think>\n\n{code}"})
    write_lines(tmp_path / "p.jsonl", problems)
    write_lines(tmp_path / "a.jsonl", answers)
    command = [
        "prlimit", f"--data={3 << 30}:", sys.executable, "-m", "halo_forge", "raft", "train", "-m", "m", "-o", "out",
        "-p", "p.jsonl", "--teacher", "scripted:a.jsonl", "--train-samples", "1", "--dev-share", "0",
        "--max-tokens", "8", "--epochs", "2", "--batch-size", "1", "--engine", "transformers",
    ]  # fmt: skip
    first = CyclePaths(tmp_path / "out/cycle_1")

    with subprocess.Popen(command, cwd=tmp_path, start_new_session=True) as killed:
        while not any(first.work.glob("trainer/*/DONE.json")):
            assert killed.poll() is None
            NEVER.wait(0.05)
        os.killpg(killed.pid, signal.SIGKILL)
    samples = first.root / "samples.samples.jsonl"
    before = samples.read_bytes()

    resumed = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert resumed.returncode == 0, resumed.stderr
    assert "resuming from the checkpoint" in resumed.stderr
    assert "In cycle 2, 1 example was too long" in resumed.stdout
    assert samples.read_bytes() == before
    assert read_figures(first.figures).examples == 7
