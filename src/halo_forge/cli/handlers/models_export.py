"""Implements `models export`: converts the options to a spec, exports the model, and prints what the checks found."""

from __future__ import annotations

import shlex
from dataclasses import fields
from pathlib import Path

from halo_forge.cli.commands.export import ModelExportOptions
from halo_forge.cli.terminal import err, out, print_json, stoppable
from halo_forge.cli.typer_adapter import given
from halo_forge.comparison.gate import GateOutcome
from halo_forge.errors import UserError, option_of
from halo_forge.models.gguf import file_size
from halo_forge.report.decision_text import render, to_json
from halo_forge.report.progress import Display
from halo_forge.report.terminal import warning
from halo_forge.runs.experiments.decide import DECISION_FILE
from halo_forge.runs.experiments.decide_settings import DecideSettings
from halo_forge.training.exporting.model import Check, ModelExport, export_model
from halo_forge.training.exporting.spec import ModelExportSpec
from halo_forge.types import JSONObject


def run_export(options: ModelExportOptions) -> int:
    """Run `models export`, and return its exit status."""
    spec = ModelExportSpec(**given(options, ModelExportSpec.model_fields))
    check = _check(options)
    with stoppable() as cancel, Display(err()) as display:
        made = export_model(spec, check, display, cancel)
    console = print_json(_as_json(made)) if options.as_json else out()
    console.print()
    if made.modelfile is None:
        console.print(f"{made.gguf} differs from the model:", style="bold red", soft_wrap=True)
        for difference in made.comparison.differences:
            console.print(f"  {difference}", soft_wrap=True)
        return GateOutcome.FAILED.exit_status
    console.print("The file has the model's tokenizer, chat template and end token.")
    for remark in made.comparison.remarks:
        console.print(warning(remark))
    if made.decision is not None:
        console.print()
        console.print(render(made.decision))
    console.print()
    if made.decision is not None:
        console.print(f"decision {Path(made.decision.baseline.path).with_name(DECISION_FILE)}", soft_wrap=True)
    console.print(f"file     {made.gguf} ({file_size(made.gguf) / 1e6:,.0f} MB)", soft_wrap=True)
    console.print(f"next     llama-server -m {shlex.quote(str(made.gguf))}", soft_wrap=True)
    console.print(f"next     ollama create {made.name.lower()} -f {shlex.quote(str(made.modelfile))}", soft_wrap=True)
    return 0 if made.decision is None else made.decision.outcome.exit_status


def _check(options: ModelExportOptions) -> Check | None:
    defaults = {field.name: field.default for field in fields(options)}
    of_check = given(options, DecideSettings.model_fields.keys() - ModelExportSpec.model_fields.keys())
    chosen = {name: value for name, value in of_check.items() if value != defaults[name]}
    if options.check is not None:
        return Check.of(options.check, chosen)
    for name in chosen:
        raise UserError(f"{option_of(name)} is an option of the check; add --check SET, or leave it out")
    return None


def _as_json(made: ModelExport) -> JSONObject:
    return {
        "gguf": str(made.gguf),
        "modelfile": None if made.modelfile is None else str(made.modelfile),
        "differences": made.comparison.differences,
        "remarks": made.comparison.remarks,
        "decision": None if made.decision is None else to_json(made.decision),
    }
