"""The first step of a run that samples from a model: what the user asks for, checked without opening the model.

`halo_forge.runs.from_model.opened_model` is the next step.
"""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from halo_forge.errors import ModelError, UserError, pluralise
from halo_forge.models.base import SamplingSettings
from halo_forge.models.function import FUNCTION_OWNED_SETTINGS
from halo_forge.models.registry import ENGINES, EngineRequest, ModelSource, check_request
from halo_forge.models.token_limit import TokenLimit
from halo_forge.problems import ProblemSet
from halo_forge.results.caveats.limit_advice import limit_of
from halo_forge.runs.from_model.overlay import refuse_hidden_tests
from halo_forge.runs.from_model.solvers import choose_solver
from halo_forge.runs.resuming import identity
from halo_forge.runs.resuming.digests import prompt_digest
from halo_forge.runs.resuming.earlier_settings import stored_default_limit
from halo_forge.runs.resuming.episode_limits import RaisedLimits
from halo_forge.runs.resuming.resume import (
    Resumption,
    is_finished,
    stored_gap_limit,
    stored_prompt_revision,
)
from halo_forge.runs.session import costs
from halo_forge.runs.session.inputs import ChosenProblems, load_few_shot
from halo_forge.runs.session.judging import Judging
from halo_forge.runs.spec import RunSpec
from halo_forge.solvers.agent.solver import AgentSolver
from halo_forge.solvers.base import Solver
from halo_forge.store import RunFiles, Scope
from halo_forge.store.identity import started_run
from halo_forge.store.record import LimitOrigin, RunRecord, SamplingRecord
from halo_forge.tasks.registry import kind_of
from halo_forge.types import Prices, Problem, SamplingOverrides
from halo_forge.types.events import Listener, Note
from halo_forge.types.overlay import Overlay

_FUNCTION = ModelSource(name="function", engine="function")  # describes a model that is a Python function
FUNCTION_IS_ASKED_AGAIN = (
    "note: a function may have changed unseen, so it answers again; its earlier run is kept as a backup"
)


@dataclass(frozen=True, slots=True)
class ModelRequest:
    """A request for samples of a model.

    Attributes:
        own_name: the model's name, apart from ``--model-name``. A server tells it only when it is opened.
        chooses_gap_limit: whether the token limit is the default of fill-in-the-middle, which depends on the problems.
        keeps_stored_limit: whether it is the stored run's default, which differs from today's.
        listed_prices: those of the model, which are known once it is open.
    """

    spec: RunSpec
    chosen: ChosenProblems
    source: ModelSource
    solver: Solver
    sampling: SamplingSettings
    own_name: str
    chooses_gap_limit: bool
    keeps_stored_limit: bool = False
    listed_prices: Prices | None = None

    @classmethod
    def of(cls, spec: RunSpec, chosen: ChosenProblems, listener: Listener) -> ModelRequest:
        """Raises `UserError` for a mistake that shows before anything is downloaded or built."""
        problems = chosen.problems.problems
        chooses_gap_limit = spec.max_tokens is None and problems[0].suffix is not None
        spec = spec.for_problems(chosen.selection.problems)  # all shards need the same defaults
        source = _FUNCTION if callable(spec.model) else spec.source_of(str(spec.model))
        costs.require_server(spec, source.engine)
        _check_overrides(spec, problems, listener)

        few_shot = load_few_shot(spec, chosen.selection, listener)
        solver = choose_solver(spec, listener)
        sampling = solver.sampling(replace(spec.sampling_settings(), few_shot=few_shot))
        if solver.agent is not None and spec.policy.fits_context_to_tasks:
            in_repository = any(kind_of(problem).is_repository for problem in chosen.selection.problems)
            sampling = replace(sampling, needs_long_context=in_repository)
        if callable(spec.model):  # it does its own sampling, so only a setting that --greedy implies is known
            unknown = tuple(name for name in FUNCTION_OWNED_SETTINGS if name not in spec.chosen_sampling())
            sampling = replace(sampling, left_to_server=unknown, think_room=None)

        of_engine = EngineRequest(source, sampling, longest_prompt=0, concurrency=spec.concurrency)
        check_request(replace(of_engine, options=spec.engine_option, gpus=spec.gpus))

        request = cls(spec, chosen, source, solver, sampling, source.name, chooses_gap_limit)
        if request.overlay is not None:
            refuse_hidden_tests(request.overlay, spec, request.output, problems)
        has_run = os.path.exists(request.files.run)  # a list of servers may be too long for a file name
        if has_run and _asks_function_again(spec) and is_finished(request.output):
            listener(Note(FUNCTION_IS_ASKED_AGAIN))
            return replace(request, spec=spec.model_copy(update={"fresh": True})).with_prices(None)
        return request.with_stored_defaults().with_prices(None) if has_run else request

    @property
    def overlay(self) -> Overlay | None:
        return None if self.solver.agent is None else self.solver.agent.overlay

    @property
    def name(self) -> str:
        """The model's name in results, with its agent program and its overlay."""
        agent = self.solver.agent
        program = "" if agent is None or agent.program is None else f" in {agent.program}"
        files = "" if self.overlay is None else f" {self.overlay.label}"
        return self.spec.model_name or self.own_name + program + files

    @property
    def output(self) -> Path:
        return self.chosen.result_file(self.spec.output, self.name)

    @property
    def files(self) -> RunFiles:
        return RunFiles.of(self.output)

    @property
    def prices(self) -> Prices | None:
        return costs.chosen_prices(self.spec.prices, self.listed_prices)

    @property
    def has_plugin_engine(self) -> bool:
        return self.source is not _FUNCTION and self.source.engine not in ENGINES

    @property
    def has_protocols_limit(self) -> bool:
        return self.spec.protocol is not None and self.spec.max_tokens is None and self.spec.think_budget is None

    @property
    def limit_origin(self) -> LimitOrigin | None:
        if "max_tokens" in (self.sampling.left_to_server or ()):
            return None
        if self.keeps_stored_limit:
            return "former_default"
        return "default" if self.sampling.limit.has_room else "chosen"

    def stored_run(self) -> RunRecord:
        """The identity of the run to resume; empty if there is none."""
        return RunRecord() if self.spec.fresh else started_run(self.files)

    def raised_limits(self, context: int | None = None) -> RaisedLimits:
        """How an agent's limits exceed those of the stored run, if the model now has this `context`."""
        if self.solver.agent is None:
            return RaisedLimits(RunRecord(), self.spec)
        config = self.solver.config if isinstance(self.solver, AgentSolver) else None
        scope = Scope({problem.id for problem in self.chosen.problems.problems}, self.spec.samples_each)
        return RaisedLimits(self.stored_run(), self.spec, config, context, scope, self.solver.agent)

    def with_prices(self, listed: Prices | None) -> ModelRequest:
        """This request with the model's `listed` prices.

        Only the user's prices switch on the cost limit of episodes, and a stored run keeps it on or off.
        """
        request = replace(self, listed_prices=listed)
        if not isinstance(solver := self.solver, AgentSolver):
            return request

        limit, prices = solver.agent.max_cost, self.spec.prices and request.prices
        if (stored := self.stored_run().agent).prompts == solver.agent.prompts:
            limit, prices = stored.max_cost, prices or (Prices(**stored.prices) if stored.prices else None)
        agent = replace(solver.agent, max_cost=limit, prices=None if limit is None else prices)
        return replace(request, solver=replace(solver, agent=agent))

    def kept_limit_notes(self) -> Iterator[Note]:
        """Say so if the stored run, and not this command's prices, decides whether episodes have a cost limit."""
        if isinstance(solver := self.solver, AgentSolver) and solver.config.max_cost is not None:
            if self.spec.prices is not None and solver.agent.max_cost is None:
                yield Note.warning("this run started without prices, so its cost_limit stays off; a new run has it")
            elif self.spec.prices is None and solver.agent.max_cost is not None:
                yield Note("note: this run started with prices, so its cost_limit still applies, at those prices")

    def with_stored_defaults(self) -> ModelRequest:
        """This request with the defaults with which the stored run was started."""
        spec, outputs = self.spec, [self.output]
        if spec.fresh:
            return self

        usual = spec.sampling_settings()
        revision = spec.prompt_revision or stored_prompt_revision(outputs) or usual.prompt_revision
        sampling = replace(self.sampling, prompt_revision=min(revision, spec.newest_prompt_revision))
        if self.chooses_gap_limit:  # the stored run may have had other problems
            sampling = replace(sampling, max_tokens=stored_gap_limit(outputs) or usual.max_tokens)
        stored_limit = stored_default_limit(spec, outputs) if spec.policy.keeps_stored_limit else None
        if stored_limit is not None:
            sampling = sampling.with_limit(TokenLimit(stored_limit, spec.think_budget))
        if self.has_protocols_limit and (stored := limit_of(self.stored_run())) is not None and stored.has_room:
            sampling = sampling.with_limit(stored)
        return replace(self, sampling=sampling, keeps_stored_limit=self.keeps_stored_limit or stored_limit is not None)

    def settings(self) -> RunRecord:
        """The settings that decide the generated texts, apart from the model."""
        spec, agent = self.spec, self.solver.agent
        sampling = self.sampling.identity() if agent is None else self.sampling.identity(agent=agent.identity())

        has_tries = spec.max_tries > 1
        return RunRecord(
            sampling=SamplingRecord.of(sampling),
            max_tokens_given=spec.max_tokens is not None,
            max_tokens_origin=self.limit_origin,
            prompt_names_step_limit=agent is not None and agent.mentions_step_limit,
            samples=spec.samples_each,
            tries=spec.max_tries if has_tries else None,
            feedback=spec.feedback_kind.value if has_tries else None,
        )

    def assumed_settings(self, stored: RunRecord, judging: Judging) -> RunRecord:
        """All settings of the run. What only the open model shows is assumed to be as `stored`.

        That is the model itself, a detected fill-in-the-middle template, and the model's own sampling settings.
        """
        settings = self.settings()
        before = stored.sampling
        sampling = replace(settings.sampling, fim_template=self.sampling.fim_template or before.fim_template)
        if self.spec.sampling == "model":
            own = {"from_model", *before.from_model, "left_to_server", *before.left_to_server}
            own -= self.spec.chosen_sampling().keys()
            values = {name: value for name, value in before.to_json().items() if name in own}
            sampling = SamplingRecord.of(sampling.to_json() | values)
        return judging.added_to(replace(settings, model=stored.model, sampling=sampling))

    def prompt_digests(self, problems: ProblemSet, settings: RunRecord) -> dict[str, str]:
        """What the model is asked, by problem id. A template that is not detected yet is that of `settings`."""
        template = self.sampling.fim_template or settings.sampling.fim_template
        sampling, is_agent = replace(self.sampling, fim_template=template), self.solver.agent is not None
        return {problem.id: prompt_digest(problem, sampling, is_agent=is_agent) for problem in problems.problems}

    def stored_settings(self, settings: RunRecord, problems: ProblemSet) -> RunRecord:
        return identity.stored_settings(settings, problems, self.prompt_digests(problems, settings))

    def check(self, judging: Judging) -> None:
        """Raise `UserError` if the model's file is missing, or the stored run cannot be resumed with any model."""
        if self.source.path is not None and not self.source.path.exists():
            raise ModelError(f"there is no file {self.source.path}")
        if (resumption := self.resumption(judging)) is not None:
            resumption.check()

    def resumption(self, judging: Judging) -> Resumption | None:
        """What resuming the stored run would do, if its model were the same; ``None`` if there is no such run."""
        if not (stored := self.stored_run()):
            return None

        settings = self.assumed_settings(stored, judging)
        raised = self.raised_limits()
        raised.check(self.files, settings)  # this refusal comes before that of other differences
        requested = self.stored_settings(settings, judging.problems)
        return Resumption(self.output, requested, self.spec, judging.problems, raised=raised, tools_of=judging.tools_of)


def _asks_function_again(spec: RunSpec) -> bool:
    """Nothing shows that a function is the same, since it may use weights that have been trained since."""
    wants_stored_answers = spec.rejudge or not spec.policy.asks_model
    return callable(spec.model) and spec.policy.is_own_command and not (wants_stored_answers or spec.fresh)


def _check_overrides(spec: RunSpec, problems: Sequence[Problem], listener: Listener) -> None:
    """Tell the user if some problems override the run's sampling settings, and refuse a conflict with --greedy."""
    custom = [problem for problem in problems if problem.sampling != SamplingOverrides()]
    heated = next((problem for problem in custom if problem.sampling.temperature), None)
    if spec.greedy and heated is not None:
        raise UserError(
            f"[[--greedy]] is temperature 0, and problem '{heated.id}' has a temperature of "
            f"{heated.sampling.temperature:g} of its own; leave [[--greedy]] out, or take it out of the file"
        )
    if custom and not callable(spec.model):  # a function does its own sampling
        total = pluralise(len(problems), "problem has its", "problems have their")
        listener(Note(f"note: {len(custom)} of {total} own sampling settings"))
