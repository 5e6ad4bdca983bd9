"""Prints stored results to standard output: one result, one problem of it, a list, or a comparison."""

from __future__ import annotations

import os
from collections.abc import Sequence
from pathlib import Path

from rich.text import Text

from halo_forge._util.privacy import without_home
from halo_forge.cli.commands.benchmark import OutputFormat
from halo_forge.cli.terminal import err, note, out, print_document, suggest
from halo_forge.comparison import Comparison, Leaderboard
from halo_forge.errors import quote_path
from halo_forge.host import program, shell_join, shell_quote
from halo_forge.report.content.caveat_text import named_caveat_lines, remark_line
from halo_forge.report.content.listing import Results, listing_table
from halo_forge.report.content.ranking_text import shows_differences
from halo_forge.report.content.sections.provenance import provenance_section
from halo_forge.report.files.comparison_formats import records_to_csv, to_csv, to_json
from halo_forge.report.files.table_formats import to_latex, to_markdown
from halo_forge.report.terminal import comparison as comparison_terminal
from halo_forge.report.terminal.code_changes import code_change_lines
from halo_forge.report.terminal.comparison import gate_texts
from halo_forge.report.terminal.result import render
from halo_forge.report.terminal.samples import ProblemView, overview_parts
from halo_forge.report.terminal.tables import plain_table
from halo_forge.results.reading.find import is_shell_pattern
from halo_forge.results.reading.inspecting import Overview, overview_of, samples_in
from halo_forge.results.revisions import OTHER_REVISION, judging_options
from halo_forge.results.schema import Result
from halo_forge.results.stages import is_greedy, stage_numbers
from halo_forge.results.tries import first_try
from halo_forge.store.lines import encode_document

_UNLIMITED_WIDTH = 10_000  # columns
_TEXT_FORMATS = {"csv": to_csv, "markdown": to_markdown, "latex": to_latex}


def print_result(result: Result, overview: Overview | None = None) -> None:
    """Print a result as a run prints it at its end, and then the problems that failed or are still in progress."""
    console = out()
    overview = overview or overview_of(result)
    console.print(render(result), crop=False)
    for part in overview_parts(result, overview, console.width):
        console.print(part)
    if lines := provenance_section(result).lines:
        console.print()
        console.file.writelines(f"{line.text}\n" for line in lines)  # rich would change a command's lines and tabs
    # Suggest one problem to look at, preferably from the largest group of failures.
    failed_ids = (min(problems) for problems in sorted(overview.failed.values(), key=len, reverse=True))
    running_ids = (episode.problem_id for episode in overview.playing)
    if (example := next(failed_ids, None) or next(running_ids, None)) is not None:
        command = f"{program()} benchmark report {shell_quote(result.path)} --show {shell_quote(example)}"
        console.print()
        suggest(console, "look at one problem", command)


def print_listing(results: Results, output_format: OutputFormat) -> None:
    """Print a line for each result, as a table, or as ``csv`` or ``json``."""
    if output_format != "table":
        records = without_home(results.records())
        is_csv = output_format == "csv"
        print_document(records_to_csv(records) if is_csv else encode_document({"results": records}).decode())
        return

    console, rows = out(), listing_table(results)
    if not console.is_terminal:
        console.width = _UNLIMITED_WIDTH
    numbers = [position for position, title in enumerate(rows[0]) if title in ("problems", "pass@1")]
    table = plain_table(*rows[0], right_aligned=numbers)
    table.padding = (0, 2, 0, 0)
    for column in table.columns:
        column.overflow, column.no_wrap = "fold", column.header not in ("result", "set", "note")
    for row in rows:
        table.add_row(*(Text(cell.value) for cell in row.values()))
    console.print(table)


def print_problem(results: Sequence[Result], problem_id: str, *, is_full: bool) -> None:
    """Print the samples that each result has of one problem."""
    view = ProblemView(is_full=is_full)
    for position, (result, problem) in enumerate(samples_in(results, problem_id)):
        if position:
            out().print()
        for line in view.lines(result, problem):
            out().print(line, soft_wrap=True)


def print_code_changes(compared: Comparison | Leaderboard, problem_id: str) -> None:
    """Print how the code of each result for one problem differs from the baseline's."""
    results = [first_try(row.result) for _, row in compared.named_rows]
    results.sort(key=lambda result: result.name != compared.baseline)
    for line in code_change_lines(samples_in(results, problem_id)):
        out().print(line, soft_wrap=True)


def note_baseline(compared: Comparison | Leaderboard, sources: Sequence[str], output_format: OutputFormat) -> None:
    """Say which result became the baseline without ``--baseline``, and why.

    halo-forge sorts a folder and the shell sorts a glob, so the same files can give different baselines.
    """
    results = [row.result for _, row in compared.named_rows]
    has_differences = output_format in ("json", "csv") or shows_differences(compared)
    if len({result.name for result in results}) < 2 or not has_differences:
        return
    first = next(result for result in results if result.name == compared.baseline)
    why = "it was named first"
    is_sorted_by_stage = compared.gate is None and (os.path.isdir(sources[0]) or is_shell_pattern(sources))
    stages = stage_numbers(results)
    earliest = min((number for number in stages if number is not None), default=None)
    if is_sorted_by_stage and earliest is not None and stages[results.index(first)] == earliest:
        why = "it is the earliest stage of the training"
    elif first.path != sources[0] and first.run_record.looks.role == "baseline":
        why = "it was that of benchmark decide"
    elif first.path != sources[0] and os.path.isdir(sources[0]):
        why = "its file is the first by name in the folder"
    note(f"note: the baseline is {first.name} ({quote_path(first.path)}), because {why}; --baseline chooses another")


def note_sampled_gain(compared: Comparison | Leaderboard) -> None:
    """If a later stage of a training wins with sampled answers only, name the command that tests it greedily."""
    for part in compared.benchmarks.values():
        results = {row.result.name: row.result for row in part.rows}
        numbers = zip(results, stage_numbers(list(results.values())), strict=True)
        stages = {name: number for name, number in numbers if number is not None}
        if any(is_greedy(results[name]) or results[name].run_record.sampling.temperature is None for name in stages):
            continue

        for pair in part.pairs:
            loser, winner = (pair.b, pair.a) if (pair.difference or 0) > 0 else (pair.a, pair.b)
            if pair.distinguishable and {loser, winner} <= stages.keys() and stages[loser] < stages[winner]:
                command = _greedy_command(results[loser], results[winner])
                suggest(err(), "a lower temperature may give the same gain without training; test greedily", command)
                return


def _greedy_command(earlier: Result, later: Result) -> str:
    greedy = [Path(result.path).parent / "greedy" / Path(result.path).name for result in (earlier, later)]
    if all(path.is_file() for path in greedy):  # `benchmark full` has made them
        return f"{program()} benchmark compare {shell_join(map(str, greedy))}"

    words = ["benchmark", "decide", "--greedy"]
    for result in (earlier, later):
        words += ["--model", str(result.run_record.model.source or result.model)]
    run = later.run_record
    words += ["--prompts", str(run.prompts or run.problems.name), *judging_options(later)]
    if (held_out := Path(later.path).with_name("test.ids")).is_file():
        words += ["--only", str(held_out)]
    if run.max_tokens_origin not in (None, "default"):
        words += ["--max-tokens", str(run.sampling.max_tokens)]
    return f"{program()} {shell_join(words)}"


def as_text(comparison: Comparison | Leaderboard, output_format: OutputFormat) -> str:
    """The comparison as ``json``, ``csv``, ``markdown`` or ``latex``."""
    if output_format == "json":
        return encode_document(to_json(comparison)).decode()
    return without_home(_TEXT_FORMATS[output_format](comparison))


def print_comparison(comparison: Comparison | Leaderboard, output_format: OutputFormat) -> None:
    """Print to standard output, as a table or in another format."""
    console = out()
    if output_format == "table":
        console.print()
        if not console.is_terminal:
            console.width = _UNLIMITED_WIDTH  # a pipe or a file has no width
        if isinstance(comparison, Leaderboard):
            table = comparison_terminal.render_leaderboard(comparison, console)
        else:
            table = comparison_terminal.render(comparison, console)
        console.print(table, soft_wrap=not console.is_terminal, crop=False)
        console.print()
        return
    print_document(as_text(comparison, output_format))
    if not console.is_terminal:  # stdout is redirected, so repeat why the job failed on stderr for the log
        for outcome in gate_texts(comparison):
            err().print(outcome, soft_wrap=True)
        revisions = [(name, caveat) for name, caveat in comparison.named_caveats if caveat.kind == OTHER_REVISION]
        for warning in named_caveat_lines(revisions):
            err().print(warning, soft_wrap=True)
    if output_format == "csv":  # CSV has no place for remarks
        for line in comparison.remarks:
            note(str(remark_line(line)))
    for line in comparison.forced:
        err().print("forced: ", end="", style="bold red")
        err().print(line, soft_wrap=True)
