"""Implements `data export`: converts the options to a spec, writes the file, and says what was kept and dropped."""

from __future__ import annotations

from dataclasses import asdict

from halo_forge.cli.commands.export import DataExportOptions
from halo_forge.cli.terminal import out
from halo_forge.cli.typer_adapter import given_options
from halo_forge.cli.work_output import print_json, with_progress
from halo_forge.errors import pluralise
from halo_forge.report.terminal.tables import plain_table
from halo_forge.training.exporting.data import export_data
from halo_forge.training.exporting.spec import ExportSpec


def run_export(options: DataExportOptions) -> int:
    spec = ExportSpec(**given_options(options, ExportSpec.model_fields))
    export = with_progress(export_data, spec)
    console = print_json(asdict(export) | {"path": export.path and str(export.path)}) if options.as_json else out()
    table = plain_table("", "problems" if spec.is_of_a_set else "samples", "", right_aligned=[1])
    for status, counts in (("kept", export.kept), ("dropped", export.dropped)):
        for reason, count in sorted(counts.items(), key=lambda item: -item[1]):
            table.add_row(status, str(count), reason)
    console.print(table)
    if export.path is None:
        console.print("\nno row is left, so nothing was written")
        return 1
    size = f"{pluralise(export.rows, 'row')} of {pluralise(export.problems, 'problem')}"
    console.print(f"\n{export.format}: {size} in {export.path}", style="bold", soft_wrap=True)
    console.print(f"the longest row has about {export.longest_row_tokens:,} tokens")
    return 0
