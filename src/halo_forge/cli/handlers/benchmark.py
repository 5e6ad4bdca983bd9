"""Implements `benchmark run`, `score`, `update` and `merge`: builds a spec, and prints the run's events."""

from __future__ import annotations

import json
from collections.abc import Mapping
from functools import partial
from pathlib import Path
from typing import Any

from halo_forge._util.verbose import is_verbose
from halo_forge.advice import say
from halo_forge.cli import NOT_DONE
from halo_forge.cli.command_lines import as_suite_command, changed_command
from halo_forge.cli.commands.benchmark import MergeOptions, RunOptions, ScoreOptions, UpdateOptions
from halo_forge.cli.handlers.hardware import explain_missing_figures, is_hardware_requested
from halo_forge.cli.terminal import err, note, out, stoppable, suggest
from halo_forge.cli.typer_adapter import given_options, repeated_options, typed_options
from halo_forge.cli.update_advice import advising_update
from halo_forge.cli.work_output import for_command, print_plan, with_progress
from halo_forge.errors import HOW_TO_RESUME, ResultFileError, UserError, pluralise, quote_path
from halo_forge.experiments.suite_file import read_suite, within
from halo_forge.host import program
from halo_forge.models.hardware.cards import check_launcher
from halo_forge.report.content.numbers import NO_ESTIMATE, format_percent
from halo_forge.report.terminal.progress import Display
from halo_forge.report.terminal.result import next_steps, render
from halo_forge.results.reading.find import load_results
from halo_forge.results.schema import Result
from halo_forge.results.swe_bench import PREDICTIONS, REPORT, official_folder
from halo_forge.runs.dry_run import dry_run
from halo_forge.runs.execute import execute
from halo_forge.runs.spec import RunSpec
from halo_forge.runs.updating import REPEAT_THE_RUN, update_spec
from halo_forge.store import RunFiles
from halo_forge.types.events import Note


def run_benchmark(options: RunOptions) -> int:
    settings = given_options(options, RunSpec.model_fields)
    if options.config is not None:
        settings = read_suite(options.config).one_run(typed_options(settings, options.context), Display(err()))
    spec = RunSpec(**settings)
    _warn_of_repeats(options)
    if spec.shard is None and spec.cluster is None:  # those are meant for several tasks
        check_launcher(spec.gpus, Display(err()), trains=False)
    with advising_update(spec.output or "results", rejudges=spec.rejudge):
        return _execute(spec, options)


def _warn_of_repeats(options: RunOptions) -> None:
    repeated = repeated_options(options.context)
    if dropped := [f"--{name}" for name in ("model", "prompts") if name in repeated]:
        Display(err())(Note.warning(f"benchmark run takes only the last {' and the last '.join(dropped)}"))
        suggest(err(), "measure all of them", as_suite_command())


def score_samples(options: ScoreOptions) -> int:
    return _execute(RunSpec(**given_options(options, RunSpec.model_fields)), options)


def update_results(options: UpdateOptions) -> int:
    settings = typed_options(given_options(options, RunSpec.model_fields), options.context)
    loaded = load_results(options.results)
    for line in loaded.notes:
        note(f"note: {line}")
    if not loaded.results:
        raise ResultFileError("no result to update; name a result file, or a folder of them")

    # A folder may also have a result that can't be updated, such as one of a decision. It must not hold up the others.
    status, refusals = 0, []
    for before in loaded.results:
        try:
            status = _update(before, settings) or status
        except UserError as error:
            refusals.append(error)
    if len(refusals) == len(loaded.results):
        raise refusals[0]

    for refusal in refusals:
        Display(err())(Note.warning(f"not updated: {refusal}"))
    return NOT_DONE if refusals else status


def _update(before: Result, settings: Mapping[str, Any]) -> int:
    with (
        update_spec(before, settings) as spec,
        stoppable() as cancel,
        Display(err(), lambda result: None) as display,
        within(quote_path(before.path)),
    ):
        hint = f"run the same command{', without --rejudge,' if spec.rejudge else ''} to resume"
        after = execute(spec, for_command(display), cancel, hint=hint)

    old, new = (format_percent(result.rates.get("pass@1", NO_ESTIMATE)) for result in (before, after))
    rest = ", and not complete" if after.total_missing and not after.is_done else ""
    out().print(f"{quote_path(after.path)}: pass@1 was {old}, and is {new}{rest}", soft_wrap=True)
    if rest and (later := after.total_missing - after.missing):
        what = pluralise(later, "later try needs", "later tries need")
        note(f"note: {what} the model; {REPEAT_THE_RUN}")
    for caveat in after.caveats:
        if caveat.kind == "unjudgeable":  # no summary is printed, and the stored verdicts don't have this reason
            Display(err())(Note.warning(say(f"{quote_path(after.path)}: ", caveat.what)))
    if after.why_invalid is not None:
        Display(err())(Note.warning(f"{quote_path(after.path)}: {after.why_invalid}"))
    return _exit_status(after)


def merge_results(options: MergeOptions) -> int:
    from halo_forge.runs.merge import merge

    as_json = options.as_json or options.output == "-"
    show = partial(_print_result, as_json=as_json, has_page=options.html is not None, is_merged=True)
    with Display(err(), show) as display:
        result = merge(options.results, display, prompts=options.prompts, output=options.output, html=options.html)
        return _exit_status(result)


def _execute(spec: RunSpec, options: RunOptions | ScoreOptions) -> int:
    as_json = options.as_json or spec.output == "-"
    if options.dry_run:
        return print_plan(with_progress(dry_run, spec), as_json=as_json)
    show = partial(
        _print_result,
        as_json=as_json,
        has_page=spec.html is not None,
        has_own_ks=spec.k is not None,
        shows_hardware=is_hardware_requested(options.context),
    )
    hint = HOW_TO_RESUME + ("; leave out --rejudge too, to keep the new verdicts" if spec.rejudge else "")
    with stoppable() as cancel, Display(err(), show) as display:
        result = execute(spec, for_command(display), cancel, hint=hint)
        explain_missing_figures(options.context, result.hardware)
        return _exit_status(result)


def _exit_status(result: Result) -> int:
    return 0 if result.is_done else NOT_DONE


def _print_result(
    result: Result,
    *,
    as_json: bool,
    has_page: bool,
    has_own_ks: bool = False,
    shows_hardware: bool = False,
    is_merged: bool = False,
) -> None:
    console = out()
    if as_json:
        console.file.write(json.dumps(result.model_dump(mode="json"), indent=2) + "\n")
        console = err()
    console.print()
    console.print(render(result, has_own_ks=has_own_ks, shows_hardware=shows_hardware), crop=False)
    console.print()
    console.print(f"result   {result.path}", soft_wrap=True)
    if is_verbose():
        console.print(f"samples  {RunFiles.of(Path(result.path)).samples}", soft_wrap=True)
    if result.later_tries and (tries := RunFiles.of(Path(result.path)).tries).exists():
        console.print(f"tries    {tries}/", soft_wrap=True)
    if result.swe_bench is not None:
        console.print(f"official {official_folder(Path(result.path)) / PREDICTIONS} and {REPORT}", soft_wrap=True)
    rerun = None if is_merged else changed_command
    for description, command in next_steps(result, program(), rerun, has_page=has_page):
        suggest(console, description, command)
