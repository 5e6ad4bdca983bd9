"""`execute` performs a whole run, whether its samples come from a model or from a file.

It opens a sandbox, which makes this process a subreaper (it adopts orphan processes) permanently. Callers that must not
change their process, such as the Python API, use `halo_forge.runs.child` instead.
"""

from __future__ import annotations

import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, nullcontext
from dataclasses import replace
from pathlib import Path

from halo_forge.advice import say
from halo_forge.errors import (
    HOW_TO_RESUME,
    Cancelled,
    ModelError,
    NeedsNewRun,
    PhaseFailed,
    PhaseNeedsNewRun,
    TimeIsUp,
    pluralise,
    stop_if_cancelled,
)
from halo_forge.problems.task_edits import dropped_tasks
from halo_forge.results.caveats.missing_work import MORE_TIME_ADVICE
from halo_forge.results.schema import CountedBeginning, Result
from halo_forge.results.summary import summarize
from halo_forge.runs.fields import parse_metrics
from halo_forge.runs.from_file.file_work import FileWork, FromFile
from halo_forge.runs.from_model.generation import Quotas
from halo_forge.runs.from_model.model_request import ModelRequest
from halo_forge.runs.from_model.model_work import ModelWork
from halo_forge.runs.from_model.opened_model import open_model
from halo_forge.runs.from_model.tries import add_tries
from halo_forge.runs.resuming.identity import add_sandbox
from halo_forge.runs.session.costs import with_spending
from halo_forge.runs.session.counts import Counts
from halo_forge.runs.session.failing_references import warn_about_set, with_failing_references, with_screening
from halo_forge.runs.session.inputs import choose_problems
from halo_forge.runs.session.judging import Judging, measure_hardware, open_judging, read_hardware_sessions
from halo_forge.runs.session.narrowing import narrowing_note
from halo_forge.runs.session.outputs import declare_named_output
from halo_forge.runs.session.provenance import Dating, with_provenance
from halo_forge.runs.session.publish import deliver, mark_unfinished, publish, storing_an_error
from halo_forge.runs.session.time_limit import TimeLimit
from halo_forge.runs.spec import RunSpec
from halo_forge.runs.updating import UpdateWork, in_order_of_run, needs_no_server
from halo_forge.runs.work import RunWork, Session, WorkDone, noting_a_stop
from halo_forge.store import RunFiles, RunStore, Scope
from halo_forge.store.heartbeat import beating
from halo_forge.store.identity import earlier_times
from halo_forge.store.lines import intact_lines
from halo_forge.store.record import ModelRecord
from halo_forge.store.steps import decode_step
from halo_forge.types import Caveat, JSONObject, SampleKeys
from halo_forge.types.events import Listener, Note, NoteKind

_BUSY_MACHINE = "the machine was busy: programs waited most of their time for a CPU, which changes no verdict"


def execute(
    spec: RunSpec, listener: Listener, cancel: threading.Event, quotas: Quotas | None = None, hint: str = HOW_TO_RESUME
) -> Result:
    """Run `spec`, or resume it, and write its result. The quickest checks come first.

    If generation fails midway, or samples cannot be judged, the result counts them as missing or unscored.
    At ``max_time``, it counts the finished beginning of the order.
    Training gives `quotas` to store more samples than `spec` asks for. The result does not count those.
    `hint` tells the user how to resume. Only the caller knows which options its command has.

    Raises:
        UserError: the run cannot start, or its files cannot be written.
        Cancelled: `cancel` was set. Finished work is kept.
        PhaseFailed: generation failed in a run with `quotas`.
    """
    declare_named_output(spec)
    with TimeLimit(spec.max_seconds, cancel) as limit, ExitStack() as stack:
        with noting_a_stop(listener, lambda: "stopped before any new sample"), _in_time(limit):
            work = stack.enter_context(_remaining_work(spec, listener, limit.stop_working, quotas))
            stop_if_cancelled(cancel)  # --fresh must not set a run aside after Ctrl-C

        session = stack.enter_context(_open_session(spec, work, listener, limit, hint))
        done = _complete(work, session)
        result = _summarize(spec, work, session, done)
        return _hand_over(result, spec, work, session, done)


@contextmanager
def _in_time(limit: TimeLimit) -> Iterator[None]:
    try:
        yield
    except Cancelled:
        if limit.is_reached:
            raise TimeIsUp(
                "[[--max-time]] is over before the first answer, during the set-up; give it more time"
            ) from None
        raise


@contextmanager
def _remaining_work(
    spec: RunSpec, listener: Listener, cancel: threading.Event, quotas: Quotas | None
) -> Iterator[RunWork]:
    """Check the request, open the judge and the model, and find the stored run. Nothing is written."""
    chosen = choose_problems(spec)
    if spec.samples_file is not None:
        file = FromFile(spec, chosen, listener, cancel)
        with open_judging(chosen.problems, spec, listener, cancel, answered=file.answered) as opened:
            judging = with_screening(opened, spec, file.output, listener)
            scoring = FileWork.of(file, spec, chosen, judging)
            warn_about_set(judging, listener)
            yield scoring
        return

    if not spec.policy.asks_model:
        output = Path(str(spec.output))
        with open_judging(in_order_of_run(chosen.problems, spec), spec, listener, cancel) as opened:
            yield UpdateWork.of(spec, RunFiles.of(output), with_screening(opened, spec, output, listener))
        return

    request = ModelRequest.of(spec, chosen, listener)
    with open_judging(chosen.problems, spec, listener, cancel) as opened:
        judging = with_screening(opened, spec, request.output, listener)
        with _work_of_model(request, judging, listener, cancel, quotas) as work:
            if (spec.fresh or not work.resumption.stored) and spec.policy.reviews_set_up:
                warn_about_set(judging, listener, before_requests=True)
            yield work


@contextmanager
def _work_of_model(
    request: ModelRequest, judging: Judging, listener: Listener, cancel: threading.Event, quotas: Quotas | None
) -> Iterator[RunWork]:
    """Open the model. If its server is gone, stored answers can still be judged again."""
    with ExitStack() as stack:
        try:
            model = stack.enter_context(open_model(request, listener, cancel))
        except ModelError as error:
            if not needs_no_server(request, judging):
                raise
            request.check(judging)
            listener(Note.warning(say("only the stored answers are judged, because the model can't be used: ", error)))
            yield UpdateWork.of(request.spec, request.files, judging)
        else:
            yield ModelWork.of(model, judging, listener, cancel, quotas)


@contextmanager
def _open_session(spec: RunSpec, work: RunWork, listener: Listener, limit: TimeLimit, hint: str) -> Iterator[Session]:
    """Start or resume the run on disk, and mark it as unfinished if it has work left."""
    counts = Counts(work.total, scope=work.judgeable, deadline=limit.deadline)
    with work.resumption.open(counts.resumed, listener) as store, beating(store.files.run):
        with_dropped = Scope({*work.scope.problems, *dropped_tasks(work.judging.problems.edits)}, work.scope.samples)
        if not work.draws_more and (others := _count_outside(with_dropped, store)):
            kept = pluralise(others, "more of this run is kept", "more of this run are kept")
            listener(Note(f"note: these numbers leave out some stored samples; {kept}", kind=NoteKind.PARTIAL_RUN))
            for note in narrowing_note(spec, store):
                listener(note)

        has_unjudged = work.draws_more or counts.already_judged < counts.total
        if has_unjudged:
            add_sandbox(store, work.judging.sandbox.tier.value, listener)
        if has_unjudged or spec.max_tries > 1:
            run = _run_section(spec, work, store, work.description(store))
            mark_unfinished(store, work.judging.problems, run, work.total, spec, work.prices, work.order)

        monitor = measure_hardware(store) if spec.hardware_metrics and has_unjudged else nullcontext()
        with storing_an_error(store):
            yield Session(store, counts, monitor, listener, limit, hint)


def _complete(work: RunWork, session: Session) -> WorkDone:
    try:
        done = work.complete(session)
    finally:
        session.limit.finished_work()
        work.judging.record_cluster(session.store)

    if work.draws_more and done.failure is not None:  # the result lacks the later rounds, and would look complete
        error = PhaseNeedsNewRun if isinstance(done.failure, NeedsNewRun) else PhaseFailed
        raise error(say(f"{session.store.files.result} is not complete: ", done.failure))
    if work.judging.sandbox.was_busy:
        session.listener(Note(_BUSY_MACHINE))
    return done


def _summarize(spec: RunSpec, work: RunWork, session: Session, done: WorkDone) -> Result:
    store, problems = session.store, work.judging.problems
    if (screener := work.judging.screener) is not None:  # it may have found more faults during the run
        problems = screener.with_faults(problems)
    scope, beginning = _counted_part(work, store, done) or (work.scope, None)
    # Times and hardware were measured for the whole run, so a part of it gets none.
    is_whole = beginning is None and not _count_outside(work.scope, store)
    dating = Dating()
    result = summarize(
        replace(problems, caveats=(*problems.caveats, *done.caveats)),
        work.counted(scope.of(dating.watching(store.read_judged()), timed=is_whole)),
        spec.ks,
        _run_section(spec, work, store, done.model),
        work.wanted,
        metrics=parse_metrics(spec.metrics),
        prices=work.prices,
        measured=read_hardware_sessions(store.files) if is_whole else (),
        earlier_times=earlier_times(store.record) if is_whole else (),
        load_s=store.record.model.load_time if is_whole else None,
        beginning=beginning,
        at_time_limit=done.has_time_limit and beginning is not None,
    )
    result = work.adjusted(result.with_run(dating.dated(result.run_record)))
    with_all_tries = add_tries(result, problems, store, work.prices)
    if done.has_time_limit and (cut := [number for number, one in with_all_tries.later_tries.items() if one.missing]):
        with_all_tries = add_tries(_before_try(result, cut[0]), problems, store, work.prices)
    result = with_all_tries
    result = with_spending(result, store.files, work.prices)
    if session.cancel.is_set():
        return result
    return with_failing_references(result, work.judging, spec, session.listener, session.limit.deadline)


def _before_try(result: Result, number: int) -> Result:
    """A result without the try in which the time has ended. Its quick answers would make the rate too high."""
    what = say(f"[[--max-time]] is over before try {number} has ended, so the result leaves that try out")
    result = result.with_caveats([*result.caveats, Caveat("time_limit", what, MORE_TIME_ADVICE)])
    return result.with_run(replace(result.run_record, tries=number - 1)).model_copy(
        update={"ended_at_time_limit": True}
    )


def _counted_part(work: RunWork, store: RunStore, done: WorkDone) -> tuple[Scope, CountedBeginning] | None:
    """The samples that count in a run that has ended early. ``None`` lets all count, as a run that is not complete."""
    order = work.order
    if order is None or (scope := order.beginning(store.judged_keys)) is None:
        return None
    if not order.is_enough(scope):
        if not done.has_time_limit:
            return None
        scope = order.nothing
    kept = work.judgeable.count(store.judged_keys) - scope.count(store.judged_keys)
    return scope, CountedBeginning(set_size=len(order.problems), kept=kept, gap=scope.gap)


def _hand_over(result: Result, spec: RunSpec, work: RunWork, session: Session, done: WorkDone) -> Result:
    """Write the result, and whatever else the user has asked for."""
    store, listener, problems = session.store, session.listener, work.judging.problems
    advice = done.advice or session.hint
    result = deliver(
        result, problems, store, listener, failure=done.failure, advice=advice, model_names=done.model_names
    )
    for note in done.notes:
        listener(note)
    publish(result, work.outputs, work.result_lines(store), spec.track, listener, session.limit.cancel)
    return result


def _run_section(spec: RunSpec, work: RunWork, store: RunStore, model: ModelRecord) -> JSONObject:
    run = work.judging.settings(work.settings, spec.ks, store.record.sandbox)
    prompts = spec.prompts if isinstance(spec.prompts, str) else None
    return with_provenance(replace(run, model=model, prompts=prompts, key=dict(spec.key)), spec, store.files).to_json()


def _count_outside(scope: Scope, store: RunStore) -> int:
    """How many samples of the stored run are not requested now."""
    waiting = [] if store.record.samples_file else [store.waiting_keys]  # the file may no longer have them
    episodes = {(line.problem_id, line.index) for line in intact_lines(store.files.steps, decode_step)}
    unfinished = SampleKeys(key for key in (*episodes, *store.cut) if not store.has_answer(key))
    return sum(len(keys) - scope.count(keys) for keys in (store.judged_keys, unfinished, *waiting))
