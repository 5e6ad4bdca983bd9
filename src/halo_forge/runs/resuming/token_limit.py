"""Continues a stored run at a higher token limit or context. `halo_forge.store.reopening` edits its files.

Every answer that was cut continues, even if it passed, so the result is that of a run with the higher limit. A cut
sample is drawn again only if that reproduces its start. Otherwise long answers would get a second draw, and short ones
would not.
"""

from __future__ import annotations

import threading
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace

from halo_forge.advice import say
from halo_forge.errors import NeedsNewRun, StoreError, quote_path
from halo_forge.models.base import (
    ContinuesAnswers,
    Engine,
    GenerationRequest,
    Sampler,
    SamplingSettings,
    capabilities,
    generate_requested,
    omitted_settings,
)
from halo_forge.models.token_limit import TokenLimit
from halo_forge.results.caveats.limit_advice import limit_of
from halo_forge.runs.spec import RunSpec
from halo_forge.solvers.prompts import prompt_for
from halo_forge.store import RunFiles, Scope
from halo_forge.store.record import RunRecord
from halo_forge.store.reopening import stored_samples
from halo_forge.types import Anomaly, FinishReason, Problem, PromptStyle, Sample, thinking

_MIN_CONTEXT_RISE = 128  # tokens; the counts of a continued answer can be a little too low
_WHY_NEW_RUN = say(
    "and drawing it again would favour short answers; start a new run with another [[--output]], or [[--fresh]]"
)


@dataclass(frozen=True, slots=True)
class HigherLimit:
    """A rise of a stored run's token limit.

    Attributes:
        problems: those that are requested, by id.
        closes_thinking: whether the engine has closed the thinking that used up the old ``--think-budget``.
    """

    old: TokenLimit
    new: TokenLimit
    problems: Mapping[str, Problem]
    closes_thinking: bool = False
    is_chat: bool = True

    @classmethod
    def between(
        cls, stored: RunRecord, requested: RunRecord, problems: Iterable[Problem], *, closes_thinking: bool
    ) -> HigherLimit | None:
        """The rise between the settings of two runs, if there is one. An episode can't be continued within a reply."""
        old, new = limit_of(stored), limit_of(requested)
        if old is None or new is None or stored.agent:
            return None
        is_higher = new.max_tokens > old.max_tokens or new.total >= old.total
        if not is_higher or new == old:
            return None
        by_id = {problem.id: problem for problem in problems}
        return cls(old, new, by_id, closes_thinking, is_chat=not stored.has_completion_prompts)

    def start_of(self, sample: Sample) -> Sample | None:
        """The part of a stored sample from which it continues; ``None`` if the sample stays as it is."""
        budget = self.old.think_budget
        if (
            self.closes_thinking
            and budget is not None
            and budget != self.new.think_budget
            and _thought(sample) >= budget
        ):
            return _before_closing(sample, budget)
        is_cut = sample.finish_reason is FinishReason.LENGTH
        return sample if is_cut and has_room(sample, self._settings(self.new, sample)) else None

    def check_all_fit(self, files: RunFiles) -> None:
        """Raise `StoreError` if the new limits would have cut a stored answer. One may fall as the other rises."""
        for sample in _all_samples(files):
            old, new = (self._settings(limits, sample) for limits in (self.old, self.new))
            tokens = min(sample.n_tokens or 0, old.max_total_tokens)
            thought = min(_thought(sample), old.think_budget or tokens)
            if tokens > new.max_total_tokens or thought > (new.think_budget or thought):
                what = f"its answer to '{sample.problem_id}' has {tokens:,} tokens already"
                raise self._refusal(files, say(f"{what}; give a higher limit, or another [[--output]]"))

    def check_engine(self, files: RunFiles, engine: Engine | Sampler, settings: SamplingSettings) -> None:
        """Raise `StoreError` unless `engine` can finish the cut answers."""
        for start in filter(None, map(self.start_of, _all_samples(files))):
            problem = self.problems.get(start.problem_id) or next(iter(self.problems.values()))
            if cannot_finish(engine, settings, problem, start):
                raise self._refusal(files, _cannot_continue(engine, start))

    def _settings(self, limits: TokenLimit, sample: Sample) -> SamplingSettings:
        problem = self.problems.get(sample.problem_id)
        style = PromptStyle.CHAT if self.is_chat or sample.thinks else PromptStyle.COMPLETION
        settings = SamplingSettings(prompt_style=style).with_limit(limits)
        return settings if problem is None else settings.of(problem)

    def _refusal(self, files: RunFiles, why: str) -> StoreError:
        return StoreError(f"{quote_path(str(files.result))} cannot continue at a token limit of {self.new}: ", why)


@dataclass(frozen=True, slots=True)
class LongerContext:
    """A server's present context, which finishes those requested answers that have filled a shorter one."""

    tokens: int | None
    scope: Scope

    @classmethod
    def of(cls, engine: Engine | Sampler | None, spec: RunSpec, problems: Iterable[Problem]) -> LongerContext | None:
        """``None`` if nothing may continue. Rejudging asks no model."""
        if engine is None or not capabilities(engine).fills_context:
            return None
        if spec.rejudge or spec.fresh or not spec.policy.follows_server_context:
            return None
        return cls(capabilities(engine).context, Scope({problem.id for problem in problems}, spec.samples_each))

    def may_continue(self, sample: Sample) -> bool:
        return _has_filled_context(sample) and self.scope.has(sample.key)

    def continues(self, sample: Sample) -> bool:
        if not (self.tokens and sample.prompt_tokens and sample.n_tokens and self.may_continue(sample)):
            return False
        return self.tokens >= sample.prompt_tokens + sample.n_tokens + _MIN_CONTEXT_RISE


def _has_filled_context(sample: Sample) -> bool:
    return sample.finish_reason is FinishReason.LENGTH and Anomaly.CONTEXT_FULL in (sample.anomalies or ())


def with_limits_of(stored: RunRecord, requested: RunRecord) -> RunRecord:
    """The settings of a stored run, with the requested token limits."""
    new = requested.sampling
    return replace(
        stored,
        sampling=replace(
            stored.sampling, max_tokens=new.max_tokens, think_budget=new.think_budget, think_room=new.think_room
        ),
        max_tokens_given=requested.max_tokens_given,
        max_tokens_origin=requested.max_tokens_origin,
    )


def generate_or_finish(
    engine: Engine | Sampler,
    settings: SamplingSettings,
    sampler: Sampler,
    requests: Iterable[GenerationRequest],
    cancel: threading.Event,
) -> Iterator[Sample]:
    """Generate the requested samples. One that was cut is continued, or drawn again if that gives the same start."""
    unchanged: list[Sample] = []

    def for_engine() -> Iterator[GenerationRequest]:
        for request in requests:
            problem, cut = request.problem, request.cut
            if cut is not None and not has_room(cut, settings.of(problem)):  # its problem has a limit of its own
                unchanged.append(cut)
            elif (
                cut is None
                or can_continue(engine, settings, problem, cut)
                or (_has_filled_context(cut) and capabilities(engine).fills_context)  # it can draw one as long
            ):
                yield request
            elif is_reproducible(engine, settings.of(problem)):
                yield replace(request, cut=None)
            else:
                raise NeedsNewRun(_cannot_continue(engine, cut))

    yield from generate_requested(sampler, for_engine(), cancel)
    yield from unchanged


def cannot_finish(engine: Engine | Sampler, settings: SamplingSettings, problem: Problem, cut: Sample) -> bool:
    """Whether a higher limit would be refused for this cut sample. A server is tested with a few tokens."""
    return not (is_reproducible(engine, settings.of(problem)) or can_continue(engine, settings, problem, cut))


def can_continue(engine: Engine | Sampler, settings: SamplingSettings, problem: Problem, cut: Sample) -> bool:
    is_known = bool(cut.n_tokens and (cut.text or cut.token_ids))
    return is_known and isinstance(engine, ContinuesAnswers) and engine.can_continue(prompt_for(problem, settings))


def is_reproducible(engine: Engine | Sampler, settings: SamplingSettings) -> bool:
    return (settings.is_greedy and "temperature" not in omitted_settings(engine)) or engine.info.deterministic


def _cannot_continue(engine: Engine | Sampler, cut: Sample) -> str:
    who = "the server" if engine.info.engine == "openai" else f"engine {engine.info.engine}"
    return say(f"{who} cannot continue the answer to '{cut.problem_id}', ", _WHY_NEW_RUN)


def has_room(sample: Sample, settings: SamplingSettings) -> bool:
    return (sample.n_tokens or 0) < (settings.limit.total if sample.thinks else settings.max_total_tokens)


def _thought(sample: Sample) -> int:
    """The tokens of a sample's thinking, or all its tokens if the server has not counted those."""
    return (sample.think_tokens or sample.n_tokens or 0) if sample.thinks else 0


def _before_closing(sample: Sample, budget: int) -> Sample:
    """A sample up to where its budget closed the thinking. It is empty if that place is not known."""
    marks = thinking.marks_of(sample.text)
    if marks is None or sample.think_tokens is None:
        return replace(sample, text="", reasoning=None, n_tokens=0, token_ids=None)
    text = sample.text.partition(marks.between + marks.end)[0]
    ids = sample.token_ids and sample.token_ids[:budget]
    return replace(sample, text=text, n_tokens=budget, think_tokens=budget, token_ids=ids)


def _all_samples(files: RunFiles) -> Iterator[Sample]:
    tries = (files, *files.of_all_tries())
    return (stored.sample for one in tries for stored in stored_samples(one, lambda _: True))
