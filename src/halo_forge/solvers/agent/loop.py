"""Plays one episode: asks the model, runs its commands, and repeats that until the episode ends.

Every reply is stored before its commands run. A resumed episode runs its stored commands again to rebuild its files,
and keeps the outputs that the model has seen. The same happens if the process or machine with its workspace is lost.
"""

from __future__ import annotations

import logging
import time
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, replace

from halo_forge.errors import HostLost, JudgeError
from halo_forge.models.base import SamplingSettings, sample_seed
from halo_forge.models.messages import Prompt, Reply, Request
from halo_forge.models.prompts.prompting import MESSAGE_TOKENS
from halo_forge.solvers.agent.config import AgentConfig, template_variables
from halo_forge.solvers.agent.replies import step_from_reply
from halo_forge.solvers.base import AgentSettings
from halo_forge.solvers.conversation import BASH, conversation
from halo_forge.solvers.episodes.parallel import Ask
from halo_forge.solvers.episodes.recording import has_filled_context, sample_of, step_seed
from halo_forge.solvers.episodes.workspaces import Shell, Workspaces
from halo_forge.solvers.naming import name_hint
from halo_forge.store.steps import StepLog
from halo_forge.types import Anomaly, Answer, CommandResult, FinishReason, Problem, Sample, SampleForm
from halo_forge.types.episode import LIMIT_ENDINGS, AgentFormat, Call, Ending, Episode, EpisodeProgress, Step

_log = logging.getLogger(__name__)

_MAX_LOST_HOSTS = 3  # give up after this many lost workspaces at one step; its command may be the cause
# An episode with one of these endings may be continued later, so it keeps the server's opaque fields (`Step.echo`).
_RESUMABLE_ENDINGS = (Ending.REFUSED, *LIMIT_ENDINGS)


@dataclass(frozen=True, slots=True)
class Agent:
    """What all episodes of a run share.

    Attributes:
        context: the model's context length in tokens, if it is known.
        on_progress: is called with an episode's progress when it starts and after each reply and command.
    """

    config: AgentConfig
    limits: AgentSettings
    settings: SamplingSettings
    workspaces: Workspaces
    log: StepLog
    context: int | None
    on_progress: Callable[[EpisodeProgress], None] = lambda progress: None

    def play(self, ask: Ask, problem: Problem, index: int, lane: int) -> Sample:
        """Play or resume an episode in the worker `lane`. If the server or sandbox fails, the sample has an error."""
        player = _Player(self, problem, index, lane)
        player.report_progress()
        try:
            return player.play(ask)
        except JudgeError as error:
            unfinished_sample = player.sample(ending=None, answer=Answer("", SampleForm.PATCH))
            return replace(unfinished_sample, finish_reason=FinishReason.ERROR, error=str(error))


class _Player:
    def __init__(self, agent: Agent, problem: Problem, index: int, lane: int) -> None:
        self._agent = agent
        self._config = agent.config
        self._problem = problem
        self._index = index
        self._lane = lane
        self._seed = sample_seed(agent.settings.seed, problem, index)
        self._description = agent.workspaces.describe(problem) + name_hint(problem, agent.settings)
        self._system = self._task = ""  # known once the workspace is open
        self._steps = list(agent.log.earlier(problem, index))
        self._refusal: str | None = None
        self._submission: str | None = None

    def play(self, ask: Ask) -> Sample:
        """Play the episode to its end. If its workspace is lost, continue in a new one."""
        config, overlay = self._config, self._agent.limits.overlay
        ending: Ending | None = None
        losses_by_step = Counter[int]()  # number of steps -> workspaces lost at that point
        while True:
            try:
                with self._agent.workspaces.open(
                    self._problem, config.path, config.env, config.command_cpu_s, overlay
                ) as shell:
                    self._start(shell)
                    ending = ending or self._play_steps(ask, shell)  # it is set if the loss came after the last step
                    return self.sample(ending, shell.answer(config.submitting.patch(self._submission)))
            except HostLost:
                losses_by_step[len(self._steps)] += 1
                if losses_by_step[len(self._steps)] == _MAX_LOST_HOSTS:
                    raise

    def _play_steps(self, ask: Ask, shell: Shell) -> Ending:
        while (ending := self._ending()) is None:
            started = time.monotonic()
            reply = ask(self._request())
            if reply.error is not None:
                raise JudgeError(reply.error)
            if reply.refusal is not None:
                self._refusal = reply.refusal
                return Ending.REFUSED
            if reply.finish_reason is FinishReason.CONTEXT or self._has_lost_messages(reply):
                return Ending.CONTEXT_FULL
            step = step_from_reply(reply, self._config, len(self._steps), self._template_variables(more_steps=1))
            step = _add_elapsed_time(replace(step, duration_s=0.0), started)
            if reply.finish_reason is FinishReason.FILTERED:
                self._steps.append(replace(step, calls=(), format_error=None, rejected_calls=None))
                return Ending.FILTERED
            self._steps.append(step)
            self._store_last_step()
            self._run_last_step(shell)
        return ending

    def _start(self, shell: Shell) -> None:
        """Render the first two messages, and replay the commands of the stored steps to rebuild the workspace."""
        user_system_prompt = self._agent.settings.of(self._problem).system_prompt
        self._system, self._task = self._config.first_messages(self._description, shell.path, user_system_prompt)
        self._submission = None
        finished_calls = [call for step in self._steps for call in step.calls if call.output is not None]
        if changed_exit_codes := sum(shell.run(call.command).exit_code != call.exit_code for call in finished_calls):
            message = "problem '%s' was resumed, and %d of its %d commands had another exit status than before"
            _log.warning(message, self._problem.id, changed_exit_codes, len(finished_calls))
        if self._steps:
            self._run_last_step(shell)

    def _ending(self) -> Ending | None:
        """Why the episode ends after its last step; ``None`` if it continues."""
        steps = self._steps
        limits = self._agent.limits
        max_errors = self._config.max_format_errors
        if not steps:
            return None
        is_final_reply = not steps[-1].calls and steps[-1].format_error is None
        if self._submission is not None or is_final_reply:
            return Ending.FINISHED
        if has_filled_context(steps[-1], self._agent.context):
            return Ending.CONTEXT_FULL
        if max_errors is not None:
            recent_errors = sum(step.format_error is not None for step in steps[-max_errors:])
            if recent_errors == max_errors:
                return Ending.TOKEN_LIMIT if any(step.is_cut for step in steps[-max_errors:]) else Ending.FORMAT_ERRORS
        if limits.max_steps is not None and len(steps) >= limits.max_steps:
            return Ending.STEP_LIMIT
        if limits.max_cost is not None and limits.cost(steps) >= limits.max_cost:
            return Ending.COST_LIMIT
        return None

    def _template_variables(self, more_steps: int = 0) -> dict[str, object]:
        seconds = sum(step.duration_s or 0.0 for step in self._steps)
        cost = self._agent.limits.cost(self._steps)
        return template_variables(self._description, len(self._steps) + more_steps, cost, seconds)

    def _has_lost_messages(self, reply: Reply) -> bool:
        """Whether the server has dropped old messages to fit its context, as Ollama does silently at ``/v1``.

        The sign is a prompt that has not grown, while the last step and its outputs could have overflowed the context.
        """
        context = self._agent.context
        last = self._steps[-1] if self._steps else Step("")
        if context is None or reply.prompt_tokens is None or last.prompt_tokens is None or not last.calls:
            return False
        if Anomaly.TOKENS_ESTIMATED in (*last.anomalies, *(reply.anomalies or ())):
            return False
        max_added = (last.n_tokens or 0) + sum(len(str(call.output).encode()) + MESSAGE_TOKENS for call in last.calls)
        return reply.prompt_tokens <= last.prompt_tokens and last.prompt_tokens + max_added > context

    def _request(self) -> Request:
        tools = (BASH,) if self._config.format is AgentFormat.TOOLS else ()
        prompt = Prompt(
            self._problem.id,
            conversation(self._episode(), with_echo=True),
            tools=tools,
            seed=step_seed(self._seed, len(self._steps)),
            sampling=self._problem.sampling,
            lane=self._lane,
            in_conversation=True,
        )
        return Request(prompt, self._index)

    def _run_last_step(self, shell: Shell) -> None:
        """Run the commands of the last step that have no output yet."""
        calls = list(self._steps[-1].calls)
        for position, call in enumerate(tuple(calls)):
            if call.output is None and self._submission is None:
                started = time.monotonic()
                calls[position] = self._with_result(call, shell.run(call.command))
                self._steps[-1] = _add_elapsed_time(replace(self._steps[-1], calls=tuple(calls)), started)
                self._store_last_step()

    def _with_result(self, call: Call, result: CommandResult) -> Call:
        self._submission = self._config.submitting.submission(result)
        if self._submission is not None:
            return replace(call, exit_code=result.exit_code)  # no output, so that a resumed episode submits again
        observation = self._config.observation(call.command, result, **self._template_variables())
        return replace(call, output=observation, exit_code=result.exit_code)

    def _episode(self) -> Episode:
        return Episode(self._config.format, self._system, self._task, tuple(self._steps), context=self._agent.context)

    def _store_last_step(self) -> None:
        self._agent.log.add(self._problem, self._index, len(self._steps) - 1, self._steps[-1])
        self.report_progress()

    def report_progress(self) -> None:
        self._agent.on_progress(EpisodeProgress.of(self._problem.id, self._index, self._steps))

    def sample(self, ending: Ending | None, answer: Answer) -> Sample:
        """The episode so far as a sample."""
        episode = replace(self._episode(), ending=ending, keeps_echo=ending in _RESUMABLE_ENDINGS)
        sample = sample_of(self._problem, self._index, self._seed, episode, answer)
        return replace(sample, refusal=self._refusal if ending is Ending.REFUSED else None)


def _add_elapsed_time(step: Step, since: float) -> Step:
    """Add the time elapsed since `since` to the step's duration, if it has one."""
    if step.duration_s is None:
        return step
    return replace(step, duration_s=round(step.duration_s + time.monotonic() - since, 3))
