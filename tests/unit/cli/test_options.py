"""Each command takes whole groups of options, every option is a setting, and help and completion show them."""

from __future__ import annotations

import re
import subprocess
import sys
from typing import Any, get_args

import pytest
import typer
from typer.testing import CliRunner

from halo_forge.cli.app import app
from halo_forge.cli.commands import benchmark, export, from_repo, serve, tools, training
from halo_forge.cli.options import (
    AgentOptions,
    JudgingOptions,
    ModelOptions,
    OutputOptions,
    ProblemOptions,
    SamplingOptions,
)
from halo_forge.cli.other_names import with_our_names
from halo_forge.data.from_repo.spec import FromRepoSettings
from halo_forge.errors import UserError
from halo_forge.experiments.decide_settings import DecideSettings
from halo_forge.runs.spec import RunSettings, SampleFileSettings
from halo_forge.sandbox.base import Tier
from halo_forge.settings.declaring import Mode, declared, not_for
from halo_forge.settings.sampling import Sampling
from halo_forge.settings.values import SANDBOX_NAMES, PathName
from halo_forge.training.exporting.spec import ExportSettings
from halo_forge.training.spec import FullSettings, RaftSettings, SftSettings
from halo_forge.types import PromptStyle

ALL = (ProblemOptions, ModelOptions, SamplingOptions, JudgingOptions, OutputOptions)
OF_RAFT = (*ALL, AgentOptions, training.CycleOptions, training.TrainingOptions)
COMMANDS = {
    "benchmark run": (benchmark.RunOptions, (*ALL, AgentOptions)),
    "benchmark suite": (benchmark.SuiteOptions, (*ALL, AgentOptions)),
    "benchmark checkpoints": (benchmark.CheckpointsOptions, (*ALL, AgentOptions)),
    "benchmark score": (benchmark.ScoreOptions, (ProblemOptions, JudgingOptions, OutputOptions)),
    "benchmark decide": (benchmark.DecideOptions, (*ALL, AgentOptions)),
    "benchmark full": (training.FullOptions, OF_RAFT),
    "raft train": (training.RaftOptions, OF_RAFT),
    "sft train": (training.SftOptions, (training.TrainingOptions,)),
    "data check": (tools.CheckOptions, (ProblemOptions, JudgingOptions)),
    "data prepare": (tools.PrepareOptions, (ProblemOptions, JudgingOptions)),
    "data from-repo": (from_repo.FromRepoOptions, (JudgingOptions,)),
    "data export": (export.DataExportOptions, (ProblemOptions,)),
    "models export": (export.ModelExportOptions, (ProblemOptions, SamplingOptions, JudgingOptions)),
    "serve": (serve.ServeOptions, (JudgingOptions,)),
}
ROOT = typer.main.get_command(app)


def parameters(command: str) -> set[str]:
    found: Any = ROOT
    for word in command.split():
        found = found.commands[word]
    return {parameter.name for parameter in found.params}


def help_of(command: str) -> str:
    return CliRunner().invoke(app, [*command.split(), "--help"]).output


@pytest.mark.parametrize("command", COMMANDS)
def test_a_command_has_all_options_of_its_groups_that_are_for_its_mode(command: str) -> None:
    options, groups = COMMANDS[command]
    of_groups = set(declared(*groups))
    assert of_groups - parameters(command) == set(not_for(options.MODE, *groups))


@pytest.mark.parametrize(
    ("command", "settings", "refused"),
    [
        ("benchmark run", RunSettings, ()),
        ("benchmark score", SampleFileSettings, ()),
        ("benchmark decide", DecideSettings, not_for(Mode.DECIDE, RunSettings)),
        ("benchmark full", FullSettings, not_for(Mode.TRAINING, RunSettings)),
        ("raft train", RaftSettings, not_for(Mode.TRAINING, RunSettings)),
        ("sft train", SftSettings, ()),
        ("data from-repo", FromRepoSettings, not_for(Mode.FROM_REPO, RunSettings)),
        ("data export", ExportSettings, ("prompts",)),
    ],
)
def test_every_option_is_a_setting_and_every_setting_an_option(command: str, settings: Any, refused: tuple) -> None:
    inputs = {"model", "prompts", "samples_file", "data", "repository", "sources", "as_json", "config", "dry_run"}
    inputs.add("verbose")
    assert parameters(command) - inputs - {"container"} == set(settings.model_fields).difference(refused)


@pytest.mark.parametrize("command", COMMANDS)
def test_the_help_has_the_common_options_first_and_plain_defaults(command: str) -> None:
    text = help_of(command)
    headings = re.findall(r"^([A-Z][a-z ]+):$", text, re.MULTILINE)
    headings = [heading for heading in headings if heading not in ("Arguments", "Examples")]
    assert headings[0] == "Common options"
    of_groups = {group.HEADING for group in COMMANDS[command][1]}
    of_controls = {"Truncations and penalties"} if "Sampling" in of_groups else set()
    assert set(headings[1:]) == {*of_groups, *of_controls, "Container"}
    assert "[default: (" not in " ".join(text.split())


@pytest.mark.parametrize("command", COMMANDS)
def test_the_short_help_has_only_the_common_options_and_all_that_are_required(command: str) -> None:
    text = CliRunner().invoke(app, [*command.split(), "-h"]).output
    assert text.rstrip().endswith("Show all options.")
    assert help_of(command).startswith(text)
    assert text.count("[required]") == help_of(command).count("[required]")


@pytest.mark.parametrize("name", ["keep", "keep_merged", "references", "control"])
def test_the_choices_of_a_training_are_those_of_their_enums(name: str) -> None:
    members, choices, *_ = get_args(declared(FullSettings)[name].annotation)
    assert get_args(choices) == tuple(members)


def test_the_names_of_the_sandboxes_are_tiers() -> None:
    assert [Tier(name) for name in SANDBOX_NAMES if name != "auto"] == [Tier.STRICT, Tier.CONFINED]


def test_a_setting_that_is_a_path_says_so_with_its_role() -> None:
    """Otherwise a suite would not find the file beside its own, and the container would not get it."""
    for name, setting in declared(FullSettings, SftSettings, ExportSettings, FromRepoSettings).items():
        if setting.annotation in (PathName, PathName | None):
            assert setting.role.is_input or setting.role.is_output, name


def test_the_prompt_styles_of_the_option_are_those_of_the_enum() -> None:
    _, choices = get_args(declared(Sampling)["prompt_style"].annotation)
    assert get_args(choices) == tuple(PromptStyle)


def test_the_help_of_one_command_imports_neither_the_library_nor_other_commands() -> None:
    program = (
        "import atexit, sys; atexit.register(lambda: print(*sys.modules, file=sys.stderr));"
        "from halo_forge.cli.main import main; main()"
    )
    command = [sys.executable, "-c", program, "benchmark", "run", "--help"]
    modules = subprocess.run(command, capture_output=True, text=True, check=True).stderr.split()
    packages = {name.split(".")[1] for name in modules if name.startswith("halo_forge.")}
    assert packages == {"_util", "advice", "cli", "errors", "host", "models", "settings", "version"}
    tables = {name.removeprefix("halo_forge.models.") for name in modules if name.startswith("halo_forge.models.")}
    assert tables == {"controls", "remote", "remote.services"}  # the help lists the controls and the services
    of_commands = [name for name in modules if name.startswith(("halo_forge.cli.commands.", "halo_forge.cli.handlers"))]
    assert of_commands == ["halo_forge.cli.commands.benchmark"]
    assert {"rich", "pydantic"}.isdisjoint(modules)


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("run --model x", "halo-forge benchmark run"),
        ("train", "halo-forge sft train, or halo-forge raft train"),
        ("benchmark doctor", "halo-forge doctor"),
        ("data pull", "halo-forge models pull"),
    ],
)
def test_a_command_of_another_group_is_pointed_to(typed: str, meant: str) -> None:
    with pytest.raises(UserError, match=f"did you mean: {meant}$"):
        app(typed.split(), standalone_mode=False)


@pytest.mark.parametrize(
    ("typed", "offered"),
    [
        ("benchmark run --prompts hum", "humaneval"),
        ("benchmark run --protocol ", "evalplus"),
        ("benchmark run --model smol", "smollm2-135m"),
        ("benchmark run --engine ", "llama-server"),
        ("benchmark run --verifier g", "gcc"),
        ("benchmark run --sandbox ", "confined"),
        ("benchmark run --thinking ", "off"),
        ("benchmark run --reasoning-effort ", "high"),
        ("benchmark run --prompt-style ", "completion"),
        ("benchmark run --track ", "wandb"),
        ("benchmark compare --require ", "no-worse"),
        ("benchmark full --train-prompts ", "demo-train"),
        ("raft train --keep ", "best"),
        ("sft train --export ", "gguf"),
        ("data check comp", "composed"),
        ("benchmark run --prompts mb", "mbpp+"),
    ],
)
def test_completion_offers_the_values(typed: str, offered: str) -> None:
    words = f"halo-forge {typed}"
    environment = {"_HALO_FORGE_COMPLETE": "complete_bash", "COMP_WORDS": words, "COMP_CWORD": str(words.count(" "))}
    assert offered in CliRunner().invoke(app, env=environment, prog_name="halo-forge").output.split()


@pytest.mark.parametrize(
    ("command", "typed", "meant"),
    [
        ("raft train", "--checkpoint sft -m base --samples-per-prompt=4", "-m base --model sft --train-samples 4"),
        ("benchmark run", "--samples-per-prompt 4 --max-prompts 2", "--samples 4 --limit 2"),
        ("benchmark full", "--max-new-tokens 9", "--max-tokens 9"),
        ("sft train", "--max-new-tokens 9", "--max-new-tokens 9"),
    ],
)
def test_the_other_names_of_options(command: str, typed: str, meant: str) -> None:
    accepted = {f"--{name.replace('_', '-')}" for name in parameters(command)}
    assert with_our_names(typed.split(), accepted) == meant.split()


def test_a_suite_says_where_an_advised_option_of_a_run_belongs() -> None:
    command = [sys.executable, "-c", "from halo_forge.cli.main import main; main()", "benchmark", "suite", "s.toml"]
    ran = subprocess.run([*command, "--think-budget", "8192"], capture_output=True, text=True, check=False)
    assert (ran.returncode, "belong in the suite's file" in ran.stderr) == (2, True)


def test_keep_percent_gets_the_options_that_select_samples() -> None:
    assert "--per-problem" in str(CliRunner().invoke(app, ["raft", "train", "--keep-percent", "0.5"]).exception)
