"""The groups of options that commands share: problems, model, sampling, agent, judging and output.

A command inherits whole groups (see `typer_adapter`). Values are validated by the command's spec, not here.
An option that defaults to ``None`` gets its real default from the spec; `show_default` only shows it in the help.
"""

import os
from dataclasses import fields
from functools import partial
from typing import Annotated, Any, Literal

from typer import Argument, Option

from halo_forge.cli import completion
from halo_forge.cli.roles import Role, with_role
from halo_forge.cli.typer_adapter import Options
from halo_forge.host import local_path
from halo_forge.models.controls import CONTROLS, Control

SCRIPTED = "scripted:"  # prefix of a model that replays the answers in a file


def expand_home(text: str) -> str:
    """Expand a ``~`` that the shell did not, as in ``--output=~/x.json``. Every option with a path uses this."""
    text = local_path(text)
    if text.startswith(SCRIPTED):
        return SCRIPTED + os.path.expanduser(text.removeprefix(SCRIPTED))
    return os.path.expanduser(text)


def _set_verbose(is_wanted: bool) -> None:
    if is_wanted:
        os.environ["HALO_FORGE_VERBOSE"] = "1"  # see `halo_forge._util.verbose`


text_argument = partial(with_role, Argument, role=Role.TEXT)
text_option = partial(with_role, Option, role=Role.TEXT)
path_argument = partial(text_argument, role=Role.PATH, parser=expand_home)
path_option = partial(text_option, role=Role.PATH, parser=expand_home)
set_option = partial(path_option, role=Role.SET, metavar="SET", autocompletion=completion.problem_sets)
model_option = partial(path_option, role=Role.MODEL, metavar="MODEL", autocompletion=completion.models)


def output_option(metavar: str, help_text: str, default: str | None = None) -> Any:
    """``--output``, which each command describes in its own way. `default` is only shown in the help."""
    role = Role.OUTPUT_FOLDER if metavar == "DIR" else Role.OUTPUT_FILE
    return path_option("--output", "-o", role=role, metavar=metavar, help=help_text, show_default=default or False)


# Options that a command may use without inheriting their group, or with a different default.

PROMPTS = set_option(
    "--prompts",
    "-p",
    help="The problems: demo, humaneval, composed, mbpp+, … (see `halo-forge data list`), a file or a loader.",
)
KeyOption = Annotated[
    list[str] | None,
    text_option(metavar="FIELD=KEY", help="Which key of your file has a field, such as tests=test_code; repeatable."),
]
Metrics = Annotated[
    str | None,
    text_option(
        metavar="M,M,…", help="Also report pass^K (all of K samples pass) or g-pass@K_TAU (a share TAU passes)."
    ),
]
Output = Annotated[
    str | None,
    output_option(
        "FILE",
        "The result file; its samples are kept beside it. '-' writes the JSON to standard output.",
        "results/NAME.json",
    ),
]
Config = Annotated[
    str | None,
    path_option(
        role=Role.TOML, metavar="FILE", help="Read options from a TOML file. Those given here take precedence."
    ),
]
AsJson = Annotated[bool, Option("--json", help="Print the result as JSON, and all else to standard error.")]
Html = Annotated[
    str | None, path_option(role=Role.OUTPUT_FILE, metavar="FILE", help="Also write a report as one HTML file.")
]
Figures = Annotated[
    str | None, path_option(role=Role.OUTPUT_FOLDER, metavar="DIR", help="Also draw charts for papers, as SVG and PNG.")
]
Results = Annotated[list[str], path_argument(metavar="RESULT", help="Result files, or folders of them.")]
Baseline = Annotated[
    str | None, path_option(metavar="RESULT", help="The result to compare the others with.", show_default="the first")
]
Require = Annotated[
    str | None,
    text_option(
        metavar="WHAT",
        help="Fail unless no-worse, better or equivalent to the baseline.",
        autocompletion=completion.gates,
    ),
]
Cluster = Annotated[
    str | None,
    text_option(
        role=Role.SERVERS,
        metavar="ADDRESS",
        help="Judge on other machines: a Ray cluster's HOST:PORT, auto, or URLs of halo-forge serve.",
    ),
]
AgentConfig = Annotated[
    str | None,
    path_option(
        metavar="FILE", help="Take prompts and limits from a YAML file of mini-swe-agent, such as swebench.yaml."
    ),
]
AllowInProcess = Annotated[
    bool, Option("--allow-in-process", help="Allow problems whose tests run in the answer's process.")
]
Verbose = Annotated[
    bool,
    Option(
        "--verbose",
        callback=_set_verbose,
        help="Print all details, with the first prompt, all requests and the compiler's command.",
    ),
]
MaxSamples = Annotated[int | None, Option(metavar="N", help="At most N samples per problem.", show_default="20")]
Fresh = Annotated[bool, Option("--fresh", help="Start over. The stored run is renamed, not deleted.")]
Gpus = Annotated[str | None, text_option(metavar="N|all", help="Use N GPUs of this machine, or all.", show_default="1")]
DryRun = Annotated[
    bool,
    Option("--dry-run", help="Check everything and print the plan: samples, tokens, cost, precision. Run nothing."),
]
Rejudge = Annotated[bool, Option("--rejudge", help="Judge all stored samples again, without generating them again.")]
HardwareMetrics = Annotated[
    bool,
    Option(
        "--hardware-metrics/--no-hardware-metrics",
        help="Measure memory, power and energy. This takes under 1% of one CPU.",
    ),
]
Protocol = Annotated[
    str | None,
    text_option(
        metavar="HARNESS",
        help="Prompt, sample and judge like another harness: evalplus, lm-eval, bigcode or livecodebench.",
        autocompletion=completion.protocols,
    ),
]
# The values of `PromptStyle`. Importing `halo_forge.types` for them would slow down --help.
Style = Annotated[
    Literal["auto", "chat", "completion"], Option(help="Prompt the model with a chat, or with a text to continue.")
]
MaxCost = Annotated[
    float | None, Option(metavar="USD", help="Stop when a paid model has cost this much; a higher limit resumes.")
]


class ProblemOptions(Options):
    """Options that select the problems."""

    HEADING = "Problems"

    prompts: Annotated[str | None, PROMPTS] = None
    key: KeyOption = None
    limit: Annotated[int | None, Option(metavar="N", help="Only the first N problems.")] = None
    only: Annotated[
        str | None,
        path_option(
            role=Role.FILE, metavar="FILE", help="Only the problems whose ids are in this file, one on each line."
        ),
    ] = None
    since: Annotated[
        str | None, text_option(metavar="DATE", help="Only problems from this day or month on: 2024-08.")
    ] = None
    until: Annotated[
        str | None, text_option(metavar="DATE", help="Only problems up to the end of this day or month.")
    ] = None
    shuffle: Annotated[
        int | None, Option(metavar="SEED", help="Put the problems in random order, so that --limit takes a sample.")
    ] = None
    shard: Annotated[
        str | None,
        text_option(metavar="I/N", help="Only the I-th of N parts of the problems; benchmark merge joins the results."),
    ] = None


class ModelOptions(Options):
    """Which model answers, and how it is run."""

    HEADING = "Model"

    model: Annotated[
        str | None,
        model_option(
            "--model",
            "-m",
            help="smollm2-135m (built in), a .gguf file, OWNER/NAME:Q4_K_M, a directory, a hub id, SERVICE:NAME such "
            "as ollama:qwen3-coder, a server's URL or URL#NAME, or scripted:FILE.",
        ),
    ] = None
    model_name: Annotated[
        str | None,
        text_option(
            metavar="NAME",
            help="The model's name in results. A server may answer under this name.",
            show_default="that of its file",
        ),
    ] = None
    engine: Annotated[
        str, text_option(metavar="NAME", help="The engine that runs the model.", autocompletion=completion.engines)
    ] = "auto"
    engine_option: Annotated[
        list[str] | None,
        text_option(
            role=Role.SETTING,
            metavar="KEY=VALUE",
            help="A setting of the engine; repeatable. llama.cpp takes context, gpu_layers, threads, slots, "
            "cache_type, flash_attention, kv_unified, ubatch_size, gpus_per_replica and chat_template, "
            "llama-server also args='FLAGS', transformers takes dtype and adapter, and vLLM its own arguments.",
        ),
    ] = None
    gpus: Gpus = None
    concurrency: Annotated[
        int | None,
        Option(
            metavar="N",
            help="Request N samples from a server, or play N episodes, at once.",
            show_default="by the engine",
        ),
    ] = None
    max_cost: MaxCost = None
    max_time: Annotated[
        str | None,
        text_option(metavar="TIME", help="Stop after this time, such as 30m or 8h, and score the answers so far."),
    ] = None
    request_field: Annotated[
        list[str] | None,
        text_option(metavar="KEY=JSON", help="An extra field for each request to a server; repeatable."),
    ] = None
    header: Annotated[
        list[str] | None,
        text_option(
            role=Role.HEADER,
            metavar="NAME=VALUE",
            help="An HTTP header for the server, such as 'X-Team=$VARIABLE'; repeatable.",
        ),
    ] = None


def _control_option(control: Control) -> object:
    default = f"{control.off:g}" if control.is_penalty else "off"
    return Annotated[type(control.off) | None, Option(metavar=control.metavar, help=control.help, show_default=default)]


class ControlOptions(Options):
    """An option for each control of sampling."""

    HEADING = "Truncations and penalties"

    __annotations__ = {name: _control_option(control) for name, control in CONTROLS.items()}
    vars().update(dict.fromkeys(CONTROLS))  # their defaults


class SamplingOptions(ControlOptions, Options):
    """How the model is prompted, and how its answers are sampled."""

    HEADING = "Sampling"

    samples: Annotated[
        int | None, Option("--samples", "-n", metavar="N", help="Samples for each problem.", show_default="20")
    ] = None
    greedy: Annotated[bool, Option("--greedy", help="One sample for each problem, at temperature 0.")] = False
    max_tokens: Annotated[
        int | None,
        Option(metavar="N", help="At most N tokens per sample.", show_default="36,864; 4,096 for a base model"),
    ] = None
    temperature: Annotated[float | None, Option(metavar="T", help="0 is greedy.", show_default="0.7")] = None
    top_p: Annotated[float | None, Option(metavar="P", help="Nucleus sampling.", show_default="0.95")] = None
    sampling: Annotated[
        Literal["default", "model"], Option(help="With 'model', unset sampling options come from the model's files.")
    ] = "default"
    seed: Annotated[int | None, Option(metavar="N", help="The seed for sampling.", show_default="0")] = None
    thinking: Annotated[
        Literal["on", "off"] | None, Option(help="Turn the model's thinking on or off.", show_default="the model's")
    ] = None
    reasoning_effort: Annotated[
        str | None,
        text_option(
            metavar="LEVEL",
            help="Such as low, medium or high.",
            show_default="the model's",
            autocompletion=completion.reasoning_efforts,
        ),
    ] = None
    think_budget: Annotated[
        int | None,
        Option(
            metavar="N", help="Tokens for thinking, on top of --max-tokens. Most engines then make the model answer."
        ),
    ] = None
    tries: Annotated[
        int | None,
        Option(
            metavar="N", help="Tries for each sample. After a failure, the model sees its errors.", show_default="1"
        ),
    ] = None
    feedback: Annotated[
        Literal["errors", "full"] | None,
        Option(help="What the model is told after a failure; full also shows the hidden test.", show_default="errors"),
    ] = None
    protocol: Protocol = None
    system_prompt: Annotated[
        str | None, text_option(metavar="TEXT", help="The system message of a chat.", show_default="the model's own")
    ] = None
    prompt_style: Style = "auto"
    prompt_revision: Annotated[
        int | None,
        Option(metavar="N", help="1 gives the prompts of version 1.0.", show_default="the newest, or a stored run's"),
    ] = None
    stop: Annotated[
        list[str] | None,
        text_option(metavar="TEXT", help="A stop sequence for completions, never for chat; repeatable."),
    ] = None
    stop_after_code: Annotated[
        bool, Option("--stop-after-code", help="End a chat answer after its first complete program, to save tokens.")
    ] = False
    fim_template: Annotated[
        str | None,
        text_option(
            metavar="NAME",
            help="For problems with a suffix: a template's name, or a text with {prefix} and {suffix}.",
            show_default="by the model's tokens",
        ),
    ] = None
    few_shot: Annotated[str | None, set_option(help="Problems with a solution, to use as examples.")] = None
    n_few_shot: Annotated[
        int | None, Option(metavar="N", help="How many of these examples precede each problem.", show_default="0")
    ] = None


class AgentOptions(Options):
    """Whether and how the model works in a shell."""

    HEADING = "Agent"

    agent: Annotated[
        bool | None,
        Option(
            "--agent/--no-agent",
            help="Let the model work on each problem in a shell. Then --samples is 1, and --max-tokens limits a reply.",
            show_default="for SWE-bench and tasks from commits",
        ),
    ] = None
    agent_format: Annotated[
        Literal["tools", "text"] | None,
        Option(help="How the model asks for a command: by a tool call, or by a code block.", show_default="tools"),
    ] = None
    agent_config: AgentConfig = None
    agent_program: Annotated[
        str | None,
        path_option(
            metavar="NAME|FILE",
            help="Let the model work in this program: aider, claude-code, codex, opencode, pi, qwen-code, "
            "mini-swe-agent, or one that a TOML file defines.",
            autocompletion=completion.agent_programs,
        ),
    ] = None
    max_steps: Annotated[
        int | None,
        Option(
            metavar="N",
            help="Allow at most N model replies per episode. Raise it to continue a stored run's episodes.",
            show_default="100",
        ),
    ] = None
    with_files: Annotated[
        str | None,
        path_option(
            role=Role.FILE,
            metavar="DIR",
            help="Add this folder's files, such as AGENTS.md or a skill, to each workspace.",
        ),
    ] = None
    without_files: Annotated[
        list[str] | None,
        text_option(
            metavar="PATTERN", help="Remove files from each workspace, by a pattern as in .gitignore; repeatable."
        ),
    ] = None


class JudgingOptions(Options):
    """Options that affect verdicts, and where programs run."""

    HEADING = "Judging"

    verifier: Annotated[
        str,
        text_option(
            role=Role.VERIFIER,
            metavar="NAME",
            help="auto (by language), or one of `halo-forge verifiers list`.",
            autocompletion=completion.verifiers,
        ),
    ] = "auto"
    time_limit: Annotated[
        float | None, Option(metavar="S", help="CPU seconds that a program may use.", show_default="5")
    ] = None
    memory_limit: Annotated[
        int | None, Option(metavar="MB", help="Memory that a program may use.", show_default="512")
    ] = None
    compile_flags: Annotated[
        str | None,
        text_option(
            role=Role.FLAGS,
            metavar="FLAGS",
            help="Replace the compiler's flags.",
            show_default="C: -w -O2 -std=gnu17; C++: -O2 -std=gnu++17",
        ),
    ] = None
    python: Annotated[
        str | None,
        path_option(
            "--python",
            metavar="ENV",
            help="Run Python solutions and tests in this virtual environment, or with a requirements file.",
            show_default="the standard library and numpy",
        ),
    ] = None
    workers: Annotated[
        int | None, Option(metavar="N", help="Judge N programs at once.", show_default="one for each CPU")
    ] = None
    cluster: Cluster = None
    sandbox: Annotated[
        str,
        text_option(
            metavar="NAME",
            help="strict (bubblewrap), confined (no namespaces), or auto: the first that works here.",
            autocompletion=completion.sandboxes,
        ),
    ] = "auto"
    unsafe: Annotated[bool, Option("--unsafe", help="Run programs WITHOUT a sandbox, with your own rights.")] = False


_WHERE_PROGRAMS_RUN = ("python", "workers", "cluster", "sandbox", "unsafe")
VERDICT_OPTIONS = tuple(option.name for option in fields(JudgingOptions) if option.name not in _WHERE_PROGRAMS_RUN)
"""The options that only affect verdicts. A command that runs programs but judges no answer leaves them out."""


class OutputOptions(Options):
    """What is reported, and where it is written."""

    HEADING = "Output"

    output: Output = None
    note: Annotated[
        str | None, text_option(metavar="TEXT", help="Keep this note in the result, such as what you have changed.")
    ] = None
    as_json: AsJson = False
    verbose: Verbose = False
    html: Html = None
    k: Annotated[str | None, text_option(metavar="K,K,…", help="Report pass@k for these k.", show_default="1,5,10")] = (
        None
    )
    metrics: Metrics = None
    price_in: Annotated[float | None, Option(metavar="USD", help="The price of a million prompt tokens.")] = None
    price_out: Annotated[float | None, Option(metavar="USD", help="The price of a million generated tokens.")] = None
    price_cached: Annotated[
        float | None,
        Option(metavar="USD", help="The price of a million prompt tokens from a cache."),
    ] = None
    price_cache_write: Annotated[
        float | None,
        Option(
            metavar="USD",
            help="The price of a million prompt tokens that are written to a cache.",
            show_default="1.25 times --price-in",
        ),
    ] = None
    hardware_metrics: HardwareMetrics = True
    results_jsonl: Annotated[
        bool, Option("--results-jsonl", help="Also write NAME_results.jsonl: each sample with 'result' and 'passed'.")
    ] = False
    track: Annotated[
        list[str] | None,
        text_option(
            role=Role.TRACKER,
            metavar="TRACKER",
            help="Log the result to mlflow, wandb, trackio or tensorboard; repeatable.",
            autocompletion=completion.trackers,
        ),
    ] = None
    fresh: Fresh = False
    rejudge: Rejudge = False
    retry_refused: Annotated[
        bool, Option("--retry-refused", help="Resume the episodes and retry the answers that the server refused.")
    ] = False


class AllGroups(ProblemOptions, ModelOptions, SamplingOptions, AgentOptions, JudgingOptions, OutputOptions):
    """The options of a command that samples a model and judges its answers."""
