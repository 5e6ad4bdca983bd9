"""The help and the options of ``benchmark decide``."""

from __future__ import annotations

from dataclasses import field
from typing import Annotated, ClassVar

import typer

from halo_forge.cli import options
from halo_forge.cli.options import AllGroups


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
        list[str] | None, typer.Option(metavar="NAME", help="Give it twice: the models' names in results.")
    ] = None  # type: ignore[assignment]
    prompts: Annotated[str, options.PROMPTS] = field()  # `field()` drops the inherited default, so it is required
    margin: Annotated[
        float | None, typer.Option(metavar="POINTS", help="Ignore differences of up to this many percentage points.")
    ] = None
    require: options.Require = None
    dry_run: options.DryRun = False
    max_samples: options.MaxSamples = None
    output: Annotated[str | None, options.output_option("DIR", "The folder for the results.", "in results/")] = None
