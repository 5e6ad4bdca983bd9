"""The help and the options of the ``benchmark`` commands, except ``full``, which is in `training`."""

from __future__ import annotations

from dataclasses import field
from typing import Annotated, Any, ClassVar, Literal

import typer

from halo_forge.cli import options
from halo_forge.cli.options import AllGroups, JudgingOptions, OutputOptions, ProblemOptions
from halo_forge.cli.roles import Role
from halo_forge.cli.typer_adapter import Options
from halo_forge.models.remote.services import SERVICES

OutputFormat = Literal["table", "json", "csv", "markdown", "latex"]

# The suggested first command. It shows results within a minute on two CPUs.
FIRST_RUN = """\
  halo-forge benchmark run --model smollm2-135m --prompts composed \\
      --limit 8 --samples 2
"""

_RUN_HELP = f"""\
Measure a model: sample programs, judge them, report pass@k.

The programs are compiled and run in a sandbox. With --agent, and on SWE-bench, the model works in a shell.

\b
Examples:
{FIRST_RUN}\
  halo-forge benchmark run --model ollama:qwen3-coder -p humaneval -n 1
  halo-forge benchmark run --model model.gguf --prompts humaneval
  halo-forge benchmark run --model models/raft/cycle_5_final -p test.jsonl
  halo-forge benchmark run --model org/model --engine vllm \\
      --engine-option tensor_parallel_size=2 --prompts humaneval
  halo-forge benchmark run --model http://localhost:8000/v1 -p humaneval
  halo-forge benchmark run --model http://localhost:8000/v1 --agent \\
      --prompts swe-bench-verified --limit 10

The services of SERVICE:NAME are {", ".join(SERVICES)}. Each gets only its own key, such as ANTHROPIC_API_KEY. Any
other server with OpenAI's interface is URL or URL#NAME, and takes its key from --header.

Run the same command again to resume a run that was stopped. Samples that exist are not generated again. While it
runs, benchmark report RESULT shows how far it is.

Exit status: 0 every sample was judged or --max-time is over, 2 a mistake in the command or its files, 3 something
could not be judged, 130 stopped.
"""


class RunOptions(AllGroups):
    __doc__ = _RUN_HELP  # a docstring cannot include `FIRST_RUN`

    COMMON = (
        "model",
        "prompts",
        "samples",
        "greedy",
        "limit",
        "max_tokens",
        "max_time",
        "agent",
        "output",
        "html",
        "config",
        "dry_run",
    )

    context: typer.Context  # for `typed_options`
    config: options.Config = None
    dry_run: options.DryRun = False


class SuiteOptions(AllGroups):
    """Rank several models, on one benchmark or more.

    Each model on each benchmark is an ordinary run, and one that fails does not stop the others. Everything is checked
    first. The results are shown as one table.

    \b
    Examples:
      halo-forge benchmark suite -m "ollama:*" -p humaneval --samples 1
      halo-forge benchmark suite -m "ollama:*" -p livecodebench:v6 --max-time 8h
      halo-forge benchmark suite -m ollama:qwen3-coder -m openai:gpt-6-luna \\
          -p humaneval --samples 1 --max-cost 2 --html best.html
      halo-forge benchmark suite suite.toml

    A repeated --temperature, --system-prompt or other setting of sampling is a sweep, with a row for each combination.
    In a file, each model and benchmark can have its own options (see halo-forge manual suites).

    Run the same command again to resume the suite, or after adding a model or a benchmark. What is complete is kept.

    Exit status: 0 every run is complete or --max-time is over, 2 a mistake in the command or its files, 3 a run failed
    or could not be judged, 130 stopped.
    """

    COMMON = ("model", "prompts", "samples", "limit", "max_time", "max_cost", "output", "html", "dry_run")
    LEFT_OUT: ClassVar = {"model_name": "a suite's file names its models"}

    context: typer.Context  # for `typed_options`
    file: Annotated[
        str | None,
        options.path_argument(
            role=Role.TOML, metavar="FILE", help="A suite in TOML, in place of the options of its runs."
        ),
    ] = None
    model: Annotated[
        list[str] | None,
        options.model_option(
            "--model", "-m", help="A model, as in benchmark run; repeatable. * matches those of Ollama or LM Studio."
        ),
    ] = None  # type: ignore[assignment]
    prompts: Annotated[
        list[str] | None, options.set_option("--prompts", "-p", help="A set of problems, or a file; repeatable.")
    ] = None  # type: ignore[assignment]
    output: Annotated[
        str | None, options.output_option("DIR", "The folder for the results.", "results/ranking, or results/FILE")
    ] = None
    dry_run: options.DryRun = False


class CheckpointsOptions(AllGroups):
    """Measure a trainer's checkpoints and their base model.

    Each checkpoint-N in the folder is an ordinary run, and the results are compared in the order of their steps.
    Several folders are several trainings, and the report draws a curve for each.

    \b
    Examples:
      halo-forge benchmark checkpoints out/ -p humaneval --greedy --html curve.html
      halo-forge benchmark checkpoints week1/ week2/ -p test.jsonl --html both.html

    Run the same command again to measure the new checkpoints. One that is still being written is skipped. The exit
    statuses are those of benchmark suite.
    """

    COMMON = ("prompts", "base", "samples", "greedy", "limit", "max_tokens", "output", "html", "dry_run")
    LEFT_OUT: ClassVar = {
        **dict.fromkeys(("model", "model_name"), "the folder has the models"),
        **dict.fromkeys(("concurrency", "max_cost", "request_field", "header"), "no server is asked"),
    }

    folders: Annotated[
        list[str], options.path_argument(role=Role.FILE, metavar="FOLDER", help="The output of each training.")
    ]
    prompts: Annotated[str, options.PROMPTS] = field()  # `field()` drops the inherited default, so it is required
    base: Annotated[str | None, options.model_option(help="The untrained model.", show_default="as recorded")] = None
    output: Annotated[str | None, options.output_option("DIR", "The folder for the results.", "results/NAME")] = None
    dry_run: options.DryRun = False


class ScoreOptions(ProblemOptions, JudgingOptions, OutputOptions):
    """Judge samples that exist already.

    A line of a JSONL file names its problem (task_id, problem_id or id) and holds either a completion, which is
    appended to the problem's prompt, or a solution, which is a whole program. Samples that EvalPlus, MultiPL-E,
    LiveCodeBench, bigcode-evaluation-harness and lm-evaluation-harness write are read too, and so are SWE-bench's
    predictions, with instance_id and model_patch (see halo-forge manual formats).

    \b
    Examples:
      halo-forge benchmark score samples.jsonl --prompts humaneval
      halo-forge benchmark score samples.jsonl.gz --prompts test.jsonl --k 1,10
      halo-forge benchmark score generations.json -p humaneval --results-jsonl
      halo-forge benchmark score preds.json --prompts swe-bench-verified

    Exit status: 0 every sample was judged, 2 a mistake in the command or its files, 3 something could not be judged,
    130 stopped.
    """

    COMMON = ("prompts", "protocol", "k", "output", "html", "dry_run")
    LEFT_OUT: ClassVar = {
        "rejudge": "nothing is generated, so --fresh does the same",
        "retry_refused": "no server is asked",
    }

    context: typer.Context  # for `typed_options`
    samples_file: Annotated[
        str, options.path_argument(role=Role.FILE, metavar="SAMPLES", help="A .jsonl or .json file, or a folder.")
    ]
    skip_unknown: Annotated[
        bool, typer.Option("--skip-unknown", help="Skip and count the samples of problems that the set does not have.")
    ] = False
    thinking_opened: Annotated[
        bool | None,
        typer.Option(
            "--thinking-opened/--no-thinking-opened",
            help="Whether the chat template wrote <think>, so that a text without </think> is only thinking.",
            show_default="as the samples show",
        ),
    ] = None
    prompts: Annotated[str, options.PROMPTS] = field()  # `field()` drops the inherited default, so it is required
    protocol: options.Protocol = None
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Check the samples and print the plan. Judge nothing.")] = (
        False
    )


class UpdateOptions(JudgingOptions):
    """Bring stored results up to date with changed tests or a new judge, without a model.

    Only the answers whose verdicts may have changed are judged again, and each result is rewritten in its
    place. The options for judging are those of each run, unless you give others.

    \b
    Examples:
      halo-forge benchmark update results/a.json results/b.json
      halo-forge benchmark update results/ --time-limit 10

    Exit status: 0 every sample was judged, 2 a mistake in the command or its files, 3 some results were not updated, or
    samples need the model or could not be judged, 130 stopped.
    """

    COMMON = ("prompts", "rejudge")

    context: typer.Context  # for `typed_options`
    results: options.Results
    prompts: Annotated[
        str | None,
        options.set_option(
            "--prompts", "-p", help="Where the problems are now.", show_default="where each run had them"
        ),
    ] = None
    rejudge: options.Rejudge = False


class MergeOptions(Options):
    """Join the results of all shards into one.

    Shards are runs with --shard 1/N to N/N, on any machines. The result is the one that a single run would have given.
    Copy each result with the files beside it. What an earlier merge wrote is kept aside.

    \b
    Examples:
      halo-forge benchmark run -m org/model -p humaneval --shard 3/10
      halo-forge benchmark merge results/model-humaneval-*-of-10.json -o all.json
    """

    results: options.Results
    prompts: Annotated[
        str | None,
        options.set_option(
            "--prompts", "-p", help="Where the problems are now.", show_default="where the shards had them"
        ),
    ] = None
    output: options.Output = None
    as_json: options.AsJson = False
    html: options.Html = None


class CompareOptions(Options):
    """Compare results: which is better, and is the gap real?

    The first result is the baseline. Results are files that benchmark run and score wrote, folders of them, or
    human-eval's NAME_results.jsonl. Results on the same problems have to be judged in the same way; otherwise they are
    refused, with the reason. Results on several benchmarks give one table, models by benchmarks.

    Exit status with --require: 0 it is shown, 1 the opposite is shown, 4 the data cannot tell.

    \b
    Examples:
      halo-forge benchmark compare results/base.json results/tuned.json
      halo-forge benchmark compare results/ --baseline results/sft.json --k 1,10
      halo-forge benchmark compare results/*.json --format latex
      halo-forge benchmark compare a.json b.json --show HumanEval/3
      halo-forge benchmark compare a.json b.json --require no-worse --margin 3
    """

    results: options.Results
    k: Annotated[str, typer.Option(metavar="K,K,…", help="Show pass@k for these k. The first one decides.")] = "1"
    tries: Annotated[int, typer.Option(help="Compare the pass rates after this many tries.")] = 1
    baseline: options.Baseline = None
    metrics: options.Metrics = None
    require: options.Require = None
    margin: Annotated[
        float | None, typer.Option(metavar="POINTS", help="The margin of --require, in percentage points.")
    ] = None
    show: Annotated[
        str | None, typer.Option(metavar="ID", help="Print how the code for the problem with this id differs.")
    ] = None
    force: Annotated[bool, typer.Option("--force", help="Compare even incomparable results, with a warning.")] = False
    format_: Annotated[OutputFormat, typer.Option("--format", help="What to print.")] = "table"
    output: Annotated[
        str | None, options.output_option("FILE", "Also write everything as JSON; '-' prints it instead.")
    ] = None
    html: options.Html = None
    figures: options.Figures = None
    verbose: options.Verbose = False


def _price_of_each(tokens: str) -> Any:
    return typer.Option(metavar="USD", help=f"The price of a million {tokens}; give it twice if the models differ.")


class DecideOptions(AllGroups):  # they apply to both models
    """Sample two models only until their difference is settled.

    The first model is the baseline. The second ends as better, worse, within the margin, or undecided. Problems come in
    a random order and then get more samples, with planned interim analyses that together err in at most 5% of the runs.

    \b
    Examples:
      halo-forge benchmark decide -m q8.gguf -m q4.gguf -p humaneval --margin 3
      halo-forge benchmark decide -m results/base.json -m new.gguf -p test.jsonl \\
          --require no-worse --margin 3

    Run the same command again to resume.

    Exit status: 0 settled, 4 not settled; with --require 0 shown, 1 the opposite is shown, 4 neither. 2 a mistake in
    the command or its files, 3 samples are missing, 130 stopped.
    """

    COMMON = ("model", "prompts", "margin", "require", "max_samples", "output", "html", "dry_run")
    LEFT_OUT: ClassVar = {
        "samples": "the plan of the interim analyses sets it, up to --max-samples",
        "shard": "each interim analysis needs all samples so far",
        "k": "the decision is on pass@1",
        "metrics": "the decision is on pass@1",
        "track": "both results end where the difference was settled, which biases each of them",
        "results_jsonl": "the results are rewritten at each interim analysis; their sample files have the verdicts",
    }

    model: Annotated[
        list[str],
        options.model_option(
            "--model", "-m", help="Give it twice, the baseline first. One may be the result of an earlier run."
        ),
    ] = field()  # type: ignore[assignment]
    model_name: Annotated[
        list[str] | None, options.text_option(metavar="NAME", help="Give it twice: the models' names in results.")
    ] = None  # type: ignore[assignment]
    prompts: Annotated[str, options.PROMPTS] = field()  # `field()` drops the inherited default, so it is required
    margin: Annotated[
        float | None, typer.Option(metavar="POINTS", help="Ignore differences of up to this many percentage points.")
    ] = None
    require: options.Require = None
    price_in: Annotated[list[float] | None, _price_of_each("prompt tokens")] = None  # type: ignore[assignment]
    price_out: Annotated[list[float] | None, _price_of_each("generated tokens")] = None  # type: ignore[assignment]
    price_cached: Annotated[list[float] | None, _price_of_each("cached tokens")] = None  # type: ignore[assignment]
    price_cache_write: Annotated[list[float] | None, _price_of_each("cache writes")] = None  # type: ignore[assignment]
    dry_run: options.DryRun = False
    max_samples: options.MaxSamples = None
    output: Annotated[str | None, options.output_option("DIR", "The folder for the results.", "in results/")] = None


class ReportOptions(Options):
    """Show a result, also while its run is running or stopped.

    Without options it prints the result, and lists the failed problems and the episodes that are being played. --show
    prints the samples or episodes of one problem. --list gives each result of a folder one line.

    --html writes one file, which needs no network and shows several results side by side: pass@k with intervals,
    outcomes, categories, tokens and time, and every sample with its prompt, its code, what the compiler said, and how
    the output differs from what was expected. Samples are read from the files beside a result.

    For a run of benchmark full, --html shows the cycles, the test before and after, and the loss.

    \b
    Examples:
      halo-forge benchmark report results/demo.json
      halo-forge benchmark report results/ --list
      halo-forge benchmark report results/demo.json --show HumanEval/3
      halo-forge benchmark report results/demo.json --html report.html
      halo-forge benchmark report results/full-smollm2-135m-demo --html r.html
      halo-forge benchmark report results/base.json results/rl.json --html r.html
      halo-forge benchmark report results/*.json --figures figures/
    """

    results: options.Results
    list_: Annotated[
        bool, typer.Option("--list", help="List the results with their dates and notes. Compare nothing.")
    ] = False
    show: Annotated[
        str | None, typer.Option(metavar="ID", help="Print the samples or episodes of the problem with this id.")
    ] = None
    full: Annotated[bool, typer.Option("--full", help="With --show, print all steps and outputs.")] = False
    format_: Annotated[
        OutputFormat | None,
        typer.Option("--format", help="What to print.", show_default="table, unless a file is written"),
    ] = None
    html: options.Html = None
    figures: options.Figures = None
    atif: Annotated[
        str | None, options.path_option(metavar="DIR", help="Also write an agent's episodes as ATIF, one file each.")
    ] = None
    k: Annotated[
        str | None, typer.Option(metavar="K,K,…", help="Show pass@k for these k.", show_default="the results'")
    ] = None
    baseline: options.Baseline = None
    force: Annotated[bool, typer.Option("--force", help="Show even incomparable results, with a warning.")] = False
    verbose: options.Verbose = False
