"""Reads the episodes and the answers of an unfinished run that have no verdict yet, so that reports can show them."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from enum import StrEnum

from halo_forge.problems.jsonl import StoredProblem
from halo_forge.results.failure_facts import EpisodeOutline, outline_of
from halo_forge.results.schema import RunState
from halo_forge.store.following import StoreFollower
from halo_forge.store.running import Pace
from halo_forge.types import Sample, SampleForm, SampleKey
from halo_forge.types.episode import AgentFormat, Episode
from halo_forge.types.running import AnswerSoFar
from halo_forge.types.usage import total_usage


class Stage(StrEnum):
    """Why an episode has no verdict."""

    RUNNING = "running"
    INTERRUPTED = "interrupted"  # its run has stopped
    WAITING = "waiting"  # it has ended, and waits for the judge


@dataclass(frozen=True, slots=True)
class UnjudgedEpisode:
    """An episode without a verdict. Until it ends, its sample has no text, no system message and no task."""

    sample: Sample
    outline: EpisodeOutline
    stage: Stage


@dataclass(frozen=True, slots=True)
class Writing:
    """The answers that a run is writing, with its `pace`; or without one, those that a stopped run has kept."""

    answers: tuple[AnswerSoFar, ...] = ()
    pace: Pace | None = None


def read_writing(stores: Iterable[StoreFollower], state: RunState | None) -> Writing:
    """`stores` follow the tries of one run, of which only one is written at a time."""
    for answers, pace in (store.read_writing() for store in stores):
        running = tuple(one for one in answers if not one.is_stopped)
        if state is RunState.RUNNING and (running or (pace is not None and pace.outage_s is not None)):
            return Writing(running, pace)
        if state is RunState.STOPPED and (kept := tuple(one for one in answers if one.question is not None)):
            return Writing(kept)
    return Writing()


def read_unjudged(
    store: StoreFollower, key: SampleKey, state: RunState, problem: StoredProblem | None
) -> UnjudgedEpisode | None:
    """Read an episode that is in progress or awaits its verdict; ``None`` if it is gone, or is not an episode."""
    if key in store.waiting:
        sample, stage = store.waiting_sample(key), Stage.WAITING
    else:
        sample = _sample_so_far(store, key)
        stage = Stage.RUNNING if state is RunState.RUNNING else Stage.INTERRUPTED
    if sample is None or (outline := outline_of(sample, verdict=None, problem=problem)) is None:
        return None
    return UnjudgedEpisode(sample, outline, stage)


def _sample_so_far(store: StoreFollower, key: SampleKey) -> Sample | None:
    if not (steps := store.steps(key)):
        return None
    has_tool_calls = any(call.id for step in steps for call in step.calls)
    return Sample(
        *key,
        text="",
        form=SampleForm.PATCH,
        **total_usage(step for step in steps if not step.is_withheld).fields(),  # a withheld reply has no token counts
        episode=Episode(AgentFormat.TOOLS if has_tool_calls else AgentFormat.TEXT, system="", task="", steps=steps),
    )
