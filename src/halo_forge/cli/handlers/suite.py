"""Implements `benchmark suite`: reads the suite's file, runs it, and prints a table of models by benchmarks."""

from __future__ import annotations

from functools import partial

from halo_forge.cli import NOT_DONE
from halo_forge.cli.commands.benchmark import SuiteOptions
from halo_forge.cli.handlers.dry_run import print_plan
from halo_forge.cli.printing import print_comparison
from halo_forge.cli.terminal import err, out, stoppable
from halo_forge.report.progress import Display
from halo_forge.runs.experiments.suite import plan_suite, run_suite
from halo_forge.runs.experiments.suite_file import read_suite


def measure_suite(options: SuiteOptions) -> int:
    suite = read_suite(options.file).with_outputs(options.output, options.html)
    if options.dry_run:
        make_plan = partial(plan_suite, suite, fresh=options.fresh, rejudge=options.rejudge)
        return print_plan(make_plan, as_json=options.as_json)
    with stoppable() as cancel, Display(err()) as display:
        suite_result = run_suite(suite, display, cancel, fresh=options.fresh, rejudge=options.rejudge)
    print_comparison(suite_result.table, "json" if options.as_json else "table")
    console = err() if options.as_json else out()
    console.print(f"results  {suite.folder}", soft_wrap=True)
    return NOT_DONE if suite_result.failures else 0
