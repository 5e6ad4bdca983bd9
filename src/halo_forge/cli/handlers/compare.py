"""Implements `benchmark compare`: loads results, checks that they are comparable, compares them and prints."""

from __future__ import annotations

from pathlib import Path

from halo_forge.cli import discard_output
from halo_forge.cli.commands.benchmark import CompareOptions
from halo_forge.cli.handlers.report import files_of, render_reports, write_reports
from halo_forge.cli.printing import as_text, note_baseline, note_sampled_gain, print_code_changes, print_comparison
from halo_forge.cli.terminal import err, note, stoppable
from halo_forge.cli.update_advice import note_newer_edits
from halo_forge.comparison import Rule, gather, tabulate
from halo_forge.errors import StoreError, UserError
from halo_forge.report.terminal.progress import Display
from halo_forge.results.result_file import is_comparison
from halo_forge.results.revisions import have_different_judges
from halo_forge.runs.current_verdicts import with_one_judge
from halo_forge.runs.fields import parse_ks, parse_metrics
from halo_forge.runs.session.outputs import file_or_in_folder, page_output, validate_figures_folder, write_file
from halo_forge.store.files import RunFiles
from halo_forge.store.ownership import Output, declare, read_document


def compare_results(options: CompareOptions) -> int:
    """Compare results, print the comparison and write the requested files. Returns the exit status."""
    rule = Rule.of(options.require, options.margin)
    if options.show is not None and (options.format_ != "table" or options.output == "-" or rule is not None):
        raise UserError("--show prints one problem as text; leave --format, --output - and --require out")
    ks, metrics = parse_ks(options.k), parse_metrics(options.metrics)
    results, notes = gather(options.results, is_gate=rule is not None)
    for line in notes:
        note(f"note: {line}")
    if not options.force and have_different_judges(results):
        with stoppable() as cancel, Display(err()) as display:
            results = with_one_judge(results, display, cancel)
    note_newer_edits(results)  # first, because results with different edits are refused
    output = _comparison_output(options.output)
    page, folder = page_output(options.html), validate_figures_folder(options.figures)
    comparison = tabulate(
        results,
        baseline=options.baseline,
        ks=ks,
        metrics=metrics,
        force=options.force,
        any_judge=options.force,
        rule=rule,
        tries=options.tries,
        all_pairs=rule is not None or options.output is not None or options.format_ == "json",
        sources=options.results,
    )
    reports = render_reports(comparison, page, folder)
    declare(reads=files_of(results), writes=[output, *reports])

    if options.baseline is None:
        note_baseline(comparison, options.results, options.format_ if options.output is None else "json")
    if output is not None:
        write_file(output.path, as_text(comparison, "json").encode())
    try:
        if options.show is None:
            print_comparison(comparison, "json" if options.output == "-" else options.format_)
        else:
            print_code_changes(comparison, options.show)
    except BrokenPipeError:
        if rule is None:
            raise
        # A closed pipe, as with `| head`, must not turn a failed --require into exit status 0.
        discard_output()
    note_sampled_gain(comparison)
    if output is not None:
        note(f"comparison {output.path}")
    write_reports(reports)
    return 0 if comparison.gate is None else comparison.gate.outcome.exit_status


def _comparison_output(typed: str | None) -> Output | None:
    """The file that ``--output`` names; ``None`` for standard output."""
    if typed is None or typed == "-":
        return None
    path = file_or_in_folder(typed, "comparison.json")
    if RunFiles.of(path).run.exists():  # an unfinished run has no result file yet, but needs its name
        raise StoreError(f"{path} is a result; choose another --output")
    return Output(path, _is_plain_comparison)


def _is_plain_comparison(path: Path) -> bool:
    data = read_document(path)
    return is_comparison(data) and "decision" not in data  # that one is the output of `decide`
