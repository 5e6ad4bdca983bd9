"""Gives failed samples further tries. Each try is a round: an ordinary run over the previous round's failures.

A round starts when the previous one is fully judged, because an engine must not wait for verdicts while it reads
requests. The conversations that will continue are held in memory meanwhile.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field, replace
from functools import partial

from halo_forge.errors import EngineError, pluralise
from halo_forge.models.base import GenerationRequest
from halo_forge.models.spending import Spending
from halo_forge.problems.base import ProblemSet
from halo_forge.results.schema import Result
from halo_forge.results.tries import tries_of, with_tries
from halo_forge.runs.resuming.identity import add_sandbox
from halo_forge.runs.session.counts import Counts
from halo_forge.runs.session.judging import Judging, RemainingWork, judge_all
from halo_forge.store import JudgedSample, RunStore
from halo_forge.store.files import store_errors
from halo_forge.store.shelf import restore_try, shelved_keys
from halo_forge.types import Feedback, Prices, Problem, Sample, SampleKey, Turn, Verdict
from halo_forge.types.events import Listener, Note, waiting
from halo_forge.types.running import RunningAnswers
from halo_forge.verifiers.feedback import feedback
from halo_forge.verifiers.verdict import judge


@dataclass(frozen=True, slots=True)
class _Failure:
    """The latest try of a sample, which failed, with the tries before it."""

    history: tuple[Turn, ...]
    sample: Sample
    verdict: Verdict

    def answered_with(self, message: str | None) -> tuple[Turn, ...]:
        """The history for the next try: the earlier tries, plus this one with `message` as its feedback."""
        return (*self.history, Turn(self.sample.text, message or "", self.sample.finish_reason))


@dataclass(frozen=True, slots=True)
class LaterTries:
    """Runs the second and later tries of a run. `store` holds the run's first tries.

    Attributes:
        generate: asks the model. Without one, only the stored tries are judged.
        load: loads the model, which a resumed run may not have needed so far.
        outage_s: for how long the model's server has been down.
    """

    kind: Feedback  # how much the feedback reveals
    generate: Callable[[Iterable[GenerationRequest]], Iterator[Sample]] | None
    judging: Judging
    store: RunStore
    listener: Listener
    cancel: threading.Event
    load: Callable[[], None] = lambda: None
    outage_s: Callable[[], float | None] = lambda: None
    spending: Spending | None = None
    running: RunningAnswers = field(default_factory=RunningAnswers)

    def run(self, first_tries: Iterable[JudgedSample], tries: int) -> EngineError | None:
        """Generate and judge what is missing of tries 2 to `tries`. Returns the error if generation failed."""
        self.store.finish()  # sync first, so that a later try is never on disk without the try before it
        failures = {judged.sample.key: _failure((), judged) for judged in first_tries if judged.verdict.score == 0}
        for number in range(2, tries + 1):
            if not failures:
                break
            self._restore(number, failures)
            with self.store.open_try(self.kind, number) as store:
                error = self._run_round(number, failures, store)
                store.finish()
                if error is not None:
                    return error
                previous, failures = failures, {}
                for judged in store.read_judged():
                    key = judged.sample.key
                    if key in previous and judged.verdict.score == 0:
                        failures[key] = _failure(previous[key].answered_with(judged.sample.feedback), judged)
        return None

    def _restore(self, number: int, failures: dict[SampleKey, _Failure]) -> None:
        """Bring back the tries of changed problems, as far as the model would get the same feedback now."""
        files = self.store.files.of_try(self.kind, number)
        if shelved := [failures[key] for key in shelved_keys(files) if key in failures]:
            problems = {problem.id: problem for problem in self.judging.problems.problems}
            messages = self._feedback_messages(shelved, problems)
            histories = {key: failures[key].answered_with(message) for key, message in messages.items()}
            with store_errors(files.shelf):
                restore_try(files, self.store.record, histories)

    def _run_round(self, number: int, failures: dict[SampleKey, _Failure], store: RunStore) -> EngineError | None:
        counts = Counts(len(failures), try_number=number, outage_s=self.outage_s, running=self.running)
        counts.spending = self.spending
        for stored in store.read_judged():
            if stored.sample.key in failures:
                counts.resumed(stored.sample.key, stored.verdict.outcome, stored.verdict.wall_s)
        if counts.already_judged == counts.total:
            return None
        self.listener(Note(f"try {number}: for the {pluralise(len(failures), 'sample')} that failed"))
        add_sandbox(self.store, self.judging.sandbox.tier.value, self.listener)
        missing = [key for key in sorted(failures) if key not in store.judged_keys and key not in store.waiting_keys]
        problems = {problem.id: problem for problem in self.judging.problems.problems}
        ask = self.generate
        messages = {} if ask is None else self._feedback_messages([failures[key] for key in missing], problems)
        messages |= {key: cut.feedback for key, cut in store.cut.items() if key in messages and cut.feedback}
        counts.to_generate, counts.already_generated = len(messages), len(failures) - len(missing)
        if messages:
            self.load()

        def generate() -> Iterator[Sample]:
            assert ask is not None
            requests = (
                GenerationRequest(
                    problems[name].in_try(failures[name, index].answered_with(message)),
                    index,
                    1,
                    store.cut.get((name, index)),
                )
                for (name, index), message in messages.items()
            )
            return (replace(sample, feedback=messages[sample.key]) for sample in ask(requests))

        def history(sample: Sample) -> tuple[Turn, ...]:
            return failures[sample.key].answered_with(sample.feedback)

        backlog = (stored for stored in store.waiting() if stored.sample.key in failures)
        work = RemainingWork(backlog, generate if messages else None, history)
        return judge_all(self.judging, store, counts, work, self.listener, self.cancel)

    def _feedback_messages(self, failures: list[_Failure], problems: dict[str, Problem]) -> dict[SampleKey, str]:
        """The feedback per failure. If none can be made, the sample is left out and its next try counts as missing."""
        verdicts: dict[SampleKey, Verdict | None] = {failure.sample.key: failure.verdict for failure in failures}
        without_errors = [failure for failure in failures if failure.verdict.errors is None]
        if without_errors and self.kind is Feedback.ERRORS:
            title = f"finding the errors of {pluralise(len(without_errors), 'sample')}"
            with waiting(self.listener, title), ThreadPoolExecutor(self.judging.workers) as pool:
                rejudged = pool.map(partial(self._verdict_with_errors, problems), without_errors)
                verdicts.update(zip((failure.sample.key for failure in without_errors), rejudged, strict=True))
        return {
            failure.sample.key: feedback(problems[failure.sample.problem_id], failure.sample, verdict, self.kind)
            for failure in failures
            if (verdict := verdicts[failure.sample.key]) is not None
        }

    def _verdict_with_errors(self, problems: dict[str, Problem], failure: _Failure) -> Verdict | None:
        """Judge the sample again to get `Verdict.errors`, which a run with one try does not store."""
        problem = problems[failure.sample.problem_id].in_try(failure.history)
        rejudged = judge(self.judging.answer_verifier, problem, failure.sample)
        if rejudged.score is None:  # a judge error
            reason = rejudged.detail.partition("\n")[0]
            self.listener(Note(f"no feedback for sample {rejudged.index} of '{problem.id}': {reason}"))
            return None
        return rejudged if rejudged.outcome is failure.verdict.outcome else failure.verdict  # the stored verdict stands


def add_tries(result: Result, problems: ProblemSet, store: RunStore, prices: Prices | None) -> Result:
    """Add the stored later tries to `result`, which covers the first tries. A run with one try is unchanged."""
    if result.max_tries == 1:
        return result
    from halo_forge.comparison.feedback_gain import feedback_gains  # slow to import, and most runs do not need it

    result = with_tries(result, problems.problems, tries_of(result, store.files), prices)
    return result.model_copy(update={"feedback_gain": feedback_gains(result, tries_of(result, store.files))})


def _failure(history: tuple[Turn, ...], judged: JudgedSample) -> _Failure:
    small_sample = replace(judged.sample, token_ids=None, reasoning=None)  # all failures are held in memory
    return _Failure(history, small_sample, judged.verdict)
