"""Plans a model's run: which stored samples it keeps, and what is left to generate. It writes nothing."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace

from halo_forge.models.base import Engine, Sampler, capabilities
from halo_forge.models.preview import engine_plan
from halo_forge.models.prompts.prompt_style import prompt_choice
from halo_forge.problems import ProblemSet
from halo_forge.runs.estimates.episode_estimates import with_typical_usage
from halo_forge.runs.estimates.planning import Workload
from halo_forge.runs.from_model.episodes import plan_episodes
from halo_forge.runs.from_model.likely_time import seconds_per_sample
from halo_forge.runs.from_model.model_request import ModelRequest
from halo_forge.runs.resuming.staleness import find_staleness
from halo_forge.runs.resuming.stored_run import StoredRun
from halo_forge.runs.resuming.token_limit import HigherLimit, LongerContext
from halo_forge.runs.session.costs import is_free
from halo_forge.runs.session.judging import Judging
from halo_forge.store import RunStore
from halo_forge.store.files import store_errors
from halo_forge.store.identity import started_run
from halo_forge.store.record import RunRecord
from halo_forge.store.reopening import is_refused, stored_samples
from halo_forge.store.resume import StoredProgress
from halo_forge.types import Sample
from halo_forge.types.plan import EnginePlan, EpisodePlan, RunPlan


@dataclass(frozen=True, slots=True)
class Planner:
    """Plans a request. With the open `engine`, the plan has its prompt style and its parallelism.

    Without `judging`, it assumes the judge of the stored run.
    """

    request: ModelRequest
    engine: Engine | Sampler | None = None
    judging: Judging | None = None

    def workload(self, problems: ProblemSet) -> Workload:
        """The requested samples of those `problems` that can be judged."""
        request = self.request
        judgeable = [problem for problem in problems.problems if problem.fault is None]
        choice = None if self.engine is None else prompt_choice(self.engine)
        sampling = request.sampling if choice is None else replace(request.sampling, prompt_style=choice.style)
        return Workload(request.spec, sampling, judgeable, request.solver.agent, is_contest=problems.period is not None)

    def plan(self, problems: ProblemSet, store: RunStore | None = None) -> RunPlan:
        """The plan of the remaining work. Without the open `store`, the stored run is only read."""
        request = self.request
        stored = self.kept_work(problems) if store is None else StoredProgress(store.judged_keys, store.waiting_keys)
        engine = EnginePlan(request.source.engine) if self.engine is None else engine_plan(self.engine)
        service = None if request.source.address is None else request.source.address.service
        engine = replace(engine, key_variables=request.source.key_variables, service=service.title if service else None)

        workload = self.workload(problems)
        plan = workload.plan(f"{request.name} on {problems.name}", request.output, engine, stored)
        plan = replace(plan, episodes=self.episodes(plan.samples - plan.generated), dates=problems.period)
        if (
            is_free(request.source)
            and request.source.engine != "scripted"
            and (missing := plan.samples - plan.generated)
        ):
            pace = seconds_per_sample(request, problems.name)
            plan = replace(plan, is_local=True, likely_seconds=None if pace is None else pace * missing)
        return with_typical_usage(plan, workload)

    def episodes(self, remaining: int) -> EpisodePlan | None:
        """How an agent plays the `remaining` episodes; ``None`` if there are none."""
        if (agent := self.request.solver.agent) is None or not remaining:
            return None
        if self.engine is None:
            return plan_episodes(self.request.spec, agent, None, remaining)
        declared = capabilities(self.engine)
        return plan_episodes(self.request.spec, agent, declared.lanes, remaining, declared.replicas)

    def kept_work(self, problems: ProblemSet) -> StoredProgress:
        """The stored samples that resuming will keep, and which of them will keep their verdicts."""
        spec, files = self.request.spec, self.request.files
        if spec.fresh:
            return StoredProgress()

        with store_errors(files.result):
            if not (stored := started_run(files)):
                return StoredProgress()
            settings = stored if self.judging is None else self.judging.added_to(stored)
            requested = self.request.stored_settings(settings, problems)
            run = StoredRun.open(files, stored, problems, spec)
            tools_of = None if self.judging is None else self.judging.tools_of
            kept = find_staleness(files, run, requested, problems, spec, tools_of).kept_work(files, run)
            for reopened in self._reopened(stored, problems):
                kept.judged.discard(reopened.key)
                kept.waiting.discard(reopened.key)
        return kept

    def _reopened(self, stored: RunRecord, problems: ProblemSet) -> Iterator[Sample]:
        """The stored samples that go back to the model, because they are retried, or a limit has risen."""
        spec, files = self.request.spec, self.request.files
        if spec.retry_refused:
            yield from (one.sample for one in stored_samples(files, is_refused))
        raised = self.request.raised_limits(None if self.engine is None else capabilities(self.engine).context)
        if raised.may_continue:
            yield from (one.sample for one in stored_samples(files, raised.continues))
        closes = self.engine is not None and capabilities(self.engine).closes_thinking
        if rise := HigherLimit.between(stored, self.request.settings(), problems.problems, closes_thinking=closes):
            yield from (one.sample for one in stored_samples(files, lambda sample: rise.start_of(sample) is not None))
        elif context := LongerContext.of(self.engine, spec, problems.problems):
            yield from (one.sample for one in stored_samples(files, context.continues))
