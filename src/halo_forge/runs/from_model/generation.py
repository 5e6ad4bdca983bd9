"""Has a model generate the samples that a run lacks, and has them judged. The model is loaded only if any are."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import asdict, replace
from functools import partial
from itertools import islice

from halo_forge.answers.opened_thinking import Opening, with_marked_thinking
from halo_forge.errors import EngineError, EngineUnfit, GenerationStopped, pluralise
from halo_forge.models.base import (
    ContinuesAnswers,
    Engine,
    GenerationRequest,
    LoadsModel,
    Placement,
    Sampler,
    ServesWeights,
    SizesCache,
    capabilities,
    omitted_settings,
    outage_s,
    runs_on_this_cpu,
)
from halo_forge.models.prompts.prompt_style import prompt_choice
from halo_forge.models.registry import with_fallback
from halo_forge.models.spending import spending_of
from halo_forge.models.token_limit import USUAL_ANSWER_TOKENS
from halo_forge.problems import ProblemSet
from halo_forge.report.content.plan_text import format_episodes
from halo_forge.results.hardware.devices import is_remote
from halo_forge.runs.estimates.forecast import FIRST_ANSWERS, Forecast, advising_time_limit
from halo_forge.runs.from_model import opening_notes
from halo_forge.runs.from_model.early_warning import warn_on_truncated_thinking
from halo_forge.runs.from_model.episodes import open_workspaces
from halo_forge.runs.from_model.model_plan import Planner
from halo_forge.runs.from_model.opened_model import OpenedModel
from halo_forge.runs.from_model.running import StoppedAnswers
from halo_forge.runs.from_model.tries import LaterTries
from halo_forge.runs.resuming import identity
from halo_forge.runs.resuming.reuse import ModelChanges
from halo_forge.runs.resuming.token_limit import generate_or_finish
from halo_forge.runs.session.counts import Counts
from halo_forge.runs.session.judging import Judging, RemainingWork, judge_all
from halo_forge.runs.session.pipeline import missing_among
from halo_forge.runs.work import Session
from halo_forge.solvers.base import SolverSession
from halo_forge.solvers.prompts import longest_answer
from halo_forge.store import RunStore, Scope
from halo_forge.store.identity import different_run
from halo_forge.store.order import SampleOrder
from halo_forge.store.record import ModelRecord
from halo_forge.store.resume import Quota
from halo_forge.tasks.shell import AgentWorkspaces
from halo_forge.types import Problem, PromptStyle, Sample
from halo_forge.types.events import Note, NoteKind, Planned, waiting
from halo_forge.types.plan import DryRun, EpisodePlan, RunPlan
from halo_forge.types.running import RunningAnswers

type Quotas = Callable[[RunStore, Sequence[Problem]], Iterable[Mapping[str, int]]]
"""Yields for each round how many samples each problem is to have, after seeing the verdicts of the round before."""


class Generation:
    """The generating of one session.

    Attributes:
        model: gets the fallback engine if its own does not start.
    """

    def __init__(
        self,
        model: OpenedModel,
        judging: Judging,
        problems: ProblemSet,
        changes: ModelChanges,
        session: Session,
        order: SampleOrder | None,
    ) -> None:
        self.model = model
        self._request, self._judging, self._problems, self._changes = model.request, judging, problems, changes
        self._session, self._store, self._listener = session, session.store, session.listener
        self._order, self._stop = order, session.limit.stop_generating
        self._is_loaded = False
        self._running = RunningAnswers()

    def draw(self, scope: Scope) -> EngineError | None:
        """Generate and judge the first tries in `scope`. Returns the error if generation failed."""
        counts = self._session.counts
        with self._remaining(scope, counts, is_first=True) as work, self._session.monitor:  # loading is not measured
            spec, listener = self._request.spec, self._listener
            if spec.max_time is None and spec.policy.is_own_command:
                listener = advising_time_limit(listener)
            return judge_all(self._judging, self._store, counts, work, listener, self._session.cancel)

    def draw_rounds(self, quotas: Quotas) -> tuple[Scope, EngineError | None]:
        """Like `draw`, for each round of a training. Also returns the scope of the last round."""
        quota, failure, is_first = Quota({}), None, True
        with contextlib.ExitStack() as measuring:
            for number, quota in enumerate(map(Quota, quotas(self._store, self._judging.problems.problems)), 1):
                counts = Counts(sum(quota.problems.values()), scope=quota)
                for judged in self._store.read_judged():
                    counts.resumed(judged.sample.key, judged.verdict.outcome, judged.verdict.wall_s)
                if counts.already_judged == counts.total:
                    continue
                if number > 1:
                    more = pluralise(counts.total - counts.already_judged, "more sample")
                    self._listener(Note(f"round {number}: {more}, for the problems that need them"))

                with self._remaining(quota, counts, is_first=is_first) as work:
                    if is_first:  # one measurement covers all rounds
                        measuring.enter_context(self._session.monitor)
                    failure = judge_all(self._judging, self._store, counts, work, self._listener, self._session.cancel)
                if failure is not None:
                    break
                is_first = False
        return quota, failure

    def try_again(self, scope: Scope, opening: Opening | None) -> EngineError | None:
        """Run the later tries of the samples that failed. Returns the error if generation failed.

        `opening` is what the first tries have shown about the chat template.
        """
        spec, store, cancel = self._request.spec, self._store, self._session.cancel
        self._expect(scope.count(store.judged_keys))
        with self._open_solver(Counts(0)) as sampler:

            def generate(requests: Iterable[GenerationRequest]) -> Iterator[Sample]:
                samples = self._generate(sampler, requests)
                return samples if opening is None else (with_marked_thinking(one, opening) for one in samples)

            kind, outage = spec.feedback_kind, partial(outage_s, self.model.engine)
            later = LaterTries(
                kind,
                generate,
                self._judging,
                store,
                self._listener,
                cancel,
                self._load,
                outage,
                spending_of(self.model.engine),
                self._running,
            )
            return later.run(scope.of(store.read_judged()), spec.max_tries)

    @contextlib.contextmanager
    def _remaining(self, scope: Scope, counts: Counts, *, is_first: bool) -> Iterator[RemainingWork]:
        """Yield the stored texts that wait for a verdict, and a function that generates the missing ones."""
        store = self._store
        unjudged = scope.count(store.waiting_keys)
        counts.already_generated = scope.count(store.judged_keys) + unjudged
        counts.to_generate = counts.total - counts.already_generated
        if self._request.spec.first_answers is not None:
            counts.to_generate = sum(request.count for request in self._missing(scope))
        counts.endings.update(ending for key, ending in store.endings.items() if scope.has(key))
        if counts.to_generate or unjudged or not counts.total:  # merge needs the files even if they are empty
            store.ensure_writable()
        shown = self._announce(scope, counts).episodes if is_first else None

        backlog = (stored for stored in store.waiting() if scope.has(stored.sample.key))
        history = None if self._request.spec.max_tries == 1 else lambda sample: ()  # a first try has no earlier tries
        if not counts.to_generate:
            yield RemainingWork(backlog, None, history)
            return

        self._expect(counts.to_generate)
        self._load()
        counts.outage_s = partial(outage_s, self.model.engine)
        counts.running = self._running
        counts.spending = spending_of(self.model.engine)
        with contextlib.ExitStack() as stack:
            try:
                generate = self._watched(stack.enter_context(self._open_solver(counts, shown)), scope, counts)
            except GenerationStopped as stopped:  # in an agent's tests of the server; the run still gets its result
                generate = partial(_raise, stopped)
            yield RemainingWork(backlog, generate, history)

    def _announce(self, scope: Scope, counts: Counts) -> RunPlan:
        """Tell the user about the engine and the prompts, and the plan if anything is left to generate."""
        problems, listener = self._problems, self._listener
        planner = Planner(self._request, self.model.engine)
        run = planner.plan(problems, self._store)

        may_draw_more = isinstance(scope, Quota)  # in a later round
        if counts.total and not counts.to_generate and run.completion_tokens == 0 and not may_draw_more:
            listener(opening_notes.nothing_generated_note(self._store, counts.total))
        self.model.announce(listener)
        faster = opening_notes.faster_build_note(self.model.engine, self.model.size_bytes, counts.to_generate)
        if faster is not None and self._request.spec.policy.reviews_set_up:
            listener(faster)
        if self._changes.warning is not None:
            listener(Note.warning(self._changes.warning))
        if self._changes.unchecked is not None:
            listener(Note("note: " + self._changes.unchecked))

        if run.completion_tokens != 0:
            listener(Planned(DryRun((run,), (planner.workload(problems).precision(problems.name),))))
            for warning in run.warnings:
                listener(Note.warning(warning))
        if counts.to_generate and counts.already_generated:
            listener(
                Note(
                    f"resuming: {counts.already_generated} of {counts.total} samples are there", kind=NoteKind.RESUMING
                )
            )
        return run

    def _expect(self, samples: int) -> None:
        if isinstance(engine := self.model.engine, SizesCache):
            episodes = Planner(self._request, engine).episodes(samples)
            engine.expect(samples if episodes is None else episodes.at_once)

    def _load(self) -> None:
        """Load the model, so that the time does not count as generation, and record where it runs."""
        engine = self.model.engine
        if self._is_loaded or not isinstance(engine, LoadsModel):
            return

        started = time.monotonic()
        try:
            with waiting(self._listener, f"loading {self._request.name} with engine {engine.info.engine}"):
                placement = engine.load_model(self._stop)
        except EngineUnfit as unfit:
            self._fall_back(unfit)
            self._load()
            return

        self._is_loaded, load_s = True, time.monotonic() - started
        device = asdict(placement)
        if placement.weights_gb is None:  # so that it equals a stored entry for this device that lacks the key
            del device["weights_gb"]
        identity.add_to_model(self._store, ModelRecord(devices=(device,), load_time=load_s))
        if placement != Placement():
            self._listener(opening_notes.placement_note(placement))

    def _fall_back(self, unfit: EngineUnfit) -> None:
        store, failed = self._store, self.model
        has_texts = store.judged_keys or store.waiting_keys or store.cut or store.files.steps.exists()
        has_texts = has_texts or store.files.running.exists()
        if failed.engine_request is None or has_texts:  # the texts of two engines must not be mixed
            raise unfit

        self.model = failed.with_engine(with_fallback(failed.engine_request, unfit))
        self._listener(opening_notes.engine_note(self.model.engine, f"{failed.engine.info.engine} did not start"))
        identity.set_model(store, self.model.identity())

    @contextlib.contextmanager
    def _open_solver(self, counts: Counts, shown: EpisodePlan | None = None) -> Iterator[Sampler]:
        """Yield the source of samples. What a server shows meanwhile is recorded, even if the run ends early."""
        engine, cancel = self.model.engine, self._stop
        episodes = Planner(self._request, engine).episodes(counts.to_generate)
        at_once = 1 if episodes is None else episodes.at_once
        if episodes is not None and shown is not None and at_once != shown.at_once:
            self._listener(Note(f"note: with the model loaded, {format_episodes(episodes)}"))

        session = SolverSession(
            self._store,
            lanes=at_once,
            has_prices=self._request.prices is not None,
            workspaces=partial(open_workspaces, self._judging, cancel, at_once),
            local_workspaces=partial(AgentWorkspaces, self._judging.tasks),
            on_step=counts.stepped,
            on_episode=counts.played,
            cancel=cancel,
            overlay=self._request.overlay,
            running=self._running,
        )
        try:
            with self._request.solver.open(engine, session) as sampler:
                yield sampler
        finally:
            opened = capabilities(engine).thinking_opened
            findings = ModelRecord(omitted_settings=tuple(omitted_settings(engine)), thinking_opened=opened)
            identity.add_to_model(self._store, findings)

    def _watched(self, sampler: Sampler, scope: Scope, counts: Counts) -> Callable[[], Iterator[Sample]]:
        """A function that generates the missing samples, and tells the user what the first ones show."""
        request, spec = self._request, self._request.spec
        limit = longest_answer(self._judging.problems.problems, request.sampling)
        generate = partial(
            warn_on_truncated_thinking,
            partial(self._generate, sampler, self._missing(scope)),
            limit,
            self._listener,
            is_chat=self._is_chat,
            needs_fresh=not spec.policy.changes_stored_answers,
        )
        is_cheap = limit <= USUAL_ANSWER_TOKENS or request.source.engine == "scripted"
        is_continuing = self._store.cut or self._store.files.running.exists()
        if is_cheap or request.solver.agent or is_continuing or spec.first_answers is not None:
            return generate

        first = [(missing.problem.id, missing.first_index) for missing in islice(self._missing(scope), FIRST_ANSWERS)]
        may_stop_after_code = self._is_chat() and not (spec.stop_after_code or spec.protocol)
        forecast = Forecast(first, counts.to_generate, request.prices, may_stop_after_code)
        return partial(forecast.announced, generate, self._listener)

    def _is_chat(self) -> bool:
        return not replace(self._request.settings(), model=self.model.identity()).has_completion_prompts

    def _missing(self, scope: Scope) -> Iterator[GenerationRequest]:
        problems = {problem.id: problem for problem in self._judging.problems.problems if problem.id in scope.problems}
        in_order = ((name, range(scope.limit(name) or 0)) for name in problems) if self._order is None else self._order
        for name, indices in islice(
            in_order, self._request.spec.first_answers
        ):  # with a time limit, each is one sample
            if name in problems:
                yield from missing_among(problems[name], indices, self._store)

    def _generate(self, sampler: Sampler, requests: Iterable[GenerationRequest]) -> Iterator[Sample]:
        """Generate the requested samples.

        If the model runs on this machine's CPUs, judging gets a lower priority meanwhile. An agent's commands keep
        their priority, because the model waits for them.
        """
        store, engine, request = self._store, self.model.engine, self._request
        if self._changes.differences:  # the check at the start can't foresee the later rounds of a training
            raise different_run(store.files, list(self._changes.differences))
        self._record_engine()

        generate = partial(self._generate_or_continue, sampler, requests)
        model_has_priority = runs_on_this_cpu(engine) and request.solver.agent is None
        samples = self._judging.sandbox.with_low_priority_programs(generate) if model_has_priority else generate()

        was_completion = store.record.model.prompt_style == PromptStyle.COMPLETION
        may_refuse_chat = isinstance(engine, ServesWeights) and not was_completion
        with self._session.limit.ending_quietly():  # so that the answers which have ended are still judged
            yield from _of_one_style(engine, store, samples) if may_refuse_chat else samples

    def _generate_or_continue(self, sampler: Sampler, requests: Iterable[GenerationRequest]) -> Iterator[Sample]:
        engine, settings, cancel = self.model.engine, self._request.sampling, self._stop
        if self._request.solver.agent is not None:  # an episode resumes with its last whole step
            return generate_or_finish(engine, settings, sampler, requests, cancel)

        # The rest of an answer is computed in another order, so the same seed need not give it again.
        on_continue = partial(identity.add_to_model, self._store, ModelRecord(deterministic=False))
        stopped = StoppedAnswers(self._running, engine, settings, self._listener, on_continue)
        return map(stopped.marked, generate_or_finish(engine, settings, sampler, stopped.requests(requests), cancel))

    def _record_engine(self) -> None:
        store, engine = self._store, self.model.engine
        identity.add_engine_version(store, engine.info.engine_version, self._listener)
        # A continued answer is computed in another order, so the same seed need not give it again.
        continues = bool(store.cut) and isinstance(engine, ContinuesAnswers)
        findings = ModelRecord(
            deterministic=engine.info.deterministic and not continues,
            weights_warning=self._changes.warning,  # it stays if the server gets its old weights back
            remote=is_remote(engine.info.source),
        )
        identity.add_to_model(store, findings)


def _raise(error: EngineError) -> Iterator[Sample]:
    raise error


def _of_one_style(engine: Engine | Sampler, store: RunStore, samples: Iterator[Sample]) -> Iterator[Sample]:
    """Yield a server's samples, unless their prompts differ from the stored ones, which only a reply may show."""
    for sample in samples:
        if sample.error is None and (choice := prompt_choice(engine)) is not None:
            model = store.record.model
            lacks_template = choice.style is PromptStyle.COMPLETION
            if model.lacks_template is None:
                identity.set_model(store, replace(model, lacks_template=lacks_template))
            elif model.lacks_template != lacks_template:
                raise different_run(store.files, [f"the server takes {choice.style} prompts now"])
        yield sample
