"""`Host` keeps the open workspaces of one process.

Its methods take and return plain data, so they can be called from another process or machine.
"""

from __future__ import annotations

import threading
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass, field

from halo_forge.errors import JudgeError, stop_if_cancelled
from halo_forge.judge.opening import open_judge
from halo_forge.sandbox.base import ThreadCancel
from halo_forge.solvers.episodes.workspaces import Shell, Workspaces
from halo_forge.tasks.shell import AgentShell, AgentWorkspaces
from halo_forge.types import Answer, CommandResult, Problem
from halo_forge.types.overlay import Overlay
from halo_forge.verifiers.config import JudgeConfig


@dataclass(slots=True)
class _Episode:
    has_started: bool = False
    shell: Shell | None = None
    resources: ExitStack = field(default_factory=ExitStack)
    lock: threading.Lock = field(default_factory=threading.Lock)
    is_closing: bool = False
    cancel_events: dict[int | None, threading.Event] = field(default_factory=dict)  # by command; `None` for other calls


class Host:
    """Holds the workspaces of open episodes, each under a key that the caller chooses. Thread-safe.

    The methods raise `JudgeError` if the sandbox fails, and `Cancelled` if the episode is closed meanwhile.
    """

    def __init__(self, workspaces: Workspaces, cancel: ThreadCancel | None = None) -> None:
        """If `cancel` is the sandbox's cancel event, closing an episode kills its command instead of waiting."""
        self._workspaces = workspaces
        self._cancel = cancel or ThreadCancel()
        self._episodes: dict[int, _Episode] = {}

    def open(
        self,
        key: int,
        problem: Problem,
        path: str,
        env: Mapping[str, str],
        cpu_s: float,
        overlay: Overlay | None = None,
    ) -> str:
        """Open a workspace and return its path. The caller must call `close_episode` even if this fails."""
        self._episodes.setdefault(key, _Episode()).has_started = True
        with self._locked(key) as episode:
            episode.shell = episode.resources.enter_context(self._workspaces.open(problem, path, env, cpu_s, overlay))
            return episode.shell.path

    def run(self, key: int, number: int, command: str) -> CommandResult:
        """Run a shell command. `number` must be unique in the episode; `interrupt` refers to the command by it."""
        with self._locked(key, number) as episode:
            assert episode.shell is not None
            return episode.shell.run(command)

    def interrupt(self, key: int, number: int) -> None:
        """Kill a command, or keep it from starting. Its `run` raises `Cancelled`, and the episode stays open."""
        if (episode := self._episodes.get(key)) is not None:
            episode.cancel_events.setdefault(number, threading.Event()).set()

    def is_waiting(self, key: int) -> bool:
        """Whether the episode's workspace is in this process, and its current command is idle."""
        shell = self._episodes.get(key, _Episode()).shell
        return isinstance(shell, AgentShell) and shell.workspace.is_waiting

    def answer(self, key: int, submitted: str | None) -> Answer:
        """Return the episode's work as an answer to judge (see `Shell.answer`)."""
        with self._locked(key) as episode:
            assert episode.shell is not None
            return episode.shell.answer(submitted)

    def close_episode(self, key: int) -> None:
        """Remove an episode's workspace, if it has one."""
        episode = self._episodes.setdefault(key, _Episode())
        episode.is_closing = True
        for event in episode.cancel_events.copy().values():
            event.set()
        with episode.lock:
            episode.resources.close()
            if episode.has_started:  # otherwise `open` has yet to arrive, and must find the episode closed
                self._episodes.pop(key, None)

    def close(self) -> None:
        """Remove all workspaces."""
        self._cancel.set()
        for key in tuple(self._episodes):
            self.close_episode(key)

    @contextmanager
    def _locked(self, key: int, number: int | None = None) -> Iterator[_Episode]:
        """Hold an episode's lock for one call. Closing the episode, or interrupting command `number`, cancels it."""
        episode = self._episodes.get(key)
        if episode is None:
            raise JudgeError("the episode is closed")
        with episode.lock:
            # Register the event before the check, so that `close_episode` cannot miss this call.
            event = episode.cancel_events.setdefault(number, threading.Event())
            if episode.is_closing:
                raise JudgeError("the episode is closed")
            stop_if_cancelled(event)
            previous_event = self._cancel.use(event)
            try:
                yield episode
            finally:
                self._cancel.use(previous_event)
                del episode.cancel_events[number]


@contextmanager
def open_host(config: JudgeConfig) -> Iterator[Host]:
    """Open a host with its own sandbox, in a child process. The parent checks the reference solutions."""
    cancel = ThreadCancel()
    with open_judge(config, cancel) as local_judge:
        # Detect the tool versions first: the cache path of a project's setup depends on them.
        def prepare(problem: Problem) -> None:
            if problem.is_tree:
                local_judge.prepare_once(problem.language)

        with closing(Host(AgentWorkspaces(local_judge.tasks, check=prepare), cancel)) as host:
            yield host
