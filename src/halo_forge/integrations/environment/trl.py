"""Fits an `Environment` into TRL's ``environment_factory``. TRL itself is not imported.

TRL makes one object for each rollout of a batch, and uses it again in later batches. It offers every public method but
``reset`` and ``get_reward`` to the model, shows the model any exception of such a method, and closes nothing.
"""

from __future__ import annotations

import asyncio
import logging
from typing import TYPE_CHECKING
from weakref import WeakSet

from halo_forge.errors import JudgeError, UserError

if TYPE_CHECKING:
    from halo_forge.integrations.environment import Environment, OpenEpisode

_log = logging.getLogger(__name__)

_FAILED = "The shell is no longer available. Reply without a command."


class TrlRollouts:
    """The rollouts of one environment.

    ``GRPOTrainer`` asks for one reward after the other, when all rollouts have ended. So the first request starts
    judging them all. If a rollout continues after that, its verdict was wasted, and from then on each is judged alone.
    """

    def __init__(self) -> None:
        self.judge_together = True
        self.members: WeakSet[Agent] = WeakSet()

    def add(self, environment: Environment) -> Agent:
        """A new rollout."""
        self.members.add(agent := Agent(environment, self))
        return agent


class Agent:
    """One rollout at a time. TRL logs the reward under the name of this class."""

    def __init__(self, environment: Environment, rollouts: TrlRollouts) -> None:
        self._environment = environment
        self._rollouts = rollouts
        self._episode: OpenEpisode | None = None
        self._reward: asyncio.Future[float | str] | None = None  # or why there is none

    def reset(self, problem_id: str | None = None, **_: object) -> None:
        """Start an episode for a row of `Environment.rows`, which has the prompt. It does not wait for it."""
        if problem_id is None:
            raise UserError("the data set has no column 'problem_id'; make it from the environment's rows()")
        if self._episode is not None:
            self._episode.abandon()
        self._episode = self._reward = None
        try:
            self._episode = self._environment.start(problem_id)
        except JudgeError as error:
            _log.warning("an episode of '%s' gets no reward: %s", problem_id, error)

    async def bash(self, command: str) -> str:
        """Execute a bash command

        Args:
            command: The bash command to execute
        """  # the model reads this, so it has the text of `halo_forge.types.episode.TOOL_PARAMETERS`
        if self._reward is not None:
            self._reward, self._rollouts.judge_together = None, False
        try:
            return _FAILED if self._episode is None else await self._episode.arun(command)
        except (JudgeError, UserError):  # the episode has no reward now, so nothing is learnt from this text
            if not isinstance(command, str):  # the model's own mistake, which TRL shows it
                raise
            return _FAILED

    del bash.__annotations__["return"]  # it would become a part of the tool's schema, and so of the prompt

    async def get_reward(self) -> float | None:
        """1.0 if the work passes and 0.0 if not; ``None``, which TRL ignores, after a failure of halo-forge."""
        for agent in (self, *self._rollouts.members) if self._rollouts.judge_together else (self,):
            if agent._reward is None and agent._episode is not None:
                agent._reward = asyncio.ensure_future(_reward_of(agent._episode))
        if self._reward is None or self._episode is None:
            return None
        reward = await self._reward
        self._episode.abandon()
        if isinstance(reward, str):
            _log.warning("an episode of '%s' gets no reward: %s", self._episode.problem_id, reward)
            return None
        return reward


async def _reward_of(episode: OpenEpisode) -> float | str:
    try:
        return float((await episode.averdict()).passed)
    except (JudgeError, UserError) as error:
        return str(error)
