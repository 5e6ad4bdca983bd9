"""The engine ``scripted`` with answers that a test computes."""

from __future__ import annotations

import time
from collections.abc import Callable

from halo_forge.models.base import SamplingSettings, sample_seed
from halo_forge.models.scripted import ScriptedSampler
from halo_forge.types import Problem, Sample


class ComputedScript(ScriptedSampler):
    """Asks `script` for each answer, with the problem, the sample's index and its seed, after `delay_s` seconds."""

    def __init__(
        self, script: Callable[[Problem, int, int], str], settings: SamplingSettings, delay_s: float = 0.0
    ) -> None:
        super().__init__([], settings)
        self._script = script
        self._delay_s = delay_s

    def _sample(self, problem: Problem, index: int) -> Sample:
        time.sleep(self._delay_s)
        text = self._script(problem, index, sample_seed(self._settings.seed, problem, index))
        self._lines[problem.id, 1] = [{"text": text}]
        return super()._sample(problem, index)
