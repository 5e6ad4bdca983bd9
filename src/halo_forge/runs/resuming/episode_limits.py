"""Finds the limits of a stored agent run that have risen: of steps, of cost (also by lower prices), and the context.

Every episode that such a limit has ended continues, even if it passed. Continuing only the failed ones would give them
a second chance, and so inflate the result. `halo_forge.store.reopening` edits the run's files.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace

from halo_forge.advice import say
from halo_forge.errors import StoreError, pluralise, quote_path
from halo_forge.models.messages import as_object
from halo_forge.models.prompts.prompting import CONVERSATION_CONTEXT, MESSAGE_TOKENS
from halo_forge.runs.resuming import step_limit
from halo_forge.runs.spec import RunSpec
from halo_forge.solvers.agent.config import AgentConfig
from halo_forge.solvers.base import AgentSettings
from halo_forge.store import RunFiles, Scope
from halo_forge.store.record import RunRecord
from halo_forge.store.reopening import stored_samples
from halo_forge.types import Sample
from halo_forge.types.episode import Ending, Episode
from halo_forge.types.events import Note

_CONTEXT_OPTIONS = ("context=", "max_model_len=")  # of llama.cpp and of vLLM


@dataclass(frozen=True, slots=True)
class RaisedLimits:
    """How the requested limits exceed those of the `stored` run.

    Attributes:
        config: that of halo-forge's own loop; ``None`` for an agent program, and for single answers.
        context: the model's context now, if it is known.
        scope: the requested samples. Each episode records its context, so the others can continue later.
        agent: the requested settings, with the current prices.
    """

    stored: RunRecord
    spec: RunSpec
    config: AgentConfig | None = None
    context: int | None = None
    scope: Scope | None = None
    agent: AgentSettings | None = None

    @property
    def has_more_steps(self) -> bool:
        return step_limit.raises_limit(self.stored, self.spec)

    @property
    def has_higher_cost(self) -> bool:
        """Whether the file of ``--agent-config`` has a higher ``cost_limit`` or none, and no other change."""
        agent, config = self.stored.agent, self.config
        if config is None or (old := agent.max_cost) is None or self.spec.prices is None:
            return False
        is_higher = config.max_cost is None or config.max_cost > old
        return is_higher and config.name_with(old) == agent.prompts

    @property
    def follows_context(self) -> bool:
        """Whether a longer context continues episodes. Rejudging asks no model."""
        is_allowed = self.spec.policy.changes_stored_answers and not self.spec.rejudge
        return self.config is not None and bool(self.stored.agent) and is_allowed

    @property
    def may_continue(self) -> bool:
        return self.has_more_steps or self.has_higher_cost or self.follows_context

    def continues(self, sample: Sample) -> bool:
        """Whether a stored sample goes back to the model."""
        if (episode := sample.episode) is None:
            return False
        if episode.ending is Ending.STEP_LIMIT:
            return self.has_more_steps
        if episode.ending is Ending.COST_LIMIT:
            return self.has_higher_cost or self._was_overpriced(sample)
        if not self.waits_for_context(sample):
            return False
        return self.spec.retry_refused if self.context is None else self.context > _filled_context(episode)

    def waits_for_context(self, sample: Sample) -> bool:
        return self._can_continue_after(Ending.CONTEXT_FULL, sample)

    def _was_overpriced(self, sample: Sample) -> bool:
        """Whether the cost limit has ended an episode that is below it at the current prices."""
        if self.agent is None or sample.episode is None or not self._can_continue_after(Ending.COST_LIMIT, sample):
            return False
        return self.agent.cost(sample.episode.steps) < (self.agent.max_cost or 0)

    def _can_continue_after(self, ending: Ending, sample: Sample) -> bool:
        episode = sample.episode
        has_ending = episode is not None and episode.ending is ending and episode.can_continue
        return has_ending and self.follows_context and (self.scope is None or self.scope.has(sample.key))

    def applied(self, files: RunFiles, requested: RunRecord) -> RunRecord:
        """The `stored` settings, with those `requested` limits that have risen."""
        self._refuse_steps_in_file(files)
        agent = self.stored.agent
        if self.has_more_steps:
            agent = replace(agent, max_steps=self.spec.max_steps)
        if self.has_higher_cost:
            agent = replace(agent, max_cost=requested.agent.max_cost, prompts=requested.agent.prompts)
        if agent.prices is not None:
            agent = replace(agent, prices=requested.agent.prices)

        stored = self.stored.with_agent(agent)
        return _with_longer_context(files, stored, requested) if self.follows_context else stored

    def _refuse_steps_in_file(self, files: RunFiles) -> None:
        """The error for other settings would advise a new run, which is not needed."""
        agent, config, steps = self.stored.agent, self.config, self.stored.agent.max_steps
        if config is None or config.content is None or steps is None or (config.max_steps or 0) <= steps:
            return
        if config.name_with(agent.max_cost, steps) == agent.prompts:
            raise StoreError(
                f"{quote_path(str(files.result))} has a step_limit of {steps}; to continue it, "
                f"keep that in the file of [[--agent-config]], and give [[--max-steps {config.max_steps}]]"
            )

    def check(self, files: RunFiles, requested: RunRecord) -> None:
        """Raise `StoreError` unless continuing equals a run that had the higher limits from the start."""
        if self.has_more_steps:
            step_limit.check_continuable(files, self.stored, requested)
        if self.config is None or not self.has_higher_cost:
            return

        start = f"{quote_path(str(files.result))} cannot continue at a higher cost_limit"
        advice = say(f"keep {self.stored.agent.max_cost:g}, or start a new run with another [[--output]]")
        if self.config.mentions_cost_limit:
            raise StoreError(f"{start}: its prompts name the limit, so the model has planned for that one; ", advice)
        if not all(episode.can_continue for episode in _episodes(files) if episode.ending is Ending.COST_LIMIT):
            raise StoreError(f"{start}: an earlier version did not store what the server needs back; ", advice)

    def notes(self, files: RunFiles) -> Iterator[Note]:
        """What happens when the run is opened."""
        agent = self.stored.agent
        effect = "the episodes that reached it continue, and the others are kept"
        if self.has_more_steps:
            yield Note(f"the step limit rises from {agent.max_steps} to {self.spec.max_steps}: {effect}")
        if self.has_higher_cost:
            yield Note(f"the cost limit of ${agent.max_cost:g} is raised: {effect}")
        elif agent.max_cost is not None and any(stored_samples(files, self._was_overpriced)):
            yield Note(
                f"at these prices, some episodes have ended below their limit of ${agent.max_cost:g}, and continue"
            )
        if agent and self.context is not None:
            yield from self._context_notes(files, self.context)

    def _context_notes(self, files: RunFiles, context: int) -> Iterator[Note]:
        some_continue = False
        final = set()
        for line in stored_samples(files, lambda _: True):
            episode = line.sample.episode
            if episode is not None and episode.ending is Ending.CONTEXT_FULL and context > _filled_context(episode):
                some_continue |= self.continues(line.sample)
                if not episode.can_continue:
                    final.add(line.sample.key)

        longer = f"the context now has {context:,} tokens"
        if some_continue:
            yield Note(f"{longer}: the episodes that filled a shorter one continue")
        if final:
            yield Note.warning(
                f"{longer}, but {pluralise(len(final), 'stored episode')} that filled a shorter one cannot continue; "
                "for a score at the longer context, start a new run with another [[--output]]"
            )


def _episodes(files: RunFiles) -> Iterator[Episode]:
    return (line.sample.episode for line in stored_samples(files, lambda _: True) if line.sample.episode)


def _filled_context(episode: Episode) -> int:
    """The context that an episode has filled. If that was not recorded, an upper bound: a token has a byte or more."""
    if episode.context is not None:
        return episode.context
    tokens = len(f"{episode.system}{episode.task}".encode(errors="replace"))
    for step in episode.steps:
        messages = [step.format_error or "", *(call.output or "" for call in step.calls)]
        tokens = (step.prompt_tokens or tokens) + (step.n_tokens or len(step.text))
        tokens += sum(len(message.encode(errors="replace")) + MESSAGE_TOKENS for message in messages)
    return tokens


def _with_longer_context(files: RunFiles, stored: RunRecord, requested: RunRecord) -> RunRecord:
    """The `stored` settings with the requested option for the context, if it is higher and nothing else differs."""
    old, old_rest = _chosen_context(stored)
    new, new_rest = _chosen_context(requested)
    if new is None or old_rest != new_rest:
        return stored
    if old is None:
        old = max((episode.context for episode in _episodes(files) if episode.context), default=CONVERSATION_CONTEXT)
    if new <= old:
        return stored

    fields = requested.sampling.request_fields or stored.sampling.request_fields
    model = replace(stored.model, runs_as=requested.model.runs_as)
    return replace(stored, model=model, sampling=replace(stored.sampling, request_fields=fields))


def _chosen_context(settings: RunRecord) -> tuple[int | None, object]:
    """The context that an engine's option or Ollama's ``num_ctx`` sets, and all other such options and fields."""
    fields = settings.sampling.request_fields or {}
    ollama = dict(as_object(fields.get("options")))
    context = str(ollama.pop("num_ctx", ""))

    others = []
    for option in settings.model.runs_as or ():
        if option.startswith(_CONTEXT_OPTIONS):
            context = option.partition("=")[2]
        else:
            others.append(option)
    return int(context) if context.isdecimal() else None, (others, fields | {"options": ollama})
