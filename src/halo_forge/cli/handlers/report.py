"""Implements `benchmark report`: loads results, prints them, and writes their reports and figures."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import cache, partial
from pathlib import Path

from halo_forge.cli.commands.benchmark import OutputFormat, ReportOptions
from halo_forge.cli.printing import note_baseline, print_comparison, print_listing, print_problem, print_result
from halo_forge.cli.terminal import note
from halo_forge.cli.update_advice import note_newer_edits
from halo_forge.comparison import Comparison, Leaderboard, tabulate
from halo_forge.errors import ResultFileError, UserError, option_of, pluralise, quote_path
from halo_forge.report.content.listing import Results
from halo_forge.report.files.atif import episodes_of, session_id, trajectory
from halo_forge.results.raft_run import SUMMARY_FILE, is_summary
from halo_forge.results.reading.companion_files import files_of_result
from halo_forge.results.reading.find import load_results, unfinished_run, with_unique_names
from halo_forge.results.reading.inspecting import Overview, overview_of_unfinished
from halo_forge.results.schema import Result
from halo_forge.runs.fields import parse_ks
from halo_forge.runs.session.outputs import check_writable, page_output, safe_name, validate_figures_folder, write_file
from halo_forge.store.lines import encode_document
from halo_forge.store.ownership import Output, declare, read_document
from halo_forge.types import JSONObject

_MAX_ID_CHARS = 60  # keeps file names below the limit of 255 bytes
_MAX_SUMMARY_BYTES = 64 * 1024 * 1024  # a larger file is a result, because a summary has only a few numbers per step
_Trajectories = tuple[Result, Path, list[Output]]  # a result, its folder, and the file of each of its episodes


def report_results(options: ReportOptions) -> None:
    """Report on results, or on a RAFT run if the only path is its summary or its directory."""
    if options.list_:
        _list_results(options)
        return
    if len(options.results) == 1 and (summary := find_summary(options.results[0])) is not None:
        from halo_forge.cli.handlers.report_raft import report_raft  # imports the training

        report_raft(*summary, options)
        return
    _check_options(options)
    output_format = _output_format(options)
    results, overview = _load_results(options.results, is_table=output_format == "table")
    note_newer_edits(results)
    page, folder = page_output(options.html), validate_figures_folder(options.figures)
    ks = None if options.k is None else parse_ks(options.k)

    @cache  # computed lazily, because it raises an error for results that are not comparable
    def comparison() -> Comparison | Leaderboard:
        is_json = options.format_ == "json"
        return tabulate(
            results,
            baseline=options.baseline,
            ks=ks,
            force=options.force,
            any_judge=options.force,
            all_pairs=is_json,
            sources=options.results,
        )

    reports = {} if page is None and folder is None else render_reports(comparison(), page, folder)
    trajectories = [] if options.atif is None else _trajectory_outputs(results, Path(options.atif))
    declare(reads=files_of(results), writes=[*reports, *(file for _, _, files in trajectories for file in files)])

    def has_absent() -> bool:
        return any(Path(path).is_dir() for path in options.results) and bool(comparison().absent)

    has_comparison_options = ks is not None or options.baseline is not None
    if options.show is not None:
        print_problem(results, options.show, is_full=options.full)
    elif output_format == "table" and _is_one_run(results) and not (has_comparison_options or has_absent()):
        print_result(results[0], overview)
    elif output_format is not None:
        if options.baseline is None:
            note_baseline(comparison(), options.results, output_format)
        print_comparison(comparison(), output_format)
    _write_trajectories(trajectories)
    write_reports(reports)


def _list_results(options: ReportOptions) -> None:
    for name in ("show", "full", "html", "figures", "atif", "k", "baseline"):
        if getattr(options, name):
            raise UserError(f"--list only lists the results; leave it or {option_of(name)} out")
    if options.format_ in ("markdown", "latex"):
        raise UserError(f"--list has no --format {options.format_}; give table, csv or json")
    results, _ = _load_results(options.results, is_table=False)
    print_listing(Results.by_date(results), options.format_ or "table")


def _output_format(options: ReportOptions) -> OutputFormat | None:
    """The format to print in. The default is a table, or nothing if the user asked for files."""
    writes_files = any(path is not None for path in (options.html, options.figures, options.atif))
    if options.format_ is None and not writes_files and options.show is None:
        return "table"
    return options.format_


def _load_results(paths: Sequence[str], *, is_table: bool) -> tuple[list[Result], Overview | None]:
    """The results at `paths`. A single unfinished run that is shown as a table also comes with its overview."""
    files = unfinished_run(paths[0]) if is_table and len(paths) == 1 else None
    if files is not None:
        result, overview = overview_of_unfinished(files)
        return with_unique_names([result]), overview
    loaded = load_results(paths, unfinished=True, by_stage=True, imports=True)
    for line in loaded.notes:
        note(f"note: {line}")
    if not loaded.results:
        raise ResultFileError("no result to show; name a result file, or a folder of them")
    return loaded.results, None


def _check_options(options: ReportOptions) -> None:
    if options.full and options.show is None:
        raise UserError("--full is for --show; add --show ID, or leave it out")
    if options.show is not None and options.format_ not in (None, "table"):
        raise UserError("--show prints text; leave --format out, or read the run's .samples.jsonl")


def _is_one_run(results: Sequence[Result]) -> bool:
    """Whether this is a single full result of a halo-forge run, and not an imported file with only some scores."""
    return len(results) == 1 and bool(results[0].run_record.verifier) and "outcomes" in results[0].model_fields_set


def _trajectory_outputs(results: Sequence[Result], folder: Path) -> list[_Trajectories]:
    """For each result, the file ``PROBLEM-INDEX.json`` of each episode. Several results get a subfolder each."""

    def has_session(session: str, file: Path) -> bool:
        return bool(read_document(file)["session_id"] == session)

    check_writable(folder, f"--atif {quote_path(str(folder))}")
    used_paths = {path.resolve() for path in files_of(results)}
    trajectories = []
    for result in results:
        directory = folder if len(results) == 1 else folder / safe_name(result.name)
        outputs = []
        for judged in episodes_of(result):
            stem = f"{safe_name(judged.sample.problem_id)[:_MAX_ID_CHARS]}-{judged.sample.index}"
            file, repeats = directory / f"{stem}.json", 0
            while file.resolve() in used_paths:  # two ids may have the same safe name
                repeats += 1
                file = directory / f"{stem}.{repeats}.json"
            used_paths.add(file.resolve())
            outputs.append(Output(file, partial(has_session, session_id(result, judged)), "--atif"))
        trajectories.append((result, directory, outputs))
    return trajectories


def _write_trajectories(trajectories: Sequence[_Trajectories]) -> None:
    for result, directory, files in trajectories:
        for file, judged in zip(files, episodes_of(result), strict=False):  # a running run may have more by now
            write_file(file.path, encode_document(trajectory(result, judged)))
        note(f"ATIF     {directory} ({pluralise(len(files), 'episode')})")


def render_reports(
    comparison: Comparison | Leaderboard, page: Output | None, folder: Path | None
) -> dict[Output, bytes]:
    """The content of the requested report and figures. Which figures there are depends on the results."""
    if page is None and folder is None:
        return {}

    with suppress(MemoryError):  # leaving this block frees the samples, so that the message can be printed
        return _rendered(comparison, page, folder)
    raise UserError("not enough memory for a report of these samples; allow more, or browse them with halo-forge view")


def _rendered(comparison: Comparison | Leaderboard, page: Output | None, folder: Path | None) -> dict[Output, bytes]:
    # These import jinja2 and markdown-it, which a table does without.
    from halo_forge.report.files.figures import figures, is_our_figure
    from halo_forge.report.html import evidences_of, to_html

    evidences = evidences_of(comparison)
    reports = {} if page is None else {page: to_html(comparison, evidences)}
    if folder is not None:
        for name, content in figures(comparison, evidences):
            reports[Output(folder / name, is_our_figure, "--figures")] = content
    return reports


def write_reports(reports: Mapping[Output, bytes]) -> None:
    """Write the declared files of `render_reports`, and print their paths."""
    for output, content in reports.items():
        write_file(output.path, content)
        note(f"{'report' if output.option == '--html' else 'figure'}   {output.path}")


def files_of(results: Sequence[Result]) -> list[Path]:
    """The files that results were read from, and the other files of their runs."""
    files = [Path(result.path) for result in results]  # NAME.json, or NAME.samples.jsonl
    for result in results:
        with suppress(ResultFileError):
            run = files_of_result(result)
            files += [run.companion(".json"), *run.all()]
    return files


def find_summary(path: str) -> tuple[Path, JSONObject] | None:
    """The RAFT summary in a file or a run's directory. If it is ``None``, loading `path` as results reports errors."""
    file = Path(path, SUMMARY_FILE) if Path(path).is_dir() else Path(path)
    try:
        data = read_document(file, _MAX_SUMMARY_BYTES)
    except (OSError, ValueError):
        return None
    return (file, data) if is_summary(data) else None
