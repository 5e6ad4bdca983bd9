"""Implements `benchmark full`, `raft train` and `sft train`: builds a spec from the options, and prints the result."""

from __future__ import annotations

from collections.abc import Collection
from typing import Any

from halo_forge.cli.commands.training import FullOptions, RaftOptions, SftOptions
from halo_forge.cli.handlers.hardware import explain_missing_gpu
from halo_forge.cli.terminal import err, out
from halo_forge.cli.typer_adapter import given_options, typed_options
from halo_forge.cli.work_output import print_json, print_plan, with_progress
from halo_forge.experiments.suite_file import read_settings
from halo_forge.host import program, shell_join
from halo_forge.models.hardware.cards import check_launcher
from halo_forge.report.terminal.progress import Display
from halo_forge.report.terminal.raft import render
from halo_forge.training.raft.execute import dry_run, execute
from halo_forge.training.sft import execute as sft
from halo_forge.training.spec import FullSpec, RaftSpec, SftSpec


def _settings(options: RaftOptions | SftOptions, keys: Collection[str]) -> dict[str, Any]:
    explain_missing_gpu(options.context)
    settings = given_options(options, keys)
    if options.config is None:
        return settings
    return read_settings(options.config, keys, "halo-forge manual training") | typed_options(settings, options.context)


def run_raft(options: RaftOptions) -> None:
    """Run `benchmark full` or `raft train`."""
    spec_type = FullSpec if isinstance(options, FullOptions) else RaftSpec
    spec = spec_type(**_settings(options, spec_type.model_fields))
    if spec.cluster is None:  # `srun ray symmetric-run` starts the command in only one of its tasks
        check_launcher(spec.gpus, Display(err()), trains=True)
    if options.dry_run:
        print_plan(with_progress(dry_run, spec), as_json=options.as_json)
        return
    result = with_progress(execute, spec)
    console = print_json(result.summary) if options.as_json else out()
    console.print()
    console.print(render(result.summary, console))
    console.print()
    console.print(f"summary  {result.path}", soft_wrap=True)
    console.print(f"model    {result.model}", soft_wrap=True)
    if str(spec.prompts) == "demo":
        console.print("next     16 problems check the pipeline, but can't detect a gain below 20 pts.")
        test = ["--model", str(spec.model), "--prompts", "mbcpp:strong", "--references", "all"]
        command = f"{program()} benchmark full {shell_join(test)}"
        console.print(f"         For a real test:\n         {command}", soft_wrap=True)


def run_sft(options: SftOptions) -> None:
    spec = SftSpec(**_settings(options, SftSpec.model_fields))
    check_launcher(spec.gpus, Display(err()), trains=True)
    if options.dry_run:
        print_plan(with_progress(sft.dry_run, spec), as_json=options.as_json)
        return
    result = with_progress(sft.execute, spec)
    console = print_json(result.summary) if options.as_json else out()
    console.print(f"model    {result.model}", soft_wrap=True)
