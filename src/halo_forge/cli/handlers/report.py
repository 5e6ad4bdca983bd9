"""Implements `benchmark report`: loads results, prints them, and writes their reports and figures."""

from __future__ import annotations

import json
from collections.abc import Sequence
from functools import cache
from pathlib import Path

from halo_forge.cli.commands.benchmark import OutputFormat, ReportOptions
from halo_forge.cli.printing import note_baseline, print_comparison, print_problem, print_result
from halo_forge.cli.terminal import note, out
from halo_forge.comparison import Comparison, Leaderboard, tabulate
from halo_forge.errors import UserError, option_of, pluralise, quote_path
from halo_forge.results import load_results
from halo_forge.results.find import is_unordered, with_unique_names
from halo_forge.results.inspecting import Overview, overview_of_unfinished
from halo_forge.results.raft_run import is_summary
from halo_forge.results.schema import Result
from halo_forge.results.stages import in_training_order
from halo_forge.results.unfinished import files_of_run, state_of
from halo_forge.runs.fields import parse_ks
from halo_forge.runs.outputs import check_writable, safe_name, validate_figures_folder, validate_report_path, write_file
from halo_forge.store import RunFiles
from halo_forge.store.lines import encode_document
from halo_forge.training.plan import RunPaths
from halo_forge.training.raft.page import files_of_run as files_of_raft_run
from halo_forge.training.raft.page import write_raft_page
from halo_forge.types import JSONObject

_MAX_ID_CHARS = 60  # keeps file names below the limit of 255 bytes
_SUMMARY_KEY = b'"chosen_cycle"'  # marks a RAFT summary; searching for it is quicker than parsing every result
_MAX_SUMMARY_BYTES = 64 * 1024 * 1024  # a larger file is a result, because a summary has only a few numbers per step


def report_results(options: ReportOptions) -> None:
    """Report on results, or on a RAFT run if the only path is its summary or its directory."""
    if len(options.results) == 1 and (summary := find_summary(options.results[0])) is not None:
        report_raft(summary, options.html, _result_only_options(options))
        return
    _check_options(options)
    output_format = _output_format(options)
    results, overview = _load_results(options.results, is_table=output_format is OutputFormat.TABLE)
    page, folder = validate_report_path(options.html, files_of(results)), validate_figures_folder(options.figures)
    ks = None if options.k is None else parse_ks(options.k)

    @cache  # computed lazily, because it raises an error for results that are not comparable
    def comparison() -> Comparison | Leaderboard:
        return tabulate(results, baseline=options.baseline, ks=ks, force=options.force)

    has_comparison_options = ks is not None or options.baseline is not None
    if options.show is not None:
        print_problem(results, options.show, is_full=options.full)
    elif output_format is OutputFormat.TABLE and _is_one_run(results) and not has_comparison_options:
        print_result(results[0], overview)
    elif output_format is not None:
        if options.baseline is None:
            note_baseline(comparison(), options.results)
        print_comparison(comparison(), output_format)
    if options.atif is not None:
        _write_trajectories(results, Path(options.atif))
    if page is not None or folder is not None:
        write_reports(comparison(), page, folder)


def _result_only_options(options: ReportOptions) -> dict[str, object]:
    """The values of the options that apply to results, but not to a RAFT run."""
    names = ("figures", "k", "baseline", "force", "atif", "show", "full")
    return {option_of(name): getattr(options, name) for name in names} | {"--format": options.format_}


def _output_format(options: ReportOptions) -> OutputFormat | None:
    """The format to print in. The default is a table, or nothing if the user asked for files."""
    writes_files = any(path is not None for path in (options.html, options.figures, options.atif))
    if options.format_ is None and not writes_files and options.show is None:
        return OutputFormat.TABLE
    return options.format_


def _load_results(paths: Sequence[str], *, is_table: bool) -> tuple[list[Result], Overview | None]:
    """The results at `paths`. A single unfinished run that is shown as a table also comes with its overview."""
    files = files_of_run(paths[0]) if is_table and len(paths) == 1 else None
    if files is not None and state_of(files) is not None:  # it is running, or was stopped
        result, overview = overview_of_unfinished(files)
        return with_unique_names([result]), overview
    loaded = load_results(paths, unfinished=True)
    for line in loaded.notes:
        note(f"note: {line}")
    return (in_training_order(loaded.results) if is_unordered(paths) else loaded.results), None


def _check_options(options: ReportOptions) -> None:
    if options.full and options.show is None:
        raise UserError("--full is for --show; add --show ID, or leave it out")
    if options.show is not None and options.format_ not in (None, OutputFormat.TABLE):
        raise UserError("--show prints text; leave --format out, or read the run's .samples.jsonl")


def _is_one_run(results: Sequence[Result]) -> bool:
    """Whether this is a single full result of a halo-forge run, and not an imported file with only some scores."""
    return len(results) == 1 and "verifier" in results[0].run and "outcomes" in results[0].model_fields_set


def _write_trajectories(results: Sequence[Result], folder: Path) -> None:
    """Write each episode to ``PROBLEM-INDEX.json`` in `folder`. Several results get a subfolder each."""
    from halo_forge.report.atif import episodes_of, trajectory

    check_writable(folder, f"--atif {quote_path(str(folder))}")
    used_paths = {path.resolve() for path in files_of(results)}  # the results' own files must not be replaced
    all_episodes = [episodes_of(result) for result in results]  # load all first, so that an error leaves no files
    for result, episodes in zip(results, all_episodes, strict=True):
        directory = folder / safe_name(result.name) if len(results) > 1 else folder
        count = 0
        for judged in episodes:
            stem = f"{safe_name(judged.sample.problem_id)[:_MAX_ID_CHARS]}-{judged.sample.index}"
            file, repeats = directory / f"{stem}.json", 0
            while file.resolve() in used_paths:  # two ids may have the same safe name
                repeats += 1
                file = directory / f"{stem}.{repeats}.json"
            used_paths.add(file.resolve())
            write_file(file, encode_document(trajectory(result, judged)))
            count += 1
        note(f"ATIF     {directory} ({pluralise(count, 'episode')})")


def write_reports(comparison: Comparison | Leaderboard, page: Path | None, folder: Path | None) -> None:
    """Write the requested report and figures, and print their paths."""
    if page is None and folder is None:
        return
    from halo_forge.report.html import evidences_of, to_html

    evidences = evidences_of(comparison)
    if page is not None:
        write_file(page, to_html(comparison, evidences))
        note(f"report   {page}")
    if folder is not None:
        from halo_forge.report.figures import figures

        for name, content in figures(comparison, evidences):
            write_file(folder / name, content)
            note(f"figure   {folder / name}")


def files_of(results: Sequence[Result]) -> list[Path]:
    """The files that results were read from, and the other files of their runs."""
    files = []
    for result in results:
        path = Path(result.path)  # NAME.json, or NAME.samples.jsonl
        files.append(path)
        if name := path.name.removesuffix(".json").removesuffix(".samples.jsonl"):
            files += RunFiles.of(path.with_name(f"{name}.json")).all()
    return files


def find_summary(path: str) -> tuple[Path, JSONObject] | None:
    """The RAFT summary in a file or a run's directory. If it is ``None``, loading `path` as results reports errors."""
    file = RunPaths(Path(path)).summary if Path(path).is_dir() else Path(path)
    try:
        if not file.is_file() or file.stat().st_size > _MAX_SUMMARY_BYTES:
            return None
        content = file.read_bytes()
        if _SUMMARY_KEY not in content:
            return None
        data = json.loads(content)
    except (OSError, ValueError, RecursionError):
        return None
    return (file, data) if is_summary(data) else None


def report_raft(summary_file: tuple[Path, JSONObject], html: str | None, refused: dict[str, object]) -> None:
    """Print a RAFT run's summary, or write its page to `html`. It is an error if an option in `refused` is set."""
    file, summary = summary_file
    for option, value in refused.items():
        if value:
            results = quote_path(str(file.parent / "baseline.json"))
            raise UserError(f"{option}: not for a run of RAFT; leave it out, or name the run's results, {results} …")
    if html is None:
        from halo_forge.report import raft_text

        out().print(raft_text.render(summary))
        return
    page = validate_report_path(html, [file, *files_of_raft_run(RunPaths(file.parent))])
    assert page is not None
    write_raft_page(page, summary, file)
    note(f"report   {page}")
