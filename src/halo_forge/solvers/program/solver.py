"""An agent program as a `halo_forge.solvers.base.Solver`: it tests the program and the engine, and plays episodes."""

from __future__ import annotations

import contextlib
import logging
import threading
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace

from halo_forge.advice import say
from halo_forge.errors import JudgeError, ToolchainError, convert_errors
from halo_forge.models.base import Engine, Sampler, SamplingSettings, capabilities, sample_seed
from halo_forge.models.messages import Message, Prompt, Reply, Request, Tool, encodable
from halo_forge.models.spending import spending_of
from halo_forge.models.wire.served.base import Incoming
from halo_forge.solvers.base import AgentSettings, SolverSession
from halo_forge.solvers.conversation import BASH
from halo_forge.solvers.episodes import probe
from halo_forge.solvers.episodes.parallel import Ask
from halo_forge.solvers.episodes.recording import sample_of, step_seed
from halo_forge.solvers.episodes.workspaces import LocalWorkspaces
from halo_forge.solvers.naming import name_hint
from halo_forge.solvers.program.check import WORKSPACE, check_program, context_warning
from halo_forge.solvers.program.controller import EpisodeController, EpisodeRules
from halo_forge.solvers.program.definition import Program
from halo_forge.solvers.program.installation import Installation
from halo_forge.solvers.program.launch import Launcher, shortened
from halo_forge.solvers.program.spending import within_limit
from halo_forge.solvers.program.transcript import Transcript
from halo_forge.solvers.program.turns import TurnRules
from halo_forge.store.steps import StepLog
from halo_forge.types import Answer, Execution, FinishReason, KilledBy, Problem, Sample, SampleForm
from halo_forge.types.episode import Ending, Episode, EpisodeProgress
from halo_forge.types.overlay import Overlay

_log = logging.getLogger(__name__)

_UNUSED_COMMAND_CPU_S = 60.0  # required by `open`, but only the agent program runs, without this limit
_QUESTION, _ANSWER = Message("user", "Reply with OK."), Message("assistant", "OK")
# A server that insists on alternating roles refuses this conversation.
_IRREGULAR_TURNS = (_ANSWER, _QUESTION, _ANSWER, _ANSWER, _QUESTION, _QUESTION)
_MAX_WARNINGS = 20  # logged per run; each episode still stores all of its own
_LIMIT_TEXTS = {
    KilledBy.MEMORY: "it used too much memory",
    KilledBy.OUTPUT: "it printed too much",
    KilledBy.FILES: "it filled the disk",
}


@dataclass(frozen=True, slots=True)
class ProgramSolver:
    """Lets the external agent `program` drive the model, within the limits of `agent`.

    Attributes:
        instruction: gives what precedes the description of a problem. A program would answer a bare issue in words.
    """

    program: Program
    installation: Installation
    agent: AgentSettings
    instruction: Callable[[Problem], str] = lambda problem: ""

    def sampling(self, settings: SamplingSettings) -> SamplingSettings:
        has_tools = self.program.settings.shell_tool is not None
        return replace(settings, needs_chat=say("[[--agent-program]]"), reuses_prompts=True, offers_tools=has_tools)

    def check(self, model: Engine | Sampler, workspaces: Callable[[], LocalWorkspaces]) -> list[str]:
        engine = probe.as_engine(model)
        launcher = self._launcher(engine, probe.stated_context(engine))
        first_request = self._first_request(launcher, engine, workspaces())
        warning = context_warning(self.program.name, first_request, launcher.context)
        return [*probe.repository_warnings(engine), *filter(None, [warning])]

    @contextlib.contextmanager
    def open(self, model: Engine | Sampler, session: SolverSession) -> Iterator[Sampler]:
        engine = probe.as_engine(model)
        workspaces = session.local_workspaces()
        launcher = self._launcher(engine, probe.check_context(engine, session.cancel))
        first_request = self._first_request(launcher, engine, workspaces)
        if (warning := context_warning(self.program.name, first_request, launcher.context)) is not None:
            _log.warning("%s", warning)
        assert self.agent.max_steps is not None
        turns = self._check_server(engine, first_request, session.cancel)
        rules = EpisodeRules(self.program.settings, self.agent.max_steps, launcher.context, turns)

        slots, lanes = capabilities(engine).lanes, session.lanes
        # A lane is the cache slot of a parallel episode. Side requests (titles, summaries) get slots of their own if
        # there are enough, so that they don't evict the main conversations.
        side_offset = lanes if 2 * lanes <= slots else 0
        # Steps are stored only for live viewers. A program can't be resumed, so an unfinished episode starts again.
        with contextlib.closing(StepLog(session.store.files.steps, is_finished=lambda key: True)) as log:
            player = _Player(
                launcher,
                rules,
                engine.settings,
                workspaces,
                log,
                side_offset,
                session.on_episode,
                self.instruction,
                self.agent.overlay,
            )
            yield session.episodes(engine, within_limit(player.play, spending_of(engine), player.stop), player.stop)

    def _launcher(self, engine: Engine, context: int | None) -> Launcher:
        return Launcher(self.program, self.installation, context, prompt_revision=engine.settings.prompt_revision)

    def _check_server(self, engine: Engine, first_request: Incoming, cancel: threading.Event) -> TurnRules:
        """Raise `ModelError` unless the engine accepts the program's tools. Returns its rules for message order."""

        def refuses(messages: Sequence[Message], *tools: Tool) -> bool:
            return probe.short_reply(engine, messages, tools, cancel).refusal is not None

        if not first_request.tools:
            return TurnRules(alternates=refuses(_IRREGULAR_TURNS))
        tool_turns = probe.check_tool_calls(engine, cancel)
        reply = probe.short_reply(engine, [_QUESTION], first_request.tools, cancel)
        probe.require_accepted(
            reply, engine, f"the tools of {self.program.name}", "use another server or another program"
        )
        return TurnRules(
            alternates=refuses(_IRREGULAR_TURNS), no_user_after_result=refuses([*tool_turns, _QUESTION], BASH)
        )

    def _first_request(self, launcher: Launcher, engine: Engine, workspaces: LocalWorkspaces) -> Incoming:
        if self.program.settings.shell_tool is not None:
            probe.tool_advice(engine, has_text_format=False)
        with convert_errors(JudgeError, to=ToolchainError, prefix=say(self.program.option, " could not be tried")):
            return check_program(launcher, workspaces, engine.settings.limit.without_room)


@dataclass(frozen=True, slots=True)
class _Player:
    launcher: Launcher
    rules: EpisodeRules
    settings: SamplingSettings
    workspaces: LocalWorkspaces
    log: StepLog
    side_offset: int  # added to the lane (cache slot) of a request outside the main conversation
    on_progress: Callable[[EpisodeProgress], None]
    instruction: Callable[[Problem], str]
    overlay: Overlay | None
    stop: threading.Event = field(default_factory=threading.Event)  # once it is set, the programs are stopped
    _logged_warnings: set[str] = field(default_factory=set)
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

        instruction = self.instruction(problem) if self.launcher.is_current else ""
        task = encodable(instruction + self.workspaces.describe(problem) + name_hint(problem, self.settings))
        controller = EpisodeController(self.rules, ask_model, task, record, self.stop)
        record(controller.transcript)
        try:
            with self.workspaces.open(problem, WORKSPACE, {}, _UNUSED_COMMAND_CPU_S, self.overlay) as shell:
                # A program keeps this much of the context free, so the room for thinking is left out.
                max_tokens = self.settings.of(problem).limit.without_room
                execution = self.launcher.run(shell.workspace, task, max_tokens, controller)
                ending = controller.ending(execution)
                answer = shell.answer()
        except JudgeError as error:
            controller.end(error)
            unfinished_sample = sample_of(problem, index, seed, self._episode(controller), Answer("", SampleForm.PATCH))
            return replace(unfinished_sample, finish_reason=FinishReason.ERROR, error=str(error))
        episode = replace(self._episode(controller), ending=ending, last_words=_failure_output(ending, execution))
        return replace(sample_of(problem, index, seed, episode, answer), refusal=controller.refusal)

    def _episode(self, controller: EpisodeController) -> Episode:
        """Build the finished episode, and log those of its warnings that no earlier episode has logged."""
        warnings = controller.warnings
        with self._lock:
            for warning in warnings:
                if warning not in self._logged_warnings and len(self._logged_warnings) < _MAX_WARNINGS:
                    self._logged_warnings.add(warning)
                    _log.warning("%s: %s", self.launcher.program.name, warning)
        return replace(controller.transcript.episode(), warnings=warnings, context=self.rules.context)


def _failure_output(ending: Ending, execution: Execution) -> str | None:
    """How a program that failed has ended, and what it printed; ``None`` if it did not fail."""
    has_failed = execution.killed_by is None and execution.exit_code != 0
    if not has_failed and ending not in (Ending.CRASHED, Ending.HUNG):
        return None
    how = f"exit status {execution.exit_code}" if execution.killed_by is None else _LIMIT_TEXTS.get(execution.killed_by)
    return ": ".join(filter(None, (how, shortened(execution.stdout.decode(errors="replace"))))) or None
