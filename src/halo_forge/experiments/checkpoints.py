"""Measures a trainer's folder of ``checkpoint-N`` and its base model as a suite, and compares them step by step."""

from __future__ import annotations

import os
import threading
from collections.abc import Container, Mapping
from contextlib import suppress
from dataclasses import replace
from itertools import chain
from pathlib import Path
from typing import Any

from halo_forge.comparison import Comparison, side_by_side
from halo_forge.comparison.checks import obstacles
from halo_forge.errors import ModelError, ResultFileError, quote_path
from halo_forge.experiments.lineage import of_other_trainings
from halo_forge.experiments.stored_cells import EarlierWeights
from halo_forge.experiments.suite import declare_files, plan_suite, run_suite
from halo_forge.experiments.suite_file import Suite, read_suite
from halo_forge.host import shell_quote
from halo_forge.models.weights.directories import has_whole_weights, recorded_origin, step_of
from halo_forge.models.weights.trainer_log import STATE_FILE
from halo_forge.results.reading.companion_files import files_of_result
from halo_forge.results.reading.find import load_results
from halo_forge.results.revisions import has_other_revision
from halo_forge.results.schema import Result
from halo_forge.results.stages import BASE
from halo_forge.runs.current_verdicts import updated
from halo_forge.runs.fields import Shard, parse_metrics
from halo_forge.runs.resuming import reuse
from halo_forge.runs.resuming.resume import stored_source
from halo_forge.runs.session.outputs import safe_name
from halo_forge.runs.session.publish import write_comparison_page
from halo_forge.runs.spec import JudgingSettings
from halo_forge.store import RunFiles
from halo_forge.store.identity import stored_record
from halo_forge.types.events import Listener, Note
from halo_forge.types.plan import DryRun


def as_suite(folder: Path, base: str | None, settings: Mapping[str, Any], listener: Listener) -> Suite:
    """The suite of a folder's finished checkpoints and their base. `settings` are those of a run, with ``prompts``."""
    checkpoints = _finished_checkpoints(folder, listener)
    models = {checkpoint.name: str(checkpoint) for checkpoint in checkpoints}
    if (base := base or recorded_origin(checkpoints[0])) is None:
        listener(Note("note: the base model was not found; to measure that too, add --base MODEL"))
    else:
        models = {BASE: base, **models}
    suite = read_suite({"output": default_output(folder), **settings, "models": models}, origin=quote_path(str(folder)))
    return suite if settings.get("shard") is None else _in_folder_of_shard(suite, Shard.parse(settings["shard"]))


def default_output(folder: Path, taken: Container[Path] = ()) -> Path:
    """``results/out``, or ``results/week2-out`` if the first is `taken`, or is of another folder that still exists."""
    parts = Path(os.path.abspath(folder)).parts[1:]
    candidates = [Path("results", safe_name(*parts[-count:])) for count in range(1, len(parts) + 1)]

    def trainings(output: Path) -> set[Path]:
        sources = (stored_source(RunFiles.of(file)) for file in _stored_checkpoints(output, "*/"))
        return {path.resolve() for source in sources if source and (path := Path(source).expanduser().parent).is_dir()}

    known = {output: trainings(output) for output in candidates if output not in taken}
    own = (output for output in known if folder.resolve() in known[output])
    return next(chain(own, (output for output in known if not known[output])), Path("results", safe_name(*parts)))


def _stored_checkpoints(folder: Path, below: str = "") -> list[Path]:
    """The result files of the checkpoints that have a run or a result in `folder`."""
    found = (path for path in folder.glob(f"{below}checkpoint-*.json") if ".old-" not in path.parent.name)
    files = {path.with_name(path.name.replace(".run.json", ".json")) for path in found}
    return sorted(file for file in files if step_of(Path(file.stem)) is not None)


def _in_folder_of_shard(suite: Suite, shard: Shard) -> Suite:
    """Give a shard's results a folder of their own. If only the benchmark's folder exists, its runs are resumed."""
    ((whole, settings),) = suite.benchmarks.items()
    own = f"{whole}-{shard.number}-of-{shard.parts}"
    has_whole, has_own = (os.path.exists(suite.folder / safe_name(name)) for name in (whole, own))
    return suite if has_whole and not has_own else replace(suite, benchmarks={own: settings})


def measure_curve(suite: Suite, listener: Listener, cancel: threading.Event) -> tuple[Comparison, list[str]]:
    """Measure what is new in a suite from `as_suite`.

    Returns the comparison in the order of the steps, and a line for each run that failed.
    """
    page = declare_files(suite, suite.specs())
    without_page = replace(suite, shared=suite.shared | {"html": None})  # the page shows the curve, and not the table
    if not suite.fresh:
        _set_other_trainings_aside(suite, listener)
    measured = run_suite(without_page, listener, cancel, _former_runs(suite))

    results = list(measured.results.values())
    results += _of_deleted_checkpoints(suite, results[-1], measured.table.k, listener, cancel)
    metrics = parse_metrics(suite.shared.get("metrics"))
    comparison = side_by_side(_by_step(results), ks=measured.table.ks, metrics=metrics, force=True)
    failures = [f"{model} failed: {why}" for (model, _), why in measured.failures.items()]
    failures += (f"{name} has to be judged again" for name in comparison.to_judge_again)  # a deleted checkpoint
    comparison = replace(comparison, remarks=(*failures, *comparison.remarks), is_baseline_chosen=True)
    comparison = replace(comparison, absent=measured.table.absent)
    if page is not None:
        write_comparison_page(page, comparison, listener)
    return comparison, failures


def plan_curve(suite: Suite, listener: Listener, cancel: threading.Event) -> DryRun:
    """The dry run of `measure_curve`."""
    return plan_suite(suite, listener, cancel, _former_runs(suite))


def _former_runs(suite: Suite) -> list[Path]:
    return [file for file in _stored_checkpoints(_results_folder(suite)) if file.stem not in suite.models]


def _results_folder(suite: Suite) -> Path:
    return Path(str([*suite.specs().values()][-1].output)).parent


def _set_other_trainings_aside(suite: Suite, listener: Listener) -> None:
    """Move the results of an earlier training out of the folder, so that no curve has checkpoints of both."""
    folder, run = _results_folder(suite), _run_folder(suite)
    stored, same_folder = {}, set()
    for file in _stored_checkpoints(folder):
        files = RunFiles.of(file)
        if (source := stored_source(files)) is not None:  # a JSON file of another kind has none
            stored[file.stem] = stored_record(files).model
            if _is_same_folder(Path(source).expanduser().parent, run.resolve()):
                same_folder.add(file.stem)

    present, earlier = [run / name for name in suite.models if name != BASE], EarlierWeights(listener)
    for name in of_other_trainings(stored, present, same_folder):
        earlier.set_aside(folder / f"{name}.json", f"the stored {name} is of another training")


def _by_step(results: list[Result]) -> list[Result]:
    """The base first. This goes by the names of the files, because the base may be a checkpoint of another run."""
    return sorted(results, key=lambda result: step_of(Path(result.path).with_suffix("")) or 0)


def _finished_checkpoints(folder: Path, listener: Listener) -> list[Path]:
    if not os.path.isdir(folder):
        raise ModelError(f"there is no folder {quote_path(str(folder))}; give the trainer's output folder")
    found = [path for path in folder.glob("checkpoint-*") if step_of(path) is not None and path.is_dir()]
    if not (checkpoints := sorted(found, key=lambda path: step_of(path) or 0)):
        runs = [path.parent for path in folder.glob("*/checkpoint-*") if step_of(path)]  # ms-swift has a folder per run
        advice = f"give a run's folder, such as {max(runs)}" if runs else "give the trainer's output folder"
        if step_of(folder) is not None:
            command = f"benchmark run --model {shell_quote(str(folder))}"
            advice = f"give the folder above it, or measure it alone with {command}"
        raise ModelError(f"there is no checkpoint-N in {quote_path(str(folder))}; {advice}")

    finished: list[Path] = []
    for checkpoint in checkpoints:
        lacks_state = finished and (finished[-1] / STATE_FILE).exists() and not (checkpoint / STATE_FILE).exists()
        if not has_whole_weights(checkpoint):
            listener(Note(f"note: {checkpoint} is skipped: its weights are missing, or still being written"))
        elif lacks_state and checkpoint == checkpoints[-1]:
            listener(Note(f"note: {checkpoint} is skipped: it has no {STATE_FILE} yet"))
        else:
            finished.append(checkpoint)
    if not finished:
        raise ModelError(f"no checkpoint in {quote_path(str(folder))} is complete; run this again when one is")
    return finished


def _run_folder(suite: Suite) -> Path:
    return Path([*suite.models.values()][-1]["model"]).parent


def _is_same_folder(stored: Path, run: Path) -> bool:
    """A `stored` path that leads nowhere may be relative to another working directory."""
    return stored.resolve() == run or (not os.path.exists(stored) and run.parts[-len(stored.parts) :] == stored.parts)


def _of_deleted_checkpoints(
    suite: Suite, latest: Result, k: int, listener: Listener, cancel: threading.Event
) -> list[Result]:
    """The stored results of deleted checkpoints (``save_total_limit``) that can be compared with the `latest` one."""
    kept = []
    for file in _stored_checkpoints(Path(latest.path).parent):
        if file.stem in suite.models:
            continue  # it is in the table already, even if the trainer has just deleted it
        with suppress(ResultFileError, IndexError):  # a JSON file of another kind has no result
            result = load_results([file]).results[0]
            if (_run_folder(suite) / file.stem).exists() or result.unfinished is not None:
                continue
            if suite.rejudge or has_other_revision(result) or _needs_only_verdicts(result, latest):
                result = updated(result, _judging_options(suite), "its checkpoint is gone", listener, cancel)
            if all(count.n >= k for count in (result.problems or {}).values()) and not obstacles([latest, result]):
                kept.append(result)

    if kept:
        names = ", ".join(result.name for result in _by_step(kept))
        listener(Note(f"note: the stored results of deleted checkpoints stay in the table: {names}"))
    return kept


def _needs_only_verdicts(result: Result, latest: Result) -> bool:
    """Whether the tests or the judge have changed since `result` was made, and no prompt has."""
    then, now = (stored_record(files_of_result(one)) for one in (result, latest))
    has_changed = reuse.changed_problems(then.problems, now.problems) or reuse.judging_differences(then, now)
    return bool(has_changed) and not reuse.reworded(then.problems, now)


def _judging_options(suite: Suite) -> dict[str, Any]:
    """The options with which ``benchmark update`` judges a result as the suite would."""
    spec = [*suite.specs().values()][-1]
    return {name: getattr(spec, name) for name in ("prompts", "key", "rejudge", *JudgingSettings.model_fields)}
