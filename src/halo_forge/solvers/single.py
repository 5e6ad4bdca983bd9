"""The solver for a single turn: one prompt for each problem, and each reply of the model is a sample.

It has no loop and runs no tools. A later try of a sample is another single turn, whose prompt has the earlier tries.
"""

from __future__ import annotations

import threading
from collections.abc import Iterable, Iterator
from contextlib import AbstractContextManager, nullcontext
from dataclasses import replace

from halo_forge.models.base import Engine, GenerationRequest, ModelInfo, Sampler, SamplingSettings, sample_form
from halo_forge.models.messages import Reply, Request
from halo_forge.models.registry import EngineRequest, open_engine
from halo_forge.solvers.base import SolverSession
from halo_forge.solvers.prompts import function_end, prompt_for
from halo_forge.types import Anomaly, FinishReason, Problem, PromptStyle, Sample
from halo_forge.types.running import RunningAnswers


class SingleTurnSolver:
    """The `halo_forge.solvers.base.Solver` that takes each reply as a sample."""

    agent = None

    def sampling(self, settings: SamplingSettings) -> SamplingSettings:
        return settings

    def check(self, model: Engine | Sampler, workspaces: object) -> list[str]:
        """Return no warnings, because every model can give single answers."""
        return []

    def open(self, model: Engine | Sampler, session: SolverSession) -> AbstractContextManager[Sampler]:
        return nullcontext(_as_sampler(model, session.running))


class SingleTurn:
    """A `Sampler` that asks an engine once for each sample. Closing it closes the engine."""

    def __init__(self, engine: Engine, running: RunningAnswers | None = None) -> None:
        self.engine = engine
        self._running = running

    @property
    def info(self) -> ModelInfo:
        return self.engine.info

    def generate(self, requests: Iterable[GenerationRequest], cancel: threading.Event) -> Iterator[Sample]:
        problems: dict[str, Problem] = {}

        def with_prompts() -> Iterator[Request]:
            for request in requests:
                problems[request.problem.id] = request.problem
                written = None if request.cut is None else _as_reply(request.cut)
                prompt = prompt_for(request.problem, self.engine.settings)
                prompt = replace(prompt, written=written, running=self._running)
                yield Request(prompt, request.first_index, request.count)

        for reply in self.engine.reply(with_prompts(), cancel):
            yield _as_sample(reply, problems[reply.prompt_id], self.engine.settings)

    def close(self) -> None:
        self.engine.close()


def open_sampler(request: EngineRequest) -> Sampler:
    """Open the requested engine as a `Sampler`."""
    return _as_sampler(open_engine(request))


def _as_sampler(model: Engine | Sampler, running: RunningAnswers | None = None) -> Sampler:
    """Wrap an engine in `SingleTurn`. A script or a plug-in that already is a `Sampler` is returned unchanged."""
    return model if isinstance(model, Sampler) else SingleTurn(model, running)


def _as_reply(cut: Sample) -> Reply:
    return Reply(
        cut.problem_id,
        cut.index,
        cut.text,
        finish_reason=FinishReason.LENGTH,
        token_ids=cut.token_ids,
        seed=cut.seed,
        reasoning=cut.reasoning,
        model=cut.model,
        latency=cut.latency,
        anomalies=tuple(one for one in cut.anomalies or () if one in (Anomaly.CONTEXT_FULL, Anomaly.CONTINUED)) or None,
        **cut.usage.fields(),
    )


def _as_sample(reply: Reply, problem: Problem, settings: SamplingSettings) -> Sample:
    end = function_end(problem, settings) if reply.style is PromptStyle.COMPLETION else None
    if end is not None and (text := end.cut(reply.text)) is not None:  # a server has written on after the function
        reply = replace(reply, text=text, finish_reason=end.finish_reason, token_ids=None)
    return Sample(
        problem_id=problem.id,
        index=reply.index,
        text=reply.text,
        form=sample_form(problem, reply.style, settings),
        finish_reason=reply.finish_reason,
        token_ids=reply.token_ids,
        seed=reply.seed,
        reasoning=reply.reasoning,
        model=reply.model,
        latency=reply.latency,
        anomalies=reply.anomalies,
        error=reply.error,
        refusal=reply.refusal,
        **reply.usage.fields(),
    )
