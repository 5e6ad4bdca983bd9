"""Implements `benchmark report`: loads results, prints them, and writes their reports and figures."""

from __future__ import annotations

import itertools
import json
from collections.abc import Sequence
from functools import cache, partial
from pathlib import Path

from halo_forge.cli.commands.benchmark import OutputFormat, ReportOptions
from halo_forge.cli.printing import note_baseline, print_comparison, print_problem, print_result
from halo_forge.cli.terminal import note, out
from halo_forge.comparison import Comparison, Leaderboard, tabulate
from halo_forge.errors import UserError, pluralise, quote_path
from halo_forge.results import load_results
from halo_forge.results.find import is_unordered, with_names
from halo_forge.results.inspecting import overview_of_unfinished
from halo_forge.results.raft_run import is_summary
from halo_forge.results.schema import Result
from halo_forge.results.stages import in_training_order
from halo_forge.results.unfinished import files_of_run, state_of
from halo_forge.runs.fields import ks_as_given
from halo_forge.runs.outputs import check_writable, checked_folder, checked_page, safe_name, write_file
from halo_forge.store import RunFiles
from halo_forge.store.lines import encode_document
from halo_forge.training.plan import RunPaths
from halo_forge.training.raft.page import files_of_run as files_of_raft_run
from halo_forge.training.raft.page import write_raft_page
from halo_forge.types import JSONObject

_MAX_NAME = 60  # characters of an id in a file name, which may have 255 bytes
_SUMMARY_KEY = b'"chosen_cycle"'
_MAX_SUMMARY_BYTES = 64 * 1024 * 1024  # bytes; a summary has a few numbers for each step, a result can be far larger


def report_results(options: ReportOptions) -> None:
    """Run `benchmark report`, on results or on the summary of a RAFT run."""
    if len(options.results) == 1 and (found := find_summary(options.results[0])) is not None:
        others: dict[str, object] = {"--figures": options.figures, "--k": options.k, "--baseline": options.baseline}
        others |= {"--force": options.force, "--atif": options.atif, "--show": options.show}
        others |= {"--full": options.full, "--format": options.format_}
        report_raft(found, options.html, others)
        return
    _check_options(options)
    writes_files = any(path is not None for path in (options.html, options.figures, options.atif))
    output_format = options.format_ or (None if writes_files or options.show is not None else OutputFormat.TABLE)
    is_table_of_one = output_format is OutputFormat.TABLE and len(options.results) == 1
    files = files_of_run(options.results[0]) if is_table_of_one else None
    overview = None
    if files is not None and state_of(files) is not None:
        result, overview = overview_of_unfinished(files)
        results = with_names([result])
    else:
        results = load(options.results)
    page, folder = checked_page(options.html, files_of(results)), checked_folder(options.figures)
    ks = None if options.k is None else ks_as_given(options.k)
    compared = cache(partial(tabulate, results, baseline=options.baseline, ks=ks, force=options.force))
    if options.show is not None:
        print_problem(results, options.show, is_full=options.full)
    elif output_format is OutputFormat.TABLE and _is_one_run(results) and ks is None and options.baseline is None:
        print_result(results[0], overview)
    elif output_format is not None:
        if options.baseline is None:
            note_baseline(compared(), options.results)
        print_comparison(compared(), output_format)
    if options.atif is not None:
        write_trajectories(results, Path(options.atif))
    if page is not None or folder is not None:
        write_reports(compared(), page, folder)


def _check_options(options: ReportOptions) -> None:
    if options.full and options.show is None:
        raise UserError("--full is for --show; add --show ID, or leave it out")
    if options.show is not None and options.format_ not in (None, OutputFormat.TABLE):
        raise UserError("--show prints text; leave --format out, or read the run's .samples.jsonl")


def _is_one_run(results: Sequence[Result]) -> bool:
    """Whether this is a single result that halo-forge made, and not a file with only some of the numbers."""
    return len(results) == 1 and "verifier" in results[0].run and "outcomes" in results[0].model_fields_set


def write_trajectories(results: Sequence[Result], folder: Path) -> None:
    """Write each episode to ``PROBLEM-INDEX.json`` in `folder`. Several results get a subfolder each."""
    from halo_forge.report.atif import episodes_of, trajectory

    check_writable(folder, f"--atif {quote_path(str(folder))}")
    written = {path.resolve() for path in files_of(results)}  # these must not be replaced either
    for result, episodes in [(result, episodes_of(result)) for result in results]:
        place, count = folder / safe_name(result.name) if len(results) > 1 else folder, 0
        for judged in episodes:
            stem = f"{safe_name(judged.sample.problem_id)[:_MAX_NAME]}-{judged.sample.index}"
            names = (place / f"{stem}{f'.{n}' if n else ''}.json" for n in itertools.count())  # two ids may look alike
            file = next(name for name in names if name.resolve() not in written)
            written.add(file.resolve())
            write_file(file, encode_document(trajectory(result, judged)))
            count += 1
        note(f"ATIF     {place} ({pluralise(count, 'episode')})")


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
    paths = [Path(result.path) for result in results]
    stems = [path.name.removesuffix(".json").removesuffix(".samples.jsonl") for path in paths]
    named = [path.with_name(f"{stem}.json") for path, stem in zip(paths, stems, strict=True) if stem]
    return [*paths, *(file for path in named for file in RunFiles.of(path).all())]


def load(paths: Sequence[str]) -> list[Result]:
    """Load the results at `paths`, and print a note on each file that is skipped."""
    loaded = load_results(paths, unfinished=True)
    for line in loaded.notes:
        note(f"note: {line}")
    return in_training_order(loaded.results) if is_unordered(paths) else loaded.results


def find_summary(path: str) -> tuple[Path, JSONObject] | None:
    """The RAFT summary at `path`, which is the summary file or the directory of its run.

    Returns ``None`` if there is no readable summary. The code that loads results then reports what is wrong.
    """
    file = RunPaths(Path(path)).summary if Path(path).is_dir() else Path(path)
    try:
        if (
            not file.is_file()
            or file.stat().st_size > _MAX_SUMMARY_BYTES
            or _SUMMARY_KEY not in (raw := file.read_bytes())
        ):
            return None
        data = json.loads(raw)
    except (OSError, ValueError, RecursionError):
        return None
    return (file, data) if is_summary(data) else None


def report_raft(found: tuple[Path, JSONObject], html: str | None, refused: dict[str, object]) -> None:
    """Run `benchmark report` on the summary of a RAFT run.

    Args:
        refused: options that do not apply to a RAFT run, with the values that were given.
    """
    file, summary = found
    for option, given in refused.items():
        if given:
            results = quote_path(str(file.parent / "baseline.json"))
            raise UserError(f"{option}: not for a run of RAFT; leave it out, or name the run's results, {results} …")
    if html is None:
        from halo_forge.report import raft_text

        out().print(raft_text.render(summary))
        return
    page = checked_page(html, [file, *files_of_raft_run(RunPaths(file.parent))])
    assert page is not None
    write_raft_page(page, summary, file)
    note(f"report   {page}")
