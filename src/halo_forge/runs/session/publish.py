"""Publishes a run: marks it as unfinished, writes its result, logs to trackers and writes the HTML report.

A failure of a tracker (``--track``) does not affect the result.
"""

from __future__ import annotations

import json
import threading
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from halo_forge._util.privacy import without_home
from halo_forge._util.processes.remote import to_picklable_error
from halo_forge.advice import from_stored, say
from halo_forge.errors import (
    HOW_TO_RESUME,
    Cancelled,
    EngineError,
    HaloForgeError,
    NeedsNewRun,
    ResultFileError,
    StoreError,
    pluralise,
)
from halo_forge.problems import ProblemSet
from halo_forge.problems.jsonl import to_stored
from halo_forge.report.tracking.base import TrackerRecord
from halo_forge.report.tracking.logged import LoggedRecords
from halo_forge.report.tracking.post import post
from halo_forge.results.reading.find import load_results
from halo_forge.results.revisions import describe_judges, has_other_revision, how_to_judge_again
from halo_forge.results.schema import Result
from halo_forge.results.swe_bench import instance_ids, official_files, official_folder
from halo_forge.runs.session.outputs import Outputs, result_name, write_file
from halo_forge.runs.spec import RunSpec
from halo_forge.store import RunFiles, RunStore
from halo_forge.store.files import atomic_write
from halo_forge.store.lines import encode_line, intact_lines
from halo_forge.store.order import SampleOrder
from halo_forge.store.pending import PendingResult, ProblemFacts, read_pending
from halo_forge.store.tries import read_tries
from halo_forge.types import JSONObject, Prices
from halo_forge.types.events import Finished, Listener, Note, NoteKind, waiting

if TYPE_CHECKING:
    from halo_forge.comparison import Comparison, Leaderboard

STOPPED_EARLY_NOTE = "generating stopped early: "
_RETRY_ADVICE = say("the result is kept; [[run the same command]], without [[--fresh]], to log it")
_MAX_REASONS = 3  # the maximum number of reasons shown for samples that were not judged


def mark_unfinished(
    store: RunStore,
    problems: ProblemSet,
    run: JSONObject,
    requested_samples: int,
    spec: RunSpec,
    prices: Prices | None,
    order: SampleOrder | None = None,
) -> None:
    """Store what `benchmark report` needs to show the run before it has a result."""
    lines = list(map(to_stored, problems.problems))
    stored_lines = set(intact_lines(store.files.problems, bytes))
    if not stored_lines.issuperset(map(encode_line, lines)):  # otherwise an earlier result keeps its other problems
        store.write_problems(lines)
    facts = tuple(map(ProblemFacts.of, problems.problems))
    metrics = tuple(spec.metrics)
    store.write_pending(PendingResult(without_home(run), facts, requested_samples, spec.ks, metrics, prices, order))


@contextmanager
def storing_an_error(store: RunStore) -> Iterator[None]:
    """If an error leaves the run unfinished, store it, so that a report or the viewer can say why."""
    try:
        yield
    except HaloForgeError as error:
        with suppress(StoreError, OSError):  # the error may be a full disk
            if not isinstance(error, Cancelled) and (pending := read_pending(store.files.pending)) is not None:
                store.write_pending(replace(pending, error=without_home(str(error))))
        raise


def deliver(
    result: Result,
    problems: ProblemSet,
    store: RunStore,
    listener: Listener,
    *,
    failure: EngineError | None = None,
    advice: str = HOW_TO_RESUME,
    model_names: Mapping[str, str] | None = None,
) -> Result:
    """Write the result file, send the `Finished` event, and report samples that are missing or not judged.

    Returns the result as it would be read from its file.

    Args:
        failure: why generating ended early, if it did.
        advice: what the user can do about samples that are missing or not judged.
        model_names: for SWE-bench predictions from a file, the model name for each problem id.
    """
    result_json, path = without_home(result.model_dump(mode="json")), store.files.result
    if not store.has_written_problems:
        store.write_problems(map(to_stored, problems.problems))
    store.write_result(result_json)
    if not result.unscored and not result.missing:
        store.finish()
    with_advice = {caveat: caveat for caveat in result.caveats}  # JSON has only their texts
    result = Result.model_validate({**result_json, "path": str(path), "name": result_name(path)})
    result = result.model_copy(update={"caveats": tuple(with_advice.get(one, one) for one in result.caveats)})
    if result.swe_bench is not None:
        _write_swe_bench_files(result, problems, store, model_names)
    listener(Finished(result))
    if len(result.judge_revisions) == 1 and has_other_revision(result):  # mixed revisions get a caveat instead
        origin = f"the stored verdicts come from {describe_judges(result)}"
        listener(Note(f"note: {origin}; {how_to_judge_again(result, ())}"))
    cause = None if failure is None else to_picklable_error(failure)  # the listener may be in another process
    if isinstance(failure, NeedsNewRun):
        listener(Note(say(STOPPED_EARLY_NOTE, failure), kind=NoteKind.NEEDS_NEW_RUN, cause=cause))
    elif failure is not None:
        listener(Note(say(STOPPED_EARLY_NOTE, failure, "; ", advice), kind=NoteKind.STOPPED_EARLY, cause=cause))
    if result.total_unscored:
        scope = result.scope({problem.id for problem in problems.problems})
        stored = read_tries(store.files, result.feedback, result.max_tries, scope.of(store.read_judged()))
        errors = (judged.verdict.detail for _, judged in stored if judged.verdict.score is None)
        reasons = Counter(detail.partition("\n")[0] for detail in errors).most_common()
        for reason, count in reasons[:_MAX_REASONS]:
            listener(Note(f"not judged, {count}: " + from_stored(reason)))
        if others := sum(count for _, count in reasons[_MAX_REASONS:]):
            later = f" or {store.files.tries}" if result.total_unscored > result.unscored else ""
            listener(Note(f"not judged, {others}: other reasons, which are in {store.files.samples}{later}"))
        remedy = say("fix the cause, or ask halo-forge doctor; ", advice)
        listener(Note(say(f"{pluralise(result.total_unscored, 'sample')} could not be judged; ", remedy)))
    return result


def _write_swe_bench_files(
    result: Result, problems: ProblemSet, store: RunStore, model_names: Mapping[str, str] | None
) -> None:
    folder = official_folder(store.files.result)
    instances = instance_ids(problems.problems)
    for name, content in official_files(instances, store.read_judged(), result.model or "unknown", model_names).items():
        write_file(folder / name, content)


def publish(
    result: Result,
    outputs: Outputs,
    lines: Iterable[JSONObject],
    trackers: Sequence[str],
    listener: Listener,
    cancel: threading.Event,
) -> None:
    """Write the `lines` of ``--results-jsonl``, log to the trackers and write the report, each only if requested."""
    if outputs.sample_results is not None:
        texts = (json.dumps(line, default=str) for line in lines)  # a row of Parquet may have a date
        without_nan = (json.loads(text, parse_constant=lambda _: None) for text in texts)
        atomic_write(outputs.sample_results, (f"{json.dumps(line)}\n".encode() for line in without_nan))
        listener(Note(f"results of each sample: {outputs.sample_results}"))
    track_result(result, trackers, listener, cancel)
    if outputs.page is not None:
        write_page(outputs.page, Path(result.path), listener)


def write_page(page: Path, result: Path, listener: Listener) -> None:
    """Write the HTML report of a finished run from its files."""
    from halo_forge.comparison import side_by_side  # slow to import, and most runs write no page

    try:
        comparison = side_by_side(load_results([str(result)]).results)
    except ResultFileError as error:
        listener(Note(say("no report: ", error)))
        return
    write_comparison_page(page, comparison, listener)


def write_comparison_page(page: Path, comparison: Comparison | Leaderboard, listener: Listener) -> None:
    """Write the HTML report of one or more results, with the samples that are stored in their folders."""
    from halo_forge.report.html import evidences_of, to_html  # slow to import, and most runs write no page

    write_file(page, to_html(comparison, evidences_of(comparison)))
    listener(Note(f"report   {page}"))


def track_result(result: Result, trackers: Sequence[str], listener: Listener, cancel: threading.Event) -> None:
    """Log a run's result to the trackers, if it is complete."""
    if trackers and (result.total_missing or result.total_unscored or result.ended_at_time_limit):
        listener(Note(f"not logged to {', '.join(trackers)}: the result is not complete"))
    elif trackers:
        from halo_forge.report.tracking.record import record_of

        path = Path(result.path)
        track(trackers, RunFiles.of(path), lambda run_id: [record_of(result, run_id, path)], listener, cancel)


def track(
    trackers: Sequence[str],
    files: RunFiles,
    records_of: Callable[[str], list[TrackerRecord]],
    listener: Listener,
    cancel: threading.Event,
) -> None:
    """Log a run to each tracker, skipping what it already has. `records_of` makes the records from the run's id."""
    if not trackers:
        return
    try:
        logged = LoggedRecords.read(files.trackers)
        records = records_of(logged.run_id)
        for tracker in trackers:
            listener(Note(say(f"{tracker}: ", _log_to_tracker(tracker, records, logged, listener, cancel))))
    except StoreError as error:
        listener(Note(say("not logged: ", error, "; ", _RETRY_ADVICE)))


def _log_to_tracker(
    tracker: str, records: Sequence[TrackerRecord], logged: LoggedRecords, listener: Listener, cancel: threading.Event
) -> str:
    """Log the records that the tracker does not have yet, and return a status message. Stops at the first failure."""
    missing = [record for record in records if not logged.has(tracker, record)]
    if not missing:
        return f"has this result already, as run {logged.run_id}"
    for record in missing:
        with waiting(listener, f"logging to {tracker}"):
            reason = post(tracker, record, cancel)
        if reason is not None:
            return say(f"not logged: {reason}; ", _RETRY_ADVICE)
        logged.add(tracker, record)
    return f"logged as run {logged.run_id}"
