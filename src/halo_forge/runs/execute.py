"""`execute` performs a whole run, whether its samples come from a model or from a file.

It opens a sandbox, which makes this process a subreaper (it adopts orphan processes) permanently. Callers that must not
change their process, such as the Python API, use `halo_forge.runs.child` instead.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext
from dataclasses import replace
from itertools import chain

from halo_forge.errors import HOW_TO_RESUME, Cancelled, PhaseFailed, pluralise, stop_if_cancelled
from halo_forge.problems import ProblemSet
from halo_forge.results.schema import Result
from halo_forge.results.summary import summarize
from halo_forge.results.swe_bench import instance_ids
from halo_forge.runs.counts import Counts
from halo_forge.runs.failing_references import with_failing_references
from halo_forge.runs.fields import parse_metrics
from halo_forge.runs.from_file import FromFile
from halo_forge.runs.from_model import FromModel
from halo_forge.runs.identity import add_sandbox, load_time
from halo_forge.runs.inputs import choose_problems
from halo_forge.runs.judging import Judging, judge_all, measure_hardware, open_judging, read_hardware_sessions
from halo_forge.runs.outputs import Outputs, declare_named_output
from halo_forge.runs.publish import deliver, mark_unfinished, publish
from halo_forge.runs.spec import RunSpec
from halo_forge.runs.tries import add_tries
from halo_forge.store import RunStore, Scope
from halo_forge.store.identity import earlier_times
from halo_forge.store.lines import intact_lines
from halo_forge.store.resume import Quota
from halo_forge.store.steps import decode_step
from halo_forge.types import JSONObject, Problem, SampleKeys
from halo_forge.types.events import Listener, Note, ignore

PARTIAL_RUN_NOTE = "note: these numbers leave out some stored samples"
_STOPPED_IN_LATER_TRY = "stopped: all first tries and the later ones so far are kept"
_BUSY_MACHINE = "the machine was busy: programs waited most of their time for a CPU, which changes no verdict"

_Source = FromModel | FromFile
Quotas = Callable[[RunStore, Sequence[Problem]], Iterable[Mapping[str, int]]]
"""Yields for each round how many samples each problem is to have, after seeing the verdicts of the round before."""


def execute(
    spec: RunSpec, listener: Listener, cancel: threading.Event, quotas: Quotas | None = None, hint: str = HOW_TO_RESUME
) -> Result:
    """Run `spec`, or resume it, and write its result. The quickest checks come first.

    If generation fails midway, or samples cannot be judged, the result counts them as missing or unscored.
    Training gives `quotas` to store more samples than `spec` asks for. The result does not count those.
    `hint` tells the user how to resume. Only the caller knows which options its command has.

    Raises:
        UserError: the run cannot start, or its files cannot be written.
        Cancelled: `cancel` was set. Finished work is kept.
        PhaseFailed: generation failed in a run with `quotas`.
    """
    declare_named_output(spec)
    chosen = choose_problems(spec)
    source_class = FromModel if spec.samples_file is None else FromFile
    source = source_class(spec, chosen, listener, cancel)
    answered_ids = source.answered() if isinstance(source, FromFile) else None
    with ExitStack() as stack:
        with _noting_a_stop(listener, lambda: "stopped before any new sample"):
            judging = stack.enter_context(open_judging(chosen.problems, spec, listener, cancel, answered=answered_ids))
            if isinstance(source, FromModel):
                stack.enter_context(source.open())
                source.reject_unfit_agent(judging)
                source.skip_failed_set_ups(judging)
                judging = source.drop_oversized_problems(judging)
            outputs = Outputs.declared(spec, source.output, judging.problems.problems)
            settings = {**source.settings(), **judging.identity(), **chosen.shard_settings}
            resumption = source.resumption(settings, judging.problems)
            stop_if_cancelled(cancel)  # an engine ignores it so far, and --fresh must not set a run aside after Ctrl-C

        counts = Counts(source.total, scope=source.judgeable if isinstance(source, FromModel) else source.scope)
        with resumption.open(counts.resumed, listener) as store:
            covers_whole_run = quotas is not None or _is_whole_run(store, source.scope, listener)
            has_unjudged = quotas is not None or counts.already_judged < counts.total
            if has_unjudged:
                add_sandbox(store, judging.sandbox.tier.value, listener)
            if has_unjudged or spec.max_tries > 1:
                run = _run_section(spec, judging, settings, source, store)
                mark_unfinished(store, judging.problems, run, source.total, spec)
            monitor = measure_hardware(store) if spec.hardware_metrics and has_unjudged else nullcontext()
            try:
                with _noting_a_stop(listener, lambda: f"stopped: {_describe_kept_work(store)}; {hint}"):
                    if quotas is not None and isinstance(source, FromModel):
                        failure = _draw_rounds(source, quotas, store, judging, monitor, listener, cancel)
                        covers_whole_run = _is_whole_run(store, source.scope, ignore)
                    else:
                        with source.work(store, judging, counts) as work, monitor:  # loading is not measured
                            failure = judge_all(judging, store, counts, work, listener, cancel)
                if isinstance(source, FromModel) and spec.max_tries > 1 and failure is None:
                    with _noting_a_stop(listener, lambda: f"{_STOPPED_IN_LATER_TRY}; {hint}"):
                        failure = source.try_again(store, judging)
            finally:
                judging.record_cluster(store)
            if quotas is not None and failure is not None:  # the result lacks the later rounds, and would look complete
                raise PhaseFailed(f"{store.files.result} is not complete: {failure}")
            if judging.sandbox.was_busy:
                listener(Note(_BUSY_MACHINE))

            problems = judging.problems
            judged = source.scope.of(store.read_judged(), timed=covers_whole_run)
            if isinstance(source, FromModel):
                problems = replace(problems, caveats=(*problems.caveats, *source.caveats(store, problems)))
                judged = source.counted(judged)
            result = summarize(  # times and hardware were measured for the whole run, so a part of it gets none
                problems,
                judged,
                spec.ks,
                _run_section(spec, judging, settings, source, store),
                source.wanted,
                metrics=parse_metrics(spec.metrics),
                prices=spec.prices,
                measured=read_hardware_sessions(store.files) if covers_whole_run else (),
                earlier_times=earlier_times(store.identity) if covers_whole_run else (),
                load_s=load_time(store.identity) if covers_whole_run else None,
            )
            result = add_tries(result, judging.problems, store, spec.prices)
            result = with_failing_references(result, judging, spec, listener)
            names = source.model_names if isinstance(source, FromFile) else None
            result = deliver(result, problems, store, listener, failure=failure, advice=hint, model_names=names)
            if answered_ids is not None:
                _note_missing_predictions(judging.problems, answered_ids, listener)
            publish(result, outputs, source.result_lines(store), spec.track, listener, cancel)
            return result


def _draw_rounds(
    source: FromModel,
    quotas: Quotas,
    store: RunStore,
    judging: Judging,
    monitor: AbstractContextManager[None],
    listener: Listener,
    cancel: threading.Event,
) -> str | None:
    """Generate and judge each round. Returns the error message if generation failed."""
    with ExitStack() as measuring:
        for number, quota in enumerate(map(Quota, quotas(store, judging.problems.problems)), 1):
            source.start_round(quota)
            counts = Counts(source.total, scope=quota)
            for judged in store.read_judged():
                counts.resumed(judged.sample.key, judged.verdict.outcome, judged.verdict.wall_s)
            if counts.already_judged == counts.total:
                continue
            if number > 1:
                more = pluralise(counts.total - counts.already_judged, "more sample")
                listener(Note(f"round {number}: {more}, for the problems that need them"))

            with source.work(store, judging, counts) as work:
                measuring.enter_context(monitor)  # only now is the model loaded
                monitor = nullcontext()  # one measurement covers all rounds
                if (failure := judge_all(judging, store, counts, work, listener, cancel)) is not None:
                    return failure
    return None


def _run_section(spec: RunSpec, judging: Judging, settings: JSONObject, source: _Source, store: RunStore) -> JSONObject:
    prompts = {"prompts": spec.prompts} if isinstance(spec.prompts, str) else {}
    run = judging.settings(settings, spec.ks, store.identity["sandbox"])
    return {**run, "model": source.description(store), **prompts}


@contextmanager
def _noting_a_stop(listener: Listener, message: Callable[[], str]) -> Iterator[None]:
    try:
        yield
    except Cancelled:
        listener(Note(message()))
        raise


def _note_missing_predictions(problems: ProblemSet, answered_ids: set[str], listener: Listener) -> None:
    """Explain a low official SWE-bench rate, if the predictions cover only some of the instances."""
    if missing := len(set(instance_ids(problems.problems)) - answered_ids):
        fact = f"the official rate counts {pluralise(missing, 'instance')} without a prediction as not resolved"
        listener(Note(f"note: {fact}; to score a part of the set, give --only"))


def _describe_kept_work(store: RunStore) -> str:
    answers = sum(map(store.has_answer, chain(store.judged_keys, store.waiting_keys)))
    kept = pluralise(answers, "sample is kept", "samples are kept")
    return f"{kept}, and so are the steps of unfinished episodes" if store.files.steps.exists() else kept


def _is_whole_run(store: RunStore, scope: Scope, listener: Listener) -> bool:
    """Whether the request covers all samples of the stored run. If not, tell the user how many it omits."""
    waiting = [] if "samples_file" in store.identity else [store.waiting_keys]  # the file may no longer have them
    started = {(line.problem_id, line.index) for line in intact_lines(store.files.steps, decode_step)}
    unfinished = SampleKeys(key for key in started if not store.has_answer(key))  # such as reopened episodes
    if unrequested_count := sum(len(keys) - scope.count(keys) for keys in (store.judged_keys, unfinished, *waiting)):
        kept = pluralise(unrequested_count, "more of this run is kept", "more of this run are kept")
        listener(Note(f"{PARTIAL_RUN_NOTE}; {kept}"))
    return not unrequested_count
