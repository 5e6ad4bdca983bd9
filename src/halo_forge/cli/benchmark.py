"""Implements `benchmark run`, `score` and `merge`: options become a spec, and its events become output."""

from __future__ import annotations

import json
from pathlib import Path

from halo_forge.cli import NOT_DONE
from halo_forge.cli.options import given
from halo_forge.cli.terminal import again, err, out, program, stoppable
from halo_forge.cli.verbs.benchmark import MergeOptions, RunOptions, ScoreOptions
from halo_forge.errors import JudgedDifferently
from halo_forge.report.progress import Display
from halo_forge.report.terminal import next_steps, render
from halo_forge.result import Result
from halo_forge.runs.execute import execute
from halo_forge.runs.spec import RunSpec
from halo_forge.store import RunFiles


def run_benchmark(options: RunOptions) -> int:
    """Run `benchmark run`, and return its exit status."""
    try:
        return _execute(RunSpec(**given(options, RunSpec.model_fields)), options)
    except JudgedDifferently as error:
        raise JudgedDifferently(f"{error}: {again({'--rejudge': None})}") from None


def score_samples(options: ScoreOptions) -> int:
    """Run `benchmark score`, and return its exit status."""
    return _execute(RunSpec(**given(options, RunSpec.model_fields)), options)


def merge_results(options: MergeOptions) -> int:
    """Run `benchmark merge`, and return its exit status."""
    from halo_forge.runs.merge import merge

    with Display(err(), lambda result: _show(result, options)) as display:
        return _status(
            merge(options.results, display, prompts=options.prompts, output=options.output, html=options.html)
        )


def _execute(spec: RunSpec, options: RunOptions | ScoreOptions) -> int:
    with stoppable() as cancel, Display(err(), lambda result: _show(result, options)) as display:
        return _status(execute(spec, display, cancel))


def _status(result: Result) -> int:
    return NOT_DONE if result.missing or result.unscored else 0


def _show(result: Result, options: RunOptions | ScoreOptions | MergeOptions) -> None:
    console = out()
    if options.as_json or options.output == "-":
        console.file.write(json.dumps(result.model_dump(mode="json"), indent=2) + "\n")
        console = err()
    console.print()
    console.print(render(result))
    console.print()
    console.print(f"result   {result.path}", soft_wrap=True)
    console.print(f"samples  {RunFiles.of(Path(result.path)).samples}", soft_wrap=True)
    for words, command in next_steps(result, result.path, program(), again, has_page=options.html is not None):
        console.print(f"next     {words}\n         {command}", soft_wrap=True)
