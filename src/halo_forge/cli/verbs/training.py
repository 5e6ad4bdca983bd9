"""The commands that train: ``benchmark full``, ``raft train`` and ``sft train``."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Annotated

import typer

from halo_forge.cli import options
from halo_forge.raft.enums import Control, Keep
from halo_forge.types import PromptStyle

Model = Annotated[
    str,
    options.path_option(
        "--model", "-m", metavar="MODEL", help="smollm2-135m (built in), a .gguf file, a directory or a hub id."
    ),
]
Seed = Annotated[int, typer.Option(help="Of the split, the samples and the training.")]
LearningRate = Annotated[float | None, typer.Option(help="At its highest.", show_default="by the width of the model")]
Epochs = Annotated[
    float, typer.Option(help="Passes over what was kept. Few examples get more, up to 10, to reach 30 steps.")
]
BatchSize = Annotated[int, typer.Option(help="Samples an optimiser step.")]
MicroBatch = Annotated[int, typer.Option(help="Of them at once in memory.")]
Rank = Annotated[int, typer.Option(help="Of the adapter (LoRA).")]
TrainGpus = Annotated[int, typer.Option(help="GPUs that train (accelerate).")]
Export = Annotated[
    str | None, typer.Option(metavar="gguf", help="Also write model.gguf for llama.cpp; gguf:f32, :bf16, :q8_0.")
]
TrainDirectory = Annotated[str, options.path_option("--output", "-o", metavar="DIR", help="Where everything is kept.")]


@dataclass(frozen=True, slots=True, kw_only=True)
class RaftOptions:
    """The options that `benchmark full` and `raft train` share; ``None`` stands for the default."""

    model: Model
    prompts: options.Prompts
    cycles: Annotated[int, typer.Option(help="Cycles of drawing, judging, keeping and training.")] = 2
    samples: Annotated[int, typer.Option("--samples", "-n", help="Samples a problem, of those that test.")] = 8
    train_samples: Annotated[int, typer.Option(help="Samples a problem, of those to train on.")] = 8
    tries: Annotated[
        int | None, typer.Option(help="Tries a sample; answers that were repaired are learnt too.", show_default="1")
    ] = None
    feedback: Annotated[str | None, typer.Option(hidden=True)] = None  # to say why full is refused
    temperature: Annotated[float, typer.Option(help="Of the test.")] = 0.7
    train_temperature: Annotated[float, typer.Option(help="Of the samples to train on.")] = 0.8
    top_p: options.TopP = 0.95
    max_tokens: options.MaxTokens = 512
    seed: Seed = 0
    limit: options.Limit = None
    dev_share: Annotated[float, typer.Option(help="Share of the problems that choose the cycle.")] = 0.1
    keep: Annotated[Keep, typer.Option(help="Samples that are right; or the best of each problem, if it compiles.")] = (
        Keep.ACCEPTED
    )
    per_problem: Annotated[int, typer.Option(help="Samples of one problem that are kept at the most.")] = 4
    solved_above: Annotated[
        float, typer.Option(help="Problems solved more often than this teach nothing: left out.")
    ] = 0.9
    go_on: Annotated[
        bool, typer.Option("--continue", help="Train each cycle's model on from the one before, not from the base.")
    ] = False
    learning_rate: LearningRate = None
    epochs: Epochs = 3.0
    batch_size: BatchSize = 8
    micro_batch: MicroBatch = 4
    rank: Rank = 16
    train_gpus: TrainGpus = 1
    verifier: options.Verifier = "auto"
    engine: Annotated[str, typer.Option(help="Which engine samples.")] = "auto"
    engine_option: options.EngineOption = None
    system_prompt: options.SystemPrompt = None
    prompt_style: options.Style = PromptStyle.AUTO
    time_limit: options.TimeLimit = None
    memory_limit: options.MemoryLimit = None
    compile_flags: options.CompileFlags = None
    python: options.Python = None
    allow_in_process: Annotated[
        bool, typer.Option("--allow-in-process", help="Also train on the problems that data from-repo has marked.")
    ] = False
    workers: options.Workers = None
    cluster: options.Cluster = None
    hardware_metrics: options.HardwareMetrics = True
    output: Annotated[
        str | None,
        options.path_option(
            "--output", "-o", metavar="DIR", help="Where everything is kept.", show_default="results/full-MODEL-SET"
        ),
    ] = None
    export: Export = None
    fresh: options.Fresh = False
    sandbox: options.Sandbox = "auto"
    unsafe: options.Unsafe = False


FULL_HELP = """\
Measure a model, train it, and measure it again.

It is trained on its own programs that the verifier accepted (RAFT), and tested on problems that it was not trained on.

\b
Examples:
  halo-forge benchmark full --model smollm2-135m --cycles 2
  halo-forge benchmark full --model smollm2-135m --prompts composed \\
      --cycles 2 --control sham --max-tokens 192
  halo-forge benchmark full --model Qwen/Qwen2.5-Coder-0.5B --cycles 2
  halo-forge benchmark full --model org/model -p humaneval --cycles 3

Run the same command again to resume a run that was stopped or killed.

Exit status: 0 done, 2 a mistake in the command or its files, 3 something failed or could not be judged, 130 stopped.
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class FullOptions(RaftOptions):
    """The shared training options, and those for the test."""

    prompts: options.Prompts = "demo"
    train_prompts: Annotated[
        str | None,
        options.path_option(
            metavar="SET",
            help="Train on these, and only test with --prompts.",
            show_default="demo-train for demo, else a part of --prompts",
        ),
    ] = None
    test_share: Annotated[float, typer.Option(help="Share of the problems that only test, where one set is split.")] = (
        0.3
    )
    control: Annotated[
        Control | None, typer.Option(help="Also train on samples kept at random, and test that.", show_default=False)
    ] = None
    html: options.Html = None
    track: options.Track = None


RAFT_HELP = """\
Sample, judge, keep the right programs, train, repeat.

This is RAFT without a test: benchmark full also tests before and after.

\b
Examples:
  halo-forge raft train --model models/sft --prompts train.jsonl --cycles 5
  halo-forge benchmark run --model models/raft/cycle_5_final -p test.jsonl

Each cycle trains the base model anew, on what all cycles kept. Run the same command again to resume a run that was
stopped or killed.
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class RaftTrainOptions(RaftOptions):
    """The shared training options, with a different default for ``--output``."""

    output: TrainDirectory = "models/raft"


SFT_HELP = """\
Train an adapter on answers from a file, and merge it.

\b
Examples:
  halo-forge sft train --model smollm2-135m --data data/answers.jsonl
  halo-forge sft train --model org/model --data org/dataset -o models/sft

The data are objects with 'prompt' and 'completion', or with 'messages' (docs/training.md). models/sft then means the
merged model.
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class SftOptions:
    """The options as given; ``None`` stands for the default."""

    model: Model
    data: Annotated[str, options.path_option(metavar="FILE", help="JSONL, or a data set of the hub.")]
    output: TrainDirectory = "models/sft"
    learning_rate: LearningRate = None
    epochs: Epochs = 3.0
    batch_size: BatchSize = 8
    micro_batch: MicroBatch = 4
    rank: Rank = 16
    train_gpus: TrainGpus = 1
    prompt_style: options.Style = PromptStyle.AUTO
    seed: Seed = 0
    hardware_metrics: options.HardwareMetrics = True
    export: Export = None
    fresh: options.Fresh = False
