"""An agent program as a `halo_forge.solvers.base.Solver`: it tests the program and the engine, and plays episodes."""

from __future__ import annotations

import contextlib
import logging
import threading
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace

from halo_forge.errors import JudgeError, ToolchainError
from halo_forge.models.base import Engine, Sampler, SamplingSettings, capabilities, sample_seed
from halo_forge.models.messages import Message, Prompt, Reply, Request, Tool
from halo_forge.models.wire.served.base import Incoming
from halo_forge.solvers.base import AgentSettings, SolverSession
from halo_forge.solvers.conversation import BASH
from halo_forge.solvers.episodes import probe
from halo_forge.solvers.episodes.parallel import Ask, ParallelEpisodes
from halo_forge.solvers.episodes.recording import sample_of, step_seed
from halo_forge.solvers.episodes.watching import watching_cache
from halo_forge.solvers.episodes.workspaces import LocalWorkspaces
from halo_forge.solvers.program.check import WORKSPACE, check_program, context_warning
from halo_forge.solvers.program.controller import EpisodeController, EpisodeRules
from halo_forge.solvers.program.definition import Program
from halo_forge.solvers.program.installation import Installation
from halo_forge.solvers.program.launch import Launcher, shortened
from halo_forge.solvers.program.transcript import Transcript
from halo_forge.solvers.program.turns import TurnRules
from halo_forge.store.steps import StepLog
from halo_forge.types import Answer, Execution, FinishReason, KilledBy, Problem, Sample, SampleForm
from halo_forge.types.episode import Ending, Episode, EpisodeProgress

_log = logging.getLogger(__name__)

_OWN_COMMAND_S = 60.0  # no command but the program is run
_QUESTION, _ANSWER = Message("user", "Reply with OK."), Message("assistant", "OK")
# A server that insists on alternating roles refuses these.
_IRREGULAR_TURNS = (_ANSWER, _QUESTION, _ANSWER, _ANSWER, _QUESTION, _QUESTION)
_MAX_WARNINGS = 20  # of a run; its episodes store theirs anyway
_LIMITS = {
    KilledBy.MEMORY: "it used too much memory",
    KilledBy.OUTPUT: "it printed too much",
    KilledBy.FILES: "it filled the disk",
}


@dataclass(frozen=True, slots=True)
class ProgramSolver:
    """Lets the model work in `program`, within the limits of `agent`."""

    program: Program
    installation: Installation
    agent: AgentSettings

    def sampling(self, settings: SamplingSettings) -> SamplingSettings:
        has_tools = self.program.settings.shell_tool is not None
        return replace(settings, needs_chat="--agent-program", reuses_prompts=True, offers_tools=has_tools)

    def check(self, model: Engine | Sampler, workspaces: Callable[[], LocalWorkspaces]) -> list[str]:
        engine = probe.as_engine(model)
        launcher = Launcher(self.program, self.installation, probe.stated_context(engine))
        first = self._first_request(launcher, engine, workspaces())
        warning = context_warning(self.program.name, first, launcher.context)
        return [] if warning is None else [warning]

    @contextlib.contextmanager
    def open(self, model: Engine | Sampler, session: SolverSession) -> Iterator[Sampler]:
        engine = probe.as_engine(model)
        workspaces = session.local_workspaces()
        launcher = Launcher(self.program, self.installation, probe.check_context(engine, session.cancel))
        first = self._first_request(launcher, engine, workspaces)
        if (warning := context_warning(self.program.name, first, launcher.context)) is not None:
            _log.warning("%s", warning)
        assert self.agent.max_steps is not None
        turns = self._check_server(engine, first, session.cancel)
        rules = EpisodeRules(self.program.settings, self.agent.max_steps, launcher.context, turns)

        slots, lanes = capabilities(engine).lanes, session.lanes
        # Side conversations get slots of their own if there are enough, so that the main ones stay in the cache.
        side_offset = lanes if 2 * lanes <= slots else 0
        store = session.store
        is_new_run = not (store.judged_keys or store.waiting_keys)
        on_reply = watching_cache(engine, session.on_step, has_prices=session.has_prices)
        # Steps are stored only for live viewers. A program can't be resumed, so an unfinished episode starts again.
        with contextlib.closing(StepLog(store.files.steps, lambda key: True)) as log:
            player = _Player(launcher, rules, engine.settings, workspaces, log, side_offset, session.on_episode)
            yield ParallelEpisodes(engine, player.play, lanes, on_reply, is_new_run=is_new_run, stop=player.stop)

    def _check_server(self, engine: Engine, first: Incoming, cancel: threading.Event) -> TurnRules:
        """Raise `ModelError` unless the engine takes the program's own tools. Returns the turns that it demands."""

        def refuses(messages: Sequence[Message], *tools: Tool) -> bool:
            return probe.short_reply(engine, messages, tools, cancel).refusal is not None

        if not first.tools:
            return TurnRules(alternates=refuses(_IRREGULAR_TURNS))
        with_result = probe.check_tool_calls(engine, cancel)
        reply = probe.short_reply(engine, [_QUESTION], first.tools, cancel)
        probe.accepted(reply, engine, f"the tools of {self.program.name}", "use another server or another program")
        return TurnRules(refuses(_IRREGULAR_TURNS), refuses([*with_result, _QUESTION], BASH))

    def _first_request(self, launcher: Launcher, engine: Engine, workspaces: LocalWorkspaces) -> Incoming:
        if self.program.settings.shell_tool is not None:
            probe.tool_advice(engine, has_text_format=False)
        try:
            return check_program(launcher, workspaces, engine.settings.max_total_tokens)
        except JudgeError as error:
            raise ToolchainError(f"{self.program.option} could not be tried: {error}") from error


@dataclass(frozen=True, slots=True)
class _Player:
    """Plays the episodes of a run."""

    launcher: Launcher
    rules: EpisodeRules
    settings: SamplingSettings
    workspaces: LocalWorkspaces
    log: StepLog
    side_offset: int  # is added to the lane of a request that is not of the main conversation
    on_progress: Callable[[EpisodeProgress], None]
    stop: threading.Event = field(default_factory=threading.Event)  # once it is set, the programs are stopped
    _warned: set[str] = field(default_factory=set)
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def play(self, ask: Ask, problem: Problem, index: int, lane: int) -> Sample:
        """Play an episode. If the server or the sandbox fails, the sample has only an error."""
        seed = sample_seed(self.settings.seed, problem, index)

        def ask_model(prompt: Prompt, number: int, is_main: bool) -> Reply:
            slot = lane if is_main else lane + self.side_offset
            seeded = replace(prompt, id=problem.id, seed=step_seed(seed, number), sampling=problem.sampling, lane=slot)
            return ask(Request(seeded, index))

        def record(transcript: Transcript) -> None:
            for number in transcript.take_changes():
                self.log.add(problem, index, number, transcript.steps[number])
            self.on_progress(EpisodeProgress.of(problem.id, index, transcript.steps))

        task = self.workspaces.describe(problem)
        controller = EpisodeController(self.rules, ask_model, task, record, self.stop)
        record(controller.transcript)
        try:
            with self.workspaces.open(problem, WORKSPACE, {}, _OWN_COMMAND_S) as shell:
                max_tokens = self.settings.of(problem).max_total_tokens
                done = self.launcher.run(shell.workspace, task, max_tokens, controller)
                ending = controller.ending(done)
                answer = shell.answer()
        except JudgeError as error:
            controller.end(error)
            unfinished = sample_of(problem, index, seed, self._episode(controller), Answer("", SampleForm.PATCH))
            return replace(unfinished, finish_reason=FinishReason.ERROR, error=str(error))
        episode = replace(self._episode(controller), ending=ending, last_words=_failure_output(ending, done))
        return replace(sample_of(problem, index, seed, episode, answer), refusal=controller.refusal)

    def _episode(self, controller: EpisodeController) -> Episode:
        """An episode that is over. Each of its warnings is logged, unless another episode has had it."""
        warnings = controller.warnings
        with self._lock:
            for warning in warnings:
                if warning not in self._warned and len(self._warned) < _MAX_WARNINGS:
                    self._warned.add(warning)
                    _log.warning("%s: %s", self.launcher.program.name, warning)
        return replace(controller.transcript.episode(), warnings=warnings)


def _failure_output(ending: Ending, done: Execution) -> str | None:
    """How a program that failed has ended, and what it printed; ``None`` if it did not fail."""
    has_failed = done.killed_by is None and done.exit_code != 0
    if not has_failed and ending not in (Ending.CRASHED, Ending.HUNG):
        return None
    how = f"exit status {done.exit_code}" if done.killed_by is None else _LIMITS.get(done.killed_by)
    return ": ".join(filter(None, (how, shortened(done.stdout.decode(errors="replace"))))) or None
