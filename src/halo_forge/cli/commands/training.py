"""The help and the options of the commands that train: ``benchmark full``, ``raft train`` and ``sft train``."""

from __future__ import annotations

from typing import Annotated, ClassVar, Literal

from typer import Context, Option

from halo_forge.cli import options
from halo_forge.cli.options import AllGroups
from halo_forge.cli.typer_adapter import Options
from halo_forge.settings.declaring import Mode, same_as
from halo_forge.settings.model import Model
from halo_forge.settings.output import Output
from halo_forge.settings.problems import Inputs
from halo_forge.settings.sampling import Sampling
from halo_forge.settings.training import Cycles, HeldOutSampling, Lora, Sft, SftInputs, Testing

_TRAINABLE = "smollm2-135m (built in), a .gguf file, a directory or a hub id."
_RUN_DIRECTORY = "The directory of the run."


class TrainingOptions(Options, Lora):
    """How an adapter is trained."""

    HEADING = "Training"

    context: Context = None  # type: ignore[assignment]  # typer fills it in; only --config needs it
    config: options.Config = None


class CycleOptions(Options, Cycles):
    """How RAFT draws and selects the samples to train on."""

    HEADING = "Cycles"


class RaftOptions(CycleOptions, TrainingOptions, AllGroups, HeldOutSampling):
    """Sample, judge, keep the right programs, train, repeat.

    This is RAFT without a test: benchmark full also tests before and after.

    \b
    Examples:
      halo-forge raft train --model models/sft --prompts train.jsonl --cycles 5
      halo-forge benchmark run --model models/raft/cycle_5_final -p test.jsonl

    Each cycle trains the base model again, on what all cycles kept. Run the same command again to resume a run that was
    stopped or killed.
    """

    COMMON: ClassVar[tuple[str, ...]] = (
        "model",
        "prompts",
        "cycles",
        "teacher",
        "max_tokens",
        "output",
        "export",
        "dry_run",
    )
    MODE = Mode.TRAINING

    model: str | None = same_as(Inputs, "model", help=_TRAINABLE)
    tries: int | None = same_as(Sampling, "tries", help="Tries for each sample. Repaired answers are learned too.")
    stop_after_code: bool = same_as(
        Sampling, "stop_after_code", help="Sample and learn answers only up to the end of their code."
    )
    # This option exists only so that "full" gets an error that says why training refuses it.
    feedback: Annotated[Literal["errors", "full"] | None, Option(hidden=True)] = None
    output: Annotated[str | None, options.output_option("DIR", _RUN_DIRECTORY, "models/raft")] = None
    dry_run: options.DryRun = False


class FullOptions(RaftOptions, Testing):
    """Measure a model, train it, and measure it again.

    It is trained on its own programs that the verifier accepted (RAFT), and tested on problems that it was not trained
    on.

    \b
    Examples:
      halo-forge benchmark full --model smollm2-135m --cycles 2
      halo-forge benchmark full --model smollm2-135m --prompts composed \\
          --cycles 2 --control sham --max-tokens 192
      halo-forge benchmark full --model Qwen/Qwen2.5-Coder-0.5B --cycles 2
      halo-forge benchmark full --model org/model -p humaneval --cycles 3
      halo-forge benchmark full --model smollm2-135m --prompts composed \\
          --teacher HuggingFaceTB/SmolLM2-360M-Instruct
      halo-forge benchmark full --model org/model --prompts ./tasks --agent \\
          --teacher http://localhost:8000/v1

    Run the same command again to resume a run that was stopped or killed.

    Exit status: 0 done, 2 a mistake in the command or its files, 3 something failed or could not be judged, 130
    stopped.
    """

    COMMON = (
        "model",
        "prompts",
        "train_prompts",
        "train_only",
        "test_share",
        "cycles",
        "teacher",
        "control",
        "also_test",
        "greedy_test",
        "output",
        "html",
        "dry_run",
    )

    prompts: str = same_as(Inputs, "prompts", default="demo")
    output: Annotated[str | None, options.output_option("DIR", _RUN_DIRECTORY, "results/full-MODEL-SET")] = None


class SftOptions(TrainingOptions, SftInputs, Sft):
    """Train an adapter on answers from a file, and merge it.

    \b
    Examples:
      halo-forge sft train --model smollm2-135m --data data/answers.jsonl
      halo-forge sft train --model org/model --data org/dataset -o models/sft

    The rows have 'prompt' and 'completion', 'messages' or 'text', or are Alpaca or ShareGPT
    (see halo-forge manual sft). models/sft then means the merged model.
    """

    COMMON = (
        "model",
        "data",
        "output",
        "prompt_style",
        "thinking",
        "seed",
        "gpus",
        "dry_run",
        "as_json",
        "hardware_metrics",
        "fresh",
    )
    FIRST = ("prompt_columns", "answer_columns")

    model: str | None = same_as(Inputs, "model", help=_TRAINABLE)
    gpus: str | None = same_as(Model, "gpus")
    prompt_style: str = same_as(Sampling, "prompt_style")
    dry_run: options.DryRun = False
    as_json: options.AsJson = False
    verbose: options.Verbose = False
    hardware_metrics: bool = same_as(Output, "hardware_metrics")
    fresh: bool = same_as(Output, "fresh")
