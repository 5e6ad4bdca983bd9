"""Counts the steps and endings of an agent's judged episodes."""

from __future__ import annotations

import statistics
from collections import Counter
from dataclasses import dataclass, field

from halo_forge.results.schema import AgentCount, EndingCount
from halo_forge.types.episode import Ending, Episode


@dataclass(slots=True)
class EpisodeTally:
    """Running counts for the episodes of a run."""

    _steps: list[int] = field(default_factory=list)
    _endings: Counter[tuple[Ending | None, bool]] = field(default_factory=Counter)  # by ending, and whether it passed
    _commands: int = 0
    _format_errors: int = 0
    _cut_replies: int = 0
    _withheld_replies: int = 0
    _continuable: int = 0
    _max_context: int | None = None

    def add(self, episode: Episode, *, passed: bool) -> None:
        """Count an episode that has a verdict."""
        self._steps.append(len(episode.steps))
        self._endings[episode.ending, passed] += 1
        self._continuable += episode.ending is Ending.STEP_LIMIT and episode.can_continue
        for step in episode.steps:
            self._commands += len(step.calls)
            self._format_errors += step.format_error is not None
            self._cut_replies += step.is_cut
            self._withheld_replies += step.is_withheld
            if step.prompt_tokens is not None and step.n_tokens is not None:
                self._max_context = max(self._max_context or 0, step.prompt_tokens + step.n_tokens)

    def count(self) -> AgentCount | None:
        """The counts for the result; ``None`` if there was no episode."""
        if not self._steps:
            return None
        endings = {
            ending.value: EndingCount(episodes=episodes, passed=self._endings[ending, True])
            for ending in Ending
            if (episodes := self._endings[ending, True] + self._endings[ending, False])
        }
        return AgentCount(
            episodes=len(self._steps),
            steps=sum(self._steps),
            median_steps=float(statistics.median(self._steps)),
            max_steps=max(self._steps),
            commands=self._commands,
            format_errors=self._format_errors,
            cut_replies=self._cut_replies,
            withheld_replies=self._withheld_replies,
            continuable=self._continuable,
            max_context=self._max_context,
            endings=endings,
        )
