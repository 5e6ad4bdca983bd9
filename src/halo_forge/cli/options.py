"""The groups of options that commands share: problems, model, sampling, agent, judging and output.

Their settings are declared in `halo_forge.settings`. This module gives them their headings, and has the options that
only the command line has. A command inherits whole groups (see `typer_adapter`), and its spec validates the values.
"""

import os
from functools import partial
from typing import Annotated, Any, ClassVar

from typer import Argument, Option

from halo_forge.cli import completion
from halo_forge.cli.typer_adapter import Options
from halo_forge.models.controls import SamplingControls
from halo_forge.settings.declaring import same_as
from halo_forge.settings.judging import Judging
from halo_forge.settings.model import Model
from halo_forge.settings.output import Output, StoredAnswers
from halo_forge.settings.problems import Inputs, Problems
from halo_forge.settings.roles import Role, with_role
from halo_forge.settings.sampling import Agent, Sampling
from halo_forge.settings.values import expand_user_path


def _set_verbose(is_wanted: bool) -> None:
    if is_wanted:
        os.environ["HALO_FORGE_VERBOSE"] = "1"  # see `halo_forge._util.verbose`


text_argument = partial(with_role, Argument, role=Role.TEXT)
text_option = partial(with_role, Option, role=Role.TEXT)
path_argument = partial(text_argument, role=Role.PATH, parser=expand_user_path)
path_option = partial(text_option, role=Role.PATH, parser=expand_user_path)
set_option = partial(path_option, role=Role.SET, metavar="SET", autocompletion=completion.problem_sets)
model_option = partial(path_option, role=Role.MODEL, metavar="MODEL", autocompletion=completion.models)


def output_option(metavar: str, help_text: str, default: str | None = None) -> Any:
    """``--output``, which each command describes in its own way. `default` is only shown in the help."""
    role = Role.OUTPUT_FOLDER if metavar == "DIR" else Role.OUTPUT_FILE
    return path_option("--output", "-o", role=role, metavar=metavar, help=help_text, show_default=default or False)


Config = Annotated[
    str | None,
    path_option(
        role=Role.TOML, metavar="FILE", help="Read options from a TOML file. Those given here take precedence."
    ),
]
AsJson = Annotated[bool, Option("--json", help="Print the result as JSON, and all else to standard error.")]
Figures = Annotated[
    str | None, path_option(role=Role.OUTPUT_FOLDER, metavar="DIR", help="Also draw charts for papers, as SVG and PNG.")
]
Results = Annotated[list[str], path_argument(metavar="RESULT", help="Result files, or folders of them.")]
Baseline = Annotated[
    str | None, path_option(metavar="RESULT", help="The result to compare the others with.", show_default="the first")
]
Verbose = Annotated[
    bool,
    Option(
        "--verbose",
        callback=_set_verbose,
        help="Print all details, with the first prompt, all requests and the compiler's command.",
    ),
]
DryRun = Annotated[
    bool,
    Option("--dry-run", help="Check everything and print the plan: samples, tokens, cost, precision. Run nothing."),
]


class ProblemOptions(Options, Problems):
    HEADING = "Problems"

    prompts: str | None = same_as(Inputs, "prompts")


class ModelOptions(Options, Model):
    HEADING = "Model"

    model: str | None = same_as(Inputs, "model")


class ControlOptions(Options, SamplingControls):
    HEADING = "Truncations and penalties"


class SamplingOptions(ControlOptions, Options, Sampling):
    HEADING = "Sampling"


class AgentOptions(Options, Agent):
    HEADING = "Agent"


class JudgingOptions(Options, Judging):
    HEADING = "Judging"
    FIRST: ClassVar[tuple[str, ...]] = ("verifier", "time_limit", "memory_limit")


class OutputOptions(Options, Output, StoredAnswers):
    HEADING = "Output"
    FIRST: ClassVar[tuple[str, ...]] = ("output", "note")

    as_json: AsJson = False
    verbose: Verbose = False


class AllGroups(ProblemOptions, ModelOptions, SamplingOptions, AgentOptions, JudgingOptions, OutputOptions):
    """The options of a command that samples a model and judges its answers."""
