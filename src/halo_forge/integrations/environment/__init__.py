"""`Environment` opens the tasks of a problem set for a trainer (docs/reference/rewards.md).

This module is the caller's side, and holds no sandbox. `process` does the work in a child process, with the same code
as a run. `trl` adapts an environment to TRL, and `halo_forge.integrations.serve.sessions` serves it over HTTP.
"""

from __future__ import annotations

import asyncio
import itertools
import os
import threading
import weakref
from collections.abc import Iterable, Iterator, Mapping
from concurrent.futures import Future
from contextlib import AbstractAsyncContextManager, contextmanager, suppress
from typing import Any, ClassVar, NamedTuple

from halo_forge._util.processes.child import after_fork
from halo_forge._util.processes.closing import Closeable, on_failure
from halo_forge._util.processes.remote import RemoteObject
from halo_forge.advice import Keywords, Wording
from halo_forge.errors import JudgeError, UserError, did_you_mean, quote, require_linux
from halo_forge.integrations.environment.trl import Agent, TrlRollouts
from halo_forge.settings.declaring import Mode, declared
from halo_forge.settings.judging import Judging
from halo_forge.settings.problems import Problems
from halo_forge.settings.sampling import Agent as AgentSettings
from halo_forge.settings.sampling import Sampling
from halo_forge.types import JSONObject, Verdict

SETTINGS = (
    *(name for name, one in declared(Problems, Judging).items() if Mode.ENVIRONMENT not in one.not_for),
    *(name for name, one in declared(AgentSettings, Sampling).items() if Mode.ENVIRONMENT in one.also_for),
)
"""The settings of a run that an environment takes too."""
EPISODE_OVER = "The episode is over, so the command was not run."
_episode_keys = itertools.count()


class Description(NamedTuple):
    """The facts about an environment that the caller caches, so that it need not ask the child process.

    Attributes:
        prompts: maps the id of each problem that can be judged to its system message and task text.
        max_episodes: how many may be open at once; ``None`` on a Ray cluster.
    """

    prompts: dict[str, tuple[str, str]]
    tools: list[JSONObject]
    max_steps: int
    max_episodes: int | None


class Environment(Closeable, AbstractAsyncContextManager["Environment"]):
    """The problems of a set as tasks for an agent, with the prompts, limits and verdicts of ``benchmark run --agent``.

    Safe to use from several threads. It can be pickled, and used after a fork; the copy has its own processes.

    Args:
        prompts: anything that `halo_forge.run` takes as problems.
        allow_in_process: accept problems whose tests run in the answer's own process, and projects without a warning.
        settings: any of the keywords in `SETTINGS`, with the same meaning as in `halo_forge.run`.

    Raises:
        UserError: a setting is invalid, or the problems can't be judged on this machine.
    """

    _KEYWORDS: ClassVar[Wording] = Keywords(("prompts", "allow_in_process", *SETTINGS), flags=["allow_in_process"])
    # These are not pickled, so a copy starts with the defaults too.
    _remote: RemoteObject | None = None
    _rollouts: TrlRollouts | None = None
    _is_closed = False

    def __init__(
        self,
        prompts: str | os.PathLike[str] | Iterable[Mapping[str, Any]],
        *,
        allow_in_process: bool = False,
        **settings: Any,
    ) -> None:
        require_linux()
        from halo_forge.runs.spec import RunSpec  # needs Linux

        for name in settings:
            if name not in SETTINGS:
                raise UserError(f"an environment has no setting {quote(name)}{did_you_mean(name, SETTINGS)}")
        if not isinstance(allow_in_process, bool):
            raise UserError(f"allow_in_process is {allow_in_process!r:.60}; give True or False")
        with self._KEYWORDS.errors():
            spec = RunSpec.model_validate({"prompts": prompts, "model": "the trainer's", "agent": True, **settings})
            self._opening = (spec, allow_in_process)  # the arguments of `process.open_episodes`
            self._directory = os.getcwd()  # so that a pickled copy resolves relative paths the same way
            remote = self._ensure_process()
            # After Ctrl-C, the process would continue to build or to wait for a cluster.
            with on_failure(lambda: remote.close(timeout_s=0)):
                self._description: Description = remote.call("description")

    def __getstate__(self) -> dict[str, object]:
        return {name: vars(self)[name] for name in ("_opening", "_directory", "_description")}

    async def __aexit__(self, *_: object) -> None:
        await asyncio.to_thread(self.close)

    @property
    def problem_ids(self) -> list[str]:
        """The ids of the problems that can be judged, in the set's order."""
        return list(self._description.prompts)

    @property
    def tools(self) -> list[JSONObject]:
        """The definition of the ``bash`` tool for OpenAI's chat API. Empty if ``agent_format`` is ``text``."""
        return self._description.tools

    @property
    def max_steps(self) -> int:
        """The maximum number of commands per episode."""
        return self._description.max_steps

    @property
    def max_episodes(self) -> int | None:
        """How many episodes this machine can keep open at once; ``None`` on a Ray cluster."""
        return self._description.max_episodes

    def rows(self) -> list[JSONObject]:
        """One data set row per problem: its ``problem_id``, and its initial messages as ``prompt``."""
        return [{"prompt": _messages(*texts), "problem_id": name} for name, texts in self._description.prompts.items()]

    def open(self, problem_id: str) -> OpenEpisode:
        """Start an episode in a new workspace.

        Raises:
            UserError: there is no such problem.
            JudgeError: the workspace can't be opened, or the problem's reference solution fails on this machine.
        """
        episode = self.start(problem_id)
        with on_failure(episode.abandon):
            episode._opened.result()
        return episode

    async def aopen(self, problem_id: str) -> OpenEpisode:
        """Like `open`, without blocking the event loop."""
        episode = self.start(problem_id)
        with on_failure(episode.abandon):
            await asyncio.wrap_future(episode._opened)
        return episode

    def start(self, problem_id: str) -> OpenEpisode:
        """Like `open`, but return at once. If the workspace can't be opened, the episode's methods raise the error."""
        self.check_id(problem_id)
        return OpenEpisode(self, problem_id)

    def check_id(self, problem_id: object) -> None:
        """Raise `UserError` unless this is one of `problem_ids`."""
        if not isinstance(problem_id, str):
            raise UserError(f"a problem's id has to be a string, not {type(problem_id).__name__}")
        if problem_id not in self._description.prompts:
            raise UserError(f"the environment has no problem {quote(problem_id)}; take an id from its rows")

    def for_trl(self) -> object:
        """TRL's ``environment_factory``, for a data set of `rows`."""
        if not self.tools:
            raise UserError("TRL's environments work with tool calls, and this one has the format text; use tools")
        self._rollouts = self._rollouts or TrlRollouts()
        return Agent(self, self._rollouts)

    def close(self) -> None:
        """Remove all workspaces, and end the environment's processes. May be called twice."""
        with _process_lock:
            self._is_closed = True
            remote, self._remote = self._remote, None
        if remote is not None:
            remote.close()

    def _ensure_process(self) -> RemoteObject:
        """The environment's process. A copy starts its own, and one that has ended is replaced."""
        with _process_lock:
            if self._is_closed:
                raise UserError("this environment is closed; make another one")
            if self._remote is None or not self._remote.is_alive:
                factory = "halo_forge.integrations.environment.process:open_episodes"
                self._remote = RemoteObject(factory, *self._opening, cwd=self._directory)
                weakref.finalize(self, self._remote.stop)
            return self._remote


class OpenEpisode(Closeable, AbstractAsyncContextManager["OpenEpisode"]):
    """One attempt at a problem, in a workspace of its own. Its calls take effect in the order in which they are made.

    If halo-forge fails, a method raises `JudgeError`, and so does every later one: such an episode has no reward. An
    episode that is not closed ends when it is garbage collected, or with its environment.

    Attributes:
        prompt: the task, which is the first message after `system_prompt`.
        done: whether the agent has used its last step, or has submitted its work as its ``agent_config`` asks.
    """

    def __init__(self, environment: Environment, problem_id: str) -> None:
        self.problem_id = problem_id
        self.system_prompt, self.prompt = environment._description.prompts[problem_id]
        self.done = False
        self._environment = environment  # keeps it alive: collecting it would end this episode
        self._remote = environment._ensure_process()
        self._key = next(_episode_keys)
        self._command_numbers = itertools.count()
        # `_finalizer.alive` means that the episode is open, and only the first `detach()` returns a true value.
        self._finalizer = weakref.finalize(self, self._remote.notify, "close_episode", self._key)
        self._opened = self._submit("open", problem_id)

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    @property
    def messages(self) -> list[JSONObject]:
        """`system_prompt` and `prompt` as chat messages."""
        return _messages(self.system_prompt, self.prompt)

    def run(self, command: str) -> str:
        """Run a command in a new shell, and return the text that the model gets. After `done`, nothing is run."""
        with self._command(command) as future:
            observation, self.done = future.result()
        return str(observation)

    async def arun(self, command: str) -> str:
        """Like `run`, without blocking the event loop. If it is cancelled, the command is killed."""
        with self._command(command) as future:
            observation, self.done = await asyncio.wrap_future(future)
        return str(observation)

    def patch(self) -> str:
        """The text that would be judged now: a patch, or the solution file if the problem is a single program."""
        return str(self._submit("patch").result())

    async def apatch(self) -> str:
        """Like `patch`, without blocking the event loop."""
        return str(await asyncio.wrap_future(self._submit("patch")))

    def verdict(self) -> Verdict:
        """Judge the work so far. The outcome is never ``judge_error``, because `JudgeError` is raised instead."""
        verdict: Verdict = self._submit("verdict").result()
        return verdict

    async def averdict(self) -> Verdict:
        """Like `verdict`, without blocking the event loop."""
        verdict: Verdict = await asyncio.wrap_future(self._submit("verdict"))
        return verdict

    def close(self) -> None:
        """Kill a running command, and remove the workspace. May be called twice."""
        if self._finalizer.detach():
            with suppress(JudgeError, UserError):  # the workspace has ended with its process
                self._remote.call("close_episode", self._key)

    async def aclose(self) -> None:
        """Like `close`, without blocking the event loop."""
        if self._finalizer.detach():
            with suppress(JudgeError, UserError):
                await asyncio.wrap_future(self._remote.submit("close_episode", self._key))

    def abandon(self) -> None:
        """Like `close`, but return at once."""
        self._finalizer()

    @contextmanager
    def _command(self, command: str) -> Iterator[Future[Any]]:
        """Start a command, and kill it if the caller stops waiting for it."""
        if not isinstance(command, str):
            raise UserError(f"a command has to be a string, not {type(command).__name__}")
        number = next(self._command_numbers)
        future = self._submit("run", number, command)
        try:
            yield future
        finally:
            if not future.done():
                self._remote.notify("interrupt", self._key, number)

    def _submit(self, method: str, *arguments: object) -> Future[Any]:
        if not self._finalizer.alive:
            raise UserError("this episode is closed; run commands and ask for its verdict before you close it")
        return self._remote.submit(method, self._key, *arguments, in_order_with=self._key)


def _messages(system_prompt: str, prompt: str) -> list[JSONObject]:
    return [{"role": "system", "content": system_prompt}, {"role": "user", "content": prompt}]


_process_lock = threading.Lock()


@after_fork
def _replace_lock() -> None:
    global _process_lock
    _process_lock = threading.Lock()  # another thread may have held it
