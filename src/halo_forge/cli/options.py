"""The options that several commands share, each defined once.

The options of a command are the fields of a dataclass. `command` builds typer's parameters from them.
"""

from __future__ import annotations

import inspect
import os
from collections.abc import Callable, Container
from dataclasses import fields
from functools import partial
from importlib import import_module
from typing import Annotated, Any, get_type_hints

import typer

from halo_forge.types import PromptStyle

SCRIPTED = "scripted:"


def typed_path(text: str) -> str:
    """Expand a ``~`` that the shell did not, as in ``--output=~/x.json``. Every option with a path uses this."""
    if text.startswith(SCRIPTED):
        return SCRIPTED + os.path.expanduser(text.removeprefix(SCRIPTED))
    return os.path.expanduser(text)


path_option = partial(typer.Option, parser=typed_path)

PROMPTS = path_option(
    "--prompts",
    "-p",
    metavar="SET",
    help="Problems: demo, humaneval, composed, mbpp+, … (see `halo-forge data list`), or a file.",
)
Prompts = Annotated[str, PROMPTS]
Verifier = Annotated[str, typer.Option(help="Who judges: auto (by language), or one of `halo-forge verifiers list`.")]
Ks = Annotated[str | None, typer.Option(metavar="K,K,…", help="Report pass@k for these k.", show_default="1,5,10")]
Tries = Annotated[
    int | None, typer.Option(help="Tries a sample: after a failure the model sees its errors.", show_default="1")
]
Metrics = Annotated[
    str | None,
    typer.Option(metavar="M,M,…", help="Also pass^K (all of K tries pass) or g-pass@K_TAU (that share of them)."),
]
Output = Annotated[
    str | None,
    path_option(
        "--output",
        "-o",
        metavar="FILE",
        show_default="results/NAME.json",
        help="Result file; its samples are kept beside it. '-' writes the JSON to standard output.",
    ),
]
AsJson = Annotated[bool, typer.Option("--json", help="Print the result as JSON; the table goes to standard error.")]
ResultsJsonl = Annotated[
    bool, typer.Option("--results-jsonl", help="Also write NAME_results.jsonl: each sample with 'result' and 'passed'.")
]
Html = Annotated[
    str | None, path_option(metavar="FILE", help="Also write a report to look at: one HTML file.", show_default=False)
]
Figures = Annotated[
    str | None, path_option(metavar="DIR", help="Also draw charts for papers, as SVG and PNG.", show_default=False)
]
Results = Annotated[
    list[str],
    typer.Argument(metavar="RESULT", parser=typed_path, help="Result files, or folders of them.", show_default=False),
]
Baseline = Annotated[
    str | None, path_option(metavar="RESULT", help="What the others are measured against.", show_default="the first")
]
Workers = Annotated[
    int | None, typer.Option(help="Samples judged at once.", show_default="one a processor; more with --cluster")
]
Cluster = Annotated[
    str | None,
    typer.Option(
        metavar="ADDRESS",
        help="Judge on other machines: a Ray cluster's HOST:PORT, auto, or URLs of halo-forge serve.",
        show_default=False,
    ),
]
Shard = Annotated[
    str | None,
    typer.Option(
        metavar="I/N",
        help="Only the I-th of N parts of the problems; benchmark merge joins the results.",
        show_default=False,
    ),
]
Limit = Annotated[int | None, typer.Option(help="Only the first so many problems.", show_default=False)]
Since = Annotated[
    str | None,
    typer.Option(metavar="DATE", help="Only contests from this day or month on: 2024-08.", show_default=False),
]
Until = Annotated[
    str | None,
    typer.Option(metavar="DATE", help="Only contests up to the end of this day or month.", show_default=False),
]
Shuffle = Annotated[
    int | None, typer.Option(metavar="SEED", help="Random order, so that --limit takes a sample.", show_default=False)
]
Only = Annotated[
    str | None,
    path_option(metavar="FILE", help="Only the problems whose ids are in it, one a line.", show_default=False),
]
Fresh = Annotated[bool, typer.Option("--fresh", help="Start over; what is there is kept aside.")]
Rejudge = Annotated[
    bool, typer.Option("--rejudge", help="Judge all texts that are there again; none is generated anew.")
]
Sandbox = Annotated[
    str,
    typer.Option(
        metavar="NAME", help="strict (bubblewrap), confined (no namespaces), or auto: the first that works here."
    ),
]
Unsafe = Annotated[bool, typer.Option("--unsafe", help="Run programs WITHOUT a sandbox, with your own rights.")]
Track = Annotated[
    list[str] | None,
    typer.Option(metavar="TRACKER", help="Log the result to mlflow, wandb, trackio or tensorboard; repeatable."),
]
PriceIn = Annotated[
    float | None, typer.Option(metavar="USD", help="Price of a million prompt tokens.", show_default=False)
]
PriceOut = Annotated[
    float | None, typer.Option(metavar="USD", help="Of a million generated tokens.", show_default=False)
]
HardwareMetrics = Annotated[
    bool,
    typer.Option(
        "--hardware-metrics/--no-hardware-metrics",
        help="Measure memory, power and energy meanwhile; it takes under 1% of one processor.",
    ),
]
TimeLimit = Annotated[float | None, typer.Option(metavar="S", help="CPU seconds a program may use.", show_default="5")]
MemoryLimit = Annotated[int | None, typer.Option(metavar="MB", help="Memory a program may use.", show_default="512")]
CompileFlags = Annotated[
    str | None,
    typer.Option(
        metavar="FLAGS", help="Instead of the default ones.", show_default="-w -O2, for C++ also -std=gnu++17"
    ),
]
Python = Annotated[
    str | None,
    path_option(
        "--python",
        metavar="ENV",
        help="Run Python solutions and tests in this virtual environment.",
        show_default="the standard library alone",
    ),
]
TopP = Annotated[float, typer.Option(help="Nucleus sampling.")]
MaxTokens = Annotated[int, typer.Option(help="Generated tokens a sample at the most.")]
EngineOption = Annotated[
    list[str] | None, typer.Option(metavar="KEY=VALUE", help="A setting of the engine (vllm); repeatable.")
]
SystemPrompt = Annotated[str | None, typer.Option(help="For chat.", show_default="the model's own")]
Protocol = Annotated[
    str | None,
    typer.Option(
        metavar="HARNESS",
        help="Prompt, sample and judge like another harness: evalplus, lm-eval, bigcode or livecodebench.",
        show_default=False,
    ),
]
Style = Annotated[PromptStyle, typer.Option(help="How problems are put to the model.")]


def given(options: Any, names: Container[str]) -> dict[str, Any]:
    """The options that have a value and are among `names`, by name."""
    values = {field.name: getattr(options, field.name) for field in fields(options)}
    return {name: value for name, value in values.items() if name in names and value is not None}


def command(options: type[Any], function: str) -> Callable[..., None]:
    """A function for typer that calls `function` with the parsed options, and exits with the status that it returns.

    Args:
        function: ``MODULE:NAME`` in `halo_forge.cli`. The module is imported only when the command runs.
    """

    def called(**values: Any) -> None:
        module, _, name = function.partition(":")
        raise typer.Exit(getattr(import_module(f"halo_forge.cli.{module}"), name)(options(**values)) or 0)

    hints = get_type_hints(options, include_extras=True)
    declared = inspect.signature(options).parameters.values()
    parameters = [field.replace(annotation=hints[field.name]) for field in declared]
    called.__annotations__ = hints
    called.__signature__ = inspect.Signature(parameters)  # type: ignore[attr-defined]
    return called
