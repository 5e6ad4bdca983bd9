"""``halo-forge benchmark decide``: its own options, followed by those of ``benchmark run`` that fit two runs."""

from __future__ import annotations

from dataclasses import dataclass, field, fields, make_dataclass
from typing import Annotated, get_type_hints

import typer

from halo_forge.cli import options
from halo_forge.cli.verbs.benchmark import RunOptions

DECIDE_HELP = """\
Sample two models only until their difference is settled.

The first model is the baseline. The second ends as better, worse, within the margin, or undecided. Problems come in a
random order and then get more samples, with planned looks that together err in at most 5% of the runs.

\b
Examples:
  halo-forge benchmark decide -m q8.gguf -m q4.gguf -p humaneval --margin 3
  halo-forge benchmark decide -m results/base.json -m new.gguf -p test.jsonl \\
      --require no-worse --margin 3

Run the same command again to resume.

Exit status: 0 settled, 4 not settled; with --require 0 shown, 1 the opposite is shown, 4 neither. 2 a mistake in the
command or its files, 3 samples are missing, 130 stopped.
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class _OwnOptions:
    model: Annotated[
        list[str],
        options.path_option(
            "--model", "-m", metavar="MODEL", help="Twice, the baseline first. One may be the result of an earlier run."
        ),
    ]
    prompts: options.Prompts
    margin: Annotated[
        float | None, typer.Option(metavar="POINTS", help="A difference that does not matter, in percentage points.")
    ] = None
    require: Annotated[
        str | None, typer.Option(metavar="WHAT", help="A gate: no-worse, better or equivalent, against the baseline.")
    ] = None
    max_samples: Annotated[int | None, typer.Option(help="Samples a problem at most.", show_default="20")] = None
    output: Annotated[
        str | None,
        options.path_option("--output", "-o", metavar="FOLDER", help="For the results.", show_default="in results/"),
    ] = None
    model_name: Annotated[
        list[str] | None, typer.Option(metavar="NAME", help="Twice: what results call the models.")
    ] = None


_OF_ONE_RUN = (
    "samples",
    "k",
    "metrics",
    "shard",
    "html",
    "track",
    "results_jsonl",
    "config",
    "context",
)
_SHARED = [one for one in fields(RunOptions) if one.name not in (*_OwnOptions.__annotations__, *_OF_ONE_RUN)]
_HINTS = get_type_hints(RunOptions, include_extras=True)
DecideOptions = make_dataclass(
    "DecideOptions",
    [(one.name, _HINTS[one.name], field(default=one.default)) for one in _SHARED],
    bases=(_OwnOptions,),
    frozen=True,
    kw_only=True,
)
