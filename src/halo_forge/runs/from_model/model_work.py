"""The third step of a run that samples from a model: the problems that it answers, and the stored run that it resumes.

`halo_forge.runs.from_model.generation` does the work.
"""

from __future__ import annotations

import threading
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from functools import partial

from halo_forge._util.privacy import without_home
from halo_forge.advice import say
from halo_forge.answers.opened_thinking import Opening
from halo_forge.errors import EngineError, StoreError
from halo_forge.models.base import GrowsContext, MayOpenThinking, Sampler, ServesWeights, capabilities
from halo_forge.models.spending import spending_of
from halo_forge.models.weights.adapter_caveats import adapter_caveats
from halo_forge.problems import ProblemSet
from halo_forge.runs.from_model.generation import Generation, Quotas
from halo_forge.runs.from_model.learned import learned_caveats
from halo_forge.runs.from_model.model_plan import Planner
from halo_forge.runs.from_model.opened_model import OpenedModel
from halo_forge.runs.resuming import identity, reuse
from halo_forge.runs.resuming.resume import Resumption, stored_source
from halo_forge.runs.resuming.reuse import ModelChanges
from halo_forge.runs.resuming.token_limit import LongerContext, cannot_finish
from halo_forge.runs.session import costs
from halo_forge.runs.session.dependencies import mark_unjudgeable
from halo_forge.runs.session.drafts import judge_drafts_again
from halo_forge.runs.session.inputs import fitting_problems
from halo_forge.runs.session.judging import Judging
from halo_forge.runs.session.outputs import Outputs, human_eval_lines
from halo_forge.runs.session.pipeline import with_unjudgeable
from halo_forge.runs.work import RunWork, Session, WorkDone, noting_a_stop
from halo_forge.solvers.episodes import probe
from halo_forge.solvers.prompts import prompt_for
from halo_forge.store import JudgedSample, RunStore, Scope
from halo_forge.store.order import SampleOrder
from halo_forge.store.record import ModelRecord, RunRecord
from halo_forge.store.reopening import stored_samples
from halo_forge.tasks.shell import AgentWorkspaces
from halo_forge.types import Caveat, FinishReason, JSONObject
from halo_forge.types.events import Listener, Note, waiting

_STOPPED_IN_LATER_TRY = "stopped: all first tries and the later ones so far are kept"


@dataclass(frozen=True, kw_only=True)
class ModelWork(RunWork):
    """The remaining work of a model.

    Attributes:
        problems: those of `judging`, except that one with stored samples keeps its verdicts if its set-up has failed.
    """

    model: OpenedModel
    problems: ProblemSet
    changes: ModelChanges
    quotas: Quotas | None

    @classmethod
    def of(
        cls,
        model: OpenedModel,
        judging: Judging,
        listener: Listener,
        cancel: threading.Event | None,
        quotas: Quotas | None = None,
    ) -> ModelWork:
        """Raises `UserError` if the model can't do the work. A dry run, which sets nothing up, gives no `cancel`."""
        request, spec = model.request, model.request.spec
        _reject_unfit_agent(model, judging)
        _keep_context(model)
        if cancel is not None:
            _learn_context(model, listener, cancel)
        problems = request.chosen.problems if cancel is None else _with_failed_set_ups(model, judging, listener)
        fitting = fitting_problems(replace(request.chosen, problems=judging.problems), model.engine, listener, cancel)
        if fitting is not judging.problems:
            problems, judging = fitting, replace(judging, problems=fitting)

        outputs = Outputs.declared(spec, request.output, judging.problems.problems)
        settings = judging.added_to(replace(request.settings(), model=model.identity()))
        requested, changes = _compared_with_stored(model, request.stored_settings(settings, judging.problems))
        judgeable = {problem.id for problem in problems.problems if problem.fault is None}
        may_end_early = spec.max_time is not None or spec.first_answers is not None
        order = SampleOrder.of(judgeable, spec.samples_each, shares_prompts=not may_end_early)
        return cls(
            judging=judging,
            settings=replace(settings, shard=request.chosen.shard_settings),
            outputs=outputs,
            resumption=_resumption(model, requested, judging, _binding(changes, model, problems)),
            scope=Scope({problem.id for problem in problems.problems}, spec.samples_each),
            judgeable=Scope(judgeable, spec.samples_each),
            wanted=spec.samples_each * len(problems.problems),
            total=spec.samples_each * len(judgeable),
            draws_more=quotas is not None,
            order=order if quotas is None else None,
            prices=request.prices,
            model=model,
            problems=problems,
            changes=changes,
            quotas=quotas,
        )

    def description(self, store: RunStore) -> ModelRecord:
        return self.model.description(store)

    def complete(self, session: Session) -> WorkDone:
        spending, limit = spending_of(self.model.engine), self.model.request.spec.max_cost
        with costs.recording(spending, session.store.files, self.prices, limit):
            return self._generate(session)

    def _generate(self, session: Session) -> WorkDone:
        generation = Generation(self.model, self.judging, self.problems, self.changes, session, self.order)
        scope, failure, limit = self.judgeable, None, session.limit
        with session.noting_kept_work(), limit.ending_quietly():
            if self.quotas is None:
                failure = generation.draw(scope)
            else:
                scope, failure = generation.draw_rounds(self.quotas)

        opening = None
        if self.model.request.spec.policy.changes_stored_answers:  # before the later tries, which a draft needs too
            with limit.ending_quietly():
                opening = judge_drafts_again(self.judging, session.store, scope, session.listener)

        if self.model.request.spec.max_tries > 1 and failure is None and not limit.is_reached:
            with (
                noting_a_stop(session.listener, lambda: f"{_STOPPED_IN_LATER_TRY}; " + session.hint),
                limit.ending_quietly(),
            ):
                failure = generation.try_again(scope, opening)

        model = generation.model.description(session.store)
        if failure is None and not limit.is_reached and self._cannot_finish(generation.model, session.store):
            model = replace(model, cannot_continue=True)
        has_time_limit = failure is None and self.model.request.spec.max_time is not None
        return WorkDone(model, failure, tuple(self.caveats(session.store)), has_time_limit=has_time_limit)

    def _cannot_finish(self, model: OpenedModel, store: RunStore) -> bool:
        """Whether the run has cut answers that a higher limit would not finish. The result's advice depends on that."""
        request = model.request
        is_final = not request.spec.policy.changes_stored_answers
        if is_final or request.solver.agent is not None or model.engine.info.deterministic:
            return False
        if (known := store.record.model.cannot_continue) is not None:
            return known

        failed = (one.sample for one in self.judgeable.of(store.read_judged()) if not one.verdict.passed)
        cut = next((s for s in failed if s.finish_reason is FinishReason.LENGTH and not s.is_cut_before_limit), None)
        if cut is None:
            return False
        problem = next(problem for problem in self.problems.problems if problem.id == cut.problem_id)
        try:
            cannot = cannot_finish(model.engine, request.sampling, problem, cut)
            identity.set_model(store, replace(store.record.model, cannot_continue=cannot))
        except (EngineError, StoreError):  # advice is no reason to lose a finished run's result
            return False
        return cannot

    def caveats(self, store: RunStore) -> Iterator[Caveat]:
        """Whether the model has learned the problems, and why the samples may not be those of the named model."""
        yield from learned_caveats(self.judging.problems.problems, self.model.learned)
        if self.model.weights is not None:
            yield from adapter_caveats(self.model.weights)
        findings = ModelRecord(weights_warning=self.changes.warning)
        yield from identity.recorded_caveats(store.record.model.with_findings(findings))

    def counted(self, judged: Iterable[JudgedSample]) -> Iterator[JudgedSample]:
        return with_unjudgeable(judged, self.problems.problems, self.model.request.spec.samples_each)

    def result_lines(self, store: RunStore) -> Iterator[JSONObject]:
        return human_eval_lines(self.problems.problems, self.judgeable.of(store.read_judged()))


def _reject_unfit_agent(model: OpenedModel, judging: Judging) -> None:
    """Have the solver refuse an engine that can't be its agent. Its other checks are slow, and wait until it opens."""
    solver, engine = model.request.solver, model.engine
    lacks_tools = model.request.sampling.offers_tools and capabilities(engine).tool_advice is None
    if lacks_tools or (solver.agent is not None and isinstance(engine, Sampler)):
        solver.check(engine, partial(AgentWorkspaces, judging.tasks))


def _keep_context(model: OpenedModel) -> None:
    """A run that has started with the whole context resumes with it."""
    stored = model.request.stored_run()
    if stored and not stored.model.grows_context and isinstance(model.engine, GrowsContext):
        model.engine.use_whole_context()


def _learn_context(model: OpenedModel, listener: Listener, cancel: threading.Event) -> None:
    """Load a model whose context is not known before that, if a longer one would continue stored work."""
    request, engine = model.request, model.engine
    if not capabilities(engine).tells_context_later:
        return
    answers = None if request.solver.agent else LongerContext.of(engine, request.spec, request.chosen.problems.problems)
    may_continue = request.raised_limits().waits_for_context if answers is None else answers.may_continue
    if any(stored_samples(request.files, may_continue)):
        with waiting(listener, f"loading {request.name} to find its context"):
            probe.learn_context(probe.as_engine(engine), cancel)


def _with_failed_set_ups(model: OpenedModel, judging: Judging, listener: Listener) -> ProblemSet:
    """Mark the problems whose set-up failed, so that nothing is generated for them, unless they have stored samples.

    A problem that screening has left out is always marked, because its stored verdicts mean nothing.
    """
    left_out = {} if judging.screener is None else judging.screener.faults
    problems = mark_unjudgeable(model.request.chosen.problems, left_out, allow_all=True)
    sound = {problem.id for problem in problems.problems if problem.fault is None}
    faults = {p.id: p.fault for p in judging.problems.problems if p.fault and p.id in sound}
    for problem_id, fault in faults.items():
        listener(Note(say(f"note: the set-up of '{problem_id}' failed: ", fault)))

    if faults:
        stored = Planner(model.request, model.engine).kept_work(judging.problems)
        for problem_id, _ in stored.judged | stored.waiting:
            faults.pop(problem_id, None)
    return mark_unjudgeable(problems, faults, allow_all=True)


def _compared_with_stored(model: OpenedModel, requested: RunRecord) -> tuple[RunRecord, ModelChanges]:
    """The `requested` identity with what identifies the weights, and how the model differs from the stored one."""
    stored = model.request.stored_run()

    # --tries gives a base model chat prompts.
    prompts = tuple(reuse.style_differences(stored, requested))
    if not isinstance(model.engine, ServesWeights):
        return requested, ModelChanges(prompts)

    fingerprint = model.engine.fingerprint()
    changes = reuse.check_weights(stored, fingerprint, other_address=_other_address(model))
    grows = capabilities(model.engine).grows_context or None
    requested = replace(requested, model=replace(requested.model, fingerprint=fingerprint, grows_context=grows))
    return requested, replace(changes, differences=changes.differences + prompts)


def _other_address(model: OpenedModel) -> str | None:
    """The server of the stored samples, if it is another one and that matters."""
    if not model.request.spec.policy.doubts_other_address:
        return None
    source = stored_source(model.request.files)
    return None if source == without_home(model.engine.info.source) else source


def _binding(changes: ModelChanges, model: OpenedModel, problems: ProblemSet) -> tuple[str, ...]:
    """The changes that forbid resuming. They don't matter to a run that generates nothing."""
    # Without --rejudge, the stored score would be taken for that of the server as it is now.
    may_differ = model.request.spec.rejudge or not isinstance(model.engine, ServesWeights)
    planner = Planner(model.request, model.engine)
    if changes.differences and may_differ and planner.plan(problems).completion_tokens == 0:
        return ()
    return changes.differences


def _find_opening(model: OpenedModel, problems: ProblemSet, may_ask: bool) -> Opening | None:
    if not isinstance(model.engine, MayOpenThinking) or not problems.problems:
        return None
    prompt = prompt_for(problems.problems[0], model.request.sampling)
    return None if prompt.answer_start else model.engine.find_opening(prompt, may_ask)


def _resumption(model: OpenedModel, requested: RunRecord, judging: Judging, changes: tuple[str, ...]) -> Resumption:
    problems = judging.problems
    request, closes_thinking = model.request, capabilities(model.engine).closes_thinking
    raised = request.raised_limits(capabilities(model.engine).context)
    resumption = Resumption(
        request.output,
        requested,
        request.spec,
        problems,
        changes,
        closes_thinking=closes_thinking,
        raised=raised,
        context=LongerContext.of(model.engine, request.spec, problems.problems),
        gguf_file=model.gguf_file,
        ask_server=partial(_find_opening, model, problems),
        tools_of=judging.tools_of,
    )
    if resumption.higher_limit is not None:
        resumption.check()  # first, because a server is tested with tokens that may cost money
        resumption.higher_limit.check_engine(request.files, model.engine, request.sampling)
    return resumption
