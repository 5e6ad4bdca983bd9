"""Describes an agent's steps, tokens, endings and failures in words, for the terminal and the HTML report."""

from __future__ import annotations

from collections.abc import Iterator

from halo_forge.errors import first_few, pluralise
from halo_forge.results.failure_facts import Fact
from halo_forge.results.schema import Result
from halo_forge.types.episode import Ending, Episode, SideStepKind
from halo_forge.types.project import NO_CHANGE

ENDING_MEANINGS = {
    Ending.FINISHED.value: "the model ended its work",
    Ending.STEP_LIMIT.value: "it reached the step limit",
    Ending.CONTEXT_FULL.value: "the conversation filled the context",
    Ending.FORMAT_ERRORS.value: "several replies in a row had no usable call",
    Ending.TOKEN_LIMIT.value: "the token limit cut its replies before their calls were complete",
    Ending.COST_LIMIT.value: "it reached the cost limit",
    Ending.FILTERED.value: "the server's content filter stopped it",
    Ending.REFUSED.value: "the server kept refusing the conversation",
    Ending.CRASHED.value: "the agent program failed",
    Ending.HUNG.value: "the agent program stopped sending requests",
}
FACT_LABELS = {
    Fact.REPEATED: ("repeated itself", "the same command got the same output three times in a row"),
    Fact.NO_CHANGE: ("changed nothing", NO_CHANGE),
    Fact.OTHER_FILES: ("changed other files", "it changed no file that the reference changes"),
    Fact.BROKE_TESTS: ("broke tests", "a test fails that passed before its change"),
    Fact.NETWORK: ("tried the network", "a command needed the network; a workspace has none"),
}
"""The title and the meaning of each fact."""
SIDE_STEP_TITLES = {SideStepKind.SIDE: "side conversation", SideStepKind.SUMMARY: "summary"}


def is_agent(result: Result) -> bool:
    """Whether the model worked as an agent, even if no episode has a verdict yet."""
    return result.agent is not None or bool(result.run_record.agent)


def episode_warnings(episode: Episode) -> tuple[str, ...]:
    """Warnings that the stored transcript may lack messages that the agent program sent to the model."""
    if episode.lacks_requests:
        return ("this episode's requests were not stored, so the program's messages may be incomplete",)
    return episode.warnings


def effort_lines(result: Result) -> Iterator[str]:
    """A line each for a result's agent program, its steps and its tokens; nothing without an agent."""
    agent, tokens = result.agent, result.tokens
    if agent is None:
        return
    if (program := result.run_record.agent.program) is not None:
        parts = (result.run_record.agent.program_version or "").split(", ")
        version = ", ".join(part for part in parts if not part.startswith("sha256:"))  # a hash tells a reader nothing
        yield f"agent program: {program} {version}".rstrip()
    judged = pluralise(agent.episodes, "episode")
    if seen := sorted(agent.seen_files.items(), key=lambda item: -item[1]):
        yield f"files that the model saw, of {judged}: {first_few([f'{path} in {count}' for path, count in seen], 5)}"
    if agent.with_removed_files is not None:
        yield f"--without-files removed files in {agent.with_removed_files} of {judged}"
    if agent.median_steps is not None:
        yield (
            f"steps: a median of {agent.median_steps:g} per episode, at most {agent.max_steps}; "
            f"{pluralise(agent.commands, 'command')}, {pluralise(agent.format_errors, 'format error')}"
        )
    if tokens.prompt and tokens.completion is not None and (episodes := result.total_episodes):
        cached = "" if tokens.cached is None else f" ({tokens.cached / tokens.prompt:.0%} from the cache)"
        yield (
            f"tokens per episode: {tokens.prompt / episodes:,.0f} in{cached}, {tokens.completion / episodes:,.0f} out; "
            f"longest conversation {agent.max_context or 0:,}"
        )
    if agent.withheld_replies and tokens.completion is not None:
        withheld = pluralise(agent.withheld_replies, "broken tool call")
        yield f"tokens and cost do not include {withheld} that the server answered with an error"
    yield "episodes can differ even with the same seed, because cached prompts and the output of commands vary"
