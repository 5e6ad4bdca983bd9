"""The process behind an `Environment`. It is a run with ``--agent`` in which the caller takes the model's place.

It opens the problems, judge, workspaces and prompts with the same code as a run, so both behave the same.
"""

from __future__ import annotations

import logging
import threading
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass

from halo_forge._util.processes.closing import on_failure
from halo_forge._util.processes.remote import to_picklable_error
from halo_forge.errors import Cancelled, JudgeError, UserError
from halo_forge.integrations.environment import EPISODE_OVER, Description
from halo_forge.judge.hosts.capacity import episode_capacity
from halo_forge.judge.hosts.host import Host
from halo_forge.problems.records.gaps import reject_infilling_problems
from halo_forge.rewards.settings import check_forgeable
from halo_forge.runs.from_model.agent import agent_solver
from halo_forge.runs.from_model.episodes import open_workspaces
from halo_forge.runs.session.inputs import choose_problems
from halo_forge.runs.session.judging import Judging, open_judging
from halo_forge.runs.spec import RunSpec
from halo_forge.sandbox.base import ThreadCancel
from halo_forge.solvers.agent.config import template_variables
from halo_forge.solvers.agent.solver import AgentSolver
from halo_forge.solvers.conversation import BASH
from halo_forge.tasks.registry import kind_of
from halo_forge.types import Answer, Problem, Sample, Verdict
from halo_forge.types.episode import AgentFormat, Episode
from halo_forge.types.events import Event, Note, ignore
from halo_forge.verifiers.verdict import judge

_log = logging.getLogger(__name__)


@dataclass(slots=True)
class _EpisodeState:
    """The state of an open episode. Calls for one episode never overlap, so it needs no lock."""

    problem: Problem
    started: float  # from time.monotonic()
    steps: int = 0
    submitted: str | None = None  # the agent's submission, once it has made one
    failure: str | None = None  # the first error, which all later calls raise again


class Episodes:
    """The open episodes of an environment, by keys that the caller chooses. See `OpenEpisode` for the methods."""

    def __init__(self, spec: RunSpec, solver: AgentSolver, judging: Judging, host: Host) -> None:
        assert solver.agent.max_steps is not None  # a cost limit needs prices, so only steps can end an episode
        self._config = solver.config
        self._max_steps = solver.agent.max_steps
        self._sampling = spec.sampling_settings()
        self._verifier = judging.verifier
        self._host = host
        self._problems = {problem.id: problem for problem in judging.problems.problems if problem.fault is None}
        self._capacity = episode_capacity(judging.local_workers) if judging.nodes is None else None
        self._judging_slots = threading.Semaphore(judging.workers)
        self._lock = threading.Lock()
        self._states: dict[int, _EpisodeState] = {}
        self._open_keys: set[int] = set()  # the episodes that count against the capacity

    def description(self) -> Description:
        prompts = {name: self._first_messages(problem) for name, problem in self._problems.items()}
        tools = [BASH.as_dict()] if self._config.format is AgentFormat.TOOLS else []
        return Description(prompts, tools, self._max_steps, None if self._capacity is None else self._capacity.episodes)

    def _first_messages(self, problem: Problem) -> tuple[str, str]:
        kind, system_prompt = kind_of(problem), self._sampling.of(problem).system_prompt
        return self._config.first_messages(kind.describe(problem), kind.path or self._config.path, system_prompt)

    def open(self, key: int, problem_id: str) -> None:
        if problem_id not in self._problems:
            raise JudgeError("the set has changed since the environment was made, and no longer has this problem")
        self._states[key] = _EpisodeState(self._problems[problem_id], time.monotonic())
        with self._guarded_state(key) as state:
            with self._lock:
                if self._capacity is not None and len(self._open_keys) >= self._capacity.episodes:
                    raise JudgeError(f"{len(self._open_keys)} episodes are open already, and {self._capacity.limit}")
                self._open_keys.add(key)
            config = self._config
            with on_failure(lambda: self._open_keys.discard(key)):
                self._host.open(key, state.problem, config.path, config.env, config.command_cpu_s)

    def run(self, key: int, number: int, command: str) -> tuple[str, bool]:
        """Run a command. Return the observation, and whether the episode is over. `interrupt` takes its `number`."""
        with self._guarded_state(key) as state:
            if state.submitted is not None or state.steps >= self._max_steps:
                return EPISODE_OVER, True
            state.steps += 1
            try:
                result = self._host.run(key, number, command)
            except Cancelled:
                if key not in self._states:  # the whole episode was closed
                    raise
                return "", False  # the command was interrupted, so nobody reads this value
            state.submitted = self._config.submitting.submission(result)
            if state.submitted is not None:
                return "", True
            task, seconds = kind_of(state.problem).describe(state.problem), time.monotonic() - state.started
            variables = template_variables(task, state.steps, seconds=seconds)
            return self._config.observation(command, result, **variables), state.steps >= self._max_steps

    def interrupt(self, key: int, number: int) -> None:
        self._host.interrupt(key, number)

    def patch(self, key: int) -> str:
        with self._guarded_state(key) as state:
            return self._answer(key, state).text

    def verdict(self, key: int) -> Verdict:
        with self._guarded_state(key) as state:
            answer = self._answer(key, state)
            episode = Episode(self._config.format, system="", task="", left_out=answer.left_out)  # no transcript
            sample = Sample(state.problem.id, index=0, text=answer.text, form=answer.form, episode=episode)
            with self._judging_slots:
                verdict = judge(self._verifier, state.problem, sample)
            if verdict.score is None:
                raise JudgeError(verdict.detail)
            return verdict

    def _answer(self, key: int, state: _EpisodeState) -> Answer:
        return self._host.answer(key, self._config.submitting.patch(state.submitted))

    def close_episode(self, key: int) -> None:
        self._states.pop(key, None)
        self._open_keys.discard(key)
        self._host.close_episode(key)

    @contextmanager
    def _guarded_state(self, key: int) -> Iterator[_EpisodeState]:
        """Yield an episode's state. After any exception, all later calls fail, as the workspace may be corrupt."""
        state = self._states.get(key)
        if state is None:
            raise JudgeError("the episode is closed")
        if state.failure is not None:
            raise JudgeError(state.failure)
        try:
            yield state
        except Exception as error:
            state.failure = "the episode is closed" if isinstance(error, Cancelled) else str(to_picklable_error(error))
            raise JudgeError(state.failure) from error


@contextmanager
def open_episodes(spec: RunSpec, allow_in_process: bool) -> Iterator[Episodes]:
    """Open the problems, judge and workspaces of `spec`. Raises `UserError` if a run of it could not start."""
    problems = choose_problems(spec).problems
    reject_infilling_problems(problems.problems, "an environment for agents")
    for problem in problems.problems:
        check_forgeable(problem, allow_in_process=allow_in_process)
    if not allow_in_process:
        problems = problems.in_training()
    solver = agent_solver(spec, ignore)  # ignore its notes on sampling and prices: the trainer does the sampling
    assert solver is not None
    cancel = ThreadCancel()
    with open_judging(problems, spec, _log_note, cancel, for_trainer=True) as judging:
        _report_unjudgeable(judging.problems.problems)
        with open_workspaces(judging, cancel, at_once=None) as workspaces, closing(Host(workspaces, cancel)) as host:
            yield Episodes(spec, solver, judging, host)


def _report_unjudgeable(problems: tuple[Problem, ...]) -> None:
    unjudgeable = [problem for problem in problems if problem.fault is not None]
    if len(unjudgeable) == len(problems):
        raise UserError(f"no problem of the set can be judged: {unjudgeable[0].fault}")
    if unjudgeable:
        message = "%d of %d problems cannot be judged, and are left out ('%s': %s)"
        _log.warning(message, len(unjudgeable), len(problems), unjudgeable[0].id, unjudgeable[0].fault)


def _log_note(event: Event) -> None:
    if isinstance(event, Note):
        _log.warning("%s", event.text)
