"""Fits an `Environment` into TRL's ``environment_factory``. TRL itself is not imported.

TRL makes one object per rollout of a batch, and reuses it in later batches. It exposes every public method except
``reset`` and ``get_reward`` to the model as a tool, shows the model their exceptions, and never closes the object.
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

_SHELL_FAILED_MESSAGE = "The shell is no longer available. Reply without a command."


class TrlRollouts:
    """The rollouts of one environment.

    ``GRPOTrainer`` requests the rewards one by one after all rollouts have ended, so the first request starts judging
    them all in parallel. If a rollout continues after that, its verdict was wasted, so we switch to judging on request.
    """

    def __init__(self) -> None:
        self.judge_together = True
        self.members: WeakSet[Agent] = WeakSet()


class Agent:
    """Runs one rollout at a time. TRL logs the reward under the name of this class."""

    def __init__(self, environment: Environment, rollouts: TrlRollouts) -> None:
        self._environment = environment
        self._rollouts = rollouts
        self._episode: OpenEpisode | None = None
        self._reward: asyncio.Future[float | str] | None = None  # a string is the reason why there is no reward
        rollouts.members.add(self)

    def reset(self, problem_id: str | None = None, **_: object) -> None:
        """Start an episode for a row of `Environment.rows`, without waiting for its workspace to open."""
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
        if self._reward is not None:  # judging started too early: this rollout is still running
            self._reward, self._rollouts.judge_together = None, False
        try:
            return _SHELL_FAILED_MESSAGE if self._episode is None else await self._episode.arun(command)
        except (JudgeError, UserError):  # the episode has no reward now, so nothing is learnt from this text
            if not isinstance(command, str):  # the model's own mistake, which TRL shows it
                raise
            return _SHELL_FAILED_MESSAGE

    del bash.__annotations__["return"]  # it would become a part of the tool's schema, and so of the prompt

    async def get_reward(self) -> float | None:
        """1.0 if the work passes and 0.0 if not; ``None``, which TRL ignores, after a failure of halo-forge."""
        agents_to_judge = (self, *self._rollouts.members) if self._rollouts.judge_together else (self,)
        for agent in agents_to_judge:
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
