"""The help and the options of the commands that train: ``benchmark full``, ``raft train`` and ``sft train``."""

from __future__ import annotations

from typing import Annotated, ClassVar, Literal

from typer import Context, Option

from halo_forge.cli import completion, options
from halo_forge.cli.options import AllGroups
from halo_forge.cli.roles import Role
from halo_forge.cli.typer_adapter import Options
from halo_forge.training.enums import NOT_FOR_RAFT, Control, Keep, KeepMerged, References

Model = Annotated[
    str | None,
    options.model_option("--model", "-m", help="smollm2-135m (built in), a .gguf file, a directory or a hub id."),
]
Seed = Annotated[int | None, Option(metavar="N", help="The seed of the split, samples and training.", show_default="0")]
_RUN_DIRECTORY = "The directory of the run."


class TrainingOptions(Options):
    """How an adapter is trained."""

    HEADING = "Training"

    context: Context = None  # type: ignore[assignment]  # typer fills it in; only --config needs it
    config: options.Config = None
    learning_rate: Annotated[
        float | None, Option(metavar="RATE", help="The peak learning rate.", show_default="by the model's width")
    ] = None
    epochs: Annotated[
        float | None,
        Option(
            metavar="N",
            help="Passes over the examples, such as 2 or 0.5.",
            show_default="usually 3, or up to 10 to reach 30 steps; for demo, 1",
        ),
    ] = None
    batch_size: Annotated[
        int | None,
        Option(
            metavar="N", help="Examples in each optimiser step.", show_default="8, or fitted to the examples and GPUs"
        ),
    ] = None
    micro_batch: Annotated[
        int | None, Option(metavar="N", help="At most N examples per forward pass.", show_default="4")
    ] = None
    max_length: Annotated[
        int | None,
        Option(metavar="N", help="Leave out examples of more than N tokens.", show_default="what fits into memory"),
    ] = None
    load_in_4bit: Annotated[
        bool, Option("--load-in-4bit", help="Hold the frozen weights in 4 bits while training (QLoRA).")
    ] = False
    rank: Annotated[int | None, Option(metavar="N", help="The rank of the LoRA adapter.", show_default="16")] = None
    layers: Annotated[
        str | None,
        options.text_option(
            metavar="KINDS",
            help="The layers to train, comma-separated: attention, mlp, experts, routers.",
            show_default="all but routers",
        ),
    ] = None
    train_gpus: Annotated[int | None, Option(metavar="N", help="Train on N GPUs.", show_default="--gpus")] = None
    export: Annotated[
        str | None,
        options.text_option(
            metavar="gguf",
            help="Also write model.gguf for llama.cpp, in f16; or gguf:f32, gguf:bf16 or gguf:q8_0.",
            autocompletion=completion.exports,
        ),
    ] = None
    llama_cpp: Annotated[
        str | None,
        options.path_option(
            metavar="DIR",
            help="A clone of llama.cpp, whose converter --export then uses.",
            show_default="its script on the PATH, or else a download",
        ),
    ] = None


class CycleOptions(Options):
    """How RAFT draws and selects the samples to train on."""

    HEADING = "Cycles"

    cycles: Annotated[
        int | None, Option(metavar="N", help="Cycles of sampling, judging, selecting and training.", show_default="2")
    ] = None
    teacher: Annotated[
        str | None,
        options.model_option(help="Another model, or a server's URL, that writes the first cycle's samples."),
    ] = None
    teacher_option: Annotated[
        list[str] | None,
        options.text_option(
            role=Role.SETTING,
            metavar="KEY=VALUE",
            help="An option of benchmark run for the teacher alone, such as think-budget=4096, concurrency=8 or "
            "price-in=0.5; repeatable.",
        ),
    ] = None
    train_samples: Annotated[
        int | None,
        Option(
            metavar="N",
            help="At most N samples for each training problem.",
            show_default="8; on a CPU 2 to 8; for demo, 1",
        ),
    ] = None
    train_temperature: Annotated[
        float | None, Option(metavar="T", help="The temperature of those samples.", show_default="0.8")
    ] = None
    dev_share: Annotated[
        float | None,
        Option(
            metavar="SHARE",
            help="The share of problems held out to pick the best cycle.",
            show_default="0.1; 0 for one cycle with a test",
        ),
    ] = None
    keep: Annotated[Keep, Option(help="Keep the correct samples, or each problem's best samples if they compile.")] = (
        Keep.ACCEPTED
    )
    references: Annotated[
        References | None,
        Option(help="Also learn the reference solutions of these problems.", show_default="none; for demo, unsolved"),
    ] = None
    per_problem: Annotated[
        int | None, Option(metavar="N", help="Keep at most N samples per problem.", show_default="4")
    ] = None
    solved_above: Annotated[
        float | None,
        Option(metavar="SHARE", help="Leave out problems that are solved more often than this.", show_default="0.9"),
    ] = None
    continue_training: Annotated[
        bool, Option("--continue", help="Start each cycle's training from the previous model, not from the base.")
    ] = False
    keep_merged: Annotated[
        KeepMerged, Option(help="Which cycles keep their merged weights. The others keep only their adapters.")
    ] = KeepMerged.ALL
    allow_in_process: options.AllowInProcess = False


class RaftOptions(CycleOptions, TrainingOptions, AllGroups):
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
    LEFT_OUT = NOT_FOR_RAFT

    model: Model = None
    samples: Annotated[
        int | None,
        Option(
            "--samples",
            "-n",
            metavar="N",
            help="Samples for each dev and test problem.",
            show_default="8; on a CPU 2 to 8; for an agent 1; for demo, 4",
        ),
    ] = None
    temperature: Annotated[
        float | None, Option(metavar="T", help="The temperature of the dev and test samples.", show_default="0.7")
    ] = None
    tries: Annotated[
        int | None,
        Option(metavar="N", help="Tries for each sample. Repaired answers are learned too.", show_default="1"),
    ] = None
    stop_after_code: Annotated[
        bool, Option("--stop-after-code", help="Sample and learn answers only up to the end of their code.")
    ] = False
    # This option exists only so that "full" gets an error that says why training refuses it.
    feedback: Annotated[Literal["errors", "full"] | None, Option(hidden=True)] = None
    seed: Seed = None
    output: Annotated[str | None, options.output_option("DIR", _RUN_DIRECTORY, "models/raft")] = None
    dry_run: options.DryRun = False


class FullOptions(RaftOptions):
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

    prompts: Annotated[str, options.PROMPTS] = "demo"
    output: Annotated[str | None, options.output_option("DIR", _RUN_DIRECTORY, "results/full-MODEL-SET")] = None
    train_prompts: Annotated[
        str | None,
        options.set_option(
            help="Train on this set, and use --prompts only for the test.",
            show_default="the set's training split, else a part of --prompts",
        ),
    ] = None
    train_only: Annotated[
        str | None,
        options.path_option(role=Role.FILE, metavar="FILE", help="Like --only, for the problems of --train-prompts."),
    ] = None
    test_share: Annotated[
        float | None,
        Option(
            metavar="SHARE", help="The share of problems held out for the test, if a set is split.", show_default="0.3"
        ),
    ] = None
    control: Annotated[Control | None, Option(help="Also train and test a control model on random samples.")] = None
    also_test: Annotated[
        list[str] | None, options.set_option(help="Measure both models on this set too, to find losses; repeatable.")
    ] = None
    greedy_test: Annotated[
        bool | None,
        Option(
            "--greedy-test/--no-greedy-test",
            help="Also test with greedy decoding.",
            show_default="not for agents and thinking models",
        ),
    ] = None


class SftOptions(TrainingOptions):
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

    model: Model = None
    data: Annotated[
        str | None,
        options.path_option(
            metavar="FILE", help="A JSONL file, a hub's OWNER/NAME[:CONFIG][:SPLIT], or a problem set."
        ),
    ] = None
    prompt_columns: Annotated[
        str | None, options.text_option(metavar="A,B", help="The columns of the prompt, if they have unusual names.")
    ] = None
    answer_columns: Annotated[str | None, options.text_option(metavar="A,B", help="The columns of the answer.")] = None
    output: Annotated[str | None, options.output_option("DIR", _RUN_DIRECTORY, "models/sft")] = None
    gpus: options.Gpus = None
    prompt_style: options.Style = "auto"
    thinking: Annotated[
        Literal["on", "off"] | None,
        Option(help="Train with the chat template's thinking on or off.", show_default="the model's"),
    ] = None
    seed: Seed = None
    dry_run: options.DryRun = False
    as_json: options.AsJson = False
    verbose: options.Verbose = False
    hardware_metrics: options.HardwareMetrics = True
    fresh: options.Fresh = False
