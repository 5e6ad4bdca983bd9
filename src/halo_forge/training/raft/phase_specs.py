"""The settings of the runs that make up a training, and how they differ from those of ``benchmark run``."""

from __future__ import annotations

from dataclasses import replace
from typing import ClassVar

from halo_forge.advice import say
from halo_forge.models.base import SamplingSettings
from halo_forge.runs.policy import RunPolicy
from halo_forge.runs.spec import RunSpec


class PhaseSpec(RunSpec, frozen=True):
    """A phase of a training. Its seed is derived, so it is left out if a teacher's server refuses it."""

    policy: ClassVar[RunPolicy] = RunPolicy(
        is_own_command=False,
        reviews_set_up=False,  # the training does that once, in its plan
        changes_stored_answers=False,  # later phases have used them
        follows_server_context=False,
        fits_context_to_tasks=False,  # all phases need the same context
        merges_adapters=True,  # as the trained models are; another way would count as an effect of the training
        excuses_missing_tools=False,  # no answer may stop a training, or take its problem out of the tests
    )

    whole_completions: bool = False

    def chosen_sampling(self) -> dict[str, str]:
        chosen = super().chosen_sampling()
        return {name: option for name, option in chosen.items() if name not in ("seed", "whole_completions")}


class TrainingRunSpec(PhaseSpec, frozen=True):
    """A run whose samples a model learns from."""

    policy: ClassVar[RunPolicy] = replace(PhaseSpec.policy, is_for_training=True)


class ChatTestSpec(PhaseSpec, frozen=True):
    """A test in a training with ``--tries``. Even with one try, a base model gets that training's chat prompts."""

    def sampling_settings(self) -> SamplingSettings:
        return replace(super().sampling_settings(), needs_chat=say("[[--tries]]"))
