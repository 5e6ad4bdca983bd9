"""The caveats about an agent's episodes."""

from __future__ import annotations

from collections.abc import Container, Iterator

from halo_forge.advice import offer, say
from halo_forge.errors import pluralise
from halo_forge.results.caveats.base import Check, Judged, JudgedRun, listed_ids
from halo_forge.results.caveats.limits import PromptTooLong, more_tokens_advice
from halo_forge.results.schema import Result
from halo_forge.types import Caveat
from halo_forge.types.episode import AgentFormat, Ending

_MANY_EPISODES = 0.2  # as a share of all


class EpisodesCutShort(Check):
    """Warn about failed episodes that a limit or the agent program ended early, since another setting may help."""

    def __init__(self) -> None:
        super().__init__()
        self._final_endings: set[Ending | None] = set()  # of episodes that no higher limit can continue

    def note(self, judged: Judged) -> None:
        if (episode := judged.sample.episode) is not None and not episode.can_continue:
            self._final_endings.add(episode.ending)

    def caveats(self, run: JudgedRun) -> Iterator[Caveat]:
        if (agent := run.result.agent) is None:
            return
        has_text_format = run.record.agent.format == AgentFormat.TEXT
        other_format = "tools if the engine has tool calls" if has_text_format else "text"
        replies = pluralise(agent.cut_replies, "reply", "replies")
        fix_limit = say(f"{replies} reached the token limit, so ", more_tokens_advice(run, run.result.problems or ()))
        if agent.cut_replies > agent.format_errors and Ending.TOKEN_LIMIT not in agent.endings:
            fix_format = fix_limit  # the cut replies were counted as format errors
        elif run.record.agent.program is not None:
            fix_format = "check the chat template, or the server's parser of tool calls"
        elif run.record.has_sampling_options:
            fix_format = say(f"try [[--agent-format {other_format}]], or an [[--agent-config]] for that format")
        else:  # a Python function cannot call tools
            fix_format = "see in the report how the model writes its commands"
        for ending, how, advice in (
            (Ending.STEP_LIMIT, "at the step limit", _step_limit_advice(run.result)),
            (Ending.CONTEXT_FULL, "with a full context", _context_advice(run, self._final_endings)),
            (Ending.FORMAT_ERRORS, "after repeated format errors", fix_format),
            (Ending.TOKEN_LIMIT, "after cut replies", fix_limit),
            (Ending.COST_LIMIT, "at the cost limit", _cost_advice(self._final_endings)),
            (Ending.CRASHED, "with a crash of the agent program", "its last words are in the report"),
            (Ending.HUNG, "with a hung agent program", "a command of the model may never have ended"),
        ):
            count = agent.endings.get(ending.value)
            too_long = run.counts_of(PromptTooLong).affected.samples  # these have their own caveat
            never_started = too_long if ending is Ending.CONTEXT_FULL else 0
            if count is not None and (failed := count.episodes - count.passed - never_started) > 0:
                what = say(f"{failed} of {pluralise(agent.episodes, 'episode')} ended ", how, " and failed")
                yield Caveat(f"agent_{ending}", what, advice, samples=failed)


def _context_advice(run: JudgedRun, final_endings: Container[Ending | None]) -> str:
    if Ending.CONTEXT_FULL in final_endings:
        return say("a longer context needs a new [[--output]]")
    # Without a known context, nothing shows that it is longer.
    option = say(" with [[--retry-refused]]") if run.result.tokens.context is None else ""
    return offer("with a longer context, the same benchmark run", option, " continues such episodes")


def _cost_advice(final_endings: Container[Ending | None]) -> str:
    is_final = Ending.COST_LIMIT in final_endings
    effect = say("needs a new [[--output]]") if is_final else "continues such episodes, except in a training"
    return say("a higher cost_limit in the file of [[--agent-config]] ", effect)


def _step_limit_advice(result: Result) -> str:
    """What a higher step limit does for the episodes of `result` that ended at the limit."""
    effect = "continues them, except in a training" if result.can_continue else say("needs a new [[--output]]")
    return say("a higher [[--max-steps]] ", effect)


class NoCommands(Check):
    """Such a model may have written the right code into its reply, where nothing judges it."""

    def explains(self, judged: Judged) -> bool:
        if (episode := judged.sample.episode) is None:
            return False
        return episode.ending is Ending.FINISHED and not any(step.calls for step in episode.steps)

    def caveats(self, run: JudgedRun) -> Iterator[Caveat]:
        affected, agent = self.affected, run.result.agent
        if agent is None or affected.samples < max(1, _MANY_EPISODES * agent.episodes):
            return
        what = f"{affected.samples} of {pluralise(agent.episodes, 'episode')} ran no command, so they changed no file"
        advice = "read the replies in the report"
        if run.record.agent.program is None and run.record.has_sampling_options:
            advice += say(
                f", and try [[--agent-format {'tools' if run.record.agent.format == AgentFormat.TEXT else 'text'}]]"
            )
        yield affected.caveat("agent_no_commands", what, advice)


class UnusedFiles(Check):
    def caveats(self, run: JudgedRun) -> Iterator[Caveat]:
        if (agent := run.result.agent) is None:
            return
        if unseen := [path for path, episodes in agent.seen_files.items() if not episodes]:
            advice = say("halo-forge's own loop loads no file, so choose an [[--agent-program]]")
            if (program := run.record.agent.program) is not None:
                advice = f"check which file names {program} reads"
            yield Caveat("unseen_files", f"the model saw {listed_ids(unseen)} in no episode", advice)
        if agent.with_removed_files == 0:
            yield Caveat(
                "nothing_removed", say("[[--without-files]] matched no file of any task"), "check its patterns"
            )
