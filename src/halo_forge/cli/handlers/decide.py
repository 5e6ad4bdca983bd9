"""Implements `benchmark decide`: converts the options to settings, compares the models, and prints the decision."""

from __future__ import annotations

from pathlib import Path

from halo_forge.cli.commands.benchmark import DecideOptions
from halo_forge.cli.terminal import out, suggest
from halo_forge.cli.typer_adapter import given_options
from halo_forge.cli.work_output import print_json, print_plan, with_progress
from halo_forge.experiments.decide import DECISION_FILE, decide, plan_decision
from halo_forge.experiments.decide_settings import DecideSettings
from halo_forge.host import program, shell_join
from halo_forge.report.terminal.decision import render, to_json


def decide_between(options: DecideOptions) -> int:
    settings = DecideSettings(**given_options(options, DecideSettings.model_fields))
    if options.dry_run:
        plan = with_progress(plan_decision, options.model, options.prompts, settings)
        return print_plan(plan, as_json=options.as_json)
    decision = with_progress(decide, options.model, options.prompts, settings)
    console = print_json(to_json(decision)) if options.as_json else out()
    paths = [decision.baseline.path, decision.candidate.path]
    console.print()
    console.print(render(decision), crop=False)
    console.print()
    console.print(f"decision {Path(paths[0]).with_name(DECISION_FILE)}", soft_wrap=True)
    tries = f" --tries {settings.max_tries}" if settings.max_tries > 1 else ""
    suggest(console, "see where they differ", f"{program()} benchmark compare {shell_join(paths)}{tries}")
    return decision.outcome.exit_status
