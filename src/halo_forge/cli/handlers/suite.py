"""Implements `benchmark suite` and `benchmark checkpoints`: makes a suite, runs it, and prints its table."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

from halo_forge.cli import NOT_DONE
from halo_forge.cli.commands.benchmark import CheckpointsOptions, SuiteOptions
from halo_forge.cli.options import SamplingOptions
from halo_forge.cli.printing import note_sampled_gain, print_comparison
from halo_forge.cli.terminal import err, out
from halo_forge.cli.typer_adapter import given_options, repeated_options, typed_options
from halo_forge.cli.update_advice import advising_update
from halo_forge.cli.work_output import print_plan, with_progress
from halo_forge.errors import UserError, option_of
from halo_forge.experiments.suite import plan_suite, run_suite
from halo_forge.experiments.suite_file import Suite, read_suite, suite_of
from halo_forge.experiments.sweep import SWEPT
from halo_forge.experiments.trainings import as_suites, measure_curves, plan_curves
from halo_forge.report.terminal.progress import Display
from halo_forge.runs.spec import RunSpec
from halo_forge.settings.declaring import Mode, declared
from halo_forge.settings.output import PRICE_SETTINGS
from halo_forge.types.events import Note

_FOR_WHOLE_SUITE = {name for name, one in declared(RunSpec).items() if Mode.SUITE_FILE in one.also_for}


def measure_suite(options: SuiteOptions) -> int:
    suite = _suite(options).with_options(**{name: getattr(options, name) for name in _FOR_WHOLE_SUITE})
    if options.dry_run:
        return print_plan(with_progress(plan_suite, suite), as_json=options.as_json)
    with advising_update(suite.folder, rejudges=suite.rejudge):
        suite_result = with_progress(run_suite, suite)
    print_comparison(suite_result.table, "json" if options.as_json else "table")
    console = err() if options.as_json else out()
    console.print(f"results  {suite.folder}", soft_wrap=True)
    return NOT_DONE if suite_result.failures else 0


def _suite(options: SuiteOptions) -> Suite:
    settings = typed_options(given_options(options, RunSpec.model_fields.keys() - _FOR_WHOLE_SUITE), options.context)
    if options.file is None:
        settings |= {name: values for name, values in repeated_options(options.context).items() if name in SWEPT}
        _check_repeats(options, settings)
        return suite_of(settings.pop("model", ()), settings.pop("prompts", ()), settings)

    if "model" in settings and not options.file.endswith(".toml"):
        raise UserError(f"'{options.file}' follows no option; give each model its own --model")
    if settings:
        raise UserError(f"{option_of(next(iter(settings)))}: the options of benchmark run belong in the suite's file")
    return read_suite(options.file)


def _check_repeats(options: SuiteOptions, settings: Mapping[str, object]) -> None:
    """Other repeated options look like a sweep, or like each model's own, but only their last value counts."""
    repeated = sorted(
        name for name in repeated_options(options.context) if not isinstance(settings.get(name), list | tuple)
    )
    if len(options.model or ()) < 2:
        repeated = [name for name in repeated if name in declared(SamplingOptions)]
    if not repeated:
        return
    advice = "give each model its own in a suite's file (halo-forge manual suites)"
    if prices := [name for name in repeated if name in PRICE_SETTINGS]:  # a wrong one would break --max-cost
        raise UserError(f"{option_of(prices[0])} is given several times, and applies to all models; {advice}")
    Display(err())(
        Note.warning(f"the last {' and the last '.join(map(option_of, repeated))} applies to all models; {advice}")
    )


def measure_folder(options: CheckpointsOptions) -> int:
    settings = given_options(options, RunSpec.model_fields.keys() - {"html", "fresh", "rejudge"})
    suites = as_suites([Path(folder) for folder in options.folders], options.base, settings, Display(err()))
    trainings = {
        name: suite.with_options(html=options.html, fresh=options.fresh, rejudge=options.rejudge)
        for name, suite in suites.items()
    }
    if options.dry_run:
        return print_plan(with_progress(plan_curves, trainings), as_json=options.as_json)

    curves, failures = with_progress(measure_curves, trainings)
    print_comparison(curves, "json" if options.as_json else "table")
    note_sampled_gain(curves)
    for suite in trainings.values():
        (err() if options.as_json else out()).print(f"results  {suite.folder}", soft_wrap=True)
    return NOT_DONE if failures else 0
