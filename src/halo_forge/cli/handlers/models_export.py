"""Implements `models export`: converts the options to a spec, exports the model, and prints what the checks found."""

from __future__ import annotations

from pathlib import Path

from halo_forge.cli.commands.export import ModelExportOptions
from halo_forge.cli.terminal import out
from halo_forge.cli.typer_adapter import given_options
from halo_forge.cli.work_output import print_json, with_progress
from halo_forge.comparison.gate import GateOutcome
from halo_forge.errors import UserError, option_of
from halo_forge.experiments.decide import DECISION_FILE
from halo_forge.experiments.decide_settings import DecideSettings
from halo_forge.host import program, shell_join, shell_quote
from halo_forge.models.weights.gguf import file_size
from halo_forge.report.content.caveat_text import CaveatLine
from halo_forge.report.terminal.decision import render, to_json
from halo_forge.report.terminal.sentences import labelled
from halo_forge.training.exporting.model import ExportCheck, ModelExport, export_model
from halo_forge.training.exporting.spec import ModelExportSpec
from halo_forge.types import JSONObject
from halo_forge.types.caveat_kinds import Severity


def run_export(options: ModelExportOptions) -> int:
    spec = ModelExportSpec(**given_options(options, ModelExportSpec.model_fields))
    check = _requested_check(options)
    export = with_progress(export_model, spec, check)
    console = print_json(_as_json(export)) if options.as_json else out()
    console.print()
    if export.modelfile is None:  # it is only written if the file matches the model
        console.print(f"{export.gguf} differs from the model:", style="bold red", soft_wrap=True)
        for difference in export.comparison.differences:
            console.print(f"  {difference}", soft_wrap=True)
        return GateOutcome.FAILED.exit_status
    console.print("The file has the model's tokenizer, chat template and end token.")
    for remark in export.comparison.remarks:
        console.print(labelled(CaveatLine(Severity.WARNING, remark)))
    if export.decision is not None:
        console.print()
        console.print(render(export.decision))
        if any("--prompt-style" in caveat for caveat in export.decision.comparison.caveats):
            both = shell_join(["--model", options.model, "--model", str(export.gguf), "--prompts", str(options.check)])
            console.print(f"To try --prompt-style, add it to: {program()} benchmark decide {both}", soft_wrap=True)
    console.print()
    if export.decision is not None:
        console.print(f"decision {Path(export.decision.baseline.path).with_name(DECISION_FILE)}", soft_wrap=True)
    console.print(f"file     {export.gguf} ({file_size(export.gguf) / 1e6:,.0f} MB)", soft_wrap=True)
    console.print(f"next     llama-server -m {shell_quote(str(export.gguf))}", soft_wrap=True)
    console.print(
        f"next     ollama create {export.ollama_name} -f {shell_quote(str(export.modelfile))}", soft_wrap=True
    )
    return 0 if export.decision is None else export.decision.outcome.exit_status


def _requested_check(options: ModelExportOptions) -> ExportCheck | None:
    """The comparison that ``--check`` asks for. Options for the check are rejected if ``--check`` is missing."""
    check_options = given_options(options, DecideSettings.model_fields.keys() - ModelExportSpec.model_fields.keys())
    changed = {name: value for name, value in check_options.items() if value != getattr(ModelExportOptions, name)}
    if options.check is not None:
        return ExportCheck.of(options.check, changed)
    if changed:
        raise UserError(f"{option_of(next(iter(changed)))} is an option of the check; add --check SET, or leave it out")
    return None


def _as_json(export: ModelExport) -> JSONObject:
    return {
        "gguf": str(export.gguf),
        "modelfile": None if export.modelfile is None else str(export.modelfile),
        "differences": export.comparison.differences,
        "remarks": export.comparison.remarks,
        "decision": None if export.decision is None else to_json(export.decision),
    }
