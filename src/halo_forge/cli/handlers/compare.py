"""Implements `benchmark compare`: loads results, checks that they are comparable, compares them and prints."""

from __future__ import annotations

import json
from collections.abc import Sequence
from pathlib import Path

from halo_forge.cli.commands.benchmark import CompareOptions
from halo_forge.cli.handlers.report import files_of, write_reports
from halo_forge.cli.printing import as_text, note_baseline, print_comparison
from halo_forge.cli.terminal import discard_output, note
from halo_forge.comparison import Rule, gather, tabulate
from halo_forge.errors import StoreError, UserError, quote_path
from halo_forge.results.result_file import is_comparison
from halo_forge.results.schema import Result
from halo_forge.runs.fields import parse_ks, parse_metrics
from halo_forge.runs.outputs import file_or_in_folder, validate_figures_folder, validate_report_path, write_file
from halo_forge.store.files import RunFiles


def compare_results(options: CompareOptions) -> int:
    """Compare results, print the comparison and write the requested files. Returns the exit status."""
    rule = Rule.of(options.require, options.margin)
    ks, metrics = parse_ks(options.k), parse_metrics(options.metrics)
    results, notes = gather(options.results, is_gate=rule is not None)
    for line in notes:
        note(f"note: {line}")
    output = None
    if options.output is not None and options.output != "-":
        output = _validate_output_path(file_or_in_folder(options.output, "comparison.json"), results)
    page, folder = validate_report_path(options.html, files_of(results)), validate_figures_folder(options.figures)
    if output is not None and page is not None and output.resolve() == page.resolve():
        raise UserError(f"--output and --html both name {quote_path(str(output))}; give them two files")
    comparison = tabulate(
        results, baseline=options.baseline, ks=ks, metrics=metrics, force=options.force, rule=rule, tries=options.tries
    )
    if options.baseline is None:
        note_baseline(comparison, options.results)
    if output is not None:
        write_file(output, as_text(comparison, "json").encode())
    try:
        print_comparison(comparison, "json" if options.output == "-" else options.format_)
    except BrokenPipeError:
        if rule is None:
            raise
        # A closed pipe, as with `| head`, must not turn a failed --require into exit status 0.
        discard_output()
    if output is not None:
        note(f"comparison {output}")
    write_reports(comparison, page, folder)
    return 0 if comparison.gate is None else comparison.gate.outcome.exit_status


def _validate_output_path(output: Path, results: Sequence[Result]) -> Path:
    """Return `output`, after checking that the comparison may be written there."""
    if output.is_dir():
        raise StoreError(f"{output} is a directory; --output has to name a file")
    if output.exists() and not output.is_file():
        raise StoreError(f"{output} is not a regular file; choose another --output, or '-' for standard output")
    belongs_to_run = RunFiles.of(output).run.exists()
    if belongs_to_run or output.resolve() in {Path(result.path).resolve() for result in results}:
        raise StoreError(f"{output} is a result; choose another --output")
    if output.exists() and output.stat().st_size:
        try:
            data = json.loads(output.read_bytes())
        except (OSError, ValueError, RecursionError):
            data = None
        if not isinstance(data, dict) or not is_comparison(data):
            raise StoreError(f"{output} exists and is not an earlier comparison; choose another --output")
    return output
