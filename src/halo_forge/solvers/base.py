"""The interface of a solver, which is a way to get samples from a model. `runs.from_model.solvers` lists them."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterable
from contextlib import AbstractContextManager
from dataclasses import asdict, dataclass, replace
from typing import Protocol

from halo_forge.models.base import Engine, Sampler, SamplingSettings, capabilities
from halo_forge.models.messages import Reply
from halo_forge.solvers.episodes.parallel import ParallelEpisodes, Play
from halo_forge.solvers.episodes.seen_files import SeenFiles
from halo_forge.solvers.episodes.watching import CacheWatch
from halo_forge.solvers.episodes.workspaces import LocalWorkspaces, Workspaces
from halo_forge.store import RunStore
from halo_forge.types import JSONObject, Prices
from halo_forge.types.episode import AgentFormat, EpisodeProgress, Step
from halo_forge.types.overlay import Overlay
from halo_forge.types.running import RunningAnswers


@dataclass(frozen=True, slots=True)
class AgentSettings:
    """How an agent works, as a part of the run's identity.

    Attributes:
        max_steps: the maximum number of model replies in one episode; ``None`` for no limit.
        prompts: identifies the prompts and the rules of the loop: ``halo-forge 1``, or the hash of a configuration or
            of a program's file.
        max_cost: the cost in US dollars, computed from `prices`, at which an episode ends.
        mentions_step_limit: whether the prompts tell the model `max_steps`.
        program, program_version: the name and version of the external agent program, if one is used.
        overlay: the files that each workspace gains and loses.
    """

    format: AgentFormat
    max_steps: int | None
    prompts: str
    max_cost: float | None = None
    prices: Prices | None = None
    mentions_step_limit: bool = False
    program: str | None = None
    program_version: str | None = None
    overlay: Overlay | None = None

    def identity(self) -> JSONObject:
        """The settings as a run stores them."""
        identity_fields = asdict(replace(self, overlay=None))
        del identity_fields["overlay"]
        if self.overlay is not None:
            identity_fields |= {"with_files": self.overlay.digest, "without_files": list(self.overlay.without)}
        del identity_fields["mentions_step_limit"]  # follows from the other settings
        if self.program is None:
            del identity_fields["program"], identity_fields["program_version"]
        if self.prices is not None:  # they are not compared, but a run that resumes without prices needs them
            del identity_fields["prices"]["source"]
            if self.prices.cache_write is None:
                del identity_fields["prices"]["cache_write"]  # a stored run without this price must still match
        return identity_fields

    def cost(self, steps: Iterable[Step]) -> float:
        """The US dollars that count against `max_cost`."""
        return 0.0 if self.prices is None else sum(self.prices.least_cost(step.usage) for step in steps)


@dataclass(frozen=True, slots=True)
class SolverSession:
    """What a run gives its solver while it generates.

    Attributes:
        lanes: how many episodes to play at once.
        workspaces: opens a provider of workspaces, which may be in other processes or on other machines.
        local_workspaces: returns a provider in this process. Both raise `UserError` if workspaces can't be used.
        has_prices: whether the prices of tokens are known.
        on_step: is called, from any thread, with each reply within an episode.
        on_episode: is called, from any thread, with the progress of an episode.
        overlay: that of the solver's `AgentSettings`.
        running: the record of the answers that the engine is writing.
    """

    store: RunStore
    lanes: int
    has_prices: bool
    workspaces: Callable[[], AbstractContextManager[Workspaces]]
    local_workspaces: Callable[[], LocalWorkspaces]
    on_step: Callable[[Reply], None]
    on_episode: Callable[[EpisodeProgress], None]
    cancel: threading.Event
    overlay: Overlay | None = None
    running: RunningAnswers | None = None

    def episodes(self, engine: Engine, play: Play, stop: threading.Event | None = None) -> Sampler:
        """The source of samples for a solver that plays episodes. If tokens cost money, the prompt cache is watched."""
        is_paid = self.has_prices or capabilities(engine).is_hosted
        on_reply = CacheWatch(self.on_step) if is_paid else self.on_step
        is_new_run = not (self.store.judged_keys or self.store.waiting_keys)
        if self.overlay is not None and self.overlay.tree.files:
            play = SeenFiles(play, self.overlay.tree).play
        return ParallelEpisodes(engine, play, self.lanes, on_reply, is_new_run, stop, self.running)


class Solver(Protocol):
    """Decides what a model is asked, and what becomes a sample. A run calls the methods in the order of this class.

    The `model` is an `Engine`, or a `Sampler` if a script or a plug-in answers problems itself. The run closes it.
    """

    @property
    def agent(self) -> AgentSettings | None:
        """How the model works, if the samples are episodes."""

    def sampling(self, settings: SamplingSettings) -> SamplingSettings:
        """Adjust the run's sampling settings for this solver, before the engine is opened."""

    def check(self, model: Engine | Sampler, workspaces: Callable[[], LocalWorkspaces]) -> list[str]:
        """For a dry run: make the checks of `open` that need no generation. Returns warnings for the plan."""

    def open(self, model: Engine | Sampler, session: SolverSession) -> AbstractContextManager[Sampler]:
        """The source of samples. Raises `UserError` if the model or the machine does not suit this solver."""
